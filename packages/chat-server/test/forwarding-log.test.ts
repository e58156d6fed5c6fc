import { GrpError } from '@grp/core';
import { expect, test } from 'vitest';
import { decodeRefusal, encodeRefusal, takesForwarded } from '../src/forwarding-log.ts';

test.each([
  ['127.0.0.1', false, true],
  ['::1', false, true],
  ['0.0.0.0', false, false],
  ['10.0.0.1', false, false],
  ['0.0.0.0', true, true],
])('a leader on %s, with a key: %s, takes forwarded commands: %s', (host, hasKey, takes) => {
  expect(takesForwarded({ keyring: hasKey ? ({} as never) : undefined, hostOf: () => host })).toBe(takes);
});

test.each([
  ['This room was deleted.', 'This room was deleted. (CHAT_ROOM_UNKNOWN, not-found)'],
  ['Gone\n(CHAT_BUSY, usage)', 'Gone\n(CHAT_BUSY, usage) (CHAT_ROOM_UNKNOWN, not-found)'],
])('the refusal %j has the format of released servers', (message, text) => {
  const refusal = { code: 'CHAT_ROOM_UNKNOWN', kind: 'not-found', message } as const;
  expect(encodeRefusal(new GrpError(refusal))).toBe(text);
  expect(decodeRefusal(text)).toMatchObject(refusal);
});

test('another problem of Raft is no refusal', () => {
  expect(decodeRefusal('the disk is full (ENOSPC, write)')).toBeUndefined();
});
