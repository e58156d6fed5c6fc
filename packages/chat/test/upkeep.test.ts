// A server without its port, in virtual time: wrong clocks, retention, deleted rooms, and a full chat.
import { GrpError, silentLogger, type Clock } from '@grp/core';
import { encodeShape } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import * as fc from 'fast-check';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { archiveLines, ArchiveReader } from '../src/archive.ts';
import { ChatMachine } from '../src/chat-machine.ts';
import { serverConfig, type StateConfig } from '../src/config.ts';
import { Command } from '../src/log-messages.ts';
import { floorsMax, forgottenAtOnceMax, Retention } from '../src/retention.ts';
import { ChatOperations, type Caller } from '../src/server/operations.ts';
import { Upkeep } from '../src/server/upkeep.ts';
import { ChatState } from '../src/state.ts';
import { LocalLog } from './local-log.ts';
import { factsOf, requestId, restoreState, Script } from './support.ts';

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
const yearMs = 365 * dayMs;
const { signal } = new AbortController();

function open(limits: Partial<StateConfig> = {}) {
  const manual = new ManualClock();
  const world = { aheadMs: 0, budgetBytes: Infinity };
  const clock: Clock = {
    now: () => manual.now(),
    wallMs: () => 50 * yearMs + manual.now() + world.aheadMs,
    wakeAt: (at, callback) => manual.wakeAt(at, callback),
  };
  const machine = new ChatMachine(limits);
  const view = () => machine.view;
  const log = new LocalLog(machine);
  const store = log.propose.bind(log);
  log.propose = async (command) => {
    const take = (bytes: number): boolean => bytes <= Math.max(0, world.budgetBytes - machine.sized.usedBytes());
    const context = { usedBytes: 0, maxBytes: 0, server: 'b', problem: 'the memory of b is full' };
    if (machine.sized.admit(command, { ...context, take }) === undefined || machine.sized.isRepeated?.(command)) {
      return store(command);
    }
    throw new GrpError({ code: 'RAFT_FULL', kind: 'failure', message: '', context });
  };
  const config = serverConfig.resolve({});
  const upkeep = new Upkeep({ log, view, clock, logger: silentLogger, sessionMs: config.sessionMs });
  const hasher = { hash: async () => '$hash', verify: async () => true };
  const chat = new ChatOperations({ log, view, hasher, config, upkeep, nowMs: () => clock.wallMs() });
  upkeep.start();
  let ids = 0;
  const id = () => requestId(++ids);
  const join = (room: string, caller: Caller) => chat.join(id(), room, '', caller);
  const login = async (name: string): Promise<Caller> => {
    const nobody = { token: undefined, signal };
    if (view().account(name) === undefined) await chat.register(id(), name, 'a long password', nobody);
    return { token: (await chat.login(name, 'a long password', nobody)).token, signal };
  };
  const pass = (ms: number): Promise<void> => manual.advance(ms);
  const texts = async (room: string, caller: Caller) => {
    const { messages } = await chat.history({ room, fromSequence: 1, limit: 0, local: false }, caller);
    return messages.map(({ message }) => message.text);
  };
  return { world, clock, log, machine, view, chat, id, join, login, pass, texts };
}

describe('a chat of version 1', () => {
  /** Proposes the commands of another server, which leaves the version alone. */
  async function oldChat(atMs: number) {
    const opened = open();
    const change = { case: 'register', value: { name: 'ann', passwordHash: '$hash' } } as const;
    await opened.log.propose(encodeShape(Command, { requestId: opened.id(), atMs, change }));
    return opened;
  }

  test('is left alone until the first write, which exactly one more entry precedes', async () => {
    const { view, login, pass } = await oldChat(50 * yearMs);
    await pass(2 * hourMs);
    expect(view()).toMatchObject({ version: 1, appliedIndex: 1 });
    await Promise.all([login('ann'), login('ann')]);
    expect(view()).toMatchObject({ version: 4, appliedIndex: 4 });
    await login('ann');
    expect(view().appliedIndex).toBe(5);
  });

  test('whose time is stuck in the future returns to the present, so that a login works', async () => {
    const { clock, chat, id, login } = await oldChat(51 * yearMs);
    expect((await chat.send(id(), 'general', 'one', await login('ann'))).message.atMs).toBe(clock.wallMs());
  });

  test('keeps the order of writes if it has applied the upgrade before the response arrives', async () => {
    const { log, view, chat, id } = await oldChat(50 * yearMs);
    const propose = log.propose.bind(log);
    const response = Promise.withResolvers<void>();
    log.propose = (command) => propose(command).then((result) => response.promise.then(() => result));
    const register = (name: string) => chat.register(id(), name, 'a long password', { token: undefined, signal });
    const first = register('bob');
    await setImmediate();
    expect(view().version).toBe(4);
    const second = register('cleo');
    await setImmediate();
    response.resolve();
    await Promise.all([first, second]);
    expect([...view().accounts()].map(({ name }) => name)).toEqual(['ann', 'bob', 'cleo']);
  });
});

