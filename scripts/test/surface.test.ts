import { readFileSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { spawnSync } from 'node:child_process';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { withAdditions } from '../surface/additions.ts';
import { isLasting } from '../surface/surface.ts';
import { changedTypes, typesOf, unpackTypes } from '../surface/types.ts';

const root = resolve(import.meta.dirname, '..', '..');
const released = join(root, 'scripts/surface/released');
const record = readFileSync(resolve(root, 'scripts/surface/record.txt'), 'utf8').trimEnd().split('\n');
/** Later releases promise only the recorded names of their low-level and internal entries: see docs/compatibility.md. */
const checkedWhole = ['ea23c49', 'b3ef1ef', '508310f'];

test('nothing that a program or script may use has vanished or changed since a release', () => {
  const program = `import { surfaceOf } from './scripts/surface/surface.ts'; console.log(JSON.stringify(await surfaceOf('.')));`;
  const args = [
    '--conditions=@grp/source',
    '--disable-warning=ExperimentalWarning',
    '--input-type=module',
    '-e',
    program,
  ];
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 26 });
  expect(stderr).toBe('');
  const today = new Set(JSON.parse(stdout) as readonly string[]);
  expect(record.length).toBeGreaterThan(1_000);
  const isThere = (entry: string): boolean => today.has(entry) || today.has(entry.replace(/ \w+$/, ' anything'));
  expect(
    record.filter((entry) => !isThere(entry)),
    'These are gone, but released programs and scripts use them. Bring each back: an old name becomes a deprecated alias of the new one',
  ).toEqual([]);
}, 240_000);

let today: ReturnType<typeof typesOf> | undefined;

const previews = ['ea23c49', 'b3ef1ef'];
const releases = readdirSync(released).map((file) => file.replace('.br', ''));

test.each(releases.filter((release) => isLong || !previews.includes(release)))(
  'programs that were written for the types of %s still compile',
  async (release) => {
    today ??= typesOf(root);
    const types = withAdditions(release, unpackTypes(readFileSync(join(released, `${release}.br`))));
    const names = types.names.filter(
      (name) => checkedWhole.includes(release) || isLasting(name) || record.includes(name),
    );
    expect(names.length).toBeGreaterThan(700);
    expect(
      await changedTypes(root, { ...types, names }, await today),
      'Released programs use these and would not compile. Let each take what it took and give what it gave; what must differ gets a new name. If you only added an event, a value of a union or a member of an object that only grp makes, name the addition in scripts/surface/additions.ts',
    ).toEqual([]);
  },
  240_000,
);
