// The metadata of the file store, as the state machine of a replicated log. The metadata records which files exist,
// which versions they have, and which servers (the "holders") store the content of each version (its "blob"). The
// content itself is on the file servers. PROTOCOL.md describes the whole protocol.
//
// The log calls `DfsMeta` to apply entries and to take and restore snapshots. The class delegates the work:
// - commands.ts decodes an entry into commands, and encodes their results.
// - apply.ts decides what each command does.
// - state.ts holds the state, which the request service and the master read through `DfsMeta.state`.
// - snapshot.ts writes and reads snapshots.
//
// An entry has one or more commands. Each command gets a sequence number, its "position".
import { invariant, type SizedState } from '@grp/core';
import { checkValue, guarded, is, warn, joined } from '@grp/core/internal';
import { metaConfig, type MetaConfig } from '../config.ts';
import { isSettings } from '../port-checks.ts';
import { applyCommand } from './apply.ts';
import { decodeCommands, encodeResults, encodeCommands, type Command } from './commands.ts';
import { sizedMeta } from './memory.ts';
import { safeRules, type MetaRules } from './records.ts';
import { captureState, SnapshotRestorer } from './snapshot.ts';
import { MetaState } from './state.ts';

/** `isSnapshotDue` waits for at least this many changes, because a starting node replays fewer in about a second. */
const snapshotChangesMin = 250_000;
const isWhole = is.whole();
const isRules = is.options(Object.fromEntries(Object.keys(safeRules).map((name) => [name, is.boolean])));

/**
 * The metadata of a file store, as the state machine of a replicated log. It records the files, their versions, the
 * file servers, and which servers store each version. It is deterministic: the same entries at the same indices give
 * the same results and the same snapshot on every node.
 */
export class DfsMeta {
  /**
   * Estimates the memory that the metadata uses and that a new entry would add. The leader of the log uses it to refuse
   * writes that would not fit into the memory of its servers.
   */
  readonly sized: SizedState = sizedMeta(() => this.#state);
  readonly #config: MetaConfig;
  /** Switches for safety checks, which only the simulator turns off. */
  readonly #rules: MetaRules;
  readonly #listeners = new Set<() => void>();
  #state: MetaState;
  /** The restore in progress, between the first and the last call of `restorePiece`. */
  #restorer: SnapshotRestorer | undefined;
  /** The number of commands since the last snapshot. A command with a list of `items` counts once per item. */
  #changeCount = 0;
  /** Whether the last snapshot was taken while reports of replicas were arriving. */
  #isSnapshotInterim = false;

  /** @throws GrpError CONFIG_INVALID */
  constructor(config: Partial<MetaConfig> = {}, rules: Partial<MetaRules> = {}) {
    checkValue('new DfsMeta', 'config', config, isSettings);
    checkValue('new DfsMeta', 'rules', rules, isRules);
    this.#config = metaConfig.resolve(config);
    this.#rules = { ...safeRules, ...rules };
    this.#state = new MetaState(this.#config, this.#rules);
  }

  /** The current state, for reading only. Do not keep the object, because a restore or `setLimits` replaces it. */
  get state(): MetaState {
    return this.#state;
  }

  /**
   * Whether the store has never had a file. A store whose files were all deleted is not unused: it still has remembered
   * requests or tombstones (records of deleted content).
   */
  get isUnused(): boolean {
    const { files, requests, tombstones, tombstoneFloor } = this.#state;
    // `tombstoneFloor` is 0 until the first tombstone is evicted.
    return files.size + requests.size + tombstones.size + tombstoneFloor === 0;
  }

  /**
   * Whether the log should take a snapshot now, even if it has few entries. A joining server reports all its replicas
   * in entries that are small but slow to apply, so every later start would take longer to replay them than to restore
   * a snapshot.
   *
   * The snapshot does not wait for the end of the reports, although it slows them down. Otherwise, a node that keeps
   * crashing soon after its report would never finish one, and would replay one more report at each start. When the
   * reports have ended, a further snapshot covers their rest, unless that is small.
   */
  get isSnapshotDue(): boolean {
    const haveReportsEnded = this.#isSnapshotInterim && !this.#lacksReplicas;
    return this.#changeCount >= Math.max(snapshotChangesMin, haveReportsEnded ? 0 : this.#state.blobs.size / 2);
  }

  /** Whether more than 1% of the blobs lack replicas, as they do until a server that has joined has reported its own. */
  get #lacksReplicas(): boolean {
    const { size, deficientCount } = this.#state.blobs;
    return deficientCount > size / 100;
  }

