import { defined } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import {
  bestInformed,
  builtInGroups,
  currentNodeOf,
  firstNodeOf,
  type NodeName,
  type ServerId,
  type ServerOnNode,
  type ServerReport,
} from '@grp/core/judgement';
import { healthTraits } from '@grp/host/api';
import { withSides, type Side } from './partition.ts';
import { number, record, records, text, texts, type Json } from './read.ts';

/** The status in swim. Without swim, a node that does not respond is down. */
export type MemberState = 'alive' | 'suspect' | 'down' | 'left' | 'unknown';

/** A place in a log, or in the messages of a multicast group. Only places of the same era can be compared. */
export interface Position {
  /** The term of a log, or the founding of a multicast group. */
  readonly era: string;
  readonly index: number;
}

/** The replicas of all versions in the file store, as one of its servers counts them. */
export interface Replication {
  /** The fewest replicas that a readable version has; undefined: there is none. */
  readonly replicasMin: number | undefined;
  /** Versions with the replication factor 1. */
  readonly single: number;
  readonly underReplicated: number;
  readonly unreadable: number;
}

/** How a node takes part in one Raft group. */
export interface RaftServer {
  readonly group: string;
  readonly node: NodeName;
  /** A node whose disk was emptied runs a server with another id, which is no voter yet. */
  readonly id: ServerId;
  readonly role: string;
  readonly term: number;
  readonly leader: NodeName | undefined;
  /** The servers that it knows on another node than their first one. */
  readonly moved?: readonly ServerOnNode[];
  readonly commit: number;
  /** The last entry that it has both stored and applied. */
  readonly position?: Position | undefined;
  readonly voters: readonly ServerId[];
  /** What the health check needs of this. */
  readonly facts?: Omit<ServerReport, 'node' | 'ageMs'>;
}

export interface RaftGroup {
  readonly name: string;
  /** The newest term that any node reports, and its leader. */
  readonly term: number;
  readonly leader: NodeName | undefined;
  readonly voters: readonly ServerId[];
  readonly servers: readonly RaftServer[];
}

/** A node's part in the group of the role gms. */
interface GroupPart {
  readonly group: string;
  readonly status: string;
  readonly view: number;
  readonly leader: string | undefined;
  readonly members: readonly string[];
  readonly founding?: string;
  /** With `none`, the group continues down to one member. Releases up to 0.8.0 do not report it. */
  readonly quorum?: string;
  readonly sequence: number;
  readonly orderHash: string;
}

/** Why a role of a node is not ready, or a problem with which it still works. */
export interface Reason {
  /** `disk` is the data disk, `node` the process as a whole. */
  readonly role: string;
  /** The kind of the reason; empty if the node has an earlier version. */
  readonly code: string;
  readonly words: string;
  /** The command that helps, with which `words` end. */
  readonly command?: string;
  /** Since when, in wall-clock ms. */
  readonly since: number | undefined;
  /** It is normal for a short time, for instance after the start of the node. */
  readonly isBrief: boolean;
}

/** What one node of a cluster reports, and what the others know about it. Times are in wall-clock ms. */
export interface NodeRow extends Side {
  readonly name: string;
  readonly isSelf: boolean;
  /** Its status in the membership. */
  readonly state: MemberState;
  readonly address: string;
  /** The addresses of its roles, from the membership. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly rttMs: number | undefined;
  readonly changedAt: number | undefined;
  /** `ok`, or the reason why the node gives no response. `late`: it has not responded for a moment only. */
  readonly reach: string;
  readonly reason: string;
  /** It has responded, but its status was not ready in time. */
  readonly isMute?: boolean;
  /** Its last response, if it does not respond now and has done so before. */
  readonly silentSince: number | undefined;
  /** The age of its documents, if they are those of an earlier response. */
  readonly ageMs?: number | undefined;
  readonly http: string | undefined;
  /** Its server for S3 clients, with counts since its start. */
  readonly s3: { readonly url: string; readonly requests: number; readonly failed: number } | undefined;
  readonly roles: readonly string[];
  readonly version: string;
  readonly startedAt: number | undefined;
  /** It has started a few seconds ago, so all its reasons are brief. */
  readonly isNew?: boolean;
  readonly notReady: readonly Reason[];
  readonly warnings: readonly Reason[];
  /** The disk of its data directory; undefined without one. */
  readonly disk: { readonly bytes: number; readonly freeBytes: number; readonly folder: string } | undefined;
  /** The data disk hangs, or has an error other than being full. */
  readonly diskFails?: true;
  readonly memoryBytes: number | undefined;
  /** CPU cores in use. */
  readonly cores: number | undefined;
  /** How far its clock is ahead of that of the reader, and when it was last set, by the reader's clock. */
  readonly clock: { readonly aheadMs: number; readonly setAt: number } | undefined;
  /** The fingerprint of its cluster key, or `none`; undefined if it does not report it. */
  readonly key: string | undefined;
  readonly startCommand: string | undefined;
  readonly newestEventAt: number;
  /** It writes a recording that the lab can replay. */
  readonly isRecorded: boolean;
  /** Network faults that somebody causes on purpose. */
  readonly faults: readonly string[];
  readonly group: GroupPart | undefined;
  readonly raft: readonly RaftServer[];
  /** Where it was five seconds ago, by Raft group, and for `gms`. */
  readonly earlier?: ReadonlyMap<string, Position>;
  readonly replication?: Replication | undefined;
  /** What its roles say about themselves, by role. */
  readonly summaries?: ReadonlyMap<string, string>;
  /** Its own list of the members; empty if it was not asked or does not respond. */
  readonly sees: ReadonlyMap<string, MemberState>;
}

