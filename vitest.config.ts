import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { LongestFirst } from './packages/testkit/lib/vitest/longest-first.ts';
import { filesOf, type Step } from './packages/testkit/lib/vitest/long-files.ts';

const conditions = ['@grp/source', 'node', 'import', 'default'];
const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
// Node.js loads the modules itself. Vite would make each use of an import a call, which costs 15 % in simulations.
const native = { experimental: { viteModuleRunner: false, nodeLoader: false }, execArgv: sources };

const step = (process.env['TEST_STEP'] ?? 'named') as Step;
delete process.env['TEST_STEP']; // some tests start vitest themselves
const files = filesOf(step);

export default defineConfig({
  resolve: { conditions },
  ssr: { resolve: { conditions, externalConditions: conditions } },
  test: {
    disableConsoleIntercept: true, // oclif's output capture sees nothing otherwise
    reporters: [
      step === 'named' ? 'default' : './scripts/vitest/progress.ts',
      './scripts/vitest/closing-line.ts',
      './scripts/vitest/watchdog.ts',
    ],
    sequence: { sequencer: LongestFirst },
    coverage: { provider: 'v8', include: ['packages/*/src/**/*.ts'] },
    projects: [
      {
        // Rules, codecs, machines and the simulator: virtual time, no sockets.
        test: {
          name: 'unit',
          ...native,
          ...files.unit,
          setupFiles: './scripts/vitest/forget-warnings.ts',
          execArgv: [...sources, '--disable-warning=GrpWarning'], // many tests provoke them, and listeners still get them
          testTimeout: 180_000, // simulations take five times as long on a busy machine
          hookTimeout: 60_000,
          expect: { poll: { timeout: 60_000, interval: 20 } },
          maxWorkers: 2, // vitest would take one on two cores
          isolate: false, // modules here keep no state, and to load them again for each file takes half a minute
          sequence: { groupOrder: 0 },
        },
      },
      {
        // Real sockets and real processes, which mostly wait: five files at a time keep two cores busy, and no limit in a
        // test may be so tight that a neighbour's work breaks it.
        test: {
          name: 'e2e',
          ...native,
          ...files.e2e,
          pool: 'forks',
          globalSetup: './scripts/vitest/test-run.ts',
          setupFiles: ['./scripts/vitest/forget-warnings.ts', './scripts/vitest/test-file.ts'],
          env: {
            // Processes that run from sources start in two thirds of the time. The unit tests have filled this directory.
            NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/node'),
          },
          maxWorkers: 5,
          isolate: false, // as above
          // The last lines of a run name each test that needed a second try.
          retry: step === 'first' || process.env['GRP_NO_RETRY'] ? 0 : 1,
          chaiConfig: { truncateThreshold: 250 }, // those lines show only the message, so it must contain the values
          testTimeout: 120_000,
          hookTimeout: 60_000,
          expect: { poll: { timeout: 60_000, interval: 100 } },
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
