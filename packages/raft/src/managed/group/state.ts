// What a server knows about its Raft group and about the servers that it has met. Read this directory from here.
//
// Raft assumes that somebody chooses the servers, and that no disk is ever lost or cloned. The manager (`machine.ts`)
// does that work. Servers exchange facts (`facts.ts`) outside the log, so this also works without a quorum.
//
// | Phase      | The server                                  | Next                                                    |
// | ---------- | ------------------------------------------- | ------------------------------------------------------- |
// | `starting` | reads its directory, or opens its log       | `looking` without an id; otherwise `new` or `member`    |
// | `looking`  | has an empty directory, and seeks the group | `starting`, with the id of a first voter or a new id    |
// | `new`      | has an id and an empty log                  | `member`, when a leader has added it                    |
// | `member`   | knows a configuration of the group          | stays, unless its log is empty and it `mustStartOver`   |
//
// These conditions are separate from the phase:
//
// | The server is                            | Field or rule | Until                                 | File          |
// | ---------------------------------------- | ------------- | ------------------------------------- | ------------- |
// | fenced, as a clone of a running server   | `original`    | its process ends                      | `copies.ts`   |
// | fenced, because its group was replaced   | `gaveWay`     | its directory gets another lineage    | `takeover.ts` |
// | fenced by a stronger group of its name   | `rivalOf`     | that group is weaker, or is forgotten | `identity.ts` |
// | removed by an operator                   | `isRemoved`   | it is added again                     | `machine.ts`  |
// | quarantined, because its replica differs | `isAside`     | its replica equals the majority's     | `../check/`   |
//
// Invariants:
// 1. A server id stands for one disk. A server that finds its group after it has lost its disk takes a new id.
//    Otherwise, it could vote twice in a term.
// 2. A final group id never changes, and servers with different final ids exchange no Raft messages (`admits`). A
//    restore or a recovery begins a new lineage, which tells its log from the one that it came from.
// 3. A server tells others of its `memory` only what is on disk, so a crash takes nothing back.
// 4. Only the leader changes the configuration, through the log, one change at a time (`nextSteps`). So outdated facts
//    can cause a needless change, but no split brain.
// 5. The leader adds a server as a learner. It promotes only learners that have caught up, and only if a majority of the
//    new voters runs (`voteSteps`). That majority is also needed for an operator's change (`missingMajority`).
//
// Example: the nodes a, b and c have the three voters, and a leads. Then c restarts with an empty disk.
// 1. c is `looking`. a responds with a final group id, so c takes a new server id, here c2, and becomes `new`.
// 2. c2 stores the group id, and its facts ask to join. a adds it as a learner, which a and b commit. c2 gets the log,
//    and is a `member`.
// 3. a sees that the node c runs another server, so the old voter is lost (`isReplaced`). When c2 has caught up, one
//    joint change promotes it and demotes the old voter.
// 4. a removes the old server. The group tolerates one failure again, and no operator was needed.
import type { Millis, Random } from '@grp/core';
import type { MembershipStep } from '../../protocol/effects.ts';
import { allServers, isVoter } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { GroupMemory, PeerAnswer, PeerFacts, PeerQuestion, Phase, Replacement } from './facts.ts';

/** The settings of one server for its group. */
export interface GroupOptions {
  /** The name of this node. */
  readonly name: string;
  /** Its address for other servers. */
  readonly address: string;
  readonly label: string;
  /** Whether it was told to join other nodes. */
  readonly hasSeeds: boolean;
  /** The bounds for the number of voters. Undefined: only an operator changes the servers. */
  readonly voters: { readonly min: number; readonly max: number } | undefined;
  /** This server stays a learner, and gives up a vote that it has (default false). */
  readonly neverVotes?: boolean | undefined;
  /**
   * Releases before 0.1.0 also promote the learners of this group by themselves, so they are not pinned (default
   * false).
   */
  readonly wasAlwaysAutomatic?: boolean | undefined;
}

