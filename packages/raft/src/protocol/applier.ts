import { invariant } from '@grp/core';
import type { Ticket } from './effects.ts';
import type { Entry, LogIndex, SnapshotInfo } from './types.ts';
import { bytesOf } from './leader.ts';
import { emit, type RaftState } from './state.ts';

// Hands committed entries to the state machine, in order and within a budget (§5.3), and replaces applied entries by
// snapshots (§7).

/** Pause after a failed snapshot, for example because the disk is full. */
const retryMs = 5_000;
/** Servers take turns only after so many bytes of entries. With fewer, an early snapshot costs more than it saves. */
const turnBytesMin = 1_048_576;
/** Memory for entries that no server is known to need. More would outlive the young heap, and lengthen its collections. */
const spareCacheBytes = 131_072;

export function applyCommitted(state: RaftState): void {
  const { config, log, applier, installing } = state;
  // A state on disk survives a crash, so it must not get entries that the crash could remove from this log.
  const commit = applier.onDiskThrough === undefined ? state.commit : Math.min(state.commit, log.durable);
  const batchBytesMax = Math.min(config.appendBytesMax, config.applyBytesMax);
  while (state.applying < commit && applier.openBytes < config.applyBytesMax && applier.reading === undefined) {
    if (installing !== undefined) return;
    const entries = log.slice(state.applying + 1, batchBytesMax);
    if (entries === undefined) {
      if (state.now < state.noReadBefore) return;
      const ticket = ++state.lastTicket;
      applier.reading = ticket;
      const from = state.applying + 1;
      const to = Math.min(commit, log.cacheFrom - 1);
      const bytesMax = batchBytesMax;
      emit(state, { type: 'read-log', ticket, from, to, bytesMax });
    } else {
      apply(
        state,
        entries.filter(({ index }) => index <= commit),
      );
    }
  }
}

/** Entries from disk. False: the applier has not asked for them. */
export function onCommittedRead(state: RaftState, ticket: Ticket, entries: readonly Entry[] | undefined): boolean {
  const { applier, applying, log } = state;
  if (applier.reading !== ticket) return false;
  applier.reading = undefined;
  if (entries === undefined || entries[0]?.index !== applying + 1) return true; // asked for again
  invariant(
    entries.every(({ index, term }) => log.term(index) === term),
    'the disk gives back what was written',
  );
  apply(state, entries);
  return true;
}

function apply(state: RaftState, entries: readonly Entry[]): void {
  const { applier } = state;
  const last = (entries.at(-1) as Entry).index;
  const bytes = bytesOf(entries);
  state.applying = last;
  applier.commandIndex = entries.findLast(({ payload }) => payload.type === 'command')?.index ?? applier.commandIndex;
  applier.open.push({ last, bytes });
  applier.openBytes += bytes;
  applier.bytesSince += bytes;
  emit(state, { type: 'apply', entries });
}

export function onApplied(state: RaftState, index: LogIndex): void {
  const { applier } = state;
  if (index <= state.applied) return; // it was applied before a snapshot was installed
  invariant(index <= state.applying, 'only what was handed over is applied');
  state.applied = index;
  while ((applier.open[0]?.last ?? Infinity) <= index) applier.openBytes -= applier.open.shift()?.bytes ?? 0;
}

/** A snapshot has replaced the state machine's data. */
export function forgetOpen({ applier }: RaftState): void {
  applier.reading = undefined;
  applier.open = [];
  applier.openBytes = 0;
  applier.bytesSince = 0;
  applier.hasTurn = false;
  applier.onDiskThrough &&= 0;
}

/** Frees the memory of entries that are applied and on disk. */
export function evictEntries({ log, applying, config, leading, now }: RaftState): void {
  if (log.cacheBytes > spareCacheBytes) {
    let through = applying;
    for (const { heardAt, match } of leading.followers.values()) {
      if (now - heardAt <= config.quorumTimeoutMs) through = Math.min(through, match);
    }
    log.evict(through, spareCacheBytes);
  }
  log.evict(applying, config.cacheBytesMax);
}

export function wantSnapshot({ applier, snapshot }: RaftState, damaged: LogIndex | 'snapshot' | undefined): void {
  if (damaged === undefined) applier.isSnapshotWanted = true;
  else if (damaged === 'snapshot') applier.damagedSnapshot = snapshot?.id;
  else applier.damagedIndex = Math.max(applier.damagedIndex, damaged);
}

