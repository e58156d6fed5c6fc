import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { completeArgv, type FileValues } from '../src/frame/values.ts';
import { grp } from './support/run.ts';

const flags = {
  'data-dir': { type: 'option', helpValue: 'DIR' },
  'key-file': { type: 'option', helpValue: 'FILE' },
  after: { type: 'option', helpValue: 'FILE' },
  value: { type: 'option', helpValue: 'TEXT' },
} as const;

function read(environment: NodeJS.ProcessEnv, file: FileValues = {}, argv: readonly string[] = []) {
  const warnings: string[] = [];
  return { argv: completeArgv(argv, flags, environment, file, (line) => warnings.push(line)), warnings };
}

describe.skipIf(process.platform === 'win32')('a path from a variable or a config file', () => {
  beforeEach(() => void vi.stubEnv('HOME', '/home/ann'));
  afterEach(() => vi.unstubAllEnvs());

  test.each([
    ['~/data', '/home/ann/data'],
    ['~', '/home/ann'],
    ['"~/my data"\r', '/home/ann/my data'],
    ["'data'", 'data'],
    ['data\r', 'data'],
    ['~/link/../data', '/home/ann/link/../data'],
    ...['data', '/var/~/data', './~/data', '~bob/data', "ann's", '"a\'', '$HOMEWORK'].map((path) => [path, path]),
  ])('%j means %j', (given, meant) => {
    expect(read({ GRP_DATA_DIR: given })).toEqual({ argv: [`--data-dir=${meant}`], warnings: [] });
    expect(read({}, { 'key-file': given })).toEqual({ argv: [`--key-file=${meant}`], warnings: [] });
  });

  test.each([
    ['$HOME/data', 'does not expand $HOME'],
    ['${HOME}/data', 'does not expand $HOME'],
    ['data ', 'space at its end'],
    ['""', 'literally'],
  ])('%j stays, with a warning', (given, warning) => {
    const expected = { argv: [`--data-dir=${given}`], warnings: [expect.stringContaining(warning)] };
    expect(read({ GRP_DATA_DIR: given })).toEqual(expected);
  });

  test('stays literal if a file or a directory with entries is there', async () => {
    const meant = join(await temporaryFolder(), 'data');
    const literal = `${meant}\r`;
    const kept = { argv: [`--data-dir=${literal}`], warnings: [expect.stringContaining('so grp uses it')] };
    writeFileSync(literal, '');
    expect(read({ GRP_DATA_DIR: literal })).toEqual(kept);

    rmSync(literal);
    mkdirSync(literal);
    expect(read({ GRP_DATA_DIR: literal })).toEqual({ argv: [`--data-dir=${meant}`], warnings: [] });
    writeFileSync(join(literal, 'log'), '');
    expect(read({ GRP_DATA_DIR: literal })).toEqual(kept);
  });

  test('typed paths, texts and names in the file store stay as they are', () => {
    const { argv } = read({ GRP_AFTER: '~/a', GRP_VALUE: '"b"' }, {}, ['--data-dir=~/c']);
    expect(argv).toEqual(['--after=~/a', '--value="b"', '--data-dir=~/c']);
  });

  test('GRP_CONFIG is such a path, and a command prints the warnings', async () => {
    const home = await temporaryFolder();
    writeFileSync(join(home, 'grp.yaml'), 'dir: $HOME/cluster\n');
    vi.stubEnv('HOME', home);
    vi.stubEnv('GRP_CONFIG', '~/grp.yaml');
    expect((await grp('cluster', 'status')).stderr).toContain('grp: dir in the config file is "$HOME/cluster".');
  });
});
