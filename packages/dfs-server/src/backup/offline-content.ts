// Writes the content of a backup into a new blob store, for offline.ts.
//
// If the disk is too small, or fills up on the way, the store is emptied and nothing more is written, so that the node
// has room to run. The content is still read and verified, because the metadata needs its lengths and hashes.
import { createHash, randomBytes } from 'node:crypto';
import { GrpError } from '@grp/core';
import { Discarded, type BlobRecord, type SavedVersion } from '@grp/dfs/internal';
import { frameCrc, readFrames } from '@grp/dfs/internal/node';
import { openBlobStore, type BlobStore } from '@grp/dfs/node';

/** Limits on the blobs that wait in memory for their fsync, which they share. */
const syncingMax = 256;
const syncingBytesMax = 33_554_432;
/** Stands in for the hash of lost content, if the backup does not record one. */
const unknownSha256 = '0'.repeat(64);

/** A new blob, as the metadata describes it. Its content is stored only if it `isIntact`. */
export interface WrittenBlob extends Pick<BlobRecord, 'blob' | 'bytes' | 'sha256'> {
  readonly isIntact: boolean;
}

export class OfflineContent {
  readonly #store: BlobStore;
  /** The position of the metadata's log at which the blobs count as written. */
  readonly #epoch: number;
  #hasRoom: boolean;
  #syncing: Promise<void>[] = [];
  #syncingBytes = 0;

  /** @param bytes how much room the whole content needs */
  static async open(folder: string, { bytes, epoch }: { readonly bytes: number; readonly epoch: number }) {
    const store = await openBlobStore({ dataDir: folder, exclusive: false });
    return new OfflineContent(store, epoch, bytes < store.status().freeBytes);
  }

  private constructor(store: BlobStore, epoch: number, hasRoom: boolean) {
    this.#store = store;
    this.#epoch = epoch;
    this.#hasRoom = hasRoom;
  }

  /** Writes one blob, unless the content is incomplete or differs from what is expected. */
  async write(
    content: SavedVersion['content'],
    expected: { readonly bytes: number; readonly sha256?: string | undefined },
  ): Promise<WrittenBlob> {
    const blob = randomBytes(16).toString('hex');
    const writer = await this.#ifRoom(async () => this.#store.create(blob, this.#epoch, expected.bytes));
    const digest = createHash('sha256');
    let [index, bytes] = [0, 0];
    try {
      // An empty version is intact even if the backup has lost the place at which its content would be.
      for await (const frame of readFrames(expected.bytes === 0 ? [] : content)) {
        digest.update(frame);
        bytes += frame.length;
        await this.#ifRoom(async () =>
          writer?.write({ crc: frameCrc(blob, index++, [frame]), parts: [frame], bytes: frame.length }),
        );
      }
    } catch (cause) {
      if (!(cause instanceof Discarded)) throw cause;
      bytes = -1;
    }

    const sha256 = digest.digest('hex');
    if (bytes !== expected.bytes || sha256 !== (expected.sha256 ?? sha256)) {
      await writer?.abort();
      return { blob, bytes: expected.bytes, sha256: expected.sha256 ?? unknownSha256, isIntact: false };
    }

    const synced = this.#ifRoom(async () => writer?.finish(sha256));
    synced.catch(() => {}); // Prevents an unhandled rejection. `#sync` throws the error.
    this.#syncingBytes += bytes;
    if (this.#syncing.push(synced) >= syncingMax || this.#syncingBytes >= syncingBytesMax) await this.#sync();
    return { blob, bytes, sha256, isIntact: true };
  }

  /** Waits until the content is durable. Returns false if it did not fit, in which case the store is empty. */
  async finish(): Promise<boolean> {
    await this.#sync();
    if (!this.#hasRoom) await this.#store.wipe();
    return this.#hasRoom;
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#syncing);
    await this.#store.close();
  }

  async #sync(): Promise<void> {
    await Promise.all(this.#syncing);
    this.#syncing = [];
    this.#syncingBytes = 0;
  }

  /** Runs a step that needs room on the disk. Once the disk is full, this skips all steps. */
  async #ifRoom<Result>(step: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return this.#hasRoom ? await step() : undefined;
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'DFS_DISK_FULL') throw cause;
      this.#hasRoom = false;
      return undefined;
    }
  }
}
