// The server's side of HTTP/2, byte by byte: frames go in, frames come out.
import { describe, expect, test } from 'vitest';
import { literalHeader } from '../../src/http2/headers.ts';
import type { Http2Stream } from '../../src/http2/stream.ts';
import { block, frame, number, open, preface, setting, types } from './client.ts';

test('it begins with its settings and acknowledges those of the client', () => {
  const { sent, receive } = open({ isGreeted: false });
  expect(sent()[0]).toMatchObject({ type: types.settings, flags: 0, stream: 0 });
  receive(preface, frame(types.settings, 0, 0, setting(4, 100)));
  expect(sent()).toMatchObject([{ type: types.settings, flags: 1, stream: 0 }]);
});

test('a request is the same however its bytes are cut', () => {
  const request = [preface, frame(types.settings, 0, 0), frame(types.headers, 4, 1, block)];
  const bytes = Buffer.concat([...request, frame(types.data, 1, 1, Buffer.from('hello'))]);
  for (const size of [1, 2, 7, 30, bytes.length]) {
    const { receive, heard, streams } = open({ isGreeted: false });
    for (let at = 0; at < bytes.length; at += size) receive(bytes.subarray(at, at + size));
    expect(heard).toEqual(['1: hello', '1 ends']);
    expect(streams[0]?.headers.get(':method')).toBe('POST');
  }
});

test('headers may come in parts, with padding and a priority', () => {
  const { streams, receive } = open();
  const [first, rest] = [Buffer.of(2, 0, 0, 0, 0, 16, 0x83, 0, 0), Buffer.of(0x86)];
  receive(frame(types.headers, 8 | 32 | 1, 1, first), frame(types.more, 0, 1), frame(types.more, 4, 1, rest));
  expect(Object.fromEntries(streams[0]?.headers ?? [])).toEqual({ ':method': 'POST', ':scheme': 'http' });
});

test('a response waits for the windows of its stream and of the connection', () => {
  const { streams, heard, receive, sent, connection } = open();
  receive(frame(types.settings, 0, 0, setting(4, 5)), frame(types.headers, 5, 1, block));
  sent();
  const [stream] = streams as [Http2Stream];
  expect(stream.write([Buffer.from('hello '), Buffer.from('world')])).toBe(false);
  stream.end(block);
  expect(sent().map(({ content }) => content.toString())).toEqual(['hello']);
  receive(frame(types.window, 0, 1, number(3)));
  expect(sent().map(({ content }) => content.toString())).toEqual([' wo']);
  receive(frame(types.settings, 0, 0, setting(4, 100)));
  expect(sent()).toMatchObject([{ type: types.settings }, { type: types.data }, { type: types.headers, flags: 5 }]);
  expect(heard).toEqual(['1 ends']);
  connection.shutDown();
  expect(connection.isOver).toBe(true);
});

test('a blocked socket stops responses, and a stream hears when it may continue', () => {
  const { connection, streams, heard, receive, sent } = open();
  receive(frame(types.headers, 4, 1, block));
  connection.setBlocked(true);
  expect(streams[0]?.write([Buffer.from('late')])).toBe(false);
  expect(sent()).toEqual([]);
  connection.setBlocked(false);
  expect(sent().map(({ content }) => content.toString())).toEqual(['late']);
  expect(heard).toEqual(['1 drains']);
});

test('a response that ends before its request tells the client to stop', () => {
  const { streams, receive, sent, heard } = open();
  receive(frame(types.headers, 4, 1, block));
  streams[0]?.end(block);
  expect(sent()).toMatchObject([
    { type: types.headers, flags: 5 },
    { type: types.reset, content: number(0) },
  ]);
  receive(frame(types.data, 1, 1, Buffer.from('on its way')));
  expect(heard).toEqual([]);
});

test('windows grow again as data comes in', () => {
  const { receive, sent } = open();
  receive(frame(types.headers, 4, 1, block));
  const data = frame(types.data, 0, 1, Buffer.alloc(16_384));
  for (let count = 0; count < 1_026; count++) receive(data);
  const grants = sent().filter(({ type }) => type === types.window);
  expect(grants.filter(({ stream }) => stream === 0)).toHaveLength(2);
  expect(grants.filter(({ stream }) => stream === 1)).toHaveLength(7);
});

