// The Maelstrom workloads that need only eventual consistency: `broadcast`, `g-set` and `pn-counter`.
//
// Each node keeps a map whose values can be merged in any order, which makes it a state-based CRDT (Shapiro et al.
// 2011). A node answers clients from its local map, and gossips the entries that have changed to its neighbours:
//
//     node ── gossip { sequence, entries } ──▶ neighbour: merges the entries, and passes on whatever was new
//     node ◀───── gossip_ok { sequence } ───── neighbour
//
// A node retransmits an entry until the neighbour acknowledges it, however long a partition lasts. All nodes that are
// connected therefore converge on the same state.
import type { Cancel, Millis } from '@grp/core';
import { isRecord } from '@grp/core/internal';
import {
  canonicalText,
  isTexts,
  maelstromErrors,
  type Json,
  type MaelstromBody,
  type Reply,
  type Workload,
  type WorkloadContext,
} from './protocol.ts';

/** How long a node collects changes before it sends them, so that they share a message. */
const gatherMs = 50;
/** How long a node waits for an acknowledgement before it retransmits. */
const retryMs = 500;
const entriesPerMessage = 512;
/** The most keys that a node stores. It refuses new keys beyond this. */
const entriesMax = 1_000_000;

interface Neighbour<Value> {
  /** The entries whose latest value the neighbour has not acknowledged yet. */
  readonly due: Map<string, Value>;
  /** The message that awaits an acknowledgement. A retransmission replaces it, and has a new sequence number. */
  sent?: { readonly sequence: number; readonly at: Millis; readonly entries: readonly (readonly [string, Value])[] };
}

/**
 * Creates this node's copy of the replicated map. All other nodes are its neighbours until `connect` is called.
 * @param join merges two values of the same key. The merge must be commutative, associative and idempotent. Returns
 * undefined if `theirs` contains nothing new.
 * @param read validates a value that another node has sent, and returns undefined if it is invalid
 */
function startGossip<Value>(
  { self, nodes, clock, send }: WorkloadContext,
  join: (ours: Value | undefined, theirs: Value) => Value | undefined,
  read: (value: unknown) => Value | undefined,
) {
  const entries = new Map<string, Value>();
  let neighbours: ReadonlyMap<string, Neighbour<Value>> = new Map();
  let lastSequence = 0;
  let cancel: Cancel | undefined;

  /** Starts the timer that sends due entries, unless it is running. The timer repeats while any entry is due. */
  function scheduleGossip(): void {
    cancel ??= clock.wakeAt(clock.now() + gatherMs, () => {
      cancel = undefined;
      for (const [name, neighbour] of neighbours) {
        if (neighbour.due.size === 0) continue;
        scheduleGossip();
        if (neighbour.sent !== undefined && clock.now() - neighbour.sent.at < retryMs) continue;
        const batch = [...neighbour.due].slice(0, entriesPerMessage);
        neighbour.sent = { sequence: ++lastSequence, at: clock.now(), entries: batch };
        send(name, { type: 'gossip', sequence: lastSequence, entries: batch });
      }
    });
  }

  /** Replaces the neighbours. Each of them receives the whole state. */
  function connect(names: readonly string[]): void {
    neighbours = new Map(names.map((name) => [name, { due: new Map(entries) }]));
    if (entries.size > 0) scheduleGossip();
  }

  /**
   * Merges a value into the map, and queues any change for all neighbours except `from`, which sent it. Returns false
   * if the key is new and the map is full.
   */
  function put(key: string, value: Value, from?: string): boolean {
    const ours = entries.get(key);
    if (ours === undefined && entries.size >= entriesMax) return false;
    const joined = join(ours, value);
    if (joined === undefined) return true;
    entries.set(key, joined);
    for (const [name, { due }] of neighbours) if (name !== from) due.set(key, joined);
    scheduleGossip();
    return true;
  }

  function receive(from: string, { type, sequence, entries: reported }: MaelstromBody): void {
    const neighbour = neighbours.get(from);
    if (type === 'gossip_ok' && neighbour?.sent !== undefined && neighbour.sent.sequence === sequence) {
      for (const [key, value] of neighbour.sent.entries) {
        // An entry that has changed again since it was sent stays due.
        if (neighbour.due.get(key) === value) neighbour.due.delete(key);
      }
      delete neighbour.sent;
    }
    if (type !== 'gossip' || !Array.isArray(reported)) return;
    for (const entry of reported as readonly unknown[]) {
      const [key, sent] = Array.isArray(entry) ? (entry as readonly unknown[]) : [];
      const value = read(sent);
      // If the map is full, withhold the acknowledgement, so that the sender tries again.
      if (typeof key === 'string' && value !== undefined && !put(key, value, from)) return;
    }
    send(from, { type: 'gossip_ok', sequence });
  }

  connect(nodes.filter((name) => name !== self));
  return { entries, connect, put, receive, stop: (): void => cancel?.() };
}

