import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { shellWord } from '@grp/core/internal';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { grpCommand, runGrp, startGrp, type GrpProcess } from './support/process.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-job-'));
const log = join(dir, 'runs');
const jobsFile = join(dir, 'jobs.yaml');
let node: GrpProcess | undefined;
let http = '';
const lines = () => (existsSync(log) ? readFileSync(log, 'utf8').trimEnd().split('\n') : []);
const once = (name: string, ...command: string[]) => [
  'job',
  'once',
  name,
  '--cron',
  '0 2 * * *',
  '--time-zone',
  'UTC',
  '--node',
  http,
  '--',
  ...command,
];

beforeAll(async () => {
  const job = { cron: 'every 1 second', command: `echo "$GRP_JOB_ATTEMPT" >> ${log}; test ! -e ${dir}/broken` };
  const hook = `echo "$GRP_JOB_NAME is $GRP_JOB_STATE" >> ${dir}/hook`;
  writeFileSync(jobsFile, JSON.stringify({ tick: { ...job, hook }, elsewhere: { ...job, on: { disk: 'large' } } }));
  node = startGrp(['node', 'start', '--jobs', jobsFile, '--bind', '127.0.0.1:0', '--data-dir', join(dir, 'data')], {
    GRP_JSON: '1',
  });
  ({ http } = JSON.parse(await node.line(/"http"/)) as { http: string });
}, 60_000);
afterAll(async () => {
  node?.child.kill('SIGTERM');
  await node?.ended;
});

test('a node runs the jobs of its file, and calls the hook when one fails and works again', async () => {
  await expect.poll(() => lines().length).toBeGreaterThan(1);
  writeFileSync(join(dir, 'broken'), '');
  const failed = async () => (await runGrp('job', 'ls', '--failed', '--node', http)).documents[0]?.['jobs'];
  await expect.poll(failed).toEqual([expect.objectContaining({ name: 'tick' })]);
  const { documents } = await runGrp('job', 'runs', 'tick', '--failed', '--node', http);
  expect(documents[0]).toMatchObject({
    runs: expect.arrayContaining([expect.objectContaining({ error: 'exit code 1' })]),
  });
  rmSync(join(dir, 'broken'));
  const reported = () => (existsSync(join(dir, 'hook')) ? readFileSync(join(dir, 'hook'), 'utf8') : '');
  await expect.poll(reported).toBe('tick is failing\ntick is working\n');
});

test('from a crontab: the first command runs, with its exit code, and the next one does nothing', async () => {
  const first = startGrp(once('report', 'sh', '-c', 'echo "made for $GRP_JOB_AT"; exit 3'));
  expect([await first.ended, first.stdout()]).toEqual([3, expect.stringMatching(/^made for \d{4}-\d\d-\d\dT02:00:00/)]);
  const runs = startGrp(['job', 'runs', 'report', '--node', http]);
  expect([await runs.ended, runs.stdout()]).toEqual([0, expect.stringMatching(/\n\nmade for .+\nexit code 3\n$/)]);
  const second = startGrp(once('report', 'echo', 'again'));
  expect([await second.ended, second.stdout()]).toEqual([0, '']);
  expect(second.stderr()).toContain('report ran on ');
  expect(await runGrp(...once('report2', 'no-such-command'))).toMatchObject({ code: 2 });
  const refused = await runGrp(...once('report3', jobsFile)); // a file that is no program
  expect(JSON.stringify(refused.documents)).toContain('cannot be started: EACCES');
});

test.runIf(isLong)(
  'a command does not outlive its wrapper that is killed, and another host begins it again',
  async () => {
    const file = join(dir, 'beats');
    const first = startGrp(once('backup', 'sh', '-c', `while echo "$GRP_JOB_ATTEMPT" >> ${file}; do sleep 0.1; done`));
    await expect.poll(() => existsSync(file)).toBe(true);
    first.child.kill('SIGKILL');
    const second = startGrp(once('backup', 'sh', '-c', `echo "$GRP_JOB_ATTEMPT" >> ${file}`));
    expect(await second.ended).toBe(0);
    const beats = readFileSync(file, 'utf8');
    expect(beats).toMatch(/^(1\n)+2\n$/);
    await new Promise((resolve) => setTimeout(resolve, 300));
    expect(readFileSync(file, 'utf8'), 'the first one has ended').toBe(beats);
  },
);

