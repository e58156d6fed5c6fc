// What the leader decides about a write before the log has it. Log entries know nothing of buckets, so all releases apply
// them alike.
import { parseRecord } from '@grp/core';
import { attributesMax } from '../codec.ts';
import type { BucketCondition, MetaRequest } from '../messages.ts';
import type { Command, CommandOf } from '../meta/commands.ts';
import { keepsAll } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import { bucketNameOf, bucketPrefix, uploadPrefix } from '../names.ts';

/** The file whose attributes a decision reads. `isExclusive`: the write also changes them. */
export interface WriteLock {
  readonly name: string;
  readonly isExclusive: boolean;
}

/** No version has this number. */
const noVersion = Number.MAX_SAFE_INTEGER;

/** Undefined: the request needs no decision. */
export function lockOf(request: MetaRequest): WriteLock | undefined {
  if (request.kind === 'annotate') return { name: request.name, isExclusive: true };
  if (request.kind !== 'commit-put' && request.kind !== 'remove') return undefined;
  if (request.name.startsWith(bucketPrefix)) return { name: request.name, isExclusive: true };

  const bucket = request.ifBucket?.name ?? bucketNameOf(request.name);
  return bucket === '' ? undefined : { name: bucketPrefix + bucket, isExclusive: false };
}

/** Whether the conditions hold that only the leader checks. */
export function isAllowed(state: MetaState, request: MetaRequest): boolean {
  if (request.kind === 'annotate') {
    const { name, version, ifAttributes, requestId } = request;
    if (requestId !== undefined && state.requests.has(requestId)) return false;
    return ifAttributes === undefined || ifAttributes === (state.files.version(name, version)?.attributes ?? '');
  }
  return !('ifBucket' in request) || request.ifBucket === undefined || isBucketAs(state, request.ifBucket);
}

function isBucketAs(state: MetaState, { name, created, versioning, isEmpty = false }: BucketCondition): boolean {
  const bucket = bucketIn(state, name);
  if (bucket?.created !== created || bucket.versioning !== versioning) return false;

  const isUnused = (prefix: string): boolean => state.namesWith(prefix, prefix).next().done === true;
  return !isEmpty || (isUnused(`${name}/`) && isUnused(`${uploadPrefix}${name}/`));
}

/** The command with a condition that never holds. So the log refuses it, but a repeated request gets its first result. */
export function refused(command: Command): Command {
  if (command.kind === 'annotate') return { ...command, version: noVersion };
  return command.kind === 'put' || command.kind === 'remove' ? { ...command, ifVersion: noVersion } : command;
}

/**
 * Makes the log remember a request id, with a conflict as its result. A refused put itself would also cost a tombstone,
 * and too many of those end the long uploads of other clients.
 *
 * Invariant: a request has one result. Example: a put with `ifAbsent` is refused, and the file is removed. A delayed duplicate
 * of the put must not succeed now.
 */
export function refusalCommand({ name, requestId }: { readonly name: string; readonly requestId: string }): Command {
  return refused({ kind: 'remove', name, requestId, at: 0 });
}

/** The command with the number of versions that its bucket keeps, unless a user has chosen `keep` or `erase`. */
export function withVersioning(state: MetaState, request: MetaRequest, command: Command): Command {
  if (command.kind !== 'put' && (command.kind !== 'remove' || command.erase !== undefined)) return command;

  if (command.kind === 'put' && command.name.startsWith(bucketPrefix)) return withSwitch(state, request, command);

  const seen = 'ifBucket' in request ? request.ifBucket : undefined;
  const isKept =
    seen === undefined
      ? command.keep === undefined && isProtected(state, command.name)
      : seen.versioning !== undefined && seen.name === bucketNameOf(command.name);
  return isKept ? { ...command, keep: keepsAll } : command;
}

/** Whether its bucket keeps the versions of a file. Suspended versioning still protects the files from before. */
function isProtected(state: MetaState, name: string): boolean {
  const bucket = bucketIn(state, bucketNameOf(name));
  if (bucket?.versioning !== 'Suspended') return bucket?.versioning === 'Enabled';
  return (state.newest(name)?.version ?? Infinity) <= (bucket.suspendedAt ?? bucket.changedAt);
}

/**
 * Records in the attributes of a bucket at which position its versioning was suspended. So a later change of the bucket
 * does not protect the files that were first put since then.
 *
 * Invariant: no version from a time of versioning is above a recorded position. Example: under a leader of 0.6.0, versioning is
 * turned on and off again, which copies the old position. So a position counts only in the record whose blob it names.
 */
function withSwitch(state: MetaState, request: MetaRequest, command: CommandOf<'put'>): Command {
  const record = parseRecord(command.attributes ?? '{}');
  if (record?.['versioning'] !== 'Suspended') return command;
  // Only a restore sets the time. The versions that it brings afterwards may get new numbers.
  if ('at' in request && request.at !== undefined) return command;

  const position = bucketIn(state, command.name.slice(bucketPrefix.length))?.suspendedAt ?? state.position;
  const attributes = JSON.stringify({ ...record, suspended: { position, blob: command.blob } });
  return attributes.length > attributesMax ? command : { ...command, attributes };
}

/** How many versions a file keeps after a write without `keep`. */
export function versionsKept(state: MetaState, name: string): number {
  return isProtected(state, name) ? keepsAll : state.files.keepOf(name);
}

/** Whether a plain removal deletes the content at once, because its marker takes the place of the only version. */
export function isRemovalFinal(state: MetaState, name: string): boolean {
  return state.files.keepOf(name) === 1 && !isProtected(state, name);
}

function bucketIn(state: MetaState, name: string) {
  const record = state.newest(bucketPrefix + name);
  if (record === undefined) return undefined;

  const { createdAt, versioning, suspended } = parseRecord(record.attributes ?? '{}') ?? {};
  const { position, blob } = (suspended ?? {}) as { readonly position?: number; readonly blob?: string };
  const suspendedAt = versioning === 'Suspended' && blob === record.blob ? position : undefined;
  return { created: String(createdAt), versioning: versioning ?? undefined, changedAt: record.version, suspendedAt };
}
