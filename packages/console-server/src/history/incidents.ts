// Reconstructs the "incidents" of the last hours: which nodes failed, for how long, and what that meant for writes and
// multicast messages. overview.ts feeds an `IncidentLog`, and shows the result as a list and as a timeline.
//
// No single node knows the whole story, so the `IncidentLog` collects "facts" from two sources:
// - `take` receives the events from each node's history, such as "n1 has declared n3 down".
// - `observe` receives the cluster's current state at each "check", which happens whenever somebody requests the
//   overview. It fills in what no event has reported.
//
// Facts can arrive late and out of order, because a node's history is unavailable while the node is down. So every
// query sorts the facts by time and derives its results from scratch:
// 1. failures.ts finds the "absences" of nodes, and groups those that began together into a "failure". A failure that
//    is a partition has two sides, and a node that crashes during it has a further, "inner" absence.
// 2. outages.ts finds when each Raft group (or "log") had no leader, and group-waits.ts finds when the multicast group
//    was blocked. A period without a leader is an "outage", and one in which a member could not send is a "wait". Both
//    are attributed to the failure that began at about the same time.
//
// An outage without a failure, and a period in which a running node was not ready, are incidents too.
//
// A node also records its own "downtimes": when it runs again after a stop, a crash or a freeze, it notes how long it
// was gone. They are more exact than the reports of other nodes, so outages and the timeline prefer them. The timeline
// has a row ("lane") for each service and each failed node, in which each period of trouble is a "span".
//
// An event's `noun` names its source: `swim` (the membership), `gms` (the multicast group), `raft`, or the `node`
// itself. All times are in wall-clock milliseconds, and a period whose `to` is undefined is ongoing.
import { listText, plural, groupBy } from '@grp/core/internal';
import { hasEnded, type ClusterModel, type NodeRow, type RaftGroup } from '../cluster/cluster-state.ts';
import { beforeFirstCheck, checkOf, type Unreachable } from './check.ts';
import { lastingReasons, leaderIn } from './event-fields.ts';
import {
  failuresIn,
  isDeclared,
  sidesOf,
  type Absence,
  type Failure,
  type MemberFact,
  type Sides,
} from './failures.ts';
import { timesOf, timesWithoutMembers, waitsAfter, waitsIn, type GroupFact, type Wait } from './group-waits.ts';
import { is, togetherMs } from '../health/finding.ts';
import { logName } from '../cluster/group-reports.ts';
import { outagesOf, type Downtime, type LeaderReport, type Outage } from './outages.ts';
import { number, record, text, type Json } from '../cluster/read.ts';
import { lanesOf, type Lane, type Span } from './timeline.ts';
import { durationText } from '../duration-text.ts';

/** A failure and its consequences. Times are in wall-clock milliseconds. */
export interface Incident {
  /** What happened, such as "n3 was down". */
  readonly title: string;
  /** The nodes that failed. In a partition, they are the nodes on the smaller side. */
  readonly nodes: readonly string[];
  /** The first sign of the failure: the last response of the node, or the first suspicion. */
  readonly startedAt: number;
  /** When the last of its nodes was declared down. */
  readonly downAt: number;
  /** When all of its nodes had returned or been removed from the cluster. Undefined while the incident is ongoing. */
  readonly backAt: number | undefined;
  /** The consequences, as sentences such as "Writes to the chat waited for 25 s." */
  readonly effects: readonly string[];
}

/** Something that the node `by` observed at the time `at`. */
type Fact =
  | MemberFact
  /** News about the multicast group: the member `by` is `blocked`, `unblocked` or `excluded`, or has a new `view`. */
  | GroupFact
  /** A change in the node's readiness. `reasons` lists its lasting problems, and is empty if it has none. */
  | { readonly kind: 'ready'; readonly at: number; readonly by: string; readonly reasons: readonly string[] }
  | RoleFact;

/** A node reports who leads a log. */
interface RoleFact extends LeaderReport {
  readonly kind: 'role';
  readonly group: string;
}

/** An outage of a Raft group, and the failure that caused it, if any. */
interface LogOutage extends Outage {
  readonly group: string;
  readonly cause: Failure | undefined;
}

/**
 * The margin for attributing an outage to a failure. An outage can seem to precede its cause, because Raft may elect a
 * new leader before the membership suspects the old one.
 */
const causeMarginMs = 5_000;
/** A node that restarts after a partition has healed is noticed by the former other side within this time. */
const rejoinMs = 10_000;
/** An outage shorter than this is a normal election. The servers' records are too coarse to give its exact length. */
const electionMs = 1_000;
/** How often a node records that it is running. This "pulse" is how it detects that it was frozen or down. */
const pulseMs = 1_000;
/**
 * The state seen at a check can lag behind the events by up to this long. Until then, an event wins over a state that
 * contradicts it.
 */
