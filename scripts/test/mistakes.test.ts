import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readMistakes } from './soak/support/mistakes.ts';
import { Mutator, type Mutant } from './soak/support/mutator.ts';

const mistakes = readMistakes();
const check = (patches: readonly string[]) =>
  spawnSync('git', ['apply', '-C1', '--check', ...patches], { encoding: 'utf8' });

/** Patches that apply. Git can check several at once if each changes other files. */
function thatApply(): ReadonlySet<string> {
  const rounds: { readonly changed: Set<string>; readonly patches: string[] }[] = [];
  for (const { file } of mistakes) {
    const changed = [...readFileSync(file, 'utf8').matchAll(/^--- a\/(.+)$/gm)].map(([, name = '']) => name);
    let round = rounds.find((one) => !changed.some((name) => one.changed.has(name)));
    if (round === undefined) rounds.push((round = { changed: new Set(), patches: [] }));
    for (const name of changed) round.changed.add(name);
    round.patches.push(file);
  }
  return new Set(rounds.flatMap(({ patches }) => (check(patches).status === 0 ? patches : [])));
}
const applying = thatApply();

test.each(mistakes)('the mistake $name can be planted, and names the test that notices it', (mistake) => {
  const { file, test: noticing, text } = mistake;
  const { status, stderr } = applying.has(file) ? { status: 0, stderr: '' } : check([file]);
  const advice = 'Its rule has moved: plant the mistake in the new code, and replace the diff by that of `git diff`.';
  expect(status, `${file} no longer applies. ${advice}\n${stderr}`).toBe(0);
  const isExplained = noticing === undefined ? /^Not noticed: /m.test(text) : existsSync(noticing);
  expect(isExplained, `${file} must name a test file that exists, or say after "Not noticed:" what else protects`).toBe(
    true,
  );
});

test('a mutation changes comparisons, conditions, numbers and statements inside functions', () => {
  const mutants: Mutant[] = [];
  const source = `const max: number = 4;
function add(list: number[], one: number): void {
  if (one <= max && list.length > 0) list.push(one + 1);
}`;
  const { text } = new Mutator('packages/x/src/a.ts', source, mutants);
  expect(text.startsWith('const max: number = 4;')).toBe(true);
  expect(new Set(mutants.map(({ place }) => place))).toEqual(new Set(['x/src/a.ts:3']));
  expect(mutants.map(({ change }) => change).toSorted()).toEqual([
    '0 → 1',
    '1 → 2',
    'list.length > 0 → list.length >= 0',
    'list.length > 0 → true',
    'one + 1 → one',
    'one <= max && list.length > 0 → false',
    'one <= max && list.length > 0 → true',
    'one <= max → one < max',
    'one <= max → true',
    'without list.push(one + 1);',
  ]);
});
