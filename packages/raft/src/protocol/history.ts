// Proves, from terms alone, that entries on different servers belong to the same log. repair.ts uses this to rebuild a
// corrupt log from other servers' copies when there is no leader.
//
// A single leader creates all entries of a term. So if two logs both have an entry of some term, they are equal up to
// the earlier of these two entries (log matching, Raft paper §5.3). In this example, ? is an entry whose term is lost:
//
//     index  1 2 3 4 5 6
//     a      1 ? ? 3 3 4
//     b      1 1 3
//     c      1 2 2
//
// Logs a and b share term 3, so b's entries 2 and 3 are the ones that a has lost. Log c shares only term 1 with a, so
// nothing shows that its entries 2 and 3 belong in a's log.
import { groupBy } from '@grp/core/internal';
import type { LogIndex, LogPosition, Term } from './types.ts';

/** The entries from `from` to `to`, inclusive, have this term. Neighbouring entries may have it too. */
export interface TermSpan {
  readonly term: Term;
  readonly from: LogIndex;
  readonly to: LogIndex;
}

/**
 * What is known about the terms in one log: one span per term, in ascending order, possibly with gaps. A history
 * describes the log as it once was, so it remains valid evidence even if the server later changes its log.
 */
export type History = readonly TermSpan[];

/**
 * Returns everything that `histories` prove about the terms in the target log, which is the log that ends at `last`.
 * Works backwards from the newest term, because a log that shares a term with the target is evidence for all earlier
 * terms.
 */
export function provenHistory(last: LogPosition, histories: readonly History[]): History {
  const spans = new Map<Term, TermSpan>([[last.term, { term: last.term, from: last.index, to: last.index }]]);
  const all = histories.flatMap((history) => history.map((span) => ({ history, span })));
  /** The histories that share a term with the target, among the newer terms that the loop has already visited. */
  const joined = new Set<History>();

  for (const [term, found] of groupBy(
    all.toSorted((a, b) => b.span.term - a.span.term),
    ({ span }) => span.term,
  )) {
    // Only a log that shares a later term shows how far this term extends in the target. Any other log may have entries
    // of this term that the target never had.
    const ends = found.filter(({ history }) => joined.has(history)).map(({ span }) => span.to);
    if (term === last.term) ends.push(last.index);
    if (ends.length === 0) continue;

    const to = Math.max(...ends);
    // A term starts at the same index in every log that has it, so any history is evidence for the start.
    spans.set(term, { term, from: Math.min(to, ...found.map(({ span }) => span.from)), to });
    for (const { history } of found) joined.add(history);
  }
  return [...spans.values()].toReversed();
}

/** Returns the index up to which two logs are proven to be equal, or 0 if they share no term. */
export function equalThrough(a: History, b: History): LogIndex {
  const ends = new Map(a.map(({ term, to }) => [term, to]));
  const shared = b.findLast(({ term }) => ends.has(term));
  return shared === undefined ? 0 : Math.min(shared.to, ends.get(shared.term) ?? 0);
}

/** Returns how far the terms are known without a gap after `index`, or `index` if the next term is unknown. */
export function knownThrough(history: History, index: LogIndex): LogIndex {
  return history.reduce((through, { from, to }) => (from <= through + 1 ? Math.max(through, to) : through), index);
}

export function termAt(history: History, index: LogIndex): Term | undefined {
  return history.find(({ from, to }) => from <= index && index <= to)?.term;
}

/** Appends a span to a history, merging it with the last span if both have the same term. */
export function addSpan(history: TermSpan[], span: TermSpan): void {
  const before = history.at(-1);
  if (before?.term === span.term) history[history.length - 1] = { ...before, to: span.to };
  else history.push(span);
}
