import { expect, test } from 'vitest';
import { ByteRange, keyOf, utf8 } from '../src/fields.ts';
import { MessageIds } from '../src/message-ids.ts';
import { MessageList } from '../src/model.ts';

function idOf(number: number): string {
  const bytes = new Uint8Array(16);
  new DataView(bytes.buffer).setUint32(12, number);
  return keyOf(new ByteRange(bytes));
}

test('each message is found by its id in its own room, and no other id is', () => {
  const ids = new MessageIds();
  const rooms = [new MessageList('one'), new MessageList('two')] as const;
  const count = 5_000;
  for (let number = 0; number < count; number++) {
    const room = rooms[(number % 2) as 0 | 1];
    const message = { sequence: room.length + 1, index: number + 1, id: idOf(number), atMs: 1, deleted: false };
    ids.add(message.id, room.append({ ...message, from: utf8('ann'), text: utf8('hello') }));
  }
  const wrong = Array.from({ length: count }, (_, number) => number).filter((number) => {
    const page = ids.pageOf(idOf(number));
    const isFound = page?.room === (number % 2 === 0 ? 'one' : 'two') && page?.find(idOf(number))?.index === number + 1;
    return !isFound || ids.has(idOf(count + number));
  });
  expect(wrong).toEqual([]);
});

test('the ids of forgotten messages are gone, and the others stay while the table is rebuilt', () => {
  const [ids, room] = [new MessageIds(), new MessageList('one')];
  for (let sequence = 1; sequence <= 5_000; sequence++) {
    const message = { sequence, index: sequence, id: idOf(sequence), atMs: 1, deleted: false };
    ids.add(message.id, room.append({ ...message, from: utf8('ann'), text: utf8('hello') }));
    room.forget(sequence - 300);
  }
  const all = Array.from({ length: 5_000 }, (_, at) => at + 1);
  expect(all.filter((sequence) => ids.has(idOf(sequence)))).toEqual(all.slice(-300));
});
