import { execFile } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { readPrograms, projectForPrograms, withFreePorts } from '../release/readme-programs.ts';

const root = join(import.meta.dirname, '../..');
/** `npm test` has built the packages, which then load faster. */
const conditions = process.env['TEST_BUILT'] === undefined ? ['--conditions=@grp/source'] : [];

/** Runs a program of a page in a directory of its own, and returns what it has printed. */
async function runProgram(code: string): Promise<string> {
  const cwd = projectForPrograms();
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  writeFileSync(join(cwd, 'program.ts'), await withFreePorts(code));
  const { stdout } = await promisify(execFile)(process.execPath, [...conditions, 'program.ts'], {
    cwd,
    timeout: 150_000,
  });
  return stdout;
}

test.each([
  ['service.md', /services\/api|openSwim/, ["[ '10.0.0.1:8080' ]\n", "[ 'http://10.0.0.1:8080' ]\n"]],
  ['service.md', /Dear Ann/, ['Dear Ann\n']],
  ['roles.md', /./, ['blue\n', '', '']],
  ['systems/files.md', /range/, ['text/plain bytes 2-5/10\n2345\n']],
])('the programs of %s with %s print their result, and end', { timeout: 300_000 }, async (page, wanted, expected) => {
  const outputs: string[] = [];
  for (const { code } of readPrograms(join(root, 'docs', page))) {
    if (wanted.test(code)) outputs.push(await runProgram(code));
  }
  expect(outputs).toEqual(expected);
});
