import { expect, test } from 'vitest';
import { block, frame, number, open, types } from './client.ts';

test('a client may follow each small response with a window update and a ping', () => {
  const { connection, streams, receive, sent } = open();
  const reaction = [frame(types.window, 0, 0, number(20)), frame(types.ping, 0, 0, Buffer.alloc(8))];
  receive(frame(types.headers, 4, 1, block), frame(types.window, 0, 1, number(1_000_000)));
  for (let count = 0; count < 21_000; count++) {
    streams[0]?.write([Buffer.alloc(20)]);
    receive(...reaction);
    sent();
  }
  expect(connection.isOver).toBe(false);
});
