// Hand-written codecs for the hot path, which is sending a chat message. Each step has its own functions:
//
//   client → server   ConverseRequest with `send`       decodeAskedSend
//   server → log      Command with `send`               encodeSend, decodeSend
//   log → server      Outcome                           encodeOutcome, decodeSent
//   server → sender   ConverseResponse with `sent`      encodeSentResponse
//   server → readers  ConverseResponse with `message`   encodeMessageResponse
//
// The bytes are the same as those of the general codecs in messages.ts and log-messages.ts, and the field numbers come
// from chat.proto and log-messages.ts. The decoders accept only the usual fields in the usual order. For anything else
// they return undefined, and the caller falls back to the general codec.
//
// The text of a message stays in UTF-8 all the way, and is not converted to a string and back. Commands and responses
// are written into Node's buffer pool (`Buffer.allocUnsafe`), because a fresh allocation takes longer than the
// encoding.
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

/** A `send` command, as decoded from the log. */
export interface LoggedSend {
  /** This id and `tokenHash` have one character for each byte (see `keyOf`). */
  readonly requestId: string;
  readonly atMs: number;
  readonly tokenHash: string;
  readonly room: string;
  readonly text: ByteRange;
}

/** A client's request to send a message. The room's name and the text are UTF-8 bytes. */
export class AskedSend {
  readonly requestId: ByteRange;
  readonly room: ByteRange;
  readonly text: ByteRange;

  constructor(requestId: ByteRange, room: ByteRange, text: ByteRange) {
    this.requestId = requestId;
    this.room = room;
    this.text = text;
  }
}

/** Encodes a `Command` with a `send`. */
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

/** Decodes a `Command` with a `send`. Returns undefined for other commands, and for a `send` with an `incarnation`. */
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

/** Encodes the `Outcome` of any command. Error strings and room names are ASCII, so they can be written with `key`. */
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

/** Decodes the `Outcome` of a successful `send`. Returns undefined for any other outcome. */
export function decodeSent(bytes: Uint8Array): Extract<Outcome, { ok: true }> | undefined {
  const reader = new FieldReader(bytes);
  const index = reader.number(numberField(2));
  const sequence = reader.number(numberField(3));
  const room = reader.text(field(4));
  const atMs = reader.number(numberField(5));
  return reader.isWhole ? { ok: true, index, sequence, room, atMs } : undefined;
}

/** Decodes a `ConverseRequest` with a `send`. Returns undefined for other requests, or if `incarnation` is set. */
export function decodeAskedSend(bytes: Uint8Array): AskedSend | undefined {
  const reader = new FieldReader(bytes).enter(field(2));
  const requestId = reader.bytes(field(1));
  const room = reader.utf8(field(2));
  const text = reader.utf8(field(3));
  return reader.isWhole ? new AskedSend(requestId, room, text) : undefined;
}

/** Encodes a `ConverseResponse` with a `message`. `room` is the client's name for the room, in UTF-8. */
export function encodeMessageResponse(room: ByteRange, message: MessageRecord): Uint8Array {
  const size = messageSize(room, message);
  const bytes = Buffer.allocUnsafe(bytesSize(size));
  const writer = new FieldWriter(bytes).open(field(1), size);
  writeMessage(writer, room, message);
  return bytes.subarray(0, writer.at);
}

/** Encodes a `ConverseResponse` with a `sent`, which acknowledges a message to its sender. */
export function encodeSentResponse(requestId: ByteRange, room: ByteRange, message: MessageRecord): Uint8Array {
  const size = messageSize(room, message);
  const sent = bytesSize(requestId.length) + bytesSize(size);
  const bytes = Buffer.allocUnsafe(bytesSize(sent));
  const writer = new FieldWriter(bytes).open(field(2), sent).bytes(field(1), requestId).open(field(2), size);
  writeMessage(writer, room, message);
  return bytes.subarray(0, writer.at);
}

function messageSize(room: ByteRange, message: MessageRecord): number {
  const { sequence, skipped = 0, index, id, from, text, atMs, deleted } = message;
  const texts = bytesSize(id.length * 2) + bytesSize(room.length) + bytesSize(from.length) + bytesSize(text.length);
  return texts + numberSize(atMs) + numberSize(index) + numberSize(sequence) + (deleted ? 2 : 0) + numberSize(skipped);
}

function writeMessage(writer: FieldWriter, room: ByteRange, message: MessageRecord): void {
  const { sequence, skipped = 0, index, id, from, text, atMs, deleted } = message;
  writer
    .hex(field(1), id)
    .bytes(field(2), room)
    .bytes(field(3), from)
    .bytes(field(4), text)
    .number(numberField(5), atMs)
    .number(numberField(6), index)
    .number(numberField(7), sequence)
    .number(numberField(8), deleted ? 1 : 0)
    .number(numberField(9), skipped);
}
