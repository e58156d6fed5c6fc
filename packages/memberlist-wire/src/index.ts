/**
 * Encodes and decodes the messages of memberlist and Serf.
 *
 * {@link encodeMessage} and {@link sealDatagram} write a {@link Message}, and {@link openDatagram} reads one.
 *
 * @module
 */
export { openDatagram, sealDatagram } from './datagram.ts';
export type { SealOptions } from './datagram.ts';
export { encodeMessage } from './codec.ts';
export { isMalformed, type Malformed } from './malformed.ts';
export type { Endpoint, Message, NodeState, Part, StreamMessage, Wrapping } from './messages.ts';
export { encodeStream, type EncodeStreamOptions } from './stream.ts';
export { type StreamLimits, StreamReader } from './stream.ts';
export { decodeSerf, encodeSerf } from './serf.ts';
export { decodeTags, encodeTags } from './serf.ts';
export type { SerfEvents, SerfMember, SerfMessage } from './serf.ts';
