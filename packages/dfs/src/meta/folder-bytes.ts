// Keeps running totals of the bytes in each top-level directory, for the quotas and listings of S3 buckets. A bucket is
// such a directory. `MetaState` reports every added and dropped version, so that a request never has to scan the files.
//
// An unfinished multipart upload is a file under `uploadPrefix`. It owns a directory, with one file for each part.
import { ownPrefix, uploadPrefix } from '../names.ts';
import type { VersionRecord } from './records.ts';

/**
 * Returns the directory that a file is counted in: `photos/` for `photos/2026/a.jpg`, or '' if the name has no slash.
 * The store's internal files, such as parts, are counted in their immediate parent directory instead.
 */
function folderOf(name: string): string {
  return name.slice(0, 1 + (name.startsWith(ownPrefix) ? name.lastIndexOf('/') : name.indexOf('/')));
}

type Content = Pick<VersionRecord, 'blob' | 'bytes' | 'parts'>;

/**
 * The space that a bucket uses. `objects` and `bytes` cover the newest version of each object that is not removed,
 * `olderBytes` all other versions, and `uploadBytes` the parts of unfinished uploads.
 */
export type FolderSpace = Readonly<Record<'objects' | 'bytes' | 'olderBytes' | 'uploadBytes', number>>;

/** The size of a version as a client sees it: 0 for a deletion marker, and the total of its parts if it has any. */
function lengthOf(content: Content | undefined): number {
  return content?.blob === undefined ? 0 : (content.parts?.bytes ?? content.bytes);
}

function addTo(sums: Map<string, number>, key: string, bytes: number): void {
  const sum = (sums.get(key) ?? 0) + bytes;
  if (sum === 0) sums.delete(key);
  else sums.set(key, sum);
}

/**
 * Invariant: a bucket's upload total equals the sum of the part directories that its uploads own. This holds in
 * whatever order the files are added. For example, a snapshot may contain a part before its upload, in which case the
 * upload adds everything that its directory has so far.
 */
export class FolderBytes {
  /** The size of all versions, by directory. */
  readonly #folders = new Map<string, number>();
  /** The size of the parts of unfinished uploads, by bucket name. */
  readonly #buckets = new Map<string, number>();
  /** The size of only the newest versions, by directory. */
  readonly #newestBytes = new Map<string, number>();
  /** The number of files whose newest version is not a deletion marker, by directory. */
  readonly #fileCounts = new Map<string, number>();
  /** The unfinished uploads, by the directory of their parts. */
  readonly #uploads = new Map<string, { readonly bucket: string; readonly version: number }>();

  bytesIn(folder: string): number {
    return this.#folders.get(folder) ?? 0;
  }

  spaceOf(bucket: string): FolderSpace {
    const folder = `${bucket}/`;
    const [objects, bytes] = [this.#fileCounts.get(folder) ?? 0, this.#newestBytes.get(folder) ?? 0];
    return { objects, bytes, olderBytes: this.bytesIn(folder) - bytes, uploadBytes: this.#buckets.get(bucket) ?? 0 };
  }

  /**
   * Records that a file's newest version has changed. `before` is undefined for a new file, and `after` is undefined
   * for a deleted one. The caller must also report the versions themselves to `add` or `drop`.
   */
  replaceNewest(name: string, before: Content | undefined, after: Content | undefined): void {
    const folder = name.startsWith(ownPrefix) ? '' : folderOf(name);
    if (folder === '') return;
    addTo(this.#fileCounts, folder, Number(after?.blob !== undefined) - Number(before?.blob !== undefined));
    addTo(this.#newestBytes, folder, lengthOf(after) - lengthOf(before));
  }

  add(name: string, record: VersionRecord): void {
    const { parts, version } = record;
    this.#count(name, lengthOf(record));
    if (parts === undefined || !name.startsWith(uploadPrefix)) return;

    const [bucket = ''] = name.slice(uploadPrefix.length).split('/', 1);
    // If an earlier version of the upload owns the same directory, avoid counting the parts twice.
    this.#endUpload(parts.prefix);
    this.#uploads.set(parts.prefix, { bucket, version });
    addTo(this.#buckets, bucket, this.bytesIn(parts.prefix));
  }

  drop(name: string, record: VersionRecord): void {
    const { parts, version } = record;
    this.#count(name, -lengthOf(record));
    if (parts !== undefined && this.#uploads.get(parts.prefix)?.version === version) this.#endUpload(parts.prefix);
  }

  /** A shortcut for `add` and `replaceNewest`, for a new file with one version and no parts. */
  addPlain(name: string, bytes: number): void {
    this.#count(name, bytes);
    this.replaceNewest(name, undefined, { blob: '', bytes });
  }

  #count(name: string, bytes: number): void {
    const folder = folderOf(name);
    if (folder === '' || bytes === 0) return;
    addTo(this.#folders, folder, bytes);

    const upload = this.#uploads.get(folder);
    if (upload !== undefined) addTo(this.#buckets, upload.bucket, bytes);
  }

  #endUpload(prefix: string): void {
    const upload = this.#uploads.get(prefix);
    if (upload !== undefined) addTo(this.#buckets, upload.bucket, -this.bytesIn(prefix));
    this.#uploads.delete(prefix);
  }
}
