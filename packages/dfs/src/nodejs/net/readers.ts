import type { Cancel, Clock } from '@grp/core';
import { failed, type MetaReply, type RequestOf } from '../../messages.ts';
import type { BlobStore } from '../store/blob-store.ts';

/** A reader that does not repeat its request within this time has ended. */
export const keptMs = 60_000;
/** Backups at the same time. */
const backupsMax = 64;

/** The clients that read from a file server, and need blobs that others may delete meanwhile. */
export class Readers {
  readonly #store: Pick<BlobStore, 'keep' | 'keepAll'>;
  readonly #clock: Clock;
  readonly #blobsMax: number;
  readonly #ends = new Map<string, { readonly count: number; readonly end: Cancel }>();
  readonly #backups = new Map<string, Cancel>();
  #count = 0;

  constructor(store: Pick<BlobStore, 'keep' | 'keepAll'>, clock: Clock, blobsMax: number) {
    this.#store = store;
    this.#clock = clock;
    this.#blobsMax = blobsMax;
  }

  keep({ reader, blobs }: RequestOf<'keep-blobs'>): MetaReply {
    const before = this.#ends.get(reader);
    if (this.#count - (before?.count ?? 0) + blobs.length > this.#blobsMax) {
      return failed('DFS_BUSY', 'too many blobs are being read');
    }
    // Kept again before the last request ends, so that nothing is freed in between.
    const free = this.#store.keep(blobs);
    before?.end();
    if (blobs.length === 0) return { kind: 'done' };
    const end = (): void => {
      cancel();
      free();
      this.#count -= blobs.length;
      this.#ends.delete(reader);
    };
    const cancel = this.#clock.wakeAt(this.#clock.now() + keptMs, end);
    this.#count += blobs.length;
    this.#ends.set(reader, { count: blobs.length, end });
    return { kind: 'done' };
  }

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
    for (const { end } of this.#ends.values()) end();
  }
}
