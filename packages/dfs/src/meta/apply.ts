// The rules of the metadata log: decides for each command whether it takes effect, and what its result is. `DfsMeta`
// calls `applyCommand` on every node, so the code here must be deterministic. state.ts does the bookkeeping, and
// commands.ts describes the commands.
//
// The state may change between proposing a command and applying it, and a retry may put the same command into the log
// twice. So each function checks its preconditions again. These terms from PROTOCOL.md appear throughout:
// - A blob is the content of one attempt to put a file. Its holders are the servers that store it according to the log.
// - A position is the sequence number of a command. An epoch is the position at which a put, copy or deletion was
//   ordered.
// - An incarnation is the position of a server's latest join. A restarted server may have lost its disk, so what it
//   acknowledged in an earlier incarnation is ignored.
// - A tombstone records that a blob was abandoned or deleted, so that a late commit cannot create a version whose
//   content is gone. To "bury" a blob is to give it a tombstone and order its replicas deleted.
// - A deletion marker is a version without content, which says that the file was removed.
// - To "remember" a result is to store it under its request id, so that a retry gets the same result.
//
// `state.rules` has safety checks that are always on in production. The simulator turns them off to test its checkers.
// `fencesLives` ignores acknowledgements from earlier incarnations, `fencesDrops` ignores replicas that a deletion
// order could still remove, and `keepsInline` keeps the content of a small file that came inside the log entry.
import { defined } from '@grp/core/internal';
import type { Conditions, RequestOf } from '../messages.ts';
import type { ServerId } from '../model.ts';
import type { Command, CommandOf, Result } from './commands.ts';
import { writeQuorumOf, type Remembered } from './records.ts';
import type { MetaState } from './state.ts';

const done: Result = { kind: 'done' };

/** Applies one command at `state.position`, and returns its result. */
export function applyCommand(state: MetaState, command: Command): Result {
  switch (command.kind) {
    case 'put':
      return applyPut(state, command);
    case 'remove':
      return applyRemove(state, command);
    case 'tombstone':
      return applyTombstone(state, command);
    case 'add-holders':
      return applyAddHolders(state, command);
    case 'drop-holder':
      return applyDropHolder(state, command);
    case 'deleted':
      return applyDeleted(state, command);
    case 'join':
      return applyJoin(state, command);
    case 'down':
      return applyDown(state, command);
    case 'forget-server':
      state.forgetServer(command.node);
      return done;
    case 'annotate':
      return applyAnnotate(state, command);
    case 'set-replicas':
      return applySetReplicas(state, command);
    case 'advance':
      state.position = Math.max(state.position, command.position);
      return done;
    default:
      return applyPurge(state, command);
  }
}

/** Commits a put, unless it is a retry, its blob is buried, it lacks a majority of its replicas, or it is refused. */
function applyPut(state: MetaState, command: CommandOf<'put'>): Result {
  const { requestId, blob, name, acks } = command;
  const remembered = state.requests.get(requestId);
  if (remembered !== undefined) {
    // A retry may have uploaded the content again under a new blob id. No version will use those replicas.
    if (!state.blobs.has(blob)) state.bury(blob, nodesOf(acks));
    return remembered;
  }
  // A retry whose request id has been forgotten can still be recognized by its blob.
  const known = state.blobs.get(blob);
  if (known !== undefined) {
    return known.name === name
      ? { kind: 'committed', version: known.version, holders: [...known.holders] }
      : { kind: 'tombstoned' };
  }

  // Only the latest tombstones are kept, and `tombstoneFloor` is the position of the newest one that was evicted. A put
  // that began at or before that position is refused too, because its blob may have had such a tombstone.
  if (state.tombstones.has(blob) || command.epoch <= state.tombstoneFloor) return { kind: 'tombstoned' };

  const valid = validHolders(state, command);
  // The blob is not buried here, because the client can send it to further servers and commit again.
  if (valid.length < writeQuorumOf(command.replicas)) return { kind: 'stale', valid };

  const refusal = conflictOf(state, name, command) ?? fullness(state, command);
  if (refusal === undefined) return commit(state, command, valid);
  state.bury(blob, valid);
  // A retry must get the same conflict. `full` is not remembered, so the request id can be used again later.
  if (refusal.kind === 'conflict') state.remember(requestId, refusal, name);
  return refusal;
}

