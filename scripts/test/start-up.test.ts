import { fileURLToPath } from 'node:url';
import { build, type OnResolveArgs } from 'esbuild';
import { expect, test } from 'vitest';

/** The files of this repository that a file loads before any of its functions runs, such as `kv/src/index.ts`. */
async function loadedBy(file: string): Promise<readonly string[]> {
  const { metafile } = await build({
    entryPoints: [fileURLToPath(new URL(`../../packages/${file}`, import.meta.url))],
    bundle: true,
    format: 'esm',
    platform: 'node',
    conditions: ['@grp/source'],
    absWorkingDir: fileURLToPath(new URL('../../packages', import.meta.url)),
    plugins: [{ name: 'only-ours', setup: (bundler) => bundler.onResolve({ filter: /./ }, othersStayOut) }],
    outdir: 'never-written',
    write: false,
    metafile: true,
  });
  const loaded = new Set<string>();
  const follow = (input: string): void => {
    if (loaded.has(input)) return;
    loaded.add(input);
    for (const { path, kind } of metafile.inputs[input]?.imports ?? []) if (kind === 'import-statement') follow(path);
  };
  follow(file);
  expect(loaded.size).toBeGreaterThan(1);
  return [...loaded];
}

function othersStayOut({ path, kind }: OnResolveArgs) {
  const isOurs = kind === 'entry-point' || /^(?:\.|@grp\/)/.test(path);
  return isOurs && kind !== 'dynamic-import' ? undefined : { path, external: true };
}

const protocols = /^(?:swim|gms|tracker|raft|kv|jobs|chat|dfs|s3|lab|messenger)\/|^(?:fastify|@fastify\/)/;

test.each([
  ['a command', 'cli/src/commands.ts'],
  ['a node of the command', 'node/src/internal.ts'],
])('%s starts without the protocols that it does not use', async (_title, file) => {
  expect((await loadedBy(file)).filter((path) => protocols.test(path))).toEqual([]);
});

test('a program with a node loads no protocol but the client of connectNode, which returns synchronously', async () => {
  const ofClient = await loadedBy('client/src/index.ts');
  const loaded = await loadedBy('node/src/index.ts');
  expect(loaded.filter((path) => protocols.test(path) && !ofClient.includes(path))).toEqual([]);
  expect(ofClient.filter((path) => /^(?:kv\/src\/kv-machine|dfs\/src\/meta\/|storage\/|host\/)/.test(path))).toEqual(
    [],
  );
});

test('a command does not load a host', async () => {
  const running = /^(?:storage|transport-udp)\/|^host\/src\/lifecycle\/create-host|^pino/;
  expect((await loadedBy('cli/src/commands.ts')).filter((path) => running.test(path))).toEqual([]);
});

test('a node with the key-value store loads neither the chat, which needs much memory, nor Fastify', async () => {
  const loaded = await loadedBy('kv-server/src/role.ts');
  expect(loaded).toContain('raft/src/index.ts');
  expect(loaded.filter((path) => /^chat\/|fastify/.test(path))).toEqual([]);
});
