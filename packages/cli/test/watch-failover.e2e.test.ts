// Watches of real servers that crash, directly and behind the nginx of the manual.
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyHolderTls } from '@grp/certificates';
import { connectKv, type Kv } from '@grp/kv';
import { cert, key } from '@grp/testkit/certificate';
import { killAll } from '@grp/testkit/etcd';
import { freeAddress, freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { releaseIn } from './soak/support/releases.ts';

const root = join(import.meta.dirname, '../../..');
const [program, ...args] = releaseIn('today', root).command;
const nginx = ['nginx', '/usr/sbin/nginx'].find((program) => spawnSync(program, ['-v']).status === 0);
const timeoutMs = 90_000;
const soon = { timeout: timeoutMs, interval: 200 };
const clusterKey = randomBytes(32);
const token = 'the-token-of-the-clients';

async function startServers() {
  const folder = await temporaryFolder();
  const [keyFile, tokenFile] = [join(folder, 'cluster.key'), join(folder, 'tokens')];
  await writeFile(keyFile, clusterKey.toString('base64'), { mode: 0o600 });
  await writeFile(tokenFile, token, { mode: 0o600 });
  const secrets = ['--key-file', keyFile, '--token-file', tokenFile, '--tls-name', 'grp'];
  const bases = await freePorts(3, 10);
  const binds = bases.map((base) => `127.0.0.1:${base}`);
  const addresses = bases.map((base) => `127.0.0.1:${base + 7}`);
  const start = (at: number): ChildProcess => {
    const own = ['--name', `n${at}`, '--bind', binds[at] as string, '--data-dir', join(folder, `${at}`)];
    const group = ['--role', 'kv', '--join', binds.join(), '--expect', '3'];
    return spawn(program, [...args, 'node', 'start', ...own, ...group, ...secrets], { stdio: 'ignore' });
  };
  const processes = bases.map((_, at) => start(at));
  onTestFinished(() => killAll(processes));

  for (const address of addresses) {
    await expect.poll(async () => (await fetch(`http://${address}/readyz`)).status, soon).toBe(200);
  }
  return {
    addresses,
    processes,
    /** The open streams of each server. */
    streams: () =>
      Promise.all(
        addresses.map(async (address) => {
          const metrics = await (
            await fetch(`http://${address}/metrics`, { headers: { authorization: `Bearer ${token}` } })
          ).text();
          return Number(/^grp_node_limit_used\{.*"streams".*\} (\d+)$/m.exec(metrics)?.[1]);
        }),
      ),
  };
}

/** Runs the configuration of the manual, and returns a client. It uses TLS, so it cannot go around nginx. */
async function behindNginx(addresses: readonly string[], buffering: 'on' | 'off'): Promise<Kv> {
  const [folder, address] = [await temporaryFolder(), await freeAddress()];
  const [, manual = ''] = /```nginx\n(.*?)```/s.exec(await readFile(join(root, 'docs/kv.md'), 'utf8')) ?? [];
  const site = manual
    .replaceAll(/10\.0\.0\.(\d):7953/g, (_, number: string) => addresses[Number(number) - 1] as string)
    .replace('proxy_buffering off', `proxy_buffering ${buffering}`)
    .replace('listen 443', `listen ${address}`)
    .replaceAll('/etc/grp', folder);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const config = `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join('')} ${site} }`;
  const { ca } = await keyHolderTls(clusterKey);
  for (const [name, content] of Object.entries({ 'ca.pem': ca, 'cert.pem': cert, 'key.pem': key, config })) {
    await writeFile(join(folder, name), content);
  }

  const proxy = spawn(nginx as string, ['-p', folder, '-e', 'log', '-c', 'config'], { stdio: 'inherit' });
  onTestFinished(() => killAll([proxy]));
  return connectKv({ servers: [`https://${address}`], tls: { ca: cert }, token, timeoutMs });
}

/** Writes ten keys all the time, and watches them. */
async function underWrites(writer: Kv) {
  const fromRevision = (await writer.put('start', '')) + 1;
  const written = Array.from({ length: 10 }, (): number[] => []);
  const watches: { readonly seen: unknown[]; readonly wanted: readonly number[] }[] = [];
  const over = new AbortController();
  let count = 0;
  const writing = (async () => {
    for (; !over.signal.aborted; await sleep(20), count++) {
      written[count % 10]?.push(await writer.put(`${count % 10}`, ''));
    }
  })();
  writing.catch(() => {}); // `check` reports it

  return {
    watch(kv: Kv, more: number): void {
      for (let at = 0; at < more; at++) {
        const seen: unknown[] = [];
        watches.push({ seen, wanted: written[at % 10] as number[] });
        (async () => {
          for await (const { changes } of kv.watch(`${at % 10}`, { fromRevision })) {
            for (const change of changes) seen.push(change.type === 'put' && change.entry.revision);
          }
        })().catch((cause: unknown) => seen.push(cause));
      }
    },
    /** Resolves when each watch has reported a change from after the call. */
    async flowing(): Promise<void> {
      const now = await writer.put('mark', '');
      const last = () => watches.map(({ seen }) => seen.at(-1));
      await expect.poll(() => last().filter((one) => !(Number(one) > now)), soon).toEqual([]);
    },
    async check(): Promise<void> {
      over.abort();
      await writing;
      await expect.poll(() => watches.map(({ seen }) => seen), soon).toEqual(watches.map(({ wanted }) => wanted));
    },
  };
}

const sum = (counts: readonly number[]): number => counts.reduce((all, one) => all + one);

test.skipIf(nginx === undefined)(
  'watches share streams, and miss and repeat nothing when the leader crashes, also behind nginx',
  async () => {
    const servers = await startServers();
    await using proxied = await behindNginx(servers.addresses, 'on');
    const load = await underWrites(proxied);
    const leader = Number((await proxied.members()).find((member) => member.leader)?.name.slice(1) ?? 0);
    await using direct = connectKv({ servers: servers.addresses.slice(leader, leader + 1), token, timeoutMs });
    await direct.get('start');
    // These get a stream each, which nginx gives to different servers.
    for (const count of [900, 100, 10]) {
      for (const kv of [proxied, direct]) load.watch(kv, count);
      await load.flowing();
    }
    await expect.poll(async () => sum(await servers.streams()), soon).toBeLessThanOrEqual(6);

    servers.processes[leader]?.kill('SIGKILL');
    await load.flowing();
    await load.check();
  },
);
