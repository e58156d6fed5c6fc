// The commands that run another command never take its flags.
import { describe, expect, test } from 'vitest';
import { grp } from './support/run.ts';

/** The URL is invalid, so a command that gets as far as using it ends before it opens a socket. */
const node = '--node http://a/b';

describe.each(['kv lock', 'kv:lock', 'kv elect', 'job once --cron @daily'])('grp %s', (command) => {
  const run = (line: string) => grp(...`${command} ${line}`.split(' '));

  test.each([
    `x ${node} ./purge`,
    `x ${node} ./purge --help`,
    `x ./purge --config missing.yaml ${node}`,
    `--no-color --ttl=5s ${node} x ./purge -- old`,
  ])('refuses %s', async (line) => {
    const stderr = expect.stringContaining('must follow --, but "./purge" does not');
    expect(await run(line)).toMatchObject({ code: 2, stdout: '', stderr });
  });

  test.each([`x --ttl 5s ${node} -- ./purge --help`, `${node} -- x ./purge`])('accepts %s', async (line) => {
    expect((await run(line)).stderr).toContain('is not the URL');
  });

  test.each(['--help', 'x --ttl 5s --help'])('prints its help for %s', async (line) => {
    expect(await run(line)).toMatchObject({ code: 0, stdout: expect.stringContaining('-- COMMAND') });
  });
});

test('a lock needs no command', async () => {
  expect((await grp('kv', 'lock', 'x', ...node.split(' '))).stderr).toContain('is not the URL');
});
