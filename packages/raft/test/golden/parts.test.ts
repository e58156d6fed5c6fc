import { readFileSync } from 'node:fs';
import { jsonCodec } from '@grp/core';
import { expect, test } from 'vitest';
import { versionEntry } from '../../src/managed/level/rules.ts';
import { valueMachine } from '../../src/state/value-machine.ts';

const golden = JSON.parse(readFileSync(new URL('parts-v4.json', import.meta.url), 'utf8')) as Record<string, string>;
const states = { whole: () => ({ a: 1 }), parts: () => [1, new Set([2])].values() };

function machineWith(snapshot: () => unknown) {
  const restored: unknown[] = [];
  const machine = { version: 2, apply() {}, snapshot, restore: (...args: unknown[]) => void restored.push(...args) };
  return { restored, ...valueMachine(machine, { codec: jsonCodec, report() {} }).stateMachine };
}

test.each([
  ['whole', { a: 1 }],
  ['parts', [1, new Set([2])]],
] as const)('a snapshot of version 2 is written and read as in the golden file: %s', async (name, state) => {
  const [writer, reader] = [machineWith(states[name]), machineWith(() => 0)];
  expect(Buffer.from(versionEntry(2)).toString('latin1')).toBe(golden['entry']);
  writer.apply(versionEntry(2), 1);
  const pieces: Uint8Array[] = [];
  for await (const piece of writer.snapshot() as AsyncIterable<Uint8Array>) pieces.push(piece);
  const bytes = Buffer.concat(pieces);
  expect(bytes.toString('latin1')).toBe(golden[name]);
  for (const [at, byte] of bytes.entries()) {
    reader.restore(Uint8Array.of(byte), { isFirst: at === 0, isLast: at === bytes.length - 1 });
  }
  expect(reader.restored).toEqual([state, 2]);
  expect(() => reader.restore(bytes.subarray(0, -5), { isFirst: true, isLast: true })).toThrow('not complete');
});
