// The sums of buckets, for quotas and for their list. They follow each change, so that a request need not visit files or uploads.
import { ownPrefix, uploadPrefix } from '../names.ts';
import type { VersionRecord } from './records.ts';

/** The first directory of a name; for the store's own files, the whole directory. */
function folderOf(name: string): string {
  return name.slice(0, 1 + (name.startsWith(ownPrefix) ? name.lastIndexOf('/') : name.indexOf('/')));
}

type Content = Pick<VersionRecord, 'blob' | 'bytes' | 'parts'>;

/** What a bucket takes: its newest versions, its older ones, and the parts of its unfinished uploads. */
export type FolderSpace = Readonly<Record<'objects' | 'bytes' | 'olderBytes' | 'uploadBytes', number>>;

function lengthOf(content: Content | undefined): number {
  return content?.blob === undefined ? 0 : (content.parts?.bytes ?? content.bytes);
}

function addTo(sums: Map<string, number>, key: string, bytes: number): void {
  const sum = (sums.get(key) ?? 0) + bytes;
  if (sum === 0) sums.delete(key);
  else sums.set(key, sum);
}

/**
 * The length of the content in each directory, and in the unfinished uploads of each bucket.
 *
 * Invariant: the sum of a bucket is that of the directories of parts that its uploads own. The order does not matter. For
 * example, a snapshot may bring a part before its upload, and the upload then adds the whole directory.
 */
export class FolderBytes {
  readonly #folders = new Map<string, number>();
  readonly #buckets = new Map<string, number>();
  /** Of the newest versions: their length, and how many are no deletion markers. */
  readonly #newestBytes = new Map<string, number>();
  readonly #fileCounts = new Map<string, number>();
  /** By the prefix of their parts. */
  readonly #uploads = new Map<string, { readonly bucket: string; readonly version: number }>();

  bytesIn(folder: string): number {
    return this.#folders.get(folder) ?? 0;
  }

  spaceOf(bucket: string): FolderSpace {
    const folder = `${bucket}/`;
    const [objects, bytes] = [this.#fileCounts.get(folder) ?? 0, this.#newestBytes.get(folder) ?? 0];
    return { objects, bytes, olderBytes: this.bytesIn(folder) - bytes, uploadBytes: this.#buckets.get(bucket) ?? 0 };
  }

  /** The newest version of a file has changed. Undefined: there was, or is, no such file. */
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
    this.#endUpload(parts.prefix);
    this.#uploads.set(parts.prefix, { bucket, version });
    addTo(this.#buckets, bucket, this.bytesIn(parts.prefix));
  }

  drop(name: string, record: VersionRecord): void {
    const { parts, version } = record;
    this.#count(name, -lengthOf(record));
    if (parts !== undefined && this.#uploads.get(parts.prefix)?.version === version) this.#endUpload(parts.prefix);
  }

  /** Counts a file with one version and without parts. */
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
