// Disaster recovery: creates a new Raft group with a single voter by writing to the log of a stopped server. The
// restore and recovery code in nodejs/ calls these functions. There are two starting points:
//
// - `beginFromSnapshot` restores a backup. It writes the snapshot into an empty log.
// - `goOnAlone` recovers a group that has lost its majority for good. It takes the log of one remaining server, the
//   "survivor", replays it into the state machine, and makes the survivor the only voter.
//
// `inspectSurvivor` and `replaySurvivor` only read the survivor's log. They let a caller examine it, or build the new
// log in a different directory.
//
// A recovery bypasses consensus. It can lose committed entries, and it keeps entries that were never committed. The
// servers of the old and the new group must therefore never talk to each other.
//
// The survivor's log may be corrupt. These terms describe it:
// - `Restored` is what was read from it: the term and vote (the "hard state"), the range of entries, the snapshot's
//   position, an index that is known to be committed (`commit`), and the `damage`.
// - The "usable" entries are those before the first corrupt one.
// - "Damage" is any corruption of the entries (`damage.log`) or of the hard state, even just a torn last write. The
//   storage reports it at every start, until `storage.recovered()` clears it.
// - A "loss" means that entries are missing or unusable, beyond a torn last write. `loss.to` is the last entry that is
//   known to have existed.
import { defineErrors, invariant, systemRandom, type GrpError, type Random } from '@grp/core';
import type { Log, LogInspection } from '@grp/storage';
import { isUnreadable } from '@grp/storage/internal';
import type { PersistWrite } from '../protocol/effects.ts';
import type { Restored } from '../protocol/state.ts';
import { openRaftStorage, readStored, type LogStorage } from './log-storage.ts';
import { lossOf, type Loss } from './loss.ts';
import type { DiskState } from '../state/disk-state.ts';
import { SessionedStateMachine, type SnapshotPieces, type StateMachine } from '../state/state-machine.ts';
import { sessionRules } from '../state/sessions.ts';
import type { Configuration, Entry, LogIndex, LogPosition, Payload, ServerId } from '../protocol/types.ts';
import { PayloadCodec } from '../protocol/payload.ts';

/** How much to read from the log or the snapshot at a time. */
const readBytes = 1_048_576;

/**
 * The rate at which `indexAfterLoss` converts time into log indexes. We assume that no group appends entries faster
 * than this on average. The versions of files in grp's replicated file system are derived from indexes, and a higher
 * rate would give them more than 15 digits.
 */
const indexesPerMs = 250;
/** A clock that reads outside the years 2001 to 2084 is considered wrong. */
const [wallMsMin, wallMsMax] = [1e12, 3.6e12];

/**
 * Returns the index at which a restored or recovered group continues, given the `last` index that it still has.
 *
 * Continuing right after `last` would reuse indexes that clients may already hold as session ids or file versions,
 * either from the lost group or from an earlier restore of the same backup. So the index is derived from the wall
 * clock. It grows faster than any log, and is therefore above all of those indexes. If the clock is implausible, the
 * index jumps ahead of `last` by a billion, plus an amount that differs from one attempt to the next.
 */
export function indexAfterLoss(last: LogIndex, wallMs: number): LogIndex {
  const byClock = Math.floor(Math.abs(wallMs)) * indexesPerMs;
  const isPlausible = wallMs >= wallMsMin && wallMs <= wallMsMax && byClock > last;
  return isPlausible ? byClock : last + 1e9 + (byClock % 1e12);
}

/** The options of `beginFromSnapshot`: the new group's first server, and the state that it takes over. */
export interface SnapshotBeginning {
  /** The id of the new group's first and only voter. */
  readonly id: ServerId;
  /** The address at which other servers reach this server. By default, no address is stored in the log. */
  readonly address?: string | undefined;
  /** The last entry of the old log that the snapshot contains. The new log continues after it. */
  readonly position: LogPosition;
  /** The content of a snapshot from a server of the old group. */
  readonly content: SnapshotPieces;
  readonly random?: Random;
}

/**
 * Turns an empty log into the log of a new group that has one voter and starts with the snapshot's state. Add the other
 * servers afterwards, as usual. Give the new group a different network name from the old one, so that their logs cannot
 * get mixed.
 * @throws GrpError RAFT_LOG_TAKEN if the log is not empty, and any error from reading `content` or writing to disk
 */
export async function beginFromSnapshot(log: Log, beginning: SnapshotBeginning): Promise<void> {
  const { random = systemRandom() } = beginning;
  const { storage, restored } = await openRaftStorage(log, { payloads: new PayloadCodec(), random });
  try {
    if (restored !== undefined) throw offlineError('RAFT_LOG_TAKEN', { context: { index: log.recovered.lastIndex } });
    await replaceBySnapshot(storage, beginning, /* writeNumber */ 1);
  } finally {
    storage.close();
  }
}

/**
 * Saves a snapshot whose configuration has `id` as the only voter, and then resets the log to start after it.
 * @param writeNumber the sequence number of this write among all writes to `storage`, starting at 1
 */
