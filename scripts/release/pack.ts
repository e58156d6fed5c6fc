// Packs what a release consists of, after `turbo run build`:
//
//   npm run pack -- [NAME…] [--to FOLDER]
//       one file for each package, in tarballs/ or FOLDER; that of the command line has all that it needs inside
//
// scripts/prepare.mjs calls it for an install from a git URL: dist/ gets the command line and the libraries.
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { build, transformSync, type Plugin } from 'esbuild';
import { bundlePackage, compact, target as nodeTarget } from '../build/bundles.ts';
import {
  entryFiles,
  installedFolder,
  type Placed,
  placeDependencies,
  type PublicPackage,
  publicPackages,
  readManifest,
} from '../workspace/packages.ts';
import { writePages } from './packed-pages.ts';

const root = resolve(import.meta.dirname, '../..');

const { values, positionals: wanted } = parseArgs({
  allowPositionals: true,
  options: { 'in-place': { type: 'boolean' }, to: { type: 'string' } },
});

async function packAll(to: string): Promise<void> {
  if (values.to === undefined) rmSync(to, { recursive: true, force: true });
  mkdirSync(to, { recursive: true });
  for (const one of publicPackages(root)) {
    if (wanted.length > 0 && !wanted.includes(one.manifest.name.replace('@grp/', ''))) continue;
    const file = one.manifest.name === '@grp/cli' ? await packStandalone(one, to) : packPublished(one, to);
    process.stdout.write(`${relative(root, file)}: ${Math.ceil(statSync(file).size / 1_024)} KiB\n`);
  }
}

function packPublished(one: PublicPackage, to: string): string {
  const work = mkdtempSync(join(tmpdir(), 'grp-pack-'));
  const options = { cwd: one.folder, encoding: 'utf8' } as const;
  const printed = execFileSync('pnpm', ['pack', '--pack-destination', work, '--json'], options);
  execFileSync('tar', ['-xzf', (JSON.parse(printed) as { readonly filename: string }).filename, '-C', work]);
  return finish(one, work, to);
}

