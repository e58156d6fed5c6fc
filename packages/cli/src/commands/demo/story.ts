// The scenarios of `grp demo`. `runStory` starts a local cluster and runs the scenarios, called "acts", one after the
// other. Each act puts load on one part of grp, crashes a process, and checks the outcome:
//
// - group: all nodes multicast, and the group's leader crashes in the middle of a multicast.
// - job: three programs compete for a lock, and the node of the lock holder crashes.
// - chat: four clients write to a chat room, and two of the five Raft servers crash.
// - files: a node that holds a replica of a file crashes.
// - talk: three messenger processes exchange totally ordered messages, and one of them is killed.
//
// The acts share one cluster, so each act restarts the nodes that it has crashed. An act returns "facts", which are
// plain measurements, and "promises", which are measurements checked against a guarantee (see stage.ts). A violated
// guarantee is returned as a result. An act throws only if it cannot continue.
//
// The end-to-end tests reuse the exported load generators and checkers.
//
// Two terms recur in the output. A node's "list" is its SWIM member list, which is complete once it names all nodes. A
// node's "colour" changes with each multicast that it delivers, so nodes that agree on the order show the same colours.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { randomBytes } from 'node:crypto';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { bytesText, gmsApi, swimApi, type RepairDocument } from '@grp/node/api';
import { ChatClient } from '@grp/chat';
import { parseClusterFile } from '@grp/host/internal/cluster-file';
import { connectKv, type Kv, type KvTransport } from '@grp/kv';
import { httpTransport } from '@grp/kv/api';
import { formatAddress, silentLogger } from '@grp/core';
import { anySignal } from '@grp/core/internal';
import { NodeClient, type NodeEvent, type ResponseOf } from '../../client/http-client.ts';
import { bringUp, untilLed } from '../cluster/up.ts';
import { killNode, restartNode, type ObservedNode } from '../cluster/control.ts';
import { getBytes, putBytes, fetchStat, untilRepaired } from '../dfs/files.ts';
import { cliError } from '../../frame/errors.ts';
import { repeat, waitFor } from '../../frame/wait.ts';
import { cliEntry } from '../../entry.ts';
import { type actNames, type Fact, holds, type Judgement, none, spreadOf, type Narrator, within } from './stage.ts';

/** The roles that every node of the demo runs, in one process. */
const roles = ['swim', 'gms', 'kv', 'chat', 'dfs', 'tracker'] as const;
/** The timeout for starting the cluster. It is long enough for five processes on one busy core. */
const upTimeoutMs = 240_000;
/** The timeout for a step of an act, such as restarting a node. */
const stepTimeoutMs = 120_000;

/** The cluster in which the acts run. */
interface Stage {
  readonly dir: string;
  readonly nodes: readonly ObservedNode[];
  /**
   * One entry for each time that a node (`observer`) declared a member down. `at` is the `performance.now()` at which
   * the event reached this process. The array grows while the acts run.
   */
  readonly downs: readonly { readonly observer: string; readonly member: string; readonly at: number }[];
  readonly signal: AbortSignal;
  /** Tells the user what is happening. */
  readonly narrator: Narrator;
}

/** The result of an act. */
interface Act {
  readonly facts: readonly Fact[];
  readonly promises: readonly Judgement[];
}

interface StoryOptions {
  readonly dir: string;
  /** The number of nodes. The texts of the acts assume five. */
  readonly count: number;
  readonly signal: AbortSignal;
  readonly narrator: Narrator;
  /** The names of the acts to run. If it is empty, all acts run. */
  readonly only: readonly string[];
}

export interface Story extends Act {
  /** The URL of the first node's HTTP API, which also serves the console. */
  readonly http: string;
}

/**
 * Starts the cluster, runs the acts, and returns their combined results. The caller must stop the cluster.
 * @throws GrpError if the cluster cannot start, or a step takes too long
 */
export async function runStory(options: StoryOptions): Promise<Story> {
  const { only, signal } = options;
  const { stage, facts } = await startCluster(options);
  const acts: Readonly<Record<(typeof actNames)[number], (stage: Stage) => Promise<Act>>> = {
    group: groupAct,
    job: jobAct,
    chat: chatAct,
    files: filesAct,
    talk: talkAct,
  };
  const results: Act[] = [{ facts, promises: [] }];
  for (const [name, act] of Object.entries(acts)) {
    if (only.length > 0 && !only.includes(name)) continue;
    signal.throwIfAborted();
    results.push(await act(stage));
  }
  return {
    facts: results.flatMap((act) => act.facts),
    promises: results.flatMap((act) => act.promises),
    http: stage.nodes[0]?.http ?? '',
  };
}

