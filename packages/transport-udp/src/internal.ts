// For other packages of grp. These names can change in any release.
export { helloOf } from './sealed/old-handshake.ts';
export {
  acceptedBy,
  checkDial,
  checkHandshake,
  checkOpenOptions,
  guardedHandlers,
  keyringOf,
  keysCheck,
  writtenBytes,
} from './edge.ts';
export { runtimeWithoutTls } from './sealed/tls.ts';
