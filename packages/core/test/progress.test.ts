import { ManualClock } from '@grp/testkit/manual-clock';
import { describe, expect, test } from 'vitest';
import { FailoverServers } from '../src/failover-servers.ts';
import { callServers, failoverDefaults, type FailoverAttempt } from '../src/failover.ts';
import type { Random } from '../src/index.ts';
import { Advances, Arrival } from '../src/progress.ts';

const random: Random = { nextU32: () => 0, fork: () => random };

function client() {
  const clock = new ManualClock();
  const servers = new FailoverServers({ servers: ['a:1', 'b:1'], random });
  servers.worked('a:1');

  /** A call to which `a` responds when the test says so, and `b` never. */
  function call(timeoutMs = 60_000) {
    const sent = { asked: [] as string[], advance() {}, respond() {}, error: '' };
    const attempt: FailoverAttempt<void> = (server, _, advance) =>
      new Promise((respond) => {
        if (sent.asked.push(server) === 1) Object.assign(sent, { advance, respond });
      });
    const options = { ...failoverDefaults, servers, random, clock, timeoutMs, isRepeatable: true };
    callServers(attempt, { ...options, errorOf: ({ problem }) => new Error(problem) }).catch(
      ({ message }: Error) => (sent.error = message),
    );
    return sent;
  }

  async function during(ms: number, each: () => void): Promise<void> {
    for (let passed = 0; passed < ms; passed += 200) {
      await clock.advance(200);
      each();
      await clock.advance(0);
    }
  }
  return { clock, servers, call, during };
}

describe('a client asks no second server', () => {
  test('while its request advances, but soon afterwards', async () => {
    const { clock, call, during } = client();
    const long = call();
    await during(10_000, () => long.advance());
    expect(long.asked).toEqual(['a:1']);
    await clock.advance(1_800);
    expect(long.asked).toEqual(['a:1', 'b:1']);
  });

  test('while earlier requests get their responses', async () => {
    const { call, during } = client();
    const earlier = Array.from({ length: 20 }, () => call());
    const last = call();
    await during(4_000, () => earlier.shift()?.respond());
    expect(last.asked).toEqual(['a:1']);
  });
});

test('responses to later requests are no progress', async () => {
  const { call, during } = client();
  const held = call();
  await during(400, () => call().respond());
  expect(held.asked).toEqual(['a:1', 'b:1']);
});

test('a slow response before a request does not delay its hedge', async () => {
  const { call, during } = client();
  const slow = call();
  await during(200, () => slow.respond());
  const held = call();
  await during(400, () => {});
  expect(held.asked).toEqual(['a:1', 'b:1']);
});

test('a timeout holds despite progress, says so, and without onSlow keeps the client at its server', async () => {
  const { servers, call, during } = client();
  const long = call(1_000);
  await during(1_000, () => long.advance());
  expect([long.error, servers.leader]).toEqual([expect.stringContaining('still moving to or from a:1'), 'a:1']);
});

test.each([
  [390, 1],
  [400, 10],
])('a message that gets %i bytes in 100 ms is reported %i times in a second', (bytes, count) => {
  const arrival = new Arrival();
  expect(Array.from({ length: 10 }, (_, at) => arrival.advances(bytes, at * 100)).filter(Boolean)).toHaveLength(count);
});

test('only the last 64 advances are kept', () => {
  const advances = new Advances();
  for (let at = 0; at <= 64; at++) advances.note({ server: 'a', askedAt: at, at });
  expect([advances.latest('a', 0), advances.latest('a', 1)?.at]).toEqual([undefined, 1]);
});
