// `tsup` in the directory of a package builds its JavaScript.
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { defineConfig, type Options } from 'tsup';
import { compact, collectLicences, target } from './scripts/build/bundles.ts';
import { settingReasons } from './scripts/build/setting-reasons.ts';
import { entryFiles } from './scripts/workspace/packages.ts';

interface Manifest {
  readonly exports?: Readonly<Record<string, unknown>>;
  readonly grp?: {
    /** Sources, besides the exported ones, that `package.json` or `bin` names, or that a thread imports. */
    readonly programs?: readonly string[];
    /** Only for the command. Package → the source that exports it, which becomes a file with all of the package. */
    readonly bundles?: Readonly<Record<string, string>>;
  };
}

const { exports = {}, grp = {} } = JSON.parse(readFileSync('package.json', 'utf8')) as Manifest;
const entries = [...entryFiles({ exports }, 'node').values(), ...entryFiles({ exports }, 'browser').values()];
const exported = [...new Set(entries.map((files) => files['@grp/source']))];
const bundles = [...new Set(Object.values(grp.bundles ?? {}))];
const shared: Options = { target, platform: 'node', silent: true };

rmSync('dist', { recursive: true, force: true });
mkdirSync('dist'); // the licences can be ready before the first file

export default defineConfig([
  {
    ...shared,
    entry: placed([...exported, ...(grp.programs ?? []), ...programsByUrl()]),
    format: 'esm',
    sourcemap: true,
    // Each package ships `src` for its declaration maps, so the source maps point there too instead of embedding a copy.
    esbuildOptions: (options) => void Object.assign(options, { sourcesContent: false }),
    skipNodeModulesBundle: true,
    esbuildPlugins: [
      { name: 'import-bundles', setup: importBundles },
      { name: 'import-entries', setup: importEntries },
      settingReasons,
    ],
  },
  ...bundles.map((source): Options => ({
    ...shared,
    entry: placed([source]),
    format: 'cjs', // its packages call `require`
    noExternal: [/./],
    esbuildOptions: (options) => void Object.assign(options, compact),
    esbuildPlugins: [{ name: 'write-licences', setup: writeLicences }],
  })),
]);

/**
 * Sources that are started by their URL, such as workers: `new URL('./worker.ts', import.meta.url)`. Built code lies
 * directly in `dist`, so only a file directly in `src` finds them at the same relative URL.
 */
function programsByUrl(): readonly string[] {
  return globSync('src/**/*.ts').flatMap((file) =>
    Array.from(
      readFileSync(file, 'utf8').matchAll(/new URL\(\s*'([^']+\.[cm]?[jt]s)',\s*import\.meta\.url/g),
      ([, url = '']) => {
        if (dirname(file) !== 'src' || !/^\.\/.*\.ts$/.test(url)) {
          throw new Error(
            `${file}: ${url} would be missing when installed. Name its source, in a file directly in src.`,
          );
        }
        return `./src/${url.slice(2)}`;
      },
    ),
  );
}

/** Each file gets the place below `dist` that it has below `src`. */
function placed(files: readonly string[]): Record<string, string> {
  return Object.fromEntries(files.map((file) => [file.replaceAll(/^\.\/src\/|\.ts$/g, ''), file]));
}

type Build = Parameters<NonNullable<Options['esbuildPlugins']>[number]['setup']>[0];

function importBundles(build: Build): void {
  build.onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
    const source = bundles.find((file) => join(resolveDir, path) === join(process.cwd(), file));
    return source === undefined
      ? undefined
      : { path: source.replace('/src/', '/').replace('.ts', '.cjs'), external: true };
  });
}

/** The main entry for Node.js imports other entries. Shared chunks would add a module to each of them. */
function importEntries(build: Build): void {
  build.onResolve({ filter: /^\.\.?\/index\.ts$/ }, ({ path, importer }) =>
    importer === join(process.cwd(), 'src/nodejs/main.ts')
      ? { path: path.replace('.ts', '.js'), external: true }
      : undefined,
  );
}

function writeLicences(build: Build): void {
  build.onEnd(({ metafile }) => writeFileSync('dist/LICENSES.txt', collectLicences(metafile)));
}
