// A faster codec for the most frequent messages, thousands of which arrive per second. The bytes are the same as those
// of the general codec (`log-messages.ts`). Texts stay bytes from the request to the response. Messages with another
// shape use the general codec. Memory comes from the pool of Node.js, because an allocation takes longer than writing a
// message.
import {
  bytesSize,
  type ByteRange,
  field,
  FieldReader,
  FieldWriter,
  keyOf,
  numberField,
  numberSize,
} from './fields.ts';
import type { MessageRecord, Outcome } from './model.ts';

/** A new chat message in the log. */
export interface LoggedSend {
  /** A key of bytes, like `tokenHash`. */
  readonly requestId: string;
  readonly atMs: number;
  readonly tokenHash: string;
  readonly room: string;
  /** UTF-8. */
  readonly text: ByteRange;
}

/** A new chat message in a client's stream. */
export class AskedSend {
  readonly requestId: ByteRange;
  /** UTF-8, like `text`. */
  readonly room: ByteRange;
  readonly text: ByteRange;

  constructor(requestId: ByteRange, room: ByteRange, text: ByteRange) {
    this.requestId = requestId;
    this.room = room;
    this.text = text;
  }
}

/** A `Command` with a `send`. */
export function encodeSend(
  { requestId, room, text }: AskedSend,
  {
    atMs,
    tokenHash,
    incarnation = '',
  }: { readonly atMs: number; readonly tokenHash: string; readonly incarnation?: string },
): Uint8Array {
  const send =
    bytesSize(tokenHash.length) + bytesSize(room.length) + bytesSize(text.length) + bytesSize(incarnation.length);
  const bytes = Buffer.allocUnsafe(bytesSize(requestId.length) + numberSize(atMs) + bytesSize(send));
  const writer = new FieldWriter(bytes)
    .bytes(field(1), requestId)
    .number(numberField(2), atMs)
    .open(field(8), send)
    .key(field(1), tokenHash)
    .bytes(field(2), room)
    .bytes(field(3), text)
    .key(field(4), incarnation);
  return writer.at === bytes.length ? bytes : bytes.subarray(0, writer.at);
}

/** Undefined: this is another command, or it has another shape. */
export function decodeSend(bytes: Uint8Array): LoggedSend | undefined {
  const reader = new FieldReader(bytes);
  const requestId = keyOf(reader.bytes(field(1)));
  const atMs = reader.number(numberField(2));
  reader.enter(field(8));
  const tokenHash = keyOf(reader.bytes(field(1)));
  const room = reader.text(field(2));
  const text = reader.utf8(field(3));
  return reader.isWhole ? { requestId, atMs, tokenHash, room, text } : undefined;
}

/** An `Outcome`. Names of rooms are plain ASCII. */
export function encodeOutcome(outcome: Outcome): Uint8Array {
  if (!outcome.ok) {
    const bytes = new Uint8Array(bytesSize(outcome.error.length));
    new FieldWriter(bytes).key(field(1), outcome.error);
    return bytes;
  }
  const { index, sequence = 0, room = '', atMs } = outcome;
  const bytes = new Uint8Array(numberSize(index) + numberSize(sequence) + bytesSize(room.length) + numberSize(atMs));
  new FieldWriter(bytes)
    .number(numberField(2), index)
    .number(numberField(3), sequence)
    .key(field(4), room)
    .number(numberField(5), atMs);
  return bytes;
}

/** Undefined: this is not the outcome of a new message. */
export function decodeSent(bytes: Uint8Array): Extract<Outcome, { ok: true }> | undefined {
  const reader = new FieldReader(bytes);
  const index = reader.number(numberField(2));
  const sequence = reader.number(numberField(3));
  const room = reader.text(field(4));
  const atMs = reader.number(numberField(5));
  return reader.isWhole ? { ok: true, index, sequence, room, atMs } : undefined;
}

/** A `ConverseRequest` with a `send`. Undefined: this is another request, or it has another shape. */
export function decodeAskedSend(bytes: Uint8Array): AskedSend | undefined {
  const reader = new FieldReader(bytes).enter(field(2));
  const requestId = reader.bytes(field(1));
  const room = reader.utf8(field(2));
  const text = reader.utf8(field(3));
  return reader.isWhole ? new AskedSend(requestId, room, text) : undefined;
}

/** A `ConverseResponse` with a `message`. `room` is the client's name of the room, in UTF-8. */
export function encodeMessageResponse(room: ByteRange, message: MessageRecord): Uint8Array {
  const size = messageSize(room, message);
  const bytes = Buffer.allocUnsafe(bytesSize(size));
  const writer = new FieldWriter(bytes).open(field(1), size);
  writeMessage(writer, room, message);
  return bytes.subarray(0, writer.at);
}

/** A `ConverseResponse` with a `sent`. */
export function encodeSentResponse(requestId: ByteRange, room: ByteRange, message: MessageRecord): Uint8Array {
  const size = messageSize(room, message);
  const sent = bytesSize(requestId.length) + bytesSize(size);
  const bytes = Buffer.allocUnsafe(bytesSize(sent));
  const writer = new FieldWriter(bytes).open(field(2), sent).bytes(field(1), requestId).open(field(2), size);
  writeMessage(writer, room, message);
  return bytes.subarray(0, writer.at);
}

function messageSize(room: ByteRange, { sequence, index, id, from, text, atMs, deleted }: MessageRecord): number {
  const texts = bytesSize(id.length * 2) + bytesSize(room.length) + bytesSize(from.length) + bytesSize(text.length);
  return texts + numberSize(atMs) + numberSize(index) + numberSize(sequence) + (deleted ? 2 : 0);
}

function writeMessage(writer: FieldWriter, room: ByteRange, message: MessageRecord): void {
  const { sequence, index, id, from, text, atMs, deleted } = message;
  writer
    .hex(field(1), id)
    .bytes(field(2), room)
    .bytes(field(3), from)
    .bytes(field(4), text)
    .number(numberField(5), atMs)
    .number(numberField(6), index)
    .number(numberField(7), sequence)
    .number(numberField(8), deleted ? 1 : 0);
}
