// The layout of the link protocol's packets, and helpers to read and write them. PROTOCOL.md has the full format.
//
// The protocol delivers messages reliably and in order over datagrams. A "session" is one connection between two nodes.
// - Hello and welcome ("greetings") open a session. Each side contributes a random 64-bit id, and the two ids give the
//   "keys" that mark the session's other packets. A key only identifies the session, and encrypts nothing.
// - A data packet carries "frames". A frame is a length followed by a whole message or a fragment of one. Data packets
//   have consecutive 32-bit numbers. The "epoch" counts how often these have wrapped, which exposes a replayed packet.
// - An ack reports which data packets have arrived.
// - A reset ends a session, or says that a packet's session is unknown.
//
// Greetings and resets are encoded here. Data packets and acks are written in place by packer.ts, send-window.ts and
// peer.ts, using `offsets`. Numbers are little-endian. No function here throws on malformed bytes.
import type { Address } from '@grp/core';
import { fnv1a, fromUtf8, utf8 } from '@grp/core/internal';

/** First byte of every packet. */
export const protocolVersion = 1;

/** The high four bits of a packet's second byte. The low four bits hold flags. */
export const packetTypes = {
  data: 0x10,
  ack: 0x20,
  hello: 0x30,
  welcome: 0x40,
  reset: 0x50,
  namedHello: 0x60,
} as const;

/** Low bits of a data or ack packet's second byte. */
export const packetFlags = {
  /** The first frame continues the last message of the previous packet. */
  continues: 1,
  /** The message of the last frame continues in the next packet. */
  more: 2,
  /** Asks the receiver to acknowledge at the end of its current event-loop turn, instead of delaying the ack. */
  ackNow: 4,
} as const;

/** The byte offset of each field. Fields of different packet types overlap. */
export const offsets = {
  version: 0,
  type: 1,
  // Data packets and acks. A reset ends after `key`.
  /** The epoch of `number` in a data packet, and of `cumulative` in an ack. */
  epoch: 2,
  key: 4,
  /** The cumulative ack: the next packet number that the sender of this packet expects. */
  cumulative: 12,
  /** The number of a data packet. */
  number: 16,
  frames: 20,
  /** The bitmap of selective acks, which only an ack has. Bit i means that packet `cumulative + 1 + i` has arrived. */
  sack: 16,
  // Greetings. The fields are described in `Greeting`.
  window: 2,
  source: 4,
  destination: 12,
  /** In a plain hello, 1 if the sender also sends a named hello (see `Greeting.name`). */
  isDoubled: 20,
  /** This field and `address` exist only in a named hello (see `SenderName`). */
  dialled: 20,
  address: 24,
} as const;

export const dataHeaderBytes = offsets.frames;
/** The size of the length field of a frame. */
export const frameHeaderBytes = 2;
/** The size of the field that starts a message's first fragment and holds the length of the whole message. */
export const totalBytes = 4;
/** The size of an ack without selective acks. */
export const ackBytes = 16;
/** How many packets after the cumulative ack the selective acks can cover. */
export const sackBitsMax = 512;
/**
 * The size of a plain hello and of a welcome. A response is never longer than its request, so it cannot amplify
 * traffic.
 */
export const helloBytes = 24;
/** A reset is shorter than any packet that can provoke it, for the same reason. */
export const resetBytes = 12;

/** Half of a 64-bit number, as a signed 32-bit one. */
export type Half = number;

/** A 64-bit session id or session key. */
export interface Id {
  readonly low: Half;
  readonly high: Half;
}

export function readU16(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

/** Reads a signed 32-bit number. Packet numbers are compared by their difference, so their sign does not matter. */
export function readI32(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  );
}

export function writeI32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >> 8;
  bytes[at + 2] = value >> 16;
  bytes[at + 3] = value >> 24;
}

export function writeU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >> 8;
}

/**
 * Computes the key that marks the packets of a session in one direction, from the ids of its two sides. The other
 * direction has a different key, so a packet that is reflected to its sender is rejected. Only someone who has seen
 * both ids can compute a key.
 */
export function sessionKey({ to, from }: { readonly to: Id; readonly from: Id }): Id {
  // Only `from` is rotated, which makes the two directions differ.
  return {
    low: to.low ^ ((from.low << 7) | (from.low >>> 25)),
    high: to.high ^ ((from.high << 19) | (from.high >>> 13)),
  };
}

/** A hello, or the welcome that responds to it. */
export interface Greeting {
  readonly type: 'hello' | 'welcome';
  /** The id that the sender has chosen for the session. */
  readonly source: Id;
  /** In a welcome, the id from the hello that it responds to. Zero in a hello. */
  readonly destination: Id;
  /** How many packets the sender of the greeting has room for. */
  readonly windowPackets: number;
  /**
   * Set only in the hellos of a node with the setting `announcesAddress`. Such a node sends each hello twice: as a
   * "named hello" with a `SenderName`, and as a plain hello marked `doubled`. A receiver with the same setting responds
   * to the named hello, and any other receiver to the plain hello.
   */
  readonly name?: SenderName | 'doubled' | undefined;
}

/** The extra fields of a named hello, which identify the sender regardless of the source address of its datagrams. */
export interface SenderName {
  /** The advertised address of the sender. */
  readonly address: Address;
  /** The `addressHash` of the address to which the hello was sent. */
  readonly dialled: number;
}

export function addressHash(address: Address): number {
  return fnv1a(address);
}

/**
 * Printable ASCII, long enough for an IPv6 address with zone and port. Spaces are excluded, so that the address cannot
 * collide with a peer name made by `sideName` (peer.ts).
 */
