// For other packages of grp. These names can change in any release.
export { helloOf } from './sealed/old-handshake.ts';
