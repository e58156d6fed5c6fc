// Runs before each file of tests with real processes.
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { ownPorts } from '@grp/testkit/free-ports';
import { expect } from 'vitest';

/**
 * These files open hundreds of stores and do not judge the disk. Their temporary directories are in a tmpfs if there is
 * one, where an fsync takes no time.
 */
const withoutDisk = ['wrong-calls', 'convention', 'options', 'unusual-calls', 'every-command', 'released'];

// For `--base-port 0`, in this process and in those that it starts.
process.env['GRP_FREE_PORTS'] = await ownPorts();
// The command keeps keys and completion scripts there, by default in the home directory.
for (const name of ['XDG_STATE_HOME', 'XDG_CACHE_HOME']) {
  process.env[name] = join(process.env['TEST_INSTALLED'] as string, '..', randomUUID());
}

const { disk, memory } = JSON.parse(process.env['TEST_TMPDIRS'] as string) as Readonly<Record<string, string>>;
const { testPath = '' } = expect.getState();
process.env['TMPDIR'] = withoutDisk.some((name) => testPath.endsWith(`/${name}.e2e.test.ts`)) ? memory : disk;
