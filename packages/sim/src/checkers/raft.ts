// Checkers for the five safety properties of Raft, from Figure 3 of "In Search of an Understandable Consensus
// Algorithm" (Ongaro and Ousterhout 2014). The section numbers below refer to that paper. A sixth checker,
// `exactlyOnce`, tests that a client's command is not executed twice or lost.
//
// A test records a `RaftEvent` whenever a server starts, changes its log or its role, or applies an entry. Each checker
// sees the events of all servers in order, and rebuilds from them as much of the servers' state as it needs.
import type { Millis } from '@grp/core';
import { Findings, type Checker } from '../history.ts';

/** A log entry, as the checkers see it. Payloads are compared with `===`, so use strings or share the same object. */
export interface LoggedEntry {
  readonly index: number;
  readonly term: number;
  readonly payload: unknown;
}

/** When and on which server an event happened. */
interface Happened {
  readonly at: Millis;
  readonly node: string;
}

/** An event on one server of a Raft group. `at` is the virtual time of the world, not that of the server's clock. */
export type RaftEvent = Happened &
  (
    | {
        /**
         * The server has started with this log, or has replaced its whole log, as when it installs a snapshot.
         * `base` is the position just before the first of `entries`, which is index 0 if the log is complete.
         */
        readonly type: 'start';
        readonly base: { readonly index: number; readonly term: number };
        readonly entries: readonly LoggedEntry[];
      }
    /** The server removed its entries from `truncateFrom` on, if that is given, and then appended `entries`. */
    | { readonly type: 'log'; readonly truncateFrom?: number; readonly entries: readonly LoggedEntry[] }
    /** The server's role or term has changed. */
    | {
        readonly type: 'role';
        readonly role: 'follower' | 'candidate' | 'leader';
        readonly term: number;
        /** Returns the term of the server's entry at this index, or undefined if its log has no such entry. */
        readonly termAt: (index: number) => number | undefined;
        /** The index of the first entry in the log. Earlier entries have been compacted into a snapshot. */
        readonly firstIndex: number;
      }
    | { readonly type: 'apply'; readonly entry: LoggedEntry }
    /**
     * The state machine was reset to a snapshot that covers the entries up to `index`, or to its initial state if
     * `index` is 0. Record this after each restart too.
     */
    | { readonly type: 'restore'; readonly index: number }
  );

/** Election Safety: at most one leader can be elected in a given term (Ongaro, Ousterhout 2014, §5.2). */
export function electionSafety(): Checker<RaftEvent> {
  const findings = new Findings('election safety');
  const leaders = new Map<number, string>();
  return findings.checker((event) => {
    if (event.type !== 'role' || event.role !== 'leader') return;
    const { node, term } = event;
    const other = leaders.get(term);
    if (other === undefined) leaders.set(term, node);
    else if (other !== node) findings.add(`${other} and ${node} both lead in term ${term}.`, event);
  });
}

/** Leader Append-Only: a leader never overwrites or deletes entries in its log; it only appends (§5.3). */
export function leaderAppendOnly(): Checker<RaftEvent> {
  const findings = new Findings('leader append-only');
  // The term in which each node leads, according to its last `role` event.
  const leading = new Map<string, number>();
  // Truncations by leaders that have not been judged yet. One message from a new leader can make the old leader both
  // step down and truncate its log, and it may report the truncation first. So a truncation is a violation only if the
  // node still leads in the same term at its next `log` event, at its first event with a later time, or at the end of
  // the run.
  const truncations = new Map<string, { readonly from: number; readonly term: number; readonly at: number }>();
  const judgeTruncation = (node: string): void => {
    const truncation = truncations.get(node);
    truncations.delete(node);
    if (truncation === undefined || leading.get(node) !== truncation.term) return;
    findings.add(`${node}, leader of term ${truncation.term}, removed its entries from ${truncation.from} on.`, {
      at: truncation.at,
      node,
    });
  };
  return findings.checker(
    (event) => {
      const { node, at } = event;
      if (event.type === 'start') {
        leading.delete(node);
        truncations.delete(node);
      }
      if (truncations.has(node) && (truncations.get(node)?.at !== at || event.type === 'log')) judgeTruncation(node);
      if (event.type === 'role') {
        if (event.role === 'leader') leading.set(node, event.term);
        else leading.delete(node);
      }
      const term = leading.get(node);
      if (event.type === 'log' && event.truncateFrom !== undefined && term !== undefined) {
        truncations.set(node, { from: event.truncateFrom, term, at });
      }
    },
    () => {
      for (const node of truncations.keys()) judgeTruncation(node);
    },
  );
}

/**
 * Log Matching: if two logs contain an entry with the same index and term, then the logs are identical in all entries
 * up to that index (§5.3). The checker tests that entries with the same index and term have the same payload, and that
 * their predecessors have the same term. The property follows by induction.
 */