describe('a wrong clock', () => {
  test('that was far ahead leaves no session that lasts too long', async () => {
    const { world, clock, view, login, pass } = open();
    world.aheadMs = yearMs;
    await login('ann');
    world.aheadMs = 0;
    await pass(2 * hourMs);
    expect([...view().sessions()]).toHaveLength(1);
    for (const { expiresAtMs } of view().sessions()) {
      expect(expiresAtMs).toBeLessThanOrEqual(clock.wallMs() + 30 * dayMs);
    }
  });

  test('that was a few minutes ahead does not stop an operator from resetting a password', async () => {
    const { world, view, chat, login } = open();
    world.aheadMs = 9 * minuteMs;
    await login('ann');
    world.aheadMs = 0;
    await chat.resetPassword('ann', 'another password', signal);
    expect([...view().sessions()]).toEqual([]);
  });

  test.each([0, 30])(
    'that is ahead deletes nothing when a retention is set, with one of %i days before',
    async (days) => {
      const { world, chat, id, join, login, pass, texts } = open();
      await chat.setRetention(undefined, days * dayMs, signal);
      await join('alerts', await login('ann'));
      for (const room of ['general', 'alerts']) await chat.send(id(), room, 'today', await login('ann'));
      await pass(hourMs);
      world.aheadMs = yearMs;
      const ann = await login('ann');
      await join('other', ann);
      await chat.send(id(), 'other', 'meanwhile', ann);
      await chat.setRetention('alerts', 7 * hourMs, signal);
      await pass(2 * minuteMs);
      expect([await texts('general', ann), await texts('alerts', ann)]).toEqual([['today'], ['today']]);
    },
  );

  test('that is behind does not make a message old, also after a snapshot or an export', async () => {
    const { world, machine, view, chat, id, join, login, pass, texts } = open();
    const ann = await login('ann');
    await chat.setRetention(undefined, hourMs, signal);
    world.aheadMs = -yearMs;
    await join('new', ann);
    await chat.send(id(), 'new', 'behind', ann);
    world.aheadMs = 0;
    await pass(hourMs - minuteMs);
    expect(await texts('new', ann)).toEqual(['behind']);
    expect(factsOf(restoreState(machine.snapshot()))).toEqual(factsOf(view() as ChatState));
    const reader = new ArchiveReader();
    for (const line of archiveLines(view())) reader.push(JSON.stringify(line));
    expect(reader.finish().machine.view.retention.floors).toEqual(view().retention.floors);
    await pass(3 * minuteMs);
    expect(await texts('new', ann)).toEqual([]);
  });

  test.each([
    ['behind', -yearMs],
    ['ahead', yearMs],
  ])('that was %s costs no young message at the first retention, and keeps none permanently', async (_, aheadMs) => {
    const { world, machine, view, chat, id, login, pass, texts } = open();
    const ann = await login('ann');
    await chat.send(id(), 'general', 'old', ann);
    await pass(3 * hourMs);
    world.aheadMs = aheadMs;
    await chat.send(id(), 'general', 'meanwhile', await login('bob'));
    await pass(minuteMs);
    world.aheadMs = 0;
    await chat.send(id(), 'general', 'later', ann);
    expect(factsOf(restoreState(machine.snapshot()))).toEqual(factsOf(view() as ChatState));
    await chat.setRetention(undefined, hourMs, signal);
    await pass(hourMs / 2);
    expect(await texts('general', ann)).toEqual(['meanwhile', 'later']);
    await pass(hourMs);
    expect(await texts('general', ann)).toEqual([]);
  });

  test('that is often behind needs a limited number of floors, and no message gets older by that', () => {
    const retention = new Retention();
    const times = Array.from({ length: 3 * floorsMax }, (_, index) => (index + 1) ** 2);
    for (const [index, atMs] of times.entries()) {
      retention.nowMs = atMs;
      retention.noteMessage(index, 0);
    }
    expect(retention.floors).toHaveLength(floorsMax);
    for (const [at, atMs] of times.entries()) {
      expect(retention.floors.findLast(({ index }) => index <= at)?.atMs).toBeGreaterThanOrEqual(atMs);
    }
  });

  test.each([1, 2, 3, 4, 5, 6])(
    'that jumps and comes back costs no session and no young message (seed %i)',
    async (seed) => {
      const jump = fc.record({
        aheadMs: fc.constantFrom(-yearMs, -5 * hourMs, 5 * hourMs, yearMs),
        minutes: fc.integer({ min: 1, max: 3 }),
      });
      const { world, clock, chat, id, login, pass, texts } = open();
      const ann = await login('ann');
      await chat.setRetention(undefined, dayMs, signal);
      const sent = [];
      for (const [step, { aheadMs, minutes }] of fc.sample(jump, { seed, numRuns: 20 }).entries()) {
        const { message } = await chat.send(id(), 'general', `step ${step}`, ann);
        expect(message.atMs).toBe(clock.wallMs());
        world.aheadMs = aheadMs;
        await chat.send(id(), 'general', 'meanwhile', await login('bob'));
        sent.push(message.text, 'meanwhile');
        await pass(minutes * minuteMs);
        world.aheadMs = 0;
      }
      expect(await texts('general', ann)).toEqual(sent);
      await chat.send(id(), 'general', 'last', ann);
      await pass(dayMs + 6 * hourMs);
      expect(await texts('general', ann)).toEqual([]);
    },
  );
});