/** Runs a line of a crontab in `dir`, in which `job NAME` stands for `grp job once NAME --cron …`. Returns its stdout. */
async function crontab(line: string): Promise<string> {
  const job = `job() { ${grpCommand.map(shellWord).join(' ')} job once --cron '0 2 * * *' --node ${http} "$@"; }`;
  return (await promisify(execFile)('/bin/sh', ['-c', `${job}; ${line}`], { cwd: dir })).stdout;
}

const read = (file: string): Buffer => readFileSync(join(dir, file));

async function lastRun(name: string): Promise<unknown> {
  const { documents } = await runGrp('job', 'runs', name, '--node', http);
  return (documents[0] as { readonly runs: readonly unknown[] }).runs[0];
}

test.runIf(isLong)(
  'bytes pass through a job unchanged, from and to files and pipes, and each retry gets the whole input',
  async () => {
    const bytes = randomBytes(3_000_000);
    writeFileSync(join(dir, 'in'), bytes);
    const twice = `--retries 1 --retry-pause 0s -- sh -c 'cat /dev/stdin >> /dev/stdout; [ $GRP_JOB_ATTEMPT = 2 ]'`;
    await crontab(`job files ${twice} < in >> file.out`);
    await crontab(`cat in | job pipes ${twice} | cat > pipe.out`);
    for (const file of ['file.out', 'pipe.out']) expect(read(file).equals(Buffer.concat([bytes, bytes]))).toBe(true);
    expect(await lastRun('pipes')).toMatchObject({ result: 'ok', attempt: 2, output: '' });
  },
);

test('a retry gets the whole of an input that begins late, and that is still arriving', async () => {
  const dump = `{ until [ -e dump.1 ]; do sleep 0.1; done; seq 100000; until [ -e dump.2 ]; do sleep 0.1; done; seq 7; }`;
  const load = `sh -c 'touch dump.$GRP_JOB_ATTEMPT; [ -e dump.2 ] && exec wc -l; head -n 50000 > /dev/null; exit 1'`;
  expect((await crontab(`${dump} | job dump --retries 1 --retry-pause 0s -- ${load}`)).trim()).toBe('100007');
});

test('a command can open /dev/stdin after a short input has ended', async () => {
  expect(await crontab(`echo short | job short --retries 1 -- sh -c 'sleep 0.5; cat /dev/stdin'`)).toBe('short\n');
});

test.each([
  ['silent', ''],
  ['talking', 'echo first;'],
])('a %s input that never closes does not hang a job with retries', async (name, first) => {
  const input = `{ ${first} until [ -e ${name}.over ]; do sleep 0.1; done; }`;
  const job = `job ${name} --retries 1 --retry-pause 0s -- sh -c '[ $GRP_JOB_ATTEMPT = 2 ]'`;
  expect(await crontab(`${input} | { ${job}; echo $?; touch ${name}.over; }`)).toBe('0\n');
});

test('an input that cannot be saved serves the first attempt, but no retry runs on the rest of it', async () => {
  const line = (name: string, command: string): string =>
    `head -c 1000000 /dev/zero | { export TMPDIR=missing; job ${name} --retries 1 --retry-pause 0s -- ${command}; }`;
  expect((await crontab(line('unneeded', 'wc -c'))).trim()).toBe('1000000');
  const failsOnce = `sh -c '[ $GRP_JOB_ATTEMPT = 2 ] && exec wc -c; head -c 10 > /dev/null; exit 1'`;
  await expect(crontab(line('unsaved', failsOnce))).rejects.toMatchObject({ stdout: '' });
  expect(await lastRun('unsaved')).toMatchObject({ result: 'failed', attempt: 2 });
});

