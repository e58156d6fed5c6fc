import { readFileSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { spawnSync } from 'node:child_process';
import { beforeAll, describe, expect, test } from 'vitest';
import { exceptionsOf } from '../surface/exceptions.ts';
import { isPromised, ownEntries } from '../surface/surface.ts';
import { changedTypes, readTypes, unpackTypes, type Types } from '../surface/types.ts';

const root = resolve(import.meta.dirname, '..', '..');
const released = join(root, 'scripts/surface/released');
const record = readFileSync(resolve(root, 'scripts/surface/record.txt'), 'utf8').trimEnd().split('\n');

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

test('the manual names the entries that can change', () => {
  const row = /^\| only for grp's own packages.*/m.exec(readFileSync(join(root, 'docs/compatibility.md'), 'utf8'));
  expect(row?.[0].match(/(?<=`)[@/][\w/-]+/g)).toEqual(ownEntries);
});

test('programs that were written for the types and signatures of any release still work', async () => {
  const releases = readdirSync(released).map((file) => {
    const { files, names } = unpackTypes(readFileSync(join(released, file)));
    const promised = names.filter((name) => isPromised(name) || record.includes(name));
    expect(promised.length).toBeGreaterThan(700);
    return [file.replace('.br', ''), { files, names: promised }] as const;
  });

  const changed = changedTypes(root, Object.fromEntries(releases), await readTypes(root), exceptionsOf);

  expect(
    Object.entries(changed).flatMap(([release, problems]) => problems.map((one) => `${release}: ${one}`)),
    'Let each take what it took and give what it gave; what must differ gets a new name. A new member of an interface that programs make must be optional. If only grp makes it, name the interface in scripts/surface/exceptions.ts',
  ).toEqual([]);
}, 600_000);

describe('the comparison of types', () => {
  /** The change, and a declaration in which `«A¦B»` is A in the release and B today. */
  const breaks = Object.entries({
    'a lost name': 'function «it¦other»(): void',
    'a lost option': 'function it(options: { a?: 1; «b?: 1¦» }): void',
    'a lost method': 'class it { a(): void; «b(): void¦» }',
    'a lost overload': 'function it(a: string): void; «export function it(a: number): void¦»',
    'a lost parameter': 'function it(a: 1«, b?: 1¦»): void',
    'a lost event': "function it(): { type: 'a' } | { type: 'b' } «| { type: 'c' }¦»",
    'a lost field of an event': "function it(on: (event: { type: 'a'; «at: 1¦» } | { type: 'b' }) => void): void",
    'a lost field of an interface': 'interface it { a: 1; «b: 1¦» }',
    'a lost iterator': 'function it(): { a: 1 } «& AsyncIterable<1>¦»',
    'a required argument': 'function it(a: 1«¦, b: 1»): void',
    'a required option': 'function it(options: { a«?¦»: 1 }): void',
    'a required port': 'function it(ports: { a(): void; «¦b(): void» }): void',
    'a narrower parameter of a method': 'class it { a(b: string «| number¦»): void }',
    'a narrower type parameter': 'function it<T «¦extends string»>(a: T): T',
    'a list that must be mutable': 'function it(a: «readonly¦» string[]): void',
    'another result of a callback': 'class it { constructor(ports: { bytes(): «number¦{ heap: number }» }) }',
    'another result in a promise': 'function it(): Promise<{ a: «number¦string» }[]>',
    'another element of an iterable': 'function it(): «Iterable<number>¦Set<string>»',
    'another element of an inherited iterable':
      'function it(): Watch; interface Watch extends AsyncIterable<«number¦string»> { a: 1 }',
    'a result that becomes a promise': 'function it(): «{ a: 1 }¦Promise<{ a: 1 }>»',
    'a result that can be undefined': "function it(): 'a' | 'b' «¦| undefined»",
    'a narrower result of a method, which a fake does not have':
      'class it { read(): Promise<Uint8Array«¦<ArrayBuffer>»> }',
    'an overload that a subclass does not fit':
      'class it { «¦read(): Promise<Uint8Array<ArrayBuffer>>;» read(into?: 1): Promise<Uint8Array> }',
    'a field that becomes optional': 'function it(): { a«¦?»: number }',
  });
  const additions = Object.entries({
    'a new error code': "function it(): { code: 'A' | 'B' «¦| 'C'» }",
    'a new event': "function it(on: (event: { type: 'a' } | { type: 'b' } «¦| { type: 'c' }») => void): void",
    'a new field of a result': 'function it(): Promise<{ a: 1; «¦b: 1» }>',
    'a new member of a class that programs hand back': 'class it { merge(other: it): void; «¦size: number» }',
    'a new option and argument': 'function it(options: { a: 1; «¦b?: 1» }«¦, c?: 1»): void',
    'a new argument of a callback': 'function it(on: (a: 1«¦, b: 1») => void): void',
    'a wider parameter': 'function it(a: string «¦| number»): void',
  });
  let changed: ReturnType<typeof changedTypes>;

  beforeAll(() => {
    const cases = [...breaks, ...additions];
    const typesAt = (side: string, only?: string): Types => {
      const own = cases.flatMap(([name, text], at) => ((only ?? name) === name ? { entry: `@grp/c${at}`, text } : []));
      const fileOf = (text: string): string => `export ${text.replaceAll(/«(.*?)¦(.*?)»/g, side)}`;
      return {
        names: own.map(({ entry, text }) => `export ${entry} ${text.startsWith('interface') ? 'type' : 'value'} it`),
        files: Object.fromEntries(
          own.flatMap(({ entry, text }) => [
            [`${entry}/index.d.ts`, fileOf(text)],
            [`${entry}/package.json`, '{ "types": "index.d.ts" }'],
          ]),
        ),
      };
    };
    const releases = Object.fromEntries(cases.map(([name]) => [name, typesAt('$1', name)]));
    changed = changedTypes(root, releases, typesAt('$2'), exceptionsOf);
  }, 240_000);

  test.each(breaks)('finds %s', (name) => expect(changed[name]?.length).toBeGreaterThan(0));
  test.each(additions)('allows %s', (name) => expect(changed[name]).toEqual([]));
});
