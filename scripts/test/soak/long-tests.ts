// `npm run soak -- long-tests`: the tests that `.ci/run` leaves out or shortens. These are the files of `longFiles`, and
// those that import `@grp/testkit/long`.
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { longFiles } from '@grp/testkit/vitest/long-files';

const shortened = globSync('{packages/*,scripts}/test/**/*.test.ts').filter((file) =>
  readFileSync(file, 'utf8').includes("from '@grp/testkit/long'"),
);
const files = new Set([...globSync([...longFiles]), ...shortened]);
const options = { stdio: 'inherit', env: { ...process.env, GRP_LONG: '1', TEST_BUILT: '1' } } as const;
// As in `npm run test:rest`, the tests start the installed command.
if (spawnSync('turbo', ['run', 'build'], { stdio: 'inherit' }).status !== 0) process.exit(1);
// 50 nodes need both cores: beside four other files, they are not all ready in time.
for (const some of Map.groupBy(files, (file) => file.includes('many-nodes')).values()) {
  if (spawnSync('vitest', ['run', ...some], options).status !== 0) process.exitCode = 1;
}
