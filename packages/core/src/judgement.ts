// The health check of a Raft group: from the facts of its servers to what operators are told. Commands, the console
// and the metrics show its result, and the simulator checks it. For other packages of grp: these names can change.
import { listText } from './errors.ts';
import { currentNodeOf, type NodeName, type ServerId, type ServerOnNode } from './server-id.ts';

export { builtInGroups, currentNodeOf, filesGroup, firstNodeOf, groupOfRole, roleOfGroup } from './server-id.ts';
export type { FirstNodeName, NodeName, ServerId, ServerOnNode } from './server-id.ts';

/** The servers of a group, by their ids. `outgoing` has the former voters while the voters change. */
export interface GroupServers {
  readonly voters: readonly ServerId[];
  readonly outgoing: readonly ServerId[];
  readonly learners: readonly ServerId[];
}

/** What one node has said about its part in a group. An older release leaves out the facts that it does not know. */
export interface ServerReport {
  readonly node: NodeName;
  /** Null: it runs no server of the group. */
  readonly id: ServerId | null;
  /** The time since it has said this; `Infinity`: it has been silent since. */
  readonly ageMs: number;
  /**
   * `member`: it has the log. `starting`: it reads or recovers its log. `empty`: it has nothing that the group counts on.
   * `absent`: the node runs without the role. `apart`: it serves nothing, because its directory has another group or is a
   * copy. `foreign`: it has another group, and may serve that.
   */
  readonly state: 'member' | 'starting' | 'empty' | 'absent' | 'apart' | 'foreign';
  /** The id of the leader that it follows or is. */
  readonly leader?: ServerId | undefined;
  readonly term?: number | undefined;
  /** The servers according to its log. */
  readonly servers?: GroupServers | undefined;
  /** The index of their entry, or a later one of its log. So it can differ between servers that agree. */
  readonly serversIndex?: number | undefined;
  /** Up to this index, its log equals that of every leader. */
  readonly commitIndex?: number | undefined;
  readonly isCaughtUp?: boolean | undefined;
  /** It stops or retires. */
  readonly isLeaving?: boolean | undefined;
  /** Its disk takes no more entries. */
  readonly isFull?: boolean | undefined;
  /** Its state differs from that of the majority, so it serves no reads and does not lead. */
  readonly isAside?: boolean | undefined;
  /** It is a learner that gets no vote by itself. */
  readonly isBarred?: boolean | undefined;
  /** It does not let the group shrink below this number of voters. */
  readonly votersMin?: number | undefined;
}

/** All that is known about one group. */
export interface GroupReports {
  readonly name: string;
  readonly reports: readonly ServerReport[];
  /** The log only describes files, so these facts do not say whether a node has a needed replica. */
  readonly hasContentElsewhere?: boolean;
  /** The nodes that do not run, and had the role according to the membership. */
  readonly awayNodes?: readonly NodeName[];
  /** Servers that last ran on another node than their first one, and may have no report. */
  readonly moved?: readonly ServerOnNode[];
}

/** What an operator can do. No action deletes data. */
export interface NodeAdvice {
  /**
   * `ask`: put the question to that node. `add-role`: start it with the role again. `move-data`: take what is set aside
   * to another disk. `refill`: let its server fetch the state of the others.
   */
  readonly action:
    | 'start'
    | 'add-node'
    | 'add-role'
    | 'free-space'
    | 'end-retirement'
    | 'set-aside'
    | 'move-data'
    | 'refill'
    | 'ask'
    | 'wait';
  /** The node on which to do it; null: none in particular. */
  readonly node: string | null;
}

/** Why a node must not go yet. */
export interface StopObstacle {
  /** The Raft group or the role that needs the node. */
  readonly of: string;
  /** `stop`: it must keep running. `discard-disk`: it may stop, but its disk is still needed. */
  readonly against: 'stop' | 'discard-disk';
  readonly reason: string;
  /** After about this time, the obstacle ends by itself; null: it needs an operator, or the time is not known. */
  readonly waitMs: number | null;
  /** The facts are not enough for a yes or a no. */
  readonly isUnknown?: boolean;
  readonly advice?: readonly NodeAdvice[];
}

/** Only `yes` allows something. */
export type StopVerdict = 'yes' | 'no' | 'unknown';

