// `ObjectStore`, the interface between the S3 server and its storage, and helpers that page through its listings.
// @grp/dfs-server implements it on grp's file store, and test/memory-store.ts is a small implementation in memory.
//
// A store holds named files. Each file has one or more versions, and each version has content and a string of
// attributes. The server keeps all its data in this form. An object is the file `BUCKET/KEY`, and buckets, access keys
// and multipart uploads are files under `/s3/`. See docs/adr/0016-objects-are-files.md.
//
// In a multipart upload, a client sends one object as several "parts". The upload is a file, and so is each part.
// Completing the upload copies no content: the object's new version takes over the part files (see `StoredParts`).
import type { Readable } from 'node:stream';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';

/** A version of a file in the store. */
export interface StoredVersion {
  readonly name: string;
  /** Later versions have higher numbers. 0 is not a version number, and has special meanings in options. */
  readonly version: number;
  /** True for a delete marker: a version without content, which records that the file was removed. */
  readonly isDeleted: boolean;
  readonly bytes: number;
  /** The SHA-256 of the version's own content, not of its `parts`, in hexadecimal. It is empty in a delete marker. */
  readonly sha256: string;
  /** When the version was stored, in Unix milliseconds. */
  readonly at: number;
  /** The server's metadata for this version. The store keeps it without interpreting it. */
  readonly attributes?: string | undefined;
  readonly parts?: StoredParts | undefined;
}

/**
 * Describes content that consists of other files, called parts: all files whose names begin with `prefix`, in the order
 * of their names. `bytes` is their total size. The version owns its parts, so deleting it must delete them too.
 */
export interface StoredParts {
  readonly prefix: string;
  readonly bytes: number;
}

/** A range of bytes within an object. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** A request for one page of the files whose names begin with `prefix`, in the order of the names' UTF-8 bytes. */
export interface Browse {
  readonly prefix: string;
  /** Lists only the names that sort after this one. */
  readonly after?: string | undefined;
  /** With `history`, the page starts with the versions of the file `after` that are older than this version. */
  readonly afterVersion?: number | undefined;
  /**
   * Groups the names that contain this string after the prefix. For example, with the prefix `a/` and the delimiter
   * `/`, the files `a/b/1` and `a/b/2` are listed as the single entry `a/b/` in `prefixes`.
   */
  readonly delimiter?: string | undefined;
  /** The maximum number of entries in the page, counting both versions and prefixes. */
  readonly limit: number;
  /**
   * Lists all versions of each file, newest first, including delete markers. By default, only the newest version is
   * listed, and a file is left out if that version is a delete marker.
   */
  readonly history?: boolean | undefined;
  /** Allows a stale result, which may lack the latest changes. */
  readonly mayLag?: boolean | undefined;
}

/** One page of a listing. `prefixes` has the groups made by `delimiter`, and `more` says whether a page follows. */
export interface Browsed {
  readonly versions: readonly StoredVersion[];
  readonly prefixes: readonly string[];
  readonly more: boolean;
}

/**
 * Conditions that the store checks atomically with a change. If one does not hold, the change fails as a `conflict`.
 */
export interface StoreCondition {
  /** The number that the file's newest version must have, or 0 if the file must have no versions. */
  readonly ifVersion?: number | undefined;
  /**
   * The state that the bucket must still have: the same creation time and the same `versioning`. If `versioning` is
   * set, the object keeps all its versions. A store that ignores this condition lets writes act on outdated settings.
   *
   * Read the fields only after you have consumed the content, because the server updates them during an upload.
   */
  readonly ifBucket?:
    | {
        readonly name: string;
        /** The bucket's `createdAt` as a string, which distinguishes it from a later bucket with the same name. */
        readonly created: string;
        /** The bucket's S3 versioning status, `Enabled` or `Suspended`, or undefined if it was never set. */
        readonly versioning?: string | undefined;
        /** If true, the bucket must contain no files. It may have unfinished multipart uploads. */
        readonly isEmpty?: boolean | undefined;
      }
    | undefined;
}

