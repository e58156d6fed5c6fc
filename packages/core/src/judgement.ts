// The health check of a Raft group. It answers an operator's questions: How many more servers may fail? May this node
// be stopped? May its disk be discarded? What is a retiring node waiting for? The CLI, the console and the metrics all
// show the result of `judgeGroup`. It is a pure function, so the simulator can test its answers too.
//
// A "node" is a running grp process with its data directory. A "server" is a member of one Raft group: an id and a log,
// which a node runs. If a node's disk is emptied, its next server has a new id, and the old id may stay in the group's
// configuration for a while. A node "retires" to leave for good, and must first give up its vote, which may need a
// successor. A node takes part in a group only if it was started with the group's "role", such as `kv`.
//
// The input is one `ServerReport` for each node that has been heard from. `judgeGroup` then:
// 1. Keeps the "fresh" reports, which are at most `reportAgeMaxMs` old. Any other node is treated as down.
// 2. Takes the group's configuration (its voters and learners) from the best-informed server.
// 3. Finds each server's "weakness", if any: a reason why the group cannot rely on it.
// 4. Checks for "doubt": a reason why the reports allow no verdict, such as the lack of a leader.
//
// From these findings, it derives the "obstacles" to stopping a node or discarding its disk. Finding no problem is not
// enough for a yes: if the facts are incomplete, the verdict is `unknown`. See docs/adr/0027-one-judgement.md.
//
// This module is for other packages of grp. Its names can change in any release.
import { listText } from './errors.ts';
import { currentNodeOf, type NodeName, type ServerId, type ServerOnNode } from './server-id.ts';

/**
 * The configuration of a group. During a change of voters (joint consensus), `outgoing` holds the old set of voters.
 */
export interface GroupServers {
  readonly voters: readonly ServerId[];
  readonly outgoing: readonly ServerId[];
  readonly learners: readonly ServerId[];
}

/** What one node has reported about its part in a group. A node omits the fields that it doesn't know yet. */
export interface ServerReport {
  readonly node: NodeName;
  /** The id of the node's server, or null if the node runs no server of this group. */
  readonly id: ServerId | null;
  /** The age of this report. It is `Infinity` if the node has stopped responding since. */
  readonly ageMs: number;
  /**
   * The node's relation to the group:
   * - `member`: its server has the group's log.
   * - `starting`: its server is still reading or recovering its log.
   * - `empty`: it has no data that the group relies on.
   * - `absent`: it runs without the group's role.
   * - `apart`: it serves nothing, because its data directory belongs to another group or is a copy.
   * - `foreign`: it belongs to another group of the same name, and may be serving that group.
   */
  readonly state: 'member' | 'starting' | 'empty' | 'absent' | 'apart' | 'foreign';
  /** The id of the leader that the server follows, or its own id if it is the leader. */
  readonly leader?: ServerId | undefined;
  readonly term?: number | undefined;
  /** The configuration according to the server's log. */
  readonly servers?: GroupServers | undefined;
  /**
   * The log index of that configuration's entry, or any later index in the server's log. Two servers with the same
   * configuration can therefore report different values.
   */
  readonly serversIndex?: number | undefined;
  /** Up to this index, the server's log matches that of the current leader and of every later leader. */
  readonly commitIndex?: number | undefined;
  readonly isCaughtUp?: boolean | undefined;
  /** The server is stopping or retiring. */
  readonly isLeaving?: boolean | undefined;
  /** The server's disk cannot store any more entries. */
  readonly isFull?: boolean | undefined;
  /** The server is quarantined: its state differs from the majority's, so it serves no reads and does not lead. */
  readonly isAside?: boolean | undefined;
  /** The server will not be promoted to a voter automatically, for example because it is pinned as a learner. */
  readonly isBarred?: boolean | undefined;
  /** The minimum number of voters that this server is configured to keep in the group. */
  readonly votersMin?: number | undefined;
}

/** All that is known about one group. */
export interface GroupReports {
  readonly name: string;
  readonly reports: readonly ServerReport[];
  /**
   * The group's log holds only the metadata of files, so the reports don't show whether a node has a needed replica.
   */
  readonly hasContentElsewhere?: boolean;
  /** The nodes that are down and that, according to the cluster's membership, had the group's role. */
  readonly awayNodes?: readonly NodeName[];
  /** The servers that last ran on a different node from the one they were created on. They may have no report. */
  readonly moved?: readonly ServerOnNode[];
}

