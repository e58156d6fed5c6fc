// Proves that entries on different servers belong to the same log, from their terms alone.
//
// One leader creates all entries of a term. So two logs that both have an entry of a term are equal up to the earlier of
// these entries (log matching, §5.3). Example, where ? is an entry whose term is lost:
//
//     index  1 2 3 4 5 6
//     a      1 ? ? 3 3 4
//     b      1 1 3
//     c      1 2 2
//
// a and b share term 3, so b has the entries 2 and 3 of a's log. c shares only term 1, so its entries prove nothing.
import { groupBy } from '@grp/core/compat';
import type { LogIndex, LogPosition, Term } from './types.ts';

/** These entries of a log have this term. Their neighbours may have it, too. */
export interface TermSpan {
  readonly term: Term;
  readonly from: LogIndex;
  readonly to: LogIndex;
}

/** The known terms of one log, ascending, with one span for each term. It stays true when that log changes. */
export type History = readonly TermSpan[];

/** All that these histories prove about the log that ends at `last`. */
export function provenHistory(last: LogPosition, histories: readonly History[]): History {
  const spans = new Map<Term, TermSpan>([[last.term, { term: last.term, from: last.index, to: last.index }]]);
  const all = histories.flatMap((history) => history.map((span) => ({ history, span })));
  /** The histories that share a later term with that log. */
  const joined = new Set<History>();

  for (const [term, found] of groupBy(
    all.toSorted((a, b) => b.span.term - a.span.term),
    ({ span }) => span.term,
  )) {
    // Only a log that continues as this one shows how far the term goes in it.
    const ends = found.filter(({ history }) => joined.has(history)).map(({ span }) => span.to);
    if (term === last.term) ends.push(last.index);
    if (ends.length === 0) continue;

    const to = Math.max(...ends);
    spans.set(term, { term, from: Math.min(to, ...found.map(({ span }) => span.from)), to });
    for (const { history } of found) joined.add(history);
  }
  return [...spans.values()].toReversed();
}

/** Up to here, two logs are proven to be equal. */
export function equalThrough(a: History, b: History): LogIndex {
  const ends = new Map(a.map(({ term, to }) => [term, to]));
  const shared = b.findLast(({ term }) => ends.has(term));
  return shared === undefined ? 0 : Math.min(shared.to, ends.get(shared.term) ?? 0);
}

/** The terms of all entries after `index` are known up to the result. */
export function knownThrough(history: History, index: LogIndex): LogIndex {
  return history.reduce((through, { from, to }) => (from <= through + 1 ? Math.max(through, to) : through), index);
}

export function termAt(history: History, index: LogIndex): Term | undefined {
  return history.find(({ from, to }) => from <= index && index <= to)?.term;
}

/** Adds a later span to a history. */
export function addSpan(history: TermSpan[], span: TermSpan): void {
  const before = history.at(-1);
  if (before?.term === span.term) history[history.length - 1] = { ...before, to: span.to };
  else history.push(span);
}
