import { sleep, type Clock, type Disk, type Logger } from '@grp/core';
import { lacksDescriptor } from './errors.ts';

const retryMs = 100;
/** A lack that lasts is logged this often. */
const reportMs = 60_000;

/** Repeats the calls of a disk that have found no free file descriptor, between `begin` and `end`. */
export class RetryingDisk {
  readonly disk: Disk;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #waiting: AbortController | undefined;
  #reportedAt = -Infinity;

  constructor(disk: Disk, clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    const retrying = <Result>(call: () => Promise<Result>): Promise<Result> =>
      call().catch((cause: unknown) => this.#pause(cause).then(() => retrying(call)));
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

  /** Calls that wait are tried once more. */
  end(): void {
    this.#waiting?.abort();
  }

  async #pause(cause: unknown): Promise<void> {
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