const staleMs = 5_000;

/** The facts about one cluster. It keeps roughly the most recent `factsMax`, and forgets older ones. */
export class IncidentLog {
  readonly #factsMax: number;
  #facts: Fact[] = [];
  /** For each member, whether the latest fact said that it is down or back, and when that fact was received here. */
  readonly #lastNews = new Map<string, { readonly isDown: boolean; readonly reportedAt: number }>();
  /** For each log, the newest fact about its leader. */
  readonly #leaders = new Map<string, RoleFact>();
  /** Nodes that did not respond at the last check, each with the time of its `lost` fact, if it has one. */
  readonly #silent = new Map<string, number | undefined>();
  /** Nodes whose hosts refused connections at the last check. */
  readonly #ended = new Set<string>();
  /** The members whose multicast messages are blocked, each with the time at which that fact was received here. */
  readonly #waiting = new Map<string, number>();
  /** The periods in which nodes were not running, according to their own histories. */
  #downtimes: (Downtime & Pick<Span, 'kind'>)[] = [];
  /** For each node, the time up to which its own history is known. */
  readonly #heardAt = new Map<string, number>();
  #lastCheck = beforeFirstCheck;

  constructor(factsMax = 5_000) {
    this.#factsMax = factsMax;
  }

  /**
   * Records an event from the history of the node `by`.
   * `at` is when the event happened, and `now` is when it was received.
   */
  take(by: string, event: Json, { at, now }: { readonly at: number; readonly now: number }): void {
    this.#heardAt.set(by, Math.max(at, this.#heardAt.get(by) ?? 0));
    // A node records `absent` when it runs again after a stop, a crash or a pause that lasted `forMs`.
    if (event['noun'] === 'node' && event['type'] === 'absent') {
      const [from, isPause] = [at - number(event['forMs']), event['cause'] === 'pause'];
      const kind = isPause ? 'frozen' : event['cause'] === 'stop' ? 'stopped' : 'down';
      this.#downtimes = [...this.#downtimes.slice(1 - this.#factsMax), { node: by, kind, from, to: at, isPause }];
      this.#note({ kind: 'down', at: from, by, node: by, isStop: event['cause'] === 'stop' }, now);
      this.#note({ kind: 'back', at, by, node: by }, now);
    }
    const fact = factOf(by, event, at);
    if (fact !== undefined) this.#note(fact, now);
  }

