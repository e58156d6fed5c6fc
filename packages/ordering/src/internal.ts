// For other packages of grp. These names can change in any release.
// With the portable part of the main entry, they can use this package without loading its code for Node.js.
export * from './index.ts';
export { decodeMessage, encodeMessage } from './messages.ts';
