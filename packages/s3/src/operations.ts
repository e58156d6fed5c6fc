import * as buckets from './buckets.ts';
import type { S3Response, Call, S3 } from './calls.ts';
import { checksumAlgorithms } from './checksums.ts';
import { copyObject } from './copies.ts';
import { bucketCors } from './cors.ts';
import { S3Error } from './errors.ts';
import * as multipart from './multipart.ts';
import * as objects from './objects.ts';

// The requests that the server knows. Many requests of S3 differ from PutObject or DeleteObject only by a parameter or a header,
// and there are new ones every year. So everything that is not listed here is refused, except for unknown parameters of reads.

/** A request of S3. */
export interface Operation {
  /** As in the API of S3. */
  readonly name: string;
  readonly method: string;
  readonly about: 'store' | 'bucket' | 'object';
  /** The parameter that distinguishes it from the plain request with this method. */
  readonly chosenBy?: string;
  /** It has the header `x-amz-copy-source`. */
  readonly isCopy?: true;
  /** It reads the content of the request, and checks its checksums. */
  readonly hasContent?: true;
  /** Further parameters that it obeys. */
  readonly parameters?: readonly string[];
  /** The headers that it obeys. */
  readonly headers?: readonly string[];
  readonly run: (s3: S3, call: Call) => Promise<S3Response>;
}

/** Accepted in every request. docs/s3.md lists them. */
export const withoutEffect = {
  headers: [
    'x-amz-storage-class',
    'x-amz-request-payer',
    'x-amz-bypass-governance-retention',
    'x-amz-optional-object-attributes',
    'x-amz-object-annotation-directive',
    'x-amz-security-token',
    'x-amz-user-agent',
    'x-amz-api-version',
    'x-amz-te',
    'x-amz-cf-id',
    'x-amz-tagging-count',
  ],
  parameters: ['bucket-region', 'metadata'],
} as const;

const owner = 'x-amz-expected-bucket-owner';
const metadata = 'x-amz-meta-*';
/** They describe a new object. Some clients repeat them in all their requests. */
const description = [
  'x-amz-metadata-directive',
  'x-amz-tagging-directive',
  'x-amz-acl',
  'x-amz-tagging',
  metadata,
  'x-amz-checksum-algorithm',
  'x-amz-checksum-type',
];
const ofSignature = ['x-amz-date', 'x-amz-content-sha256'];
const ofContent = [
  'x-amz-decoded-content-length',
  'x-amz-trailer',
  'x-amz-sdk-checksum-algorithm',
  ...checksumAlgorithms.map((algorithm) => `x-amz-checksum-${algorithm}`),
];
const ofNewObject = [...description, 'if-match', 'if-none-match', 'if-unmodified-since'];
const ofSource = [
  'x-amz-source-expected-bucket-owner',
  'x-amz-copy-source',
  'x-amz-copy-source-if-match',
  'x-amz-copy-source-if-none-match',
  'x-amz-copy-source-if-modified-since',
  'x-amz-copy-source-if-unmodified-since',
];
const ofList = ['prefix', 'delimiter', 'encoding-type'];
const version = ['versionId'];

const readsObject = {
  about: 'object',
  parameters: [...version, 'partNumber', ...objects.replacedHeaders.map((name) => `response-${name}`)],
  headers: ['x-amz-checksum-mode'],
  run: objects.getObject,
} as const;

