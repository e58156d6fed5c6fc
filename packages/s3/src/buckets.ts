import { defined } from '@grp/core';
import { bucketNameRule, isBucketName, hasRight } from './access.ts';
import { aclIn, browse, bucketFor, encodingIn, lastOf, numberIn, type Answer, type Call, type S3 } from './calls.ts';
import { S3Error } from './errors.ts';
import { expireUploads } from './multipart.ts';
import { etagOf, notesOf, versionIdOf } from './notes.ts';
import { aclAsked, aclDocument, documentOf } from './objects.ts';
import { versionWith, type StoredVersion } from './ports.ts';
import { textIn, xmlDocument, type XmlFields } from './xml.ts';

const pageMax = 1_000;
const bucketsMax = 10_000;
/** For clients that sign with a region: all are accepted. */
const region = 'us-east-1';

function person(user: string): XmlFields {
  return { ID: user, DisplayName: user };
}

/** The buckets that somebody may read. */
export async function listBuckets({ access }: S3, { user, query }: Call): Promise<Answer> {
  const limit = numberIn(query.get('max-buckets'), 'max-buckets', bucketsMax, [1, bucketsMax]);
  const [Prefix, prefix = '', after = ''] = [query.get('prefix'), query.get('prefix'), query.get('continuation-token')];
  const all = user === '' ? [] : (await access.buckets()).filter((bucket) => hasRight(bucket, user, 'read'));
  const wanted = all.filter(({ name }) => name.startsWith(prefix) && name > after);
  const page = wanted.slice(0, limit);
  const Bucket = page.map(({ name, createdAt }) => ({ Name: name, CreationDate: new Date(createdAt).toISOString() }));
  const ContinuationToken = wanted.length > limit ? page.at(-1)?.name : undefined;
  const body = { Owner: person(user), Buckets: { Bucket }, ContinuationToken, Prefix };
  return { body: xmlDocument('ListAllMyBucketsResult', body) };
}

/** To create an own bucket again changes nothing, because many clients do it before each upload. */
export async function createBucket(s3: S3, call: Call): Promise<Answer> {
  const { bucket: name, user } = call;
  if (user === '') throw new S3Error('AccessDenied', 'Sign the request to create a bucket.');
  if (!isBucketName(name))
    throw new S3Error('InvalidBucketName', `${name} is not a valid name for a bucket. ${bucketNameRule}`);
  if (call.headers['x-amz-bucket-object-lock-enabled'] === 'true')
    throw new S3Error('NotImplemented', 'Objects cannot be locked.');
  const configuration = call.payload.length ? await documentOf(call, 'CreateBucketConfiguration') : undefined;
  const location = configuration && textIn(configuration, 'LocationConstraint');
  const created = await s3.access.createBucket(
    { name, owner: user, ...defined({ acl: aclIn(call), location }) },
    false,
  );
  const known = created ?? (await s3.access.bucket(name));
  if (known === undefined)
    throw new S3Error(
      'BucketAlreadyExists',
      `The store has files in ${name}/. To use them: grp dfs bucket ${name} --owner ${user}`,
    );
  if (known.owner !== user) throw new S3Error('BucketAlreadyExists', 'Somebody else has a bucket with this name.');
  return { status: 200, headers: { location: `/${name}` } };
}

export async function deleteBucket(s3: S3, call: Call): Promise<Answer> {
  const { name, versioning } = await bucketFor(s3, call, 'owner');
  if (!(await s3.access.isEmpty(name, versioning !== undefined)))
    throw new S3Error('BucketNotEmpty', 'The bucket still has objects or old versions.');
  await expireUploads(s3, Infinity, name);
  await s3.access.removeBucket(name);
  return { status: 204 };
}

export async function headBucket(s3: S3, call: Call): Promise<Answer> {
  await bucketFor(s3, call, 'list');
  return { status: 200, headers: { 'x-amz-bucket-region': region } };
}

export async function bucketLocation(s3: S3, call: Call): Promise<Answer> {
  const { location } = await bucketFor(s3, call, 'list');
  return { body: xmlDocument('LocationConstraint', location) };
}

export async function bucketVersioning(s3: S3, call: Call): Promise<Answer> {
  if (call.method === 'GET') {
    const { versioning } = await bucketFor(s3, call, 'list');
    return { body: xmlDocument('VersioningConfiguration', { Status: versioning }) };
  }
  const { name } = await bucketFor(s3, call, 'owner');
  const document = await documentOf(call, 'VersioningConfiguration');
  const status = textIn(document, 'Status');
  if (textIn(document, 'MfaDelete') === 'Enabled') throw new S3Error('NotImplemented', 'MFA is not supported.');
  if (status !== 'Enabled' && status !== 'Suspended')
    throw new S3Error('MalformedXML', 'The status must be Enabled or Suspended.');
  await s3.access.changeBucket(name, () => ({ versioning: status }));
  return { status: 200 };
}

export async function bucketAcl(s3: S3, call: Call): Promise<Answer> {
  const bucket = await bucketFor(s3, call, 'owner');
  if (call.method === 'GET') return { body: aclDocument(bucket, bucket.acl) };
  const acl = await aclAsked(call, bucket);
  await s3.access.changeBucket(bucket.name, () => ({ acl }));
  return { status: 200 };
}

