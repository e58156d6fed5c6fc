// Defines the `ClusterModel`, on which the console and `grp top` base their diagnosis (see ../health), and the
// questions that they ask about a node. cluster-model.ts builds the model, which has one `NodeRow` for each node.
//
// One node collects the "documents" of all nodes, which are the JSON responses of their status routes. That node is
// called "the node that was asked", and its row has `isSelf`.
//
// A row has two sources of truth about whether its node is running: its `state` in the SWIM membership of the node that
// was asked, and its `reach`. They can disagree, for example because SWIM takes a while to notice a crash. Functions
// such as `isRunning`, `hasEnded` and `shownState` combine the two.
//
// Two more flags of a row describe a partition. `isAcross` means that the node that was asked considers this node down
// although it is known to be running, and `isCutOff` that this node is on the smaller side. Suppose that we ask n1 in
// the partition n1 | n2 n3, and that it can still fetch the status of n2 and n3. They are then across, and n1 is cut
// off.
//
// A "role" is a service that a node runs, such as swim, gms (group multicast) or dfs (the file store). Only in a Raft
// server's status does `role` mean leader, follower and so on.
import { currentNodeOf, type NodeName, type ServerId, type ServerOnNode, type ServerReport } from '@grp/core/internal';
import type { Side } from './partition.ts';
import type { Json } from './read.ts';

/** A node's status in the SWIM membership. If it is not listed there, its `reach` determines the state. */
export type MemberState = 'alive' | 'suspect' | 'down' | 'left' | 'unknown';

/** A position in a Raft log, or in the message sequence of a multicast group. */
export interface Position {
  /** The Raft term, or the id that the multicast group got at its creation. Compare positions only within an era. */
  readonly era: string;
  readonly index: number;
}

/** How well the file versions in the file store are replicated, as counted by one of its servers. */
export interface Replication {
  /** The lowest number of replicas of any version that has at least one. Undefined if there is no such version. */
  readonly replicasMin: number | undefined;
  /** The number of versions with a replication factor of 1. */
  readonly single: number;
  /** The number of readable versions with too few replicas, although a running server could take another. */
  readonly underReplicated: number;
  /** The number of versions whose content no running server can supply. */
  readonly unreadable: number;
}

/** How a node takes part in one Raft group. */
export interface RaftServer {
  readonly group: string;
  readonly node: NodeName;
  /** The server's id. A node whose disk was emptied runs a server with a new id, which is not a voter at first. */
  readonly id: ServerId;
  readonly role: string;
  readonly term: number;
  readonly leader: NodeName | undefined;
  /** The servers that, as far as this one knows, now run on a different node from the one they were created on. */
  readonly moved?: readonly ServerOnNode[];
  readonly commit: number;
  /** The last entry that the server has both stored durably and applied. */
  readonly position?: Position | undefined;
  readonly voters: readonly ServerId[];
  /** The server's status in the form that `judgeGroup`, the health check of a Raft group, takes. */
  readonly facts?: Omit<ServerReport, 'node' | 'ageMs'>;
}

/** A Raft group, merged from the reports of its servers. */
export interface RaftGroup {
  readonly name: string;
  /** The newest term that any server reports. `leader` is the leader of that term. */
  readonly term: number;
  readonly leader: NodeName | undefined;
  readonly voters: readonly ServerId[];
  readonly servers: readonly RaftServer[];
}

/** A node's view of its multicast group (the role gms). */
export interface MulticastStatus {
  readonly group: string;
  readonly status: string;
  /** The id of the current view, which is the agreed list of members. */
  readonly view: number;
  readonly leader: string | undefined;
  readonly members: readonly string[];
  /** An id that is set when the group is created. It distinguishes groups that have the same name. */
  readonly founding?: string;
  /** The group's quorum rule. With `none`, even a single member continues. */
  readonly quorum?: string;
  /** The sequence number of the last message that the node has delivered. */
  readonly sequence: number;
  /** A hash of all messages up to `sequence`, in order. Members with the same `sequence` should have the same hash. */
  readonly orderHash: string;
}

/** The reason why one of a node's roles is not ready, or a warning about a role that still works. */
export interface Reason {
  /** The name of a role or Raft group, or `disk` for the data disk, or `node` for the process as a whole. */
  readonly role: string;
  /** The kind of reason, such as `no-leader`. Empty if the node has sent no code. */
  readonly code: string;
  /** The reason as text for the operator. */
  readonly words: string;
  /** A command that helps. It also appears in `words`. */
  readonly command?: string;
  /** When the condition began, in Unix ms. */
  readonly since: number | undefined;
  /** The condition is recent enough to be normal, for example during an election or just after the node's start. */
  readonly isBrief: boolean;
}

