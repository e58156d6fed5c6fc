// Judges the ends: three server processes broadcast to real clients, while one of the servers has a fault.
// With GRP_RELEASE=CHECKOUT, bob runs that release.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { io as connect } from 'socket.io-client';
import { expect, onTestFinished, test } from 'vitest';
import type { Order, Status } from './support/socket-io-server.ts';

const release = process.env['GRP_RELEASE'];
const gap = 'GMS_ADAPTER_GAP';
const lost = 'GMS_ADAPTER_SERVER_LOST';

async function startHost(name: string, seeds: readonly string[]) {
  const isOld = name === 'bob' && release !== undefined;
  const sources = isOld ? resolve(release, 'packages/gms/src') : resolve(import.meta.dirname, '../src');
  const child = fork(resolve(import.meta.dirname, 'support/socket-io-server.ts'), [sources, name, ...seeds], {
    execArgv: ['--conditions=@grp/source'],
    serialization: 'advanced',
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [status] = (await once(child, 'message')) as [Status];
  child.on('message', (latest) => Object.assign(status, latest));

  const client = connect(`http://127.0.0.1:${status.port}`, { transports: ['websocket'], forceNew: true });
  onTestFinished(() => void client.close());
  const lines: { readonly id: string; readonly value: unknown }[] = [];
  const disconnects: string[] = [];
  client.on('line', (id: string, value: unknown) => void lines.push({ id, value }));
  client.on('disconnect', (reason) => void disconnects.push(reason));
  const order = (given: Order): void => void child.send(given);
  return { name, child, status, client, lines, disconnects, order, isEnded: false, excusedCount: 0 };
}

type Host = Awaited<ReturnType<typeof startHost>>;

async function startCluster() {
  const ann = await startHost('ann', []);
  const bob = await startHost('bob', [ann.status.address]);
  const eve = await startHost('eve', [ann.status.address]);
  const hosts = [ann, bob, eve];
  await untilWhole(hosts);

  const sent: string[] = [];
  // A client that reconnects loads the state again, so it needs none of the earlier messages.
  for (const host of hosts) host.client.on('connect', () => void (host.excusedCount = sent.length));
  const nextId = ({ name }: Host): string => sent[sent.push(`${name} ${sent.length}`) - 1] as string;
  return { hosts, sent, nextId };
}

function untilKnown(hosts: readonly Host[]): Promise<void> {
  return expect.poll(() => hosts.map(({ status }) => status.serverCount)).toEqual(hosts.map(() => hosts.length));
}

async function untilWhole(hosts: readonly Host[]): Promise<void> {
  await untilKnown(hosts);
  await expect.poll(() => hosts.every(({ client }) => client.connected)).toBe(true);
}

interface Row {
  readonly fault: string;
  readonly cause: (victim: Host, others: readonly Host[], nextId: (host: Host) => string) => Promise<unknown>;
  /** The errors of the servers, and why their clients were disconnected. */
  readonly victim: readonly string[];
  readonly others: readonly string[];
}

const table: readonly Row[] = [
  {
    fault: 'a pause',
    async cause({ child }) {
      child.kill('SIGSTOP');
      await sleep(1_200);
      child.kill('SIGCONT');
    },
    victim: [],
    others: [],
  },
  {
    fault: 'a long pause',
    async cause({ child }, others) {
      child.kill('SIGSTOP');
      await untilKnown(others);
      await sleep(2_000);
      child.kill('SIGCONT');
    },
    victim: [gap, 'transport close'],
    others: [lost],
  },
  {
    fault: 'a cut network',
    async cause(victim, others) {
      victim.order({ type: 'cut' });
      await Promise.all([untilKnown(others), untilKnown([victim])]);
      await sleep(1_000);
      victim.order({ type: 'heal' });
    },
    victim: [lost, gap, 'transport close'],
    others: [lost, gap, 'transport close'],
  },
  {
    fault: 'a kick',
    async cause({ name, client }, [other]) {
      other?.order({ type: 'kick', room: name });
      await expect.poll(() => client.connected).toBe(false);
      client.connect();
    },
    victim: ['io server disconnect'],
    others: [],
  },
  {
    fault: 'a clean stop',
    async cause(victim, _others, nextId) {
      victim.isEnded = true;
      victim.order({ type: 'stop', ids: Array.from({ length: 40 }, () => nextId(victim)) });
      await expect.poll(() => victim.child.exitCode).toBe(0);
    },
    victim: ['transport close'],
    others: [],
  },
  {
    fault: 'a kill',
    cause(victim) {
      victim.isEnded = true;
      victim.child.kill('SIGKILL');
      return once(victim.child, 'exit');
    },
    victim: ['transport close'],
    others: [lost],
  },
];

const rows = table.flatMap((row) => [
  { ...row, who: 'the leader', rank: 0 },
  { ...row, who: 'another member', rank: 2 },
]);

test.for(rows)('after $fault at $who, each client has each message once, or has reconnected', async (row) => {
  const { hosts, sent, nextId } = await startCluster();
  const victim = hosts[row.rank] as Host;
  const others = hosts.filter((host) => host !== victim);
  const running = (): Host[] => hosts.filter(({ isEnded }) => !isEnded);
  const broadcast = (): void => {
    for (const host of running()) host.order({ type: 'emit', id: nextId(host) });
  };
  const traffic = setInterval(broadcast, 40);
  onTestFinished(() => clearInterval(traffic));

  await sleep(300);
  await row.cause(victim, others, nextId);
  const reported = (): string[][] =>
    hosts.map(({ status, disconnects }) => [...new Set([...status.errors, ...disconnects])]);
  const expected = hosts.map((host) => (host === victim ? row.victim : row.others));
  await expect.poll(reported).toEqual(expected);
  await untilWhole(running());
  await sleep(300);
  clearInterval(traffic);
  broadcast();

  const isOwed = (id: string): boolean => victim.child.signalCode === null || !id.startsWith(victim.name);
  for (const host of running()) {
    const ids = (): string[] => host.lines.map(({ id }) => id);
    const owed = (): string[] => sent.slice(host.excusedCount).filter(isOwed);
    await expect.poll(() => owed().filter((id) => !ids().includes(id)), { message: host.name }).toEqual([]);
    expect(ids().filter((id, index, all) => all.indexOf(id) < index)).toEqual([]);
  }
  expect(reported()).toEqual(expected);
});

test('all clients get the same JSON, and a value that Socket.IO cannot write fails only itself', async () => {
  const { hosts } = await startCluster();
  const [ann] = hosts as [Host];
  const text = 'a;b\n'.repeat(100);
  const value: unknown = JSON.parse(`{"__proto__":1,"csv":${JSON.stringify(`\ufeff${text}`)}}`);
  ann.order({ type: 'emit', id: 'bad', value: 1n });
  ann.order({ type: 'emit', id: 'good', value });

  for (const { lines, disconnects } of hosts) {
    const expected = [{ id: 'good', value }];
    await expect.poll(() => JSON.stringify(lines)).toBe(JSON.stringify(expected));
    expect(disconnects).toEqual([]);
  }
  await expect.poll(() => ann.status.errors).toEqual(['TypeError']);
});