function secondsText(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`;
}

/**
 * Starts the cluster, and subscribes to each node's `down` events to fill `Stage.downs`.
 * @throws GrpError if the cluster cannot start
 */
async function startCluster({ dir, count, signal, narrator }: StoryOptions) {
  narrator.chapter(`Starting ${count} nodes on this machine, with the roles ${roles.join(', ')}.`);
  const began = performance.now();
  const { nodes } = await bringUp({
    dir,
    count,
    basePort: 0, // use any free ports
    template: { roles: [...roles] },
    logFormat: 'pretty',
    timeoutMs: upTimeoutMs,
    signal,
    onProgress: (event) =>
      narrator.progress(
        event.type === 'lists' ? `${event.complete} of ${count} lists complete` : `${event.id} ${event.type}`,
      ),
  });
  const formed = secondsText(performance.now() - began);
  narrator.line(`The cluster was ready after ${formed}, including the start of the processes.`);
  narrator.line(`Every node knows all ${count} nodes, and the groups have leaders. This is the list of n1:`);

  const downs: { observer: string; member: string; at: number }[] = [];
  const recordDowns = async (observer: string, events: AsyncIterable<NodeEvent>): Promise<void> => {
    for await (const { member } of events) downs.push({ observer, member: member?.name ?? '?', at: performance.now() });
  };
  for (const { id, http } of nodes) {
    const events = await NodeClient.local(http, 30_000).events({ kinds: ['down'], signal });
    recordDowns(id, events).catch(() => {}); // the stream breaks when an act crashes the node
  }
  narrator.members(await NodeClient.local(nodes[0]?.http ?? '', 30_000).ask(swimApi.members, {}));
  return {
    stage: { dir, nodes, downs, signal, narrator },
    facts: [{ what: 'all lists complete after the start', measured: formed }],
  };
}

/** How long the group runs under load before the crash, and again after it. */
const groupPhaseMs = 1_500;
/**
 * The leader crashes after this many more sends. It sends each multicast to the other four members one by one. Seven is
 * not a multiple of four, so the last multicast reaches only some of them.
 */
const sendsBeforeCrash = 7;
const coloursShown = 24;

/**
 * All nodes multicast, and the leader crashes in the middle of a multicast. After it has restarted, all nodes must
 * agree on the messages and their order.
 */
async function groupAct(stage: Stage): Promise<Act> {
  const { dir, nodes, downs, narrator, signal } = stage;
  narrator.chapter(
    'Every node sends messages to the multicast group. Each delivered message changes the colour of the node.',
  );
  const ids = nodes.map(({ id }) => id);
  const leader = await leaderAt(nodes[0] as ObservedNode);
  const record = new GroupRecord();
  const listening = new AbortController();
  const sending = new AbortController();
  const followers = nodes.map((node) => follow(record, node, anySignal([signal, listening.signal])));
  const senders = nodes.map((node) =>
    multicastAlways(record, node, anySignal([signal, sending.signal]), /* pauseMs */ 5),
  );
  try {
    await sleep(groupPhaseMs, undefined, { signal });
    narrator.line(`The last ${coloursShown} colours of each node:`);
    narrator.colours(record.commonColours(ids, coloursShown));

    const { crash, gapMs } = await crashLeader(stage, leader, record);
    sending.abort();
    const acknowledged = (await Promise.all(senders)).reduce((sum, count) => sum + count, 0);

    narrator.progress(`${leader} starts again`);
    await restartNode(dir, leader, { empty: false, timeoutMs: stepTimeoutMs });
    const marks = await settledMarks(nodes, 60_000);
    // A mark sums up all that a node has delivered. It is '' if the node did not respond.
    const expected = marks.find(({ mark }) => mark !== '')?.mark;
    listening.abort();
    await Promise.all(followers);

    const agreement = [
      none('group messages that were lost or repeated', record.problems()),
      none(
        'nodes with another order',
        marks.filter(({ mark }) => mark !== expected).map(({ id, status }) => `${id} (${status})`),
      ),
    ];
    narrator.outcome(agreement, [
      `All five nodes have delivered the same ${record.bySequence.size} messages in the same order.`,
      `${acknowledged} messages were acknowledged, and none of them was lost. ${leader} is back with the same state.`,
    ]);
    return {
      facts: [
        { what: 'multicasts delivered by every node', measured: String(record.bySequence.size) },
        { what: 'longest pause after the leader crashed', measured: secondsText(gapMs) },
      ],
      promises: [
        ...agreement,
        within('time until the group continues after the leader crashed', gapMs, 3_000),
        within('crash noticed by the first list', crash.firstMs, 5_000),
        within('crash noticed by the last list', crash.lastMs, 6_000),
        none(
          'healthy members declared down',
          downs.filter(({ member }) => member !== leader).map(({ observer, member }) => `${observer}: ${member}`),
        ),
      ],
    };
  } finally {
    sending.abort();
    listening.abort();
  }
}

/**
 * Crashes the leader of the multicast group. Returns how long the other nodes took to declare it down (`crash`), and
 * the longest pause in deliveries (`gapMs`).
 */
async function crashLeader({ nodes, downs, narrator, signal }: Stage, leader: string, record: GroupRecord) {
  const others = nodes.filter(({ id }) => id !== leader);
  const dead = nodes.find(({ id }) => id === leader);
  if (dead === undefined) throw cliError('DEMO_FAILED', { context: { reason: `${leader} is missing.` } });
  narrator.chapter(`The leader, ${leader}, crashes while it sends a message.`);
  const killedAt = performance.now();
  await NodeClient.local(dead.http, 30_000).ask(gmsApi.kill, { afterSends: sendsBeforeCrash });
  const noticed = () => downs.filter(({ member, at }) => member === leader && at >= killedAt);
  await waitFor(() => noticed().length === others.length, { timeoutMs: 15_000, everyMs: 10, signal });
  const crash = spreadOf(
    noticed().map(({ at }) => at),
    killedAt,
    others.length,
  );

  const newLeader = async (): Promise<string | false> => {
    const name = await leaderAt(others[0] as ObservedNode);
    return name !== leader && name;
  };
  const heir = (await waitFor(newLeader, { timeoutMs: 15_000, signal })) ?? 'nobody';
  await sleep(groupPhaseMs, undefined, { signal });
  const gapMs = record.longestGapMs(killedAt);
  narrator.line(
    `After a pause of ${secondsText(gapMs)}, ${heir} is the new leader and sends the unfinished message to all.`,
  );
  narrator.line(
    crash.lastMs === null
      ? `Not every node noticed that ${leader} is down.`
      : `Every node knew after ${secondsText(crash.lastMs)} that ${leader} is down.`,
  );
  return { crash, gapMs };
}

/** Returns the name of the multicast group's leader according to one node, or '' if the node has no view. */
async function leaderAt({ http }: { readonly http: string }): Promise<string> {
  const { view } = await NodeClient.local(http, 30_000).ask(gmsApi.view, {});
  return view?.members[0]?.name ?? '';
}

/**
 * Collects what the members of a multicast group delivered and what the senders were told, and finds contradictions. It
 * identifies a message by its payload, so all payloads must be distinct. A message's `sequence` is its position in the
 * group's total order.
 */
export class GroupRecord {
  /** For each sequence number, the first delivery that any node reported. */
  readonly bySequence = new Map<number, { readonly payload: string; readonly at: number }>();
  /** For each acknowledged payload, the sequence number that its sender was told. */
  readonly receipts = new Map<string, number>();
  /** The number of deliveries reported by all nodes together. */
  deliveries = 0;
  /** For each payload, the sequence number with which it was first delivered. */
  readonly #sequences = new Map<string, number>();
  /** For each node and sequence number, the node's colour after that message, as `#rrggbb`. */
  readonly #colours = new Map<string, Map<number, string>>();
  readonly #problems: string[] = [];

  /** Records a delivery, and notes a problem if it contradicts an earlier delivery. */
  delivered(node: string, sequence: number, payload: string, colour?: string): void {
    this.deliveries++;
    if (colour !== undefined) {
      this.#colours.set(node, (this.#colours.get(node) ?? new Map<number, string>()).set(sequence, colour));
    }
    const known = this.bySequence.get(sequence);
    const earlier = this.#sequences.get(payload);
    if (known === undefined) this.bySequence.set(sequence, { payload, at: performance.now() });
    else if (known.payload !== payload) {
      this.#problems.push(`${node} delivered ${payload} as ${sequence}, another node ${known.payload}`);
    }
    if (earlier === undefined) this.#sequences.set(payload, sequence);
    else if (earlier !== sequence) this.#problems.push(`${payload} was delivered twice, as ${earlier} and ${sequence}`);
  }

  /** Returns each node's colours after the last `count` messages that all of these nodes have delivered. */
  commonColours(nodes: readonly string[], count: number) {
    const rows = nodes.map((node) => this.#colours.get(node) ?? new Map<number, string>());
    const common = [...this.bySequence.keys()].filter((sequence) => rows.every((row) => row.has(sequence)));
    const last = common.toSorted((a, b) => a - b).slice(-count);
    return nodes.map((node, index) => ({ node, colours: last.map((one) => rows[index]?.get(one) as string) }));
  }

  /**
   * Returns the longest period after `since` in which no node delivered a new message. `since` is a value of
   * `performance.now()`. The period from the last delivery until now is included.
   */
  longestGapMs(since: number): number {
    const delivered = Array.from(this.bySequence.values(), ({ at }) => at);
    const times = [since, ...delivered.filter((at) => at >= since), performance.now()];
    return times.reduce((longest, at, index) => Math.max(longest, at - (times[index - 1] ?? since)), 0);
  }

  /**
   * Returns the contradictions found. Call this after all messages have been delivered. The record can miss deliveries,
   * for example while `follow` reconnects. An acknowledged message is therefore reported only if another payload has
   * its sequence number, or if it was delivered with a different number.
   */
  problems(): readonly string[] {
    const moved = [...this.receipts].filter(([payload, sequence]) => {
      const delivery = this.bySequence.get(sequence);
      return delivery === undefined ? this.#sequences.has(payload) : delivery.payload !== payload;
    });
    const texts = moved.map(([payload, sequence]) => `${payload} was acknowledged as ${sequence}, and is not there`);
    return [...this.#problems, ...texts];
  }
}

type GroupNode = Pick<ObservedNode, 'id' | 'http'>;

/** Adds one node's deliveries to the record until `signal` is aborted. Reconnects if the node restarts. */
export async function follow(record: GroupRecord, { id, http }: GroupNode, signal: AbortSignal): Promise<void> {
  const client = NodeClient.local(http, 5_000);
  const read = async (): Promise<void> => {
    for await (const { type, sequence, payload, colour } of await client.events({ kinds: ['message'], signal })) {
      if (type === 'message' && typeof sequence === 'number') {
        record.delivered(id, sequence, String(payload), typeof colour === 'string' ? colour : undefined);
      }
    }
  };
  await repeat(read, 50, signal); // retry, because the node may be killed or paused
}

/**
 * Multicasts one message after another through a node, until `signal` is aborted. Returns how many were acknowledged. A
 * message whose outcome is unknown is not retried, because it may still be delivered and would then appear twice.
 */
export async function multicastAlways(
  record: GroupRecord,
  { id, http }: GroupNode,
  signal: AbortSignal,
  pauseMs: number,
): Promise<number> {
  const client = NodeClient.local(http, 30_000);
  let acknowledged = 0;
  for (let number = 1; !signal.aborted; number++) {
    const payload = `${id}-${number}`;
    // Use `post`, because `ask` would send a timeout that overrides the node's own `multicastTimeoutMs`.
    const sent = await client
      .post<ResponseOf<typeof gmsApi.mcast>>(gmsApi.mcast.path, { payload })
      .catch(() => undefined);
    if (sent !== undefined) {
      record.receipts.set(payload, sent.sequence);
      acknowledged++;
    }
    await sleep(sent === undefined ? 50 : pauseMs, undefined, { signal }).catch(() => {});
  }
  return acknowledged;
}

/**
 * Waits until all nodes have joined the group and have the same "mark", and returns the marks. A mark is the sequence
 * number of the last delivery plus a hash of all deliveries so far, so equal marks mean the same messages in the same
 * order. After `timeoutMs`, returns the latest marks even if they differ.
 */
export async function settledMarks(nodes: readonly GroupNode[], timeoutMs: number) {
  let marks: Awaited<ReturnType<typeof fetchMark>>[] = [];
  const fetchMark = async ({ id, http }: GroupNode) => {
    const view = await NodeClient.local(http, 2_000)
      .ask(gmsApi.view, {})
      .catch(() => undefined);
    if (view === undefined) return { id, status: 'silent', mark: '' };
    return { id, status: view.status, mark: `${view.delivered.sequence} ${view.delivered.orderHash}` };
  };
  const areEqual = async (): Promise<boolean> => {
    marks = await Promise.all(nodes.map(fetchMark));
    return marks.every(({ status, mark }) => status === 'joined' && mark === marks[0]?.mark);
  };
  await waitFor(areEqual, { timeoutMs, everyMs: 100 });
  return marks;
}

/** The lock on the job expires if its holder does not renew it for this long. */
const leaseTtlMs = 2_000;
const tickMs = 50;
const jobPhaseMs = 1_000;

/** Records that the program on `node` was running the job at the time `at`. */
interface Tick {
  readonly node: string;
  readonly at: number;
}

/**
 * Three programs compete for a lock that lets one of them run a job, and then the holder's node crashes. The programs
 * are simulated in this process, each with a client that can reach only its own node.
 */
async function jobAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  const hosts = nodes.slice(0, 3);
  narrator.chapter(
    `Programs on ${hosts.map(({ id }) => id).join(', ')} want to run the same job. A lock allows only one of them to run it. Then its node crashes.`,
  );
  const ticks: Tick[] = [];
  const stop = new AbortController();
  const stores = hosts.map(({ http }) => storeOn(http));
  const running = hosts.map(({ id }, index) =>
    runJob(stores[index] as Kv, id, ticks, anySignal([signal, stop.signal])),
  );
  const waitForTick = async (isWanted: (tick: Tick) => boolean): Promise<Tick> => {
    const matched = await waitFor(() => ticks.find(isWanted), { timeoutMs: stepTimeoutMs, signal });
    if (matched !== undefined) return matched;
    throw cliError('DEMO_FAILED', { context: { reason: `the job did not run for ${stepTimeoutMs / 1_000} s.` } });
  };
  try {
    const first = await waitForTick(() => true);
    await sleep(jobPhaseMs, undefined, { signal });
    narrator.line(`${first.node} runs the job. Now ${first.node} crashes.`);
    const killedAt = performance.now();
    await killNode(dir, first.node);
    const next = await waitForTick(({ node }) => node !== first.node);
    const takenOver = secondsText(next.at - killedAt);
    narrator.line(
      `${next.node} continues the job ${takenOver} later. A lock that is not renewed ends after ${leaseTtlMs / 1_000} s.`,
    );
    await sleep(jobPhaseMs, undefined, { signal });

    // A tick of the old holder after the first tick of the new holder means that both ran the job concurrently.
    const late = ticks.filter(({ node, at }) => node === first.node && at > next.at).map(({ node }) => node);
    await restartNode(dir, first.node, { empty: false, timeoutMs: stepTimeoutMs });
    const afterLeaseMs = Math.max(0, next.at - killedAt - leaseTtlMs);
    return {
      facts: [{ what: 'job taken over after the kill', measured: takenOver }],
      promises: [
        within('time until the job continues after the lock has ended', afterLeaseMs, 2_000),
        none('parts of the job that two programs did at the same time', late),
      ],
    };
  } finally {
    stop.abort();
    await Promise.allSettled(running);
    for (const store of stores) await store.close();
  }
}

/**
 * Returns a key-value client that refuses to talk to any node but the one at `http`. Without that limit the client
 * would fail over, and the program would keep its lock after its node has crashed.
 */
function storeOn(http: string): Kv {
  const own = new URL(http).host;
  const all = httpTransport();
  const checked = (server: string): string => {
    if (server !== own) throw new Error(`this program uses ${own} only`);
    return server;
  };
  const transport: KvTransport = {
    post: async (server, ...rest) => all.post(checked(server), ...rest),
    get: async (server, ...rest) => all.get(checked(server), ...rest),
  };
  return connectKv({ servers: [own], transport });
}

/** Competes for the lock until `end` is aborted, and records a tick every `tickMs` while it holds the lock. */
function runJob(store: Kv, node: string, ticks: Tick[], end: AbortSignal): Promise<void> {
  const work = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
    while (!signal.aborted) {
      ticks.push({ node, at: performance.now() });
      await sleep(tickMs);
    }
  };
  return store.election('job').lead(node, work, { ttlMs: leaseTtlMs, signal: end });
}

