// Runs before each file of tests. Otherwise, a warning that comes only once would depend on the order of the files.
import { warned } from '../../packages/core/src/edge/guard.ts';

warned.clear();