/** Adds the put's blob as the newest version of its file, and remembers the result. */
function commit(state: MetaState, command: CommandOf<'put'>, holders: readonly ServerId[]): Result {
  const { name, blob, bytes, sha256, replicas, keep, at, author, attributes, parts, partsOf } = command;
  const version = command.restoredVersion ?? state.position;
  const described = { blob, name, version, bytes, sha256, replicas, at, author, attributes, parts };
  // This put completes a multipart upload. The upload's file is deleted, and the new version takes over its parts.
  if (partsOf !== undefined && parts !== undefined) state.forgetFile(partsOf, /* keepsParts */ true);
  const record = state.addBlob({ ...described, holders, changedAt: state.position });
  if (command.content !== undefined && state.rules.keepsInline) state.inline.add(blob, command.content);
  state.addVersion(name, record, keep);
  const outcome: Remembered = { kind: 'committed', version, holders: record.holders };
  state.remember(command.requestId, outcome, name, sha256);
  return outcome;
}

/** Returns the servers that have acknowledged the put in their current incarnation, without duplicates. */
function validHolders(state: MetaState, { acks }: CommandOf<'put'>): readonly ServerId[] {
  const { fencesLives } = state.rules;
  const valid = acks.filter(({ node, incarnation }) =>
    fencesLives ? state.isCurrent(node, incarnation) : state.servers.get(node)?.up === true,
  );
  return [...new Set(nodesOf(valid))];
}

function nodesOf(acks: CommandOf<'put'>['acks']): readonly ServerId[] {
  return acks.map(({ node }) => node);
}

/** Returns the conflict that prevents a put, or undefined if all its conditions hold. */
export function conflictOf(
  state: MetaState,
  name: string,
  put: Conditions & Pick<RequestOf<'commit-put'>, 'parts' | 'partsOf' | 'partsAt' | 'restoredVersion'>,
): Extract<Remembered, { kind: 'conflict' }> | undefined {
  const { ifVersion, ifAbsent } = put;
  const newest = state.newest(name);
  const version = newest?.version ?? 0;
  const hasContent = newest?.blob !== undefined;
  const meetsConditions = (ifVersion === undefined || ifVersion === version) && !(ifAbsent === true && hasContent);
  return meetsConditions && canRestoreAs(state, version, put.restoredVersion) && arePartsValid(state, name, put)
    ? undefined
    : { kind: 'conflict', version, deleted: newest !== undefined && !hasContent };
}

/**
 * Whether a version from a backup may get its original number. The number must be above the file's newest version, so
 * that the file's numbers keep growing. It must also be below the current position, so that the log cannot assign it
 * again later. For example, at position 100, a file whose newest version is 7 can get 8 to 99.
 */
function canRestoreAs({ position }: MetaState, newest: number, restoredVersion: number | undefined): boolean {
  return restoredVersion === undefined || (newest < restoredVersion && restoredVersion < position);
}

/**
 * Checks a put that belongs to a multipart upload. `partsOf` names the upload's file, which must still exist.
 * - A put without `parts` adds a part, whose name must have the upload's prefix. A part that arrives after the upload
 *   was completed is refused, because it would change the finished object.
 * - A put with `parts` completes the upload. The parts must be those that the client saw: none is newer than the
 *   version `partsAt`, and their sizes add up to the expected total.
 */
function arePartsValid(
  state: MetaState,
  name: string,
  { parts, partsOf, partsAt = Infinity }: Pick<RequestOf<'commit-put'>, 'parts' | 'partsOf' | 'partsAt'>,
): boolean {
  if (partsOf === undefined) return true;
  const prefix = state.newest(partsOf)?.parts?.prefix;
  if (prefix === undefined || parts === undefined) return prefix !== undefined && name.startsWith(prefix);
  let bytes = 0;
  for (const part of state.namesWith(prefix, prefix)) {
    const newest = state.newest(part);
    if ((newest?.version ?? 0) > partsAt) return false;
    bytes += newest?.bytes ?? 0;
  }
  return prefix === parts.prefix && bytes === parts.bytes;
}

