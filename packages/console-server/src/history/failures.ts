// Works out which nodes have failed together, and whether they were down or cut off. incidents.ts calls this with the
// "facts" that it has collected from all nodes. Times are in wall-clock milliseconds.
//
// The facts about each node become "absences", and absences that began together form a "failure". If the nodes of a
// failure have declared each other down, they were running, so the failure was a partition and has two sides.
//
// In a partition, every node is absent for the other side. A node that also crashes, freezes or stops during that time
// has a second, "inner" absence, which belongs to a failure of its own. Three kinds of fact reveal an inner absence:
// the node's own record of a downtime, a report from a node on the same side, and a refused connection.
import { togetherMs } from '../health/finding.ts';

/** What the node `by` knows about whether `node` runs. If both are the same, the node has recorded its own downtime. */
export interface MemberFact {
  /**
   * - `suspect`, `down`, `back`: the node came under suspicion, went down, or returned.
   * - `lost`: the node responded to the console for the last time before it fell silent.
   * - `ended`: the console noticed that the node's host refuses connections, so its process had ended by then.
   * - `unlisted`: the node appeared in the list of the cluster's nodes for the last time.
   */
  readonly kind: 'suspect' | 'down' | 'back' | 'lost' | 'ended' | 'unlisted';
  readonly at: number;
  readonly by: string;
  readonly node: string;
  /** The node was stopped on purpose. */
  readonly isStop?: boolean;
  /** For `ended`: when the node was last known to be running. */
  readonly heardAt?: number | undefined;
}

/** A period in which one node was suspected or down. */
export interface Absence {
  readonly node: string;
  readonly startedAt: number;
  /** `startedAt` is only the last time at which the node is known to have run. It may have failed much later. */
  isUntimed: boolean;
  /** The other members that have declared the node down. */
  readonly declaredBy: Set<string>;
  /** The node was stopped on purpose. */
  readonly isStop: boolean;
  /** The node is known not to have run, so it was not merely cut off. */
  hasEnded: boolean;
  /** When the node was first declared down. Undefined if it was only suspected. */
  downAt: number | undefined;
  backAt: number | undefined;
  /** When the node was removed from the cluster, for example by `grp node forget`. */
  removedAt?: number;
  /** The times at which the node failed while it was cut off, the oldest first. */
  inner: Absence[];
}

/** The absences of nodes that failed together, in the order in which they were noticed. */
export type Failure = [Absence, ...Absence[]];

/**
 * While a node of a failure is still only suspected, further absences join that failure for up to this long after its
 * start. A busy cluster can take that long to notice all the nodes that failed together.
 */
const suspectedMs = 30_000;
/**
 * If a node is suspected or declared down within this time after its last response, its absence starts at that
 * response.
 */
const lostMs = 30_000;

/**
 * Returns the failures, the oldest first. A node that was suspected but never declared down has not failed.
 * @param facts sorted by time
 */
export function failuresIn(facts: readonly MemberFact[]): readonly Failure[] {
  const replay = new Replay();
  for (const fact of facts) replay.take(fact);
  dismissRumours(replay.failures);
  const failures = replay.failures
    .flatMap((failure) => {
      const absences = failure.filter(isDeclared);
      const strays = straysIn(absences);
      return [absences.filter((one) => !strays.includes(one)), strays];
    })
    .filter((absences): absences is Failure => absences.length > 0)
    .toSorted(([a], [b]) => a.startedAt - b.startedAt);
  // If a side of a partition splits again, its nodes keep running, so they are still cut off from the other side.
  const cutOff = new Set(cutOffIn(failures));
  for (const absence of failures.flat()) absence.inner = absence.inner.filter((one) => !cutOff.has(one));
  return failures;
}

/** Returns the absences of those failures that are partitions. */
function cutOffIn(failures: readonly Failure[]): readonly Absence[] {
  return failures.filter((failure) => isFarByNode(failure).size > 0).flat();
}

/**
 * When a partition heals, each side hears the other side's belief that its own nodes are down. A node may pass that on
 * for a moment, until the accused node refutes it. Such an absence is treated like a mere suspicion.
 */
function dismissRumours(failures: readonly Failure[]): void {
  const cutOff = cutOffIn(failures);
  for (const absence of failures.flat()) {
    const { node, startedAt, backAt = Infinity, hasEnded, isStop } = absence;
    const isAtHeal = (cut: Absence): boolean =>
      cut !== absence && cut.node === node && Math.abs((cut.backAt ?? Infinity) - startedAt) < togetherMs;
    if (!hasEnded && !isStop && backAt - startedAt < togetherMs && cutOff.some(isAtHeal)) absence.downAt = undefined;
  }
}

