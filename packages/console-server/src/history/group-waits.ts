// When the group of the role gms took no messages. Times are wall-clock ms.
import type { Downtime, Outage } from './outages.ts';
import type { Span } from './timeline.ts';

/** What a member reports about its multicast group. */
export type GroupFact = { readonly at: number; readonly by: string } & (
  | { readonly kind: 'blocked'; readonly isMinority: boolean }
  | { readonly kind: 'unblocked' }
  | { readonly kind: 'view'; readonly leader: string }
);

/** What is known about whether a node runs. */
export interface MemberFact {
  /** `unlisted`: at this time, the node was seen in the list of the cluster's nodes for the last time. */
  readonly kind: 'suspect' | 'down' | 'back' | 'lost' | 'unlisted';
  readonly at: number;
  readonly by: string;
  readonly node: string;
  /** The node was stopped on purpose. */
  readonly isStop?: boolean;
}

/** A time in which one member took no messages. */
export interface Wait {
  readonly by: string;
  /** Who led the group when it began. */
  readonly leader: string | undefined;
  readonly from: number;
  /** Undefined: it is ongoing. */
  to: number | undefined;
}

/** The waits of all members. @param facts the oldest first */
export function waitsIn(facts: readonly (GroupFact | MemberFact)[]): readonly Wait[] {
  const waits: Wait[] = [];
  const leaders = new Map<string, string>();
  const open = new Map<string, { readonly wait: Wait; readonly isMinority: boolean }>();
  // A group without a majority does not get one because a further member ends.
  let unresolved: Wait[] = [];
  for (const fact of facts) {
    const { at, by } = fact;
    if (fact.kind === 'view') leaders.set(by, fact.leader);
    if (fact.kind === 'blocked') {
      const wait = open.get(by)?.wait ?? { by, leader: leaders.get(by), from: at, to: undefined };
      if (!open.has(by)) waits.push(wait);
      open.set(by, { wait, isMinority: fact.isMinority });
    }
    if (fact.kind === 'unblocked' || fact.kind === 'back') {
      for (const wait of unresolved) wait.to = at;
      unresolved = [];
    }
    // A member that ends does not report that it no longer waits.
    const gone = fact.kind === 'lost' || fact.kind === 'down' ? fact.node : undefined;
    const ended = open.get(gone ?? (fact.kind === 'unblocked' ? by : ''));
    if (ended === undefined) continue;
    ended.wait.to = at;
    open.delete(ended.wait.by);
    if (gone !== undefined && ended.isMinority) unresolved.push(ended.wait);
  }
  return waits;
}

/**
 * The waits of the members that survived a failure. A member says that it waits only when it has noticed the failure.
 * If its leader has failed, its messages have waited since then.
 */
export function waitsAfter(
  failed: readonly { readonly node: string; readonly startedAt: number; readonly backAt: number | undefined }[],
  waits: readonly Wait[],
): readonly Wait[] {
  return waits.flatMap((wait) => {
    if (failed.some(({ node }) => node === wait.by)) return [];
    const leader = failed.find(({ node, backAt = Infinity }) => node === wait.leader && backAt > wait.from);
    const isFirst = waits.find(({ by }) => by === wait.by) === wait;
    return leader !== undefined && isFirst ? { ...wait, from: Math.min(wait.from, leader.startedAt) } : wait;
  });
}

/**
 * The times in which no member ran, as after a shutdown of all nodes. Nobody records them as a wait.
 * @param facts the oldest first
 */
export function timesWithoutMembers(
  facts: readonly (GroupFact | MemberFact)[],
  downtimes: readonly Downtime[],
): readonly Outage[] {
  const members = new Set<string>();
  const frozen = new Set<string>();
  const steps = [
    ...facts.filter(({ kind }) => kind === 'view').map(({ at, by }) => ({ at, run: () => members.add(by) })),
    ...downtimes.flatMap(({ node, from, to = Infinity, isPause }) => [
      { at: from, run: () => (isPause ? frozen.add(node) : members.delete(node)) },
      { at: to, run: () => frozen.delete(node) },
    ]),
  ];
  const isRunning = (): boolean => [...members].some((member) => !frozen.has(member));
  const times: Outage[] = [];
  for (const { at, run } of steps.filter((step) => step.at < Infinity).toSorted((a, b) => a.at - b.at)) {
    const wasRunning = isRunning();
    run();
    const last = times.at(-1);
    if (wasRunning && !isRunning()) times.push({ from: at, to: undefined });
    else if (!wasRunning && isRunning() && last !== undefined) last.to = at;
  }
  return times;
}

/** The times in which at least one of these waits lasted. */
export function timesOf(waits: readonly Pick<Span, 'from' | 'to'>[]): readonly Pick<Span, 'from' | 'to'>[] {
  const times: { readonly from: number; to: number | undefined }[] = [];
  for (const { from, to } of waits.toSorted((a, b) => a.from - b.from)) {
    const last = times.at(-1);
    if (last === undefined || from > (last.to ?? Infinity)) times.push({ from, to });
    else last.to = last.to === undefined || to === undefined ? undefined : Math.max(last.to, to);
  }
  return times;
}
