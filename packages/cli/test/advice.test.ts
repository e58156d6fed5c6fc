// Advice can be followed: each command and flag that a text of grp names exists, and they belong together.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { noNodeHint } from '../src/frame/errors.ts';
import { hintForForeignFlag } from '../src/frame/exit.ts';
import { globalFlags } from '../src/frame/flags.ts';
import { wrapAdvice } from '../src/frame/output.ts';
import { unknownCommand } from '../src/guesses.ts';

interface Described {
  readonly hidden?: boolean;
  readonly flags?: Readonly<Record<string, { readonly aliases?: readonly string[]; readonly allowNo?: boolean }>>;
}

const commands = COMMANDS as unknown as Readonly<Record<string, Described>>;
const ids = Object.keys(commands);
const topics = new Set(ids.filter((id) => id.includes(':')).map((id) => id.split(':')[0]));

const flagsById = new Map(
  Object.entries(commands).map(([id, { flags = {} }]) => [
    id,
    Object.entries(flags).flatMap(([name, { aliases = [], allowNo }]) => [
      name,
      ...aliases,
      allowNo ? `no-${name}` : name,
    ]),
  ]),
);
const commonFlags = [...Object.keys(globalFlags), 'help', 'all', 'version'];
const has = (id: string, flag: string): boolean =>
  commonFlags.includes(flag) || flagsById.get(id)?.includes(flag) === true;