/** For each reason why the group cannot rely on a server: the words, and what helps. */
const causes = {
  silent: ['does not run', 'start'],
  replaced: ['has a new disk', 'wait'],
  absent: ['runs without this role', 'add-role'],
  apart: ['has another group in its data directory', 'set-aside'],
  foreign: ['has another group in its data directory', 'ask'],
  starting: ['is starting', 'wait'],
  full: ['has a full or failing disk', 'free-space'],
  differs: ['differs from the other replicas', 'refill'],
  leaving: ['is stopping or retiring', 'end-retirement'],
  behind: ['has not caught up yet', 'wait'],
} as const;

/** A server on which the group cannot rely. */
export interface Weakness {
  readonly id: ServerId;
  readonly node: NodeName;
  readonly cause: keyof typeof causes;
}

/** The findings about one group. */
export interface GroupJudgement {
  readonly name: string;
  /** According to the best-informed server. Without a leader, they may be outdated. */
  readonly servers: GroupServers;
  readonly weaknesses: readonly Weakness[];
  /** The voters that cannot store an entry now. */
  readonly missing: readonly Weakness[];
  /** How many more voters may fail; negative: the majority is lost. */
  readonly tolerance: number;
  /** Why the facts allow no verdict; undefined: the group has a leader, and its servers are known. */
  readonly doubt: Required<Pick<StopObstacle, 'reason' | 'advice'>> | undefined;
  /** Why a node must keep running, or must keep its disk; undefined: this group does not need it. */
  readonly obstacleTo: (node: string) => StopObstacle | undefined;
  /** What a voter that retires waits for, if the leader cannot take its vote without help. */
  readonly successorNeeded: (node: string) => GroupJudgement['doubt'];
}

/** A node that has said nothing for longer counts as down. Followers ask each other every 5 s. */
export const reportAgeMaxMs = 7_000;
/** A learner takes the vote of a voter that has been missing for this time. */
export const replaceMs = 3_000;
const noServers: GroupServers = { voters: [], outgoing: [], learners: [] };

const majorityOf = (count: number): number => Math.floor(count / 2) + 1;
const textOf = ({ node, cause }: Weakness): string => `${node} ${causes[cause][0]}`;
const adviceOn = ({ node, cause }: Weakness): NodeAdvice => ({ action: causes[cause][1], node });
/** A server that leaves, differs or is behind still acknowledges entries. */
const isMissing = ({ cause }: Weakness): boolean => cause !== 'leaving' && cause !== 'differs' && cause !== 'behind';

/** The parts of a health check from which its verdicts follow. */
interface Situation extends Pick<GroupJudgement, 'name' | 'servers' | 'weaknesses' | 'tolerance' | 'doubt'> {
  readonly reports: readonly ServerReport[];
  /** Without those of silent nodes. */
  readonly fresh: readonly ServerReport[];
  readonly nodeOf: (id: ServerId) => NodeName;
}

/** Checks a Raft group. It says yes only for a reason: what it does not know counts against a stop. */
export function judgeGroup({ name, reports, moved = [] }: GroupReports): GroupJudgement {
  const fresh = reports.filter(({ ageMs }) => ageMs <= reportAgeMaxMs);
  const known = [...fresh, ...reports, ...moved];
  const nodeOf = (id: ServerId): NodeName => currentNodeOf(id, known);
  const informed = bestInformed(fresh);
  const servers = informed?.servers ?? noServers;
  const { voters, outgoing, learners } = servers;
  const weaknesses = [...new Set([...voters, ...outgoing, ...learners])].flatMap((id) => {
    const cause = causeOf(fresh, id, nodeOf(id));
    return cause === undefined ? [] : [{ id, node: nodeOf(id), cause }];
  });
  const missing = weaknesses.filter((one) => isMissing(one) && [...voters, ...outgoing].includes(one.id));
  const spareOf = (ids: readonly string[]): number =>
    ids.filter((id) => !missing.some((one) => one.id === id)).length - majorityOf(ids.length);
  const tolerance = Math.min(spareOf(voters), outgoing.length === 0 ? Infinity : spareOf(outgoing));
  const doubt = doubtOf(fresh, informed, { missing, tolerance });
  const situation = { name, reports, fresh, nodeOf, servers, weaknesses, tolerance, doubt };
  return {
    name,
    servers,
    weaknesses,
    missing,
    tolerance,
    doubt,
    obstacleTo: (node) => obstacleTo(situation, node),
    successorNeeded: (node) => successorNeeded(situation, node),
  };
}