/** What all lists of objects have: names without the bucket, encoded if the client wants it. */
function listing(call: Call, isFirst = false) {
  const { query, bucket } = call;
  const text = encodingIn(call);
  const limit = numberIn(query.get('max-keys'), 'max-keys', pageMax);
  const [prefix, delimiter] = [query.get('prefix') ?? '', query.get('delimiter') ?? ''];
  return {
    text,
    limit: Math.min(pageMax, limit),
    keyOf: (name: string): string => name.slice(bucket.length + 1),
    request: { prefix: `${bucket}/${prefix}`, delimiter },
    head: {
      // In version 1, clients do not decode the prefix.
      Name: bucket,
      Prefix: isFirst ? prefix : text(prefix),
      Delimiter: delimiter === '' ? undefined : text(delimiter),
      MaxKeys: limit,
      EncodingType: query.get('encoding-type'),
    },
  };
}

function entryOf(version: StoredVersion, key: string, owner: string | undefined) {
  const { c } = notesOf(version);
  return {
    Key: key,
    LastModified: new Date(version.at).toISOString(),
    ETag: `"${etagOf(version)}"`,
    ...(c && { ChecksumAlgorithm: c[0].toUpperCase(), ChecksumType: c[2] ? 'COMPOSITE' : 'FULL_OBJECT' }),
    Size: version.bytes,
    Owner: owner === undefined ? undefined : person(owner),
    StorageClass: 'STANDARD',
  };
}

/** Versions 1 and 2 of the list of objects. */
export async function listObjects(s3: S3, call: Call): Promise<Answer> {
  const { owner } = await bucketFor(s3, call, 'list');
  const { query, bucket } = call;
  const isSecond = query.get('list-type') === '2';
  const { text, limit, keyOf, request, head } = listing(call, !isSecond);
  const token = query.get('continuation-token');
  const marker = isSecond ? query.get('start-after') : query.get('marker');
  const after = !token ? marker : Buffer.from(token, 'base64url').toString('utf8');
  const from = after ? { after: `${bucket}/${after}` } : {};
  const page = await browse(s3, { ...request, ...from, limit });
  const { versions, prefixes, more } = page;
  const last = keyOf(lastOf(page));
  const isOwned = !isSecond || query.get('fetch-owner') === 'true';
  const entries = {
    IsTruncated: more,
    Contents: versions.map((version) => entryOf(version, text(keyOf(version.name)), isOwned ? owner : undefined)),
    CommonPrefixes: prefixes.map((name) => ({ Prefix: text(keyOf(name)) })),
  };
  const place = isSecond
    ? {
        KeyCount: versions.length + prefixes.length,
        ContinuationToken: token,
        NextContinuationToken: more ? Buffer.from(last).toString('base64url') : undefined,
        StartAfter: marker === undefined ? undefined : text(marker),
      }
    : { Marker: text(marker ?? ''), NextMarker: more && head.Delimiter !== undefined ? text(last) : undefined };
  return { body: xmlDocument('ListBucketResult', { ...head, ...place, ...entries }) };
}

/** All versions and deletion markers. A bucket without versions has one of each object, with the id `null`. */
export async function listVersions(s3: S3, call: Call): Promise<Answer> {
  const { owner, versioning } = await bucketFor(s3, call, 'list');
  const { query, bucket } = call;
  const { text, limit, keyOf, request, head } = listing(call);
  const [keyMarker, idMarker] = [query.get('key-marker'), query.get('version-id-marker')];
  if (idMarker && !keyMarker) throw new S3Error('InvalidArgument', 'version-id-marker needs a key-marker.');
  const hasHistory = versioning !== undefined;
  const after = keyMarker ? `${bucket}/${keyMarker}` : undefined;
  const afterVersion = hasHistory && idMarker ? await numberOf(s3, after ?? '', idMarker) : undefined;
  const asked = { ...request, limit, history: hasHistory, ...defined({ after, afterVersion }) };
  const page = await browse(s3, asked);
  const { versions, prefixes, more } = page;
  const idOf = (version: StoredVersion): string => (hasHistory ? versionIdOf(version) : 'null');
  const newest = new Map<string, number>();
  for (const { name, version } of versions) if (!newest.has(name)) newest.set(name, version);
  // The first versions of this name were on the page before.
  if (afterVersion !== undefined && after !== undefined) newest.set(after, Infinity);
  const entries = versions.map((version) => {
    const { ETag, Size, StorageClass, ...common } = entryOf(version, text(keyOf(version.name)), owner);
    const IsLatest = newest.get(version.name) === version.version;
    const marker = { ...common, VersionId: idOf(version), IsLatest };
    return version.isDeleted ? { DeleteMarker: marker } : { Version: { ...marker, ETag, Size, StorageClass } };
  });
  const last = versions.at(-1);
  const next = {
    NextKeyMarker: text(keyOf(lastOf(page))),
    NextVersionIdMarker: last?.name === lastOf(page) ? idOf(last) : undefined,
  };
  const body = {
    ...head,
    KeyMarker: text(keyMarker ?? ''),
    VersionIdMarker: idMarker ?? '',
    IsTruncated: more,
    ...(more && next),
    Version: entries.flatMap((entry) => entry.Version ?? []),
    DeleteMarker: entries.flatMap((entry) => entry.DeleteMarker ?? []),
    CommonPrefixes: prefixes.map((name) => ({ Prefix: text(keyOf(name)) })),
  };
  return { body: xmlDocument('ListVersionsResult', body) };
}

/** The number of a version in the store. */
async function numberOf({ store }: S3, name: string, versionId: string): Promise<number | undefined> {
  if (/^\d{1,15}$/.test(versionId)) return Number(versionId);
  if (versionId !== 'null') throw new S3Error('InvalidArgument', 'version-id-marker is not the id of a version.');
  return (await versionWith(store, name, (one) => versionIdOf(one) === versionId))?.version;
}
