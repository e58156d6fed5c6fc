import { Registry } from '@grp/host/api';
import { expect, test } from 'vitest';
import { readFigures } from '../src/history/figures.ts';

test('the figures of the history come from the metrics', async () => {
  const registry = new Registry();
  registry.add(() => 42, {
    process_resident_memory_bytes: ['', () => 7],
    grp_raft_commit_index: ['', (index) => [[{ group: 'chat' }, index]]],
  });
  expect(await readFigures(registry)).toMatchObject({ figures: { memory: 7, 'writes chat': 42 } });
});
