// One part of `network.ts`, with hosts of its own. Its argument is a `SitePlan`, and it prints one JSON document.
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { Keyring, systemRandom } from '@grp/core';
import { DfsClient } from '@grp/dfs/node';
import { openLoad, pause, startPeer, warmUp, type CellFigures, type Load } from '@grp/testkit/bench/measuring';
import { inTurns, median, type Turns } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { addressOf, hosts, isPlain, layOut, reachHosts, sentBytes, startOn, type Link } from './network-hosts.ts';
import {
  clusterKey,
  nameOf,
  startEtcd,
  startGrp,
  startSerf,
  termsOf,
  type Members,
  type Said,
  type Store,
} from './network-systems.ts';

export interface SitePlan {
  readonly part: keyof typeof parts;
  /** One after the other, with the same servers. */
  readonly links: readonly Link[];
  /** The most that each host can send. */
  readonly megabits?: number | undefined;
  readonly folder: string;
  readonly turns: number;
  /** How long false alarms are counted. */
  readonly minutes: number;
  readonly hasEtcd: boolean;
  readonly hasSerf: boolean;
}

export interface SiteResult<Part extends SitePlan['part']> {
  readonly delayer: string;
  /** For each link. `roundTripMs` is measured before the systems start. */
  readonly results: readonly (Awaited<ReturnType<(typeof parts)[Part]>>[number] & {
    readonly link: Link;
    readonly roundTripMs: number;
  })[];
}

const parts = { writes, files, alarms };
const relayPort = 9_000;
const mebibyte = 1_048_576;
const fileMebibytes = 64;

/** Measures with each link of the plan. */
async function withEachLink<Result>(measure: (link: Link) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  for (const link of plan.links) {
    await layout.setLink(link);
    results.push(await measure(link));
  }
  return results;
}

/** Puts of clients that run at the leader: one client, and 1,000. */
async function writes({ folder, turns, hasEtcd }: SitePlan) {
  const script = fileURLToPath(new URL('./network-load.ts', import.meta.url));
  await layout.setLink({ roundTripMs: 0, lossPercent: 0 });
  const [grp, etcd] = await Promise.all([
    startGrp(folder, 'kv'),
    hasEtcd ? startPeer('etcd', () => startEtcd(folder)) : undefined,
  ]);
  const prepareLoad = async (store: Store, clients: number): Promise<Load> => {
    return {
      script,
      plan: { target: await store.leader(), token: store.token, clients, valueBytes: 256 },
      pids: store.pids,
    };
  };
  type Stores = Readonly<Record<string, Store | undefined>>;
  const measure = async (
    stores: Stores,
    clients: number,
    warmUpMs: number,
    turnMs: number,
  ): Promise<Turns<CellFigures>> => {
    const loads = new Map<string, Awaited<ReturnType<typeof openLoad>>>();
    for (const [name, store] of Object.entries(stores)) {
      if (store === undefined) continue;
      const load = await openLoad(await prepareLoad(store, clients));
      const { writesPerSecond, failures } = await load.turn(warmUpMs);
      if (writesPerSecond === 0) throw new Error(`No put to ${name} has succeeded; ${failures} have failed.`);
      loads.set(name, load);
    }
    const sides = [...loads].map(([name, load]) => [name, () => load.turn(turnMs)] as const);
    const results = await inTurns(turns, Object.fromEntries(sides));
    await Promise.all([...loads.values()].map((load) => load.end()));
    return results;
  };
  // As on loopback. With a delay, the entries that V8 needs would take minutes.
  await warmUp((clients) => prepareLoad(grp, clients));
  const ones = await withEachLink(() => measure({ grp, etcd }, 1, 800, 800));
  // After the pause between two turns, TCP starts slowly again, which takes about ten round trips.
  const manies = await withEachLink(({ roundTripMs }) =>
    measure({ grp, etcd }, 1_000, 2_000, Math.max(1_500, 60 * roundTripMs)),
  );
  return ones.map((one, index) => ({ one, many: manies[index] as Turns<CellFigures> }));
}

