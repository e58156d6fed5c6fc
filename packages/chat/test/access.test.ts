// Access that has ended stays ended. `access-model.test.ts` has the requests that overlap.
import { describe, expect, test } from 'vitest';
import type { ChatClient, ChatMachine, ChatServer } from '../src/index.ts';
import { decodeCommand } from '../src/log-messages.ts';
import { deletedHash } from '../src/deleted-accounts.ts';
import { Gate } from '../src/server/gate.ts';
import { hashOf } from '../src/server/proposer.ts';
import { unreadCounter, unreadLimits } from '../src/server/unread.ts';
import { captureState } from '../src/snapshot.ts';
import { ChatState } from '../src/state.ts';
import { ByteRange, keyOf } from '../src/fields.ts';
import type { Account, Room } from '../src/model.ts';
import { SimulatedChat } from './simulated-chat.ts';
import { encode, requestId, Script } from './support.ts';

const { signal } = new AbortController();
const never = Number.MAX_SAFE_INTEGER;
const missing = { code: 'CHAT_ROOM_UNKNOWN', hint: expect.stringContaining('Check the name') };
const gone = { code: 'CHAT_ROOM_UNKNOWN', message: 'This room was deleted.', hint: expect.stringContaining('join') };

/** Both are in ann's private room `plans`, and use the leader. */
async function open({ seed = 1, invitedOnly = false } = {}) {
  const chat = new SimulatedChat(seed, { invitedOnly });
  const [server, machine] = [chat.servers[0] as ChatServer, chat.machines[0] as ChatMachine];
  const arrive = async (name: string): Promise<ChatClient> => {
    await server.createAccount(name, 'password', signal);
    return chat.client(await chat.client().login(name, 'password'), 0);
  };
  const [ann, bob] = [await arrive('ann'), await arrive('bob')];
  await ann.createRoom('plans');
  await ann.addMember('plans', 'bob');
  return { chat, server, machine, ann, bob };
}

function install(machine: ChatMachine, snapshot: Iterable<Uint8Array>): void {
  machine.restore(Buffer.concat([...snapshot]), { isFirst: true, isLast: true });
}

describe('a room that does not exist', () => {
  test.each([0, 1])('takes no message at server %i, so that a typo publishes nothing', async (server) => {
    const { chat, machine, ann } = await open();
    const client = chat.client(ann.token, server);
    for (const room of ['plnas', '#plnas']) await expect(client.send(room, 'secret')).rejects.toMatchObject(missing);
    expect(machine.view.room('plnas')).toBeUndefined();
    await expect(client.send('Plans!', 'secret')).rejects.toMatchObject({ code: 'CHAT_ROOM_INVALID' });
  });

  test('is created by a join at any server, and by a message if it is general', async () => {
    const { chat, ann, bob } = await open();
    await ann.join('news');
    expect(await chat.client(bob.token, 1).send('news', 'hello')).toMatchObject({ sequence: 1 });
    expect(await bob.send('#general', 'hello')).toMatchObject({ sequence: 1 });
  });
});