/**
 * Implements `broadcast` and `g-set`, which are both a grow-only set. They return the result of a read in different
 * fields, and one response cannot carry both, because Maelstrom rejects unknown fields.
 */
export function setWorkload(context: WorkloadContext, responseField: 'messages' | 'value'): Workload {
  const gossip = startGossip<Json>(
    context,
    (ours, theirs) => (ours === undefined ? theirs : undefined),
    (value) => value as Json | undefined,
  );
  const add = (element: unknown, reply: Reply): void =>
    gossip.put(canonicalText(element), element as Json) ? reply.ok() : replyFull(reply);
  const requests: Workload['requests'] = {
    topology: ({ topology }, reply) => {
      const { self, nodes } = context;
      // If the topology has no entry for this node, keep the current neighbours.
      const names = isRecord(topology) ? topology[self] : undefined;
      if (isTexts(names)) gossip.connect([...new Set(names)].filter((name) => name !== self && nodes.includes(name)));
      reply.ok();
    },
    broadcast: ({ message }, reply) => add(message, reply),
    add: ({ element }, reply) => add(element, reply),
    read: (_, reply) => reply.ok({ [responseField]: [...gossip.entries.values()] }),
  };
  return { requests, receive: gossip.receive, stop: gossip.stop };
}

/** The total of the increments and the total of the decrements made at one node. Neither total ever decreases. */
type Tally = readonly [plus: number, minus: number];

/**
 * Implements `pn-counter`, a counter that any node can increment or decrement. The map holds one tally per node, and
 * each node changes only its own tally.
 */
export function counterWorkload(context: WorkloadContext): Workload {
  const gossip = startGossip<Tally>(context, mergeTallies, readTally);
  const requests: Workload['requests'] = {
    add: ({ delta }, reply) => {
      if (!Number.isSafeInteger(delta)) {
        return reply.error(maelstromErrors.malformedRequest, 'delta is no whole number');
      }
      const by = Number(delta);
      const [plus, minus] = gossip.entries.get(context.self) ?? [0, 0];
      const next = [plus + Math.max(by, 0), minus + Math.max(-by, 0)] as const;
      return gossip.put(context.self, next) ? reply.ok() : replyFull(reply);
    },
    read: (_, reply) =>
      reply.ok({ value: [...gossip.entries.values()].reduce((sum, [plus, minus]) => sum + plus - minus, 0) }),
  };
  return { requests, receive: gossip.receive, stop: gossip.stop };
}

function replyFull(reply: Reply): void {
  reply.error(maelstromErrors.temporarilyUnavailable, 'this node is full');
}

/** Because the totals never decrease, the higher value of each is the newer one. */
function mergeTallies(ours: Tally | undefined, [plus, minus]: Tally): Tally | undefined {
  if (ours === undefined) return [plus, minus];
  if (plus <= ours[0] && minus <= ours[1]) return undefined;
  return [Math.max(plus, ours[0]), Math.max(minus, ours[1])];
}

function readTally(value: unknown): Tally | undefined {
  if (!Array.isArray(value) || value.length !== 2) return undefined;
  const [plus, minus] = value as readonly unknown[];
  const isCount = (number: unknown): number is number => Number.isSafeInteger(number) && Number(number) >= 0;
  return isCount(plus) && isCount(minus) ? [plus, minus] : undefined;
}