/** The verdict on one question, from the obstacles of all groups and roles. */
export function stopVerdict(obstacles: readonly StopObstacle[], action: StopObstacle['against']): StopVerdict {
  const found = obstacles.filter(({ against }) => action === 'discard-disk' || against === 'stop');
  if (found.length === 0) return 'yes';
  return found.every(({ isUnknown }) => isUnknown === true) ? 'unknown' : 'no';
}

/**
 * The server that knows the group best: the leader of the newest term, or else one that follows it, or else the one with
 * the newest configuration. The term alone says nothing about that, because a server also learns it from elections.
 */
export function bestInformed(fresh: readonly ServerReport[]): ServerReport | undefined {
  const members = fresh.filter(({ state, servers }) => state === 'member' && (servers?.voters.length ?? 0) > 0);
  const newestTerm = Math.max(...members.map(({ term = 0 }) => term));
  const rank = ({ id, leader }: ServerReport): number => (leader === undefined ? 0 : leader === id ? 2 : 1);
  return members
    .map((report) => ((report.term ?? 0) === newestTerm ? report : { ...report, leader: undefined }))
    .toSorted(
      (a, b) => rank(b) - rank(a) || (b.serversIndex ?? 0) - (a.serversIndex ?? 0) || (b.term ?? 0) - (a.term ?? 0),
    )[0];
}

function causeOf(fresh: readonly ServerReport[], id: ServerId, home: NodeName): Weakness['cause'] | undefined {
  const own = fresh.find((report) => report.id === id);
  const { state } = own ?? fresh.find(({ node }) => node === home) ?? { state: 'silent' as const };
  if (state !== 'member' && state !== 'empty') return state;
  if (own === undefined) return 'replaced';
  if (own.isFull === true) return 'full';
  if (own.isAside === true) return 'differs';
  if (own.isLeaving === true) return 'leaving';
  return own.isCaughtUp === true ? undefined : 'behind';
}

function doubtOf(
  fresh: readonly ServerReport[],
  informed: ServerReport | undefined,
  { missing, tolerance }: Pick<GroupJudgement, 'missing' | 'tolerance'>,
): GroupJudgement['doubt'] {
  const leading = fresh.find(({ id, leader, state }) => state === 'member' && id !== null && leader === id);
  const ask = (why: string, node: string) => ({
    reason: `${why}; ask ${node}`,
    advice: [{ action: 'ask', node } as const],
  });
  const wait = [{ action: 'wait', node: null } as const];
  if (informed === undefined) {
    return leading === undefined
      ? { reason: 'no server that knows its voters responds', advice: wait }
      : ask('its voters are not known here', leading.node);
  }
  const leader = fresh.find(({ id }) => id === informed.leader);
  const isDenied = leader !== undefined && (leader.state !== 'member' || leader.leader !== leader.id);
  if (informed.leader === undefined || isDenied || tolerance < 0) {
    const what = informed.leader === undefined || isDenied ? 'it has no leader' : 'it has no majority';
    if (missing.length === 0) return { reason: what, advice: wait };
    return { reason: `${what}: ${listText(missing.map(textOf))}`, advice: missing.map(adviceOn) };
  }
  const knownIndex = Math.max(informed.serversIndex ?? Infinity, informed.commitIndex ?? 0);
  if (leader !== undefined && (leader.serversIndex ?? 0) > knownIndex) {
    return ask(`${informed.node} does not know its newest voters`, leader.node);
  }
  return undefined;
}

function obstacleTo(situation: Situation, node: string): StopObstacle | undefined {
  const { name: of, reports, fresh, servers, doubt } = situation;
  const said = fresh.find((report) => report.node === node);
  const unknown = { of, waitMs: null, isUnknown: true, advice: [{ action: 'ask', node }] } as const;
  if (said?.state === 'foreign') {
    return { ...unknown, against: 'stop', reason: `${node} has another group with this name; ask ${node}` };
  }
  // Even if the node is silent now, its disk still has that data.
  const last = said ?? reports.find((report) => report.node === node);
  if (last?.state === 'apart' || last?.state === 'foreign') {
    const reason = `${node} has data that the others may lack; keep it with "grp node set-aside"`;
    return { of, against: 'discard-disk', reason, waitMs: null, advice: [{ action: 'set-aside', node }] };
  }
  if (doubt !== undefined) {
    const isUnused = fresh.every(({ state }) => state === 'empty' || state === 'absent');
    if (said?.state === 'empty' || (said?.state === 'absent' && isUnused)) return undefined;
    return { ...unknown, against: said?.state === 'absent' ? 'discard-disk' : 'stop', ...doubt };
  }
  // An old server may be left from a disk that the node has lost.
  const own = [...servers.voters, ...servers.outgoing, ...servers.learners].filter(
    (id) => id === said?.id || situation.nodeOf(id) === node,
  );
  const meant = own.find((id) => id === said?.id);
  if (meant === undefined && said?.state === 'starting') {
    return { ...unknown, against: 'discard-disk', reason: `${node} has not said what its disk has; ask ${node}` };
  }
  return (meant === undefined ? own : [meant]).flatMap((id) => obstacleToServer(situation, id) ?? [])[0];
}

