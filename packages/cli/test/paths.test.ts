import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { refuseStrayDataDir } from '../src/frame/paths.ts';
import { completeArgv, type FileValues } from '../src/frame/values.ts';
import { grp } from './support/run.ts';

const flags = {
  'data-dir': { type: 'option', helpValue: 'DIR' },
  'key-file': { type: 'option', helpValue: 'FILE' },
  after: { type: 'option', helpValue: 'FILE' },
  value: { type: 'option', helpValue: 'TEXT' },
} as const;

function read(environment: NodeJS.ProcessEnv, file: FileValues = {}, argv: readonly string[] = []) {
  return completeArgv(argv, flags, environment, file);
}

describe.skipIf(process.platform === 'win32')('a path from a variable or a config file', () => {
  beforeEach(() => void vi.stubEnv('HOME', '/home/ann'));
  afterEach(() => vi.unstubAllEnvs());

  test.each([
    ['~/data', '/home/ann/data'],
    ['~', '/home/ann'],
    ['~/link/../data', '/home/ann/link/../data'],
    ...['my data', '/var/~/data', './~/data', '~bob/data', "ann's", '"a\'', '$HOMEWORK'].map((path) => [path, path]),
  ])('%j means %j', (given, meant) => {
    expect(read({ GRP_DATA_DIR: given })).toEqual([`--data-dir=${meant}`]);
    expect(read({}, { 'key-file': given })).toEqual([`--key-file=${meant}`]);
  });

  test.each([
    ['"~/my data"', 'has quotes around it'],
    ["'data'", 'has quotes around it'],
    ['""', 'has quotes around it'],
    ['data\r', 'ends with a carriage return'],
    ['data ', 'ends with a space'],
    ['$HOME/data', 'needs a shell'],
    ['${HOME}/data', 'needs a shell'],
  ])('%j is refused, unless it is typed', (given, problem) => {
    expect(() => read({ GRP_DATA_DIR: given })).toThrow(`GRP_DATA_DIR is ${JSON.stringify(given)}, which ${problem}`);
    expect(() => read({}, { 'key-file': given })).toThrow(problem);
    expect(read({ GRP_DATA_DIR: given }, {}, [`--data-dir=${given}`])).toEqual([`--data-dir=${given}`]);
  });

  test('~/ is refused if a directory that is really named ~ has the data', async () => {
    const before = process.cwd();
    process.chdir(await temporaryFolder());
    onTestFinished(() => process.chdir(before));
    mkdirSync('~/data', { recursive: true });
    expect(read({ GRP_DATA_DIR: '~/data' })).toEqual(['--data-dir=/home/ann/data']);
    writeFileSync('~/data/log', '');
    const hint = expect.stringContaining('literally this name has data');
    expect(() => read({ GRP_DATA_DIR: '~/data' })).toThrow(expect.objectContaining({ code: 'CLI_VALUE', hint }));
  });

  test('typed paths, texts and names in the file store stay as they are', () => {
    const argv = read({ GRP_AFTER: '~/a', GRP_VALUE: '"b"' }, {}, ['--data-dir=~/c']);
    expect(argv).toEqual(['--after=~/a', '--value="b"', '--data-dir=~/c']);
  });

  test('GRP_CONFIG is such a path, and a command reports the refusal', async () => {
    const home = await temporaryFolder();
    writeFileSync(join(home, 'grp.yaml'), 'dir: $HOME/cluster\n');
    vi.stubEnv('HOME', home);
    vi.stubEnv('GRP_CONFIG', '~/grp.yaml');
    const stderr = expect.stringContaining('grp: dir in the config file is "$HOME/cluster"');
    expect(await grp('cluster', 'status')).toMatchObject({ code: 2, stderr });
  });
});

describe('a relative data-dir in a config file', () => {
  /** Makes `cwd` the working directory, among `home` and `app/conf`. Returns the path of `app/conf/node.yaml`. */
  async function startIn(cwd: string, dataIn?: string): Promise<string> {
    const [root, before] = [await temporaryFolder(), process.cwd()];
    for (const dir of ['home/data', 'app/conf']) mkdirSync(join(root, dir), { recursive: true });
    if (dataIn !== undefined) mkdirSync(join(root, dataIn, 'data', 'kv'), { recursive: true });
    const file = join(root, 'app/conf/node.yaml');
    writeFileSync(file, 'data-dir: data\n');
    process.chdir(cwd === '/' ? cwd : join(root, cwd));
    onTestFinished(() => process.chdir(before));
    return file;
  }

  test.each([
    ['home', undefined],
    ['home', 'app/conf'],
    ['app', 'app/conf'],
    ['.', 'app'],
  ])('is refused in %s, with data in %s', async (cwd, dataIn) => {
    const file = await startIn(cwd, dataIn);
    expect(() => refuseStrayDataDir('data', file)).toThrow('which has no data');
  });

  test('is refused in the root directory', async () => {
    const file = await startIn('/');
    expect(() => refuseStrayDataDir('grp-has-no-data-here', file)).toThrow('which has no data');
  });

  test.each([
    ['app/conf', undefined],
    ['app', undefined],
    ['home', 'home'],
  ])('is accepted in %s, with data in %s', async (cwd, dataIn) => {
    const file = await startIn(cwd, dataIn);
    expect(() => refuseStrayDataDir('data', file)).not.toThrow();
  });

  test('keeps the node from starting, unless a flag or a variable overrides it', async () => {
    const file = await startIn('home');
    onTestFinished(() => void vi.unstubAllEnvs());
    // --shutdown-wait without --jobs ends the command before it starts a node.
    const start = async (...more: string[]) =>
      (await grp('node', 'start', '--config', file, '--shutdown-wait', '1s', ...more)).stderr;
    expect(await start()).toContain('which has no data');
    expect(await start('--data-dir', 'data')).toContain('only for the jobs');
    vi.stubEnv('GRP_DATA_DIR', 'data');
    expect(await start()).toContain('only for the jobs');
    expect(() => refuseStrayDataDir(join(process.cwd(), 'data'), file)).not.toThrow();
  });
});
