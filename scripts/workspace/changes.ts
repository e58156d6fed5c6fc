// What a change can affect: the tests of `npm run check`, and the soaks that must run again.
import { execFileSync } from 'node:child_process';

/** From `workspaceNeeds`. */
export type Needs = ReadonlyMap<string, ReadonlySet<string>>;

/** The names that a git command prints with `-z`. */
export function gitNames(root: string, ...args: readonly string[]): readonly string[] {
  const printed = execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 26 });
  return printed.split('\0').filter((name) => name !== '');
}

/** The directory in `packages` that has a file. */
export function packageOf(file: string): string | undefined {
  return /^packages\/([^/]+)\//.exec(file)?.[1];
}

/** Other packages cannot see these files of a package. */
export function isPrivate(file: string): boolean {
  return /^packages\/[^/]+\/(?:test|bench|examples)\/|\.md$/.test(file);
}

/** The settings at the root, which every package depends on. */
export function isSetting(file: string): boolean {
  return /^(?:pnpm-(?:lock|workspace)\.yaml|tsconfig[\w.]*\.json|\w+\.config\.ts)$/.test(file);
}

/** The directories with the unit tests that changed files can affect. `scripts` has the tests of the manual. */
export function affectedFolders(files: readonly string[], needs: Needs): readonly string[] {
  const affects = (file: string, name: string): boolean =>
    isSetting(file) ||
    (isPrivate(file) ? packageOf(file) === name : needs.get(name)?.has(packageOf(file) ?? '') === true);
  const packages = [...needs.keys()].filter((name) => files.some((file) => affects(file, name)));
  const hasOthers = files.some((file) => packageOf(file) === undefined || file.endsWith('.md'));
  return [...packages.map((name) => `packages/${name}`), ...(hasOthers ? ['scripts'] : [])];
}