/** A running server with its address. */
export interface RunningServer {
  /** The name of its node. */
  readonly name: string;
  /** Its id in the group. After its directory was emptied, it has another one. */
  readonly id: ServerId;
  readonly address: string;
}

/** What this server sees around itself, without asking anybody. */
export interface Surroundings {
  /** Addresses that belong to the cluster, according to seeds, the membership or a list of servers. */
  readonly contacts: readonly string[];
  /** The names of some seeds are still looked up, so `contacts` is not complete. */
  readonly isLookingUp?: boolean | undefined;
  /** Where the servers of the configuration were last reached. */
  readonly members: readonly string[];
  /** Servers of older releases that ask to be added in another way than by their facts. */
  readonly announced: readonly RunningServer[];
  /** The host has found its disk full or failing. The log may not have noticed that yet. */
  readonly isDiskFull?: boolean | undefined;
  /** The state of this server differs from that of the majority. */
  readonly isAside?: boolean | undefined;
  /** Its state has only had the group's own bookkeeping, such as the registrations of file servers. */
  readonly isUnused?: boolean | undefined;
}

/** Who this server is, according to its directory. */
export interface ServerIdentity {
  readonly id: ServerId;
  readonly lineage?: string | undefined;
  /** The servers of its former group, if it has continued alone. */
  readonly former?: readonly ServerId[] | undefined;
  /** The lineage of that group, if it had one. */
  readonly formerLineage?: string | undefined;
  /** The store id of that group, by which its clients recognize the new one. */
  readonly formerStore?: string | undefined;
}

/** What is known about one address. */
export interface Peer {
  readonly address: string;
  /** The newest facts from there, also if it no longer responds. */
  facts: PeerFacts | undefined;
  /** Its last response to a request of this server. */
  verdict: PeerAnswer | undefined;
  /**
   * The time at which this server's id became final. The peer's proposal may be outdated until it responds to a later request.
   * Example: b proposes y, then takes x, and stops. Only a hears of that. c takes the final x from a, and still sees b with y.
   */
  unconfirmedSince?: Millis | undefined;
  heardAt: Millis;
  /** `unknown`: the first request has not ended yet. */
  reach: 'unknown' | 'answers' | 'silent';
  /**
   * One of the two servers was told that the other belongs to its cluster. An old address from the log is no such
   * sign, because a node of another cluster may have it now.
   */
  isInvited: boolean;
  /** The last time at which there was a reason to ask it. */
  wantedAt: Millis;
  /** When the last request was sent. */
  askedAt: Millis;
  isAsked: boolean;
  /** The facts of this server have changed since then. */
  hasNews: boolean;
  /** When the last request was sent that has ended, with or without a response. */
  checkedAt: Millis;
  /** How long that request took. */
  tookMs?: Millis;
  /** That request timed out, or got no connection. A refusal, in contrast, comes from a process that runs. */
  isUnreached?: boolean;
  /** Requests in a row that it refused, as a mute server does: see `hasMutePeer`. */
  refusals: number;
}

/** An effect that the host executes. */
export type GroupEffect =
  /** Respond with the input `observed`. */
  | { readonly type: 'observe' }
  /** Respond with the input `answered`. */
  | { readonly type: 'ask'; readonly to: string; readonly request: PeerQuestion }
  /** Respond with the input `saved`, when the data is synced. */
  | { readonly type: 'save'; readonly memory: GroupMemory }
  /** Respond with the input `changed`, whether the change has succeeded or not. */
  | { readonly type: 'change'; readonly steps: readonly MembershipStep[] }
  /** A server of the group has responded at this address. */
  | { readonly type: 'learn'; readonly id: ServerId; readonly address: string }
  /** The group exists without this server, whose log is empty. It must begin again with a new id. */
  | { readonly type: 'start-over' };