/** A job that runs on a schedule. Times are in wall-clock ms. */
export interface ScheduledJob {
  readonly name: string;
  readonly schedule: string;
  readonly next: number | undefined;
  readonly isPaused: boolean;
  readonly isRunning: boolean;
  /** The host, start and length of the last run; undefined: it has not run yet. */
  readonly last: { readonly host: string; readonly startedAt: number; readonly tookMs: number | undefined } | undefined;
  /** How the last run ended. */
  readonly result: string;
  readonly error: string;
  /** Why it fails although no run has ended. */
  readonly problem?: string | undefined;
  /** The store has no leader, so no run can begin. */
  readonly isBlocked?: boolean;
  /** Since when its runs have failed. */
  readonly failingSince: number | undefined;
}

/** The documents of all nodes, put together. */
export interface ClusterModel {
  readonly rows: readonly NodeRow[];
  readonly raft: readonly RaftGroup[];
  readonly jobs: readonly ScheduledJob[];
  /** The replicas that dfs still has to make; empty without the role. */
  readonly repair: Json;
  /** The channels of messengers that trackers keep. */
  readonly trackerGroups: number;
  /** The secret files of the node that was asked. Commands on its host need them, too. */
  readonly files: { readonly key: string | undefined; readonly token: string | undefined };
  /** The replication factor of a new file. Undefined: it does not report it. */
  readonly dfsReplicas: number | undefined;
}

/** A node that does not respond for a shorter time is only slow. */
const slowMs = 3_000;
const rememberedMax = 1_000;

/** Remembers the last response of each node, so that one slow response changes nothing. */
export class LastResponses {
  readonly #last = new Map<string, { readonly node: Json; readonly at: number }>();
  /** Nodes that have not responded yet: since when. */
  readonly #awaited = new Map<string, number>();

