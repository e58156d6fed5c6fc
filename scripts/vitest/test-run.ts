// Runs once, before the tests with real processes.
import { existsSync, mkdtempSync, statfsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { install, packageIn } from '../../packages/cli/test/support/installed.ts';

/** Says how tests start `grp`: as it is installed in a run of all tests, and otherwise from the sources. */
export async function setup(): Promise<(() => Promise<void>) | undefined> {
  // Vitest calls this for each project, and they share one installation.
  if (process.env['TEST_RUN_PID'] === String(process.pid)) return undefined;
  process.env['TEST_RUN_PID'] = String(process.pid);

  const run = mkdtempSync(join(tmpdir(), 'grp-run-'));
  const folder = join(run, 'installed');
  process.env['TEST_INSTALLED'] = folder;
  const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  let args = [...sources, join(import.meta.dirname, '../../packages/cli/bin/dev.ts')];
  if (process.env['TEST_BUILT']) {
    await install(folder);
    args = [join(packageIn(folder), 'dist/grp.js')];
  }
  process.env['TEST_GRP'] = JSON.stringify(args);
  const memory = hasMemoryDisk() ? mkdtempSync('/dev/shm/grp-run-') : run;
  process.env['TEST_TMPDIRS'] = JSON.stringify({ disk: tmpdir(), memory: memory === run ? tmpdir() : memory });
  return async () => {
    delete process.env['TEST_RUN_PID'];
    for (const one of [run, memory]) await rm(one, { recursive: true, force: true, maxRetries: 3 });
  };
}

/** Containers often have only 64 MB there. */
function hasMemoryDisk(): boolean {
  if (process.platform !== 'linux' || !existsSync('/dev/shm')) return false;
  const { bavail, bsize } = statfsSync('/dev/shm');
  return bavail * bsize > 2 ** 32;
}
