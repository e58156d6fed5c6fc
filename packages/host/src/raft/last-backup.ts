// Remembers when `grp backup` last completed a backup of this cluster, for the alert about a backup that is too old.
// Only the command knows whether its backup is complete, so it tells the nodes. The time is kept in a small file,
// because a restart must not hide that the backups have stopped.
import { readFileSync } from 'node:fs';
import type { Clock } from '@grp/core';
import { parseRecord, type Registry } from '@grp/core/internal';
import { writeAtomically, type DataDir } from '../data/data-dir.ts';

const fileName = 'last-backup.json';

export class LastBackup {
  readonly #file: string | undefined;
  readonly #clock: Clock;
  /** In Unix milliseconds, by this node's clock. Undefined if it knows of no backup. */
  #atMs: number | undefined;
  #writing: Promise<unknown> = Promise.resolve();

  constructor(dataDir: DataDir | undefined, clock: Clock) {
    this.#file = dataDir?.file(fileName);
    this.#clock = clock;
    this.#atMs = this.#file === undefined ? undefined : readTime(this.#file);
  }

  /** Records that a backup has been completed just now. */
  async record(): Promise<void> {
    const file = this.#file;
    this.#atMs = this.#clock.wallMs();
    if (file === undefined) return;
    const write = (): Promise<void> => writeAtomically(file, `${JSON.stringify({ atMs: this.#atMs })}\n`);
    this.#writing = this.#writing.then(write, write);
    await this.#writing;
  }

  metrics(registry: Registry): void {
    registry.add(() => this.#atMs, {
      grp_node_backup_timestamp_seconds: [
        'Unix time of the last complete `grp backup` that asked this node.',
        (atMs) => Math.floor(atMs / 1_000),
      ],
    });
  }
}

/** A missing or damaged file must not keep the node from starting. The next backup replaces it. */
function readTime(file: string): number | undefined {
  try {
    const atMs = parseRecord(readFileSync(file, 'utf8'))?.['atMs'];
    return typeof atMs === 'number' ? atMs : undefined;
  } catch {
    return undefined;
  }
}