/** These texts are part of the log's format. Nodes compare their results, so all releases must use the same words. */
const fullTexts = {
  files: (count: number): string => `it has ${count} files`,
  quota: (bytes: number): string => `its quota is ${bytes} bytes`,
};

/** Returns the name of the setting that caused a `full` result, for the error message. */
export function limitOf({ config, hasDetails }: MetaState, { problem }: Extract<Result, { kind: 'full' }>): string {
  if (problem === fullTexts.quota(config.quotaBytes)) return 'quotaBytes';
  return hasDetails ? 'objectsMax' : 'filesMax';
}

/** Returns a `full` result if the put would exceed the store's file count or quota, and otherwise undefined. */
export function fullness(
  state: MetaState,
  { name, bytes }: Pick<CommandOf<'put'>, 'name' | 'bytes'>,
): Extract<Result, { kind: 'full' }> | undefined {
  const { quotaBytes, objectsMax } = state.config;
  // Once a version has had attributes or parts (`hasDetails`), as S3 objects do, a separate limit applies.
  const filesMax = state.hasDetails ? objectsMax : state.config.filesMax;
  if (state.files.size >= filesMax && !state.files.has(name)) {
    return { kind: 'full', problem: fullTexts.files(filesMax) };
  }
  if (state.bytes + bytes > quotaBytes) return { kind: 'full', problem: fullTexts.quota(quotaBytes) };
  return undefined;
}

/** Returns the conflict that prevents a removal, or undefined if it can take effect. */
function removalConflictOf(state: MetaState, command: CommandOf<'remove'>): Remembered | undefined {
  const { name, ifVersion, attributes, erase, restoredVersion } = command;
  const newest = state.newest(name);
  const version = newest?.version ?? 0;
  const hasContent = newest?.blob !== undefined;
  const conflict = { kind: 'conflict', version, deleted: newest !== undefined && !hasContent } as const;

  if (ifVersion !== undefined && ifVersion !== version) return conflict;
  if (!canRestoreAs(state, version, restoredVersion)) return conflict;
  // S3 (whose markers have attributes) and restores may add a deletion marker even if the file does not exist.
  if (attributes !== undefined || restoredVersion !== undefined) return undefined;
  // A removed file still has versions to erase.
  if (erase !== undefined && newest !== undefined) return undefined;
  return hasContent ? undefined : conflict;
}

/** Adds a deletion marker. With `erase`, it instead deletes that version for good, or all versions if `erase` is 0. */
function applyRemove(state: MetaState, command: CommandOf<'remove'>): Result {
  const { name, requestId, at, attributes, keep, erase, restoredVersion } = command;
  const remembered = state.requests.get(requestId);
  if (remembered !== undefined) return remembered;
  const conflict = removalConflictOf(state, command);
  if (conflict !== undefined) {
    state.remember(requestId, conflict, name);
    return conflict;
  }

  const version = restoredVersion ?? state.position;
  // The master purges a removed file by the age of its marker. A restored marker has an old number, so its age is
  // measured from the current position instead.
  const changedAt = restoredVersion === undefined ? undefined : state.position;
  const marker = {
    version,
    blob: undefined,
    bytes: 0,
    sha256: '',
    replicas: 0,
    at,
    ...defined({ attributes, changedAt }),
  };
  if (erase === undefined) state.addVersion(name, marker, keep);
  else if (erase === 0) state.forgetFile(name);
  else state.forgetVersion(name, erase);
  const outcome: Remembered = { kind: 'committed', version, holders: [] };
  state.remember(requestId, outcome, name, marker.sha256);
  return outcome;
}

function applyTombstone(state: MetaState, { blob, holders }: CommandOf<'tombstone'>): Result {
  // The put may have committed without the client's knowledge. In that case, the blob must be kept.
  const known = state.blobs.get(blob);
  if (known !== undefined) return { kind: 'committed', version: known.version, holders: [...known.holders] };
  state.bury(blob, holders);
  return done;
}

