// What a program can do wrong, and how it listens and stops.
import type { GrpError } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createLinks, type OpenedLinks } from '../src/index.ts';

function pair() {
  const errors: GrpError[] = [];
  const world = createWorld<OpenedLinks>({
    seed: 1,
    nodes: ['a', 'b'],
    start: ({ transport, clock, random }) =>
      createLinks({ transport: transport(7_000), clock, random, onError: (error) => void errors.push(error) }),
  });
  return { world, a: world.node('a'), b: world.node('b'), errors };
}

async function readAll<Value>(values: AsyncIterable<Value>): Promise<Value[]> {
  const all: Value[] = [];
  for await (const value of values) all.push(value);
  return all;
}

test('wrong arguments fail at the call', () => {
  const { a, b } = pair();
  expect(() => a.send(b.self, 'text' as never)).toThrow('must be a Uint8Array');
  expect(() => a.send(7 as never, Uint8Array.of(1))).toThrow('must be a string');
  expect(() => a.onReceive(undefined as never)).toThrow('must be a function');
  expect(() => createLinks({ transport: a, keys: [] } as never)).toThrow('use sealTransport');
});

test('events have their names, end with the links, and onError gets the errors of listeners', async () => {
  const { world, a, b, errors } = pair();
  const events = readAll(b.events());
  b.on('message', () => Promise.reject(1));
  b.onReceive(() => Promise.reject(2));
  a.send(b.self, Uint8Array.of(7));
  await world.run(100);
  a.forget(b.self);
  await world.run(100);
  await b.close();
  expect(await events).toEqual([
    { type: 'message', from: a.self, message: Uint8Array.of(7) },
    { type: 'reset', peer: a.self },
  ]);
  expect(errors.map(({ cause }) => cause)).toEqual([1, 2]);
  expect(await b.closed).toBeUndefined();
});
