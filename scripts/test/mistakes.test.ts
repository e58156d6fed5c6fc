// Checks that every planted mistake still fits the code. Running their tests takes much longer: `npm run soak -- mistakes`.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { applyPatch, readMistakes } from './soak/support/mistakes.ts';

const mistakes = readMistakes();

test.each(mistakes)('the mistake $name can be planted, and names the test that notices it', (mistake) => {
  const { file, test: noticing, text } = mistake;
  const advice =
    'If its rule has moved, plant the mistake in the new code, and replace the diff with that of `git diff`.';
  expect(() => applyPatch(readFileSync(file, 'utf8')), `${file} no longer applies. ${advice}`).not.toThrow();
  const isExplained = noticing === undefined ? /^Not noticed: /m.test(text) : existsSync(noticing);
  expect(isExplained, `${file} must name a test file that exists, or say after "Not noticed:" what else protects`).toBe(
    true,
  );
});

// A mistake that uses a renamed variable would make its test fail for the wrong reason, even if the error is caught.
test('no mistake uses an undefined name or breaks the syntax', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'grp-mistakes-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const config = {
    categories: { correctness: 'off' },
    env: { builtin: true, node: true },
    rules: { 'no-undef': 'error' },
  };
  writeFileSync(join(cwd, '.oxlintrc.json'), JSON.stringify(config));
  for (const { name, file } of mistakes) {
    for (const [path, text] of applyPatch(readFileSync(file, 'utf8'))) {
      writeFileSync(join(cwd, `${name.replace('/', '.')}.${basename(path)}`), text);
    }
  }

  const args = [resolve('node_modules/oxlint/bin/oxlint'), '--format=json'];
  const { stdout } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' });
  const { diagnostics } = JSON.parse(stdout) as { diagnostics: { filename: string; message: string }[] };
  expect(diagnostics.map(({ filename, message }) => `${filename}: ${message}`)).toEqual([]);
});

describe('a patch', () => {
  const patch = [
    'diff --git a/vote.ts b/vote.ts',
    '--- a/vote.ts',
    '+++ b/vote.ts',
    '@@ -1,4 +1,3 @@',
    ' state.vote = from;',
    ' // the old wording',
    '-save(state); // an old remark',
    '+skip(state);',
    ' respond(state);',
  ].join('\n');
  const planted = (...lines: string[]) => applyPatch(patch, () => lines.join('\n')).get('vote.ts');

  test('applies after its comments were reworded, and keeps the new ones', () => {
    const comment = ['', '/**', ' * The new wording.', ' */'];
    expect(planted('state.vote = from; // new', ...comment, 'save(state);', 'respond(state);')).toBe(
      ['state.vote = from; // new', ...comment, 'skip(state);', 'respond(state);'].join('\n'),
    );
  });

  test('is refused if it matches two places', () => {
    const rule = ['state.vote = from;', 'save(state);', 'respond(state);'];
    expect(() => planted(...rule, ...rule)).toThrow('matches 2 places');
  });

  test('is refused if its line is only found among other code', () => {
    expect(() => planted('state.term++;', 'save(state);', 'respond(state);')).toThrow('matches no place');
  });
});
