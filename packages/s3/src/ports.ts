import type { Readable } from 'node:stream';
import { setImmediate as othersFirst } from 'node:timers/promises';

/** A version of a file in the store. */
export interface StoredVersion {
  readonly name: string;
  /** Later versions have higher numbers. */
  readonly version: number;
  /** It only says that the file was removed. */
  readonly isDeleted: boolean;
  readonly bytes: number;
  /** 64 hexadecimal digits; empty in a deletion marker. */
  readonly sha256: string;
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly attributes?: string | undefined;
  readonly parts?: StoredParts | undefined;
}

/** Content in parts: all files whose names begin with `prefix`, in the order of their names. */
export interface StoredParts {
  readonly prefix: string;
  readonly bytes: number;
}

/** A part of an object, in bytes. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** Which versions to list. */
export interface Browse {
  readonly prefix: string;
  /** Names after this one. */
  readonly after?: string | undefined;
  /** With `history`: continues with the older versions of `after`. */
  readonly afterVersion?: number | undefined;
  /** Names that have it after the prefix are one entry, their common beginning. */
  readonly delimiter?: string | undefined;
  readonly limit: number;
  /** All versions, newest first, instead of the newest one. */
  readonly history?: boolean | undefined;
  /** The last changes may be missing. */
  readonly mayLag?: boolean | undefined;
}

/** One page of versions. `more`: there is another page. */
export interface Browsed {
  readonly versions: readonly StoredVersion[];
  readonly prefixes: readonly string[];
  readonly more: boolean;
}

/** A change takes place only if this holds at that time. */
export interface StoreCondition {
  /** The newest version; 0: there is none. */
  readonly ifVersion?: number | undefined;
  /**
   * The bucket as the server has seen it. Read its fields after the content, because they follow the bucket until then.
   * With `versioning`, an object keeps all versions. If a store ignores this, a write can act on outdated settings.
   */
  readonly ifBucket?:
    | {
        readonly name: string;
        /** Its `createdAt`, as text. */
        readonly created: string;
        readonly versioning?: string | undefined;
        /** It must have neither files nor uploads. */
        readonly isEmpty?: boolean | undefined;
      }
    | undefined;
}

export interface StorePut extends StoreCondition {
  /** A function is called when all content was read. */
  readonly attributes: string | (() => string);
  /** Keeps all versions and deletion markers (default: only this version). */
  readonly keepsAll?: boolean | undefined;
  readonly parts?: StoredParts | undefined;
  /**
   * The file that must own the parts. With `parts`, this file takes them over, and the other one is deleted. Without, this
   * file becomes one of them.
   */
  readonly partsOf?: string | undefined;
  /** No part may be newer than this version. */
  readonly partsAt?: number | undefined;
  readonly length?: number | undefined;
  /** In hexadecimal digits. Other content is refused with the error DFS_SOURCE_CHANGED. */
  readonly sha256?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface StoreRemoval extends StoreCondition {
  /** Deletes this version at once; 0: all. Undefined: adds a deletion marker with `attributes`, and keeps all versions. */
  readonly erase?: number | undefined;
  readonly attributes?: string | undefined;
}

/** How much a bucket contains. */
export interface BucketSpace {
  readonly objects: number;
  readonly bytes: number;
  /** Of versions that are not the newest ones. */
  readonly olderBytes: number;
  /** Of multipart uploads that were not completed. */
  readonly uploadBytes: number;
}

/**
 * The store of files that the server needs. Every call sees all changes that were confirmed before. Errors are
 * `GrpError`s: of kind `conflict` if a condition does not hold.
 */
export interface ObjectStore {
  /**
   * The newest version, or this one; also a deletion marker. With `isRead`, its content is read next. With `mayLag`, the
   * last changes may be missing.
   */
  find(
    name: string,
    options?: { readonly version?: number; readonly isRead?: boolean; readonly mayLag?: boolean },
  ): Promise<StoredVersion | undefined>;
  /** All versions of a file, newest first. There may be 100,000, so they are best read in pages. */
  versions(name: string): AsyncIterable<StoredVersion>;
  browse(request: Browse): Promise<Browsed>;
  /** Resolves when the first bytes are there. The reader may free the memory of each piece of a stream. */
  read(version: StoredVersion, range: ByteRange | undefined, signal?: AbortSignal): Promise<Readable | Uint8Array>;
  /** May free the memory of each piece of a stream. When it has ended, it no longer uses the content. */
  put(name: string, content: Uint8Array | Readable, put: StorePut): Promise<{ readonly version: number }>;
  /** Replaces the attributes of a version, without its content. It should be a `conflict` if they have changed since `find`. */
  annotate(version: StoredVersion, attributes: string): Promise<void>;
  /** Undefined: there was nothing to remove. */
  remove(name: string, removal: StoreRemoval): Promise<{ readonly version: number } | undefined>;
  /**
   * The length of all versions in a directory: a bucket such as `photos/`, or the prefix of some parts. Without this function, each
   * put into a bucket with a quota lists the bucket.
   */
  bytesIn?(folder: string): Promise<number>;
  /**
   * What a bucket takes. With this function, `bytesIn` is not needed. Without it, each such put also lists the unfinished uploads.
   * @param mayLag the result may lack the last changes
   */
  space?(bucket: string, mayLag: boolean): Promise<BucketSpace>;
}

/** The newest version of a file that fulfils a condition. */
export async function versionWith(
  store: Pick<ObjectStore, 'versions'>,
  name: string,
  isWanted: (version: StoredVersion) => boolean,
): Promise<StoredVersion | undefined> {
  for await (const version of store.versions(name)) if (isWanted(version)) return version;
  return undefined;
}

const pageLimit = 1_000;

/** All versions with a prefix, for counts. Other work continues in between, because there may be millions. */
export async function* versionsWith(store: ObjectStore, prefix: string, mayLag = true): AsyncGenerator<StoredVersion> {
  const request = { prefix, limit: pageLimit, history: true, mayLag };
  for (let last: StoredVersion | undefined; ; await othersFirst()) {
    const { versions, more } = await store.browse({ ...request, after: last?.name, afterVersion: last?.version });
    yield* versions;
    if (!more) return;
    last = versions.at(-1);
  }
}

/** The newest versions of all files with a prefix. One response of the store may not have them all. */
export async function filesWith(store: ObjectStore, prefix: string): Promise<readonly StoredVersion[]> {
  const all: StoredVersion[] = [];
  for (let after: string | undefined; ;) {
    const { versions, more } = await store.browse({ prefix, after, limit: pageLimit });
    all.push(...versions);
    if (!more) return all;
    after = versions.at(-1)?.name;
  }
}

/** The length of all versions in a directory. */
export async function sumBytes(store: ObjectStore, folder: string): Promise<number> {
  if (store.bytesIn !== undefined) return store.bytesIn(folder);
  let bytes = 0;
  for await (const version of versionsWith(store, folder, false)) bytes += version.bytes;
  return bytes;
}
