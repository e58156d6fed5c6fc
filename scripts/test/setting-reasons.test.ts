import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { raftConfig } from '../../packages/raft/src/config.ts';
import { settingReasons } from '../build/setting-reasons.ts';

test('a built setting has its comment as its reason, and is otherwise the same', async () => {
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, '../../packages/raft/src/config.ts')],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'node',
    conditions: ['@grp/source'],
    plugins: [settingReasons],
  });
  const url = `data:text/javascript;base64,${Buffer.from(outputFiles[0]?.contents ?? []).toString('base64')}`;
  const { table } = ((await import(url)) as { readonly raftConfig: typeof raftConfig }).raftConfig;
  for (const [name, setting] of Object.entries(raftConfig.table)) {
    expect(table).toHaveProperty(name, { ...setting, reason: expect.stringMatching(/^[A-Z][^*\n]+\.$/) });
  }
  expect(table.readsMax.reason).toBe(
    'The maximum number of linearizable reads that may be pending on one server. Further reads are refused.',
  );
});