/** Returns a chat client for the local cluster in `dir`. With `ids`, the client is given only those servers. */
export async function chatClient(dir: string, token?: string, ids?: readonly string[]): Promise<ChatClient> {
  const all = parseClusterFile(await readFile(join(dir, 'cluster_config.json'), 'utf8'));
  const servers = ids === undefined ? all : all.filter(({ id }) => ids.includes(id));
  return new ChatClient({ servers: servers.map(({ client }) => client), token, logger: silentLogger });
}

/**
 * Sends one chat message after another until `signal` is aborted. Returns the acknowledged messages, the failures, and
 * `gapMs`, the longest time that one send took.
 */
export async function write(client: Pick<ChatClient, 'send'>, room: string, name: string, signal: AbortSignal) {
  const acknowledged: { text: string; sequence: number }[] = [];
  const failed: string[] = [];
  let gapMs = 0;
  for (let number = 1; !signal.aborted; number++) {
    const text = `${name} ${number}`;
    const began = performance.now();
    try {
      const { sequence } = await client.send(room, text);
      acknowledged.push({ text, sequence });
    } catch (cause) {
      failed.push(`${text}: ${String(cause)}`);
    }
    gapMs = Math.max(gapMs, performance.now() - began);
    await sleep(10);
  }
  return { acknowledged, failed, gapMs };
}

