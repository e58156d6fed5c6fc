import { isLong } from '@grp/testkit/long';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { FailoverServers } from '../src/failover-servers.ts';
import { callServers, failoverDefaults, type FailoverAttempt, type Setback } from '../src/failover.ts';
import type { Random } from '../src/index.ts';

const names = ['a:1', 'b:1', 'c:1', 'd:1', 'e:1'];

/** Chance that is none: who is asked first follows from it. */
function alwaysThe(seed: number): Random {
  const random: Random = { nextU32: () => (seed * 0x3333_3333) % 2 ** 32, fork: () => random };
  return random;
}

/** Passes time, a millisecond at a time, until the promise is settled. */
async function until<Value>(clock: ManualClock, value: Promise<Value>): Promise<Value> {
  let isOver = false;
  const over = (): void => void (isOver = true);
  value.then(over, over);
  for (;;) {
    for (let turn = 0; turn < 20; turn++) await Promise.resolve();
    if (isOver) return value;
    clock.advanceSync(1);
  }
}

const refused = (more: Partial<Setback>): Setback => ({
  type: 'setback',
  outcome: 'refused',
  problem: 'not here',
  ...more,
});
const silence = new Promise<never>(() => {});

function group(seed: number) {
  const [clock, random] = [new ManualClock(), alwaysThe(seed)];
  const servers = new FailoverServers({ servers: names, random });
  const ask = (attempt: FailoverAttempt<string>, timeoutMs = 5_000): Promise<string> => {
    const errorOf = ({ reason }: { readonly reason: string }): Error => new Error(reason);
    const options = { servers, random, clock, timeoutMs, isRepeatable: true, errorOf, ...failoverDefaults };
    return until(clock, callServers(attempt, options));
  };
  return { clock, ask };
}

test.each([1, 2, 3, 4, 5])(
  'a leader that falls silent costs little more than the election of the next one (seed %i)',
  async (seed) => {
    const { clock, ask } = group(seed);
    expect(await ask(async (server) => (server === 'c:1' ? 'led' : refused({ leader: 'c:1' })))).toBe('led');
    const since = clock.now();
    // The others continue naming it until d is elected after 450 ms.
    const done = await ask(async (server) => {
      if (server === 'c:1') return silence;
      const leader = clock.now() < since + 450 ? 'c:1' : 'd:1';
      return server === leader ? 'done' : refused({ leader });
    });
    expect(done).toBe('done');
    expect(clock.now() - since).toBeLessThan(700);
  },
);

test('servers that say that they find no majority count more than servers that say nothing', async () => {
  const { ask } = group(1);
  const isThere = (server: string): boolean => server === 'a:1' || server === 'b:1';
  const attempt: FailoverAttempt<string> = async (server) => (isThere(server) ? refused({ noQuorum: true }) : silence);
  await expect(ask(attempt, 2_000)).rejects.toThrow('no-quorum');
});

test.each([10_000, 60_000, ...(isLong ? [600_000] : [])])(
  'a request is done within 2 s after an outage of %i ms',
  async (outageMs) => {
    const { clock, ask } = group(3);
    const attempt: FailoverAttempt<string> = async () =>
      clock.now() < outageMs ? { type: 'setback', outcome: 'unreached', problem: 'cut' } : 'done';
    expect(await ask(attempt, 700_000)).toBe('done');
    expect(clock.now() - outageMs).toBeLessThan(2_000);
  },
);
