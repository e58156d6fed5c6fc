import { readFileSync } from 'node:fs';
import { defineConfig, setting } from '@grp/core';
import { expect, test } from 'vitest';
import { LimitedState, type LimitedParts, type LimitsListener } from '../src/raft/limited-state.ts';

const table = defineConfig({ itemsMax: setting(2, 'count', [1, 100]), slots: setting(8, 'count', [1, 100]) });
const add = Uint8Array.of(1);

/** Counts up to its limit. */
function counter(listener?: LimitsListener) {
  const own = { count: 0, limits: table.defaults as Readonly<Record<string, unknown>>, isReleased: false };
  let text = '';
  const parts: LimitedParts = {
    table,
    machine: {
      setLimits: (limits) => void (own.limits = limits),
      apply(command) {
        if (command[0] === 1 && own.count < Number(own.limits['itemsMax'])) own.count++;
        return Uint8Array.of(own.count);
      },
      *snapshot() {
        try {
          yield Buffer.from(`count ${own.count}`);
        } finally {
          own.isReleased = true;
        }
      },
      restore(piece, { isFirst, isLast }) {
        text = (isFirst ? '' : text) + Buffer.from(piece).toString();
        if (isLast) own.count = Number(/^count (\d+)$/.exec(text)?.[1]);
      },
    },
  };
  const state = new LimitedState(parts, listener);
  const run = (...log: readonly Uint8Array[]): number => {
    for (const [index, command] of log.entries()) state.apply(command, index + 1);
    return own.count;
  };
  return { state, own, run };
}

const raised = counter().state.entryFor({ itemsMax: 5, slots: 8 });
const golden = (name: string): Buffer => readFileSync(new URL(`golden/${name}`, import.meta.url));

test('a command that was refused before the limit rose is refused at each replay, too', () => {
  expect(counter().run(add, add, add, add, raised, add)).toBe(3);
});

test.each([1, 3, 13, 1_000])('a snapshot has the limits, in pieces of %i bytes', (size) => {
  const [first, second] = [counter(), counter()];
  first.run(raised, add, add, add);
  const bytes = Buffer.concat([...first.state.snapshot()]);
  for (let at = 0; at < bytes.length; at += size) {
    second.state.restore(bytes.subarray(at, at + size), { isFirst: at === 0, isLast: at + size >= bytes.length });
  }
  expect([second.state.isInLog, second.run(add, add, add)]).toEqual([true, 5]);
});

test('without limits in the log, a snapshot is that of earlier releases, and gives the first limits back', () => {
  const [first, second] = [counter(), counter()];
  first.run(add);
  const bytes = Buffer.concat([...first.state.snapshot()]);
  expect(bytes.toString()).toBe('count 1');
  second.run(raised);
  second.state.restore(bytes, { isFirst: true, isLast: true });
  expect([second.state.isInLog, second.run(add, add)]).toEqual([false, 2]);
});

test('a reader that stops after the first piece releases the snapshot of the machine', () => {
  const { state, own, run } = counter();
  run(raised);
  const [first] = state.snapshot();
  expect([first?.[0], own.isReleased]).toEqual([0xff, true]);
});

test('an entry with limits that are out of range changes nothing', () => {
  const { state, run } = counter();
  expect([run(state.entryFor({ itemsMax: 1_000 }), add, add, add), state.isInLog]).toEqual([2, false]);
});

test('a server that has used other limits than the leader learns of it, and takes no snapshot', () => {
  const reported: unknown[] = [];
  const { state, run } = counter({ onChange() {}, onFirst() {}, onDiverged: (leaders) => void reported.push(leaders) });
  state.beginWith({ itemsMax: 1, slots: 8 });
  run(add, add, raised);
  expect(reported).toEqual([table.defaults]);
  expect(() => state.snapshot()).toThrow('other limits than the leader');
});

test('the state of a stopped server gives a snapshot, whatever its first limits were', () => {
  const [leader, stopped] = [counter(), counter()];
  leader.state.beginWith({ itemsMax: 1, slots: 8 });
  stopped.run(add, leader.state.entryFor({ itemsMax: 1, slots: 8 }));
  expect([...stopped.state.snapshot()].length).toBe(2);
});

test('the entry and the snapshot of level 4 stay as they are', () => {
  const { state, run } = counter();
  expect(Buffer.from(raised)).toEqual(golden('limits-entry-v1.bin'));
  run(golden('limits-entry-v1.bin'), add);
  expect(Buffer.concat([...state.snapshot()])).toEqual(golden('limits-snapshot-v1.bin'));
});