/**
 * Checks a room's history against what the writers were told. Returns a description of each problem: a gap in the
 * sequence numbers, a duplicate, or an acknowledged message that is missing or has moved.
 */
export function judge(
  history: readonly { readonly text: string; readonly sequence: number }[],
  writers: readonly Pick<Awaited<ReturnType<typeof write>>, 'acknowledged'>[],
): readonly string[] {
  const problems: string[] = [];
  const places = new Map<string, number>();
  for (const [index, { text, sequence }] of history.entries()) {
    if (sequence !== index + 1) problems.push(`${text} has sequence ${sequence} at position ${index + 1}`);
    if (places.has(text)) problems.push(`${text} is there twice`);
    places.set(text, sequence);
  }
  for (const { text, sequence } of writers.flatMap(({ acknowledged }) => acknowledged)) {
    if (places.get(text) !== sequence) problems.push(`${text} was acknowledged as ${sequence}: ${places.get(text)}`);
  }
  return problems;
}

const room = 'general';
const writerCount = 4;
const chatPhaseMs = 1_500;

/** Four clients write to a chat room while two of the five servers crash, including the Raft leader. */
async function chatAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  const servers = nodes.map(({ id, http }) => ({ id, http, roles: ['chat'] }));
  const leader = await untilLed(servers, { timeoutMs: 60_000, signal });
  const dead = [leader, ...nodes.map(({ id }) => id).filter((id) => id !== leader)].slice(0, 2);
  narrator.chapter(
    `${writerCount} people write in the chat. Two of the five servers crash: ${dead.join(', the leader, and ')}.`,
  );
  const ann = await chatClient(dir);
  const clients = [ann];
  const stop = new AbortController();
  try {
    await ann.register('ann', 'tea at five, please', { signal });
    const token = await ann.login('ann', 'tea at five, please', { signal });
    const writing = [];
    for (let index = 0; index < writerCount; index++) {
      const client = await chatClient(dir, token);
      clients.push(client);
      writing.push(write(client, room, `w${index}`, anySignal([signal, stop.signal])));
    }

    // Crash two servers under load, and restart them.
    await sleep(chatPhaseMs, undefined, { signal });
    await Promise.all(dead.map((id) => killNode(dir, id)));
    await sleep(chatPhaseMs, undefined, { signal });
    for (const id of dead) {
      narrator.progress(`${id} starts again`);
      await restartNode(dir, id, { empty: false, timeoutMs: stepTimeoutMs });
    }
    stop.abort();
    const writers = await Promise.all(writing);

    // Wait until all servers have the same history, and compare it with what the writers were told.
    const history = await ann.history(room, { signal });
    let differing: readonly string[] = [];
    const areEqual = async (): Promise<boolean> => {
      const copies = await Promise.all(nodes.map(({ id }) => localCopy(dir, token, id)));
      differing = nodes.map(({ id }) => id).filter((_, index) => copies[index] !== copies[0]);
      return differing.length === 0;
    };
    await waitFor(areEqual, { timeoutMs: 60_000, everyMs: 100, signal });
    const acknowledged = writers.reduce((sum, one) => sum + one.acknowledged.length, 0);
    const waitMs = Math.max(...writers.map(({ gapMs }) => gapMs));
    narrator.line(`${acknowledged} messages were acknowledged. The longest wait was ${secondsText(waitMs)}.`);
    const sameHistory = none('servers with another history', differing);
    narrator.outcome(
      [sameHistory],
      [`Both servers are running again. All five servers have the same ${history.length} messages.`],
    );
    return {
      facts: [{ what: 'chat messages acknowledged', measured: String(acknowledged) }],
      promises: [
        none('acknowledged chat messages that were lost or repeated', judge(history, writers)),
        none(
          'errors that a writer saw',
          writers.flatMap(({ failed }) => failed),
        ),
        within('longest wait of a writer', waitMs, 5_000),
        sameHistory,
      ],
    };
  } finally {
    stop.abort();
    for (const client of clients) client.close();
  }
}

