import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { readRecorded } from '../src/history/recording.ts';

const wallMs = 1_700_000_000_000;

/** A recording with one event for each ms. */
async function recording(count: number): Promise<string> {
  const file = join(await temporaryFolder(), 'n1.trace');
  const head = { schema: 'grp.node.recording/1', name: 'n1', id: 'n1#1', wallMs, addresses: {} };
  const events = Array.from({ length: count }, (_, at) => ({
    at,
    type: 'mark',
    role: 'swim',
    mark: 'state',
    label: 'é',
  }));
  const lines = [head, ...events, { at: 5, type: 'operation' }, { type: 'end', at: count, omitted: 0 }];
  await writeFile(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  return file;
}

function read(text: string): readonly Readonly<Record<string, unknown>>[] {
  expect(text.endsWith('\n')).toBe(true);
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
}

test.each([0, 1, 40_000, 99_990])('the part from %i ms on is a recording whose clock begins there', async (from) => {
  const file = await recording(100_000);
  const [head, ...rest] = read(await readRecorded(file, { from: wallMs + from, to: wallMs + from + 9 }));
  expect(head).toMatchObject({ schema: 'grp.node.recording/1', name: 'n1', wallMs: wallMs + from });
  expect(rest.slice(0, -1).map(({ at }) => at)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  expect(rest.at(-1)).toEqual({ type: 'end', at: 9, omitted: 0 });
});

test('what does not fit into a response is counted', async () => {
  const text = await readRecorded(await recording(100_000), { from: wallMs, to: wallMs + 100_000 });
  const [, ...rest] = read(text);
  expect(text.length).toBeLessThan(1_300_000);
  expect(rest.length - 1 + Number(rest.at(-1)?.['omitted'])).toBe(100_000);
});

test('a stretch without events, and one before the recording, have a head and an end', async () => {
  const file = await recording(10);
  for (const [from, to] of [
    [1_000, 2_000],
    [-2_000, -1_000],
  ] as const) {
    expect(read(await readRecorded(file, { from: wallMs + from, to: wallMs + to }))).toHaveLength(2);
  }
});