const advertisedAddressPattern = /^[!-~]{1,100}$/;

export function encodeGreeting({ type, source, destination, windowPackets, name }: Greeting): Uint8Array {
  const address = utf8(typeof name === 'object' ? name.address : '');
  const bytes = new Uint8Array(helloBytes + address.length);
  bytes[offsets.version] = protocolVersion;
  bytes[offsets.type] = packetTypes[type];
  writeU16(bytes, offsets.window, windowPackets);
  writeI32(bytes, offsets.source, source.low);
  writeI32(bytes, offsets.source + 4, source.high);
  writeI32(bytes, offsets.destination, destination.low);
  writeI32(bytes, offsets.destination + 4, destination.high);
  if (name === 'doubled') bytes[offsets.isDoubled] = 1;
  else if (name !== undefined) {
    bytes[offsets.type] = packetTypes.namedHello;
    writeI32(bytes, offsets.dialled, name.dialled);
    bytes.set(address, offsets.address);
  }
  return bytes;
}

/** Returns undefined if the bytes are not a valid greeting. The caller must have checked the protocol version. */
export function decodeGreeting(bytes: Uint8Array): Greeting | undefined {
  const type = (bytes[offsets.type] as number) & 0xf0;
  const isNamed = type === packetTypes.namedHello;
  if (!isNamed && type !== packetTypes.hello && type !== packetTypes.welcome) return undefined;
  if (isNamed ? bytes.length <= helloBytes : bytes.length !== helloBytes) return undefined;
  const windowPackets = readU16(bytes, offsets.window);
  if (windowPackets === 0) return undefined;

  const common = {
    windowPackets,
    source: readId(bytes, offsets.source),
    destination: readId(bytes, offsets.destination),
  };
  if (type === packetTypes.welcome) return { type: 'welcome', ...common };
  if (!isNamed) return { type: 'hello', ...common, ...(bytes[offsets.isDoubled] === 1 && { name: 'doubled' }) };

  const address = (fromUtf8(bytes.subarray(offsets.address)) ?? '') as Address;
  const name = { address, dialled: readI32(bytes, offsets.dialled) >>> 0 };
  return advertisedAddressPattern.test(address) ? { type: 'hello', ...common, name } : undefined;
}

/**
 * Set in a reset whose sender has received data in the session. The reset can overtake the ack for that data, and
 * without the flag the peer would send the same messages again in its next session.
 */
export const usedFlag = 1;

/** Encodes the reset of the session with this key. `flags` is 0 or `usedFlag`. */
export function encodeReset(key: Id, flags: number = 0): Uint8Array {
  const bytes = new Uint8Array(resetBytes);
  bytes[offsets.version] = protocolVersion;
  bytes[offsets.type] = packetTypes.reset | flags;
  writeI32(bytes, offsets.key, key.low);
  writeI32(bytes, offsets.key + 4, key.high);
  return bytes;
}

/**
 * Encodes a probe that checks whether a peer is reachable at a new port. It is an ack for a session that does not
 * exist, to which peers of every release respond with a reset that echoes `key`.
 */
export function encodeChallenge(key: Id): Uint8Array {
  const bytes = new Uint8Array(ackBytes);
  bytes.set(encodeReset(key));
  bytes[offsets.type] = packetTypes.ack;
  return bytes;
}

export function readId(bytes: Uint8Array, at: number): Id {
  return { low: readI32(bytes, at), high: readI32(bytes, at + 4) };
}

export function sameId(a: Id, b: Id): boolean {
  return a.low === b.low && a.high === b.high;
}

/**
 * Returns the epoch of a packet number: how many times the 32-bit numbers had wrapped around when it was assigned,
 * modulo 65,536. `base` is a nearby packet number whose epoch is known. For example, if `base` is 0xffff_fffe in epoch
 * 0, then the number 1 is in epoch 1.
 */
export function epochOf(number: number, { base, epoch }: { readonly base: number; readonly epoch: number }): number {
  const isBelow = number >>> 0 < base >>> 0;
  // The signed difference says whether `number` was assigned after `base`. If it was, but is the smaller of the two,
  // the numbers have wrapped in between. The same holds in reverse for a number from before `base`.
  if (((number - base) | 0) >= 0) return isBelow ? (epoch + 1) & 0xffff : epoch;
  return isBelow ? epoch : (epoch - 1) & 0xffff;
}

/**
 * Checks that a data packet has at least one frame and that its frames fill it exactly. If the last frame starts a
 * fragmented message, also checks that the message's declared length is more than that fragment and at most
 * `messageBytesMax`.
 */
export function framesAreSound(bytes: Uint8Array, messageBytesMax: number): boolean {
  const flags = bytes[offsets.type] as number;
  const end = bytes.length;
  let at = dataHeaderBytes;
  if (at === end) return false;
  let lastFrameAt = at;
  while (at < end) {
    if (at + frameHeaderBytes > end) return false;
    lastFrameAt = at;
    at += frameHeaderBytes + readU16(bytes, at);
  }
  if (at !== end) return false;

  // With `more`, the last frame starts a message, unless it is also the first frame and continues an earlier message.
  const startsFragmentedMessage =
    (flags & packetFlags.more) !== 0 && !(lastFrameAt === dataHeaderBytes && (flags & packetFlags.continues) !== 0);
  if (!startsFragmentedMessage) return true;
  const lastFrameBytes = end - lastFrameAt - frameHeaderBytes;
  if (lastFrameBytes <= totalBytes) return false;
  const total = readI32(bytes, lastFrameAt + frameHeaderBytes) >>> 0;
  return total <= messageBytesMax && total > lastFrameBytes - totalBytes;
}
