// Functions for the log of a stopped server. They create a new group from a snapshot, or from one remaining server.
import { defineErrors, invariant, systemRandom, type GrpError, type Random } from '@grp/core';
import { isUnreadable, type Log, type LogInspection } from '@grp/storage';
import type { PersistWrite } from '../protocol/effects.ts';
import type { Restored } from '../protocol/state.ts';
import { openRaftStorage, readStored, type LogStorage } from './log-storage.ts';
import { lossOf, type Loss } from './loss.ts';
import type { DiskState } from '../state/disk-state.ts';
import { SessionedStateMachine, type SnapshotPieces, type StateMachine } from '../state/state-machine.ts';
import { sessionRules } from '../state/sessions.ts';
import type { Configuration, Entry, LogIndex, LogPosition, Payload, ServerId } from '../protocol/types.ts';
import { PayloadCodec } from '../protocol/payload.ts';

const readBytes = 1_048_576;

/** No group appends more entries on average. A higher rate would give the versions of files more than 15 digits. */
const indexesPerMs = 250;
/** A clock outside the years 2001 to 2084 is wrong. */
const [wallMsMin, wallMsMax] = [1e12, 3.6e12];

/**
 * The index at which a restored or recovered group continues. Clients may know later indexes than `last`, as ids of
 * sessions or versions of files: from the lost group, or from an earlier restore of the same backup. No group counts
 * faster than the clock, so its reading is above them all. A wrong clock still gives each attempt another index.
 */
export function indexAfterLoss(last: LogIndex, wallMs: number): LogIndex {
  const byClock = Math.floor(Math.abs(wallMs)) * indexesPerMs;
  const isPlausible = wallMs >= wallMsMin && wallMs <= wallMsMax && byClock > last;
  return isPlausible ? byClock : last + 1e9 + (byClock % 1e12);
}

/** The first server and the state of a new group that continues the state of another one. */
export interface SnapshotBeginning {
  /** The first and only voter. */
  readonly id: ServerId;
  /** Its address for other servers (default: the log has none). */
  readonly address?: string | undefined;
  /** The last entry of the old log that the snapshot contains. The new log continues after it. */
  readonly position: LogPosition;
  /** The content of a snapshot from a server of the old group. */
  readonly content: SnapshotPieces;
  readonly random?: Random;
}

/**
 * Turns an empty log into the log of a new group with one voter. Add the other servers as usual. The network name of
 * the group must differ from that of the old group, because their logs must not be mixed.
 * @throws GrpError RAFT_LOG_TAKEN, and errors of the content and the disk
 */
export async function beginFromSnapshot(log: Log, beginning: SnapshotBeginning): Promise<void> {
  const { random = systemRandom() } = beginning;
  const { storage, restored } = await openRaftStorage(log, { payloads: new PayloadCodec(), random });
  try {
    if (restored !== undefined) throw offlineError('RAFT_LOG_TAKEN', { context: { index: log.recovered.lastIndex } });
    await replaceBySnapshot(storage, beginning, 1);
  } finally {
    storage.close();
  }
}

/** @param number of the write to the storage, from 1 */
async function replaceBySnapshot(
  storage: LogStorage,
  { id, address, position, content }: SnapshotBeginning,
  number: number,
) {
  const { index: commit, term } = position;
  let cause: GrpError | undefined;
  storage.onUnsaved = (error) => void (cause = error);
  const unsaved = (problem = cause?.message ?? 'The log has a newer one.'): GrpError =>
    offlineError('RAFT_SNAPSHOT_UNSAVED', { context: { problem }, cause });
  // A running server waits for space, but here nobody would know why.
  const full = new Promise<'full'>((resolve) => (storage.onSpace = (isLow) => void (isLow && resolve('full'))));

  await new Promise<void>((resolve, reject) =>
    storage.saveSnapshot({ ...position, configuration: only(id, address) }, watched(content, reject), (saved, bug) => {
      if (saved === undefined) reject(bug instanceof Error ? bug : unsaved());
      else resolve();
    }),
  );
  const write = { number, reset: position, entries: [], hardState: { term, vote: undefined }, commit };
  if ((await Promise.race([persisted(storage, write), full])) === 'full') throw unsaved('The disk is full.');
}