async function replaceBySnapshot(
  storage: LogStorage,
  { id, address, position, content }: SnapshotBeginning,
  writeNumber: number,
) {
  const { index: commit, term } = position;
  let cause: GrpError | undefined;
  storage.onUnsaved = (error) => void (cause = error);
  // If the storage has reported no error, it has declined the snapshot because it already has a newer one.
  const unsaved = (problem = cause?.message ?? 'The log has a newer one.'): GrpError =>
    offlineError('RAFT_SNAPSHOT_UNSAVED', { context: { problem }, cause });
  // When the disk is full, the storage holds writes back until there is space. That suits a running server, but here
  // the call would hang without an explanation, so fail instead.
  const full = new Promise<'full'>((resolve) => (storage.onSpace = (isLow) => void (isLow && resolve('full'))));

  await new Promise<void>((resolve, reject) =>
    storage.saveSnapshot(
      { ...position, configuration: withSingleVoter(id, address) },
      reportingFailure(content, reject),
      (saved, bug) => {
        if (saved === undefined) reject(bug instanceof Error ? bug : unsaved());
        else resolve();
      },
    ),
  );
  const write = { number: writeNumber, reset: position, entries: [], hardState: { term, vote: undefined }, commit };
  if ((await Promise.race([persist(storage, write), full])) === 'full') throw unsaved('The disk is full.');
}

/** The options of `goOnAlone`: the server that remains of a lost group, and any last changes to its state. */
export interface Survivor {
  /** The id of the server that owns the log. */
  readonly id: ServerId;
  /** The address at which other servers reach this server. By default, no address is stored in the log. */
  readonly address?: string | undefined;
  /**
   * The number of indexes to skip, because the old group may have used them (default 0). Skipping any replaces the log
   * with a snapshot.
   */
  readonly skippedCount?: number | undefined;
  /** The snapshot and all usable entries are replayed into this state machine. If it throws, the recovery fails. */
  readonly stateMachine: StateMachine;
  /**
   * Set this if the state machine keeps its state on disk. The recovery marks that state as untrusted before it applies
   * any command that may not have been committed. Call `onDisk.trust()` after the recovery has succeeded.
   */
  readonly onDisk?: DiskState | undefined;
  /**
   * Called after the replay and before the log is changed. The commands that it returns are appended after the old
   * entries. If it throws, the log stays unchanged.
   */
  readonly prepare?: (survival: Survival) => Promise<readonly Uint8Array[]>;
  /**
   * Called after `prepare`, to change the state machine in a way that no command can. Its state then replaces the whole
   * log as a snapshot, so that other servers get it, too.
   */
  readonly rewrite?: (() => void) | undefined;
  readonly random?: Random;
}

/** Describes what the remaining server's log still contains. */
export interface Survival {
  /** The old group's latest configuration that this server knows. Undefined if it knows only the initial one. */
  readonly configuration: Configuration | undefined;
  /** The last usable entry that this server has from the old group. */
  readonly last: LogPosition;
  /** True if entries after `last` were corrupt or incomplete, and are dropped. */
  readonly isCut: boolean;
  /** The lost entries. Set only if the log has lost more than a torn last write. */
  readonly loss?: Loss;
}

/**
 * Returns what `goOnAlone` would find in a log, without changing it.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE
 */
export async function inspectSurvivor(log: LogInspection): Promise<Survival> {
  const { restored } = await readStored(log, new PayloadCodec());
  if (restored === undefined) throw offlineError('RAFT_LOG_EMPTY');
  return assessSurvival(log, restored);
}

function assessSurvival(log: LogInspection, { damage, log: stored, snapshot, configurations }: Restored): Survival {
  const { index } = log.recovered.compacted;
  // The state cannot be rebuilt if the log was compacted beyond what the snapshot covers.
  if (index > (snapshot?.index ?? 0)) throw offlineError('RAFT_SURVIVOR_INCOMPLETE', { context: { index } });
  const loss = lossOf(log);
  if (stored.last === 0 && snapshot === undefined && loss === undefined) throw offlineError('RAFT_LOG_EMPTY');

  // `runs` has the terms of the stored entries, and `base` is the position before the first of them.
  const last = {
    index: Math.max(stored.last, snapshot?.index ?? 0),
    term: stored.runs.at(-1)?.term ?? stored.base.term,
  };
  // `damage.configuration` is the newest known configuration, even if its entry is no longer usable.
  const configuration = (damage.configuration ?? configurations.at(-1) ?? snapshot)?.configuration;
  return { configuration, last, isCut: damage.log, ...(loss && { loss }) };
}

