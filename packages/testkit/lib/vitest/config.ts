// The vitest configuration of the root and of each package. Its reporters and set-up files are in `scripts/vitest`.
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
  // Node.js loads the modules itself. Vite would make each use of an import a call, which costs 15 % in simulations.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  execArgv: ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'],
  isolate: false, // modules here keep no state, and to load them again for each file takes half a minute
  hookTimeout: 60_000,
};

/** Rules, codecs, machines and the simulator: virtual time, no sockets. */
const unit = {
  ...shared,
  setupFiles: script('forget-warnings.ts'),
  execArgv: [
    ...shared.execArgv,
    '--disable-warning=GrpWarning', // many tests provoke them, and listeners still get them
    '--min-semi-space-size=64', // simulations create much garbage, and a small heap is collected too often
    '--initial-old-space-size=768',
  ],
  testTimeout: 180_000, // simulations take five times as long on a busy machine
  expect: { poll: { timeout: 60_000, interval: 20 } },
  maxWorkers: 2, // vitest would take one on two cores
  sequence: { groupOrder: 0 },
} satisfies TestUserConfig;

/**
 * Real sockets and real processes. Three files at a time keep two slow cores busy, and more would starve their clusters.
 * No limit in a test may be so tight that a neighbour's work breaks it.
 */
const e2e = {
  ...shared,
  pool: 'forks',
  globalSetup: script('test-run.ts'),
  setupFiles: [script('forget-warnings.ts'), script('test-file.ts')],
  // Processes that run from sources start in two thirds of the time. The unit tests have filled this directory.
  env: { NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node') },
  maxWorkers: availableParallelism() > 2 ? 5 : 3,
  retry: process.env['GRP_NO_RETRY'] ? 0 : 1, // the last lines of a run name each test that needed a second try
  chaiConfig: { truncateThreshold: 250 }, // those lines show only the message, so it must contain the values
  testTimeout: 120_000,
  expect: { poll: { timeout: 60_000, interval: 100 } },
  sequence: { groupOrder: 1 },
} satisfies TestUserConfig;

/** A single file would leave a core idle, so it takes one of the workers of the unit tests. */
const besideUnit = { maxWorkers: unit.maxWorkers, sequence: unit.sequence };

const allFiles = ['packages/*/test/**/*.test.ts', 'scripts/test/**/*.test.ts'];
const e2eFiles = allFiles.map((pattern) => pattern.replace('.test.', '.e2e.test.'));
const smokeFile = 'packages/cli/test/systems.e2e.test.ts';
const surfaceFile = 'scripts/test/surface.test.ts';

/** Each file of tests is in exactly one project. CONTRIBUTING.md says which command runs which. */
export const projects = [
  { ...unit, name: 'unit', include: allFiles, exclude: [...e2eFiles, ...slowFiles, ...longFiles, surfaceFile] },
  { ...e2e, ...besideUnit, name: 'smoke', include: [smokeFile], exclude: [], retry: 0 },
  { ...unit, name: 'slow-unit', include: slowFiles, exclude: [] },
  { ...unit, name: 'surface', include: [surfaceFile], exclude: [] },
  { ...e2e, name: 'e2e', include: e2eFiles, exclude: [...longFiles, smokeFile] },
  { ...unit, name: 'long-unit', include: longFiles, exclude: e2eFiles },
  { ...e2e, name: 'long-e2e', include: longFiles.filter((pattern) => pattern.includes('.e2e.')), exclude: [] },
];

/** The configuration for the tests below a directory, which is the root or a package. */
export function testsIn(directory: string): ViteUserConfig {
  const path = relative(root, directory).replaceAll('\\', '/');
  const prefix = new RegExp(path === '' ? '^' : `^(?:${path}|packages/\\*)/`);
  const below = (patterns: readonly string[]): string[] =>
    patterns.filter((pattern) => prefix.test(pattern)).map((pattern) => pattern.replace(prefix, ''));
  // Only a run of hundreds of files builds the command first.
  const progress = process.env['TEST_BUILT'] ? script('progress.ts') : 'default';

  return {
    resolve: { conditions },
    ssr: { resolve: { conditions, externalConditions: conditions } },
    test: {
      disableConsoleIntercept: true, // oclif's output capture sees nothing otherwise
      reporters: [progress, script('closing-line.ts'), script('watchdog.ts')],
      sequence: { sequencer: LongestFirst },
      coverage: { provider: 'v8', include: below(['packages/*/src/**/*.ts']) },
      projects: projects.map((one) => ({ test: { ...one, include: below(one.include), exclude: below(one.exclude) } })),
    },
  };
}
