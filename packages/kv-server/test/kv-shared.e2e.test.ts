// Several processes of one host use one server of the store.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { isLong } from '@grp/testkit/long';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openKv, type OpenKvOptions } from '../src/open-kv.ts';

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

test.runIf(isLong)(
  'workers of node:cluster continue writing when the one with the server is killed, and when it is replaced',
  { timeout: 240_000 },
  async () => {
    const [port] = await freePorts(1, 10);
    const script = join(import.meta.dirname, 'support/kv-worker.ts');
    const args = [
      '--conditions=@grp/source',
      '--disable-warning=ExperimentalWarning',
      script,
      `127.0.0.1:${port}`,
      await temporaryFolder(),
    ];
    const primary = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    const ended = once(primary, 'exit');
    onTestFinished(async () => {
      primary.stdin.end();
      await ended;
    });
    const counts = new Map<number, number>();
    const wrong: unknown[] = [];
    const kept: boolean[] = [];
    createInterface({ input: primary.stdout }).on('line', (line) => {
      const said = JSON.parse(line) as
        | { readonly pid: number; readonly count: number; readonly isRight: boolean }
        | { readonly isKept: boolean };
      if ('isKept' in said) return void kept.push(said.isKept);
      counts.set(said.pid, said.count);
      return void (said.isRight || wrong.push(said));
    });
    const start = async (): Promise<number> => {
      const { size } = counts;
      primary.stdin.write('\n');
      await expect.poll(() => counts.size).toBe(size + 1);
      return [...counts.keys()].at(-1) as number;
    };
    const end = async (pid: number, signal: NodeJS.Signals, next: number): Promise<void> => {
      process.kill(pid, signal);
      await expect.poll(() => isRunning(pid)).toBe(false);
      const count = counts.get(next) ?? 0;
      await expect.poll(() => counts.get(next)).toBeGreaterThan(count + 2);
    };
    const first = await start();
    const second = await start();
    const block = async (pid: number): Promise<void> => {
      // On a busy machine, the thread that renews the lease may start too late.
      for (let turn = 1; turn <= 4 && !kept.includes(true); turn++) {
        process.kill(pid, 'SIGUSR2');
        await expect.poll(() => kept).toHaveLength(turn);
      }
      expect(kept.splice(0), 'a blocked worker keeps its lease').toContain(true);
    };
    await block(second);
    await end(first, 'SIGKILL', second);
    await block(second);
    const third = await start();
    await end(second, 'SIGINT', third);
    expect(wrong).toEqual([]);
  },
);

async function opener() {
  const dataDir = await temporaryFolder();
  const [port] = await freePorts(1, 10);
  const events: string[] = [];
  const logger = { log: (_: string, event: string) => void events.push(event) };
  const open = async (options: Partial<OpenKvOptions> = {}) => {
    const kv = await openKv({ bind: `127.0.0.1:${port}`, preset: 'local', dataDir, share: true, logger, ...options });
    onTestFinished(() => kv.close());
    return kv;
  };
  return { open, events, file: join(dataDir, 'shared-server.json') };
}

test('of three that start together, the last one left has all data, and a watch has no gap', async () => {
  const { open, events } = await opener();
  const stores = await Promise.all([open(), open(), open()]);
  const [own, ...others] = stores.toSorted((a, b) => Number('store' in b.backend) - Number('store' in a.backend));
  const last = others[1] as (typeof stores)[0];
  const changes = last.watch('a', { fromRevision: 1 });
  for (const [at, kv] of [own, others[0]].entries()) {
    void kv?.put('a', `${at}`);
    await kv?.close();
    expect((await changes.next()).value).toMatchObject({ changes: [{ entry: { value: `${at}` } }] });
  }
  expect(await last.get('a')).toMatchObject({ version: 2 });
  expect(events).not.toContain('kv.shared');
});

test('only the owner of the directory can use the server, and other options are reported', async () => {
  const { open, events, file } = await opener();
  await open();
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  const { port } = JSON.parse(await readFile(file, 'utf8')) as { readonly port: number };
  expect((await fetch(`http://127.0.0.1:${port}/v1/kv/status`)).status).toBe(401);
  await open({ name: 'other' });
  expect(events).toContain('kv.shared');
});

test('a directory stays locked unless both processes share it', async () => {
  const { open } = await opener();
  const alone = await open({ share: undefined });
  await expect(open({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'NODE_DATA_DIR_LOCKED' });
  await alone.close();
  await open();
  await expect(open({ share: undefined })).rejects.toMatchObject({ code: 'NODE_DATA_DIR_LOCKED' });
});
