// Packs the tarballs of a release. The packages must have been built, which `npm run pack` does first.
//
//   npm run pack -- [NAME…] [--to FOLDER]
//
// This writes one tarball for each named package, or for all of them, to FOLDER or else to tarballs/.
//
// A library is packed with `pnpm pack`, and npm installs its dependencies as usual. The command (@grp/cli) is packed
// "standalone": its tarball contains all of its dependencies, so installing it downloads nothing else and runs no
// install scripts. To keep the tarball small, we trace the imports and leave out the code that nothing can load. A
// few dependencies (`bundled`) are merged into one file each instead. Both kinds of tarball also get pages of the
// manual (see packed-pages.ts).
//
// With `--in-place`, the script packs no tarballs. It writes a standalone directory with the command and all libraries
// to dist/. scripts/prepare.mjs uses this when grp is installed from its git URL.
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
  type EntryFiles,
  installedFolder,
  type Placed,
  placeDependencies,
  type PublicPackage,
  publicPackages,
  readManifest,
} from '../workspace/packages.ts';
import { writePages } from './packed-pages.ts';

const root = resolve(import.meta.dirname, '../..');

const { values, positionals: packageNames } = parseArgs({
  allowPositionals: true,
  options: { 'in-place': { type: 'boolean' }, to: { type: 'string' } },
});

/** Packs the packages that the command line names, or all of them. Only the default folder is emptied first. */
async function packAll(to: string): Promise<void> {
  if (values.to === undefined) rmSync(to, { recursive: true, force: true });
  mkdirSync(to, { recursive: true });
  for (const one of publicPackages(root)) {
    if (packageNames.length > 0 && !packageNames.includes(one.manifest.name.replace('@grp/', ''))) continue;
    const file = one.manifest.name === '@grp/cli' ? await packStandalone(one, to) : packPublished(one, to);
    process.stdout.write(`${relative(root, file)}: ${Math.ceil(statSync(file).size / 1_024)} KiB\n`);
  }
}

/**
 * Packs a library and returns the path of its tarball. The output of `pnpm pack` is unpacked again to add the pages.
 */
function packPublished(one: PublicPackage, to: string): string {
  const work = mkdtempSync(join(tmpdir(), 'grp-pack-'));
  const options = { cwd: one.folder, encoding: 'utf8' } as const;
  const printed = execFileSync('pnpm', ['pack', '--pack-destination', work, '--json'], options);
  execFileSync('tar', ['-xzf', (JSON.parse(printed) as { readonly filename: string }).filename, '-C', work]);
  return writeTarball(one, work, to);
}

/**
 * Adds the manual's pages to the unpacked package in `work/package`, packs it into a tarball in `to`, and removes
 * `work`. Returns the path of the tarball.
 */
function writeTarball({ folder, manifest }: PublicPackage, work: string, to: string): string {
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

/** Packs the command with all of its dependencies, and returns the path of the tarball. */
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
  return writeTarball({ folder, manifest }, work, to);
}

/**
 * Writes a self-contained directory `to`, which needs nothing but Node.js to run. It contains:
 * - `node_modules`, with our packages and their dependencies. npm treats this nested directory as ordinary files, so it
 *   does not try to install the dependencies of these packages.
 * - `grp.js`, which starts the command.
 * - A script and a declaration file for each entry point of `libraries`, which re-export that entry point. For example,
 *   `swim.js` stands for `@grp/swim`, and `storage/node.js` for `@grp/storage/node`.
 * @param libraries - the names of the packages to re-export, without `@grp/`
 */
