// npm runs this when grp is installed from its git URL: it builds the command and the libraries into dist/, which is what npm
// then installs. `pnpm install` runs it in the checkout of a developer.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  environment,
  fail,
  finishInstall,
  installDependencies,
  note,
  root,
  setUpNode,
  sourceFlags,
} from './set-up.mjs';

const isPnpm = process.env.npm_config_user_agent?.startsWith('pnpm') === true;
const isDevelopment = existsSync(join(root, 'node_modules', '.setup-stamp'));
const isDone = existsSync(join(root, 'dist', 'grp.js')); // npm runs it twice: for the install and for the package
if (isPnpm) finishInstall();
else if (isDone) removeOwnLink();
else if (!isDevelopment) build();

/**
 * For `npm install -g GIT-URL` npm first runs `npm install` in its temporary clone, and hands `--global` down to it: that links
 * the clone into the global directory, where the package itself is about to be written.
 */
function removeOwnLink() {
  const prefix = process.env.npm_config_global === 'true' ? process.env.npm_config_global_prefix : undefined;
  if (prefix === undefined) return;
  const link = join(prefix, process.platform === 'win32' ? '' : 'lib', 'node_modules', 'grp');
  if (!existsSync(link) || !lstatSync(link).isSymbolicLink() || realpathSync(link) !== realpathSync(root)) return;
  unlinkSync(link);
  mkdirSync(link); // npm had made this directory, and continues to write into it
}

function build() {
  const { node, flags } = nodeForSources();
  // What the build needs, without the other tools of development. The clone is deleted, so it keeps the files of pnpm, too.
  installDependencies(['--frozen-lockfile', '--prod', `--store-dir=${join(root, '.tools', 'store')}`]);
  note('building');
  const env = environment(dirname(node));
  run('turbo', ['run', 'build'], env);
  run(node, ['--disable-warning=ExperimentalWarning', ...flags, 'scripts/release/pack.ts', '--in-place'], env);
}

/** The build scripts are TypeScript. If this Node.js cannot run them, Node.js 24 is brought into the clone. */
function nodeForSources() {
  const flags = sourceFlags();
  return flags === undefined ? { node: join(setUpNode(), 'node'), flags: [] } : { node: process.execPath, flags };
}

function run(command, args, env) {
  const { status } = spawnSync(command, args, {
    cwd: root,
    env,
    stdio: ['ignore', 2, 2],
    shell: process.platform === 'win32' && command === 'turbo',
  });
  if (status !== 0) fail('the build failed; its own message is above');
}
