// What the servers of a group tell each other about themselves, as JSON on the port of raft.
import { isRecord } from '@grp/core';
import type { NodeName } from '@grp/core/judgement';
import type { LogIndex, ServerId } from '../../protocol/types.ts';
import { isListOf, isOptional, isText, isWhole } from '../shapes.ts';

/** The identity of a group. Two groups with the same name have different ids. */
export interface GroupId {
  /** The time of its creation, random digits, and after a recovery a `successorMark`. The older group has the smaller value. */
  readonly value: string;
  /**
   * `final`: all voters have stored this value, and it never changes. Before that, it is a proposal: `founded` in a
   * group that has just been founded, and `assigned` in a group that may already have an id that this server lacks.
   */
  readonly state: 'founded' | 'assigned' | 'final';
}

/** A list that the leader writes, and that the other servers copy. */
export interface LeaderList {
  /** The leader's last log entry when it wrote this list. The list with the highest index counts. */
  readonly index: LogIndex;
  /** The ids of removed servers, or the first nodes of pinned ones. */
  readonly ids: readonly string[];
}

/** A restored or recovered group continues instead of a server's own. */
export interface Replacement {
  /** `superseded`: it was recovered from a server of this group. `other-group`: it took over while this one had no quorum. */
  readonly cause: 'superseded' | 'other-group';
  /** One of its nodes. */
  readonly node: string;
  /** The lineage that has given way. A fork of the directory has another one, and serves again. */
  readonly lineage?: string | undefined;
}

/** What a server stores about its group, next to its log. */
export interface GroupMemory {
  readonly groupId?: GroupId | undefined;
  /** The servers that an operator has removed. The leader does not add them again by itself. */
  readonly removals?: LeaderList | undefined;
  /** The names of the nodes whose servers stay learners until an operator promotes them. */
  readonly pinned?: LeaderList | undefined;
  /** This server's directory comes from a release before 0.1.0, to which an operator may take it back. */
  readonly isFromPreview?: boolean | undefined;
  /** This server has founded the group, with a release whose groups begin at this format level. */
  readonly firstLevel?: number | undefined;
  /** This server never serves again. */
  readonly gaveWay?: Replacement | undefined;
  /** The groups from which this one has taken over, as `groupKey` names them. */
  readonly replaced?: readonly string[] | undefined;
}

/**
 * `starting`: it reads its directory. `looking`: its directory is empty, and it looks for the group. `new`: it waits to be
 * added. `member`: it knows a configuration.
 */
export type Phase = 'starting' | 'looking' | 'new' | 'member';

/** A server's view of its group. Older releases leave out the optional fields: see `abilitiesOf`. */
export interface GroupFacts extends GroupMemory {
  readonly phase: Phase;
  /** Nodes with different labels ignore each other. */
  readonly label: string;
  /** Set in a group that was created again from one server or from a backup. */
  readonly lineage?: string | undefined;
  readonly lastIndex: LogIndex;
  /** The last command that it or its leader has applied; 0: the group has no data, or is unused. */
  readonly commandIndex?: LogIndex | undefined;
  /** The leader that it follows or is. */
  readonly leader?: ServerId | undefined;
  /** For how long it has known no leader, at most since its start. */
  readonly leaderlessMs?: number | undefined;
  /** Its log has another address for it. */
  readonly isMoved?: boolean | undefined;
  /** The start of a server of `openRaft`, in Unix ms. Only servers whose operator changes the group send this. */
  readonly startedAt?: number | undefined;
  readonly isCaughtUp: boolean;
  /** The index of its newest configuration, or of a later snapshot. */
  readonly configurationIndex?: LogIndex | undefined;
  readonly isRecovering?: boolean | undefined;
  /** Its disk is full or fails. */
  readonly isFull?: boolean | undefined;
  /** Its state differs from that of the majority. */
  readonly isAside?: boolean | undefined;
  /** It stops or retires, and wants to give up its vote. */
  readonly isLeaving: boolean;
  /** It leaves permanently. Releases up to 0.7.0 do not say. */
  readonly isRetiring?: boolean | undefined;
  /** Its replica has only had its group's own bookkeeping. Releases up to 0.7.0 do not say. */
  readonly isUnused?: boolean | undefined;
  /** Its node was told never to vote. */
  readonly neverVotes?: boolean | undefined;
  /** Whether it was told to join other nodes. */
  readonly hasSeeds: boolean;
  /** The group must not shrink below this number of voters. */
  readonly votersMin: number;
  /** The servers of its group that respond, including itself. */
  readonly runningCount: number;
  /** The addresses of the voters, for new servers. */
  readonly voters: readonly string[];
}