export function logMatching(): Checker<RaftEvent> {
  const findings = new Findings('log matching');
  // Every entry seen so far, by index and term. `before` is its predecessor's term, if known, and `by` is the node that
  // reported it.
  const known = new Map<
    string,
    { readonly payload: unknown; readonly before: number | undefined; readonly by: string }
  >();
  // Each node's current log, as a map from index to term.
  const logs = new Map<string, Map<number, number>>();

  /** Adds an entry to a node's log, and compares it with the known entry that has the same index and term. */
  function append(node: string, at: number, log: Map<number, number>, { index, term, payload }: LoggedEntry): void {
    // The first entry has no predecessor, which Raft represents as term 0.
    const before = index === 1 ? 0 : log.get(index - 1);
    log.set(index, term);
    const key = `${index}:${term}`;
    const other = known.get(key);
    if (other === undefined) {
      known.set(key, { payload, before, by: node });
      return;
    }
    if (other.payload !== payload) {
      findings.add(`${node} and ${other.by} have different entries at ${key}.`, { at, node });
    } else if (before !== undefined && other.before !== undefined && before !== other.before) {
      findings.add(`the entry ${key} follows term ${other.before} at ${other.by}, but term ${before} at ${node}.`, {
        at,
        node,
      });
    }
    if (other.before === undefined && before !== undefined) known.set(key, { payload, before, by: node });
  }

  return findings.checker((event) => {
    const { node, at } = event;
    if (event.type === 'start') {
      const { index, term } = event.base;
      const log = new Map([[index, term]]);
      logs.set(node, log);
      for (const entry of event.entries) append(node, at, log, entry);
    } else if (event.type === 'log') {
      const log = logs.get(node) ?? new Map<number, number>();
      logs.set(node, log);
      const { truncateFrom } = event;
      if (truncateFrom !== undefined) for (let index = truncateFrom; log.delete(index); index++);
      for (const entry of event.entries) append(node, at, log, entry);
    }
  });
}

type RoleEvent = Extract<RaftEvent, { readonly type: 'role' }>;

/** A leader's election, with a copy of the part of its log that was not yet known to be committed. */
interface Election {
  readonly node: string;
  readonly term: number;
  /** The terms of the leader's entries at the time of its election, starting at the index `from`. */
  readonly tail: readonly number[];
  readonly from: number;
}

/** The maximum length of `Election.tail`. Entries beyond it are not checked against that election. */
const tailMax = 10_000;

/**
 * Leader Completeness: an entry that is committed in a term is present in the logs of the leaders of all later terms
 * (§5.4).
 *
 * The checker cannot see commits, so it treats an entry as committed when the first server applies it, in that server's
 * current term. The real commit cannot have been in a later term. Leaders of that term or an earlier one are not
 * checked. For example, a candidate of term 4 whose votes are delayed may become leader after an entry was applied in
 * term 5, and may legitimately lack that entry.
 *
 * The commit may also come after the later leader's election, for example if a deposed leader wrongly commits without a
 * majority. The checker detects both orders.
 */
export function leaderCompleteness(): Checker<RaftEvent> {
  const findings = new Findings('leader completeness');
  // The committed entries, by index. `term` is the entry's own term, and `inTerm` is the term in which it was applied.
  const committed = new Map<number, { readonly term: number; readonly inTerm: number }>();
  // Each node's current term.
  const terms = new Map<string, number>();
  // The term in which each node leads, so that a repeated `role` event is not taken for another election.
  const leading = new Map<string, number>();
  const elections: Election[] = [];
  let lastCommitted = 0;

  /** Reports a leader that lacks a committed entry. `has` is the term of its own entry at that index, if any. */
  function report(leader: Election, has: number | undefined, entry: Omit<LoggedEntry, 'payload'>, at: Millis): void {
    const { node, term } = leader;
    const instead = has === undefined ? 'nothing' : `an entry of term ${has}`;
    const message = `${node} leads in term ${term} with ${instead} at ${entry.index}, where term ${entry.term} was committed.`;
    findings.add(message, { at, node });
  }

  /** Records a newly committed entry, and checks it against the leaders that have already been elected. */
  function commit(entry: LoggedEntry, { node, at }: Happened): void {
    const { index, term } = entry;
    // If the server has not reported a term yet, Infinity exempts the entry from all checks.
    const inTerm = Math.max(term, terms.get(node) ?? Infinity);
    committed.set(index, { term, inTerm });
    lastCommitted = Math.max(lastCommitted, index);
    for (const election of elections) {
      const offset = index - election.from;
      if (election.term <= inTerm || offset < 0 || offset >= tailMax) continue;
      if (election.tail[offset] !== term) report(election, election.tail[offset], entry, at);
    }
  }

  /** Records a new leader, and checks its log against the entries that are already committed. */
  function elect(event: RoleEvent): void {
    const from = Math.max(lastCommitted + 1, event.firstIndex);
    const election = { node: event.node, term: event.term, tail: termsFrom(event, from), from };
    elections.push(election);
    for (const [index, { term, inTerm }] of committed) {
      // Entries that the leader has compacted into a snapshot are left to `stateMachineSafety`.
      if (index < event.firstIndex || inTerm >= event.term) continue;
      const has = event.termAt(index);
      if (has !== term) return report(election, has, { index, term }, event.at);
    }
  }

  return findings.checker((event) => {
    if (event.type === 'apply' && !committed.has(event.entry.index)) commit(event.entry, event);
    if (event.type === 'start') leading.delete(event.node);
    if (event.type !== 'role') return;
    const { node, role, term } = event;
    terms.set(node, term);
    if (role !== 'leader') leading.delete(node);
    else if (leading.get(node) !== term) {
      leading.set(node, term);
      elect(event);
    }
  });
}

