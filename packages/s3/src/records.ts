// How buckets and access keys are stored.
//
// The S3 server has no database of its own, and keeps everything as files in the `ObjectStore`:
//
//   BUCKET/KEY       an object
//   /s3/bucket/NAME  a bucket's settings
//   /s3/key/ID       an access key and its secret
//   /s3/upload/...   an unfinished multipart upload
//   /s3/part/...     a part of a multipart upload, or of the object that it became
//
// The file for a bucket or an access key is called a "record". It has no content. It holds JSON in its
// "attributes", a string that the store keeps with each version of a file.
//
// Several servers may share a store, so records are written with compare-and-swap on their version. Almost every
// request looks up records, so lookups use the local replica and can briefly miss a change made through another server.
// destination.ts explains how writes cope with that.
import type { Right } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { CannedAcl } from './attributes.ts';
import type { ObjectStore, StoreCondition, StoredVersion } from './ports.ts';

/**
 * A CORS rule, which lets web pages from `origins` send requests to a bucket. Each entry of `origins` and `headers` may
 * contain one `*`, which matches any text.
 */
export interface CorsRule {
  /** An optional label that the client has given the rule. */
  readonly id?: string | undefined;
  readonly origins: readonly string[];
  readonly methods: readonly string[];
  /** The request headers that the page may send. */
  readonly headers?: readonly string[] | undefined;
  /** The response headers that the page may read. */
  readonly exposed?: readonly string[] | undefined;
  /** How long a browser may cache the response to a preflight request. */
  readonly seconds?: number | undefined;
}

/** A bucket's settings, including its owner and who else may use it. */
export interface Bucket {
  readonly name: string;
  readonly owner: string;
  /** The creation time in Unix ms. It also distinguishes the bucket from an earlier bucket with the same name. */
  readonly createdAt: number;
  /** Undefined if versioning has never been enabled, in which case only the newest version of an object is kept. */
  readonly versioning?: 'Enabled' | 'Suspended' | undefined;
  /** The rights of other users, by user name. The name `*` stands for everybody, including anonymous clients. */
  readonly rights?: Readonly<Record<string, Right>> | undefined;
  readonly acl?: CannedAcl | undefined;
  /**
   * If true, no ACL of the bucket or its objects grants anything, and S3 requests that set such an ACL are refused. S3
   * calls this `BucketOwnerEnforced`. It has no effect on `rights`.
   */
  readonly ignoresAcls?: boolean | undefined;
  readonly cors?: readonly CorsRule[] | undefined;
  /** The region that the client named when it created the bucket. It is reported back, and has no other effect. */
  readonly location?: string | undefined;
  /** The limit in bytes for all versions and unfinished uploads, not counting replicas. Undefined means no limit. */
  readonly quota?: number | undefined;
  /**
   * Set if the bucket was restored from a backup. This random text is appended to the ids of new versions, so that they
   * cannot collide with ids that clients saw before the restore.
   */
  readonly restored?: string | undefined;
}

/** Restrictions on an access key, which apply whatever rights its user has. */
export interface KeyLimits {
  /** If true, the key cannot change anything or create buckets. Default: false. */
  readonly readOnly?: boolean | undefined;
  /** If false, the key can only use existing buckets. Default: true, unless the key is read-only. */
  readonly createsBuckets?: boolean | undefined;
}

/** A key with which a person or a program signs its requests. */
export interface AccessKey extends KeyLimits {
  readonly id: string;
  readonly user: string;
  readonly createdAt: number;
}

export interface SecretKey extends AccessKey {
  readonly secret: string;
}

/** The stored form of an access key. */
export interface KeyRecord extends Omit<SecretKey, 'id' | keyof KeyLimits> {
  /**
   * The limits of a restricted key, and its real secret. The outer `secret` is then a random decoy, so that a reader
   * that overlooks the limits rejects the key instead of giving it full rights.
   */
  readonly limited?: KeyLimits & { readonly secret: string };
}

export const keyPrefix = '/s3/key/';
export const bucketPrefix = '/s3/bucket/';
/** Each multipart upload has a file whose name starts with this prefix, followed by its bucket and its object key. */
export const uploadPrefix = '/s3/upload/';
const knownVersionsMax = 1_000;

/** Reads and writes records. Although it reads from the local replica, it sees its own writes. */
export class Records {
  readonly #store: ObjectStore;
  /** The newest version that this instance knows of, for each record that it has recently changed. */
  readonly #knownVersions = new Map<string, number>();

  constructor(store: ObjectStore) {
    this.#store = store;
  }

  /**
   * Reads a record from the local replica, which may lag. Falls back to an up-to-date read if the replica does not have
   * the record, or has not yet applied this instance's last change to it. So a new key or bucket works immediately on
   * every server, and each server sees its own writes.
   */
  async find(name: string): Promise<StoredVersion | undefined> {
    const record = await this.#store.find(name, { mayLag: true });
    if (record !== undefined && record.version >= (this.#knownVersions.get(name) ?? 0)) return record;
    return this.#store.find(name);
  }

  /** Writes a record if its current version is `ifVersion`, where 0 means that it must not exist yet. */
  async write(name: string, record: object, ifVersion: number): Promise<void> {
    const attributes = JSON.stringify(defined(record));
    const { version } = await this.#store.put(name, new Uint8Array(0), { attributes, ifVersion });
    this.noteVersion(name, version);
  }

  /** Erases a record with all its versions. Returns false if it does not exist. */
  async remove(name: string, condition: StoreCondition = {}): Promise<boolean> {
    const removed = await this.#store.remove(name, { ...condition, erase: 0 });
    if (removed !== undefined) this.noteVersion(name, removed.version);
    return removed !== undefined;
  }

  /** Makes `find` ignore older versions of this record. If the map is full, this evicts its oldest entry. */
  noteVersion(name: string, version: number): void {
    this.#knownVersions.set(name, version);
    if (this.#knownVersions.size > knownVersionsMax) {
      this.#knownVersions.delete(this.#knownVersions.keys().next().value as string);
    }
  }
}

/** Reads a bucket's current settings. Unlike `Access.bucket`, it sees every change that any server has acknowledged. */
export async function findBucket(store: ObjectStore, name: string): Promise<Bucket | undefined> {
  const file = await store.find(bucketPrefix + name);
  return file && bucketOf(file);
}

export function keyOf(file: StoredVersion): SecretKey {
  const { limited, ...key } = parseRecord(file) as KeyRecord;
  return { id: file.name.slice(keyPrefix.length), ...key, ...limited };
}

export function bucketOf(file: StoredVersion): Bucket {
  // The file store adds `suspended` for its own use (see `withSuspensionPosition` in dfs). It is not a bucket setting.
  const { suspended: _, ...bucket } = parseRecord(file) as Bucket & { readonly suspended?: unknown };
  return { ...bucket, name: file.name.slice(bucketPrefix.length) };
}

function parseRecord({ attributes = '{}' }: StoredVersion): unknown {
  return JSON.parse(attributes);
}