/** The remaining server, and its last commands. */
export interface Survivor {
  /** The id that this log's server has. */
  readonly id: ServerId;
  /** Its address for other servers (default: the log has none). */
  readonly address?: string | undefined;
  /** So many indexes are left out, because the old group may have used them. This needs a snapshot (default 0). */
  readonly skippedCount?: number | undefined;
  /** Receives all entries of the log. If it throws an error, the server cannot continue. */
  readonly stateMachine: StateMachine;
  /** If it keeps its state on disk. That state may get entries that were never committed, so call `trust` afterwards. */
  readonly onDisk?: DiskState | undefined;
  /**
   * Called when the state machine has applied all entries, before the log changes. The returned commands are added to
   * the old log. If it throws, the log stays unchanged.
   */
  readonly prepare?: (found: Survival) => Promise<readonly Uint8Array[]>;
  /**
   * Called after `prepare`, to change the state machine in a way that no command can. Its state then replaces the whole
   * log as a snapshot, so that other servers get it, too.
   */
  readonly rewrite?: (() => void) | undefined;
  readonly random?: Random;
}

/** The data that the remaining server has. */
export interface Survival {
  /** The last configuration of the old group that this server knows; undefined: the first one. */
  readonly configuration: Configuration | undefined;
  /** The last entry of the old group that it has. */
  readonly last: LogPosition;
  /** Entries after the last one were corrupt and are dropped. */
  readonly isCut: boolean;
  /** Set if this is more than a torn last write. */
  readonly loss?: Loss;
}

/** What `goOnAlone` would find in a log. @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE */
export async function inspectSurvivor(log: LogInspection): Promise<Survival> {
  const { restored } = await readStored(log, new PayloadCodec());
  if (restored === undefined) throw offlineError('RAFT_LOG_EMPTY');
  return assessSurvival(log, restored);
}

function assessSurvival(log: LogInspection, { damage, log: held, snapshot, configurations }: Restored): Survival {
  const { index } = log.recovered.compacted;
  if (index > (snapshot?.index ?? 0)) throw offlineError('RAFT_SURVIVOR_INCOMPLETE', { context: { index } });
  const loss = lossOf(log);
  if (held.last === 0 && snapshot === undefined && loss === undefined) throw offlineError('RAFT_LOG_EMPTY');

  const last = { index: Math.max(held.last, snapshot?.index ?? 0), term: held.runs.at(-1)?.term ?? held.base.term };
  const configuration = (damage.configuration ?? configurations.at(-1) ?? snapshot)?.configuration;
  return { configuration, last, isCut: damage.log, ...(loss && { loss }) };
}

/**
 * Makes one server the only voter of its group, without the agreement of the others. All its entries count as committed
 * from now on, and committed entries that it lacks are lost. Servers of the old group must never connect to the new
 * one, so first change the network name of the group.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE, and what the state machine throws
 */
export async function goOnAlone(log: Log, survivor: Survivor): Promise<Survival> {
  const { id, address, skippedCount = 0, rewrite, random = systemRandom() } = survivor;
  const { storage, restored } = await openRaftStorage(log, { payloads: new PayloadCodec(), random });
  try {
    if (restored === undefined) throw offlineError('RAFT_LOG_EMPTY');
    const { damage, commit } = restored;
    const { survival, entries, position: end, snapshot } = await replay(log, restored, survivor);
    const { loss } = survival;
    const hardState = { term: end.term, vote: undefined };

    if (loss === undefined && (damage.log || damage.hardState)) storage.recovered();
    if (rewrite === undefined && loss === undefined && skippedCount === 0) {
      await persisted(storage, { number: 1, entries, hardState, commit });
      return survival;
    }

    // Only the snapshot makes this server the only voter, so it never runs alone with the state as it was.
    await persisted(storage, { number: 1, entries: [], hardState, commit });
    const position = { ...end, index: end.index + skippedCount };
    await replaceBySnapshot(storage, { id, address, position, content: snapshot() }, 2);
    if (loss === undefined) return survival;
    storage.recovered();
    await persisted(storage, { number: 3, entries: [], commit: position.index });
    return survival;
  } finally {
    storage.close();
  }
}

/** The state of a remaining server, after its state machine has applied its log. */
interface Replayed {
  readonly survival: Survival;
  /** They end the old log, and make this server the only voter. */
  readonly entries: readonly Entry[];
  /** After these entries, and after the lost ones that the log knows of. */
  readonly position: LogPosition;
  /** Applies the entries and `rewrite`, and returns the state. Call it once. */
  readonly snapshot: () => SnapshotPieces;
}

/** The part of `goOnAlone` that only reads the log. @throws as `goOnAlone` */
export async function replaySurvivor(log: LogInspection, survivor: Survivor): Promise<Replayed> {
  const { restored } = await readStored(log, new PayloadCodec());
  if (restored === undefined) throw offlineError('RAFT_LOG_EMPTY');
  return replay(log, restored, survivor);
}

