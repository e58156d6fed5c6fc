import { jsonCodec, type Codec } from '@grp/core';
import { fromUtf8, utf8 } from '@grp/core/internal';
import { expect, test } from 'vitest';
import type { ChatMessage } from '../src/index.ts';
import { encodeText, withValue } from '../src/messenger.ts';
import { messagesOf, openRoom } from './support/world.ts';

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

test('values arrive unchanged, also in the history of a member without a codec, and their texts are safe to print', async () => {
  const codec: Codec = { encode: (value) => utf8(String(value)), decode: fromUtf8 };
  const values = ['Jahres\u00ADbericht', '\u200F-5', '葛\u{E0100}城', 'a\tb\r\n', '\uFEFF\u001B[2Jc'];
  const texts = ['Jahresbericht', '-5', '葛\u{E0100}城', 'a b', 'c'];
  const room = await openRoom();
  await room.gather('tea', ['ann']);
  for (const nick of ['bob', 'cat', 'dan']) {
    const options = { nick, codec };
    const { messenger } = await room.add(nick, options);
    await room.settle(messenger.join('tea'));
    if (nick === 'cat') for (const value of values) messenger.send('tea', value);
    await room.world.run(500);
  }
  for (const nick of ['bob', 'cat', 'dan']) {
    const messages = messagesOf(room.chatter(nick), 'tea');
    expect(messages).toMatchObject(values.map((value, index) => ({ value, text: texts[index] })));
    expect(room.chatter(nick).messenger.group('tea').history).toEqual(messages);
  }
  expect(JSON.stringify(room.chatter('ann').events)).not.toContain('\u200F');
});
