import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { killNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { grpBytes } from './support/files.ts';
import { runGrp } from './support/process.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-input-'));
const cluster = join(folder, 'cluster');
const here = ['--dir', cluster];

beforeAll(async () => {
  const roles = ['--role', 'swim,dfs,tracker', '--base-port', '0'];
  const up = await runGrp('cluster', 'up', '-n', '1', ...roles, '--detach', ...here);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
}, 120_000);
afterAll(() => killClusterNow(cluster));

describe('files', () => {
  const put = (source: string, name: string) => runGrp('dfs', 'put', source, name, '--replicas', '1', ...here);

  test('that are put into a directory keep their names in it', async () => {
    mkdirSync(join(folder, 'own'));
    for (const name of ['a.tar', 'b.tar']) writeFileSync(join(folder, 'own', name), name);
    const done = [await put(join(folder, 'own/a.tar'), 'backup/'), await put(join(folder, 'own/b.tar'), 'backup/')];
    expect(done.map(({ documents }) => documents[0]?.['name'])).toEqual(['backup/a.tar', 'backup/b.tar']);
    expect(await put('-', 'backup/')).toMatchObject({
      code: 2,
      documents: [{ error: { code: 'DFS_SOURCE_NAMELESS' } }],
    });
  }, 60_000);

  test('are found under names with their accents in either form, and are there once', async () => {
    const [macos, linux] = ['re\u0301sume\u0301.txt', 'r\u00E9sum\u00E9.txt'];
    writeFileSync(join(folder, 'cv'), 'first');
    expect((await put(join(folder, 'cv'), macos)).documents).toMatchObject([{ name: macos }]);
    writeFileSync(join(folder, 'cv'), 'second');
    expect((await put(join(folder, 'cv'), linux)).documents).toMatchObject([{ name: macos }]);
    const { stdout, stderr } = await grpBytes(['dfs', 'cat', linux, ...here]);
    expect([stdout.toString(), stderr]).toEqual(['second', expect.stringContaining('accents in another form')]);
    const listed = await runGrp('dfs', 'ls', 'r\u00E9', ...here);
    expect(listed.documents).toMatchObject([{ files: [{ name: macos }] }]);
    expect((await runGrp('dfs', 'rm', linux, ...here)).code).toBe(0);
  }, 60_000);

  test('can have the longest name, although its accents need more bytes in the other form', async () => {
    const name = '\u00E9'.repeat(512);
    writeFileSync(join(folder, 'long'), 'long');
    expect((await put(join(folder, 'long'), name)).documents).toMatchObject([{ name }]);
    expect((await runGrp('dfs', 'ls', name, ...here)).documents).toMatchObject([{ files: [{ name }] }]);
  }, 60_000);
});

describe('a pipe into the messenger', () => {
  const say = async (input: string | Buffer, ...more: readonly string[]) => {
    const argv = ['messenger', '--nick', 'rep', '--group', 'tea', '--plain', ...here, ...more];
    const { code, stdout, stderr } = await grpBytes(argv, Buffer.from(input as string));
    const said = stdout.toString().match(/(?<=^\[tea\] rep: ).*$/gm) ?? [];
    return { code, said: [...said], stderr };
  };

  test('says every line as it is, also after /, and finds the tracker of the cluster', async () => {
    const lines = ['Report', '/usr/bin/backup: ok', '/quit', '!important', '// 5 %', 'last'];
    expect(await say(`\uFEFF${lines.join('\r\n')}`)).toMatchObject({ code: 0, said: lines });
    expect(await say(Buffer.from('\uFEFFGröße\r\n', 'utf16le'))).toMatchObject({ code: 0, said: ['Größe'] });
    expect(await say('a\n!q\nb\n', '--commands', 'none')).toMatchObject({ code: 0, said: ['a', '!q', 'b'] });
  }, 90_000);

  test('says nothing at all when a line cannot be said, and names it', async () => {
    const long = await say(`a\n${'x'.repeat(4_097)}\n`);
    expect(long).toMatchObject({ code: 2, said: [], stderr: expect.stringContaining('Line 2 of standard input') });
    const latin = await say(Buffer.from('a\nGröße\n', 'latin1'));
    expect(latin).toMatchObject({ code: 2, said: [], stderr: expect.stringContaining('UTF-8') });
  }, 90_000);

  test('ends with an error when lines are left behind a !q', async () => {
    expect(await say('a\n!q\nb\n')).toMatchObject({ code: 1, said: ['a'] });
    expect(await say('a\n!q\n')).toMatchObject({ code: 0, said: ['a'] });
  }, 90_000);
});

test('tags are set without the spaces around them, and are found so', async () => {
  await runGrp('swim', 'tags', '--set', ' rack = a ', ...here);
  const found = await runGrp('swim', 'members', '--where', 'rack=a', ...here);
  expect(found.documents).toMatchObject([{ members: [{ name: 'n1' }] }]);
});

test('a command for a cluster that is dead asks no other one', async () => {
  await killNode(cluster, 'n1');
  for (const which of [[], ['--node', 'n1']]) {
    const { code, documents } = await runGrp('swim', 'members', ...which, ...here);
    expect(code).toBe(5);
    expect(documents).toMatchObject([
      { error: { code: 'CLI_NODE_UNREACHABLE', message: expect.stringContaining(cluster) } },
    ]);
  }
});
