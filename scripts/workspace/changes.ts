// Whom a changed file concerns. `npm run soak -- all` repeats only the soaks that a change can affect.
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
