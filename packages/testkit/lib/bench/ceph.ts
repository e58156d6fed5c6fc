// Debian's Ceph on loopback for as long as a measurement lasts: one monitor, three OSDs with BlueStore on files, one pool of
// three replicas. Settings are the defaults, but for what one machine and one directory ask for: nothing makes it less durable.
import { execFile, spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createWriteStream, mkdirSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../until.ts';

/** Objects of one size, so many at once, until their `count` or for `seconds`. */
interface Load {
  readonly bytes: number;
  readonly atOnce: number;
  readonly count?: number;
  readonly seconds?: number;
}

const osds = ['0', '1', '2'];
const osdGiB = 6;
// Ports that outgoing connections take begin at 32,768: one of those may be gone when it is needed.
const address = '[v2:127.0.0.1:17800/0]';
const upWithinMs = 60_000;

/** Why Ceph cannot be measured here, or undefined when it can. */
export function whyNoCeph(folder: string): string | undefined {
  if (['ceph', 'ceph-mon', 'ceph-osd', 'rados'].some((command) => spawnSync(command, ['-v']).status !== 0)) {
    return 'it is not installed (Debian: apt-get install --no-install-recommends ceph-mon ceph-osd ceph-common)';
  }
  const { bavail, bsize } = statfsSync(folder);
  const free = Math.floor((bavail * bsize) / 1_073_741_824);
  const wanted = osds.length * osdGiB + 8;
  return free < wanted ? `${folder} has ${free} GiB of room, and ${wanted} are needed` : undefined;
}

function configOf(folder: string, fsid: string): string {
  return [
    '[global]',
    `fsid = ${fsid}`,
    'mon_initial_members = a',
    `mon_host = ${address}`,
    // Nothing signs or encrypts, which is the faster way, and listens where others can reach it.
    ...['cluster', 'service', 'client'].map((who) => `auth_${who}_required = none`),
    ...['public', 'cluster'].map((which) => `${which}_network = 127.0.0.0/8`),
    'ms_bind_msgr1 = false',
    // The S3 gateway would encrypt its messages to the monitor, for which it needs a key.
    'ms_mon_client_mode = crc',
    // All three on one host.
    'osd_crush_chooseleaf_type = 0',
    'osd_pool_default_size = 3',
    'osd_pool_default_min_size = 2',
    // The S3 gateway has seven pools of its own.
    'mon_max_pg_per_osd = 500',
    `bluestore_block_size = ${osdGiB * 1_073_741_824}`,
    `run_dir = ${folder}`,
    `log_file = ${folder}/$name.log`,
    `pid_file = ${folder}/$name.pid`,
    `admin_socket = ${folder}/$name.asok`,
    `crash_dir = ${folder}/crash`,
    `mon_data = ${folder}/mon`,
    `osd_data = ${folder}/osd.$id`,
    '',
  ].join('\n');
}

export interface Ceph {
  readonly version: string;
  /** Of all its processes. */
  readonly pids: readonly number[];
  /** Opens its S3 gateway, and creates a user. */
  readonly openS3: (port: number) => Promise<{ readonly id: string; readonly secret: string }>;
  /** Writes a set of objects with `rados bench`. Resolves with the objects a second. */
  readonly write: (name: string, load: Load) => Promise<number>;
  /** Reads such a set: at random for `seconds`, or else each object once. Resolves with the objects a second. */
  readonly read: (name: string, load: Pick<Load, 'atOnce' | 'seconds'>) => Promise<number>;
  readonly remove: (name: string) => Promise<unknown>;
}

/** Starts a cluster, whose processes end with the signal and with this process. */
export async function startCeph(parent: string, signal: AbortSignal): Promise<Ceph> {
  const folder = join(parent, 'ceph');
  mkdirSync(folder);
  const config = ['-c', join(folder, 'ceph.conf')];
  const fsid = randomUUID();
  writeFileSync(join(folder, 'ceph.conf'), configOf(folder, fsid));
  const run = async (command: string, ...args: readonly string[]): Promise<string> => {
    // An OSD that dies keeps clients waiting for ever.
    const end = { signal, timeout: 120_000, killSignal: 'SIGKILL', maxBuffer: 16_777_216 } as const;
    return (await promisify(execFile)(command, [...config, ...args], end)).stdout;
  };
  const pids: number[] = [];
  const start = (command: string, ...args: readonly string[]): void => {
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', command, ...config, '-f', ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
      signal,
      killSignal: 'SIGKILL',
    });
    child.on('error', () => {}); // the signal has ended it
    if (child.pid !== undefined) pids.push(child.pid);
    child.stderr.pipe(createWriteStream(join(folder, `${command}.stderr`), { flags: 'a' }));
  };
  const untilUp = async (isUp: (status: Record<string, unknown>) => boolean, ...words: readonly string[]) => {
    const poll = async (): Promise<boolean> => {
      signal.throwIfAborted();
      const status = await run('ceph', '--connect-timeout', '5', '-f', 'json', ...words).catch(() => '{}');
      return isUp(JSON.parse(status) as Record<string, unknown>);
    };
    await until(poll, `Ceph is up; see the logs in ${folder}`, upWithinMs);
  };
  const map = join(folder, 'monmap');
  await promisify(execFile)('monmaptool', ['--create', '--fsid', fsid, '--addv', 'a', address, map]);
  await run('ceph-mon', '--mkfs', '-i', 'a', '--monmap', map);
  start('ceph-mon', '-i', 'a');
  await untilUp((status) => Object.keys(status).length > 0, 'mon', 'stat');
  for (const id of osds) {
    const uuid = randomUUID();
    mkdirSync(join(folder, `osd.${id}`));
    await run('ceph', 'osd', 'new', uuid);
    // Without -f a child of its own would do the work, and outlive an interruption.
    await run('ceph-osd', '-f', '--mkfs', '-i', id, '--osd-uuid', uuid);
    start('ceph-osd', '-i', id);
  }
  await untilUp((status) => status['num_up_osds'] === osds.length, 'osd', 'stat');
  await run('ceph', 'osd', 'pool', 'create', 'bench', '32', '32');
  const bench = async (time: number, ...args: readonly string[]): Promise<number> => {
    const text = await run('rados', '-p', 'bench', '-f', 'json', 'bench', String(time), ...args);
    const report = JSON.parse(text.slice(text.indexOf('{'))) as Record<string, string>;
    return Number(report['total_writes_made'] ?? report['total_reads_made']) / Number(report['total_time_run']);
  };
  // Placement groups have to find each other first.
  await bench(2, 'write', '-b', '4096', '-t', '8', '--no-cleanup', '--run-name', 'warm');
  return {
    version: (await run('ceph', '-v')).trim(),
    pids,
    async openS3(port) {
      await run('ceph', 'osd', 'pool', 'create', 'default.rgw.buckets.data', '32', '32');
      start('radosgw', `--rgw-frontends=beast endpoint=127.0.0.1:${port} tcp_nodelay=1`);
      const user = await run('radosgw-admin', 'user', 'create', '--uid=bench', '--display-name=bench');
      const { keys } = JSON.parse(user.slice(user.indexOf('{'))) as {
        readonly keys: readonly Record<string, string>[];
      };
      return { id: keys[0]?.['access_key'] ?? '', secret: keys[0]?.['secret_key'] ?? '' };
    },
    write(name, { bytes, atOnce, count, seconds = 100 }) {
      const limit = count === undefined ? [] : ['--max-objects', String(count)];
      return bench(
        seconds,
        'write',
        '-b',
        String(bytes),
        '-t',
        String(atOnce),
        '--run-name',
        name,
        '--no-cleanup',
        ...limit,
      );
    },
    read: (name, { atOnce, seconds }) =>
      bench(seconds ?? 100, seconds === undefined ? 'seq' : 'rand', '-t', String(atOnce), '--run-name', name),
    remove: (name) => run('rados', '-p', 'bench', 'cleanup', '--run-name', name),
  };
}
