import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { firstRoom, isWithClosedAccount, lastBeforeGap, listsOf } from '../src/web/messages.ts';
import {
  fileLine,
  parseFolder,
  joinDraft,
  mentions,
  nameBefore,
  partsOf,
  plainText,
  splitDraft,
  type Part,
} from '../src/web/text.ts';
import { hashOf, parsePlace } from '../src/web/place.ts';

const options = { people: ['ann', 'Bob', 'c.d'], folder: '.rooms/general/' };
const brief = (part: Part): string => (part.kind === 'text' ? part.text : `[${part.kind} ${part.text}]`);

test.each([
  ['a <b>b</b> & "c"', 'a <b>b</b> & "c"'],
  ['see https://a.org/b?c=1&d=(e).', 'see [link https://a.org/b?c=1&d=(e)].'],
  ['(http://a.org/b), mailto:x@y.org!', '([link http://a.org/b]), [link mailto:x@y.org]!'],
  [
    'javascript:alert(1) file:///x data:text/html,x ftp://a.org',
    'javascript:alert(1) file:///x data:text/html,x ftp://a.org',
  ],
  ['https:// and xhttps://a.org', 'https:// and xhttps://a.org'],
  ['run `a *b* <i>` now', 'run [code a *b* <i>] now'],
  ['```js\nlet a = `b`;\n\n  @ann\n```\nok', '[block let a = `b`;\n\n  @ann]\nok'],
  ['“https://a.org/b” or ‘https://a.org/l’eau’', '“[link https://a.org/b]” or ‘[link https://a.org/l’eau]’'],
  ['https://a.org/東京。次', '[link https://a.org/東京]。次'],
  ['``` open', '``` open'],
  [
    '@Ann, @bob. @c.d. @nobody x@ann.org @@ann',
    '[mention @Ann], [mention @bob]. [mention @c.d]. @nobody x@ann.org @@ann',
  ],
  ['look\n.rooms/general/a b.png 8x6', 'look\n[file .rooms/general/a b.png 8x6]'],
  ['.rooms/salaries/a.png 8x6', '.rooms/salaries/a.png 8x6'],
])('%j', (text, expected) => expect(partsOf(text, options).map(brief).join('')).toBe(expected));

test.each([
  { path: '.rooms/general/a.png', version: 85, size: { width: 80, height: 60 } },
  { path: '.rooms/general/a.png', version: 85, bytes: 512, size: { width: 80, height: 60 } },
  { path: '.rooms/general/empty', version: 1, bytes: 0, size: undefined },
  { path: '.rooms/general/wallpaper 1920x1080', version: 7, size: undefined },
  { path: '.rooms/general/a (version 3)', version: 7, size: undefined },
])('a message names the version of $path that was sent', (file) => {
  expect(partsOf(fileLine(file), options)).toMatchObject([file]);
});

test('search results and notifications name a file without its directory', () => {
  const message = { room: '@bob', text: 'sign this\n.rooms/@2:8/contract.txt (version 9, 5 bytes)' };
  expect(partsOf(message.text, { people: [], folder: parseFolder(message) })[1]).toMatchObject({
    name: 'contract.txt',
  });
  expect(plainText(message.text)).toBe('sign this\ncontract.txt');
});

test('rooms and people are two lists, whose order does not depend on what is unread', () => {
  const room = (name: string, unread: number, joined = true) => ({ name, unread, joined, lastSequence: 9, members: 2 });
  const rooms = [room('zoo', 3), room('@Bob', 1), room('art', 0, false), room('general', 0)];
  expect(listsOf(rooms, ['cleo', 'ann', 'Bob', 'al'], 'ann')).toMatchObject({
    rooms: [{ name: 'art' }, { name: 'general' }, { name: 'zoo' }],
    people: [{ name: '@al' }, { name: '@Bob', unread: 1 }, { name: '@cleo' }],
  });
  expect([rooms, rooms.slice(0, 3), rooms.slice(1, 3), []].map(firstRoom)).toEqual([
    'general',
    'zoo',
    '@Bob',
    undefined,
  ]);
});

