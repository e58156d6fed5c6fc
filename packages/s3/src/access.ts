import { randomBytes } from 'node:crypto';
import { defineErrors, defined, isGranted, type Clock, type Right } from '@grp/core';
import { callNow, checkOptions, checkValue, is } from '@grp/core/edge';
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

/** Errors of buckets, keys and rights. */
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

/** Lets pages of these origins send requests from a browser. In origins and headers, one `*` stands for any text. */
export interface CorsRule {
  /** A name that the client has given it. */
  readonly id?: string | undefined;
  readonly origins: readonly string[];
  readonly methods: readonly string[];
  readonly headers?: readonly string[] | undefined;
  /** Headers of the response that the page may read. */
  readonly exposed?: readonly string[] | undefined;
  readonly seconds?: number | undefined;
}

/** A bucket, its owner, and who else may use it. `createdAt`: Unix ms. */
export interface Bucket {
  readonly name: string;
  readonly owner: string;
  readonly createdAt: number;
  /** Undefined: only the newest version of an object is kept. */
  readonly versioning?: 'Enabled' | 'Suspended' | undefined;
  /** By the names of people and programs; `*`: everybody, also without a key. */
  readonly rights?: Readonly<Record<string, Right>> | undefined;
  readonly acl?: CannedAcl | undefined;
  readonly cors?: readonly CorsRule[] | undefined;
  /** The region that the client has named. It has no effect. */
  readonly location?: string | undefined;
  /** Limit for the bytes of all versions and unfinished uploads, without replicas. Undefined: none. */
  readonly quota?: number | undefined;
  /** The bucket comes from a backup. The ids of versions that are stored afterwards end with this text. */
  readonly restored?: string | undefined;
}

/** What a key must not do, whichever rights its user has. */
export interface KeyLimits {
  /** True: it changes nothing, and creates no buckets. */
  readonly readOnly?: boolean | undefined;
  /** False: it only uses buckets that exist. */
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

/** A key in the store. */
interface KeyRecord extends Omit<SecretKey, 'id' | keyof KeyLimits> {
  /** Servers that do not know limits must not accept the key. So its secret is here, and `secret` is one that nobody knows. */
  readonly limited?: KeyLimits & { readonly secret: string };
}

const keyPrefix = '/s3/key/';
export const bucketPrefix = '/s3/bucket/';
/** Each multipart upload is a file with this prefix, its bucket, and its key. */
export const uploadPrefix = '/s3/upload/';
const changesMax = 1_000;
/** Of those who change a bucket at once, one succeeds each time. */
const triesMax = 100;

/** Whether S3 allows this name for a bucket. */
export function isBucketName(name: string): boolean {
  return (
    typeof name === 'string' &&
    /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(name) &&
    !/\.[.-]|-\.|^\d+\.\d+\.\d+\.\d+$|^xn--|-s3alias$/.test(name)
  );
}

/** What a canned ACL of a bucket gives to others. Objects have their own. */
const openedBy: Readonly<Record<CannedAcl, readonly (Right | 'list')[]>> = {
  private: [],
  'public-read': ['list'],
  'public-read-write': ['list', 'write'],
  'authenticated-read': ['list'],
};

/** Whether somebody has this right to a bucket, or a higher one. `user` is empty without a key. */
export function hasRight(bucket: Bucket, user: string, right: Right | 'list'): boolean {
  checkValue('hasRight', 'bucket', bucket, isBucket);
  checkValue('hasRight', 'user', user, is.string);
  checkValue('hasRight', 'right', right, isRightOrList);
  const { owner, rights = {}, acl = 'private' } = bucket;
  if (openedBy[acl].includes(right) && (acl !== 'authenticated-read' || user !== '')) return true;
  const person = user === '' ? undefined : user === owner ? 'owner' : rights[user];
  return isGranted(right === 'list' ? 'read' : right, { everybody: rights['*'], person });
}

/** Whether somebody may read an object: because of the bucket, or because the object itself is open. */
export function mayRead(bucket: Bucket, user: string, version: StoredVersion): boolean {
  const { acl = 'private' } = parseInfo(version);
  return (
    acl.startsWith('public-read') || (acl === 'authenticated-read' && user !== '') || hasRight(bucket, user, 'read')
  );
}

/** Keys and buckets. Each is an empty file of the store, whose attributes say what it is. */
export class Access {
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  /** The versions of the last records that were changed here. */
  readonly #changed = new Map<string, number>();
  /** The bytes that this server is storing, by the names of buckets with a quota. */
  readonly #storing = new Map<string, number>();

  constructor(store: ObjectStore, clock: Clock) {
    checkValue('new Access', 'store', store, isStore);
    checkValue('new Access', 'clock', clock, isClock);
    this.#store = store;
    this.#clock = clock;
  }