/** Removes corrupt entries that the snapshot has. True: only a new snapshot can replace what is corrupt. */
function repair(state: RaftState): boolean {
  const { applier, snapshot, applied, log } = state;
  const { damagedIndex, damagedSnapshot } = applier;
  if (damagedSnapshot !== undefined && damagedSnapshot === snapshot?.id) return true;
  if (damagedIndex > (snapshot?.index ?? 0)) return damagedIndex <= applied;
  if (damagedIndex <= log.durable) compact(state, damagedIndex);
  return false;
}

/** Starts a snapshot if enough entries were applied since the last one. */
export function considerSnapshot(state: RaftState): void {
  const { applied, applying, log, snapshot, applier, now } = state;
  if (applier.isTakingSnapshot || state.installing !== undefined || applied !== applying) return;
  if (applied < (applier.onDiskThrough ?? 0)) return; // the state has later entries than the snapshot would say
  const isRepairing = repair(state) && now >= applier.noSnapshotBefore;
  applier.isSnapshotWanted ||= isRepairing;
  const count = Math.max(applied - (snapshot?.index ?? 0), Number(isRepairing));
  const isDue = isPeriodOver(state, count);
  if (count < 1 || !(applier.isSnapshotWanted || (isDue && now >= applier.noSnapshotBefore))) return;
  // A snapshot must not contain entries that a crash of this server could remove.
  const term = log.term(applied);
  if (term === undefined || applied > log.durable) return;
  applier.isTakingSnapshot = true;
  applier.isSnapshotWanted = false;
  applier.bytesTaken = applier.bytesSince;
  applier.bytesSince = 0;
  applier.hasTurn = isDue;
  const { configuration } = state.configurations.entryAt(applied);
  emit(state, { type: 'take-snapshot', index: applied, term, configuration });
}

/** Whether the `count` entries since the last snapshot are enough for the next one. */
function isPeriodOver(state: RaftState, count: number): boolean {
  const { applier, config, snapshot } = state;
  const share = shareOfPeriod(state);
  // A large state is not written again because of a few entries. The entries must have at least half of the
  // snapshot's size.
  const isWorthIt = applier.bytesSince * 2 >= share * (snapshot?.sizeBytes ?? 0);
  const isMuch = count >= share * config.snapshotEntries || applier.bytesSince >= share * config.snapshotBytes;
  return isMuch && isWorthIt;
}

/**
 * Servers take turns: the first period of the k-th of n voters is k/n as long as the later ones. So their snapshots are
 * evenly spread, and stay so. A snapshot that was requested or received begins a first period again.
 */
function shareOfPeriod({ applier, configuration: { voters }, id }: RaftState): number {
  if (applier.hasTurn || applier.bytesSince < turnBytesMin || !voters.includes(id)) return 1;
  let rank = 0;
  for (const voter of voters) if (voter <= id) rank++;
  return rank / voters.length;
}

export function onSnapshotTaken(state: RaftState, snapshot: SnapshotInfo | undefined): void {
  const { applier, log } = state;
  applier.isTakingSnapshot = false;
  if (snapshot === undefined) {
    applier.noSnapshotBefore = state.now + retryMs;
    applier.bytesSince += applier.bytesTaken;
  }
  const before = state.snapshot?.index ?? 0;
  if (snapshot === undefined || snapshot.index < before) return;
  state.snapshot = snapshot;
  if (snapshot.index === before) return; // it replaces a corrupt one
  const meanBytes = applier.bytesTaken / (snapshot.index - before);
  compact(state, Math.min(notNeededThrough(state, snapshot.index, meanBytes), log.durable));
}

function compact(state: RaftState, through: LogIndex): void {
  const { log } = state;
  if (through <= log.base.index) return;
  log.compact(through);
  state.configurations.compact(through);
  emit(state, { type: 'compact', through });
}

/** Keeps entries for followers that are slightly behind, but not for those that do not respond. */
function notNeededThrough({ config, now, log, leading }: RaftState, index: LogIndex, meanBytes: number): LogIndex {
  let through = index - Math.min(config.trailingEntries, Math.floor(config.trailingBytes / Math.max(1, meanBytes)));
  for (const { heardAt, match, transfer } of leading.followers.values()) {
    const needed = transfer === undefined ? match : transfer.snapshot.index;
    if (now - heardAt <= config.quorumTimeoutMs && log.lastIndex - needed <= 2 * config.snapshotEntries) {
      through = Math.min(through, needed);
    }
  }
  return through;
}