describe('a deleted room', () => {
  test('that was private takes no message and no invitation, until somebody creates it again', async () => {
    const { machine, ann, bob } = await open();
    await ann.deleteRoom('plans');
    install(machine, machine.snapshot());

    for (const room of ['plans', '#plans']) await expect(bob.send(room, 'secret')).rejects.toMatchObject(gone);
    await expect(bob.invite('plans', never)).rejects.toMatchObject(gone);
    await bob.join('plans');
    await bob.deleteRoom('plans');
    await expect(bob.invite('plans', never), 'it was public').resolves.toBeDefined();
  });

  test('takes no message at a server that knows it only from a snapshot, until somebody joins it', async () => {
    const { machine, ann, bob } = await open();
    await ann.deleteRoom('plans');
    const snapshot = [...machine.snapshot()];
    install(machine, captureState(new ChatState())); // forgets everything, as a restart does
    install(machine, snapshot);

    await expect(bob.send('plans', 'secret')).rejects.toMatchObject(gone);
    expect(await bob.send('general', 'a name that no room has had')).toMatchObject({ sequence: 1 });
    await bob.join('plans');
    expect(await bob.send('plans', 'for everybody')).toMatchObject({ sequence: 1 });
  });

  test.each([false, true])('is recreated after a snapshot only if the last one was public (%s)', async (isPublic) => {
    const { machine, ann } = await open();
    await ann.join('general');
    const before = [...machine.snapshot()];
    await ann.deleteRoom('general');
    if (!isPublic) await ann.createRoom('general').then(() => ann.deleteRoom('general'));
    const after = [...machine.snapshot()];
    for (const snapshot of [before, after, after]) install(machine, snapshot);

    const [sent] = await Promise.allSettled([ann.send('general', 'hello')]);
    expect(sent).toMatchObject(isPublic ? { value: { sequence: 1 } } : { reason: gone });
  });

  test.each([1, 2, 3, 4, 5, 6])('gets no message that overlaps its deletion (seed %i)', async (seed) => {
    const { chat, ann, bob } = await open({ seed });
    const send = () => chat.delay(30).then(() => chat.client(bob.token).send('plans', 'secret'));

    await chat.withFaults(() =>
      Promise.allSettled([chat.client(ann.token).deleteRoom('plans'), ...Array.from({ length: 20 }, send)]),
    );
    expect(await ann.rooms()).toEqual([]);
  });

  test.each(['is missing', 'has a successor'])('ends the watch of a private room that %s', async (how) => {
    const { chat, ann, bob } = await open();
    await ann.send('plans', 'one');
    const watch = bob.watch('plans');
    await watch.next();

    await ann.deleteRoom('plans');
    if (how === 'is missing') await chat.clock.advance(1_000);
    else await ann.join('plans').then(() => ann.send('plans', 'two'));
    await expect(watch.next()).rejects.toMatchObject(gone);
  });

  test('that was public ends only the watches and messages that name its incarnation', async () => {
    const { ann, bob } = await open();
    await ann.send('general', 'one');
    const { incarnation } = await bob.describeRoom('general', { identity: true });
    const [plain, exact] = [bob.watch('general'), bob.watch('general', { incarnation })];
    await Promise.all([plain.next(), exact.next()]);

    await ann.deleteRoom('general');
    await expect(bob.send('general', 'late', { incarnation })).rejects.toMatchObject(gone);
    await ann.send('general', 'two');
    expect((await plain.next()).value).toMatchObject({ text: 'two' });
    await expect(exact.next()).rejects.toMatchObject(gone);
  });

  test('is told from a room that takes its name and id after a restore', async () => {
    const [before, restored] = [await open(), await open()];
    await before.ann.createRoom('hr');
    const { id, incarnation } = await before.ann.describeRoom('hr', { identity: true });

    await restored.chat.clock.advance(1);
    await expect(restored.ann.send('hr', 'secret', { incarnation })).rejects.toMatchObject(gone);
    await restored.bob.join('hr');
    expect(await restored.bob.describeRoom('hr')).toMatchObject({ id });
    await expect(restored.ann.send('hr', 'secret', { incarnation })).rejects.toMatchObject(gone);
  });
});

describe('the gate', () => {
  test('costs a message at the leader no read and no further entry', async () => {
    const { chat, ann } = await open();
    await ann.send('plans', 'the first one of this term');
    const [barriers, entries] = [chat.counts.barriers, chat.entries.length];

    for (const room of ['plans', 'general', 'general', '@bob']) await ann.send(room, 'hello');
    expect([chat.counts.barriers, chat.entries.length]).toEqual([barriers, entries + 4]);
  });

  test.each(['addMember', 'a refused deletion'])('lets no message wait for %s, which ends no room', async (call) => {
    const { chat, ann, bob } = await open();
    await ann.join('other').then(() => ann.deleteRoom('other')); // raises the format level
    const repeat = async (): Promise<void> => {
      for (let count = 0; count < 5; count++) {
        await (call === 'addMember' ? ann.addMember('plans', 'bob') : bob.deleteRoom('plans').catch(() => {}));
      }
    };
    const send = async (): Promise<void> => {
      for (let count = 0; count < 3; count++) await ann.send('plans', 'hello');
    };

    await chat.withFaults(() => Promise.all([...Array.from({ length: 8 }, repeat), send()]));
    const fences = chat.entries.filter((entry) => decodeCommand(entry)?.requestId === '');
    expect(fences).toHaveLength(0);
  });

  test('waits for the entries of earlier terms, also if its server is elected while it reads', async () => {
    const { chat, bob } = await open();
    const { barriers } = chat.counts;
    const sent = chat.client(bob.token, 1).send('plans', 'secret');
    for (let step = 0; step < 100 && chat.counts.barriers === barriers; step++) await Promise.resolve();
    chat.entries.push(
      encode(requestId(1), chat.clock.wallMs(), { case: 'purgeRoom', value: { room: 'plans', ifAbandoned: false } }),
    );
    chat.elect();

    await expect(sent).rejects.toMatchObject(gone);
  });

  test.each([1, 2, 3])('lets no session create a room behind the closing of its account (seed %i)', async (seed) => {
    const { chat, machine, bob } = await open({ seed });
    const client = chat.client(bob.token);
    const create = async (name: string): Promise<void> => {
      for (let count = 0; ; count++) await client.createRoom(`${name}${count}`);
    };

    await chat.withFaults(() => Promise.allSettled([bob.deleteAccount('password'), ...['a', 'b', 'c'].map(create)]));
    expect([...machine.view.rooms()].map(({ name }) => name)).toEqual(['plans']);
  });

  test('keeps the order of a caller whose first message has to wait', async () => {
    const { machine, ann } = await open();
    const proposed: number[] = [];
    const propose = async (command: Uint8Array) => command.subarray(0, proposed.push(...command));
    const log = { serving: true, leader: () => undefined, readBarrier: async () => {}, propose };
    const [gate, caller, tokenHash] = [new Gate(() => machine.view), {}, keyOf(new ByteRange(hashOf(ann.token ?? '')))];

    await Promise.all(
      ['plans', undefined].map((room, at) =>
        gate.propose(log, { command: Uint8Array.of(at), intent: { case: 'send', tokenHash, room }, caller }),
      ),
    );
    expect(proposed).toEqual([0, 1]);
  });
});