async function writeStandalone(root: string, to: string, libraries: readonly string[]): Promise<void> {
  rmSync(to, { recursive: true, force: true });
  const folders = publicPackages(root).map(({ folder }) => folder);
  const entries = exportedPaths(root).filter(({ name }) => libraries.includes(name.split('/')[0] ?? ''));
  // Plan a `node_modules` tree without symlinks. Each package will be copied from `source` to `path`.
  const placed = placeDependencies(folders);

  // Find the files that are needed.
  const scripts = [
    // Trace the imports from every built script, not only from the entry points, because workers and other programs are
    // started by their path. The scripts of the web console are copied without tracing.
    ...folders.flatMap((folder) =>
      listFiles(folder)
        .filter((name) => name.startsWith(`dist${sep}`) && name.endsWith('.js') && !name.startsWith(consolePage))
        .map((name) => join(folder, name)),
    ),
    ...placed.filter(({ manifest }) => isLoadedByName(manifest.name)).flatMap(({ source }) => listScripts(source)),
  ];
  const unbundled = placed.map(({ manifest }) => manifest.name).filter((name) => !bundled.includes(name));
  const needed = {
    loaded: await loadedFiles(scripts, new Set(unbundled)),
    declarations: declarationFiles(entries.map(({ types }) => types)),
  };

  // Fill `node_modules`.
  for (const one of placed) copyPackage(one, to, needed);
  for (const { source, path } of placed.filter(({ manifest }) => bundled.includes(manifest.name))) {
    await bundlePackage(source, join(to, path), bundled);
  }

  // Write the files that re-export the entry points.
  for (const { name, script } of entries) {
    const folder = dirname(join(to, name));
    mkdirSync(folder, { recursive: true });
    // Import by path, because inside the package `@grp/cli`, Node.js resolves the name `@grp/cli` to that outer package
    // itself.
    const target = relative(folder, join(to, 'node_modules', '@grp', script)).replaceAll(sep, '/');
    for (const extension of ['js', 'd.ts']) {
      writeFileSync(join(to, `${name}.${extension}`), `export * from './${target}';\n`);
    }
  }

  // npm installs the command as a symlink to this file. With --preserve-symlinks-main, a relative import would be
  // resolved from the location of the symlink, so the script looks up its real path first.
  const command = `#!/usr/bin/env node
import { realpathSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
await import(new URL('node_modules/@grp/cli/bin/run.js', pathToFileURL(realpathSync(new URL(import.meta.url)))));
`;
  writeFileSync(join(to, 'grp.js'), command);
  chmodSync(join(to, 'grp.js'), 0o755);
}

/** An entry point of one of our packages. */
interface ExportedPath {
  /** The import specifier without `@grp/`, such as `swim` or `storage/node`. */
  readonly name: string;
  /** The built script, relative to `node_modules/@grp`, such as `storage/dist/node.js`. */
  readonly script: string;
  /** The path of the declaration file in this checkout. */
  readonly types: string;
}

function exportedPaths(root: string): readonly ExportedPath[] {
  return publicPackages(root).flatMap(({ folder, manifest }) => {
    const short = manifest.name.replace('@grp/', '');
    const pathOf = (name: string, files: EntryFiles): ExportedPath => ({
      name: join(short, name),
      script: join(short, files.default),
      types: join(folder, files.types),
    });
    const paths = Array.from(entryFiles(manifest), ([path, files]) => pathOf(path, files));
    // The root's package.json gives a browser `NAME/portable` in place of a main entry that has an opener.
    const forBrowser = entryFiles(manifest, 'browser').get('.') as EntryFiles;
    return forBrowser === entryFiles(manifest).get('.') ? paths : [...paths, pathOf('portable', forBrowser)];
  });
}

/** Lists the scripts of a third-party package: its index file, and those in `lib` and `src`. */
function listScripts(folder: string): readonly string[] {
  return globSync(join(folder, '{index,lib/**/*,src/**/*}.{js,cjs,mjs}'));
}

/** The real paths of the files that Node.js can load, and of the declaration files that TypeScript can read. */
interface NeededFiles {
  readonly loaded: ReadonlySet<string>;
  readonly declarations: ReadonlySet<string>;
}

/**
 * Copies the needed files of an installed package into the standalone directory `to`, along with its licence. The copy
 * of its package.json has no `scripts`, so that installing it cannot run any code.
 */
function copyPackage({ source, path, manifest }: Placed, to: string, needed: NeededFiles): void {
  const isOurs = manifest.name.startsWith('@grp/');
  const isNeeded = (name: string): boolean => {
    const file = join(source, name);
    if (needed.loaded.has(file) || needed.declarations.has(file)) return true;
    if (isOurs) return ownFiles.has(name) || name.startsWith(consolePage);
    return /\.(json|proto)$/.test(name);
  };
  const files = listFiles(source).filter(isNeeded);
  // Skip a package if none of its code or types is needed. A bundled package gets its code later, from `bundlePackage`.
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

/**
 * Strips comments and whitespace from a script, to save memory. Node.js keeps the source text of each loaded file, and
 * uses two bytes for every character if even one character, for example in a comment, needs them.
 */
function makeCompact(file: string): void {
  writeFileSync(file, transformSync(readFileSync(file, 'utf8'), { ...compact, target: nodeTarget }).code);
}

/** Files of our packages that are needed even though nothing imports them. */
const ownFiles: ReadonlySet<string> = new Set([
  'oclif.manifest.json',
  join('bin', 'run.js'),
  join('dist', 'LICENSES.txt'),
  join('dist', 'command.cjs'),
  join('dist', 'oclif-exports.cjs'),
]);
/** The directory with the web console's built page, whose files are served to browsers. */
const consolePage = join('dist', 'console') + sep;

/**
 * Lists the files of a package, relative to `folder`. Skips `node_modules` and hidden directories, whose contents other
 * tools may be changing at the same time, as well as hidden files and tsconfig.json.
 */
function listFiles(folder: string, below = ''): readonly string[] {
  return readdirSync(join(folder, below), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === 'node_modules' || entry.name === 'tsconfig.json' || entry.name.startsWith('.')) return [];
    if (entry.isDirectory()) return listFiles(folder, join(below, entry.name));
    return entry.isFile() ? [join(below, entry.name)] : [];
  });
}

