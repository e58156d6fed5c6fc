// Whether the user of a request may do it, and which ACL it asks for. `access.ts` keeps the rights.
import type { Right } from '@grp/core';
import { mayRead, hasRight, type Bucket } from './access.ts';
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

/** The bucket of a request, whoever asks. @throws S3Error NoSuchBucket, AccessDenied */
export async function requireBucket({ access }: S3, call: Pick<Call, 'bucket' | 'headers'>): Promise<Bucket> {
  const bucket = await access.bucket(call.bucket);
  if (bucket === undefined) throw new S3Error('NoSuchBucket', `There is no bucket ${call.bucket}.`);
  const expected = header(call, 'x-amz-expected-bucket-owner');
  if (expected !== undefined && expected !== bucket.owner) {
    throw new S3Error('AccessDenied', `The bucket ${bucket.name} does not belong to the expected owner.`);
  }
  return bucket;
}

/** The bucket, if the user has this right. @throws S3Error NoSuchBucket, AccessDenied */
export async function bucketFor(s3: S3, call: Call, right: Right | 'list'): Promise<Bucket> {
  const bucket = await requireBucket(s3, call);
  if (hasRight(bucket, call.user, right)) return bucket;
  throw denied(bucket, call.user, right);
}

/** Only those who may list the bucket learn that an object does not exist. @throws S3Error AccessDenied */
export function checkListable(bucket: Bucket, user: string): void {
  if (!hasRight(bucket, user, 'list')) throw denied(bucket, user, 'list');
}

/** Whether somebody may read an object. @throws S3Error AccessDenied */
export function checkReadable(bucket: Bucket, user: string, version: StoredVersion): void {
  if (!mayRead(bucket, user, version)) throw denied(bucket, user, 'read');
}

export function onlyCanned({ bucket }: Pick<Call, 'bucket'>): S3Error {
  const how = `grp dfs bucket ${bucket} --allow USER=read`;
  return new S3Error('NotImplemented', `An ACL cannot name single people. Give them rights to the bucket: ${how}`);
}

/** @throws S3Error InvalidArgument; NotImplemented for the ACLs of S3 that name a service of AWS */
export function parseAcl(call: Call): CannedAcl | undefined {
  const acl = header(call, 'x-amz-acl');
  if (acl === undefined) return undefined;
  if (acl === 'bucket-owner-full-control' || acl === 'bucket-owner-read') return 'private';
  if (cannedAcls.includes(acl as CannedAcl)) return acl as CannedAcl;
  if (acl === 'aws-exec-read' || acl === 'log-delivery-write') throw onlyCanned(call);
  throw new S3Error('InvalidArgument', `The ACL ${acl.slice(0, 64)} is none of ${cannedAcls.join(', ')}.`);
}
