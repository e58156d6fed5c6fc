import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, createReadStream, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { describe, expect, onTestFinished, test } from 'vitest';

const program = fileURLToPath(new URL('support/logging-process.ts', import.meta.url));
const lineCount = 3_000;

/** Resolves when the process has logged its lines. */
async function logging(args: readonly string[], stderr: number | 'pipe', flags: readonly string[] = []) {
  const argv = ['--conditions=@grp/source', '--no-warnings', ...flags, program, ...args];
  const child = spawn(process.execPath, argv, { stdio: ['pipe', 'pipe', stderr] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'exit');
  const [first] = await once(child.stdout as Readable, 'data');
  const rest = text(child.stdout as Readable);
  const end = async () => {
    child.stdin?.on('error', () => {}).end(); // it may have ended
    const [code, signal] = await exited;
    return { status: code ?? signal, stdout: await rest };
  };
  return { child, dropped: Number(String(first)), end };
}

/** A named pipe that is open, and that nobody reads. Writes to it block, as on a stalled disk or a stopped terminal. */
async function unreadPipe() {
  const path = join(await temporaryFolder(), 'pipe');
  execFileSync('mkfifo', [path]);
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  onTestFinished(() => closeSync(reader));
  return path;
}

function parseLines(log: string): readonly { event: string; number?: number; count?: number }[] {
  return log
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

describe.skipIf(process.platform === 'win32')('a log that hangs', () => {
  test('keeps the oldest and the newest lines in order, and counts the others in their place', async () => {
    const path = await unreadPipe();
    const { dropped, end } = await logging([String(lineCount), 'exit', path], 'pipe');
    expect(dropped).toBeGreaterThan(1_000);

    const log = text(createReadStream(path));
    expect((await end()).status).toBe(5);
    const lines = parseLines(await log);
    expect(lines.at(-1)?.event).toBe('last');
    let next = 0;
    for (const { event, number, count = 1 } of lines.slice(0, -1)) {
      expect([event, number]).toEqual(event === 'line' ? ['line', next] : ['log.dropped', undefined]);
      next += count;
    }
    expect(next).toBe(lineCount);
  });

  test.each([
    ['exit', 5],
    ['end', 6],
    ['throw', 1],
  ])('as stderr does not prevent the exit after "%s"', async (how, status) => {
    const stderr = openSync(await unreadPipe(), 'w');
    const { end } = await logging([String(lineCount), how], stderr);
    closeSync(stderr);
    expect(await end()).toEqual({ status, stdout: 'later listener\n' });
  });

  test('as a file does not keep a fatal error from stderr', async () => {
    const { child, end } = await logging([String(lineCount), 'throw', await unreadPipe()], 'pipe');
    const stderr = text(child.stderr as Readable);
    expect((await end()).status).toBe(1);
    expect(await stderr).toContain('the fatal error');
  });

  test('ends the process with SIGKILL if Node.js cannot replace it', async () => {
    const without = ['--import', 'data:text/javascript,delete process.execve'];
    const { end } = await logging([String(lineCount), 'exit', await unreadPipe()], 'pipe', without);
    expect(await end()).toEqual({ status: 'SIGKILL', stdout: 'later listener\n' });
  });
});

test('a file has all lines of a burst, and the error after which the process is killed', async () => {
  const file = join(await temporaryFolder(), 'log');
  const { end } = await logging(['20000', 'kill', file], 'pipe');
  await end();
  const lines = parseLines(await readFile(file, 'utf8'));
  expect([lines.length, lines.at(-1)?.event]).toEqual([20_001, 'last']);
});

test.skipIf(process.platform === 'win32')('the exit waits for a slow reader as long as it reads', async () => {
  const path = await unreadPipe();
  const { end } = await logging(['800', 'exit', path], 'pipe');
  const reader = createReadStream(path, { highWaterMark: 16_384 });
  const ended = end();

  let log = '';
  for await (const chunk of reader) {
    log += chunk;
    await sleep(100);
  }
  expect([parseLines(log).length, (await ended).status]).toEqual([801, 5]);
});

test.skipIf(process.platform === 'win32')('a slow reader loses lines, and does not hold up the process', async () => {
  const path = await unreadPipe();
  const reader = createReadStream(path, { highWaterMark: 4_096 });
  const timer = setInterval(() => reader.read(4_096), 50);
  onTestFinished(() => {
    clearInterval(timer);
    reader.destroy();
  });
  expect((await logging([String(lineCount), 'exit', path], 'pipe')).dropped).toBeGreaterThan(0);
});

test.skipIf(process.platform !== 'linux')('lines that a full disk refuses are counted', async () => {
  const { dropped, end } = await logging(['3', 'exit', '/dev/full'], 'pipe');
  expect([dropped, (await end()).status]).toEqual([3, 5]);
});

test('a process that may start no thread writes the lines itself', async () => {
  const { child, end } = await logging(['1', 'exit'], 'pipe', ['--permission', '--allow-fs-read=*']);
  const stderr = text(child.stderr as Readable);
  await end();
  expect(parseLines(await stderr).map(({ event }) => event)).toEqual(['line', 'last']);
});