  /** Creates a key with a new secret. It is not shown again. @throws GrpError S3_USER_NAME */
  async createKey(user: string, given?: KeyLimits): Promise<SecretKey> {
    checkValue('createKey', 'user', user, is.string);
    const { readOnly = false, createsBuckets = !readOnly } = checkOptions('createKey', given, limitChecks);
    if (!/^[\w.@-]{1,64}$/.test(user)) throw s3Error('S3_USER_NAME', { context: { user } });
    // The same forms as those of AWS, because some clients check them.
    const id = `GRP${randomBytes(11).toString('hex').slice(0, 17).toUpperCase()}`;
    // Without a hyphen, which some programs take for the beginning of an option.
    const newSecret = (): string => randomBytes(20).toString('hex');
    const secret = newSecret();
    const createdAt = this.#clock.wallMs();
    const limits = readOnly || !createsBuckets ? { readOnly, createsBuckets: createsBuckets && !readOnly } : undefined;
    const secrets = limits === undefined ? { secret } : { secret: newSecret(), limited: { ...limits, secret } };
    await this.#write(keyPrefix + id, { user, ...secrets, createdAt } satisfies KeyRecord, 0);
    return { id, user, secret, createdAt, ...limits };
  }

  /** @throws GrpError S3_KEY_UNKNOWN */
  async removeKey(id: string): Promise<void> {
    checkValue('removeKey', 'id', id, is.string);
    if (!(await this.#remove(keyPrefix + id))) throw s3Error('S3_KEY_UNKNOWN', { context: { id } });
  }

  /** Without their secrets. */
  async keys(): Promise<readonly AccessKey[]> {
    const found = await filesWith(this.#store, keyPrefix);
    return found.map((file) => {
      const { secret: _secret, ...key } = keyOf(file);
      return key;
    });
  }

  async key(id: string): Promise<SecretKey | undefined> {
    checkValue('key', 'id', id, is.string);
    const file = /^[\w-]{1,128}$/.test(id) ? await this.#find(keyPrefix + id) : undefined;
    return file && keyOf(file);
  }

  async bucket(name: string): Promise<Bucket | undefined> {
    checkValue('bucket', 'name', name, is.string);
    const file = isBucketName(name) ? await this.#find(bucketPrefix + name) : undefined;
    return file && bucketOf(file);
  }

  async buckets(): Promise<readonly Bucket[]> {
    return (await filesWith(this.#store, bucketPrefix)).map(bucketOf);
  }

  /**
   * Whether somebody may use a file, by the rules for S3 clients. Files that are in no bucket are open to everybody.
   * @param version to read (default: the newest)
   */
  async allows(user: string, name: string, right: Right, version?: number): Promise<boolean> {
    checkValue('allows', 'user', user, is.string);
    checkValue('allows', 'name', name, is.string);
    checkValue('allows', 'right', right, isRight);
    if (version !== undefined) checkValue('allows', 'version', version, is.whole());
    const end = name.indexOf('/');
    const bucket = end === -1 ? undefined : await this.bucket(name.slice(0, end));
    if (bucket === undefined || hasRight(bucket, user, right)) return true;
    const found = right === 'read' ? await this.#store.find(name, defined({ version })) : undefined;
    return found !== undefined && mayRead(bucket, user, found);
  }

  /**
   * Creates a bucket. Undefined: there is one, or the store has other files in the directory with this name.
   * @param adopts files that are already in the directory become objects of the bucket
   * @throws GrpError S3_BUCKET_NAME
   */
  async createBucket(bucket: Omit<Bucket, 'createdAt'>, adopts: boolean): Promise<Bucket | undefined> {
    const { name, ...record } = checkOptions('createBucket', bucket, bucketChecks);
    if (!isBucketName(name)) throw s3Error('S3_BUCKET_NAME', { context: { name } });
    checkValue('createBucket', 'owner', record.owner, is.string);
    if (adopts !== undefined) checkValue('createBucket', 'adopts', adopts, is.boolean);
    const created = { ...record, createdAt: this.#clock.wallMs() };
    if (!adopts && !(await this.isEmpty(name, true))) return undefined;
    try {
      await this.#write(bucketPrefix + name, created, 0);
      return { name, ...created };
    } catch (cause) {
      if (isConflict(cause)) return undefined;
      throw cause;
    }
  }

  /** Changes a bucket. @throws GrpError S3_BUCKET_UNKNOWN */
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
        // The store records the point of a suspension with each write. Older releases have left none.
        const isSame = changed.versioning !== 'Suspended' && JSON.stringify(changed) === file.attributes;
        if (isSame) this.#note(file.name, file.version);
        else await this.#write(file.name, changed, file.version);
        return { ...changed, name };
      } catch (cause) {
        if (tries === triesMax || !isConflict(cause)) throw cause;
      }
    }
  }

  async space(bucket: string): Promise<BucketSpace> {
    checkValue('space', 'bucket', bucket, is.string);
    if (this.#store.space !== undefined) return this.#store.space(bucket, true);

    let objects = 0;
    let bytes = 0;
    let olderBytes = 0;
    let uploadBytes = 0;
    let last = '';
    for await (const version of versionsWith(this.#store, `${bucket}/`)) {
      if (version.name === last) olderBytes += version.bytes;
      else {
        bytes += version.bytes;
        if (!version.isDeleted) objects++;
      }
      last = version.name;
    }
    for await (const { parts } of versionsWith(this.#store, `${uploadPrefix}${bucket}/`)) {
      if (parts !== undefined) {
        for await (const part of versionsWith(this.#store, parts.prefix)) uploadBytes += part.bytes;
      }
    }
    return { objects, bytes, olderBytes, uploadBytes };
  }

  /**
   * Stores content if the quota of the bucket has room for it. Puts that other servers have not finished do not count.
   * @param put its length, and the file whose versions it deletes
   * @throws S3Error QuotaExceeded, MissingContentLength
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
    const others = this.#storing.get(name) ?? 0;
    this.#storing.set(name, others + bytes);
    try {
      const used = others + (await this.#usedBytes(name));
      if (used + bytes > quota) {
        const freed = (replaced === undefined ? undefined : await this.#store.find(replaced))?.bytes ?? 0;
        if (bytes > freed && used - freed + bytes > quota) {
          const problem = `The bucket ${name} has ${used} bytes, and its quota of ${quota} has no room for ${bytes} more.`;
          throw new S3Error('QuotaExceeded', `${problem} Delete objects, or: grp dfs bucket ${name} --quota SIZE`);
        }
      }
      return await store();
    } finally {
      const left = (this.#storing.get(name) ?? 0) - bytes;
      if (left > 0) this.#storing.set(name, left);
      else this.#storing.delete(name);
    }
  }

  /** The length of all versions and unfinished uploads of a bucket. */
  async #usedBytes(bucket: string): Promise<number> {
    const space = await this.#store.space?.(bucket, false);
    if (space !== undefined) return space.bytes + space.olderBytes + space.uploadBytes;

    let bytes = await sumBytes(this.#store, `${bucket}/`);
    for (const { parts } of await filesWith(this.#store, `${uploadPrefix}${bucket}/`)) {
      if (parts !== undefined) bytes += await sumBytes(this.#store, parts.prefix);
    }
    return bytes;
  }

  /** Its objects become ordinary files; S3 only deletes buckets without objects. */
  async removeBucket(name: string, condition?: Pick<StoreCondition, 'ifBucket'>): Promise<void> {
    checkValue('removeBucket', 'name', name, is.string);
    const checked = checkOptions('removeBucket', condition, { ifBucket: is.recordOf(is.anything) });
    if (!(await this.#remove(bucketPrefix + name, checked))) throw s3Error('S3_BUCKET_UNKNOWN', { context: { name } });
  }

  /** Whether the bucket has no object; with `history`, also no older version of one. */
  async isEmpty(name: string, history: boolean): Promise<boolean> {
    checkValue('isEmpty', 'name', name, is.string);
    checkValue('isEmpty', 'history', history ?? false, is.flag);
    const { versions } = await this.#store.browse({ prefix: `${name}/`, limit: 1, history });
    return versions.length === 0;
  }

  /**
   * Reads a record in this node's replica of the store, which has almost all changes. The last change that was made here must be
   * in it; otherwise, and for what is not there, the store is asked.
   */
  async #find(name: string): Promise<StoredVersion | undefined> {
    const found = await this.#store.find(name, { mayLag: true });
    if (found !== undefined && found.version >= (this.#changed.get(name) ?? 0)) return found;
    return this.#store.find(name);
  }

  async #write(name: string, record: object, ifVersion: number): Promise<void> {
    const attributes = JSON.stringify(defined(record));
    const { version } = await this.#store.put(name, new Uint8Array(0), { attributes, ifVersion });
    this.#note(name, version);
  }

  /** False: there is no such record. */
  async #remove(name: string, condition: StoreCondition = {}): Promise<boolean> {
    const removed = await this.#store.remove(name, { ...condition, erase: 0 });
    if (removed !== undefined) this.#note(name, removed.version);
    return removed !== undefined;
  }

  #note(name: string, version: number): void {
    this.#changed.set(name, version);
    if (this.#changed.size > changesMax) this.#changed.delete(this.#changed.keys().next().value as string);
  }
}

/** A bucket with all changes that were acknowledged, on whichever server. */
export async function findBucket(store: ObjectStore, name: string): Promise<Bucket | undefined> {
  const file = await store.find(bucketPrefix + name);
  return file && bucketOf(file);
}

function keyOf(file: StoredVersion): SecretKey {
  const { limited, ...key } = parseAccessRecord(file) as KeyRecord;
  return { id: file.name.slice(keyPrefix.length), ...key, ...limited };
}

/** Undefined: the condition of the change did not hold. */
export async function orConflict<Result>(change: Promise<Result>): Promise<Result | undefined> {
  try {
    return await change;
  } catch (cause) {
    if (isConflict(cause)) return undefined;
    throw cause;
  }
}

function bucketOf(file: StoredVersion): Bucket {
  // `suspended` belongs to the file store.
  const { suspended: _, ...bucket } = parseAccessRecord(file) as Bucket & { readonly suspended?: unknown };
  return { ...bucket, name: file.name.slice(bucketPrefix.length) };
}

function parseAccessRecord({ attributes = '{}' }: StoredVersion): unknown {
  return JSON.parse(attributes);
}
