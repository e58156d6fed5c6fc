import { silentLogger, systemRandom, type StreamHandlers, type Streams } from '@grp/core';
import { RaftClient } from '@grp/raft/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { KvLog } from '../src/kv-log.ts';

type Options = ConstructorParameters<typeof KvLog>[0];

/** Follower a, which hears the heartbeats of b all the time, forwards 700 KB. */
async function forward() {
  const clock = new ManualClock();
  const servers = [
    { node: 'a', peer: '127.0.0.1:7948' },
    { node: 'b', peer: '127.0.0.1:7958', leader: true },
  ];
  const raft = { status: () => ({ term: 1, leader: 'b' }) };
  const line: { handlers: StreamHandlers; sentBytes: number } = { handlers: {}, sentBytes: 0 };
  const dial = (_: string, handlers: StreamHandlers) => {
    line.handlers = handlers;
    return { write: (bytes: Uint8Array) => (line.sentBytes += bytes.length) > 0, end() {}, abort() {} };
  };
  let client: RaftClient | undefined;
  const server = {
    current: raft,
    consistency: { check: {} },
    client: () => client,
    wrapClientStreams(wrap: (streams: Streams) => Streams) {
      const ports = { streams: wrap({ dial } as unknown as Streams), clock, random: systemRandom() };
      client = new RaftClient(ports, { servers: ['127.0.0.1:7958'], group: 'kv', logger: silentLogger });
    },
  };
  const group = {
    nodeName: 'a',
    serving: true,
    raft,
    server,
    servers: () => servers,
    on() {},
  };
  const log = new KvLog({ group, clock } as unknown as Options);
  onTestFinished(() => client?.close());
  expect(log.reachesLeader(0)).toBe(true);

  log.propose(new Uint8Array(700_000), { timeoutMs: 60_000 }).catch(() => {});
  line.handlers.onOpen?.();
  await clock.advance(300);
  return { clock, log, line };
}

test('a command does not advance at a follower that hears its leader, but cannot reach it', async () => {
  const { log } = await forward();
  expect([log.leaderTerm(), log.reachesLeader(0)]).toEqual([1, false]);
});

test('a forwarded command advances, and is sent once, while the leader responds', async () => {
  const { clock, log, line } = await forward();
  for (let turn = 0; turn < 10; turn++) {
    line.handlers.onPartialRecord?.(10);
    await clock.advance(600);
    expect(log.reachesLeader(0)).toBe(true);
  }
  expect(line.sentBytes / 700_000).toBeCloseTo(1);

  await clock.advance(400);
  expect(log.reachesLeader(0)).toBe(false);
});

test('a command does not advance after its stream broke, although the leader greets the next stream', async () => {
  const { clock, log, line } = await forward();
  line.handlers.onClose?.('aborted');
  await clock.advance(100);

  log.propose(new Uint8Array(700_000), { timeoutMs: 60_000 }).catch(() => {});
  line.handlers.onOpen?.();
  line.handlers.onPartialRecord?.(10);
  expect([log.reachesLeader(0), log.reachesLeader(clock.now())]).toEqual([false, true]);
});
