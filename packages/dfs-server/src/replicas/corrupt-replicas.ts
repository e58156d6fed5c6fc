// Remembers which replicas this file server has found corrupt.
//
// The replicated log does not record corruption. Only the master (the log's leader, which directs repairs) knows of it,
// in memory. The server therefore repeats this list in every heartbeat, so that a new master learns of it, and saves it
// to a file, so that it survives a restart. The list is only a hint, because the master has each replica verified
// again.
//
// A replica is identified by its "blob", the id of a version's content. A "scrub" is a pass that reads and verifies all
// replicas on the disk (see scrubber.ts).
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Logger } from '@grp/core';
import { causeText } from '@grp/core/internal';
import type { BlobStore } from '@grp/dfs/node';
import { replaceFile } from '@grp/storage/internal/node';

/** The size limit of the list. A new master learns of any further replicas when a scrub or a read finds them again. */
const replicasMax = 1_000;

interface CorruptReplicasOptions {
  readonly file: string;
  readonly store: Pick<BlobStore, 'find'>;
  readonly logger: Logger;
}

export class CorruptReplicas {
  readonly #options: CorruptReplicasOptions;
  /**
   * The corrupt replicas, by blob. `epoch` is the log position at which the replica's put or copy was ordered, so it
   * is higher for a replacement. `scrub` is the value of `#scrubCount` when the corruption was last seen, or -1 if the
   * entry was loaded from the file.
   */
  readonly #found = new Map<string, { readonly epoch: number; readonly scrub: number }>();
  /** How many scrubs have finished since the process started. */
  #scrubCount = 0;
  /** The text that was last read from the file or passed to `#save`. Each line has a blob and its epoch. */
  #saved = '';
  /** The write of the file that is in progress, if any. */
  saving: Promise<void> | undefined;

  constructor(options: CorruptReplicasOptions) {
    this.#options = options;
    try {
      this.#saved = readFileSync(options.file, 'utf8');
    } catch {
      // The file usually does not exist. If it is unreadable, the next scrub finds the corrupt replicas again.
    }
    for (const [, blob = '', epoch] of [...this.#saved.matchAll(/^([0-9a-f]{32}) (\d+)$/gm)].slice(0, replicasMax)) {
      this.#found.set(blob, { epoch: Number(epoch), scrub: -1 });
    }
  }

  add(blob: string): void {
    const epoch = this.#options.store.find(blob)?.epoch;
    if (epoch !== undefined && (this.#found.size < replicasMax || this.#found.has(blob))) {
      this.#found.set(blob, { epoch, scrub: this.#scrubCount });
    }
  }

  /** Whether the replica is known to be corrupt. Becomes false once the replica is deleted or replaced. */
  has(blob: string): boolean {
    const found = this.#found.get(blob);
    return found !== undefined && found.epoch === this.#options.store.find(blob)?.epoch;
  }

  /**
   * Call this when a scrub has read all replicas. Drops the entries that were not found corrupt again since the
   * previous scrub ended, because this scrub must have found them intact.
   */
  scrubbed(): void {
    for (const [blob, { scrub }] of this.#found) if (scrub < this.#scrubCount) this.#found.delete(blob);
    this.#scrubCount++;
  }

  /**
   * Drops the replicas that were deleted or replaced, and returns the blobs of the rest. Also starts to save the
   * list if it has changed. If an earlier write is still in progress, saving is left to a later call.
   */
  refresh(): readonly string[] {
    for (const [blob, { epoch }] of this.#found) {
      if (this.#options.store.find(blob)?.epoch !== epoch) this.#found.delete(blob);
    }

    const text = Array.from(this.#found, ([blob, { epoch }]) => `${blob} ${epoch}\n`).join('');
    if (text !== this.#saved) this.saving ??= this.#save(text);
    return [...this.#found.keys()];
  }

  async #save(text: string): Promise<void> {
    const { file, logger } = this.#options;
    this.#saved = text;
    await (text === '' ? rm(file, { force: true }) : replaceFile(file, text)).catch((cause: unknown) =>
      logger.log('warn', 'dfs.corrupt-not-saved', { file, problem: causeText(cause) }),
    );
    this.saving = undefined;
  }
}