  /**
   * Compares the cluster's current state with the facts, and adds those that are missing. Events alone are not enough:
   * a node that has crashed reports nothing, and in a cluster without swim, no other node reports the crash either.
   * `rows` has an entry for each node, and `raft` for each log. The row with `isSelf` is the node that collected them.
   */
  observe({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>, now: number): void {
    const by = rows.find(({ isSelf }) => isSelf)?.name ?? '';
    const before = this.#lastCheck;
    this.#lastCheck = checkOf({ rows, raft }, now, before);
    for (const node of before.names ?? []) {
      if (this.#isRemoved(node)) this.#note({ kind: 'unlisted', at: before.at, by, node }, now);
    }

    const missed = [
      ...rows.flatMap((row) => [
        this.#noteReach(row, now),
        this.#noteEnd(row, by, now),
        this.#missedStateChange(row, by, now),
        this.#missedUnblock(row, now),
      ]),
      ...raft.map((group) => this.#missedLeader(group, now)),
    ];
    for (const fact of missed) if (fact !== undefined) this.#note(fact, now);
  }

  /** Whether a node no longer belongs to the cluster. Nobody waits for its return, so its failure is over. */
  #isRemoved(node: string): boolean {
    return this.#lastCheck.names?.has(node) === false;
  }

  /**
   * Returns when an absence ended, by the node's return or its removal, or undefined if it is ongoing. A removal takes
   * precedence, because a later return may be a new node with the same name. If the time of the removal is unknown, the
   * absence ends when the node was declared down.
   */
  #endOf({ node, downAt, backAt, removedAt }: Absence): number | undefined {
    if (backAt !== undefined) return removedAt ?? backAt;
    return this.#isRemoved(node) ? (removedAt ?? downAt) : undefined;
  }

  /**
   * Returns when a failure ended, or undefined if it is ongoing. A partition is over once either side has no node left
   * that is cut off, so a node that has crashed in the meantime does not prolong it.
   */
  #endOfFailure(failure: Failure, { failed, others }: Sides): number | undefined {
    const endOfSide = (side: readonly string[]): number =>
      Math.max(...failure.filter(({ node }) => side.includes(node)).map((one) => this.#endOfOuter(one) ?? Infinity));
    const end = others.length === 0 ? endOfSide(failed) : Math.min(endOfSide(failed), endOfSide(others));
    return end === Infinity ? undefined : end;
  }

  /** Like `#endOf`, but an absence ends with the node's crash, unless the node has restarted and was still cut off. */
  #endOfOuter(absence: Absence): number | undefined {
    const end = this.#endOf(absence);
    const last = absence.inner.findLast(isDeclared);
    const isStillCut = last?.backAt !== undefined && (end ?? Infinity) - last.backAt >= rejoinMs;
    return last === undefined || isStillCut ? end : Math.min(last.startedAt, end ?? Infinity);
  }

  /**
   * Returns the periods in which nodes were not ready. A removed node cannot report that it is ready again, so its
   * period ends with the last fact about it.
   */
  #unreadyPeriodsIn(facts: readonly Fact[]): readonly Incident[] {
    return unreadyPeriodsIn(facts).map((problem) => {
      const [node = ''] = problem.nodes;
      if (problem.backAt !== undefined || !this.#isRemoved(node)) return problem;
      const last = facts.findLast((fact) => 'node' in fact && fact.node === node);
      return { ...problem, title: `${node} was not ready`, backAt: Math.max(problem.startedAt, last?.at ?? 0) };
    });
  }

  /**
   * Tracks whether a node responds, and returns a `lost` fact if it has just stopped responding. `reach` is the outcome
   * of asking the node for its status, and `silentSince` is the time of its last response.
   */
  #noteReach({ name, reach, silentSince }: NodeRow, now: number): Fact | undefined {
    if (reach === 'ok') {
      this.#heardAt.set(name, now);
      this.#silent.delete(name);
      return undefined;
    }
    if (silentSince === undefined || this.#silent.has(name)) return undefined;

    // Nodes are asked only while somebody is watching, so an old last response says nothing about when the node failed.
    const at = now - silentSince < staleMs ? silentSince : undefined;
    this.#silent.set(name, at);
    return at === undefined ? undefined : { kind: 'lost', at, by: name, node: name };
  }

  /** Returns an `ended` fact if a node's host has just begun to refuse connections. */
  #noteEnd(row: NodeRow, by: string, now: number): Fact | undefined {
    const { name: node } = row;
    if (!hasEnded(row)) return void this.#ended.delete(node);
    if (this.#ended.has(node)) return undefined;
    this.#ended.add(node);
    return { kind: 'ended', at: now, by, node, heardAt: this.#heardAt.get(node) };
  }

  /** Returns a fact if the membership shows that a node has gone down or returned, but no event has said so. */
  #missedStateChange({ name: node, state, changedAt }: NodeRow, by: string, now: number): Fact | undefined {
    const { isDown, reportedAt } = this.#lastNews.get(node) ?? { isDown: false, reportedAt: 0 };
    if (now - reportedAt < staleMs) return undefined;
    if (isDown) return state === 'alive' ? { kind: 'back', at: changedAt ?? now, by, node } : undefined;
    // Without `changedAt`, the node failed at an unknown time before the first check.
    return state === 'down' && changedAt !== undefined ? { kind: 'down', at: changedAt, by, node } : undefined;
  }

  /** Returns a fact if a member is working again, but no event has ended its wait. */
  #missedUnblock({ name, group }: NodeRow, now: number): Fact | undefined {
    const waitedMs = now - (this.#waiting.get(name) ?? now);
    return group?.status === 'joined' && waitedMs >= staleMs ? { kind: 'unblocked', at: now, by: name } : undefined;
  }

  /** Returns a fact if a log has a leader that no event has reported. */
  #missedLeader({ name: group, term, leader }: RaftGroup, now: number): Fact | undefined {
    const known = this.#leaders.get(group);
    if (leader === undefined || now - (known?.at ?? 0) < staleMs) return undefined;
    const isNews = known === undefined || known.term < term || (known.leader !== leader && known.term === term);
    return isNews ? { kind: 'role', at: now, by: leader, group, term, leader } : undefined;
  }

