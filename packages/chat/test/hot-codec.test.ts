// What is encoded by hand is byte for byte what the tables and the generated code give, and is read by them; and the other way round.
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { decodeShape, encodeShape } from '@grp/core/internal';
import { describe, expect, test } from 'vitest';
import { ConverseRequestSchema } from './gen/grp/chat/v1/chat_pb.ts';
import { Command, OutcomeRecord, outcomeRecord } from '../src/log-messages.ts';
import { ConverseResponse } from '../src/messages.ts';
import { ByteRange, keyOf, decodeText, utf8 } from '../src/fields.ts';
import {
  AskedSend,
  decodeAskedSend,
  decodeSend,
  decodeSent,
  encodeMessageResponse,
  encodeOutcome,
  encodeSend,
  encodeSentResponse,
} from '../src/hot-codec.ts';
import { type MessageRecord, hex, type Outcome } from '../src/model.ts';
import { messageOf } from '../src/server/server.ts';

const texts = ['hello', 'Grüße, 世界 👋', '\uFEFFwith a mark', 'x'.repeat(4_096), 'lone \uD800 half'];
const requestId = Uint8Array.from({ length: 16 }, (_, at) => at * 17);
const tokenHash = new Uint8Array(32).fill(200);
const idRange = new ByteRange(requestId);
const tokenKey = keyOf(new ByteRange(tokenHash));

function generated(room: string, text: string, atMs: number): Uint8Array {
  const change = { case: 'send', value: { tokenHash, room, text } } as const;
  return encodeShape(Command, { requestId, atMs, change });
}

describe.each(texts)('a message %#', (text) => {
  test('in the log', () => {
    for (const atMs of [1, 127, 128, 1_795_000_000_000, Number.MAX_SAFE_INTEGER]) {
      const bytes = encodeSend(new AskedSend(idRange, utf8('general'), utf8(text)), { atMs, tokenHash: tokenKey });
      expect(new Uint8Array(bytes)).toEqual(generated('general', text, atMs));
      const { change } = decodeShape(Command, bytes) as Command;
      const value = change.case === 'send' ? change.value : undefined;
      const read = decodeSend(bytes);
      expect({ ...read, text: decodeText(read?.text ?? utf8('')) }).toEqual({
        requestId: keyOf(idRange),
        atMs,
        tokenHash: tokenKey,
        room: 'general',
        text: value?.text,
      });
    }
  });

  test('as a client asks for it', () => {
    const request = { case: 'send', value: { requestId, room: 'general', text } } as const;
    const bytes = toBinary(ConverseRequestSchema, create(ConverseRequestSchema, { request }));
    const read = fromBinary(ConverseRequestSchema, bytes).request;
    const asked = decodeAskedSend(bytes);
    expect(asked?.requestId.view()).toEqual(requestId);
    expect(decodeText(asked?.room ?? utf8(''))).toBe('general');
    expect(decodeText(asked?.text ?? utf8(''))).toBe(read.case === 'send' ? read.value.text : undefined);
  });

  test.each([true, false])('as it gets a response (deleted: %s)', (deleted) => {
    const id = keyOf(new ByteRange(new Uint8Array(16).fill(0xab)));
    const common = { atMs: 7, index: 300, sequence: 1, deleted };
    const record: MessageRecord = { id, from: utf8('ann'), text: utf8(text), ...common };
    const message = { id: hex(id), from: 'ann', text: decodeText(record.text) ?? '', ...common };
    const travelling = messageOf({ room: '@bob', message });
    const response = { case: 'message', value: travelling } as const;
    expect(new Uint8Array(encodeMessageResponse(utf8('@bob'), record))).toEqual(
      encodeShape(ConverseResponse, { response }),
    );
    const sent = { case: 'sent', value: { requestId, message: travelling } } as const;
    expect(new Uint8Array(encodeSentResponse(idRange, utf8('@bob'), record))).toEqual(
      encodeShape(ConverseResponse, { response: sent }),
    );
  });
});

test('outcomes', () => {
  const outcomes: Outcome[] = [
    { ok: true, index: 300, sequence: 5, room: 'general', atMs: 1_795_000_000_000 },
    { ok: true, index: 1, atMs: 2 },
    { ok: true, index: 1, atMs: 2, room: 'general' },
    { ok: false, error: 'text-too-long' },
  ];
  for (const outcome of outcomes) {
    expect(encodeOutcome(outcome)).toEqual(encodeShape(OutcomeRecord, outcomeRecord(outcome)));
  }
  expect(decodeSent(encodeOutcome(outcomes[0] as Outcome))).toEqual(outcomes[0]);
  for (const outcome of outcomes.slice(1)) expect(decodeSent(encodeOutcome(outcome))).toBeUndefined();
});

test('bytes that are cut off, longer, or of another kind are left to the tables', () => {
  const whole = generated('general', 'hello', 5);
  for (let length = 0; length < whole.length; length++) expect(decodeSend(whole.subarray(0, length))).toBeUndefined();
  expect(decodeSend(new Uint8Array([...whole, 0]))).toBeUndefined();
  const join = { case: 'join', value: { tokenHash, room: 'general' } } as const;
  const other = encodeShape(Command, { requestId, atMs: 1, change: join });
  expect(decodeSend(other)).toBeUndefined();
  const torn = whole.with(whole.length - 1, 0xff); // no UTF-8
  expect(decodeSend(torn)).toBeUndefined();
  for (let byte = 0; byte < 256; byte++) expect(() => decodeSend(whole.with(1, byte))).not.toThrow();
});
