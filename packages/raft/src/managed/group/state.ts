// The state of the group manager: what a server knows about its Raft group and about the other servers that it has met.
// Start here to read this directory. ADR 24 describes the design.
//
// Raft assumes that somebody chooses the servers, and that no disk is ever lost or cloned. The group manager
// (machine.ts) takes care of both. Servers poll each other for "facts" (facts.ts), which are reports about themselves.
// Facts travel outside the Raft log, so the manager also works without a quorum.
//
// A server is in one of four phases (`phaseOf`):
// - `starting`: it is reading its directory or opening its log. It becomes `looking` if it has no server id, and
//   otherwise `new` or `member`.
// - `looking`: its directory is empty, and it is searching for the group. It takes an id, either as one of the group's
//   first voters or as a new server, and returns to `starting`.
// - `new`: it has an id and an empty log. It becomes a `member` when a leader adds it.
// - `member`: it knows a configuration of the group. It stays a member, unless its log is empty and it `mustStartOver`.
//
// Independently of its phase, a server can be in the following conditions. A "fenced" server refuses to serve. Of two
// groups with the same name, the "stronger" is the one that ranks higher, first of all by having data.
//
// | The server is                            | Field or rule | Until                                 | File          |
// | ---------------------------------------- | ------------- | ------------------------------------- | ------------- |
// | fenced, as a clone of a running server   | `original`    | its process ends                      | `copies.ts`   |
// | fenced, because its group was replaced   | `gaveWay`     | its directory gets another lineage    | `descent.ts`  |
// | fenced by a stronger group of its name   | `rivalOf`     | that group is weaker, or is forgotten | `rivals.ts`   |
// | removed by an operator                   | `isRemoved`   | it is added again                     | `machine.ts`  |
// | quarantined, because its replica differs | `isAside`     | its replica equals the majority's     | `../check/`   |
//
// Invariants:
// 1. A server id stands for one disk. A node that has lost its disk rejoins the group under a new server id, because it
//    has forgotten its votes and could otherwise vote twice in a term.
// 2. A group's id becomes "final" when all voters have stored it, and then never changes. Servers with different final
//    ids exchange no Raft messages (`admits`). A group can also be restored from a backup, recovered from one surviving
//    server, or forked from a copy. It then gets a new "lineage", a tag that distinguishes its log from the original.
// 3. A server's `memory` is what it stores beside the log, such as the group's id. The server tells others about it
//    only once it is on disk, so a crash cannot undo what it has said.
// 4. Only the leader changes the configuration, through the log and one change at a time (`nextSteps`). Stale facts can
//    therefore cause an unnecessary change, but not a split brain.
// 5. The leader adds servers as learners. It promotes only learners that have caught up, and only if a majority of the
//    new voters is running (`voteSteps`). An operator's change needs the same majority (`missingMajority`).
//
// For example, the nodes a, b and c run the three voters, and a is the leader. Then c restarts with an empty disk.
// 1. c is `looking`. a responds with a final group id, so c takes a new server id, say c2, and becomes `new`.
// 2. c2 stores the group id, and asks in its facts to be added. a adds it as a learner, and a and b commit that change.
//    c2 receives the log and becomes a `member`.
// 3. a sees that node c now runs a different server, so the old voter is lost (`isReplaced`). When c2 has caught up,
//    one joint change promotes c2 and demotes the old voter.
// 4. a removes the old server. The group can tolerate a failure again, and no operator was needed.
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
  /** The address at which other servers reach this node. */
  readonly address: string;
  /** The label of the cluster. Nodes with different labels ignore each other. */
  readonly label: string;
  /** Whether this node was given "seeds", the addresses of other nodes to join. */
  readonly hasSeeds: boolean;
  /**
   * The bounds within which the leader adjusts the number of voters. If undefined, the leader makes no automatic
   * changes, and only an operator changes the servers.
   */
  readonly voters: { readonly min: number; readonly max: number } | undefined;
  /** This server stays a learner, and gives up its vote if it has one (default false). */
  readonly neverVotes?: boolean | undefined;
  /**
   * Even a preview (../old-data.ts) promoted this group's learners automatically. Learners that are left from one are
   * therefore not "pinned", which would keep them learners until an operator promotes them (default false).
   */
  readonly wasAlwaysAutomatic?: boolean | undefined;
}

