import { EventEmitter } from 'node:events';
import { expect, test } from 'vitest';
import { ManualClock } from '@grp/testkit/manual-clock';
import { Transfers } from '../src/http/transfers.ts';

/** As much of a socket as a transfer makes use of. */
class FakeSocket extends EventEmitter {
  stallMs = 0;
  isDestroyed = false;
  bytesRead = 0;
  writable = true;
  answer = '';
  setTimeout(milliseconds: number): void {
    this.stallMs = milliseconds;
  }
  end(text: string): void {
    this.answer = text;
  }
  destroy(): void {
    this.isDestroyed = true;
  }
}

function begin(transfers: Transfers, clock = new ManualClock()) {
  const [socket, raw] = [new FakeSocket(), new EventEmitter()];
  const request = { socket, complete: false, readableLength: 0 };
  transfers.begin({ raw: request } as never, { raw } as never, clock);
  return { socket, request, clock, end: () => raw.emit('close') };
}

test('a client that stalls in the middle of a put or get is cut off; one that continues, or is done, is not', () => {
  const transfers = new Transfers({ transfersMax: 8, transferStallMs: 30_000 });
  const stalled = begin(transfers);
  expect([stalled.socket.stallMs, stalled.socket.isDestroyed]).toEqual([30_000, false]);
  stalled.socket.emit('timeout');
  expect(stalled.socket.isDestroyed).toBe(true);
  stalled.end();
  const done = begin(transfers);
  done.end();
  done.socket.emit('timeout');
  expect([done.socket.isDestroyed, done.socket.stallMs, transfers.count]).toEqual([false, 0, 0]);
});

test('more files at a time than a node carries: one more is told so, and how to continue', () => {
  const transfers = new Transfers({ transfersMax: 2, transferStallMs: 1 });
  const [first] = [begin(transfers), begin(transfers)];
  expect(() => begin(transfers)).toThrow(
    expect.objectContaining({ code: 'DFS_BUSY', hint: expect.stringContaining('2 files') }),
  );
  first.end();
  expect(begin(transfers).socket.isDestroyed).toBe(false);
});

test('an upload of one byte a second is refused with 408, and loses its connection', async () => {
  const { socket, clock } = begin(new Transfers({ transfersMax: 1, transferStallMs: 30_000 }));
  for (let second = 0; second < 30; second++) {
    socket.bytesRead++;
    expect(socket.answer).toBe('');
    await clock.advance(1_000);
  }
  expect(socket.answer).toMatch(/^HTTP\/1\.1 408 .*too slowly/s);
  await clock.advance(1_000);
  expect(socket.isDestroyed).toBe(true);
});

test('an upload continues at 600 bytes a second, while the store is the slower one, and once it is whole', async () => {
  const { socket, request, clock, end } = begin(new Transfers({ transfersMax: 1, transferStallMs: 30_000 }));
  for (let minute = 0; minute < 5; minute++) {
    socket.bytesRead += 36_000;
    await clock.advance(30_000);
    socket.bytesRead += 18_000;
    await clock.advance(30_000);
  }
  request.readableLength = 65_536;
  await clock.advance(120_000);
  request.readableLength = 0;
  request.complete = true;
  await clock.advance(120_000);
  expect([socket.answer, socket.isDestroyed]).toEqual(['', false]);
  end();
  expect(clock.pendingCount).toBe(0);
});
