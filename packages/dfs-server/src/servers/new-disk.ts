// Keeps a node with a new, empty disk "not ready" until the repair has restored the replicas that its old disk may have
// had. Operators and platforms replace disks one at a time, and move on as soon as the node is ready. If it were ready
// too early, a rolling replacement could destroy all replicas of a file.
//
// `markNewDisk` writes a marker file when the node starts without any content. While that file exists, `NewDisk` polls
// the metadata for versions that lack a replica that this node could hold. When there are none, it deletes the file.
// The marker makes the wait continue after a restart, when the disk is no longer empty.
//
// A "lost" version has no good replica on any running server, so it cannot be copied. Such versions delay readiness
// only for a limited time.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import { causeText, plural } from '@grp/core/internal';
import type { RepairStatus } from '@grp/dfs';
import type { MissingCopies } from '@grp/dfs/internal';
import type { Unready } from '@grp/host';
import { replaceFile } from '@grp/storage/internal/node';

const checkIntervalMs: Millis = 100;
/** The minimum time between two requests for the repair status. */
const pollMs: Millis = 2_000;
/**
 * The node waits for lost versions until their number has not changed for this long, because servers that have just
 * restarted may still be reporting their replicas. After that, waiting would not help.
 */
const lostTimeoutMs: Millis = 30_000;

/** Writes the marker file. Call this before a server with an empty disk joins the store. */
export function markNewDisk(file: string): Promise<void> {
  return replaceFile(file, 'This node is not ready until the replicas of files that belong on its disk are there.\n');
}

interface NewDiskPorts {
  /** The path of the marker file. */
  readonly file: string;
  /** Counts the versions that this node is waiting for. Returns undefined until its metadata includes its own join. */
  readonly missing: () => MissingCopies | undefined;
  /**
   * Asks the master, which directs the repair, for its status. Resolves with undefined on failure, and never rejects.
   */
  readonly status?: () => Promise<RepairStatus | undefined>;
  /** Called once, when the wait is over. */
  readonly onFilled: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class NewDisk {
  readonly #ports: NewDiskPorts;
  #isNew: boolean;
  #missing: MissingCopies | undefined;
  #lostChangedAt: Millis = 0;
  /**
   * The value of `missing.versions` when the master last said that all under-replicated versions are lost. While the
   * count has this value, those versions are taken to have only corrupt replicas.
   */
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

  /**
   * Counts versions that have only corrupt replicas as lost, so that the node does not wait for them forever. The
   * metadata lists a corrupt replica like any other, so this polls the master in the background, and a later call uses
   * the answer.
   */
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
    // A failure is harmless. The node then just repeats the check at its next start.
    rm(file, { force: true }).catch((cause: unknown) =>
      logger.log('debug', 'dfs.mark-kept', { problem: causeText(cause) }),
    );
    onFilled();
  }
}