/** Adds the pages to the directory `package` in `work`, packs it, and removes `work`. */
function finish({ folder, manifest }: PublicPackage, work: string, to: string): string {
  writePages(`packages/${basename(folder)}`, join(work, 'package'));
  const file = join(to, `${manifest.name.replace('@grp/', 'grp-')}-${manifest.version}.tgz`);
  const names = readdirSync(join(work, 'package'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(work, join(entry.parentPath, entry.name)));
  const input = names.toSorted().join('\n');
  const tar = execFileSync('tar', ['-cf', '-', '-T', '-'], { cwd: work, input, maxBuffer: 2 ** 30 });
  writeFileSync(file, gzipSync(tar, { level: 9 }));
  rmSync(work, { recursive: true, force: true });
  return file;
}

async function packStandalone({ folder, manifest }: PublicPackage, to: string): Promise<string> {
  const work = mkdtempSync(join(tmpdir(), 'grp-pack-'));
  const target = join(work, 'package');
  await writeStandalone(root, join(target, 'dist'), ['cli']);
  const { name, version, description, license, engines } = manifest;
  const kept = { name, version, description, license, engines };
  const entries = {
    type: 'module',
    bin: { grp: 'dist/grp.js' },
    exports: { '.': { types: './dist/cli.d.ts', default: './dist/cli.js' }, './package.json': './package.json' },
  };
  writeFileSync(join(target, 'package.json'), `${JSON.stringify({ ...kept, ...entries }, undefined, 2)}\n`);
  copyFileSync(join(root, 'LICENSE'), join(target, 'LICENSE'));
  return finish({ folder, manifest }, work, to);
}

/**
 * Writes a directory that has the command `grp` and the libraries, with all that they need: Node alone runs it, and npm has
 * nothing to download or to run. The packages lie in a `node_modules` of the directory, where npm does not look for more.
 * @param libraries - those that can be imported from beside the directory: `swim.js` for `@grp/swim`, `storage/node.js` for
 *   `@grp/storage/node`, with their types
 */
async function writeStandalone(root: string, to: string, libraries: readonly string[]): Promise<void> {
  rmSync(to, { recursive: true, force: true });
  const folders = publicPackages(root).map(({ folder }) => folder);
  const entries = exportedPaths(root).filter(({ name }) => libraries.includes(name.split('/')[0] ?? ''));
  const placed = placeDependencies(folders);
  const scripts = [
    // Every built script, because workers and other programs are started by their path.
    ...folders.flatMap((folder) =>
      listFiles(folder)
        .filter((name) => name.startsWith(`dist${sep}`) && name.endsWith('.js') && !name.startsWith(page))
        .map((name) => join(folder, name)),
    ),
    ...placed.filter(({ manifest }) => isLoadedByName(manifest.name)).flatMap(({ source }) => listScripts(source)),
  ];
  const unbundled = placed.map(({ manifest }) => manifest.name).filter((name) => !bundled.includes(name));
  const needed = {
    loaded: await loadedFiles(scripts, new Set(unbundled)),
    declarations: declarationFiles(entries.map(({ types }) => types)),
  };
  for (const one of placed) copyPackage(one, to, needed);
  for (const { source, path } of placed.filter(({ manifest }) => bundled.includes(manifest.name))) {
    await bundlePackage(source, join(to, path), bundled);
  }
  for (const { name, script } of entries) {
    const folder = dirname(join(to, name));
    mkdirSync(folder, { recursive: true });
    // By its path: in the package `@grp/cli`, Node takes the name `@grp/cli` for the package itself.
    const target = relative(folder, join(to, 'node_modules', '@grp', script)).replaceAll(sep, '/');
    for (const extension of ['js', 'd.ts']) {
      writeFileSync(join(to, `${name}.${extension}`), `export * from './${target}';\n`);
    }
  }
  // npm links to this file, and with --preserve-symlinks-main a relative import would start at the link.
  const command = `#!/usr/bin/env node
import { realpathSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
await import(new URL('node_modules/@grp/cli/bin/run.js', pathToFileURL(realpathSync(new URL(import.meta.url)))));
`;
  writeFileSync(join(to, 'grp.js'), command);
  chmodSync(join(to, 'grp.js'), 0o755);
}

interface ExportedPath {
  /** Such as `swim` or `storage/node`. */
  readonly name: string;
  /** Such as `storage/dist/node.js`. */
  readonly script: string;
  /** The file with the types in this checkout. */
  readonly types: string;
}

function exportedPaths(root: string): readonly ExportedPath[] {
  return publicPackages(root).flatMap(({ folder, manifest }) => {
    const short = manifest.name.replace('@grp/', '');
    return Array.from(entryFiles(manifest), ([path, files]) => ({
      name: join(short, path),
      script: join(short, files.default),
      types: join(folder, files.types),
    }));
  });
}

function listScripts(folder: string): readonly string[] {
  return globSync(join(folder, '{index,lib/**/*,src/**/*}.{js,cjs,mjs}'));
}

/** Which files of a package something can use. */
interface NeededFiles {
  readonly loaded: ReadonlySet<string>;
  readonly declarations: ReadonlySet<string>;
}

/** Copies what is needed of an installed package, and no scripts: what is installed runs no code by itself. */
function copyPackage({ source, path, manifest }: Placed, to: string, needed: NeededFiles): void {
  const isOurs = manifest.name.startsWith('@grp/');
  const isNeeded = (name: string): boolean => {
    const file = join(source, name);
    if (needed.loaded.has(file) || needed.declarations.has(file)) return true;
    if (isOurs) return ownFiles.has(name) || name.startsWith(page);
    return /\.(json|proto)$/.test(name);
  };
  const files = listFiles(source).filter(isNeeded);
  if (!bundled.includes(manifest.name) && !files.some((name) => /\.([cm]?js|d\.[cm]?ts)$/.test(name))) return;
  const licences = readdirSync(source).filter((name) => /^(licen[cs]e|notice|copying)/i.test(name));
  for (const name of [...files, ...licences].filter((one) => one !== 'package.json')) {
    mkdirSync(dirname(join(to, path, name)), { recursive: true });
    cpSync(join(source, name), join(to, path, name), { dereference: true });
    if (isOurs && name.endsWith('.js') && needed.loaded.has(join(source, name))) makeCompact(join(to, path, name));
  }
  const {
    scripts: _,
    devDependencies: __,
    ...kept
  } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')) as Record<string, unknown>;
  writeFileSync(join(to, path, 'package.json'), `${JSON.stringify(kept)}\n`);
}

/** Removes comments and spaces. Node.js keeps the text in memory, with two bytes a character if one of them needs it. */
function makeCompact(file: string): void {
  writeFileSync(file, transformSync(readFileSync(file, 'utf8'), { ...compact, target: nodeTarget }).code);
}

/** Files of our packages that no import names. */
const ownFiles: ReadonlySet<string> = new Set([
  'oclif.manifest.json',
  join('bin', 'run.js'),
  join('dist', 'LICENSES.txt'),
]);
const page = join('dist', 'console') + sep;

/** The files of a package. It does not enter the directories of other packages or of tools, which can change meanwhile. */
function listFiles(folder: string, below = ''): readonly string[] {
  return readdirSync(join(folder, below), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === 'node_modules' || entry.name === 'tsconfig.json' || entry.name.startsWith('.')) return [];
    if (entry.isDirectory()) return listFiles(folder, join(below, entry.name));
    return entry.isFile() ? [join(below, entry.name)] : [];
  });
}

