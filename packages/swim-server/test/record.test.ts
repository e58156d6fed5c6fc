import { recordedMarks } from '@grp/testkit/recorded-marks';
import { expect, test } from 'vitest';
import { describeDatagram, noteMemberEvent } from '../src/record.ts';

test('a member that goes down is recorded, and a change of its tags is not', async () => {
  const marks = await recordedMarks((recorder) => {
    noteMemberEvent(recorder, { noun: 'swim', type: 'down', member: { name: 'n2' } });
    noteMemberEvent(recorder, { noun: 'swim', type: 'update', member: { name: 'n2' } });
  });
  expect(marks).toEqual(['swim suspect: n2 down']);
});

test.each([
  [[0, 0x81], 'ping', 'ping'],
  [[244, 3, 1, 2, 3, 2, 0x81], 'ack', 'ack'],
  [[12, 9, 9, 9, 9, 3, 0x81], 'suspect', 'suspect'],
  [[7, 2, 0, 2, 0, 1, 0, 0x81, 4], 'ping', 'ping+alive'],
  [[7, 0], 'compound', 'compound'],
  [[7, 200, 1], 'other', 'other+other+other+other+other+other+other+other'],
  [[99], 'other', 'other'],
  [[], 'other', 'other'],
])('the datagram %j is %s', (bytes, kind, label) => {
  expect(describeDatagram(Uint8Array.from(bytes), false)).toEqual({ kind, label });
  expect(describeDatagram(Uint8Array.from(bytes), true).kind).toBe('sealed');
});
