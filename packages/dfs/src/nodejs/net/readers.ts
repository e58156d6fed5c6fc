// Keeps deleted blobs readable for the gets and backups that still need them, so that a long read can finish even if
// its version of the file is deleted in the meantime.
//
// A reader sends `keep-blobs` or `keep-all` to a file server, and repeats the request for as long as it reads. Each
// request works like a lease: it replaces the reader's previous request, and expires after `keptMs`.
import type { Cancel, Clock } from '@grp/core';
import { failed, type MetaReply, type RequestOf } from '../../messages.ts';
import type { BlobStore } from '../store/blob-store.ts';

/** A reader that does not repeat its request within this time is assumed to be gone, and its blobs are released. */
export const keptMs = 60_000;
/** The maximum number of concurrent backups. */
const backupsMax = 64;

/** The leases that readers hold on the blobs of one file server. */
export class Readers {
  readonly #store: Pick<BlobStore, 'keep' | 'keepAll'>;
  readonly #clock: Clock;
  readonly #blobsMax: number;
  /** The leases from `keep`, by reader: the number of blobs, and the function that releases them. */
  readonly #leases = new Map<string, { readonly count: number; readonly end: Cancel }>();
  /** The functions that release the leases from `keepAll`, by reader. */
  readonly #backups = new Map<string, Cancel>();
  /** The total number of blobs in the leases from `keep`. */
  #count = 0;

  constructor(store: Pick<BlobStore, 'keep' | 'keepAll'>, clock: Clock, blobsMax: number) {
    this.#store = store;
    this.#clock = clock;
    this.#blobsMax = blobsMax;
  }

  /** Starts or renews a lease on the listed blobs. An empty list releases the reader's lease. */
  keep({ reader, blobs }: RequestOf<'keep-blobs'>): MetaReply {
    const before = this.#leases.get(reader);
    if (this.#count - (before?.count ?? 0) + blobs.length > this.#blobsMax) {
      return failed('DFS_BUSY', 'too many blobs are being read');
    }
    // Take the new lease before releasing the previous one, so that no blob is freed in between.
    const free = this.#store.keep(blobs);
    before?.end();
    if (blobs.length === 0) return { kind: 'done' };
    const end = (): void => {
      cancel();
      free();
      this.#count -= blobs.length;
      this.#leases.delete(reader);
    };
    const cancel = this.#clock.wakeAt(this.#clock.now() + keptMs, end);
    this.#count += blobs.length;
    this.#leases.set(reader, { count: blobs.length, end });
    return { kind: 'done' };
  }

  /**
   * Starts or renews a backup's lease on all blobs stored up to the log position `epoch`. A request without an epoch
   * releases the lease.
   */
  keepAll({ reader, epoch }: RequestOf<'keep-all'>): MetaReply {
    const endBefore = this.#backups.get(reader);
    if (epoch !== undefined && endBefore === undefined && this.#backups.size >= backupsMax) {
      return failed('DFS_BUSY', `${backupsMax} backups are running`);
    }

    const free = epoch === undefined ? undefined : this.#store.keepAll(epoch, this.#blobsMax);
    endBefore?.();
    if (free === undefined) return { kind: 'done' };

    const end = (): void => {
      cancel();
      free();
      this.#backups.delete(reader);
    };
    const cancel = this.#clock.wakeAt(this.#clock.now() + keptMs, end);
    this.#backups.set(reader, end);
    return { kind: 'done' };
  }

  close(): void {
    for (const end of this.#backups.values()) end();
    for (const { end } of this.#leases.values()) end();
  }
}