describe('closing an account', () => {
  test.each(['operator', 'person'])(
    'by the %s ends the links to its private rooms, and frees empty ones',
    async (who) => {
      const { server, machine, ann, bob } = await open();
      await bob.createRoom('notes');
      await Promise.all([bob.invite('notes', never), ann.invite('plans', never), ann.invite('general', never)]);
      await ann.logout();

      await (who === 'operator' ? server.closeAccount('bob', signal) : bob.deleteAccount('password'));
      expect([...machine.view.invitations()]).toMatchObject([{ room: 'general' }]);
      expect([...machine.view.rooms()]).toMatchObject([{ name: 'plans' }, { name: 'general' }]);
      expect([...machine.view.sessions()]).toEqual([]);
      await expect(server.closeAccount('bob', signal)).rejects.toMatchObject({ code: 'CHAT_USER_UNKNOWN' });
    },
  );

  test('that only changed the password leaves a session and a link that do not work, and a second closing removes them', async () => {
    const { chat, server, machine, ann, bob } = await open();
    const invitation = await bob.invite('general', never);
    const { passwordIndex } = machine.view.account('bob') as Account;
    const value = { tokenHash: hashOf(bob.token ?? ''), passwordHash: deletedHash, passwordIndex };
    chat.entries.push(encode(requestId(1), chat.clock.wallMs(), { case: 'changePassword', value }));
    await ann.send('general', 'bob is gone');

    const calls = [
      bob.history('general'),
      bob.send('general', 'no'),
      bob.invite('general', never),
      bob.createRoom('x'),
    ];
    await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' })));
    await expect(ann.findInvitation(invitation)).rejects.toMatchObject({ code: 'CHAT_INVITATION_ENDED' });
    await expect(ann.join('', { invitation })).rejects.toMatchObject({ code: 'CHAT_INVITATION_ENDED' });
    await server.closeAccount('bob', signal);
    expect([...machine.view.sessions(), ...machine.view.invitations()]).toMatchObject([{ account: { name: 'ann' } }]);
  });
});

test.each([true, false])(
  'a link that ends while the password is hashed gives no account (invitedOnly: %s)',
  async (invitedOnly) => {
    const { chat, ann } = await open({ invitedOnly });
    const invitation = await ann.invite('plans', never);
    chat.hasher.hash = () => ann.removeMember('plans', 'bob').then(() => '$hash');

    await expect(chat.client().register('bob2', 'password', { invitation })).rejects.toMatchObject({
      code: 'CHAT_INVITATION_ENDED',
    });
  },
);

test('a removed member deletes nothing', async () => {
  const { ann, bob } = await open();
  await bob.send('plans', 'I approve');
  await ann.removeMember('plans', 'bob');

  await expect(bob.deleteMessage('plans', 1)).rejects.toMatchObject({ code: 'CHAT_ROOM_DENIED' });
});

test('the accounts that were registered by a time include closed ones, and no later ones', async () => {
  const { chat, server, ann } = await open();
  const registeredByMs = chat.clock.wallMs();
  await chat.clock.advance(1);
  await server.createAccount('cleo', 'password', signal);
  await server.closeAccount('bob', signal);

  expect(await ann.users('*', { registeredByMs })).toEqual(['ann', 'bob']);
});

