import { isRecord, type Cancel, type Millis } from '@grp/core';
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

/** Changes within this time are sent in one message. */
const gatherMs = 50;
/** An unanswered message is repeated after this time. */
const retryMs = 500;
const entriesPerMessage = 512;
/** Limits of a node. */
const entriesMax = 1_000_000;

interface Neighbour<Value> {
  /** Changes that the neighbour may not have yet. */
  readonly due: Map<string, Value>;
  /** The message that it has not confirmed. */
  sent?: { readonly sequence: number; readonly at: Millis; readonly entries: readonly (readonly [string, Value])[] };
}

/**
 * Spreads a state that only grows. A node sends each change to its neighbours until they confirm it, also after a long
 * partition, and they pass it on. So connected nodes end with the same state (Shapiro et al. 2011, state-based, with
 * deltas).
 * @param join merges the states of two nodes under one key. It is commutative, associative and idempotent, and returns
 * undefined if `theirs` contains nothing new.
 * @param read reads a state that another node has sent; undefined if it is invalid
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

  /** Tells the neighbours what they may not have, until they have confirmed everything. */
  function scheduleGossip(): void {
    cancel ??= clock.wakeAt(clock.now() + gatherMs, () => {
      cancel = undefined;
      for (const [name, neighbour] of neighbours) {
        if (neighbour.due.size === 0) continue;
        scheduleGossip();
        if (neighbour.sent !== undefined && clock.now() - neighbour.sent.at < retryMs) continue;
        const some = [...neighbour.due].slice(0, entriesPerMessage);
        neighbour.sent = { sequence: ++lastSequence, at: clock.now(), entries: some };
        send(name, { type: 'gossip', sequence: lastSequence, entries: some });
      }
    });
  }

  /** Replaces the neighbours. Each of them receives the whole state. */
  function connect(names: readonly string[]): void {
    neighbours = new Map(names.map((name) => [name, { due: new Map(entries) }]));
    if (entries.size > 0) scheduleGossip();
  }

  /** Takes a change of this node, or of a neighbour. False: there is no room. */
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
        if (neighbour.due.get(key) === value) neighbour.due.delete(key);
      }
      delete neighbour.sent;
    }
    if (type !== 'gossip' || !Array.isArray(reported)) return;
    for (const entry of reported as readonly unknown[]) {
      const [key, sent] = Array.isArray(entry) ? (entry as readonly unknown[]) : [];
      const value = read(sent);
      // A change that cannot be stored is not confirmed.
      if (typeof key === 'string' && value !== undefined && !put(key, value, from)) return;
    }
    send(from, { type: 'gossip_ok', sequence });
  }

  connect(nodes.filter((name) => name !== self));
  return { entries, connect, put, receive, stop: (): void => cancel?.() };
}

/**
 * `broadcast`: every node receives all values. `g-set`: a set that only grows. The two differ in the name of the response's
 * field. Maelstrom refuses responses with unknown fields.
 */
export function setWorkload(context: WorkloadContext, responseField: 'messages' | 'value'): Workload {
  const gossip = startGossip<Json>(
    context,
    (ours, theirs) => (ours === undefined ? theirs : undefined),
    (value) => value as Json | undefined,
  );
  const add = (element: unknown, reply: Reply): void =>
    gossip.put(canonicalText(element), element as Json) ? reply.ok() : noRoom(reply);
  const requests: Workload['requests'] = {
    topology: ({ topology }, reply) => {
      const { self, nodes } = context;
      // A topology may not name this node.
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

/** The sums by which one node has raised and lowered the counter. */
type Tally = readonly [plus: number, minus: number];

/** `pn-counter`: a counter. All nodes add to it, also negative numbers. */
export function counterWorkload(context: WorkloadContext): Workload {
  const gossip = startGossip<Tally>(context, laterTally, readTally);
  const requests: Workload['requests'] = {
    add: ({ delta }, reply) => {
      if (!Number.isSafeInteger(delta)) {
        return reply.error(maelstromErrors.malformedRequest, 'delta is no whole number');
      }
      const by = Number(delta);
      const [plus, minus] = gossip.entries.get(context.self) ?? [0, 0];
      const next = [plus + Math.max(by, 0), minus + Math.max(-by, 0)] as const;
      return gossip.put(context.self, next) ? reply.ok() : noRoom(reply);
    },
    read: (_, reply) =>
      reply.ok({ value: [...gossip.entries.values()].reduce((sum, [plus, minus]) => sum + plus - minus, 0) }),
  };
  return { requests, receive: gossip.receive, stop: gossip.stop };
}

function noRoom(reply: Reply): void {
  reply.error(maelstromErrors.temporarilyUnavailable, 'this node is full');
}

/** Each of the two only rises. */
function laterTally(ours: Tally | undefined, [plus, minus]: Tally): Tally | undefined {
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
