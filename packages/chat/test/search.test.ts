import { expect, test, vi } from 'vitest';
import { decodeText, utf8 } from '../src/fields.ts';
import { MessageList, type Account, type MessageRecord } from '../src/model.ts';
import { readableRooms, searchRooms } from '../src/server/search.ts';
import { ChatState } from '../src/state.ts';
import { Script, tokenOf } from './support.ts';

const limits = { max: 100, bytesMax: 1e6 };

function recordOf(sequence: number, index: number, text: string): MessageRecord {
  return { sequence, index, id: 'x'.repeat(16), from: utf8('ann'), text: utf8(text), atMs: 1, deleted: false };
}

/** @param texts by the log index of their messages */
function roomOf(label: string, texts: Readonly<Record<number, string>>) {
  const messages = new MessageList(label);
  for (const [index, text] of Object.entries(texts)) {
    messages.append(recordOf(messages.length + 1, Number(index), text));
  }
  return {
    label,
    name: label,
    messages,
    sequence: messages.length,
    index: messages.record(messages.length)?.index ?? 0,
  };
}

/** A room with a million messages, at the even indexes. It counts how many are read. */
function largeRoom() {
  const green = recordOf(0, 0, 'green');
  const record = (sequence: number) => (room.reads++, { ...green, sequence, index: 2 * sequence });
  const room = {
    label: 'builds',
    name: 'builds',
    messages: { length: 1e6, record } as MessageList,
    sequence: 1e6,
    index: 2e6,
    reads: 0,
  };
  return room;
}

test('a search reads the newest 300,000 messages of all rooms together', async () => {
  const team = roomOf('team', { 1_399_001: 'old invoice', 1_400_101: 'first invoice', 1_999_999: 'last invoice' });
  const { found, more } = await searchRooms([largeRoom(), team], { ...limits, text: 'invoice' });
  expect([found.map(({ record }) => decodeText(record.text)), more]).toEqual([['last invoice', 'first invoice'], true]);
});

test('a search stops when it has enough', async () => {
  const room = largeRoom();
  const { found, more } = await searchRooms([room], { ...limits, text: 'green' });
  expect([found.length, more, room.reads]).toEqual([100, true, 101]);
});

test('matches of several rooms come newest first, without forgotten messages', async () => {
  const [a, b] = [roomOf('a', { 1: 'x', 3: 'x', 4: 'y', 6: 'x' }), roomOf('b', { 2: 'x', 5: 'x', 7: 'x' })];
  a.messages.forget(1);
  const { found, more } = await searchRooms([b, a], { ...limits, text: 'X' });
  expect([found.map(({ label, record }) => label + record.index), more]).toEqual([
    ['b7', 'a6', 'b5', 'a3', 'b2'],
    false,
  ]);
});

test('a search that soon has enough visits few rooms, and follows new messages and deleted rooms', async () => {
  const state = new ChatState();
  const script = new Script(state);
  script.arrive('ann');
  const newest = async (): Promise<string[]> => {
    const rooms = readableRooms(state, state.account('ann') as Account);
    return (await searchRooms(rooms, { ...limits, max: 3, text: 'x' })).found.map(({ label }) => label);
  };
  for (let at = 0; at < 50; at++) script.send('ann', `r${at}`, 'x');
  expect(await newest()).toEqual(['r49', 'r48', 'r47']);

  for (const room of ['r7', 'new', 'r7']) script.send('ann', room, 'x');
  const [all, one] = [vi.spyOn(state, 'rooms'), vi.spyOn(state, 'room')];
  expect(await newest()).toEqual(['r7', 'new', 'r7']);
  expect([all.mock.calls.length, one.mock.calls.length]).toEqual([0, 4]);

  state.raise(4);
  script.do({ case: 'deleteRoom', value: { tokenHash: tokenOf('ann'), room: 'r7' } });
  expect(await newest()).toEqual(['new', 'r49', 'r48']);
  script.send('ann', 'r7', 'x');
  expect(await newest()).toEqual(['r7', 'new', 'r49']);

  // The index does not grow with the messages.
  for (let at = 0; at < 1_100; at++) script.send('ann', 'r3', 'y');
  expect([await newest(), all.mock.calls.length]).toEqual([['r7', 'new', 'r49'], 1]);
});