/** The options of `ObjectStore.put`. */
export interface StorePut extends StoreCondition {
  /** The new version's attributes. If this is a function, call it only after you have read all the content. */
  readonly attributes: string | (() => string);
  /** Keeps the file's earlier versions and delete markers. By default, the new version replaces them. */
  readonly keepsAll?: boolean | undefined;
  /** Makes the new version the owner of these parts. Reading it then returns their content instead of its own. */
  readonly parts?: StoredParts | undefined;
  /**
   * The name of a multipart upload's file. The put is a `conflict` unless that file still exists and owns the parts.
   * - Without `parts`, the new file becomes one of that upload's parts.
   * - With `parts`, the new version takes over the parts, and the upload's file is deleted in the same step.
   */
  readonly partsOf?: string | undefined;
  /**
   * When taking over parts, the put is a `conflict` if any of them has a higher version number than this. That detects
   * a part that was added or replaced after the server listed the parts.
   */
  readonly partsAt?: number | undefined;
  /** The content's length in bytes, if it is known in advance. */
  readonly length?: number | undefined;
  /**
   * The expected SHA-256 in hexadecimal. The store must reject content that differs, with the error code
   * DFS_SOURCE_CHANGED, because the server does not verify this hash itself.
   */
  readonly sha256?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The options of `ObjectStore.remove`. */
export interface StoreRemoval extends StoreCondition {
  /**
   * The number of the version to delete permanently, or 0 to delete all versions. If it is undefined, the store keeps
   * all versions and adds a delete marker with `attributes`.
   */
  readonly erase?: number | undefined;
  readonly attributes?: string | undefined;
}

/** The space that a bucket uses. `objects` and `bytes` count only the newest version of each object. */
export interface BucketSpace {
  readonly objects: number;
  readonly bytes: number;
  /** The total size of all older versions. */
  readonly olderBytes: number;
  /** The total size of the parts of incomplete multipart uploads. */
  readonly uploadBytes: number;
}

/**
 * The store of versioned files behind an `S3Server`. It must be strongly consistent: unless `mayLag` is set, every call
 * sees all changes that were acknowledged before it began.
 *
 * Report failures as `GrpError`s, and use the kind `conflict` if a condition does not hold.
 */
export interface ObjectStore {
  /**
   * Returns the given version of a file, or by default its newest, or undefined if there is none. The result may be a
   * delete marker. `isRead` is a hint that the content will be read next, and `mayLag` allows a stale result.
   */
  find(
    name: string,
    options?: { readonly version?: number; readonly isRead?: boolean; readonly mayLag?: boolean },
  ): Promise<StoredVersion | undefined>;
  /** Yields all versions of a file, newest first. There may be 100,000, so it is best to fetch them in pages. */
  versions(name: string): AsyncIterable<StoredVersion>;
  /** Returns one page of a listing. */
  browse(request: Browse): Promise<Browsed>;
  /**
   * Reads a version's content, or a range of it. Resolves when the first bytes are available. The server may free the
   * memory of each buffer that a stream yields, so the store must not use those buffers again.
   */
  read(version: StoredVersion, range: ByteRange | undefined, signal?: AbortSignal): Promise<Readable | Uint8Array>;
  /**
   * Stores a new version and returns its number. The store may free the memory of each buffer that it reads from a
   * stream. It must not use `content` after the promise has settled, because the server may free it then.
   */
  put(name: string, content: Uint8Array | Readable, put: StorePut): Promise<{ readonly version: number }>;
  /**
   * Replaces a version's attributes, and leaves its content unchanged. It should fail as a `conflict` if the stored
   * attributes no longer equal `version.attributes`, so that concurrent changes do not undo each other.
   */
  annotate(version: StoredVersion, attributes: string): Promise<void>;
  /**
   * Deletes versions or adds a delete marker. Returns the version number of this change, or undefined if there was
   * nothing to remove.
   */
  remove(name: string, removal: StoreRemoval): Promise<{ readonly version: number } | undefined>;
  /**
   * Returns the total size of all versions in a directory, which is a bucket such as `photos/` or the prefix of an
   * upload's parts. If the store has neither this method nor `space`, each put into a bucket with a quota lists the
   * whole bucket.
   */
  bytesIn?(folder: string): Promise<number>;
  /**
   * Returns the space that a bucket uses. A store with this method does not need `bytesIn`. If the store has only
   * `bytesIn`, each put into a bucket with a quota still lists the bucket's incomplete uploads.
   * @param mayLag allows a stale result
   */
  space?(bucket: string, mayLag: boolean): Promise<BucketSpace>;
}

/** Returns the newest version of a file for which `isWanted` is true. */
export async function versionWith(
  store: Pick<ObjectStore, 'versions'>,
  name: string,
  isWanted: (version: StoredVersion) => boolean,
): Promise<StoredVersion | undefined> {
  for await (const version of store.versions(name)) if (isWanted(version)) return version;
  return undefined;
}

const pageLimit = 1_000;

/**
 * Yields every version of every file with this prefix. By default, the result may be stale. There may be millions of
 * versions, so this lets the event loop run between pages.
 */
export async function* versionsWith(store: ObjectStore, prefix: string, mayLag = true): AsyncGenerator<StoredVersion> {
  const request = { prefix, limit: pageLimit, history: true, mayLag };
  for (let last: StoredVersion | undefined; ; await yieldToEventLoop()) {
    const { versions, more } = await store.browse({ ...request, after: last?.name, afterVersion: last?.version });
    yield* versions;
    if (!more) return;
    last = versions.at(-1);
  }
}

/** Returns the newest version of each file with this prefix, from as many pages as it takes. Omits deleted files. */
export async function filesWith(store: ObjectStore, prefix: string): Promise<readonly StoredVersion[]> {
  const all: StoredVersion[] = [];
  for (let after: string | undefined; ;) {
    const { versions, more } = await store.browse({ prefix, after, limit: pageLimit });
    all.push(...versions);
    if (!more) return all;
    after = versions.at(-1)?.name;
  }
}

/** Returns the total size of all versions in a directory. */
export async function sumBytes(store: ObjectStore, folder: string): Promise<number> {
  if (store.bytesIn !== undefined) return store.bytesIn(folder);
  let bytes = 0;
  for await (const version of versionsWith(store, folder, false)) bytes += version.bytes;
  return bytes;
}
