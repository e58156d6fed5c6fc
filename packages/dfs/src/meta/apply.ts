import { defined } from '@grp/core';
import type { Conditions, RequestOf } from '../messages.ts';
import type { ServerId } from '../model.ts';
import type { Command, CommandOf, Result } from './commands.ts';
import { writeQuorumOf, type Remembered } from './records.ts';
import type { MetaState } from './state.ts';

const done: Result = { kind: 'done' };

/** Applies one command. Deterministic for all inputs. */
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

function applyPut(state: MetaState, command: CommandOf<'put'>): Result {
  const { requestId, blob, name, acks } = command;
  const remembered = state.requests.get(requestId);
  if (remembered !== undefined) {
    // A repeated put has sent its content again, with another id. These replicas belong to no version.
    if (!state.blobs.has(blob)) state.bury(blob, nodesOf(acks));
    return remembered;
  }
  const known = state.blobs.get(blob);
  if (known !== undefined) {
    return known.name === name
      ? { kind: 'committed', version: known.version, holders: [...known.holders] }
      : { kind: 'tombstoned' };
  }
  if (state.tombstones.has(blob) || command.epoch <= state.tombstoneFloor) return { kind: 'tombstoned' };
  const valid = validHolders(state, command);
  if (valid.length < writeQuorumOf(command.replicas)) return { kind: 'stale', valid };
  const refusal = conflictOf(state, name, command) ?? fullness(state, command);
  if (refusal === undefined) return commit(state, command, valid);
  state.bury(blob, valid);
  if (refusal.kind === 'conflict') state.remember(requestId, refusal, name);
  return refusal;
}

function commit(state: MetaState, command: CommandOf<'put'>, holders: readonly ServerId[]): Result {
  const { name, blob, bytes, sha256, replicas, keep, at, author, attributes, parts, partsOf } = command;
  const version = command.restoredVersion ?? state.position;
  const described = { blob, name, version, bytes, sha256, replicas, at, author, attributes, parts };
  if (partsOf !== undefined && parts !== undefined) state.forgetFile(partsOf, true);
  const record = state.addBlob({ ...described, holders, changedAt: state.position });
  if (command.content !== undefined && state.rules.keepsInline) state.inline.add(blob, command.content);
  state.addVersion(name, record, keep);
  const outcome: Remembered = { kind: 'committed', version, holders: record.holders };
  state.remember(command.requestId, outcome, name);
  return outcome;
}

/** The servers whose acknowledgements have their current incarnation, each once. */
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

/** Undefined: the condition holds. */
export function conflictOf(
  state: MetaState,
  name: string,
  put: Conditions & Pick<RequestOf<'commit-put'>, 'parts' | 'partsOf' | 'partsAt' | 'restoredVersion'>,
): Extract<Remembered, { kind: 'conflict' }> | undefined {
  const { ifVersion, ifAbsent } = put;
  const newest = state.newest(name);
  const version = newest?.version ?? 0;
  const isThere = newest?.blob !== undefined;
  const holds = (ifVersion === undefined || ifVersion === version) && !(ifAbsent === true && isThere);
  return holds && mayReturn(state, version, put.restoredVersion) && arePartsThere(state, name, put)
    ? undefined
    : { kind: 'conflict', version, deleted: newest !== undefined && !isThere };
}

/**
 * Whether a version can get its number from a backup. Invariant: the numbers of a file only grow, and the log never gives out a
 * number that a version has. For example, at position 100, a file whose newest version is 7 can get 8 to 99.
 */
function mayReturn({ position }: MetaState, newest: number, restoredVersion: number | undefined): boolean {
  return restoredVersion === undefined || (newest < restoredVersion && restoredVersion < position);
}