export function isDeclared({ downAt }: Absence): boolean {
  return downAt !== undefined;
}

/** An absence that is not inner, with the failure that it belongs to. */
interface Outer {
  readonly absence: Absence;
  readonly failure: Failure;
}

/** Builds absences and failures from facts, which it must receive in order of time. */
class Replay {
  readonly failures: Failure[] = [];
  /** The latest outer absence of each node. */
  readonly #latest = new Map<string, Outer>();
  readonly #lostAt = new Map<string, number>();
  /** The nodes whose processes are known to have ended, and which have not returned since. */
  readonly #ended = new Set<string>();

  take(fact: MemberFact): void {
    const { kind, at, node } = fact;
    if (kind === 'lost') return void this.#lostAt.set(node, at);
    if (kind === 'ended') this.#ended.add(node);
    if (kind === 'back') this.#ended.delete(node);

    const outer = this.#latest.get(node);
    if (outer === undefined || outer.absence.backAt !== undefined) {
      if (kind === 'suspect' || kind === 'down') this.#latest.set(node, this.#begin(fact));
    } else if (kind === 'ended') this.#takeEnd(outer.absence, fact);
    else if (this.#isInner(outer, fact)) this.#takeInner(outer.absence, fact);
    else this.#takeOuter(outer, fact);
  }

  /** Whether a fact about an absent node says nothing about the partition, but only about the node's process. */
  #isInner({ absence, failure }: Outer, { kind, at, by, node }: MemberFact): boolean {
    // While the failure is still being noticed, it is too early to tell the sides.
    if (kind === 'unlisted' || (kind !== 'back' && belongsToFailure(failure, at))) return false;
    if (by === node) return kind === 'down' || absence.inner.some(isDeclared);
    if (absence.declaredBy.has(by)) return false;
    // The reporter is on the node's side if it has exchanged accusations with one of the node's accusers.
    return [...absence.declaredBy].some((other) => accuses(failure, by, other) && accuses(failure, other, by));
  }

  #takeInner(outer: Absence, fact: MemberFact): void {
    const inner = openInnerOf(outer);
    if (inner !== undefined) updateAbsence(inner, fact);
    else if (fact.kind !== 'back') outer.inner.push(this.#begin(fact).absence);
  }

  #takeOuter({ absence, failure }: Outer, fact: MemberFact): void {
    updateAbsence(absence, fact);
    const inner = openInnerOf(absence);
    if (inner !== undefined && fact.kind === 'back') inner.backAt = fact.at;
    if (absence.removedAt === undefined) return;

    if (inner !== undefined) inner.removedAt = absence.removedAt;
    // Once a whole side of a partition is removed, nobody is left to report the return of the other side.
    const isRemoved = (name: string): boolean => failure.some((one) => one.node === name && 'removedAt' in one);
    for (const other of failure) {
      const hasNoAccuser = other.declaredBy.size > 0 && [...other.declaredBy].every(isRemoved);
      if (hasNoAccuser && !isRemoved(other.node)) other.backAt ??= fact.at;
    }
  }

  /** Notes that an absent node's process has ended. If it still ran after it was declared down, that is a new failure. */
  #takeEnd(outer: Absence, fact: MemberFact): void {
    const { at, heardAt = 0 } = fact;
    const inner = openInnerOf(outer);
    if (inner === undefined && heardAt > (outer.downAt ?? Infinity) && heardAt - outer.startedAt >= togetherMs) {
      const { absence } = this.#begin(fact, heardAt);
      absence.isUntimed = at - heardAt >= togetherMs;
      outer.inner.push(absence);
    } else (inner ?? outer).hasEnded = true;
  }

  /** Begins an absence. It joins the latest failure if it can, but a failure has at most one absence of each node. */
  #begin(fact: MemberFact, startedAt = this.#startOf(fact)): Outer {
    const { kind, at, node, isStop = false } = fact;
    const absence: Absence = {
      node,
      startedAt,
      isUntimed: false,
      declaredBy: new Set(),
      isStop,
      hasEnded: this.#ended.has(node),
      downAt: kind === 'ended' ? at : undefined,
      backAt: undefined,
      inner: [],
    };
    updateAbsence(absence, fact);

    const newest = this.failures.at(-1);
    if (newest !== undefined && belongsToFailure(newest, startedAt) && !newest.some((one) => one.node === node)) {
      newest.push(absence);
      return { absence, failure: newest };
    }
    const failure: Failure = [absence];
    this.failures.push(failure);
    return { absence, failure };
  }

  /** Backdates the first sign of a failure to the node's last response, if that was recent. */
  #startOf({ at, node }: MemberFact): number {
    const lostAt = this.#lostAt.get(node) ?? at;
    return at - lostAt < lostMs ? lostAt : at;
  }
}