test('a refusal names its cause', async () => {
  const { ann, bob } = await open();
  await ann.join('general');

  await expect(bob.invite('plans', never)).rejects.toThrow('Only the owner');
  await expect(ann.addMember('general', 'bob')).rejects.toThrow('only in a private room');
  await expect(ann.addMember('plnas', 'bob')).rejects.toThrow('no such room');
  await expect(ann.leave('plnas')).rejects.toThrow('no such room');
});

test('a search finds an accent in both of its forms', async () => {
  const { ann } = await open();
  const forms = ['NFC', 'NFD'].map((form) => 'Prüfung'.normalize(form));
  for (const text of forms) await ann.send('plans', text);

  for (const text of forms) expect((await ann.search(text)).messages).toHaveLength(2);
});

describe('the count of unread messages', () => {
  test('leaves out own and deleted ones', async () => {
    const { ann, bob } = await open();
    for (const client of [ann, ann, bob, bob]) await client.send('plans', 'hello');
    await ann.deleteMessage('plans', 1);

    expect([await bob.unread(), await bob.lastRead('plans')]).toMatchObject([[{ unread: 1 }], 0]);
  });

  test('reads a limited number of messages, and takes the older ones for unread', () => {
    const { roomMax, roomMin } = unreadLimits;
    const script = new Script(new ChatState());
    script.arrive('ann');
    for (let count = 0; count <= roomMax; count++) script.send('ann', 'general', 'x');

    const count = unreadCounter(script.state.account('ann') as Account);
    const counts = Array.from({ length: 5 }, () => count((script.state.room('general') as Room).messages, 0));
    expect(counts).toEqual([1, 1, 1, 1, roomMax + 1 - roomMin]);
  });
});

describe('an invitation', () => {
  test.each([0, 1, 2, 3, 4, 5])('makes its author the owner of a new room (seed %i)', async (seed) => {
    const { chat, ann, bob } = await open({ seed });
    await bob.join('', { invitation: await chat.withFaults(() => ann.invite('#team', never)) });
    await expect(bob.deleteRoom('team')).rejects.toMatchObject({ code: 'CHAT_ROOM_NOT_YOURS' });
    await ann.deleteRoom('team');
  });

  test('does not bring its author into the room of somebody else', async () => {
    const { ann, bob } = await open();
    await bob.join('team');
    await ann.invite('team', never);
    expect((await bob.describeRoom('team')).members).toEqual(['bob']);
  });

  test.each([1, 20, 31])('outlasts others that are made %i at a time, and expire', async (count) => {
    const { chat, ann } = await open();
    await ann.deleteRoom('plans'); // from now on, the state keeps expired invitations
    const link = await ann.invite('team', never);
    for (let made = 0; made < 40; made += count) {
      await Promise.all(Array.from({ length: count }, () => ann.invite('team', chat.clock.wallMs() + 10)));
      chat.clock.advanceSync(20);
    }
    expect(await ann.findInvitation(link)).toMatchObject({ room: 'team' });
  });

  test('at the limit gives way to an open one, but not to one that ends in the past', async () => {
    const { chat, ann } = await open();
    const link = await ann.invite('plans', never);
    for (let count = 1; count < 32; count++) await ann.invite('plans', never);
    await expect(ann.invite('plans', chat.clock.wallMs())).rejects.toThrow('ends in the past');
    await ann.findInvitation(link);
    await ann.invite('plans', never);
    await expect(ann.findInvitation(link)).rejects.toMatchObject({ code: 'CHAT_INVITATION_ENDED' });
  });
});

describe('a known request id', () => {
  const same = { requestId: new Uint8Array(16).fill(7) };

  test.each([
    ['plans', 'plans', 'bye'],
    ['plans', 'general', 'hey'],
    ['plans', '@bob', 'hey'],
    ['@bob', '@ann', 'hey'],
    ['@bob', '@nobody', 'hey'],
  ])('of "hey" to %s is refused for %s and %j', async (first, room, text) => {
    const { ann } = await open();
    expect(await Promise.allSettled([ann.send(first, 'hey', same), ann.send(room, text, same)])).toMatchObject([
      { value: { sequence: 1 } },
      { reason: { code: 'CHAT_REQUEST_INVALID' } },
    ]);
  });

  test.each([
    ['plans', '#plans'],
    ['@bob', '@BOB'],
  ])('of a message to %s is a repeat for %s, also after a deletion', async (first, again) => {
    const { ann } = await open();
    const text = '\uFEFFhé 茶';
    const { incarnation } = await ann.describeRoom(first, { identity: true });
    await ann.send(first, text, { ...same, incarnation });
    expect(await ann.send(again, text, same)).toMatchObject({ sequence: 1 });
    await ann.deleteMessage(first, 1);
    expect(await ann.send(again, text, same)).toMatchObject({ sequence: 1 });
  });
});
