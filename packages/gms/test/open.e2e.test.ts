import { jsonCodec } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import { freeAddress } from '@grp/testkit/free-ports';
import { expect, test } from 'vitest';
import { valueState } from '../src/index.ts';
import type { OpenedGroup } from '../src/api.ts';
import { openGroup } from '../src/nodejs/open.ts';

interface Item {
  readonly item: string;
}

const bind = '127.0.0.1:0';

test('messages are values for members with a codec, and whoever joins gets the state as one value', async () => {
  const [annItems, bobItems]: [string[], string[]] = [[], []];
  const open = (name: string, items: string[]): Promise<OpenedGroup<Item>> => {
    const state = valueState<string[]>({
      capture: () => items,
      restore: (all) => void items.splice(0, Infinity, ...all),
    });
    return openGroup<Item>({ name, bind, state, codec: jsonCodec });
  };
  await using ann = await open('ann', annItems);
  ann.on('message', ({ payload }) => void annItems.push(payload.item));
  await ann.join();
  await ann.multicast({ item: 'milk' });
  await using bob = await open('bob', bobItems);
  bob.on('message', ({ payload }) => void bobItems.push(payload.item));
  // A name and a plain string, as people type them.
  await bob.join([`localhost:${parseAddress(ann.self.address).port}`]);
  expect(bobItems).toEqual(['milk']);
  const read = bob.messages();
  expect(ann.post({ item: 'tea' })).toBe(true);
  expect(await read.next()).toMatchObject({ value: { sequence: 2, sender: ann.self.id, payload: { item: 'tea' } } });
  await bob.multicast({ item: 'sugar' });
  expect(bobItems).toEqual(['milk', 'tea', 'sugar']);
});

test('a message that the codec does not understand is dropped and counted once', async () => {
  await using ann = await openGroup<Item>({ name: 'ann', bind, codec: jsonCodec, onError() {} });
  await ann.join();
  await using other = await openGroup({ name: 'other', bind });
  await other.join([ann.self.address]);
  const heard: Item[] = [];
  for (let count = 0; count < 2; count++) ann.on('message', ({ payload }) => void heard.push(payload));
  await other.multicast(new TextEncoder().encode('{ no json'));
  await ann.multicast({ item: 'tea' });
  expect(heard).toEqual([{ item: 'tea' }, { item: 'tea' }]);
  expect(ann.figures().dropped).toMatchObject({ undecoded: 1 });
});

test('a group that is created on port 0 does not hold its receipts', async () => {
  await using ann = await openGroup({ bind, config: { meetMs: 600_000 } });
  await ann.join();
  expect(await ann.multicast(Uint8Array.of(1), { timeoutMs: 5_000 })).toMatchObject({ sequence: 1 });
});

test('a value that is no JSON is refused where it is sent', async () => {
  await using ann = await openGroup<unknown>({ name: 'ann', bind, codec: jsonCodec });
  await ann.join();
  await expect(ann.multicast(1n)).rejects.toMatchObject({ code: 'VALUE_NOT_JSON' });
  expect(() => ann.post(1n)).toThrow('cannot be written as JSON');
});

test('a join that fails says where it looked', async () => {
  await using ann = await openGroup({ name: 'ann', bind });
  const nobody = await freeAddress();
  await expect(ann.join([nobody], { timeoutMs: 200 })).rejects.toMatchObject({
    code: 'GMS_JOIN_TIMEOUT',
    message: `No member of the multicast group at ${nobody} accepted this member within 200 ms.`,
    hint: expect.stringContaining('bound to a loopback address'),
  });
  await expect(ann.join(['no where'])).rejects.toMatchObject({
    code: 'GMS_SEEDS_INVALID',
    message: expect.stringContaining('no where ('),
  });
});

test('each option of openGroup takes effect', async () => {
  const key = new Uint8Array(32).fill(7);
  const [logged, errors]: [string[], unknown[]] = [[], []];
  const common = { bind, group: 'blue', delivery: 'safe', quorum: 'none' } as const;
  await using ann = await openGroup({
    ...common,
    name: 'ann',
    id: 'first',
    keys: [Buffer.from(key).toString('base64')],
    config: { payloadBytesMax: 3 },
    logger: { log: (_, event) => void logged.push(event) },
    onError: (error) => void errors.push(error.cause),
  });
  ann.on('view', () => Promise.reject(7));
  await ann.join();
  expect(ann.self).toMatchObject({ name: 'ann', id: 'first' });
  expect(() => ann.post(new Uint8Array(4))).toThrow('at most 3');
  const joinWith = async (options: object, timeoutMs = 10_000): Promise<unknown> => {
    const other = await openGroup({ ...common, keys: [key], ...options });
    const joining = other.join([ann.self.address], { timeoutMs }).finally(() => other.close());
    return joining.then(({ members }) => members.length).catch((error: { code: string }) => error.code);
  };
  expect(await joinWith({ group: 'red' })).toBe('GMS_JOIN_REFUSED');
  expect(await joinWith({ delivery: 'agreed' })).toBe('GMS_JOIN_REFUSED');
  expect(await joinWith({ keys: undefined }, 100)).toBe('GMS_JOIN_TIMEOUT');
  expect(await joinWith({ allow: [] }, 100)).toBe('GMS_JOIN_TIMEOUT');
  expect(await joinWith({})).toBe(2);
  await expect.poll(() => ann.view?.members.length).toBe(1); // no majority is needed
  expect([logged.includes('gms.view'), errors[0]]).toEqual([true, 7]);
  await using far = await openGroup({ bind, advertise: '127.0.0.2:7' });
  expect(far.self.address).toBe('127.0.0.2:7');
  await expect(openGroup({ bind, signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  await expect(openGroup({ bind, key } as never)).rejects.toMatchObject({ hint: 'Did you mean keys?' });
});

test('a member beyond loopback needs keys or insecure', async () => {
  const everywhere = { bind: '0.0.0.0:0', advertise: '127.0.0.1' };
  await expect(openGroup(everywhere)).rejects.toMatchObject({ code: 'PORT_UNPROTECTED', kind: 'usage' });
  for (const options of [
    { ...everywhere, keys: [new Uint8Array(32)] },
    { ...everywhere, insecure: true },
    { bind: 'localhost:0' },
  ]) {
    await (await openGroup(options)).close();
  }
});
