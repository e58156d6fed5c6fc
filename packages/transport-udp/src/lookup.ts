// Looks up host names with the system's resolver, and limits the harm that an unresponsive name server can do.
//
// Node.js runs lookups in its thread pool, two at a time, which leaves two threads for the disk. It queues all further
// lookups without a limit, and each takes 10 seconds or more if the name server does not respond. Retries would make
// that queue grow, and even a name in /etc/hosts would wait behind them.
import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';

/** One address of a name. */
interface Found {
  readonly address: string;
  readonly family: number;
}

/** The system's resolver, and the content of the hosts file. Tests replace them. */
interface NameSources {
  readonly system: (name: string) => Promise<readonly Found[]>;
  readonly hostsFile: () => Promise<string>;
}

/** How many lookups Node.js runs concurrently. We assume that any further lookup is queued. */
const concurrentMax = 2;
/** How long a queued lookup waits before we try the hosts file. */
const queuedMs = 20;

/**
 * Returns a lookup function that keeps the queue short. Concurrent callers share one lookup per name, so a name is in
 * the queue at most once. If a queued lookup takes longer than `queuedMs` and the hosts file lists the name, the caller
 * gets the file's addresses without waiting further.
 */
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
    if (running.size >= concurrentMax) queued.add(name);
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

/**
 * Returns all addresses of a name, in the system's order. There is one instance for the whole process, because all
 * lookups compete for the same thread pool.
 */
export const lookUp: NameSources['system'] = sharedLookup({
  system: (name) => lookup(name, { all: true, verbatim: true }),
  hostsFile: () => readFile('/etc/hosts', 'utf8'),
});
