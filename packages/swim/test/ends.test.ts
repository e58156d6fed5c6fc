import { encodeSerf } from '@grp/memberlist-wire';
import { describe, expect, test } from 'vitest';
import { Pool } from './support/pool.ts';
import { accuse, addressOf, alive, epochMs, node, pushPull, sentIn, Solo } from './support/solo.ts';

describe('an end belongs to one start', () => {
  test('a crash after a leave and a restart is a crash', async () => {
    const pool = await new Pool().start('abc');
    await pool.leave('b');
    await pool.start('n');
    await pool.world.run(5_000);
    const events = pool.watch('n', 'b');
    await pool.start('b');
    pool.world.crash('b');
    await pool.world.run(60_000);
    expect([events, pool.status('a', 'b')]).toEqual([['join', 'down'], 'down']);
  });

  test('a leave with a higher incarnation does not end the next start', async () => {
    const pool = await new Pool().start('abc');
    for (let load = 0; load < 60; load++) pool.world.node('b').setTags({ load: String(load) });
    await pool.leave('b');
    await pool.start('n');
    const events = pool.watch('n', 'b');
    await pool.start('b', ['n']);
    await pool.world.run(6_000);
    expect([events, pool.isWhole(['a', 'b', 'c', 'n'])]).toEqual([['join'], true]);
  });

  test('a start has crashed if its successor leaves', () => {
    const solo = new Solo().know('b', 'c');
    solo.datagram('c', { type: 'dead', node: 'b', from: 'b', incarnation: 15, startedAt: epochMs + 5_000 });
    solo.run(1_000);
    expect(solo.events().filter((event) => event.includes(' b@'))).toEqual(['down b@10']);
  });

  test.each([
    { isRefuted: true, events: [] },
    { isRefuted: false, events: ['down b@10', 'join b@50'] },
  ])('an earlier start time counts only if the member does not refute it: %j', ({ isRefuted, events }) => {
    const solo = new Solo().know('b', 'c');
    const earlier = alive('b', { incarnation: 50, startedAt: epochMs - 5_000 });
    expect(solo.datagram('c', earlier)).toMatchObject([{ type: 'send', to: addressOf('b') }]);
    if (isRefuted) solo.datagram('b', alive('b', { incarnation: 51 }));
    solo.run(1_000);
    expect(solo.events()).toEqual(events);
  });
});

test('a leave after a long pause counts', async () => {
  const pool = await new Pool().start('abc');
  const events = pool.watch('a', 'c');
  pool.world.pause('c');
  await pool.world.run(10_000);
  pool.world.resume('c');
  await pool.leave('c');
  expect(events).toEqual(['down', 'leave']);
});

test.each([true, false])('a sleeper brings nobody back (its sockets keep receiving: %s)', async (receives) => {
  const pool = await new Pool(1, { config: { forgetLeftMs: 30_000 } }).start('abs');
  const { world } = pool;
  world.pause('s');
  await pool.start('c');
  if (!receives) world.network.partition(['s'], ['a', 'b', 'c']);
  await world.run(45_000);
  for (const name of 'bc') await pool.leave(name);
  await world.run(40_000);

  const events = [pool.watch('a', 'b'), pool.watch('a', 'c')];
  world.network.heal();
  world.resume('s');
  await world.run(30_000);
  expect([events, pool.isWhole(['a', 's'])]).toEqual([[[], []], true]);
});

test('a jump of the wall clock is a sleep, too, and the list is current again after one exchange', async () => {
  const pool = await new Pool().start('abcs');
  const { world } = pool;
  await world.run(5_000);
  world.network.partition(['s'], ['a', 'b', 'c']);
  await pool.leave('b');
  world.network.heal();
  world.setClock('s', { jumpMs: 3_600_000 });
  await pool.start('n', ['s']);
  await world.run(6_000);
  expect([pool.status('n', 'b'), pool.isWhole(['a', 'c', 's', 'n'])]).toEqual([undefined, true]);
});

test('forget counts at a member that knows a later time of the join', () => {
  const solo = new Solo().know('b', 'c');
  solo.datagram(
    'c',
    { type: 'user', body: encodeSerf({ type: 'join', time: 9, node: 'b' }) },
    accuse('dead', 'b', 10, 'c'),
  );
  solo.datagram('c', { type: 'user', body: encodeSerf({ type: 'leave', time: 3, node: 'b', prune: true }) });
  expect(solo.status('b')).toBe('unknown');
});

test('forget reaches a member that was cut off', async () => {
  const pool = await new Pool().start('abcx');
  const { world } = pool;
  world.crash('x');
  await world.run(4_000);
  world.network.partition(['c'], ['a', 'b']);
  world.node('b').forget('x');
  await world.run(100);
  expect([pool.status('a', 'x'), pool.status('c', 'x')]).toEqual([undefined, 'down']);

  await world.run(20_000);
  world.network.heal();
  await world.run(30_000);
  expect(pool.status('c', 'x')).toBeUndefined();
});

