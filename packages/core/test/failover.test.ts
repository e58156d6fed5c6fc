import { ManualClock } from '@grp/testkit/manual-clock';
import { describe, expect, test } from 'vitest';
import { FailoverServers } from '../src/failover-servers.ts';
import { callServers, FailoverMachine, type Setback } from '../src/failover.ts';
import type { Random } from '../src/index.ts';
import { wake } from '../src/driver.ts';

/** Chance that shortens no pause, and begins with the last server. */
const random: Random = { nextU32: () => 0xffff_ffff, fork: () => random };
const timings = { hedgeMs: 300, backoffMinMs: 20, backoffMaxMs: 1_000 };
const [a, b, c] = ['a:1', 'b:1', 'c:1'];
const given = [b, c, a]; // so that `a` comes first

function setback(outcome: Setback['outcome'], more: Partial<Setback> = {}): Setback {
  return { type: 'setback', outcome, problem: outcome, ...more };
}

interface Turn {
  /** Virtual time of this turn. */
  readonly at: number;
  /** A server and how its attempt ended; none: only time has passed. */
  readonly from?: readonly [string, Setback];
  /** The servers that are asked now, or why the machine gives up. */
  readonly asks: readonly string[];
}

interface Case {
  readonly title: string;
  readonly once?: boolean;
  readonly turns: readonly Turn[];
}

const cases: readonly Case[] = [
  {
    title: 'a server that was not reached is followed by the next one at once, and a full round by a pause',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('unreached')], asks: [b] },
      { at: 2, from: [b, setback('unreached')], asks: [c] },
      { at: 3, from: [c, setback('unreached')], asks: [] },
      { at: 22, asks: [] },
      { at: 23, asks: [a] },
      { at: 24, from: [a, setback('unreached')], asks: [b] },
      { at: 25, from: [b, setback('unreached')], asks: [c] },
      { at: 26, from: [c, setback('unreached')], asks: [] },
      { at: 65, asks: [] },
      { at: 66, asks: [a] },
    ],
  },
  {
    title: 'the leader that a server names is asked at once, also one that the client did not know',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('refused', { leader: 'new:1' })], asks: ['new:1'] },
    ],
  },
  {
    title: 'a leader that was just tried is not asked again before a pause',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('refused', { leader: c })], asks: [c] },
      { at: 2, from: [c, setback('unreached')], asks: [b] },
      { at: 3, from: [b, setback('refused', { leader: c })], asks: [] },
      { at: 23, asks: [c] },
    ],
  },
  {
    title: 'without a leader there is a pause between two servers',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('refused')], asks: [] },
      { at: 21, asks: [b] },
      { at: 22, from: [b, setback('refused')], asks: [] },
      { at: 62, asks: [c] },
    ],
  },
  {
    title: 'a silent server gets company if the request is repeatable',
    turns: [
      { at: 0, asks: [a] },
      { at: 299, asks: [] },
      { at: 300, asks: [b] },
      { at: 600, asks: [c] },
      { at: 900, asks: [] },
      { at: 5_000, asks: ['unreachable'] },
    ],
  },
  {
    title: 'a request that is not repeatable waits for a silent server, and its outcome is then unknown',
    once: true,
    turns: [
      { at: 0, asks: [a] },
      { at: 300, asks: [] },
      { at: 5_000, asks: ['unknown'] },
    ],
  },
  {
    title: 'a request that is not repeatable goes on while it surely was not carried out, and no further',
    once: true,
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('unreached')], asks: [b] },
      { at: 2, from: [b, setback('refused', { leader: c })], asks: [c] },
      { at: 3, from: [c, setback('unknown')], asks: ['unknown'] },
    ],
  },
  {
    title: 'an unknown outcome of a repeatable request is followed by the next server',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('unknown')], asks: [b] },
    ],
  },
  {
    title: 'a server that asks for a pause gets it',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('refused', { retryAfterMs: 700 })], asks: [] },
      { at: 700, asks: [] },
      { at: 701, asks: [b] },
    ],
  },
  {
    title: 'it ends at once when no server can be helped by time',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('unreached', { isLasting: true })], asks: [b] },
      { at: 2, from: [b, setback('unreached', { isLasting: true })], asks: [c] },
      { at: 3, from: [c, setback('unreached', { isLasting: true })], asks: ['unreachable'] },
    ],
  },
  {
    title: 'a pause beyond the deadline ends it early',
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('refused', { retryAfterMs: 6_000, noQuorum: true })], asks: ['no-quorum'] },
    ],
  },
  {
    title: 'it does not end while a silent server can still answer',
    turns: [
      { at: 0, asks: [a] },
      { at: 300, asks: [b] },
      { at: 301, from: [b, setback('refused', { retryAfterMs: 6_000 })], asks: [] },
      { at: 5_000, asks: ['unreachable'] },
      { at: 5_001, asks: [] },
    ],
  },
  {
    title: 'the outcome is known if all servers that were asked have refused',
    once: true,
    turns: [
      { at: 0, asks: [a] },
      { at: 1, from: [a, setback('refused', { retryAfterMs: 6_000 })], asks: ['unreachable'] },
    ],
  },
];

