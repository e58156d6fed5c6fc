import type { Command, Tracker } from '@grp/tracker';
import { expect, test } from 'vitest';
import { policyText } from '../src/routes.ts';
import { TrackerRequests } from '../src/tracker-requests.ts';

function open(respond: (command: Command & { readonly after?: number }) => object) {
  const commands: Command[] = [];
  const execute = async (command: Command) => (commands.push(command), respond(command as never));
  return { commands, requests: new TrackerRequests({ execute } as unknown as Tracker) };
}

test('the members of all pages come in one document, in their order', async () => {
  const nicks = ['ann', 'bob', 'cat', 'dan', 'eve'];
  const { requests, commands } = open(({ after = 0 }) => ({
    group: 'Tea',
    number: 7,
    members: nicks.slice(after, after + 2).map((nick) => ({ nick })),
    ...(after + 2 < nicks.length && { next: after + 2 }),
  }));
  expect(await requests.members('tea')).toEqual({
    schema: 'grp.tracker.members/1',
    group: 'Tea',
    number: 7,
    members: nicks.map((nick) => ({ nick })),
  });
  expect(commands).toHaveLength(3);
});

test('a policy is changed once, has the lists of all pages, and warns of nicks that are not reserved', async () => {
  const { requests, commands } = open(({ after }) =>
    after === undefined ? { bans: ['eve'], unreserved: ['mia'], next: 1 } : { bans: ['joe'] },
  );
  const change = { group: 'tea', allow: ['mia'] };
  const policy = await requests.policy(change);
  expect(policy.bans).toEqual(['eve', 'joe']);
  expect(commands).toEqual([
    { do: 'policy', ...change },
    { do: 'policy', group: 'tea', after: 1 },
  ]);
  expect(policyText(policy, { table: () => '' } as never)).toContain('not reserved: mia');
});

test('a response names the group and the member, but not the key that was set', async () => {
  const { requests } = open(() => ({ isHere: true }));
  expect(await requests.execute('invite', { group: 'tea', nick: 'eve' })).toEqual({
    schema: 'grp.tracker.invite/1',
    group: 'tea',
    nick: 'eve',
    isHere: true,
  });
  expect(await requests.execute('policy', { group: 'tea', key: 'secret' })).not.toHaveProperty('key');
});

test('the route decides what is done, whatever the input says', async () => {
  const { requests, commands } = open(() => ({}));
  await requests.execute('kick', { do: 'ban', group: 'tea', nick: 'eve' });
  expect(commands).toEqual([{ do: 'kick', group: 'tea', nick: 'eve' }]);
});

test('a refusal of the tracker reaches the caller', async () => {
  const refusal = new Error('no such group');
  const { requests } = open(() => Promise.reject(refusal));
  await expect(requests.members('tea')).rejects.toBe(refusal);
  await expect(requests.execute('kick', { group: 'tea', nick: 'eve' })).rejects.toBe(refusal);
});
