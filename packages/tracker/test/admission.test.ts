// Single rules. The messenger's `model.test.ts` tries them together.
import { describe, expect, test } from 'vitest';
import { toBase64 } from '../src/encoding.ts';
import { hostOfPattern } from '../src/hosts.ts';
import type { CommandName, ResultOf } from '../src/index.ts';
import { admissionOf } from '../src/server/admission.ts';
import type { Group, Person } from '../src/server/state.ts';
import { signSuccession, viewStride } from '../src/succession.ts';
import { shortKey } from '../src/wire/messages.ts';
import {
  adminToken,
  nicks,
  signerOf,
  story,
  trackerWorld,
  type Chatter,
  type TrackerWorldOptions,
} from './support/world.ts';

/** Ann owns the group, and Bob is a member. */
async function meet(options?: TrackerWorldOptions) {
  const party = await trackerWorld(options);
  const { add, settle, world, tracker } = party;
  const ask = ({ client }: Chatter, name: CommandName, body = {}): Promise<string> =>
    settle(client.request(name, { group: 'tea', ...body })).then(
      () => 'done',
      ({ code }: { code: string }) => code,
    );
  const execute = (name: CommandName, body = {}) =>
    settle(tracker().execute({ do: name, group: 'tea', ...body } as never));

  async function cutBob(ms: number, meanwhile?: () => Promise<unknown>): Promise<void> {
    world.network.partition(['bob']);
    await world.run(ms);
    await meanwhile?.();
    world.network.heal();
    await world.run(10_000);
  }

  async function cutPower(): Promise<void> {
    world.crash('tracker', 'host');
    world.restart('tracker');
    await world.run(1_000);
  }

  const [ann, bob] = [await add('ann'), await add('bob')];
  for (const one of [ann, bob]) await ask(one, 'join', { create: true });
  return { ...party, ann, bob, ask, execute, cutBob, cutPower };
}

describe.each([0, 12_000, 70_000])('after %i ms offline and a power cut of the tracker, a member', (ms) => {
  test('returns to a closed and full group, and learns its state', async () => {
    const { bob, settle, execute, cutBob, cutPower } = await meet();
    await settle(bob.client.request('away', { text: 'lunch' }));
    await cutBob(ms, async () => {
      await execute('policy', { access: 'invite', limit: 1, moderated: true });
      await execute('role', { nick: 'bob', role: 'voice' });
      await execute('topic', { text: 'milk' });
      await cutPower();
    });
    expect(bob.client.group('tea')?.view.members[1]).toMatchObject({ role: 'voice', away: 'lunch' });
    expect(bob.events.filter(({ type }) => type === 'policy' || type === 'topic')).toMatchObject([
      { info: { moderated: true } },
      { text: 'milk' },
    ]);
  });

  test.each(['kick', 'ban', 'drop'] as const)('learns once of a %s, and stays out', async (name) => {
    const { bob, execute, cutBob, cutPower } = await meet();
    await cutBob(ms, () => execute(name, name === 'drop' ? {} : { nick: 'bob' }).then(cutPower));
    expect(story(bob).filter((line) => line.startsWith('removed'))).toEqual([
      name === 'ban' ? 'removed ban' : 'removed kick',
    ]);
    expect(bob.client.groups()).toEqual([]);
  });
});

test('deny removes only members that are absent when it is set', async () => {
  const { bob, execute, cutBob } = await meet();
  await execute('policy', { deny: ['bob'] });
  await cutBob(12_000, async () => expect(await execute('policy')).toMatchObject({ absent: ['bob'] }));
  expect(nicks(bob, 'tea')).toEqual(['ann', 'bob']);
  await cutBob(12_000, () => execute('policy', { deny: ['bob'] }));
  expect(nicks(bob, 'tea')).toEqual([]);
});

