// The textbook protocols gms1 to gms4 on real processes and sockets.
import type { ClassicLevel } from '@grp/lab/internal/levels';
import { test, type TestContext } from 'vitest';
import { repeat } from '../src/frame/wait.ts';
import { startLevel } from '../src/commands/gms/wall/levels.ts';
import { Wall } from '../src/commands/gms/wall/wall.ts';
import { runGrp } from './support/process.ts';

/** Three workers that multicast all the time. */
async function running({ expect, onTestFinished }: TestContext, level: ClassicLevel, loss = 0) {
  const wall = new Wall();
  const source = await startLevel(wall, { level, count: 3, loss });
  const abort = new AbortController();
  const work = Promise.all([source.feed(abort.signal), repeat(() => source.paint(), 20, abort.signal)]);
  onTestFinished(async () => {
    abort.abort();
    await work;
  });
  const workerOf = (id: string) => wall.state.workers.find((worker) => worker.id === id);
  /** Waits until these workers have delivered 20 messages more than any worker has now. */
  const progress = async (...ids: readonly string[]): Promise<void> => {
    const goal = 20 + Math.max(...wall.state.workers.map(({ sequence }) => sequence));
    await expect.poll(() => Math.min(...ids.map((id) => workerOf(id)?.sequence ?? 0))).toBeGreaterThan(goal);
  };
  const crashLeader = async (): Promise<void> => {
    await progress('n1', 'n2', 'n3');
    expect(wall.state.equal).toBe(true);
    await source.act?.('n1', 'crash-later');
    await expect.poll(() => workerOf('n1')?.status).toBe('gone');
  };
  return { wall, source, workerOf, progress, crashLeader };
}

test.concurrent('under gms1, a leader that crashes in a multicast leaves one worker stuck', async (context) => {
  const { expect } = context;
  const { wall, crashLeader } = await running(context, 'gms1');
  await crashLeader();
  await expect.poll(() => wall.state.workers.map(({ status }) => status)).toEqual(['gone', 'joined', 'stuck']);
  expect(wall.state.equal).toBe(false);
});

test.concurrent('under gms2, the next worker leads, but the colours part', async (context) => {
  const { expect } = context;
  const { wall, workerOf, progress, crashLeader } = await running(context, 'gms2');
  await crashLeader();
  await progress('n2', 'n3');
  expect([workerOf('n2')?.leads, wall.state.divergedAt]).toEqual([true, expect.any(Number)]);
});

test.concurrent('under gms3, they stay equal, also with a worker that returns, down to the last leader', async (context) => {
  const { expect } = context;
  const { wall, source, workerOf, progress, crashLeader } = await running(context, 'gms3');
  await crashLeader();
  await progress('n2', 'n3');
  await source.act?.('n1', 'rejoin');
  await progress('n1', 'n2', 'n3');
  await source.act?.('n2', 'crash');
  await expect.poll(() => workerOf('n3')?.leads).toBe(true);
  await source.act?.('n3', 'crash');
  await progress('n1');
  expect(wall.state).toMatchObject({ equal: true, workers: [{ leads: true }, { status: 'gone' }, { status: 'gone' }] });
});

test.concurrent('with lost messages, a worker of gms3 is stuck', async (context) => {
  const { expect } = context;
  const { wall } = await running(context, 'gms3', 0.2);
  await expect.poll(() => wall.state.stuckAt).toBeDefined();
});

test.concurrent('with lost messages, the workers of gms4 continue and stay equal', async (context) => {
  const { expect } = context;
  const { wall, progress } = await running(context, 'gms4', 0.2);
  for (let turn = 0; turn < 3; turn++) await progress('n1', 'n2', 'n3');
  expect(wall.state.equal).toBe(true);
});

test('the command exits with code 8 if the colours part, and names the next level', async ({ expect }) => {
  const flags = ['--workers', '3', '--rate', '50', '--crash-after', '100ms', '--duration', '4s'];
  const { code, documents } = await runGrp('gms', 'workers', '--level', 'gms2', ...flags);
  expect(code).toBe(8);
  expect(documents.slice(-2)).toMatchObject([
    { schema: 'grp.gms.workers/1', equal: false },
    { error: { code: 'GMS_WORKERS_DIVERGED', hint: expect.stringContaining('--level gms3') } },
  ]);
});
