// Reads the documents of one node into a `NodeRow` (cluster-state.ts), for cluster-model.ts. The documents are
// untrusted and may come from any release, so they are parsed with the tolerant functions of read.ts.
import { builtInGroups, currentNodeOf, defined, firstNodeOf, type ServerOnNode } from '@grp/core/internal';
import { healthTraits } from '@grp/host/api';
import {
  isUnheard,
  type MemberState,
  type MulticastStatus,
  type NodeRow,
  type Position,
  type RaftServer,
  type Reason,
  type Replication,
} from './cluster-state.ts';
import { number, optionalNumber, record, records, text, texts, type Json } from './read.ts';

/** The maximum number of Raft groups, positions or role summaries that are read from one node's documents. */
const entriesMax = 64;

/** What the node that was asked knows about the other nodes. */
interface RowContext {
  readonly members: ReadonlyMap<string, Json>;
  readonly respondedAt: ReadonlyMap<string, number>;
  readonly now: number;
}

/** Builds a node's row from its entry in the response, and from what the node that was asked knows about it. */
export function rowOf(node: Json, { members, respondedAt, now }: RowContext): NodeRow {
  const name = text(node['name'], '?');
  const reach = text(node['reach'], 'failed');
  const silentSince = optionalNumber(node['silentSince']);

  // What the node that was asked says about this node.
  const member = record(members.get(name));
  const address = text(member['address']);
  const announced = portsOf(address, text(record(member['tags'])['ports']));
  const state = members.has(name) ? stateOf(member['status']) : stateWithoutSwim(node);
  const downSince = state === 'down' ? (silentSince ?? respondedAt.get(name)) : undefined;

  // What this node says about itself and the others.
  const status = documentOf(node, 'node.status');
  const { memoryBytes, cores, wallMs, clockSetMs } = record(status['process']);
  // Only a fresh response shows the clock's offset. The documents of a `late` node contain an old time.
  const aheadMs = reach === 'ok' && typeof wallMs === 'number' ? wallMs - now : undefined;
  const roles = texts(status['roles']);
  const disk = record(status['disk']);
  const listed = [...membersOf(node)];

  return {
    name,
    isSelf: node['isSelf'] === true,
    state,
    address,
    addresses: announced,
    rttMs: optionalNumber(member['rttMs']),
    changedAt: timeOf(member['changedAt']) ?? downSince,
    reach,
    reason: text(node['reason']),
    lacksStatus: reach === 'ok' && !('node.status' in record(node['documents'])),
    silentSince,
    ageMs: reach === 'late' && silentSince !== undefined ? now - silentSince : undefined,
    http: httpOf(node['http']),
    s3: s3Of(record(status['s3'])),
    roles: roles.length > 0 ? roles : Object.keys(announced),
    version: text(status['version']),
    startedAt: timeOf(status['startedAt']),
    isNew: isNewNode(status),
    notReady: reasonsOf(status, 'notReady', aheadMs),
    warnings: reasonsOf(status, 'warnings', aheadMs),
    disk: diskOf(disk),
    ...(disk['state'] === 'failing' && { diskFails: true }),
    memoryBytes: optionalNumber(memoryBytes),
    cores: optionalNumber(cores),
    clock: aheadMs === undefined ? undefined : { aheadMs, setAt: number(clockSetMs) - aheadMs },
    key: node['hasOtherKey'] === true ? 'other' : keyOf(status),
    startCommand: text(status['startCommand']) || undefined,
    newestEventAt: number(status['newestEventAt']),
    isRecorded: Object.keys(documentOf(node, 'node.recording')).length > 0,
    faults: faultTexts(record(status['faults'])),
    group: groupOf(node),
    raft: raftOf(node, name),
    earlier: mapOf(status['earlierPositions'], positionOf),
    replication: replicationOf(documentOf(node, 'dfs.store')),
    summaries: mapOf(status['summaries'], text),
    sees: new Map(listed.map(([other, entry]) => [other, stateOf(entry['status'])])),
    seenSince: new Map(listed.map(([other, entry]) => [other, byOurClock(timeOf(entry['changedAt']) ?? 0, aheadMs)])),
  };
}

/** Returns one of a node's documents, or an empty object if the node has not sent it. */
export function documentOf(node: Json | undefined, name: string): Json {
  return record(record(node?.['documents'])[name]);
}

/** Returns the entries of a node's SWIM membership, by name. */
export function membersOf(node: Json | undefined): ReadonlyMap<string, Json> {
  return new Map(records(documentOf(node, 'swim.members')['members']).map((one) => [text(one['name'], '?'), one]));
}

/** Parses an ISO time into Unix ms. */
const timeOf = (value: unknown): number | undefined => Date.parse(text(value)) || undefined;

/** Converts a time of a node's clock. An offset below 5 s is ignored, because it may be the response's delay. */
function byOurClock(at: number, aheadMs = 0): number {
  return Math.abs(aheadMs) < 5_000 ? at : at - aheadMs;
}

const keyOf = ({ key }: Json): string | undefined => (key === null ? 'none' : text(key) || undefined);

/** Reads the first `entriesMax` members of a JSON object. */
function mapOf<Value>(object: unknown, read: (value: unknown) => Value): ReadonlyMap<string, Value> {
  const entries = Object.entries(record(object)).slice(0, entriesMax);
  return new Map(entries.map(([key, value]) => [key, read(value)]));
}

function positionOf(value: unknown): Position {
  const { era, index } = record(value);
  return { era: text(era), index: number(index) };
}

function s3Of({ url, requests, failed }: Json): NodeRow['s3'] {
  return text(url) === '' ? undefined : { url: text(url), requests: number(requests), failed: number(failed) };
}

function diskOf({ bytes, freeBytes, folder }: Json): NodeRow['disk'] {
  return number(bytes) > 0 ? { bytes: number(bytes), freeBytes: number(freeBytes), folder: text(folder) } : undefined;
}

function replicationOf(store: Json): Replication | undefined {
  if (!('replication' in store)) return undefined;
  const { replicasMin, single, underReplicated, unreadable } = record(store['replication']);
  return {
    replicasMin: optionalNumber(replicasMin),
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
    const reported = timeOf(one['since']);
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

/** Returns the Raft groups that a node may have: the built-in ones, and any others that it has sent a status for. */
function raftGroupNamesOf(node: Json | undefined): readonly string[] {
  const reported = Object.keys(record(node?.['documents'])).flatMap(
    (name) => /^raft\.status (.+)$/.exec(name)?.[1] ?? [],
  );
  return [...new Set([...builtInGroups, ...reported.toSorted()])].slice(0, entriesMax);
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

/**
 * Returns when each node's Raft servers last responded to the node that was asked. Without SWIM, this shows how long a
 * node has been down.
 */
export function lastResponsesOfServers(self: Json | undefined): ReadonlyMap<string, number> {
  const servers = raftGroupNamesOf(self).flatMap((group) =>
    records(documentOf(self, `raft.status ${group}`)['servers']),
  );
  const times = servers.map(
    (one) => [currentNodeOf(text(one['id']), movedIn([one])), Date.parse(text(one['answeredAt']))] as const,
  );
  // A node can appear once for each group. Sort by time, so that its latest response overwrites the others.
  return new Map(times.filter(([, at]) => !Number.isNaN(at)).toSorted(([, a], [, b]) => a - b));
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
