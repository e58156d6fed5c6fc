// For other packages of grp. These names can change in any release.
// With the portable part of the main entry, they can use this package without loading its code for Node.js.
export * from './index.ts';
export { fromBase64, randomBytes } from './encoding.ts';
export { LatencyHistogram } from './histogram.ts';
export { checkName, foldName } from './names.ts';
export { AgreementMachine, decodeAgreement, encodeAgreement, type AgreementEffect } from './protocol.ts';
export type { AgreementInput } from './protocol.ts';
export type { GroupAccess, ListedMember } from './wire/messages.ts';
