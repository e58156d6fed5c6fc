import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { CorruptReplicas } from '../src/replicas/corrupt-replicas.ts';

const idOf = (number: number): string => number.toString(16).padStart(32, '0');

async function withCorrupt(count: number) {
  const directory = await mkdtemp(join(tmpdir(), 'grp-corrupt-'));
  const epochs = new Map<string, number>();
  const store = { find: (blob: string) => ({ blob, bytes: 1, epoch: epochs.get(blob) ?? 5 }) };
  const options = { file: join(directory, 'dfs-corrupt'), store, logger: { log: () => {} } as never };
  const before = new CorruptReplicas(options);
  for (let number = 0; number < count; number++) before.add(idOf(number));
  before.refresh();
  await before.saving;
  onTestFinished(() => rm(directory, { recursive: true }));
  return { options, epochs };
}

test('a server remembers up to 1,000 corrupt replicas after a restart', async () => {
  const { options } = await withCorrupt(1_001);
  expect(new CorruptReplicas(options).refresh()).toHaveLength(1_000);
});

test('a server forgets a corrupt replica that was written again, or that a scrub found intact', async () => {
  const { options, epochs } = await withCorrupt(3);
  const corrupt = new CorruptReplicas(options);
  for (const number of [0, 1]) corrupt.add(idOf(number));
  corrupt.scrubbed();
  epochs.set(idOf(0), 9);
  expect([0, 1, 2].map((number) => corrupt.has(idOf(number)))).toEqual([false, true, false]);
  expect(corrupt.refresh()).toEqual([idOf(1)]);
  await corrupt.saving;
});

test('a file of corrupt replicas that makes no sense is removed', async () => {
  const { options } = await withCorrupt(1);
  await writeFile(options.file, '\0\0 7\n');
  const corrupt = new CorruptReplicas(options);
  expect(corrupt.refresh()).toEqual([]);
  await corrupt.saving;
  expect(existsSync(options.file)).toBe(false);
});