/** The operations of S3 that the server knows. */
export const operations: readonly Operation[] = [
  {
    name: 'ListBuckets',
    method: 'GET',
    about: 'store',
    parameters: ['max-buckets', 'continuation-token', 'prefix'],
    run: buckets.listBuckets,
  },
  {
    name: 'CreateBucket',
    method: 'PUT',
    about: 'bucket',
    hasContent: true,
    headers: ['x-amz-acl', 'x-amz-bucket-object-lock-enabled', 'x-amz-object-ownership', 'x-amz-bucket-namespace'],
    run: buckets.createBucket,
  },
  { name: 'HeadBucket', method: 'HEAD', about: 'bucket', run: buckets.headBucket },
  { name: 'DeleteBucket', method: 'DELETE', about: 'bucket', run: buckets.deleteBucket },
  { name: 'GetBucketLocation', method: 'GET', about: 'bucket', chosenBy: 'location', run: buckets.bucketLocation },
  {
    name: 'GetBucketVersioning',
    method: 'GET',
    about: 'bucket',
    chosenBy: 'versioning',
    run: buckets.bucketVersioning,
  },
  {
    name: 'PutBucketVersioning',
    method: 'PUT',
    about: 'bucket',
    chosenBy: 'versioning',
    hasContent: true,
    run: buckets.bucketVersioning,
  },
  { name: 'GetBucketAcl', method: 'GET', about: 'bucket', chosenBy: 'acl', run: buckets.bucketAcl },
  {
    name: 'PutBucketAcl',
    method: 'PUT',
    about: 'bucket',
    chosenBy: 'acl',
    hasContent: true,
    headers: ['x-amz-acl'],
    run: buckets.bucketAcl,
  },
  { name: 'GetBucketCors', method: 'GET', about: 'bucket', chosenBy: 'cors', run: bucketCors },
  { name: 'PutBucketCors', method: 'PUT', about: 'bucket', chosenBy: 'cors', hasContent: true, run: bucketCors },
  { name: 'DeleteBucketCors', method: 'DELETE', about: 'bucket', chosenBy: 'cors', run: bucketCors },
  {
    name: 'ListObjects',
    method: 'GET',
    about: 'bucket',
    parameters: [...ofList, 'max-keys', 'marker'],
    run: buckets.listObjects,
  },
  {
    name: 'ListObjectsV2',
    method: 'GET',
    about: 'bucket',
    chosenBy: 'list-type',
    parameters: [...ofList, 'max-keys', 'continuation-token', 'fetch-owner', 'start-after'],
    run: buckets.listObjects,
  },
  {
    name: 'ListObjectVersions',
    method: 'GET',
    about: 'bucket',
    chosenBy: 'versions',
    parameters: [...ofList, 'max-keys', 'key-marker', 'version-id-marker'],
    run: buckets.listVersions,
  },
  {
    name: 'ListMultipartUploads',
    method: 'GET',
    about: 'bucket',
    chosenBy: 'uploads',
    parameters: [...ofList, 'max-uploads', 'key-marker', 'upload-id-marker'],
    run: multipart.listUploads,
  },
  {
    name: 'DeleteObjects',
    method: 'POST',
    about: 'bucket',
    chosenBy: 'delete',
    hasContent: true,
    run: objects.deleteObjects,
  },
  { name: 'GetObject', method: 'GET', ...readsObject },
  { name: 'HeadObject', method: 'HEAD', ...readsObject },
  { name: 'PutObject', method: 'PUT', about: 'object', hasContent: true, headers: ofNewObject, run: objects.putObject },
  {
    name: 'CopyObject',
    method: 'PUT',
    about: 'object',
    isCopy: true,
    headers: [...ofNewObject, ...ofSource],
    run: copyObject,
  },
  {
    name: 'DeleteObject',
    method: 'DELETE',
    about: 'object',
    parameters: version,
    headers: ['if-match', 'x-amz-if-match-last-modified-time', 'x-amz-if-match-size'],
    run: objects.deleteObject,
  },
  {
    name: 'GetObjectAttributes',
    method: 'GET',
    about: 'object',
    chosenBy: 'attributes',
    parameters: version,
    headers: ['x-amz-object-attributes', 'x-amz-max-parts', 'x-amz-part-number-marker'],
    run: objects.getAttributes,
  },
  {
    name: 'GetObjectTagging',
    method: 'GET',
    about: 'object',
    chosenBy: 'tagging',
    parameters: version,
    run: objects.objectTags,
  },
  {
    name: 'PutObjectTagging',
    method: 'PUT',
    about: 'object',
    chosenBy: 'tagging',
    hasContent: true,
    parameters: version,
    run: objects.objectTags,
  },
  {
    name: 'DeleteObjectTagging',
    method: 'DELETE',
    about: 'object',
    chosenBy: 'tagging',
    parameters: version,
    run: objects.objectTags,
  },
  {
    name: 'GetObjectAcl',
    method: 'GET',
    about: 'object',
    chosenBy: 'acl',
    parameters: version,
    run: objects.objectAcl,
  },
  {
    name: 'PutObjectAcl',
    method: 'PUT',
    about: 'object',
    chosenBy: 'acl',
    hasContent: true,
    parameters: version,
    headers: ['x-amz-acl'],
    run: objects.objectAcl,
  },
  {
    name: 'CreateMultipartUpload',
    method: 'POST',
    about: 'object',
    chosenBy: 'uploads',
    headers: description,
    run: multipart.createUpload,
  },
  {
    name: 'UploadPart',
    method: 'PUT',
    about: 'object',
    chosenBy: 'uploadId',
    hasContent: true,
    parameters: ['partNumber'],
    run: multipart.uploadPart,
  },
  {
    name: 'UploadPartCopy',
    method: 'PUT',
    about: 'object',
    chosenBy: 'uploadId',
    isCopy: true,
    parameters: ['partNumber'],
    headers: [...ofSource, 'x-amz-copy-source-range'],
    run: multipart.copyPart,
  },
  {
    name: 'CompleteMultipartUpload',
    method: 'POST',
    about: 'object',
    chosenBy: 'uploadId',
    hasContent: true,
    headers: ['if-match', 'if-none-match', 'if-unmodified-since', 'x-amz-checksum-type', 'x-amz-mp-object-size'],
    run: multipart.completeUpload,
  },
  {
    name: 'AbortMultipartUpload',
    method: 'DELETE',
    about: 'object',
    chosenBy: 'uploadId',
    headers: ['x-amz-if-match-initiated-time'],
    run: multipart.abortUpload,
  },
  {
    name: 'ListParts',
    method: 'GET',
    about: 'object',
    chosenBy: 'uploadId',
    parameters: ['max-parts', 'part-number-marker'],
    run: multipart.listParts,
  },
];

