import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, test } from 'vitest';
import { loggerWithOptionNames, withOptionNames } from '../src/options/option-names.ts';

test.each([
  ['Check --join, and run: grp doctor --peer HOST', 'Check `join`, and run: grp doctor --peer HOST'],
  ['Set --data-dir (in a program: dataDir).', 'Set `dataDir`.'],
  ['Run "grp raft fork --label a", then add --label a.', 'Run "grp raft fork --label a", then add `label` a.'],
])('a program reads options in "%s"', (text, wanted) => {
  expect(withOptionNames(text)).toBe(wanted);
});

test.each([
  'stop it, and run there: grp node set-aside --data-dir data',
  "Run: chmod 600 'old --name keys'",
  'Raise --max-old-space-size.',
  'The file /tmp/a--join is missing.',
])('commands, flags of Node.js and names stay as they are in "%s"', (text) => {
  expect(withOptionNames(text)).toBe(text);
});

test("the log lines of a program's own role stay as they are", () => {
  const logger = recordingLogger();
  for (const event of ['node.seeds-silent', 'backup.failed']) {
    loggerWithOptionNames(logger).log('warn', event, { hint: 'Check --join.' });
  }

  expect(logger.lines).toMatchObject([{ hint: 'Check `join`.' }, { hint: 'Check --join.' }]);
});
