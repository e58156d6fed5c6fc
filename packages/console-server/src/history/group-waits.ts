// Reconstructs when a multicast group (the role gms) accepted no messages, for the incidents and the timeline that
// incidents.ts builds. Times are in wall-clock milliseconds.
//
// The input is a list of "facts", most of which come from the nodes' event histories. Each has its time in `at`, and
// the node that reported it in `by`. A group can be unavailable in two ways:
// - A member is blocked, for example during a view change or without a majority. This is called a "wait" (`waitsIn`).
// - No member is running at all, so nobody can report a wait (`timesWithoutMembers`).
import type { MemberFact } from './failures.ts';
import type { Downtime, Outage } from './outages.ts';
import type { Span } from './timeline.ts';

/** What a member reports about its multicast group. */
export type GroupFact = { readonly at: number; readonly by: string } & (
  | { readonly kind: 'blocked'; readonly isMinority: boolean }
  | { readonly kind: 'unblocked' | 'excluded' }
  | { readonly kind: 'view'; readonly leader: string }
);

/** A period in which the member `by` accepted no messages. */
export interface Wait {
  readonly by: string;
  /** The group's leader when the wait began. */
  readonly leader: string | undefined;
  readonly from: number;
  /** Undefined while the wait is ongoing. */
  to: number | undefined;
}

/**
 * Returns the waits of all members. A wait lasts from a member's `blocked` until its `unblocked`, or until it fails.
 * @param facts sorted by time, the oldest first
 */
export function waitsIn(facts: readonly (GroupFact | MemberFact)[]): readonly Wait[] {
  const waits: Wait[] = [];
  const leaders = new Map<string, string>();
  const open = new Map<string, { readonly wait: Wait; readonly isMinority: boolean }>();
  // The waits of members that failed while they lacked a majority. Another failure does not restore the majority, so
  // these waits are extended to the next time that a member is unblocked or a node returns.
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
    // A member that fails cannot report the end of its wait, so its failure ends the wait.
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
 * Returns the waits of the members that survived a failure. A member reports that it is blocked only once it has
 * noticed the failure. If the failed node was its leader, its messages were already held up before that, so its first
 * wait is backdated to the start of the leader's failure.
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
 * Returns the periods in which no member was running, such as after a shutdown of all nodes. A node is treated as a
 * member from the time it reports a view until it stops or crashes, except while it is frozen.
 * @param facts sorted by time, the oldest first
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

/** Merges overlapping waits, and returns the periods in which at least one of them was in progress. */
export function timesOf(waits: readonly Pick<Span, 'from' | 'to'>[]): readonly Pick<Span, 'from' | 'to'>[] {
  const times: { readonly from: number; to: number | undefined }[] = [];
  for (const { from, to } of waits.toSorted((a, b) => a.from - b.from)) {
    const last = times.at(-1);
    if (last === undefined || from > (last.to ?? Infinity)) times.push({ from, to });
    else last.to = last.to === undefined || to === undefined ? undefined : Math.max(last.to, to);
  }
  return times;
}