  /** Reads `grp.cluster.nodes/1`. Call it with every response. */
  take(document: unknown, now: number): ClusterModel {
    const nodes = records(record(document)['nodes']).slice(0, rememberedMax);
    const names = new Set(nodes.map((node) => node['name']));
    for (const known of [this.#last, this.#awaited]) {
      for (const name of known.keys()) if (!names.has(name)) known.delete(name);
    }
    return clusterModel({ nodes: nodes.map((node) => this.#judged(node, now)) }, now);
  }

  #judged(node: Json, now: number): Json {
    const name = text(node['name'], '?');
    if (node['reach'] === 'ok') {
      this.#last.set(name, { node, at: now });
      this.#awaited.delete(name);
      return node;
    }
    const last = this.#last.get(name);
    const since = last?.at ?? this.#awaited.get(name) ?? now;
    if (last === undefined) this.#awaited.set(name, since);
    const isSlow = (node['reach'] === 'silent' || node['reach'] === 'failed') && Math.abs(now - since) < slowMs;
    return {
      ...node,
      ...(isSlow && { reach: 'late', reason: '', documents: last?.node['documents'] ?? {} }),
      silentSince: last?.at,
    };
  }
}

const logsMax = 64;

/** The Raft groups that a node may have. */
function logsOf(node: Json | undefined): readonly string[] {
  const reported = Object.keys(record(node?.['documents'])).flatMap(
    (name) => /^raft\.status (.+)$/.exec(name)?.[1] ?? [],
  );
  return [...new Set([...builtInGroups, ...reported.toSorted()])].slice(0, logsMax);
}

/** Reads `grp.cluster.nodes/1`. The documents are those of other nodes, so they can contain anything. */
export function clusterModel(document: unknown, now: number): ClusterModel {
  const nodes = records(record(document)['nodes']);
  const self = nodes.find((node) => node['isSelf'] === true);
  const members = new Map(
    records(documentOf(self, 'swim.members')['members']).map((member) => [text(member['name'], '?'), member]),
  );
  const respondedAt = lastResponsesOfServers(self);
  const settings = documentOf(self, 'node.settings');
  const silent = [...members.keys()].filter((name) => !nodes.some((node) => node['name'] === name));
  const reported = [...nodes, ...silent.map((name) => ({ name, reach: 'skipped' }))]
    .map((node) => rowOf(node, { members, respondedAt, now }))
    .toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const rows = withSides(reported, hasEnded);
  return {
    rows,
    raft: raftGroups(rows),
    jobs: jobsOf(nodes),
    repair: nodes.map((node) => documentOf(node, 'dfs.repair')).find((one) => Object.keys(one).length > 0) ?? {},
    trackerGroups: nodes.flatMap((node) => records(documentOf(node, 'tracker.groups')['groups'])).length,
    files: { key: text(settings['keyFile']) || undefined, token: text(settings['tokenFile']) || undefined },
    dfsReplicas: 'node.settings' in record(self?.['documents']) ? number(settings['dfsReplicas'], 3) : undefined,
  };
}

/** When each server of a Raft group has last responded to the node that was asked. */
function lastResponsesOfServers(self: Json | undefined): ReadonlyMap<string, number> {
  const servers = logsOf(self).flatMap((group) => records(documentOf(self, `raft.status ${group}`)['servers']));
  const times = servers.map(
    (one) => [currentNodeOf(text(one['id']), movedIn([one])), Date.parse(text(one['answeredAt']))] as const,
  );
  return new Map(times.filter(([, at]) => !Number.isNaN(at)).toSorted(([, a], [, b]) => a - b));
}

interface Known {
  readonly members: ReadonlyMap<string, Json>;
  readonly respondedAt: ReadonlyMap<string, number>;
  readonly now: number;
}

function rowOf(node: Json, { members, respondedAt, now }: Known): NodeRow {
  const name = text(node['name'], '?');
  const member = record(members.get(name));
  const status = documentOf(node, 'node.status');
  const { memoryBytes, cores, wallMs, clockSetMs } = record(status['process']);
  const aheadMs = node['reach'] === 'ok' && typeof wallMs === 'number' ? wallMs - now : undefined;
  const address = text(member['address']);
  const announced = portsOf(address, text(record(member['tags'])['ports']));
  const roles = texts(status['roles']);
  const state = members.has(name) ? stateOf(member['status']) : stateWithoutSwim(node);
  const silentSince = optional(node['silentSince']);
  const disk = record(status['disk']);
  const s3 = record(status['s3']);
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
    key: status['key'] === null ? 'none' : text(status['key']) || undefined,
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
        .slice(0, logsMax)
        .map(([role, words]) => [role, text(words)]),
    ),
    sees: new Map(
      records(documentOf(node, 'swim.members')['members']).map((one) => [
        text(one['name'], '?'),
        stateOf(one['status']),
      ]),
    ),
  };
}

const optional = (value: unknown): number | undefined => (typeof value === 'number' ? value : undefined);

function positionsIn(reported: Json): ReadonlyMap<string, Position> {
  const positionOf = ({ era, index }: Json): Position => ({ era: text(era), index: number(index) });
  const some = Object.entries(reported).slice(0, logsMax);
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

/** Without a membership list, a node is down if it has ended, or if it has not responded for some time. */
function stateWithoutSwim(node: Json): MemberState {
  const reach = text(node['reach']);
  const hasResponded = Object.keys(record(node['documents'])).length > 0;
  if (reach === 'ok' || (reach === 'late' && hasResponded)) return 'alive';
  return isUnheard({ reach, http: httpOf(node['http']) }) ? 'down' : 'unknown';
}

/** Whether a node runs, as far as the reader knows. */
export function isRunning(row: NodeRow): boolean {
  return row.isAcross === true || row.state === 'suspect' || (row.state === 'alive' && !isUnheard(row));
}

/** Whether a node runs, and is not cut off. */
export function isThere(row: NodeRow): boolean {
  return isRunning(row) && row.isCutOff !== true;
}

/** The names of the nodes that are known to respond. */
export function respondingIn(rows: readonly NodeRow[]): readonly string[] {
  return rows.filter(({ reach, isAcross }) => reach === 'ok' || isAcross === true).map(({ name }) => name);
}

/**
 * Whether the node has certainly ended, because its host refuses connections. Without such a response, it may also be
 * paused or cut off.
 */
export function hasEnded(row: Pick<NodeRow, 'reach' | 'http'>): boolean {
  return row.reach === 'refused' && !isUnseen(row);
}

/**
 * When a node went into its present state. The membership still lists a silent node as alive, so its time of change is
 * the time at which the node joined.
 */
export function stateSince(row: NodeRow): number | undefined {
  return localState(row) === 'silent' ? row.silentSince : (row.changedAt ?? row.silentSince);
}

/** The status of a node that is the same from both sides of a partition: only the smaller side is cut off. */
export function shownState(row: NodeRow): ReturnType<typeof localState> | 'cut' {
  if (row.isCutOff) return 'cut';
  return localState(row.isAcross ? { ...row, state: 'alive' } : row);
}

/** The status of a node in the membership of the node that was asked, unless it shows that it does not work. */
export function localState(row: NodeRow): MemberState | 'silent' | 'unready' {
  if (row.state !== 'alive') return row.state;
  if (isUnheard(row)) return 'silent';
  if (row.reach !== 'ok' && row.version === '') return 'unknown';
  return row.notReady.some(({ isBrief }) => !isBrief) ? 'unready' : 'alive';
}

/**
 * Whether a node lacks what its leader had five seconds ago. The documents of a node that is late are too old to tell.
 * @param of the name of a Raft group, or `gms`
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

/** The node does not respond, because its process has ended, or it is paused or cut off. */
export function isUnheard({ reach, http }: Pick<NodeRow, 'reach' | 'http'>): boolean {
  return reach === 'silent' || (reach === 'refused' && !isUnseen({ reach, http }));
}

/** The node reports nothing, but may run. On another host, a refused HTTP port usually listens only on its loopback. */
export function isUnseen({ reach, http }: Pick<NodeRow, 'reach' | 'http'>): boolean {
  const isFar = http !== undefined && !/^https?:\/\/(?:127(?:\.\d{1,3}){3}|localhost|\[::1\]):/.test(http);
  return reach === 'unseen' || reach === 'failed' || (reach === 'refused' && isFar);
}

/** A node that has just started needs this long until its roles can work. */
const startMs = 15_000;
/** An election or a change of the view is over sooner. A host that is busy for a moment is not slow. */
const briefMs = { notReady: 3_000, warnings: 20_000 };

const isNewNode = (status: Json): boolean => number(status['uptimeMs'], startMs) < startMs;

/** The time of a node's own clock when it wrote its status. The sum, for old releases, is wrong after the clock was set. */
function timeOfNode({ process, startedAt, uptimeMs }: Json): number {
  return number(record(process)['wallMs'], Date.parse(text(startedAt)) + number(uptimeMs, startMs));
}

/** A reason from the future is not brief: the clock was set back since. */
function reasonsOf(status: Json, kind: keyof typeof briefMs, aheadMs = 0): readonly Reason[] {
  const now = timeOfNode(status);
  return records(status[kind]).map((one) => {
    const reported = Date.parse(text(one['since'])) || undefined;
    const [role, code] = [text(one['role'], '?'), text(one['code'])];
    const isNew = isNewNode(status) || (reported !== undefined && Math.abs(now - reported) < briefMs[kind]);
    const since = reported && (Math.abs(aheadMs) < 5_000 ? reported : reported - aheadMs);
    const words = text(one['reason'], 'it is not ready');
    const command = text(one['command']) || commandOfOlderNode(code, words, one);
    // A store does not get emptier by itself, as the heap does.
    const isFilling = role !== 'node' && code.endsWith('-limit');
    const isBrief = isNew && role !== 'disk' && !healthTraits(code).isLasting && !isFilling;
    return { role, code, words, since, isBrief, ...defined({ command }) };
  });
}

/** Release 0.1.0 has the command only at the end of these two reasons. Newer nodes send it, or advice without one. */
function commandOfOlderNode(code: string, words: string, reason: Json): string | undefined {
  if ('advice' in reason) return undefined;
  return code === 'not-added' || code === 'other-group' ? /: (grp .+)$/.exec(words)?.[1] : undefined;
}

function groupOf(node: Json): GroupPart | undefined {
  const view = documentOf(node, 'gms.view');
  if (typeof view['status'] !== 'string') return undefined;
  const [inForce, delivered] = [record(view['view']), record(view['delivered'])];
  const members = records(inForce['members']);
  return {
    group: text(view['group'], 'default'),
    status: text(view['status']),
    view: number(inForce['id']),
    leader: text(members.find(({ id }) => id === inForce['leader'])?.['name']) || undefined,
    members: members.map((member) => text(member['name'], '?')),
    founding: text(view['founding']),
    quorum: text(view['quorum']),
    sequence: number(delivered['sequence']),
    orderHash: text(delivered['orderHash']),
  };
}

/** Reads the servers of `grp.raft.status/1`. Releases up to 0.2.0 do not send their nodes. */
function movedIn(servers: readonly Json[]): readonly ServerOnNode[] {
  const all = servers.map((one) => ({ id: text(one['id']), node: text(one['node']) }));
  return all.filter(({ id, node }) => node !== '' && node !== firstNodeOf(id));
}

/** The node that runs a server of the group, or has run it last. */
export function nodeIn({ servers }: Pick<RaftGroup, 'servers'>, id: ServerId): NodeName {
  return currentNodeOf(id, [...servers, ...servers.flatMap(({ moved = [] }) => moved)]);
}

function raftOf(node: Json, name: string): readonly RaftServer[] {
  return logsOf(node).flatMap((group) => {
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

/** Reads `grp.raft.status/1`. Release 0.1.0 does not send `leaving` and `full`. */
function factsIn(status: Json, node: string): NonNullable<RaftServer['facts']> {
  const id = text(status['id'], node);
  const [voters, outgoing, learners] = [texts(status['voters']), texts(status['outgoing']), texts(status['learners'])];
  const isEmpty = status['removed'] === true || (status['lastIndex'] === 0 && voters.length === 0);
  return {
    id,
    state: status['recovering'] === true ? 'starting' : isEmpty ? 'empty' : 'member',
    leader: status['role'] === 'leader' ? id : text(status['leader']) || undefined,
    term: number(status['term']),
    servers: { voters, outgoing, learners },
    serversIndex: number(status['lastIndex']),
    isCaughtUp: 'caughtUp' in status ? status['caughtUp'] === true : undefined,
    isLeaving: status['leaving'] === true,
    isFull: status['full'] === true,
    isBarred: texts(status['permanentLearners']).includes(id),
  };
}

function raftGroups(rows: readonly NodeRow[]): readonly RaftGroup[] {
  const groups = groupBy(
    rows.flatMap(({ raft }) => raft),
    ({ group }) => group,
  );
  return [...groups].map(([name, servers]) => {
    const term = Math.max(...servers.map((server) => server.term));
    const latest = servers.filter((server) => server.term === term);
    const newest = latest.find(({ role }) => role === 'leader') ?? latest.find(({ leader }) => leader !== undefined);
    // The leader itself may not respond over HTTP.
    const followed = newest?.role === 'leader' ? newest.node : newest?.leader;
    // Followers notice only later that their leader has stepped down.
    const hasLeft = latest.some((one) => one.node === followed && one.role !== 'leader' && one.leader === undefined);
    const leader = hasLeft ? undefined : followed;
    const informed = bestInformed(servers.flatMap(({ node, facts }) => (facts ? { ...facts, node, ageMs: 0 } : [])));
    return { name, term, leader, voters: (informed?.servers ?? newest ?? latest[0])?.voters ?? [], servers };
  });
}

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

// The value becomes a link, so only valid addresses are accepted.
function httpOf(value: unknown): string | undefined {
  return typeof value === 'string' && /^https?:\/\/[\w.:[\]-]{1,260}$/.test(value) ? value : undefined;
}

/** The addresses that a member announces: `gms:7947,raft:7948,http:7953`. */
function portsOf(address: string, tag: string): Readonly<Record<string, string>> {
  if (address === '') return {};
  const host = address.slice(0, address.lastIndexOf(':'));
  const ports = tag.split(',').flatMap((part) => {
    const [role = '', port = ''] = part.split(':', 2);
    return /^[a-z]{2,16}$/.test(role) && role !== 'http' && role !== 'web' ? [[role, `${host}:${port}`] as const] : [];
  });
  return { swim: address, ...Object.fromEntries(ports) };
}

function faultTexts(faults: Json): readonly string[] {
  return Object.entries(faults).flatMap(([name, value]) => {
    if (typeof value === 'number' && value > 0) {
      return [name.endsWith('Ms') ? `${name.slice(0, -2)} ${value} ms` : `${name} ${Math.round(value * 1_000) / 10} %`];
    }
    return Array.isArray(value) && value.length > 0 ? [`${value.length} blocked`] : [];
  });
}
