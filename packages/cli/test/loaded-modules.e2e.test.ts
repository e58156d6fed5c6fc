// Most of a short command's time goes into loading modules, so this test limits them.
import { basename } from 'node:path';
import { expect, test } from 'vitest';
import { topics } from '../src/source-options.ts';
import { startGrp } from './support/process.ts';

const recorder = `import { registerHooks } from 'node:module';
const urls = new Set();
registerHooks({ load: (url, context, next) => (urls.add(url), next(url, context)) });
process.on('exit', () => console.log(JSON.stringify([...urls].filter((url) => url.startsWith('file:')))));`;

/** The files that a command has loaded when it gives up on a port without a node. */
async function loadedBy(line: string): Promise<readonly string[]> {
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(recorder)}`;
  const grp = startGrp([...line.split(' '), '--node', 'http://127.0.0.1:1', '--timeout', '100ms'], { NODE_OPTIONS });
  let stdout = '';
  grp.child.stdout?.on('data', (chunk) => (stdout += String(chunk)));
  await grp.ended;
  return JSON.parse(stdout);
}

const isBuilt = Boolean(process.env['TEST_BUILT']);

test.runIf(isBuilt).each(['kv get colour', 'swim members', 'dfs ls', 'dfs stat a', 'job ls'])(
  'the built grp %s loads no module beside its script',
  async (line) => {
    const files = (await loadedBy(line)).map((url) => basename(url)).filter((name) => name !== 'package.json');
    expect(files).toEqual(['run.js', 'load-command.js', 'oclif-exports.cjs']);
  },
);

test.skipIf(isBuilt).each([
  ['kv get colour', ['kv']],
  ['swim members', ['http-server', 'swim-server']],
  ['dfs ls', ['dfs-server']],
])('grp %s loads no other topic, and no server', async (line, packages) => {
  const urls = await loadedBy(line);
  const ours = urls.flatMap((url) => /.*\/(?:packages|@grp)\/([\w-]+)\/(?:src|dist)\//.exec(url)?.[1] ?? []);
  expect(new Set(ours)).toEqual(new Set(['cli', 'core', 'host', ...packages]));
  const loaded = urls.flatMap((url) => /\/cli\/\w+\/commands\/(\w+)\/index\./.exec(url)?.[1] ?? []);
  expect(loaded).toEqual([line.split(' ')[0]]);
});

test('each topic exports its commands under the name that the command looks for', async () => {
  const { COMMANDS } = await import('../src/commands.ts');
  const ids = ['completion'];
  for (const topic of topics) {
    const own = Object.keys((await import(`../src/commands/${topic}/index.ts`))[`${topic}Commands`]);
    expect(own.filter((id) => id.split(':')[0] !== topic)).toEqual(topic === 'backup' ? ['restore'] : []);
    ids.push(...own);
  }
  expect(ids.toSorted()).toEqual(Object.keys(COMMANDS).toSorted());
});