/** Starts a job that reads one line of `input`, and makes it lose its run. A later attempt prints its own input. */
async function loseRun(name: string, input: string | undefined, ...flags: string[]) {
  const script = `if [ $GRP_JOB_ATTEMPT = 1 ]; then read line; touch ${name}.began; exec sleep 60; fi; cat; echo end`;
  const [program, ...words] = [...grpCommand, ...once(name, 'sh', '-c', script)] as [string, ...string[]];
  words.splice(words.indexOf('--cron'), 0, '--ttl', '3s', ...flags);
  const job = spawn(program, words, { cwd: dir, stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'] });
  try {
    const code = new Promise((resolve) => job.once('exit', resolve));
    const ended = Promise.all([code, text(job.stdout as Readable), text(job.stderr as Readable)]);
    job.stdin?.end(input);
    await expect.poll(() => existsSync(join(dir, `${name}.began`))).toBe(true);
    // While the process is stopped, its lease ends.
    job.kill('SIGSTOP');
    await new Promise((resolve) => setTimeout(resolve, 4_000));
    job.kill('SIGCONT');
    return await ended;
  } finally {
    job.kill('SIGKILL');
  }
}

test('a lost run is not repeated on the rest of a pipe, but is left to another host', async () => {
  const [code, stdout, stderr] = await loseRun('partial', 'one\ntwo\n');
  expect([code === 0, stdout, stderr]).toEqual([false, '', expect.stringContaining('--retries')]);
  expect(await crontab('printf "one\\ntwo\\n" | job partial --time-zone UTC -- cat')).toBe('one\ntwo\n');
  expect(await lastRun('partial')).toMatchObject({ result: 'ok' });
});

test.each([
  { name: 'copied', input: 'one\ntwo\n', flags: ['--retries', '1'] },
  { name: 'unpiped', input: undefined, flags: [] },
])('a lost run is repeated if its whole input is available ($name)', async ({ name, input, flags }) => {
  expect(await loseRun(name, input, ...flags)).toEqual([0, `${input ?? ''}end\n`, expect.any(String)]);
});

test.each(['last', 'all'])('a job leaves the input of an enclosing loop alone (--missed %s)', async (missed) => {
  const job = `job loop-${missed}$n --missed ${missed} -- echo $n`;
  expect(await crontab(`seq 2 | while read n; do ${job}; done`)).toBe('1\n2\n');
});

test('each missed run that is made up gets the whole of a piped input', async () => {
  const flags = `--cron 'every 1 second' --missed all --node ${http}`;
  const job = `${grpCommand.map(shellWord).join(' ')} job once behind ${flags} --`;
  const output = await crontab(`${job} true; sleep 2; echo input | ${job} sh -c 'echo "got $(cat)"'`);
  expect(output).toMatch(/^(got input\n){2,}$/);
});

test('a command waits for its reader, and fails if the reader goes away', async () => {
  const command = `sh -c 'touch began; head -c 50000000 /dev/zero && touch printed'`;
  const reader = `until [ -e began ]; do sleep 0.1; done; sleep 1; ls printed 2> /dev/null`;
  expect(await crontab(`{ job slow -- ${command}; echo $? > code; } | { ${reader}; }; cat code`)).toBe('141\n');
  expect(await lastRun('slow')).toMatchObject({ result: 'failed' });
});

test('both outputs keep their order, a process in the background lives on, and 255 is an exit code', async () => {
  const worker = `(until [ -e ended ]; do sleep 0.1; done; echo worker) &`;
  const command = `sh -c '${worker} echo 1; echo 2 >&2; echo 3; exit 255'`;
  expect(await crontab(`{ job worker -- ${command} 2>&1; echo $?; touch ended; } | cat`)).toBe(
    '1\n2\n3\n255\nworker\n',
  );
  expect(await lastRun('worker')).toMatchObject({ output: '1\n2\n3\n', error: 'exit code 255' });
});

test.runIf(isLong)('a command that ends with 0 at its time limit has failed, until the job is removed', async () => {
  const command = `sh -c 'trap "exit 0" TERM; echo begun; sleep 60 & wait'`;
  expect(
    await crontab(`job late --time-limit 2s --hook 'echo told' -- ${command} > late.out 2> late.err; echo $?`),
  ).toBe('124\n');
  expect([String(read('late.out')), String(read('late.err'))]).toEqual([
    'begun\n',
    expect.stringMatching(/^told\n.*time limit/),
  ]);
  expect(await lastRun('late')).toMatchObject({ result: 'timeout', output: 'begun\n' });
  const metrics = async () => (await fetch(`${http}/metrics`)).text();
  expect(await metrics()).toContain('grp_job_failing{job="late"} 1');
  expect(await runGrp('job', 'rm', 'late', '--node', http)).toMatchObject({ code: 0 });
  expect(await metrics()).not.toContain('"late"');
});

test.runIf(isLong)('with --shutdown-wait, a command may finish after SIGTERM', async () => {
  const argv = once('deployed', 'sh', '-c', 'echo begun; sleep 1; echo done');
  const job = startGrp(argv.toSpliced(3, 0, '--shutdown-wait', '1m'));
  await job.line(/begun/);
  job.child.kill('SIGTERM');
  expect([await job.ended, job.stdout()]).toEqual([0, 'begun\ndone\n']);
  expect(await lastRun('deployed')).toMatchObject({ result: 'ok', attempt: 1 });
});