/** Each of these packages is bundled with its dependencies into a single file (see build/bundles.ts). */
const bundled = ['@fastify/ajv-compiler', '@grpc/grpc-js', 'fastify', 'pino'];

/**
 * Packages that tracing would miss, because they are loaded in ways that esbuild cannot see. oclif loads its plugins by
 * name, the plugins import `@oclif/core`, and the command loads cross-spawn through `createRequire`. All scripts of
 * these packages are kept, together with whatever they import.
 */
const loadedByName = ['@oclif/core', '@oclif/plugin-help', '@oclif/plugin-autocomplete', 'cross-spawn'];

/**
 * Returns the real paths of all files that the scripts in `entries` import, directly or indirectly, and of those
 * scripts themselves. It finds them by running esbuild and discarding the output.
 * @param packages - the packages whose imports are followed. Any other package is either bundled or optional.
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
    splitting: true, // Otherwise esbuild would copy the shared code into the output of every entry.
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

/** Returns the package name in an import specifier, such as `@scope/name` for `@scope/name/file.js`. */
function packageOf(path: string): string {
  return path
    .split('/')
    .slice(0, path.startsWith('@') ? 2 : 1)
    .join('/');
}

function isLoadedByName(name: string): boolean {
  return loadedByName.includes(name);
}

/** Captures the specifier in `from '…'`, `import '…'`, `import('…')` and `require('…')`. */
const importPattern = /(?:\bfrom\s*|\bimport\s*\(?\s*|\brequire\()['"]([^'"]+)['"]/g;

/**
 * Returns the declaration files that TypeScript needs in order to read those in `entries`. In our packages, it follows
 * the imports file by file. For a third-party package, it takes all declaration files.
 */
function declarationFiles(entries: readonly string[]): ReadonlySet<string> {
  const visited = new Set<string>();
  const packages = new Set<string>();
  const queue = entries.map((file) => realpathSync(file));
  for (let file = queue.pop(); file !== undefined; file = queue.pop()) {
    if (visited.has(file)) continue;
    visited.add(file);
    for (const [, name = ''] of readFileSync(file, 'utf8').matchAll(importPattern)) {
      if (name.startsWith('node:')) continue;
      if (name.startsWith('.')) {
        const target = resolve(dirname(file), name.replace(/\.([cm]?)[jt]s$/, '.d.$1ts'));
        if (target.endsWith('ts') && existsSync(target)) queue.push(target);
        continue;
      }
      // `@grp/raft/protocol` splits into `@grp`, `raft` and `['protocol']`. Without a scope, `scope` is empty.
      const [scope = '', part = '', ...path] = name.startsWith('@') ? name.split('/') : ['', ...name.split('/')];
      const folder = installedFolder(scope === '' ? part : `${scope}/${part}`, dirname(file));
      if (folder === undefined) continue;
      if (scope === '@grp') queue.push(exportedTypes(folder, path));
      else if (!packages.has(folder)) queue.push(...listDeclarations(folder));
      packages.add(folder);
    }
  }
  return visited;
}

/** Returns the declaration file of a package's entry point. `path` holds the segments after the package's name. */
function exportedTypes(folder: string, path: readonly string[]): string {
  const entry = readManifest(folder).exports?.[['.', ...path].join('/')];
  return join(folder, (entry as { readonly types: string }).types);
}

function listDeclarations(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.d\.[cm]?ts$/.test(name) && !name.split(sep).includes('node_modules'))
    .map((name) => join(folder, name));
}

// The script starts here, at the end of the file, so that the constants above are initialized.
if (values['in-place'] === true) {
  const libraries = publicPackages(root).map(({ manifest }) => manifest.name.replace('@grp/', ''));
  await writeStandalone(root, join(root, 'dist'), libraries);
} else {
  await packAll(resolve(values.to ?? join(root, 'tarballs')));
}