describe('the failover policy', () => {
  test.each(cases)('$title', ({ once = false, turns }) => {
    const servers = new FailoverServers({ servers: given, random });
    const machine = new FailoverMachine({ servers, random, ...timings, deadline: 5_000, isRepeatable: !once });
    for (const { at, from, asks } of turns) {
      const input = from && ({ type: 'setback', server: from[0], setback: from[1] } as const);
      const effects = machine.step([input ?? (at === 0 ? { type: 'start' } : wake)], at);
      const seen = effects.map((effect) => (effect.type === 'ask' ? effect.server : effect.reason));
      expect({ at, seen }).toEqual({ at, seen: asks });
    }
  });

  test.each<[readonly string[], number, string | undefined]>([
    [[a, b, c], Infinity, 'untrusted'],
    [[a, b], Infinity, 'goes on'],
    [[a], 10, undefined],
    [[], 10, undefined],
  ])('if certificates fail at %j with the deadline %d, the result is: %s', (distrusted, deadline, result) => {
    const servers = new FailoverServers({ servers: given, random });
    const machine = new FailoverMachine({ servers, random, ...timings, deadline, isRepeatable: true });
    const failures = [a, b, c].map((server) => {
      const certificate = distrusted.includes(server) ? 'untrusted' : undefined;
      return { type: 'setback', server, setback: setback('unreached', { certificate }) } as const;
    });
    const last = machine.step([{ type: 'start' }, ...failures], 0).at(-1);
    expect(last?.type === 'give-up' ? last.certificate : 'goes on').toBe(result);
  });

  test('without a deadline, it waits also if no server accepts it now; without a server, it ends at once', () => {
    const effects = [given, []].map((list) => {
      const servers = new FailoverServers({ servers: list, random });
      const machine = new FailoverMachine({ servers, random, ...timings, deadline: Infinity, isRepeatable: true });
      const refusal = setback('unreached', { isLasting: true });
      const refusals = [a, b, c].map((server) => ({ type: 'setback', server, setback: refusal }) as const);
      return machine.step([{ type: 'start' }, ...refusals], 0).map(({ type }) => type);
    });
    expect(effects).toEqual([['ask', 'ask', 'ask'], ['give-up']]);
  });

  test.each([
    [setback('unreached', { problem: 'x:1 refuses' }), 'a:1 says that the leader is at x:1, but x:1 refuses'],
    [undefined, 'a:1 says that the leader is at x:1, but it did not respond in time'],
  ])('a leader that cannot be reached is the reason, not the refusals of its followers: %#', (failure, problem) => {
    const servers = new FailoverServers({ servers: [a], random });
    const machine = new FailoverMachine({ servers, random, ...timings, deadline: 5_000, isRepeatable: true });
    const redirect = { type: 'setback', server: a, setback: setback('refused', { leader: 'x:1' }) } as const;
    machine.step([{ type: 'start' }, redirect], 0);
    if (failure !== undefined) machine.step([{ type: 'setback', server: 'x:1', setback: failure }], 1);
    machine.step([wake], 400);
    machine.step([redirect], 401);
    expect(machine.step([wake], 5_000)).toEqual([{ type: 'give-up', reason: 'unreachable', problem }]);
  });

  test('the pause between two rounds never exceeds its bound', () => {
    const servers = new FailoverServers({ servers: [a], random });
    const machine = new FailoverMachine({ servers, random, ...timings, deadline: 600_000, isRepeatable: true });
    let now = 0;
    let longest = 0;
    machine.step([{ type: 'start' }], now);
    for (let round = 0; round < 100; round++) {
      machine.step([{ type: 'setback', server: a, setback: setback('unreached') }], now);
      const next = machine.nextDeadline() ?? Infinity;
      longest = Math.max(longest, next - now);
      now = next;
      machine.step([wake], now);
    }
    expect(longest).toBeGreaterThan(900);
    expect(longest).toBeLessThanOrEqual(1_000);
  });
});

