// Mistakes of a role with `replicate`, and a state that JSON cannot hold.
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { createHost, defineRole, type ReplicatedMachine } from '../src/index.ts';
import type { InternalRoleContext } from '../src/internal.ts';

const longWait = { timeout: 60_000 };

async function open<State, Command, Answer>(machine: ReplicatedMachine<State, Command, Answer>, dataDir: string) {
  const role = defineRole({
    name: 'shop',
    summary: 'A shop',
    replicated: true,
    open: (context: InternalRoleContext) => ({
      service: { state: context.replicate(machine), groups: context.raft().groups },
    }),
  });
  const host = await createHost({ name: 'a', bind: '127.0.0.1:0', dataDir, roles: [role()] });
  onTestFinished(() => host.stop({ leave: false }));
  await host.start();
  await expect.poll(() => host.status().ready, longWait).toBe(true);
  const service = host.service(role);
  if (service === undefined) throw new Error('the role has a service');
  return { host, state: service.state, group: service.groups[0] };
}

test('a result that JSON would change fails at the caller, whether it is short or long', async () => {
  const results = [new Map(), { text: 'x'.repeat(2_000), mean: Number.NaN }, { mean: 1 }];
  const machine = { initial: {}, apply: (_state: object, at: number) => results[at] };
  const { state } = await open(machine, await temporaryFolder());
  const lost = (reason: string) => ({ code: 'RAFT_ANSWER_LOST', message: expect.stringContaining(reason) });
  await expect(state.propose(0)).rejects.toMatchObject(lost('such as a Map'));
  await expect(state.propose(1)).rejects.toMatchObject(lost('mean is NaN'));
  expect(await state.propose(2)).toEqual({ mean: 1 });
});

test('a mistake fails only its call, and a Map survives a snapshot', async () => {
  const dataDir = await temporaryFolder();
  const machine = {
    initial: { guests: new Map<string, bigint>() },
    apply({ guests }: { guests: Map<string, bigint> }, name: string) {
      if (guests.has(name)) throw Object.assign(new Error('twice'), { code: 'TWICE' });
      guests.set(name, 1n);
      return name === 'bob' ? 1n : guests.size;
    },
  };
  const { host, state, group } = await open(machine, dataDir);
  expect(await state.propose('ann')).toBe(1);
  await expect(state.propose('ann')).rejects.toMatchObject({ code: 'NODE_COMMAND_REFUSED', cause: { code: 'TWICE' } });
  await expect(state.propose('bob')).rejects.toMatchObject({ code: 'RAFT_ANSWER_LOST' });
  await expect(state.propose(new Set() as never)).rejects.toMatchObject({ code: 'VALUE_NOT_JSON' });
  await expect(state.propose('x'.repeat(1_100_000))).rejects.toMatchObject({ code: 'RAFT_COMMAND_TOO_LONG' });
  await expect(state.read(() => JSON.parse('') as unknown)).rejects.toMatchObject({ code: 'CALLBACK_FAILED' });
  await expect(state.read(() => 1, { signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  (await state.read(({ guests }) => guests)).clear();
  expect(await group?.server.takeSnapshot(20_000)).toBe(true);
  await host.stop({ leave: false });
  for (const call of [() => state.propose('eve'), () => state.read(() => 1)]) {
    await expect(call()).rejects.toMatchObject({ code: 'RAFT_STOPPED' });
  }
  const again = await open(machine, dataDir);
  expect(await again.state.read(({ guests }) => [...guests].join())).toBe('ann,1,bob,1');
  expect(machine.initial.guests.size).toBe(0);
});

test('an async apply is refused when the role opens', async () => {
  await expect(open({ initial: {}, apply: async () => 1 }, await temporaryFolder())).rejects.toThrow(
    'no async function',
  );
});