/** The state of `ManagerMachine`. */
export interface GroupState {
  readonly options: GroupOptions;
  readonly random: Random;
  readonly startedAt: Millis;
  /** Add this to `now` for the time of day. */
  readonly wallOffsetMs: number;
  now: Millis;
  /** Undefined: the directory is not read yet, or is empty. */
  identity: ServerIdentity | undefined;
  /** While the directory is empty: whether a list names this server as a first voter, and how many the list has. */
  search: { readonly listedCount: number | undefined } | undefined;
  /** Undefined: the log is not open. */
  status: RaftStatus | undefined;
  surroundings: Surroundings;
  /** When they last said `isLookingUp`. */
  lookingUpAt?: Millis;
  /** What is on disk. Nothing else is reported to others. */
  memory: GroupMemory;
  isSaving: boolean;
  readonly peers: Map<string, Peer>;
  /** The servers that have left the configuration since this process started, the last ones. */
  dropped: readonly ServerId[];
  /** Those of them of which `removals` says whether an operator has removed them. Releases before 0.1.0 do not say. */
  forgotten: readonly ServerId[];
  /** On the leader: since when each server of the configuration has been missing or leaving. */
  readonly goingSince: Map<ServerId, Millis>;
  /** On the leader: since when each server of the configuration has been missing. */
  readonly absentSince: Map<ServerId, Millis>;
  isChanging: boolean;
  /** Changes of an operator that are under way. */
  operatorChanges: number;
  /** After a change, the next one waits until then. */
  changeAt: Millis;
  /** Since when this server wants to give up its vote. */
  leavingSince: Millis | undefined;
  /** It leaves permanently, and not for a restart. */
  isRetiring?: boolean;
  /** The last time at which this server knew a leader. */
  ledAt: Millis;
  /** The last other leader that this server has followed since its process started. */
  followed?: ServerId;
  /** Whether this server may serve although it has not heard all its contacts: see `isChecking`. */
  hasChecked: boolean;
  /** When the log was first seen open. */
  openedAt: Millis | undefined;
  /** False until it is known that this server's directory does not also run at its old address: see `copies.ts`. */
  hasCheckedMove: boolean;
  /** Set if this server's directory is a copy of one that runs. It lasts until the process ends. */
  original: { readonly node: string; readonly hasOtherLabel: boolean } | undefined;
  isRemoved: boolean;
  /** Set as soon as this server knows that its group was replaced. `memory` has it when it is on disk. */
  gaveWay: Replacement | undefined;
  effects: GroupEffect[];
}

export function phaseOf({ identity, search, status }: GroupState): Phase {
  if (identity === undefined) return search === undefined ? 'starting' : 'looking';
  if (status === undefined) return 'starting';
  if (status.loss !== undefined) return 'member';
  return allServers(status.configuration).length === 0 && status.lastIndex === 0 ? 'new' : 'member';
}

/** Whether a server is in the newest configuration. */
export function hasServer({ status }: GroupState, id: ServerId | null | undefined): boolean {
  if (status === undefined || typeof id !== 'string') return false;
  return isVoter(status.configuration, id) || status.configuration.learners.includes(id);
}

/** Whether the log has another address for this server than the one that it has now. */
export function isMoved({ status, options }: GroupState): boolean {
  return (status?.configuration.addresses[status.id] ?? options.address) !== options.address;
}

/** Whether this server's disk may refuse the next entries. */
export function isFull({ status, surroundings }: GroupState): boolean {
  return status?.isLowOnSpace === true || surroundings.isDiskFull === true;
}

/** A peer that has sent its facts. */
export type KnownPeer = Peer & { readonly facts: PeerFacts };

export function isKnown(peer: Peer): peer is KnownPeer {
  return peer.facts !== undefined;
}

export function knownPeers({ peers }: GroupState): readonly KnownPeer[] {
  return [...peers.values()].filter(isKnown);
}
