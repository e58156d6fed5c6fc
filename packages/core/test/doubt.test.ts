// An error promises that nothing was changed only if that holds for every attempt of the request.
import { expect, test } from 'vitest';
import { retryUntil } from '../src/edge/retry.ts';
import { FailoverServers } from '../src/failover-servers.ts';
import { callServers, failoverDefaults, type Setback } from '../src/failover.ts';
import { GrpError, systemClock, systemRandom } from '../src/index.ts';

const full = new GrpError({
  code: 'FULL',
  kind: 'failure',
  message: 'Full.',
  hint: 'Nothing was changed. Free space.',
});
const doubted = 'If the request changes data, an earlier attempt may have done so. Free space.';
const [clock, random] = [systemClock(), systemRandom()];

test.each<[Pick<Setback, 'outcome' | 'mayBeDone'>, string | undefined]>([
  [{ outcome: 'unreached' }, full.hint],
  [{ outcome: 'refused' }, full.hint],
  [{ outcome: 'refused', mayBeDone: true }, doubted],
  [{ outcome: 'unknown' }, doubted],
])('after the setback %j, the next server’s refusal says: %s', async (setback, hint) => {
  let count = 0;
  const attempt = async (): Promise<Setback> => {
    if (count++ > 0) throw full;
    return { type: 'setback', problem: 'no', ...setback };
  };
  const servers = new FailoverServers({ servers: ['a:1', 'b:1'], random });
  const options = { ...failoverDefaults, servers, clock, random, isRepeatable: true, timeoutMs: 4_000 };
  await expect(callServers(attempt, { ...options, errorOf: () => full })).rejects.toMatchObject({ code: 'FULL', hint });
});

test.each([
  ['RAFT_NO_LEADER', full.hint],
  ['RAFT_OUTCOME_UNKNOWN', doubted],
])('after %s, the refusal of a retry says: %s', async (code, hint) => {
  const failures = [new GrpError({ code, kind: 'unreachable', message: code }), full];
  const retry = { clock, timeoutMs: 4_000, backoffMs: 1, retriesAfter: (error: GrpError) => error !== full };
  await expect(retryUntil(retry, () => Promise.reject(failures.shift()))).rejects.toMatchObject({ hint });
});