/** What one node reports about itself, and what the other nodes know about it. Times are in Unix ms. */
export interface NodeRow extends Side {
  readonly name: string;
  readonly isSelf: boolean;
  /** Its status in the membership of the node that was asked. */
  readonly state: MemberState;
  /** Its SWIM address. Empty if the membership does not list it. */
  readonly address: string;
  /** The addresses of its roles, from the membership. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly rttMs: number | undefined;
  /**
   * When `state` last changed. If the node is down and SWIM has no such time, when it last responded. If it was cut off
   * before it ended, see `withCrashTime` in cluster-model.ts. The overview replaces it with the time in the history.
   */
  readonly changedAt: number | undefined;
  /**
   * The outcome of asking the node for its documents:
   * - `ok`: it has responded.
   * - `silent`: the request timed out, or its host is unreachable.
   * - `refused`: the connection was refused, or another node now has its address.
   * - `denied`: it has rejected our token.
   * - `unseen`: it accepts connections but does not answer, perhaps because it has another cluster key.
   * - `failed`: any other error.
   * - `skipped`: it was not asked.
   * - `late`: it has only just stopped responding (see `LastResponses`).
   */
  readonly reach: string;
  /** The failure in `reach`, as text for the operator. */
  readonly reason: string;
  /** The node has responded, but without the document `node.status`, usually because that took too long. */
  readonly lacksStatus?: boolean;
  /** When it last responded. Undefined if it is responding now, or has not been seen to respond. */
  readonly silentSince: number | undefined;
  /** The age of its documents, if it is `late` and they come from an earlier response. */
  readonly ageMs?: number | undefined;
  readonly http: string | undefined;
  /** Its S3 endpoint, with the number of requests and failures since the start. */
  readonly s3: { readonly url: string; readonly requests: number; readonly failed: number } | undefined;
  /** The roles that it reports or, if it reports none, the names of the ports that it announces. */
  readonly roles: readonly string[];
  /** Its release, or empty if its status is missing. Callers test `version === ''` to detect a missing status. */
  readonly version: string;
  readonly startedAt: number | undefined;
  /** It has only just started, so most of its reasons are treated as brief. */
  readonly isNew?: boolean;
  readonly notReady: readonly Reason[];
  readonly warnings: readonly Reason[];
  /** The disk that holds its data directory. Undefined if it has no data directory. */
  readonly disk: { readonly bytes: number; readonly freeBytes: number; readonly folder: string } | undefined;
  /** The data disk hangs, or has an error other than being full. */
  readonly diskFails?: true;
  readonly memoryBytes: number | undefined;
  /** The number of CPU cores that it is using. */
  readonly cores: number | undefined;
  /** How far its clock is ahead of ours, and when its clock last jumped (or else when it started), by our clock. */
  readonly clock: { readonly aheadMs: number; readonly setAt: number } | undefined;
  /** The fingerprint of its cluster key, or `none` if it has no key. Undefined if it does not report this. */
  readonly key: string | undefined;
  readonly startCommand: string | undefined;
  /** The time of the newest event in its history, by its own clock. */
  readonly newestEventAt: number;
  /** It writes a recording that the lab can replay. */
  readonly isRecorded: boolean;
  /** Descriptions of the network faults that are being injected on purpose. */
  readonly faults: readonly string[];
  readonly group: MulticastStatus | undefined;
  readonly raft: readonly RaftServer[];
  /** Its positions about five seconds ago, keyed by the name of the Raft group or by `gms`. See `isLagging`. */
  readonly earlier?: ReadonlyMap<string, Position>;
  readonly replication?: Replication | undefined;
  /** What its roles say about themselves, by role. */
  readonly summaries?: ReadonlyMap<string, string>;
  /** Its own view of the membership. Empty if it has not sent its member list. */
  readonly sees: ReadonlyMap<string, MemberState>;
  /** When each state in `sees` last changed, by our clock. */
  readonly seenSince?: ReadonlyMap<string, number>;
}

/** A job that runs on a schedule. Times are in Unix ms. */
export interface ScheduledJob {
  readonly name: string;
  readonly schedule: string;
  readonly next: number | undefined;
  readonly isPaused: boolean;
  readonly isRunning: boolean;
  /** The host, start and duration of the last run. Undefined if the job has not run yet. */
  readonly last: { readonly host: string; readonly startedAt: number; readonly tookMs: number | undefined } | undefined;
  /** How the last run ended. */
  readonly result: string;
  readonly error: string;
  /** Why the job is failing, if the cause is something other than a run that has ended in failure. */
  readonly problem?: string | undefined;
  /** The key-value store has no leader, so no run can begin. `summarize` sets this. */
  readonly isBlocked?: boolean;
  /** When the job began to fail. Undefined if it is not failing. */
  readonly failingSince: number | undefined;
}