/** Returns one server's own copy of the room's history as JSON, for comparison with the other servers. */
async function localCopy(dir: string, token: string, id: string): Promise<string> {
  const client = await chatClient(dir, token, [id]);
  try {
    return JSON.stringify(await client.history(room, { local: true, timeoutMs: 2_000 }));
  } catch (cause) {
    return `${id}: ${String(cause)}`; // differs from every other copy, so the caller polls again
  } finally {
    client.close();
  }
}

const fileName = 'demo/eight-mebibytes';
const fileBytes = 8 * 1_048_576;
const repairTimeoutMs = 180_000;

/** A file survives the crash of one of the three nodes that store it, and gets a third replica again. */
async function filesAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  const clients = new Map(nodes.map(({ id, http }) => [id, NodeClient.local(http, 40_000)]));
  const all = [...clients.values()];
  const content = randomBytes(fileBytes);
  narrator.chapter(`A file of ${bytesText(fileBytes)} is stored on three of the five nodes. One of them crashes.`);
  const began = performance.now();
  await putBytes(all, fileName, content, { signal });
  const putTime = secondsText(performance.now() - began);
  await untilRepaired(all, { timeoutMs: repairTimeoutMs, signal });
  const { replicas } = await fetchStat(all, fileName);
  const dead = replicas.at(-1)?.node ?? 'n1';
  narrator.line(
    `The file was stored in ${putTime}, on ${replicas.map(({ node }) => node).join(', ')}. Now ${dead} crashes.`,
  );

  // Crash one holder of a replica, and read the file without it.
  const killedAt = performance.now();
  await killNode(dir, dead);
  const others = [...clients].filter(([id]) => id !== dead).map(([, client]) => client);
  const read = await getBytes(others, fileName);
  const readMs = performance.now() - killedAt;

  narrator.progress('the lost replica exists on another node');
  const isUp = ({ servers }: RepairDocument): boolean => servers.some(({ node, up }) => node === dead && up);
  // Also wait until the file store has declared the dead server lost. Before that, it does not consider the replica
  // missing, and would report that there is nothing to repair.
  await untilRepaired(others, { timeoutMs: repairTimeoutMs, signal, also: (status) => !isUp(status) });
  const repairMs = performance.now() - killedAt;
  const after = await fetchStat(others, fileName);
  const live = after.replicas.filter(({ state }) => state === 'live').map(({ node }) => node);
  const replicated = holds('three replicas again', live.length === 3 && !live.includes(dead));
  narrator.outcome(
    [holds('the file is unchanged', read.content.equals(content)), replicated],
    [
      `The file can still be read. ${secondsText(repairMs)} after the crash, it has three replicas again:`,
      `${live.join(', ')}. Then ${dead} starts again.`,
    ],
  );

  // The file must also be unchanged after the node has returned with its old replica.
  await restartNode(dir, dead, { empty: false, timeoutMs: repairTimeoutMs });
  await untilRepaired(all, { timeoutMs: repairTimeoutMs, signal, also: isUp });
  const again = await getBytes(all, fileName);
  return {
    facts: [
      { what: `put of ${bytesText(fileBytes)}, acknowledged`, measured: putTime },
      { what: 'read after a node with a replica crashed', measured: secondsText(readMs) },
    ],
    promises: [
      holds('the file is unchanged', read.content.equals(content) && again.content.equals(content)),
      replicated,
      within('time until all replicas exist again', repairMs, 20_000),
    ],
  };
}