/** A put of a large file from a fourth host, beside plain TCP that the servers pass on to each other. */
async function files({ folder, turns, links, megabits = 0 }: SitePlan) {
  await layout.setLink(links[0] as Link);
  const grp = await startGrp(folder, 'swim,dfs');
  const { ports } = await until(() => grp.get<{ ports: { dfs: number } }>(1, '/v1/node/status'), 'the ports', 10_000);
  reachHosts('far');
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [clusterKey] });
  const servers = hosts.map((host) => `${addressOf(host)}:${ports.dfs}`);
  const block = randomBytes(mebibyte);
  const content = (count = fileMebibytes): Readable =>
    Readable.from(
      Array.from({ length: count }, () => block),
      { objectMode: false },
    );
  const timed = (send: () => Promise<unknown>) => async () => {
    // A put returns when two of three replicas are stored, so the link can still be busy.
    for (let before = -Infinity; sentBytes() - before > 20_000; await pause(200)) before = sentBytes();
    const bytesBefore = sentBytes();
    const from = performance.now();
    await send();
    const seconds = (performance.now() - from) / 1_000;
    return {
      megabytesPerSecond: (fileMebibytes * mebibyte) / seconds / 1e6,
      linkPercent: (100 * 8 * (sentBytes() - bytesBefore)) / (seconds * megabits * 1e6),
    };
  };
  return withEachLink(async () => {
    const client = new DfsClient({ servers, streams: sealStreams({ streams: dialStreams(), keyring }) });
    await client.put('warm', content(4));
    const puts = await inTurns(turns, {
      grp: timed(() => client.put('large', content(), { keep: 1, bytesHint: fileMebibytes * mebibyte })),
      'TCP from server to server': timed(() => once(content().pipe(connect(relayPort, addressOf(1)).resume()), 'end')),
    });
    await client.close();
    return { puts };
  });
}

/** False alarms, and then how fast the systems notice a failure. It mostly waits, so each link has a site of its own. */
async function alarms({ folder, turns, minutes, hasEtcd, hasSerf, links }: SitePlan) {
  await layout.setLink(links[0] as Link);
  const [grp, etcd, serf] = await Promise.all([
    startGrp(folder, 'swim,gms,kv,dfs', 'debug'),
    hasEtcd && minutes > 0 ? startPeer('etcd', () => startEtcd(folder)) : undefined,
    hasSerf ? startPeer('Serf', () => startSerf(folder)) : undefined,
  ]);
  await grp.leader();
  const counts = minutes > 0 ? await falseAlarms({ grp, etcd, serf }, minutes) : undefined;
  const [noticeMs, serfMs] = await Promise.all([
    inTurns(turns, { grp: () => freeze(grp) }),
    inTurns(turns, { Serf: serf && (() => freeze(serf)) }),
  ]);
  return [{ counts, noticeMs: { ...noticeMs, ...serfMs } }];
}

interface Watched {
  readonly grp: Awaited<ReturnType<typeof startGrp>>;
  readonly etcd: Awaited<ReturnType<typeof startEtcd>> | undefined;
  readonly serf: Members | undefined;
}

