import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

/** The modules of other packages of this repository that a file loads before any of its functions runs. */
async function loadedBy(file: string): Promise<readonly string[]> {
  const { metafile } = await build({
    entryPoints: [fileURLToPath(new URL(`../../packages/${file}`, import.meta.url))],
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    outdir: 'never-written',
    write: false,
    metafile: true,
  });
  const loaded = new Set<string>();
  const follow = (output: string): void => {
    for (const { path, kind } of metafile.outputs[output]?.imports ?? []) {
      if (kind !== 'import-statement' || loaded.has(path)) continue;
      loaded.add(path);
      follow(path);
    }
  };
  const name = (file.split('/').at(-1) as string).replace('.ts', '.js');
  follow(Object.keys(metafile.outputs).find((output) => output.endsWith(`/${name}`)) as string);
  expect(loaded.size).toBeGreaterThan(0);
  return [...loaded].filter((path) => path.startsWith('@grp/'));
}

test.each([
  ['a command', 'cli/src/commands.ts', ['@grp/core', '@grp/node/api']],
  ['a node', 'node/src/index.ts', ['@grp/core', '@grp/storage', '@grp/swim', '@grp/transport-udp']],
])('%s starts without the protocols that it does not use', async (_title, file, light) => {
  const isLight = (path: string): boolean => light.some((one) => path === one || path.startsWith(`${one}/`));
  expect((await loadedBy(file)).filter((path) => !isLight(path))).toEqual([]);
});

test('a node with the key-value store does not load the chat, which needs much memory', async () => {
  const loaded = await Promise.all(['raft/raft-host.ts', 'kv/role-kv.ts'].map((file) => loadedBy(`node/src/${file}`)));
  expect(loaded.flat()).toContain('@grp/raft');
  expect(loaded.flat().filter((path) => path.startsWith('@grp/chat'))).toEqual([]);
});
