// One command per task, from a fresh clone, on any Node ≥ 20: brings what is missing (`set-up.mjs`), then runs the task on
// Node 24. Dependency-free on purpose: nothing is installed when it starts.
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { fail, root, setUp } from './set-up.mjs';

const windows = process.platform === 'win32';
const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
const grp = [...sources, 'packages/cli/bin/dev.ts'];
const { scripts } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
const checks = Object.keys(scripts).filter((name) => /^(?:format|lint|types)\b/.test(name));
/** The vitest projects of the two steps of tests. */
const projects = { test: ['unit', 'smoke'], 'test:rest': ['slow-unit', 'surface', 'e2e'] };

/** Task → the commands it runs in turn; further arguments go to the last one. */
const tasks = {
  demo: [['node', ...grp, 'demo']],
  'build:manual': [['node', ...sources, 'scripts/site/main.ts']],
  'build:lab': [['node', ...sources, 'packages/console/bin/site.ts']],
  grp: [['node', ...grp]],
  check: [['turbo', 'run', 'format', 'lint', 'types', 'test', 'test:scripts']],
  test: [['vitest', 'run']],
  'test:rest': [['vitest', 'run']],
  build: [['turbo', 'run', 'build']],
  turbo: [['turbo']],
  changeset: [['changeset']], // it starts pnpm
  bench: [['node', ...sources, 'scripts/long-runs/bench.ts']],
  soak: [['node', ...sources, 'scripts/long-runs/soak.ts']],
  verify: [
    ['turbo', 'boundaries'],
    ['turbo', 'run', '--continue', ...checks],
    ['turbo', 'run', 'build'], // not beside the checks, which would see its temporary files
    ['node', ...sources, 'scripts/release/package-shape.ts'],
  ],
  pack: [
    ['turbo', 'run', 'build'],
    ['node', ...sources, 'scripts/release/pack.ts'],
  ],
  reference: [['node', ...sources, 'scripts/reference/main.ts']],
  surface: [['node', ...sources, 'scripts/surface/main.ts']],
  proto: [['node', ...sources, 'scripts/build/proto.ts']],
  fix: [
    ['oxlint', '--fix'],
    ['oxfmt', '.'],
  ],
};
// Each generator reads what the earlier ones write. The chat's reflection schema is built from the output of `proto`, and
// the reference of routes from the record that `surface` writes.
const chatSchema = ['vitest', 'run', 'packages/chat/test/schema.test.ts', '--update'];
tasks.generate = [...tasks.proto, chatSchema, ...tasks.surface, ...tasks.reference];
// Their earlier names.
Object.assign(tasks, { docs: tasks['build:manual'], site: tasks['build:lab'] });

const [task, ...rest] = process.argv.slice(2);
if (task === undefined || !Object.hasOwn(tasks, task)) {
  fail(`usage: node scripts/run.mjs ${Object.keys(tasks).join('|')} [arguments]`, 2);
}

// How hints spell the command, for whoever types it through npm.
const invocation = ['grp', 'demo'].includes(task) ? { GRP_INVOCATION: 'npm run grp --' } : {};
// The steps of tests start the installed command. A file that the command line names is quicker from sources.
const isTestStep = task === 'test:rest' || (task === 'test' && rest.length === 0);
const steps = isTestStep
  ? [...tasks.build, ['vitest', 'run', ...projects[task].map((name) => `--project=${name}`)]]
  : tasks[task];
const given = task === 'check' ? checkFilters(rest) : rest;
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
  const code = await run(command, last ? [...args, ...given] : args);
  if (code !== 0) process.exit(code);
}

/** Turns `[PACKAGE…] [--since COMMIT]` into the settings of turbo. Its own flags pass through. */
function checkFilters(args) {
  const words = args.flatMap((word) => word.split(/(?<=^--since)=/));
  if (words.includes('--since')) process.env.TURBO_SCM_BASE = words.splice(words.indexOf('--since'), 2)[1];
  const flags = words.filter((word) => word.startsWith('-'));
  const names = words.filter((word) => !flags.includes(word)).map((name) => `--filter=...@grp/${basename(name)}`);
  if (names.length === 0) requireChange(process.env.TURBO_SCM_BASE ?? 'main');
  return [...flags, ...(names.length === 0 ? ['--affected'] : ['--filter=//', ...names])];
}

/** Without a change, as after a commit on `main`, turbo would check nothing and report success. */
function requireChange(since) {
  const git = (...args) => spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  if (git('diff', '--quiet', '--merge-base', since).status === 0 && git('status', '--porcelain').stdout === '') {
    fail(`Nothing differs from ${since}. Name a package or a commit: npm run check -- swim, or -- --since HEAD~1`, 2);
  }
}

function run(command, args) {
  return new Promise((resolve) => {
    // On Windows, the tools are `.cmd` files, which only a shell starts. It would split an argument at its spaces.
    const needsShell = windows && command !== 'node';
    const words = needsShell ? args.map((word) => `"${word.replaceAll('"', '""')}"`) : args;
    const child = spawn(command, words, { cwd: root, env, stdio: 'inherit', shell: needsShell });
    // On a terminal the child gets Ctrl-C itself; a signal sent to this process alone must be handed on.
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
