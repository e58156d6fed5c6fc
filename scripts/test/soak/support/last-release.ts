// The files of an earlier release, and its settings against today's packages. The record of names and the check of types cannot see
// behaviour that has changed under the same name.
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, mkdirSync, readdirSync, realpathSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { entryFiles, publicPackages } from '../../../workspace/packages.ts';

/** The newest commit whose types are recorded as released. */
export function lastRelease(root: string): string {
  const commits = globSync(join(root, 'scripts/surface/released/*.br')).map((file) => basename(file, '.br'));
  const age = (commit: string): number => Number(execFileSync('git', ['rev-list', '--count', commit], { cwd: root }));
  return commits.toSorted((one, other) => age(one) - age(other)).at(-1) as string;
}

/** Writes the files of a commit into a directory. */
export function exportCommit(root: string, commit: string, folder: string): void {
  mkdirSync(folder, { recursive: true });
  const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-x', '-C', folder], { input: archive });
}

/** Gives an exported release the installed dependencies of this checkout, and the packages `@grp/…` of `ours`. */
export function linkDependencies(root: string, release: string, ours: string): void {
  const target = join(release, 'node_modules');
  const link = (name: string, source: string): void => {
    if (existsSync(join(target, name))) return;
    mkdirSync(dirname(join(target, name)), { recursive: true });
    symlinkSync(realpathSync(source), join(target, name));
  };
  for (const name of readdirSync(join(ours, 'packages'))) link(`@grp/${name}`, join(ours, 'packages', name));
  for (const folder of globSync(join(root, '{.,tools,packages/*}/node_modules'))) {
    for (const name of globSync('{[a-z]*,@*/*}', { cwd: folder })) link(name, join(folder, name));
  }
}

interface Entry {
  /** Such as `@grp/dfs/node`. */
  readonly name: string;
  readonly source: string;
}

/** The entries of all published packages. */
export function entriesOf(root: string): readonly Entry[] {
  return publicPackages(root).flatMap(({ folder, manifest }) =>
    Array.from(entryFiles(manifest), ([path, files]) => ({
      name: manifest.name + path.slice(1),
      source: join(folder, files['@grp/source']),
    })),
  );
}

interface Settings {
  readonly table: Readonly<Record<string, { readonly default: number | boolean; min?: number; max?: number }>>;
  resolve(given: object): unknown;
}

/**
 * Tries each setting alone, with its bounds and with values from a 32nd to 32 times its default: a new default can
 * break a rule between two settings.
 * @throws Error with the values that the release accepted and today's packages refuse
 */
export async function checkSettings(root: string, release: string): Promise<string> {
  linkDependencies(root, release, release);
  const today = new Map(entriesOf(root).map(({ name, source }) => [name, source]));
  const load = (file = ''): Promise<Partial<Record<string, Settings>>> => import(pathToFileURL(file).href);
  const problems: string[] = [];
  let tried = 0;
  for (const { name, source } of entriesOf(release)) {
    const [before, now] = [await load(source), await load(today.get(name))];
    for (const [exported, settings] of Object.entries(before)) {
      if (settings?.table === undefined || typeof settings.resolve !== 'function') continue;
      for (const [key, { default: usual, min, max }] of Object.entries(settings.table)) {
        const near = Array.from({ length: 81 }, (_, at) => Number(usual) * 2 ** ((at - 40) / 8));
        const values = typeof usual === 'number' ? [min, ...near, ...near.map(Math.round), max] : [true, false];
        const accepted = [...new Set<unknown>(values)].filter(
          (value) => refusal(settings, { [key]: value }) === undefined,
        );
        const lost = accepted.filter((value) => refusal(now[exported], { [key]: value }) !== undefined);
        tried += accepted.length;
        if (lost.length === 0) continue;
        const reason = refusal(now[exported], { [key]: lost[0] });
        problems.push(
          `${name} refuses ${exported}.${key} from ${String(lost[0])} to ${String(lost.at(-1))}: ${reason}`,
        );
      }
    }
  }
  if (tried === 0) problems.push('the release has no settings');
  if (problems.length > 0) throw new Error(problems.join('\n'));
  return `${tried} values`;
}

function refusal(settings: Settings | undefined, given: object): string | undefined {
  try {
    return settings === undefined ? 'it is not exported' : void settings.resolve(given);
  } catch (cause) {
    return (cause as Error).message;
  }
}