test('a banned moderator is out, and cannot lift the ban', async () => {
  const { ann, bob, ask } = await meet();
  await ask(ann, 'role', { nick: 'bob', role: 'moderator' });
  await ask(ann, 'ban', { nick: 'bob' });
  expect([await ask(bob, 'unban', { nick: 'bob' }), await ask(bob, 'join')]).toEqual([
    'TRACKER_NOT_MEMBER',
    'TRACKER_BANNED',
  ]);
});

test.each(['has quit', 'was kicked', 'has lost the nick to a member', 'has lost the nick to a visitor'])(
  'the owner takes the role of a moderator who %s',
  async (how) => {
    const { ann, bob, ask, add, settle, cutPower } = await meet();
    await ask(ann, 'role', { nick: 'bob', role: 'moderator' });
    if (how === 'was kicked') await ask(ann, 'kick', { nick: 'bob' });
    await settle(bob.client.close());
    expect(await ask(ann, 'role', { nick: 'bob', role: 'owner' })).toBe('TRACKER_MEMBER_UNKNOWN');
    expect(await ask(await add('mia'), 'role', { nick: 'bob', role: 'member' })).toBe('TRACKER_NOT_MEMBER');
    if (how.includes('nick')) {
      const eve = await add('eve', { nick: 'bob' });
      await ask(eve, 'join');
      if (how.includes('visitor')) await ask(eve, 'leave');
    }
    await cutPower();

    expect(await ask(ann, 'role', { nick: 'bob', role: 'member' })).toBe('done');
    const renamed = await add('joe', { signer: signerOf('bob') });
    expect(await ask(renamed, 'ban', { nick: 'mia' })).toBe('TRACKER_NOT_MEMBER');
  },
);

test('the tracker remembers across a restart who has created a group', async () => {
  const { ask, add, execute, cutPower } = await meet();
  await execute('policy', { access: 'allow', allow: ['mia'] });
  await cutPower();
  expect(await ask(await add('mia'), 'join', { back: true, access: 'invite', members: [] })).toBe(
    'TRACKER_GROUP_TAKEN',
  );
});

test('a ban covers the key of somebody who has quit, also after a ban of the next user of the nick', async () => {
  const { bob, ask, add, execute, settle } = await meet();
  await settle(bob.client.close());
  await execute('ban', { nick: 'bob' });
  await add('eve', { nick: 'bob' });
  await execute('ban', { nick: 'bob' });
  expect(await ask(await add('joe', { signer: signerOf('bob') }), 'join')).toBe('TRACKER_BANNED');
});

test('closing ends the invitations from plain members, and a kick ends that of its target', async () => {
  const { ann, bob, ask, execute, cutPower } = await meet();
  for (const nick of ['Mia', 'bob']) await ask(ann, 'invite', { nick });
  for (const nick of ['mia', 'eve', 'ﷺ'.repeat(40)]) await ask(bob, 'invite', { nick });
  await cutPower();
  await execute('kick', { nick: 'bob' });
  expect(await execute('policy', { access: 'invite' })).toMatchObject({ invited: ['Mia'] });
});

test('a command of the operator succeeds if the tracker closes right after it', async () => {
  const { tracker, execute, settle } = await meet();
  const banned = tracker().execute({ do: 'ban', group: 'tea', nick: 'eve' });
  await settle(tracker().close());
  expect(await banned).toEqual({});
  await expect(execute('policy')).rejects.toMatchObject({ code: 'TRACKER_STOPPED' });
});

test.each([
  ['ann', 'key'],
  ['bob', 'invite'],
])(
  'without a disk, %s recreates a secret group with the access %s, and not with the old key',
  async (first, access) => {
    const { ann, bob, ask, add, world, tracker } = await meet({ hasDisk: false });
    await ask(ann, 'policy', { key: 'old', secret: true });
    await ask(bob, 'join', { key: 'old' });
    await ask(ann, 'policy', { key: 'new' });
    await ask(first === 'ann' ? bob : ann, 'leave');
    world.restart('tracker');
    await world.run(5_000);
    expect(tracker().groups()).toMatchObject([{ access, secret: true }]);
    expect(await ask(await add('eve'), 'join', { key: 'old' })).toBe('TRACKER_GROUP_UNKNOWN');
  },
);

