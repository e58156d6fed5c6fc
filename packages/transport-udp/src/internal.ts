// For other packages of grp. These names can change in any release.
export { helloOf } from './sealed/old-handshake.ts';
export { checkHandshake, checkOpenOptions, keyringOf, keysCheck } from './edge.ts';
export { runtimeWithoutTls } from './sealed/tls.ts';
