// Reads the packages of the workspace for the build, the release scripts, the site and the tests. It finds out which
// packages are published, which entries (importable modules) each has, and what each depends on.
//
// `placeDependencies` also plans a `node_modules` tree of plain directories, for copying packages and their
// dependencies out of pnpm's symlinked layout.
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The fields of a package.json that our scripts read. */
export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly private?: boolean;
  readonly description?: string;
  readonly license?: string | { readonly type: string };
  readonly files?: readonly string[];
  readonly engines?: Readonly<Record<string, string>>;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
  readonly exports?: Readonly<Record<string, unknown>>;
}

/** Returns the names of the packages that npm installs with this one. They include the peers that are not optional. */
export function dependenciesOf(manifest: Manifest): readonly string[] {
  const { dependencies, optionalDependencies, peerDependencies = {}, peerDependenciesMeta = {} } = manifest;
  const peers = Object.keys(peerDependencies).filter((name) => peerDependenciesMeta[name]?.optional !== true);
  return [...new Set([...Object.keys({ ...dependencies, ...optionalDependencies }), ...peers])];
}

/** An installed package, and its position in a `node_modules` tree that has no symlinks. */
export interface Placed {
  /** The directory in which the package is currently installed. */
  readonly source: string;
  /** Relative to the root of the tree, such as `node_modules/a/node_modules/b`. */
  readonly path: string;
  readonly manifest: Manifest;
}

/**
 * Plans a tree of packages and all their run-time dependencies, in which each import resolves to the same version as it
 * does in the workspace. A package is hoisted to the top level if its name is still free there. Otherwise, it is nested
 * below the package that needs it. Nothing is written to disk.
 * @param folders - the directories of the packages to start from, which are always placed at the top level
 */
export function placeDependencies(folders: readonly string[]): readonly Placed[] {
  const placed = new Map<string, Placed>();
  const place = (source: string, at: string): Placed => {
    const manifest = readManifest(source);
    const one = { source, path: `${at}node_modules/${manifest.name}`, manifest };
    placed.set(one.path, one);
    return one;
  };
  const waiting = folders.map((folder) => place(realpathSync(folder), ''));
  for (let owner = waiting.shift(); owner !== undefined; owner = waiting.shift()) {
    for (const name of dependenciesOf(owner.manifest)) {
      const source = installedFolder(name, owner.source);
      if (source === undefined) continue; // an optional dependency for a different platform
      if (visibleFrom(placed, owner.path, name)?.source === source) continue;
      waiting.push(place(source, placed.has(`node_modules/${name}`) ? `${owner.path}/` : ''));
    }
  }
  return [...placed.values()];
}

/** Returns the package that Node.js would find in the planned tree if the package at `owner` imported `name`. */
function visibleFrom(placed: ReadonlyMap<string, Placed>, owner: string, name: string): Placed | undefined {
  for (
    let folder = owner;
    folder !== '';
    folder = folder.slice(0, Math.max(0, folder.lastIndexOf('node_modules/') - 1))
  ) {
    const found = placed.get(`${folder}/node_modules/${name}`);
    if (found !== undefined) return found;
  }
  return placed.get(`node_modules/${name}`);
}

/** Looks up a package from the directory `from` upwards, as Node.js does. Returns its real path if it is installed. */
export function installedFolder(name: string, from: string): string | undefined {
  for (let folder = from; ; folder = dirname(folder)) {
    const candidate = join(folder, 'node_modules', name);
    if (existsSync(join(candidate, 'package.json'))) return realpathSync(candidate);
    if (dirname(folder) === folder) return undefined;
  }
}

export function readManifest(folder: string): Manifest {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest;
}

/** The files of an entry in `exports`, relative to its package. */
export interface EntryFiles {
  readonly '@grp/source': string;
  readonly types: string;
  readonly default: string;
}

/**
 * Returns the files of a package's entries by subpath, such as `.` and `./node`. Exports that are plain strings are
 * skipped.
 * @param platform - decides which files an entry with the condition `node` has
 */
export function entryFiles(
  { exports = {} }: Pick<Manifest, 'exports'>,
  platform: 'node' | 'browser' = 'node',
): ReadonlyMap<string, EntryFiles> {
  const entries = Object.entries(exports).flatMap(([path, target]) => {
    const conditions = target as string | (EntryFiles & { readonly node?: EntryFiles });
    return typeof conditions === 'string'
      ? []
      : [[path, (platform === 'node' && conditions.node) || conditions] as const];
  });
  return new Map(entries);
}

/** A package of the workspace that is published. */
export interface PublicPackage {
  readonly folder: string;
  readonly manifest: Manifest;
}

/** Returns all published packages, sorted by directory name. */
export function publicPackages(root: string): readonly PublicPackage[] {
  return readdirSync(join(root, 'packages'))
    .toSorted()
    .map((name) => join(root, 'packages', name))
    .map((folder) => ({ folder, manifest: readManifest(folder) }))
    .filter(({ manifest }) => manifest.private !== true);
}

/**
 * Maps each directory in `packages` to the directories whose code it or its tests run. These are the package itself,
 * its dev dependencies, the transitive dependencies of both, and testkit.
 */
export function workspaceNeeds(root: string): ReadonlyMap<string, ReadonlySet<string>> {
  const names = readdirSync(join(root, 'packages')).toSorted();
  const manifests = new Map(names.map((name) => [name, readManifest(join(root, 'packages', name))]));
  const ours = (dependencies: object = {}): readonly string[] =>
    Object.keys(dependencies).flatMap((name) => /^@grp\/(.+)/.exec(name)?.slice(1) ?? []);
  return new Map(
    names.map((name) => {
      const needs = new Set([name, ...ours(manifests.get(name)?.devDependencies)]);
      // Iterating over a Set also visits the items that are added meanwhile, so this finds indirect dependencies too.
      for (const one of needs) for (const further of ours(manifests.get(one)?.dependencies)) needs.add(further);
      return [name, needs.add('testkit')];
    }),
  );
}
