// Repairs versions that still exist in the metadata but have no intact replica, using the content from a backup.
//
// `grp dfs restore` first calls `findUnreadable` for the versions that both the store and the backup have. It then
// uploads the unreadable versions to `repairVersions`, which writes one replica of each and registers it in the
// metadata. No new version is created. The master, which runs on the metadata's leader, then creates the other
// replicas.
//
// A "blob" is the stored content of a version, and its "holders" are the servers that have a replica according to the
// metadata. A version from an S3 multipart upload has its content in "parts", each with a separate blob.
import { hash } from 'node:crypto';
import { GrpError, type Clock } from '@grp/core';
import {
  dfsError,
  type FileServerInfo,
  contentOfParts,
  Discarded,
  savedVersions,
  type BlobRecord,
  type SavedVersion,
  placeReplicas,
} from '@grp/dfs/internal';
import { putReplica } from '@grp/dfs/internal/node';
import { backupParts } from '@grp/host/internal/recovery';
import { asked, readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { hasContent, partsOf } from '../version-facts.ts';
import { handleConcurrently } from './concurrently.ts';
import { invalid } from './restore.ts';

/** Identifies one version of a file. */
export interface NamedVersion {
  readonly name: string;
  readonly version: number;
}

/** The context of one HTTP request. `signal` aborts when the response ends or the client disconnects. */
interface Repairing {
  /** This node's components of the file store. It has nothing to do with the parts of a version. */
  readonly part: DfsPart;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface VersionBlobs {
  /** The blobs that make up the content, in order. An ordinary version has just one. */
  readonly parts: readonly BlobRecord[];
  /** For a version in parts, the small blob of the version itself, if `blobsOf` could reconstruct its content. */
  readonly own?: { readonly record: BlobRecord; readonly content: Uint8Array } | undefined;
}

/** How many blobs `findUnreadable` checks concurrently. */
const readsAtOnce = 16;
/** How many versions one request repairs concurrently. */
const repairsAtOnce = 64;
/**
 * How long the list of servers is cached. It comes from the leader's repair status, which is expensive to compute while
 * thousands of versions are corrupt.
 */
const serversKeptMs = 1_000;
const serverLists = new WeakMap<
  DfsPart,
  { readonly at: number; readonly servers: Promise<readonly FileServerInfo[]> }
>();
/** A server gets this long to read a replica, plus one second for every 4 MB (`bytesPerMsMin`). */
const readTimeoutMs = 5_000;
const bytesPerMsMin = 4_000;

/** Returns the blobs of a version. There are none if it no longer exists or is a deletion marker. */
function blobsOf({ meta }: DfsPart, { name, version }: NamedVersion): VersionBlobs {
  const record = meta.state.files.version(name, version);
  if (!hasContent(record)) return { parts: [] };
  if (record.parts === undefined) return { parts: [record] };

  // A version in parts also has a blob of its own. Backups omit it and readers do not need it, but without it the
  // version is still reported as lost. Its content is normally the hash of the parts' hashes, or empty, so try both.
  const parts = partsOf(record, meta);
  const candidates = [hash('sha256', parts.map(({ sha256 }) => sha256).join(''), 'buffer'), Buffer.alloc(0)];
  const content = candidates.find((bytes) => hash('sha256', bytes, 'hex') === record.sha256);
  return { parts, own: content && { record, content } };
}

/**
 * Returns the indexes of those `versions` that have a blob without a readable replica. The servers really read their
 * replicas for this, because the corruption may not have been noticed yet.
 */
export async function findUnreadable({ part, clock, signal }: Repairing, versions: readonly NamedVersion[]) {
  await readCurrent(part.group, clock, () => undefined);
  const unreadable = new Set<number>();
  const unreachableServers = new Set<string>();
  const blobs = (function* () {
    for (const [index, version] of versions.entries()) {
      const { parts, own } = blobsOf(part, version);
      for (const record of own === undefined ? parts : [...parts, own.record]) yield { index, record };
    }
  })();

  // The workers share the generator `blobs`, so each blob is checked by only one of them.
  const read = async (): Promise<void> => {
    for (const { index, record } of blobs) {
      if (signal.aborted) return;
      if (!unreadable.has(index) && !(await isReadable(part, record, unreachableServers))) unreadable.add(index);
    }
  };
  await Promise.all(Array.from({ length: readsAtOnce }, read));
  return { unreadable: [...unreadable] };
}

/**
 * Whether the blob's content is still in the metadata, or one of its holders has an intact replica.
 * @param unreachableServers the servers to skip, because they did not respond earlier. This function adds to the set.
 */
async function isReadable(
  part: DfsPart,
  { blob, bytes, sha256, holders }: BlobRecord,
  unreachableServers: Set<string>,
) {
  const { state } = part.meta;
  if (state.inline.get(blob) !== undefined) return true;

  for (const id of holders) {
    const address = state.servers.get(id)?.address;
    if (address === undefined || unreachableServers.has(id)) continue;
    try {
      // A deep digest makes the server read its replica, instead of returning the stored hash.
      const onDisk = await part.transfers
        .at(address)
        .digest(blob, /* deep */ true, readTimeoutMs + bytes / bytesPerMsMin);
      if (onDisk.sha256 === sha256) return true;
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      if (cause.kind === 'unreachable') unreachableServers.add(id);
    }
  }
  return false;
}

/** Errors that are reported as the `problem` of one version, so that the restore can continue with the others. */
const versionErrorCodes: readonly string[] = [
  'DFS_CORRUPT',
  'DFS_NO_SERVERS',
  'DFS_NO_QUORUM',
  'DFS_DISK_FULL',
  'DFS_STORE_FAILED',
  'DFS_NOT_FOUND',
];

/**
 * Reads a request body in the backup format, and stores each version's content as a replica of the existing version
 * with the same name and number. Stops at the first version that cannot be repaired, and returns the reason as
 * `problem`.
 * @throws GrpError DFS_REQUEST_INVALID, DFS_META_UNREACHABLE, DFS_META_NO_QUORUM
 */
export async function repairVersions(
  repairing: Repairing,
  body: AsyncIterable<Uint8Array>,
): Promise<{ readonly problem?: string }> {
  try {
    const versions = savedVersions(backupParts(body, 'The body'), { invalid });
    await handleConcurrently(versions, repairsAtOnce, (saved) => repairVersion(repairing, saved));
    return {};
  } catch (cause) {
    if (cause instanceof GrpError && versionErrorCodes.includes(cause.code)) return { problem: cause.message };
    // `Discarded` means that the body marks a version's content as incomplete.
    throw cause instanceof Discarded ? invalid('a discarded version') : cause;
  }
}

/** Writes one replica of each blob of a version. `saved.facts` is the backup's description of the version. */
async function repairVersion(repairing: Repairing, saved: SavedVersion): Promise<void> {
  const { part, clock } = repairing;
  const named = { name: saved.file.name, version: saved.facts.version };
  const { parts, own } = await readCurrent(part.group, clock, () => blobsOf(part, named));
  const bytes = parts.reduce((sum, one) => sum + one.bytes, 0);
  if (bytes !== saved.facts.bytes) throw dfsError('DFS_NOT_FOUND', { context: named });

  // Split the content by the store's parts, because the backup may have divided the same content differently.
  for await (const one of contentOfParts({ parts, content: saved.content })) {
    await storeReplica(repairing, one.part, one.content);
  }
  if (own !== undefined) await storeReplica(repairing, own.record, [own.content]);
}

/** Fetches the list of file servers from the leader, because only the leader knows how much room they have. */
function listServers(part: DfsPart, clock: Clock): Promise<readonly FileServerInfo[]> {
  const last = serverLists.get(part);
  if (last !== undefined && clock.now() - last.at < serversKeptMs) return last.servers;

  const reply = asked(part, { request: { kind: 'repair-status' }, kind: 'repair-status-reply', clock });
  const servers = reply.then(({ status }) => status.servers);
  serverLists.set(part, { at: clock.now(), servers });
  return servers;
}

/** Writes one replica of a blob to a running server that has room, and registers that server as a holder. */
async function storeReplica({ part, clock, signal }: Repairing, record: BlobRecord, content: SavedVersion['content']) {
  const { group, meta, peers } = part;
  const { name, blob, bytes } = record;
  const requestOptions = { clock, signal };

  const allServers = await listServers(part, clock);
  const servers = allServers.filter(({ id }) => peers.up().includes(id));
  // Prefer servers that have no pending order to delete this blob.
  const avoid = [...meta.state.servers.values()].flatMap(({ id, deletions }) => (deletions.has(blob) ? id : []));
  const [target] = placeReplicas({ blob, servers, count: 1, bytes, reserveBytes: 1, avoid });
  if (target === undefined) {
    const context = { name, needed: 1, usable: 0, known: allServers.length };
    throw dfsError('DFS_NO_SERVERS', { context });
  }

  // The server stores an "epoch" with each replica: the position of the metadata's log at which its write was ordered.
  const epoch = meta.state.position;
  const ack = await putReplica(part.transfers.at(target.address), record, { content, epoch, signal });
  await asked(part, { request: { kind: 'add-holders', items: [{ blob, ack }] }, kind: 'done', ...requestOptions });

  // Check that the replica was registered. The metadata ignores the acknowledgement if the server has rejoined in the
  // meantime. It is not an error if the version is gone, or if the master has already moved the replica elsewhere.
  const current = await readCurrent(group, clock, () => meta.state.blobs.get(blob));
  if (current === undefined || current.holders.includes(ack.node) || (await isReadable(part, current, new Set()))) {
    return;
  }
  const problem = `the replica on ${ack.node} does not count`;
  throw dfsError('DFS_NO_QUORUM', { context: { name, needed: 1, acknowledged: 0, problem } });
}
