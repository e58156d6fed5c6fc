import { listText, plural } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import { groupBy } from '@grp/core/compat';
import { healthTraits } from '@grp/host/api';
import { hasEnded, shownState, type ClusterModel, type NodeRow, type RaftGroup } from '../cluster/cluster-state.ts';
import {
  timesOf,
  timesWithoutMembers,
  waitsAfter,
  waitsIn,
  type GroupFact,
  type MemberFact,
  type Wait,
} from './group-waits.ts';
import { is, togetherMs } from '../health/finding.ts';
import { logName } from '../cluster/group-reports.ts';
import { outagesOf, type Downtime, type LeaderReport, type Outage } from './outages.ts';
import { number, record, records, text, type Json } from '../cluster/read.ts';
import { lanesOf, type Lane, type Span } from './timeline.ts';

/** A failure, and what followed from it. Times are wall-clock ms. */
export interface Incident {
  /** What has happened. */
  readonly title: string;
  /** The nodes that failed. If the network was cut: the smaller side. */
  readonly nodes: readonly string[];
  /** The first sign of the failure: the last response of the node, or the first suspicion. */
  readonly startedAt: number;
  /** When the last of its nodes was declared down. */
  readonly downAt: number;
  /** When all of its nodes were back or removed from the cluster; undefined while one is away. */
  readonly backAt: number | undefined;
  /** What it meant, in sentences. */
  readonly effects: readonly string[];
}

type Fact =
  | MemberFact
  | GroupFact
  /** Without reasons, the node is ready. */
  | { readonly kind: 'ready'; readonly at: number; readonly by: string; readonly reasons: readonly string[] }
  | RoleFact;

/** A node reports who leads a log. */
interface RoleFact extends LeaderReport {
  readonly kind: 'role';
  readonly group: string;
}

/** One member that is away or was. */
interface Absence {
  readonly node: string;
  readonly startedAt: number;
  /** The members that have declared it down. */
  readonly declaredBy: Set<string>;
  readonly isStop: boolean;
  downAt: number | undefined;
  backAt: number | undefined;
  /** When it was removed from the cluster, for example by `grp node forget`. */
  removedAt?: number;
}

/** Members that failed together, the first one first. */
type Failure = [Absence, ...Absence[]];

/** An outage of a log, and the failure with which it began. */
interface LogOutage extends Outage {
  readonly group: string;
  readonly cause: Failure | undefined;
}

/** Nodes that fail while others are only suspected fail together with them: a busy cluster takes longer to notice. Not after this time. */
const suspectedMs = 30_000;
/** A log can have a new leader before the membership suspects the old one. */
const beforeMs = 5_000;
/** The last response of a node is the start of a failure that others notice within this time. */
const lostMs = 30_000;
/** The servers record a shorter wait too roughly to give a number. It is a normal election. */
const electionMs = 1_000;
/** A node notes this often that it runs. */
const pulseMs = 1_000;
/** A response can be older than an event by less than this. */
const staleMs = 5_000;

/** Finds the failures in the events of all nodes. */
export class IncidentLog {
  readonly #factsMax: number;
  #facts: Fact[] = [];
  /** Members that were declared down or came back, and when this page received the news. */
  readonly #known = new Map<string, { readonly isDown: boolean; readonly reportedAt: number }>();
  /** For each log, the newest fact about its leader. */
  readonly #leaders = new Map<string, RoleFact>();
  /** Nodes that did not respond at the last check. */
  readonly #silent = new Set<string>();
  /** Members whose messages to the group wait, and since when. */
  readonly #waiting = new Map<string, number>();
  /** The logs of the cluster. A history can also have those of roles that no node has any more. */
  #logs: readonly string[] | undefined;
  /** The name of the group of the role gms. Several groups share one lane. */
  #group = 'default';
  /** Whether some node still has the role gms. */
  #hasGroup = true;
  /** The times in which nodes say that they did not run. */
  #downtimes: (Downtime & Pick<Span, 'kind'>)[] = [];
  /** For each node, the last time up to which its own history is known. */
  readonly #heardAt = new Map<string, number>();
  /** The nodes that were unreachable at the last check. An ongoing failure is named as in the list of nodes. */
  #unreachable = new Map<string, Unreachable>();
  /** The nodes of the cluster at the last check, and the time of that check. */
  #listed: { readonly names: ReadonlySet<string>; readonly at: number } | undefined;

