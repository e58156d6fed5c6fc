import { Readable } from 'node:stream';
import { GrpError, type Clock, type Millis } from '@grp/core';
import type { BlobStore } from '@grp/dfs/node';
import type { FoundReply } from '@grp/dfs/protocol';

/** The content of one frame. */
const bytesMax = 1_048_576;
/** After the disk has not responded in time, all reads take the usual way for this time. */
const pauseMs = 10_000;

interface OwnReplicasOptions {
  readonly node: string;
  readonly store: Pick<BlobStore, 'open'>;
  readonly clock: Clock;
  /** How long a read waits for the disk. */
  readonly stallMs: Millis;
}

/**
 * Reads files of one frame from the disk of this node, and compares their CRC-32. This is only a shortcut: it has one
 * attempt, and leaves every problem to the usual get, which reports a corrupt replica and asks the other holders.
 */
export class OwnReplicas {
  readonly #options: OwnReplicasOptions;
  #pausedUntil: Millis = -Infinity;

  constructor(options: OwnReplicasOptions) {
    this.#options = options;
  }

  /** The whole content, in one piece that the reader may free. Undefined: use the usual get. */
  async read({ manifest: { blob, bytes, parts }, holders }: FoundReply): Promise<Readable | undefined> {
    const { node, clock, stallMs } = this.#options;
    if (blob === undefined || parts !== undefined || bytes === 0 || bytes > bytesMax) return undefined;
    if (clock.now() < this.#pausedUntil || !holders.some(({ id }) => id === node)) return undefined;
    return new Promise((resolve, reject) => {
      const cancel = clock.wakeAt(clock.now() + stallMs, () => {
        this.#pausedUntil = clock.now() + pauseMs;
        resolve(undefined);
      });
      this.#verified(blob, bytes).finally(cancel).then(resolve, reject);
    });
  }

  async #verified(blob: string, bytes: number): Promise<Readable | undefined> {
    let reader: Awaited<ReturnType<BlobStore['open']>> | undefined;
    try {
      reader = await this.#options.store.open(blob, true);
      if (reader.bytes !== bytes) return undefined;
      const frame = await reader.verified(0, undefined, true);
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
