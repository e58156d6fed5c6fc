import { expect, test } from 'vitest';
import { isOpen } from '../src/room-files.ts';

const file = { name: '.rooms/hr/pay.txt', version: 8, at: 100, author: 'ann' };
const said = (from: string, facts: string) => [{ from, text: `see\n${file.name}${facts}`, at: 200 }];

test.each([
  ['is open if it is newer than the room', { createdAt: 100 }, true],
  ['of a missing room is closed', { createdAt: 0 }, false],
  ['of a missing room is open to its author', { createdAt: 0, user: 'ann' }, true],
  ["is closed to a later account with its author's name", { createdAt: 0, user: 'ann', registeredAt: 5_000 }, false],
  ['is closed if that account sends it', { messages: said('ann', ' (version 8)'), registeredAt: 5_000 }, false],
  ['is open to its author if the clocks differ a little', { createdAt: 0, user: 'ann', registeredAt: 600 }, true],
  ['is closed in a later room', {}, false],
  ['is open in a later room of a chat that was never restored', { isOriginalChat: true }, true],
  ['is closed in a chat that was begun anew', { isOriginalChat: true, registeredAt: 5_000 }, false],
  ['is open if its author has sent it', { messages: said('ann', ' (version 8, 9 bytes)') }, true],
  ['is open if its author has sent it with an old page', { messages: said('ann', ' 80x60') }, true],
  ['is closed if its author has sent another version', { messages: said('ann', ' (version 80)') }, false],
  ['is closed if its author has sent another file', { messages: said('ann', '.old') }, false],
  ['is closed if somebody else names it', { messages: said('cleo', ' (version 8)') }, false],
  ['is open if the room lies in the future', { createdAt: 1e9 }, true],
  ['is open if it is newer than a message', { messages: [{ from: 'bob', text: 'hello', at: 50 }] }, true],
])('a file %s', async (_, given, expected) => {
  const { user, createdAt, messages } = { user: 'cleo', createdAt: 200, messages: [], ...given };
  const room = {
    id: 'hr',
    invitedOnly: false,
    members: [],
    invitations: [],
    createdAt,
    isOriginalChat: 'isOriginalChat' in given,
  };
  const wasRegistered = async (_name: string, byMs: number) => ({ registeredAt: 0, ...given }).registeredAt <= byMs;

  expect(await isOpen({ user, room, nowMs: 300, firstMessages: async () => messages, wasRegistered }, file)).toBe(
    expected,
  );
});
