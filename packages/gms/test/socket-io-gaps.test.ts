import type { GrpError, NodeId } from '@grp/core';
import { below, sample } from '@grp/core/internal';
import { scaled } from '@grp/testkit/long';
import { expect, onTestFinished, test } from 'vitest';
import type { GroupMember, GroupOptions } from '../src/index.ts';
import { Gaps } from '../src/nodejs/socket.io/gaps.ts';
import { gmsAdapter } from '../src/nodejs/socket.io/index.ts';
import { addressOf, groupWorld, outcome } from './support/world.ts';

const gap = 'GMS_ADAPTER_GAP';
const lost = 'GMS_ADAPTER_SERVER_LOST';
const unsent = 'GMS_ADAPTER_UNSENT';

/** Simulated servers. `heard` has the messages of the others, and `closed` where a client's transport was closed. */
async function cluster(options: GroupOptions = { quorum: 'none' }, seed = 1, names = ['ann', 'bob', 'eve']) {
  const world = groupWorld(names, () => options, seed);
  const servers = names.map((name) => {
    const group = world.node(name);
    const heard: unknown[] = [];
    const errors: GrpError[] = [];
    const namespace = {
      name: '/',
      sockets: new Map([['client', { conn: { close: () => heard.push('closed') } }]]),
      server: { opts: {} },
      _onServerSideEmit: ([value]: unknown[]) => heard.push(value),
    };
    const adapter = gmsAdapter(group, { onError: (error) => void errors.push(error as GrpError) })(namespace);
    const close = async (): Promise<void> => adapter.close();
    onTestFinished(() => void close());
    void adapter.init();
    const addresses = names.map((other) => addressOf(world, other));
    void group.join(addresses, { expect: 1 });
    const emit = (...values: unknown[]): void => adapter.serverSideEmit(values);
    return { name, adapter, group, heard, errors, emit, close, codes: () => errors.map(({ code }) => code) };
  });
  await world.run(10_000);
  type Server = (typeof servers)[number];
  const [ann, bob, eve] = servers as [Server, Server, Server];
  return { world, servers, ann, bob, eve };
}

test('after a long pause, only the paused server closes the transports of its clients', async () => {
  const { world, ann, bob, eve } = await cluster();
  eve.emit('before');
  await world.run(100);
  world.pause('eve');
  await world.run(5_000);
  ann.emit('missed');
  await world.run(100);
  world.resume('eve');
  await world.run(10_000);
  ann.emit('after');
  await world.run(100);

  expect([eve.heard, eve.codes()]).toEqual([['closed', 'after'], [gap]]);
  expect([bob.heard, bob.codes()]).toEqual([['before', 'missed', 'after'], [lost]]);
});

test('after a partition, both sides report their gap without a further message', async () => {
  const { world, ann, eve } = await cluster();
  world.network.partition(['ann', 'bob'], ['eve']);
  await world.run(5_000);
  for (const server of [ann, eve]) server.emit('missed');
  await world.run(1_000);
  world.network.heal();
  await world.run(20_000);

  for (const { heard, codes } of [ann, eve]) expect([heard, codes().at(-1)]).toEqual([['closed'], gap]);
});

test('a clean stop sends more than the queue of the group holds, and nobody reports anything', async () => {
  const { world, servers, ann, bob } = await cluster({ config: { sendQueueBytes: 262_144 } });
  for (let number = 0; number < 10; number++) bob.emit(number, Buffer.alloc(100_000));
  await outcome(world, bob.close());
  await outcome(world, bob.group.leave());
  await world.run(100);

  expect(ann.heard).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  expect(servers.flatMap(({ errors }) => errors)).toEqual([]);
});

test('a closed namespace still sends, and no server waits for it', async () => {
  const { world, ann, bob } = await cluster();
  await outcome(world, bob.close());
  bob.emit('goodbye');
  await world.run(1_000);
  expect([ann.heard, await ann.adapter.serverCount()]).toEqual([['goodbye'], 2]);

  await outcome(world, bob.group.leave());
  await world.run(100);
  bob.emit('too late');
  expect([ann.codes(), bob.codes()]).toEqual([[], [unsent]]);
});

