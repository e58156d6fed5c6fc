// Converts between S3's XML documents for access control lists (ACLs) and the predefined, "canned" ACLs, which are the
// only ones that this server stores. Buckets and objects use the same documents.
import { aclInForce } from './permissions.ts';
import type { Bucket } from './records.ts';
import type { CannedAcl } from './attributes.ts';
import { parseAcl, onlyCanned } from './authorization.ts';
import type { Call } from './calls.ts';
import { readDocument } from './documents.ts';
import { S3Error } from './errors.ts';
import { textIn, texts, xmlDocument } from './xml.ts';

const groupUriPrefix = 'http://acs.amazonaws.com/groups/global/';
/**
 * Maps the grants of an ACL document to the equivalent canned ACL, which is S3's term for a predefined one. Each key
 * lists the grants to anyone but the owner, as `GROUP PERMISSION`, sorted and joined with commas.
 */
const cannedAclByGrants: Readonly<Record<string, CannedAcl>> = {
  '': 'private',
  'AllUsers READ': 'public-read',
  'AllUsers READ,AllUsers WRITE': 'public-read-write',
  'AuthenticatedUsers READ': 'authenticated-read',
};

const aclShape = {
  Owner: texts('ID', 'DisplayName'),
  AccessControlList: { Grant: { Grantee: texts('ID', 'DisplayName', 'URI', 'EmailAddress'), Permission: {} } },
};

/**
 * Returns the canned ACL that a request names in `x-amz-acl`, or that is equivalent to the ACL document in its body.
 * @throws S3Error NotImplemented if no canned ACL is equivalent, AccessDenied if the document names a different owner
 */
export async function aclAsked(call: Call, { owner }: Bucket): Promise<CannedAcl> {
  const named = parseAcl(call);
  if (named !== undefined) {
    await call.payload.expectNothing(/* hasChecksum */ true);
    return named;
  }

  const policy = await readDocument(call, 'AccessControlPolicy', aclShape);
  const claimed = policy.children.find(({ name }) => name === 'Owner');
  const list = policy.children.find(({ name }) => name === 'AccessControlList');
  const claimedId = claimed && textIn(claimed, 'ID');
  if (claimedId && claimedId !== owner) {
    throw new S3Error('AccessDenied', `An ACL cannot change the owner, who is ${owner}.`);
  }

  const grants = (list?.children ?? []).flatMap((grant) => {
    const grantee = grant.children.find(({ name }) => name === 'Grantee');
    const id = grantee && textIn(grantee, 'ID');
    const group = grantee && textIn(grantee, 'URI');
    // The owner always has all rights, so ignore grants to the owner. A grant to any other user matches no canned ACL.
    return id === owner ? [] : [`${group?.replace(groupUriPrefix, '')} ${textIn(grant, 'Permission')}`];
  });
  const acl = cannedAclByGrants[[...new Set(grants)].toSorted().join(',')];
  if (acl === undefined) throw onlyCanned(call);
  return acl;
}

/** Renders a canned ACL as an XML document, with its grants to groups and full control for the bucket's owner. */
export function aclDocument(bucket: Bucket, stored: CannedAcl | undefined): string {
  const { owner } = bucket;
  const acl = aclInForce(bucket, stored);
  const schema = 'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"';
  const group = acl === 'authenticated-read' ? 'AuthenticatedUsers' : 'AllUsers';
  const groupPermissions = acl === 'private' ? [] : acl === 'public-read-write' ? ['READ', 'WRITE'] : ['READ'];
  const person = { ID: owner, DisplayName: owner };
  const grants = [
    ...groupPermissions.map((Permission) => ({
      [`Grantee ${schema} xsi:type="Group"`]: { URI: groupUriPrefix + group },
      Permission,
    })),
    { [`Grantee ${schema} xsi:type="CanonicalUser"`]: person, Permission: 'FULL_CONTROL' },
  ];
  return xmlDocument('AccessControlPolicy', { Owner: person, AccessControlList: { Grant: grants } });
}
