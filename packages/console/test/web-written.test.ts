import { expect, test } from 'vitest';
import {
  failuresMax,
  nothing,
  parsePendingInput,
  queryOf,
  verified,
  withDraft,
  withInput,
} from '../src/web/written.ts';

const message = { id: 'a'.repeat(32), room: 'general', text: 'hello' };
const empty = { ...nothing, arrived: [] };

test('the input survives its way through a URL', () => {
  const input = { ...empty, drafts: { a: 'ü?#%\n' }, unsent: [message], name: 'ann', proof: 'p', move: 'b'.repeat(32) };
  expect(parsePendingInput(`#/chat/a${queryOf(input)}`)).toEqual(input);
});

test.each([
  ['', 'new', 'new'],
  ['hel', 'hello', 'hello'],
  ['hello', 'hel', 'hello'],
  ['one', 'two', 'one\ntwo'],
])('the draft %j and the arriving draft %j become %j', (kept, arriving, expected) => {
  const { drafts } = withInput(withDraft(nothing, 'a', kept), { ...empty, drafts: { a: arriving } });
  expect(drafts).toEqual({ a: expected });
});

test('a message that arrives twice is kept once, and is held back unless it comes from this session', () => {
  const { unsent } = withInput({ ...nothing, unsent: [message] }, { ...empty, unsent: [message], proof: 'mine' });
  expect(verified(unsent, 'mine')).toEqual([message]);
  expect(verified(unsent, 'other')).toEqual([{ ...message, problem: expect.any(String) }]);
  expect(verified([message], 'other')).toEqual([message]);
});

test('a file stops counting as uploaded for a draft once it has left the draft', () => {
  const written = { ...nothing, uploaded: [{ text: 'line', proof: 'p' }] };
  expect(withDraft(written, 'a', 'text\nline').uploaded).toHaveLength(1);
  expect(withDraft(written, 'a', '').uploaded).toEqual([]);
});

test('only the newest failures are kept', () => {
  const failures = Array.from({ length: failuresMax + 1 }, (_, index) => ({ text: String(index), proof: 'p' }));
  expect(withInput(nothing, { ...empty, failures }).failures).toEqual(failures.slice(1));
});
