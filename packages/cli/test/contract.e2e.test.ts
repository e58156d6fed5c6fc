// With --json, every command prints JSON, also when it fails.
import { exitCodes } from '@grp/core/internal';
import { describe, expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { grp, type Outcome } from './support/run.ts';

const ids = Object.keys(COMMANDS);

/** These commands start processes or long work, so they are run only with a wrong flag. */
const starters = new Set([
  'node:start',
  'cluster:up',
  'demo',
  'messenger',
  'sim:run',
  'doctor',
  'lab:maelstrom',
  'lab:open',
]);
const nowhere = 'http://127.0.0.1:1';

function expectError({ code, lines, stderr }: Outcome): void {
  expect(lines).toHaveLength(1);
  expect(lines[0]).toMatchObject({
    error: { code: expect.stringMatching(/^[A-Z]+_[A-Z_]+$/), message: expect.any(String) },
  });
  expect(stderr).toBe('');
  expect(Object.values(exitCodes)).toContain(code);
}

function expectDocuments({ lines }: Outcome): void {
  for (const line of lines) expect(line).toMatchObject({ schema: expect.stringMatching(/^grp\.[\w-]+\.[\w-]+\/\d+$/) });
}

describe.each(ids)('%s', (id) => {
  const words = id.split(':');

  test('an error is a document, with the exit code of its kind', async () => {
    const outcome = await grp(...words, '--no-such-flag', '--json');
    expect(outcome.code).toBe(2);
    expectError(outcome);
  });

  test.skipIf(starters.has(id))('without a running node, it prints its result or its error as JSON', async () => {
    const outcome = await grp(...words, '--json', '--node', nowhere, '--dir', '/nowhere/grp', '--timeout', '300ms');
    expect(outcome.stdout).not.toBe('');
    (outcome.code === 0 ? expectDocuments : expectError)(outcome);
  });
});