  /** Stores a fact, and updates the summaries with which `observe` detects missing facts. */
  #note(fact: Fact, now: number): void {
    if (fact.kind === 'down' || fact.kind === 'back') {
      this.#lastNews.delete(fact.node);
      this.#lastNews.set(fact.node, { isDown: fact.kind === 'down', reportedAt: now });
      // Deleting before setting has moved this member to the end, so the first key is the least recently updated.
      const [oldest] = this.#lastNews.keys();
      if (this.#lastNews.size > this.#factsMax && oldest !== undefined) this.#lastNews.delete(oldest);
    }
    if (fact.kind === 'role' && fact.term >= (this.#leaders.get(fact.group)?.term ?? 0)) {
      this.#leaders.set(fact.group, fact);
    }
    if (fact.kind === 'blocked') this.#waiting.set(fact.by, now);
    if (fact.kind === 'unblocked') this.#waiting.delete(fact.by);
    this.#facts.push(fact);
    // Allow 10% of slack, so that the array is not copied for every new fact.
    if (this.#facts.length > this.#factsMax * 1.1) this.#facts = this.#facts.slice(-this.#factsMax);
  }

  /**
   * Derives the failures and their consequences from all facts. In the result:
   * - `sides` and `waits` are keyed by failure.
   * - `roles` has each log's reports of who leads it.
   * - `stops` are the periods in which the multicast group had no running member, so that nobody could report a wait.
   */
  #conclude() {
    const facts = this.#facts.toSorted((a, b) => a.at - b.at);

    const failures = failuresIn(facts.filter((fact) => 'node' in fact));
    const sides = new Map(failures.map((failure) => [failure, this.#sidesOf(failure)]));

    // Find the outages of each current log, from its leaders and from the times at which nodes were not running.
    const roles = groupBy(
      facts
        .filter((fact) => fact.kind === 'role')
        .filter(({ group }) => this.#lastCheck.logs?.includes(group) !== false),
      ({ group }) => group,
    );
    // A node's own history says best when it was not running. Use the reports of others only for the absences that its
    // history does not cover yet. A node that was cut off kept running, except during its inner absences.
    const stoppages = failures.filter((failure) => sides.get(failure)?.others.length === 0).flat();
    const uncovered = stoppages.filter(
      ({ node, downAt = 0, backAt }) =>
        // Normally, an absence is uncovered if the node's history ends before `downAt`. Without swim, `downAt` is the
        // node's last response, so its history reaches that far. The second test catches it while it is silent.
        (this.#heardAt.get(node) ?? 0) < downAt || (backAt === undefined && this.#silent.has(node)),
    );
    const downtimes = [
      ...this.#downtimes,
      ...uncovered.map(({ node, startedAt: from, backAt: to }) => ({ node, from, to, isPause: false })),
    ];
    const outages = [...roles].flatMap(([group, reports]) =>
      outagesOf(reports, downtimes).map((outage) => ({ ...outage, group, cause: causeOf(outage, failures) })),
    );

    // Find the waits and the stops of the multicast group.
    const multicastFacts = facts.filter((fact) => fact.kind !== 'role' && fact.kind !== 'ready');
    const allWaits = waitsIn(multicastFacts);
    const stops = timesWithoutMembers(multicastFacts, downtimes)
      // If no node has the role gms any more, the lack of members is not an ongoing outage.
      .filter(({ to }) => to !== undefined || this.#lastCheck.hasGroup)
      // Skip a period that an earlier wait covers, because the failure behind that wait already accounts for it.
      .filter(
        ({ from, to = Infinity }) =>
          !allWaits.some((wait) => wait.from < from - causeMarginMs && (wait.to ?? Infinity) >= to),
      )
      .map((stop) => ({ ...stop, cause: causeOf(stop, failures) }));

    // A wait belongs to the latest failure that began before it, give or take `causeMarginMs`.
    const waits = new Map(
      failures.map((failure, index) => {
        const [from, until] = [failure[0].startedAt, failures[index + 1]?.[0].startedAt ?? Infinity];
        const begun = allWaits.filter((wait) => wait.from >= from - causeMarginMs && wait.from < until - causeMarginMs);
        const failed = failure
          .filter(({ node }) => sides.get(failure)?.failed.includes(node))
          .map((absence) => ({ ...absence, startedAt: this.#lastSignOf(absence) }));
        // Keep only the survivors' waits. If their leader has failed, their first wait is backdated to its failure.
        return [failure, waitsAfter(failed, begun)];
      }),
    );
    return { facts, failures, sides, roles, outages, waits, stops };
  }

  /**
   * Like `sidesOf`, but lets the cluster's current state decide which side of an ongoing partition is cut off. The
   * events alone cannot tell if both sides have the same size.
   */
  #sidesOf(failure: Failure): Sides {
    const { failed, others } = sidesOf(failure);
    const isOngoing = failure.every(({ backAt }) => backAt === undefined);
    const isReversed = isOngoing && others.length > 0 && this.#stateOf(others) === 'cut';
    return isReversed ? { failed: others, others: failed } : { failed, others };
  }

  /**
   * Returns the state that these unreachable nodes share now, or `away` if their states differ. Returns undefined if
   * any of them is reachable.
   */
  #stateOf(nodes: readonly string[]): Unreachable | undefined {
    const states = new Set(nodes.map((node) => this.#lastCheck.unreachable.get(node)));
    if (states.has(undefined)) {
      return undefined;
    }
    return states.size === 1 ? [...states][0] : 'away';
  }

  /**
   * Returns when an absent node was last known to be running. A node measures a pause from the first pulse that it
   * missed, so its last sign of life was one pulse earlier.
   */
  #lastSignOf({ node, startedAt }: Absence): number {
    const pause = this.#downtimes.find(
      (one) => one.node === node && one.isPause && Math.abs(one.from - startedAt) <= pulseMs,
    );
    return pause === undefined ? startedAt : pause.from - pulseMs;
  }

  /**
   * Returns the timeline's lanes: when each log could not commit, when the multicast group accepted no messages, and
   * when each node was not working.
   */
  lanes(): readonly Lane[] {
    const { facts, sides, roles, outages, waits, stops } = this.#conclude();

    // The lanes of the logs and of the multicast group. Before `knownSince`, a lane shows neither health nor trouble.
    const services = [...roles].flatMap(([group, reports]): Lane | [] => {
      const knownSince = reports.find(({ leader }) => leader !== undefined)?.at;
      const isUnseen = this.#lastCheck.unseenLogs.includes(group);
      const spans = outages.filter((outage) => outage.group === group).map((outage) => spanOf(outage, { isUnseen }));
      return knownSince === undefined ? [] : { of: 'service', name: logName(group), knownSince, spans };
    });
    const viewedAt = facts.find(({ kind }) => kind === 'view' || kind === 'blocked')?.at;
    if (viewedAt !== undefined) {
      const spans = timesOf([...[...waits.values()].flat(), ...stops]).map((time) =>
        spanOf(time, { isUnseen: this.#lastCheck.isOwnView }),
      );
      services.push({ of: 'service', name: `the group ${this.#lastCheck.groupName}`, knownSince: viewedAt, spans });
    }

    // The lanes of the nodes.
    const selfRecorded = this.#downtimes.map(({ node: name, kind, from, to }) => ({ name, kind, from, to }));
    const reported = [...sides].flatMap(([failure, { failed, others }]) => {
      const end = this.#endOfFailure(failure, { failed, others }) ?? Infinity;
      return (
        failure
          .filter(({ node }) => failed.includes(node))
          .flatMap((absence) => {
            const to = Math.min(end, this.#endOfOuter(absence) ?? Infinity);
            const kind = this.#kindOf([absence], { isPartition: others.length > 0, isOver: to < Infinity });
            return periodsOutside(absence, to).map((period) => ({ name: absence.node, kind, ...period }));
          })
          // Where a node has recorded its own downtime, prefer that to the reports of others.
          .filter((span) => !selfRecorded.some((one) => one.name === span.name && overlap(one, span)))
      );
    });
    const unready = this.#unreadyPeriodsIn(facts).map(
      ({ nodes: [name = ''], startedAt: from, backAt: to }) => ({ name, kind: 'unready', from, to }) as const,
    );
    const nodes = lanesOf('node', [...selfRecorded, ...reported, ...unready]);
    return [services, nodes].flatMap((lanes) => lanes.toSorted((a, b) => byName(a.name, b.name)));
  }

  /** Returns what is known about why these nodes are or were absent. */
  #kindOf(
    absences: readonly Absence[],
    { isPartition, isOver }: { readonly isPartition: boolean; readonly isOver: boolean },
  ): keyof typeof failureWords {
    if (absences.every(({ isStop }) => isStop)) return 'stopped';
    // A node that has failed later was running until then.
    if (isPartition || absences.every(({ inner }) => inner.some(isDeclared))) return 'cut';
    const currentState = isOver ? undefined : this.#stateOf(absences.map(({ node }) => node));
    if (currentState !== undefined) return currentState;

    const wasFrozen = ({ node, startedAt: from, backAt: to }: Absence): boolean =>
      this.#downtimes.findLast((one) => one.node === node && overlap(one, { from, to }))?.isPause === true;
    if (absences.every(wasFrozen)) return 'frozen';
    return absences.every((one) => one.hasEnded || one.isStop || one.removedAt !== undefined) ? 'down' : 'away';
  }

  /** Says what a partition meant for a multicast group in which both sides have continued. */
  #splitSentences(facts: readonly Fact[], { failed, others }: Sides, from: number, to = Infinity): readonly string[] {
    const reporters = (kind: Fact['kind'], until: number): readonly string[] => [
      ...new Set(facts.filter((fact) => fact.kind === kind && fact.at > from && fact.at < until).map(({ by }) => by)),
    ];
    const continuing = reporters('view', to);
    const isSplit = [failed, others].every((side) => side.some((node) => continuing.includes(node)));
    if (!this.#lastCheck.isQuorumless || !isSplit) return [];
    if (to === Infinity) return ['Both sides of the multicast group continue, and one side will lose its messages.'];
    const losers = reporters('excluded', to + rejoinMs).toSorted(byName);
    const lost =
      losers.length === 0 ? "One side's messages from that time" : `The messages that only ${namesText(losers)} had`;
    return ['Both sides of the multicast group continued.', `${lost} are lost.`];
  }

  /**
   * Dates each absent node as the history does, so that a failure has one time. The membership's time is later, because
   * it says when the node was suspected or declared down. It can also be earlier, if the node was cut off before.
   */
  withFailureTimes(rows: readonly NodeRow[]): readonly NodeRow[] {
    const isGone = ({ state }: NodeRow): boolean => state === 'down' || state === 'left';
    const absences = rows.some(isGone) ? this.#conclude().failures.flat() : [];
    return rows.map((row) => {
      // If a suspect is declared down, its absence will begin at this time.
      if (row.state === 'suspect') return { ...row, changedAt: this.#silent.get(row.name) ?? row.changedAt };
      const absence = absences.findLast(({ node }) => node === row.name);
      if (!isGone(row) || absence === undefined || (absence.backAt ?? absence.removedAt) !== undefined) return row;
      return absence.isUntimed
        ? { ...row, changedAt: undefined, silentSince: undefined }
        : { ...row, changedAt: absence.startedAt };
    });
  }

  /** The incidents, newest first. */
  incidents(): readonly Incident[] {
    const { facts, failures, sides, roles, outages, waits, stops } = this.#conclude();
    const incidents = failures.flatMap((failure): Incident | [] => {
      const [{ startedAt }] = failure;
      const isStop = failure.every((absence) => absence.isStop);
      const waited = waits.get(failure) ?? [];
      const stopped = stops.filter(({ cause }) => cause === failure);
      const caused = [...outages.filter(({ cause }) => cause === failure), ...waited, ...stopped];
      // Stopping nodes on purpose is an incident only if it interrupted a service for longer than an election.
      if (isStop && !caused.some(isLong)) return [];

      const { failed, others } = sides.get(failure) ?? { failed: [], others: [] };
      const backAt = this.#endOfFailure(failure, { failed, others });
      // Mention only the logs that are known to have existed at the time of the failure.
      const logs = [...roles].flatMap(([group, [first]]) => ((first?.at ?? 0) < downAtOf(failure) ? group : []));
      const [isOver, isPartition] = [backAt !== undefined, others.length > 0];

      // Choose the nodes and the wording for the title.
      const removed = failure
        .filter((absence) => absence.backAt === undefined && absence.removedAt !== undefined)
        .flatMap(({ node }) => (failed.includes(node) && this.#isRemoved(node) ? node : []))
        .toSorted(byName);
      // If some nodes were removed while others are still away, name only those that are away.
      const named =
        isOver || removed.length === failed.length ? failed : failed.filter((node) => !removed.includes(node));
      const absences = failure.filter(({ node }) => named.includes(node));
      // The title of an ongoing failure must not say that a node is down if it has returned.
      const titled = isOver || isPartition ? absences : absences.filter((one) => this.#endOfOuter(one) === undefined);
      const kind = this.#kindOf(titled, { isPartition, isOver });
      return {
        title: titleOf(titled.map(({ node }) => node).toSorted(byName), others.toSorted(byName), { isOver, kind }),
        nodes: named.toSorted(byName),
        startedAt,
        downAt: downAtOf(failure),
        backAt,
        effects: [
          ...untimedSentence(failure),
          ...this.#splitSentences(facts, { failed, others }, startedAt, backAt),
          ...groupSentence(waited, stopped),
          ...logSentences(logs, outages, failure, this.#lastCheck.unseenLogs),
          ...removalSentence(removed),
        ],
      };
    });
    const uncaused = outages.filter((outage) => outage.cause === undefined && isLong(outage)).map(outageIncident);
    return [...incidents, ...uncaused, ...this.#unreadyPeriodsIn(facts)].toSorted((a, b) => b.startedAt - a.startedAt);
  }
}

type Period = Pick<Span, 'from' | 'to'>;

/** Returns the parts of an absence until `end` that lie outside its inner absences. `end` is infinite if it is ongoing. */
function periodsOutside({ startedAt, inner }: Absence, end: number): readonly Period[] {
  const gaps = inner.filter(isDeclared);
  return [startedAt, ...gaps.map(({ backAt }) => backAt ?? Infinity)].flatMap((from, index) => {
    const to = Math.min(end, gaps[index]?.startedAt ?? Infinity);
    return from > to || from === Infinity ? [] : { from, to: to === Infinity ? undefined : to };
  });
}

function overlap(one: Period, other: Period): boolean {
  return one.from < (other.to ?? Infinity) && other.from < (one.to ?? Infinity);
}

function downAtOf(failure: Failure): number {
  return Math.max(...failure.map(({ downAt }) => downAt ?? 0));
}

function isLong({ from, to = Infinity }: Pick<Span, 'from' | 'to'>): boolean {
  return to - from >= electionMs;
}

/** With `isUnseen`, the service may be working on the other side of a partition right now. */
function spanOf({ from, to }: Period, { isUnseen }: { readonly isUnseen: boolean }): Span {
  if (isUnseen && to === undefined) return { kind: 'unknown', from, to };
  return { kind: isLong({ from, to }) ? 'outage' : 'election', from, to };
}

/**
 * Returns the failure whose start is closest to that of an outage. The outage must have begun between the failure's
 * start and the time its last node was declared down, give or take `causeMarginMs`.
 */
function causeOf({ from }: Outage, failures: readonly Failure[]): Failure | undefined {
  const distance = (failure: Failure): number =>
    Math.min(...failure.map(({ startedAt }) => Math.abs(startedAt - from)));
  const near = failures.filter(
    (one) => from > one[0].startedAt - causeMarginMs && from < downAtOf(one) + causeMarginMs,
  );
  return near.toSorted((a, b) => distance(a) - distance(b))[0];
}

/** Describes an outage that no failure of a node explains. */
function outageIncident({ group, from, to }: LogOutage): Incident {
  const title = `No writes to ${logName(group)}`;
  return { title, nodes: [], startedAt: from, downAt: from, backAt: to, effects: ['No server knew a leader.'] };
}

const byName = new Intl.Collator('en', { numeric: true }).compare;

/** Converts an event from the history of the node `by` into a fact. Returns undefined if the event is irrelevant. */
function factOf(by: string, event: Json, at: number): Fact | undefined {
  const type = text(event['type']);
  switch (text(event['noun'])) {
    case 'swim': {
      const node = text(record(event['member'])['name']);
      if (node === '') return undefined;
      if (type === 'suspect' || type === 'down') return { kind: type, at, by, node };
      if (type === 'leave') return { kind: 'down', at, by, node, isStop: true };
      return type === 'alive' || type === 'join' ? { kind: 'back', at, by, node } : undefined;
    }
    case 'gms': {
      // A member's id is its node's name, followed by `#` and the time at which the node started.
      const leader = text(record(event['view'])['leader']).replace(/#\d+$/, '');
      if (type === 'view') return { kind: type, at, by, leader };
      // Flow control also blocks a sender, but that is backpressure and not a failure.
      if (type === 'blocked' && event['reason'] !== 'flow') {
        return { kind: type, at, by, isMinority: event['reason'] === 'minority' };
      }
      return type === 'unblocked' || type === 'excluded' ? { kind: type, at, by } : undefined;
    }
    case 'raft': {
      if (type !== 'role') return undefined;
      const leader = leaderIn(event);
      const group = text(event['group'], 'raft');
      return { kind: 'role', at, by, group, term: number(event['term']), leader: leader === '' ? undefined : leader };
    }
    case 'node': {
      const reasons = lastingReasons(event);
      return ['ready', 'not-ready', 'stopping'].includes(type) ? { kind: 'ready', at, by, reasons } : undefined;
    }
    default:
      return undefined;
  }
}

/**
 * Returns the periods in which a node was running but not ready, for example because its disk was full. Periods that
 * ended after less than `togetherMs` (a few seconds) are left out.
 */
function unreadyPeriodsIn(facts: readonly Fact[]): readonly Incident[] {
  const ended: Incident[] = [];
  const open = new Map<string, Incident>();
  for (const fact of facts) {
    if (fact.kind !== 'ready') continue;
    const { by, at, reasons } = fact;
    const ongoing = open.get(by);
    // A change of reasons does not begin a new period.
    if (ongoing !== undefined && reasons.length > 0) continue;
    open.delete(by);
    if (ongoing !== undefined && at - ongoing.startedAt >= togetherMs) {
      ended.push({ ...ongoing, title: `${by} was not ready`, backAt: at });
    }
    if (reasons.length > 0) {
      open.set(by, {
        title: `${by} is not ready`,
        nodes: [by],
        startedAt: at,
        downAt: at,
        backAt: undefined,
        effects: [`${reasons.join('; ')}.`],
      });
    }
  }
  return [...ended, ...open.values()];
}

/**
 * Describes what a failure meant for the multicast group: how long it had no member, which members are still blocked,
 * or else the longest wait of a surviving member.
 */
function groupSentence(waits: readonly Wait[], [stop]: readonly Outage[]): readonly string[] {
  if (stop !== undefined) {
    return [
      `The multicast group had no member${stop.to === undefined ? ' from then on' : ` for ${durationText(stop.to - stop.from)}`}.`,
    ];
  }
  const waiting = waits.flatMap(({ by, to }) => (to === undefined ? by : []));
  if (waiting.length > 0) return [`Multicast messages still wait at ${listText(waiting.toSorted(byName))}.`];
  const longest = waits.reduce((most, { from, to = from }) => Math.max(most, to - from), 0);
  // A wait of less than 50 ms would be shown as "0.0 s".
  return longest < 50 ? [] : [`Multicast messages waited for ${durationText(longest)}.`];
}

function untimedSentence(failure: Failure): readonly string[] {
  const nodes = failure.filter(({ isUntimed }) => isUntimed).map(({ node }) => node);
  if (nodes.length === 0) return [];
  return [`It is not known when ${namesText(nodes)} failed. The time shown is the last sign of life.`];
}

function removalSentence(nodes: readonly string[]): readonly string[] {
  return nodes.length === 0 ? [] : [`${namesText(nodes)} ${is(nodes)} no longer in the cluster.`];
}

/**
 * Describes what a failure meant for writes, with one sentence for all the logs that had the same "fate":
 * - `open`: the failure caused an outage that is still ongoing.
 * - `unseen`: the same, but the log is in `unseenLogs`, so it may have a leader on the other side of a partition.
 * - `waited`: it caused outages that have ended.
 * - `before`: the log already had no leader when the failure began.
 * - `wentOn`: the log was not affected.
 */
function logSentences(
  groups: readonly string[],
  outages: readonly LogOutage[],
  failure: Failure,
  unseenLogs: readonly string[],
): readonly string[] {
  const [{ startedAt }] = failure;
  const fates: Record<'open' | 'unseen' | 'waited' | 'before' | 'wentOn', string[]> = {
    open: [],
    unseen: [],
    waited: [],
    before: [],
    wentOn: [],
  };
  let longest = 0;
  for (const group of groups) {
    const own = outages.filter((one) => one.cause === failure && one.group === group);
    const waitedMs = own.reduce((sum, { from, to = from }) => sum + to - from, 0);
    const hadStopped = outages.some(
      (one) => one.group === group && one.from < startedAt && (one.to ?? Infinity) > startedAt,
    );
    const isOpen = own.some(({ to }) => to === undefined);
    const ongoing = unseenLogs.includes(group) ? 'unseen' : 'open';
    const fate = isOpen ? ongoing : own.length > 0 ? 'waited' : hadStopped ? 'before' : 'wentOn';
    if (fate === 'waited') longest = Math.max(longest, waitedMs);
    fates[fate].push(logName(group));
  }
  const { open, unseen, waited, before, wentOn } = fates;
  const wait =
    longest < electionMs ? 'less than a second' : `${waited.length === 1 ? '' : 'up to '}${durationText(longest)}`;
  return [
    ...(open.length === 0 ? [] : [`No writes to ${listText(open)}: no leader.`]),
    ...(unseen.length === 0
      ? []
      : [`No writes to ${listText(unseen)} on this side. Whether the other nodes continue is not known.`]),
    ...(waited.length === 0 ? [] : [`Writes to ${listText(waited)} waited for ${wait}.`]),
    ...(before.length === 0 ? [] : [`Writes to ${listText(before)} had stopped before.`]),
    ...(wentOn.length === 0 ? [] : [`Writes to ${listText(wentOn)} continued.`]),
  ];
}

const failureWords = {
  stopped: 'stopped',
  down: 'down',
  frozen: 'frozen',
  cut: 'cut off',
  away: 'down or cut off',
} as const;

/** Returns a title such as "n3 was down" or "n1 is cut off from n2 and n3". */
function titleOf(
  nodes: readonly string[],
  cutOffFrom: readonly string[],
  { isOver, kind }: { readonly isOver: boolean; readonly kind: keyof typeof failureWords },
): string {
  const [are, were] = nodes.length === 1 ? ['is', 'was'] : ['are', 'were'];
  const title = `${namesText(nodes)} ${isOver ? were : are} ${failureWords[kind]}`;
  return kind === 'cut' && cutOffFrom.length > 0 ? `${title} from ${namesText(cutOffFrom)}` : title;
}

const namesMax = 4;

/** Lists names, but shortens a long list to, for example, "n1, n2, n3 and 4 others". */
function namesText(names: readonly string[]): string {
  if (names.length <= namesMax) return listText(names);
  return `${names.slice(0, namesMax - 1).join(', ')} and ${plural(names.length - namesMax + 1, 'other')}`;
}
