// Buckets, access keys, permissions and quotas. The S3 operations use `Access` to look these up, and the routes behind
// `grp dfs bucket` and `grp dfs keys` use it to manage them.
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
//
// A user can get access in three ways: by owning the bucket, through the bucket's `rights`, or through a canned ACL
// (one of S3's predefined access control lists) on the bucket or the object. The empty user name stands for an
// anonymous request.
import { randomBytes } from 'node:crypto';
import { defineErrors, type Clock, type Right } from '@grp/core';
import { defined, isGranted, callNow, checkOptions, checkValue, is } from '@grp/core/internal';
import { bucketChecks, isBucket, isClock, isRight, isRightOrList, isStore, limitChecks } from './checks.ts';
import { isConflict, S3Error } from './errors.ts';
import { parseInfo, type CannedAcl } from './attributes.ts';
import {
  sumBytes,
  filesWith,
  versionsWith,
  type BucketSpace,
  type ObjectStore,
  type StoreCondition,
  type StoredVersion,
} from './ports.ts';

export const bucketNameRule =
  'It has 3 to 63 lower-case letters, digits, hyphens and dots, begins and ends with a letter or digit, and is no IP address.';

/** Creates the errors that `Access` throws for an invalid name, an unknown bucket or an unknown access key. */
export const s3Error = defineErrors({
  S3_BUCKET_NAME: {
    kind: 'usage',
    message: '$name is not a valid name for a bucket.',
    hint: bucketNameRule,
  },
  S3_BUCKET_UNKNOWN: {
    kind: 'not-found',
    message: 'There is no bucket $name.',
    hint: 'List them with: grp dfs buckets',
  },
  S3_KEY_UNKNOWN: { kind: 'not-found', message: 'There is no key $id.', hint: 'List them with: grp dfs keys' },
  S3_USER_NAME: {
    kind: 'usage',
    message: '$user is not a valid name for a person or a program.',
    hint: 'It has 1 to 64 letters, digits and the characters . _ @ -, such as backup or ann@example.org.',
  },
});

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

interface SecretKey extends AccessKey {
  readonly secret: string;
}

/** The stored form of an access key. */
interface KeyRecord extends Omit<SecretKey, 'id' | keyof KeyLimits> {
  /**
   * The limits of a restricted key, and its real secret. The outer `secret` is then a random decoy, so that a reader
   * that overlooks the limits rejects the key instead of giving it full rights.
   */
  readonly limited?: KeyLimits & { readonly secret: string };
}

const keyPrefix = '/s3/key/';
export const bucketPrefix = '/s3/bucket/';
/** Each multipart upload has a file whose name starts with this prefix, followed by its bucket and its object key. */
export const uploadPrefix = '/s3/upload/';
/** The maximum number of records in `Access.#lastWritten`. */
const changesMax = 1_000;
/** How many times `changeBucket` tries. It is high because only one of several concurrent changes wins each round. */
const triesMax = 100;

/** Whether S3 allows this name for a bucket. */
export function isBucketName(name: string): boolean {
  return (
    typeof name === 'string' &&
    /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(name) &&
    !/\.[.-]|-\.|^\d+\.\d+\.\d+\.\d+$|^xn--|-s3alias$/.test(name)
  );
}

/**
 * What a bucket's canned ACL grants to other users. None of them grants `read`, because as in S3, that depends on each
 * object's own ACL.
 */
const grantsByAcl: Readonly<Record<CannedAcl, readonly (Right | 'list')[]>> = {
  private: [],
  'public-read': ['list'],
  'public-read-write': ['list', 'write'],
  'authenticated-read': ['list'],
};

/** Returns the ACL that applies to a bucket, or to an object in it, given the ACL that is stored for it. */
export function aclInForce({ ignoresAcls }: Bucket, stored: CannedAcl = 'private'): CannedAcl {
  return ignoresAcls === true ? 'private' : stored;
}

/**
 * Whether `user` has this right to the bucket, as its owner, through its `rights` or through its ACL. In `rights`,
 * `owner` includes `write`, which includes `read`, which includes `list`. Pass an empty `user` for an anonymous client.
 */
