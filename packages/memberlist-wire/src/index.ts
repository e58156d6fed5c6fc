/**
 * Encodes and decodes the messages of memberlist and Serf.
 *
 * {@link encodeMessage} and {@link sealDatagram} write a {@link Message}, and {@link openDatagram} reads one.
 *
 * @module
 */
export {
  /** @deprecated Import it from `@grp/core/wire`. */
  crc32,
} from '@grp/core/wire';
export { compoundOverheadBytes, crcOverheadBytes, datagramOverheadBytes } from './datagram.ts';
export { openDatagram, partOverheadBytes, sealDatagram } from './datagram.ts';
export type { SealOptions } from './datagram.ts';
export { encodeMessage } from './codec.ts';
export { isMalformed, type Malformed, type MalformedReason } from './malformed.ts';
export { typeNameOf } from './messages.ts';
export type { Endpoint, Message, NodeState, Part, StreamMessage, Wrapping } from './messages.ts';
export { encodeStream, type EncodeStreamOptions } from './stream.ts';
export { type StreamLimits, StreamReader } from './stream.ts';
export { decodeCoordinatePayload, encodeCoordinatePayload, decodeSerf, encodeSerf } from './serf.ts';
export { decodeFilter, encodeFilter, decodeTags, encodeTags } from './serf.ts';
export type { Coordinate, SerfFilter } from './serf.ts';
export type { SerfEvents, SerfMember, SerfMessage } from './serf.ts';