const group = 'tea';
const rounds = 20;
const linesPerRound = 20;
const linesEach = rounds * linesPerRound;
/**
 * The round after which the messenger cid is killed. By then, some of its lines have been delivered and others are
 * still in flight.
 */
const killRound = 10;

/**
 * Three messengers (ann, bob and cid) exchange messages in total order, and cid is killed while it sends. The two
 * survivors must end up with identical transcripts.
 */
async function talkAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  narrator.chapter(
    'Three messengers send messages to each other, in the same order for all. One of them is killed while it sends.',
  );
  const home = nodes.at(-1) as ObservedNode;
  const tracker = formatAddress(new URL(home.http).hostname, home.ports['tracker'] as number);
  const ann = startTalker('ann', tracker, dir);
  const bob = startTalker('bob', tracker, dir);
  const cid = startTalker('cid', tracker, dir);
  const survivors = [ann, bob];
  const all = [ann, bob, cid];
  try {
    for (const one of all) await untilTalker(one, 'three members', () => one.members === 3, signal);

    // In each round, every messenger types a burst of lines.
    let killedAt = 0;
    const countOfCid = (): number => ann.transcript.filter((line) => line.startsWith('cid: ')).length;
    for (let round = 0; round < rounds; round++) {
      if (round === killRound) await untilTalker(ann, 'a message of cid', () => countOfCid() > 0, signal);
      for (const { nick, say } of all) {
        say(Array.from({ length: linesPerRound }, (_, index) => `${nick} ${round * linesPerRound + index + 1}`));
      }
      await sleep(20, undefined, { signal });
      if (round !== killRound) continue;
      killedAt = performance.now();
      cid.kill();
    }

    // Wait until both survivors have removed cid from their view, and have all of each other's lines.
    const hasAll = ({ transcript, members }: Talker): boolean =>
      members === 2 &&
      survivors.every(({ nick }) => transcript.filter((line) => line.startsWith(`${nick}: `)).length === linesEach);
    for (const one of survivors) await untilTalker(one, 'all lines', () => hasAll(one), signal);
    const afterMs = performance.now() - killedAt;
    for (const { say } of survivors) say(['!q']); // the messenger's command to quit
    const exits = await Promise.all(survivors.map(({ ended }) => ended));
    const length = Math.max(ann.transcript.length, bob.transcript.length);
    const pairs = Array.from({ length }, (_, index) => [ann.transcript[index], bob.transcript[index]] as const);
    const sameTranscript = none(
      'differences between two transcripts',
      pairs.flatMap(([one = 'nothing', other = 'nothing'], index) =>
        one === other ? [] : [`line ${index + 1}: ${one} / ${other}`],
      ),
    );
    narrator.outcome(
      [sameTranscript],
      [
        `ann and bob have received the same ${ann.transcript.length} messages in the same order:`,
        `all of their own, and the first ${countOfCid()} of cid, which was killed.`,
      ],
    );
    return {
      facts: [{ what: 'messages in the same order', measured: String(ann.transcript.length) }],
      promises: [
        sameTranscript,
        within('all messages sent, and the crashed member removed', afterMs, 10_000),
        none(
          'messengers that ended with an error',
          exits.filter((code) => code !== 0).map((code) => `exit code ${code}`),
        ),
      ],
    };
  } finally {
    for (const one of all) one.kill();
  }
}

