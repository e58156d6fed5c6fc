// The packets of PROTOCOL.md. Numbers are little-endian. No reader throws, whatever the bytes are.
import type { Address } from '@grp/core';
import { fnv1a, fromUtf8, utf8 } from '@grp/core/wire';

/** First byte of every packet. */
export const protocolVersion = 1;

/** Second byte: the high half is the type, the low half belongs to data. */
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
  /** The receiver should acknowledge at the end of its turn. */
  ackNow: 4,
} as const;

/** The offset of each number in a packet. */
export const offsets = {
  version: 0,
  type: 1,
  epoch: 2,
  key: 4,
  cumulative: 12,
  number: 16,
  frames: 20,
  sack: 16,
  window: 2,
  source: 4,
  destination: 12,
  isDoubled: 20,
  dialled: 20,
  address: 24,
} as const;

export const dataHeaderBytes = offsets.frames;
/** Length field of a frame. */
export const frameHeaderBytes = 2;
/** Total length of a fragmented message, at the start of its first fragment. */
export const totalBytes = 4;
export const ackBytes = 16;
/** How many packets after the cumulative ack a selective one can cover. */
export const sackBitsMax = 512;
/** Hello and welcome have the same size, so that a response is never longer than its request. */
export const helloBytes = 24;
/** Shorter than any packet that may cause one. */
export const resetBytes = 12;

/** Half of a 64-bit number, as a signed 32-bit one. */
export type Half = number;

/** A 64-bit number in two signed halves. */
export interface Id {
  readonly low: Half;
  readonly high: Half;
}

export function readU16(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

/** A signed 32-bit number. Packet numbers are compared by their difference, so the sign has no meaning. */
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
 * The key in all packets of a session in one direction. The other direction has another key, so a packet that is sent
 * back to its sender is rejected. Only somebody who has seen both ids can compute the key.
 */
export function sessionKey({ to, from }: { readonly to: Id; readonly from: Id }): Id {
  return {
    low: to.low ^ ((from.low << 7) | (from.low >>> 25)),
    high: to.high ^ ((from.high << 19) | (from.high >>> 13)),
  };
}

export interface Greeting {
  readonly type: 'hello' | 'welcome';
  readonly source: Id;
  /** The id from the hello to which this responds. Zero in a hello. */
  readonly destination: Id;
  /** How many packets the sender of the greeting has room for. */
  readonly windowPackets: number;
  /** Only in a hello. `doubled`: the sender also sends a named hello, which counts instead of this one. */
  readonly name?: SenderName | 'doubled' | undefined;
}

/** What a named hello says in addition. */
export interface SenderName {
  /** The advertised address of the sender. */
  readonly address: Address;
  /** `addressHash` of the address that it has dialled. */
  readonly dialled: number;
}

export function addressHash(address: Address): number {
  return fnv1a(address);
}

/** An IPv6 address with zone and port fits. No spaces, which only the names of side sessions have. */
const announced = /^[!-~]{1,100}$/;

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

/** Undefined: not a valid greeting. The caller has checked the version. */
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
  return announced.test(address) ? { type: 'hello', ...common, name } : undefined;
}

/** The flag of a reset whose sender has received data in the session. It can overtake the ack that says so. */
export const usedFlag = 1;

export function encodeReset(key: Id, flags: number = 0): Uint8Array {
  const bytes = new Uint8Array(resetBytes);
  bytes[offsets.version] = protocolVersion;
  bytes[offsets.type] = packetTypes.reset | flags;
  writeI32(bytes, offsets.key, key.low);
  writeI32(bytes, offsets.key + 4, key.high);
  return bytes;
}

/** An ack of a session that does not exist. Links of every version respond with a reset that repeats the key. */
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
 * The epoch of a packet number, which is how often numbers have wrapped, modulo 65,536. `base` is a near number with a
 * known epoch.
 */
export function epochOf(number: number, { base, epoch }: { readonly base: number; readonly epoch: number }): number {
  const isBelow = number >>> 0 < base >>> 0;
  if (((number - base) | 0) >= 0) return isBelow ? (epoch + 1) & 0xffff : epoch;
  return isBelow ? epoch : (epoch - 1) & 0xffff;
}

/** Whether the frames of a data packet fill it exactly, and the announced length of a fragmented message is valid. */
export function framesAreSound(bytes: Uint8Array, messageBytesMax: number): boolean {
  const flags = bytes[offsets.type] as number;
  const end = bytes.length;
  let at = dataHeaderBytes;
  if (at === end) return false;
  let last = at;
  while (at < end) {
    if (at + frameHeaderBytes > end) return false;
    last = at;
    at += frameHeaderBytes + readU16(bytes, at);
  }
  if (at !== end) return false;
  const startsOne =
    (flags & packetFlags.more) !== 0 && !(last === dataHeaderBytes && (flags & packetFlags.continues) !== 0);
  if (!startsOne) return true;
  const lengthBytes = end - last - frameHeaderBytes;
  if (lengthBytes <= totalBytes) return false;
  const total = readI32(bytes, last + frameHeaderBytes) >>> 0;
  return total <= messageBytesMax && total > lengthBytes - totalBytes;
}
