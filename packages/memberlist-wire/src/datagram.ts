// Builds and decodes the UDP datagrams of memberlist, HashiCorp's implementation of SWIM. A datagram carries one or
// more encoded messages, called its parts, inside these optional layers, from the outside in:
//
//   label        type byte, length, name of the cluster
//   encryption   version byte, nonce, AES-GCM ciphertext, tag
//   checksum     type byte, CRC-32 of the rest
//   compression  see compress.ts
//   compound     type byte, number of parts, a 16-bit length for each part, the parts
//
// `sealDatagram` adds the layers, and `openDatagram` removes them, accepting them only in this order. Both take a
// `Wrapping`, which is the cluster's label and keyring. Except in `sealDatagram` and its `SealOptions`, "seal" refers
// only to encryption.
//
// The helpers for labels and encryption at the end of the file are shared with stream.ts. See "Datagrams" in
// PROTOCOL.md.
import { invariant, type Keyring } from '@grp/core';
import { checkValue, is, crc32, utf8 } from '@grp/core/internal';
import { checkBytes, checkedWrapping } from './checks.ts';
import { decodeMessage } from './codec.ts';
import { compressed, readCompressed } from './compress.ts';
import { isMalformed, malformed, type Malformed, wireError } from './malformed.ts';
import { messageTypes, type Part, type Wrapping } from './messages.ts';
import { Reader } from './msgpack.ts';

/** The bytes that each part adds to a compound datagram, which is a datagram with several parts. */
export const partOverheadBytes = 2;
/** The size of the fixed header of a compound datagram. */
export const compoundOverheadBytes = 2;
/** The bytes that a checksum adds to a datagram. */
export const crcOverheadBytes = 5;

/** The size limit for a received datagram, both before and after decompression. */
const datagramBytesMax = 65_536;
const partsMax = 255;
const partBytesMax = 65_535;

export interface SealOptions extends Wrapping {
  /** Whether to compress the datagram if that makes it smaller. Default: false. */
  readonly compress?: boolean | undefined;
  /** Whether to add a checksum. The receiver must support version 5 of memberlist's protocol. Default: false. */
  readonly crc?: boolean | undefined;
}

/**
 * Returns how many bytes the encryption and the label add to each datagram.
 * @throws GrpError WIRE_LABEL_SIZE
 */
export function datagramOverheadBytes(given: Wrapping): number {
  const wrapping = checkedWrapping('datagramOverheadBytes', given);
  return labelOverheadBytes(labelBytes(wrapping)) + (wrapping.keyring === undefined ? 0 : sealOverheadBytes);
}

/**
 * Builds a datagram from messages encoded by `encodeMessage`, and compresses, checksums, encrypts and labels it as the
 * options ask. If there is a single part and nothing to add, that part is returned without a copy.
 *
 * A datagram holds 1 to 255 parts of at most 65,535 bytes each. The caller must split longer lists, and must keep the
 * datagram small enough for the network.
 * @throws GrpError WIRE_LABEL_SIZE
 */
export function sealDatagram(parts: readonly Uint8Array[], given: SealOptions): Uint8Array {
  if (!Array.isArray(parts)) checkValue('sealDatagram', 'parts', parts, is.listOf(is.bytes));
  for (const part of parts) checkBytes('sealDatagram', 'a part', part);
  const options = checkedWrapping('sealDatagram', given);
  const { keyring, crc = false, compress = false } = options;
  const body = compress ? pack([compressed(pack(parts, { crc: false }))], { crc }) : pack(parts, { crc });

  const label = labelBytes(options);
  if (keyring === undefined && label.length === 0) return body;
  const prefixBytes = labelOverheadBytes(label);
  const datagram = new Uint8Array(prefixBytes + body.length + (keyring === undefined ? 0 : sealOverheadBytes));
  writeLabel(datagram, label);
  if (keyring === undefined) datagram.set(body, prefixBytes);
  else sealInto(datagram, prefixBytes, { keyring, plaintext: body, additional: label });
  return datagram;
}