type Talker = ReturnType<typeof startTalker>;

/**
 * Starts `grp messenger --json` as a child process. The returned object types lines into the messenger, and tracks what
 * it prints.
 * @param tracker the address of the service through which the messengers find each other
 */
function startTalker(nick: string, tracker: string, dir: string) {
  const argv = ['messenger', '--tracker', tracker, '--nick', nick, '--group', group, '--order', 'total', '--json'];
  argv.push('--data-dir', join(dir, 'messenger')); // avoid using the keys in the user's home directory
  const child = spawn(process.execPath, [...cliEntry(), ...argv], { stdio: ['pipe', 'pipe', 'ignore'] });
  child.stdin.on('error', () => {}); // a write fails if the messenger has been killed
  const talker = {
    nick,
    /** The messages that the messenger has delivered, in order, in the form `ann: hello`. */
    transcript: [] as string[],
    /** The number of members in the messenger's current view of the group. */
    members: 0,
    exitCode: undefined as number | undefined,
    ended: new Promise<number>((resolve) => {
      child.once('error', () => resolve(1));
      child.once('close', (code) => resolve(code ?? 1));
    }),
    say: (lines: readonly string[]) => void child.stdin.write(lines.map((line) => `${line}\n`).join('')),
    kill: () => void child.kill('SIGKILL'),
  };
  void talker.ended.then((code) => {
    talker.exitCode = code;
  });
  createInterface({ input: child.stdout }).on('line', (text) => {
    const { type, from, text: said, members } = JSON.parse(text) as Record<string, string | readonly string[]>;
    if (type === 'message') talker.transcript.push(`${String(from)}: ${String(said)}`);
    if (type === 'view') talker.members = members?.length ?? 0;
  });
  return talker;
}

/**
 * Waits until `isMet` returns true.
 * @param what describes the condition, for the error message
 * @throws GrpError DEMO_FAILED if the messenger exits first, or after `stepTimeoutMs`
 */
async function untilTalker(one: Talker, what: string, isMet: () => boolean, signal: AbortSignal): Promise<void> {
  await waitFor(() => isMet() || one.exitCode !== undefined, { timeoutMs: stepTimeoutMs, everyMs: 10, signal });
  if (isMet()) return;
  const how =
    one.exitCode === undefined ? `waited ${stepTimeoutMs / 1_000} s for ${what}` : `ended with ${one.exitCode}`;
  throw cliError('DEMO_FAILED', { context: { reason: `the messenger ${one.nick} ${how}.` } });
}