/** What the systems report while nothing fails and a client writes once a second. */
async function falseAlarms({ grp, etcd, serf }: Watched, minutes: number) {
  await grp.findings(); // the first overview loads its code and meets the other nodes
  const lastRoleAt = (): number => grp.said.findLast(({ event }) => event === 'raft.role')?.at ?? 0;
  await until(async () => performance.now() - lastRoleAt() > 20_000, 'settled groups', 600_000);
  const viewId = async (): Promise<number> =>
    (await until(() => grp.get<{ view: { id: number } }>(1, '/v1/gms/view'), 'the view', 30_000)).view.id;
  const before = { at: performance.now(), terms: termsOf(grp.said), view: await viewId(), etcd: await etcd?.term() };

  const findings = new Set<string>();
  let failedWrites = 0;
  for (let second = 0; performance.now() - before.at < minutes * 60_000; second++) {
    const next = pause(1_000);
    const host = 1 + (second % hosts.length);
    if (!(await grp.put(host))) failedWrites++;
    await etcd?.put(host);
    if (second % 10 === 0) for (const finding of await grp.findings()) findings.add(finding);
    await next;
  }

  const since = ({ said }: Members): readonly Said[] => said.filter(({ at }) => at >= before.at);
  const count = (members: Members, event: string): number => since(members).filter((one) => one.event === event).length;
  const warnings = since(grp).filter(({ level }) => level === 'warn' || level === 'error');
  return {
    grp: {
      elections: termsOf(grp.said) - before.terms,
      suspicions: count(grp, 'swim.suspect'),
      falseFailures: count(grp, 'swim.down'),
      viewChanges: (await viewId()) - before.view,
      failedWrites,
      warnings: [...new Set(warnings.map(({ event }) => event)), ...findings],
    },
    etcd: etcd && { elections: (await etcd.term()) - (before.etcd ?? 0) },
    serf: serf && { suspicions: count(serf, 'swim.suspect'), falseFailures: count(serf, 'swim.down') },
  };
}

/** Stops the process on the first host. Returns the time until both others have declared it failed. */
async function freeze(members: Members): Promise<number> {
  const [victim = 0, ...others] = hosts;
  const pid = members.pids[0] as number;
  await until(async () => await members.isWhole(), 'a whole cluster', 120_000);
  await pause(3_000 + Math.random() * 1_000); // so that no turn begins at the same point of a probe period
  const from = performance.now();
  process.kill(pid, 'SIGSTOP');
  const isNews = ({ at, event, name }: Said): boolean => at > from && event === 'swim.down' && name === nameOf(victim);
  const times: number[] = [];
  for (const host of others) {
    const news = await until(async () => members.said.find((one) => one.host === host && isNews(one)), 'a failure');
    times.push(news.at - from);
  }
  process.kill(pid, 'SIGCONT');
  return Math.max(...times);
}

/** Starts plain TCP on all hosts. */
async function startRelays(): Promise<void> {
  const script = fileURLToPath(new URL('./network-relay.ts', import.meta.url));
  const started = hosts.map((host) => {
    const chain = hosts.slice(host - 1, host + 1).map(addressOf);
    const relay = startOn(
      host,
      [process.execPath, ...process.execArgv, script, ...chain],
      ['ignore', 'pipe', 'inherit'],
    );
    return once(relay.stdout as Readable, 'data');
  });
  await Promise.all(started);
}

/** The median round trip of a datagram. */
async function measureRoundTrip(link: Link): Promise<number> {
  reachHosts(isPlain(link) ? 'near' : 'far');
  const socket = createSocket('udp4');
  const times: number[] = [];
  await until(async () => {
    const from = performance.now();
    socket.send('x', relayPort, addressOf(1));
    const response = await once(socket, 'message', { signal: AbortSignal.timeout(2_000) }).catch(() => undefined);
    if (response !== undefined) times.push(performance.now() - from);
    return times.length === 21 || undefined;
  }, 'round trips');
  socket.close();
  reachHosts('near');
  return median(times);
}

const plan = JSON.parse(process.argv[2] ?? '') as SitePlan;
const layout = await layOut(plan.megabits);
await startRelays();
const measuredLinks = await withEachLink(async (link) => ({ link, roundTripMs: await measureRoundTrip(link) }));
const figures = await parts[plan.part](plan);
const result = { delayer: layout.delayer, results: measuredLinks.map((one, index) => ({ ...one, ...figures[index] })) };
// This is the first process of its namespace, so its end ends all others.
process.stdout.write(JSON.stringify(result), () => process.exit(0));
