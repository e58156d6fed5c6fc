// The rules that the leader applies to a write before it proposes it: conditions on S3 buckets and on attributes, and
// bucket versioning. A bucket is stored as a file whose attributes hold its settings.
//
// The log's commands know nothing about buckets. The leader expresses its decision in ordinary fields instead, so that
// all releases apply the entry in the same way. It refuses a write by giving it a condition that cannot hold, and it
// implements versioning by raising `keep`, the number of versions that the file keeps.
//
// A decision is valid only if what it has read does not change before the command is applied. So write-queue.ts
// holds a write back while a command with a conflicting `WriteLock` is in flight.
import { parseRecord } from '@grp/core/internal';
import { attributesMax } from '../codec.ts';
import type { BucketCondition, MetaRequest } from '../messages.ts';
import type { Command, CommandOf } from '../meta/commands.ts';
import { keepsAll } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import { bucketNameOf, bucketPrefix } from '../names.ts';

/**
 * A readers-writer lock on the file whose attributes a decision reads. It is exclusive if the write also changes them.
 * For example, puts into a bucket share the lock on the bucket's file, and a change of the bucket takes it exclusively.
 */
export interface WriteLock {
  readonly name: string;
  readonly isExclusive: boolean;
}

/** No version has this number. */
const noVersion = Number.MAX_SAFE_INTEGER;

/** Returns the lock that a request needs, or undefined if none of the rules here applies to it. */
export function lockOf(request: MetaRequest): WriteLock | undefined {
  if (request.kind === 'annotate') return { name: request.name, isExclusive: true };
  if (request.kind !== 'commit-put' && request.kind !== 'remove') return undefined;
  if (request.name.startsWith(bucketPrefix)) return { name: request.name, isExclusive: true };

  const bucket = request.ifBucket?.name ?? bucketNameOf(request.name);
  return bucket === '' ? undefined : { name: bucketPrefix + bucket, isExclusive: false };
}

/**
 * Checks the conditions that only the leader evaluates: `ifBucket`, `ifAttributes`, and the request id of `annotate`.
 */
export function isAllowed(state: MetaState, request: MetaRequest): boolean {
  if (request.kind === 'annotate') {
    const { name, version, ifAttributes, requestId } = request;
    // A delayed duplicate must not undo a later change. It could make a private object public again, for example.
    if (requestId !== undefined && state.requests.has(requestId)) return false;
    return ifAttributes === undefined || ifAttributes === (state.files.version(name, version)?.attributes ?? '');
  }
  return !('ifBucket' in request) || request.ifBucket === undefined || bucketMatches(state, request.ifBucket);
}

function bucketMatches(state: MetaState, { name, created, versioning, isEmpty = false }: BucketCondition): boolean {
  const bucket = readBucket(state, name);
  if (bucket?.created !== created || bucket.versioning !== versioning) return false;
  return !isEmpty || state.namesWith(`${name}/`, `${name}/`).next().done === true;
}

/**
 * Returns the command with a condition that never holds, so that applying it gives a conflict. A retry of a put or
 * removal that was already applied still gets its first result, because the log checks the request id first.
 */
export function refused(command: Command): Command {
  if (command.kind === 'annotate') return { ...command, version: noVersion };
  return command.kind === 'put' || command.kind === 'remove' ? { ...command, ifVersion: noVersion } : command;
}

/**
 * Returns a command that changes no file, but makes the log remember a conflict as the result for this request id.
 *
 * Invariant: a request has only one result. For example, a put with `ifAbsent` is refused, and then the file is
 * removed. A delayed duplicate of the put must not succeed now.
 *
 * Proposing the refused put itself would do the same, but would also leave a tombstone for its content. The number of
 * tombstones is limited. Once one is evicted, the log refuses every put that is older than that tombstone, so other
 * clients' long uploads would have to start over or fail.
 */
export function refusalCommand({ name, requestId }: { readonly name: string; readonly requestId: string }): Command {
  return refused({ kind: 'remove', name, requestId, at: 0 });
}

