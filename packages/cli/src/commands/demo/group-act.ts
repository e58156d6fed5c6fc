// The demo's act on the multicast group (see act.ts). End-to-end tests reuse its load generator and its checker.
//
// A node's "colour" changes with each multicast that it delivers, so nodes that agree on the order show the same
// colours. Its "list" is its SWIM member list.
import { setTimeout as sleep } from 'node:timers/promises';
import { gmsApi } from '@grp/node/api';
import { anySignal } from '@grp/core/internal';
import { NodeClient, type ResponseOf } from '../../client/http-client.ts';
import { restartNode, type ObservedNode } from '../cluster/control.ts';
import { cliError } from '../../frame/errors.ts';
import { repeat, waitFor } from '../../frame/wait.ts';
import { none, spreadOf, within } from './stage.ts';
import { type Act, type Stage, secondsText, stepTimeoutMs } from './act.ts';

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
export async function groupAct(stage: Stage): Promise<Act> {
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
  try {
    await waitFor(() => record.followed.size === nodes.length, { timeoutMs: stepTimeoutMs, everyMs: 10, signal });
    const senders = nodes.map((node) =>
      multicastAlways(record, node, anySignal([signal, sending.signal]), /* pauseMs */ 5),
    );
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
      none('group messages that were lost or repeated', [...record.problems(), ...record.undelivered()]),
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
    return name !== '' && name !== leader && name;
  };
  const heir = await waitFor(newLeader, { timeoutMs: 15_000, signal });
  await sleep(groupPhaseMs, undefined, { signal });
  const gapMs = record.longestGapMs(killedAt);
  narrator.line(
    heir === undefined
      ? 'The group has found no new leader.'
      : `After a pause of ${secondsText(gapMs)}, ${heir} is the new leader and sends the unfinished message to all.`,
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
  /** The nodes whose deliveries have been subscribed to. */
  readonly followed = new Set<string>();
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

  /** Returns the acknowledged messages that no node was seen to deliver. One node must have been followed throughout. */
  undelivered(): readonly string[] {
    const unseen = [...this.receipts.keys()].filter((payload) => !this.#sequences.has(payload));
    return unseen.map((payload) => `${payload} was acknowledged, and no node delivered it`);
  }
}

type GroupNode = Pick<ObservedNode, 'id' | 'http'>;

/** Adds one node's deliveries to the record until `signal` is aborted. Reconnects if the node restarts. */
export async function follow(record: GroupRecord, { id, http }: GroupNode, signal: AbortSignal): Promise<void> {
  const client = NodeClient.local(http, 5_000);
  const read = async (): Promise<void> => {
    const events = await client.events({ kinds: ['message'], signal });
    record.followed.add(id);
    for await (const { type, sequence, payload, colour } of events) {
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
