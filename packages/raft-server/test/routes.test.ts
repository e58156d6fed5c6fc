import { hostConfig } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import { createServer } from '@grp/http-server/internal';
import type { MapStateMachine } from '@grp/raft';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, onTestFinished, test } from 'vitest';
import { openMapRole } from '../src/role.ts';

/** The route of the role, over a log that commits at once. */
function open(recorder?: object) {
  const log = { entries: 0, reads: 0 };
  const groupOf = (_name: string, map: MapStateMachine) => ({
    raft: {
      propose: async (command: Uint8Array) => (log.entries++, map.apply(command)),
    },
    server: { read: async (read: () => unknown) => (log.reads++, read()) },
  });
  const { app } = createServer({ config: hostConfig.resolve({}), clock: new ManualClock(), logger: recordingLogger() });
  openMapRole({ raft: () => ({ open: groupOf }), recorder } as unknown as InternalRoleContext).routes?.(app);
  onTestFinished(() => app.close());
  const ask = (payload: object) =>
    app.inject({ method: 'POST', url: '/v1/raft/map', payload, headers: { host: '127.0.0.1:7953' } });
  return { log, ask, answer: async (payload: object) => (await ask(payload)).json<object>() };
}

test('changes go through the log, and reads ask the group without an entry', async () => {
  const { log, answer } = open();
  await answer({ type: 'put', key: 'colour', value: 'blue' });
  expect(await answer({ type: 'get', key: 'colour' })).toMatchObject({ key: 'colour', value: 'blue' });
  await answer({ type: 'delete', key: 'colour' });
  expect(await answer({ type: 'get', key: 'colour' })).toMatchObject({ value: null });
  expect(log).toEqual({ entries: 2, reads: 2 });
});

test('compare-and-set changes only the expected value; without one, only a missing key', async () => {
  const { answer } = open();
  const change = { type: 'compare-and-set', key: 'colour' };
  expect(await answer({ ...change, value: 'blue' })).toMatchObject({ holds: true });
  expect(await answer({ ...change, value: 'red' })).toMatchObject({ holds: false });
  expect(await answer({ ...change, expected: 'green', value: 'red' })).toMatchObject({ holds: false });
  expect(await answer({ ...change, expected: 'blue', value: 'pink' })).toMatchObject({ holds: true });
  expect(await answer({ type: 'get', key: 'colour' })).toMatchObject({ value: 'pink' });
});

test.each([
  ['a put without a value', { type: 'put', key: 'a' }],
  ['an unknown type', { type: 'append', key: 'a', value: 'b' }],
  ['an empty key', { type: 'put', key: '', value: 'b' }],
  ['a long key', { type: 'put', key: 'a'.repeat(1_025), value: 'b' }],
  ['a long value', { type: 'put', key: 'a', value: 'b'.repeat(60_001) }],
  ['a misspelt condition', { type: 'compare-and-set', key: 'a', value: 'b', expect: 'c' }],
])('%s is refused before it reaches the log', async (_, body) => {
  const { log, ask } = open();
  expect((await ask(body)).statusCode).toBe(400);
  expect(log.entries).toBe(0);
});

test('a put is recorded as a write of its value, and a delete as a write of null, whatever value it names', async () => {
  const recorded: object[] = [];
  const { ask } = open({ operation: (request: object, run: () => unknown) => (recorded.push(request), run()) });
  await ask({ type: 'put', key: 'colour', value: 'blue' });
  await ask({ type: 'delete', key: 'colour', value: 'red' });
  expect(recorded).toMatchObject([
    { f: 'write', value: 'blue' },
    { f: 'write', value: null },
  ]);
});
