// The lists of rooms and accounts come from indexes. These tests count their steps at two sizes, and compare their results
// with a scan of the whole state.
import type { Address } from '@grp/core';
import { scaled } from '@grp/testkit/long';
import { ManualClock } from '@grp/testkit/manual-clock';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { deletedHash } from '../src/deleted-accounts.ts';
import { ChatClient, ChatMachine, createChatServer } from '../src/index.ts';
import type { Account } from '../src/model.ts';
import { labelOf } from '../src/server/labels.ts';
import { roomsOf } from '../src/server/lists.ts';
import { captureState } from '../src/snapshot.ts';
import { SortedNames } from '../src/sorted-names.ts';
import { ChatState } from '../src/state.ts';
import { LocalLog } from './local-log.ts';
import { change, names } from './random-changes.ts';
import { restoreState, Script, tokenOf } from './support.ts';

/** A chat without sockets in which ann is logged in. `readsDuring` counts how often the names of others' data are read. */
async function openChat() {
  const [clock, machine] = [new ManualClock(), new ChatMachine()];
  const hasher = { hash: async () => '$x', verify: async () => true };
  const server = createChatServer({
    bind: '127.0.0.1:0' as Address,
    machine,
    log: new LocalLog(machine),
    clock,
    hasher,
  });
  const ann = new ChatClient({ servers: ['a:1'], local: server.local, clock });
  onTestFinished(() => ann.close());
  await ann.register('ann', 'a long password');
  await ann.login('ann', 'a long password');

  const state = machine.view as ChatState;
  let reads = 0;
  const counted = <Named extends { readonly name: string }>(named: Named): Named => {
    const { name } = named;
    const get = (): string => {
      reads++;
      return name;
    };
    return Object.defineProperty(named, 'name', { get });
  };
  const addAccount = (name: string, passwordHash = '$x'): void => {
    const index = 1_000 + state.accountCount;
    state.restoreAccount(counted({ name, passwordHash, index, passwordIndex: index, createdAtMs: 0 }));
  };
  const readsDuring = async (work: () => Promise<unknown>): Promise<number> => {
    reads = 0;
    await work();
    return reads;
  };
  return { ann, state, counted, addAccount, readsDuring };
}

describe('rooms', () => {
  test.each([500, 5_000])('a person reads none of the %i conversations and private rooms of others', async (count) => {
    const { ann, state, counted, addAccount, readsDuring } = await openChat();
    addAccount('bob');
    await ann.join('general');
    for (let at = 0; at < count; at += 2) {
      counted(state.restoreRoom(`@${2_000 + at}:${2_001 + at}`, 0));
      state.addMember(counted(state.restoreRoom(`team-${at}`, 0, true)), 2_000 + at, 0);
    }
    await ann.createRoom('ours');
    state.restoreRoom(`@${state.account('ann')?.index}:1001`, 0);

    const reads = await readsDuring(async () => {
      expect((await ann.rooms()).map(({ name }) => name)).toEqual(['general', 'ours', '@bob']);
      expect(await ann.unread()).toEqual([]);
      await expect(ann.history('@nobody')).rejects.toMatchObject({ code: 'CHAT_USER_UNKNOWN' });
    });
    expect(reads).toBeLessThan(10);
  });

  /** A position counts the rooms of everybody. */
  function expectSameAsScan(state: ChatState): void {
    for (const account of state.accounts()) {
      const placed = [...state.rooms()].map((room, position) => ({ room, position }));
      const readable = placed.filter(({ room }) => labelOf(state, account, room) !== undefined);
      const textOf = ({ room, position }: (typeof placed)[number]): string => `${position} ${room.name}`;
      for (let from = 0; from <= state.roomCount + 1; from++) {
        const expected = readable.filter(({ position }) => position >= from).map(textOf);
        expect(Array.from(roomsOf(state, account, from), textOf)).toEqual(expected);
      }
    }
  }

  test('the indexes agree with a scan after any changes, also on a server that has restored a snapshot', () => {
    fc.assert(
      fc.property(fc.array(change, { maxLength: 80, size: 'max' }), (steps) => {
        const script = new Script(new ChatState());
        for (const name of names) script.arrive(name);
        for (const step of steps) script.do(step);
        for (const state of [script.state, restoreState(captureState(script.state))]) {
          expectSameAsScan(state);
          const accountNames = Array.from(state.accounts(), ({ name }) => name);
          expect([...state.accountNames.after('')]).toEqual(accountNames.toSorted());
        }
      }),
      { numRuns: scaled(200) },
    );
  });

  test('the index follows invitations, people who leave, and closed accounts', () => {
    const script = new Script(new ChatState());
    for (const name of names) script.arrive(name);
    const [ann, bob, invitation] = [tokenOf('ann'), tokenOf('bob'), tokenOf('link')];
    const roomsOfBob = (): string[] =>
      Array.from(roomsOf(script.state, script.state.account('bob') as Account), ({ room }) => room.name);
    script.do({ case: 'createRoom', value: { tokenHash: ann, room: 'ours' } });
    script.send('ann', '@bob', 'hello');
    script.do({ case: 'leave', value: { tokenHash: bob, room: '@ann' } });
    expect(roomsOfBob()).toEqual(['@1:3']);

    script.do({ case: 'invite', value: { tokenHash: ann, room: 'ours', invitation, expiresAtMs: 9_000 } });
    script.do({ case: 'join', value: { tokenHash: bob, room: '', invitation } });
    expect(roomsOfBob()).toEqual(['ours', '@1:3']);
    script.do({ case: 'changePassword', value: { tokenHash: bob, passwordIndex: 3, passwordHash: deletedHash } });
    expect(roomsOfBob()).toEqual(['@1:3']);
  });
});

