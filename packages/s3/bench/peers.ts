// Other S3 servers on loopback for as long as a measurement lasts. Each has three processes that store content, keeps it
// after the loss of one of them, and is set to sync before it responds. None of them reports anything to its makers.
import { execFile, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { startCeph, whyNoCeph } from '@grp/testkit/bench/ceph';

export interface Server {
  readonly version: string;
  /** Default: loopback. */
  readonly host?: string;
  /** Clients use all of them in turn. */
  readonly ports: readonly number[];
  readonly key: { readonly id: string; readonly secret: string };
  /** Of all its processes. */
  readonly pids: readonly number[];
}

interface Peer {
  /** Why it cannot be measured here. Undefined: it can. */
  readonly whyNot: (folder: string) => string | undefined;
  /** Its processes end with the signal and with this process. */
  readonly start: (folder: string, signal: AbortSignal) => Promise<Server>;
}

const needs = (command: string) => (): string | undefined =>
  spawnSync(command, ['--help']).error === undefined ? undefined : `${command} is not installed`;

export const peers: Readonly<Record<string, Peer>> = {
  ceph: { whyNot: whyNoCeph, start: startGateway },
  garage: { whyNot: needs('garage'), start: startGarage },
  minio: { whyNot: needs('minio'), start: startMinio },
  seaweedfs: { whyNot: needs('weed'), start: startSeaweed },
};

const loopback = '127.0.0.1';
/** In the form that Garage demands. */
const key = { id: `GK${randomBytes(12).toString('hex')}`, secret: randomBytes(32).toString('hex') };
/** Ports that outgoing connections take begin at 32,768: one of those may be gone when it is needed. */
const threeFrom = (first: number): readonly number[] => [first, first + 1, first + 2];
const upWithinMs = 60_000;

/** Runs one program in a directory, which also gets its log. */
function startProgram(folder: string, command: string, signal: AbortSignal, variables: Record<string, string> = {}) {
  const options = { cwd: folder, env: { ...process.env, HOME: folder, ...variables }, signal };
  const pids: number[] = [];
  return {
    pids,
    start: (...args: readonly string[]): void => {
      const log = openSync(join(folder, 'log'), 'a');
      const child = spawn('setpriv', ['--pdeathsig', 'KILL', command, ...args], {
        ...options,
        stdio: ['ignore', log, log],
        killSignal: 'SIGKILL',
      });
      child.on('error', () => {}); // the signal has ended it
      if (child.pid !== undefined) pids.push(child.pid);
    },
    /** Repeats a command until it works, because the servers may still be starting. */
    run: async (...args: readonly string[]): Promise<string> => {
      for (const deadline = performance.now() + upWithinMs; ; await pause(200)) {
        try {
          return (await promisify(execFile)(command, args, options)).stdout.trim();
        } catch (cause) {
          if (signal.aborted || performance.now() > deadline) throw cause;
        }
      }
    },
  };
}

async function startGateway(folder: string, signal: AbortSignal): Promise<Server> {
  const port = 17_880;
  const ceph = await startCeph(folder, signal);
  return { version: ceph.version, ports: [port], key: await ceph.openS3(port), pids: ceph.pids };
}

/**
 * Three nodes keep two parts of each object and their parity: half of the bytes of three replicas. In a container, MinIO refuses
 * 127.0.0.1. There, run the benchmark in a network namespace with another address, and put it into BENCH_MINIO_HOST.
 */
async function startMinio(folder: string, signal: AbortSignal): Promise<Server> {
  const host = process.env['BENCH_MINIO_HOST'] ?? loopback;
  const ports = threeFrom(17_900);
  const { start, run, pids } = startProgram(folder, 'minio', signal, {
    MINIO_ROOT_USER: key.id,
    MINIO_ROOT_PASSWORD: key.secret,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
    // Otherwise, it refuses directories on the disk of the system.
    MINIO_CI_CD: '1',
  });
  const drives = ports.map((port) => `http://${host}:${port}${join(folder, String(port))}`);
  for (const port of ports) start('server', '--quiet', '--address', `${host}:${port}`, ...drives);
  return { version: (await run('--version')).split('\n')[0] ?? '', host, ports, key, pids };
}

/** Three replicas. By default, Garage syncs nothing, and tries to compress content, which costs time with random bytes. */
async function startGarage(folder: string, signal: AbortSignal): Promise<Server> {
  const ports = threeFrom(17_910);
  const { start, run, pids } = startProgram(folder, 'garage', signal, { RUST_LOG: 'garage=warn' });
  const nodes = ports.map((port) => {
    const lines = [
      `metadata_dir = "${join(folder, `meta-${port}`)}"`,
      `data_dir = "${join(folder, `data-${port}`)}"`,
      'replication_factor = 3',
      'metadata_fsync = true',
      'data_fsync = true',
      'compression_level = "none"',
      ...['bind', 'public'].map((which) => `rpc_${which}_addr = "${loopback}:${port + 5}"`),
      `rpc_secret = "${key.secret}"`,
      '[s3_api]',
      's3_region = "us-east-1"',
      `api_bind_addr = "${loopback}:${port}"`,
    ];
    writeFileSync(join(folder, `${port}.toml`), lines.join('\n'));
    start('-c', `${port}.toml`, 'server');
    return (...args: readonly string[]) => run('-c', `${port}.toml`, ...args);
  });
  const first = nodes[0] as (typeof nodes)[number];
  for (const [index, node] of nodes.entries()) {
    const address = await node('node', 'id', '--quiet');
    if (node !== first) await first('node', 'connect', address);
    await first('layout', 'assign', '--zone', `zone${index}`, '--capacity', '100G', address.slice(0, 16));
  }
  await first('layout', 'apply', '--version', '1');
  await first('key', 'import', '--yes', key.id, key.secret);
  await first('key', 'allow', '--create-bucket', key.id);
  return { version: await run('--version'), ports, key, pids };
}

/**
 * Three replicas of the content. It does less than the others: one process keeps the only replica of the names, and version 4.18
 * does not sync puts of S3 clients, although it is set to.
 */
async function startSeaweed(folder: string, signal: AbortSignal): Promise<Server> {
  const [master, filer, port] = [17_920, 17_921, 17_922];
  const { start, run, pids } = startProgram(folder, 'weed', signal);
  const at = (own: number) => [`-ip=${loopback}`, `-port=${own}`];
  const toMaster = `-master=${loopback}:${master}`;
  start('master', ...at(master), '-mdir=.', '-defaultReplication=002', '-peers=none', '-telemetry=false');
  for (const volume of threeFrom(17_925)) {
    mkdirSync(join(folder, String(volume)));
    start('volume', ...at(volume), toMaster, `-dir=${volume}`, '-max=100');
  }
  const identity = { name: 'bench', credentials: [{ accessKey: key.id, secretKey: key.secret }], actions: ['Admin'] };
  writeFileSync(join(folder, 's3.json'), JSON.stringify({ identities: [identity] }));
  start('filer', ...at(filer), toMaster, '-s3', `-s3.port=${port}`, '-s3.port.iceberg=0', '-s3.config=s3.json');
  writeFileSync(
    join(folder, 'filer.conf'),
    JSON.stringify({ locations: [{ locationPrefix: '/buckets/', fsync: true }] }),
  );
  await run('filer.copy', 'filer.conf', `http://${loopback}:${filer}/etc/seaweedfs/`);
  return { version: (await run('version')).split('\n')[0] ?? '', ports: [port], key, pids };
}
