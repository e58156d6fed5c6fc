// Turns the raw reports of all nodes into a typed `ClusterModel`, on which the console and `grp top` base their
// diagnosis (see ../health).
//
// The input is the response of `/v1/cluster/nodes`. For each node, it has the node's "documents" (the JSON responses of
// its status routes) and its `reach` (the outcome of asking for them). "The node that was asked" is the one that
// collected this response, and `isSelf` marks it. The documents are untrusted and may come from any release, so they
// are parsed with the tolerant functions of read.ts.
//
// `clusterModel` builds a `NodeRow` for each node, marks the nodes that a partition has cut off (partition.ts), and
// merges the nodes' views of each Raft group. Callers that poll go through `LastResponses`, which hides brief timeouts.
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
import {
  defined,
  groupBy,
  bestInformed,
  builtInGroups,
  currentNodeOf,
  firstNodeOf,
  type NodeName,
  type ServerId,
  type ServerOnNode,
  type ServerReport,
} from '@grp/core/internal';
import { healthTraits } from '@grp/host/api';
import { withSides, type Side } from './partition.ts';
import { number, record, records, text, texts, type Json } from './read.ts';

/** A node's status in the SWIM membership. For a node that is not listed there, see `stateWithoutSwim`. */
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
  /** The kind of reason, such as `no-leader`. Empty if the node's release is too old to send a code. */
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
   * before it ended, see `withCrashTime`.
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
  readonly isMute?: boolean;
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
  /** It started less than `startMs` ago, so most of its reasons are treated as brief. */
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

/** A node that has not responded for less than this long is considered slow, not failed. */
const slowMs = 3_000;
/** The maximum number of nodes that `LastResponses` reads from one response. */
const rememberedMax = 1_000;

/**
 * Remembers each node's last response, so that one slow response does not make the diagnosis flap. If a request ends
 * as `silent` or `failed` within three seconds of the node's last response, the node is reported as `late`, with the
 * documents of that response. Other failures, such as a refused connection, are reported immediately.
 */
export class LastResponses {
  readonly #last = new Map<string, { readonly node: Json; readonly at: number }>();
  /** For each node that has never responded, the time of the first failed request. */
  readonly #firstFailedAt = new Map<string, number>();