export function hasRight(bucket: Bucket, user: string, right: Right | 'list'): boolean {
  checkValue('hasRight', 'bucket', bucket, isBucket);
  checkValue('hasRight', 'user', user, is.string);
  checkValue('hasRight', 'right', right, isRightOrList);
  const { owner, rights = {} } = bucket;
  const acl = aclInForce(bucket, bucket.acl);
  if (grantsByAcl[acl].includes(right) && (acl !== 'authenticated-read' || user !== '')) return true;
  // `person` is the right that this user has by name, as opposed to the right that everybody has.
  const person = user === '' ? undefined : user === owner ? 'owner' : rights[user];
  return isGranted(right === 'list' ? 'read' : right, { everybody: rights['*'], person });
}

/** Whether `user` may read this version of an object, either through its own ACL or through a right to the bucket. */
export function mayRead(bucket: Bucket, user: string, version: StoredVersion): boolean {
  const acl = aclInForce(bucket, parseInfo(version).acl);
  return (
    acl.startsWith('public-read') || (acl === 'authenticated-read' && user !== '') || hasRight(bucket, user, 'read')
  );
}

/** Manages the access keys and buckets of a store. It keeps them in the store itself, so all servers share them. */
export class Access {
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  /**
   * The version that this instance last wrote, for each recently changed record. `#find` uses it to spot stale reads.
   */
  readonly #lastWritten = new Map<string, number>();
  /** The total size of the puts that this instance has in flight, for each bucket with a quota. */
  readonly #bytesInFlight = new Map<string, number>();

  constructor(store: ObjectStore, clock: Clock) {
    checkValue('new Access', 'store', store, isStore);
    checkValue('new Access', 'clock', clock, isClock);
    this.#store = store;
    this.#clock = clock;
  }

  /**
   * Creates an access key for `user`, and returns it with its secret, which `keys` does not list.
   * @throws GrpError S3_USER_NAME
   */
  async createKey(user: string, given?: KeyLimits): Promise<SecretKey> {
    checkValue('createKey', 'user', user, is.string);
    const { readOnly = false, createsBuckets = !readOnly } = checkOptions('createKey', given, limitChecks);
    if (!/^[\w.@-]{1,64}$/.test(user)) throw s3Error('S3_USER_NAME', { context: { user } });

    // The id has 20 characters and the secret 40, like those of AWS, because some clients check their format.
    const id = `GRP${randomBytes(11).toString('hex').slice(0, 17).toUpperCase()}`;
    // The secret is hexadecimal so that it cannot start with a hyphen, which some programs would parse as an option.
    const newSecret = (): string => randomBytes(20).toString('hex');
    const secret = newSecret();
    const createdAt = this.#clock.wallMs();

    // A restricted key is stored with a decoy secret (see `KeyRecord.limited`).
    const limits = readOnly || !createsBuckets ? { readOnly, createsBuckets: createsBuckets && !readOnly } : undefined;
    const secrets = limits === undefined ? { secret } : { secret: newSecret(), limited: { ...limits, secret } };
    await this.#write(keyPrefix + id, { user, ...secrets, createdAt } satisfies KeyRecord, /* ifVersion */ 0);
    return { id, user, secret, createdAt, ...limits };
  }

