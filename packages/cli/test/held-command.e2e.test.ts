// The processes of a command under a lock, when the holder gets signals. The holder is a process of its own.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '@grp/testkit/until';
import { describe, expect, onTestFinished, test } from 'vitest';
import { lookUp } from '../src/client/cluster-state.ts';

const holderProgram = `
  const { runHeld } = await import('${new URL('../src/commands/kv/index.ts', import.meta.url).href}');
  const lock = { name: 'a', token: 1, signal: new AbortController().signal, check() {} };
  process.exitCode = await runHeld(lock, ['sh', '-c', process.argv[1]], 10);`;

/** The script prints the id of its worker first. */
async function hold(script: string) {
  const args = ['--conditions=@grp/source', '--input-type=module', '--eval', holderProgram, script];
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
