import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startGuarded } from '../src/frame/guarded-command.ts';
import { lookUp } from '../src/client/processes.ts';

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

describe.runIf(process.platform === 'linux').each([
  { where: 'in its group', prefix: '', keepsTerminal: false },
  { where: 'in another group', prefix: 'setsid', keepsTerminal: false },
  { where: 'in a terminal', prefix: '', keepsTerminal: true },
])('a worker behind a script, $where', ({ prefix, keepsTerminal }) => {
  /** The worker ignores signals, and ends after `finish`. */
  async function start(rest = '; echo finished', before = '') {
    const done = join(await temporaryFolder(), 'done');
    const worker = `trap "echo term" TERM; echo $$; until [ -e ${done} ]; do sleep 0.05; done`;
    const left = Promise.withResolvers<readonly number[]>();
    const command = startGuarded(['sh', '-c', `${before} ${prefix} sh -c '${worker}' ${rest}`], {
      env: { GRP_LOCK_NAME: done },
      keepsTerminal,
      stdio: ['ignore', 'pipe', 'ignore'],
      onLeftBehind: left.resolve,
    });
    const lines: string[] = [];
    command.child.stdout?.on('data', (chunk: Buffer) => lines.push(String(chunk).trim()));
    await expect.poll(() => lines).toHaveLength(1);
    const pid = Number(lines[0]);
    onTestFinished(() => void (lookUp(pid) && process.kill(pid, 'SIGKILL')));
    return { ...command, pid, lines, left: left.promise, finish: () => writeFileSync(done, '') };
  }

  test('gets the signal once, and may finish its task', async () => {
    const { stop, exitCode, pid, lines, left, finish } = await start();
    stop('SIGTERM');
    expect(await Promise.race([left, exitCode])).toContain(pid);
    finish();
    expect([await exitCode, lookUp(pid)]).toEqual([143, undefined]);
    await expect.poll(() => lines.slice(1)).toEqual(['term']);
  });

  test('is killed if the lock is lost while it finishes', async () => {
    const { stop, exitCode, pid, left } = await start();
    stop('SIGTERM');
    await left;
    stop('SIGTERM', 10);
    await exitCode;
    expect(lookUp(pid)).toBeUndefined();
  });

  test.runIf(keepsTerminal)('is found although Ctrl-C has ended the script first', async () => {
    const { child, stop, exitCode, pid, left, finish } = await start();
    child.kill('SIGKILL');
    await once(child, 'exit');
    stop('SIGINT');
    expect(await Promise.race([left, exitCode])).toContain(pid);
    finish();
    await exitCode;
  });

  test('is known from the survey, without its parent and the variables of the command', async () => {
    const { child, stop, exitCode, pid, left, finish } = await start('& wait', 'env -u GRP_LOCK_NAME');
    await sleep(1_100); // the timer of the survey is due earlier
    child.kill('SIGKILL');
    await once(child, 'exit');
    stop('SIGTERM');
    expect(await Promise.race([left, exitCode])).toContain(pid);
    finish();
    await exitCode;
  });

  test.each(['&', '& sleep 1.2'])('stays as a daemon if the script ends by itself after "%s"', async (rest) => {
    const { exitCode, pid } = await start(rest);
    expect(await exitCode).toBe(0);
    expect(lookUp(pid)).toBeDefined();
  });
});
