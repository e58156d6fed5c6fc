import type { Millis } from '@grp/core';
import { uploadPrefix } from './access.ts';
import type { S3 } from './calls.ts';
import { filesWith, type StoredVersion } from './ports.ts';

interface Seen {
  /** The newest version of the upload and its parts. */
  readonly version: number;
  /** Since when this server has seen no newer one, by its monotonic clock. */
  readonly since: Millis;
  /** At the last sweep, it was too old by the wall clock. */
  readonly isOld: boolean;
}

/**
 * Deletes multipart uploads that have got no part for a long time. One reading of a clock never decides: an upload must be
 * too old at two sweeps in a row, or this server must have seen it unchanged for the whole time.
 */
export class UploadExpiry {
  readonly #s3: Pick<S3, 'store' | 'clock'>;
  readonly #keepMs: number;
  #seen = new Map<string, Seen>();

  constructor(s3: Pick<S3, 'store' | 'clock'>, keepMs: number) {
    this.#s3 = s3;
    this.#keepMs = keepMs;
  }

  /** Call it at intervals that are longer than a wrong clock usually lasts. */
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
