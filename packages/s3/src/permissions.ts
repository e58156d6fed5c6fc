// Decides what a user may do with a bucket and its objects. authorization.ts applies these rules to S3 requests.
//
// A user can get access in three ways: by owning the bucket, through the bucket's `rights`, or through a canned ACL
// (one of S3's predefined access control lists) on the bucket or the object. The empty user name stands for an
// anonymous request.
import type { Right } from '@grp/core';
import { checkValue, is, isGranted } from '@grp/core/internal';
import { parseInfo, type CannedAcl } from './attributes.ts';
import { isBucket, isRightOrList } from './checks.ts';
import type { StoredVersion } from './ports.ts';
import type { Bucket } from './records.ts';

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