test('after its goodbye it refuses new calls, and ends after the last one', () => {
  const { connection, streams, receive, sent } = open();
  receive(frame(types.headers, 5, 1, block));
  connection.shutDown();
  receive(frame(types.headers, 5, 3, block));
  expect(sent()).toMatchObject([{ type: types.goAway }, { type: types.reset, stream: 3, content: number(7) }]);
  expect(connection.isOver).toBe(false);
  streams[0]?.end(block);
  expect(connection.isOver).toBe(true);
});

test('it refuses one call more than it takes at once', () => {
  const { receive, sent, streams } = open({ streamsMax: 2 });
  receive(frame(types.headers, 5, 1, block), frame(types.headers, 5, 3, block), frame(types.headers, 5, 5, block));
  expect(sent()).toMatchObject([{ type: types.reset, stream: 5, content: number(7) }]);
  expect(streams).toHaveLength(2);
});

test('a client that is gone ends its calls', () => {
  const { connection, streams, heard, receive } = open();
  receive(frame(types.headers, 4, 1, block), frame(types.headers, 4, 3, block), frame(types.reset, 0, 1, number(8)));
  connection.close();
  expect(heard).toEqual(['1 is cancelled', '3 is cancelled']);
  expect(streams[0]?.write([block])).toBe(false);
});