function obstacleToServer(situation: Situation, id: string): StopObstacle | undefined {
  const { name: of, servers, weaknesses, fresh } = situation;
  const { voters, outgoing } = servers;
  if (!voters.includes(id) && !outgoing.includes(id)) return undefined;
  const weaknessOf = (one: string): Weakness | undefined => weaknesses.find((weakness) => weakness.id === one);
  // A server that does not run is stopped already, but the group may need it back.
  const against = fresh.some((report) => report.id === id) ? 'stop' : 'discard-disk';
  if (outgoing.length > 0) {
    return { of, against, reason: 'the voters are changing', waitMs: 1_000, advice: [{ action: 'wait', node: null }] };
  }
  const neededCount = majorityOf(voters.length);
  const fitCount = voters.filter((one) => one !== id && weaknessOf(one) === undefined).length;
  if (fitCount >= neededCount) return undefined;
  const spares = sparesOf(situation);
  const hasSpare = spares.some((one) => weaknessOf(one) === undefined);
  // It hands its vote over when it stops. The group has a majority, so it is needed for this change, and works.
  if (hasSpare && fitCount === voters.length - 1) return undefined;
  const weak = weaknesses.filter((one) => one.id !== id && (voters.includes(one.id) || spares.includes(one.id)));
  const count = `writes need ${neededCount} of ${voters.length} voters, and ${fitCount} would be left`;
  return {
    of,
    against,
    reason: `${count}: ${weak.length === 0 ? 'start another node first' : weak.map(textOf).join(', ')}`,
    waitMs: hasSpare ? replaceMs : null,
    advice: weak.length === 0 ? [{ action: 'add-node', node: null }] : weak.map(adviceOn),
  };
}

/** Whether a running learner gets a vote when it has caught up. The leader moves the votes by this rule. */
export function mayGetVote(learner: Pick<ServerReport, 'isBarred' | 'isLeaving' | 'isFull' | 'isAside'>): boolean {
  return ![learner.isBarred, learner.isLeaving, learner.isFull, learner.isAside].includes(true);
}

/** The learners that can take a vote, now or when they have caught up. */
function sparesOf({ servers, fresh }: Situation): readonly string[] {
  const isSpare = (report: ServerReport | undefined): boolean =>
    (report?.state === 'member' || report?.state === 'empty') && mayGetVote(report);
  return servers.learners.filter((id) => isSpare(fresh.find((report) => report.id === id)));
}

function successorNeeded(situation: Situation, node: string): ReturnType<GroupJudgement['successorNeeded']> {
  const { servers, weaknesses, fresh, doubt } = situation;
  if (doubt !== undefined) return doubt;
  const { voters, learners } = servers;
  const members = fresh.filter(({ id }) => id !== null && [...voters, ...learners].includes(id));
  const [strictest] = members.toSorted((a, b) => (b.votersMin ?? 0) - (a.votersMin ?? 0));
  const keptCount = Math.min(voters.length, Math.max(strictest?.votersMin ?? 0, 1));
  const others = voters.filter((id) => !members.some((one) => one.id === id && one.node === node));
  const weak = weaknesses.filter(({ id, cause }) => others.includes(id) && cause !== 'behind');
  if (others.length - weak.length + sparesOf(situation).length >= keptCount) return undefined;
  const why = [
    ...weak.map(textOf),
    ...(keptCount > 3 ? [`${strictest?.node} keeps ${keptCount} voters because of --expect or its cluster file`] : []),
  ];
  return {
    reason: `no other node can take its vote${why.length === 0 ? '' : ` (${why.join(', ')})`}; start one`,
    advice: [...weak.map(adviceOn), { action: 'add-node', node: null }],
  };
}
