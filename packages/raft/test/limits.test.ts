// What a leader keeps for its followers and clients, and what it believes them.
import { GrpError, systemClock } from '@grp/core';
import { expect, test } from 'vitest';
import type { Log } from '@grp/storage';
import { seededRandom } from '@grp/sim/internal';
import type { RaftConfig } from '../src/index.ts';
import type { Input } from '../src/protocol/effects.ts';
import { LogStorage, openRaftStorage } from '../src/server/log-storage.ts';
import { Replica, type Ended, type ReplicaOptions } from '../src/server/replica.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
import { bare, Script } from './support/script.ts';

function ledByA(config: Partial<RaftConfig> = {}): Script {
  const script = new Script({ voters: ['a', 'b', 'c'], config: { ...bare, ...config } });
  script.elect('a');
  script.deliver();
  return script;
}

test('a follower that does not respond gets at most `inflightMax` messages', () => {
  const script = ledByA({ inflightMax: 4 });
  for (let count = 0; count < 9; count++) script.propose('a');
  expect(script.flying.filter(({ to }) => to === 'b')).toHaveLength(4);
});

test('a leader refuses proposals while too many bytes are not committed, and only then', () => {
  const script = ledByA({ uncommittedBytesMax: 100 }); // each proposal has 42
  for (let count = 0; count < 9; count++) {
    script.propose('a');
    script.deliver();
  }
  expect(script.take('a', 'refused')).toEqual([]);
  for (let count = 0; count < 4; count++) script.propose('a');
  expect(script.take('a', 'refused')).toMatchObject([{ reason: 'overloaded' }]);
});

test('requests that are too many for one turn are refused as too many, and the results of the disk still count', () => {
  const turns: (() => void)[] = [];
  const taken: Input[] = [];
  const machine = {
    step: (inputs: readonly Input[]) => {
      taken.push(...inputs);
      return [];
    },
    nextDeadline: () => undefined,
  };
  const clock = { now: () => 0, wallMs: () => 0, wakeAt: () => () => {} };
  const parts = { machine, clock, defer: (turn: () => void) => turns.push(turn), onFatal: () => {} };
  const replica = new Replica(parts as unknown as ReplicaOptions);
  const ended: Ended[] = [];
  for (let count = 0; count < 65_537; count++) replica.propose({ type: 'register' }, (how) => ended.push(how));
  expect(ended).toMatchObject([{ type: 'not-done', reason: 'overloaded' }]);
  replica.setLowOnSpace(false);
  turns.shift()?.();
  expect(taken.at(-1)).toEqual({ type: 'space', isLow: false });
});

test('corrupt entries are removed before others are added, also if the disk is full at first', () => {
  const calls: string[] = [];
  let isFull = true;
  let notify: (event: { type: 'room' }) => void = () => {};
  const log = {
    on: (listener: typeof notify) => {
      notify = listener;
      return () => {};
    },
    hintCommit: () => {},
    entries: { firstIndex: 1, lastIndex: 9 },
    truncate(from: number) {
      if (isFull) throw new GrpError({ code: 'STORAGE_FULL', kind: 'failure', message: 'full' });
      calls.push(`truncate ${from}`);
    },
    append: () => calls.push('append'),
  } as unknown as Log;
  const shown = { base: { index: 0, term: 0 }, last: 5 };
  const storage = new LogStorage(log, { payloads: new PayloadCodec(), random: seededRandom(1), shown });
  const entries = [{ index: 6, term: 2, payload: { type: 'no-op' } }] as const;
  storage.persist({ number: 1, entries, commit: 0 }, () => {});
  expect(calls).toEqual([]);
  isFull = false;
  notify({ type: 'room' });
  expect(calls).toEqual(['truncate 6', 'append']);
});

test('a server that writes a snapshot rests as long as it has worked, unless somebody waits for it', async () => {
  let now = 0;
  const rests: number[] = [];
  const wakeAt = (at: number, wake: () => void) => {
    rests.push(at - now);
    now = at;
    queueMicrotask(wake);
    return () => {};
  };
  const written: number[] = [];
  const write = async ([piece = 0]: Uint8Array): Promise<void> => {
    written.push(piece);
    now += 30; // to wait for the disk is no work
  };
  const log = {
    on: () => () => {},
    snapshots: { create: () => ({ write, commit: async () => {} }) },
  } as unknown as Log;
  const ports = {
    payloads: new PayloadCodec(),
    random: seededRandom(1),
    clock: { ...systemClock(), now: () => now, wakeAt },
  };
  const storage = new LogStorage(log, { ...ports, shown: { base: { index: 0, term: 0 }, last: 5 } });
  const tookMs = [1, 1, 0, 5, 200, 1];
  function* pieces() {
    for (const ms of tookMs) {
      now += ms;
      yield Uint8Array.of(ms);
    }
  }
  const { configuration } = ledByA().status('a');
  const restsOf = async (meanwhile = () => {}) => {
    const saved = new Promise((done) => storage.saveSnapshot({ index: 5, term: 1, configuration }, pieces(), done));
    meanwhile();
    await saved;
    expect(written.splice(0)).toEqual(tookMs);
    return rests.splice(0);
  };
  expect(await restsOf(() => storage.hurry())).toEqual([]);
  expect(await restsOf()).toEqual([]);
  expect(await restsOf()).toEqual([2, 5, 50]);
});

test('a leader ignores acknowledgements of entries that do not exist', () => {
  const script = ledByA();
  const response = { type: 'append-response', term: 1, match: 99, round: 1, isLowOnSpace: false, priority: 0 } as const;
  script.receive('a', 'b', response);
  script.pass(150); // the next heartbeat begins where the follower's log ends
  script.deliver();
  expect(script.status('a')).toMatchObject({ role: 'leader', commitIndex: 1 });
});

test('a leader counts a follower again that has received the entries which it had lost', () => {
  const script = ledByA();
  script.crash('b');
  script.rot('b', 1);
  script.start('b', { log: true, hardState: false });
  script.deliver();
  script.pass(150);
  script.deliver();
  expect(script.status('b')).toMatchObject({ isRecovering: false, lastIndex: 1 });
  script.crash('c');
  script.propose('a');
  script.deliver();
  expect(script.status('a').commitIndex).toBe(2);
});

test('a server that starts keeps only the newest entries in memory, however long they are', async () => {
  const payloads = new PayloadCodec();
  const command = new Uint8Array(1_000_000);
  const payload = payloads.encode({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command });
  const log = {
    recovered: { compacted: { index: 0, term: 0 }, lastIndex: 50, commitHint: 0, hardState: undefined },
    entries: { read: async (from: number) => [{ index: from, term: 1, payload }] },
    on: () => () => {},
  } as unknown as Log;
  const { restored } = await openRaftStorage(log, { payloads, random: seededRandom(1) });
  expect(restored?.log.tail?.map(({ index }) => index)).toEqual([46, 47, 48, 49, 50]);
});
