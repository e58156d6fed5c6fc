import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { silentLogger } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openRaft } from '../src/nodejs/open-raft.ts';
import { recoverRaft, restoreRaft } from '../src/nodejs/program-recovery.ts';

const ids = ['a', 'b', 'c'];

/** Three running servers whose sum is 100. */
async function group(keys?: readonly Uint8Array[]) {
  const [root, ports] = await Promise.all([temporaryFolder(), freePorts(ids.length)]);
  const servers = Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${ports[at]}`]));
  const optionsOf = (id: string) => {
    let sum = 0;
    const stateMachine = {
      apply: vi.fn<(amount: number) => number>((amount) => (sum += amount)),
      query: (_query: null) => sum,
      snapshot: () => sum,
      restore: (saved: number) => void (sum = saved),
    };
    return {
      id,
      servers,
      dataDir: join(root, id),
      stateMachine,
      logger: silentLogger,
      timeoutMs: 30_000,
      ...(keys && { keys }),
    };
  };
  const open = async (id: string) => {
    const server = await openRaft(optionsOf(id));
    onTestFinished(() => server.close());
    return server;
  };
  const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')]);
  await a.propose(100);
  await a.read(null);
  return { root, optionsOf, open, a, b, c };
}

function readFiles(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => `${name} ${readFileSync(join(parentPath, name), 'base64')}`);
}

test('a recovery that only looks, or is refused, changes neither the directory nor the state machine', async () => {
  const { optionsOf, open, a, b, c } = await group();
  await a.close();
  await b.read(null);
  const options = optionsOf('a');
  const before = readFiles(options.dataDir);

  const remains = await recoverRaft(options, { acceptDataLoss: false });
  await expect(recoverRaft(options, { acceptDataLoss: true })).rejects.toMatchObject({ code: 'RAFT_GROUP_RUNS' });
  expect(options.stateMachine.apply).not.toHaveBeenCalled();
  expect(readFiles(options.dataDir)).toEqual(before);

  await Promise.all([b.close(), c.close()]);
  expect(await recoverRaft(options, { acceptDataLoss: true })).toEqual(remains);
  expect(await (await open('a')).read(null)).toBe(100);
});

test('if a backup is restored on all servers, those that start later acknowledge no write', async () => {
  const { root, optionsOf, open, a, b, c } = await group();
  const file = join(root, 'backup');
  await a.backup(file);
  await Promise.all([a.close(), b.close(), c.close()]);
  for (const id of ids) {
    rmSync(join(root, id), { recursive: true });
    await restoreRaft(optionsOf(id), { file });
  }

  const first = await open('a');
  expect(await first.propose(1)).toBe(101);
  for (const id of ['b', 'c']) {
    await expect((await open(id)).propose(1)).rejects.toMatchObject({ code: 'RAFT_OTHER_GROUP' });
  }
  expect(await first.read(null)).toBe(101);
});

test('a recovery that has failed can be repeated with the same state machine', async () => {
  const { optionsOf, open, a, b, c } = await group();
  await Promise.all([a.close(), b.close(), c.close()]);
  const options = optionsOf('a');
  const before = readFiles(options.dataDir);

  const { stateMachine } = options;
  const failing = { ...stateMachine, snapshot: () => (stateMachine.snapshot() === 0 ? 0 : JSON.parse('{')) };
  await expect(recoverRaft({ ...options, stateMachine: failing }, { acceptDataLoss: true })).rejects.toThrow('JSON');
  expect(readFiles(options.dataDir)).toEqual(before);

  expect(await recoverRaft(options, { acceptDataLoss: true })).toMatchObject({ voters: ids });
  expect(await (await open('a')).read(null)).toBe(100);
});

test('a recovery is refused while a server with more data runs, and only then', async () => {
  const { optionsOf, open, a, b, c } = await group();
  await a.close();
  await b.propose(1);
  await b.read(null);
  await c.close();
  await expect
    .poll(() => b.notReady())
    .toMatchObject({ code: 'no-leader', reason: expect.stringContaining('recoverRaft') });
  await expect(recoverRaft(optionsOf('a'), { acceptDataLoss: true })).rejects.toMatchObject({
    code: 'RAFT_SURVIVOR_BEHIND',
    message: expect.stringMatching(/^b still runs/),
  });

  await b.close();
  await open('a');
  expect(await recoverRaft(optionsOf('b'), { acceptDataLoss: true })).toMatchObject({ id: 'b' });
});

test('a recovery with a wrong key is refused while the old servers run, but not behind a forwarder', async () => {
  const { optionsOf, a, b, c } = await group([new Uint8Array(32).fill(1)]);
  await a.close();
  const options = { ...optionsOf('a'), keys: [new Uint8Array(32).fill(2)] };
  await expect(recoverRaft(options, { acceptDataLoss: true })).rejects.toMatchObject({
    code: 'RAFT_OLD_GROUP_UNCHECKED',
  });

  await Promise.all([b.close(), c.close()]);
  await using forwarder = createServer((socket) => socket.destroy());
  await once(forwarder.listen(Number(options.servers['b']?.split(':')[1]), '127.0.0.1'), 'listening');
  expect(await recoverRaft(optionsOf('a'), { acceptDataLoss: true })).toMatchObject({ id: 'a' });
});

test('a second restore of a backup gives out no session of the first one', async () => {
  const { root, optionsOf, open, a, b, c } = await group();
  const file = join(root, 'backup');
  await a.backup(file);
  await Promise.all([a.close(), b.close(), c.close()]);

  async function sessionAfterRestore(): Promise<number> {
    rmSync(join(root, 'a'), { recursive: true });
    await restoreRaft(optionsOf('a'), { file });
    await using server = await open('a');
    await server.ready();
    return await server.raft.openSession();
  }
  expect((await sessionAfterRestore()) + 100).toBeLessThan(await sessionAfterRestore());
});

test('a server refuses to start after an interrupted restore, until that is repeated or given up', async () => {
  const { root, optionsOf, open, a, b, c } = await group();
  const [file, draft] = [join(root, 'backup'), join(root, 'a', 'log.restoring')];
  await a.backup(file);
  await Promise.all([a.close(), b.close(), c.close()]);

  for (const wayOut of [() => restoreRaft(optionsOf('a'), { file }), async () => rmSync(draft, { recursive: true })]) {
    rmSync(join(root, 'a'), { recursive: true });
    mkdirSync(draft, { recursive: true });
    const refusal = { code: 'RAFT_RESTORE_INTERRUPTED', hint: expect.stringContaining(draft) };
    await expect(open('a')).rejects.toMatchObject(refusal);
    await wayOut();
    await (await open('a')).close();
  }
});

test('a linked log stays on its disk through a recovery and a restore, and a copy may not use it', async () => {
  const { root, optionsOf, open, a, b, c } = await group();
  const [file, disk] = [join(root, 'backup'), join(root, 'disk')];
  await a.backup(file);
  await Promise.all([a.close(), b.close(), c.close()]);
  renameSync(join(root, 'a/log'), disk);
  symlinkSync(disk, join(root, 'a/log'));
  writeFileSync(join(disk, 'notes.txt'), '');

  await recoverRaft(optionsOf('a'), { acceptDataLoss: true });
  const recovered = await open('a');
  expect(await recovered.read(null)).toBe(100);
  await recovered.close();
  expect(readdirSync(disk)).toEqual(expect.arrayContaining(['notes.txt', 'state']));

  const copy = { ...optionsOf('a'), dataDir: join(root, 'copy') };
  cpSync(join(root, 'a'), copy.dataDir, { recursive: true });
  await expect(openRaft(copy)).rejects.toMatchObject({ code: 'DISK_SHARED' });

  rmSync(disk, { recursive: true });
  mkdirSync(disk);
  await restoreRaft(optionsOf('a'), { file });
  expect(readdirSync(disk)).toContain('state');
  expect(await (await open('a')).read(null)).toBe(100);
});