/** A running server with its address. */
export interface RunningServer {
  /** The name of its node. */
  readonly name: string;
  /** Its id in the group. A node whose directory was emptied gets a new server id. */
  readonly id: ServerId;
  readonly address: string;
}

/** What this node knows without asking other servers. The manager rereads it regularly (the effect `observe`). */
export interface Surroundings {
  /** Addresses that belong to the cluster, according to the seeds, the cluster membership or a list of servers. */
  readonly contacts: readonly string[];
  /** The contacts that the operator has named in `--join`, a cluster file or `servers`, and not merely the membership. */
  readonly seeds?: readonly string[];
  /** The host names of some seeds are still being resolved, so `contacts` is incomplete. */
  readonly isLookingUp?: boolean | undefined;
  /** The addresses at which the servers of the configuration were last reached. */
  readonly members: readonly string[];
  /** This node has found its disk full or failing. The log may not have noticed that yet. */
  readonly isDiskFull?: boolean | undefined;
  /** The state of this server differs from that of the majority. */
  readonly isAside?: boolean | undefined;
  /** This server has applied only bookkeeping commands, such as the registrations of file servers (unused.ts). */
  readonly isUnused?: boolean | undefined;
}

/** Who this server is, according to its directory. */
export interface ServerIdentity {
  readonly id: ServerId;
  /** Set if the group was restored, recovered or forked. */
  readonly lineage?: string | undefined;
  /** If this server was recovered to continue alone: the other servers of its former group. */
  readonly former?: readonly ServerId[] | undefined;
  /** The lineage of the former group, if it had one. */
  readonly formerLineage?: string | undefined;
  /** The id under which clients knew the former group. It lets them recognize the new group as its successor. */
  readonly formerStore?: string | undefined;
  /** If this server was restored, recovered or forked alone: the group's ancestors (`GroupMemory.ancestors`). */
  readonly ancestors?: readonly string[] | undefined;
}

/** What this server knows about the server at one address, and the state of its polling of that address. */
export interface Peer {
  readonly address: string;
  /** The latest facts from this address. They are kept when the peer stops responding. */
  facts: PeerFacts | undefined;
  /** The peer's last response, which includes what it says about this server, such as whether it is a voter. */
  verdict: PeerAnswer | undefined;
  /**
   * Set to the current time when this server's group id becomes final, and cleared when the peer responds to a request
   * sent after that. In between, a different id in `facts` may be a stale proposal, and does not prove that the peer
   * belongs to another group.
   *
   * For example, b proposes y, then adopts x, and stops. Only a hears of the change. c takes the final id x from a, but
   * its last facts from b still say y.
   */
  unconfirmedSince?: Millis | undefined;
  /** When `facts` arrived, in a response or in a request from the peer. */
  heardAt: Millis;
  /** Whether the peer is responding. It is `unknown` until facts arrive or the first request ends. */
  reach: 'unknown' | 'answers' | 'silent';
  /**
   * Whether the peer is accepted as part of this cluster, because one of the two servers was told that the other
   * belongs to it (invitations.ts). An old address in the log is not enough, because a node of another cluster may have
   * that address by now.
   */
  isInvited: boolean;
  /** The last time there was a reason to poll this address. Addresses that are no longer wanted are forgotten. */
  wantedAt: Millis;
  /** When the last request was sent. */
  askedAt: Millis;
  /** A request is in flight. */
  isAsked: boolean;
  /** The next request should be sent without the usual pause, typically because this server's facts have changed. */
  hasNews: boolean;
  /** When the last completed request was sent, whether or not it got a response. */
  checkedAt: Millis;
  /** How long that request took. */
  tookMs?: Millis;
}