/** Each of these becomes one file with all that it needs. */
const bundled = ['@fastify/ajv-compiler', '@grpc/grpc-js', 'fastify', 'pino'];

/** Nothing imports these by a name that a bundler sees: oclif's plugins, what they import, and cross-spawn. */
const loadedByName = ['@oclif/core', '@oclif/plugin-help', '@oclif/plugin-autocomplete', 'cross-spawn'];

/**
 * Every JavaScript file that programs can load, as a bundler finds them from the files that they begin with.
 * @param packages - names of the packages that will be there; imports of others are optional ones
 */
async function loadedFiles(entries: readonly string[], packages: ReadonlySet<string>): Promise<ReadonlySet<string>> {
  const leaveOthersOut: Plugin = {
    name: 'leave-others-out',
    setup(resolver) {
      resolver.onResolve({ filter: /^[^./]/ }, ({ path, kind }) =>
        kind === 'entry-point' || packages.has(packageOf(path)) ? undefined : { path, external: true },
      );
    },
  };
  const { metafile } = await build({
    entryPoints: [...entries],
    bundle: true,
    splitting: true, // else each entry gets a copy of all that it loads
    write: false,
    outdir: 'out',
    metafile: true,
    platform: 'node',
    format: 'esm',
    plugins: [leaveOthersOut],
    logLevel: 'error',
  });
  return new Set(Object.keys(metafile.inputs).map((file) => realpathSync(resolve(file))));
}

/** `@scope/name` of `@scope/name/file.js`. */
function packageOf(path: string): string {
  return path
    .split('/')
    .slice(0, path.startsWith('@') ? 2 : 1)
    .join('/');
}

/** Packages of which each script is needed, and what it imports. */
function isLoadedByName(name: string): boolean {
  return loadedByName.includes(name);
}

const specifier = /(?:\bfrom\s*|\bimport\s*\(?\s*|\brequire\()['"]([^'"]+)['"]/g;

/**
 * The declarations that a TypeScript program reads when it imports these files: of our packages file by file, of others the
 * whole directory.
 */
function declarationFiles(entries: readonly string[]): ReadonlySet<string> {
  const found = new Set<string>();
  const packages = new Set<string>();
  const waiting = entries.map((file) => realpathSync(file));
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (found.has(file)) continue;
    found.add(file);
    for (const [, name = ''] of readFileSync(file, 'utf8').matchAll(specifier)) {
      if (name.startsWith('node:')) continue;
      if (name.startsWith('.')) {
        const target = resolve(dirname(file), name.replace(/\.([cm]?)[jt]s$/, '.d.$1ts'));
        if (target.endsWith('ts') && existsSync(target)) waiting.push(target);
        continue;
      }
      const [scope = '', part = '', ...path] = name.startsWith('@') ? name.split('/') : ['', ...name.split('/')];
      const folder = installedFolder(scope === '' ? part : `${scope}/${part}`, dirname(file));
      if (folder === undefined) continue;
      if (scope === '@grp') waiting.push(exportedTypes(folder, path));
      else if (!packages.has(folder)) waiting.push(...listDeclarations(folder));
      packages.add(folder);
    }
  }
  return found;
}

/** The declarations of an entry in a package's `exports`. */
function exportedTypes(folder: string, path: readonly string[]): string {
  const entry = readManifest(folder).exports?.[['.', ...path].join('/')];
  return join(folder, (entry as { readonly types: string }).types);
}

function listDeclarations(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.d\.[cm]?ts$/.test(name) && !name.split(sep).includes('node_modules'))
    .map((name) => join(folder, name));
}

if (values['in-place'] === true) {
  const libraries = publicPackages(root).map(({ manifest }) => manifest.name.replace('@grp/', ''));
  await writeStandalone(root, join(root, 'dist'), libraries);
} else {
  await packAll(resolve(values.to ?? join(root, 'tarballs')));
}
