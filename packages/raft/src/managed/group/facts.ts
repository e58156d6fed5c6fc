// The messages in which the servers of a group describe themselves to each other. We call this description a server's
// "facts". A server regularly sends each peer a `PeerQuestion` with its own facts. The `PeerAnswer` holds the peer's
// facts and its `Verdict`, which says what the peer knows about the sender.
//
// The messages are JSON on the Raft port, but bypass the log, so they also work without a quorum. Servers of different
// releases exchange them, and `GroupMemory` is also stored on disk, so the names of fields must not change. state.ts
// introduces this directory.
//
// Some terms that the fields use:
// - A "node" is a named process, and a "server" is its replica of one group. A node that loses its disk keeps its name,
//   but gets a new server id.
// - A group can be "restored" from a backup, "recovered" from one surviving server, or "forked" from a copy of its
//   directories. Each of these gives it a new "lineage", a tag that tells its log from the original one.
// - A "founder" is one of a group's first voters.
import { isRecord, type NodeName } from '@grp/core/internal';
import type { LogIndex, ServerId } from '../../protocol/types.ts';
import { isListOf, isOptional, isText, isWhole } from '../shapes.ts';

/** Tells apart groups that have the same name. group-id.ts explains how the voters agree on it. */
export interface GroupId {
  /**
   * The creation time and random digits. After a recovery, a suffix also names the former group. Once the ids are
   * final, an older group has a smaller value.
   */
  readonly value: string;
  /**
   * - `final`: all voters have stored this value, and it never changes.
   * - `founded`: a provisional id on a server that has just founded the group.
   * - `assigned`: a provisional id on a server whose group may already have an id that the server doesn't know.
   */
  readonly state: 'founded' | 'assigned' | 'final';
}

/** A list that only the leader changes. The other servers copy it from their peers' facts. */
export interface LeaderList {
  /** The list's version, normally the leader's last log index when it wrote the list. The highest version wins. */
  readonly index: LogIndex;
  /** Server ids in `removals`. In `pinned`, the names of the nodes on which the servers were created. */
  readonly ids: readonly string[];
}

/** Records that another group has permanently replaced a server's group. */
export interface Replacement {
  /**
   * - `superseded`: the new group was recovered from a server of the old group.
   * - `other-group`: the old group's seeds led to the new group, or a restored server found its ancestor at work.
   */
  readonly cause: 'superseded' | 'other-group';
  /** A node of the group that continues. */
  readonly node: string;
  /** The lineage that was replaced. Forking the directory gives it a new lineage, so that it can serve again. */
  readonly lineage?: string | undefined;
}

/** What a server stores about its group, next to its log. */
export interface GroupMemory {
  readonly groupId?: GroupId | undefined;
  /** The servers that an operator has removed. The leader does not add them again by itself. */
  readonly removals?: LeaderList | undefined;
  /** The nodes whose servers are "pinned", which means that they stay learners until an operator promotes them. */
  readonly pinned?: LeaderList | undefined;
  /** This server's directory was created by a "preview" (../old-data.ts). */
  readonly isFromPreview?: boolean | undefined;
  /**
   * Set on a founder, and on a server that was restored from a backup: the format level at which its group began. Its
   * presence shows that the group does not come from a preview.
   */
  readonly firstLevel?: number | undefined;
  /** Set on a founder if all first voters have agreed to create the group (../founding.ts), instead of being listed. */
  readonly isAgreed?: boolean | undefined;
  /** Set if this server's group was replaced. The server then no longer serves, even after a restart. */
  readonly gaveWay?: Replacement | undefined;
  /**
   * The `groupKey` of each group from which this one descends, oldest first. It is empty for a fork. A restored server
   * stores it here once it has passed its check (descent.ts), and servers that join copy it.
   */
  readonly ancestors?: readonly string[] | undefined;
  /** Stored by 0.10.0: the `groupKey` of each group that this group has replaced. */
  readonly replaced?: readonly string[] | undefined;
  /** Stored by 0.10.0: the groups to which this one has lost, each as this group's lineage, `<` and their `groupKey`. */
  readonly defeats?: readonly string[] | undefined;
}

/**
 * How far a server has got in joining its group.
 * - `starting`: it is reading its directory or opening its log.
 * - `looking`: its directory is empty, and it is looking for the group.
 * - `new`: it has an id and an empty log, and waits for the leader to add it.
 * - `member`: it knows a configuration of the group.
 */