function applyAddHolders(state: MetaState, { items }: CommandOf<'add-holders'>): Result {
  const { fencesLives, fencesDrops } = state.rules;
  for (const { blob, ack } of items) {
    const record = state.blobs.copiesOf(blob);
    const server = state.servers.get(ack.node);
    const isStale = fencesLives && !state.isCurrent(ack.node, ack.incarnation);
    if (server === undefined || !server.up || isStale) continue;
    if (record === undefined) {
      // If the blob was deleted or abandoned before this replica arrived, the replica must be deleted too.
      if (state.tombstones.has(blob)) state.orderDeletion(blob, ack.node);
      continue;
    }
    // Ignore a replica that a pending or delayed deletion could still remove from the server's disk. `deletions` has
    // the pending orders, and `dropped` the position of the latest order, even if it is done. For example, after an
    // order at position 20, a copy with the epoch 18 is ignored, because that order may arrive at the server again.
    if (fencesDrops && (ack.epoch <= (server.dropped.get(blob) ?? -1) || server.deletions.has(blob))) continue;
    state.addHolder(record, ack.node);
  }
  return done;
}

/**
 * Removes a server from the holders of a blob, and orders it to delete its replica. `onlyExcess` is set if the replica
 * is surplus rather than corrupt. `asOf` is the position at which the master decided on the drop. Unless it is 0, the
 * command is ignored if the holders have changed since.
 */
function applyDropHolder(state: MetaState, command: CommandOf<'drop-holder'>): Result {
  const { blob, node, incarnation, onlyExcess, asOf } = command;
  const record = state.blobs.get(blob);
  if (record === undefined || !state.isCurrent(node, incarnation)) return done;
  // The holders have changed since the master decided to drop this replica, so the decision is stale.
  if (asOf > 0 && record.changedAt > asOf) return done;
  const isHolder = record.holders.includes(node);
  if (isHolder && onlyExcess && record.holders.length <= record.replicas) return done;
  // Never delete the last replica, even if it was reported as corrupt. The report may be wrong.
  if (isHolder && record.holders.length === 1) return done;
  state.removeHolder(record, node);
  state.orderDeletion(blob, node);
  return done;
}

/** Records that a server has carried out these deletion orders. */
function applyDeleted(state: MetaState, { node, incarnation, items }: CommandOf<'deleted'>): Result {
  const server = state.servers.get(node);
  if (server === undefined || server.incarnation !== incarnation) return done;
  for (const { blob, epoch } of items) state.deletionDone(server, blob, epoch);
  return done;
}

function applyJoin(state: MetaState, command: CommandOf<'join'>): Result {
  const old = state.servers.get(command.node);
  // `life` is a random id of the server's process. If it is unchanged, the process is retrying because it missed the
  // response, and keeps its incarnation.
  if (old !== undefined && old.life === command.life && old.up) return { kind: 'joined', incarnation: old.incarnation };
  return { kind: 'joined', incarnation: state.beginLife(command) };
}

function applyDown(state: MetaState, { node, incarnation }: CommandOf<'down'>): Result {
  const server = state.servers.get(node);
  if (server !== undefined && server.up && server.incarnation === incarnation) state.endLife(server);
  return done;
}

function applyAnnotate(state: MetaState, { name, version, attributes }: CommandOf<'annotate'>): Result {
  const found = state.files.version(name, version);
  const record = found?.blob === undefined ? undefined : state.blobs.get(found.blob);
  if (record === undefined) return { kind: 'conflict', version: state.newest(name)?.version ?? 0, deleted: false };
  state.blobs.set({ ...record, attributes });
  state.hasDetails = true;
  return { kind: 'committed', version, holders: record.holders };
}

function applySetReplicas(state: MetaState, { replicas, blobs }: CommandOf<'set-replicas'>): Result {
  for (const blob of blobs) {
    const record = state.blobs.get(blob);
    if (record === undefined) continue;
    state.blobs.set({ ...record, replicas });
    // The metadata keeps the content of a small file until enough holders have it, which depends on the factor.
    state.inline.settle({ ...record, replicas });
  }
  return done;
}

/** Deletes a removed file for good, or the versions of any other file that exceed its limit. */
function applyPurge(state: MetaState, { name, version }: CommandOf<'purge'>): Result {
  const newest = state.newest(name);
  // The file may have been put again since the master proposed the purge.
  if (newest?.version === version) state.purge(name);
  return done;
}