test.each([
  { peer: 'still lists the failure', incarnation: 10, ages: Uint8Array.of(0, 0, 0, 9), isRepeated: true },
  { peer: 'has forgotten it, too', incarnation: 10, ages: new Uint8Array(4).fill(0xff), isRepeated: false },
  { peer: 'lists a later failure', incarnation: 11, ages: Uint8Array.of(0, 0, 0, 9), isRepeated: false },
])('forget is repeated for a peer that $peer: $isRepeated', ({ incarnation, ages, isRepeated }) => {
  const solo = new Solo().know('b', 'c');
  solo.datagram('c', accuse('dead', 'b', 10, 'c'));
  solo.give({ type: 'forget', name: 'b' });
  solo.run(10_000);

  const message = { ...pushPull([node('c'), node('b', { state: 'dead', incarnation })]), ages };
  const effects = [...solo.give({ type: 'request', ticket: 1, from: addressOf('c'), message }), ...solo.run(1_000)];
  expect(sentIn(effects).some(({ messages }) => messages.some(({ type }) => type === 'user'))).toBe(isRepeated);
});

describe('forget does not travel as a leave', () => {
  test('healthy members stay if one that was cut off has forgotten them', async () => {
    const pool = await new Pool().start('abcdt');
    const { world } = pool;
    const tidy = world.node('t');
    tidy.on('down', ({ member }) => tidy.forget(member.name));
    const events = [pool.watch('a', 'b'), pool.watch('b', 'c'), pool.watch('c', 'd'), pool.watch('d', 'a')];
    world.network.partition(['t']);
    await world.run(10_000);
    expect(tidy.members()).toHaveLength(1);

    world.network.heal();
    await world.run(10_000);
    expect(events.flat().filter((type) => type !== 'alive')).toEqual([]);
    expect(pool.isWhole(['a', 'b', 'c', 'd', 't'])).toBe(true);
  });

  test('only the forgotten member itself is corrected, and as a failure', () => {
    const solo = new Solo().know('b', 'c');
    solo.datagram('c', accuse('dead', 'b', 10, 'c'));
    solo.give({ type: 'forget', name: 'b' });
    expect(solo.events()).toEqual(['down b@10', 'leave b@10', 'forget b@10']);
    expect(sentIn(solo.datagram('c', alive('b')))).toEqual([]);
    expect(sentIn(solo.datagram('b', alive('b')))).toMatchObject([{ messages: [{ type: 'dead', from: 'a' }] }]);
  });
});

test.each([
  { end: 'leave', isCalled: false },
  { end: 'crash and forget', isCalled: false },
  { end: 'crash', isCalled: true },
])(
  'only the address of a member that is down is still called, also by later members: %j',
  async ({ end, isCalled }) => {
    const pool = await new Pool().start('abx');
    const { world } = pool;
    if (end === 'leave') await pool.leave('x');
    else world.crash('x');
    await world.run(4_000);
    await pool.start('n');
    world.network.partition(['n']); // so it misses the gossip
    if (end === 'crash and forget') world.node('a').forget('x');
    await world.run(10_000);
    world.network.heal();
    await world.run(10_000);

    const before = world.counts()['drop.closed-port'];
    await world.run(20_000);
    expect(world.counts()['drop.closed-port'] > before).toBe(isCalled);
  },
);

test('a leave right after an outage of the member counts', async () => {
  const pool = await new Pool().start('abc');
  const events = pool.watch('a', 'c');
  pool.world.network.partition(['c']);
  await pool.world.run(10_000);
  pool.world.network.heal();
  await pool.leave('c');
  await pool.world.run(100);
  expect(events).toEqual(['down', 'leave']);
});

test('after all clocks were set, a joiner gets the whole list', async () => {
  const pool = await new Pool().start('abcdefghijkl');
  const { world } = pool;
  for (const name of world.names) world.setClock(name, { jumpMs: 40_000 });
  await world.run(1_500);
  await pool.start('n');
  expect(world.node('n').members()).toHaveLength(13);
});

test('the pings after a sleep make no suspects', () => {
  const solo = new Solo().know(...'bcdefghijk'.split(''));
  solo.give({ type: 'start' });
  solo.stall(60_000);
  expect(new Set(sentIn(solo.run(150)).map(({ to }) => to)).size).toBe(10);
  solo.run(2_500);
  expect(solo.events().length).toBeLessThanOrEqual(2); // from its regular probes
});

test('a full list forgets its oldest dead member, and refuses a joiner if all are alive', async () => {
  const pool = await new Pool(1, { config: { membersMax: 3, forgetLeftMs: 10_000 } }).start('abc');
  const { world } = pool;
  for (const name of 'cb') await pool.leave(name);
  await pool.start('d');
  expect(
    world
      .node('a')
      .members()
      .map(({ name }) => name),
  ).toEqual(['a', 'b', 'd']);

  await pool.start('e');
  world.addNode('f');
  const joined = pool.join('f', ['a']);
  await world.run(15_000);
  expect(await joined).toMatchObject({ code: 'SWIM_JOIN_FAILED', message: expect.stringContaining('membersMax') });
  expect(pool.isWhole(['a', 'd', 'e'])).toBe(true);
});

test.each([1_200, 4_000, 20_000])('the namesake of a member that is busy for %i ms stops', async (busyMs) => {
  const pool = await new Pool().start(['a', 'b', 'web-1']);
  const { world } = pool;
  await world.run(3_000);
  world.pause('web-1');
  await pool.start(['web-2']);
  await world.run(busyMs);
  world.resume('web-1');
  await world.run(15_000);
  expect(pool.isWhole(['a', 'b', 'web-1'])).toBe(true);
  expect(await world.node('web-2').closed).toMatchObject({ code: 'SWIM_NAME_TAKEN' });
});
