import { appendFile, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { figuresMs, History } from '../src/data/history.ts';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

const bytesMax = 65_536;

const down = (name: string) => ({ noun: 'swim', type: 'down', member: { name, address: 'x'.repeat(100) } });
const lines = (text: string) => text.split('\n').map((line) => JSON.parse(line) as Record<string, unknown>);

test('the history survives a restart, also if the last line is incomplete', async () => {
  const folder = join(await temporaryFolder(), 'history');
  const clock = new ManualClock();
  const history = await History.open({ clock, bytesMax, folder });
  history.note(down('n3'));
  history.tap(recordingLogger()).log('warn', 'dfs.rot', { blob: 'ä' });
  await history.close();
  history.tap(recordingLogger()).log('info', 'node.stopped');
  expect(clock.pendingCount).toBe(0); // otherwise, the process would write to a directory that it has released
  await appendFile(join(folder, 'events.jsonl'), '\n{"at":5,"noun":"sw');
  const next = await History.open({ clock, bytesMax, folder });
  const at = clock.wallMs();
  expect(next.newestEventAt).toBe(at);
  expect(lines(next.since('events', 0, bytesMax))).toEqual([
    { at, noun: 'swim', type: 'down', member: { name: 'n3' } },
  ]);
  expect(lines(next.since('log', 0, bytesMax))).toEqual([
    { at, level: 'warn', event: 'dfs.rot', fields: { blob: 'ä' } },
  ]);
  expect(next.since('events', at, bytesMax)).toBe('');
  await next.close();
});

test.each(['stop', 'crash'])('after a %s, the history says for how long the node did not run', async (cause) => {
  const folder = join(await temporaryFolder(), 'history');
  const clock = new ManualClock();
  const history = await History.open({ clock, bytesMax, folder });
  history.watch();
  history.note({ noun: 'node', type: cause === 'stop' ? 'stopping' : 'ready' });
  await clock.advance(7_000);
  await history.close();
  await clock.advance(20_000);
  const next = await History.open({ clock, bytesMax, folder });
  next.watch();
  expect(lines(next.since('events', 0, bytesMax)).at(-1)).toMatchObject({ type: 'absent', cause, forMs: 20_000 });
  await next.close();
});

test('memory and disk have a limit, and the newest lines stay', async () => {
  const folder = join(await temporaryFolder(), 'history');
  const clock = new ManualClock();
  const history = await History.open({ clock, bytesMax, folder });
  const logger = history.tap(recordingLogger());
  for (let round = 0; round < 40; round++) {
    for (let count = 0; count < 50; count++) logger.log('info', `line ${round * 50 + count}`, { text: 'x'.repeat(60) });
    const waiting = async () => clock.advance(1_000).then(() => clock.pendingCount);
    await expect.poll(waiting, { interval: 1 }).toBe(0);
  }
  await history.close();
  const kept = lines(history.since('log', 0, Infinity));
  expect(kept.at(-1)?.['event']).toBe('line 1999');
  expect(kept.length).toBeGreaterThan(20);
  expect(history.since('log', 0, Infinity).length).toBeLessThan(bytesMax / 4);
  const sizes = await Promise.all((await readdir(folder)).map(async (name) => (await stat(join(folder, name))).size));
  expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(bytesMax / 2);
  expect(lines(history.since('log', 0, 500)).at(-1)?.['event']).toBe('line 1999');
});

test('lines reach the disk although their file was deleted before its rotation', async () => {
  const folder = join(await temporaryFolder(), 'history');
  const open = () => History.open({ clock: new ManualClock(), bytesMax, folder });
  const log = (history: History, event: string): void => {
    for (let count = 0; count < 5; count++) history.add('log', { event, text: 'x'.repeat(1_000) });
  };
  const first = await open();
  log(first, 'before');
  await first.close();
  const second = await open();
  await rm(join(folder, 'log.jsonl'));
  log(second, 'after');
  await second.close();
  expect((await open()).since('log', 0, Infinity)).toContain('"after"');
});

test('messages, debug lines and very long lines are not kept, and a directory that cannot be written changes nothing', async () => {
  const folder = join(await temporaryFolder(), 'file');
  await writeFile(folder, '');
  const clock = new ManualClock();
  const history = await History.open({ clock, bytesMax, folder: join(folder, 'history') });
  history.note({ noun: 'gms', type: 'message', payload: 'a secret' });
  const logger = history.tap(recordingLogger());
  logger.log('debug', 'node.http');
  logger.log('info', 'long', { text: 'x'.repeat(5_000) });
  logger.log('info', 'short');
  await clock.advance(2_000);
  expect([history.since('events', 0, bytesMax), lines(history.since('log', 0, bytesMax))]).toEqual([
    '',
    [expect.objectContaining({ event: 'short' })],
  ]);
  await history.close();
});

test('figures are sampled every ten seconds, and older ones are reported once a minute', async () => {
  const clock = new ManualClock();
  const history = await History.open({ clock, bytesMax, folder: undefined });
  history.sample(async () => ({ figures: { memory: 7, 'writes chat': clock.now() } }));
  await clock.advance(figuresMs * 120);
  const reported = lines(history.since('figures', 0, bytesMax));
  expect(reported.at(-1)).toMatchObject({ figures: { memory: 7, 'writes chat': expect.any(Number) as number } });
  expect(reported.length).toBeGreaterThanOrEqual(60 + 9);
  expect(reported.length).toBeLessThanOrEqual(60 + 11);
  await history.close();
});
