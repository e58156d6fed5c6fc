// Decides which tests of an earlier release prove a promise. The rule: a file of tests runs only if all that it and its
// helpers import from grp is exported by a stable entry of that release. Private files and names may change at any time.
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { isCovered, readNames } from '../../../surface/surface.ts';
import { entriesOf } from './last-release.ts';

/** What a release exports. */
export interface ReleaseEntries {
  readonly root: string;
  /** The name of an entry → its source file. */
  readonly sources: ReadonlyMap<string, string>;
  /** The source file of a stable entry → the name of that entry, and its values. */
  readonly stable: ReadonlyMap<string, { readonly name: string; readonly values: readonly string[] }>;
}

/** Each import of values: the list in braces if it has one, and the module. */
const valueImports = /^(?:import|export) (?!type )(?:\{([^}]*)\}|[^'{;]*) from '([^']+)';|\bimport\('([^']+)'\)/gm;

export function readEntries(root: string): ReleaseEntries {
  const entries = entriesOf(root);
  const values = (source: string): string[] => readNames(source).flatMap((one) => /^value (\w+)/.exec(one)?.[1] ?? []);
  const stable = entries.filter(({ name }) => isCovered(name));
  return {
    root,
    sources: new Map(entries.map(({ name, source }) => [name, source])),
    stable: new Map(stable.map(({ name, source }) => [source, { name, values: values(source) }])),
  };
}

/**
 * Returns the new texts of a test file and its helpers, in which each import of a source file names a stable entry
 * instead. So the test still finds a name that has moved, and fails if the entry has lost it.
 * @returns undefined if an import is private
 */
export function withStableImports(release: ReleaseEntries, testFile: string): ReadonlyMap<string, string> | undefined {
  const texts = new Map([[testFile, '']]);
  let isPrivate = false;

  for (const file of texts.keys()) {
    const rewrite = (statement: string, list?: string, from?: string, loaded?: string): string => {
      const target = resolveImport(release, file, from ?? loaded ?? '');
      if (target === undefined || release.stable.has(target)) return statement;
      if (partsBelow(release, target)[1] !== 'src') {
        if (!texts.has(target) && existsSync(target)) texts.set(target, '');
        return statement;
      }

      const rewritten = list === undefined ? undefined : importFromEntries(release, statement, list, target);
      isPrivate ||= rewritten === undefined;
      return rewritten ?? statement;
    };
    texts.set(file, readFileSync(file, 'utf8').replaceAll(valueImports, rewrite));
  }
  return isPrivate ? undefined : texts;
}

/** Undefined: the module is not part of the release. */
function resolveImport({ root, sources }: ReleaseEntries, file: string, specifier: string): string | undefined {
  if (specifier.startsWith('.')) return join(dirname(file), specifier);
  const [, helper] = /^@grp\/testkit\/(.*)/.exec(specifier) ?? [];
  return helper === undefined ? sources.get(specifier) : join(root, `packages/testkit/lib/${helper}.ts`);
}

/** The directories of a file below `packages`, such as `kv` and `src`. */
function partsBelow({ root }: ReleaseEntries, file: string): readonly string[] {
  return relative(join(root, 'packages'), file).split(sep);
}

/** Undefined: no stable entry of the source's package has one of the listed values. */
function importFromEntries(
  release: ReleaseEntries,
  statement: string,
  list: string,
  source: string,
): string | undefined {
  const [owner] = partsBelow(release, source);
  const entries = [...release.stable].filter(([file]) => partsBelow(release, file)[0] === owner);
  const keyword = statement.slice(0, statement.indexOf(' '));

  let rewritten = '';
  for (const item of list.split(',').map((one) => one.trim())) {
    if (item === '' || item.startsWith('type ')) continue;
    const [, entry] = entries.find(([, { values }]) => values.includes(item.replace(/ as .*/, ''))) ?? [];
    if (entry === undefined) return undefined;
    rewritten += `${keyword} { ${item} } from '${entry.name}'; `;
  }
  return rewritten + statement.replaceAll(/./g, ''); // the lines keep their numbers
}