/** The state of the whole cluster, merged from the documents of all nodes. */
export interface ClusterModel {
  readonly rows: readonly NodeRow[];
  readonly raft: readonly RaftGroup[];
  readonly jobs: readonly ScheduledJob[];
  /** The document `dfs.repair`, about the replicas that the file store still has to create. Empty if there is none. */
  readonly repair: Json;
  /** The number of messenger channels that the trackers know, summed over all nodes. */
  readonly trackerGroups: number;
  /** The paths of the key file and token file of the node that was asked. Suggested commands include them. */
  readonly files: { readonly key: string | undefined; readonly token: string | undefined };
  /** The replication factor of new files. Undefined if the node that was asked does not report its settings. */
  readonly dfsReplicas: number | undefined;
}

/** Whether the node is running as far as we know, on either side of a partition. A suspect node counts as running. */
export function isRunning(row: NodeRow): boolean {
  return row.isAcross === true || row.state === 'suspect' || (row.state === 'alive' && !isUnheard(row));
}

/** Whether the node is running and is not cut off by a partition. */
export function isThere(row: NodeRow): boolean {
  return isRunning(row) && row.isCutOff !== true;
}

/** Returns the names of the nodes that have answered the request, or are known to be running across a partition. */
export function respondingIn(rows: readonly NodeRow[]): readonly string[] {
  return rows.filter(({ reach, isAcross }) => reach === 'ok' || isAcross === true).map(({ name }) => name);
}

/**
 * Whether the node's process has ended, as shown by a refused connection. A timeout does not show this, because the
 * node may only be paused or cut off.
 */
export function hasEnded(row: Pick<NodeRow, 'reach'>): boolean {
  return row.reach === 'refused';
}

/**
 * Returns when the node entered its current state. For a silent node, this is its last response. The membership still
 * lists such a node as alive, so `changedAt` would say when it joined.
 */
export function stateSince(row: NodeRow): number | undefined {
  return localState(row) === 'silent' ? row.silentSince : (row.changedAt ?? row.silentSince);
}

/**
 * Returns the state to show to the operator. Unlike `localState`, it is the same on both sides of a partition: nodes on
 * the smaller side are `cut`, and nodes on the larger side are not shown as down.
 */
export function shownState(row: NodeRow): ReturnType<typeof localState> | 'cut' {
  if (row.isCutOff) return 'cut';
  return localState(row.isAcross ? { ...row, state: 'alive' } : row);
}

/**
 * Returns the node's state in the membership of the node that was asked, but refines `alive`. Such a node is `silent`
 * if it does not respond, `unknown` if we have no response from it for another reason, and `unready` if one of its
 * roles has been unready for more than a moment.
 */
export function localState(row: NodeRow): MemberState | 'silent' | 'unready' {
  if (row.state !== 'alive') return row.state;
  if (isUnheard(row)) return 'silent';
  if (row.reach !== 'ok' && row.version === '') return 'unknown';
  return row.notReady.some(({ isBrief }) => !isBrief) ? 'unready' : 'alive';
}

/**
 * Whether the node has not yet reached the position that its leader had five seconds ago. The leader's current position
 * would be useless, because under load every follower is slightly behind it. Returns false for a `late` node, whose
 * documents are too old to tell.
 * @param of the name of a Raft group, or `gms` for the multicast group
 */
export function isLagging(row: NodeRow, of: string, leader: NodeRow | undefined): boolean {
  const { reach, raft, group } = row;
  const own =
    of === 'gms'
      ? group && { era: group.founding ?? '', index: group.sequence }
      : raft.find((one) => one.group === of)?.position;
  const wanted = leader?.earlier?.get(of);
  return reach === 'ok' && wanted !== undefined && own?.era === wanted.era && own.index < wanted.index;
}

/** Whether the node shows no sign of life, because its process has ended or it is paused or cut off. */
export function isUnheard({ reach }: Pick<NodeRow, 'reach'>): boolean {
  return reach === 'silent' || reach === 'refused';
}

/** Whether we cannot get the node's status although it may well be running. */
export function isUnseen({ reach }: Pick<NodeRow, 'reach'>): boolean {
  return reach === 'unseen' || reach === 'failed';
}

/** Returns the node that runs the server `id` of a Raft group, or that last ran it. */
export function nodeIn({ servers }: Pick<RaftGroup, 'servers'>, id: ServerId): NodeName {
  return currentNodeOf(id, [...servers, ...servers.flatMap(({ moved = [] }) => moved)]);
}
