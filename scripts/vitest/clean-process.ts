// Runs before each test file, so that its results depend neither on the caller's shell nor on earlier files, with which
// it shares a process.
import { warned } from '../../packages/core/src/edge/guard.ts';

/** The variables that control tests. Any other `GRP_*` variable would change the commands and nodes under test. */
const switches = /^GRP_(?:LONG|NO_RETRY|GOLDEN|SEEDS?|ROT_SEED|RELEASE|CHROMIUM|TEST_NODE)$/;

for (const name of Object.keys(process.env)) {
  if (/^GRP_/i.test(name) && !switches.test(name)) delete process.env[name];
}

// grp emits some warnings only once per process.
warned.clear();
