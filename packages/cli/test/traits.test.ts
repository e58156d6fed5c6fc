import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { command, GrpCommand } from '../src/frame/base.ts';
import { globalFlags, toggle } from '../src/frame/flags.ts';
import { lineTraits, startCommands } from '../src/frame/traits.ts';
import { traitsOf } from './support/traits.ts';

// The check of types runs this one.
test('the compiler refuses a command without oneNode, and a trait with an unknown flag', () => {
  const texts = { summary: '', description: '', examples: {}, run: async () => {} };
  const flags = { force: toggle('') };
  // @ts-expect-error oneNode is missing
  command(GrpCommand, { ...texts, flags });
  // @ts-expect-error it has no such flag
  command(GrpCommand, { ...texts, flags, oneNode: false, shared: { deletes: ['forse'] } });
  const Valid = command(GrpCommand, { ...texts, flags, oneNode: false, shared: { deletes: ['force'] } });
  expect(Valid).toHaveProperty('traits', { oneNode: false, shared: { deletes: ['force'] } });
});

// The compiler does not see the names that the tables of the roles give their flags.
test('traits name only flags that their command has', () => {
  const unknown = Object.entries(COMMANDS).flatMap(([id, { flags }]) => {
    const { shared = {}, typedOnly = [], nodeFile = {}, startsNodes = {} } = traitsOf(id);
    const lists = [typedOnly, ...[shared, nodeFile, startsNodes].flatMap(Object.values)];
    const names = lists.filter(Array.isArray).flat();
    return names.filter((name) => !(name in flags || name in globalFlags)).map((name) => `${id} --${name}`);
  });
  expect(unknown).toEqual([]);
});

test.each([
  ['node:stop', {}, { oneNode: true }],
  ['node:status', {}, { oneNode: false }],
  ['node:status', { check: true }, { oneNode: true }],
  ['tracker:policy', { secret: false }, { oneNode: true }],
  ['swim:members', {}, { onlyPrints: false }],
  ['swim:members', { watch: true }, { onlyPrints: true }],
])('%s with %j has the traits %j', (id, flags, traits) => {
  expect(lineTraits(traitsOf(id), { args: {}, flags })).toMatchObject(traits);
});

test('the commands that start nodes are found without loading them', () => {
  const ids = ['node:start', 'cluster:up', 'node:stop'];
  const commands = ids.map((id) => ({ id, flags: {}, startsNodes: traitsOf(id).startsNodes }));
  expect(startCommands({ commands: commands as never })).toHaveLength(2);
});

test('the frame and the client import no command', () => {
  const cwd = join(import.meta.dirname, '..', 'src');
  const files = globSync('{frame,client}/*.ts', { cwd });
  expect(files.length).toBeGreaterThan(20);
  expect(files.filter((file) => readFileSync(join(cwd, file), 'utf8').includes("'../commands"))).toEqual([]);
});
