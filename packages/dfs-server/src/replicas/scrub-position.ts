// Remembers how far the scrub has come, so that it continues there after a restart. Otherwise, a server that restarts
// more often than a pass takes would never check its last replicas.
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { replaceFile } from '@grp/storage/internal/node';

export class ScrubPosition {
  readonly #file: string;
  /** The id of the blob that was checked last. It is empty if no pass is under way. */
  after: string;
  #saved: string;

  constructor(file: string) {
    this.#file = file;
    this.after = readPosition(file);
    this.#saved = this.after;
  }

  /** Writes the position to its file if it has changed. Calls must not overlap. It never rejects. */
  async save(): Promise<void> {
    const { after } = this;
    if (after === this.#saved) return;
    try {
      await (after === '' ? rm(this.#file, { force: true }) : replaceFile(this.#file, `${after}\n`));
      this.#saved = after;
    } catch {
      // The next call tries again. The node's disk check reports a full or failing disk.
    }
  }
}

function readPosition(file: string): string {
  try {
    return /^[\da-f]{32}$/m.exec(readFileSync(file, 'utf8'))?.[0] ?? '';
  } catch {
    return ''; // The file exists only while a pass is under way.
  }
}
