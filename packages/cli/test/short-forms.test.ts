// Forms that people know from other programs: `-h`, and choices in capitals.
import { afterEach, expect, test, vi } from 'vitest';
import { normalizeChoices } from '../src/frame/values.ts';
import { expectFailure, grp } from './support/run.ts';

afterEach(() => vi.unstubAllEnvs());

test.each(['', 'kv', 'kv lock', 'top', 'backup', '--no-color kv ls'])('"grp %s -h" shows the help', async (line) => {
  const words = line.split(' ').filter(Boolean);
  const { stdout } = await grp(...words, '--help');
  expect(await grp(...words, '-h')).toMatchObject({ code: 0, stdout });
});

test('flags may follow -h', async () => {
  const { stdout } = await grp('node', 'start', '--help', '--all');
  expect(await grp('node', 'start', '-h', '--all')).toMatchObject({ code: 0, stdout });
});

test.each([
  'kv lock x df -h',
  'kv elect x df -h',
  'job once x --cron @daily df -h',
  'kv lock -h db1 x -- df',
  'kv lock -h -- df',
  '-h db1 kv lock x df',
  'kv lock x -h',
  'kv lock --ttl 5s -h',
  'backup dir -h',
  'kv get -- a -h',
  'nothing -h',
])('"grp %s" fails', async (line) => {
  expect(await grp(...line.split(' '))).toMatchObject({ code: 2, stdout: '' });
});

test.each(['kv -h db1 lock x -- df', 'kv --ttl 5s lock x -- df', '--no-color job --cron @daily once x -- df'])(
  '"grp %s" fails instead of showing the help of the topic',
  async (line) => {
    const stderr = expect.stringContaining('Write flags after');
    expect(await grp(...line.split(' '))).toMatchObject({ code: 2, stdout: '', stderr });
  },
);

test.each(['kv --dir x', 'kv --help lock'])('"grp %s" still shows a help', async (line) => {
  expect(await grp(...line.split(' '))).toMatchObject({ code: 0, stderr: '' });
});

test('a choice may be written in any case', () => {
  const flags = {
    level: { type: 'option', options: ['info', 'warn'] },
    unit: { type: 'option', options: ['m', 'M'] },
    name: { type: 'option' },
  } as const;
  const unchanged = ['--level=LOUD', '--unit=M', '--name', 'INFO', '--', '--level=INFO'];
  const argv = normalizeChoices(['--level=INFO', '--level', 'Warn', ...unchanged], flags);
  expect(argv).toEqual(['--level=info', '--level', 'warn', ...unchanged]);
});

test('a node accepts GRP_LOG_LEVEL=INFO', async () => {
  vi.stubEnv('GRP_LOG_LEVEL', 'INFO');
  // The ports disagree, so the command ends after it has parsed its flags.
  const { text } = await expectFailure('node:start', ['--bind', '127.0.0.1:1', '--port', '2']);
  expect(text).toContain('--port is 2');
});