  /**
   * Replaces the limits. Omitted limits return to their defaults. Every node must call this at the same point in the
   * log, or the nodes would diverge.
   * @throws GrpError CONFIG_INVALID
   */
  setLimits(limits: Partial<MetaConfig>): void {
    checkValue('setLimits', 'limits', limits, isSettings);
    const { keepVersions, requestsMax } = this.#config;
    Object.assign(this.#config, metaConfig.resolve(limits)); // the state shares this object
    if (keepVersions === this.#config.keepVersions && requestsMax === this.#config.requestsMax) return;
    // The tables of files and requests are laid out for these two limits, so rebuild the state through a snapshot.
    const restorer = new SnapshotRestorer(new MetaState(this.#config, this.#rules));
    for (const piece of captureState(this.#state)) restorer.push(piece);
    this.#state = restorer.finish();
  }

  /**
   * Applies one log entry, and returns the encoded results of its commands. An entry that is malformed or contains an
   * unknown command changes nothing and has no results. Do not modify `entry` afterwards: the state refers to the
   * content of small files in it without copying.
   */
  apply(entry: Uint8Array, index: number): Uint8Array {
    checkValue('apply', 'entry', entry, is.bytes);
    checkValue('apply', 'index', index, isWhole);
    const state = this.#state;
    const commands = decodeCommands(entry) ?? [];
    const results = commands.map((command) => {
      // Every command gets its own position, which is at least the index of its entry. For example, if entry 10 has
      // three commands, they get the positions 10 to 12, and the first command of entry 11 gets 13.
      state.position = Math.max(state.position + 1, index);
      this.#changeCount += 'items' in command ? command.items.length : 1;
      return applyCommand(state, command);
    });
    assertCounts(state);
    for (const listener of this.#listeners) listener();
    return encodeResults(results);
  }

  /** Returns a snapshot of the whole state in one array. For a large store, prefer `snapshotPieces`. */
  snapshot(): Uint8Array {
    return joined([...this.snapshotPieces()]);
  }

  /**
   * Returns a snapshot in pieces of about 50 KB. It shows the state at the time of this call, even if further entries
   * are applied while the pieces are read.
   */
  snapshotPieces(): Iterable<Uint8Array> {
    this.#changeCount = 0;
    this.#isSnapshotInterim = this.#lacksReplicas;
    return captureState(this.#state);
  }

  /**
   * Replaces the state with a snapshot.
   * @throws GrpError DFS_SNAPSHOT_INVALID, in which case the state is unchanged
   */
  restore(snapshot: Uint8Array): void {
    this.restorePiece(snapshot, { isFirst: true, isLast: true });
  }

  /**
   * Restores a snapshot from consecutive pieces of any size. The state is replaced when the last piece arrives.
   * @throws GrpError DFS_SNAPSHOT_INVALID, in which case the state is unchanged
   */
  restorePiece(piece: Uint8Array, place: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    checkValue('restore', 'the snapshot', piece, is.bytes);
    checkValue('restorePiece', 'place', place, is.recordOf(is.anything));
    const { isFirst, isLast } = place;
    const restorer = isFirst ? new SnapshotRestorer(new MetaState(this.#config, this.#rules)) : this.#restorer;
    // If `push` throws, this stays undefined, so that the remaining pieces of the invalid snapshot are ignored.
    this.#restorer = undefined;
    restorer?.push(piece);
    if (!isLast) this.#restorer = restorer;
    if (!isLast || restorer === undefined) return;
    this.#state = restorer.finish();
    this.#changeCount = 0;
    for (const listener of this.#listeners) listener();
  }

  /** Calls the listener after every entry and every restore. Returns a function that removes the listener. */
  onApplied(listener: () => void): () => void {
    checkValue('onApplied', 'listener', listener, is.function);
    // A listener's exception must not reach the log, because the entry has already been applied.
    const guardedListener = guarded(warn, 'A listener of onApplied', listener);
    this.#listeners.add(guardedListener);
    return () => void this.#listeners.delete(guardedListener);
  }
}

/** Checks the invariants that must hold after every entry, whatever its commands were. */
function assertCounts({ files, blobs, removed, inline, versionCount, deletionCount }: MetaState): void {
  invariant(files.size <= versionCount, 'every file has a version');
  invariant(blobs.size <= versionCount, 'every blob belongs to a version');
  invariant(removed.size <= files.size, 'only files that exist wait to be purged');
  invariant(inline.size <= blobs.size, 'content from the log is kept only for blobs that exist');
  invariant(blobs.deficientCount + blobs.excessCount <= blobs.size, 'no blob has both too few and too many replicas');
  invariant(deletionCount >= 0, 'only deletions that were ordered are confirmed');
}

/** This many `down` commands always fit into one log entry. */
const commandsMax = 1_000;

/**
 * Returns log entries that declare every file server lost, for a recovery or fork that continues the store from one
 * node's data. The metadata then counts no replica until its server joins again and reports it. Otherwise, that node
 * could delete its own replica as surplus, relying on servers that are gone.
 */
export function declareAllDown({ state }: DfsMeta): readonly Uint8Array[] {
  const commands = [...state.servers.values()]
    .filter(({ up }) => up)
    .map(({ id: node, incarnation }): Command => ({ kind: 'down', node, incarnation }));
  const entries: Uint8Array[] = [];
  for (let from = 0; from < commands.length; from += commandsMax) {
    entries.push(encodeCommands(commands.slice(from, from + commandsMax)));
  }
  return entries;
}
