// Runs a real etcd cluster on loopback, for tests that use etcd as a store or compare grp with it. Benchmarks have
// their own `startEtcd`, in bench/etcd.ts.
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { testCertificate, testKey } from './certificate.ts';
import { freePorts } from './free-ports.ts';

export const hasEtcd = spawnSync('etcd', ['--version']).status === 0;

export interface EtcdCluster {
  readonly endpoints: readonly string[];
  readonly processes: readonly ChildProcess[];
  /** Runs `etcdctl` against this cluster. Rejects if the command fails. */
  etcdctl(...args: readonly string[]): Promise<unknown>;
  /**
   * Kills the servers, deletes their data and starts them again at the same addresses. They start empty, or from
   * `snapshot`, which is the path of a file that `etcdctl snapshot save` has written.
   */
  replace(snapshot?: string): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Starts `size` etcd servers, without waiting until they are ready. With `isSecure`, clients must use TLS and present a
 * certificate. `streamsMax` limits the concurrent HTTP/2 streams on each client connection.
 */
export async function startEtcd(size: number, { isSecure = false, streamsMax = 1_000 } = {}): Promise<EtcdCluster> {
  const folder = await mkdtemp(join(tmpdir(), 'grp-etcd-'));
  const cert = join(folder, 'cert.pem');
  const key = join(folder, 'key.pem');
  await Promise.all([writeFile(cert, testCertificate), writeFile(key, testKey)]);
  const ports = await freePorts(size, 2);
  const endpoints = ports.map((port) => `${isSecure ? 'https' : 'http'}://127.0.0.1:${port}`);
  const peers = ports.map((port) => `http://127.0.0.1:${port + 1}`);
  const argsOf = (flags: object): string[] => Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const memberOf = (at: number) => ({
    name: `e${at}`,
    'data-dir': join(folder, `e${at}`),
    'initial-advertise-peer-urls': peers[at],
    'initial-cluster': peers.map((peer, index) => `e${index}=${peer}`).join(),
  });
  const start = (at: number): ChildProcess => {
    const flags = {
      ...memberOf(at),
      // The certificate is not valid for 127.0.0.2, so tests can use that address to provoke a host name mismatch.
      'listen-client-urls': [endpoints[at], ...(isSecure ? [`https://127.0.0.2:${ports[at]}`] : [])].join(),
      'advertise-client-urls': endpoints[at],
      'listen-peer-urls': peers[at],
      'max-concurrent-streams': streamsMax,
      'bcrypt-cost': 4,
      ...(isSecure && { 'cert-file': cert, 'key-file': key, 'trusted-ca-file': cert, 'client-cert-auth': true }),
    };
    return spawnEtcd(argsOf(flags));
  };
  const processes = ports.map((_, at) => start(at));
  const secured = isSecure ? ['--cacert', cert, '--cert', cert, '--key', key] : [];
  const longTimeouts = ['--dial-timeout', '30s', '--command-timeout', '30s'];
  return {
    endpoints,
    processes,
    etcdctl: (...args) =>
      promisify(execFile)('etcdctl', ['--endpoints', endpoints.join(), ...secured, ...longTimeouts, ...args]),
    async replace(snapshot) {
      await killAll(processes);
      for (const at of ports.keys()) {
        await rm(memberOf(at)['data-dir'], { recursive: true });
        if (snapshot !== undefined) {
          await promisify(execFile)('etcdctl', ['snapshot', 'restore', snapshot, ...argsOf(memberOf(at))]);
        }
        processes[at] = start(at);
      }
    },
    async stop() {
      await killAll(processes);
      await rm(folder, { recursive: true });
    },
  };
}

/** Spawns `etcd`. The environment variable lets it start on CPU architectures that it does not officially support. */
export function spawnEtcd(args: readonly string[]): ChildProcess {
  return spawn('etcd', args, { stdio: 'ignore', env: { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch } });
}

/** Kills these processes with SIGKILL, and waits until they have exited. */
export async function killAll(processes: readonly ChildProcess[]): Promise<void> {
  const running = processes.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
  for (const child of running) child.kill('SIGKILL');
  await Promise.all(running.map((child) => once(child, 'exit')));
}
