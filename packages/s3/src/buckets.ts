// The S3 operations on buckets: creating, deleting and listing them, their versioning and ACL settings, and listing
// their objects and versions. operations.ts routes requests to these functions. They check the user's rights, call
// `Access` or the store, and build the XML response. Capitalized names such as `Prefix` are the names of XML elements.
//
// The object KEY of a bucket is the file `BUCKET/KEY` in the store, so listing objects means browsing the store by
// prefix. Listings are paginated without any state on the server: the client sends back the position at which the last
// page ended.
//
// `S3` holds the dependencies that all requests share, and a `Call` is one authenticated request. Its `user` is empty
// if the request is anonymous. `bucketFor` returns the request's bucket, or throws if the user lacks the given right. A
// bucket's `versioning` is undefined if versioning has never been enabled.
import { GrpError } from '@grp/core';
import { defined } from '@grp/core/internal';
import { bucketNameRule, eraseOrphanedUploads, isBucketName } from './access.ts';
import { hasRight } from './permissions.ts';
import type { Bucket } from './records.ts';
import { parseInfo, type CannedAcl } from './attributes.ts';
import { allowedAcl, parseAcl, bucketFor } from './authorization.ts';
import { header, parseNumber, type S3Response, type Call, type S3 } from './calls.ts';
import { browse, parseEncoding, lastOf, listedTime } from './paging.ts';
import { writeTo } from './destination.ts';
import { isConflict, orConflict, S3Error } from './errors.ts';
import { etagOf, versionIdOf } from './object-info.ts';
import { aclAsked, aclDocument } from './acl-documents.ts';
import { readContent, readDocument } from './documents.ts';
import { lookUp, numberOfId } from './object-lookups.ts';
import { versionsWith, type StoredVersion } from './ports.ts';
import { textIn, texts, xmlDocument, type XmlFields } from './xml.ts';

/** The most entries in one page of objects or versions, and in one page of buckets. */
const pageMax = 1_000;
const bucketsMax = 10_000;
/** The region that HeadBucket reports. Clients need one to sign their requests, but the server accepts any region. */
const region = 'us-east-1';

function ownerElement(user: string): XmlFields {
  return { ID: user, DisplayName: user };
}

/** Lists the buckets that the user may read. An anonymous client gets an empty list. */
export async function listBuckets({ access }: S3, { user, query }: Call): Promise<S3Response> {
  const limit = parseNumber(query.get('max-buckets'), 'max-buckets', bucketsMax, [1, bucketsMax]);
  const Prefix = query.get('prefix');
  const prefix = query.get('prefix') ?? '';
  const after = query.get('continuation-token') ?? '';
  const all = user === '' ? [] : (await access.buckets()).filter((bucket) => hasRight(bucket, user, 'read'));
  const matching = all.filter(({ name }) => name.startsWith(prefix) && name > after);
  const page = matching.slice(0, limit);
  const Bucket = page.map(({ name, createdAt }) => ({ Name: name, CreationDate: listedTime(createdAt) }));
  const ContinuationToken = matching.length > limit ? page.at(-1)?.name : undefined;
  const body = { Owner: ownerElement(user), Buckets: { Bucket }, ContinuationToken, Prefix };
  return { body: xmlDocument('ListAllMyBucketsResult', body) };
}

/** The headers of CreateBucket that select a special kind of bucket, each with the values that this server accepts. */
const supportedBucketHeaders = {
  'x-amz-bucket-object-lock-enabled': ['false'],
  'x-amz-object-ownership': ['BucketOwnerEnforced', 'BucketOwnerPreferred', 'ObjectWriter'],
  'x-amz-bucket-namespace': ['global'],
};

/**
 * Creates a bucket. Many clients do this before every upload, so it is not an error if the user already owns the
 * bucket, even with an access key that cannot create buckets. The request then only sets the ACL and the object
 * ownership, if it names them.
 */
