import { expect, test } from 'vitest';
import { portStep } from '../src/commands/cluster/up.ts';

test('nodes of one host with the role kv are 16 ports apart, others 8', () => {
  expect(portStep(['swim', 'raft', 'chat'])).toBe(8);
  expect(portStep(['swim', 'kv'])).toBe(16);
});

test('the nodes are further apart if a role of somebody else has a high port', () => {
  expect([{}, { portOffset: 2 }, { portOffset: 9 }, { portOffset: 16 }].map((role) => portStep([], [role]))).toEqual([
    8, 8, 16, 24,
  ]);
});