/** Joins several parts into a compound, and adds a checksum if `crc` is set. Allocates at most one array. */
function pack(parts: readonly Uint8Array[], { crc }: { readonly crc: boolean }): Uint8Array {
  invariant(parts.length > 0 && parts.length <= partsMax, 'a datagram has 1 to 255 parts');
  const [first] = parts as readonly [Uint8Array];
  const prefixBytes = crc ? crcOverheadBytes : 0;
  if (parts.length === 1 && prefixBytes === 0) return first;
  let size = prefixBytes;
  if (parts.length > 1) size += compoundOverheadBytes + partOverheadBytes * parts.length;
  for (const part of parts) size += part.length;
  const datagram = new Uint8Array(size);
  if (parts.length === 1) datagram.set(first, prefixBytes);
  else writeCompound(datagram, prefixBytes, parts);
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

/** Fills in the checksum layer at the start of the datagram. The checksum is big-endian. */
function writeCrc(datagram: Uint8Array): void {
  const sum = crc32(datagram, crcOverheadBytes);
  datagram[0] = messageTypes.crc;
  for (let index = 1; index < crcOverheadBytes; index++) datagram[index] = sum >>> (32 - 8 * index);
}

/**
 * Decodes a received datagram. Returns its parts, each of which may be malformed on its own, or `Malformed` if the
 * whole datagram is rejected. Payloads may share memory with `bytes`.
 *
 * The datagram must be encrypted if and only if a keyring is given, and its label must match. Invalid bytes never cause
 * an exception, and at most 64 KiB are decompressed.
 * @throws GrpError WIRE_LABEL_SIZE if the label in the options is too long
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
  if (typeof start !== 'number') return start; // `Malformed`

  if (keyring === undefined) return openPlain(bytes, start);
  // A first byte above the newest encryption version is taken for the type byte of an unencrypted message.
  if ((bytes[start] ?? 0) > sealVersion) return malformed('plaintext');
  const plaintext = openSealed(bytes.subarray(start), keyring, expected);
  if (!isMalformed(plaintext)) return openChecksumLayer(plaintext, 0, plaintext.length);
  // Decryption has failed. The encryption versions 0 and 1 are also the type bytes of ping and indirect ping, so this
  // may be an unencrypted ping. Check for that, so that the operator sees the right reason.
  return isMalformed(decodeMessage(bytes, start, bytes.length)) ? plaintext : malformed('plaintext');
}

/**
 * Opens a datagram on a node without a keyring, and tries to report an encrypted datagram as `sealed`. An encrypted
 * datagram starts with the same byte as an indirect ping, but continues with a random nonce instead of a map. About 7%
 * of nonces look like the start of a map, and those datagrams are rejected with a different reason.
 */
function openPlain(bytes: Uint8Array, start: number): readonly Part[] | Malformed {
  const next = bytes[start + 1] ?? 0;
  const isMap = (next & 0xf0) === 0x80 || next === 0xde || next === 0xdf; // MessagePack's three map formats
  const looksSealed = bytes[start] === sealVersion && bytes.length - start >= sealOverheadBytes && !isMap;
  return looksSealed ? malformed('sealed') : openChecksumLayer(bytes, start, bytes.length);
}

function openChecksumLayer(bytes: Uint8Array, offset: number, end: number): readonly Part[] | Malformed {
  if (bytes[offset] !== messageTypes.crc) return openCompressionLayer(bytes, offset, end);
  const start = offset + crcOverheadBytes;
  if (start >= end) return malformed('truncated');
  let sum = 0;
  for (let at = offset + 1; at < start; at++) sum = (sum << 8) | (bytes[at] as number);
  return sum >>> 0 === crc32(bytes, start, end) ? openCompressionLayer(bytes, start, end) : malformed('crc');
}

function openCompressionLayer(bytes: Uint8Array, start: number, end: number): readonly Part[] | Malformed {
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

/** Decodes the parts of a compound. A truncated or invalid part is rejected on its own, and the others are kept. */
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

/** The encryption version that grp writes, which has no padding. */
const sealVersion = 1;
/** The older version, which pads the plaintext to a multiple of `blockBytes`. grp only reads it. */
const paddedVersion = 0;
const blockBytes = 16;

/** The bytes that encryption adds: a version byte, a 12-byte nonce and a 16-byte tag. */
export const sealOverheadBytes = 29;
/** The type byte and the length byte that precede a label. */
const labelHeaderBytes = 2;

const noLabel = new Uint8Array(0);

/** Returns the label as UTF-8, or no bytes if there is no label. @throws GrpError WIRE_LABEL_SIZE */
export function labelBytes({ label }: Wrapping): Uint8Array {
  if (label === undefined || label === '') return noLabel;
  const bytes = utf8(label);
  if (bytes.length > 255) throw wireError('WIRE_LABEL_SIZE', { context: { size: bytes.length } });
  return bytes;
}

/** Writes the label and its header at the start of `target`. Writes nothing if the label is empty. */
export function writeLabel(target: Uint8Array, label: Uint8Array): void {
  if (label.length === 0) return;
  target[0] = messageTypes.label;
  target[1] = label.length;
  target.set(label, labelHeaderBytes);
}

export function labelOverheadBytes(label: Uint8Array): number {
  return label.length === 0 ? 0 : labelHeaderBytes + label.length;
}

/**
 * Checks that the first `end` bytes start with the expected label, or with no label if `label` is empty. Returns the
 * offset at which the body starts, `Malformed` on a mismatch, or undefined if more bytes are needed to decide.
 */
export function matchLabel(bytes: Uint8Array, end: number, label: Uint8Array): number | Malformed | undefined {
  if (end === 0) return undefined;
  if (label.length === 0) return bytes[0] === messageTypes.label ? malformed('label') : 0;
  if (bytes[0] !== messageTypes.label) return malformed('label');
  if (end >= 2 && bytes[1] !== label.length) return malformed('label');
  const arrivedBytes = Math.min(end - labelHeaderBytes, label.length);
  for (let index = 0; index < arrivedBytes; index++) {
    if (bytes[labelHeaderBytes + index] !== label[index]) return malformed('label');
  }
  return arrivedBytes === label.length ? labelHeaderBytes + label.length : undefined;
}

/**
 * Encrypts `plaintext`, and writes the version, nonce, ciphertext and tag at `offset`. `additional` is authenticated,
 * but is neither encrypted nor written.
 */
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

/** Reverses `sealInto`, using whichever key of the keyring fits. */
export function openSealed(sealed: Uint8Array, keyring: Keyring, additional: Uint8Array): Uint8Array | Malformed {
  const version = sealed[0];
  if (version !== sealVersion && version !== paddedVersion) return malformed('decrypt');
  const plaintext = keyring.open(sealed.subarray(1), additional);
  if (plaintext === undefined) return malformed('decrypt');
  return version === paddedVersion ? withoutPadding(plaintext) : plaintext;
}

/** Removes PKCS #7 padding, which consists of n bytes with the value n, where n is at least 1. */
function withoutPadding(plaintext: Uint8Array): Uint8Array | Malformed {
  const count = plaintext.at(-1) ?? 0;
  if (count === 0 || count > blockBytes || count > plaintext.length) return malformed('decrypt');
  const end = plaintext.length - count;
  return plaintext.subarray(end).every((byte) => byte === count) ? plaintext.subarray(0, end) : malformed('decrypt');
}
