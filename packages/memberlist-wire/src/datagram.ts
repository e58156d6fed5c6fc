import { invariant, type Keyring } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { crc32, utf8 } from '@grp/core/wire';
import { checkBytes, checkedWrapping } from './checks.ts';
import { decodeMessage } from './codec.ts';
import { compressed, readCompressed } from './compress.ts';
import { isMalformed, malformed, type Malformed, wireError } from './malformed.ts';
import { messageTypes, type Part, type Wrapping } from './messages.ts';
import { Reader } from './msgpack.ts';

/** The additional bytes for each part of a compound datagram. */
export const partOverheadBytes = 2;
/** The additional bytes of a compound datagram. */
export const compoundOverheadBytes = 2;
/** The bytes of a checksum. */
export const crcOverheadBytes = 5;

/** The largest accepted datagram, also after decompression. */
const datagramBytesMax = 65_536;
const partsMax = 255;
const partBytesMax = 65_535;

export interface SealOptions extends Wrapping {
  /** Compress it if that makes it smaller (default false). */
  readonly compress?: boolean | undefined;
  /** Add a checksum. The receiver must support protocol 5 (default false). */
  readonly crc?: boolean | undefined;
}

/** The additional bytes for encryption and label. @throws GrpError WIRE_LABEL_SIZE */
export function datagramOverheadBytes(given: Wrapping): number {
  const wrapping = checkedWrapping('datagramOverheadBytes', given);
  return labelOverheadBytes(labelBytes(wrapping)) + (wrapping.keyring === undefined ? 0 : sealOverheadBytes);
}

/**
 * Creates a datagram from 1 to 255 parts of at most 65,535 bytes. The caller must split longer lists, and datagrams
 * that are too long for the network. The steps are: one part or a compound of several, compression, checksum,
 * encryption, label. If nothing is added, a single part is returned without a copy.
 * @throws GrpError WIRE_LABEL_SIZE
 */
export function sealDatagram(parts: readonly Uint8Array[], given: SealOptions): Uint8Array {
  if (!Array.isArray(parts)) checkValue('sealDatagram', 'parts', parts, is.listOf(is.bytes));
  for (const part of parts) checkBytes('sealDatagram', 'a part', part);
  const options = checkedWrapping('sealDatagram', given);
  const { keyring, crc = false, compress = false } = options;
  const body = compress ? packed([compressed(packed(parts, false))], crc) : packed(parts, crc);
  const label = labelBytes(options);
  if (keyring === undefined && label.length === 0) return body;
  const before = labelOverheadBytes(label);
  const datagram = new Uint8Array(before + body.length + (keyring === undefined ? 0 : sealOverheadBytes));
  writeLabel(datagram, label);
  if (keyring === undefined) datagram.set(body, before);
  else sealInto(datagram, before, { keyring, plaintext: body, additional: label });
  return datagram;
}

/** One part or a compound of several, with a checksum if wanted. Allocates at most once. */
function packed(parts: readonly Uint8Array[], crc: boolean): Uint8Array {
  invariant(parts.length > 0 && parts.length <= partsMax, 'a datagram has 1 to 255 parts');
  const [first] = parts as readonly [Uint8Array];
  const before = crc ? crcOverheadBytes : 0;
  if (parts.length === 1 && before === 0) return first;
  let size = before;
  if (parts.length > 1) size += compoundOverheadBytes + partOverheadBytes * parts.length;
  for (const part of parts) size += part.length;
  const datagram = new Uint8Array(size);
  if (parts.length === 1) datagram.set(first, before);
  else writeCompound(datagram, before, parts);
  if (crc) writeCrc(datagram);
  return datagram;
}

function writeCompound(datagram: Uint8Array, start: number, parts: readonly Uint8Array[]): void {
  datagram[start] = messageTypes.compound;
  datagram[start + 1] = parts.length;
  let header = start + compoundOverheadBytes;
  let at = header + partOverheadBytes * parts.length;
  for (const part of parts) {
    invariant(part.length <= partBytesMax, 'a part has at most 65,535 bytes');
    datagram[header++] = part.length >>> 8;
    datagram[header++] = part.length;
    datagram.set(part, at);
    at += part.length;
  }
}