/** An action that `ManagerMachine`, which makes the decisions but does no I/O, asks the `GroupRunner` to perform. */
export type GroupEffect =
  /** Read the Raft status and the surroundings, and report them with the input `observed`. */
  | { readonly type: 'observe' }
  /** Poll a peer, and report the outcome with the input `answered`. */
  | { readonly type: 'ask'; readonly to: string; readonly request: PeerQuestion }
  /** Write `memory` to disk, and report the input `saved` once it is synced. */
  | { readonly type: 'save'; readonly memory: GroupMemory }
  /** Change the configuration, and report the input `changed` whether or not that succeeds. */
  | { readonly type: 'change'; readonly steps: readonly MembershipStep[] }
  /** Tell the network that a server of the group can be reached at this address. */
  | { readonly type: 'learn'; readonly id: ServerId; readonly address: string }
  /** Reopen the empty log under a new server id, because the group turns out to exist without this server. */
  | { readonly type: 'start-over' };

/** The state of `ManagerMachine`. */
export interface GroupState {
  readonly options: GroupOptions;
  readonly random: Random;
  readonly startedAt: Millis;
  /** Add this to `now` to get the wall-clock time. */
  readonly wallOffsetMs: number;
  now: Millis;
  /** Undefined if the directory is empty or has not been read yet. */
  identity: ServerIdentity | undefined;
  /** True in the phase `looking`. */
  isLooking: boolean;
  /** Undefined while the log is not open. */
  status: RaftStatus | undefined;
  surroundings: Surroundings;
  /** The last time at which `surroundings.isLookingUp` was true. */
  lookingUpAt?: Millis;
  /** What this server has stored about its group. It is updated only after a write has completed (invariant 3). */
  memory: GroupMemory;
  isSaving: boolean;
  /** The peers by address. */
  readonly peers: Map<string, Peer>;
  /** The servers that have most recently left the configuration, for any reason, as far as this process has seen. */
  dropped: readonly ServerId[];
  /** On the leader: since when each server of the configuration has been missing. */
  readonly absentSince: Map<ServerId, Millis>;
  /** An automatic change of the configuration is in progress. */
  isChanging: boolean;
  /** How many changes by an operator are in progress. Automatic changes pause while there are any. */
  operatorChanges: number;
  /** The earliest time for the next automatic change. */
  changeAt: Millis;
  /** Set while this server is "leaving": it is about to stop, and asked at this time to give up its vote. */
  leavingSince: Millis | undefined;
  /** This server is leaving permanently, rather than for a restart. */
  isRetiring?: boolean;
  /** The last time at which this server knew a leader. */
  ledAt: Millis;
  /** The last leader, other than itself, that this server has followed since its process started. */
  followed?: ServerId;
  /**
   * Before a sole voter serves, it checks whether other nodes run a rival group of the same name (`isChecking`). True
   * once that check is over, or if none is needed.
   */
  hasChecked: boolean;
  /** When the log was first seen open. */
  openedAt: Millis | undefined;
  /** False until it is known that this server's directory does not also run at its old address: see `copies.ts`. */
  hasCheckedMove: boolean;
  /**
   * Set if this server's directory is a copy of a running server's. It names the original's node, and stays set until
   * the process ends.
   */
  original: { readonly node: string; readonly hasOtherLabel: boolean } | undefined;
  /** A peer has reported that an operator removed this server from the group. */
  isRemoved: boolean;
  /** Set as soon as this server learns that its group was replaced. `memory.gaveWay` follows once that is on disk. */
  gaveWay: Replacement | undefined;
  /** The effects that the current step has produced so far. */
  effects: GroupEffect[];
}

export function phaseOf({ identity, isLooking, status }: GroupState): Phase {
  if (identity === undefined) return isLooking ? 'looking' : 'starting';
  if (status === undefined) return 'starting';
  // A server that has lost its log to corruption may look empty, but must keep its id and its lineage.
  if (status.loss !== undefined) return 'member';
  return allServers(status.configuration).length === 0 && status.lastIndex === 0 ? 'new' : 'member';
}

/** Whether a server is in the newest configuration. */
export function hasServer({ status }: GroupState, id: ServerId | null | undefined): boolean {
  if (status === undefined || typeof id !== 'string') return false;
  return isVoter(status.configuration, id) || status.configuration.learners.includes(id);
}

/** Whether this server's current address differs from the address that the configuration has for it. */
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