export async function createBucket(s3: S3, call: Call): Promise<S3Response> {
  const { bucket: name, user } = call;
  if (user === '') throw new S3Error('AccessDenied', 'Sign the request to create a bucket.');
  if (!isBucketName(name)) {
    throw new S3Error('InvalidBucketName', `${name} is not a valid name for a bucket. ${bucketNameRule}`);
  }
  for (const [setting, values] of Object.entries(supportedBucketHeaders)) {
    const value = header(call, setting)?.toLowerCase();
    if (value !== undefined && !values.some((one) => one.toLowerCase() === value)) {
      throw new S3Error('NotImplemented', `${setting} can only be ${values.join(' or ')}.`);
    }
  }

  const hasBody = (await readContent(call)).length > 0;
  const shape = texts('LocationConstraint', 'Tags');
  const configuration = hasBody ? await readDocument(call, 'CreateBucketConfiguration', shape) : undefined;
  const location = configuration && textIn(configuration, 'LocationConstraint');

  // Create the bucket, if the access key allows that.
  if (!call.createsBuckets && (await s3.access.bucket(name)) === undefined) {
    throw new S3Error(
      'AccessDenied',
      `This key cannot create buckets. To create it: grp dfs bucket ${name} --owner ${user}`,
    );
  }
  const acl = parseAcl(call);
  const ignoresAcls = parseOwnership(call, acl);
  const wanted = { name, owner: user, ...defined({ acl, ignoresAcls, location }) };
  const created = call.createsBuckets ? await s3.access.createBucket(wanted, /* adopts */ false) : undefined;

  // `created` is undefined if the bucket already exists, or if the store has files under its name. In the second case,
  // there is no bucket to find.
  const bucket = created ?? (await s3.access.bucket(name));
  if (bucket === undefined) {
    throw new S3Error(
      'BucketAlreadyExists',
      `The store has files, or versions of removed files, in ${name}/. To use them: grp dfs bucket ${name} --owner ${user}`,
    );
  }
  checkOwner(bucket, user);
  if (created === undefined && (acl ?? ignoresAcls) !== undefined) {
    await s3.access.changeBucket(name, (current) => {
      checkOwner(current, user);
      const ownership = defined({ ignoresAcls });
      return { ...ownership, ...(acl !== undefined && withAcl({ ...current, ...ownership }, acl)) };
    });
  }
  return { status: 200, headers: { location: `/${name}` } };
}

/**
 * Returns whether `x-amz-object-ownership` turns ACLs off, or undefined if the request has no such header.
 * @throws S3Error InvalidBucketAclWithObjectOwnership if it does, and the request's `acl` grants access
 */
function parseOwnership(call: Call, acl: CannedAcl = 'private'): boolean | undefined {
  const ownership = header(call, 'x-amz-object-ownership')?.toLowerCase();
  if (ownership !== 'bucketownerenforced') return ownership === undefined ? undefined : false;
  if (acl === 'private') return true;
  const problem = `BucketOwnerEnforced turns ACLs off, so the bucket cannot be ${acl}. Leave out one of the two.`;
  throw new S3Error('InvalidBucketAclWithObjectOwnership', problem);
}

function checkOwner({ owner }: Bucket, user: string): void {
  if (owner !== user) throw new S3Error('BucketAlreadyExists', 'Somebody else has a bucket with this name.');
}

/**
 * Returns the change to make when an existing bucket is created again with an ACL. An ACL cannot revoke a right that an
 * operator has granted to `*`, so a request for a non-public ACL fails rather than leave the bucket silently open.
 */
function withAcl(bucket: Bucket, acl: CannedAcl): Partial<Bucket> {
  if (!acl.startsWith('public-') && bucket.rights?.['*'] !== undefined) {
    throw new S3Error(
      'BucketAlreadyOwnedByYou',
      `You have this bucket already, and it is open to everybody. To close it: grp dfs bucket ${bucket.name} --allow '*=none'`,
    );
  }
  return allowedAcl(bucket, acl) === (bucket.acl ?? 'private') ? {} : { acl };
}

/**
 * Deletes a bucket that has no objects, and then erases its unfinished multipart uploads. It erases nothing while the
 * bucket exists, because a concurrent put can still make the request fail.
 */
export async function deleteBucket(s3: S3, call: Call): Promise<S3Response> {
  const to = { bucket: await bucketFor(s3, call, 'owner') };
  const notEmpty = new S3Error('BucketNotEmpty', 'The bucket still has objects or old versions.');

  // `ifBucket` is a condition that makes the store reject a change if the bucket has been replaced, or its versioning
  // has changed. After a change of versioning, `writeTo` updates `to.bucket` and runs all these steps again.
  const removedFiles = await writeTo(s3, to, async (ifBucket) => {
    const { name, versioning } = to.bucket;
    if (!(await s3.access.isEmpty(name, /* history */ versioning !== undefined))) throw notEmpty;
    const markers = versioning === undefined ? await deletionMarkers(s3, name) : [];
    // The store checks again, atomically, that the bucket is empty, because a put may have finished in the meantime.
    await s3.access.removeBucket(name, { ifBucket: { ...ifBucket, isEmpty: true } });
    return markers;
  }).catch((cause: unknown) => {
    throw isConflict(cause) ? notEmpty : cause;
  });

  try {
    // Even without versioning, a file removed by `grp dfs rm` keeps its old versions for a while. Erase them, because
    // they would prevent a new bucket with this name from being created. `erase: 0` erases all versions of a file.
    for (const { name, version } of removedFiles) {
      await orConflict(s3.store.remove(name, { erase: 0, ifVersion: version }));
    }
    await eraseOrphanedUploads(s3.store, to.bucket.name);
  } catch (cause) {
    // The bucket is gone, so the request has succeeded even if the store is unavailable now. What is left expires.
    if (!(cause instanceof GrpError)) throw cause;
  }
  return { status: 204 };
}

