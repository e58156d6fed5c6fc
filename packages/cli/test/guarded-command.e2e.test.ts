import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { describe, expect, test } from 'vitest';
import { startGuarded } from '../src/frame/guarded-command.ts';

const env = {
  'db.password': 'top secret "$HOME" ${HOME} \\n\n#',
  '-i': '',
  '1é': 'a=b',
  IFS: ',',
  OPTIND: 'x',
  go: 'on',
};
const options = { env, keepsTerminal: false, stdio: ['ignore', 'pipe', 'inherit'] } as const;

// A program with `=` in its path is started as on a system whose `env` has no `-S`.
describe.skipIf(process.platform === 'win32').each(['program', 'a=b'])('the command %s', (name) => {
  async function linkTo(target: string): Promise<string> {
    const path = join(await temporaryFolder(), name);
    symlinkSync(target, path);
    return path;
  }

  test('gets the variables that a shell would drop or change, but not through arguments', async () => {
    const { child, exitCode } = startGuarded(
      [await linkTo(process.execPath), '-p', 'JSON.stringify(process.env)'],
      options,
    );
    const seen = await text(child.stdout as Readable);
    expect([JSON.parse(seen), await exitCode]).toMatchObject([env, 0]);
    expect(seen).not.toMatch(/GRP_PACKED|GRP_GATE/);
    expect(child.spawnargs.join(' ')).not.toContain('top secret');
  });

  test('fails with the reason if it does not exist', async () => {
    await expect(startGuarded([await linkTo('missing')], options).exitCode).rejects.toThrow(
      'cannot be started: ENOENT',
    );
  });

  test('ends after kill -9 of grp', async () => {
    const command = [await linkTo('/bin/sh'), '-c', 'echo begun; sleep 20; echo survived'];
    const program = `
      const { startGuarded } = await import('${new URL('../src/frame/guarded-command.ts', import.meta.url).href}');
      startGuarded(${JSON.stringify(command)}, { env: { 'a.b': 'c' }, keepsTerminal: false, stdio: ['ignore', 1, 2] });
      process.stdin.on('data', () => process.kill(process.pid, 'SIGKILL'));`;
    const grp = spawn(process.execPath, ['--conditions=@grp/source', '--input-type=module', '-e', program]);
    await once(grp.stdout, 'readable');
    grp.stdin.write('now');
    expect(await text(grp.stdout)).toBe('begun\n');
  });
});
