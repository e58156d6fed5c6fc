// The life of an incoming stream, with the test in the place of its sender.
import type { Address, ByteStream, StreamHandlers, Streams } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { linkConfig } from '../src/config.ts';
import { PeerStreams } from '../src/streams.ts';
import { bytesOf } from './world.ts';

const peer = '10.0.0.2:7000' as Address;
const framed = (text: string): Uint8Array => Uint8Array.of(0, 0, 0, text.length, ...bytesOf(text));

/** Accepts one stream. `log` has what happens to the stream and what the application is told, in order. */
function accepted() {
  const clock = new ManualClock();
  const log: string[] = [];
  const written: Uint8Array[] = [];
  const note = (event: string) => () => void log.push(event);
  const stream: ByteStream = {
    peer,
    write: (bytes) => written.push(bytes) > 0,
    pause: note('pause'),
    resume: note('resume'),
    end: note('end'),
    abort: note('abort'),
  };
  let handlers: StreamHandlers = {};
  const onAccept: Streams['onAccept'] = (accept) => {
    handlers = accept(stream) ?? {};
    return () => {};
  };
  const random = { nextU32: () => 7, fork: () => random };
  const streams = new PeerStreams({
    streams: { self: peer, dial: () => stream, onAccept, close: async () => {} },
    clock,
    random,
    settings: linkConfig.defaults,
    sendTicket: () => true,
    hasTicket: () => true,
    ping() {},
    onFlushed() {},
    listeners: {
      deliver: (_, message) => void log.push(new TextDecoder().decode(message)),
      reset: note('reset'),
      writable: note('writable'),
      trouble: note('trouble'),
    },
  });
  const receive = (bytes: Uint8Array): void => handlers.onData?.(bytes);
  const returnTicket = (): boolean => streams.noteReceived(peer, written[0] as Uint8Array);
  return { clock, log, written, handlers, streams, receive, returnTicket };
}

test('a greeting that arrives in pieces gets one ticket', () => {
  const { written, receive, log } = accepted();
  receive(bytesOf('grp'));
  expect(written).toEqual([]);
  receive(bytesOf('link1'));
  expect([written.map(({ length }) => length), log]).toEqual([[16], []]);
});

test('a stream of another protocol is aborted', () => {
  const { written, receive, log } = accepted();
  receive(bytesOf('GET / HTTP/1.1'));
  expect([written, log]).toEqual([[], ['abort']]);
});

test('messages that overtake the ticket wait for it, and are then acknowledged', () => {
  const { clock, written, receive, returnTicket, log } = accepted();
  receive(bytesOf('grplink1'));
  receive(framed('one'));
  expect(log).toEqual(['pause']);
  expect(returnTicket()).toBe(true);
  receive(framed('two'));
  clock.advanceSync(120_000);
  expect(log).toEqual(['pause', 'one', 'resume', 'two']);
  expect(written.slice(1)).toEqual([Uint8Array.of(0, 0, 0, 0), Uint8Array.of(0, 0, 0, 14)]);
});

test('a stream whose ticket does not return within a minute is aborted', () => {
  const { clock, receive, log } = accepted();
  receive(bytesOf('grplink1'));
  clock.advanceSync(59_999);
  expect(log).toEqual([]);
  clock.advanceSync(1);
  expect(log).toEqual(['abort']);
});

test('the ticket of a stream that has closed causes a reset, and is not delivered', () => {
  const { clock, handlers, receive, returnTicket, log } = accepted();
  receive(bytesOf('grplink1'));
  handlers.onClose?.('reset');
  expect([log, clock.pendingCount]).toEqual([[], 0]);
  expect(returnTicket()).toBe(true);
  expect(log).toEqual(['abort', 'reset']);
});

test('a dropped stream delivers and acknowledges nothing more', () => {
  const { clock, streams, receive, returnTicket, log } = accepted();
  receive(bytesOf('grplink1'));
  returnTicket();
  receive(framed('one'));
  streams.drop(peer);
  receive(framed('two'));
  expect([log, clock.pendingCount]).toEqual([['resume', 'one', 'abort'], 0]);
});
