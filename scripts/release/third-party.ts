// Generates docs/third-party.md, which lists the third-party packages that are installed together with ours, and their
// licences. Run it after changing a dependency:
//
//   node scripts/release/third-party.ts [--check]
//
// It follows the run-time dependencies of our published packages through the installed `node_modules`. With `--check`,
// it writes nothing, and fails if the page is out of date. In both modes, it fails if a package's licence is not in
// `allowedLicences`. scripts/test/third-party.test.ts makes the same checks.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { installedFolder, publicPackages, readManifest, dependenciesOf, type Manifest } from '../workspace/packages.ts';

/** A third-party package that is installed together with one of our packages. */
export interface Dependency {
  readonly name: string;
  readonly version: string;
  /** The SPDX expression in its package.json, or 'none'. */
  readonly licence: string;
  /** Our packages that depend on it, directly or through other third-party packages. */
  readonly usedBy: readonly string[];
  /** Whether installing it makes npm run a script. */
  readonly hasInstallScript: boolean;
}

interface Found {
  readonly manifest: Manifest;
  readonly usedBy: Set<string>;
  hasInstallScript: boolean;
}

/**
 * The licences that allow us to distribute a dependency together with our own code. BlueOak-1.0.0 is more permissive
 * than MIT, and is listed for minimatch, which oclif depends on.
 */
export const allowedLicences: readonly string[] = [
  'MIT',
  'Apache-2.0',
  'BSD-2-Clause',
  'BSD-3-Clause',
  'ISC',
  '0BSD',
  'BlueOak-1.0.0',
];

/** Returns all third-party packages that our published packages need at run time, sorted by name and version. */
export function runtimeDependencies(root: string): readonly Dependency[] {
  const found = new Map<string, Found>();
  for (const { folder, manifest } of publicPackages(root)) {
    walk({ folder, names: dependenciesOf(manifest), owner: manifest.name }, found);
  }
  return [...found.values()]
    .map(({ manifest, usedBy, hasInstallScript }) => ({
      name: manifest.name,
      version: manifest.version,
      licence: typeof manifest.license === 'string' ? manifest.license : (manifest.license?.type ?? 'none'),
      usedBy: [...usedBy].toSorted(),
      hasInstallScript,
    }))
    .toSorted((a, b) => (`${a.name}@${a.version}` < `${b.name}@${b.version}` ? -1 : 1));
}

interface Wanted {
  /** The directory of the package whose dependencies are being visited. */
  readonly folder: string;
  /** The names of those dependencies. */
  readonly names: readonly string[];
  /** Our package at which the walk started. */
  readonly owner: string;
}

/** Adds the packages in `names` and their transitive dependencies to `found`, which is keyed by `name@version`. */
function walk({ folder, names, owner }: Wanted, found: Map<string, Found>): void {
  for (const name of names) {
    if (name.startsWith('@grp/')) continue; // Each of our published packages gets a walk of its own.
    const installed = installedFolder(name, folder);
    if (installed === undefined) continue; // An optional dependency that is not installed on this platform.
    const own = readManifest(installed);
    const key = `${own.name}@${own.version}`;
    const known = found.get(key) ?? { manifest: own, usedBy: new Set<string>(), hasInstallScript: false };
    known.hasInstallScript ||= runsScript(installed, own);
    if (known.usedBy.has(owner)) continue;
    known.usedBy.add(owner);
    found.set(key, known);
    walk({ folder: installed, names: dependenciesOf(own), owner }, found);
  }
}

/** Returns whether npm runs code when it installs a package: an install script, or node-gyp for a binding.gyp. */
function runsScript(folder: string, { scripts = {} }: Manifest): boolean {
  return (
    ['preinstall', 'install', 'postinstall'].some((name) => Object.hasOwn(scripts, name)) ||
    existsSync(join(folder, 'binding.gyp'))
  );
}

/**
 * Returns whether an SPDX licence expression is acceptable. An `OR` needs one allowed side, and an `AND` needs both.
 * Parentheses are ignored, so `AND` always binds more tightly than `OR`.
 */
export function isAllowed(licence: string): boolean {
  const bare = licence.replaceAll(/[()]/g, '');
  return bare.split(/ OR /).some((side) => side.split(/ AND /).every((part) => allowedLicences.includes(part.trim())));
}

/** Returns the Markdown of docs/third-party.md. */
export function noticesText(dependencies: readonly Dependency[]): string {
  const short = (name: string): string => name.replace('@grp/', '');
  const rows = dependencies.map(({ name, version, licence, usedBy }) => [
    `[${name}](https://www.npmjs.com/package/${name})`,
    version,
    licence,
    usedBy.map((owner) => short(owner)).join(', '),
  ]);
  const head = ['package', 'version', 'licence', 'needed by'];
  const widths = head.map((title, column) => Math.max(title.length, ...rows.map((row) => (row[column] ?? '').length)));
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(' | ')} |`;
  return `# Third-party packages

These packages are installed together with grp's packages. \`scripts/release/third-party.ts\` generates this page from the lockfile.
\`npm test\` fails if the page is outdated, or if a package has a licence other than ${allowedLicences.join(', ')}.
Each package contains its licence text, in its own directory or in the \`LICENSES.txt\` of the package that bundles it.

${line(head)}
${line(widths.map((width) => '-'.repeat(width)))}
${rows.map(line).join('\n')}
`;
}

if (import.meta.main) {
  const file = 'docs/third-party.md';
  const dependencies = runtimeDependencies(process.cwd());
  const text = noticesText(dependencies);
  const refused = dependencies.filter(({ licence }) => !isAllowed(licence));
  for (const { name, version, licence } of refused) {
    process.stderr.write(`${name} ${version}: ${licence} is not allowed\n`);
  }
  if (!process.argv.includes('--check')) writeFileSync(file, text);
  else if (readFileSync(file, 'utf8') !== text) {
    process.stderr.write(`${file} is out of date: node scripts/release/third-party.ts\n`);
    process.exitCode = 1;
  }
  if (refused.length > 0) process.exitCode = 1;
}
