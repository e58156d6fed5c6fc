// Looks up names as the system does. Node.js runs two lookups at a time in its thread pool, which leaves two threads for
// the disk. But it queues all others without a limit, and each takes 10 seconds or more if the name server is silent.
import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';

/** One address of a name. */
interface Found {
  readonly address: string;
  readonly family: number;
}

/** What a lookup asks. */
interface NameSources {
  readonly system: (name: string) => Promise<readonly Found[]>;
  readonly hostsFile: () => Promise<string>;
}

const atOnceMax = 2;
const queuedMs = 20;

/** Callers share the running lookup of a name, so the queue has each name once. A name of the hosts file passes the queue. */
export function sharedLookup({ system, hostsFile }: NameSources): NameSources['system'] {
  const running = new Map<string, Promise<readonly Found[]>>();
  const queued = new Set<string>();

  return (name) => {
    const asked = running.get(name) ?? start(name);
    if (!queued.has(name)) return asked;

    return new Promise((resolve, reject) => {
      const timer = setTimeout(async () => {
        const listed = listedIn(await hostsFile().catch(() => ''), name);
        if (listed.length > 0) resolve(listed);
      }, queuedMs);
      void asked.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  };

  function start(name: string): Promise<readonly Found[]> {
    if (running.size >= atOnceMax) queued.add(name);
    const asked = system(name).finally(() => {
      running.delete(name);
      queued.delete(name);
    });
    running.set(name, asked);
    return asked;
  }
}

function listedIn(hostsFile: string, name: string): readonly Found[] {
  return hostsFile.split('\n').flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().toLowerCase().split(/\s+/);
    return isIP(address) !== 0 && names.includes(name.toLowerCase()) ? { address, family: isIP(address) } : [];
  });
}

/** All addresses of a name, in the order of the system. One for the process, as the thread pool is. */
export const lookUp: NameSources['system'] = sharedLookup({
  system: (name) => lookup(name, { all: true, verbatim: true }),
  hostsFile: () => readFile('/etc/hosts', 'utf8'),
});