/**
 * Makes one server the only voter of its group, without the agreement of the others. All entries in its log are treated
 * as committed from now on, and committed entries that it lacks are lost. Servers of the old group must never connect
 * to the new one, so change the group's network name first.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE, and any error of the state machine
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

    // Minor damage, such as a torn last write, is cleared now. A real loss stays on record until the snapshot below has
    // replaced the log.
    if (loss === undefined && (damage.log || damage.hardState)) storage.recovered();
    // In the simple case, it is enough to append the new configuration and the commands from `prepare`.
    if (rewrite === undefined && loss === undefined && skippedCount === 0) {
      await persist(storage, { number: 1, entries, hardState, commit });
      return survival;
    }

    // Otherwise, a snapshot replaces the log. The first write stores the new term but not the new configuration, which
    // takes effect only with the snapshot. A crash in between therefore cannot leave a sole voter with the old state.
    await persist(storage, { number: 1, entries: [], hardState, commit });
    const position = { ...end, index: end.index + skippedCount };
    await replaceBySnapshot(storage, { id, address, position, content: snapshot() }, /* writeNumber */ 2);
    if (loss === undefined) return survival;
    storage.recovered();
    await persist(storage, { number: 3, entries: [], commit: position.index });
    return survival;
  } finally {
    storage.close();
  }
}

/** The result of replaying the survivor's log into its state machine. */
interface Replayed {
  readonly survival: Survival;
  /** The entries to append: a configuration with the survivor as the only voter, and the commands from `prepare`. */
  readonly entries: readonly Entry[];
  /** The position at which to store `snapshot`: after all old entries, including known lost ones, and `entries`. */
  readonly position: LogPosition;
  /** Applies `entries`, calls `rewrite`, and returns a snapshot of the resulting state. Call it at most once. */
  readonly snapshot: () => SnapshotPieces;
}

/**
 * Does the first half of `goOnAlone`: replays the log into the state machine, without changing the log.
 * @throws the same errors as `goOnAlone`
 */
export async function replaySurvivor(log: LogInspection, survivor: Survivor): Promise<Replayed> {
  const { restored } = await readStored(log, new PayloadCodec());
  if (restored === undefined) throw offlineError('RAFT_LOG_EMPTY');
  return replay(log, restored, survivor);
}

/** Rebuilds the survivor's state from its snapshot and its usable entries, and plans the new group's first entries. */
async function replay(log: LogInspection, restored: Restored, survivor: Survivor): Promise<Replayed> {
  const { id, address, stateMachine, onDisk, prepare, rewrite } = survivor;
  const survival = assessSurvival(log, restored);
  const { last, loss } = survival;

  const machine = new SessionedStateMachine(stateMachine, sessionRules, onDisk);
  const savedPieces = restored.snapshot && readSnapshot(log);
  const mayRefetch = false; // no other server is left to supply lost entries
  if (onDisk !== undefined) await onDisk.resume(machine, { restored, snapshot: savedPieces }, mayRefetch);
  else if (savedPieces !== undefined) await machine.restore(savedPieces);

  // Apply the entries. If this recovery fails after a state on disk has received uncommitted commands, the next start
  // must not keep that state. `distrust` stores a flag that says so. It is not needed for committed commands, nor for
  // those up to `onDisk.through`, which the state already has. `Infinity` means that there is no flag left to set.
  let trustedThrough = Math.max(restored.commit, onDisk?.through ?? Infinity);
  for await (const batch of readEntries(log, restored)) {
    if (batch.some(({ index, payload }) => index > trustedThrough && payload.type === 'command')) {
      await onDisk?.distrust();
      trustedThrough = Infinity;
    }
    for (const entry of batch) machine.apply(entry);
  }

  // Build the new group's first entries, in a term above all that this server has seen. Session 0 means no session.
  const term = Math.max(restored.hardState.term, last.term, restored.snapshot?.term ?? 0) + 1;
  const commands = (await prepare?.(survival)) ?? [];
  if (commands.length > 0 || rewrite !== undefined) await onDisk?.distrust();
  const added: Payload[] = [
    { type: 'configuration', configuration: withSingleVoter(id, address) },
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

/** Yields the usable entries after the snapshot, in batches. */
async function* readEntries(log: LogInspection, { log: stored, snapshot }: Restored): AsyncGenerator<readonly Entry[]> {
  const payloads = new PayloadCodec();
  for (let next = Math.max(stored.base.index, snapshot?.index ?? 0) + 1; next <= stored.last;) {
    const context = { index: next };
    const batch = await log.entries.read(next, stored.last, readBytes).catch((cause: unknown) => {
      throw isUnreadable(cause) ? offlineError('RAFT_SURVIVOR_INCOMPLETE', { context, cause }) : cause;
    });
    invariant(batch.length > 0, 'the log has the entries that were read before');
    yield batch.map(({ index, term, payload }) => ({ index, term, payload: payloads.decode(payload) as Payload }));
    next += batch.length;
  }
}

function persist(storage: LogStorage, write: PersistWrite): Promise<void> {
  return new Promise((resolve, reject) =>
    storage.persist(write, (problem) => (problem === undefined ? resolve() : reject(new Error(problem)))),
  );
}

/**
 * Passes `content` through, and calls `onFailed` if reading it throws. The caller can then report that error instead of
 * the less helpful one that follows, which only says that the snapshot could not be saved.
 */
async function* reportingFailure(
  content: SnapshotPieces,
  onFailed: (cause: unknown) => void,
): AsyncGenerator<Uint8Array> {
  try {
    yield* content;
  } catch (cause) {
    onFailed(cause);
    throw cause;
  }
}

function withSingleVoter(id: ServerId, address: string | undefined): Configuration {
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
