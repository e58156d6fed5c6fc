// For other packages of grp. These names can change in any release.
export { compoundOverheadBytes, crcOverheadBytes, datagramOverheadBytes, partOverheadBytes } from './datagram.ts';
export { typeNameOf } from './messages.ts';
export { decodeCoordinatePayload, decodeFilter, encodeCoordinatePayload, encodeFilter } from './serf.ts';
export type { Coordinate } from './serf.ts';
