// Vitest's global set-up for the end-to-end tests. It runs once, and passes its results on in environment variables:
// - `TEST_GRP`: the arguments with which Node.js starts the `grp` command, as JSON.
// - `TEST_INSTALLED`: the directory for the run's shared installation of the command.
// - `TEST_TMPDIRS`: a temporary directory on disk, and one in memory if possible, as JSON.
import { existsSync, mkdtempSync, statfsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { install, packageIn } from '../../packages/cli/test/support/installed.ts';

/**
 * With `TEST_BUILT`, the tests run the built command, and otherwise the sources. The built command is packed and
 * installed first, except for the smoke test, which would take twice as long. Returns the teardown function.
 */
export async function setup(project: TestProject): Promise<(() => Promise<void>) | undefined> {
  // Vitest calls this once for each project, but all projects share the first call's installation.
  if (process.env['TEST_RUN_PID'] === String(process.pid)) return undefined;
  process.env['TEST_RUN_PID'] = String(process.pid);

  const run = mkdtempSync(join(tmpdir(), 'grp-run-'));
  const folder = join(run, 'installed');
  process.env['TEST_INSTALLED'] = folder;
  const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  let args = [...sources, join(import.meta.dirname, '../../packages/cli/bin/dev.ts')];
  if (process.env['TEST_BUILT'] && project.name === 'smoke') {
    args = [join(import.meta.dirname, '../../packages/cli/bin/run.js')];
  } else if (process.env['TEST_BUILT']) {
    await install(folder);
    args = [join(packageIn(folder), 'dist/node_modules/@grp/cli/bin/run.js')];
  }
  process.env['TEST_GRP'] = JSON.stringify(args);
  const memory = hasMemoryDisk() ? mkdtempSync('/dev/shm/grp-run-') : run;
  process.env['TEST_TMPDIRS'] = JSON.stringify({ disk: tmpdir(), memory: memory === run ? tmpdir() : memory });
  return async () => {
    delete process.env['TEST_RUN_PID'];
    for (const one of [run, memory]) await rm(one, { recursive: true, force: true, maxRetries: 3 });
  };
}

/** Whether the tmpfs `/dev/shm` has more than 4 GiB free. In a container, it often has only 64 MB. */
function hasMemoryDisk(): boolean {
  if (process.platform !== 'linux' || !existsSync('/dev/shm')) return false;
  const { bavail, bsize } = statfsSync('/dev/shm');
  return bavail * bsize > 2 ** 32;
}