/** Parts must not change after they were taken over, and what is taken over must be what the client has seen. */
function arePartsThere(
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

/** A format: replicas compare their results, so these texts stay the same in all releases. */
const fullTexts = {
  files: (count: number): string => `it has ${count} files`,
  quota: (bytes: number): string => `its quota is ${bytes} bytes`,
};

/** The setting that has refused a put. */
export function limitOf({ config, hasDetails }: MetaState, { problem }: Extract<Result, { kind: 'full' }>): string {
  if (problem === fullTexts.quota(config.quotaBytes)) return 'quotaBytes';
  return hasDetails ? 'objectsMax' : 'filesMax';
}

/** Undefined: the put is within the limits of the store. */
export function fullness(
  state: MetaState,
  { name, bytes }: Pick<CommandOf<'put'>, 'name' | 'bytes'>,
): Extract<Result, { kind: 'full' }> | undefined {
  const { quotaBytes, objectsMax } = state.config;
  const filesMax = state.hasDetails ? objectsMax : state.config.filesMax;
  if (state.files.size >= filesMax && !state.files.has(name)) {
    return { kind: 'full', problem: fullTexts.files(filesMax) };
  }
  if (state.bytes + bytes > quotaBytes) return { kind: 'full', problem: fullTexts.quota(quotaBytes) };
  return undefined;
}

/** Undefined: the removal can take effect. */
function removalConflictOf(state: MetaState, command: CommandOf<'remove'>): Remembered | undefined {
  const { name, ifVersion, attributes, erase, restoredVersion } = command;
  const newest = state.newest(name);
  const version = newest?.version ?? 0;
  const isThere = newest?.blob !== undefined;
  const conflict = { kind: 'conflict', version, deleted: newest !== undefined && !isThere } as const;

  if (ifVersion !== undefined && ifVersion !== version) return conflict;
  if (!mayReturn(state, version, restoredVersion)) return conflict;
  // The deletion marker of S3, or of a restore, needs no file.
  if (attributes !== undefined || restoredVersion !== undefined) return undefined;
  // A removed file still has versions to erase.
  if (erase !== undefined && newest !== undefined) return undefined;
  return isThere ? undefined : conflict;
}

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
  state.remember(requestId, outcome, name);
  return outcome;
}

function applyTombstone(state: MetaState, { blob, holders }: CommandOf<'tombstone'>): Result {
  // The put was committed before. A blob with a version is kept.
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
      // This replica was stored after its version was deleted.
      if (state.tombstones.has(blob)) state.orderDeletion(blob, ack.node);
      continue;
    }
    if (fencesDrops && (ack.epoch <= (server.dropped.get(blob) ?? -1) || server.deletions.has(blob))) continue;
    state.addHolder(record, ack.node);
  }
  return done;
}

function applyDropHolder(state: MetaState, command: CommandOf<'drop-holder'>): Result {
  const { blob, node, incarnation, onlyExcess, asOf } = command;
  const record = state.blobs.get(blob);
  if (record === undefined || !state.isCurrent(node, incarnation)) return done;
  if (asOf > 0 && record.changedAt > asOf) return done;
  const isHolder = record.holders.includes(node);
  if (isHolder && onlyExcess && record.holders.length <= record.replicas) return done;
  // A report may be wrong, so the last replica is never deleted.
  if (isHolder && record.holders.length === 1) return done;
  state.removeHolder(record, node);
  state.orderDeletion(blob, node);
  return done;
}

function applyDeleted(state: MetaState, { node, incarnation, items }: CommandOf<'deleted'>): Result {
  const server = state.servers.get(node);
  if (server === undefined || server.incarnation !== incarnation) return done;
  for (const { blob, epoch } of items) state.deletionDone(server, blob, epoch);
  return done;
}

function applyJoin(state: MetaState, command: CommandOf<'join'>): Result {
  const old = state.servers.get(command.node);
  // The same process asks again, because it has missed the response.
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
    state.inline.settle({ ...record, replicas });
  }
  return done;
}

function applyPurge(state: MetaState, { name, version }: CommandOf<'purge'>): Result {
  const newest = state.newest(name);
  if (newest?.version === version) state.purge(name);
  return done;
}
