// Gives a backup a consistent view of the file store while clients keep writing. This view is called an "instant". It
// consists of the metadata at one position of the log, and a "hold" on the content (the "blobs") of all its versions.
//
// A hold is a lease that makes a file server keep blobs readable even after they are deleted. It lives only in the
// server's memory, and is not written to the log. `holdInstant` proceeds as follows:
// 1. It sends `keep-all` to every running file server, to hold all blobs.
// 2. It captures this node's replica of the metadata in a linearizable read.
// 3. It narrows the hold to the blobs stored up to the captured position, and renews it until the backup ends.
//
// save.ts then walks through the instant's files, and reads their blobs with `heldContent`.
//
// The metadata is the table of files and versions, replicated with Raft. `DfsPart` holds this node's components of the
// store, including its replica of the metadata. A blob's "holders" are the file servers that store it. A version from
// an S3 multipart upload has its content in "parts", which are internal files with a blob each.
import { createHash, hash, randomBytes } from 'node:crypto';
import { setImmediate as turn } from 'node:timers/promises';
import type { Clock } from '@grp/core';
import { parseRecord, sleep, settlesWithin } from '@grp/core/internal';
import {
  dfsError,
  type DfsMeta,
  type MetaReply,
  type BlobRecord,
  type FileRecord,
  type StoreFacts,
  type VersionRecord,
  ownPrefix,
  type FoundReply,
} from '@grp/dfs/internal';
import { keptMs } from '@grp/dfs/internal/node';
import type { Bucket } from '@grp/s3';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { hasContent, partsOf } from '../version-facts.ts';

/** S3 access keys, buckets and the parts of multipart uploads are stored as internal files with these prefixes. */
const keyPrefix = `${ownPrefix}key/`;
export const bucketPrefix = `${ownPrefix}bucket/`;
export const partPrefix = `${ownPrefix}part/`;

/** How long to wait for the replies to `keep-all`. The backup proceeds without a slower server's reply. */
const responseTimeoutMs = 3_000;
/** A file can have 100,000 versions. Reading them in one step would block the event loop. */
const versionsAtOnce = 1_000;

/** The store at one position of its log. */
export interface Instant {
  /** The backup's first record: the store's totals, the time, and the position of the log. */
  readonly facts: StoreFacts;
  /**
   * The files to back up, starting with S3 access keys and buckets. A file with very many versions is split into
   * several records. This can be iterated only once.
   */
  readonly files: Iterable<FileRecord>;
  /** For each bucket, by name, what is needed to compute the S3 version ids of its objects. */
  readonly buckets: ReadonlyMap<string, Pick<Bucket, 'restored'>>;
  /** The content of small files that was still in the metadata, waiting to be written to disk, by blob id. */
  readonly inline: ReadonlyMap<string, Uint8Array>;
  /** Returns the parts that a version had at the instant. The list is empty if it is not stored in parts. */
  readonly readParts: (version: VersionRecord) => Promise<readonly BlobRecord[]>;
}

/**
 * Captures an instant that includes all acknowledged changes, and holds its content until `backupEnded` aborts.
 *
 * The hold must be in place before the instant is chosen. Any deletion that a server carried out without the hold was
 * then ordered before the instant, so the instant does not rely on that replica. If this node dies, it stops renewing
 * the hold, and the servers release it after `keptMs`.
 * @throws GrpError DFS_BUSY, and the errors of `readCurrent`
 */
export async function holdInstant(part: DfsPart, clock: Clock, backupEnded: AbortSignal): Promise<Instant> {
  const { group, meta } = part;
  /** Identifies this backup's hold to the servers. */
  const reader = randomBytes(16).toString('hex');
  /**
   * Asks all running servers to hold the blobs stored up to the log position `epoch`. If `epoch` is undefined, they
   * release the hold.
   */
  const notifyServers = async (epoch: number | undefined): Promise<ReadonlyMap<string, MetaReply | undefined>> => {
    const replies = new Map<string, MetaReply | undefined>();
    const requests = runningServers(meta).map(async ({ id, address }) =>
      replies.set(id, await part.askAt(address, { kind: 'keep-all', reader, epoch })),
    );
    await settlesWithin(clock, Promise.allSettled(requests), { ms: responseTimeoutMs });
    return replies;
  };
  /** Renews the hold well within its lifetime of `keptMs` until the backup ends, and then releases it. */
  const renew = async (epoch: number | undefined): Promise<void> => {
    for (; !backupEnded.aborted; await sleep(clock, keptMs / 4, backupEnded)) await notifyServers(epoch);
    if (part.hasStarted) await notifyServers(undefined);
  };

  // Wait until this replica is up to date, so that it knows all servers.
  await readCurrent(group, clock, () => undefined);
  // The instant's position is not known yet, so hold the blobs of every position.
  const replies = await notifyServers(Number.MAX_SAFE_INTEGER);

  let instant: Instant | undefined;
  try {
    if ([...replies.values()].some((reply) => reply?.kind === 'failed' && reply.code === 'DFS_BUSY')) {
      throw dfsError('DFS_BUSY', { hint: 'Too many backups are running. Try again when one has ended.' });
    }
    instant = await readCurrent(group, clock, () => capture(meta, clock, group.ancestry));
    return instant;
  } finally {
    // Narrow the hold, or release it if there is no instant. Blobs written from now on can then be freed as usual, so a
    // busy store needs no more space than it used at the instant, plus its new files.
    void renew(instant?.facts.position);
  }
}