test('a stop without a majority reports the rest once, after leaveTimeoutMs', async () => {
  const { world, ann } = await cluster({ config: { leaveTimeoutMs: 3_000 } });
  ann.emit('stable');
  await world.run(1_000);
  world.network.partition(['ann'], ['bob', 'eve']);
  for (const text of ['one', 'two']) ann.emit(text);
  const closing = ann.close();
  await world.run(2_900);
  expect(ann.errors).toEqual([]);

  await world.run(200);
  await closing;
  await outcome(world, ann.group.leave());
  expect(ann.errors).toMatchObject([{ code: unsent, context: { count: 2 } }]);
});

test('a server whose member ends first reports its waiting messages, and the first later one', async () => {
  const { world, bob } = await cluster();
  for (const text of ['one', 'two']) bob.emit(text);
  await bob.group.close();
  await world.run(10);
  for (const text of ['three', 'four']) bob.emit(text);

  expect(bob.errors).toMatchObject([2, 1].map((count) => ({ code: unsent, context: { count } })));
});

test('a bad value is no gap for the others, but a message that a full queue drops is one', async () => {
  const { world, ann, bob } = await cluster({ config: { sendQueueBytes: 262_144 } });
  const loop: unknown[] = [];
  loop.push(loop);
  ann.emit(loop);
  ann.emit('sent', Buffer.alloc(500_000));
  ann.emit('dropped', Buffer.alloc(67_000_000));
  await world.run(2_000);

  expect(ann.errors).toMatchObject([{ message: expect.stringContaining('Too deep') }, { code: 'GMS_BUSY' }]);
  expect(bob.heard).toEqual(['sent', 'closed']);
});

test('the count of a member that has left is remembered, until many others have left', () => {
  const gaps = new Gaps('ann' as NodeId);
  const join = (name: string): string => {
    const members = ['ann', name].map((id) => ({ id }) as GroupMember);
    gaps.noteView({ view: { id: 1, members }, joined: members.slice(1), gone: [] });
    return gaps.check(name as NodeId, { position: [1, 0, 1] });
  };
  expect([join('bob'), join('eve'), join('bob')]).toEqual(['next', 'next', 'duplicate']);
  for (let number = 0; number <= 1_024; number++) join(`other ${number}`);
  expect(join('bob')).toBe('next');
});

test.each(['none', 'majority'] as const)(
  'quorum %s: under random faults, a client gets each message once, or is disconnected',
  async (quorum) => {
    for (let seed = 1; seed <= scaled(12); seed++) {
      const { world, servers } = await cluster({ quorum }, seed, ['a', 'b', 'c', 'd']);
      const { random, names } = world;
      /** For each message, how much each server had heard when it was sent. */
      const sent: { readonly sender: string; readonly marks: number[] }[] = [];
      const talk = async (rounds: number): Promise<void> => {
        for (let round = 0; round < rounds; round++) {
          for (const { name, emit } of servers) {
            if (world.state(name) === 'running') {
              emit(sent.push({ sender: name, marks: servers.map(({ heard }) => heard.length) }) - 1);
            }
          }
          await world.run(below(random, 200));
        }
      };

      for (let fault = 0; fault < 3; fault++) {
        const side = sample(random, names, 1 + below(random, 2));
        const others = names.filter((name) => !side.includes(name));
        if (below(random, 2) === 0) world.network.partition(side, others);
        else for (const name of side) world.pause(name);
        await talk(below(random, 40));
        world.calm();
        await talk(below(random, 40));
      }
      await world.run(30_000);
      await talk(1); // no later disconnect excuses these
      await world.run(1_000);

      for (const [index, { name, heard }] of servers.entries()) {
        const closedAt = heard.lastIndexOf('closed');
        const missed = sent.filter(
          ({ sender, marks }, number) => sender !== name && !heard.includes(number) && closedAt < (marks[index] ?? 0),
        );
        const repeated = heard.filter((value, at) => value !== 'closed' && heard.indexOf(value) < at);
        expect({ missed, repeated }, `seed ${seed}, server ${name}`).toEqual({ missed: [], repeated: [] });
      }
    }
  },
);