/** The facts that a server sends about itself. */
export interface PeerFacts {
  /** The name of its node. */
  readonly node: NodeName;
  /** Its id in the group; null: it has no log yet. */
  readonly id: ServerId | null;
  /** Its address for other servers. */
  readonly peer: string;
  /** It has an empty log and waits to be added. */
  readonly wantsIn: boolean;
  /** Absent: its node has no such group, or has an older release. */
  readonly view?: GroupFacts | undefined;
}

/** What a response says about the server that has asked. */
export interface Verdict {
  /** It was removed from the group, and is not added again by itself. */
  readonly hasRemovedYou: boolean;
  /** An operator has replaced its group by a new one, to which it does not belong. */
  readonly isSuperseded?: boolean | undefined;
  /** It is in the configuration. */
  readonly hasYou?: boolean | undefined;
  /** It is a voter of the configuration. Read it with `countsAsVoter`. */
  readonly isVoter?: boolean | undefined;
  /** A server with the same id runs at this address. */
  readonly twinAt?: string | undefined;
  /** From the leader: it need not wait for a change of the voters before it stops. */
  readonly mayLeave?: boolean | undefined;
}

/** "Which server are you?" Older releases send no `from`. */
export interface PeerQuestion {
  readonly id?: ServerId | undefined;
  /** The index of the newest configuration that the sender knows. */
  readonly configurationIndex?: LogIndex | undefined;
  readonly from?: PeerFacts | undefined;
  /** The sender was told that the receiver belongs to its cluster: by seeds, the membership or a list of servers. */
  readonly isInvited?: boolean | undefined;
  /** The invitation holds only for a server with this `groupKey`. Releases up to 0.7.0 ignore that. */
  readonly invitedGroup?: string | undefined;
}

/** The response to a `PeerQuestion`. */
export type PeerAnswer = PeerFacts & Verdict;

/** Removed servers that a group remembers. Of more, the oldest is forgotten. */
export const removalsMax = 64;
/** Pinned learners of a group. An operator's change that would pin more is refused. */
export const pinnedMax = 64;
/** Replaced groups that a group remembers. Of more, the oldest is forgotten. */
export const replacedMax = 16;
/** Addresses of voters in the facts. */
export const referralsMax = 16;
const phases: readonly unknown[] = ['starting', 'looking', 'new', 'member'];
const idStates: readonly unknown[] = ['founded', 'assigned', 'final'];

/** Whether a value from the network has the fields of `PeerFacts`. */
export function isPeerFacts(value: unknown): value is PeerFacts {
  if (!isRecord(value)) return false;
  const { node, id, peer, view, twinAt } = value;
  const hasNames = isText(node) && isText(peer) && (id === null || isText(id));
  return hasNames && isOptional(view, isGroupFacts) && isOptional(twinAt, isText);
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
  const { groupId, removals, pinned, gaveWay, replaced, firstLevel } = value;
  return (
    isOptional(firstLevel, isWhole) &&
    isOptional(groupId, isGroupId) &&
    isOptional(gaveWay, isReplacement) &&
    isOptional(replaced, (keys) => isListOf(keys, isText, replacedMax)) &&
    isOptional(removals, (list) => isLeaderList(list, removalsMax)) &&
    isOptional(pinned, (list) => isLeaderList(list, pinnedMax))
  );
}

function isGroupFacts(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { phase, label, lineage, lastIndex, votersMin, runningCount, voters } = value;
  return (
    phases.includes(phase) &&
    typeof label === 'string' &&
    [lineage, value['leader']].every((text) => isOptional(text, isText)) &&
    [value['commandIndex'], value['leaderlessMs'], value['configurationIndex'], value['startedAt']].every((count) =>
      isOptional(count, isWhole),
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
