import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { filesNamed, judge, type Outcome } from './soak/support/old-tests.ts';
import { withStableImports } from './soak/support/stable-imports.ts';

const file = 'kv/test/lock.test.ts';
const failure: Outcome = { file, title: 'a lock ends', status: 'failed', problem: 'expected 1 to be 2' };
const meant = { file, title: 'a lock ends', why: 'It ended too late.' };

test('a failed test of a release is excused by its file and its whole title', () => {
  expect(judge([failure], [meant]).problems).toEqual([]);
  for (const other of [{ title: 'a lock' }, { title: '' }, { file: 'lock.test.ts' }]) {
    expect(judge([failure], [{ ...meant, ...other }]).problems[0]).toContain(failure.problem);
  }
});

test('no reason excuses a file that does not load', () => {
  expect(judge([{ ...failure, title: '' }], [{ ...meant, title: '' }]).problems).toHaveLength(1);
});

test('an excuse for a test that passes is a problem', () => {
  expect(judge([{ ...failure, status: 'passed' }], [meant]).problems).toEqual([expect.stringContaining('Remove it')]);
});

test('a lost export is a problem', () => {
  const problem = "The requested module '@grp/raft/protocol' does not provide an export named 'Overseer'";
  expect(judge([{ ...failure, problem }], []).problems).toHaveLength(1);
});

test('tests are chosen by package or path, and a name without tests is refused', () => {
  const all = [file, 'kv-server/test/role.test.ts'];
  expect([filesNamed(all, ['kv']), filesNamed(all, [`packages/${file}`])]).toEqual([[file], [file]]);
  expect(() => filesNamed(all, ['kv', 'rafts'])).toThrow('no tests in packages/rafts');
});

/** The new text of a test of a release whose stable entry has only `connectKv`; undefined: the test is left out. */
async function rewritten(text: string, helper = ''): Promise<string | undefined> {
  const root = await temporaryFolder();
  const path = (name: string): string => join(root, 'packages/kv', name);
  mkdirSync(dirname(path('test/a.test.ts')), { recursive: true });
  writeFileSync(path('test/a.test.ts'), text);
  writeFileSync(path('test/helper.ts'), helper);

  const sources = new Map(Object.entries({ '@grp/kv': path('src/index.ts'), '@grp/kv/internal': path('src/own.ts') }));
  const stable = new Map([[path('src/index.ts'), { name: '@grp/kv', values: ['connectKv'] }]]);
  return withStableImports({ root, sources, stable }, path('test/a.test.ts'))?.get(path('test/a.test.ts'));
}

test('a stable name is imported from its entry, wherever its file has moved', async () => {
  const text = await rewritten("import {\n  connectKv as connect,\n  type Own,\n} from '../src/http/connect.ts';");
  expect(text).toBe("import { connectKv as connect } from '@grp/kv'; \n\n\n");
});

test.each([
  "import { connectKv } from '../src/index.ts';",
  "import type { Own } from '../src/own.ts';",
  "import { expect } from 'vitest';",
])('a test runs with %s', async (text) => {
  expect(await rewritten(text)).toBe(text);
});

test.each([
  "import { connectKv, placeOf } from '../src/http/connect.ts';",
  "import { placeOf } from '@grp/kv/internal';",
  "import * as all from '../src/http/connect.ts';",
  "const all = await import('../src/http/connect.ts');",
])('a test is left out if it or its helper has %s', async (text) => {
  expect(await rewritten(text)).toBeUndefined();
  expect(await rewritten("import { help } from './helper.ts';", text)).toBeUndefined();
});
