// The files' part of `grp restore`: turns a backup into the first state of a new store, before any node runs.
//
// The content goes into a blob store (see offline-content.ts), and the names into a snapshot of the metadata. No blob
// has a holder yet. The node reports its blobs when it joins, as after any restart, and the master then copies them to
// the other servers. The new log begins above every version number of the lost store.
//
// A version whose content is not written keeps its name, because a read must fail rather than report that the file
// does not exist, or return an older version. `grp dfs restore` can supply the content later (see repair.ts).
import { hash, randomBytes } from 'node:crypto';
import { GrpError } from '@grp/core';
import { defined, filesGroup } from '@grp/core/internal';
import {
  contentOfParts,
  DfsMeta,
  listedVersions,
  type BlobRecord,
  type Corruption,
  type MissingVersion,
  type SavedVersion,
  type StoreFacts,
} from '@grp/dfs/internal';
import { LimitedState } from '@grp/host/internal/raft';
import { readChunks, recoveryError, type RebuiltGroup } from '@grp/host/internal/recovery';
import { salvagedParts } from '@grp/storage/internal/node';
import { limitedMeta } from '../state.ts';
import { bucketNameOf, hasContent, parseTime } from '../version-facts.ts';
import { bucketPrefix, partPrefix } from './instant.ts';
import { OfflineContent, type WrittenBlob } from './offline-content.ts';
import { attributesFor } from './restore.ts';

/** What a restore has done with the files. */
export interface RestoredFiles {
  /** False if only the names were restored, because the content does not fit on the disk. */
  hasContent: boolean;
  /** The versions that the store could not read when the backup was taken. */
  readonly missing: MissingVersion[];
  /** The versions whose content is corrupt in the backup. */
  readonly corrupt: Corruption['versions'];
  readonly gaps: Corruption['gaps'];
  /** The buckets that the backup has lost. Their objects are left out, because all users could read them. */
  readonly skippedBuckets: string[];
}

/** The state of a running restore. */
interface Rebuilding {
  readonly meta: DfsMeta;
  readonly content: OfflineContent;
  readonly report: RestoredFiles;
}

type Pieces = ReturnType<typeof salvagedParts>;

/**
 * Opens a backup of the files. Pass `group` to `restoreGroups`, after which `report` is complete.
 * @param bytes the size of the backup, which decides whether its content fits on the disk
 * @throws GrpError if the start of the backup cannot be read
 */
export async function openOfflineRestore(
  file: string,
  bytes: number,
  onProgress: (doneBytes: number) => void,
): Promise<{ readonly group: RebuiltGroup; readonly report: RestoredFiles }> {
  const pieces = withoutLostEnd(salvagedParts(counted(readChunks(file), onProgress), file));
  const first = await pieces.next();
  const head = first.done !== true && first.value.type === 'facts' ? (first.value.facts as StoreFacts) : undefined;
  const invalid = (name: string): Error => recoveryError('BACKUP_FILE_ALTERED', { context: { file, name } });
  if (head?.kind !== 'dfs') throw invalid('its first record');

  const meta = new DfsMeta();
  const stateMachine = new LimitedState(limitedMeta(meta));
  // With the limits in the snapshot, all servers start from the same values, whatever their options say.
  stateMachine.keepInSnapshots();
  const report: RestoredFiles = { hasContent: true, missing: [], corrupt: [], gaps: [], skippedBuckets: [] };

  async function build(draft: string, index: number): Promise<void> {
    meta.state.position = index;
    const corruption: Corruption = { versions: [], gaps: report.gaps };
    const onMissing = ({ name, version, problem }: MissingVersion): void => {
      // This record follows the incomplete content, which has therefore just been counted as corrupt.
      const last = report.corrupt.at(-1);
      if (last?.name === name && last.version === version) report.corrupt.pop();
      report.missing.push({ name, version, problem });
    };

    const content = await OfflineContent.open(draft, { bytes, epoch: index });
    try {
      for await (const saved of listedVersions(pieces, { corruption, onMissing, invalid })) {
        if (!skipIfBucketLost({ meta, content, report }, saved)) await addVersion({ meta, content, report }, saved);
      }
      report.hasContent = await content.finish();
    } finally {
      await content.close();
    }
  }
  return {
    group: { group: filesGroup, lastIndex: head.position ?? 0, ancestry: head.ancestry, stateMachine, build },
    report,
  };
}

