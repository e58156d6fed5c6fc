// The packages as they are released, in a program of somebody else: the apps in examples/, a strict compiler, and bundlers.
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { build } from 'esbuild';
import { placeDependencies, publicPackages, readManifest } from '../workspace/packages.ts';

const root = resolve(import.meta.dirname, '../..');
const apps = readdirSync(join(root, 'examples'));
const folder = mkdtempSync(join(tmpdir(), 'grp-examples-'));
const run = promisify(execFile);

beforeAll(async () => {
  const libraries = publicPackages(root).filter(({ manifest }) => manifest.name !== '@grp/cli');
  const needed = placeDependencies(libraries.map((one) => one.folder));
  const ours = needed.filter(({ manifest }) => manifest.name.startsWith('@grp/'));
  const names = ours.map(({ manifest }) => manifest.name.replace('@grp/', ''));
  // `npm test` has built everything. To build again would replace files that other tests read.
  const pack = process.env['TEST_BUILT'] ? ['scripts/release/pack.ts'] : ['scripts/run.mjs', 'pack'];
  await run('node', [...pack, ...names, '--to', folder], { cwd: root, maxBuffer: 2 ** 26 });

  // Each package goes where npm puts it. What others have written is installed already, so this needs no registry.
  for (const one of needed) {
    const target = join(folder, one.path);
    mkdirSync(target, { recursive: true });
    if (ours.includes(one)) {
      const tarball = `${one.manifest.name.slice(1).replace('/', '-')}-${one.manifest.version}.tgz`;
      execFileSync('tar', ['-xzf', join(folder, tarball), '--strip-components=1', '-C', target]);
    } else cpSync(one.source, target, { recursive: true });
  }
  // Packing has built the command, too.
  mkdirSync(join(folder, 'node_modules/.bin'));
  const grp = `#!/bin/sh\nexec node '${join(root, 'packages/cli/bin/run.js')}' "$@"\n`;
  writeFileSync(join(folder, 'node_modules/.bin/grp'), grp, { mode: 0o755 });
  for (const app of apps) cpSync(join(root, 'examples', app), join(folder, app), { recursive: true });
}, 600_000);
afterAll(() => rm(folder, { recursive: true, force: true, maxRetries: 3 }));

/** Without the settings of the npm that runs the tests, and without conditions that lead to the sources. */
function cleanEnvironment(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !/^npm_|^NODE_OPTIONS$/i.test(name));
  return Object.fromEntries(kept);
}

test('there are examples, and each says how it is run', () => {
  expect(apps.length).toBeGreaterThan(1);
  for (const app of apps) expect(readFileSync(join(root, 'examples', app, 'README.md'), 'utf8')).toMatch(/npm|node/);
});

// Without the long tests, three apps stand for all.
test.each(isLong ? apps : ['service', 'whiteboard', 'workers'])(
  '%s works with the packages that are released',
  async (app) => {
    const { stdout } = await run('npm', ['test'], { cwd: join(folder, app), env: cleanEnvironment() });
    expect(stdout, 'it says what it did').toMatch(/node test\.js\s+\S/);
  },
);

test.each([
  ['@grp/node', 'fastify', `await (await library.createNode({ roles: ['swim'], bind: '127.0.0.1:0' })).stop();`],
  ['@grp/node', 'pino', ''],
  ['@grp/chat', '@grpc/grpc-js', ''],
])('%s runs the installed %s, so that users can update it', async (library, dependency, use) => {
  const program = `import { createRequire } from 'node:module';
    const library = await import('${library}');
    ${use}
    const require = createRequire(process.cwd() + '/');
    console.log(require.resolve('${dependency}') in require.cache);`;
  const options = { cwd: folder, env: cleanEnvironment() };
  expect((await run('node', ['--input-type=module', '-e', program], options)).stdout).toBe('true\n');
});

test('the chat has its schema, for clients in other languages', () => {
  expect(readFileSync(join(folder, 'node_modules/@grp/chat/proto/grp/chat/v1/chat.proto'), 'utf8')).toContain(
    'service Chat',
  );
});