describe('accounts', () => {
  test.each([2_000, 20_000])(
    'among %i accounts, a list reads each name once, and a lookup no others',
    async (count) => {
      const { ann, addAccount, readsDuring } = await openChat();
      // The names come in no order, and in both cases.
      const others = Array.from({ length: count }, (_, at) => `${at % 2 === 0 ? 'U' : 'u'}ser${(at * 7_919) % count}`);
      for (const name of others) addAccount(name);
      const sorted = others.toSorted((one, other) => (one.toLowerCase() < other.toLowerCase() ? -1 : 1));

      expect(await readsDuring(async () => expect(await ann.users()).toEqual(['ann', ...sorted]))).toBe(count);
      expect(await readsDuring(async () => expect(await ann.users('USER0')).toEqual(['User0']))).toBeLessThan(5);
    },
  );

  test('patterns and exact names leave out closed accounts, unless the caller asks for them', async () => {
    const { ann, addAccount } = await openChat();
    for (const name of ['Bob', 'bobby', 'rob']) addAccount(name);
    addAccount('bo', deletedHash);
    const found = await Promise.all(['', 'bob', 'b*', '?OB', 'bo', 'nobody'].map((pattern) => ann.users(pattern)));
    expect(found).toEqual([['ann', 'Bob', 'bobby', 'rob'], ['Bob'], ['Bob', 'bobby'], ['Bob', 'rob'], [], []]);
    expect(await ann.users('bo', { registeredByMs: 1 })).toEqual(['bo']);
  });

  test('sorted names continue after any name, also when whole chunks were deleted', () => {
    const all = Array.from({ length: 3_000 }, (_, at) => String(10_000 + ((at * 7_919) % 3_000)));
    const sorted = new SortedNames([...all, ...all]);
    const isDeleted = (name: string): boolean => name > '10500' && name < '12000';
    for (const name of all.filter(isDeleted)) sorted.delete(name);
    sorted.add('11000');
    const left = [...all.filter((name) => !isDeleted(name)), '11000'].toSorted();
    for (const start of ['', ...all]) {
      expect(sorted.after(start).next().value).toBe(left.find((name) => name > start));
    }
    expect([...sorted.after('')]).toEqual(left);
  });
});
