import { glob, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { globalFlags } from '../src/frame/flags.ts';
import { manualRoot } from './released/last-release.ts';

/** What a command line has after `grp`, up to its end in a shell. */
function wordsOf(line: string): readonly string[] {
  const words = line.matchAll(/(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"|;&#>`)])+|[|;&#>`)]/g);
  const all = Array.from(words, ([word]) => word);
  const end = all.findIndex((word) => /^[|;&#>`)]$/.test(word));
  return end === -1 ? all : all.slice(0, end);
}

/** What is wrong with the line of a command. Undefined: nothing. */
function problemOf(words: readonly string[]): string | undefined {
  const nouns = Object.keys(COMMANDS).map((id) => id.split(':', 1)[0]);
  const [noun = '', verb = ''] = words;
  if (noun === 'help') return undefined;
  const id = [`${noun}:${verb}`, noun].find((one) => one in COMMANDS) as keyof typeof COMMANDS | undefined;
  if (id === undefined) return verb === '' && nouns.includes(noun) ? undefined : 'no such command';
  const { args, flags, strict } = COMMANDS[id];
  const known = Object.entries({ ...flags, ...globalFlags });
  // The role of a file brings flags of its own.
  const hasOwnRole = words.some((word, at) => words[at - 1] === '--role' && word.includes('/'));
  let given = 0;
  for (let at = id.split(':').length; at < words.length; at++) {
    const word = words[at] as string;
    if (word === '--') return undefined;
    const flag = /^--?[a-z]/.test(word) ? word.split('=', 1)[0] : undefined;
    const found = known.find(
      ([name, { char, aliases = [] }]) =>
        flag === `-${char}` || [name, `no-${name}`, ...aliases].includes(flag?.slice(2) ?? ''),
    )?.[1];
    if (flag === undefined) given++;
    else if (found === undefined && hasOwnRole) return undefined;
    else if (found === undefined && !['--help', '-h', '--all'].includes(flag)) return `no flag ${flag}`;
    else if (found?.type === 'option' && !word.includes('=')) at++;
  }
  return strict && given > Object.keys(args).length ? 'too many arguments' : undefined;
}

test('each command in a document exists, with its flags and arguments', async () => {
  const wrong: string[] = [];
  let count = 0;
  for await (const page of glob(['{docs,examples,packages}/**/README.md', '*.md', 'docs/**/*.md'], {
    cwd: manualRoot,
    exclude: ['**/node_modules', 'docs/reference/commands.md'], // it is generated from the commands
  })) {
    const text = (await readFile(join(manualRoot, page), 'utf8')).replaceAll(/ \\\n\s*/g, ' ');
    const blocks = Array.from(text.matchAll(/^```.*\n([^]*?)^```/gm), ([, block = '']) => block);
    // After two spaces, a line explains its command.
    const lines = blocks.flatMap((block) => Array.from(block.matchAll(/^(?:\$ )?grp +(\S+(?: \S+)*)/gm)));
    for (const [, line = ''] of [...lines, ...text.matchAll(/`grp +([a-z][^`]*)`/g)]) {
      count++;
      const problem = problemOf(wordsOf(line));
      if (problem !== undefined) wrong.push(`${page}: grp ${line}: ${problem}`);
    }
  }
  expect(wrong).toEqual([]);
  expect(count).toBeGreaterThan(100);
});

test('each figure of speed on the first page stands in the table of all figures', async () => {
  const [first, speed] = await Promise.all(
    ['README.md', 'docs/speed.md'].map((page) => readFile(new URL(`../../../${page}`, import.meta.url), 'utf8')),
  );
  const cellsOf = (line: string): string =>
    line
      .split('|')
      .slice(1, 4)
      .map((cell) => cell.trim())
      .join(' | ');
  const [, table = ''] = (speed ?? '').split(/<!-- bench:(?:start|end) -->/);
  const rows = (first?.split('## Speed')[1]?.split('\n## ')[0] ?? '')
    .split('\n')
    .filter((line) => /^\|.*\d/.test(line));
  const all = new Set(table.split('\n').map(cellsOf));
  expect(rows.length).toBeGreaterThan(3);
  expect(rows.map(cellsOf).filter((row) => !all.has(row))).toEqual([]);
});
