import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { afterEach, expect, test, vi } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { command, GrpCommand } from '../src/frame/base.ts';
import { text } from '../src/frame/flags.ts';
import { sharedEffect } from '../src/frame/shared-flags.ts';
import { sourceOptions } from '../src/main.ts';
import { grp } from './support/run.ts';
import { traitsOf } from './support/traits.ts';

afterEach(() => vi.unstubAllEnvs());

async function configWith(content: string): Promise<string> {
  const path = join(await temporaryFolder(), 'ops.yaml');
  writeFileSync(path, content);
  return path;
}

/** The URL is invalid, so the command ends before it opens a socket. */
const runForNotes = async (...argv: string[]) => (await grp(...argv, '--node', 'http://a/b', '--json')).stderr;

test('a command refuses a value that deletes data, unless the flag is typed', async () => {
  const config = await configWith('keep: 2\nprefix: true\n');
  const errorOf = async (...argv: string[]) => (await grp(...argv, '--node', 'http://a/b')).stderr;
  expect(await errorOf('dfs', 'put', config, 'a', '--config', config)).toContain(`but ${config} sets it`);
  vi.stubEnv('GRP_CONFIG', config);
  expect(await errorOf('kv', 'del', 'user/1')).toMatch(/^grp: --prefix can delete data/);
  expect(await errorOf('dfs', 'put', config, 'a', '--keep', '3')).toContain('is not the URL');
  vi.stubEnv('GRP_PREFIX', 'no');
  expect(await errorOf('kv', 'del', 'user/1')).toContain('is not the URL');
  vi.stubEnv('GRP_ERASE', 'yes');
  expect(await errorOf('dfs', 'rm', 'a')).toContain('but the variable GRP_ERASE sets it');
});

test('a shared value that selects data is named with its source, also with --json', async () => {
  const config = await configWith('replicas: 2\n');
  vi.stubEnv('GRP_CONFIG', config);
  expect(await runForNotes('dfs', 'put', config, 'a')).toBe('');

  vi.stubEnv('GRP_PREFIX', 'reports/');
  expect(await runForNotes('dfs', 'restore', config)).toMatch(/--prefix reports\/ .*GRP_PREFIX.*selects/);
  vi.stubEnv('GRP_ERASE', 'no');
  expect(await runForNotes('dfs', 'rm', 'a')).toBe('');
});

test('a flag that is not declared takes a value only from the command line or --config', async () => {
  const flags = { prefix: text('', 'PREFIX') };
  const Next = command(GrpCommand, {
    summary: '',
    description: '',
    examples: {},
    flags,
    oneNode: false,
    run: async (typed) => typed.flags,
  });
  Next.id = 'dfs:next';
  const { root, pjson } = sourceOptions();
  const parsed = (...argv: string[]) => Next.run(argv, { root: root.pathname, pjson, ignoreManifest: true } as never);

  const config = await configWith('prefix: file/\n');
  vi.stubEnv('GRP_CONFIG', config);
  vi.stubEnv('GRP_PREFIX', 'variable/');
  expect(await parsed()).not.toHaveProperty('prefix');
  expect(await parsed('--config', config)).toMatchObject({ prefix: 'file/' });
  expect(await parsed('--prefix', 'typed/')).toMatchObject({ prefix: 'typed/' });
});

test('no variable and no file makes a removal recursive', async () => {
  const config = await configWith('recursive: true\nyes: true\n');
  // With -r, the command would refuse --if-version before it reads --node.
  const remove = (...argv: string[]) => grp('dfs', 'rm', 'a', '--if-version', '1', '--node', 'http://a/b', ...argv);
  expect((await remove('-r')).stderr).toContain('for a single file');

  expect((await remove('--config', config)).stderr).toMatch(
    /recursive in .* not used[^]*yes in .* not used[^]*not the URL/,
  );
  vi.stubEnv('GRP_CONFIG', config);
  vi.stubEnv('GRP_RECURSIVE', 'true');
  expect((await remove()).stderr).toMatch(/^grp: .* is not the URL/);
});

test('only these flags take no shared values', () => {
  const unsharedFlags = [
    'dfs:ls --removed',
    'dfs:put --skip-unchanged',
    'dfs:restore --no-s3-keys',
    'node:ca --fingerprint',
    'node:forget --declare-dead',
    'node:start --port',
    'raft:restore --as',
    'restore --role',
    ...['dfs:rm', 'dfs:delete'].flatMap((id) => [`${id} --recursive`, `${id} --removed`, `${id} --yes`]),
  ];
  const undeclared = Object.entries(COMMANDS).flatMap(([id, { flags }]) => {
    const { shared } = traitsOf(id);
    const unshared = Object.keys(flags).filter((flag) => sharedEffect({ flags, shared }, flag) === undefined);
    return unshared.map((flag) => `${id} --${flag}`);
  });
  expect(undeclared.toSorted()).toEqual(unsharedFlags.toSorted());
});
