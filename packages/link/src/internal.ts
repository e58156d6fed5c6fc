// For other packages of grp. These names can change in any release.
// With the portable part of the main entry, they can use this package without loading its code for Node.js.
export * from './index.ts';
export { LinkDriver } from './links.ts';
export { probeDatagram } from './sealed.ts';
export { protocolVersion } from './wire.ts';
