import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { testCertificate, testKey } from '@grp/testkit/certificate';
import { freePorts } from '@grp/testkit/free-ports';

export const hasEtcd = spawnSync('etcd', ['--version']).status === 0;

export interface EtcdCluster {
  readonly endpoints: readonly string[];
  readonly processes: readonly ChildProcess[];
  etcdctl(...args: readonly string[]): Promise<unknown>;
  stop(): Promise<void>;
}

/** Starts real servers of etcd. With `isSecure`, they speak TLS and ask for a client certificate. */
export async function startEtcd(size: number, { isSecure = false } = {}): Promise<EtcdCluster> {
  const folder = await mkdtemp(join(tmpdir(), 'grp-etcd-'));
  const cert = join(folder, 'cert.pem');
  const key = join(folder, 'key.pem');
  await Promise.all([writeFile(cert, testCertificate), writeFile(key, testKey)]);
  const ports = await freePorts(size, 2);
  const endpoints = ports.map((port) => `${isSecure ? 'https' : 'http'}://127.0.0.1:${port}`);
  const peers = ports.map((port) => `http://127.0.0.1:${port + 1}`);
  const processes = ports.map((_, at) => {
    const flags = {
      name: `e${at}`,
      'data-dir': join(folder, `e${at}`),
      // The certificate does not name the second address.
      'listen-client-urls': [endpoints[at], ...(isSecure ? [`https://127.0.0.2:${ports[at]}`] : [])].join(),
      'advertise-client-urls': endpoints[at],
      'listen-peer-urls': peers[at],
      'initial-advertise-peer-urls': peers[at],
      'initial-cluster': peers.map((peer, index) => `e${index}=${peer}`).join(),
      'bcrypt-cost': 4,
      ...(isSecure && { 'cert-file': cert, 'key-file': key, 'trusted-ca-file': cert, 'client-cert-auth': true }),
    };
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    return spawn('etcd', args, { stdio: 'ignore', env: { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch } });
  });
  const exits = processes.map((child) => once(child, 'exit'));
  const secured = isSecure ? ['--cacert', cert, '--cert', cert, '--key', key] : [];
  const patient = ['--dial-timeout', '30s', '--command-timeout', '30s'];
  return {
    endpoints,
    processes,
    etcdctl: (...args) =>
      promisify(execFile)('etcdctl', ['--endpoints', endpoints.join(), ...secured, ...patient, ...args]),
    async stop() {
      for (const child of processes) child.kill('SIGKILL');
      await Promise.all(exits);
      await rm(folder, { recursive: true });
    },
  };
}
