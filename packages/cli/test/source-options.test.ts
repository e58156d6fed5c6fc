import { afterEach, expect, test, vi } from 'vitest';
import { kvCommands } from '../src/commands/kv/index.ts';
import { isSelfContained } from '../src/source-options.ts';

afterEach(() => void vi.unstubAllEnvs());

test.each([
  ['kv get colour --node n1', {}, true],
  ['kv get colour', { GRP_NODE: 'n1' }, true],
  ['kv get colour', { GRP_TOKEN: 'misspelt' }, false],
  ['kv get colour', { GRP_CONFIG: 'grp.yaml' }, false],
  ['kv get colour --config=grp.yaml', {}, false],
  ['kv get --help', {}, false],
  ['kv swim', {}, false],
  ['kv', {}, false],
])('grp %s with %o runs without the manifest of all commands: %s', (line, variables, expected) => {
  for (const name of Object.keys(process.env)) {
    if (name.startsWith('GRP_')) vi.stubEnv(name, undefined);
  }
  for (const [name, value] of Object.entries<string>(variables)) vi.stubEnv(name, value);
  expect(isSelfContained(line.split(' '), kvCommands)).toBe(expected);
});
