// A state that a snapshot would change keeps its log, until its class gets `toJSON`.
import { join } from 'node:path';
import { silentLogger, type GrpError } from '@grp/core';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { openRaft } from '../src/nodejs/open-raft.ts';

class Account {
  readonly name = 'rent';
  #balance = 0;
  add(amount: number): number {
    return (this.#balance += amount);
  }
}

class SavedAccount extends Account {
  toJSON(): number {
    return this.add(0);
  }
}

test('a snapshot that would drop a private field fails, and toJSON cures the directory', async () => {
  const dataDir = await temporaryFolder();
  const errors: GrpError[] = [];
  const open = (Type: typeof Account) => {
    let account = new Type();
    const stateMachine = {
      apply: (amount: number) => account.add(amount),
      query: (_query: null) => account.add(0),
      snapshot: () => ({ account }),
      restore(saved: { account: number }) {
        account = new Type();
        account.add(saved.account);
      },
    };
    const onError = (error: GrpError): void => void errors.push(error);
    return openRaft({ id: 'a', servers: { a: '127.0.0.1:0' }, dataDir, stateMachine, logger: silentLogger, onError });
  };

  {
    await using server = await open(Account);
    await server.propose(700);
    server.raft.snapshot();
    const message = expect.stringContaining('account is an object of the class Account');
    const error = { code: 'RAFT_SNAPSHOT_FAILED', message, hint: expect.stringContaining('toJSON') };
    await expect.poll(() => errors).toMatchObject([error]);
    expect(await server.metrics()).toMatch(/^grp_raft_snapshot_failures_total\{group="raft"\} [1-9]/m);
    expect(server.raft.status().snapshotIndex).toBe(0);
    const file = join(await temporaryFolder(), 'backup');
    await expect(server.backup(file, { timeoutMs: 200 })).rejects.toMatchObject(error);
  }
  {
    await using server = await open(SavedAccount);
    expect(await server.read(null)).toBe(700);
    server.raft.snapshot();
    await expect.poll(() => server.raft.status().snapshotIndex).toBeGreaterThan(0);
  }
  await using server = await open(SavedAccount);
  expect([await server.read(null), errors.length]).toEqual([700, 1]);
});
