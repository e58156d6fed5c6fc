// Runs a temporary Ceph cluster on loopback, so that the benchmarks of dfs and S3 can compare grp with it.
//
// The cluster uses Debian's packages. It has one monitor, three storage daemons (OSDs) that run BlueStore on plain
// files, and a pool with three replicas. It keeps Ceph's default settings, except where running on one machine and in
// one directory requires a change. None of the changes makes writes less durable.
import { execFile, spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createWriteStream, mkdirSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../until.ts';
import { startPeer } from './measuring.ts';

/**
 * A workload of objects of `bytes` each, with `atOnce` requests in flight. It ends after `count` objects or `seconds`.
 */
interface Load {
  readonly bytes: number;
  readonly atOnce: number;
  readonly count?: number;
  readonly seconds?: number;
}

const osds = ['0', '1', '2'];
const parties = ['cluster', 'service', 'client'];
const osdGiB = 6;
// The monitor's port is below 32,768, where the ephemeral ports begin, so that no outgoing connection can occupy it.
const address = '[v2:127.0.0.1:17800/0]';
const upWithinMs = 60_000;

/** Returns the reason why Ceph cannot be measured in this directory, or undefined if it can. */
export function whyNoCeph(folder: string): string | undefined {
  if (['ceph', 'ceph-mon', 'ceph-osd', 'rados'].some((command) => spawnSync(command, ['-v']).status !== 0)) {
    return 'it is not installed (Debian: apt-get install --no-install-recommends ceph-mon ceph-osd ceph-common)';
  }
  const { bavail, bsize } = statfsSync(folder);
  const free = Math.floor((bavail * bsize) / 1_073_741_824);
  const wanted = osds.length * osdGiB + 8;
  return free < wanted ? `${folder} has ${free} GiB of room, and ${wanted} are needed` : undefined;
}

/** Secure mode encrypts all connections with AES-GCM. It gets its session keys from the authentication, cephx. */
function secureSettings(folder: string): readonly string[] {
  return [
    `keyring = ${folder}/keyring`,
    ...parties.flatMap((who) => [
      `auth_${who}_required = cephx`,
      `ms_${who}_mode = secure`,
      `ms_mon_${who}_mode = secure`,
    ]),
  ];
}

const plainSettings: readonly string[] = [
  ...parties.map((who) => `auth_${who}_required = none`),
  // By default, the S3 gateway encrypts its messages to the monitor, which would require a key.
  'ms_mon_client_mode = crc',
];

/** Writes one keyring for the monitor, the OSDs and the client. The monitor imports it when it is created. */
async function writeKeyring(folder: string): Promise<void> {
  const rights = ['mon', 'osd', 'mgr'].flatMap((service) => ['--cap', service, 'allow *']);
  writeFileSync(join(folder, 'keyring'), '', { mode: 0o600 });
  for (const name of ['mon.', 'client.admin', ...osds.map((id) => `osd.${id}`)]) {
    await promisify(execFile)('ceph-authtool', [join(folder, 'keyring'), '--gen-key', '-n', name, ...rights]);
  }
}

function configOf(folder: string, fsid: string, isSecure: boolean): string {
  return [
    '[global]',
    `fsid = ${fsid}`,
    'mon_initial_members = a',
    `mon_host = ${address}`,
    ...(isSecure ? secureSettings(folder) : plainSettings),
    // Listen only on loopback, where no other machine can connect.
    ...['public', 'cluster'].map((which) => `${which}_network = 127.0.0.0/8`),
    'ms_bind_msgr1 = false',
    // Allow all three replicas to be on the same host.
    'osd_crush_chooseleaf_type = 0',
    'osd_pool_default_size = 3',
    'osd_pool_default_min_size = 2',
    // Leave room for the placement groups of the seven pools that the S3 gateway needs.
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
  /** The ids of all the cluster's processes. */
  readonly pids: readonly number[];
  /** Starts the S3 gateway on `port`, creates a user, and returns that user's access key. */
  readonly openS3: (port: number) => Promise<{ readonly id: string; readonly secret: string }>;
  /** Writes a set of objects called `name` with `rados bench`. Resolves with the number of objects per second. */
  readonly write: (name: string, load: Load) => Promise<number>;
  /**
   * Reads a set that `write` has created: random objects for `seconds` if that is given, and otherwise each object
   * once. Resolves with the number of objects per second.
   */
  readonly read: (name: string, load: Pick<Load, 'atOnce' | 'seconds'>) => Promise<number>;
  readonly remove: (name: string) => Promise<unknown>;
}

/** Like `startCeph`, in secure mode. Returns undefined if the cluster fails to start. */
export function startSecureCeph(parent: string, signal: AbortSignal): Promise<Ceph | undefined> {
  return startPeer('Ceph', (onFailure) => {
    const failed = onFailure.adopt(new AbortController(), (controller) => controller.abort());
    return startCeph(parent, AbortSignal.any([signal, failed.signal]), { isSecure: true });
  });
}

/**
 * Starts a cluster in a subdirectory of `parent`. Its daemons are killed when `signal` aborts or this process exits.
 */
export async function startCeph(parent: string, signal: AbortSignal, { isSecure = false } = {}): Promise<Ceph> {
  const folder = join(parent, 'ceph');
  mkdirSync(folder);
  const config = ['-c', join(folder, 'ceph.conf')];
  const fsid = randomUUID();
  writeFileSync(join(folder, 'ceph.conf'), configOf(folder, fsid, isSecure));
  if (isSecure) await writeKeyring(folder);
  const run = async (command: string, ...args: readonly string[]): Promise<string> => {
    // Commands need a timeout, because a client would wait forever for an OSD that has died.
    const end = { signal, timeout: 120_000, killSignal: 'SIGKILL', maxBuffer: 16_777_216 } as const;
    return (await promisify(execFile)(command, [...config, ...args], end)).stdout;
  };
  const pids: number[] = [];
  const start = (command: string, ...args: readonly string[]): void => {
    // `--pdeathsig` makes the kernel kill the daemon when this process dies, even if it dies by SIGKILL.
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', command, ...config, '-f', ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
      signal,
      killSignal: 'SIGKILL',
    });
    child.on('error', () => {}); // Aborting `signal` emits an error, which is expected.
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
    // Without -f (foreground), ceph-osd would fork a child to do the work, and that child would survive an
    // interruption.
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
  // Warm up with a short write, so that the pool's placement groups have finished peering before any measurement.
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