export type Phase = 'starting' | 'looking' | 'new' | 'member';

/** A server's view of itself and its group. */
export interface GroupFacts extends GroupMemory {
  readonly phase: Phase;
  /** The name of the cluster. Nodes with different labels ignore each other. */
  readonly label: string;
  /** Absent for a group that was never restored, recovered or forked. */
  readonly lineage?: string | undefined;
  /** The server was restored, and has not yet passed the check for an ancestor at work (descent.ts). */
  readonly isUnchecked?: boolean | undefined;
  readonly lastIndex: LogIndex;
  /** The term of the entry at `lastIndex`. Only responses have it, and only while the log is open. */
  readonly lastTerm?: number | undefined;
  /** The last command that the server or its leader has applied, or 0 if the group has no data (see unused.ts). */
  readonly commandIndex?: LogIndex | undefined;
  /** The leader that the server knows, which may be the server itself. */
  readonly leader?: ServerId | undefined;
  /** How long the server has been without a leader, counted from its startup at the earliest. */
  readonly leaderlessMs?: number | undefined;
  /** The server's current address differs from the one in its log. */
  readonly isMoved?: boolean | undefined;
  /**
   * When the server started, in Unix ms. If two servers have the same id, this helps to decide which is the copy. It is
   * sent only by servers whose group makes no automatic changes (`openRaft` without `autopilot`).
   */
  readonly startedAt?: number | undefined;
  /**
   * The server knows a leader, and has applied nearly all committed entries. A server that is recovering or must never
   * vote reports false, so that no leader promotes it.
   */
  readonly isCaughtUp: boolean;
  /** The log index of the server's newest configuration, or of a later snapshot. */
  readonly configurationIndex?: LogIndex | undefined;
  /** The server is recovering from a possible loss of log entries, or of its term and vote. */
  readonly isRecovering?: boolean | undefined;
  /** The server's disk is full or failing. */
  readonly isFull?: boolean | undefined;
  /** The server is quarantined, because its state differs from that of the majority. */
  readonly isAside?: boolean | undefined;
  /** The server is shutting down, for a restart or permanently, and wants to give up its vote. */
  readonly isLeaving: boolean;
  /** The server is leaving permanently. */
  readonly isRetiring?: boolean | undefined;
  /** The server has applied only the group's own bookkeeping, and no user data. */
  readonly isUnused?: boolean | undefined;
  /** The server's node is configured never to vote. */
  readonly neverVotes?: boolean | undefined;
  /** The server's node was given the addresses of other nodes to join ("seeds"). */
  readonly hasSeeds: boolean;
  /** The group must not shrink below this number of voters. */
  readonly votersMin: number;
  /** How many servers of the group respond to this server, including itself. A removed server reports 0. */
  readonly runningCount: number;
  /** The addresses of up to `referralsMax` voters, through which new servers find the leader. */
  readonly voters: readonly string[];
}

/** The facts that a server sends about itself. */
export interface PeerFacts {
  /** The name of the server's node. */
  readonly node: NodeName;
  /** The server's id in the group, or null if it has none yet or has found that it is a copy. */
  readonly id: ServerId | null;
  /** The address at which other servers reach it. */
  readonly peer: string;
  /** The server has an empty log and waits to be added. */
  readonly wantsIn: boolean;
  /** The server's release of grp, such as `0.10.0`, by which later releases can refuse it. */
  readonly release?: string | undefined;
  /** Absent, with `id` null, if the node has no such group or cannot take part in it yet. */
  readonly view?: GroupFacts | undefined;
}

/** What a response says about the server that sent the request, called "the sender" below. */
export interface Verdict {
  /** The sender was removed from the group, and will not be added again automatically. */
  readonly hasRemovedYou: boolean;
  /** The responder's group has replaced the sender's group. */
  readonly isSuperseded?: boolean | undefined;
  /** For an unchecked descendant: the responder's leader has confirmed its quorum since the request arrived. */
  readonly isAtWork?: boolean | undefined;
  /** The sender is in the responder's configuration. */
  readonly hasYou?: boolean | undefined;
  /** The sender is a voter in that configuration. */
  readonly isVoter?: boolean | undefined;
  /** Another server with the sender's id runs at this address. */
  readonly twinAt?: string | undefined;
  /** The leader's permission for a leaving sender to stop. It need not wait for any further change of the voters. */
  readonly mayLeave?: boolean | undefined;
}

