// The vitest configuration that the repository's root and all packages share, through `testsIn`.
//
// It sorts the test files into vitest projects by two criteria: whether they use real sockets and processes (`e2e`) or
// not (`unit`), and how long they take. The reporters and set-up files are in `scripts/vitest`.
import { availableParallelism } from 'node:os';
import { join, relative } from 'node:path';
import type { TestUserConfig, ViteUserConfig } from 'vitest/config';
import { longFiles } from './long-files.ts';
import { LongestFirst } from './longest-first.ts';
import { slowFiles } from './slow-files.ts';

const root = join(import.meta.dirname, '../../../..');
const script = (name: string): string => join(root, 'scripts/vitest', name);

const conditions = ['@grp/source', 'node', 'import', 'default'];
const shared = {
  // Let Node.js load the modules natively. Vite's module runner turns each use of an import into a call, which slows
  // simulations down by 15%.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  execArgv: ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'],
  // Our modules keep no state, and reloading them for each test file would add half a minute.
  isolate: false,
  hookTimeout: 60_000,
};

/** The settings for tests that open no sockets and use virtual time: state machines, codecs and simulations. */
const unit = {
  ...shared,
  setupFiles: script('clean-process.ts'),
  execArgv: [
    ...shared.execArgv,
    '--disable-warning=GrpWarning', // Many tests provoke these warnings. Listeners still receive them.
    '--min-semi-space-size=64', // Simulations allocate heavily, so a small heap would be collected too often.
    '--initial-old-space-size=768',
    // By default, V8 collects the whole heap after every 64 MiB of buffers, which a few simulated disks allocate.
    '--external-memory-accounted-in-global-limit',
    '--no-memory-reducer',
    // Many short tests share a process, so keep compiled code, and optimize only what is really hot.
    '--no-flush-bytecode',
    '--invocation-count-for-maglev=1500',
    '--invocation-count-for-turbofan=30000',
  ],
  testTimeout: 180_000, // Simulations take five times as long on a busy machine.
  expect: { poll: { timeout: 60_000, interval: 20 } },
  maxWorkers: 2, // By default, vitest would use only one worker on two cores.
  sequence: { groupOrder: 0 },
} satisfies TestUserConfig;

/**
 * The settings for tests with real sockets and processes. Three files at a time keep two slow cores busy, and more
 * would starve the clusters that the tests start. Time limits in these tests must allow for the load from other files.
 */
const e2e = {
  ...shared,
  pool: 'forks',
  globalSetup: script('test-run.ts'),
  setupFiles: [script('clean-process.ts'), script('test-file.ts')],
  // With the compile cache, a process that runs from the sources starts a third sooner. The unit tests run first, and
  // have already filled the cache.
  env: { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node') },
  maxWorkers: availableParallelism() > 2 ? 5 : 3,
  // The summary at the end of a run lists each test that needed a retry.
  retry: process.env['GRP_NO_RETRY'] ? 0 : 1,
  // That summary shows only an assertion's message, so the message must be long enough to include the values.
  chaiConfig: { truncateThreshold: 250 },
  testTimeout: 120_000,
  expect: { poll: { timeout: 60_000, interval: 100 } },
  sequence: { groupOrder: 1 },
} satisfies TestUserConfig;

/**
 * Runs a project in the same group of workers as the unit tests. The smoke test is a single file, so it would leave a
 * core idle if it ran on its own.
 */
const besideUnit = { maxWorkers: unit.maxWorkers, sequence: unit.sequence };

const allFiles = ['packages/*/test/**/*.test.ts', 'scripts/test/**/*.test.ts'];
const e2eFiles = allFiles.map((pattern) => pattern.replace('.test.', '.e2e.test.'));
const smokeFile = 'packages/cli/test/systems.e2e.test.ts';

/** Each test file belongs to exactly one project. CONTRIBUTING.md says which command runs which projects. */
export const projects = [
  { ...unit, name: 'unit', include: allFiles, exclude: [...e2eFiles, ...slowFiles, ...longFiles] },
  { ...e2e, ...besideUnit, name: 'smoke', include: [smokeFile], exclude: [], retry: 0 },
  { ...unit, name: 'slow-unit', include: slowFiles, exclude: [] },
  { ...e2e, name: 'e2e', include: e2eFiles, exclude: [...longFiles, smokeFile] },
  { ...unit, name: 'long-unit', include: longFiles, exclude: e2eFiles },
  { ...e2e, name: 'long-e2e', include: longFiles.filter((pattern) => pattern.includes('.e2e.')), exclude: [] },
];

/** Returns the configuration for the tests in `directory`, which is the repository's root or a package. */
export function testsIn(directory: string): ViteUserConfig {
  const path = relative(root, directory).replaceAll('\\', '/');
  const prefix = new RegExp(path === '' ? '^' : `^(?:${path}|packages/\\*)/`);
  // Keeps the patterns that apply to this directory, and makes them relative to it.
  const below = (patterns: readonly string[]): string[] =>
    patterns.filter((pattern) => prefix.test(pattern)).map((pattern) => pattern.replace(prefix, ''));
  // `TEST_BUILT` is set by the large runs, which build the `grp` command first. They have hundreds of files, so report
  // their progress periodically instead of printing a line for each file.
  const progress = process.env['TEST_BUILT'] ? script('progress.ts') : 'default';

  return {
    resolve: { conditions },
    ssr: { resolve: { conditions, externalConditions: conditions } },
    test: {
      disableConsoleIntercept: true, // Otherwise, oclif's output capture would see nothing.
      reporters: [progress, script('closing-line.ts'), script('watchdog.ts')],
      sequence: { sequencer: LongestFirst },
      coverage: { provider: 'v8', include: below(['packages/*/src/**/*.ts']) },
      projects: projects.map((one) => ({ test: { ...one, include: below(one.include), exclude: below(one.exclude) } })),
    },
  };
}
