import { expect, test } from 'vitest';
import { awaitHello, keepAlive, type Watched } from '../../src/nodejs/net/watchdogs.ts';

/** A connection that says nothing by itself, and time that passes in ticks of half a second. */
function connection() {
  const session = { receivedBytes: 0, sentBytes: 0, asked: 0, why: undefined as string | undefined };
  let tick: () => void = () => {};
  const watched: Watched = Object.assign(session, {
    cut: (why: string) => void (session.why ??= why),
    send: () => void session.asked++,
  });
  keepAlive(watched, (_milliseconds, callback) => {
    tick = callback;
    return () => {};
  });
  const pass = (ticks: number, each: () => void = () => {}): void => {
    for (let count = 0; count < ticks && session.why === undefined; count++) {
      each();
      tick();
    }
  };
  return { session, pass };
}

test('a silent server is asked, and given up after three seconds', () => {
  const { session, pass } = connection();
  pass(6);
  expect([session.asked, session.why]).toEqual([5, undefined]);
  pass(1);
  expect(session.why).toBe('silent');
});

test('a server that responds is kept for ever', () => {
  const { session, pass } = connection();
  let asked = 0;
  pass(10_000, () => {
    if (session.asked > asked) session.receivedBytes += 16;
    asked = session.asked;
  });
  expect(session.why).toBeUndefined();
});

test('what is on its way on a slow line puts the end off, for thirty seconds at most', () => {
  const [slow, dead] = [connection(), connection()];
  slow.session.sentBytes = 1_000_000;
  slow.pass(26);
  expect(slow.session.why).toBeUndefined();
  slow.pass(1);
  expect(slow.session.why).toBe('silent');
  dead.session.sentBytes = 1_000_000_000;
  dead.pass(60);
  expect(dead.session.why).toBeUndefined();
  dead.pass(1);
  expect(dead.session.why).toBe('silent');
});

test.each([
  ['says nothing', 0, 2_000],
  ['answers on other connections for five seconds', 5_000, 7_000],
  ['answers on other connections for ever', Infinity, 30_000],
])('a new connection waits for the hello of a server that %s', (_, busyMs, expectedMs) => {
  let now = 0;
  let next: { at: number; tick: () => void } | undefined;
  let cutAt: number | undefined;
  const after = (milliseconds: number, tick: () => void) => {
    next = { at: now + milliseconds, tick };
    return () => {};
  };
  const session = { cut: () => void (cutAt = now) };
  awaitHello(session, { dialMs: 2_000, stallMs: 30_000 }, () => Math.min(now, busyMs), after);
  for (let due = next; due !== undefined; due = next) {
    [now, next] = [due.at, undefined];
    due.tick();
  }
  expect(cutAt).toBe(expectedMs);
});
