// Finds versions without an intact replica, and gives them one from a backup. The master does the rest.
import { hash } from 'node:crypto';
import { GrpError, type Clock } from '@grp/core';
import { dfsError, type FileServerInfo } from '@grp/dfs/portable';
import {
  contentOfParts,
  Discarded,
  putReplica,
  savedVersions,
  type BlobRecord,
  type SavedVersion,
} from '@grp/dfs/internal';
import { placeReplicas } from '@grp/dfs/protocol';
import { backupParts } from '@grp/host/recovery';
import { asked, readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { hasContent, partsOf } from '../version-facts.ts';
import { invalid } from './restore.ts';

/** A version of the store. */
export interface NamedVersion {
  readonly name: string;
  readonly version: number;
}

/** One request of a restore. */
interface Repairing {
  readonly part: DfsPart;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface VersionBlobs {
  readonly parts: readonly BlobRecord[];
  readonly own?: { readonly record: BlobRecord; readonly content: Uint8Array } | undefined;
}

const readsAtOnce = 16;
/** Repairs share a list of servers for this time. With thousands of corrupt versions, a status keeps the leader busy. */
const serversKeptMs = 1_000;
const serverLists = new WeakMap<
  DfsPart,
  { readonly at: number; readonly servers: Promise<readonly FileServerInfo[]> }
>();
/** A server has this time to read a replica, and a further second for each 4 MB. */
const readTimeoutMs = 5_000;
const bytesPerMsMin = 4_000;

/** The blobs of a version: those with its content, and for one in parts also its own. None: it is deleted. */
function blobsOf({ meta }: DfsPart, { name, version }: NamedVersion): VersionBlobs {
  const record = meta.state.files.version(name, version);
  if (!hasContent(record)) return { parts: [] };
  if (record.parts === undefined) return { parts: [record] };

  // No backup has the own blob, and no reader needs it. But it counts as lost, and its usual contents can be computed.
  const parts = partsOf(record, meta);
  const usual = [hash('sha256', parts.map(({ sha256 }) => sha256).join(''), 'buffer'), Buffer.alloc(0)];
  const content = usual.find((bytes) => hash('sha256', bytes, 'hex') === record.sha256);
  return { parts, own: content && { record, content } };
}

/** The indexes of the versions that no running server can read. Servers read them, because corruption may be unknown so far. */
export async function findUnreadable({ part, clock, signal }: Repairing, versions: readonly NamedVersion[]) {
  await readCurrent(part.group, clock, () => undefined);
  const unreadable = new Set<number>();
  const silent = new Set<string>();
  const blobs = (function* () {
    for (const [index, version] of versions.entries()) {
      const { parts, own } = blobsOf(part, version);
      for (const record of own === undefined ? parts : [...parts, own.record]) yield { index, record };
    }
  })();

  const read = async (): Promise<void> => {
    for (const { index, record } of blobs) {
      if (signal.aborted) return;
      if (!unreadable.has(index) && !(await isReadable(part, record, silent))) unreadable.add(index);
    }
  };
  await Promise.all(Array.from({ length: readsAtOnce }, read));
  return { unreadable: [...unreadable] };
}

/** @param silent servers that have not responded; they are not asked again */
async function isReadable(part: DfsPart, { blob, bytes, sha256, holders }: BlobRecord, silent: Set<string>) {
  const { state } = part.meta;
  if (state.inline.get(blob) !== undefined) return true;

  for (const id of holders) {
    const address = state.servers.get(id)?.address;
    if (address === undefined || silent.has(id)) continue;
    try {
      const found = await part.transfers.at(address).digest(blob, true, readTimeoutMs + bytes / bytesPerMsMin);
      if (found.sha256 === sha256) return true;
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      if (cause.kind === 'unreachable') silent.add(id);
    }
  }
  return false;
}

/** After these errors, the restore continues with other versions. */
const ownProblems: readonly string[] = [
  'DFS_CORRUPT',
  'DFS_NO_SERVERS',
  'DFS_NO_QUORUM',
  'DFS_DISK_FULL',
  'DFS_STORE_FAILED',
  'DFS_NOT_FOUND',
];

/**
 * Stores the contents in a body that has the form of a backup, as replicas of the existing versions with these numbers.
 * `problem` says why it has stopped.
 * @throws GrpError DFS_REQUEST_INVALID, DFS_META_UNREACHABLE, DFS_META_NO_QUORUM
 */
export async function repairVersions(
  repairing: Repairing,
  body: AsyncIterable<Uint8Array>,
): Promise<{ readonly problem?: string }> {
  try {
    for await (const saved of savedVersions(backupParts(body, 'The body'), { invalid })) {
      await repairVersion(repairing, saved);
    }
    return {};
  } catch (cause) {
    if (cause instanceof GrpError && ownProblems.includes(cause.code)) return { problem: cause.message };
    throw cause instanceof Discarded ? invalid('a discarded version') : cause;
  }
}

async function repairVersion(repairing: Repairing, saved: SavedVersion): Promise<void> {
  const { part, clock } = repairing;
  const named = { name: saved.file.name, version: saved.facts.version };
  const { parts, own } = await readCurrent(part.group, clock, () => blobsOf(part, named));
  const bytes = parts.reduce((sum, one) => sum + one.bytes, 0);
  if (bytes !== saved.facts.bytes) throw dfsError('DFS_NOT_FOUND', { context: named });

  // The backup may have the same content in other parts.
  for await (const one of contentOfParts({ parts, content: saved.content })) {
    await storeReplica(repairing, one.part, one.content);
  }
  if (own !== undefined) await storeReplica(repairing, own.record, [own.content]);
}

/** Only the leader knows which servers have room. */
function listServers(part: DfsPart, clock: Clock): Promise<readonly FileServerInfo[]> {
  const last = serverLists.get(part);
  if (last !== undefined && clock.now() - last.at < serversKeptMs) return last.servers;

  const reply = asked(part, { request: { kind: 'repair-status' }, kind: 'repair-status-reply', clock });
  const servers = reply.then(({ status }) => status.servers);
  serverLists.set(part, { at: clock.now(), servers });
  return servers;
}

async function storeReplica({ part, clock, signal }: Repairing, record: BlobRecord, content: SavedVersion['content']) {
  const { group, meta, peers } = part;
  const { name, blob, bytes } = record;
  const asking = { clock, signal };

  const known = await listServers(part, clock);
  const servers = known.filter(({ id }) => peers.up().includes(id));
  const avoid = [...meta.state.servers.values()].flatMap(({ id, deletions }) => (deletions.has(blob) ? id : []));
  const [target] = placeReplicas({ blob, servers, count: 1, bytes, reserveBytes: 1, avoid });
  if (target === undefined) {
    const context = { name, needed: 1, usable: 0, known: known.length };
    throw dfsError('DFS_NO_SERVERS', { context });
  }

  const epoch = meta.state.position;
  const ack = await putReplica(part.transfers.at(target.address), record, { content, epoch, signal });
  await asked(part, { request: { kind: 'add-holders', items: [{ blob, ack }] }, kind: 'done', ...asking });

  // The log ignores the replica of a server that has joined again meanwhile. The master may also have moved it already.
  const now = await readCurrent(group, clock, () => meta.state.blobs.get(blob));
  if (now === undefined || now.holders.includes(ack.node) || (await isReadable(part, now, new Set()))) return;
  const problem = `the replica on ${ack.node} does not count`;
  throw dfsError('DFS_NO_QUORUM', { context: { name, needed: 1, acknowledged: 0, problem } });
}
