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
import { installedFolder, publicPackages } from '../workspace/packages.ts';
import { exportedNames } from './surface.ts';

/** The types of a version of all packages. */
export interface Types {
  /** Lines of the record: `export @grp/swim value createSwim`. */
  readonly names: readonly string[];
  /** Path, such as `@grp/swim/src/index.d.ts`, → text. */
  readonly files: Readonly<Record<string, string>>;
}

/** Reads the types of a checkout. */
export async function typesOf(root: string): Promise<Types> {
  const folders = publicPackages(root).map(({ folder }) => folder);
  const files = await declarationsOf(root, folders);
  for (const folder of folders)
    files[`@grp/${basename(folder)}/package.json`] = packageWithTypes(join(folder, 'package.json'));
  const isOurs = (line: string): boolean => `${line.split(/[ /]/).slice(1, 3).join('/')}/package.json` in files;
  return { names: exportedNames(root).filter(isOurs), files };
}

/** The declarations of packages, made from the sources, which are not checked. */
async function declarationsOf(root: string, folders: readonly string[]): Promise<Record<string, string>> {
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
 * Without comments, and without private members: TypeScript takes two classes that have some for different ones. The texts and
 * figures of a settings table may change.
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
function packageWithTypes(file: string): string {
  const { name, exports = {} } = JSON.parse(readFileSync(file, 'utf8')) as {
    readonly name: string;
    readonly exports?: Readonly<Record<string, Readonly<Record<string, string>> | string>>;
  };
  const entries = Object.entries(exports).flatMap(([path, target]) => {
    const source = typeof target === 'string' ? undefined : target['@grp/source'];
    return source === undefined ? [] : [[path, { types: source.replace(/\.ts$/, '.d.ts') }]];
  });
  return JSON.stringify({ name, type: 'module', exports: Object.fromEntries(entries) as object });
}

export function packTypes(types: Types): Buffer {
  return brotliCompressSync(JSON.stringify(types));
}

export function unpackTypes(bytes: Buffer): Types {
  return JSON.parse(brotliDecompressSync(bytes).toString('utf8')) as Types;
}

/**
 * Gives the exports of a release that programs cannot use any more as they did, each with what TypeScript says. A value of
 * today must do wherever the released one did, so a function may take more and give more. A type must fit in one direction:
 * whether programs make such values or get them, the functions tell.
 */
export async function changedTypes(root: string, released: Types, today: Types): Promise<readonly string[]> {
  const cache = join(root, 'node_modules', '.cache');
  mkdirSync(cache, { recursive: true });
  const work = mkdtempSync(join(cache, 'surface-'));
  try {
    writeTree(root, join(work, 'released'), released);
    writeTree(root, join(work, 'today'), today);
    const entries = [...new Set(released.names.map((line) => line.split(' ')[1] as string))];
    const checks = released.names.flatMap((line, index) => checksOf(line, index, { entries, released }));
    for (const side of ['released', 'today']) {
      const text = entries.map((entry, index) => `export * as e${index} from '${entry}';\n`).join('');
      writeFileSync(join(work, side, 'all.ts'), text);
    }
    const lines = checks.map(({ text }) => text);
    writeFileSync(
      join(work, 'checks.ts'),
      `import * as released from './released/all.ts';\nimport * as today from './today/all.ts';\n${lines.join('\n')}\n`,
    );
    const compilerOptions = {
      noEmit: true,
      noUnusedLocals: false,
      allowImportingTsExtensions: true,
      typeRoots: [join(root, 'node_modules', '@types')],
    };
    writeFileSync(
      join(work, 'tsconfig.json'),
      JSON.stringify({ extends: join(root, 'tsconfig.base.json'), compilerOptions, files: ['checks.ts'] }),
    );
    const problems = new Map<number, string>();
    await runTypeScript(root, join(work, 'tsconfig.json')).catch((error: Error) => {
      for (const [, line, text = ''] of error.message.matchAll(
        /^.*checks\.ts\((\d+),\d+\): error \w+: (.*(?:\n .*)*)/gm,
      ))
        problems.set(Number(line) - 3, text.replaceAll(/import\("[^"]*\/(released|today)\/[^"]*"\)/g, '$1'));
      if (problems.size === 0) throw error;
    });
    return released.names.flatMap((name) => {
      const own = checks.flatMap((check, index) => (check.name === name ? [problems.get(index)] : []));
      const [first] = own;
      return own.length === 0 || first === undefined || own.includes(undefined) ? [] : [`${name}: ${first}`];
    });
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

interface Check {
  readonly name: string;
  readonly text: string;
}

/** One assignment for a value, and one in each direction for a type. */
function checksOf(
  line: string,
  index: number,
  { entries, released: { files } }: { readonly entries: readonly string[]; readonly released: Types },
): readonly Check[] {
  const [, entry = '', kind, name = ''] = line.split(' ');
  const module = `e${entries.indexOf(entry)}`;
  if (kind === 'value') {
    const text = `export const v${index}: typeof released.${module}.${name} = today.${module}.${name};`;
    return [{ name: line, text }];
  }
  const [scope, folder] = entry.split('/');
  const own = Object.entries(files).filter(([file]) => file.startsWith(`${scope}/${folder}/`));
  const parameters = typeParameters(
    name,
    own.map(([, text]) => text),
  );
  const of = (side: string): string => `${side}.${module}.${name}${parameters}`;
  return [
    { name: line, text: `export const r${index}: ${of('released')} = {} as ${of('today')};` },
    { name: line, text: `export const t${index}: ${of('today')} = {} as ${of('released')};` },
  ];
}

/** `<any, any>` for a type that takes two. */
function typeParameters(name: string, files: readonly string[]): string {
  const declaration = new RegExp(`\\b(?:interface|type|class) ${name}<`);
  const text = files.find((one) => declaration.test(one));
  if (text === undefined) return '';
  let depth = 1;
  let count = 1;
  const rest = text.slice((declaration.exec(text)?.index ?? 0) + (declaration.exec(text)?.[0].length ?? 0));
  for (const [position, character] of rest.split('').entries()) {
    if ('<({['.includes(character)) depth++;
    if ('>)}]'.includes(character) && rest[position - 1] !== '=') depth--;
    if (depth === 0) break;
    if (depth === 1 && character === ',') count++;
  }
  return `<${Array.from({ length: count }, () => 'any').join(', ')}>`;
}

/** The packages, and links to those of others that their types use. */
function writeTree(root: string, to: string, { files }: Types): void {
  for (const [name, text] of Object.entries(files)) {
    const file = join(to, 'node_modules', name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, name.endsWith('.d.ts') ? withLists(text) : text);
  }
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
