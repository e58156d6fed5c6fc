// Helpers for bundling third-party packages into single files, which halves the time that they take to load. They are
// used by release/pack.ts and command.ts.
//
// Only the `grp` command contains bundles. Our libraries import their dependencies as usual, so that users can update
// those dependencies.
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build, type BuildOptions, type Metafile } from 'esbuild';

/** The oldest Node.js that grp supports, as esbuild names it. */
export const target = 'node20.19';

/** The esbuild options that make a bundle small without renaming its identifiers. */
export const compact = {
  legalComments: 'none', // The licences are collected in LICENSES.txt instead.
  minifyWhitespace: true, // Saves memory, because Node.js keeps the source text of each loaded file.
  lineLimit: 200, // Node.js prints the whole source line of an uncaught error.
} as const satisfies BuildOptions;

/**
 * Bundles the CommonJS package in `folder` together with its dependencies. Writes the bundle to the directory `to`,
 * under the path of the package's main file, and adds a LICENSES.txt.
 * @param apart - packages to leave out of the bundle, which it imports at run time instead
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
    // This code has no effect when it runs. Node.js scans for it to learn which names an ES module can import.
    footer: { js: `0 && (module.exports = { ${names.join(', ')} });` },
    metafile: true,
    logLevel: 'error',
  });
  writeFileSync(join(to, 'LICENSES.txt'), collectLicences(metafile));
}

/** Returns the licence texts of all packages that went into a bundle, as listed in esbuild's `metafile`. */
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
