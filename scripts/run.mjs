// Runs the tasks of the repository, such as `npm test` and `npm run verify`. Most scripts in package.json call it:
//
//   node scripts/run.mjs TASK [ARGUMENT…]
//
// Each task works in a fresh clone, with Node.js 20 or later. This script first installs whatever is missing (see
// set-up.mjs). It then runs the task's commands one after another on Node.js 24, and stops at the first failure.
//
// The script is plain JavaScript and imports no packages, because it must run before any are installed.
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { fail, root, setUp } from './set-up.mjs';

const windows = process.platform === 'win32';
/** Flags that make Node.js resolve our packages to their TypeScript sources instead of their built files. */
const fromSources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
const grp = [...fromSources, 'packages/cli/bin/dev.ts'];
const { scripts } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
/** The static checks that `verify` runs: the scripts in package.json for formatting, linting and types. */
const checks = Object.keys(scripts).filter((name) => /^(?:format|lint|types)\b/.test(name));
/** The vitest projects of the two test steps of CI. scripts/test/steps.test.ts expects them on a single line. */
const projects = { test: ['unit', 'smoke'], 'test:rest': ['slow-unit', 'e2e'] };

/** The commands of each task, in order. Extra arguments from the command line go to the last command. */
const tasks = {
  demo: [['node', ...grp, 'demo']],
  'build:manual': [['node', ...fromSources, 'scripts/site/main.ts']],
  'build:lab': [['node', ...fromSources, 'packages/console/bin/site.ts']],
  grp: [['node', ...grp]],
  check: [['turbo', 'run', 'format', 'lint', 'types', 'test', 'test:scripts']],
  test: [['vitest', 'run']],
  'test:rest': [['vitest', 'run']],
  build: [['turbo', 'run', 'build']],
  turbo: [['turbo']],
  changeset: [['changeset']], // It starts pnpm, so it needs the PATH from `setUp`.
  bench: [['node', ...fromSources, 'scripts/long-runs/bench.ts']],
  soak: [['node', ...fromSources, 'scripts/long-runs/soak.ts']],
  verify: [
    ['turbo', 'boundaries'],
    ['turbo', 'run', '--continue', ...checks],
    ['turbo', 'run', 'build'], // Runs after the checks, which would otherwise see its temporary files.
    ['node', ...fromSources, 'scripts/surface/main.ts', '--check'],
    ['node', ...fromSources, 'scripts/release/package-shape.ts'],
  ],
  pack: [
    ['turbo', 'run', 'build'],
    ['node', ...fromSources, 'scripts/release/pack.ts'],
  ],
  reference: [['node', ...fromSources, 'scripts/reference/main.ts']],
  surface: [
    ['turbo', 'run', 'build'],
    ['node', ...fromSources, 'scripts/surface/main.ts'],
  ],
  proto: [['node', ...fromSources, 'scripts/build/proto.ts']],
  fix: [
    ['oxlint', '--fix'],
    ['oxfmt', '.'],
  ],
};
// The chat's reflection schema is built from the output of `proto`.
const chatSchema = ['vitest', 'run', 'packages/chat/test/schema.test.ts', '--update'];
tasks.generate = [...tasks.proto, chatSchema, ...tasks.surface, ...tasks.reference];

const [task, ...rest] = process.argv.slice(2);
if (task === undefined || !Object.hasOwn(tasks, task)) {
  fail(`usage: node scripts/run.mjs ${Object.keys(tasks).join('|')} [arguments]`, 2);
}

// `grp` prints hints that suggest commands to type. This makes them say `npm run grp -- …` instead of `grp …`.
const invocation = ['grp', 'demo'].includes(task) ? { GRP_INVOCATION: 'npm run grp --' } : {};
// A whole test step builds the packages first, and TEST_BUILT tells the tests to use the built files. `npm test` with
// arguments, such as the name of one file, skips the build, which would take more time than it saves.
const isTestStep = task === 'test:rest' || (task === 'test' && rest.length === 0);
const steps = isTestStep
  ? [...tasks.build, ['vitest', 'run', ...projects[task].map((name) => `--project=${name}`)]]
  : tasks[task];
const extraArgs = task === 'check' ? checkFilters(rest) : rest;
const env = {
  ...setUp({ needsSite: !['grp', 'demo'].includes(task) }),
  ...invocation,
  ...(isTestStep && { TEST_BUILT: '1' }),
};
for (const [position, [command, ...args]] of steps.entries()) {
  const last = position === steps.length - 1;
  if (task === 'verify' || isTestStep) {
    process.stderr.write(`\n› ${position + 1}/${steps.length} ${command} ${args.join(' ')}\n`);
  }
  const code = await run(command, last ? [...args, ...extraArgs] : args);
  if (code !== 0) process.exit(code);
}

/**
 * Translates the arguments of `npm run check`, `[PACKAGE…] [--since COMMIT]`, into flags for turbo. Other flags are
 * passed through.
 *
 * With package names, turbo checks those packages, their dependents and the root (`//`). Without names, it checks what
 * the changes since COMMIT affect. turbo reads that commit from TURBO_SCM_BASE, which this function sets.
 */
function checkFilters(args) {
  const words = args.flatMap((word) => word.split(/(?<=^--since)=/));
  if (words.includes('--since')) process.env.TURBO_SCM_BASE = words.splice(words.indexOf('--since'), 2)[1];
  const flags = words.filter((word) => word.startsWith('-'));
  const names = words.filter((word) => !flags.includes(word)).map((name) => `--filter=...@grp/${basename(name)}`);
  if (names.length === 0) requireChange(process.env.TURBO_SCM_BASE ?? 'main');
  return [...flags, ...(names.length === 0 ? ['--affected'] : ['--filter=//', ...names])];
}

/**
 * Exits with a usage error if nothing has changed since the commit `since`, for example right after a commit on `main`.
 * turbo would otherwise check nothing and report success.
 */
function requireChange(since) {
  const git = (...args) => spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  if (git('diff', '--quiet', '--merge-base', since).status === 0 && git('status', '--porcelain').stdout === '') {
    fail(`Nothing differs from ${since}. Name a package or a commit: npm run check -- swim, or -- --since HEAD~1`, 2);
  }
}

/**
 * Runs a command and returns its exit code. As in a shell, death by a signal gives 128 plus the number of the signal.
 */
function run(command, args) {
  return new Promise((resolve) => {
    // On Windows, the tools are `.cmd` files, which only a shell can start. The arguments are quoted so that the shell
    // does not split them at spaces.
    const needsShell = windows && command !== 'node';
    const words = needsShell ? args.map((word) => `"${word.replaceAll('"', '""')}"`) : args;
    const child = spawn(command, words, { cwd: root, env, stdio: 'inherit', shell: needsShell });
    // Forward signals to the child, except for SIGINT on a terminal, which sends Ctrl-C to the child as well.
    const forward = (signal) => {
      if (!process.stdin.isTTY || signal !== 'SIGINT') child.kill(signal);
    };
    process.on('SIGINT', forward);
    process.on('SIGTERM', forward);
    child.on('error', (error) => fail(`cannot start ${command}: ${error.message}`));
    child.on('close', (code, signal) => {
      process.off('SIGINT', forward);
      process.off('SIGTERM', forward);
      resolve(code ?? 128 + (constants.signals[signal] ?? 0));
    });
  });
}