  constructor(factsMax = 5_000) {
    this.#factsMax = factsMax;
  }

  /** Takes an event from the history of a node. */
  take(by: string, event: Json, { at, now }: { readonly at: number; readonly now: number }): void {
    this.#heardAt.set(by, Math.max(at, this.#heardAt.get(by) ?? 0));
    if (event['noun'] === 'node' && event['type'] === 'absent') {
      const [from, isPause] = [at - number(event['forMs']), event['cause'] === 'pause'];
      const kind = isPause ? 'frozen' : event['cause'] === 'stop' ? 'stopped' : 'down';
      this.#downtimes = [...this.#downtimes.slice(1 - this.#factsMax), { node: by, kind, from, to: at, isPause }];
      this.#note({ kind: 'down', at: from, by: '', node: by, isStop: event['cause'] === 'stop' }, now);
      this.#note({ kind: 'back', at, by: '', node: by }, now);
    }
    const fact = factOf(by, event, at);
    if (fact !== undefined) this.#note(fact, now);
  }

  /** Takes the state of the cluster, because a node that has ended reports nothing, and without swim nobody reports it. */
  observe({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>, now: number): void {
    const by = rows.find(({ isSelf }) => isSelf)?.name ?? '';
    if (raft.length > 0) this.#logs = raft.map(({ name }) => name);
    const groups = new Set(rows.flatMap(({ group }) => group?.group ?? []));
    if (groups.size > 0) this.#group = [...groups].join(' or ');
    this.#hasGroup = rows.some(({ roles }) => roles.includes('gms'));
    this.#unreachable = unreachableIn(rows);
    this.#noteListed(new Set(rows.map(({ name }) => name)), by, now);

    const missed = [
      ...rows.flatMap((row) => [
        this.#noteReach(row, now),
        this.#missedState(row, by, now),
        this.#missedUnblock(row, now),
      ]),
      ...raft.map((group) => this.#missedLeader(group, now)),
    ];
    for (const fact of missed) if (fact !== undefined) this.#note(fact, now);
  }

  /** Notes the nodes that have disappeared from the cluster since the last check. */
  #noteListed(names: ReadonlySet<string>, by: string, now: number): void {
    const { names: before = [], at = now } = this.#listed ?? {};
    for (const node of before) if (!names.has(node)) this.#note({ kind: 'unlisted', at, by, node }, now);
    this.#listed = { names, at: now };
  }

  /** Whether a node no longer belongs to the cluster. Nobody waits for its return, so its failure is over. */
  #isRemoved(node: string): boolean {
    return this.#listed?.names.has(node) === false;
  }

