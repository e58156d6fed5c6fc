import type { Millis } from '@grp/core';
import { Findings, type Checker } from '../history.ts';

/** An entry as checkers see it. Payloads are compared by identity: equal text, or the same object. */
export interface LoggedEntry {
  readonly index: number;
  readonly term: number;
  readonly payload: unknown;
}

interface Happened {
  readonly at: Millis;
  readonly node: string;
}

/** The events of the servers of one raft group, with the world's time. */
export type RaftEvent = Happened &
  (
    | {
        /** A server starts, with this log from its disk: the entries after `base`, if they could be read. */
        readonly type: 'start';
        readonly base: { readonly index: number; readonly term: number };
        readonly entries: readonly LoggedEntry[];
      }
    /** The log changed: cut from `truncateFrom` on, then entries appended. */
    | { readonly type: 'log'; readonly truncateFrom?: number; readonly entries: readonly LoggedEntry[] }
    /** A server took another role, or another term. */
    | {
        readonly type: 'role';
        readonly role: 'follower' | 'candidate' | 'leader';
        readonly term: number;
        /** The term of an entry of its log; undefined where its log does not reach. */
        readonly termAt: (index: number) => number | undefined;
        readonly firstIndex: number;
      }
    | { readonly type: 'apply'; readonly entry: LoggedEntry }
    /** The state machine was set to a snapshot of everything up to `index`; 0: to its beginning. */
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
  // The term in which each node leads, as far as reported.
  const leading = new Map<string, number>();
  // A cut that counts only if its node still leads in the same term after the step in which it happened.
  const cuts = new Map<string, { readonly from: number; readonly term: number; readonly at: number }>();
  const settle = (node: string): void => {
    const cut = cuts.get(node);
    cuts.delete(node);
    if (cut === undefined || leading.get(node) !== cut.term) return;
    findings.add(`${node}, leader of term ${cut.term}, removed its entries from ${cut.from} on.`, { at: cut.at, node });
  };
  return findings.checker(
    (event) => {
      const { node, at } = event;
      if (event.type === 'role') {
        if (event.role === 'leader') leading.set(node, event.term);
        else leading.delete(node);
      } else if (event.type === 'start') {
        leading.delete(node);
        cuts.delete(node);
      }
      if (cuts.has(node) && (cuts.get(node)?.at !== at || event.type === 'log')) settle(node);
      const term = leading.get(node);
      if (event.type === 'log' && event.truncateFrom !== undefined && term !== undefined) {
        cuts.set(node, { from: event.truncateFrom, term, at });
      }
    },
    () => {
      for (const node of cuts.keys()) settle(node);
    },
  );
}

/**
 * Log Matching: if two logs contain an entry with the same index and term, then the logs are identical in all entries up
 * through it (§5.3). Entries of one index and term must carry the same payload and follow an entry of the same term;
 * by induction that is the property.
 */
