// The `grp` command of this checkout and of the last release, each run from its sources.
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { lastRelease } from '../../released/last-release.ts';

/** One release of grp. */
export interface Release {
  readonly name: string;
  /** The directory of its sources. */
  readonly checkout: string;
  /** Node.js, with the flags that make it load those sources. */
  readonly node: readonly [string, ...string[]];
  /** The program and the first arguments that run its `grp`. */
  readonly command: readonly [string, ...string[]];
}

const root = resolve(import.meta.dirname, '../../../../..');

/** The release in a checkout in which `npm run grp -- --version` has run. */
export function releaseIn(name: string, checkout: string): Release {
  const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  const node = [resolve(checkout, 'node_modules/.bin/node'), ...flags] as const;
  return { name, checkout: resolve(checkout), node, command: [...node, resolve(checkout, 'packages/cli/bin/dev.ts')] };
}

/** Clones the last release into a temporary directory, and sets it up. Later runs use the same clone. */
export function cloneLastRelease(): Release {
  const clone = join(tmpdir(), 'grp-releases', lastRelease);
  const done = join(clone, 'set-up');
  const run = (program: string, args: readonly string[], cwd: string): void =>
    void execFileSync(program, args, { cwd, stdio: ['ignore', process.stderr, 'inherit'] });
  if (!existsSync(done)) {
    rmSync(clone, { recursive: true, force: true });
    run('git', ['clone', '--quiet', '--no-checkout', root, clone], root);
    run('git', ['checkout', '--quiet', lastRelease], clone);
    run('npm', ['run', 'grp', '--', '--version'], clone);
    writeFileSync(done, '');
  }
  return releaseIn('the last release', clone);
}