function openInnerOf({ inner }: Absence): Absence | undefined {
  return inner.findLast(({ backAt }) => backAt === undefined);
}

/** Applies a fact about a node to its ongoing absence. */
function updateAbsence(absence: Absence, { kind, at, by, node, isStop = false }: MemberFact): void {
  if (kind === 'back') absence.backAt = at;
  if (kind === 'unlisted') absence.removedAt = at;
  if (kind !== 'down') return;

  absence.downAt ??= at;
  if (by === node) absence.hasEnded = true;
  else if (!isStop) absence.declaredBy.add(by);
  // When an operator forgets a member that was declared down, the membership reports that it has left. So a "stop" at
  // this point is really a removal.
  else if (!absence.isStop && absence.declaredBy.size > 0) absence.removedAt = at;
}

/**
 * Whether an absence that began at `startedAt` is part of this failure. It is if both began at about the same time, or
 * if one of the failure's nodes is still only suspected (see `suspectedMs`).
 */
function belongsToFailure(failure: Failure, startedAt: number): boolean {
  const sinceMs = startedAt - failure[0].startedAt;
  if (Math.abs(sinceMs) < togetherMs) return true;
  return sinceMs < suspectedMs && failure.some(({ downAt, backAt }) => downAt === undefined && backAt === undefined);
}

/** Whether the node `one` has declared the node `other` down. */
function accuses(absences: readonly Absence[], one: string, other: string): boolean {
  return absences.some(({ node, declaredBy }) => node === other && declaredBy.has(one));
}

/**
 * Puts nodes on opposite sides if one has declared the other down. Returns an empty map unless two nodes have declared
 * each other down, which shows that both were running.
 */
function isFarByNode(absences: readonly Absence[]): ReadonlyMap<string, boolean> {
  const nodes = absences.map(({ node }) => node);
  const isMutual = (a: string, b: string): boolean => accuses(absences, a, b) && accuses(absences, b, a);
  const isAny = (a: string, b: string): boolean => accuses(absences, a, b) || accuses(absences, b, a);
  const witness = nodes.find((one) => nodes.some((other) => isMutual(one, other)));
  const isFar = new Map(witness === undefined ? [] : [[witness, false]]);
  // Mutual accusations come first, because a crashed node is accused by both sides. Each pass is a breadth-first
  // search, because the loop also visits the entries that it adds to the map.
  for (const isOpposed of [isMutual, isAny]) {
    for (const [one, side] of isFar) {
      for (const other of nodes) if (!isFar.has(other) && isOpposed(one, other)) isFar.set(other, !side);
    }
  }
  return isFar;
}

/** Returns the nodes that failed just as a partition began. They are on neither side, or their own side has lost them. */
function straysIn(absences: readonly Absence[]): readonly Absence[] {
  const isFar = isFarByNode(absences);
  if (isFar.size === 0) return [];
  // If the network has more than two parts, nodes of one side accuse each other too, but they do so mutually.
  const isLostTo = (other: string, node: string): boolean =>
    isFar.get(other) === isFar.get(node) && !accuses(absences, node, other);
  return absences.filter(
    ({ node, declaredBy }) => !isFar.has(node) || [...declaredBy].some((other) => isLostTo(other, node)),
  );
}

export interface Sides {
  /** The nodes that failed or, in a partition, the smaller side. */
  readonly failed: readonly string[];
  /** The other side of a partition. Empty if the failure is not known to be a partition. */
  readonly others: readonly string[];
}

/** Tells a partition from a crash. */
export function sidesOf(failure: Failure): Sides {
  const nodes = failure.map(({ node }) => node);
  const isFar = isFarByNode(failure);
  if (isFar.size === 0) return { failed: nodes, others: [] };
  const far = nodes.filter((node) => isFar.get(node) === true);
  const near = nodes.filter((node) => isFar.get(node) === false);
  return near.length < far.length ? { failed: near, others: far } : { failed: far, others: near };
}
