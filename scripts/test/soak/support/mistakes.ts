// Reads the planted mistakes, and applies them to source text.
//
// Each mistake is a `git diff` with an explanation in front of it. We apply it ourselves instead of calling `git apply`,
// so that comments and blank lines can be ignored. Rewording a comment then never breaks a patch.
import { globSync, readFileSync } from 'node:fs';

/** A patch that breaks one rule of a protocol. The text before the diff explains it. */
export interface Mistake {
  /** The package whose rule it breaks, and the name of the patch: `raft/vote-not-saved`. */
  readonly name: string;
  readonly file: string;
  /** The test file that fails with it; undefined: no test does, and the text says what else protects. */
  readonly test: string | undefined;
  readonly text: string;
}

/** All mistakes of the checkout in which this process runs. */
export function readMistakes(): readonly Mistake[] {
  return globSync('packages/*/test/mistakes/*.patch')
    .toSorted()
    .map((file) => {
      const [text = ''] = readFileSync(file, 'utf8').split(/^diff --git /m);
      const name = file.replace(/^packages.(.+).test.mistakes.(.+)\.patch$/, '$1/$2');
      return { name, file, test: /^Noticed by: (\S+)$/m.exec(text)?.[1], text: text.trim() };
    });
}

/**
 * Returns the new text of each file that a patch changes, by path. It writes nothing.
 * @throws Error if a hunk matches no place in its file, or more than one
 */
export function applyPatch(patch: string, read = (path: string) => readFileSync(path, 'utf8')): Map<string, string> {
  const changed = new Map<string, string>();
  for (const diff of patch.split(/^diff --git .*\n/m).slice(1)) {
    const [head = '', ...hunks] = diff.split(/^@@ .*\n/m);
    const path = /^--- a\/(.+)$/m.exec(head)?.[1] ?? '';
    const lines = hunks.reduce(applyHunk, (changed.get(path) ?? read(path)).split('\n'));
    changed.set(path, lines.join('\n'));
  }
  return changed;
}

/** A line of a hunk, split into its first character (a space, `-` or `+`) and the rest. */
interface HunkLine {
  readonly sign: string;
  readonly text: string;
}

/**
 * Finds the one place where a hunk belongs, and changes it. Like `git apply -C1`, this tolerates changes near the rule: it
 * tries the whole context first, and then less and less of it, down to one line of code on each side.
 */
function applyHunk(source: readonly string[], hunk: string): string[] {
  const lines = hunk
    .split('\n')
    .map((line) => ({ sign: line.slice(0, 1), text: line.slice(1) }))
    .filter(({ text }) => codeOf(text) !== '');
  const code = source.map((line, index) => ({ index, text: codeOf(line) })).filter(({ text }) => text !== '');
  const first = lines.findIndex(({ sign }) => sign !== ' ');
  const last = lines.findLastIndex(({ sign }) => sign !== ' ');

  for (let context = Math.max(first, lines.length - 1 - last, 1); context >= 1; context--) {
    const trimmed = lines.slice(Math.max(0, first - context), last + 1 + context);
    const expected = trimmed.filter(({ sign }) => sign !== '+').map(({ text }) => codeOf(text));
    const starts = [...code.keys()].filter((at) => expected.every((text, offset) => code[at + offset]?.text === text));
    if (starts.length > 1) {
      throw new Error(`This hunk matches ${starts.length} places, so it needs more context:\n${hunk}`);
    }
    if (starts[0] === undefined) continue;
    const matched = code.slice(starts[0], starts[0] + expected.length).map(({ index }) => index);
    return rewrite(source, trimmed, matched);
  }
  throw new Error(`This hunk matches no place:\n${hunk}`);
}

/** @param matched for each line of the hunk that is kept or removed, its index in `source` */
function rewrite(source: readonly string[], hunk: readonly HunkLine[], matched: readonly number[]): string[] {
  const remaining = [...matched];
  let next = matched[0] as number;
  const result = source.slice(0, next);
  for (const { sign, text } of hunk) {
    if (sign === '+') {
      result.push(text);
      continue;
    }
    const index = remaining.shift() as number;
    result.push(...source.slice(next, sign === '-' ? index : index + 1));
    next = index + 1;
  }
  return [...result, ...source.slice(next)];
}

/** The code of a line without its comment. Returns an empty string if the line has no code. */
function codeOf(line: string): string {
  const isComment = /^\s*(?:\/\/|\/\*(?!.*\*\/\s*\S)|\*(?:\s|\/|$))/.test(line);
  return isComment ? '' : line.replace(/ \/\/ .*$/, '').trimEnd();
}
