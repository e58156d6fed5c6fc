// `tsup` in the directory of a package builds its JavaScript.
import { globSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { defineConfig, type Options } from 'tsup';
import { target } from './scripts/build/bundles.ts';
import { settingReasons } from './scripts/build/setting-reasons.ts';
import { entryFiles } from './scripts/workspace/packages.ts';

interface Manifest {
  readonly exports?: Readonly<Record<string, unknown>>;
  readonly grp?: {
    /** Sources, besides the exported ones, that `package.json` or `bin` names, or that a thread imports. */
    readonly programs?: readonly string[];
  };
}

const { exports = {}, grp = {} } = JSON.parse(readFileSync('package.json', 'utf8')) as Manifest;
const entries = [...entryFiles({ exports }, 'node').values(), ...entryFiles({ exports }, 'browser').values()];
const exported = [...new Set(entries.map((files) => files['@grp/source']))];

rmSync('dist', { recursive: true, force: true });

export default defineConfig({
  target,
  platform: 'node',
  silent: true,
  entry: placed([...exported, ...(grp.programs ?? []), ...programsByUrl()]),
  format: 'esm',
  sourcemap: true,
  // Each package ships `src` for its declaration maps, so the source maps point there too instead of embedding a copy.
  esbuildOptions: (options) => void Object.assign(options, { sourcesContent: false }),
  skipNodeModulesBundle: true,
  esbuildPlugins: [{ name: 'import-entries', setup: importEntries }, settingReasons],
});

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

/** The main entry for Node.js imports other entries. Shared chunks would add a module to each of them. */
function importEntries(build: Build): void {
  build.onResolve({ filter: /^\.\.?\/index\.ts$/ }, ({ path, importer }) =>
    importer === join(process.cwd(), 'src/nodejs/main.ts')
      ? { path: path.replace('.ts', '.js'), external: true }
      : undefined,
  );
}
