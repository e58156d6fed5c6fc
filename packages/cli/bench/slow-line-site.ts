// One part of `slow-line.ts` at one rate, with hosts of its own. Its argument is a `LinePlan`, and it prints its rows as JSON.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { ChatClient } from '@grp/chat';
import { silentLogger as logger } from '@grp/core';
import { causeText } from '@grp/core/internal';
import { connectKv, type Kv } from '@grp/kv';
import { connectEtcd } from '@grp/kv/etcd';
import { pause, round } from '@grp/testkit/bench/measuring';
import { until } from '@grp/testkit/until';
import {
  addressOf,
  client,
  hosts,
  layOutCables,
  limitLines,
  receivedBytes,
  setPlugged,
  startOn,
} from './network-hosts.ts';
import { connectFiles, startEtcd, startGrp, termsOf } from './network-systems.ts';

export interface LinePlan {
  readonly part: keyof typeof parts;
  readonly megabits: number;
  readonly snapshotBytes: number;
  readonly folder: string;
}

/** A transfer or an outage. */
export interface LineRow {
  readonly what: string;
  readonly seconds: number;
  /** Bytes on all lines, with headers and heartbeats, for each byte of a necessary copy. */
  readonly bytesPerByte?: number;
  /** Elections or view changes. */
  readonly changes?: number;
  readonly problem?: string;
}

const parts = { kv, etcd, files, chat, groups };
const { part, megabits, snapshotBytes, folder } = JSON.parse(process.argv[2] ?? '') as LinePlan;
const bytesPerSecond = megabits * 125_000;
const everybody = [...hosts, client];
const outageMs = 10_000;
const backlogMsMax = 90_000;
const rows: LineRow[] = [];

const text = (length: number): string => randomBytes(length).toString('base64').slice(0, length);
const addresses = (port: number): string[] => hosts.map((host) => `${addressOf(host)}:${port}`);

function record(row: LineRow): void {
  rows.push(row);
  process.stderr.write(`${part}, ${megabits} Mbit/s: ${JSON.stringify(row)}\n`);
}

/** Asks seldom, because the questions use the line, too. */
async function poll(isDone: () => Promise<boolean>, what: string): Promise<void> {
  await until(
    async () => (await pause(500), await isDone().catch(() => false)),
    what,
    30_000 + (1_500 * snapshotBytes) / bytesPerSecond,
  );
}

/** Counts until the lines are quiet, because the last replica and any copies may still be under way. */
async function transfer(
  what: string,
  usefulBytes: number,
  changes: () => Promise<number>,
  run: () => Promise<unknown>,
) {
  const before = { changes: await changes(), bytes: receivedBytes(), at: performance.now() };
  const failure = await run().then(
    () => ({}),
    (cause: unknown) => ({ problem: causeText(cause) }),
  );
  const seconds = round((performance.now() - before.at) / 1_000, 1);

  let bytes = receivedBytes();
  for (let left = 60, last = -Infinity; left > 0 && bytes - last > bytesPerSecond / 4; left--) {
    await pause(500);
    [last, bytes] = [bytes, receivedBytes()];
  }
  const bytesPerByte = round((bytes - before.bytes) / usefulBytes, 2);
  record({ what, seconds, bytesPerByte, changes: (await changes()) - before.changes, ...failure });
}

/** `send` is called so often that its `bytes` fill 40 % of a line. The backlog has ended when at most a second of them is open. */
async function outage(
  what: string,
  host: number,
  bytes: number,
  send: () => Promise<unknown>,
  undelivered = async () => 0,
) {
  const everyMs = (1_000 * bytes) / (0.4 * bytesPerSecond);
  const calls = { open: 0, failedAt: 0 };
  const load = setInterval(() => {
    calls.open++;
    void send()
      .catch(() => (calls.failedAt = performance.now()))
      .finally(() => calls.open--);
  }, everyMs);
  await pause(2_000);
  setPlugged(host, false);
  await pause(outageMs);
  setPlugged(host, true);

  const from = performance.now();
  const hasEnded = async () =>
    (calls.open + (await undelivered())) * everyMs <= 1_000 && performance.now() - calls.failedAt > 1_000;
  while (performance.now() - from < backlogMsMax && !(await hasEnded())) await pause(250);
  clearInterval(load);
  record({ what: `${what}, backlog after an outage`, seconds: round((performance.now() - from) / 1_000, 1) });
}

interface Store {
  /** It asks the leader first. */
  readonly kv: Kv;
  readonly follower: number;
  readonly term: () => Promise<number>;
  /** Makes the leader drop the log that the follower lacks. */
  readonly compact: () => Promise<unknown>;
  readonly applied: (host: number) => Promise<number>;
  readonly leader: number;
}

