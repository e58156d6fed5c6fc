import { expect, onTestFinished, test } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import { openOrdering, type OpenOrderingOptions } from '../src/nodejs/index.ts';

async function open(options: Partial<OpenOrderingOptions> = {}) {
  const member = await openOrdering({ bind: '127.0.0.1:0', ...options });
  onTestFinished(() => member.close());
  const got: unknown[] = [];
  member.on('message', ({ payload }) => got.push(payload));
  return { member, got, address: member.self.address as string };
}

test('members that are given the same list, with host names, deliver values in one order', async () => {
  const binds = [await freeAddress(), await freeAddress()];
  const members = binds.map((address) => address.replace('127.0.0.1', 'localhost'));
  const ann = await open({ bind: binds[0] as string, members });
  ann.member.send({ early: true }); // before the other member runs
  const bob = await open({ bind: binds[1] as string, members });
  bob.member.send([1, 2]);
  await Promise.all([ann.member.settled(), bob.member.settled()]);
  expect(ann.got).toHaveLength(2);
  expect(ann.got).toContainEqual({ early: true });
  expect(bob.got).toEqual(ann.got);
});

test('a member that restarts with a new id takes part again in the next view', async () => {
  const ann = await open();
  const old = await open({ bind: await freeAddress(), id: 'bob#1' });
  for (const { member } of [ann, old]) await member.setView({ number: 1, members: [ann.address, old.member.self] });
  old.member.send('before');
  await old.member.settled();
  await old.member.close();
  const bob = await open({ bind: old.address, id: 'bob#2' });
  for (const { member } of [ann, bob]) await member.setView({ number: 2, members: [ann.address, bob.member.self] });
  bob.member.send('after');
  await bob.member.settled();
  expect([ann.got, bob.got]).toEqual([['before', 'after'], ['after']]);
});

test('a message that the codec cannot read is dropped and counted, and later ones arrive', async () => {
  const ann = await open();
  const raw = await open({ codec: { encode: (text) => Buffer.from(text as string), decode: String } });
  for (const { member } of [ann, raw]) await member.setView({ number: 1, members: [ann.address, raw.address] });
  raw.member.send('{');
  raw.member.send('7');
  await raw.member.settled();
  expect([ann.got, ann.member.statistics().refused['undecoded']]).toEqual([[7], 1]);
});

test('a first view without this member is refused, and the socket is released', async () => {
  const bind = await freeAddress();
  await expect(openOrdering({ bind, members: [await freeAddress()] })).rejects.toMatchObject({
    code: 'ORDERING_VIEW_INVALID',
    message: expect.stringContaining(bind),
  });
  expect((await open({ bind })).address).toBe(bind);
});