  /** Revokes an access key. @throws GrpError S3_KEY_UNKNOWN */
  async removeKey(id: string): Promise<void> {
    checkValue('removeKey', 'id', id, is.string);
    if (!(await this.#remove(keyPrefix + id))) throw s3Error('S3_KEY_UNKNOWN', { context: { id } });
  }

  /** Lists all access keys, without their secrets. */
  async keys(): Promise<readonly AccessKey[]> {
    const files = await filesWith(this.#store, keyPrefix);
    return files.map((file) => {
      const { secret: _secret, ...key } = keyOf(file);
      return key;
    });
  }

  /**
   * Returns an access key with its secret, or undefined if there is none. A key that was just revoked through another
   * server may still be returned.
   */
  async key(id: string): Promise<SecretKey | undefined> {
    checkValue('key', 'id', id, is.string);
    const file = /^[\w-]{1,128}$/.test(id) ? await this.#find(keyPrefix + id) : undefined;
    return file && keyOf(file);
  }

  /** Returns a bucket, or undefined if there is none. A very recent change through another server may be missing. */
  async bucket(name: string): Promise<Bucket | undefined> {
    checkValue('bucket', 'name', name, is.string);
    const file = isBucketName(name) ? await this.#find(bucketPrefix + name) : undefined;
    return file && bucketOf(file);
  }

  async buckets(): Promise<readonly Bucket[]> {
    return (await filesWith(this.#store, bucketPrefix)).map(bucketOf);
  }

  /**
   * Whether `user` has this right to the file `name`, by the rules that apply to S3 clients. A file that is not in a
   * bucket is open to everybody.
   * @param version the version to be read, whose own ACL may allow the read (default: the newest)
   */
  async allows(user: string, name: string, right: Right, version?: number): Promise<boolean> {
    checkValue('allows', 'user', user, is.string);
    checkValue('allows', 'name', name, is.string);
    checkValue('allows', 'right', right, isRight);
    if (version !== undefined) checkValue('allows', 'version', version, is.whole());
    const end = name.indexOf('/');
    const bucket = end === -1 ? undefined : await this.bucket(name.slice(0, end));
    if (bucket === undefined || hasRight(bucket, user, right)) return true;
    const object = right === 'read' ? await this.#store.find(name, defined({ version })) : undefined;
    return object !== undefined && mayRead(bucket, user, object);
  }

  /**
   * Creates a bucket and returns it. Returns undefined if the bucket already exists or, without `adopts`, if the store
   * already has files or old versions in the directory of that name.
   * @param adopts whether files that are already in the directory become objects of the bucket
   * @throws GrpError S3_BUCKET_NAME
   */
  async createBucket(bucket: Omit<Bucket, 'createdAt'>, adopts: boolean): Promise<Bucket | undefined> {
    const { name, ...record } = checkOptions('createBucket', bucket, bucketChecks);
    if (!isBucketName(name)) throw s3Error('S3_BUCKET_NAME', { context: { name } });
    checkValue('createBucket', 'owner', record.owner, is.string);
    if (adopts !== undefined) checkValue('createBucket', 'adopts', adopts, is.boolean);
    const created = { ...record, createdAt: this.#clock.wallMs() };
    if ((await findBucket(this.#store, name)) !== undefined) return undefined;
    if (!adopts && !(await this.isEmpty(name, /* history */ true))) return undefined;
    // A server may have crashed while it deleted an earlier bucket with this name.
    await eraseOrphanedUploads(this.#store, name);
    try {
      await this.#write(bucketPrefix + name, created, /* ifVersion */ 0);
      return { name, ...created };
    } catch (cause) {
      if (isConflict(cause)) return undefined;
      throw cause;
    }
  }

  /**
   * Updates a bucket and returns the result. `change` receives the current settings and returns the fields to replace.
   * It is called again if a concurrent update commits first.
   * @throws GrpError S3_BUCKET_UNKNOWN
   */
  async changeBucket(name: string, change: (bucket: Bucket) => Partial<Bucket>): Promise<Bucket> {
    checkValue('changeBucket', 'name', name, is.string);
    checkValue('changeBucket', 'change', change, is.function);
    for (let tries = 1; ; tries++) {
      const file = isBucketName(name) ? await this.#store.find(bucketPrefix + name) : undefined;
      if (file === undefined) throw s3Error('S3_BUCKET_UNKNOWN', { context: { name } });
      const wanted = callNow('The function of changeBucket', () => change(bucketOf(file)));
      const { name: _name, ...changed } = { ...bucketOf(file), ...checkOptions('changeBucket', wanted, bucketChecks) };
      checkValue('changeBucket', 'owner', changed.owner, is.string);
      try {
        // Skip a write that changes nothing, unless versioning is suspended. When grp's file store writes the record of
        // such a bucket, it adds the position in its log at which the suspension began. A stored record may
        // lack that position until it is written again.
        const isSame = changed.versioning !== 'Suspended' && JSON.stringify(changed) === file.attributes;
        if (isSame) this.#rememberChange(file.name, file.version);
        else await this.#write(file.name, changed, file.version);
        return { ...changed, name };
      } catch (cause) {
        if (tries === triesMax || !isConflict(cause)) throw cause;
      }
    }
  }

  /**
   * Returns how many objects a bucket has, and the size of their newest versions (`bytes`), of their older versions
   * (`olderBytes`) and of unfinished uploads (`uploadBytes`). The most recent changes may be missing.
   */
  async space(bucket: string): Promise<BucketSpace> {
    checkValue('space', 'bucket', bucket, is.string);
    if (this.#store.space !== undefined) return this.#store.space(bucket, /* mayLag */ true);

    // This store cannot report the totals, so list the bucket and add them up.
    let objects = 0;
    let bytes = 0;
    let olderBytes = 0;
    let uploadBytes = 0;
    let previousName = '';
    for await (const version of versionsWith(this.#store, `${bucket}/`)) {
      // The versions of each file are listed together, newest first.
      if (version.name === previousName) olderBytes += version.bytes;
      else {
        bytes += version.bytes;
        if (!version.isDeleted) objects++;
      }
      previousName = version.name;
    }
    for await (const { parts } of versionsWith(this.#store, `${uploadPrefix}${bucket}/`)) {
      if (parts !== undefined) {
        for await (const part of versionsWith(this.#store, parts.prefix)) uploadBytes += part.bytes;
      }
    }
    return { objects, bytes, olderBytes, uploadBytes };
  }

  /**
   * Calls `store` and returns its result, provided that the bucket's quota has room for the put. Puts in flight on this
   * server count against the quota. Those on other servers do not, so concurrent puts can exceed it.
   * @param put `bytes` is the size of the new content, and `replaced` is the file that it overwrites, if any
   * @throws S3Error QuotaExceeded, or MissingContentLength if the bucket has a quota and `bytes` is undefined
   */
  async withinQuota<Result>(
    bucket: Bucket,
    put: { readonly bytes: number | undefined; readonly replaced: string | undefined },
    store: () => Promise<Result>,
  ): Promise<Result> {
    checkValue('withinQuota', 'bucket', bucket, isBucket);
    checkValue('withinQuota', 'store', store, is.function);
    const { name, quota } = bucket;
    if (quota === undefined) return store();
    const { bytes, replaced } = checkOptions('withinQuota', put, { bytes: is.whole(), replaced: is.string });
    if (bytes === undefined) {
      throw new S3Error('MissingContentLength', `The bucket ${name} has a quota, so a put must say its length.`);
    }

    // Reserve the bytes before the first `await`, so that concurrent puts cannot all claim the same free space.
    const otherPutBytes = this.#bytesInFlight.get(name) ?? 0;
    this.#bytesInFlight.set(name, otherPutBytes + bytes);
    try {
      const used = otherPutBytes + (await this.#usedBytes(name));
      if (used + bytes > quota) {
        const freed = (replaced === undefined ? undefined : await this.#store.find(replaced))?.bytes ?? 0;
        // An overwrite that does not grow the object is allowed even if the bucket is already over its quota.
        if (bytes > freed && used - freed + bytes > quota) {
          const problem = `The bucket ${name} has ${used} bytes, and its quota of ${quota} has no room for ${bytes} more.`;
          throw new S3Error('QuotaExceeded', `${problem} Delete objects, or: grp dfs bucket ${name} --quota SIZE`);
        }
      }
      return await store();
    } finally {
      const left = (this.#bytesInFlight.get(name) ?? 0) - bytes;
      if (left > 0) this.#bytesInFlight.set(name, left);
      else this.#bytesInFlight.delete(name);
    }
  }

  /**
   * Returns the total size of a bucket's versions and unfinished uploads. Unlike `space`, it sees the latest writes.
   */
  async #usedBytes(bucket: string): Promise<number> {
    const space = await this.#store.space?.(bucket, /* mayLag */ false);
    if (space !== undefined) return space.bytes + space.olderBytes + space.uploadBytes;

    let bytes = await sumBytes(this.#store, `${bucket}/`);
    for (const { parts } of await filesWith(this.#store, `${uploadPrefix}${bucket}/`)) {
      if (parts !== undefined) bytes += await sumBytes(this.#store, parts.prefix);
    }
    return bytes;
  }

  /**
   * Removes a bucket, but not its objects, which remain in the store as ordinary files. The S3 operation DeleteBucket
   * passes a `condition` that requires the bucket to be empty.
   * @throws GrpError S3_BUCKET_UNKNOWN
   */
  async removeBucket(name: string, condition?: Pick<StoreCondition, 'ifBucket'>): Promise<void> {
    checkValue('removeBucket', 'name', name, is.string);
    const checked = checkOptions('removeBucket', condition, { ifBucket: is.recordOf(is.anything) });
    if (!(await this.#remove(bucketPrefix + name, checked))) throw s3Error('S3_BUCKET_UNKNOWN', { context: { name } });
  }

  /** Whether the bucket has no objects. With `history`, it must not have old versions or delete markers either. */
  async isEmpty(name: string, history: boolean): Promise<boolean> {
    checkValue('isEmpty', 'name', name, is.string);
    checkValue('isEmpty', 'history', history ?? false, is.boolean);
    const { versions } = await this.#store.browse({ prefix: `${name}/`, limit: 1, history });
    return versions.length === 0;
  }

  /**
   * Reads a record from the local replica, which may lag. Falls back to an up-to-date read if the replica does not have
   * the record, or has not yet applied this instance's last change to it. So a new key or bucket works immediately on
   * every server, and each server sees its own writes.
   */
  async #find(name: string): Promise<StoredVersion | undefined> {
    const record = await this.#store.find(name, { mayLag: true });
    if (record !== undefined && record.version >= (this.#lastWritten.get(name) ?? 0)) return record;
    return this.#store.find(name);
  }

  /** Writes a record if its current version is `ifVersion`, where 0 means that it must not exist yet. */
  async #write(name: string, record: object, ifVersion: number): Promise<void> {
    const attributes = JSON.stringify(defined(record));
    const { version } = await this.#store.put(name, new Uint8Array(0), { attributes, ifVersion });
    this.#rememberChange(name, version);
  }

  /** Erases a record with all its versions. Returns false if it does not exist. */
  async #remove(name: string, condition: StoreCondition = {}): Promise<boolean> {
    const removed = await this.#store.remove(name, { ...condition, erase: 0 });
    if (removed !== undefined) this.#rememberChange(name, removed.version);
    return removed !== undefined;
  }

  /** Adds a write to `#lastWritten`. If the map is full, this evicts the record that was added first. */
  #rememberChange(name: string, version: number): void {
    this.#lastWritten.set(name, version);
    if (this.#lastWritten.size > changesMax) this.#lastWritten.delete(this.#lastWritten.keys().next().value as string);
  }
}

/** Reads a bucket's current settings. Unlike `Access.bucket`, it sees every change that any server has acknowledged. */
export async function findBucket(store: ObjectStore, name: string): Promise<Bucket | undefined> {
  const file = await store.find(bucketPrefix + name);
  return file && bucketOf(file);
}

/** Erases the unfinished multipart uploads of a bucket that no longer exists. Does nothing if the bucket exists. */
export async function eraseOrphanedUploads(store: ObjectStore, bucket: string): Promise<void> {
  const uploads = await filesWith(store, `${uploadPrefix}${bucket}/`);
  // Look for the bucket after the listing, so that no listed upload can belong to a new bucket with the same name.
  if (uploads.length === 0 || (await findBucket(store, bucket)) !== undefined) return;
  for (const { name } of uploads) await store.remove(name, { erase: 0 });
}

function keyOf(file: StoredVersion): SecretKey {
  const { limited, ...key } = parseAccessRecord(file) as KeyRecord;
  return { id: file.name.slice(keyPrefix.length), ...key, ...limited };
}

/** Returns the result of a conditional write, or undefined if its condition did not hold. */
export async function orConflict<Result>(change: Promise<Result>): Promise<Result | undefined> {
  try {
    return await change;
  } catch (cause) {
    if (isConflict(cause)) return undefined;
    throw cause;
  }
}

function bucketOf(file: StoredVersion): Bucket {
  // The file store adds `suspended` for its own use (see `withSuspensionPosition` in dfs). It is not a bucket setting.
  const { suspended: _, ...bucket } = parseAccessRecord(file) as Bucket & { readonly suspended?: unknown };
  return { ...bucket, name: file.name.slice(bucketPrefix.length) };
}

function parseAccessRecord({ attributes = '{}' }: StoredVersion): unknown {
  return JSON.parse(attributes);
}