async function deletionMarkers({ store }: S3, bucket: string): Promise<readonly StoredVersion[]> {
  const markers: StoredVersion[] = [];
  for await (const version of versionsWith(store, `${bucket}/`, /* mayLag */ false)) {
    if (version.isDeleted) markers.push(version);
  }
  return markers;
}

export async function headBucket(s3: S3, call: Call): Promise<S3Response> {
  await bucketFor(s3, call, 'list');
  return { status: 200, headers: { 'x-amz-bucket-region': region } };
}

export async function bucketLocation(s3: S3, call: Call): Promise<S3Response> {
  const { location } = await bucketFor(s3, call, 'list');
  return { body: xmlDocument('LocationConstraint', location) };
}

/** Serves GetBucketVersioning and PutBucketVersioning. */
export async function bucketVersioning(s3: S3, call: Call): Promise<S3Response> {
  if (call.method === 'GET') {
    const { versioning } = await bucketFor(s3, call, 'list');
    return { body: xmlDocument('VersioningConfiguration', { Status: versioning }) };
  }
  const { name } = await bucketFor(s3, call, 'owner');
  const document = await readDocument(call, 'VersioningConfiguration', texts('Status', 'MfaDelete', 'MFADelete'));
  const status = textIn(document, 'Status');
  if ((textIn(document, 'MfaDelete') ?? textIn(document, 'MFADelete')) === 'Enabled') {
    throw new S3Error('NotImplemented', 'MFA is not supported.');
  }
  if (status !== 'Enabled' && status !== 'Suspended') {
    throw new S3Error('MalformedXML', 'The status must be Enabled or Suspended.');
  }
  await s3.access.changeBucket(name, () => ({ versioning: status }));
  return { status: 200 };
}

/** Serves GetBucketAcl and PutBucketAcl. */
export async function bucketAcl(s3: S3, call: Call): Promise<S3Response> {
  const bucket = await bucketFor(s3, call, 'owner');
  if (call.method === 'GET') return { body: aclDocument(bucket, bucket.acl) };
  const acl = allowedAcl(bucket, await aclAsked(call, bucket));
  await s3.access.changeBucket(bucket.name, () => ({ acl }));
  return { status: 200 };
}

/**
 * Parses the parameters that the listings of objects and of versions share. In the result:
 * - `text` encodes a name for the response, as the parameter `encoding-type` requests.
 * - `keyOf` turns the name of a file in the store into an object key.
 * - `request` holds the arguments for `browse`, and `head` holds the first elements of the response.
 */
function parseListing(call: Call, isV1 = false) {
  const { query, bucket } = call;
  const text = parseEncoding(call);
  const limit = parseNumber(query.get('max-keys'), 'max-keys', pageMax);
  const prefix = query.get('prefix') ?? '';
  const delimiter = query.get('delimiter') ?? '';
  return {
    text,
    limit: Math.min(pageMax, limit),
    keyOf: (name: string): string => name.slice(bucket.length + 1),
    request: { prefix: `${bucket}/${prefix}`, delimiter },
    head: {
      Name: bucket,
      // Clients of ListObjects version 1 do not decode the prefix, so it is sent unencoded.
      Prefix: isV1 ? prefix : text(prefix),
      Delimiter: delimiter === '' ? undefined : text(delimiter),
      MaxKeys: limit,
      EncodingType: query.get('encoding-type'),
    },
  };
}

/** Returns the XML fields that describe a version in a listing. `key` must already be encoded. */
function entryOf(version: StoredVersion, key: string, owner: string | undefined) {
  const { checksum } = parseInfo(version);
  return {
    Key: key,
    LastModified: listedTime(version.at),
    ETag: `"${etagOf(version)}"`,
    ChecksumAlgorithm: checksum?.algorithm.toUpperCase(),
    ChecksumType: checksum?.type,
    Size: version.bytes,
    Owner: owner === undefined ? undefined : ownerElement(owner),
    StorageClass: 'STANDARD',
  };
}

/**
 * Serves ListObjects and ListObjectsV2. Version 1 continues after the key in `marker`, and version 2 after the key in
 * `start-after`. A continuation token takes precedence. It is the previous page's last key or prefix, in base64url.
 */
