import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import type { RaftStatus } from '../src/index.ts';
import { isChecking } from '../src/managed/group/identity.ts';
import { ManagerMachine } from '../src/managed/group/machine.ts';

/** Restarts the server a. The result polls it, and says whether it must not serve yet. */
function restarted(voters: readonly string[]) {
  const { random } = createWorld({ seed: 1 });
  const options = { name: 'a', address: 'a:1', label: '', hasSeeds: true, voters: { min: 3, max: 7 } };
  const machine = new ManagerMachine({ ...options, random, now: 0, wallMs: 0 });
  const addresses = Object.fromEntries(voters.map((id) => [id, `${id}:1`]));
  const configuration = { voters, learners: [], outgoing: [], addresses };
  const log = { lastIndex: 5, commitIndex: 5, configuration, configurationIndex: 0 };
  const status = { id: 'a', role: 'follower', followers: {}, ...log } as unknown as RaftStatus;
  const memory = { groupId: { value: 'x', state: 'final' } } as const;
  machine.step([{ type: 'identified', identity: { id: 'a' }, memory, hasChecked: false }], 0);

  return (now: number, isLookingUp: boolean, contacts: readonly string[] = []): boolean => {
    machine.step([{ type: 'observed', status, surroundings: { contacts, members: [], isLookingUp } }], now);
    return isChecking(machine.state);
  };
}

test('a sole voter does not serve while a seed is looked up, and then waits for its response', () => {
  const poll = restarted(['a']);
  expect([poll(0, true), poll(4_900, true), poll(5_100, false, ['b:1'])]).toEqual([true, true, true]);
  expect(poll(10_000, false, ['b:1'])).toBe(false);
});

test('it serves if the lookup finds nothing', () => {
  const poll = restarted(['a']);
  expect([poll(0, true), poll(1_000, false)]).toEqual([true, false]);
});

test('a server with other voters does not wait for the lookup', () => {
  expect(restarted(['a', 'b', 'c'])(0, true)).toBe(false);
});