describe('retention', () => {
  test('is off by default, and then forgets by the shorter age of the room and of all rooms', async () => {
    const { view, chat, id, join, login, pass, texts } = open();
    const ann = await login('ann');
    const rooms = ['alerts', 'general', '@ann'];
    const left = () => Promise.all(rooms.map(async (room) => (await texts(room, ann)).length));
    await join('alerts', ann);
    for (const room of rooms) await chat.send(id(), room, 'old', ann);
    await pass(2 * hourMs);
    await chat.setRetention(undefined, 0, signal);
    expect([view().retention.ages.size, await left()]).toEqual([0, [1, 1, 1]]);
    await chat.setRetention('alerts', hourMs, signal);
    await chat.setRetention('general', yearMs, signal);
    await chat.setRetention(undefined, 3 * hourMs, signal);
    expect(await left()).toEqual([0, 1, 1]);
    await pass(hourMs + minuteMs);
    expect(await left()).toEqual([0, 0, 0]);
    expect((await chat.send(id(), 'alerts', 'new', ann)).message.sequence).toBe(2);
    expect((await chat.rooms(ann))[0]).toMatchObject({ forgotten: 1, lastSequence: 2, unread: 0 });
    await expect(chat.setRetention('typo', 1, signal)).rejects.toMatchObject({ code: 'CHAT_ROOM_UNKNOWN' });
  });

  test('forgets a limited number of messages in one log entry', () => {
    const script = new Script(new ChatState());
    script.arrive('ann');
    for (let count = 0; count < forgottenAtOnceMax + 5; count++) script.send('ann', 'general', 'x');
    script.do({ case: 'setRetention', value: { room: '', ageMs: 1, startMs: yearMs } });
    script.do({ case: 'upkeep', value: { elapsedMs: 1, sessionsEndMs: 0, dropsDeleted: false } });
    expect(script.texts('general')).toHaveLength(5);
  });
});

test.each([
  { first: 1, share: 1 },
  { first: 2, share: 0.7 },
])('in a full chat, deleting from message $first on makes room for new ones', async ({ first, share }) => {
  const { chat, id, login } = open({ stateBytesMax: 20_000 });
  const ann = await login('ann');
  const fill = async (): Promise<number> => {
    for (let count = 0; ; count++) {
      const code = await chat.send(id(), 'general', 'see you at the station at ten', ann).then(
        () => undefined,
        (cause: { readonly code: string }) => cause.code,
      );
      if (code === 'CHAT_FULL') return count;
      expect(code).toBeUndefined();
    }
  };
  const count = await fill();
  for (let at = first; at <= count; at++) {
    await chat.change(id(), { case: 'deleteMessage', value: { room: 'general', sequence: BigInt(at) } }, ann);
  }
  expect(await fill()).toBeGreaterThanOrEqual(count * share);
});

