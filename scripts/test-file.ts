// Runs before each file of tests with real processes.
import { ownPorts } from '@grp/testkit/free-ports';

// For `--base-port 0`, in this process and in those that it starts.
process.env['GRP_FREE_PORTS'] = await ownPorts();
