// `Access`, the public class that manages buckets and access keys. The S3 operations use it to look these up, and the
// routes behind `grp dfs bucket` and `grp dfs keys` use it to change them.
//
// Each bucket and each key is one "record" in the `ObjectStore`, so all servers that share a store share them too.
// records.ts reads and writes the records, permissions.ts decides who may do what, and quotas.ts limits the space.
import { randomBytes } from 'node:crypto';
import { defineErrors, type Clock, type Right } from '@grp/core';
import { defined, callNow, checkOptions, checkValue, is } from '@grp/core/internal';
import { bucketChecks, isBucket, isClock, isRight, isStore, limitChecks } from './checks.ts';
import { isConflict, S3Error } from './errors.ts';
import { hasRight, mayRead } from './permissions.ts';
import { filesWith, type BucketSpace, type ObjectStore, type StoreCondition } from './ports.ts';
import { addUpSpace, Quotas } from './quotas.ts';
import {
  bucketOf,
  bucketPrefix,
  findBucket,
  keyOf,
  keyPrefix,
  Records,
  uploadPrefix,
  type AccessKey,
  type Bucket,
  type KeyLimits,
  type KeyRecord,
  type SecretKey,
} from './records.ts';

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

/** How many times `changeBucket` tries. It is high because only one of several concurrent changes wins each round. */
const changeTriesMax = 100;

/** Whether S3 allows this name for a bucket. */
export function isBucketName(name: string): boolean {
  return (
    typeof name === 'string' &&
    /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(name) &&
    !/\.[.-]|-\.|^\d+\.\d+\.\d+\.\d+$|^xn--|-s3alias$/.test(name)
  );
}

/** Manages the access keys and buckets of a store. It keeps them in the store itself, so all servers share them. */
export class Access {
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  readonly #records: Records;
  readonly #quotas: Quotas;

  constructor(store: ObjectStore, clock: Clock) {
    checkValue('new Access', 'store', store, isStore);
    checkValue('new Access', 'clock', clock, isClock);
    this.#store = store;
    this.#clock = clock;
    this.#records = new Records(store);
    this.#quotas = new Quotas(store);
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
    await this.#records.write(keyPrefix + id, { user, ...secrets, createdAt } satisfies KeyRecord, /* ifVersion */ 0);
    return { id, user, secret, createdAt, ...limits };
  }

  /** Revokes an access key. @throws GrpError S3_KEY_UNKNOWN */
  async removeKey(id: string): Promise<void> {
    checkValue('removeKey', 'id', id, is.string);
    if (!(await this.#records.remove(keyPrefix + id))) throw s3Error('S3_KEY_UNKNOWN', { context: { id } });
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
    const file = /^[\w-]{1,128}$/.test(id) ? await this.#records.find(keyPrefix + id) : undefined;
    return file && keyOf(file);
  }

  /** Returns a bucket, or undefined if there is none. A very recent change through another server may be missing. */
  async bucket(name: string): Promise<Bucket | undefined> {
    checkValue('bucket', 'name', name, is.string);
    const file = isBucketName(name) ? await this.#records.find(bucketPrefix + name) : undefined;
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
      await this.#records.write(bucketPrefix + name, created, /* ifVersion */ 0);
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
        if (isSame) this.#records.noteVersion(file.name, file.version);
        else await this.#records.write(file.name, changed, file.version);
        return { ...changed, name };
      } catch (cause) {
        if (tries === changeTriesMax || !isConflict(cause)) throw cause;
      }
    }
  }

  /**
   * Returns how many objects a bucket has, and the size of their newest versions (`bytes`), of their older versions
   * (`olderBytes`) and of unfinished uploads (`uploadBytes`). The most recent changes may be missing.
   */
  async space(bucket: string): Promise<BucketSpace> {
    checkValue('space', 'bucket', bucket, is.string);
    if (this.#store.space === undefined) return addUpSpace(this.#store, bucket);
    return this.#store.space(bucket, /* mayLag */ true);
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
    return this.#quotas.admit({ bucket: name, quota, bytes, replaced }, store);
  }

  /**
   * Removes a bucket, but not its objects, which remain in the store as ordinary files. The S3 operation DeleteBucket
   * passes a `condition` that requires the bucket to be empty.
   * @throws GrpError S3_BUCKET_UNKNOWN
   */
  async removeBucket(name: string, condition?: Pick<StoreCondition, 'ifBucket'>): Promise<void> {
    checkValue('removeBucket', 'name', name, is.string);
    const checked = checkOptions('removeBucket', condition, { ifBucket: is.recordOf(is.anything) });
    if (!(await this.#records.remove(bucketPrefix + name, checked))) {
      throw s3Error('S3_BUCKET_UNKNOWN', { context: { name } });
    }
  }

  /** Whether the bucket has no objects. With `history`, it must not have old versions or delete markers either. */
  async isEmpty(name: string, history: boolean): Promise<boolean> {
    checkValue('isEmpty', 'name', name, is.string);
    checkValue('isEmpty', 'history', history ?? false, is.boolean);
    const { versions } = await this.#store.browse({ prefix: `${name}/`, limit: 1, history });
    return versions.length === 0;
  }
}

/** Erases the unfinished multipart uploads of a bucket that no longer exists. Does nothing if the bucket exists. */
export async function eraseOrphanedUploads(store: ObjectStore, bucket: string): Promise<void> {
  const uploads = await filesWith(store, `${uploadPrefix}${bucket}/`);
  // Look for the bucket after the listing, so that no listed upload can belong to a new bucket with the same name.
  if (uploads.length === 0 || (await findBucket(store, bucket)) !== undefined) return;
  for (const { name } of uploads) await store.remove(name, { erase: 0 });
}