describe('after a restart without a disk', () => {
  async function meetWithKey() {
    const party = await meet({ hasDisk: false });
    const { ann, bob, ask, world } = party;
    await ask(ann, 'policy', { key: 'old' });
    await ask(bob, 'join', { key: 'old' });

    async function restart(first: string, meanwhile?: () => Promise<unknown>): Promise<void> {
      world.crash('tracker', 'host');
      await world.run(10_000);
      world.network.heal();
      world.network.partition(['tracker', first]);
      world.restart('tracker');
      await world.run(10_000);
      await meanwhile?.();
      world.network.heal();
      await world.run(10_000);
    }
    return { ...party, restart };
  }

  test.each(['ann', 'bob'])('members return without the key if %s is first, and a later kick holds', async (first) => {
    const { ann, bob, ask, add, execute, restart } = await meetWithKey();
    await ask(ann, 'policy', { key: 'new' });
    await ask(bob, 'topic');
    await restart(first);
    expect(nicks(bob, 'tea').toSorted()).toEqual(['ann', 'bob']);

    const second = first === 'ann' ? 'bob' : 'ann';
    await execute('kick', { nick: second });
    const renamed = await add('joe', { signer: signerOf(second) });
    expect(await ask(renamed, 'join', { back: true })).toMatch(/GROUP_KEY|INVITE_ONLY/);
  });

  test.each([
    [false, ['bob', 'ann']],
    [true, ['bob']],
  ])('a member ends the old key of one who missed the change (kicked: %s)', async (isKicked, members) => {
    const { ann, bob, ask, add, world, tracker, restart } = await meetWithKey();
    world.network.partition(['bob']);
    await ask(ann, 'policy', { key: 'new', secret: true });
    if (isKicked) await ask(ann, 'kick', { nick: 'bob' });
    await restart('bob');
    expect(tracker().groups()).toMatchObject([{ access: 'invite', secret: true }]);
    expect(await ask(await add('eve'), 'join', { key: 'old' })).toBe('TRACKER_GROUP_UNKNOWN');
    expect(nicks(bob, 'tea')).toEqual(members);
  });

  test.each([
    ['is open', {}],
    ['has another key', { key: 'other' }],
    ['is invite-only', { access: 'invite' }],
    ['names them as its members', { access: 'invite', back: true, after: 99_000 }],
  ])('invited members stay out of a group of a newcomer that %s', async (_, rules) => {
    const { ann, bob, ask, add, restart } = await meetWithKey();
    const members = ann.client.group('tea')?.view.members.map(({ key }) => shortKey(key));
    const eve = await add('eve');
    await restart('eve', async () => {
      await ask(eve, 'join', { create: true, members, ...rules });
      for (const nick of ['ann', 'bob']) await ask(eve, 'invite', { nick });
    });
    expect(nicks(eve, 'tea')).toEqual(['eve']);
    for (const { events } of [ann, bob]) {
      expect(events.at(-1)).toMatchObject({ type: 'removed', text: expect.stringContaining('Strangers may be in it') });
    }
  });

  test.each([
    ['a newcomer has the key', 'key', { key: 'old' }],
    ['it was open', 'open', {}],
  ])('members return into the group of a newcomer if %s', async (_, access, rules) => {
    const { ann, ask, add, restart } = await meetWithKey();
    await ask(ann, 'policy', { access });
    const eve = await add('eve');
    await restart('eve', () => ask(eve, 'join', { create: true, ...rules }));
    expect(nicks(eve, 'tea').toSorted()).toEqual(['ann', 'bob', 'eve']);
  });

  test('members return into a closed group that the operator has created', async () => {
    const { ann, add, execute, restart } = await meetWithKey();
    await add('eve');
    await restart('eve', () => execute('create', { access: 'allow', allow: ['ann', 'bob'] }));
    expect(nicks(ann, 'tea').toSorted()).toEqual(['ann', 'bob']);
  });

  test('a member stays out if the first one has missed that the group was closed', async () => {
    const { ann, bob, ask, world, restart } = await meetWithKey();
    await ask(ann, 'policy', { access: 'open' });
    await ask(bob, 'topic');
    world.network.partition(['bob']);
    await ask(ann, 'policy', { access: 'invite' });
    await restart('bob');
    expect(nicks(bob, 'tea')).toEqual(['bob']);
  });

  test('a member returns to a first one that an agreement has removed during the outage', async () => {
    const { ann, bob, ask, world, restart } = await meetWithKey();
    await ask(ann, 'policy', { access: 'invite' });
    await ask(bob, 'topic');
    world.network.partition(['tracker']);
    const { number: base = 0, members = [] } = ann.client.group('tea')?.view ?? {};
    const said = { group: 'tea', base, number: base + 1, removed: members.slice(1).map(({ id }) => id), round: 0 };
    const signatures = members.map(({ id, nick }) => [id, signSuccession(said, signerOf(nick))] as const);
    expect(ann.client.adopt({ ...said, signatures })).toBe(true);
    await restart('bob');
    expect(nicks(ann, 'tea')).toEqual(['bob', 'ann']);
  });

  test.each([
    [99, 'done'],
    [100, 'TRACKER_INVITE_ONLY'],
  ])(
    'a member without a whole list of members returns from view %i to a founder of view 99: %s',
    async (view, result) => {
      const { ann, bob, ask } = await meetWithKey();
      const members = ann.client.group('tea')?.view.members.map(({ key }) => shortKey(key));
      const back = { group: 'lost', create: true, access: 'invite', back: true };
      await ask(bob, 'join', { ...back, members, after: 99 * viewStride });
      expect(await ask(ann, 'join', { ...back, after: view * viewStride })).toBe(result);
    },
  );

  test('the limit stays, and keeps no member out', async () => {
    const { ann, bob, ask, tracker, restart } = await meetWithKey();
    await ask(ann, 'policy', { limit: 1 });
    await ask(bob, 'topic');
    await restart('bob');
    expect(tracker().groups()).toMatchObject([{ limit: 1, members: 2 }]);
  });

  test('a stranger neither returns nor changes a rule', async () => {
    const { ask, add, tracker, restart } = await meetWithKey();
    await restart('bob');
    expect(await ask(await add('eve'), 'join', { back: true, keyChanges: 9, secret: true })).toBe('TRACKER_GROUP_KEY');
    expect(tracker().groups()).toMatchObject([{ access: 'key', secret: false, members: 2 }]);
  });
});

