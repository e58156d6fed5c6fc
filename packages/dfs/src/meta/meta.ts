import { invariant } from '@grp/core';
import { checkValue, guarded, is, warn, type SizedState } from '@grp/core/edge';
import { joined } from '@grp/core/wire';
import { metaConfig, type MetaConfig } from '../config.ts';
import { isSettings } from '../port-checks.ts';
import { applyCommand } from './apply.ts';
import { decodeCommands, encodeResults, encodeCommands, type Command } from './commands.ts';
import { sizedMeta } from './memory.ts';
import { safeRules, type MetaRules } from './records.ts';
import { captureState, SnapshotRestorer } from './snapshot.ts';
import { MetaState } from './state.ts';

/** A start applies fewer changes in about a second. */
const snapshotChangesMin = 250_000;
const isWhole = is.whole();

/**
 * The metadata as the state machine of a replicated log: names, versions, holders, and the incarnations of the servers.
 * The same entries at the same indices give the same results and the same snapshot on every node.
 */
export class DfsMeta {
  /** The size of the metadata and of its commands, for a log whose leader keeps it within the memory of its servers. */
  readonly sized: SizedState = sizedMeta(() => this.#state);
  readonly #config: MetaConfig;
  readonly #rules: MetaRules;
  readonly #listeners = new Set<() => void>();
  #state: MetaState;
  #restorer: SnapshotRestorer | undefined;
  /** The commands since the last snapshot. One with several blobs counts for each. */
  #changeCount = 0;

  /** @throws GrpError CONFIG_INVALID */
  constructor(config: Partial<MetaConfig> = {}, rules: Partial<MetaRules> = {}) {
    checkValue('new DfsMeta', 'config', config, isSettings);
    checkValue('new DfsMeta', 'rules', rules, is.recordOf(is.boolean));
    this.#config = metaConfig.resolve(config);
    this.#rules = { ...safeRules, ...rules };
    this.#state = new MetaState(this.#config, this.#rules);
  }

  /** The present state, for reading only. `restore` replaces the object. */
  get state(): MetaState {
    return this.#state;
  }

  /** Whether the store has never had a name. A removed file leaves a request or a tombstone. */
  get isUnused(): boolean {
    const { files, requests, tombstones, tombstoneFloor } = this.#state;
    return files.size + requests.size + tombstones.size + tombstoneFloor === 0;
  }

  /** The format level that a release must read to restore a snapshot of the present state. */
  get level(): number {
    return this.#state.hasDetails || this.#state.files.hasLong ? 2 : 1;
  }

  /**
   * Whether the log should take a snapshot, although it has few entries. A server that joins reports all its replicas
   * in few bytes, and each later start would spend more time on these entries than on the snapshot. While many replicas
   * are missing, the reports have not ended, and a snapshot would only slow them down.
   */
  get isSnapshotDue(): boolean {
    const { size, deficientCount } = this.#state.blobs;
    return this.#changeCount >= Math.max(snapshotChangesMin, size / 2) && deficientCount <= size / 100;
  }

  /** Call it when the log applies the entry that raises its format level. */
  raiseLevel(level: number): void {
    checkValue('raiseLevel', 'level', level, isWhole);
    // This changes only the format of snapshots.
    if (level >= 2) this.#state.files.hasLong = true;
  }

  /**
   * Replaces the limits. Every node must call it at the same place in the log.
   * @throws GrpError CONFIG_INVALID
   */
  setLimits(limits: Partial<MetaConfig>): void {
    checkValue('setLimits', 'limits', limits, isSettings);
    const { keepVersions, requestsMax } = this.#config;
    Object.assign(this.#config, metaConfig.resolve(limits)); // the state shares this object
    if (keepVersions === this.#config.keepVersions && requestsMax === this.#config.requestsMax) return;
    // These two decide the layout of tables.
    const restorer = new SnapshotRestorer(new MetaState(this.#config, this.#rules));
    for (const piece of captureState(this.#state)) restorer.push(piece);
    this.#state = restorer.finish();
  }

  /**
   * Applies one entry. Invalid bytes change nothing and give no results. The bytes must not change afterwards, because
   * small files in them are not copied.
   */
  apply(entry: Uint8Array, index: number): Uint8Array {
    checkValue('apply', 'entry', entry, is.bytes);
    checkValue('apply', 'index', index, isWhole);
    const state = this.#state;
    const commands = decodeCommands(entry) ?? [];
    const results = commands.map((command) => {
      // The first command of an entry is at the entry's index, unless longer entries before it have counted further.
      state.position = Math.max(state.position + 1, index);
      this.#changeCount += 'items' in command ? command.items.length : 1;
      return applyCommand(state, command);
    });
    assertCounts(state);
    for (const listener of this.#listeners) listener();
    return encodeResults(results);
  }

  snapshot(): Uint8Array {
    return joined([...this.snapshotPieces()]);
  }

  /** The snapshot in pieces of about 50 KB. Later commands may be applied while they are read. */
  snapshotPieces(): Iterable<Uint8Array> {
    this.#changeCount = 0;
    return captureState(this.#state);
  }

  /** @throws GrpError DFS_SNAPSHOT_INVALID; the state is then as before */
  restore(snapshot: Uint8Array): void {
    this.restorePiece(snapshot, { isFirst: true, isLast: true });
  }

  /**
   * Restores a snapshot from pieces of any size. The state changes with the last one.
   * @throws GrpError DFS_SNAPSHOT_INVALID; the state is then as before
   */
  restorePiece(piece: Uint8Array, place: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    checkValue('restore', 'the snapshot', piece, is.bytes);
    checkValue('restorePiece', 'place', place, is.recordOf(is.anything));
    const { isFirst, isLast } = place;
    const restorer = isFirst ? new SnapshotRestorer(new MetaState(this.#config, this.#rules)) : this.#restorer;
    this.#restorer = undefined; // after an invalid piece, the rest is of no use
    restorer?.push(piece);
    if (!isLast) this.#restorer = restorer;
    if (!isLast || restorer === undefined) return;
    this.#state = restorer.finish();
    this.#changeCount = 0;
    for (const listener of this.#listeners) listener();
  }

  /** Calls the listener after every entry and every restore. The returned function removes it. */
  onApplied(listener: () => void): () => void {
    checkValue('onApplied', 'listener', listener, is.function);
    // An error must not reach the log, which has applied the entry.
    const own = guarded(warn, 'A listener of onApplied', listener);
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }
}

/** What holds after every entry, whatever its commands are. */
function assertCounts({ files, blobs, removed, inline, versionCount, deletionCount }: MetaState): void {
  invariant(files.size <= versionCount, 'every file has a version');
  invariant(blobs.size <= versionCount, 'every blob belongs to a version');
  invariant(removed.size <= files.size, 'only files that exist wait to be purged');
  invariant(inline.size <= blobs.size, 'content from the log is kept only for blobs that exist');
  invariant(blobs.deficientCount + blobs.excessCount <= blobs.size, 'no blob has both too few and too many replicas');
  invariant(deletionCount >= 0, 'only deletions that were ordered are confirmed');
}

/** So many commands always fit into one log entry. */
const commandsMax = 1_000;

/**
 * Log entries that declare every file server lost. When a server returns, it reports its blobs. Until then, no replica
 * counts, so the last one is never deleted.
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
