import { testsIn } from '@grp/testkit/vitest/config';

export default testsIn(import.meta.dirname);