async function replay(log: LogInspection, restored: Restored, survivor: Survivor): Promise<Replayed> {
  const { id, address, stateMachine, onDisk, prepare, rewrite } = survivor;
  const survival = assessSurvival(log, restored);
  const { last, loss } = survival;

  const machine = new SessionedStateMachine(stateMachine, sessionRules, onDisk);
  const saved = restored.snapshot && readSnapshot(log);
  if (onDisk !== undefined) await onDisk.resume(machine, { restored, snapshot: saved }, false);
  else if (saved !== undefined) await machine.restore(saved);

  // If the recovery fails, a state on disk stays usable as long as it has only committed commands.
  let trustedThrough = Math.max(restored.commit, onDisk?.through ?? Infinity);
  for await (const batch of readEntries(log, restored)) {
    if (batch.some(({ index, payload }) => index > trustedThrough && payload.type === 'command')) {
      await onDisk?.distrust();
      trustedThrough = Infinity;
    }
    for (const entry of batch) machine.apply(entry);
  }

  const term = Math.max(restored.hardState.term, last.term, restored.snapshot?.term ?? 0) + 1;
  const commands = (await prepare?.(survival)) ?? [];
  if (commands.length > 0 || rewrite !== undefined) await onDisk?.distrust();
  const added: Payload[] = [
    { type: 'configuration', configuration: only(id, address) },
    ...commands.map((command) => ({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }) as const),
  ];
  const entries = added.map((payload, at) => ({ index: last.index + 1 + at, term, payload }));

  const position = { index: Math.max(last.index, loss?.to ?? 0) + entries.length, term };
  const snapshot = (): SnapshotPieces => {
    for (const entry of entries) machine.apply(entry);
    rewrite?.();
    return machine.snapshot();
  };
  return { survival, entries, position, snapshot };
}

async function* readSnapshot({ snapshots }: LogInspection): AsyncGenerator<Uint8Array> {
  const reader = await snapshots.open();
  try {
    for (let offset = 0; offset < reader.info.sizeBytes;) {
      const chunk = await reader.read(offset, readBytes);
      offset += chunk.length;
      yield chunk;
    }
  } finally {
    reader.close();
  }
}

/** The usable entries after the snapshot, in batches. */
async function* readEntries(log: LogInspection, { log: held, snapshot }: Restored): AsyncGenerator<readonly Entry[]> {
  const payloads = new PayloadCodec();
  for (let next = Math.max(held.base.index, snapshot?.index ?? 0) + 1; next <= held.last;) {
    const context = { index: next };
    const found = await log.entries.read(next, held.last, readBytes).catch((cause: unknown) => {
      throw isUnreadable(cause) ? offlineError('RAFT_SURVIVOR_INCOMPLETE', { context, cause }) : cause;
    });
    invariant(found.length > 0, 'the log has the entries that were read before');
    yield found.map(({ index, term, payload }) => ({ index, term, payload: payloads.decode(payload) as Payload }));
    next += found.length;
  }
}

function persisted(storage: LogStorage, write: PersistWrite): Promise<void> {
  return new Promise((resolve, reject) =>
    storage.persist(write, (problem) => (problem === undefined ? resolve() : reject(new Error(problem)))),
  );
}

/** Reports an error of the content itself, instead of the later error that the snapshot could not be saved. */
async function* watched(content: SnapshotPieces, onFailed: (cause: unknown) => void): AsyncGenerator<Uint8Array> {
  try {
    yield* content;
  } catch (cause) {
    onFailed(cause);
    throw cause;
  }
}

function only(id: ServerId, address: string | undefined): Configuration {
  return { voters: [id], outgoing: [], learners: [], addresses: address === undefined ? {} : { [id]: address } };
}

/** Errors of the functions that create a new group from the log of a stopped server. */
export const offlineError = defineErrors({
  RAFT_LOG_TAKEN: {
    kind: 'conflict',
    message: 'The directory already contains a log with $index entries.',
    hint: 'Nothing was changed. Use an empty directory for the backup.',
  },
  RAFT_LOG_EMPTY: {
    kind: 'not-found',
    message: 'The log of this server is empty.',
    hint: 'Use another server of the group, or a backup. Nothing was changed.',
  },
  RAFT_SURVIVOR_INCOMPLETE: {
    kind: 'failure',
    message: 'The log is corrupt, and the entries before $index cannot be read.',
    hint: 'Use another server of the group, or a backup.',
  },
  RAFT_SNAPSHOT_UNSAVED: {
    kind: 'failure',
    message: 'The snapshot could not be written to disk. $problem',
    hint: 'No data is lost. Keep all files of the server. Check the disk for errors and free space, and try again.',
  },
});