export function logMatching(): Checker<RaftEvent> {
  const findings = new Findings('log matching');
  const known = new Map<
    string,
    { readonly payload: unknown; readonly before: number | undefined; readonly by: string }
  >();
  // The terms of each node's log, by index.
  const logs = new Map<string, Map<number, number>>();

  function append(node: string, at: number, log: Map<number, number>, { index, term, payload }: LoggedEntry): void {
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

/** A leader, with the part of its log that nobody had applied when it was elected. */
interface Election {
  readonly node: string;
  readonly term: number;
  /** The terms of its entries from the index `from` on. */
  readonly tail: readonly number[];
  readonly from: number;
}

/** Of a longer tail, only so many entries are checked. */
const tailMax = 10_000;

/**
 * Leader Completeness: an entry that is committed in a term is present in the logs of the leaders of all later terms
 * (§5.4). An entry counts as committed once any state machine applied it, in the term that its server was in then: the
 * commit itself can only have been earlier. A leader of an older term who learns late of its election may well lack it.
 * The commit can also come after the later election, as when a deposed leader commits without a majority.
 */
export function leaderCompleteness(): Checker<RaftEvent> {
  const findings = new Findings('leader completeness');
  const committed = new Map<number, { readonly term: number; readonly inTerm: number }>();
  const terms = new Map<string, number>();
  const leading = new Map<string, number>();
  const elections: Election[] = [];
  let lastCommitted = 0;

  function report(leader: Election, has: number | undefined, entry: Omit<LoggedEntry, 'payload'>, at: Millis): void {
    const { node, term } = leader;
    const instead = has === undefined ? 'nothing' : `an entry of term ${has}`;
    const message = `${node} leads in term ${term} with ${instead} at ${entry.index}, where term ${entry.term} was committed.`;
    findings.add(message, { at, node });
  }

  function commit(entry: LoggedEntry, { node, at }: Happened): void {
    const { index, term } = entry;
    const inTerm = Math.max(term, terms.get(node) ?? Infinity);
    committed.set(index, { term, inTerm });
    lastCommitted = Math.max(lastCommitted, index);
    for (const election of elections) {
      const offset = index - election.from;
      if (election.term <= inTerm || offset < 0 || offset >= tailMax) continue;
      if (election.tail[offset] !== term) report(election, election.tail[offset], entry, at);
    }
  }

  function elect(event: RoleEvent): void {
    const from = Math.max(lastCommitted + 1, event.firstIndex);
    const election = { node: event.node, term: event.term, tail: termsFrom(event, from), from };
    elections.push(election);
    for (const [index, { term, inTerm }] of committed) {
      // Entries in a snapshot are compared by the state machines.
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

/** A copy, because `termAt` may read a log that changes, or that is gone after a crash. */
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
 * State Machine Safety: if a server has applied an entry at an index, no other server ever applies a different one there
 * (§5.4.3); and each applies them in order, without a gap.
 */
export function stateMachineSafety(): Checker<RaftEvent> {
  const findings = new Findings('state machine safety');
  const applied = new Map<number, LoggedEntry & { readonly by: string }>();
  const reached = new Map<string, number>();
  return findings.checker((event) => {
    const { node, at } = event;
    if (event.type === 'restore') reached.set(node, event.index);
    if (event.type !== 'apply') return;
    const { index, term, payload } = event.entry;
    const before = reached.get(node) ?? 0;
    reached.set(node, index);
    if (index !== before + 1) findings.add(`${node} applied ${index} after ${before}.`, { at, node });
    const other = applied.get(index);
    if (other === undefined) applied.set(index, { ...event.entry, by: node });
    else if (other.term !== term || other.payload !== payload) {
      const message = `at ${index}, ${other.by} applied an entry of term ${other.term}, ${node} another of term ${term}.`;
      findings.add(message, { at, node });
    }
  });
}

/** A command, named by its client. */
export type CommandEvent =
  /** A state machine executed it, as part of the entry at `index`. */
  | {
      readonly type: 'executed';
      readonly at: Millis;
      readonly node: string;
      readonly command: string;
      readonly index: number;
    }
  /** Its client received a success. */
  | { readonly type: 'acknowledged'; readonly at: Millis; readonly command: string }
  /** Its client received the response that it was not executed and never will be. */
  | { readonly type: 'denied'; readonly at: Millis; readonly command: string };

/**
 * Exactly once: no command is executed twice, that is, at two indexes of the log; each that was acknowledged was executed,
 * and none that was denied.
 */
export function exactlyOnce(): Checker<CommandEvent | { readonly type: string }> {
  const findings = new Findings('exactly once');
  const indexes = new Map<string, number>();
  const acknowledged = new Map<string, Millis>();
  const denied = new Map<string, Millis>();
  return findings.checker(
    (other) => {
      if (other.type !== 'executed' && other.type !== 'acknowledged' && other.type !== 'denied') return;
      const event = other as CommandEvent;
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