/** What an operator can do. No action deletes data. */
export interface NodeAdvice {
  /**
   * The actions whose names are not self-explanatory:
   * - `ask`: run the same check on that node, which knows more.
   * - `add-role`: restart the node with the group's role.
   * - `set-aside`: preserve the node's data with `grp node set-aside`.
   * - `move-data`: move data that was set aside to another disk.
   * - `refill`: have the node's server fetch the state from the other servers.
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
  /** The node to act on, or null if the action concerns no particular node. */
  readonly node: string | null;
}

/** A reason why a node must not be stopped yet, or why its disk must not be discarded. */
export interface StopObstacle {
  /** The Raft group or the role that needs the node. */
  readonly of: string;
  /** With `stop`, the node must keep running. With `discard-disk`, it may stop, but its disk is still needed. */
  readonly against: 'stop' | 'discard-disk';
  readonly reason: string;
  /** Roughly how long until the obstacle goes away by itself. Null if that is unknown or an operator has to act. */
  readonly waitMs: number | null;
  /** The reports are not sufficient to tell whether the node is needed. */
  readonly isUnknown?: boolean;
  readonly advice?: readonly NodeAdvice[];
}

/** Whether a node may be stopped, or its disk discarded. Treat `unknown` as a refusal. */
export type StopVerdict = 'yes' | 'no' | 'unknown';

/** For each cause of a weakness: the text that follows the node's name in messages, and the advised action. */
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
  /** The configuration according to the best-informed server. If there is no leader, it may be stale. */
  readonly servers: GroupServers;
  readonly weaknesses: readonly Weakness[];
  /** The voters that cannot store an entry now. */
  readonly missing: readonly Weakness[];
  /** How many more voters may fail without losing the majority. Negative if the majority is already lost. */
  readonly tolerance: number;
  /** Why the reports allow no verdict. Undefined if the group has a leader and a majority, and its voters are known. */
  readonly doubt: Required<Pick<StopObstacle, 'reason' | 'advice'>> | undefined;
  /** Returns why a node must keep running or must keep its disk, or undefined if this group needs neither. */
  readonly obstacleTo: (node: string) => StopObstacle | undefined;
  /** Returns what a retiring voter is waiting for, or undefined if its vote can be reassigned without an operator. */
  readonly successorNeeded: (node: string) => GroupJudgement['doubt'];
}

/** A node whose latest report is older than this is treated as down. Followers poll each other every 5 s. */
export const reportAgeMaxMs = 7_000;
/** Once a voter has been missing for this long, the leader replaces it with a learner, if one is available. */
export const replaceMs = 3_000;
const noServers: GroupServers = { voters: [], outgoing: [], learners: [] };

const majorityOf = (count: number): number => Math.floor(count / 2) + 1;
const textOf = ({ node, cause }: Weakness): string => `${node} ${causes[cause][0]}`;
const adviceOn = ({ node, cause }: Weakness): NodeAdvice => ({ action: causes[cause][1], node });
/** Whether the weakness prevents storing entries. A server that is leaving, quarantined or behind still stores them. */
const isMissing = ({ cause }: Weakness): boolean => cause !== 'leaving' && cause !== 'differs' && cause !== 'behind';

/** The intermediate results of `judgeGroup`, from which the answers about individual nodes are computed. */
interface Situation extends Pick<GroupJudgement, 'name' | 'servers' | 'weaknesses' | 'tolerance' | 'doubt'> {
  readonly reports: readonly ServerReport[];
  /** The reports that are at most `reportAgeMaxMs` old. */
  readonly fresh: readonly ServerReport[];
  /** Returns the node that runs the server, or that ran it last. */
  readonly nodeOf: (id: ServerId) => NodeName;
}

