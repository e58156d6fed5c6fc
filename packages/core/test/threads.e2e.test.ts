// Node.js compares the options of a thread with those of its process, so each case needs a process.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';

const inThread = 'console.log(JSON.stringify([globalThis.isTraced ?? false, process.env.NODE_OPTIONS]))';
const program = `
  const { ownThreadOptions } = require(${JSON.stringify(join(import.meta.dirname, '../src/edge/threads.ts'))});
  new (require('node:worker_threads').Worker)('${inThread}', { eval: true, ...ownThreadOptions() });`;

test.each([
  ['--require "./a tracer.cjs" --use-openssl-ca', ''],
  [' --use-openssl-ca  --title=shop ', ' --use-openssl-ca  --title=shop '],
  [
    '--title shop -C mine "--require=./a tracer.cjs" --dns-result-order ipv4first',
    '-C mine --dns-result-order ipv4first',
  ],
  ['--max_old_space_size=512 --import="./a tracer.cjs" --openssl-legacy-provider', '--max_old_space_size=512'],
])('with NODE_OPTIONS=%s, a thread starts without the preloaded module', async (given, kept) => {
  const cwd = await temporaryFolder();
  writeFileSync(join(cwd, 'a tracer.cjs'), 'globalThis.isTraced = true;');
  const env = { ...process.env, NODE_OPTIONS: given };
  expect(JSON.parse(execFileSync(process.execPath, ['-e', program], { cwd, env, encoding: 'utf8' }))).toEqual([
    false,
    kept,
  ]);
});