function writeCrc(datagram: Uint8Array): void {
  const sum = crc32(datagram, crcOverheadBytes);
  datagram[0] = messageTypes.crc;
  for (let index = 1; index < crcOverheadBytes; index++) datagram[index] = sum >>> (32 - 8 * index);
}

/**
 * Opens a datagram and decodes its parts. Never throws for received bytes, and decompresses at most 64 KiB. Payloads
 * may share memory with `bytes`. With a keyring, it refuses plaintext, and without one, encrypted datagrams. The same
 * applies to labels.
 * @throws GrpError WIRE_LABEL_SIZE, for this node's own label
 */
export function openDatagram(bytes: Uint8Array, given: Wrapping): readonly Part[] | Malformed {
  checkBytes('openDatagram', 'the datagram', bytes);
  const wrapping = checkedWrapping('openDatagram', given);
  if (bytes.length === 0) return malformed('empty');
  if (bytes.length > datagramBytesMax) return malformed('too-long');
  const { keyring, label = '' } = wrapping;
  if (keyring === undefined && label === '' && bytes[0] !== messageTypes.label) return openPlain(bytes, 0);
  const expected = labelBytes(wrapping);
  const start = matchLabel(bytes, bytes.length, expected);
  if (start === undefined) return malformed('label');
  if (typeof start !== 'number') return start;
  if (keyring === undefined) return openPlain(bytes, start);
  if ((bytes[start] ?? 0) > sealVersion) return malformed('plaintext');
  const plaintext = openSealed(bytes.subarray(start), keyring, expected);
  if (!isMalformed(plaintext)) return openBody(plaintext, 0, plaintext.length);
  // The version byte of an encrypted datagram can also be the type byte of a ping. This distinguishes them for the
  // operator.
  return isMalformed(decodeMessage(bytes, start, bytes.length)) ? plaintext : malformed('plaintext');
}

// The version byte of an encrypted datagram is also the type byte of an indirect ping. After that, a ping has a map. 15
// of 16 random nonces do not look like one.
function openPlain(bytes: Uint8Array, start: number): readonly Part[] | Malformed {
  const next = bytes[start + 1] ?? 0;
  const isMap = (next & 0xf0) === 0x80 || next === 0xde || next === 0xdf;
  const sealed = bytes[start] === sealVersion && bytes.length - start >= sealOverheadBytes && !isMap;
  return sealed ? malformed('sealed') : openBody(bytes, start, bytes.length);
}

function openBody(bytes: Uint8Array, offset: number, end: number): readonly Part[] | Malformed {
  if (bytes[offset] !== messageTypes.crc) return openChecked(bytes, offset, end);
  const start = offset + crcOverheadBytes;
  if (start >= end) return malformed('truncated');
  let sum = 0;
  for (let at = offset + 1; at < start; at++) sum = (sum << 8) | (bytes[at] as number);
  return sum >>> 0 === crc32(bytes, start, end) ? openChecked(bytes, start, end) : malformed('crc');
}

function openChecked(bytes: Uint8Array, start: number, end: number): readonly Part[] | Malformed {
  if (bytes[start] !== messageTypes.compress) return openParts(bytes, start, end);
  const expanded = readCompressed(new Reader(bytes, start + 1, end), datagramBytesMax);
  return isMalformed(expanded) ? expanded : openParts(expanded, 0, expanded.length);
}

function openParts(bytes: Uint8Array, start: number, end: number): readonly Part[] | Malformed {
  if (bytes[start] === messageTypes.compound) return openCompound(bytes, start, end);
  const message = decodeMessage(bytes, start, end);
  if ('malformed' in message) return message;
  return [{ message, malformed: undefined, bytes: end - start }];
}