/** Asks a server for its facts, and for its verdict on the sender. */
export interface PeerQuestion {
  /** The sender's server id, or the name of its node if it has no id yet. */
  readonly id?: ServerId | undefined;
  /** The index of the newest configuration that the sender knows. */
  readonly configurationIndex?: LogIndex | undefined;
  /** The sender's own facts. Only polls have them. */
  readonly from?: PeerFacts | undefined;
  /**
   * The sender's seeds, membership or server list say that the receiver belongs to its cluster. The receiver then
   * treats the sender as part of its own cluster, so that the sender's group can fence the receiver's.
   */
  readonly isInvited?: boolean | undefined;
  /** Restricts the invitation to a receiver with this `groupKey`. */
  readonly invitedGroup?: string | undefined;
}

/** The response to a `PeerQuestion`. */
export type PeerAnswer = PeerFacts & Verdict;

/** How many removed servers a group remembers. Beyond that, it forgets the oldest. */
export const removalsMax = 64;
/** How many pinned learners a group can have. An operator's change that would pin more is refused. */
export const pinnedMax = 64;
/** How many ancestors a group remembers. Beyond that, it forgets the oldest. */
export const keysMax = 16;
/** How many voter addresses `GroupFacts.voters` can hold. */
export const referralsMax = 16;
const phases: readonly unknown[] = ['starting', 'looking', 'new', 'member'];
const idStates: readonly unknown[] = ['founded', 'assigned', 'final'];

/** Whether a value from the network has the fields of `PeerFacts`. */
export function isPeerFacts(value: unknown): value is PeerFacts {
  if (!isRecord(value)) return false;
  const { node, id, peer, view, twinAt, release } = value;
  const hasNames = isText(node) && isText(peer) && (id === null || isText(id));
  return hasNames && isOptional(view, isGroupFacts) && isOptional(twinAt, isText) && isOptional(release, isText);
}

/** Whether a value from the network has the fields of `PeerQuestion`. */
export function isPeerQuestion(value: unknown): value is PeerQuestion {
  if (!isRecord(value)) return false;
  const { id, configurationIndex, from, invitedGroup } = value;
  const hasNames = isOptional(id, isText) && isOptional(invitedGroup, isText);
  return hasNames && isOptional(configurationIndex, isWhole) && isOptional(from, isPeerFacts);
}

/** Whether a value from the disk or the network has the fields of `GroupMemory`. */
export function isGroupMemory(value: unknown): value is GroupMemory {
  if (!isRecord(value)) return false;
  const { groupId, removals, pinned, gaveWay, ancestors, replaced, defeats, firstLevel } = value;
  return (
    isOptional(firstLevel, isWhole) &&
    isOptional(groupId, isGroupId) &&
    isOptional(gaveWay, isReplacement) &&
    [ancestors, replaced, defeats].every((list) => isOptional(list, isKeyList)) &&
    isOptional(removals, (list) => isLeaderList(list, removalsMax)) &&
    isOptional(pinned, (list) => isLeaderList(list, pinnedMax))
  );
}

/** Whether a value from the disk, the network or a backup is a list of `groupKey`s. */
export function isKeyList(value: unknown): value is readonly string[] {
  return isListOf(value, isText, keysMax);
}

function isGroupFacts(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { phase, label, lineage, lastIndex, votersMin, runningCount, voters } = value;
  return (
    phases.includes(phase) &&
    typeof label === 'string' &&
    [lineage, value['leader']].every((text) => isOptional(text, isText)) &&
    ['commandIndex', 'leaderlessMs', 'configurationIndex', 'startedAt', 'lastTerm'].every((name) =>
      isOptional(value[name], isWhole),
    ) &&
    [lastIndex, votersMin, runningCount].every(isWhole) &&
    isListOf(voters, isText, referralsMax) &&
    isGroupMemory(value)
  );
}

function isGroupId(value: unknown): boolean {
  return isRecord(value) && isText(value['value']) && idStates.includes(value['state']);
}

function isReplacement(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { cause, node, lineage } = value;
  return (cause === 'superseded' || cause === 'other-group') && isText(node) && isOptional(lineage, isText);
}

function isLeaderList(value: unknown, countMax: number): boolean {
  return isRecord(value) && isWhole(value['index']) && isListOf(value['ids'], isText, countMax);
}