function runningServers({ state }: DfsMeta) {
  return [...state.servers.values()].filter(({ up }) => up);
}

/** Captures the current metadata. Later changes do not affect the result. */
function capture(meta: DfsMeta, clock: Clock, ancestry: readonly string[]): Instant {
  const { state } = meta;
  const { position, bytes } = state;
  const filesWith = (prefix: string) =>
    [...state.namesWith(prefix, prefix)].flatMap((name) => state.files.get(name) ?? []);
  const [keys, buckets] = [filesWith(keyPrefix), filesWith(bucketPrefix)];
  const all = state.files.capture(versionsAtOnce);
  // A capture can be iterated only once, so `readParts` needs its own.
  const filesForParts = state.files.capture(versionsAtOnce);
  let allParts: ReturnType<typeof loadParts> | undefined;

  return {
    facts: {
      kind: 'dfs',
      files: state.files.size,
      bytes,
      at: new Date(clock.wallMs()).toISOString(),
      position,
      ancestry,
    },
    files: (function* () {
      yield* [...keys, ...buckets];
      for (const file of all) if (!file.name.startsWith(ownPrefix)) yield file;
    })(),
    buckets: new Map(
      buckets.map(({ name, versions }) => [name.slice(bucketPrefix.length), parseNumbering(versions.at(-1))]),
    ),
    inline: new Map(Array.from(state.inline.entries(), ({ blob, content }) => [blob, content])),
    async readParts(version) {
      const { blob, parts } = version;
      if (blob === undefined || parts === undefined) return [];
      // A version's parts never change, so the live metadata has them for as long as the version exists. Only if it has
      // been deleted since the instant is it necessary to search all captured files.
      if (meta.state.blobs.has(blob)) return partsOf(version, meta);
      const captured = (await (allParts ??= loadParts(filesForParts))).get(parts.prefix) ?? [];
      return captured.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    },
  };
}

/** Parses a bucket's record for `restored`, the suffix that S3 version ids get in a bucket that has been restored. */
export function parseNumbering(bucket: VersionRecord | undefined): Pick<Bucket, 'restored'> {
  return parseRecord(bucket?.attributes ?? '{}') ?? {};
}

/** Finds all parts among the files, and groups them by the name prefix that the parts of one version share. */
async function loadParts(files: Iterable<FileRecord>): Promise<ReadonlyMap<string, readonly BlobRecord[]>> {
  const byPrefix = new Map<string, BlobRecord[]>();
  let count = 0;
  for (const { name, versions } of files) {
    if (++count % versionsAtOnce === 0) await turn();
    const newest = versions.at(-1);
    if (!name.startsWith(partPrefix) || !hasContent(newest)) continue;

    const prefix = name.slice(0, name.indexOf('/', partPrefix.length) + 1);
    const parts = byPrefix.get(prefix) ?? [];
    byPrefix.set(prefix, parts);
    parts.push(newest);
  }
  return byPrefix;
}

/**
 * Yields the content of one of the instant's blobs. A wrong SHA-256 may be detected only after the last piece, so the
 * caller must be able to discard what it has received.
 * @throws GrpError DFS_NOT_FOUND, DFS_UNREADABLE, DFS_CORRUPT, DFS_ABORTED
 */
export async function* heldContent(
  { meta, replicas, objects }: DfsPart,
  { inline }: Instant,
  record: BlobRecord,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { name, blob, sha256 } = record;
  if (record.bytes === 0) return;

  // `freeBytes` is a placeholder, because a read does not need it.
  const running = runningServers(meta).map(({ id, incarnation, address, zone, up }) => {
    return { id, incarnation, address, zone, up, freeBytes: 0 };
  });
  const holders = running.filter(({ id }) => record.holders.includes(id));
  // Build the reply that a lookup would have given, because the version may no longer exist. If none of the servers
  // that had the blob at the instant is running, try all running servers.
  const known: FoundReply = { kind: 'found', manifest: record, holders: holders.length > 0 ? holders : running };
  // A small blob may be available on this node, in the captured metadata or on the disk.
  const localContent = inline.get(blob) ?? ((await replicas.read(known))?.read() as Uint8Array | undefined);
  if (localContent !== undefined && hash('sha256', localContent, 'hex') === sha256) {
    yield localContent;
    return;
  }

  // Passing a range stops the client from asking a second server to verify its replica. It also turns off the client's
  // check of the SHA-256, which is therefore done here. `isKept` lets the read continue if the version is deleted.
  const { stream } = objects.client.get(name, { known, isKept: true, range: { offset: 0 }, signal });
  // Prevent an unhandled error event. The loop below throws the error.
  stream.on('error', () => {});
  const digest = createHash('sha256');
  for await (const piece of stream as AsyncIterable<Uint8Array>) {
    digest.update(piece);
    yield piece;
  }
  if (digest.digest('hex') !== sha256) {
    throw dfsError('DFS_CORRUPT', { context: { name, problem: 'it has another SHA-256' } });
  }
}