const choices = new Set(operations.flatMap(({ chosenBy }) => chosenBy ?? []));
const everywhere = new Set<string>([...withoutEffect.headers, ...ofSignature, ...description, owner]);

type Request = Pick<Call, 'method' | 'bucket' | 'key' | 'query' | 'headers'>;

/** Whether the request can change nothing. */
export function isRead({ method }: Pick<Request, 'method'>): boolean {
  return method === 'GET' || method === 'HEAD';
}

/** The operation that understands all of a request. @throws S3Error NotImplemented, MethodNotAllowed */
export function resolveOperation(request: Request): Operation {
  const { method, bucket, key, query, headers } = request;
  const about = bucket === '' ? 'store' : key === '' ? 'bucket' : 'object';
  const names = [...query.keys()];
  const choice = names.find((name) => choices.has(name));
  const isCopy = headers['x-amz-copy-source'] !== undefined;
  const operation = operations.find(
    (one) =>
      one.method === method && one.about === about && one.chosenBy === choice && (one.isCopy ?? false) === isCopy,
  );
  if (operation === undefined) {
    if (isCopy) throw unsupported(`${method} with the header x-amz-copy-source`);
    if (names.length > 0) throw unsupported(`${method} with the parameter ${choice ?? names[0]}`);
    if (method === 'POST') throw unsupported('An upload with a form (POST)');
    throw new S3Error('MethodNotAllowed', `${method} is not possible here.`);
  }
  const parameter = names.find((name) => !takesParameter(operation, name, query.get(name) ?? ''));
  if (parameter !== undefined) throw unsupported(`${method} with the parameter ${parameter}`);
  const header = Object.keys(headers).find((name) => !takesHeader(operation, name));
  if (header !== undefined) throw unsupported(`${operation.name} with the header ${header}`);
  // SDKs add the name of the operation. A client that only wants the headers uses the URL of GetObject.
  const named = query.get('x-id') ?? operation.name;
  if (named !== operation.name && method !== 'HEAD') throw unsupported(named);
  return operation;
}

/** The words that make a read another request of S3, which the server does not have. */
const otherReads: Readonly<Record<Operation['about'], readonly string[]>> = {
  store: [],
  bucket: [
    'abac',
    'accelerate',
    'analytics',
    'default-storage-class',
    'encryption',
    'intelligent-tiering',
    'inventory',
    'lifecycle',
    'logging',
    'metadataConfiguration',
    'metadataTable',
    'metrics',
    'notification',
    'object-lock',
    'ownershipControls',
    'policy',
    'policyStatus',
    'publicAccessBlock',
    'replication',
    'requestPayment',
    'session',
    'website',
  ],
  object: ['annotation', 'legal-hold', 'part', 'retention', 'torrent'],
};

function takesParameter(operation: Operation, name: string, value: string): boolean {
  const { about, chosenBy, parameters = [], run } = operation;
  if (name === chosenBy || parameters.includes(name)) return true;
  if (/^x-amz-/i.test(name)) return false;
  // S3 leaves the names with `x-` to its clients.
  if (name.startsWith('x-')) return true;
  // A read changes nothing, and web pages add `?download` or `?v=3` to the URL of a file.
  const isRequest = choices.has(name) || otherReads[about].includes(name);
  return isRead(operation) && (!isRequest || (run === objects.getObject && value !== ''));
}

/** Headers of HTTP that would limit a change. A read that does not obey them only responds with more than is needed. */
const limiting = /^(?:if-(?:match|none-match|modified-since|unmodified-since|range)|(?:content-)?range)$/;

function takesHeader(operation: Operation, sent: string): boolean {
  if (!sent.startsWith('x-amz-') && (isRead(operation) || !limiting.test(sent))) return true;
  const name = sent.startsWith('x-amz-meta-') ? metadata : sent;
  const { headers = [], hasContent = false } = operation;
  return everywhere.has(name) || headers.includes(name) || (hasContent && ofContent.includes(name));
}

function unsupported(what: string): S3Error {
  const hint = /x-amz-grant-/.test(what) ? ' Give rights to the bucket: grp dfs bucket NAME --allow USER=read' : '';
  return new S3Error('NotImplemented', `${what.slice(0, 200)} is not supported.${hint}`);
}