// If a part is incomplete or invalid, only this part is refused. The others are still used.
function openCompound(bytes: Uint8Array, start: number, end: number): readonly Part[] | Malformed {
  const count = bytes[start + 1] ?? 0;
  if (count === 0) return malformed('empty');
  let at = start + compoundOverheadBytes + partOverheadBytes * count;
  if (at > end) return malformed('truncated');
  const parts: Part[] = [];
  for (let index = 0; index < count; index++) {
    const header = start + compoundOverheadBytes + partOverheadBytes * index;
    const size = ((bytes[header] as number) << 8) | (bytes[header + 1] as number);
    const decoded = at + size > end ? malformed('truncated') : decodeMessage(bytes, at, at + size);
    parts.push(
      'malformed' in decoded
        ? { message: undefined, malformed: decoded.malformed, bytes: Math.min(size, Math.max(0, end - at)) }
        : { message: decoded, malformed: undefined, bytes: size },
    );
    at += size;
  }
  if (at < end) parts.push({ message: undefined, malformed: 'trailing', bytes: end - at });
  return parts;
}

/** The version of encrypted messages that grp writes, without padding. Version 0 has padding. */
const sealVersion = 1;
const paddedVersion = 0;
const blockBytes = 16;

/** Version byte, 12-byte nonce, 16-byte tag. */
export const sealOverheadBytes = 29;
/** Type byte and length byte, before the label itself. */
const labelHeaderBytes = 2;

const noLabel = new Uint8Array(0);

/** @throws GrpError WIRE_LABEL_SIZE */
export function labelBytes({ label }: Wrapping): Uint8Array {
  if (label === undefined || label === '') return noLabel;
  const bytes = utf8(label);
  if (bytes.length > 255) throw wireError('WIRE_LABEL_SIZE', { context: { size: bytes.length } });
  return bytes;
}

/** Writes the label before a body that starts at `labelHeaderBytes + label.length`. */
export function writeLabel(target: Uint8Array, label: Uint8Array): void {
  if (label.length === 0) return;
  target[0] = messageTypes.label;
  target[1] = label.length;
  target.set(label, labelHeaderBytes);
}

/** The number of bytes for a label. */
export function labelOverheadBytes(label: Uint8Array): number {
  return label.length === 0 ? 0 : labelHeaderBytes + label.length;
}

/**
 * Checks the label at the start. Returns its length, or 0 if there is none and none is expected. Undefined: more bytes
 * are needed. Another label is refused.
 */
export function matchLabel(bytes: Uint8Array, end: number, label: Uint8Array): number | Malformed | undefined {
  if (end === 0) return undefined;
  if (label.length === 0) return bytes[0] === messageTypes.label ? malformed('label') : 0;
  if (bytes[0] !== messageTypes.label) return malformed('label');
  if (end >= 2 && bytes[1] !== label.length) return malformed('label');
  const there = Math.min(end - labelHeaderBytes, label.length);
  for (let index = 0; index < there; index++) {
    if (bytes[labelHeaderBytes + index] !== label[index]) return malformed('label');
  }
  return there === label.length ? labelHeaderBytes + label.length : undefined;
}

/** Writes version, nonce, ciphertext and tag at `offset`. */
export function sealInto(
  target: Uint8Array,
  offset: number,
  sealing: { readonly keyring: Keyring; readonly plaintext: Uint8Array; readonly additional: Uint8Array },
): void {
  const sealed = sealing.keyring.seal(sealing.plaintext, sealing.additional);
  invariant(
    sealed.length === sealing.plaintext.length + sealOverheadBytes - 1,
    'the seal has the size AES-GCM gives it',
  );
  target[offset] = sealVersion;
  target.set(sealed, offset + 1);
}

/** Decrypts version, nonce, ciphertext and tag with any key of the ring. */
export function openSealed(sealed: Uint8Array, keyring: Keyring, additional: Uint8Array): Uint8Array | Malformed {
  const version = sealed[0];
  if (version !== sealVersion && version !== paddedVersion) return malformed('decrypt');
  const plaintext = keyring.open(sealed.subarray(1), additional);
  if (plaintext === undefined) return malformed('decrypt');
  return version === paddedVersion ? withoutPadding(plaintext) : plaintext;
}

// PKCS #7: the last byte says how many equal bytes were added, at least one.
function withoutPadding(plaintext: Uint8Array): Uint8Array | Malformed {
  const count = plaintext.at(-1) ?? 0;
  if (count === 0 || count > blockBytes || count > plaintext.length) return malformed('decrypt');
  const end = plaintext.length - count;
  return plaintext.subarray(end).every((byte) => byte === count) ? plaintext.subarray(0, end) : malformed('decrypt');
}
