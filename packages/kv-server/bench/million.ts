// The slowest moments of three programs with `openKv` and a million keys:
// `npm run bench -- million [--parts loop,rate,thread] [--keys 1000000] [--turns 5] [--alone] [--json]`
//   loop  The delay of their event loops at 2,000 writes a second, half from the leader and half from a follower. In each
//         turn, these two write a snapshot and scrub their disk, a new server catches up, and the replicas are compared.
//         `--events snapshot,scrub,join,verify` chooses among these; `--events none --seconds 5` only writes.
//   rate  The latency of puts at half of etcd's maximum, or at `--rate COUNT` a second, beside etcd. A turn lasts until each
//         server of grp has written a snapshot by itself. So that this takes seconds and not minutes, a snapshot is due
//         after `--snapshot-mib 24` of entries, if these have half of its size. etcd's turn is as long, but at most 10 s.
//   thread  The same as `loop`, with `thread: true`.
// It fails if one of these events did not happen, or a request to grp failed. Elections are counted. After one, the server
// that the rows call the leader follows for some seconds.
// Exit code 8: the p99.9 of an event loop is above 20 ms, or with a thread above 8 ms.
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { ByteWriter } from '@grp/core/wire';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { connectAll, Http2Client, putRequest } from '@grp/testkit/bench/http2-client';
import {
  atMost,
  measureLoads,
  pause,
  report,
  round,
  stoppedWith,
  throughputOf,
  type Cluster,
} from '@grp/testkit/bench/measuring';
import { writesTo } from '@grp/testkit/bench/raft-cluster';
import { sendAtRate, type Durations } from '@grp/testkit/bench/timing';
import { figureOf, inTurns, median, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import {
  busyKey,
  keyOf,
  startGroup,
  value,
  type EmbeddingGroup,
  type Endpoint,
  type Program,
} from './embedding-group.ts';

const [allParts, allEvents] = [
  ['loop', 'rate', 'thread'],
  ['snapshot', 'scrub', 'join', 'verify'],
];
const { values } = parseArgs({
  options: {
    ...turnOptions,
    parts: { type: 'string', default: allParts.join(',') },
    events: { type: 'string', default: allEvents.join(',') },
    keys: { type: 'string', default: '1000000' },
    /** The shortest turn. */
    seconds: { type: 'string', default: '1' },
    rate: { type: 'string' },
    'snapshot-mib': { type: 'string', default: '24' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const plan = {
  parts: chosen('parts', allParts),
  events: chosen('events', allEvents),
  keyCount: Number(values.keys),
  turns: Number(values.turns),
  shortestMs: Number(values.seconds) * 1_000,
  snapshotBytes: Number(values['snapshot-mib']) * 1_048_576,
};
const { keyCount } = plan;
const size = `${keyCount.toLocaleString('en-US')} keys`;
const loopWritesPerSecond = 2_000;
const delayMsMax = { openKv: 20, 'openKv with a thread': 8 };
type Opener = keyof typeof delayMsMax;
/** Without etcd. */
const defaultRate = 5_000;
/** A shorter turn has fewer of its slow moments, so this can only favour etcd. */
const peerTurnMsMax = 10_000;
const keysPerTxn = 100;
const pollMs = 100;

function chosen(option: 'parts' | 'events', known: readonly string[]): readonly string[] {
  const names = values[option] === 'none' ? [] : values[option].split(',');
  if (names.every((name) => known.includes(name))) return names;
  throw new Error(`--${option} takes ${known.join(', ')}, not ${values[option]}`);
}

async function ask(client: Http2Client, method: string, request: Uint8Array): Promise<void> {
  if ((await client.ask(`/etcdserverpb.KV/${method}`, request)) === undefined) throw new Error(`a ${method} failed`);
}

/** etcd refuses writes while it is far behind with applying them. A client then sends them again. */
async function askAgain(client: Http2Client, method: string, request: Uint8Array): Promise<void> {
  for (let left = 500; left > 0; left--) {
    if ((await client.ask(`/etcdserverpb.KV/${method}`, request)) !== undefined) return;
    await pause(20);
  }
  await ask(client, method, request);
}

/** Writes the keys with small values, in transactions. */
async function fill({ address, tls }: Endpoint): Promise<void> {
  const client = new Http2Client(address, tls);
  const nested = (tag: number, message: Uint8Array): Uint8Array =>
    Buffer.concat([new ByteWriter().varint(tag).varint(message.length).finish(), message]);
  const firsts = Array.from({ length: Math.ceil(keyCount / keysPerTxn) }, (_, txn) => txn * keysPerTxn).values();
  const write = async (): Promise<void> => {
    for (const first of firsts) {
      const length = Math.min(keysPerTxn, keyCount - first);
      const puts = Array.from({ length }, (_, index) => putRequest(keyOf(first + index), 5));
      // `TxnRequest { repeated RequestOp success = 2; }` and `RequestOp { PutRequest request_put = 2; }`
      await ask(client, 'Txn', Buffer.concat(puts.map((put) => nested(18, nested(18, put)))));
    }
  };
  await Promise.all(Array.from({ length: 64 }, write));
  client.close();
}

/** Resolves when the server has a snapshot with this entry. */
async function snapshotWith(program: Program, index: number): Promise<void> {
  await until(
    async () => {
      await pause(pollMs);
      return (await program.ask('status')).snapshotIndex >= index ? true : undefined;
    },
    `a snapshot with entry ${index}`,
    180_000,
  );
}

async function takeSnapshot(program: Program): Promise<void> {
  await snapshotWith(program, (await program.ask('snapshot')).appliedIndex);
}

async function scrub(program: Program): Promise<void> {
  const { snapshotIndex } = await program.ask('status');
  if (snapshotIndex === 0 || (await program.ask('scrub')).snapshotIndex !== snapshotIndex) {
    throw new Error('a newer snapshot has cut a scrub short; raise --snapshot-mib');
  }
}

/** Adds a server, and removes it when it has caught up. */
async function joinAndLeave(group: EmbeddingGroup, name: string): Promise<void> {
  const { commitIndex } = await group.leader.ask('status');
  const program = await group.add(name);
  const { id, appliedIndex } = await program.ask('status');
  if (appliedIndex < commitIndex) throw new Error(`the new server has entry ${appliedIndex} of ${commitIndex}`);
  await program.end();
  await group.elections(); // only the leader can remove it
  await group.leader.ask('remove', { id });
}

async function compareReplicas({ leader }: EmbeddingGroup): Promise<void> {
  const { commitIndex } = await leader.ask('status');
  const found = await leader.ask('verify');
  if (!found.isEqual || found.index < commitIndex) {
    throw new Error(`the replicas were not found equal after entry ${commitIndex}: ${JSON.stringify(found)}`);
  }
}

/** The delays of both event loops, and the seconds that each event took. */
async function loopTurn(group: EmbeddingGroup, turn: number) {
  const before = await group.elections();
  const seconds: Record<string, number> = {};
  const during = async (event: string, run: () => Promise<unknown>): Promise<void> => {
    if (!plan.events.includes(event)) return;
    const from = performance.now();
    await run();
    seconds[event] = round((performance.now() - from) / 1_000, 1);
  };
  const writers = [group.leader, group.follower];
  await Promise.all(writers.map((one) => one.ask('start', { perSecond: loopWritesPerSecond / 2, keyCount })));
  const shortest = pause(plan.shortestMs);
  // One after the other, as servers do by themselves.
  await during('snapshot', async () => {
    for (const program of writers) await takeSnapshot(program);
  });
  // A scrub mostly pauses, so the rest happens meanwhile.
  await Promise.all([
    shortest,
    during('scrub', () => Promise.all(writers.map(scrub))),
    during('join', () => joinAndLeave(group, `a${turn}`)).then(() => during('verify', () => compareReplicas(group))),
  ]);
  const [leader, follower] = await Promise.all([group.leader.ask('stop'), group.follower.ask('stop')]);
  return { leader, follower, seconds, elections: (await group.elections()) - before };
}

function electionsIn(what: string, turns: readonly { readonly elections: number }[] = []): Figure {
  return {
    what,
    unit: 'elections',
    isLessBetter: true,
    grp: [turns.reduce((sum, { elections }) => sum + elections, 0)],
  };
}

async function measureLoop(group: EmbeddingGroup, opener: Opener) {
  const writers = [group.leader, group.follower];
  await Promise.all(writers.map((one) => one.ask('calls', { call: 'put', forMs: 2_000 })));
  const turns = await inTurns(plan.turns, { grp: (turn) => loopTurn(group, turn) });
  const title = `In the process${opener === 'openKv' ? '' : ', with a thread'}`;
  const figure = (place: 'leader' | 'follower', name: string, field: keyof Durations): Figure => {
    const what = `${title}: delay of the ${place}'s event loop, ${size}, ${name}`;
    return figureOf({ what, unit: 'ms', isLessBetter: true }, turns, (turn) => turn[place].delay[field]);
  };
  const places = ['leader', 'follower'] as const;
  const tails = places.map((place) => figure(place, 'p99.9', 'p999Ms'));
  return {
    loop: turns['grp']?.flatMap(({ seconds, ...sides }) =>
      places.map((place) => ({ opener, place, ...sides[place].delay, writes: sides[place].writes.count, ...seconds })),
    ),
    promises: tails.flatMap(({ what, grp }) => atMost(what, delayMsMax[opener], median(grp))),
    table: [
      ...tails,
      ...places.map((place) => figure(place, 'longest', 'longestMs')),
      electionsIn(`${title}: elections in all turns, ${size}`, turns['grp']),
    ],
  };
}

/** Half of what etcd does for 1,000 clients. */
async function halfOfMaximum(etcd: Cluster): Promise<number> {
  const turns = await measureLoads({ turns: plan.turns, seconds: 0.7 }, { etcd: await writesTo(etcd, 'etcd', 1_000) });
  return Math.round(median((turns['etcd'] ?? []).map(throughputOf)) / 2);
}

/** Puts at this rate for as long as `last` takes. */
async function putsAt({ address, tls }: Endpoint, perSecond: number, last: () => Promise<unknown>, send = ask) {
  const connections = 8;
  const clientOf = connectAll(address, connections, tls);
  const from = performance.now();
  const stop = sendAtRate(perSecond, (number) =>
    send(clientOf(number), 'Put', putRequest(busyKey(number, keyCount), value.length)),
  );
  await last();
  const seconds = round((performance.now() - from) / 1_000, 1);
  const latency = await stop();
  for (let index = 0; index < connections; index++) clientOf(index).close();
  return { ...latency, seconds };
}

async function measureRate(group: EmbeddingGroup, folder: string) {
  await using stack = new AsyncDisposableStack();
  const etcd = values.alone ? undefined : stoppedWith(stack, await startEtcd(3, folder));
  const endpointOf = async ({ endpoints, leader, tls }: Cluster): Promise<Endpoint> => ({
    address: endpoints[await leader()] as string,
    tls,
  });
  if (etcd !== undefined) await fill(await endpointOf(etcd));
  const perSecond = Number(values.rate ?? (etcd === undefined ? defaultRate : await halfOfMaximum(etcd)));
  const endpoint = await group.endpoint();
  await putsAt(endpoint, perSecond, () => pause(2_000));
  let lastMs = 0;
  const counts: { readonly elections: number }[] = [];
  const ownTurn = async () => {
    const before = await group.elections();
    const { commitIndex } = await group.leader.ask('status');
    const turn = await putsAt(endpoint, perSecond, () =>
      Promise.all([pause(plan.shortestMs), ...group.all.map((program) => snapshotWith(program, commitIndex + 1))]),
    );
    counts.push({ elections: (await group.elections()) - before });
    lastMs = Math.min(turn.seconds * 1_000, peerTurnMsMax);
    return turn;
  };
  const turns = await inTurns(plan.turns, {
    grp: ownTurn,
    etcd: etcd && (async () => putsAt(await endpointOf(etcd), perSecond, () => pause(lastMs), askAgain)),
  });
  const title = `Key-value store: put at a fixed rate, ${size}`;
  const latency = (name: string, field: keyof Durations): Figure =>
    figureOf({ what: `${title}, ${name} latency`, unit: 'ms', isLessBetter: true }, turns, (turn) => turn[field]);
  const own = turns['grp'] ?? [];
  return {
    rate: Object.entries(turns).flatMap(([side, all]) => all.map((turn) => ({ side, perSecond, ...turn }))),
    table: [
      latency('p99', 'p99Ms'),
      latency('p99.9', 'p999Ms'),
      electionsIn(`${title}, elections in all turns`, counts),
      { what: `${title}, the rate`, unit: '/s', grp: [perSecond] },
      { what: `${title}, snapshots of each server`, unit: 'or more', grp: [own.length] },
    ],
  };
}

async function withFilled<Result>(folder: string, opener: Opener, measure: (group: EmbeddingGroup) => Promise<Result>) {
  await using group = await startGroup(folder, { opener, snapshotBytes: plan.snapshotBytes });
  await fill(await group.endpoint());
  // Now all servers have the same snapshot, so the next one is due at the same entry, as in a cluster that nobody disturbs.
  await Promise.all(group.all.map(takeSnapshot));
  return await measure(group);
}

await report({ name: 'million', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const has = (part: string): boolean => plan.parts.includes(part);
  const both = async (group: EmbeddingGroup) => ({
    rate: has('rate') ? await measureRate(group, folder) : undefined,
    loop: has('loop') ? await measureLoop(group, 'openKv') : undefined,
  });
  const { rate, loop } = has('rate') || has('loop') ? await withFilled(folder, 'openKv', both) : {};
  const opener = 'openKv with a thread';
  const thread = has('thread') ? await withFilled(folder, opener, (group) => measureLoop(group, opener)) : undefined;
  const loops = [loop, thread].flatMap((one) => one ?? []);
  return {
    ...rate,
    ...(loops.length > 0 && { loop: loops.flatMap((one) => one.loop ?? []) }),
    promises: loops.flatMap(({ promises }) => promises),
    table: [...(rate?.table ?? []), ...loops.flatMap(({ table }) => table)],
  };
});
