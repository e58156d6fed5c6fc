// Writes docs/third-party.md: what an install of our packages brings besides them, and under which licence. With --check
// it only compares; either way a licence that we may not pass on fails.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { installedFolder, publicPackages, readManifest, type Manifest } from '../workspace/packages.ts';

/** A package of another project that is installed with one of grp. */
export interface Dependency {
  readonly name: string;
  readonly version: string;
  /** SPDX, as its package.json says. */
  readonly licence: string;
  /** Our packages that bring it, directly or through others. */
  readonly usedBy: readonly string[];
  /** Whether npm runs a script of it when it is installed. */
  readonly hasInstallScript: boolean;
}

interface Found {
  readonly manifest: Manifest;
  readonly usedBy: Set<string>;
  hasInstallScript: boolean;
}

/**
 * Licences under which everything that we bring may be passed on with ours. BlueOak-1.0.0 asks for less than MIT does; it is
 * that of minimatch, which comes with oclif.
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

/** Every third-party package that an install of our published packages brings, by name; nothing of development. */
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
  readonly folder: string;
  readonly names: readonly string[];
  readonly owner: string;
}

function walk({ folder, names, owner }: Wanted, found: Map<string, Found>): void {
  for (const name of names) {
    if (name.startsWith('@grp/')) continue; // it is walked as a package of its own
    const installed = installedFolder(name, folder);
    if (installed === undefined) continue; // optional, and not for this platform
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

function dependenciesOf({ dependencies, optionalDependencies }: Manifest): readonly string[] {
  return Object.keys({ ...dependencies, ...optionalDependencies });
}

/** npm runs these three, and compiles a package that has a binding.gyp. */
function runsScript(folder: string, { scripts = {} }: Manifest): boolean {
  return (
    ['preinstall', 'install', 'postinstall'].some((name) => Object.hasOwn(scripts, name)) ||
    existsSync(join(folder, 'binding.gyp'))
  );
}

/** An SPDX expression allows it when one side of an `OR`, and both sides of an `AND`, are in the list. */
export function isAllowed(licence: string): boolean {
  const bare = licence.replaceAll(/[()]/g, '');
  return bare.split(/ OR /).some((side) => side.split(/ AND /).every((part) => allowedLicences.includes(part.trim())));
}

/** The page of notices. */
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
\`npm test\` fails if the page is outdated, or if a package has another licence than ${allowedLicences.join(', ')}.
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