  /**
   * When an absence has ended, by the node's return or by its removal. If nothing tells the time of the removal, the
   * absence ends when the node was last known to be missing.
   */
  #endOf({ node, downAt, backAt, removedAt }: Absence): number | undefined {
    if (backAt !== undefined) return removedAt ?? backAt;
    return this.#isRemoved(node) ? (removedAt ?? downAt) : undefined;
  }

  /** The times in which nodes were not ready. A removed node will never report that it is ready again. */
  #problemsIn(facts: readonly Fact[]): readonly Incident[] {
    return problemsIn(facts).map((problem) => {
      const [node = ''] = problem.nodes;
      if (problem.backAt !== undefined || !this.#isRemoved(node)) return problem;
      const last = facts.findLast((fact) => 'node' in fact && fact.node === node);
      return { ...problem, title: `${node} was not ready`, backAt: Math.max(problem.startedAt, last?.at ?? 0) };
    });
  }

  /** Returns a fact if the node has just stopped responding. */
  #noteReach({ name, reach, silentSince }: NodeRow, now: number): Fact | undefined {
    if (reach === 'ok') {
      this.#heardAt.set(name, now);
      this.#silent.delete(name);
      return undefined;
    }
    if (silentSince === undefined || this.#silent.has(name)) return undefined;

    this.#silent.add(name);
    // While no page was open, nobody has asked the node.
    return now - silentSince < staleMs ? { kind: 'lost', at: silentSince, by: name, node: name } : undefined;
  }

  #missedState({ name: node, state, changedAt }: NodeRow, by: string, now: number): Fact | undefined {
    const { isDown, reportedAt } = this.#known.get(node) ?? { isDown: false, reportedAt: 0 };
    if (now - reportedAt < staleMs) return undefined;
    if (isDown) return state === 'alive' ? { kind: 'back', at: changedAt ?? now, by, node } : undefined;
    // Without a time, the failure was before the page was opened, and nobody knows when.
    return state === 'down' && changedAt !== undefined ? { kind: 'down', at: changedAt, by, node } : undefined;
  }

  #missedUnblock({ name, group }: NodeRow, now: number): Fact | undefined {
    const waitedMs = now - (this.#waiting.get(name) ?? now);
    return group?.status === 'joined' && waitedMs >= staleMs ? { kind: 'unblocked', at: now, by: name } : undefined;
  }

  #missedLeader({ name: group, term, leader }: RaftGroup, now: number): Fact | undefined {
    const known = this.#leaders.get(group);
    if (leader === undefined || now - (known?.at ?? 0) < staleMs) return undefined;
    const isNews = known === undefined || known.term < term || (known.leader !== leader && known.term === term);
    return isNews ? { kind: 'role', at: now, by: leader, group, term, leader } : undefined;
  }

  #note(fact: Fact, now: number): void {
    if (fact.kind === 'down' || fact.kind === 'back') {
      this.#known.delete(fact.node);
      this.#known.set(fact.node, { isDown: fact.kind === 'down', reportedAt: now });
      // Drops the oldest member first.
      const [oldest] = this.#known.keys();
      if (this.#known.size > this.#factsMax && oldest !== undefined) this.#known.delete(oldest);
    }
    if (fact.kind === 'role' && fact.term >= (this.#leaders.get(fact.group)?.term ?? 0)) {
      this.#leaders.set(fact.group, fact);
    }
    if (fact.kind === 'blocked') this.#waiting.set(fact.by, now);
    if (fact.kind === 'unblocked') this.#waiting.delete(fact.by);
    this.#facts.push(fact);
    if (this.#facts.length > this.#factsMax * 1.1) this.#facts = this.#facts.slice(-this.#factsMax);
  }

  /** What follows from the facts. A refuted suspicion is no failure. */
  #conclude() {
    const facts = this.#facts.toSorted((a, b) => a.at - b.at);
    const failures = failuresIn(facts).flatMap((failure): Failure[] => {
      const [first, ...others] = failure.filter(({ downAt }) => downAt !== undefined);
      return first === undefined ? [] : [[first, ...others]];
    });
    const sides = new Map(failures.map((failure) => [failure, this.#sidesOf(failure)]));
    const roles = groupBy(
      facts.filter((fact) => fact.kind === 'role').filter(({ group }) => this.#logs?.includes(group) !== false),
      ({ group }) => group,
    );
    // What others say about a node counts only as long as the node has not reported its own history.
    const unheard = failures.flat().filter(
      ({ node, downAt = 0, backAt }) =>
        // Without swim, a node counts as down from its last response on.
        (this.#heardAt.get(node) ?? 0) < downAt || (backAt === undefined && this.#silent.has(node)),
    );
    const downtimes = [
      ...this.#downtimes,
      ...unheard.map(({ node, startedAt: from, backAt: to }) => ({ node, from, to, isPause: false })),
    ];
    const outages = [...roles].flatMap(([group, reports]) =>
      outagesOf(reports, downtimes).map((outage) => ({ ...outage, group, cause: causeOf(outage, failures) })),
    );
    const ofGroup = facts.filter((fact) => fact.kind !== 'role' && fact.kind !== 'ready');
    const all = waitsIn(ofGroup);
    const stops = timesWithoutMembers(ofGroup, downtimes)
      .filter(({ to }) => to !== undefined || this.#hasGroup)
      // The group has stopped before, and that failure tells the whole time.
      .filter(
        ({ from, to = Infinity }) => !all.some((wait) => wait.from < from - beforeMs && (wait.to ?? Infinity) >= to),
      )
      .map((stop) => ({ ...stop, cause: causeOf(stop, failures) }));
    const waits = new Map(
      failures.map((failure, index) => {
        const [from, until] = [failure[0].startedAt, failures[index + 1]?.[0].startedAt ?? Infinity];
        const begun = all.filter((wait) => wait.from >= from - beforeMs && wait.from < until - beforeMs);
        const failed = failure
          .filter(({ node }) => sides.get(failure)?.failed.includes(node))
          .map((absence) => ({ ...absence, startedAt: this.#lastSignOf(absence) }));
        return [failure, waitsAfter(failed, begun)];
      }),
    );
    return { facts, failures, sides, roles, outages, waits, stops };
  }

  /** The events alone do not tell which of two equal sides is cut off. */
  #sidesOf(failure: Failure): Sides {
    const { failed, others } = sidesOf(failure);
    const isOngoing = failure.every(({ backAt }) => backAt === undefined);
    const isReversed = isOngoing && others.length > 0 && this.#stateOf(others) === 'cut';
    return isReversed ? { failed: others, others: failed } : { failed, others };
  }

  /** How these nodes are unreachable now. Returns undefined if one of them is not. */
  #stateOf(nodes: readonly string[]): Unreachable | undefined {
    const states = new Set(nodes.map((node) => this.#unreachable.get(node)));
    if (states.has(undefined)) {
      return undefined;
    }
    return states.size === 1 ? [...states][0] : 'away';
  }

  /** When a node is last known to have run. It counts a pause only from the first pulse that it has missed. */
  #lastSignOf({ node, startedAt }: Absence): number {
    const pause = this.#downtimes.find(
      (one) => one.node === node && one.isPause && Math.abs(one.from - startedAt) <= pulseMs,
    );
    return pause === undefined ? startedAt : pause.from - pulseMs;
  }

  /** When each log could not commit, when the group took no messages, and when nodes did not work. */
  lanes(): readonly Lane[] {
    const { facts, sides, roles, outages, waits, stops } = this.#conclude();
    const services = [...roles].flatMap(([group, reports]): Lane | [] => {
      const knownSince = reports.find(({ leader }) => leader !== undefined)?.at;
      const spans = outages.filter((outage) => outage.group === group).map(spanOf);
      return knownSince === undefined ? [] : { of: 'service', name: logName(group), knownSince, spans };
    });
    const viewedAt = facts.find(({ kind }) => kind === 'view' || kind === 'blocked')?.at;
    if (viewedAt !== undefined) {
      const spans = timesOf([...[...waits.values()].flat(), ...stops]).map(spanOf);
      services.push({ of: 'service', name: `the group ${this.#group}`, knownSince: viewedAt, spans });
    }
    const own = this.#downtimes.map(({ node: name, kind, from, to }) => ({ name, kind, from, to }));
    const reported = [...sides].flatMap(([failure, { failed, others }]) =>
      failure
        .filter(({ node }) => failed.includes(node))
        .map((absence) => {
          const { node: name, isStop, startedAt: from } = absence;
          const to = this.#endOf(absence);
          const present = to === undefined ? this.#stateOf([name]) : undefined;
          const kind: Span['kind'] = isStop ? 'stopped' : (present ?? (others.length > 0 ? 'cut' : 'away'));
          return { name, kind, from, to };
        })
        // A node knows best when it did not run.
        .filter((span) => !own.some((one) => one.name === span.name && overlap(one, span))),
    );
    const unready = this.#problemsIn(facts).map(
      ({ nodes: [name = ''], startedAt: from, backAt: to }) => ({ name, kind: 'unready', from, to }) as const,
    );
    const nodes = lanesOf('node', [...own, ...reported, ...unready]);
    return [services, nodes].flatMap((lanes) => lanes.toSorted((a, b) => byName(a.name, b.name)));
  }

  /** The incidents, newest first. */
  incidents(): readonly Incident[] {
    const { facts, failures, sides, roles, outages, waits, stops } = this.#conclude();
    const incidents = failures.flatMap((members): Incident | [] => {
      const [{ startedAt }] = members;
      const isStop = members.every((member) => member.isStop);
      const waited = waits.get(members) ?? [];
      const stopped = stops.filter(({ cause }) => cause === members);
      const caused = [...outages.filter(({ cause }) => cause === members), ...waited, ...stopped];
      if (isStop && !caused.some(isLong)) return [];
      const { failed, others } = sides.get(members) ?? { failed: [], others: [] };
      const backAt = Math.max(...members.map((member) => this.#endOf(member) ?? Infinity));
      const logs = [...roles].flatMap(([group, [first]]) => ((first?.at ?? 0) < downAtOf(members) ? group : []));
      const isOver = backAt < Infinity;
      const removed = members
        .filter((member) => member.backAt === undefined && member.removedAt !== undefined)
        .flatMap(({ node }) => (failed.includes(node) && this.#isRemoved(node) ? node : []))
        .toSorted(byName);
      // While others are still away, the title names only them.
      const named =
        isOver || removed.length === failed.length ? failed : failed.filter((node) => !removed.includes(node));
      const present = isOver ? undefined : this.#stateOf(named);
      const kind = isStop ? 'stopped' : (present ?? (others.length > 0 ? 'cut' : 'down'));
      return {
        title: titleOf(named.toSorted(byName), others.toSorted(byName), { isOver, kind }),
        nodes: named.toSorted(byName),
        startedAt,
        downAt: downAtOf(members),
        backAt: backAt === Infinity ? undefined : backAt,
        effects: [
          ...groupSentence(waited, stopped),
          ...logSentences(logs, outages, members),
          ...removalSentence(removed),
        ],
      };
    });
    const alone = outages.filter((outage) => outage.cause === undefined && isLong(outage)).map(outageIncident);
    return [...incidents, ...alone, ...this.#problemsIn(facts)].toSorted((a, b) => b.startedAt - a.startedAt);
  }
}

type Unreachable = 'down' | 'cut' | 'away';

function unreachableIn(rows: readonly NodeRow[]): Map<string, Unreachable> {
  const found = new Map<string, Unreachable>();
  for (const row of rows) {
    const state = shownState(row);
    if (state === 'cut') {
      found.set(row.name, 'cut');
    } else if (state === 'down') {
      found.set(row.name, hasEnded(row) ? 'down' : 'away');
    }
  }
  return found;
}

function overlap(one: Span, other: Span): boolean {
  return one.from < (other.to ?? Infinity) && other.from < (one.to ?? Infinity);
}

function downAtOf(failure: Failure): number {
  return Math.max(...failure.map(({ downAt }) => downAt ?? 0));
}

function isLong({ from, to = Infinity }: Pick<Span, 'from' | 'to'>): boolean {
  return to - from >= electionMs;
}

function spanOf({ from, to }: Pick<Span, 'from' | 'to'>): Span {
  return { kind: isLong({ from, to }) ? 'outage' : 'election', from, to };
}

/** The failure that began nearest to an outage, if they began at about the same time. */
function causeOf({ from }: Outage, failures: readonly Failure[]): Failure | undefined {
  const distance = (failure: Failure): number =>
    Math.min(...failure.map(({ startedAt }) => Math.abs(startedAt - from)));
  const near = failures.filter((one) => from > one[0].startedAt - beforeMs && from < downAtOf(one) + beforeMs);
  return near.toSorted((a, b) => distance(a) - distance(b))[0];
}

/** An outage that began while no node failed. */
function outageIncident({ group, from, to }: LogOutage): Incident {
  const title = `No writes to ${logName(group)}`;
  return { title, nodes: [], startedAt: from, downAt: from, backAt: to, effects: ['No server knew a leader.'] };
}

const byName = new Intl.Collator('en', { numeric: true }).compare;

function factOf(by: string, event: Json, at: number): Fact | undefined {
  const type = text(event['type']);
  switch (text(event['noun'])) {
    case 'swim': {
      const node = text(record(event['member'])['name']);
      if (node === '') return undefined;
      if (type === 'suspect' || type === 'down') return { kind: type, at, by, node };
      if (type === 'leave') return { kind: 'down', at, by: '', node, isStop: true };
      return type === 'alive' || type === 'join' ? { kind: 'back', at, by, node } : undefined;
    }
    case 'gms': {
      const leader = text(record(event['view'])['leader']).replace(/#\d+$/, '');
      if (type === 'view') return { kind: type, at, by, leader };
      // A sender that is too fast waits, too, and that is no failure.
      if (type === 'blocked' && event['reason'] !== 'flow') {
        return { kind: type, at, by, isMinority: event['reason'] === 'minority' };
      }
      return type === 'unblocked' ? { kind: type, at, by } : undefined;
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

function lastingReasons(event: Json): readonly string[] {
  const lasting = records(event['reasons']).filter(({ code }) => !healthTraits(text(code)).isTransient);
  return lasting.map(({ role, reason }) => `${text(role)}: ${text(reason)}`);
}

/** Times in which a node ran, but could not work, for instance because its disk was full. */
function problemsIn(facts: readonly Fact[]): readonly Incident[] {
  const found: Incident[] = [];
  const open = new Map<string, Incident>();
  for (const fact of facts) {
    if (fact.kind !== 'ready') continue;
    const { by, at, reasons } = fact;
    const last = open.get(by);
    if (last !== undefined && reasons.length > 0) continue;
    open.delete(by);
    if (last !== undefined && at - last.startedAt >= togetherMs) {
      found.push({ ...last, title: `${by} was not ready`, backAt: at });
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
  return [...found, ...open.values()];
}

function failuresIn(facts: readonly Fact[]): readonly Failure[] {
  const failures: Failure[] = [];
  const lostAt = new Map<string, number>();
  const latest = new Map<string, Absence>();
  for (const fact of facts) {
    if (fact.kind === 'lost') lostAt.set(fact.node, fact.at);
    if (fact.kind !== 'suspect' && fact.kind !== 'down' && fact.kind !== 'back' && fact.kind !== 'unlisted') continue;
    const { kind, at, by, node } = fact;
    const member = latest.get(node);
    if (member !== undefined && member.backAt === undefined) {
      updateAbsence(member, fact);
      continue;
    }
    if (kind === 'back' || kind === 'unlisted') continue;
    const downAt = kind === 'down' ? at : undefined;
    const lost = lostAt.get(node) ?? at;
    const startedAt = at - lost < lostMs ? lost : at;
    const declaredBy = new Set(kind === 'down' ? [by] : []);
    const absence: Absence = { node, startedAt, declaredBy, isStop: fact.isStop === true, downAt, backAt: undefined };
    latest.set(node, absence);
    const last = failures.at(-1);
    if (last !== undefined && isUnderWay(last, startedAt) && !last.some((absent) => absent.node === node)) {
      last.push(absence);
    } else failures.push([absence]);
  }
  return failures;
}

/** Applies a fact about a member that is away. */
function updateAbsence(absence: Absence, { kind, at, by, isStop }: MemberFact): void {
  if (kind === 'back') absence.backAt = at;
  if (kind === 'unlisted') absence.removedAt = at;
  if (kind !== 'down') return;

  // When a member that was declared down is forgotten, the membership reports that it has left.
  const wasDeclaredDown = !absence.isStop && [...absence.declaredBy].some((name) => name !== '');
  if (isStop === true && wasDeclaredDown) absence.removedAt = at;
  absence.downAt ??= at;
  absence.declaredBy.add(by);
}

/** Whether a member that fails at this time belongs to the failure, however late the others notice it. */
function isUnderWay(failure: Failure, startedAt: number): boolean {
  const sinceMs = startedAt - failure[0].startedAt;
  if (Math.abs(sinceMs) < togetherMs) return true;
  return sinceMs < suspectedMs && failure.some(({ downAt, backAt }) => downAt === undefined && backAt === undefined);
}

interface Sides {
  readonly failed: readonly string[];
  /** Empty if the nodes have failed themselves. */
  readonly others: readonly string[];
}

/** If two nodes declare each other down, both run, and the network between them is cut. */
function sidesOf(failure: Failure): Sides {
  const absent = new Map(failure.map((absence) => [absence.node, absence]));
  const nodes = [...absent.keys()];
  const misses = (one: string, other: string): boolean => absent.get(other)?.declaredBy.has(one) === true;
  const witness = nodes.find((one) => nodes.some((other) => misses(one, other) && misses(other, one)));
  if (witness === undefined) return { failed: nodes, others: [] };
  // Nodes that miss each other are on different sides. The map grows while it is read.
  const isFar = new Map([[witness, false]]);
  for (const [one, side] of isFar) {
    for (const other of nodes) {
      if (!isFar.has(other) && (misses(one, other) || misses(other, one))) isFar.set(other, !side);
    }
  }
  const far = nodes.filter((node) => isFar.get(node) === true);
  const near = nodes.filter((node) => isFar.get(node) === false);
  return near.length < far.length ? { failed: near, others: far } : { failed: far, others: near };
}

/** The time without any member, or else the longest time for which a surviving member took no messages. */
function groupSentence(waits: readonly Wait[], [stop]: readonly Outage[]): readonly string[] {
  if (stop !== undefined) {
    return [
      `The multicast group had no member${stop.to === undefined ? ' from then on' : ` for ${spanText(stop.to - stop.from)}`}.`,
    ];
  }
  const waiting = waits.flatMap(({ by, to }) => (to === undefined ? by : []));
  if (waiting.length > 0) return [`Multicast messages still wait at ${listText(waiting.toSorted(byName))}.`];
  const longest = waits.reduce((most, { from, to = from }) => Math.max(most, to - from), 0);
  return longest < 50 ? [] : [`Multicast messages waited for ${spanText(longest)}.`];
}

function removalSentence(nodes: readonly string[]): readonly string[] {
  return nodes.length === 0 ? [] : [`${namesText(nodes)} ${is(nodes)} no longer in the cluster.`];
}

/** What a failure meant for writes, in a sentence for all logs with the same fate. */
function logSentences(groups: readonly string[], outages: readonly LogOutage[], failure: Failure): readonly string[] {
  const [{ startedAt }] = failure;
  const fates = { open: [] as string[], waited: [] as string[], before: [] as string[], wentOn: [] as string[] };
  let longest = 0;
  for (const group of groups) {
    const own = outages.filter((one) => one.cause === failure && one.group === group);
    const waitedMs = own.reduce((sum, { from, to = from }) => sum + to - from, 0);
    const hadStopped = outages.some(
      (one) => one.group === group && one.from < startedAt && (one.to ?? Infinity) > startedAt,
    );
    const isOpen = own.some(({ to }) => to === undefined);
    const fate = isOpen ? 'open' : own.length > 0 ? 'waited' : hadStopped ? 'before' : 'wentOn';
    if (fate === 'waited') longest = Math.max(longest, waitedMs);
    fates[fate].push(logName(group));
  }
  const { open, waited, before, wentOn } = fates;
  const wait =
    longest < electionMs ? 'less than a second' : `${waited.length === 1 ? '' : 'up to '}${spanText(longest)}`;
  return [
    ...(open.length === 0 ? [] : [`No writes to ${listText(open)}: no leader.`]),
    ...(waited.length === 0 ? [] : [`Writes to ${listText(waited)} waited for ${wait}.`]),
    ...(before.length === 0 ? [] : [`Writes to ${listText(before)} had stopped before.`]),
    ...(wentOn.length === 0 ? [] : [`Writes to ${listText(wentOn)} continued.`]),
  ];
}

/** `0.4 s`, `12 s`, `4 min` */
function spanText(ms: number): string {
  if (ms < 10_000) return `${(Math.max(0, ms) / 1_000).toFixed(1)} s`;
  return ms < 120_000 ? `${Math.round(ms / 1_000)} s` : `${Math.round(ms / 60_000)} min`;
}

const failureWords = { stopped: 'stopped', down: 'down', cut: 'cut off', away: 'down or cut off' } as const;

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

function namesText(names: readonly string[]): string {
  if (names.length <= namesMax) return listText(names);
  return `${names.slice(0, namesMax - 1).join(', ')} and ${plural(names.length - namesMax + 1, 'other')}`;
}

/** An event in words. */
export interface EventLine {
  readonly at: number;
  readonly words: string;
  readonly tone: 'plain' | 'good' | 'warn' | 'bad';
}

/** What an event of a member means, after its name. */
const memberWords: Readonly<Record<string, readonly [words: string, tone: EventLine['tone']]>> = {
  join: ['has joined', 'good'],
  alive: ['responds again', 'good'],
  suspect: ['is slow to respond', 'warn'],
  down: ['is down', 'bad'],
  leave: ['has left', 'plain'],
  conflict: ['is the name of two nodes', 'bad'],
};

/** The events of one node in words, the newest first. Changes that pass by themselves are left out. */
export function eventLines(events: readonly Json[]): readonly EventLine[] {
  const shown: Shown = { leaders: new Map(), isReady: false };
  const lines: EventLine[] = [];
  for (const event of events) {
    const line = lineOf(shown, event);
    if (line !== undefined) lines.push({ at: number(event['at']), ...line });
  }
  return lines.toReversed();
}

/** What earlier lines have said, so that later ones do not repeat it. */
interface Shown {
  readonly leaders: Map<string, string>;
  isReady: boolean;
}

type Line = Omit<EventLine, 'at'> | undefined;

function lineOf(shown: Shown, event: Json): Line {
  const type = text(event['type']);
  switch (event['noun']) {
    case 'swim': {
      if (!Object.hasOwn(memberWords, type)) return undefined;
      const [words, tone] = memberWords[type] as (typeof memberWords)[string];
      return { words: `${text(record(event['member'])['name'], text(event['name']))} ${words}`, tone };
    }
    case 'gms':
      return type === 'excluded' ? { words: 'The multicast group has excluded this node', tone: 'bad' } : undefined;
    case 'raft':
      return type === 'role' ? leaderLine(shown, event) : undefined;
    case 'node':
      return type === 'absent' ? absenceLine(event) : readinessLine(shown, event);
    default:
      return undefined;
  }
}

function leaderLine({ leaders }: Shown, event: Json): Line {
  const group = text(event['group'], 'raft');
  const leader = leaderIn(event);
  if (leader === '' || leaders.get(group) === leader) return undefined;
  leaders.set(group, leader);
  return { words: `${leader} leads ${logName(group)}`, tone: 'plain' };
}

function absenceLine({ cause, forMs }: Json): Line {
  const what = cause === 'pause' ? 'was frozen' : 'did not run';
  return { words: `This node ${what} for ${spanText(number(forMs))}`, tone: cause === 'stop' ? 'plain' : 'bad' };
}

function readinessLine(shown: Shown, event: Json): Line {
  if (event['type'] === 'stopping') {
    shown.isReady = false;
    return { words: 'This node stops', tone: 'plain' };
  }
  const reasons = lastingReasons(event);
  if (reasons.length > 0) {
    shown.isReady = false;
    return { words: `This node is not ready: ${reasons.join('; ')}`, tone: 'bad' };
  }
  if (event['type'] !== 'ready' || shown.isReady) return undefined;
  shown.isReady = true;
  return { words: 'This node is ready', tone: 'good' };
}

/** The node that an event names as leader; empty: none. Releases up to 0.2.0 send only the id of its server. */
function leaderIn(event: Json): string {
  return text(event['leaderNode'], firstNodeOf(text(event['leader'])));
}
