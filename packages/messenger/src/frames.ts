// Encodes and decodes what members send to each other. PROTOCOL.md specifies the formats.
//
// Each message on a link is one "frame": a byte for its kind, a byte for the length of the group's name, the name, and
// a body. The bodies of `ordering` and `agreement` frames are encoded by `@grp/ordering` and `@grp/tracker`, and the
// others here. This file also encodes the `Payload`, which is a chat message as it is handed to `@grp/ordering`.
//
// The "tracker" is the server that admits members to groups. It publishes numbered member lists ("views"), and gives
// each member a "ticket", a signed statement that the member and its public key belong to the group.
//
// All input comes from the network, so the decoders return undefined for invalid bytes instead of throwing, and they
// sanitize the texts of messages for printing on a terminal.
import { sanitizeText, type NodeId } from '@grp/core';
import { fromUtf8, joined, utf8 } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { GroupOrder } from '@grp/tracker';
import { checkName } from '@grp/tracker/internal';
import type { ChatMessage } from './api.ts';

/** The first byte of every frame. If a kind is removed, its number must not be reused. */
export const frameKinds = {
  /** Starts the handshake (channels.ts) with the sender's ticket and a random nonce that the receiver must sign. */
  hello: 1,
  /** The signature over the nonce of a hello. It authenticates the sender's later frames on this link. */
  proof: 2,
  /** A message of the protocol that multicasts the chat messages and puts them in order. */
  ordering: 3,
  /** A message of the protocol with which the members agree on a view while the tracker is unreachable. */
  agreement: 4,
  /** A ping and its pong check the path to a peer, and measure the round-trip time and the clock offset. */
  ping: 5,
  pong: 6,
  /** A joining member asks for the group's recent messages, and gets them in a `history` frame. */
  'history-ask': 7,
  history: 8,
} as const;

export type FrameKind = keyof typeof frameKinds;

const kindOf = new Map<number, FrameKind>(
  (Object.keys(frameKinds) as FrameKind[]).map((kind) => [frameKinds[kind], kind]),
);

export const nonceBytes = 16;
/** The length of a group's name must fit into one byte. */
const groupBytesMax = 255;

export interface Frame {
  readonly kind: FrameKind;
  /** The group's name, normalized by `foldName` so that different spellings compare equal. */
  readonly group: string;
  readonly body: Uint8Array;
}

/** Returns the header, which is the same for all frames of one kind in one group. */
export function frameHead(kind: FrameKind, group: string): Uint8Array {
  const name = utf8(group).subarray(0, groupBytesMax);
  return joined([Uint8Array.of(frameKinds[kind], name.length), name]);
}

export function decodeFrame(bytes: Uint8Array, names: GroupNames = new GroupNames()): Frame | undefined {
  const kind = kindOf.get(bytes[0] ?? 0);
  const length = bytes[1] ?? 0;
  if (kind === undefined || length === 0 || bytes.length < 2 + length) return undefined;
  const group = names.read(bytes, 2, 2 + length);
  return group === undefined ? undefined : { kind, group, body: bytes.subarray(2 + length) };
}

/** Decodes group names. It caches the last name, because most frames are for the same group as the previous frame. */
export class GroupNames {
  #bytes = new Uint8Array(0);
  #name: string | undefined;

  read(bytes: Uint8Array, from: number, to: number): string | undefined {
    if (!this.#isCached(bytes, from, to)) {
      this.#bytes = bytes.slice(from, to);
      this.#name = fromUtf8(this.#bytes);
    }
    return this.#name;
  }

  #isCached(bytes: Uint8Array, from: number, to: number): boolean {
    const last = this.#bytes;
    if (last.length !== to - from) return false;
    for (let index = 0; index < last.length; index++) if (last[index] !== bytes[from + index]) return false;
    return true;
  }
}

const helloVersion = 1;

export interface Hello {
  readonly ticket: string;
  readonly nonce: Uint8Array;
  /** True if the receiver must respond with its own hello. */
  readonly isAsking: boolean;
  /**
   * Only in a response: the source address of the hello that it answers. A member behind a NAT learns its public
   * address from this.
   */
  readonly seen?: string | undefined;
}

