// Work in the background and requests: servers take turns with their snapshots, and leave most of their time to entries.
import { systemClock, type Clock } from '@grp/core';
import { seededRandom } from '@grp/sim/internal';
import type { Log } from '@grp/storage';
import { expect, test } from 'vitest';
import { StateDigest } from '../src/managed/check/state-digest.ts';
import type { RaftConfig } from '../src/index.ts';
import { LogStorage } from '../src/server/log-storage.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
import { Script } from './support/script.ts';

const three = ['n1', 'n2', 'n3'];
const commandBytes = 131_072;
const text = 'x'.repeat(commandBytes);

function started(config: Partial<RaftConfig>): Script {
  const script = new Script({ voters: three, config: { trailingEntries: 0, ...config } });
  script.live(1_000);
  return script;
}

/** Returns where the servers have begun snapshots meanwhile. */
function write(script: Script, count: number): readonly number[] {
  script.takenAt.length = 0;
  for (let done = 0; done < count; done++) {
    script.propose('n3', text);
    script.live(5);
  }
  return [...script.takenAt];
}

const snapshotsOf = (script: Script): number[] => three.map((id) => script.status(id).snapshotIndex);

test('servers take turns with their snapshots, none later than the setting says, and a restart keeps the order', () => {
  const script = started({ snapshotEntries: 30 });
  expect(write(script, 59)).toEqual([10, 20, 30, 40, 50, 60]);
  expect(snapshotsOf(script)).toEqual([40, 50, 60]);
  script.restart('n1');
  script.live(200);
  expect(write(script, 30)).toEqual([70, 80, 90]);
  for (const id of three) expect(script.status(id).firstIndex).toBeGreaterThan(70);
});

test.each([
  ['the bytes of the entries', { snapshotBytes: 30 * commandBytes }, 4],
  ['the size of the state', { snapshotEntries: 1 }, 60 * commandBytes],
])('after a snapshot on all servers at once, they take turns again if %s decide', (_, config, snapshotBytes) => {
  const script = started(config);
  script.snapshotBytes = snapshotBytes;
  write(script, 3);
  for (const id of three) script.input(id, { type: 'snapshot' });
  expect(snapshotsOf(script)).toEqual([4, 4, 4]);
  expect(write(script, 60)).toEqual([14, 24, 34, 44, 54, 64]);
});

test('the leader keeps entries in memory for a follower that is behind, but not for one that is gone', () => {
  const readsAfter = (awayMs: number): number => {
    const script = started({});
    script.crash('n1');
    write(script, 10);
    script.live(awayMs);
    script.start('n1');
    script.live(500);
    expect(script.status('n1').appliedIndex).toBe(11);
    return script.readCount;
  };
  expect(readsAfter(10)).toBe(0);
  expect(readsAfter(1_000)).toBeGreaterThan(0);
});

/** A clock that jumps over each rest, and calls `meanwhile` with its length. */
function jumpingClock(meanwhile: (ms: number) => void) {
  const time = { now: 0 };
  const clock: Clock = {
    ...systemClock(),
    now: () => time.now,
    wakeAt(at, wake) {
      meanwhile(at - time.now);
      time.now = at;
      queueMicrotask(wake);
      return () => {};
    },
  };
  return { time, clock };
}

/** Writes a snapshot of 100 MB, which is 1 s of work, while entries arrive. */
async function snapshotBeside(bytesPerMs: number) {
  const writer = {
    sizeBytes: 0,
    write: async (piece: Uint8Array) => void (writer.sizeBytes += piece.length),
    commit: async () => {},
  };
  const log = {
    on: () => () => {},
    hintCommit: () => {},
    append: () => 1,
    entries: { lastIndex: 0 },
    snapshots: { create: () => writer },
  } as unknown as Log;
  const found = { loggedBytes: 0, longestMs: 0 };
  let sinceRestMs = 0;
  const arrive = (ms: number): void => {
    const command = new Uint8Array(ms * bytesPerMs);
    const payload = { type: 'command', session: 0, sequence: 0, acknowledged: 0, command } as const;
    if (command.length > 0) {
      storage.persist({ number: 1, entries: [{ index: 1, term: 1, payload }], commit: 0 }, () => {});
    }
    found.loggedBytes += command.length;
  };
  const { time, clock } = jumpingClock((ms) => {
    arrive(ms + sinceRestMs);
    found.longestMs = Math.max(found.longestMs, sinceRestMs);
    sinceRestMs = 0;
  });
  const shown = { base: { index: 0, term: 0 }, last: 0 };
  const storage = new LogStorage(log, { payloads: new PayloadCodec(), random: seededRandom(1), clock, shown });
  function* pieces() {
    const piece = new Uint8Array(50_000);
    arrive(1);
    for (let count = 0; count < 2_000; count++) {
      time.now += 0.5;
      sinceRestMs += 0.5;
      yield piece;
    }
  }
  const configuration = { voters: three, outgoing: [], learners: [], addresses: {} };
  await new Promise((done) => storage.saveSnapshot({ index: 1, term: 1, configuration }, pieces(), done));
  expect(writer.sizeBytes).toBe(100_000_000);
  return { ...found, tookMs: time.now };
}

test('a snapshot takes an eighth of the time while entries arrive, in short steps, and half of it otherwise', async () => {
  expect(await snapshotBeside(100)).toMatchObject({ tookMs: 8_000, longestMs: 0.5 });
  expect(await snapshotBeside(0)).toMatchObject({ tookMs: 2_000, longestMs: 2 });
});

test('a snapshot takes more of the time if the log would outgrow it', async () => {
  // With an eighth of the time, the log would grow by 240 MB.
  const { loggedBytes, tookMs } = await snapshotBeside(30_000);
  expect(loggedBytes).toBeLessThan(105_000_000);
  expect(tookMs).toBeGreaterThan(3_000);
});

test('a digest takes a quarter of the time while entries are applied', async () => {
  const { time, clock } = jumpingClock(() => {});
  function* digests() {
    for (let count = 0; count < 400; count++) {
      time.now += 0.25;
      yield 1;
    }
  }
  const digest = new StateDigest(1, digests, clock, () => time.now);
  await expect.poll(() => digest.value).toBe(400);
  expect(digest.tookMs).toBe(400);
});