async function* counted(chunks: AsyncIterable<Uint8Array>, onProgress: (doneBytes: number) => void) {
  let doneBytes = 0;
  for await (const chunk of chunks) {
    doneBytes += chunk.length;
    onProgress(doneBytes);
    yield chunk;
  }
}

/** Treats a missing end like any other gap. A damaged length in the last record looks like a truncated file. */
async function* withoutLostEnd(pieces: Pieces): Pieces {
  try {
    yield* pieces;
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'STORAGE_BACKUP_INCOMPLETE') throw cause;
    yield { type: 'gap', at: Number(cause.context['bytes']), lostBytes: Infinity };
  }
}

/** Returns true for an S3 object whose bucket may have been in a gap, and records that bucket in the report. */
function skipIfBucketLost({ meta, report }: Rebuilding, { file, facts }: SavedVersion): boolean {
  // `id` is the version id that S3 clients see, so a version without one is not an object.
  if (facts.id === undefined || report.gaps.length === 0) return false;
  const bucket = bucketNameOf(file.name);
  if (hasContent(meta.state.newest(bucketPrefix + bucket))) return false;
  if (!report.skippedBuckets.includes(bucket)) report.skippedBuckets.push(bucket);
  return true;
}

/** Adds a version to the metadata with its original number and time, and writes its content if that is intact. */
async function addVersion({ meta, content, report }: Rebuilding, saved: SavedVersion): Promise<void> {
  const { state } = meta;
  const { name, keep } = saved.file;
  const { facts } = saved;
  const { version, replicas, author } = facts;
  const common = { version, at: parseTime(facts) ?? Date.now(), changedAt: state.position };
  const attributes = attributesFor(meta, saved);
  if (facts.deleted === true) {
    const marker = { ...common, blob: undefined, bytes: 0, sha256: '', replicas: 0 };
    return state.addVersion(name, { ...marker, ...defined({ attributes }) }, keep);
  }

  let isCorrupt = false;
  type Details = Pick<BlobRecord, 'author' | 'attributes' | 'parts'>;
  const add = (to: string, limit: number, { isIntact, ...blob }: WrittenBlob, details: Details): void => {
    isCorrupt ||= !isIntact;
    const record = { ...common, ...blob, ...defined(details), name: to, replicas, holders: [] };
    state.addVersion(to, state.addBlob(record), limit);
  };

  if (saved.parts.length === 0) {
    // If the version was originally in parts, its SHA-256 is not that of the content, and cannot be used to verify it.
    const sha256 = facts.parts === true || facts.sha256 === '' ? undefined : facts.sha256;
    add(name, keep, await content.write(saved.content, { bytes: facts.bytes, sha256 }), { author, attributes });
  } else {
    const parts = { prefix: `${partPrefix}${randomBytes(16).toString('hex')}/`, bytes: facts.bytes };
    const split = contentOfParts(saved);
    // After a damaged part, the position in the content is unknown, so the remaining parts get none.
    for (const part of saved.parts) {
      const pieces = isCorrupt ? undefined : (await split.next()).value?.content;
      add(parts.prefix + part.name, 1, await content.write(pieces ?? [], part), { attributes: part.attributes });
    }
    // As in the S3 server, the content of the version itself is the hash of its parts' hashes.
    const digest = hash('sha256', saved.parts.map(({ sha256 }) => sha256).join(''), 'buffer');
    add(name, keep, await content.write([digest], { bytes: digest.length }), { author, attributes, parts });
  }
  if (isCorrupt) report.corrupt.push({ name, version });
}
