import { sleep, type Clock, type Disk, type Logger } from '@grp/core';
import { lacksDescriptor } from './errors.ts';

const retryMs = 100;
/** A lack that lasts is logged this often. */
const reportMs = 60_000;

/** Repeats the calls of a disk that have found no free file descriptor, between `begin` and `end`. */
export class PatientDisk {
  readonly disk: Disk;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #waiting: AbortController | undefined;
  #reportedAt = -Infinity;

  constructor(disk: Disk, clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    const patiently = <Result>(call: () => Promise<Result>): Promise<Result> =>
      call().catch((cause: unknown) => this.#pause(cause).then(() => patiently(call)));
    this.disk = {
      read: (...given) => patiently(() => disk.read(...given)),
      write: (...given) => patiently(() => disk.write(...given)),
      ...(disk.writeDurably && {
        writeDurably: (...given) => patiently(() => disk.writeDurably?.(...given) as Promise<void>),
      }),
      append: (...given) => patiently(() => disk.append(...given)),
      preallocate: (...given) => patiently(() => disk.preallocate(...given)),
      truncate: (...given) => patiently(() => disk.truncate(...given)),
      sync: (file) => patiently(() => disk.sync(file)),
      syncDirectory: (prefix) => patiently(() => disk.syncDirectory(prefix)),
      rename: (from, to) => patiently(() => disk.rename(from, to)),
      remove: (file) => patiently(() => disk.remove(file)),
      size: (file) => patiently(() => disk.size(file)),
      list: (prefix) => patiently(() => disk.list(prefix)),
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
