import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readMistakes } from './soak/support/mistakes.ts';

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
