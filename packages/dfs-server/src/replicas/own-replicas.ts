// A fast path for S3 reads of small files. If this node has a replica, the content is read straight from its disk and
// checked against its CRC-32.
//
// The fast path makes a single attempt. If the replica is missing or corrupt, or the disk is slow, the caller
// (object-store.ts) falls back to a normal get, which reports corruption and tries the other servers.
import { Readable } from 'node:stream';
import { GrpError, type Clock, type Millis } from '@grp/core';
import type { BlobStore } from '@grp/dfs/node';
import type { FoundReply } from '@grp/dfs/internal';

/** The size limit for the fast path. It is the size of one frame, the unit in which content is checksummed. */
const bytesMax = 1_048_576;
/** After a read from the disk has timed out, the fast path is skipped for this long. */
const pauseMs = 10_000;

interface OwnReplicasOptions {
  readonly node: string;
  readonly store: Pick<BlobStore, 'open'>;
  readonly clock: Clock;
  /** How long a read waits for the disk. */
  readonly stallMs: Millis;
}

export class OwnReplicas {
  readonly #options: OwnReplicasOptions;
  #pausedUntil: Millis = -Infinity;

  constructor(options: OwnReplicasOptions) {
    this.#options = options;
  }

  /**
   * Returns the whole content as a stream of one chunk, whose memory the consumer may free. Returns undefined if the
   * caller should use a normal get.
   */
  async read({ manifest: { blob, bytes, parts }, holders }: FoundReply): Promise<Readable | undefined> {
    const { node, clock, stallMs } = this.#options;
    if (blob === undefined || parts !== undefined || bytes === 0 || bytes > bytesMax) return undefined;
    if (clock.now() < this.#pausedUntil || !holders.some(({ id }) => id === node)) return undefined;
    return new Promise((resolve, reject) => {
      const cancel = clock.wakeAt(clock.now() + stallMs, () => {
        this.#pausedUntil = clock.now() + pauseMs;
        resolve(undefined);
      });
      this.#readVerified(blob, bytes).finally(cancel).then(resolve, reject);
    });
  }

  async #readVerified(blob: string, bytes: number): Promise<Readable | undefined> {
    let reader: Awaited<ReturnType<BlobStore['open']>> | undefined;
    try {
      reader = await this.#options.store.open(blob, /* isAwaited */ true);
      if (reader.bytes !== bytes) return undefined;
      const frame = await reader.verified(0, undefined, /* isAwaited */ true);
      const stream = new Readable();
      stream.push(frame.bytes);
      stream.push(null);
      return stream;
    } catch (cause) {
      if (cause instanceof GrpError) return undefined;
      throw cause;
    } finally {
      reader?.close();
    }
  }
}
