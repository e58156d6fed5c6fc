import { jsonCodec, type Codec } from '@grp/core';
import { expect, test } from 'vitest';
import type { ChatMessage } from '../src/index.ts';
import { encodeText, withValue } from '../src/messenger.ts';

const said = (text: string): ChatMessage => ({
  type: 'message',
  group: 'tea',
  from: 'ann',
  fromId: 'ann#1' as ChatMessage['fromId'],
  text,
  sequence: 1,
  order: 'fifo',
  view: 1,
  wallMs: 0,
  isOwn: false,
  isReplay: false,
});

test('a value travels as text that people can read, and comes back', () => {
  const text = encodeText(jsonCodec, { dish: 'soupe à l’oignon', count: 2 });
  expect(text).toBe('{"dish":"soupe à l’oignon","count":2}');
  expect(withValue(jsonCodec, said(text))).toMatchObject({ text, value: { dish: 'soupe à l’oignon', count: 2 } });
});

test('a line that a person typed has no value', () => {
  const event = said('is there soup?');
  expect(withValue(jsonCodec, event)).toEqual(event);
});

test('without a codec the text is the message', () => {
  const event = said('{"dish":"soup"}');
  expect([encodeText(undefined, 'tea'), withValue(undefined, event)]).toEqual(['tea', event]);
});

test('a codec that writes no text is refused', () => {
  const binary: Codec = { encode: () => Uint8Array.of(0xff), decode: () => 0 };
  expect(() => encodeText(binary, 1)).toThrow('does not return text');
});
