import { randomUUID } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { afterAll, expect, test } from 'vitest';
import { serfVersion } from '../bench/swim-measure.ts';
import { isAlive } from '../src/client/processes.ts';
import { startProcess, type GrpProcess } from './support/process.ts';

const run = {
  victims: [expect.stringMatching(/^n[2-5]$/)],
  firstMs: expect.any(Number),
  lastMs: expect.any(Number),
  wronged: [],
};

/** Where this test's benchmarks have their directories: others may run at the same time. */
const scratch = mkdtempSync(join(tmpdir(), 'bench-test-'));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

function folders(): readonly string[] {
  return readdirSync(scratch).filter((name) => name.startsWith('grp-bench-'));
}

/** In the environment of the benchmark, which all its processes inherit. */
const mark = `BENCH_TEST=${randomUUID()}`;

const script = join(import.meta.dirname, '../bench/swim.ts');

function startBench(...argv: readonly string[]): GrpProcess {
  const [name = '', value] = mark.split('=');
  const program = [process.execPath, '--conditions=@grp/source', '--disable-warning=ExperimentalWarning', script];
  return startProcess([...program, '--quick', ...argv], { [name]: value, TMPDIR: scratch });
}

/** Processes of this test's benchmarks. */
function leftovers(): readonly string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/environ`, 'latin1').includes(mark);
    } catch {
      return false; // gone, or not ours to look at
    }
  });
}

/** `npm run soak -- long-tests` runs whole benchmarks; `npm test` only begins them. */

test.runIf(isLong)('ours alone: keeps its promises, and leaves nothing behind', async () => {
  const bench = startBench('--against', 'none', '--json');
  expect({ code: await bench.ended, stderr: bench.stderr() }).toEqual({ code: 0, stderr: '' });
  expect(JSON.parse(bench.stdout())).toMatchObject({
    schema: 'grp.bench.swim/1',
    ok: true,
    theirs: null,
    interrupted: false,
    machine: { cores: expect.any(Number), loadBefore: expect.any(Number) },
    ours: { system: 'grp', sizes: [{ members: 5, kills: [run, run, run], triples: [], wronged: [], notWhole: [] }] },
  });
  expect(folders()).toEqual([]);
  await expect.poll(leftovers).toEqual([]);
});

test.runIf(isLong)('beside serf: the same figures of both, and a table', async ({ skip }) => {
  if (serfVersion() === undefined) skip('there is no serf on the PATH');
  const bench = startBench('--runs', '1', '--steady', '2s', '--against', 'serf');
  expect(await bench.ended).toBe(0);
  const figure = /^ +5 {2}killed: first list, p50 +\d+\.\d\d s +\d+\.\d\d s +\d+\.\d\d$/m;
  expect(bench.stdout()).toMatch(figure);
  // Serf agents sometimes miss a leave permanently: that is then what the table says of them, never of ours.
  expect(bench.stdout()).toMatch(/^ +5 {2}leave: last list, max +\d+\.\d\d s +(\d+\.\d\d s|never)/m);
  expect(bench.stdout()).toMatch(/^PROMISED +MEASURED +WANTED$/m);
  expect(bench.stderr()).toMatch(/^serf, 5 members: kill 1\/1: first list \d/m);
  await expect.poll(leftovers).toEqual([]);
});

test.each([
  ['--against consul', 'must be serf or none'],
  ['--sizes 5,2', '"2" is not a whole number from 3'],
  ['--runs 0', '"0" is not a whole number from 1'],
])('%s is refused before anything is started', async (line, problem) => {
  const bench = startBench(...line.split(' '));
  expect([await bench.ended, bench.stderr()]).toEqual([1, expect.stringContaining(problem)]);
  expect(folders()).toEqual([]);
});

test('interrupted, it prints the figures so far and leaves nothing behind', async () => {
  const bench = startBench('--against', 'none', '--json');
  await expect.poll(() => leftovers().length).toBeGreaterThan(4); // it, two that guard, and members
  bench.child.kill('SIGINT');
  expect(await bench.ended).toBe(130);
  expect(JSON.parse(bench.stdout())).toMatchObject({ schema: 'grp.bench.swim/1', ok: false, interrupted: true });
  expect(folders()).toEqual([]);
  await expect.poll(leftovers).toEqual([]);
});

test.runIf(process.platform === 'linux')('killed, it takes all its members along', async () => {
  const logs = join(scratch, 'logs');
  const bench = startBench('--against', 'none', '--logs', logs);
  const ready = join(logs, 'grp-5', 'nodes', 'n1', 'ready.json');
  const seed = (): number => (JSON.parse(readFileSync(ready, 'utf8')) as { pid: number }).pid;
  await expect.poll(() => isAlive({ pid: seed(), startTicks: null })).toBe(true);
  bench.child.kill('SIGKILL');
  await bench.ended;
  await expect.poll(leftovers).toEqual([]);
  expect(isAlive({ pid: seed(), startTicks: null })).toBe(false);
});
