import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** What we read of a package.json. */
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
  readonly exports?: Readonly<Record<string, unknown>>;
}

/** An installed package, and where it goes in a tree of `node_modules` directories without links. */
export interface Placed {
  /** Its directory today. */
  readonly source: string;
  /** Relative to the root of the tree, such as `node_modules/a/node_modules/b`. */
  readonly path: string;
  readonly manifest: Manifest;
}

/**
 * Lays out packages and everything that they need at run time, so that Node finds for each import the version that is
 * installed for it today. A version lies at the top when it can, else below the package that needs it.
 * @param folders - the packages that lie at the top in any case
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
    const { dependencies, optionalDependencies } = owner.manifest;
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) {
      const source = installedFolder(name, owner.source);
      if (source === undefined) continue; // optional, and not for this platform
      if (visibleFrom(placed, owner.path, name)?.source === source) continue;
      waiting.push(place(source, placed.has(`node_modules/${name}`) ? `${owner.path}/` : ''));
    }
  }
  return [...placed.values()];
}

/** What Node would find for an import from a place in the tree. */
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

/** Where Node finds a package from a directory. */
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

/** The entries of a package as Node.js resolves them, by their paths, such as `.` and `./node`. */
export function entryFiles({ exports = {} }: Pick<Manifest, 'exports'>): ReadonlyMap<string, EntryFiles> {
  const entries = Object.entries(exports).flatMap(([path, target]) => {
    const conditions = target as string | (EntryFiles & { readonly node?: EntryFiles });
    return typeof conditions === 'string' ? [] : [[path, conditions.node ?? conditions] as const];
  });
  return new Map(entries);
}

/** A package of the workspace that is published. */
export interface PublicPackage {
  readonly folder: string;
  readonly manifest: Manifest;
}

/** All published packages, by name. */
export function publicPackages(root: string): readonly PublicPackage[] {
  return readdirSync(join(root, 'packages'))
    .toSorted()
    .map((name) => join(root, 'packages', name))
    .map((folder) => ({ folder, manifest: readManifest(folder) }))
    .filter(({ manifest }) => manifest.private !== true);
}

/** For each directory in `packages`, the directories whose code it or its tests run: its own, and all that it needs. */
export function workspaceNeeds(root: string): ReadonlyMap<string, ReadonlySet<string>> {
  const names = readdirSync(join(root, 'packages')).toSorted();
  const manifests = new Map(names.map((name) => [name, readManifest(join(root, 'packages', name))]));
  const ours = (dependencies: object = {}): readonly string[] =>
    Object.keys(dependencies).flatMap((name) => /^@grp\/(.+)/.exec(name)?.slice(1) ?? []);
  return new Map(
    names.map((name) => {
      const needs = new Set([name, ...ours(manifests.get(name)?.devDependencies)]);
      for (const one of needs) for (const further of ours(manifests.get(one)?.dependencies)) needs.add(further);
      return [name, needs.add('testkit')];
    }),
  );
}
