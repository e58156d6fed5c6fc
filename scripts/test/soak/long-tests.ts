// `npm run soak -- long-tests`: the tests that `npm test` leaves out or shortens, because they take minutes. Each of these
// files says what it does with `GRP_LONG`.
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../../../', import.meta.url));
const files = globSync('packages/*/test/**/*.e2e.test.ts', { cwd: root }).filter((file) =>
  readFileSync(join(root, file), 'utf8').includes('GRP_LONG'),
);
const options = { cwd: root, stdio: 'inherit', env: { ...process.env, GRP_LONG: '1' } } as const;
// 50 nodes need both cores: beside four other files, they are not all ready in time.
for (const some of Map.groupBy(files, (file) => file.includes('many-nodes')).values())
  if (spawnSync('vitest', ['run', '--project', 'e2e', ...some], options).status !== 0) process.exitCode = 1;
