// The processes of a command under a lock, when the holder gets signals. The holder is a process of its own.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '@grp/testkit/until';
import { describe, expect, onTestFinished, test } from 'vitest';
import { lookUp } from '../src/client/processes.ts';

const holderProgram = `
  const { runHeld } = await import('${new URL('../src/commands/kv/holding.ts', import.meta.url).href}');
  process.on('SIGTERM', () => {}); // like grp, which already listens when the command starts
  const lost = new AbortController();
  process.on('SIGALRM', () => lost.abort());
  process.stdin.isTTY = process.argv[3] === 'true';
  const lock = { name: 'a', token: 1, signal: lost.signal, check() {} };
  const options = { sparesDaemons: process.argv[2] === 'true' };
  process.exitCode = await runHeld(lock, ['sh', '-c', process.argv[1]], 10, options);`;

/** The script prints the id of its worker first. SIGALRM makes the holder lose its lock. */
async function hold(script: string, { sparesDaemons = true, hasTerminal = false } = {}) {
  const args = [
    '--conditions=@grp/source',
    '--input-type=module',
    '--eval',
    holderProgram,
    script,
    `${sparesDaemons}`,
    `${hasTerminal}`,
  ];
  const holder = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    holder[name].on('data', (chunk: Buffer) => (printed[name] += String(chunk)));
  }
  const ended = once(holder, 'exit');
  await once(holder.stdout, 'data');
  const worker = Number.parseInt(printed.stdout, 10);
  onTestFinished(() => {
    holder.kill('SIGKILL');
    if (lookUp(worker) !== undefined) {
      process.kill(worker, 'SIGKILL');
    }
  });
  return { holder, worker, printed, ended };
}

const service = `sh -c 'trap "" INT TERM; echo $$; exec sleep 600'`;

describe.runIf(process.platform === 'linux')('under a lock', () => {
  test.each(['SIGINT', 'SIGTERM'] as const)('a further %s kills the processes that grp waits for', async (signal) => {
    const { holder, worker, printed, ended } = await hold(`${service} & wait`);
    holder.kill('SIGTERM');
    await until(() => printed.stderr.includes(`Waiting for the processes of the command: ${worker}.`));
    holder.kill(signal);
    expect([await ended, lookUp(worker)]).toEqual([[143, null], undefined]);
  });

  test('repeated signals pass through while the command runs', async () => {
    const { holder, printed, ended } = await hold(
      `n=0; trap 'n=$((n+1)); echo got $n' TERM; echo $$; while [ $n -lt 3 ]; do sleep 0.05; done; exit 7`,
    );
    for (const count of [1, 2, 3]) {
      holder.kill('SIGTERM');
      await until(() => printed.stdout.includes(`got ${count}`));
    }
    expect(await ended).toEqual([7, null]);
  });

  test('a worker in another process group ends if grp is killed after a survey', async () => {
    const { holder, worker } = await hold(`setsid sh -c 'echo $$; exec sleep 600'; echo finished`);
    await sleep(2_500);
    holder.kill('SIGKILL');
    await until(() => lookUp(worker) === undefined);
    expect(lookUp(worker)).toBeUndefined();
  });
});

describe.runIf(process.platform === 'linux').each([false, true])('a daemon (with a terminal: %s)', (hasTerminal) => {
  /** The starter ends after a scan has seen it. The printed process is a child of the daemon. */
  const starter = `sh -c 'setsid sh -c "sleep 600 & echo \\$!; wait" & sleep 2; echo started'`;

  async function deploy(rest: string, sparesDaemons = true) {
    const held = await hold(`${starter}; ${rest}`, { sparesDaemons, hasTerminal });
    await until(() => held.printed.stdout.includes('started'));
    await sleep(2_500); // until the next scan
    return held;
  }

  test('survives the signals of an operator, while a worker is waited for and killed', async () => {
    const { holder, worker, printed, ended } = await deploy(`${service} & wait`);
    const other = Number(printed.stdout.trim().split('\n').at(-1));
    holder.kill('SIGTERM');
    await until(() => printed.stderr.includes('Waiting for'));
    holder.kill('SIGTERM');
    await ended;
    expect(printed.stderr).toContain(`the command: ${other}.`);
    expect([lookUp(other), lookUp(worker)]).toEqual([undefined, expect.anything()]);
  });

  test('is stopped if the lock is lost, even after a signal has spared it', async () => {
    const { holder, worker, printed, ended } = await deploy(`${service} & wait`);
    holder.kill('SIGTERM');
    await until(() => printed.stderr.includes('Waiting for'));
    holder.kill('SIGALRM');
    await ended;
    expect(lookUp(worker)).toBeUndefined();
  });

  test('is stopped with the command of an election', async () => {
    const { holder, worker, ended } = await deploy('sleep 600', false);
    holder.kill('SIGTERM');
    await ended;
    expect(lookUp(worker)).toBeUndefined();
  });

  test.each([
    ['still has its parent', `setsid ${service} & wait`],
    ['has lost its parent, but is in the same session', `(${service} &); sleep 600`],
    ['loses its parent after the stop', `trap 'sleep 2.5; exit' TERM; (setsid ${service} & wait) & wait`],
  ])('is not a worker that %s', async (_, script) => {
    const { holder, worker, printed } = await hold(script, { hasTerminal });
    await sleep(2_500);
    holder.kill('SIGTERM');
    await until(() => printed.stderr.includes('Waiting for') || holder.exitCode !== null);
    expect(printed.stderr).toContain(`the command: ${worker}.`);
  });
});
