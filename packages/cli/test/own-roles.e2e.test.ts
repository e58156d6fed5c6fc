// `--role` with a file or a package. The test of `examples/own-role` runs such a role on three nodes.
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { afterAll, afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

// No package is installed here, not even @grp/host.
const folder = realpathSync(mkdtempSync(join(tmpdir(), 'grp-roles-')));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  vi.unstubAllEnvs();
});

function file(name: string, text: string): string {
  const path = join(folder, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

/** A module with a role that serves its options. */
function roleText(name: string, more = ''): string {
  return `import { choice, defineRole, pairs, text, texts, toggle, whole } from '@grp/host';
    export default defineRole({
      name: '${name}',
      summary: 'Serves its options',
      open: (_, options) => ({ routes: (router) => router.get('/v1/${name}/options', () => options) }),
      ${more}
    });`;
}

const echo = file(
  'echo.mjs',
  roleText(
    'echo',
    `flags: {
      maxCount: whole('highest count', 1, 9),
      title: { ...text('a short title', 5), typedAs: 'echo-title' },
      mode: choice('how it works', ['fast', 'safe']),
      loud: toggle('make noise'),
      friends: texts('some names', 'NAME', 2),
      colours: pairs('colours by name'),
    }`,
  ),
);
const start = ['node', 'start', '--bind', '127.0.0.1:0', '--json'];

async function runToFailure(...words: readonly string[]) {
  const { code, lines } = await grp(...start, ...words);
  return { exitCode: code, ...(lines[0]?.['error'] as object) };
}

test('a node runs roles from a file and a package, with options from flags, variables and the config file', async () => {
  file('node_modules/@acme/role/index.js', roleText('acme', 'port: { offset: 9 }'));
  file('node_modules/@acme/role/package.json', '{"type":"module","exports":{"import":"./index.js"}}');
  const config = file(
    'node.yaml',
    'role: [./echo.mjs, "@acme/role"]\nmax-count: 1\nmode: safe\ncolours: { sky: blue }\n',
  );
  const words = [...start, '--config', config, '--echo-title', 'hi', '--friends', 'ann,bob'];
  const node = startGrp(words, { GRP_MAX_COUNT: '7' }, folder);
  onTestFinished(() => void node.child.kill('SIGKILL'));
  const { http, ports } = JSON.parse(await node.line(/grp\.node\.ready/)) as { http: string; ports: object };
  expect(ports).toHaveProperty('acme');
  expect(await (await fetch(`${http}/v1/echo/options`)).json()).toEqual({
    maxCount: 7,
    title: 'hi',
    mode: 'safe',
    friends: ['ann', 'bob'],
    colours: { sky: 'blue' },
  });

  // Other commands can share the file.
  const { lines } = await grp('node', 'status', '--node', http, '--config', config, '--json');
  expect(lines[0]).toMatchObject({ roles: ['echo', 'acme'] });
  node.child.kill('SIGTERM');
  expect(await node.ended).toBe(0);
});

test.runIf(isLong)('a backup of a replicated role is restored into a new directory', async () => {
  const seats = file(
    'seats.mjs',
    readFileSync(new URL('../../../examples/own-role/seats.js', import.meta.url), 'utf8'),
  );
  const open = async (data: string) => {
    const node = startGrp([...start, '--role', seats, '--name', 'n1', '--data-dir', join(folder, data)]);
    onTestFinished(() => void node.child.kill('SIGKILL'));
    const { http } = JSON.parse(await node.line(/grp\.node\.ready/)) as { http: string };
    await expect.poll(async () => (await fetch(`${http}/readyz`)).status).toBe(200);
    return http;
  };
  const first = await open('first');
  const booking = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"guest":"ann"}' };
  expect((await fetch(`${first}/v1/seats/book`, booking)).status).toBe(200);
  const backup = join(folder, 'seats.backup');
  expect(await grp('raft', 'backup', backup, '--group', 'seats', '--node', first)).toMatchObject({ code: 0 });
  const restore = ['raft', 'restore', backup, '--data-dir', join(folder, 'second'), '--name', 'n1'];
  expect(await grp(...restore)).toMatchObject({ code: 0 });
  const second = await open('second');
  // A leader whose disk stalls steps down for a moment, even if it is the only server.
  await expect.poll(async () => (await fetch(`${second}/v1/seats/list`)).json()).toMatchObject({ guests: ['ann'] });
});

test.each(['node start', 'cluster up'])('the help of %s groups the flags by role', async (command) => {
  const { stdout } = await grp(...command.split(' '), '--role', `swim,${echo}`, '--help', '--all');
  const sectionOf = (title: string): string => new RegExp(`^${title}\\n[^]*?^(?=\\S)`, 'm').exec(stdout)?.[0] ?? '';
  expect(sectionOf('ROLE ECHO FLAGS')).toMatch(/--max-count N +highest count/);
  expect(sectionOf('ROLE DFS FLAGS')).toContain('--dfs-replicas');
  expect(sectionOf('ROLE GMS FLAGS')).toContain('--delivery');
  expect(stdout).toMatch(/is the role\s+echo:\s+Serves\s+its\s+options/);
});

test.each([
  ['a missing file', './nowhere.js', 3, /no file .*nowhere\.js/],
  ['a missing file without ./', 'roles/nowhere.js', 3, /no file .*nowhere\.js/],
  ['a directory', folder, 3, /is a directory/],
  ['a missing package', '@acme/nothing', 3, /no package has this name/],
  ['a mistyped role of grp', 'swm', 2, /There is no role swm/],
  ['a module of Node.js', 'dns', 2, /There is no role dns/],
  [
    'a module without a role',
    file('plain.mjs', 'export default 5;'),
    2,
    /default export of .*plain\.mjs is not a role/,
  ],
  ['a syntax error', file('syntax.mjs', 'export default {'), 2, /syntax\.mjs: SyntaxError/],
  ['an invalid name', file('upper.mjs', roleText('Upper')), 2, /upper\.mjs: .*lower-case/],
  ['the name of a role of grp', file('kv.mjs', roleText('kv')), 2, /the name kv, because a role of grp has it/],
  ['a name twice', `${echo},${file('twin.mjs', roleText('echo'))}`, 2, /the name echo, because .*echo\.mjs has it/],
  ['the port of another role', `swim,${file('port.mjs', roleText('port', 'port: { offset: 0 }'))}`, 2, /that of swim/],
  [
    'a flag that is no field',
    file('field.mjs', roleText('field', 'flags: { size: 5 }')),
    2,
    /flags\.size is not a flag/,
  ],
])('%s is refused', async (_, role, exitCode, message) => {
  expect(await runToFailure('--role', role)).toMatchObject({ exitCode, message: expect.stringMatching(message) });
});

test.each([
  ['bind', 'grp'],
  ['id', 'grp'],
  ['json', 'grp'],
  ['detach', 'grp'],
  ['dfs-reads', 'grp'],
  ['loud', echo],
])('a role cannot have the flag --%s', async (flag, owner) => {
  const role = file(`${flag}.mjs`, roleText('second', `flags: { '${flag}': toggle('a switch') }`));
  expect(await runToFailure('--role', echo, `--role=${role}`)).toMatchObject({
    code: 'CLI_ROLE_CLASH',
    message: `The role ${role} cannot have the flag --${flag}, because ${owner} has it.`,
  });
});

test.each([
  ['--max-count=10', /--max-count: /],
  ['--mode=slow', /fast, safe/],
  ['--echo-title=too long', /1 to 5 characters/],
  ['--friends=a,b,c', /0 to 2 values/],
  ['--max-cont=1', /no flag --max-cont/],
])('the flag %s of a role is refused', async (flag, message) => {
  vi.stubEnv('GRP_ROLE', echo);
  expect(await runToFailure(flag)).toMatchObject({ exitCode: 2, message: expect.stringMatching(message) });
});

test('a node refuses a key of the config file that none of its roles has', async () => {
  const config = file('typo.yaml', `role: ${echo}\nmax-cont: 1\n`);
  expect(await runToFailure('--config', config)).toMatchObject({
    message: expect.stringContaining('did you mean max-count?'),
  });
});
