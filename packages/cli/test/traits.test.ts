import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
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
    const { shared = {}, typedOnly = [], protections = [], nodeFile = {}, startsNodes = {} } = traitsOf(id);
    const lists = [typedOnly, protections, ...[shared, nodeFile, startsNodes].flatMap(Object.values)];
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
  ['dfs:put', {}, { formatLevel: 1 }],
  ['dfs:put', { keep: 2 }, { formatLevel: 2 }],
])('%s with %j has the traits %j', (id, flags, traits) => {
  expect(lineTraits(traitsOf(id), { args: {}, flags })).toMatchObject(traits);
});

test('a manifest of 0.7.0 has the same commands that start nodes as a current one, which loads none', async () => {
  const ids = ['node:start', 'cluster:up', 'node:stop'] as const;
  const released = ids.map((id) => ({ id, flags: {}, load: async () => COMMANDS[id] }));
  const current = ids.map((id) => ({ id, flags: {}, startsNodes: traitsOf(id).startsNodes }));
  const starts = await startCommands({ commands: current as never });
  expect(starts).toHaveLength(2);
  expect(await startCommands({ commands: released as never })).toEqual(starts);
});

test('the frame and the client import no command', () => {
  const cwd = join(import.meta.dirname, '..', 'src');
  const files = globSync('{frame,client}/*.ts', { cwd });
  expect(files.length).toBeGreaterThan(20);
  expect(files.filter((file) => readFileSync(join(cwd, file), 'utf8').includes("'../commands"))).toEqual([]);
});

test.each([
  ['kv:del', true],
  ['store:del', false],
])('kv del under the id %s takes GRP_PREFIX: %s', async (id, expected) => {
  vi.stubEnv('GRP_PREFIX', 'true');
  onTestFinished(() => void vi.unstubAllEnvs());
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const Base = COMMANDS['kv:del'] as unknown as new (argv: string[], config: unknown) => GrpCommand;
  const Renamed = class extends Base {
    static id = id;
    async run() {
      return (await this.parse()).flags['prefix'] === true;
    }
  };
  expect(await new Renamed(['a'], { commands: [], bin: 'grp', runHook: async () => ({ successes: [] }) }).run()).toBe(
    expected,
  );
});