test('a join whose response was lost does not undo a kick', async () => {
  const { ann, add, world, execute } = await meet();
  const eve = await add('eve');
  const outcome = eve.client.join('tea', { timeoutMs: 60_000 }).catch((error: unknown) => error);
  world.network.cut({ from: 'tracker', to: 'eve' });
  await world.run(1_000);
  await execute('kick', { nick: 'eve' });
  await world.run(12_000);
  world.network.heal();
  await world.run(10_000);
  expect(nicks(ann, 'tea')).toEqual(['ann', 'bob']);
  expect(await outcome).toMatchObject({ code: 'TRACKER_NOT_MEMBER' });
});

test('the tracker drops a group with more absent members than records may wait for the disk', async () => {
  const { add, ask, world, execute } = await meet({ config: { recordsWaitingMax: 64, sessionKeepMs: 7_000 } });
  for (let index = 0; index < 33; index++) {
    await ask(await add(`bot${index}`), 'join');
    world.crash(`bot${index}`);
    await world.run(500);
  }
  await world.run(10_000);
  expect(await execute('drop')).toEqual({});
});

test('the tracker stops if too many records wait for a stalled disk', async () => {
  const { world, tracker } = await meet({ config: { recordsWaitingMax: 64 } });
  const server = tracker();
  world.disk('tracker').setFaults({ slowMs: 60_000 });
  for (let index = 0; index < 100; index++) {
    server.execute({ do: 'motd', text: 'hello' }).catch(() => {});
    await world.run(50);
  }
  await expect(server.execute({ do: 'groups' })).rejects.toMatchObject({ code: 'TRACKER_STOPPED' });
});