async function measureStore({ kv: store, leader, follower, term, compact, applied }: Store): Promise<void> {
  await store.put('warm', 'up');
  limitLines(everybody, megabits);
  // The value passes the client's line once and the leader's twice, within the default timeout.
  const bytes = Math.min(700_000, 2 * bytesPerSecond);
  await transfer(`put of ${bytes / 1_000} KB`, 3 * bytes, term, () => store.put('large', text(bytes)));
  await transfer(`get of ${bytes / 1_000} KB`, bytes, term, () => store.get('large'));

  limitLines(everybody, undefined);
  setPlugged(follower, false);
  await pause(6_000); // until the leader has closed its connections, which would keep entries
  for (let key = 0; key < 100; key++) await store.put(`fill/${key}`, text((snapshotBytes - bytes) / 100));
  await compact();
  const index = await applied(leader);
  limitLines(everybody, megabits);
  await transfer(`snapshot of ${snapshotBytes / 1e6} MB`, snapshotBytes, term, () => {
    setPlugged(follower, true);
    return poll(async () => (await applied(follower)) >= index, 'the snapshot');
  });

  limitLines(hosts, undefined);
  const value = text(bytesPerSecond / 25);
  await outage('key-value store', client, value.length, () => store.put('load', value));
}

async function kv(): Promise<void> {
  // This setting, like etcd's --snapshot-count, spares the writes until a follower needs a snapshot.
  const grp = await startGrp(folder, 'kv', 'info', { host: { raft: { trailingEntries: 0 } } });
  await grp.leader();
  await measureStore({
    kv: connectKv({ servers: addresses(7953).slice(2), token: grp.token, insecure: true, logger }),
    leader: 3,
    follower: 1,
    term: async () => termsOf(grp.said),
    compact: () => grp.post(3, '/v1/raft/snapshot'),
    applied: async (host) => (await grp.get<{ appliedIndex: number }>(host, '/v1/raft/status'))?.appliedIndex ?? NaN,
  });
}

/** Without pre-votes, the follower that was away would cause an election. */
async function etcd(): Promise<void> {
  const { leader: leaderAddress, term, applied } = await startEtcd(folder, ['--snapshot-count', '100', '--pre-vote']);
  const endpoint = await leaderAddress();
  const leader = hosts.find((host) => endpoint.startsWith(addressOf(host))) as number;
  const store = connectEtcd({ endpoints: [endpoint], logger });
  // etcd keeps 5,000 entries. These ones store nothing.
  const compact = async (): Promise<void> => {
    for (let turn = 0; turn < 53; turn++) await Promise.all(Array.from({ length: 100 }, () => store.delete('none')));
  };
  await measureStore({ kv: store, leader, follower: leader === 3 ? 2 : 3, term, compact, applied });
}

async function startNodes(roles: string) {
  const grp = await startGrp(folder, roles);
  const status = () => grp.get<{ role: string }>(3, '/v1/raft/status');
  await poll(async () => (await status())?.role === 'leader', 'the last server leads');
  return grp;
}

async function files(): Promise<void> {
  const grp = await startNodes('swim,dfs');
  const store = await connectFiles(grp);
  await store.put('warm', randomBytes(100_000));

  limitLines(everybody, megabits);
  const bytes = 4 * bytesPerSecond;
  const term = async (): Promise<number> => termsOf(grp.said);
  await transfer(`put of a file of ${bytes / 1_000} KB`, 3 * bytes, term, () => store.put('file', randomBytes(bytes)));
  await transfer(`get of a file of ${bytes / 1_000} KB`, bytes, term, () => store.read('file'));
}

async function chat(): Promise<void> {
  await startNodes('chat');
  const shared = new ChatClient({ servers: addresses(7951), insecure: true, logger });
  const password = text(20);
  await shared.register('ann', password);
  await shared.login('ann', password);

  limitLines([client], megabits);
  await outage('chat', client, 4_000, () => shared.send('general', text(4_000)));
}

/** The function with which to ask the member on this host. */
async function startMember(host: number) {
  const script = fileURLToPath(new URL('../../lab/bench/slow-line-member.ts', import.meta.url));
  const command = [process.execPath, ...process.execArgv, script, ...[host, ...hosts].map(addressOf)];
  const child = startOn(host, command, ['ignore', 'ignore', 'inherit', 'ipc']);
  await once(child, 'message');

  type Response = Readonly<Record<'multicasts' | 'ordered' | 'view', number> & { isTaken: boolean }>;
  const waiting: ((response: Response) => void)[] = [];
  child.on('message', (response: Response) => waiting.shift()?.(response));
  return (type: 'counts' | 'multicast' | 'order', bytes = 0) =>
    new Promise<Response>((resolve) => {
      waiting.push(resolve);
      child.send({ type, bytes });
    });
}

async function groups(): Promise<void> {
  const members = [await startMember(1), await startMember(2), await startMember(3)] as const;
  const [leader, sender] = members;
  const least = async (field: 'multicasts' | 'ordered'): Promise<number> =>
    Math.min(...(await Promise.all(members.map(async (ask) => (await ask('counts'))[field]))));
  const view = async (): Promise<number> => (await leader('counts')).view;

  limitLines(hosts, megabits);
  await transfer('multicast of 400 KB', 2 * 400_000, view, async () => {
    await sender('multicast', 400_000);
    await poll(async () => (await least('multicasts')) > 0, 'the multicast');
  });

  // The sender's line carries a copy for each of the others.
  const bytes = bytesPerSecond / 50;
  let sent = 0;
  const send = async (): Promise<void> => {
    if (!(await sender('order', bytes)).isTaken) throw new Error('the queue is full');
    sent++;
  };
  await outage('ordering', 2, 2 * bytes, send, async () => sent - (await least('ordered')));
}

layOutCables();
await parts[part]();
// This is the first process of its namespace, so its end ends all others.
process.stdout.write(JSON.stringify(rows), () => process.exit(0));
