// Functions for the log of a stopped server. They create a new group from a snapshot, or from one remaining server.
import { systemRandom, type Random, defineErrors } from '@grp/core';
import type { Log, LogInspection } from '@grp/storage';
import type { PersistWrite } from '../protocol/effects.ts';
import type { Restored } from '../protocol/state.ts';
import { openRaftStorage, readStored, type LogStorage } from './log-storage.ts';
import { lossOf, type Loss } from './loss.ts';
import type { DiskState } from '../state/disk-state.ts';
import { SessionedStateMachine, sessionRules, type SnapshotPieces, type StateMachine } from '../state/state-machine.ts';
import type { Configuration, Entry, LogPosition, Payload, ServerId } from '../protocol/types.ts';
import { PayloadCodec } from '../protocol/payload.ts';

const readBytes = 1_048_576;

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
  await new Promise<void>((resolve, reject) =>
    storage.saveSnapshot({ ...position, configuration: only(id, address) }, watched(content, reject), (saved, bug) => {
      if (saved === undefined) reject(bug instanceof Error ? bug : offlineError('RAFT_SNAPSHOT_UNSAVED'));
      else resolve();
    }),
  );
  await persisted(storage, { number, reset: position, entries: [], hardState: { term, vote: undefined }, commit });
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
  /** If it keeps its state on disk. That state gets entries that were never committed, so call `trust` afterwards. */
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
  return survivalOf(log, restored);
}

function survivalOf(log: LogInspection, { damage, log: held, snapshot, configurations }: Restored): Survival {
  const { index } = log.recovered.compacted;
  if (index > (snapshot?.index ?? 0)) throw offlineError('RAFT_SURVIVOR_INCOMPLETE', { context: { index } });
  const loss = lossOf(log);
  if (held.last === 0 && snapshot === undefined && loss === undefined) throw offlineError('RAFT_LOG_EMPTY');

  const last = { index: Math.max(held.last, snapshot?.index ?? 0), term: held.runs.at(-1)?.term ?? held.base.term };
  const configuration = configurations.at(-1)?.configuration ?? snapshot?.configuration;
  return { configuration, last, isCut: damage.log, ...(loss && { loss }) };
}

/**
 * Makes one server the only voter of its group, without the agreement of the others. All its entries count as committed
 * from now on, and committed entries that it lacks are lost. Servers of the old group must never connect to the new
 * one, so first change the network name of the group.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE, and what the state machine throws
 */
export async function goOnAlone(log: Log, survivor: Survivor): Promise<Survival> {
  const { id, address, skippedCount = 0, stateMachine, onDisk, prepare, rewrite, random = systemRandom() } = survivor;
  const { storage, restored, snapshot } = await openRaftStorage(log, { payloads: new PayloadCodec(), random });
  try {
    if (restored === undefined) throw offlineError('RAFT_LOG_EMPTY');
    const { damage, log: held, hardState } = restored;
    const survival = survivalOf(log, restored);
    const { last, loss } = survival;

    const machine = new SessionedStateMachine(stateMachine, sessionRules, onDisk);
    if (onDisk !== undefined) await onDisk.resume(machine, { restored, snapshot }, false);
    else if (snapshot !== undefined) await machine.restore(snapshot);
    await onDisk?.distrust();

    const from = Math.max(held.base.index, restored.snapshot?.index ?? 0) + 1;
    for (let next = from; next <= held.last;) {
      const range = { from: next, to: held.last, bytesMax: readBytes };
      const entries = await new Promise<readonly Entry[] | undefined>((done) => storage.readLog(range, done));
      if (entries === undefined) throw offlineError('RAFT_SURVIVOR_INCOMPLETE', { context: { index: next } });
      for (const entry of entries) machine.apply(entry);
      next += entries.length;
    }

    const term = Math.max(hardState.term, last.term, restored.snapshot?.term ?? 0) + 1;
    const commands = (await prepare?.(survival)) ?? [];
    if (loss === undefined && (damage.log || damage.hardState)) storage.recovered();
    const added: Payload[] = [
      { type: 'configuration', configuration: only(id, address) },
      ...commands.map((command) => ({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }) as const),
    ];
    const entries = added.map((payload, at) => ({ index: last.index + 1 + at, term, payload }));
    const { commit } = restored;
    if (rewrite === undefined && loss === undefined && skippedCount === 0) {
      await persisted(storage, { number: 1, entries, hardState: { term, vote: undefined }, commit });
      return survival;
    }
    for (const entry of entries) machine.apply(entry);
    rewrite?.();
    // Only the snapshot makes this server the only voter, so it never runs alone with the state as it was.
    await persisted(storage, { number: 1, entries: [], hardState: { term, vote: undefined }, commit });
    // The indexes of lost entries are not used again, because clients may know them.
    const position = { index: Math.max(last.index, loss?.to ?? 0) + entries.length + skippedCount, term };
    await replaceBySnapshot(storage, { id, address, position, content: machine.snapshot() }, 2);
    if (loss === undefined) return survival;
    storage.recovered();
    await persisted(storage, { number: 3, entries: [], commit: position.index });
    return survival;
  } finally {
    storage.close();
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
    message: 'The snapshot could not be written to disk.',
    hint: 'Check the disk for errors and free space, empty the directory, and try again.',
  },
});
