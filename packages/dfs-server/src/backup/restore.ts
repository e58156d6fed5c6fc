// The node's side of `grp dfs restore`: stores versions from a backup under their original version numbers.
//
// The command reads the backup and decides what to restore. It uses three requests:
// - `lookUpNames` tells it which versions the store already has.
// - `advance` makes the backup's numbers usable. A version's number is normally the "position" of the metadata's log at
//   which it was created. An old number may be restored only if it is below the current position, so that the log
//   cannot assign it again. A new store therefore has to jump ahead first.
// - `storeVersions` stores a batch of versions, which arrives in the backup format (see backup-format.ts in @grp/dfs).
//
// Versions that exist but have lost their content are handled by repair.ts.
//
// A version's "facts" are its description in the backup, such as its number, size and SHA-256. Its "attributes" are a
// string in which the S3 server keeps its metadata. A version from an S3 multipart upload has its content in "parts",
// which are internal files. `DfsPart` is unrelated to those: it holds this node's components of the store.
import { hash, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { GrpError, type Clock } from '@grp/core';
import { defined, sleep } from '@grp/core/internal';
import {
  dfsError,
  type DfsMeta,
  contentOfParts,
  Discarded,
  savedVersions,
  versionsKept,
  type RestoreLookup,
  type SavedVersion,
  ownPrefix,
  unansweredError,
} from '@grp/dfs/internal';
import type { PutFileOptions } from '@grp/dfs/node';
import { backupParts } from '@grp/host/internal/recovery';
import { indexAfterLoss } from '@grp/raft/internal';
import { restoredAttributes, versionIdOf } from '@grp/s3/internal';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { bucketNameOf, factsOf, isRestorable, parseTime } from '../version-facts.ts';
import { handleConcurrently } from './concurrently.ts';
import { bucketPrefix, parseNumbering, partPrefix } from './instant.ts';

/** Returns the versions that the store has for each of these names, oldest first. */
export function lookUpNames({ state }: DfsMeta, names: readonly string[]): RestoreLookup {
  const files = names.map((name) =>
    (state.files.get(name)?.versions ?? []).map((version, index, all) => {
      const attributes = name.startsWith(bucketPrefix) ? version.attributes : undefined;
      // `keep` is how many versions the file retains. It is reported only with the newest version.
      const keep = index === all.length - 1 ? versionsKept(state, name) : undefined;
      return { ...factsOf(version), ...defined({ attributes, keep, parts: version.parts && true }) };
    }),
  );
  // An S3 access key is a file with attributes. If no version has ever had attributes, the store has never had a key.
  return { files, hadKeys: state.hasDetails };
}

/** How long `advance` retries. */
const advanceTimeoutMs = 10_000;
const retryMs = 200;

/**
 * Advances the log's position so that versions can be restored under their original numbers. Returns the highest number
 * that is now usable as `position`. If the versions must get new numbers instead, `position` is 0 and `problem` says
 * why.
 * @throws GrpError DFS_META_UNREACHABLE, DFS_BUSY
 */
export async function advance(part: DfsPart, clock: Clock, backupPosition: number) {
  const { group, meta, client } = part;
  const currentPosition = await readCurrent(group, clock, () => meta.state.position);
  // A store that has files and has reached the backup's position may be the one that the backup came from. It does not
  // need to jump.
  if (currentPosition >= backupPosition && meta.state.files.size > 0) return { position: currentPosition };

  // Clients may remember numbers that the lost store assigned after the backup, so skip those too.
  const position = indexAfterLoss(backupPosition, clock.wallMs());
  for (const deadline = clock.now() + advanceTimeoutMs; ; await sleep(clock, retryMs)) {
    const reply = await client.request({ kind: 'advance', position });
    if (reply?.kind === 'done') return { position: position - 1 };
    if (reply?.kind === 'failed' && reply.code === 'DFS_REQUEST_INVALID') {
      return { position: 0, problem: reply.message };
    }
    if (clock.now() >= deadline || !part.hasStarted) throw unansweredError(reply, advanceTimeoutMs);
  }
}

/** How many versions one request stores concurrently. */
const runningMax = 256;

/** Creates the error for a version in a request body whose description is invalid or does not match its content. */
export function invalid(name: string): GrpError {
  const problem = `the description of ${JSON.stringify(name.slice(0, 200))} is wrong, or does not fit its content`;
  return dfsError('DFS_REQUEST_INVALID', { context: { problem } });
}

/**
 * Stores the versions from a request body in the backup format. Different files are stored concurrently, but
 * consecutive versions of one file are stored in order. Returns the number of stored versions and, as `refused`, the
 * names of the files that had a conflict, for example because their newest version was not the expected one.
 * @throws GrpError DFS_REQUEST_INVALID, and the errors of `put`
 */
export async function storeVersions(part: DfsPart, body: AsyncIterable<Uint8Array>, signal: AbortSignal) {
  const refused = new Set<string>();
  let stored = 0;
  const store = async (saved: SavedVersion): Promise<void> => {
    if (!isRestorable(saved.facts)) throw invalid(saved.file.name);
    try {
      await storeVersion(part, saved, signal);
      stored++;
    } catch (cause) {
      if (!(cause instanceof GrpError) || !['DFS_CONFLICT', 'DFS_NOT_FOUND'].includes(cause.code)) throw cause;
      refused.add(saved.file.name);
    }
  };

  try {
    await handleConcurrently(savedVersions(backupParts(body, 'The body'), { invalid }), runningMax, store);
  } catch (cause) {
    throw cause instanceof Discarded ? invalid('a discarded version') : cause;
  }
  return { stored, refused: [...refused] };
}

/**
 * Stores one version, or a deletion marker, with its original number and time. It is a conflict unless the file's
 * newest version is `ifVersion`, where 0 means that the file must not exist.
 */
async function storeVersion(part: DfsPart, saved: SavedVersion, signal: AbortSignal): Promise<unknown> {
  const { client } = part.objects;
  const { name, keep, ifVersion = 0 } = saved.file;
  const { facts, content } = saved;
  const attributes = attributesFor(part.meta, saved);
  const common = defined({ restoredVersion: facts.version, at: parseTime(facts), attributes, keep, ifVersion, signal });
  if (facts.deleted === true) return client.remove(name, common);

  const options = { ...common, author: facts.author, replicas: facts.replicas };
  if (saved.parts.length > 0) return storeInParts(part, saved, options);

  // If the version was originally in parts, its SHA-256 is not that of the content, and cannot be used to verify it.
  const sha256 = facts.parts === true || facts.sha256 === '' ? undefined : facts.sha256;
  const source = Symbol.iterator in content ? Buffer.concat([...content]) : streamOf(content);
  return client.put(name, source, { ...options, sha256, bytesHint: facts.bytes, freesPieces: true });
}

/**
 * Wraps the content in a stream to avoid copies. A put can usually use a stream's pieces in place. It copies every
 * piece of a plain iterable, unless the option `freesPieces` says that nothing else uses the pieces.
 */
function streamOf(content: AsyncIterable<Uint8Array>): Readable {
  return Readable.from(content, { highWaterMark: 1 });
}

/**
 * Returns the attributes to store with a version. They are the original attributes, unless S3 clients would then see a
 * different version id, or a multipart object is being restored in one piece. In those cases, the original id and the
 * lengths of the parts are added.
 */
export function attributesFor({ state }: DfsMeta, { file: { name }, facts, parts }: SavedVersion): string | undefined {
  const { id, attributes } = facts;
  const partBytes = parts.length === 0 ? facts.partBytes : undefined;
  const keepsId =
    id === undefined || id === versionIdOf(facts, parseNumbering(state.newest(bucketPrefix + bucketNameOf(name))));
  return keepsId && partBytes === undefined ? attributes : restoredAttributes({ ...facts, name, partBytes });
}

/**
 * Stores a version in the same way as an S3 multipart upload: creates a file for the upload, adds the parts to it, and
 * then lets the version take them over. If this node dies halfway, the parts expire like those of any abandoned upload.
 *
 * The parts get a new name prefix, because the store may still be deleting the parts under the original prefix.
 */
async function storeInParts({ objects: { client } }: DfsPart, saved: SavedVersion, options: PutFileOptions) {
  const { name } = saved.file;
  const id = randomBytes(16).toString('hex');
  const upload = `${ownPrefix}upload/${name}\0${id}`;
  const prefix = `${partPrefix}${id}/`;
  const common = { replicas: options.replicas, signal: options.signal, keep: 1 };

  try {
    // `parts` makes the upload's file the owner of all files under `prefix`. `partsOf` adds a part to that upload or,
    // in the last put, takes its parts over.
    await client.put(upload, new Uint8Array(0), { ...common, parts: { prefix, bytes: 0 } });
    for await (const { part, content } of contentOfParts(saved)) {
      const { attributes, sha256, bytes: bytesHint } = part;
      await client.put(prefix + part.name, streamOf(content), {
        ...common,
        attributes,
        sha256,
        bytesHint,
        partsOf: upload,
      });
    }

    // As in the S3 server, the content of the version itself is the hash of its parts' hashes.
    const digest = hash('sha256', saved.parts.map(({ sha256 }) => sha256).join(''), 'buffer');
    return await client.put(name, digest, { ...options, parts: { prefix, bytes: saved.facts.bytes }, partsOf: upload });
  } catch (cause) {
    // Erase all versions (`erase: 0`) of the upload's file, which also deletes the parts stored so far.
    await client.remove(upload, { erase: 0 }).catch(() => {});
    throw cause;
  }
}
