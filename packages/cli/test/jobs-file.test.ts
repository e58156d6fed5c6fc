import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readJobsFile } from '../src/commands/job/jobs-file.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-jobs-file-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

function read(text: string) {
  const file = join(dir, 'jobs.yaml');
  writeFileSync(file, text);
  return readJobsFile(file);
}

test.each([
  ['*/5 * * * *', '*/5 * * * *'],
  ['* * * * * # each minute', '* * * * *'],
  ['@daily', '@daily'],
  ["'*/5 * * * *'", '*/5 * * * *'],
])('the schedule %s is read as typed', async (typed, cron) => {
  expect(await read(`# jobs\r\npoll:\r\n  cron: ${typed}\r\n  command: x\r\n`)).toMatchObject([{ options: { cron } }]);
});

test.each([
  'curl -H "Accept: text/plain" https://example.com/poll',
  'smbclient //files/backup -c ls',
  "echo 'step #1' done",
  '! pgrep backup',
  'rsync -a /srv backup:',
])('the command %s is read as typed', async (line) => {
  const jobs = await read(`poll:\n  cron: 0 2 * * *\n  command: ${line}\n  hook: ${line}\n`);
  expect(jobs).toMatchObject([{ command: ['/bin/sh', '-c', line], hook: line }]);
});

test.each(['\u00A0', '\u202F'])('the no-break space %j in quotes or in a comment is accepted', async (space) => {
  const name = `Plan 10.00${space}AM.png`;
  const jobs = await read(
    `a: # b${space}c\n  cron: @daily\n  command: [touch, "${name}"]\n  hook: "touch '${name}'"\n`,
  );
  expect(jobs).toMatchObject([{ command: ['touch', name], hook: `touch '${name}'` }]);
});

test.each([
  ['a:\n\u00A0\u00A0cron: 0 2 * * *\n\u00A0\u00A0command: x\n', 2],
  ['a:\n  cron: 0 2 * * *\n  command:\u00A0x\n', 3],
  ['a:\u00A0x\n', 1],
  ['a:\n  cron: 0 2 * * *\n  command: clean.sh uploads\u00A0--dry-run\n', 3],
  ['a:\r\n  cron: 0 2 * * *\r\n  command: [clean.sh,\u202F--dry-run]\r\n', 3],
  ['a:\n  cron: 0 2 * * *\n  command: |\n    cd /srv\n    clean.sh\u00A0--dry-run\n', 5],
  ['a:\n  cron: 0 2 * * *\n  command: curl -H "Accept: text/plain"\u00A0-f http://a\n', 3],
  ['a:\n  cron: 0\u00A02 * * *\n  command: x\n', 2],
])('the refusal of %j names the no-break space in line %i', async (text, line) => {
  await expect(read(text)).rejects.toMatchObject({
    code: 'CLI_JOBS_INVALID',
    message: expect.stringContaining(`line ${line} has a no-break space; replace it`),
  });
});

test('blocks, lists, aliases and comments of YAML keep their meaning', async () => {
  const jobs = await read(`a:
  cron: &nightly 0 2 * * *
  command: |
    command: a: b
  hook: https://example.com/x # the chat
b:
  cron: *nightly
  command: [ls,
    /srv]
`);
  expect(jobs).toMatchObject([
    { command: ['/bin/sh', '-c', 'command: a: b\n'], hook: 'https://example.com/x' },
    { command: ['ls', '/srv'], options: { cron: '0 2 * * *' } },
  ]);
});

test.each([
  'poll:\n  cron: 0 2 * * *\n  command: [ -e /srv/x ] && mysql -psecret\n',
  'poll:\n  cron: 0 2 * * *\n  command: "$HOME/poll" -psecret\n',
  'poll: { cron: */5 * * * *, command: secret }\n',
])('where YAML cannot read a value, the message names file, job and quotes: %j', async (text) => {
  const { message } = (await read(`first:\n  cron: '@daily'\n  command: x\n${text}`).catch(
    (error: unknown) => error,
  )) as Error;
  expect(message).toMatch(/jobs\.yaml is invalid: job poll: .*line \d.* in quotes, as in (?:cron|command): '…'/);
  expect(message).not.toContain('secret');
});

test('all that would fail later is found at once, without the password of a hook', async () => {
  const jobs = {
    a: { cron: '0 24 * * *', command: 'x' },
    b: { cron: '0 2 * * *', command: 'x', 'time-zone': 'Europe/Atlantis' },
    'c d': { cron: '0 2 * * *', command: 'x' },
    e: { cron: '0 2 * * *', command: 'x', hook: 'https://ann:secret/@example.com' },
  };
  const { message } = (await read(JSON.stringify(jobs)).catch((error: unknown) => error)) as Error;
  expect(message).toMatch(/a: The schedule .*; b: The time zone .*; c d: The name .*; e\.hook: .*/);
  expect(message).not.toContain('secret');
});

test('mistakes in a file of jobs are named, all at once', async () => {
  const file = join(dir, 'wrong.yaml');
  writeFileSync(
    file,
    'a:\n  cron: 0 2 * * *\n  timeZone: UTC\nb: often\nc:\n  command: x\n  retries: lots\n  missed: some\n',
  );
  await expect(readJobsFile(file)).rejects.toMatchObject({
    code: 'CLI_JOBS_INVALID',
    context: {
      problems: [
        'a.command must be a command line, or a list of words',
        'a.timeZone is not an option; did you mean time-zone?',
        'b must be a table with cron and command',
        'c.retries: "lots" is not a whole number from 0 to 1000.',
        'c.missed must be one of last, all, none',
        'c.cron is missing',
      ].join('; '),
    },
  });
});

test('an unclear schedule is refused, with advice', async () => {
  const reading = read('report:\n  cron: 0 2 * * *\n  time-zone: BST\n  command: x\n');
  await expect(reading).rejects.toThrow(/report: .*Asia\/Dhaka\. Write the full name/);
});