  /**
   * Builds the model from a response of `/v1/cluster/nodes`. Call it with every response.
   * @param now the current time in Unix ms
   */
  take(document: unknown, now: number): ClusterModel {
    const nodes = records(record(document)['nodes']).slice(0, rememberedMax);
    const names = new Set(nodes.map((node) => node['name']));
    for (const known of [this.#last, this.#firstFailedAt]) {
      for (const name of known.keys()) if (!names.has(name)) known.delete(name);
    }
    return clusterModel({ nodes: nodes.map((node) => this.#applyGracePeriod(node, now)) }, now);
  }

  #applyGracePeriod(node: Json, now: number): Json {
    const name = text(node['name'], '?');
    if (node['reach'] === 'ok') {
      this.#last.set(name, { node, at: now });
      this.#firstFailedAt.delete(name);
      return node;
    }
    const last = this.#last.get(name);
    const since = last?.at ?? this.#firstFailedAt.get(name) ?? now;
    if (last === undefined) this.#firstFailedAt.set(name, since);
    const isSlow = (node['reach'] === 'silent' || node['reach'] === 'failed') && Math.abs(now - since) < slowMs;
    return {
      ...node,
      ...(isSlow && { reach: 'late', reason: '', documents: last?.node['documents'] ?? {} }),
      silentSince: last?.at,
    };
  }
}

/** The maximum number of Raft groups, positions or role summaries that are read from one node's documents. */
const entriesMax = 64;

/** Returns the Raft groups that a node may have: the built-in ones, and any others that it has sent a status for. */
function raftGroupNamesOf(node: Json | undefined): readonly string[] {
  const reported = Object.keys(record(node?.['documents'])).flatMap(
    (name) => /^raft\.status (.+)$/.exec(name)?.[1] ?? [],
  );
  return [...new Set([...builtInGroups, ...reported.toSorted()])].slice(0, entriesMax);
}

/** Builds the model from a single response of `/v1/cluster/nodes`, without the grace period of `LastResponses`. */
export function clusterModel(document: unknown, now: number): ClusterModel {
  const nodes = records(record(document)['nodes']);
  const self = nodes.find((node) => node['isSelf'] === true);
  const members = new Map(
    records(documentOf(self, 'swim.members')['members']).map((member) => [text(member['name'], '?'), member]),
  );
  const respondedAt = lastResponsesOfServers(self);
  const settings = documentOf(self, 'node.settings');

  // A member that is missing from the response gets a row too.
  const unasked = [...members.keys()].filter((name) => !nodes.some((node) => node['name'] === name));
  const reported = [...nodes, ...unasked.map((name) => ({ name, reach: 'skipped' }))]
    .map((node) => rowOf(node, { members, respondedAt, now }))
    .toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const sided = withSides(reported, hasEnded); // adds `isAcross` and `isCutOff`
  const rows = sided.map((row) => withCrashTime(row, sided));

  return {
    rows,
    raft: raftGroups(rows),
    jobs: jobsOf(nodes),
    repair: nodes.map((node) => documentOf(node, 'dfs.repair')).find((one) => Object.keys(one).length > 0) ?? {},
    trackerGroups: nodes.flatMap((node) => records(documentOf(node, 'tracker.groups')['groups'])).length,
    files: { key: text(settings['keyFile']) || undefined, token: text(settings['tokenFile']) || undefined },
    // 3 is the default replication factor.
    dfsReplicas: 'node.settings' in record(self?.['documents']) ? number(settings['dfsReplicas'], 3) : undefined,
  };
}

/**
 * Corrects the time of a node that has crashed behind a partition. The node that was asked has listed it as down ever
 * since the partition began. It was still running when it last responded, and until its own side declared it down.
 */
function withCrashTime(row: NodeRow, rows: readonly NodeRow[]): NodeRow {
  const { name, state, changedAt, silentSince = 0 } = row;
  const self = rows.find(({ isSelf }) => isSelf)?.name ?? '';
  if (state !== 'down' || changedAt === undefined || row.isAcross === true) return row;
  const declaredAt = rows.flatMap(({ sees, seenSince, startedAt = 0 }) => {
    // A node on the other side has lost the node that was asked, and may have found it again since.
    const wasAcross = sees.get(self) === 'down' || (seenSince?.get(self) ?? 0) > changedAt;
    return wasAcross && startedAt < changedAt && sees.get(name) === 'down' ? (seenSince?.get(name) ?? []) : [];
  });
  return { ...row, changedAt: Math.max(changedAt, silentSince, ...declaredAt) };
}

/**
 * Returns when each node's Raft servers last responded to the node that was asked. Without SWIM, this shows how long a
 * node has been down.
 */
function lastResponsesOfServers(self: Json | undefined): ReadonlyMap<string, number> {
  const servers = raftGroupNamesOf(self).flatMap((group) =>
    records(documentOf(self, `raft.status ${group}`)['servers']),
  );
  const times = servers.map(
    (one) => [currentNodeOf(text(one['id']), movedIn([one])), Date.parse(text(one['answeredAt']))] as const,
  );
  // A node can appear once for each group. Sort by time, so that its latest response overwrites the others.
  return new Map(times.filter(([, at]) => !Number.isNaN(at)).toSorted(([, a], [, b]) => a - b));
}

/** What the node that was asked knows about the other nodes. */
interface RowContext {
  readonly members: ReadonlyMap<string, Json>;
  readonly respondedAt: ReadonlyMap<string, number>;
  readonly now: number;
}

/** Builds a node's row from its entry in the response, and from what the node that was asked knows about it. */
function rowOf(node: Json, { members, respondedAt, now }: RowContext): NodeRow {
  const name = text(node['name'], '?');
  const member = record(members.get(name));
  const status = documentOf(node, 'node.status');
  const { memoryBytes, cores, wallMs, clockSetMs } = record(status['process']);
  // Only a fresh response shows the clock's offset. The documents of a `late` node contain an old time.
  const aheadMs = node['reach'] === 'ok' && typeof wallMs === 'number' ? wallMs - now : undefined;
  const address = text(member['address']);
  const announced = portsOf(address, text(record(member['tags'])['ports']));
  const roles = texts(status['roles']);
  const state = members.has(name) ? stateOf(member['status']) : stateWithoutSwim(node);
  const silentSince = optional(node['silentSince']);
  const disk = record(status['disk']);
  const s3 = record(status['s3']);
  const listed = records(documentOf(node, 'swim.members')['members']);
  return {
    name,
    isSelf: node['isSelf'] === true,
    state,
    address,
    addresses: announced,
    rttMs: optional(member['rttMs']),
    changedAt:
      (Date.parse(text(member['changedAt'])) || undefined) ??
      (state === 'down' ? (silentSince ?? respondedAt.get(name)) : undefined),
    reach: text(node['reach'], 'failed'),
    reason: text(node['reason']),
    isMute: node['reach'] === 'ok' && !('node.status' in record(node['documents'])),
    silentSince,
    ageMs: node['reach'] === 'late' && silentSince !== undefined ? now - silentSince : undefined,
    http: httpOf(node['http']),
    s3:
      text(s3['url']) === ''
        ? undefined
        : { url: text(s3['url']), requests: number(s3['requests']), failed: number(s3['failed']) },
    roles: roles.length > 0 ? roles : Object.keys(announced),
    version: text(status['version']),
    startedAt: Date.parse(text(status['startedAt'])) || undefined,
    isNew: isNewNode(status),
    notReady: reasonsOf(status, 'notReady', aheadMs),
    warnings: reasonsOf(status, 'warnings', aheadMs),
    disk:
      number(disk['bytes']) > 0
        ? { bytes: number(disk['bytes']), freeBytes: number(disk['freeBytes']), folder: text(disk['folder']) }
        : undefined,
    ...(disk['state'] === 'failing' && { diskFails: true }),
    memoryBytes: optional(memoryBytes),
    cores: optional(cores),
    clock: aheadMs === undefined ? undefined : { aheadMs, setAt: number(clockSetMs) - aheadMs },
    key: node['hasOtherKey'] === true ? 'other' : keyOf(status),
    startCommand: text(status['startCommand']) || undefined,
    newestEventAt: number(status['newestEventAt']),
    isRecorded: Object.keys(documentOf(node, 'node.recording')).length > 0,
    faults: faultTexts(record(status['faults'])),
    group: groupOf(node),
    raft: raftOf(node, name),
    earlier: positionsIn(record(status['earlierPositions'])),
    replication: replicationOf(documentOf(node, 'dfs.store')),
    summaries: new Map(
      Object.entries(record(status['summaries']))
        .slice(0, entriesMax)
        .map(([role, words]) => [role, text(words)]),
    ),
    sees: new Map(listed.map((one) => [text(one['name'], '?'), stateOf(one['status'])])),
    seenSince: new Map(
      listed.map((one) => [text(one['name'], '?'), byOurClock(Date.parse(text(one['changedAt'])) || 0, aheadMs)]),
    ),
  };
}

/** Converts a time of a node's clock. An offset of less than 5 s is ignored, because it may be just the response's delay. */
function byOurClock(at: number, aheadMs = 0): number {
  return Math.abs(aheadMs) < 5_000 ? at : at - aheadMs;
}

const keyOf = ({ key }: Json): string | undefined => (key === null ? 'none' : text(key) || undefined);

const optional = (value: unknown): number | undefined => (typeof value === 'number' ? value : undefined);

function positionsIn(reported: Json): ReadonlyMap<string, Position> {
  const positionOf = ({ era, index }: Json): Position => ({ era: text(era), index: number(index) });
  const some = Object.entries(reported).slice(0, entriesMax);
  return new Map(some.map(([of, position]) => [of, positionOf(record(position))]));
}

function replicationOf(store: Json): Replication | undefined {
  if (!('replication' in store)) return undefined;
  const { replicasMin, single, underReplicated, unreadable } = record(store['replication']);
  return {
    replicasMin: optional(replicasMin),
    single: number(single),
    underReplicated: number(underReplicated),
    unreadable: number(unreadable),
  };
}

/** Returns the state of a node that the membership does not list, based on the outcome of asking it. */
function stateWithoutSwim(node: Json): MemberState {
  const reach = text(node['reach']);
  const hasResponded = Object.keys(record(node['documents'])).length > 0;
  if (reach === 'ok' || (reach === 'late' && hasResponded)) return 'alive';
  return isUnheard({ reach }) ? 'down' : 'unknown';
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

/** The time that a node is given after its start for its roles to become ready. */
const startMs = 15_000;
/**
 * How long a reason is considered brief. `notReady` leaves time for an election or a view change. `warnings` prevents
 * warnings about a host that is only busy for a moment.
 */
const briefMs = { notReady: 3_000, warnings: 20_000 };

const isNewNode = (status: Json): boolean => number(status['uptimeMs'], startMs) < startMs;

/**
 * Returns the time at which the node wrote its status, by its own clock. Without it, this falls back to
 * start time plus uptime, which is wrong if the clock has been set since the start.
 */
function timeOfNode({ process, startedAt, uptimeMs }: Json): number {
  return number(record(process)['wallMs'], Date.parse(text(startedAt)) + number(uptimeMs, startMs));
}

/**
 * Reads the reasons why a node is not ready, or its warnings.
 * @param aheadMs how far the node's clock is ahead of ours
 */
function reasonsOf(status: Json, kind: keyof typeof briefMs, aheadMs = 0): readonly Reason[] {
  const now = timeOfNode(status);
  return records(status[kind]).map((one) => {
    const reported = Date.parse(text(one['since'])) || undefined;
    const [role, code] = [text(one['role'], '?'), text(one['code'])];
    // If the clock was set back, `reported` can lie far in the future. `Math.abs` keeps that from counting as recent.
    const isNew = isNewNode(status) || (reported !== undefined && Math.abs(now - reported) < briefMs[kind]);
    const since = reported && byOurClock(reported, aheadMs);
    const words = text(one['reason'], 'it is not ready');
    const command = text(one['command']) || undefined;
    // A store that is near its limit will not shrink by itself, so report it immediately. The heap (role `node`) is
    // different, because garbage collection may free it.
    const isFilling = role !== 'node' && code.endsWith('-limit');
    // Problems of the disk get no grace period either, nor do codes that are not expected to pass quickly.
    const isBrief = isNew && role !== 'disk' && !healthTraits(code).isLasting && !isFilling;
    return { role, code, words, since, isBrief, ...defined({ command }) };
  });
}

function groupOf(node: Json): MulticastStatus | undefined {
  const view = documentOf(node, 'gms.view');
  if (typeof view['status'] !== 'string') return undefined;
  const [currentView, delivered] = [record(view['view']), record(view['delivered'])];
  const members = records(currentView['members']);
  return {
    group: text(view['group'], 'default'),
    status: text(view['status']),
    view: number(currentView['id']),
    leader: text(members.find(({ id }) => id === currentView['leader'])?.['name']) || undefined,
    members: members.map((member) => text(member['name'], '?')),
    founding: text(view['founding']),
    quorum: text(view['quorum']),
    sequence: number(delivered['sequence']),
    orderHash: text(delivered['orderHash']),
  };
}

/** Returns those `servers` of a Raft status that now run on a different node from the one they were created on. */
function movedIn(servers: readonly Json[]): readonly ServerOnNode[] {
  const all = servers.map((one) => ({ id: text(one['id']), node: text(one['node']) }));
  return all.filter(({ id, node }) => node !== '' && node !== firstNodeOf(id));
}

/** Returns the node that runs the server `id` of a Raft group, or that last ran it. */
export function nodeIn({ servers }: Pick<RaftGroup, 'servers'>, id: ServerId): NodeName {
  return currentNodeOf(id, [...servers, ...servers.flatMap(({ moved = [] }) => moved)]);
}

/** Returns the node's server in each Raft group for which it has sent a status. */
function raftOf(node: Json, name: string): readonly RaftServer[] {
  return raftGroupNamesOf(node).flatMap((group) => {
    const status = documentOf(node, `raft.status ${group}`);
    if (typeof status['term'] !== 'number') return [];
    const moved = movedIn(records(status['servers']));
    return [
      {
        group: text(status['group'], group),
        node: name,
        id: text(status['id'], name),
        role: text(status['role'], '?'),
        term: number(status['term']),
        leader: currentNodeOf(text(status['leader']), moved) || undefined,
        moved,
        commit: number(status['commitIndex']),
        position: {
          era: String(status['term']),
          index: Math.min(number(status['appliedIndex'], Infinity), number(status['durableIndex'], Infinity)),
        },
        voters: texts(status['voters']),
        facts: factsIn(status, name),
      },
    ];
  });
}

/** Converts a server's Raft status for the health check. */
function factsIn(status: Json, node: string): NonNullable<RaftServer['facts']> {
  const id = text(status['id'], node);
  const [voters, outgoing, learners] = [texts(status['voters']), texts(status['outgoing']), texts(status['learners'])];
  // An empty server has no data that the group relies on.
  const isEmpty = status['removed'] === true || (status['lastIndex'] === 0 && voters.length === 0);
  return {
    id,
    state: status['recovering'] === true ? 'starting' : isEmpty ? 'empty' : 'member',
    leader: status['role'] === 'leader' ? id : text(status['leader']) || undefined,
    term: number(status['term']),
    servers: { voters, outgoing, learners },
    // `serversIndex` may be any index from the entry that set `servers` to the end of the log.
    serversIndex: number(status['lastIndex']),
    isCaughtUp: 'caughtUp' in status ? status['caughtUp'] === true : undefined,
    isLeaving: status['leaving'] === true,
    isFull: status['full'] === true,
    // A barred server is not promoted to a voter automatically.
    isBarred: texts(status['permanentLearners']).includes(id),
  };
}

/** Merges the servers' reports into one entry for each Raft group. */
function raftGroups(rows: readonly NodeRow[]): readonly RaftGroup[] {
  const groups = groupBy(
    rows.flatMap(({ raft }) => raft),
    ({ group }) => group,
  );
  return [...groups].map(([name, servers]) => {
    const term = Math.max(...servers.map((server) => server.term));
    const inNewestTerm = servers.filter((server) => server.term === term);
    const leaderSource =
      inNewestTerm.find(({ role }) => role === 'leader') ?? inNewestTerm.find(({ leader }) => leader !== undefined);
    // If the leader's own report is missing, take the word of a follower.
    const followed = leaderSource?.role === 'leader' ? leaderSource.node : leaderSource?.leader;
    // A leader that has stepped down knows so before its followers do, so its own report overrides theirs.
    const hasSteppedDown = inNewestTerm.some(
      (one) => one.node === followed && one.role !== 'leader' && one.leader === undefined,
    );
    const leader = hasSteppedDown ? undefined : followed;

    // Take the voters from the server with the most trustworthy configuration, preferably the leader.
    const informed = bestInformed(servers.flatMap(({ node, facts }) => (facts ? { ...facts, node, ageMs: 0 } : [])));
    return {
      name,
      term,
      leader,
      voters: (informed?.servers ?? leaderSource ?? inNewestTerm[0])?.voters ?? [],
      servers,
    };
  });
}

/** Returns the scheduled jobs, from the first node that lists any. */
function jobsOf(nodes: readonly Json[]): readonly ScheduledJob[] {
  const list = nodes.map((node) => records(documentOf(node, 'job.ls')['jobs'])).find((jobs) => jobs.length > 0) ?? [];
  return list.map((job) => {
    const run = record(job['run']);
    const [startedAt, endedAt] = [optional(run['startedAt']), optional(run['endedAt'])];
    return {
      name: text(job['name'], '?'),
      schedule: `${text(job['cron'])} ${text(job['timeZone'])}`,
      next: optional(job['next']),
      isPaused: job['paused'] === true,
      isRunning: job['isRunning'] === true,
      last:
        startedAt === undefined
          ? undefined
          : { host: text(run['host'], '?'), startedAt, tookMs: endedAt && endedAt - startedAt },
      result: text(run['result']),
      error: text(run['error']),
      ...(typeof job['problem'] === 'string' && { problem: job['problem'] }),
      failingSince: optional(job['failingSince']),
    };
  });
}

function documentOf(node: Json | undefined, name: string): Json {
  return record(record(node?.['documents'])[name]);
}

const states: readonly string[] = ['alive', 'suspect', 'down', 'left'];

function stateOf(value: unknown): MemberState {
  return typeof value === 'string' && states.includes(value) ? (value as MemberState) : 'unknown';
}

/** Accepts only a plain HTTP or HTTPS origin, because the page turns this untrusted value into a link. */
function httpOf(value: unknown): string | undefined {
  return typeof value === 'string' && /^https?:\/\/[\w.:[\]-]{1,260}$/.test(value) ? value : undefined;
}

/**
 * Returns the addresses of a member's roles, from its SWIM address and its tag `ports`, which looks like
 * `gms:7947,raft:7950,http:7953`. The ports `http` and `web` are left out.
 */
function portsOf(address: string, tag: string): Readonly<Record<string, string>> {
  if (address === '') return {};
  const host = address.slice(0, address.lastIndexOf(':'));
  const ports = tag.split(',').flatMap((part) => {
    const [role = '', port = ''] = part.split(':', 2);
    return /^[a-z]{2,16}$/.test(role) && role !== 'http' && role !== 'web' ? [[role, `${host}:${port}`] as const] : [];
  });
  return { swim: address, ...Object.fromEntries(ports) };
}

/** Describes each active fault. For example, `delayMs: 50` becomes "delay 50 ms", and `loss: 0.1` "loss 10 %". */
function faultTexts(faults: Json): readonly string[] {
  return Object.entries(faults).flatMap(([name, value]) => {
    if (typeof value === 'number' && value > 0) {
      return [name.endsWith('Ms') ? `${name.slice(0, -2)} ${value} ms` : `${name} ${Math.round(value * 1_000) / 10} %`];
    }
    return Array.isArray(value) && value.length > 0 ? [`${value.length} blocked`] : [];
  });
}
