import { describe, expect, test } from 'vitest';
import { ChainMachine, type ChainEffect, type ChainInput } from '../src/client/chain-machine.ts';

/** A put of many frames to three servers. A frame has one byte. */
function put() {
  const machine = new ChainMachine({ frameBytes: 1, stallMs: 100 });
  const allowed = new Map<number, number>();
  const routes: ChainEffect[] = [];
  const step = (now: number, ...inputs: readonly ChainInput[]): void => {
    for (const effect of machine.step(inputs, now)) {
      if (effect.type === 'allow') allowed.set(effect.stream, effect.bytes);
      else routes.push(effect);
    }
  };
  const take = (now: number, bytes: number, streams: readonly number[], windowBytes = 4): void =>
    step(now, ...streams.map((stream) => ({ type: 'taken', stream, bytes, windowBytes }) as const));
  step(0, ...[1, 2, 3].map((stream) => ({ type: 'opened', stream }) as const));
  step(0, { type: 'source', bytes: 20, isEnded: false });
  return { machine, step, take, routes, allowed: () => [...allowed.values()] };
}

function linked(): ReturnType<typeof put> {
  const all = put();
  all.take(10, 1, [1, 2, 3]);
  all.routes.length = 0;
  return all;
}

describe('a chain', () => {
  test('begins after the first frame, with the server that has responded first', () => {
    const { take, routes, allowed } = put();
    take(10, 1, [3]);
    take(11, 1, [1]);
    expect([routes, allowed()]).toEqual([[], [1, 1, 1]]);
    take(12, 1, [2]);
    expect(routes).toEqual([{ type: 'link', streams: [3, 1, 2], offset: 1 }]);
  });

  test('leaves out a server that does not respond', () => {
    const { machine, step, take, routes, allowed } = put();
    take(10, 1, [1, 2]);
    expect(machine.nextDeadline()).toBe(140);
    step(140);
    expect(routes).toEqual([{ type: 'link', streams: [1, 2], offset: 1 }]);
    expect(allowed()).toEqual([5, 5, Infinity]);
  });

  test('is not waited for if two of three servers have a released version', () => {
    const { machine, take, routes, allowed } = put();
    take(10, 1, [1, 2], 0);
    expect([routes, allowed(), machine.nextDeadline()]).toEqual([[], [Infinity, Infinity, Infinity], undefined]);
  });

  test('gets only what its slowest server has room for', () => {
    const { take, allowed } = linked();
    take(20, 4, [1, 2]);
    take(20, 2, [3]);
    expect(allowed()).toEqual([6, 6, 6]);
  });

  test('ends when a server is lost, and the others are linked again later', () => {
    const { step, take, routes } = linked();
    step(20, { type: 'lost', stream: 1 }, { type: 'source', bytes: 40, isEnded: false });
    take(50, 28, [2, 3]);
    expect(routes).toEqual([
      { type: 'unlink', streams: [2, 3] },
      { type: 'link', streams: [2, 3], offset: 28 },
    ]);
  });

  test('ends when a server that still moves keeps the others waiting', () => {
    const { take, routes } = linked();
    const round = (number: number): void => {
      take(20 + 50 * number, 5 + number, [1, 2]);
      take(60 + 50 * number, 2 + number, [3]);
    };
    for (let number = 0; number < 6; number++) round(number);
    expect(routes).toEqual([]);
    for (let number = 6; number < 10; number++) round(number);
    expect(routes).toEqual([{ type: 'unlink', streams: [1, 2, 3] }]);
  });

  test('waits for the new connections between distant servers', () => {
    const { machine, step, take, routes } = put();
    take(220, 1, [1, 2, 3]);
    routes.length = 0;
    for (let bytes = 2; bytes <= 5; bytes++) take(220 + 90 * bytes, bytes, [1]);
    take(1_200, 2, [2]);
    step(2_000);
    take(2_100, 2, [3]);
    expect(routes).toEqual([]);
    expect(machine.nextDeadline()).toBeLessThan(10_000);
  });

  test('waits for a slow source without a deadline', () => {
    const { machine, take, routes } = linked();
    for (const bytes of [5, 9, 13, 17, 20]) take(10 + bytes, bytes, [1, 2, 3]);
    expect([routes, machine.nextDeadline()]).toEqual([[], undefined]);
  });
});