test.each([
  [2, ['ann', 'bob']],
  [1, []],
])('with room for %i departures, those of people who have left go first', async (departuresMax, members) => {
  const { bob, ask, add, execute, cutBob } = await meet({ config: { departuresMax } });
  await cutBob(70_000, async () => {
    for (const guest of [await add('eve'), await add('joe')]) {
      for (const name of ['join', 'leave'] as const) await ask(guest, name);
    }
    await execute('policy', { access: 'invite' });
  });
  expect(nicks(bob, 'tea')).toEqual(members);
});

test.each([
  [255, 'admitted'],
  [256, 'TRACKER_GROUP_FULL'],
])('the owner of a full group with %i members gets %s', (size, admission) => {
  const group = {
    policy: { limit: size },
    roles: new Map([['k', 'owner']]),
    bans: [],
    members: { size },
    joining: { size: 0 },
  };
  expect(
    admissionOf(group as unknown as Group, { key: 'k' } as Person, { isMember: false, hasKey: false }, 1_000),
  ).toBe(admission);
});

test('a reservation ages only while its nick is not in use', async () => {
  const { add, settle, world } = await trackerWorld({ config: { nickKeepMs: 60_000 } });
  const bot = await add('bot', { reserve: true });
  await world.run(70_000);
  await settle(bot.client.close());
  expect((await add('eve', { nick: 'bot' })).client.state).toBe('stopped');
  await world.run(70_000);
  expect((await add('joe', { nick: 'bot' })).client.state).toBe('ready');
});

test('long lists come whole and as typed, with the nicks that are not reserved', async () => {
  const { ann, add, settle, execute, cutPower } = await meet();
  await add('mia', { reserve: true });
  const allow = [
    'Mia',
    'host:10.0.0.1',
    ...Array.from({ length: 62 }, (_, index) => `William${index}${'茶'.repeat(200)}`),
  ];
  await execute('policy', { allow });
  await cutPower();

  const pages: ResultOf<'policy'>[] = [];
  for (let after: number | undefined = 0; after !== undefined; after = pages.at(-1)?.next) {
    pages.push(await settle(ann.client.request('policy', { group: 'tea', after }, { timeoutMs: 20_000 })));
  }
  expect(pages.flatMap((page) => page.allow)).toEqual(allow);
  expect(pages.flatMap((page) => page.unreserved)).toEqual(allow.slice(2));
});

test.each([
  [
    '10.0.0.1',
    ['10.0.0.1', '10.0.0.1:80', '10.000.0.01', '::ffff:10.0.0.1', '[::FFFF:a00:1]', '0:0:0:0:0:ffff:10.0.0.1'],
  ],
  ['2001:db8:0:0::', ['2001:db8:0:0::', '2001:DB8::1', '[2001:0db8::1]', '[2001:db8::1]:80', '2001:db8::/64']],
])('a list names the host %s in every spelling', (host, spellings) => {
  expect(spellings.map((one) => hostOfPattern(`host:${one}`))).toEqual(spellings.map(() => host));
});

test.each([true, false])('only an administrator is one again after a restart (with a disk: %s)', async (hasDisk) => {
  const { ann, bob, ask, world, cutPower } = await meet({ hasDisk });
  await ask(ann, 'admin', { group: undefined, token: adminToken });
  await ask(bob, 'admin', { group: undefined, token: 'a wrong token' });
  await cutPower();
  await world.run(10_000);
  expect(await ask(ann, 'metrics', { group: undefined })).toBe('done');
  expect(await ask(bob, 'metrics', { group: undefined })).toBe('TRACKER_ADMIN_ONLY');
});

