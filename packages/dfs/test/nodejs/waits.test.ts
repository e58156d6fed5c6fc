import { GrpError } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { Waits } from '../../src/nodejs/client/waits.ts';

const unreachable = new GrpError({ code: 'UNREACHABLE', kind: 'unreachable', message: 'Nobody.', hint: 'Retry.' });
const failureOf = (waits: Waits): Promise<GrpError> =>
  waits.during(Promise.reject(unreachable), 'A put').catch((error: GrpError) => error);

test('an error names --bind only while no server on another host has responded', async () => {
  const remote = new Waits(new ManualClock(), undefined, ['server1']);
  expect((await failureOf(remote)).hint).toContain('--bind 0.0.0.0');
  remote.noteReached();
  expect(await failureOf(remote)).toBe(unreachable);
  expect(await failureOf(new Waits(new ManualClock(), undefined, ['127.0.0.1']))).toBe(unreachable);
});