export function encodeHello({ ticket, nonce, isAsking, seen }: Hello): Uint8Array {
  const writer = new ByteWriter();
  writer
    .u8(helloVersion)
    .u8(isAsking ? 1 : 0)
    .raw(nonce)
    .text16(ticket);
  return (seen === undefined ? writer : writer.text16(seen)).finish();
}

export function decodeHello(body: Uint8Array): Hello | undefined {
  const reader = new ByteReader(body);
  const version = reader.u8();
  const isAsking = reader.u8() === 1;
  const nonce = reader.raw(nonceBytes).slice();
  const ticket = reader.text16();
  if (version < helloVersion || reader.isBroken) return undefined;
  // Only a response has `seen`. In other hellos, this read fails and returns an empty string, which is why `isBroken`
  // is checked before it. Further bytes are ignored, so that newer versions can append fields.
  const seen = reader.text16();
  return { ticket, nonce, isAsking, seen: seen === '' ? undefined : seen };
}

/**
 * Returns the bytes that `prover` signs to authenticate itself to `verifier`. They name the group and both members, so
 * the signature cannot be reused in another group or towards another member.
 */
export function proofBytes(given: {
  readonly group: string;
  readonly prover: string;
  readonly verifier: string;
  readonly nonce: Uint8Array;
}): Uint8Array {
  const { group, prover, verifier, nonce } = given;
  return new ByteWriter()
    .text16('grp-messenger-proof-1')
    .text16(group)
    .text16(prover)
    .text16(verifier)
    .raw(nonce)
    .finish();
}

export interface Ping {
  /** When the ping was sent, in milliseconds by the monotonic clock of its sender. The pong echoes this value. */
  readonly askedAt: number;
}

export interface Pong extends Ping {
  /** When the pong was sent, in milliseconds by the monotonic clock of its sender. */
  readonly answeredAt: number;
}

export function encodePing({ askedAt }: Ping): Uint8Array {
  return new ByteWriter(8).f64(askedAt).finish();
}

export function decodePing(body: Uint8Array): Ping | undefined {
  const reader = new ByteReader(body);
  const askedAt = reader.f64();
  return reader.isBroken ? undefined : { askedAt };
}

export function encodePong({ askedAt, answeredAt }: Pong): Uint8Array {
  return new ByteWriter(16).f64(askedAt).f64(answeredAt).finish();
}

export function decodePong(body: Uint8Array): Pong | undefined {
  const reader = new ByteReader(body);
  const askedAt = reader.f64();
  const answeredAt = reader.f64();
  return reader.isBroken || !Number.isFinite(answeredAt) ? undefined : { askedAt, answeredAt };
}

export interface HistoryAsk {
  /** Asks for messages that were delivered before this view. */
  readonly view: number;
  /** How many messages to send at most. The newest ones are sent. */
  readonly count: number;
}

export function encodeHistoryAsk({ view, count }: HistoryAsk): Uint8Array {
  return new ByteWriter().f64(view).u32(count).finish();
}

export function decodeHistoryAsk(body: Uint8Array): HistoryAsk | undefined {
  const reader = new ByteReader(body);
  const view = readCount(reader);
  const count = reader.u32();
  return reader.isBroken ? undefined : { view, count };
}

/** The text of a message. */
interface Content {
  /** Safe to print. */
  readonly text: string;
  /** What the sender wrote, if that differs from `text`. A codec decodes this, and the history passes it on. */
  readonly original?: string;
}

/** A message as it is stored in the history. `original` is removed before the application sees it. */
export type KeptMessage = ChatMessage & Content;

/** Sanitizes a text, and also keeps the original if it differs and is no longer than `lengthMax`. */
function contentOf(original: string, lengthMax: number): Content {
  const text = safeText(original, lengthMax).trimEnd();
  return text === original || original.length > lengthMax ? { text } : { text, original };
}

