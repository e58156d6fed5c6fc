import { Readable } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import { openOrdering, type OpenOrderingOptions } from '../src/nodejs/open.ts';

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

test.each<Partial<OpenOrderingOptions>>([{ order: 'fifo' }, { order: 'total' }, { sequencer: true }])(
  'with %o, a member that closes in its listener acknowledges no message after that one',
  async (options) => {
    for (const last of [1, 2]) {
      const [ann, bob] = [await open(options), await open(options)];
      for (const { member } of [ann, bob]) await member.setView({ number: 1, members: [ann.address, bob.address] });
      bob.member.on('message', ({ payload }) => void (payload === last && bob.member.close()));
      ann.member.send(1);
      ann.member.send(2);
      await bob.member.closed;

      const settled = ann.member.settled(last === 1 ? { timeoutMs: 100 } : {});
      const code = await settled.catch((cause: unknown) => (cause as { readonly code: string }).code);
      expect([bob.got.length, code]).toEqual([last, last === 1 ? 'ORDERING_TIMEOUT' : undefined]);
    }
  },
);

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

async function together(...all: readonly Awaited<ReturnType<typeof open>>[]): Promise<void> {
  for (const { member } of all) await member.setView({ number: 1, members: all.map(({ address }) => address) });
}

test('keys as base64 and as bytes are the same, and keep out a member without them', async () => {
  const key = Buffer.alloc(32, 7);
  const [ann, bob] = [await open({ keys: [key] }), await open({ keys: [key.toString('base64')] })];
  await together(ann, bob);
  ann.member.send('tea');
  await ann.member.settled();
  expect(bob.got).toEqual(['tea']);
  const [eve, joe] = [await open({ keys: [key] }), await open()];
  await together(eve, joe);
  eve.member.send('tea');
  await expect(eve.member.settled({ timeoutMs: 150 })).rejects.toMatchObject({ code: 'ORDERING_TIMEOUT' });
});

test('each option takes effect', async () => {
  const [lines, errors]: [string[], string[]] = [[], []];
  const { member, address } = await open({
    order: 'causal',
    id: 'ann',
    config: { payloadBytesMax: 8 },
    logger: { log: (_, event) => void lines.push(event) },
    onError: ({ code }) => void errors.push(code),
  });
  const events = member.events();
  member.on('message', () => JSON.parse('{'));
  await member.setView({ number: 1, members: [{ id: 'ann', address }] });
  expect(() => member.send('much too long')).toThrow('at most 8');
  member.send('tea');
  await member.settled();
  await member.close();
  expect(await Readable.from(events).toArray()).toContainEqual(
    expect.objectContaining({ type: 'message', sender: 'ann' }),
  );
  expect([member.order, errors, await member.closed]).toEqual(['causal', ['CALLBACK_FAILED'], undefined]);
  expect(lines).toContain('ordering.view');
  const everywhere = { bind: '0.0.0.0:0', advertise: '127.0.0.2' };
  await expect(open(everywhere)).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  await open({ ...everywhere, keys: [new Uint8Array(32)] });
  expect((await open({ ...everywhere, insecure: true })).address).toMatch(/^127\.0\.0\.2:/);
  await expect(open({ signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
});

test('allow keeps out other networks, and with sequencer nobody proposes numbers', async () => {
  const [ann, bob] = [await open({ allow: ['10.0.0.0/8'] }), await open()];
  const [eve, joe] = [await open({ sequencer: true }), await open({ sequencer: true })];
  await Promise.all([together(ann, bob), together(eve, joe)]);
  for (const { member } of [bob, joe]) member.send('tea');
  await joe.member.settled();
  expect(joe.member.statistics().numbers.proposed).toBe(0);
  await expect(bob.member.settled({ timeoutMs: 150 })).rejects.toMatchObject({ code: 'ORDERING_TIMEOUT' });
});

test('wrong options and codecs are refused with what to change', async () => {
  await expect(open({ order: 'Total' as never })).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(open({ member: [] } as never)).rejects.toMatchObject({ code: 'OPTION_UNKNOWN' });
  const { member } = await open({ codec: { encode: (value) => value as never, decode: String } });
  expect(() => member.send('text')).toThrow('the result of codec.encode');
});
