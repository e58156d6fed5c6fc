// Lets an open log survive a temporary shortage of file descriptors. The log treats most disk errors as fatal, but a
// call that failed with EMFILE or ENFILE has had no effect, so it is safe to retry.
import type { Clock, Disk, Logger } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { lacksDescriptor } from './errors.ts';

const retryMs = 100;
/** While the shortage lasts, a warning is logged at most once in this interval. */
const reportMs = 60_000;

/**
 * Wraps a disk and retries calls that fail for lack of a file descriptor. Retries happen only between `begin` and
 * `end`, so that opening or closing the log fails instead of waiting indefinitely.
 */
export class RetryingDisk {
  /** The disk to use in place of the original one. */
  readonly disk: Disk;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Created by `begin` and aborted by `end`. */
  #waiting: AbortController | undefined;
  #reportedAt = -Infinity;

  constructor(disk: Disk, clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    const retrying = <Result>(call: () => Promise<Result>): Promise<Result> =>
      call().catch((cause: unknown) => this.#waitOrRethrow(cause).then(() => retrying(call)));
    this.disk = {
      read: (...given) => retrying(() => disk.read(...given)),
      write: (...given) => retrying(() => disk.write(...given)),
      ...(disk.writeDurably && {
        writeDurably: (...given) => retrying(() => disk.writeDurably?.(...given) as Promise<void>),
      }),
      append: (...given) => retrying(() => disk.append(...given)),
      preallocate: (...given) => retrying(() => disk.preallocate(...given)),
      truncate: (...given) => retrying(() => disk.truncate(...given)),
      sync: (file) => retrying(() => disk.sync(file)),
      syncDirectory: (prefix) => retrying(() => disk.syncDirectory(prefix)),
      rename: (from, to) => retrying(() => disk.rename(from, to)),
      remove: (file) => retrying(() => disk.remove(file)),
      size: (file) => retrying(() => disk.size(file)),
      list: (prefix) => retrying(() => disk.list(prefix)),
      freeBytes: () => disk.freeBytes(),
      lock: () => disk.lock(),
    };
  }

  begin(): void {
    this.#waiting ??= new AbortController();
  }

  /** Stops retrying. Calls that are waiting for a retry make one last attempt immediately. */
  end(): void {
    this.#waiting?.abort();
  }

  async #waitOrRethrow(cause: unknown): Promise<void> {
    const signal = this.#waiting?.signal;
    if (signal === undefined || signal.aborted || !lacksDescriptor(cause)) throw cause;
    if (this.#clock.now() >= this.#reportedAt + reportMs) {
      this.#reportedAt = this.#clock.now();
      const hint = 'The log waits until the process can open files again. Raise its limit: ulimit -n, or LimitNOFILE.';
      this.#logger.log('warn', 'storage.no-descriptor', { hint });
    }
    await sleep(this.#clock, retryMs, signal);
  }
}