/** Assesses the health of a Raft group from the reports of its nodes. Missing information weighs against a stop. */
export function judgeGroup({ name, reports, moved = [] }: GroupReports): GroupJudgement {
  const fresh = reports.filter(({ ageMs }) => ageMs <= reportAgeMaxMs);
  // The first entry for an id decides which node it is on, so fresh reports take precedence.
  const placements = [...fresh, ...reports, ...moved];
  const nodeOf = (id: ServerId): NodeName => currentNodeOf(id, placements);
  const informed = bestInformed(fresh);
  const servers = informed?.servers ?? noServers;
  const { voters, outgoing, learners } = servers;

  const weaknesses = [...new Set([...voters, ...outgoing, ...learners])].flatMap((id) => {
    const cause = causeOf(fresh, id, nodeOf(id));
    return cause === undefined ? [] : [{ id, node: nodeOf(id), cause }];
  });
  const missing = weaknesses.filter((one) => isMissing(one) && [...voters, ...outgoing].includes(one.id));
  // How many more of these voters may fail before they lose their majority.
  const marginOf = (ids: readonly string[]): number =>
    ids.filter((id) => !missing.some((one) => one.id === id)).length - majorityOf(ids.length);
  // During joint consensus, the group needs a majority of both the new and the old voters.
  const tolerance = Math.min(marginOf(voters), outgoing.length === 0 ? Infinity : marginOf(outgoing));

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

/**
 * Combines the obstacles from all groups and roles into a verdict on `action`. An obstacle to stopping a node is also
 * an obstacle to discarding its disk.
 */
export function stopVerdict(obstacles: readonly StopObstacle[], action: StopObstacle['against']): StopVerdict {
  const relevant = obstacles.filter(({ against }) => action === 'discard-disk' || against === 'stop');
  if (relevant.length === 0) return 'yes';
  return relevant.every(({ isUnknown }) => isUnknown === true) ? 'unknown' : 'no';
}

/**
 * Returns the report of the server whose configuration is most trustworthy. The leader of the newest term ranks first,
 * then its followers, and then the server with the newest configuration. A high term alone does not show that a server
 * is up to date, because servers also learn the term from elections.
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

/** Returns why the group cannot rely on server `id`, or undefined if it can. `home` is the node that should run it. */
function causeOf(fresh: readonly ServerReport[], id: ServerId, home: NodeName): Weakness['cause'] | undefined {
  const serverReport = fresh.find((report) => report.id === id);
  const { state } = serverReport ?? fresh.find(({ node }) => node === home) ?? { state: 'silent' as const };
  if (state !== 'member' && state !== 'empty') return state;
  // The node is running, but not with this server's id, so assume that it has lost the server's disk.
  if (serverReport === undefined) return 'replaced';
  if (serverReport.isFull === true) return 'full';
  if (serverReport.isAside === true) return 'differs';
  if (serverReport.isLeaving === true) return 'leaving';
  return serverReport.isCaughtUp === true ? undefined : 'behind';
}

/**
 * Returns why the reports allow no verdict: the configuration is unknown, the group has no leader or no majority, or
 * the leader may have a newer configuration than `informed`. Returns undefined if none of these applies.
 */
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
  // The supposed leader's own report can contradict the follower that named it.
  const isContradicted = leader !== undefined && (leader.state !== 'member' || leader.leader !== leader.id);
  if (informed.leader === undefined || isContradicted || tolerance < 0) {
    const what = informed.leader === undefined || isContradicted ? 'it has no leader' : 'it has no majority';
    if (missing.length === 0) return { reason: what, advice: wait };
    return { reason: `${what}: ${listText(missing.map(textOf))}`, advice: missing.map(adviceOn) };
  }

  // `informed` knows every configuration up to `knownIndex`. If the leader reports a later index, the voters may have
  // changed since. If `informed` omits `serversIndex`, there is nothing to compare, and it is trusted.
  const knownIndex = Math.max(informed.serversIndex ?? Infinity, informed.commitIndex ?? 0);
  if (leader !== undefined && (leader.serversIndex ?? 0) > knownIndex) {
    return ask(`${informed.node} does not know its newest voters`, leader.node);
  }
  return undefined;
}

/**
 * Returns why the group needs the node, or undefined if it doesn't. It checks, in this order, whether the node has data
 * that is not part of this group, whether there is doubt, and whether the group needs one of the node's servers.
 */
function obstacleTo(situation: Situation, node: string): StopObstacle | undefined {
  const { name: of, reports, fresh, servers, doubt } = situation;
  const current = fresh.find((report) => report.node === node); // undefined if the node is down
  const unknown = { of, waitMs: null, isUnknown: true, advice: [{ action: 'ask', node }] } as const;

  if (current?.state === 'foreign') {
    return { ...unknown, against: 'stop', reason: `${node} has another group with this name; ask ${node}` };
  }
  // A stale report is good enough here: even if the node is down now, its disk still has that data.
  const latest = current ?? reports.find((report) => report.node === node);
  if (latest?.state === 'apart' || latest?.state === 'foreign') {
    const reason = `${node} has data that the others may lack; keep it with "grp node set-aside"`;
    return { of, against: 'discard-disk', reason, waitMs: null, advice: [{ action: 'set-aside', node }] };
  }

  if (doubt !== undefined) {
    // Despite the doubt, a node is not needed if it is empty, or if it lacks the role and no running node has data.
    const isUnused = fresh.every(({ state }) => state === 'empty' || state === 'absent');
    if (current?.state === 'empty' || (current?.state === 'absent' && isUnused)) return undefined;
    return { ...unknown, against: current?.state === 'absent' ? 'discard-disk' : 'stop', ...doubt };
  }

  // The configuration can have several servers for this node, because the server of a lost disk may still be listed. If
  // the node reports running one of them, check only that server.
  const nodeServers = [...servers.voters, ...servers.outgoing, ...servers.learners].filter(
    (id) => id === current?.id || situation.nodeOf(id) === node,
  );
  const runningId = nodeServers.find((id) => id === current?.id);
  if (runningId === undefined && current?.state === 'starting') {
    return { ...unknown, against: 'discard-disk', reason: `${node} has not said what its disk has; ask ${node}` };
  }
  return (runningId === undefined ? nodeServers : [runningId]).flatMap(
    (id) => obstacleToServer(situation, id) ?? [],
  )[0];
}