/** Encodes the response to a `history-ask`. `view` repeats the number in the request. */
export function encodeHistory(view: number, messages: readonly KeptMessage[]): Uint8Array {
  const writer = new ByteWriter().f64(view).u32(messages.length);
  for (const { fromId, from, sequence, view: messageView, wallMs, text, original = text } of messages) {
    writer.text16(fromId).text16(from).f64(sequence).f64(messageView).f64(wallMs).text16(original);
  }
  return writer.finish();
}

export interface HistoryOptions {
  readonly group: string;
  readonly order: GroupOrder;
  readonly self: NodeId;
  /** The number of messages that were requested. A response with more is invalid. */
  readonly countMax: number;
  readonly textBytesMax: number;
}

/** Decodes the response to a `history-ask`, and marks its messages as replays. */
export function decodeHistory(
  body: Uint8Array,
  { group, order, self, countMax, textBytesMax }: HistoryOptions,
): { readonly view: number; readonly messages: readonly KeptMessage[] } | undefined {
  const reader = new ByteReader(body);
  const view = readCount(reader);
  const count = reader.u32();
  if (reader.isBroken || count > countMax) return undefined;
  const messages: KeptMessage[] = [];
  for (let index = 0; index < count; index++) {
    const fromId = reader.text16() as NodeId;
    const name = checkName(reader.text16());
    const sequence = readCount(reader);
    const messageView = readCount(reader);
    const wallMs = safeWallMs(reader.f64());
    const content = contentOf(reader.text16(), textBytesMax);
    // `checkName` returns a string for an invalid nick. The tracker would not have accepted that nick, so the response
    // must be forged. The same goes for an id of more than 64 characters.
    if (reader.isBroken || typeof name === 'string' || fromId.length > 64) return undefined;
    const isOwn = fromId === self;
    const details = { sequence, order, view: messageView, wallMs, isOwn, isReplay: true };
    messages.push({ type: 'message', group, from: name.name, fromId, ...content, ...details });
  }
  // `whole` returns undefined if any bytes are left over.
  return reader.whole({ view, messages });
}

/** Reads a non-negative integer that is stored as a float64. Any other value marks the reader as broken. */
function readCount(reader: ByteReader): number {
  const value = reader.f64();
  return Number.isSafeInteger(value) && value >= 0 ? value : reader.fail(0);
}

const textVersion = 1;
/** The size of a payload's header: one byte for the version, and eight each for `sentAt` and `wallMs`. */
const headBytes = 17;

/** The content of a message in a group. */
export interface Payload extends Content {
  /**
   * When the message was sent, in milliseconds by the sender's monotonic clock. It is used to measure latency, and is
   * not validated, so it may be any number.
   */
  readonly sentAt: number;
  /**
   * When the message was sent, in milliseconds since 1970 by the tracker's clock. 0 if the sender's value is invalid.
   */
  readonly wallMs: number;
}

export function encodePayload({ text, sentAt, wallMs }: Payload): Uint8Array {
  const textBytes = utf8(text);
  const bytes = new Uint8Array(headBytes + textBytes.length);
  const view = new DataView(bytes.buffer);
  view.setUint8(0, textVersion);
  view.setFloat64(1, sentAt);
  view.setFloat64(9, wallMs);
  bytes.set(textBytes, headBytes);
  return bytes;
}

export function decodePayload(bytes: Uint8Array, textBytesMax: number): Payload | undefined {
  if (bytes.length < headBytes || bytes[0] !== textVersion) return undefined;
  const text = fromUtf8(bytes.subarray(headBytes));
  if (text === undefined) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, headBytes);
  return { ...contentOf(text, textBytesMax), sentAt: view.getFloat64(1), wallMs: safeWallMs(view.getFloat64(9)) };
}

/**
 * Removes terminal control characters, replaces line breaks with spaces, and truncates the text to `lengthMax` UTF-16
 * code units.
 */
export function safeText(text: string, lengthMax: number): string {
  return sanitizeText(text, { lengthMax });
}

/** Returns 0 for a time that a `Date` cannot represent. */
function safeWallMs(wallMs: number): number {
  return Math.abs(wallMs) <= 8.64e15 ? wallMs : 0;
}
