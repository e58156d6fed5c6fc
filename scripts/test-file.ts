// Runs before each file of tests with real processes.
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { ownPorts } from '@grp/testkit/free-ports';

// For `--base-port 0`, in this process and in those that it starts.
process.env['GRP_FREE_PORTS'] = await ownPorts();
// The command keeps keys and completion scripts there, by default in the home folder.
for (const name of ['XDG_STATE_HOME', 'XDG_CACHE_HOME'])
  process.env[name] = join(process.env['TEST_INSTALLED'] as string, '..', randomUUID());
