// The commands of released commits and of this work tree, as users get them.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** One release of grp. */
export interface Release {
  readonly name: string;
  /** The newest format level that it reads. */
  readonly level: number;
  /** The program and the first arguments that run its `grp`. */
  readonly command: readonly [string, ...string[]];
}

const root = resolve(import.meta.dirname, '../../../../..');

/** Oldest first. `today` is this work tree. */
export const releaseLevels: Readonly<Record<string, number>> = {
  ea23c49: 1,
  b3ef1ef1: 1,
  '508310f0': 2,
  ceb86d0e: 3,
  cd3d4ef7: 4,
  a8d621eb: 5,
  '475ed8a7': 6,
  da865171: 6,
  f2e26798: 6,
  '75a4dc0c': 6,
  '957f27f6': 6,
  today: 6,
};

/**
 * Packs a release and unpacks its command. Released commits are built once, and stay in `cache`. The first release has no
 * packed command, so it runs from its clone.
 */
export function packRelease(name: string, cache: string): Release {
  const folder = join(cache, name);
  const clone = name === 'today' ? root : join(folder, 'clone');
  const script = join(folder, 'package/dist/grp.js');
  const run = (program: string, args: readonly string[], cwd: string): void =>
    void execFileSync(program, args, { cwd, stdio: ['ignore', process.stderr, 'inherit'] });
  if (name === 'today' || !existsSync(join(folder, 'done'))) {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    if (name !== 'today') {
      run('git', ['clone', '--quiet', '--no-checkout', root, clone], root);
      run('git', ['checkout', '--quiet', name], clone);
    }
    if (name === 'ea23c49') run('npm', ['run', 'grp', '--', '--version'], clone);
    else {
      run('npm', ['run', 'pack', '--', 'cli', '--to', folder], clone);
      run('sh', ['-c', 'tar -xzf grp-cli-*.tgz'], folder);
    }
    mkdirSync(join(folder, 'done'));
  }
  if (name === 'ea23c49') return releaseIn(name, clone);
  return { name, level: releaseLevels[name] ?? 1, command: [process.execPath, script] };
}

/** A release that runs from the sources of a checkout, in which `npm run grp -- --version` has run. */
export function releaseIn(name: string, checkout: string): Release {
  const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  const [node, script] = [resolve(checkout, 'node_modules/.bin/node'), resolve(checkout, 'packages/cli/bin/dev.ts')];
  return { name, level: releaseLevels[name] ?? 1, command: [node, ...sources, script] };
}
