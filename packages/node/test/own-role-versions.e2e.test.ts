// A role with `replicate` goes from version 1 to 2 on three real nodes. Its snapshots are in parts.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineRole, type Replicated } from '@grp/host';
import { checkStateMachine } from '@grp/raft/testing';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import type { Node } from '../src/node.ts';
import { get, post } from './support/http-client.ts';
import { openNode, seedOf } from './support/real-nodes.ts';

type Notes = Map<number, { readonly text: string; readonly stars?: number }>;
type Command = { readonly add: string } | { readonly star: number };

/** Version 2 gives each note stars. */
function notes(version: number) {
  return {
    initial: new Map() as Notes,
    version,
    versionOf: (command: Command) => (version > 1 && 'star' in command ? 2 : 1),
    migrate: (state: Notes): Notes => new Map([...state].map(([id, note]) => [id, { ...note, stars: 0 }])),
    apply(state: Notes, command: Command, inForce = 1): number {
      if ('add' in command) return state.set(state.size, { text: command.add, ...(inForce > 1 && { stars: 0 }) }).size;
      const note = state.get(command.star);
      if (note?.stars === undefined) throw new Error('there is no such note, or it has no stars');
      state.set(command.star, { ...note, stars: note.stars + 1 });
      return note.stars + 1;
    },
    snapshot: (state: Notes) => [...state].values(),
    async restore(parts: AsyncIterable<[number, { readonly text: string }]>): Promise<Notes> {
      const state: Notes = new Map();
      for await (const [id, note] of parts) state.set(id, note);
      return state;
    },
  };
}

test('the version rises when all nodes have the code, a state in parts is sent, and the kit reads a backup', async () => {
  const folder = await temporaryFolder();
  const errors: string[] = [];
  const running = new Map<string, { readonly node: Node; readonly state: Replicated<Notes, Command, number> }>();
  const at = (name: string) => running.get(name) as NonNullable<ReturnType<typeof running.get>>;
  const stop = async (name: string): Promise<void> => {
    await running.get(name)?.node.stop({ leave: false });
    running.delete(name);
  };
  const deploy = async (name: string, version: number): Promise<void> => {
    await stop(name);
    let state: Replicated<Notes, Command, number> | undefined;
    const role = defineRole({
      name: 'notes',
      summary: '',
      replicated: true,
      open: (context) => ({ service: (state = context.replicate(notes(version))) }),
    });
    const node = await openNode({
      name,
      expect: 3,
      dataDir: join(folder, name),
      join: [...running.values()].map((other) => seedOf(other.node)),
      preset: 'lan',
      roles: [],
      extraRoles: [role()],
      raft: { trailingEntries: 1, chunkBytes: 20_000 },
      onError: ({ code }) => void errors.push(code),
    });
    running.set(name, { node, state: state as Replicated<Notes, Command, number> });
    await node.start();
  };
  const untilReady = () =>
    expect.poll(() => [...running.values()].flatMap(({ node }) => node.status().notReady)).toEqual([]);
  const longWait = { timeoutMs: 60_000 };
  const add = (count: number) =>
    Promise.all(Array.from({ length: count }, () => at('a').state.propose({ add: 'x'.repeat(9_000) }, longWait)));
  const snapshot = async (name: string) => expect((await post(at(name).node, '/v1/raft/snapshot')).status).toBe(200);

  for (const name of ['a', 'b', 'c']) await deploy(name, 1);
  await untilReady();
  await add(20);
  await snapshot('a');
  for (const name of ['a', 'b']) {
    await deploy(name, 2);
    await untilReady();
  }
  await expect(at('a').state.propose({ star: 3 }, longWait)).rejects.toMatchObject({
    code: 'RAFT_VERSION_UNAVAILABLE',
    message: expect.stringContaining('c has older code') as string,
  });
  const possible = at('b').state.versions.possible(2);
  await deploy('c', 2);
  await possible;
  await untilReady();
  expect(at('b').state.versions.current).toBe(1);
  expect(await at('a').state.propose({ star: 3 }, longWait)).toBe(1);

  // The others no longer have the entries that c misses. A leader keeps them until c has been silent for `quorumTimeoutMs`.
  await stop('c');
  await sleep(2_500);
  await add(20);
  for (const name of ['a', 'b']) await snapshot(name);
  await deploy('c', 2);
  await untilReady();
  const read = (state: Notes) => [state.size, state.get(3)?.stars];
  expect([await at('c').state.read(read, longWait), at('c').state.versions.current]).toEqual([[40, 1], 2]);
  expect((await get(at('c').node, '/v1/raft/status')).body['snapshotIndex']).toBeGreaterThan(40);
  expect((await post(at('c').node, '/v1/raft/verify')).body).toMatchObject({ isEqual: true });
  expect(errors).toEqual([]);

  const backup = join(folder, 'notes.backup');
  await writeFile(backup, await (await fetch(`${at('a').node.http}/v1/raft/backup`)).bytes());
  const commands: Command[] = [{ add: 'tea' }, { star: 39 }];
  await checkStateMachine({ machine: () => notes(2), commands, backup });
  // Only the real data has so many notes.
  const forgetful = () => ({ ...notes(2), snapshot: (state: Notes) => [...state].slice(0, 30).values() });
  await checkStateMachine({ machine: forgetful, commands, runs: 2 });
  for (const [machine, mistake] of [
    [forgetful, 'snapshot'],
    [() => notes(1), 'fails'],
  ] as const) {
    await expect(checkStateMachine({ machine, commands, backup })).rejects.toMatchObject({ context: { mistake } });
  }

  await stop('c');
  await expect(deploy('c', 1)).rejects.toThrow(/version 2/);
});