const flagsIn = (text: string): readonly string[] =>
  [...text.matchAll(/(?<=^|[\s"(])--([a-z][a-z\d]*(?:-[a-z\d]+)*)(?![\w…$-])/g)].map(([, name = '']) => name);

const topic = `(?:${[...topics].join('|')})`;
const beginnings = [
  '(?<=[:"`] ?)grp ',
  `\\bgrp (?=(?:${topic}|${ids.filter((id) => !id.includes(':')).join('|')})\\b)`,
  `(?<=")(?=${topic} [a-z])`,
  `(?<= )(?=(?:${ids.join('|').replaceAll(':', ' ')}) --)`,
];
/** A command line in a text, with or without `grp`. It ends with the quote or the clause. */
const commandLine = new RegExp(
  `(?:${beginnings.join('|')})([a-z]+)(?: ([a-z][a-z_-]*))?((?:(?![.,;:] |\\bgrp | or )[^"\`|])*)`,
  'g',
);

/** Sentences in which grp is the subject. */
const prose = /^(?:failed|cannot|does|is|has|needs|uses|runs|was|and|can|reads|on)$/;

/**
 * The commands and flags of a text that cannot be used.
 * @param readers the commands after which a person may read it; a flag without a command must belong to one of them
 */
function faultsIn(text: string, readers: readonly string[]): readonly string[] {
  const faults: string[] = [];
  const named: string[] = [];
  for (const [line, noun = '', verb, rest = ''] of text.matchAll(commandLine)) {
    const id = topics.has(noun) && verb !== undefined ? `${noun}:${verb}` : noun;
    if (prose.test(noun) || noun === 'help' || topics.has(id)) continue;
    if (!ids.includes(id)) faults.push(`"${line}" is no command`);
    else named.push(id);
    const unknown = flagsIn(rest.split(' -- ')[0] ?? '').filter((flag) => !has(id, flag));
    // The role of a file brings flags of its own.
    if (!rest.includes('--role ./')) faults.push(...unknown.map((flag) => `"${id}" has no --${flag}`));
  }

  const users = [...readers, ...named];
  const loose = flagsIn(text.replaceAll(commandLine, '')).filter((flag) => !users.some((id) => has(id, flag)));
  return [...faults, ...loose.map((flag) => `--${flag} belongs to no command that prints this`)];
}

/** The commands that print the texts of a file. Texts of nodes may also name the flags with which nodes start. */
function readersOf(file: string, code: string): readonly string[] {
  const place = /^cli\/src\/commands\/(\w+)|^(\w+?)(?:-server)?\//.exec(file)?.slice(1).find(Boolean) ?? '';
  const noun = place === 'cli' ? code.split('_')[0]?.toLowerCase() : place;
  const own = ids.filter((id) => id.split(':')[0] === noun);
  if (own.length === 0) return ids;
  return [...own, 'node:start', ...(noun === 'backup' ? ['restore'] : [])];
}

const packages = fileURLToPath(new URL('../../', import.meta.url));

/** The strings of a source file that are sentences or command lines, each with the error code above it. */
function readTexts(file: string): readonly { readonly text: string; readonly code: string }[] {
  const tokens = /\/\*[^]*?\*\/|(?<=^|\s)\/\/.*|^ {2}([A-Z_]+): \{|'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|`[^`]*`/gm;
  let code = '';
  return [...readFileSync(join(packages, file), 'utf8').matchAll(tokens)].flatMap(([token, key]) => {
    code = key ?? code;
    if (!/^['"`].* /s.test(token)) return [];
    const filled = token.slice(1, -1).replaceAll(/\$\{(?:grp|bin|invocation\(\))\}/g, 'grp');
    return filled
      .replaceAll(/\$\{[^}]*\}/g, '…')
      .split(/\n|\\n/)
      .map((text) => ({ text, code }));
  });
}

/** Texts about the flags of other programs. */
const foreign = /--(?:max-\w+-space|heap-|permission|ulimit)|\b(?:pnpm|curl|etcdctl|maelstrom|df) --/;

test('each command and flag in the texts of all packages exists, and they belong together', () => {
  const files = globSync('*/src/**/*.ts', { cwd: packages });
  const texts = files.flatMap((file) => readTexts(file).map((one) => ({ file, ...one })));
  const advice = texts.filter(({ text }) => /grp |--[a-z]|"[a-z]+ [a-z]/.test(text) && !foreign.test(text));
  expect(advice.length).toBeGreaterThan(600);

  const faults = advice.flatMap(({ file, text, code }) =>
    faultsIn(text, readersOf(file, code)).map((fault) => `${file}: ${fault}: ${text}`),
  );
  expect(faults).toEqual([]);
});

test.each([
  ['Run: grp kv list', '"grp kv list" is no command'],
  ['See "kv list".', '"kv list" is no command'],
  ['Run "grp top --cluster-config FILE".', '"top" has no --cluster-config'],
  ['Give it to --cluster-config.', '--cluster-config belongs to no command that prints this'],
])('this check finds the fault in: %s', (text, fault) => {
  expect(faultsIn(text, ['top'])).toEqual([fault]);
});

test('the hints that depend on the command fit each command', () => {
  for (const id of ids) {
    const flags = [...commonFlags, ...(flagsById.get(id) ?? [])];
    const hints = ['--config-file', '--cluster-config'].map((flag) => hintForForeignFlag(flag, flags) ?? '');
    expect(faultsIn(hints.join(' '), [id])).toEqual([]);
    expect(faultsIn(noNodeHint(id.split(':')[0]), [id, 'node:start'])).toEqual([]);
  }
});

const listed = ids.filter((id) => commands[id]?.hidden !== true);
const hintFor = (guess: string): string => unknownCommand(guess.replaceAll(' ', ':'), listed).hint ?? '';

test.each([
  ['gms send red', 'Did you mean: grp gms mcast?'],
  ['gms leader', 'Did you mean: grp gms view?'],
  ['raft leader', 'Did you mean: grp raft status?'],
  ['tracker start', 'grp node start --role tracker\n'],
  ['chat server', 'grp node start --role chat --data-dir DIR\n'],
  ['file list', 'Did you mean: grp dfs ls?'],
  ['put a b', 'Did you mean: grp dfs put, or grp kv put?'],
  ['start', 'Did you mean: grp node start?'],
  ['node list', 'Did you mean: grp top?'],
  ['node join a', 'Did you mean: grp node start --join HOST?'],
  ['tpo', 'Did you mean: grp top?'],
  ['rm a', 'These topics have such a command: dfs, kv, job.'],
])('the guess "%s" leads to: %s', (guess, hint) => {
  expect(hintFor(guess)).toContain(hint);
  expect(faultsIn(hintFor(guess).split('\n')[0] ?? '', [])).toEqual([]);
});

test('an unknown verb gets the list of its topic, and no suggestion', () => {
  expect(hintFor('gms dance')).toBe('The commands of "grp gms" are: kill, mcast, tail, view, workers.');
});

test('no guess suggests a destructive command', () => {
  const destructive = /mean.* (?:kill|kick|ban|drop|rm|remove|delete|close|stop|leave|retire|forget|revoke|recover)\b/;
  const guesses = ids.flatMap((id) => [`${id}x`, id.split(':').at(-1) ?? '']);
  for (const verb of ['send', 'start', 'leader', 'delete', 'stop']) {
    for (const one of topics) guesses.push(`${one} ${verb}`);
  }
  const hints = guesses.map((guess) => hintFor(guess));
  expect(hints.filter((hint) => hint.includes('Did you mean')).length).toBeGreaterThan(100);
  expect(hints.filter((hint) => destructive.test(hint))).toEqual([]);
});

test('in a terminal, advice breaks between words, and a command stays on one line', () => {
  const hint = 'Start one with "grp node start --role kv", or else run: grp cluster up --role kv --nodes 3\n  Or wait.';
  expect(wrapAdvice('  ', hint, 32).split('\n')).toEqual([
    '  Start one with',
    '  "grp node start --role kv", or',
    '  else run:',
    '  grp cluster up --role kv --nodes 3',
    '  Or wait.',
  ]);
  expect(wrapAdvice('  ', hint, undefined)).toBe(`  ${hint}`);
});

test('in a terminal, a name keeps its spaces', () => {
  expect(wrapAdvice('', 'Not found: "a  b". Run: tar c \'a  b\' | less', 26).split('\n')).toEqual([
    'Not found: "a  b". Run:',
    "  tar c 'a  b' | less",
  ]);
});

test('a guess for one node gets no command for the whole cluster', () => {
  const ids = ['cluster:up', 'cluster:down', 'cluster:restart'];
  for (const guess of ['cluster:stop', 'cluster:dwn', 'clustr:down', 'down']) {
    expect(unknownCommand(guess, ids).hint).toContain('grp cluster down?');
    for (const node of ['n2', 'N2', '2']) {
      expect(unknownCommand(`${guess}:${node}`, ids).hint).not.toContain('Did you mean');
    }
  }
  expect(unknownCommand('cluster:start:n2', ids).hint).toContain('grp cluster restart?');
});

test('a guess to run the benchmarks names their script', () => {
  expect(hintFor('bench raft')).toContain('npm run bench');
});

test('a guess to start Raft names a role that the help lists', () => {
  expect(unknownCommand('raft:start', ['raft:status']).hint).toContain('--role raft');
});