describe('the servers that a client knows', () => {
  const known = (): FailoverServers => new FailoverServers({ servers: given, random });

  test('all of them may move, one after the other', () => {
    const servers = known();
    servers.learn(['a:2', b, c]);
    servers.learn(['a:2', 'b:2', c]);
    servers.learn(['a:2', 'b:2', 'c:2']);
    expect(servers.all).toEqual(expect.arrayContaining(['a:2', 'b:2', 'c:2', ...given]));
  });

  test('former addresses are asked after all current ones, however many there are', () => {
    const servers = known();
    for (let port = 2; port < 20; port++) servers.learn([`a:${port}`, `b:${port}`, `c:${port}`]);
    const current = ['a:19', 'b:19', 'c:19', ...given];
    const asked = current.map(() => servers.next());
    expect(new Set(asked)).toEqual(new Set(current));
  });

  test('a server that is not in the newest list stays until it fails; the given ones stay', () => {
    const servers = known();
    servers.learn(['old:1', a]);
    servers.learn(['new:1', a]);
    expect(servers.all).toContain('old:1');
    for (const server of ['old:1', 'new:1', b]) servers.failed(server);
    expect(servers.all.toSorted()).toEqual([a, b, c, 'new:1']);
  });

  test('what is no address is left out, and an empty list changes nothing', () => {
    const servers = known();
    servers.learn(['x y', '', 'host', '[::1]:7']);
    servers.learn([]);
    expect(servers.all.toSorted()).toEqual(['[::1]:7', a, b, c]);
    servers.lead('nonsense');
    expect(servers.leader).toBeUndefined();
  });

  test('a server that tells ever new addresses does not fill the memory', () => {
    const servers = known();
    for (let round = 0; round < 50; round++) {
      servers.learn(Array.from({ length: 200 }, (_, index) => `s${round}-${index}:1`));
      expect(servers.all.length).toBeLessThanOrEqual(3 + 2 * 64);
    }
  });
});

describe('a call', () => {
  const call = (clock: ManualClock, attempt: Parameters<typeof callServers<string>>[0], signal?: AbortSignal) => {
    const servers = new FailoverServers({ servers: given, random });
    const errorOf = ({ reason }: { readonly reason: string }): Error => new Error(reason);
    const options = { servers, random, clock, timeoutMs: 5_000, isRepeatable: true, signal, errorOf, ...timings };
    return callServers(attempt, options);
  };

  test('ends the other attempts as soon as one server has responded', async () => {
    const clock = new ManualClock();
    const ended: string[] = [];
    const result = call(clock, (server, signal) => {
      signal.addEventListener('abort', () => ended.push(server));
      return server === a ? new Promise(() => {}) : Promise.resolve(`from ${server}`);
    });
    clock.advanceSync(300);
    expect(await result).toBe(`from ${b}`);
    expect(ended).toEqual([a, b]);
    expect(clock.pendingCount).toBe(0);
  });

  test('ends with the reason of its signal', async () => {
    const stop = new AbortController();
    const result = call(new ManualClock(), () => new Promise(() => {}), stop.signal);
    stop.abort(new Error('enough'));
    await expect(result).rejects.toThrow('enough');
    await expect(call(new ManualClock(), async () => 'never', stop.signal)).rejects.toThrow('enough');
  });

  test('ends with what an attempt throws, or with the error for its reason', async () => {
    await expect(call(new ManualClock(), () => Promise.reject(new Error('denied')))).rejects.toThrow('denied');
    const clock = new ManualClock();
    const result = call(clock, () => new Promise(() => {}));
    clock.advanceSync(5_000);
    await expect(result).rejects.toThrow('unreachable');
  });
});

test.each(['timeout', 'signal'])('calls that end before the hedge, by their %s, leave a silent leader', async (way) => {
  const [clock, servers] = [new ManualClock(), new FailoverServers({ servers: given, random })];
  servers.worked(a);
  async function call(silent: string): Promise<unknown> {
    const ended = new AbortController();
    const attempt = (server: string) => (server === silent ? new Promise<string>(() => {}) : Promise.resolve(server));
    const wait = way === 'timeout' ? { timeoutMs: 100 } : { timeoutMs: 5_000, signal: ended.signal };
    const options = { ...timings, ...wait, servers, random, clock, isRepeatable: true, errorOf: () => new Error() };
    const result = callServers(attempt, options).catch(() => 'failed');
    await clock.advance(100);
    ended.abort();
    return result;
  }

  // A response in between shows that the leader runs.
  expect([await call(a), await call(a), await call(''), await call(a), await call('')]).toEqual([
    'failed',
    'failed',
    a,
    'failed',
    a,
  ]);
  expect([await call(a), await call(a), await call(a), await call(a)]).toEqual(['failed', 'failed', 'failed', b]);
});
