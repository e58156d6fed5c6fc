// Bundles of other projects' packages, which load in half the time. Only the command has them: a library imports its
// dependencies, so that its users can update them.
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build, type BuildOptions, type Metafile } from 'esbuild';

/** The oldest Node.js that grp supports, as esbuild names it. */
export const target = 'node20.19';

/** Settings of esbuild for a bundle. */
export const compact = {
  legalComments: 'none', // LICENSES.txt has them
  minifyWhitespace: true, // Node.js keeps the text in memory
  lineLimit: 200, // it prints the line of an error
} as const satisfies BuildOptions;

/**
 * Writes an installed CommonJS package, with all that it needs, as its main file in the directory `to`.
 * @param apart - packages that it still imports
 */
export async function bundlePackage(folder: string, to: string, apart: readonly string[]): Promise<void> {
  const load = createRequire(import.meta.url);
  const main = load.resolve(folder);
  const names = Object.keys(load(main) as object).filter((name) => name !== 'default');
  const { metafile } = await build({
    ...compact,
    entryPoints: [main],
    outfile: join(to, main.slice(folder.length)),
    bundle: true,
    external: [...apart],
    platform: 'node',
    format: 'cjs',
    target,
    footer: { js: `0 && (module.exports = { ${names.join(', ')} });` }, // tells Node.js what modules can import
    metafile: true,
    logLevel: 'error',
  });
  writeFileSync(join(to, 'LICENSES.txt'), collectLicences(metafile));
}

/** The licence texts of all packages that are in a bundle. */
export function collectLicences(metafile: Metafile | undefined): string {
  const folders = Object.keys(metafile?.inputs ?? {}).flatMap(
    (file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? [],
  );
  const texts = [...new Set(folders)].filter((folder) => existsSync(join(folder, 'package.json'))).map(readLicence);
  return texts.toSorted().join(`\n\n${'-'.repeat(80)}\n\n`);
}

function readLicence(folder: string): string {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Readonly<
    Record<string, string>
  >;
  const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  return [`${name} ${version} (${license})`, ...files.map((file) => readFileSync(join(folder, file), 'utf8'))].join(
    '\n\n',
  );
}
