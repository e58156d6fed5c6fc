// What people learn about a group that they are not in, and how they are kept out of it.
import { expect, test } from 'vitest';
import type { CommandName } from '../src/index.ts';
import { adminToken, signerOf, trackerWorld, type Chatter, type TrackerWorldOptions } from './support/world.ts';

/** Ann owns the group and is in it. Bob is outside. */
async function meet(options?: TrackerWorldOptions) {
  const party = await trackerWorld(options);
  const { add, settle } = party;
  const ask = ({ client }: Chatter, name: CommandName, body = {}): Promise<string> =>
    settle(client.request(name, { group: 'tea', ...body })).then(
      () => 'done',
      ({ code }: { code: string }) => code,
    );
  const [ann, bob] = [await add('ann'), await add('bob')];
  await ask(ann, 'join', { create: true });
  return { ...party, ask, ann, bob };
}

const steps = {
  joins: ({ ask, bob }) => ask(bob, 'join'),
  leaves: ({ ask, bob }) => ask(bob, 'leave'),
  'is invited': ({ ask, ann }) => ask(ann, 'invite', { nick: 'bob' }),
  'is kicked': ({ ask, ann }) => ask(ann, 'kick', { nick: 'bob' }),
  'gets a voice': ({ ask, ann }) => ask(ann, 'role', { nick: 'bob', role: 'voice' }),
  'becomes a moderator': ({ ask, ann }) => ask(ann, 'role', { nick: 'bob', role: 'moderator' }),
  'becomes an administrator': ({ settle, bob }) =>
    settle(bob.client.request('admin', { token: adminToken })).then(() => 'done'),
} satisfies Record<string, (party: Awaited<ReturnType<typeof meet>>) => Promise<string>>;

test.each<readonly [story: (keyof typeof steps)[], isVisible: boolean, join: string]>([
  [[], false, 'TRACKER_GROUP_UNKNOWN'],
  [['joins'], true, 'done'],
  [['joins', 'leaves'], false, 'TRACKER_GROUP_UNKNOWN'],
  [['is invited'], false, 'TRACKER_GROUP_UNKNOWN'],
  [['is invited', 'joins', 'leaves'], true, 'TRACKER_GROUP_FULL'],
  [['joins', 'gets a voice', 'is kicked'], false, 'TRACKER_GROUP_UNKNOWN'],
  [['joins', 'becomes a moderator', 'leaves'], true, 'done'],
  [['becomes an administrator'], true, 'TRACKER_GROUP_FULL'],
])('the list, a lookup and a join agree about a secret group, for somebody who %j', async (story, isVisible, join) => {
  const party = await meet();
  const { ask, settle, ann, bob } = party;
  for (const step of story) expect(await steps[step](party)).toBe('done');
  await ask(ann, 'policy', { secret: true, limit: 1 });

  expect((await settle(bob.client.request('groups', {}))).groups).toHaveLength(isVisible ? 1 : 0);
  expect(await ask(bob, 'members')).toBe(isVisible ? 'done' : 'TRACKER_GROUP_UNKNOWN');
  expect(await ask(bob, 'join')).toBe(join);
});

test.each([
  ['kick', {}],
  ['role', { role: 'voice' }],
  ['role', { role: 'member' }],
] as const)('the error of %s %j tells only a moderator whether the nick is a member', async (name, body) => {
  const { ask, ann, bob } = await meet();
  const errors = async () => [
    await ask(bob, name, { nick: 'ann', ...body }),
    await ask(bob, name, { nick: 'nobody', ...body }),
  ];
  expect(await errors()).toEqual(['TRACKER_NOT_MEMBER', 'TRACKER_NOT_MEMBER']);
  await ask(bob, 'join');
  expect(await errors()).toEqual(['TRACKER_NOT_ALLOWED', 'TRACKER_NOT_ALLOWED']);
  await ask(ann, 'role', { nick: 'bob', role: 'moderator' });
  expect(await errors()).toEqual(['TRACKER_NOT_ALLOWED', 'TRACKER_MEMBER_UNKNOWN']);
});

test('a ban of an unknown nick keeps out that nick and nobody else, and is listed once', async () => {
  const { ask, add, settle, ann, bob } = await meet();
  for (const nick of ['Eve', 'eve']) {
    expect(await settle(ann.client.request('ban', { group: 'tea', nick }))).toEqual({});
  }
  expect((await settle(ann.client.request('policy', { group: 'tea' }))).bans).toEqual(['Eve']);
  expect(await ask(await add('eve'), 'join')).toBe('TRACKER_BANNED');
  expect(await ask(bob, 'join')).toBe('done');
});

test('a ban of a reserved nick whose holder is away also covers the key, under any nick', async () => {
  const { ask, add, settle, ann } = await meet();
  await settle((await add('eve', { reserve: true })).client.close());
  expect(await settle(ann.client.request('ban', { group: 'tea', nick: 'eve' }))).toEqual({});
  expect(await ask(await add('joe', { signer: signerOf('eve') }), 'join')).toBe('TRACKER_BANNED');
});

test('at the limit of bans, only a ban that is already listed succeeds', async () => {
  const { ask, ann } = await meet({ config: { listedMax: 1 } });
  const results: string[] = [];
  for (const nick of ['bob', 'bob', 'eve']) results.push(await ask(ann, 'ban', { nick }));
  expect(results).toEqual(['done', 'done', 'TRACKER_LIMIT']);
});
