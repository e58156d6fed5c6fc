import { execFile } from 'node:child_process';
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import { TypeScript as ts } from 'typedoc';
import { entryFiles, installedFolder, publicPackages, readManifest } from '../workspace/packages.ts';
import { breaksOf, type Comparison, type Exceptions, type Flow } from './compare.ts';
import { exportedNames } from './surface.ts';

/** The types of a version of all packages. */
export interface Types {
  /** Lines of the record: `export @grp/swim value createSwim`. */
  readonly names: readonly string[];
  /** Path, such as `@grp/swim/src/index.d.ts`, → text. */
  readonly files: Readonly<Record<string, string>>;
}

/** Reads the types of a checkout. */
export async function readTypes(root: string): Promise<Types> {
  const folders = publicPackages(root).map(({ folder }) => folder);
  const files = await emitDeclarations(root, folders);
  for (const folder of folders) files[`@grp/${basename(folder)}/package.json`] = packageWithTypes(folder);
  const isOurs = (line: string): boolean => `${line.split(/[ /]/).slice(1, 3).join('/')}/package.json` in files;
  return { names: exportedNames(root).filter(isOurs), files };
}

/** The declarations of packages, made from the sources, which are not checked. */
async function emitDeclarations(root: string, folders: readonly string[]): Promise<Record<string, string>> {
  const work = mkdtempSync(join(tmpdir(), 'grp-types-'));
  const out = join(work, 'out');
  try {
    const compilerOptions = {
      rootDir: join(root, 'packages'),
      outDir: out,
      declaration: true,
      emitDeclarationOnly: true,
      noCheck: true,
      customConditions: ['@grp/source'],
      typeRoots: [join(root, 'node_modules', '@types')],
    };
    const settings = join(work, 'tsconfig.json');
    const include = folders.map((folder) => join(folder, 'src'));
    writeFileSync(settings, JSON.stringify({ extends: join(root, 'tsconfig.base.json'), compilerOptions, include }));
    await runTypeScript(root, settings);
    const names = globSync('**/*.d.ts', { cwd: out });
    return Object.fromEntries(names.map((name) => [`@grp/${name}`, publicPart(readFileSync(join(out, name), 'utf8'))]));
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Runs TypeScript with a settings file. @throws Error with what it printed, when it finds something */
async function runTypeScript(root: string, settings: string): Promise<void> {
  const tsc = join(installedFolder('typescript', root) as string, 'bin', 'tsc');
  try {
    await promisify(execFile)(process.execPath, [tsc, '--pretty', 'false', '-p', settings], { maxBuffer: 2 ** 26 });
  } catch (error) {
    throw new Error((error as { readonly stdout?: string }).stdout, { cause: error });
  }
}

/**
 * Without comments and private members. The texts and figures of a settings table may change.
 */
function publicPart(text: string): string {
  return text
    .replaceAll(/\/\*[\s\S]*?\*\/|^\/\/.*$|^\s*(?:#private|private [^;]*);$/gm, '')
    .replaceAll(/^(\s*)protected /gm, '$1')
    .replaceAll(/readonly (reason|unit): "(?:[^"\\]|\\.)*";/g, 'readonly $1: string;')
    .replaceAll(/readonly (default|min|max): -?[\d.]+;/g, 'readonly $1: number;')
    .replaceAll(/\n\s*\n/g, '\n');
}

/** Leads an import to the types beside it. */
function packageWithTypes(folder: string): string {
  const { name, exports = {} } = readManifest(folder);
  const entries = Array.from(entryFiles({ exports }), ([path, { '@grp/source': source }]) => [
    path,
    { types: source.replace(/\.ts$/, '.d.ts') },
  ]);
  return JSON.stringify({ name, type: 'module', exports: Object.fromEntries(entries) as object });
}

export function packTypes(types: Types): Buffer {
  return brotliCompressSync(JSON.stringify(types));
}

export function unpackTypes(bytes: Buffer): Types {
  return JSON.parse(brotliDecompressSync(bytes).toString('utf8')) as Types;
}

/**
 * By release, what its programs cannot use any more as they did. A value flows out of grp, so a function may take more and
 * give more. A type must fit in one direction: whether programs make such values or get them, the functions tell.
 */
export function changedTypes(
  root: string,
  releases: Readonly<Record<string, Types>>,
  today: Types,
  exceptionsOf: (release: string) => Exceptions,
): Readonly<Record<string, readonly string[]>> {
  const cache = join(root, 'node_modules', '.cache');
  mkdirSync(cache, { recursive: true });
  const work = mkdtempSync(join(cache, 'surface-'));
  try {
    linkDependencies(root, work);
    const files = Object.entries({ ...releases, today }).map(([side, types]) => writeTree(join(work, side), types));
    const program = ts.createProgram(files, {
      strict: true,
      exactOptionalPropertyTypes: true,
      module: ts.ModuleKind.NodeNext,
      lib: ['lib.esnext.d.ts'],
      types: ['node'],
      typeRoots: [join(root, 'node_modules', '@types')],
    });
    const checker = program.getTypeChecker();
    const exported = (module: ts.Symbol | undefined, name: string): ts.Symbol | undefined => {
      const symbol = module && checker.tryGetMemberInModuleExports(name, module);
      const target = symbol && symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
      return target?.declarations === undefined ? undefined : target;
    };
    const find = (side: string, entry: string, name: string): ts.Symbol | undefined => {
      const all = checker.getSymbolAtLocation(program.getSourceFile(join(work, side, 'all.mts')) as ts.SourceFile);
      return exported(exported(all, entry), name);
    };

    const results = Object.entries(releases).map(([release, { names }]) => {
      const comparison: Comparison = { ...exceptionsOf(release), checker, known: new Map() };
      const problems = names.flatMap((line) => {
        const [, entry = '', kind, name = ''] = line.split(' ');
        const [old, now] = [find(release, entry, name), find('today', entry, name)];
        if (old === undefined) throw new Error(`The types of ${release} lack ${name} of ${entry}.`);
        if (now === undefined) return `${name} of ${entry} is gone`;
        return exportBreaks(old, now, { comparison, name, isValue: kind === 'value' });
      });
      return [release, [...new Set(problems)]] as const;
    });
    return Object.fromEntries(results);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

function exportBreaks(
  old: ts.Symbol,
  now: ts.Symbol,
  { comparison, name, isValue }: { readonly comparison: Comparison; readonly name: string; readonly isValue: boolean },
): readonly string[] {
  const { checker, unchecked } = comparison;
  const typeOf = (one: ts.Symbol): ts.Type =>
    isValue ? checker.getTypeOfSymbol(one) : checker.getDeclaredTypeOfSymbol(one);
  const breaks = (flow: Flow): readonly string[] => breaksOf(typeOf(old), typeOf(now), { comparison, flow, name });
  return unchecked.includes(name) || (!isValue && breaks('in').length === 0) ? [] : breaks('out');
}

/** Writes the packages, and returns the path of a module that exports each entry under its name. */
function writeTree(to: string, { files, names }: Types): string {
  for (const [name, text] of Object.entries(files)) {
    const file = join(to, 'node_modules', name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, name.endsWith('.d.ts') ? withLists(text) : text);
  }
  const entries = [...new Set(names.map((line) => line.split(' ')[1]))];
  writeFileSync(join(to, 'all.mts'), entries.map((entry) => `export * as '${entry}' from '${entry}';\n`).join(''));
  return join(to, 'all.mts');
}

/** Links the packages of others that our types use. */
function linkDependencies(root: string, to: string): void {
  for (const installed of globSync(join(root, 'packages/*/node_modules/{@*/*,[^@.]*}'))) {
    const name = installed.slice(installed.lastIndexOf('node_modules/') + 'node_modules/'.length);
    const link = join(to, 'node_modules', name);
    if (name.startsWith('@grp/') || existsSync(link)) continue;
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(relative(dirname(link), installed), link);
  }
}

/**
 * A list of names may become longer, so its type is that of a list, not of its entries one by one. A setting says whether it is a
 * fraction, and no program depends on the answer in its type.
 */
function withLists(text: string): string {
  return text
    .replaceAll('readonly fraction: true;', 'readonly fraction?: boolean;')
    .replaceAll(
      /readonly \[((?:(['"])[^'"]*\2(?:, )?)+)\]/g,
      (_, names: string) => `readonly (${names.replaceAll(', ', ' | ')})[]`,
    );
}
