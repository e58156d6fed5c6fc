import { afterEach, describe, expect, test } from 'vitest';
import {
  judge,
  measureSize,
  planOf,
  type Driver,
  type News,
  type Plan,
  type SizeResult,
} from '../bench/swim-measure.ts';

type Say = (observer: string, kind: 'down' | 'join' | 'leave', about: string) => void;

const interruption = new AbortController();
const timers = new Set<NodeJS.Timeout>();
afterEach(() => {
  for (const timer of timers) clearInterval(timer);
});

/** A system without processes, for what a real one cannot be made to do. */
function fake(script: { readonly onStart?: (name: string, say: Say) => void; readonly broken?: string } = {}): Driver {
  const listening = new Map<string, (news: News) => void>();
  const say: Say = (observer, kind, about) =>
    listening.get(observer)?.({ at: performance.now(), observer, about, kind });
  const driver: Driver = {
    system: 'grp',
    version: '1.2.3',
    start({ name }, _seed, onNews) {
      for (const observer of listening.keys()) if (observer !== name) say(observer, 'join', name);
      listening.set(name, onNews);
      script.onStart?.(name, say);
      return { pid: 0, kill() {}, ended: Promise.resolve(), ready: Promise.resolve() };
    },
    alive: async ({ name }) => (name === script.broken ? [name] : [...listening.keys()]),
  };
  return driver;
}

const plan: Plan = {
  ...planOf({ quick: true, runs: 1, steadyMs: 0 }),
  moves: 0,
  quietMs: 20,
  missedMs: 300,
  wholeTimeoutMs: 300,
};

function measure(driver: Driver, difference: Partial<Plan> = {}): Promise<SizeResult> {
  return measureSize({
    driver,
    members: 3,
    plan: { ...plan, ...difference },
    signal: interruption.signal,
    onProgress() {},
  });
}

/** Says again and again, from the start of the last member on, that `about` is down. */
function accuse(about: string): Driver {
  return fake({
    onStart(name, say) {
      if (name !== 'n3') return;
      timers.add(setInterval(() => ['n1', 'n2', 'n3'].forEach((observer) => say(observer, 'down', about)), 50));
    },
  });
}

describe('a run is no success', () => {
  test('when a list misses the kill', async () => {
    const result = await measure(fake());
    expect(result.kills).toMatchObject([{ firstMs: null, lastMs: null, news: expect.any(Array) }]);
    const broken = judge([result]).promises.filter(({ kept }) => !kept);
    expect(broken.map(({ measured }) => measured)).toEqual(['never in 1 of 1', 'never in 1 of 1']);
  });

  test('when a running member is declared down, even if nothing else is wrong', async () => {
    const result = await measure(accuse('n1'), { quietMs: 0 });
    // The victim is drawn by chance, and can be killed before it has said anything.
    const observer = result.kills[0]?.victims.includes('n2') ? 'n3' : 'n2';
    expect(result.wronged).toContain(`${observer}: n1`);
    expect(result.kills[0]?.wronged.every((who) => who.endsWith(': n1'))).toBe(true);
    expect(judge([result]).promises).toContainEqual(
      expect.objectContaining({ what: '3 members: running members taken for gone', kept: false }),
    );
  });

  test('when lists do not become whole: the cluster is given up, and a few more tried', async () => {
    const result = await measure(fake({ broken: 'n2' }));
    expect(result.notWhole).toHaveLength(5);
    expect(result.notWhole[0]).toContain('not the list of n2');
    expect(result.kills).toEqual([]);
    expect(judge([result]).promises).toContainEqual(
      expect.objectContaining({ kept: false, measured: expect.stringContaining('n2') }),
    );
  });
});

test('an interruption ends a measurement at once', async () => {
  const signal = AbortSignal.timeout(100);
  const run = measureSize({
    driver: fake(),
    members: 3,
    plan: { ...plan, missedMs: 60_000 },
    signal,
    onProgress() {},
  });
  await expect(run).rejects.toThrow(/timeout|aborted/);
});
