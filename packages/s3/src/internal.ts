// For other packages of grp. These names can change in any release.
export { resolveOperation, operations, withoutEffect } from './operations.ts';
export { canonicalRequest, encoded, sha256, Signer, type SentRequest, type SigningKeys } from './signature.ts';
export { copiedAttributes } from './restore.ts';
export { hasRight } from './permissions.ts';
export { versionIdOf } from './object-info.ts';
export { restoredAttributes, type BackedUpVersion } from './restore.ts';