/** Returns why the group needs server `id`, or undefined if it doesn't. Call it only if there is no doubt. */
function obstacleToServer(situation: Situation, id: string): StopObstacle | undefined {
  const { name: of, servers, weaknesses, fresh } = situation;
  const { voters, outgoing } = servers;
  if (!voters.includes(id) && !outgoing.includes(id)) return undefined;
  const weaknessOf = (one: string): Weakness | undefined => weaknesses.find((weakness) => weakness.id === one);
  // A server that is down has already stopped, but the group may need it to come back with its disk.
  const against = fresh.some((report) => report.id === id) ? 'stop' : 'discard-disk';
  if (outgoing.length > 0) {
    return { of, against, reason: 'the voters are changing', waitMs: 1_000, advice: [{ action: 'wait', node: null }] };
  }

  // The server is not needed if the other healthy voters are a majority without it.
  const neededCount = majorityOf(voters.length);
  const healthyCount = voters.filter((one) => one !== id && weaknessOf(one) === undefined).length;
  if (healthyCount >= neededCount) return undefined;

  // A "spare" is a learner that can become a voter.
  const spares = sparesOf(situation);
  const hasSpare = spares.some((one) => weaknessOf(one) === undefined);
  // If all other voters are healthy and still too few, the group has only one or two voters. The server may then stop
  // as long as there is a healthy spare, because it hands its vote over first. It is able to do that: the group has a
  // majority, which in such a small group includes this server.
  if (hasSpare && healthyCount === voters.length - 1) return undefined;

  const weak = weaknesses.filter((one) => one.id !== id && (voters.includes(one.id) || spares.includes(one.id)));
  const count = `writes need ${neededCount} of ${voters.length} voters, and ${healthyCount} would be left`;
  return {
    of,
    against,
    reason: `${count}: ${weak.length === 0 ? 'start another node first' : weak.map(textOf).join(', ')}`,
    waitMs: hasSpare ? replaceMs : null,
    advice: weak.length === 0 ? [{ action: 'add-node', node: null }] : weak.map(adviceOn),
  };
}

/** Whether a running learner may become a voter once it has caught up. The leader uses the same rule for promotions. */
export function mayGetVote(learner: Pick<ServerReport, 'isBarred' | 'isLeaving' | 'isFull' | 'isAside'>): boolean {
  return ![learner.isBarred, learner.isLeaving, learner.isFull, learner.isAside].includes(true);
}

/** Returns the "spares": the learners that can become voters, now or once they have caught up. */
function sparesOf({ servers, fresh }: Situation): readonly string[] {
  const isSpare = (report: ServerReport | undefined): boolean =>
    (report?.state === 'member' || report?.state === 'empty') && mayGetVote(report);
  return servers.learners.filter((id) => isSpare(fresh.find((report) => report.id === id)));
}

/**
 * A retiring node can give up its vote if the other usable voters and the spares together reach `keptCount`, the number
 * of voters that the group must keep. Otherwise, this returns what the node is waiting for. A voter is usable if it has
 * no weakness, or is merely behind.
 *
 * `keptCount` is the highest `votersMin` that a server reports, but at most the current number of voters. For example,
 * with a minimum of 3, one of five healthy voters can retire immediately, whereas one of three needs a spare.
 */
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

  // 3 is the default minimum, so only a higher one needs an explanation.
  const why = [
    ...weak.map(textOf),
    ...(keptCount > 3 ? [`${strictest?.node} keeps ${keptCount} voters because of --expect or its cluster file`] : []),
  ];
  return {
    reason: `no other node can take its vote${why.length === 0 ? '' : ` (${why.join(', ')})`}; start one`,
    advice: [...weak.map(adviceOn), { action: 'add-node', node: null }],
  };
}