test('every entry of every package compiles with the strictest settings', async () => {
  const entries = publicPackages(root).flatMap(({ manifest: { name, exports = {} } }) =>
    Object.entries(exports).flatMap(([path, target]) => (target instanceof Object ? [name + path.slice(1)] : [])),
  );
  // The command line is not among the libraries, and the adapter needs the types of socket.io.
  const imported = entries.filter((entry) => !['@grp/cli', '@grp/gms/socket.io'].includes(entry));
  expect(imported.length).toBeGreaterThan(20);
  const lines = imported.map((entry, index) => `export * as e${index} from '${entry}';`);
  expect(await typeErrors(lines.join('\n'), inNode)).toBe('');
});

const inNode = { module: 'nodenext', types: ['node'], typeRoots: [join(root, 'node_modules/@types')] };
const inBrowser = { module: 'preserve', moduleResolution: 'bundler', lib: ['esnext', 'dom'], types: [] };

/** What a strict compiler says about a program and all declarations that it reads. */
async function typeErrors(program: string, options: object): Promise<string> {
  writeFileSync(join(folder, 'program.mts'), program);
  const compilerOptions = { strict: true, skipLibCheck: false, noEmit: true, target: 'es2024', ...options };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['program.mts'] }));
  const args = ['--pretty', 'false', '-p', folder];
  const { stdout } = await run(join(root, 'node_modules/.bin/tsc'), args).catch((error: { stdout: string }) => error);
  return stdout;
}

const openers = `export { DfsClient } from '@grp/dfs';
  export { jsonCodec, openGroup } from '@grp/gms';
  export { openOrdering } from '@grp/ordering';
  export { connectRaft, openRaft } from '@grp/raft';
  export { openSwim } from '@grp/swim';
  export { openTracker, openTrackerClient } from '@grp/tracker';`;

test('Node.js finds each opener in the main entry', async () => {
  const options = { cwd: folder, env: cleanEnvironment() };
  expect(await run('node', ['--input-type=module', '-e', openers], options)).toEqual({ stdout: '', stderr: '' });
});

test.each([
  ['nodenext', inNode],
  ['bundler', { ...inNode, module: 'preserve', moduleResolution: 'bundler' }],
])('TypeScript finds each opener in the main entry with %s', async (_resolution, options) => {
  expect(await typeErrors(openers, options)).toBe('');
});

const protocols = ['dfs', 'gms', 'ordering', 'raft', 'swim', 'tracker'];
const wholeEntries = protocols.map((name) => `export * as ${name} from '@grp/${name}';`).join('\n');

test('a bundle for browsers gets the main entries without the openers', async () => {
  const stdin = { contents: wholeEntries, resolveDir: folder };
  const { outputFiles } = await build({ stdin, bundle: true, platform: 'browser', format: 'esm', write: false });

  expect(outputFiles[0]?.text).toContain('createSwim: ()');
  expect(outputFiles[0]?.text).not.toContain('openSwim: ()');
});

test('a browser project compiles without the types of Node.js, and with swim also without skipLibCheck', async () => {
  expect(await typeErrors(wholeEntries, { ...inBrowser, skipLibCheck: true })).toBe('');
  expect(await typeErrors(`export * from '@grp/swim';`, inBrowser)).toBe('');
});

test.each([
  { format: 'cjs', banner: '' },
  // fastify calls `require`, which modules do not have.
  {
    format: 'esm',
    banner: `import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);`,
  },
] as const)('a node and a key-value store run from one file in the format $format', async ({ format, banner }) => {
  const work = mkdtempSync(join(folder, `${format}-`));
  const program = `import { createNode, openKv } from '@grp/node';
    async function main() {
      const kv = await openKv({ bind: '127.0.0.1:0', dataDir: 'kv' });
      await kv.put('colour', 'blue');
      console.log((await kv.get('colour')).value);
      await kv.close();
      const node = await createNode({ roles: ['swim', 'chat', 'dfs'], bind: '127.0.0.1:0', dataDir: 'node' });
      await node.start();
      console.log(node.status().version);
      await node.stop();
    }
    void main();`;
  const outfile = join(work, format === 'cjs' ? 'app.cjs' : 'app.mjs');
  await build({
    stdin: { contents: program, resolveDir: folder },
    bundle: true,
    platform: 'node',
    format,
    banner: { js: banner },
    outfile,
    logLevel: 'error',
  });
  const { stdout } = await run('node', [outfile], { cwd: work, env: cleanEnvironment() });
  expect(stdout).toBe(`blue\n${readManifest(join(root, 'packages/node')).version}\n`);
});