describe('a client that breaks the rules of RFC 9113 is told so, and its connection ends', () => {
  const opened = frame(types.headers, 4, 1, block);
  test.each([
    ['data for the connection', 1, [frame(types.data, 0, 0)]],
    ['data for a stream that is not open', 1, [frame(types.data, 0, 1)]],
    ['data after the end', 5, [frame(types.headers, 5, 1, block), frame(types.data, 0, 1, block)]],
    ['more padding than content', 1, [opened, frame(types.data, 8, 1, Buffer.of(5, 0))]],
    ['a stream of the server', 1, [frame(types.headers, 4, 2, block)]],
    ['a stream that is opened twice', 1, [opened, opened]],
    [
      'a frame inside of a header block',
      1,
      [frame(types.headers, 0, 1, block), frame(types.ping, 0, 0, Buffer.alloc(8))],
    ],
    ['the end of a header block without its beginning', 1, [frame(types.more, 4, 1, block)]],
    ['a header block that cannot be read', 9, [frame(types.headers, 4, 1, Buffer.of(0x80))]],
    ['a header table that changes after a header', 9, [frame(types.headers, 4, 1, Buffer.of(0x83, 0x20))]],
    ['a push', 1, [opened, frame(types.push, 4, 1)]],
    ['settings of a stream', 1, [frame(types.settings, 0, 1)]],
    ['half a setting', 6, [frame(types.settings, 0, 0, Buffer.alloc(3))]],
    ['a window that is too large from the start', 3, [frame(types.settings, 0, 0, setting(4, 2 ** 31))]],
    ['a short ping', 6, [frame(types.ping, 0, 0, Buffer.alloc(4))]],
    ['a window that grows by nothing', 1, [frame(types.window, 0, 0, number(0))]],
    ['a window that grows too large', 3, [frame(types.window, 0, 0, number(2 ** 31 - 1))]],
    ['a reset of a stream that is not open', 1, [frame(types.reset, 0, 1, number(8))]],
    ['a frame that is too long', 6, [frame(types.data, 0, 1, Buffer.alloc(16_385))]],
  ])('%s', (_, code, frames) => {
    const { connection, receive, goodbye } = open();
    receive(...frames);
    expect(goodbye()[0]).toBe(code);
    expect(connection.isOver).toBe(true);
  });

  test.each([
    ['HTTP/1', Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n')],
    ['no settings', Buffer.concat([preface, frame(types.ping, 0, 0, Buffer.alloc(8))])],
  ])('%s', (_, bytes) => {
    const { receive, goodbye } = open({ isGreeted: false });
    receive(bytes);
    expect(goodbye()[0]).toBe(1);
  });
});

describe('a request that breaks the rules of RFC 9113 is reset, and the connection continues', () => {
  const withLength = (length: string): Buffer => Buffer.concat([block, literalHeader('content-length', length)]);
  const hello = (flags: number): Buffer => frame(types.data, flags, 1, Buffer.from('hello'));
  test.each([
    ['a name in upper case', [frame(types.headers, 5, 1, Buffer.concat([block, literalHeader('Name', '')]))]],
    ['a repeated pseudo-header', [frame(types.headers, 5, 1, Buffer.concat([block, block]))]],
    ['an unknown pseudo-header', [frame(types.headers, 5, 1, literalHeader(':name', ''))]],
    ['a late pseudo-header', [frame(types.headers, 5, 1, Buffer.concat([literalHeader('name', ''), block]))]],
    ['more data than its length', [frame(types.headers, 4, 1, withLength('4')), hello(0)]],
    ['less data than its length', [frame(types.headers, 4, 1, withLength('6')), hello(1)]],
    ['no data for its length', [frame(types.headers, 5, 1, withLength('1'))]],
    ['a length that is no number', [frame(types.headers, 4, 1, withLength('x')), hello(1)]],
  ])('%s', (_, frames) => {
    const { connection, heard, receive, sent } = open();
    receive(...frames);
    expect(sent()).toMatchObject([{ type: types.reset, stream: 1, content: number(1) }]);
    expect(heard).not.toContain('1 ends');
    receive(frame(types.headers, 4, 3, withLength('5')), frame(types.data, 1, 3, Buffer.from('hello')));
    expect(heard).toContain('3 ends');
    expect(connection.isOver).toBe(false);
  });
});

describe('floods end the connection', () => {
  const opened = frame(types.headers, 4, 1, block);
  test.each([
    ['pings', () => frame(types.ping, 0, 0, Buffer.alloc(8))],
    ['settings', () => frame(types.settings, 0, 0)],
    ['priorities', () => frame(types.priority, 0, 1, Buffer.alloc(5))],
    ['empty data', () => frame(types.data, 0, 1)],
    ['windows that grow byte by byte', () => frame(types.window, 0, 0, number(1))],
    [
      'calls that are cancelled at once',
      (index: number) => {
        const stream = 3 + index * 2;
        return Buffer.concat([frame(types.headers, 5, stream, block), frame(types.reset, 0, stream, number(8))]);
      },
    ],
  ])('%s', (_, next) => {
    const { connection, receive, goodbye, wait } = open();
    receive(opened);
    for (let index = 0; index < 20_000 - 1; index++) receive(next(index));
    expect(connection.isOver).toBe(false);
    wait(10_000); // healthy clients send as many in a longer time
    for (let index = 20_000; index < 40_000; index++) receive(next(index));
    expect(connection.isOver).toBe(false);
    receive(next(40_000), next(40_001));
    expect(goodbye()[0]).toBe(11);
  });

  test('a header block without an end', () => {
    const { receive, goodbye } = open();
    receive(frame(types.headers, 0, 1, block));
    for (let count = 0; count < 4; count++) receive(frame(types.more, 0, 1, Buffer.alloc(16_384)));
    expect(goodbye()).toEqual([11, 'a header block is too long']);
  });

  test('pings that respond to data are none', () => {
    const { connection, streams, receive, sent } = open();
    receive(opened, frame(types.window, 0, 0, number(1_000_000)), frame(types.window, 0, 1, number(1_000_000)));
    for (let count = 0; count < 50_000; count++) {
      streams[0]?.write([block]);
      receive(frame(types.ping, 0, 0, Buffer.alloc(8)));
      if (count % 1_000 === 0) sent();
    }
    expect(connection.isOver).toBe(false);
  });

  test('responses that the client does not take', () => {
    const { streams, receive, heard } = open();
    receive(opened, frame(types.headers, 4, 3, block));
    const response = Buffer.alloc(70_000_000);
    for (let count = 0; count < 3; count++) streams[0]?.write([response]);
    expect(heard).toEqual(['1 is cancelled']);
    streams[1]?.write([response]);
    expect(heard).toEqual(['1 is cancelled']);
  });
});
