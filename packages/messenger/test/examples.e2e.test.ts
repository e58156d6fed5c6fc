import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('messenger');

test('the guide’s ordering with a tracker continues in a new session', async () => {
  const lines = (await run('ordering-with-tracker.ts')).split('\n');
  expect(lines).toEqual(expect.arrayContaining(['ann reads: still there?', 'bob reads: still there?']));
  expect(read('../../docs/systems/messenger.md')).toContain(read('examples/ordering-with-tracker.ts'));
});

test('the README’s example says what it promises', async () => {
  expect(await run('tea.ts')).toBe('1 ann: milk?\n2 bob: just a little\n');
});
