// The errors that S3 clients see. An operation throws an `S3Error` with one of S3's error codes, and server.ts sends it
// as an XML document with the matching HTTP status. `s3ErrorOf` translates all other errors, such as those of the
// store. The choice of code matters, because clients use it to decide whether to retry.
import { GrpError, type ErrorKind } from '@grp/core';

/** The S3 error codes that this server uses, each with its HTTP status. */
const statuses = {
  AccessControlListNotSupported: 400,
  AccessDenied: 403,
  AccessForbidden: 403,
  AuthorizationHeaderMalformed: 400,
  AuthorizationQueryParametersError: 400,
  BadDigest: 400,
  BadRequest: 400,
  BucketAlreadyExists: 409,
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  ConditionalRequestConflict: 409,
  EntityTooLarge: 400,
  EntityTooSmall: 400,
  IncompleteBody: 400,
  InternalError: 500,
  InvalidAccessKeyId: 403,
  InvalidArgument: 400,
  InvalidBucketAclWithObjectOwnership: 400,
  InvalidBucketName: 400,
  InvalidDigest: 400,
  InvalidPart: 400,
  InvalidPartOrder: 400,
  InvalidRange: 416,
  InvalidRequest: 400,
  InvalidTag: 400,
  InvalidURI: 400,
  KeyTooLongError: 400,
  MalformedXML: 400,
  MetadataTooLarge: 400,
  MethodNotAllowed: 405,
  MissingContentLength: 411,
  NoSuchBucket: 404,
  NoSuchCORSConfiguration: 404,
  NoSuchKey: 404,
  NoSuchUpload: 404,
  NoSuchVersion: 404,
  NotImplemented: 501,
  PreconditionFailed: 412,
  QuotaExceeded: 403,
  RequestTimeTooSkewed: 403,
  ServiceUnavailable: 503,
  SignatureDoesNotMatch: 403,
  SlowDown: 503,
  UnexpectedContent: 400,
  XAmzContentSHA256Mismatch: 400,
} as const;

export type S3Code = keyof typeof statuses;

/** An error that is sent to the client as an S3 error response. */
export class S3Error extends Error {
  override readonly name = 'S3Error';
  readonly code: S3Code;
  readonly status: number;
  /** Additional headers for the error response. */
  readonly headers: Readonly<Record<string, string>>;
  /** Additional elements for the error document. */
  readonly fields: Readonly<Record<string, string>>;

  constructor(
    code: S3Code,
    message: string,
    headers: Readonly<Record<string, string>> = {},
    fields: Readonly<Record<string, string>> = {},
  ) {
    super(message);
    this.code = code;
    this.status = statuses[code];
    this.headers = headers;
    this.fields = fields;
  }
}

const codesOfKinds: Readonly<Partial<Record<ErrorKind, S3Code>>> = {
  conflict: 'ConditionalRequestConflict',
  'not-found': 'NoSuchKey',
  usage: 'InvalidRequest',
  'no-quorum': 'ServiceUnavailable',
  unreachable: 'ServiceUnavailable',
};

/** Converts any thrown value into an S3 error. Clients retry after `ServiceUnavailable` and `SlowDown`. */
export function s3ErrorOf(cause: unknown): S3Error {
  if (cause instanceof S3Error) return cause;
  if (!(cause instanceof GrpError)) return new S3Error('InternalError', 'The server has a bug; its log says more.');
  if (cause.code === 'DFS_SOURCE_CHANGED') return new S3Error('XAmzContentSHA256Mismatch', cause.message);
  const { needed, running } = cause.context;
  // If enough file servers are running but the store cannot use them, their disks are full, so a retry would not help.
  const isFull = cause.code === 'DFS_NO_SERVERS' && Number(running) >= Number(needed);
  if (isFull) {
    return new S3Error('QuotaExceeded', 'The disks of the nodes are full. Delete objects, or add disks or nodes.');
  }
  if (cause.code === 'DFS_NO_SERVERS') {
    return new S3Error(
      'ServiceUnavailable',
      `${cause.message} Start more nodes, or start a node that stays alone with --dfs-replicas 1.`,
    );
  }
  if (cause.code === 'DFS_FULL') return new S3Error('QuotaExceeded', cause.message);
  if (cause.code === 'DFS_ABORTED') return new S3Error('ServiceUnavailable', cause.message); // the node is stopping
  if (cause.code === 'DFS_BUSY') return new S3Error('SlowDown', cause.message);
  return new S3Error(codesOfKinds[cause.kind] ?? 'InternalError', cause.message);
}

/** Whether the store has rejected a conditional write because its condition did not hold. */
export function isConflict(cause: unknown): boolean {
  return cause instanceof GrpError && cause.kind === 'conflict';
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