test('an invitation belongs to the first key that uses it, also after a power cut and a second invitation', async () => {
  const { add, ask, execute, cutPower, settle } = await meet();
  await execute('policy', { access: 'invite' });
  await execute('invite', { nick: 'mia' });
  /** Joins as mia with this person's key, and goes home again. */
  async function visit(host: string, person: string) {
    const visitor = await add(host, { nick: 'mia', signer: signerOf(person) });
    const outcome = await ask(visitor, 'join');
    await settle(visitor.client.close());
    return outcome;
  }
  expect(await visit('first', 'mia')).toBe('done');
  await cutPower();
  await execute('invite', { nick: 'mia' });
  expect([await visit('second', 'eve'), await visit('third', 'mia')]).toEqual(['TRACKER_INVITE_ONLY', 'done']);
  for (const command of ['uninvite', 'invite'] as const) await execute(command, { nick: 'mia' });
  expect([await visit('fourth', 'joe'), await visit('fifth', 'mia')]).toEqual(['done', 'TRACKER_INVITE_ONLY']);
});

test('an invitation for somebody who is in the group belongs to them at once', async () => {
  const { add, bob, ask, execute, settle } = await meet();
  await execute('policy', { access: 'invite' });
  await execute('invite', { nick: 'bob' });
  await settle(bob.client.close());
  expect(await ask(await add('eve', { nick: 'bob' }), 'join')).toBe('TRACKER_INVITE_ONLY');
});

test('a nick on the allow list belongs to the first key that uses it, until it is taken off the list', async () => {
  const { add, ask, execute, cutPower, settle } = await meet();
  await execute('policy', { access: 'allow', allow: ['Mia', 'joe'] });
  let visits = 0;
  /** Joins as mia with this person's key, and goes home again. */
  async function visit(person: string) {
    const visitor = await add(['first', 'second', 'third', 'fourth', 'fifth'][visits++] as string, {
      nick: 'mia',
      signer: signerOf(person),
    });
    const outcome = await ask(visitor, 'join');
    await settle(visitor.client.close());
    return outcome;
  }
  expect(await visit('mia')).toBe('done');
  await cutPower();
  expect(await execute('policy', { allow: ['joe', 'mia', 'kim'] })).toMatchObject({ unreserved: ['joe', 'kim'] });
  expect([await visit('eve'), await visit('mia')]).toEqual(['TRACKER_INVITE_ONLY', 'done']);
  for (const allow of [[], ['mia']]) await execute('policy', { allow });
  expect([await visit('joe'), await visit('mia')]).toEqual(['done', 'TRACKER_INVITE_ONLY']);
});

test('the nick of a member who is put on the allow list belongs to that member immediately', async () => {
  const { add, bob, ask, execute, settle } = await meet();
  await execute('policy', { access: 'allow', allow: ['bob'] });
  await settle(bob.client.close());
  const eve = await add('eve', { nick: 'bob' });
  expect(await ask(eve, 'join')).toBe('TRACKER_INVITE_ONLY');
  await execute('policy', { allow: ['bob', `key:${toBase64(signerOf('eve').publicKey)}`] });
  expect(await ask(eve, 'join')).toBe('done');
});

test('somebody who has lost their computer gets back in when their nick is put on the allow list again', async () => {
  const { add, ask, execute, world } = await meet();
  await execute('policy', { access: 'allow', allow: ['bob'] });
  world.network.partition(['bob']);
  await world.run(70_000);
  const withNewKey = await add('eve', { nick: 'bob' });
  expect(await ask(withNewKey, 'join')).toBe('TRACKER_INVITE_ONLY');
  for (const allow of [[], ['bob']]) await execute('policy', { allow });
  expect(await ask(withNewKey, 'join')).toBe('done');
});
