// Reads the tables of all errors, and fills in texts as they come from other errors.
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { defineErrors, type ErrorText } from '@grp/core';
import { expect, test } from 'vitest';

const packages = fileURLToPath(new URL('../../', import.meta.url));
const files = globSync('*/src/**/*.ts', { cwd: packages })
  .map((file) => join(packages, file))
  .filter((file) => /\bdefineErrors[<(]/.test(readFileSync(file, 'utf8')) && !file.includes('/core/src/'));
/** Loads the files with a `defineErrors` that only notes its table. */
const program = `
import { registerHooks } from 'node:module';
const core = JSON.stringify(import.meta.resolve('@grp/core'));
const noting = 'export * from ' + core + '; export const defineErrors = (table) => void tables.push(table);';
const url = 'data:text/javascript,' + encodeURIComponent(noting);
registerHooks({ resolve: (name, from, next) => (name === '@grp/core' ? { url, shortCircuit: true } : next(name, from)) });
globalThis.tables = [];
for (const file of process.argv.slice(1)) await import(file);
console.log(JSON.stringify(tables));`;
const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', '--input-type=module'];
const printed = execFileSync(process.execPath, [...flags, '-e', program, ...files], { cwd: import.meta.dirname });
const errors = (JSON.parse(String(printed)) as Record<string, ErrorText>[]).flatMap((table) =>
  Object.entries(table).map(([code, text]) => ({ code, text, make: defineErrors(table) })),
);

const namesIn = (text: string): readonly string[] => [...text.matchAll(/\$(\w+)/g)].map(([, name = '']) => name);

test('all tables of errors are read', () => {
  expect(errors.length).toBeGreaterThan(300);
});

test.each(errors)('$code is a sentence, also with the text of another error in it', ({ code, text, make }) => {
  const names = namesIn(`${text.message} ${text.hint ?? ''}`);
  const inner = Object.fromEntries(names.map((name) => [name, 'The disk is full.']));
  const { message, hint = '' } = make(code, { context: inner });
  expect(message).toMatch(/[.?!]$/);
  expect(`${message} ${hint}`).not.toMatch(/[a-z)]\.\.(?!\.)/);
  expect(`${message} ${hint}`).not.toMatch(/`(?:trouble|unblocked|expect)`/);
});

const nesting = errors.filter(({ text }) => /\$(?:problem|reason)\b/.test(text.message));

test.each(nesting)('$code does not repeat its own text', ({ code, text, make }) => {
  const context = Object.fromEntries(namesIn(text.message).map((name) => [name, 'x']));
  const once = make(code, { context });
  const [name = ''] = /(?<=\$)(?:problem|reason)s?\b/.exec(text.message) ?? [];
  const twice = make(code, { context: { ...context, [name]: once.message } });
  expect(twice.message).toBe(once.message);
});

/** Only a program that uses a library can get these errors, so their hints may name its functions. */
const ofPrograms = new Set([
  'CLI_ROLE_MISSING',
  'GMS_BATCH_FREED',
  'GMS_READER_BEHIND',
  'GMS_READER_BUSY',
  'RAFT_OTHER_GROUP',
  'RAFT_VOTERS_MISSING',
  'SIM_NEEDS_ASYNC',
  'SIM_NODE_UNKNOWN',
  'SWIM_NOT_STARTED',
  'TRACKER_SEED_INVALID',
]);

const call = /\w\(|\b(?:kv|raft|dfs|world|swim|gms)\.(?!limits\.|\w+Max\b)[a-z]|(?<!\$)\btimeoutMs\b/;

test('no hint that the command can print names a function', () => {
  const naming = errors.filter(({ code, text }) => !ofPrograms.has(code) && call.test(text.hint ?? ''));
  expect(naming.map(({ code, text }) => `${code}: ${text.hint}`)).toEqual([]);
});

test('no hint that replaces that of a table names a function', () => {
  const ofNodes = '{cli,host,node,*-server}/src/**/*.ts';
  const hints = globSync(ofNodes, { cwd: packages })
    .filter((file) => !file.endsWith('errors.ts'))
    .flatMap((file) => [...readFileSync(join(packages, file), 'utf8').matchAll(/[hH]int(?::| =)\s+(['"`])(.*)\1/g)])
    .map(([, , hint = '']) => hint.replaceAll(/\$\{[^}]*\}/g, '…'));
  expect(hints.length).toBeGreaterThan(40);
  expect(hints.filter((hint) => call.test(hint))).toEqual([]);
});
