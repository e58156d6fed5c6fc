// Leads the tests of an earlier release to today's sources, wherever their private files and names have moved.
import { existsSync, globSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { isCovered, namesIn } from '../../../surface/surface.ts';
import { gitNames } from '../../../workspace/changes.ts';
import { entriesOf } from './last-release.ts';
import { renamed } from './meant-differences.ts';

const sources = 'packages/*/src/**/*.ts';

/** The private name that a test has failed for, if today's sources have no such name. */
export function goneNameIn(problem: string): string | undefined {
  return /The private name (\w+) is gone/.exec(problem)?.[1];
}

/** A module whose export throws at each use. So a file still runs those of its tests that do not need the name. */
function standInFor(name: string): string {
  const code = `const fail = () => { throw new Error("The private name ${name} is gone"); };
    export const ${name} = new Proxy(function () {}, { get: fail, apply: fail, construct: fail, ownKeys: fail });`;
  return `data:text/javascript,${encodeURIComponent(code)}`;
}

/**
 * Replaces each source file of an exported release by today's file, and lets its tests import each private name from the
 * file that has it today. Imports of covered entries stay as they are, so they fail if a name is lost.
 */
export function followMoves(root: string, release: string, commit: string): void {
  const successors = successorsOf(root, release, commit);
  const entries = new Map(entriesOf(release).map(({ name, source }) => [name, source]));
  const covered = new Set([...entries].filter(([name]) => isCovered(name)).map(([, source]) => source));
  const [declared, declaredBefore] = [declarationsIn(root), declarationsIn(release)];

  const homeOf = (name: string, source: string): string => {
    const successor = successors.get(source) as string;
    if (existsSync(successor) && namesIn(successor).includes(`value ${name}`)) return successor;
    const all = declared.get(name) ?? [];
    // If the release has the name twice, the one that stays in another package is a different thing.
    const before = declaredBefore.get(name) ?? [];
    const namesakes = before.length > 1 ? before.map((file) => packageIn(release, file)) : [];
    return (
      all.find((file) => packageIn(root, file) === packageIn(release, source)) ??
      all.find((file) => !namesakes.includes(packageIn(root, file))) ??
      standInFor(name)
    );
  };
  for (const file of globSync(join(release, 'packages/*/{test,bench}/**/*.ts'))) {
    const imports = /^import \{([^}]*)\} from '([^']+)';/gm;
    const text = readFileSync(file, 'utf8').replaceAll(imports, (whole, list: string, from: string) => {
      const source = entries.get(from) ?? join(dirname(file), from);
      if (!successors.has(source) || covered.has(source)) return whole;
      const values = list.split(',').flatMap((one) => /^\w+(?: as \w+)?$/.exec(one.trim()) ?? []);
      const lines = values.map((one) => {
        const [before = '', local = before] = one.split(' as ');
        const name = renamed[commit.slice(0, 7)]?.[`${packageIn(release, source)} ${before}`] ?? before;
        return `import { ${name} as ${local} } from '${homeOf(name, source)}';`;
      });
      return lines.join(' ') + whole.replaceAll(/./g, ''); // the lines keep their numbers
    });
    writeFileSync(file, text);
  }

  for (const [source, successor] of successors) {
    rmSync(source);
    if (existsSync(successor)) symlinkSync(successor, source);
  }
}

function packageIn(root: string, file: string): string | undefined {
  return relative(root, file).split('/')[1];
}

/** Source file of the release → its path today, which may not exist. An entry leads to today's entry of its name. */
function successorsOf(root: string, release: string, commit: string): ReadonlyMap<string, string> {
  // Commit by commit, because Git does not recognize a file that was moved and later rewritten.
  const args = ['-z', '--reverse', '--format=', '--name-status', '--diff-filter=R', `${commit}..`];
  const renames = gitNames(root, 'log', ...args, '--', 'packages/*/src/*');
  const movedTo = (file: string): string => {
    let path = file;
    for (let at = 0; at < renames.length; at += 3) if (renames[at + 1] === path) path = renames[at + 2] as string;
    return path;
  };

  const today = new Map(entriesOf(root).map(({ name, source }) => [name, source]));
  return new Map([
    ...globSync(sources, { cwd: release }).map((file) => [join(release, file), join(root, movedTo(file))] as const),
    ...entriesOf(release).map(({ name, source }) => [source, today.get(name) ?? ''] as const),
  ]);
}

/** Name of a value → the source files that declare and export it. */
function declarationsIn(root: string): ReadonlyMap<string, readonly string[]> {
  const files = new Map<string, readonly string[]>();
  const declaration = /^export (?:async |abstract )?(?:const|function\*?|class) (\w+)/gm;
  for (const file of globSync(join(root, sources)).toSorted())
    for (const [, name = ''] of readFileSync(file, 'utf8').matchAll(declaration))
      files.set(name, [...(files.get(name) ?? []), file]);
  return files;
}
