import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { verifyTicket } from '../src/index.ts';
import { crypto, signerOf, trackerWorld } from './support/world.ts';

const code = (name: string): object => ({ code: name });

test('a wrong command fails at the call, and changes nothing', async () => {
  const { add, settle, tracker } = await trackerWorld();
  const { client } = await add('ann');
  await settle(client.join('tea', { create: true }));
  const { execute } = { execute: (command: unknown) => tracker().execute(command as never) };
  await expect(execute({ do: 'policy', group: 'tea', access: 'Open' })).rejects.toMatchObject(
    code('TRACKER_COMMAND_INVALID'),
  );
  await expect(execute({ do: 'kick' })).rejects.toMatchObject(code('TRACKER_COMMAND_INVALID'));
  await expect(execute({ do: 'dance' })).rejects.toMatchObject(code('TRACKER_COMMAND_UNKNOWN'));
  await expect(execute('groups')).rejects.toMatchObject(code('ARGUMENT_INVALID'));
  await expect(client.join(undefined as never)).rejects.toMatchObject(code('TRACKER_COMMAND_INVALID'));
  await expect(client.request('leave', {} as never)).rejects.toMatchObject(code('TRACKER_COMMAND_INVALID'));
  await expect(client.join('pub', { create: true, keys: 'x' } as never)).rejects.toMatchObject(code('OPTION_UNKNOWN'));
  await expect(client.request('groups', {}, { timeoutMs: 'soon' as never })).rejects.toMatchObject(
    code('ARGUMENT_INVALID'),
  );
  await expect(client.relay('tea', 'x' as never, 'text' as never)).rejects.toMatchObject(code('ARGUMENT_INVALID'));
  expect(() => client.on('veiw' as never, () => {})).toThrow('"view"');
  expect((await settle(client.request('groups', {}))).groups).toMatchObject([
    { group: 'tea', access: 'open', members: 1 },
  ]);
});

test('a ticket is not checked without the time', () => {
  const options = { crypto, trackerKey: new Uint8Array(32), group: 'tea', view: { number: 1, members: [] } };
  expect(() => verifyTicket('a.b', options as never)).toThrow('wallMs');
  expect(verifyTicket(7 as never, { ...options, wallMs: 0 })).toEqual({ problem: 'malformed' });
});

test('a named listener gets its events, onError its errors, and close ends events() and closed', async () => {
  const { add, settle, tracker } = await trackerWorld();
  const causes: unknown[] = [];
  const { client } = await add('ann', { onError: ({ cause }) => void causes.push(cause) });
  client.on('view', ({ type }) => Promise.reject(type));
  const [events, faults] = [client.events(), tracker().events()];
  await settle(client.join('tea', { create: true }));
  await settle(client.request('topic', { group: 'tea', text: 'milk' }));
  await settle(client.join('pub', { create: true }));
  await settle(client.close({ reason: 'x'.repeat(1_000) }));
  expect(causes).toEqual(['view', 'view']);
  expect(
    await Readable.from(events)
      .map(({ type }: { type: string }) => type)
      .toArray(),
  ).toContain('topic');
  expect(tracker().metrics().health.counts.ended).toBe(1);
  await settle(tracker().close());
  expect([await client.closed, await tracker().closed, await Readable.from(faults).toArray()]).toEqual([
    undefined,
    undefined,
    [],
  ]);
});

test('a client that yields gets its nick only from a client that has no connection, and closed says so', async () => {
  const { add, world } = await trackerWorld();
  const same = { nick: 'ann', signer: signerOf('ann'), yields: true };
  await add('ann');
  expect(await (await add('second', same)).client.closed).toMatchObject(code('TRACKER_NICK_TAKEN'));
  world.crash('ann');
  await world.run(100);
  expect((await add('third', same)).client.state).toBe('ready');
});

test('a leave that times out without the tracker is still told to it', async () => {
  const { add, settle, tracker, world } = await trackerWorld();
  const { client } = await add('ann');
  await settle(client.join('tea', { create: true }));
  world.crash('tracker');
  await expect(settle(client.request('leave', { group: 'tea' }, { timeoutMs: 100 }))).rejects.toThrow('tracker');
  world.restart('tracker');
  await world.run(3_000);
  expect([client.state, tracker().groups()[0]?.members]).toEqual(['ready', 0]);
});

test('a program that changes a view does not change the next one', async () => {
  const { add, settle, world } = await trackerWorld();
  const [ann, bob] = [(await add('ann')).client, (await add('bob')).client];
  const seen: string[] = [];
  ann.on('view', ({ view }) => {
    seen.push(view.members.map(({ nick }) => nick).join());
    (view.members as unknown[]).length = 0;
  });
  const joined = await settle(ann.join('tea', { create: true }));
  const first = joined.view.number;
  (joined.view.members as unknown[]).length = 0;
  await settle(bob.join('tea'));
  await world.run(1_000);
  expect(seen).toEqual(['ann', 'ann,bob']);
  expect(joined.view.number).toBeGreaterThan(first);
});