describe('a room', () => {
  const room = 'plans';

  test('is deleted only by its owner or the operator, and a new one of its name has nothing of it', async () => {
    const { chat, id, join, login, texts } = open();
    const [ann, bob] = [await login('ann'), await login('bob')];
    await join(room, ann);
    for (const caller of [ann, bob]) await chat.send(id(), room, 'old', caller);
    await expect(chat.deleteRoom(id(), room, bob)).rejects.toMatchObject({ code: 'CHAT_ROOM_NOT_YOURS' });
    const repeated = id();
    await chat.deleteRoom(repeated, room, ann);
    await join(room, bob);
    expect((await chat.send(id(), room, 'new', bob)).message.sequence).toBe(3);
    await chat.deleteRoom(repeated, room, ann);
    await expect(chat.deleteRoom(id(), room, ann)).rejects.toMatchObject({ code: 'CHAT_ROOM_NOT_YOURS' });
    expect(await texts(room, ann)).toEqual(['new']);
    for (const name of [room, 'plans:1']) {
      expect(await chat.describeRoom(name, ann)).toMatchObject({ id: 'plans:1', members: ['bob'] });
    }
    await chat.purgeRoom(room, signal);
    expect(await chat.rooms(ann)).toEqual([]);
  });

  test('for invited people frees its name when nobody can enter it any more', async () => {
    const { clock, view, chat, id, login, pass, texts } = open();
    const [ann, bob] = [await login('ann'), await login('bob')];
    const change = (kind: 'createRoom' | 'leave', caller: Caller) =>
      chat.change(id(), { case: kind, value: { room } }, caller);
    await change('createRoom', ann);
    await chat.send(id(), room, 'secret', ann);
    await chat.invite(id(), { room, token: 'x'.repeat(22), expiresAtMs: clock.wallMs() + minuteMs }, ann);
    await change('leave', ann);
    await expect(change('createRoom', bob)).rejects.toMatchObject({ code: 'CHAT_NAME_TAKEN' });
    await pass(minuteMs);
    await change('createRoom', bob);
    expect(await texts(room, bob)).toEqual([]);
    await change('leave', bob);
    expect(view().room(room)).toBeUndefined();
  });

  test('without members is deleted when its last link expires, but not when the clock jumps', async () => {
    const { world, clock, view, chat, id, login, pass } = open();
    const ann = await login('ann');
    await chat.change(id(), { case: 'createRoom', value: { room } }, ann);
    await chat.invite(id(), { room, token: 'x'.repeat(22), expiresAtMs: clock.wallMs() + hourMs }, ann);
    await chat.change(id(), { case: 'leave', value: { room } }, ann);
    world.aheadMs = dayMs;
    await pass(2 * minuteMs);
    expect(view().room(room)).toBeDefined();
    world.aheadMs = 0;
    await pass(hourMs);
    expect(view().room(room)).toBeUndefined();
  });

  test('keeps its retention, its sequences and its id in an export', async () => {
    const { view, chat, id, join, login, pass } = open();
    const ann = await login('ann');
    await join(room, ann);
    await chat.send(id(), room, 'deleted with its room', ann);
    await chat.purgeRoom(room, signal);
    await join(room, ann);
    await chat.send(id(), room, 'forgotten', ann);
    await chat.setRetention(room, minuteMs, signal);
    await chat.setRetention(undefined, dayMs, signal);
    await pass(2 * minuteMs);
    await chat.send(id(), room, 'kept', ann);
    const lines = [...archiveLines(view())];
    const reader = new ArchiveReader();
    for (const line of lines) reader.push(JSON.stringify(line));
    expect([...archiveLines(reader.finish().machine.view)]).toEqual(lines);
    expect(lines).toContainEqual(expect.objectContaining({ type: 'room', forgotten: 2 }));
    expect(lines[0]).toMatchObject({ schema: 'grp.chat.export/4' });
  });
});

describe('a refusal of a full chat', () => {
  const full = (cause: string) => ({ code: 'CHAT_FULL', message: expect.stringContaining(cause) });

  test('names the server that lacks memory; logins, repetitions and deletions pass, and free the room', async () => {
    const { world, view, chat, id, login } = open();
    const [ann, first] = [await login('ann'), id()];
    await chat.send(first, 'general', 'one', ann);
    world.budgetBytes = view().sizeBytes;
    await expect(chat.send(id(), 'general', 'two', ann)).rejects.toMatchObject(full('the memory of b'));
    await expect(chat.join(id(), 'other', '', ann)).rejects.toMatchObject(full('the memory of b'));
    await expect(login('bob')).rejects.toMatchObject(full('the memory of b'));
    await chat.join(id(), 'general', '', await login('ann'));
    expect((await chat.send(first, 'general', 'one', ann)).message.sequence).toBe(1);
    await chat.change(id(), { case: 'deleteMessage', value: { room: 'general', sequence: 1n } }, ann);
    expect((await chat.send(id(), 'general', 'two', ann)).message.sequence).toBe(2);
  });

  test('names the setting, which can rise', async () => {
    const { machine, chat, id, join, login } = open({ accountsMax: 1, roomsMax: 1, stateBytesMax: 1_024 });
    const ann = await login('ann');
    await chat.send(id(), 'general', 'one', ann);
    await expect(login('bob')).rejects.toMatchObject({
      ...full('accountsMax is 1'),
      hint: expect.stringMatching(/^Raise chat.limits.accountsMax/),
    });
    await expect(join('other', ann)).rejects.toMatchObject(full('roomsMax is 1'));
    await expect(chat.send(id(), 'general', 'x'.repeat(900), ann)).rejects.toMatchObject(full('stateBytesMax is 1024'));
    machine.setLimits({});
    await join('other', ann);
    await chat.send(id(), 'other', 'x'.repeat(900), await login('bob'));
  });
});
