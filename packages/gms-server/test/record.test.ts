import { recordedMarks } from '@grp/testkit/recorded-marks';
import { expect, test } from 'vitest';
import { noteGroupEvent } from '../src/record.ts';

test('a delivery is recorded by its number and sender', async () => {
  const marks = await recordedMarks((recorder) => {
    noteGroupEvent(recorder, { noun: 'gms', type: 'message', sequence: 7, sender: 'n2#9', payload: 'x' });
  });
  expect(marks).toEqual(['gms deliver: 7 of n2']);
});
