// For other packages of grp. These names can change in any release.
export type { Authority, Credentials } from './authority.ts';
export { fingerprintOf, serverNameOf } from './fingerprint.ts';
export { authorityOf, keyHolderTlsOf, loadDerivation } from './load.ts';
export { parseKey, parseKeys } from '@grp/core/internal';
export { proveKeyFile } from './key-file.ts';
export { findAuthority, fingerprintCheck, hasDerivedCertificate, issuingAuthority } from './trust.ts';
export { readKeyHolders, readKeys } from './read-keys.ts';