export async function listObjects(s3: S3, call: Call): Promise<S3Response> {
  const { owner } = await bucketFor(s3, call, 'list');
  const { query, bucket } = call;
  const isV2 = query.has('list-type');
  if (isV2 && query.get('list-type') !== '2') throw new S3Error('InvalidArgument', 'list-type must be 2.');
  const { text, limit, keyOf, request, head } = parseListing(call, /* isV1 */ !isV2);

  const token = query.get('continuation-token');
  const marker = isV2 ? query.get('start-after') : query.get('marker');
  const after = !token ? marker : Buffer.from(token, 'base64url').toString('utf8');
  const from = after ? { after: `${bucket}/${after}` } : {};
  const page = await browse(s3, { ...request, ...from, limit });
  const { versions, prefixes, more } = page;
  const last = keyOf(lastOf(page));

  const includesOwner = !isV2 || query.get('fetch-owner') === 'true';
  const entries = {
    IsTruncated: more,
    Contents: versions.map((version) => entryOf(version, text(keyOf(version.name)), includesOwner ? owner : undefined)),
    CommonPrefixes: prefixes.map((name) => ({ Prefix: text(keyOf(name)) })),
  };
  const position = isV2
    ? {
        KeyCount: versions.length + prefixes.length,
        ContinuationToken: token,
        NextContinuationToken: more ? Buffer.from(last).toString('base64url') : undefined,
        StartAfter: marker === undefined ? undefined : text(marker),
      }
    : { Marker: text(marker ?? ''), NextMarker: more && head.Delimiter !== undefined ? text(last) : undefined };
  return { body: xmlDocument('ListBucketResult', { ...head, ...position, ...entries }) };
}

/**
 * Serves ListObjectVersions, which lists all versions and delete markers. A bucket without versioning lists only the
 * current version of each object, with the id `null`.
 */
export async function listVersions(s3: S3, call: Call): Promise<S3Response> {
  const settings = await bucketFor(s3, call, 'list');
  const { owner, versioning } = settings;
  const { query, bucket } = call;
  const { text, limit, keyOf, request, head } = parseListing(call);

  const keyMarker = query.get('key-marker');
  const idMarker = query.get('version-id-marker');
  if (idMarker && !keyMarker) throw new S3Error('InvalidArgument', 'version-id-marker needs a key-marker.');
  const hasHistory = versioning !== undefined;
  const after = keyMarker ? `${bucket}/${keyMarker}` : undefined;
  const afterVersion =
    hasHistory && idMarker ? await findVersionNumber(s3, settings, keyMarker ?? '', idMarker) : undefined;
  const pageRequest = { ...request, limit, history: hasHistory, ...defined({ after, afterVersion }) };
  const page = await browse(s3, pageRequest);
  const { versions, prefixes, more } = page;

  const idOf = (version: StoredVersion): string => (hasHistory ? versionIdOf(version, settings) : 'null');
  // Each key's versions are listed newest first, so its first entry on this page is its latest version.
  const newest = new Map<string, number>();
  for (const { name, version } of versions) if (!newest.has(name)) newest.set(name, version);
  // The exception is a key that continues from the previous page, where its latest version was already listed.
  if (afterVersion !== undefined && afterVersion !== fromNewest && after !== undefined) newest.set(after, Infinity);
  const entries = versions.map((version) => {
    const { ETag, Size, StorageClass, ...common } = entryOf(version, text(keyOf(version.name)), owner);
    const IsLatest = newest.get(version.name) === version.version;
    const fields = { ...common, VersionId: idOf(version), IsLatest };
    return version.isDeleted ? { DeleteMarker: fields } : { Version: { ...fields, ETag, Size, StorageClass } };
  });

  // Tell the client where to continue. If the page ends with a common prefix, there is no version id to continue at.
  const last = versions.at(-1);
  const next = {
    NextKeyMarker: text(keyOf(lastOf(page))),
    NextVersionIdMarker: last?.name === lastOf(page) ? idOf(last) : undefined,
  };
  const position = { KeyMarker: text(keyMarker ?? ''), VersionIdMarker: idMarker ?? '', IsTruncated: more };
  const CommonPrefixes = prefixes.map((name) => ({ Prefix: text(keyOf(name)) }));
  // Keep versions and delete markers interleaved. Clients use their order to tell which was current at a given time.
  const body = [{ ...head, ...position, ...(more && next) }, ...entries, { CommonPrefixes }];
  return { body: xmlDocument('ListVersionsResult', body) };
}

/**
 * A value for `afterVersion` that is above every version number, so the listing restarts at the key's newest version.
 */
const fromNewest = Number.MAX_SAFE_INTEGER;

/**
 * Converts a `version-id-marker` into the store's version number. The version may have been deleted since the previous
 * page. If its number cannot be derived from its id either, returns `fromNewest`, which repeats versions rather than
 * skip any.
 */
async function findVersionNumber(s3: S3, bucket: Bucket, key: string, versionId: string): Promise<number> {
  return (await lookUp(s3, bucket, { key, versionId }))?.version ?? numberOfId(versionId, bucket) ?? fromNewest;
}
