import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { causeText, plural, type Cancel, type Clock, type Logger, type Millis } from '@grp/core';
import type { RepairStatus } from '@grp/dfs';
import type { MissingCopies } from '@grp/dfs/protocol';
import type { Unready } from '@grp/host';
import { writeAtomically } from '@grp/host/internal';

const checkIntervalMs: Millis = 100;
const pollMs: Millis = 2_000;
/**
 * Versions without any replica are waited for until their number has not changed for this time. Their servers may still
 * be reporting them. After that, a new disk cannot help them.
 */
const lostTimeoutMs: Millis = 30_000;

/** Call it before an empty store joins. The file stays until the disk has its replicas, also after a restart. */
export function markNewDisk(file: string): Promise<void> {
  return writeAtomically(
    file,
    'This node is not ready until the replicas of files that belong on its disk are there.\n',
  );
}

interface NewDiskPorts {
  readonly file: string;
  /** Undefined: this is not known yet. */
  readonly missing: () => MissingCopies | undefined;
  /** Asks the master. Never rejects. */
  readonly status?: () => Promise<RepairStatus | undefined>;
  readonly onFilled: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Keeps a node with a new disk from being ready while files miss a replica that it could store. Operators and platforms
 * replace the next disk when this one is ready.
 */
export class NewDisk {
  readonly #ports: NewDiskPorts;
  #isNew: boolean;
  #missing: MissingCopies | undefined;
  #lostChangedAt: Millis = 0;
  /** The master has said that only lost versions miss replicas, when this many had a holder. */
  #corruptCount = 0;
  #pollAt: Millis = 0;
  #cancel: Cancel = () => {};

  constructor(ports: NewDiskPorts) {
    this.#ports = ports;
    this.#isNew = existsSync(ports.file);
  }

  start(): void {
    if (this.#isNew) this.#check();
  }

  stop(): void {
    this.#cancel();
  }

  notReady(): Unready | undefined {
    if (!this.#isNew) return undefined;
    if (this.#missing === undefined) return { code: 'starting', reason: 'it looks for files that miss a replica' };
    const count = this.#missing.versions + this.#missing.lost;
    const reason = `its disk is new, and a replica of ${plural(count, 'file version')} is still missing; do not replace another disk yet`;
    return { code: 'behind', reason };
  }

  /** The log counts corrupt replicas, too. Only the master knows that a version with holders cannot be copied. */
  #withCorruptAsLost(missing: MissingCopies | undefined): MissingCopies | undefined {
    const { status, clock } = this.#ports;
    if (missing === undefined || missing.versions === 0) return missing;
    if (missing.versions === this.#corruptCount) return { versions: 0, lost: missing.lost + missing.versions };

    if (clock.now() >= this.#pollAt) {
      this.#pollAt = clock.now() + pollMs;
      void status?.().then((found) => {
        if (found?.unrepairable !== undefined && found.underReplicated === found.lost) {
          this.#corruptCount = missing.versions;
        }
      });
    }
    return missing;
  }

  #check(): void {
    const { file, missing: find, onFilled, clock, logger } = this.#ports;
    const missing = this.#withCorruptAsLost(find());
    if (missing?.lost !== this.#missing?.lost) this.#lostChangedAt = clock.now();
    this.#missing = missing;
    const waitsForLost = missing?.lost !== 0 && clock.now() - this.#lostChangedAt < lostTimeoutMs;
    if (missing === undefined || missing.versions > 0 || waitsForLost) {
      this.#cancel = clock.wakeAt(clock.now() + checkIntervalMs, () => this.#check());
      return;
    }
    this.#isNew = false;
    if (missing.lost > 0) {
      const hint = 'No running server has these versions. Start the servers that are down, or restore a backup.';
      logger.log('warn', 'dfs.versions-lost', { versions: missing.lost, hint });
    }
    // If the file stays, the node only checks again at its next start.
    rm(file, { force: true }).catch((cause: unknown) =>
      logger.log('debug', 'dfs.mark-kept', { problem: causeText(cause) }),
    );
    onFilled();
  }
}