/**
 * Copies the terms of the entries from the index `from` on. Calling `termAt` later would not work, because the log may
 * have changed by then, or be gone after a crash.
 */
function termsFrom(event: RoleEvent, from: number): readonly number[] {
  const terms: number[] = [];
  while (terms.length < tailMax) {
    const term = event.termAt(from + terms.length);
    if (term === undefined) break;
    terms.push(term);
  }
  return terms;
}

/**
 * State Machine Safety: if a server has applied an entry at an index, no other server ever applies a different entry at
 * that index (§5.4.3). Also checks that each server applies the entries in order and without gaps.
 */
export function stateMachineSafety(): Checker<RaftEvent> {
  const findings = new Findings('state machine safety');
  const applied = new Map<number, LoggedEntry & { readonly by: string }>();
  const lastApplied = new Map<string, number>();
  return findings.checker((event) => {
    const { node, at } = event;
    if (event.type === 'restore') lastApplied.set(node, event.index);
    if (event.type !== 'apply') return;
    const { index, term, payload } = event.entry;
    const before = lastApplied.get(node) ?? 0;
    lastApplied.set(node, index);
    if (index !== before + 1) findings.add(`${node} applied ${index} after ${before}.`, { at, node });
    const other = applied.get(index);
    if (other === undefined) applied.set(index, { ...event.entry, by: node });
    else if (other.term !== term || other.payload !== payload) {
      const message = `at ${index}, ${other.by} applied an entry of term ${other.term}, ${node} another of term ${term}.`;
      findings.add(message, { at, node });
    }
  });
}

/** An event in the life of a client's command, for `exactlyOnce`. `command` is a unique id that the client chooses. */
export type CommandEvent =
  /** A state machine executed the command, as part of the entry at `index`. */
  | {
      readonly type: 'executed';
      readonly at: Millis;
      readonly node: string;
      readonly command: string;
      readonly index: number;
    }
  /** The client was told that the command succeeded. */
  | { readonly type: 'acknowledged'; readonly at: Millis; readonly command: string }
  /** The client was told that the command was not executed and never will be. */
  | { readonly type: 'denied'; readonly at: Millis; readonly command: string };

/**
 * Exactly once: no command is executed at two different log indexes, every acknowledged command was executed, and no
 * denied command was. Events of other types are ignored.
 */
export function exactlyOnce(): Checker<CommandEvent | { readonly type: string }> {
  const findings = new Findings('exactly once');
  // The log index at which each command was first executed.
  const indexes = new Map<string, number>();
  const acknowledged = new Map<string, Millis>();
  const denied = new Map<string, Millis>();
  return findings.checker(
    (anyEvent) => {
      if (anyEvent.type !== 'executed' && anyEvent.type !== 'acknowledged' && anyEvent.type !== 'denied') return;
      const event = anyEvent as CommandEvent;
      const { command, at } = event;
      if (event.type === 'acknowledged') acknowledged.set(command, at);
      else if (event.type === 'denied') denied.set(command, at);
      else {
        const { node, index } = event;
        const first = indexes.get(command);
        if (first === undefined) indexes.set(command, index);
        else if (first !== index) {
          const message = `${command} was carried out at ${first}, and by ${node} at ${index} as well.`;
          findings.add(message, { at, node });
        }
      }
    },
    () => {
      for (const [command, at] of acknowledged) {
        if (!indexes.has(command)) findings.add(`${command} was acknowledged and never carried out.`, { at });
      }
      for (const [command, at] of denied) {
        if (indexes.has(command)) findings.add(`${command} was denied and carried out.`, { at });
      }
    },
  );
}
