import { sanitizeText, type NodeId } from '@grp/core';
import { ByteReader, ByteWriter, fromUtf8, joined, utf8 } from '@grp/core/wire';
import type { GroupOrder } from '@grp/tracker';
import { checkName } from '@grp/tracker/protocol';
import type { ChatMessage } from './api.ts';

/** The first byte of every frame. The number of a removed kind is never used again. */
export const frameKinds = {
  /** The ticket of the sender, and a random number that the receiver must sign. */
  hello: 1,
  /** The signature of the number in a hello. After it, frames on this link are from an authenticated member. */
  proof: 2,
  ordering: 3,
  agreement: 4,
  ping: 5,
  pong: 6,
  'history-ask': 7,
  history: 8,
} as const;

export type FrameKind = keyof typeof frameKinds;

const kindOf = new Map<number, FrameKind>(
  (Object.keys(frameKinds) as FrameKind[]).map((kind) => [frameKinds[kind], kind]),
);

/** Bytes of a frame without its head. */
export const nonceBytes = 16;
const groupBytesMax = 255;

export interface Frame {
  readonly kind: FrameKind;
  /** Folded name. */
  readonly group: string;
  readonly body: Uint8Array;
}

/** The start of every frame of one kind in one group. */
export function frameHead(kind: FrameKind, group: string): Uint8Array {
  const name = utf8(group).subarray(0, groupBytesMax);
  return joined([Uint8Array.of(frameKinds[kind], name.length), name]);
}

/** Undefined: not a valid frame. */
export function decodeFrame(bytes: Uint8Array, names: GroupNames = new GroupNames()): Frame | undefined {
  const kind = kindOf.get(bytes[0] ?? 0);
  const length = bytes[1] ?? 0;
  if (kind === undefined || length === 0 || bytes.length < 2 + length) return undefined;
  const group = names.read(bytes, 2, 2 + length);
  return group === undefined ? undefined : { kind, group, body: bytes.subarray(2 + length) };
}

/** Decodes names of groups. Most frames have the same name as the one before, which is not decoded again. */
export class GroupNames {
  #bytes = new Uint8Array(0);
  #name: string | undefined;

  read(bytes: Uint8Array, from: number, to: number): string | undefined {
    if (!this.#isLast(bytes, from, to)) {
      this.#bytes = bytes.slice(from, to);
      this.#name = fromUtf8(this.#bytes);
    }
    return this.#name;
  }

  #isLast(bytes: Uint8Array, from: number, to: number): boolean {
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
  /** The receiver must respond with a hello. */
  readonly isAsking: boolean;
  /** If this hello is a response: the address from which the other hello came. */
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
  // A hello that is no response ends here. Newer versions may add fields at the end.
  const seen = reader.text16();
  return { ticket, nonce, isAsking, seen: seen === '' ? undefined : seen };
}

/** What a member signs: its own id, the id of the verifier, the group, and the random number. */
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
  /** By the clock of the member that asks, in ms. */
  readonly askedAt: number;
}

export interface Pong extends Ping {
  /** By the clock of the member that responds, in ms. */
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

/** A message as a member keeps it. Programs get it without `original`. */
export type KeptMessage = ChatMessage & Content;

function contentOf(original: string, lengthMax: number): Content {
  const text = safeText(original, lengthMax).trimEnd();
  return text === original || original.length > lengthMax ? { text } : { text, original };
}

export function encodeHistory(view: number, messages: readonly KeptMessage[]): Uint8Array {
  const writer = new ByteWriter().f64(view).u32(messages.length);
  for (const { fromId, from, sequence, view: at, wallMs, text, original = text } of messages) {
    writer.text16(fromId).text16(from).f64(sequence).f64(at).f64(wallMs).text16(original);
  }
  return writer.finish();
}

export interface HistoryOptions {
  readonly group: string;
  readonly order: GroupOrder;
  readonly self: NodeId;
  /** The most messages that were requested. A response with more is invalid. */
  readonly countMax: number;
  readonly textBytesMax: number;
}

/** Undefined: not a valid history. All texts are made safe to print. */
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
    const at = readCount(reader);
    const wallMs = safeWallMs(reader.f64());
    const content = contentOf(reader.text16(), textBytesMax);
    // The tracker would not accept such a name, so the response is forged.
    if (reader.isBroken || typeof name === 'string' || fromId.length > 64) return undefined;
    const isOwn = fromId === self;
    const position = { sequence, order, view: at, wallMs, isOwn, isReplay: true };
    messages.push({ type: 'message', group, from: name.name, fromId, ...content, ...position });
  }
  return reader.whole({ view, messages });
}

/** A whole number that is stored as a floating-point number. */
function readCount(reader: ByteReader): number {
  const value = reader.f64();
  return Number.isSafeInteger(value) && value >= 0 ? value : reader.fail(0);
}

const textVersion = 1;
/** Version, and two numbers of eight bytes. */
const headBytes = 17;

/** The content of a message in a group. */
export interface Payload extends Content {
  /** By the sender's monotonic clock, in ms, to measure the latency. It may be any number. */
  readonly sentAt: number;
  /** Ms since 1970, by the tracker's clock. 0 if the sender gave an invalid time. */
  readonly wallMs: number;
}

export function encodePayload({ text, sentAt, wallMs }: Payload): Uint8Array {
  const said = utf8(text);
  const bytes = new Uint8Array(headBytes + said.length);
  const view = new DataView(bytes.buffer);
  view.setUint8(0, textVersion);
  view.setFloat64(1, sentAt);
  view.setFloat64(9, wallMs);
  bytes.set(said, headBytes);
  return bytes;
}

/** Undefined: not a valid message. The text is made safe to print. */
export function decodePayload(bytes: Uint8Array, textBytesMax: number): Payload | undefined {
  if (bytes.length < headBytes || bytes[0] !== textVersion) return undefined;
  const text = fromUtf8(bytes.subarray(headBytes));
  if (text === undefined) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, headBytes);
  return { ...contentOf(text, textBytesMax), sentAt: view.getFloat64(1), wallMs: safeWallMs(view.getFloat64(9)) };
}

/**
 * Removes control characters for terminals, and replaces line breaks with spaces. Cuts the text to `lengthMax` UTF-16
 * units.
 */
export function safeText(text: string, lengthMax: number): string {
  return sanitizeText(text, { lengthMax });
}

/** Returns 0 for an invalid time. */
function safeWallMs(wallMs: number): number {
  return Math.abs(wallMs) <= 8.64e15 ? wallMs : 0;
}