/**
 * Applies the bucket's versioning to a put or removal, by making the file keep all its versions:
 * - With `ifBucket`, which the S3 server sends, they are kept if the file is in that bucket, and its versioning is
 *   enabled or suspended.
 * - Without `ifBucket`, they are kept if the file is protected (see `isProtected`), unless the user has chosen `keep`.
 *
 * A removal with `erase` is left unchanged. A put of the bucket's own file goes to `withSuspensionPosition`.
 */
export function withVersioning(state: MetaState, request: MetaRequest, command: Command): Command {
  if (command.kind !== 'put' && (command.kind !== 'remove' || command.erase !== undefined)) return command;

  if (command.kind === 'put' && command.name.startsWith(bucketPrefix)) {
    return withSuspensionPosition(state, request, command);
  }

  const seen = 'ifBucket' in request ? request.ifBucket : undefined;
  const keepsAllVersions =
    seen === undefined
      ? command.keep === undefined && isProtected(state, command.name)
      : seen.versioning !== undefined && seen.name === bucketNameOf(command.name);
  return keepsAllVersions ? { ...command, keep: keepsAll } : command;
}

/**
 * Whether the file's bucket requires it to keep all versions. If versioning is suspended, that still applies to files
 * whose newest version is from before the suspension.
 */
function isProtected(state: MetaState, name: string): boolean {
  const bucket = readBucket(state, bucketNameOf(name));
  if (bucket?.versioning !== 'Suspended') return bucket?.versioning === 'Enabled';
  return (state.newest(name)?.version ?? Infinity) <= (bucket.suspendedAt ?? bucket.changedAt);
}

/**
 * If a bucket's versioning is suspended, records the log position of the suspension in the bucket's attributes. Without
 * this position, `isProtected` uses the bucket's last change, so any later change would also protect the files that
 * were created after the suspension.
 *
 * Invariant: no version that was written under versioning is above a valid recorded position. A stored bucket can
 * have a position that was just copied from an earlier suspension, which would break this. So the position
 * is stored with the blob id of the bucket's new version, and is valid only in that version.
 */
function withSuspensionPosition(state: MetaState, request: MetaRequest, command: CommandOf<'put'>): Command {
  const record = parseRecord(command.attributes ?? '{}');
  if (record?.['versioning'] !== 'Suspended') return command;
  // Only a restore sets `at`. Record no position for it, because the versions that it restores afterwards may get new
  // numbers, which would be above that position.
  if ('at' in request && request.at !== undefined) return command;

  const position = readBucket(state, command.name.slice(bucketPrefix.length))?.suspendedAt ?? state.position;
  const attributes = JSON.stringify({ ...record, suspended: { position, blob: command.blob } });
  return attributes.length > attributesMax ? command : { ...command, attributes };
}

/** Returns how many versions a file keeps after a write that does not set `keep`. */
export function versionsKept(state: MetaState, name: string): number {
  return isProtected(state, name) ? keepsAll : state.files.keepOf(name);
}

/**
 * Whether a plain removal deletes the file's content immediately. That happens if the file keeps only one version,
 * because the removal's deletion marker then replaces it.
 */
export function isRemovalFinal(state: MetaState, name: string): boolean {
  return state.files.keepOf(name) === 1 && !isProtected(state, name);
}

/**
 * Returns a bucket's settings, or undefined if it has no file. `changedAt` is the log position of its last change, and
 * `suspendedAt` is the position from `withSuspensionPosition`, if that is valid.
 */
function readBucket(state: MetaState, name: string) {
  const record = state.newest(bucketPrefix + name);
  if (record === undefined) return undefined;

  const { createdAt, versioning, suspended } = parseRecord(record.attributes ?? '{}') ?? {};
  const { position, blob } = (suspended ?? {}) as { readonly position?: number; readonly blob?: string };
  const suspendedAt = versioning === 'Suspended' && blob === record.blob ? position : undefined;
  return { created: String(createdAt), versioning: versioning ?? undefined, changedAt: record.version, suspendedAt };
}
