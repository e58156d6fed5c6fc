// What a program can do wrong, and how it listens and stops.
import type { GrpError } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createSwim, type OpenedSwim, type SwimEvent, type SwimOptions } from '../src/index.ts';

const port = 7_946;

async function pair(options: (name: string) => SwimOptions = () => ({})) {
  const errors: GrpError[] = [];
  const world = createWorld<OpenedSwim>({
    seed: 1,
    nodes: ['ann', 'bob'],
    start({ name, transport, streams, clock, random }) {
      const ports = { transport: transport(port), streams: streams(port), clock, random };
      const swim = createSwim(ports, { name, onError: (error) => void errors.push(error), ...options(name) });
      swim.start();
      return swim;
    },
  });
  const [ann, bob] = [world.node('ann'), world.node('bob')];
  bob.join([ann.self.address]).catch(() => {});
  await world.run(2_000);
  return { world, ann, bob, errors };
}

async function readAll<Value>(values: AsyncIterable<Value>): Promise<Value[]> {
  const all: Value[] = [];
  for await (const value of values) all.push(value);
  return all;
}

test.each<object>([{ preset: 'WAN' }, { name: 7 }, { tags: new Map() }, { tags: { a: {} } }, { keys: [] }])(
  'the option %o is refused',
  async (options) => {
    await expect(pair(() => options)).rejects.toThrow(/createSwim: [\w.]+ must be/);
  },
);

test('wrong arguments fail at the call, and the member continues', async () => {
  const { world, ann, bob } = await pair();
  const invalid = { code: 'ARGUMENT_INVALID' };
  await expect(ann.join('bob:7946' as never)).rejects.toMatchObject(invalid);
  await expect(ann.query('q', { payload: 'text' as never })).rejects.toMatchObject(invalid);
  await expect(ann.query('q', { names: 'bob' as never })).rejects.toMatchObject(invalid);
  await expect(ann.leave({ timeoutMs: Number.NaN })).rejects.toMatchObject(invalid);
  expect(() => ann.sendEvent('reload', 'text' as never)).toThrow('must be a Uint8Array');
  expect(() => ann.setTags(undefined as never)).toThrow('must be a plain object');
  expect(() => ann.on('joined' as never, () => {})).toThrow('must be "join"');
  expect(() => ann.hint(undefined as never)).toThrow('must be a string');
  ann.setTags({ port: 8080, zone: undefined, rack: null } as never);
  await world.run(1_000);
  expect(bob.members()[1]?.tags).toEqual({ port: '8080' });
});

test('events are sent as they were given, also without a payload and from a listener', async () => {
  const { world, ann, bob } = await pair();
  const heard: unknown[] = [];
  bob.on('user-event', ({ name, payload }) => void heard.push([name, ...payload]));
  ann.on('user-event', ({ name }) => {
    const buffer = Uint8Array.of(1);
    if (name === 'reload') ann.sendEvent('next', buffer);
    buffer.fill(9);
  });
  ann.sendEvent('reload');
  await world.run(1_000);
  expect(heard).toEqual(expect.arrayContaining([['reload'], ['next', 1]]));
});

test('onError gets the errors of listeners, and responses that are too long', async () => {
  const { world, ann, bob, errors } = await pair();
  bob.on('query', (query) => query.respond('text' as never));
  bob.on('query', (query) => query.respond(new Uint8Array(1_024)));
  bob.on('query', (query) => query.respond(Uint8Array.of(1)));
  const result = ann.query('q', { timeoutMs: '1000' as never });
  await world.run(2_000);
  expect((await result).responses).toEqual([{ from: 'bob', payload: Uint8Array.of(1) }]);
  expect(errors).toMatchObject([{ cause: { code: 'ARGUMENT_INVALID' } }, { code: 'SWIM_RESPONSE_TOO_LONG' }]);
});

test('a signal ends a leave, and the readers end with the member', async () => {
  const { ann } = await pair();
  const events: Promise<SwimEvent[]> = readAll(ann.events());
  ann.sendEvent('bye');
  await ann.leave({ signal: AbortSignal.abort() });
  expect((await events)[0]).toMatchObject({ type: 'user-event', name: 'bye' });
  expect(await ann.closed).toBeUndefined();
});

test('closed says that another member has the name', async () => {
  const { world, ann, bob } = await pair(() => ({ name: 'twin' }));
  await world.run(10_000);
  expect(await Promise.race([ann.closed, bob.closed])).toMatchObject({ code: 'SWIM_NAME_TAKEN' });
});

test('a program that changes the tags of a listed member changes only its copy', async () => {
  const { ann } = await pair(() => ({ tags: { role: 'web' } }));
  for (const { tags } of [ann.self, ...ann.members()]) Object.assign(tags, { role: 'mine' });
  expect(ann.members().map(({ tags }) => tags)).toEqual([{ role: 'web' }, { role: 'web' }]);
});

test('1 and 0 work as true and false', async () => {
  const { world, ann, bob } = await pair();
  const heard: Record<string, boolean> = {};
  bob.on('user-event', ({ name, coalesce }) => void (heard[name] = coalesce));
  for (const flag of [0, 1]) ann.sendEvent(`e${flag}`, undefined, { coalesce: flag as never });
  await world.run(2_000);
  expect(heard).toEqual({ e0: false, e1: true });
});
