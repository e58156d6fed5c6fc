// The permission checks with which the S3 operations begin, and the parser for the header `x-amz-acl`. The rules
// themselves are in permissions.ts. This file applies them to a request, and turns a refusal into an S3 error.
import type { Right } from '@grp/core';
import { mayRead, hasRight } from './permissions.ts';
import type { Bucket } from './records.ts';
import { cannedAcls, type CannedAcl } from './attributes.ts';
import { header, type Call, type S3 } from './calls.ts';
import { S3Error } from './errors.ts';
import type { StoredVersion } from './ports.ts';

function denied({ name }: Bucket, user: string, right: Right | 'list'): S3Error {
  const needed = right === 'list' ? 'read' : right;
  const problem =
    user === ''
      ? `The bucket ${name} is not open to requests without a key.`
      : `${user} may not do this. To allow it: grp dfs bucket ${name} --allow ${user}=${needed}`;
  return new S3Error('AccessDenied', problem);
}

/**
 * Returns the request's bucket, without checking the user's rights.
 * @throws S3Error NoSuchBucket, or AccessDenied if `x-amz-expected-bucket-owner` does not name its owner
 */
export async function requireBucket({ access }: S3, call: Pick<Call, 'bucket' | 'headers'>): Promise<Bucket> {
  const bucket = await access.bucket(call.bucket);
  if (bucket === undefined) throw new S3Error('NoSuchBucket', `There is no bucket ${call.bucket}.`);
  const expected = header(call, 'x-amz-expected-bucket-owner');
  if (expected !== undefined && expected !== bucket.owner) {
    throw new S3Error('AccessDenied', `The bucket ${bucket.name} does not belong to the expected owner.`);
  }
  return bucket;
}

/** Returns the request's bucket, provided that the user has this right. @throws S3Error NoSuchBucket, AccessDenied */
export async function bucketFor(s3: S3, call: Call, right: Right | 'list'): Promise<Bucket> {
  const bucket = await requireBucket(s3, call);
  if (hasRight(bucket, call.user, right)) return bucket;
  throw denied(bucket, call.user, right);
}

/**
 * Call this before reporting that an object is missing. Only a user who may list the bucket may learn which keys exist.
 * @throws S3Error AccessDenied
 */
export function checkListable(bucket: Bucket, user: string): void {
  if (!hasRight(bucket, user, 'list')) throw denied(bucket, user, 'list');
}

/** @throws S3Error AccessDenied unless the user may read this version of an object */
export function checkReadable(bucket: Bucket, user: string, version: StoredVersion): void {
  if (!mayRead(bucket, user, version)) throw denied(bucket, user, 'read');
}

/** Returns the error for an ACL that cannot be expressed as one of the supported canned ACLs. */
export function onlyCanned({ bucket }: Pick<Call, 'bucket'>): S3Error {
  const how = `grp dfs bucket ${bucket} --allow USER=read`;
  return new S3Error('NotImplemented', `An ACL cannot name single people. Give them rights to the bucket: ${how}`);
}

/**
 * Returns the canned ACL in the header `x-amz-acl`, or undefined if the request has no such header.
 * @throws S3Error InvalidArgument, or NotImplemented for an ACL that grants access to an AWS service
 */
export function parseAcl(call: Call): CannedAcl | undefined {
  const acl = header(call, 'x-amz-acl');
  if (acl === undefined) return undefined;
  // Objects have no owner of their own here, so the bucket's owner already has the access that these ACLs grant.
  if (acl === 'bucket-owner-full-control' || acl === 'bucket-owner-read') return 'private';
  if (cannedAcls.includes(acl as CannedAcl)) return acl as CannedAcl;
  if (acl === 'aws-exec-read' || acl === 'log-delivery-write') throw onlyCanned(call);
  throw new S3Error('InvalidArgument', `The ACL ${acl.slice(0, 64)} is none of ${cannedAcls.join(', ')}.`);
}

/**
 * Returns the ACL that a request wants to give to a bucket or to an object in it, if the bucket allows that ACL.
 * @throws S3Error AccessControlListNotSupported
 */
export function allowedAcl<Acl extends CannedAcl | undefined>({ name, ignoresAcls }: Bucket, acl: Acl): Acl {
  if (ignoresAcls !== true || (acl ?? 'private') === 'private') return acl;
  const how = `Leave out the ACL, or give rights to the whole bucket: grp dfs bucket ${name} --allow USER=read`;
  throw new S3Error('AccessControlListNotSupported', `The bucket ${name} has ACLs turned off. ${how}`);
}
