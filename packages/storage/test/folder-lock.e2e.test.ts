// The lock of a directory between Node.js 20, which cannot lock files, and the Node.js of the tests, which can.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';

const work = mkdtempSync(join(tmpdir(), 'grp-lock-'));
const program = join(work, 'program.mjs');
const nodes = { old: '', new: process.execPath };
type Version = keyof typeof nodes;

const contents = `
import { createInterface } from 'node:readline';
import { lockFolder } from '../src/nodejs/folder-lock.ts';
let release;
for await (const line of createInterface(process.stdin)) {
  try {
    if (line === 'lock') release = await lockFolder(process.argv[2]);
    else await release?.();
    console.log('done');
  } catch (error) {
    console.log(error.code);
  }
}`;

interface Locker {
  readonly child: ChildProcess;
  send(command: 'lock' | 'release'): Promise<unknown>;
}

function start(version: Version, folder: string): Locker {
  const child = spawn(nodes[version], [program, folder], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const responses = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    child,
    async send(command) {
      child.stdin.write(`${command}\n`);
      return (await responses.next()).value;
    },
  };
}

/** Its path is too long for the address of a socket. */
async function newFolder(): Promise<string> {
  return join(await mkdtemp(join(work, 'folder-')), 'long-'.repeat(30));
}

async function holder(version: Version, folder: string): Promise<Locker> {
  const locker = start(version, folder);
  expect(await locker.send('lock')).toBe('done');
  return locker;
}

async function kill({ child }: Locker): Promise<void> {
  child.kill('SIGKILL');
  await once(child, 'exit');
}

/** Changes the record to that of a process in another container, which is not visible from here. */
async function moveToContainer(folder: string): Promise<void> {
  const record = join(folder, '.lock');
  const { sum: _, ...fields } = JSON.parse(await readFile(record, 'utf8')) as Record<string, unknown>;
  await writeFile(record, JSON.stringify({ ...fields, pid: 1, host: 'container', pidNamespace: 'pid:[1]' }));
}

afterAll(() => rm(work, { recursive: true, force: true }));

describe.skipIf(process.platform !== 'linux')('the lock of a directory', () => {
  beforeAll(async () => {
    const bring = resolve(import.meta.dirname, '../../../scripts/bring.mjs');
    nodes.old = execFileSync(process.execPath, [bring, 'node', '20.19.0'], { encoding: 'utf8' });
    await build({
      stdin: { contents, resolveDir: import.meta.dirname },
      bundle: true,
      platform: 'node',
      format: 'esm',
      conditions: ['@grp/source'],
      outfile: program,
    });
  }, 300_000);

  test.each([
    ['old', 'old'],
    ['old', 'new'],
    ['new', 'old'],
  ] as const)('of the %s Node.js keeps the %s one out until it is released or killed', async (first, second) => {
    const folder = await newFolder();
    const one = await holder(first, folder);
    const other = start(second, folder);
    expect(await other.send('lock')).toBe('DISK_LOCKED');
    await one.send('release');
    expect(await other.send('lock')).toBe('done');
    expect(await one.send('lock')).toBe('DISK_LOCKED');
    await kill(other);
    expect(await one.send('lock')).toBe('done');
    await one.send('release');
    expect((await readdir(folder)).filter((name) => name !== '.lock.kernel')).toEqual([]);
  });

  test.each(['old', 'new'] as const)(
    'of a container with the old Node.js ends with it, for the %s one',
    async (next) => {
      const folder = await newFolder();
      const container = await holder('old', folder);
      await moveToContainer(folder);
      const other = start(next, folder);
      expect(await other.send('lock')).toBe('DISK_LOCKED');
      container.child.kill('SIGSTOP');
      expect(await other.send('lock'), 'paused').toBe('DISK_LOCKED');
      await kill(container);
      expect(await other.send('lock')).toBe('done');
    },
  );

  test('neither keeps a program alive nor outlives it', async () => {
    const folder = await newFolder();
    const { child } = await holder('old', folder);
    await moveToContainer(folder);
    child.stdin?.end();
    await once(child, 'exit');
    expect(await start('old', folder).send('lock')).toBe('done');
  });

  test('of a container with the new Node.js keeps the old one out', async () => {
    const folder = await newFolder();
    await holder('new', folder);
    await moveToContainer(folder);
    expect(await start('old', folder).send('lock')).toBe('DISK_LOCKED');
  });

  test.each(['old', 'new'] as const)('of a killed process of the %s Node.js goes to one of many', async (first) => {
    const folder = await newFolder();
    await kill(await holder(first, folder));
    const rivals = (['old', 'new', 'old', 'new', 'old'] as const).map((version) => start(version, folder));
    await Promise.all(rivals.map((rival) => rival.send('release'))); // all have started
    const responses = await Promise.all(rivals.map((rival) => rival.send('lock')));
    expect(responses.filter((response) => response !== 'DISK_LOCKED')).toEqual(['done']);
  });
});
