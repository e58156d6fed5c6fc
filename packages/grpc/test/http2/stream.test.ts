// The phases of a response that has to wait for its client.
import { expect, test } from 'vitest';
import type { Http2Stream } from '../../src/http2/stream.ts';
import { block, frame, number, open, setting, types } from './client.ts';

/** Opens a stream whose request is complete and whose send window is empty. */
function withoutWindow() {
  const client = open();
  client.receive(frame(types.settings, 0, 0, setting(4, 0)), frame(types.headers, 5, 1, block));
  client.sent();
  const grant = (bytes: number): void => client.receive(frame(types.window, 0, 1, number(bytes)));
  const drains = (): number => client.heard.filter((event) => event === '1 drains').length;
  return { ...client, stream: client.streams[0] as Http2Stream, grant, drains };
}

test('the owner gets one onDrain each time that all waiting data has been sent', () => {
  const { stream, grant, drains } = withoutWindow();
  for (const round of [1, 2]) {
    expect([stream.write([Buffer.from('ab')]), stream.write([Buffer.from('cd')])]).toEqual([false, false]);
    grant(3);
    expect(drains()).toBe(round - 1);
    grant(1);
    expect(drains()).toBe(round);
  }
});

test('the trailers follow all waiting data, even data that is written after the end', () => {
  const { stream, grant, sent, drains, pool } = withoutWindow();
  stream.write([Buffer.from('ab')]);
  stream.end(block);
  stream.write([Buffer.from('c'), Buffer.alloc(0), Buffer.from('d')]);
  expect(sent()).toEqual([]);
  grant(10);
  expect(sent()).toMatchObject([
    { type: types.data, content: Buffer.from('abcd') },
    { type: types.headers, flags: 5 },
  ]);
  expect([drains(), pool.used]).toEqual([0, 0]);
});

test('a stream that was reset frees its waiting data, and sends nothing more', () => {
  const { stream, receive, sent, pool } = withoutWindow();
  stream.write([Buffer.alloc(10), Buffer.alloc(10), Buffer.alloc(10), Buffer.alloc(5_000)]);
  receive(frame(types.reset, 0, 1, number(8)));
  stream.respond(block);
  expect(stream.write([Buffer.from('late')])).toBe(false);
  stream.end(block);
  expect([sent(), pool.used]).toEqual([[], 0]);
});
