import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

function run(name: string): string {
  const file = fileURLToPath(new URL(`../examples/${name}`, import.meta.url));
  const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  return execFileSync(process.execPath, [...flags, file], { encoding: 'utf8', timeout: 60_000 });
}

test('the guide’s ordering with a tracker continues in a new session', () => {
  const lines = run('ordering-with-tracker.ts').split('\n');
  expect(lines).toEqual(expect.arrayContaining(['ann reads: still there?', 'bob reads: still there?']));
  const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');
  expect(read('../../../docs/systems/messenger.md')).toContain(read('../examples/ordering-with-tracker.ts'));
});

test('the README’s example says what it promises', () => {
  expect(run('tea.ts')).toBe('1 ann: milk?\n2 bob: just a little\n');
});
