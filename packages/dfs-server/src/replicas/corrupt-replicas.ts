import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { causeText, type Logger } from '@grp/core';
import type { BlobStore } from '@grp/dfs/node';
import { writeAtomically } from '@grp/host/internal';

/** A new master learns of further ones from the next scrub or read. */
const replicasMax = 1_000;

interface CorruptReplicasOptions {
  readonly file: string;
  readonly store: Pick<BlobStore, 'find'>;
  readonly logger: Logger;
}

/**
 * The replicas that this server has found corrupt. Its heartbeats name them, because the log does not. A file keeps them for
 * the next start. It is only a hint: the master has each one read again.
 */
export class CorruptReplicas {
  readonly #options: CorruptReplicasOptions;
  /** By blob. A replica that is written again has a higher epoch. `scrub`: how many scrubs had ended when it was last found. */
  readonly #found = new Map<string, { readonly epoch: number; readonly scrub: number }>();
  #scrubCount = 0;
  #saved = '';
  /** The write of the file that is in progress. */
  saving: Promise<void> | undefined;

  constructor(options: CorruptReplicasOptions) {
    this.#options = options;
    try {
      this.#saved = readFileSync(options.file, 'utf8');
    } catch {
      // Usually there is no file. Without it, the next scrub finds the replicas.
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

  /** False after the replica was deleted or written again. */
  has(blob: string): boolean {
    const found = this.#found.get(blob);
    return found !== undefined && found.epoch === this.#options.store.find(blob)?.epoch;
  }

  /** A scrub has read everything. Replicas that nobody has found corrupt since the one before are intact again. */
  scrubbed(): void {
    for (const [blob, { scrub }] of this.#found) if (scrub < this.#scrubCount) this.#found.delete(blob);
    this.#scrubCount++;
  }

  /** Forgets the replicas that were deleted or replaced, saves the others, and returns their blobs. */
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
    await (text === '' ? rm(file, { force: true }) : writeAtomically(file, text)).catch((cause: unknown) =>
      logger.log('warn', 'dfs.corrupt-not-saved', { file, problem: causeText(cause) }),
    );
    this.saving = undefined;
  }
}