test('an account counts as closed only if the rooms and the people both say so', () => {
  const room = (name: string, members: number) => ({ name, members, unread: 0, joined: true, lastSequence: 1 });
  const rooms = [room('@closed', 1), room('@new', 2), room('@Left', 1), room('general', 1)];
  const closed = (people: readonly string[]) => rooms.filter(({ name }) => isWithClosedAccount(name, rooms, people));
  expect(closed(['ann', 'Left'])).toEqual([rooms[0]]);
  expect(closed([])).toEqual([]);
});

test('a link keeps only the brackets that it has opened', () => {
  expect(partsOf('(see https://a.org/Raft_(b)).', options)[1]).toEqual({
    kind: 'link',
    text: 'https://a.org/Raft_(b)',
  });
});

test('a picture has its size, and other files have none', () => {
  expect(partsOf('.rooms/general/a.png 80x60', options)).toMatchObject([
    { name: 'a.png', size: { width: 80, height: 60 } },
  ]);
  expect(partsOf('.rooms/general/a 0x60', options)).toMatchObject([{ name: 'a', size: undefined }]);
});

test.runIf(isLong)('a text of the greatest length takes no noticeable time', () => {
  for (const piece of ['`', '```', '@a', 'https://(', '.rooms/general/ 1x', '``` `\n']) {
    partsOf(piece.repeat(4_096 / piece.length), options);
  }
  const before = process.cpuUsage(); // other programs on the machine do not count
  for (const piece of ['```a', '`a\n', 'https://a.b)))']) partsOf(piece.repeat(4_096 / piece.length), options);
  expect(process.cpuUsage(before).user / 1_000).toBeLessThan(500);
});

describe('a draft', () => {
  test.each(['', 'a\nb', 'a\n\n.rooms/x/1\n.rooms/x/2', '.rooms/x/1', 'a\n'])(
    '%j is the same in two parts',
    (draft) => {
      expect(joinDraft(splitDraft(draft))).toBe(draft);
    },
  );

  test('has a card for an attached file, but not for a path that is typed', () => {
    const line = '.rooms/x/a.txt (version 3, 1 bytes)';
    expect(splitDraft(`see\n.rooms/x/b.txt\n${line}`)).toEqual({ text: 'see\n.rooms/x/b.txt', files: [line] });
  });

  test('completes the name at the caret', () => {
    expect(nameBefore('hi @bo', 6)).toEqual({ start: 4, typed: 'bo' });
    expect(nameBefore('@', 1)).toEqual({ start: 1, typed: '' });
    for (const text of ['x@bo', 'hi bo', '@bo ']) expect(nameBefore(text, text.length)).toBeUndefined();
  });
});

test('a person is mentioned by the whole name', () => {
  expect(['hey @ANN!', '@anna', '`@ann`'].map((text) => mentions(text, 'ann'))).toEqual([true, false, false]);
});

test.each([
  '#/chat',
  '#/chat/general',
  '#/chat/general/17',
  '#/chat/%40bob',
  '#/files',
  '#/files/a',
  '#/search/a%20b',
  '#/invitation/x_1-',
])('the place %s', (hash) => expect(hashOf(parsePlace(hash))).toBe(hash));

test('sequences that a restore has skipped are not missing messages', () => {
  const message = { room: 'general', from: 'ann', text: '', at: 0, deleted: false };
  const lastOf = (...numbers: readonly { sequence: number; skipped?: number }[]) =>
    lastBeforeGap(numbers.map((one) => ({ ...message, ...one })))?.sequence;
  expect(lastOf({ sequence: 2 }, { sequence: 9, skipped: 6 }, { sequence: 10 })).toBe(10);
  expect(lastOf({ sequence: 1 }, { sequence: 9, skipped: 6 })).toBe(1);
  expect(lastOf({ sequence: 2 }, { sequence: 9 })).toBe(2);
});
