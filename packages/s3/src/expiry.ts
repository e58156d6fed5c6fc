// Deletes abandoned multipart uploads, whose parts would otherwise occupy space forever. Every `S3Server` runs a sweep
// when it starts to listen, and then once an hour.
import type { Millis } from '@grp/core';
import { uploadPrefix } from './records.ts';
import type { S3 } from './calls.ts';
import { filesWith, type StoredVersion } from './ports.ts';

/** What the previous sweep observed about an upload. */
interface Seen {
  /** The highest version number among the upload's own file and its parts. A new part raises it. */
  readonly version: number;
  /** When this server first saw that version, by its monotonic clock. */
  readonly since: Millis;
  /** Whether the upload had already expired according to the wall clock. */
  readonly isOld: boolean;
}

/**
 * Expires uploads that have received no part for `keepMs`. A wall clock that briefly jumps ahead must not expire active
 * uploads, and a timestamp in the future must not preserve an upload forever. So an upload is deleted in either of two
 * cases:
 * - Two consecutive sweeps find it unchanged and expired according to the wall clock.
 * - This server has seen it unchanged for `keepMs` according to the monotonic clock.
 */
export class UploadExpiry {
  readonly #s3: Pick<S3, 'store' | 'clock'>;
  readonly #keepMs: number;
  #seen = new Map<string, Seen>();

  constructor(s3: Pick<S3, 'store' | 'clock'>, keepMs: number) {
    this.#s3 = s3;
    this.#keepMs = keepMs;
  }

  /** Checks all uploads once. The interval between sweeps should be longer than a clock error usually lasts. */
  async sweep(): Promise<void> {
    const { store, clock } = this.#s3;
    const seen = new Map<string, Seen>();
    for (const upload of await filesWith(store, uploadPrefix)) {
      const { version, at } = await this.#lastChange(upload);
      const known = this.#seen.get(upload.name);
      const before = known?.version === version ? known : undefined;
      const since = before?.since ?? clock.now();
      const isOld = clock.wallMs() - at >= this.#keepMs;
      if ((isOld && before?.isOld === true) || clock.now() - since >= this.#keepMs) {
        await store.remove(upload.name, { erase: 0 });
      } else seen.set(upload.name, { version, since, isOld });
    }
    this.#seen = seen;
  }

  async #lastChange(upload: StoredVersion): Promise<StoredVersion> {
    const parts = upload.parts === undefined ? [] : await filesWith(this.#s3.store, upload.parts.prefix);
    return parts.reduce((newest, part) => (part.version > newest.version ? part : newest), upload);
  }
}
