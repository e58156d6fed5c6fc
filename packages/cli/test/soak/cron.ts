// Runs Debian's cron with a faked clock, in a mount namespace of its own. First compares its starts with the times that
// @grp/jobs calculates. Then lets it start "grp job once" as two hosts would, and counts the runs for each start. With
// --old, one of the hosts is a checkout of an earlier release. Needs root, cron, cc and unshare. Prints one JSON
// document; exit code 8: grp does something else than cron.
//
//   npm run soak -- cron [--old CHECKOUT]
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { shellWord } from '@grp/core/internal';
import { parseSchedule } from '@grp/jobs/internal';
import { createNode } from '@grp/node';

const run = promisify(execFile);
const { values } = parseArgs({ options: { old: { type: 'string' } } });
const dir = mkdtempSync(join(tmpdir(), 'grp-cron-soak-'));
const clock = join(dir, 'clock');
const log = join(dir, 'log');

/** Time passes only when cron sleeps, and only after its commands have ended. So a slow machine changes nothing. */
const clockShim = String.raw`
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
static time_t now;
static pid_t cron;
__attribute__((constructor)) static void begin(void) { now = atol(getenv("FROM")); cron = getpid(); }
time_t time(time_t *into) { if (into) *into = now; return now; }
pid_t __fork(void);
pid_t fork(void) {
  if (getpid() == cron) {
    FILE *file = fopen(getenv("NEXT_CLOCK"), "w");
    fprintf(file, "%ld", (long)now);
    fclose(file);
    rename(getenv("NEXT_CLOCK"), getenv("CLOCK"));
  }
  return __fork();
}
unsigned sleep(unsigned seconds) {
  if (getpid() != cron) return 0;
  while (wait(NULL) > 0 || errno == EINTR);
  now += seconds;
  if (now >= atol(getenv("TO"))) _exit(0);
  return 0;
}`;

/** Gives a command the time at which cron has started it. */
const clockModule = `import { readFileSync } from 'node:fs';
const now = Date.now;
const shift = Number(readFileSync(${JSON.stringify(clock)}, 'utf8')) * 1000 - now();
Date.now = () => now() + shift;`;

/** The system's own files stay as they are, because all changes go to memory. */
const namespace = `set -e
mount -t tmpfs tmpfs /run
mkdir /run/upper /run/work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc
mount -t tmpfs tmpfs /etc/cron.d
mount -t tmpfs tmpfs /var/spool/cron/crontabs
ln -sf "/usr/share/zoneinfo/$ZONE" /etc/localtime
echo "$ZONE" > /etc/timezone
cp "$DIR/crontab" /etc/crontab
LD_PRELOAD="$DIR/clock.so" exec /usr/sbin/cron -f`;

interface Period {
  readonly zone: string;
  readonly from: string;
  readonly to: string;
}

/** A command that notes a name with the minute of its start. */
const note = (name: string): string => `echo ${name} $(cat ${clock}) >> ${log}`;

/** Runs cron for a period. Returns the minutes that were noted for a name. */
async function runCron({ zone, from, to }: Period, lines: readonly (readonly [cron: string, command: string])[]) {
  writeFileSync(log, '');
  const text = lines.map(([cron, command]) => `${cron} root ${command}\n`).join('');
  writeFileSync(join(dir, 'crontab'), `MAILTO=""\n${text}`, { mode: 0o644 });
  // Half a minute early, because cron starts nothing in the minute of its own start.
  const seconds = (time: string): string => String(Date.parse(time) / 1_000 - 30);
  const times = { FROM: seconds(from), TO: seconds(to), CLOCK: clock, NEXT_CLOCK: `${clock}.next` };
  await run('unshare', ['--mount', 'sh', '-c', namespace], {
    env: { PATH: '/usr/sbin:/usr/bin:/bin', ZONE: zone, DIR: dir, ...times },
  });
  const noted = readFileSync(log, 'utf8').split('\n');
  return (name: string): readonly string[] =>
    noted
      .filter((line) => line.startsWith(`${name} `))
      .map((line) => minuteOf(Number(line.slice(name.length)) * 1_000))
      .toSorted();
}

const minuteOf = (at: number): string => new Date(at).toISOString().slice(0, 16);
const differences: object[] = [];
const counts = { schedules: 0, times: 0, starts: 0 };

function compare(what: string, { zone }: Period, cron: readonly string[], grp: readonly string[]): void {
  if (cron.length === 0 || cron.join() !== grp.join()) differences.push({ what, zone, cron, grp });
}

async function compareTimes(period: Period, schedules: readonly string[]): Promise<void> {
  const startsOf = await runCron(
    period,
    schedules.map((cron, index) => [cron, note(`line${index}`)]),
  );
  for (const [index, cron] of schedules.entries()) {
    const { next } = parseSchedule({ cron, timeZone: period.zone });
    const times: string[] = [];
    for (let at = next(Date.parse(period.from) - 1); at !== undefined && at < Date.parse(period.to); at = next(at)) {
      times.push(minuteOf(at));
    }
    // For several times that the clocks skip, cron starts a line several times in one minute. They are one run.
    compare(cron, period, [...new Set(startsOf(`line${index}`))], times);
    counts.schedules++;
    counts.times += times.length;
  }
}

const node = await createNode({ roles: ['kv'], bind: '127.0.0.1:0', dataDir: join(dir, 'data') });
const checkout = fileURLToPath(new URL('../../../..', import.meta.url));
let jobCount = 0;

/** Each start of `line` must give one run. The hosts of one list start one after another, and the lists together. */
async function compareRuns(period: Period, line: string, hosts: readonly (readonly string[])[], cron = line) {
  const name = `job${++jobCount}`;
  const once = (root: string): string => {
    const flags = ['--import', join(dir, 'clock.mjs'), '--conditions=@grp/source'];
    const words = [
      'job',
      'once',
      name,
      '--cron',
      cron,
      '--node',
      node.http,
      '--',
      'sh',
      '-c',
      `cd ${dir} && ${note('run')}`,
    ];
    return [process.execPath, ...flags, join(root, 'packages/cli/bin/dev.ts'), ...words]
      .map((word) => shellWord(word))
      .join(' ');
  };
  const lines = hosts.map((roots) => [line, roots.map((root) => once(root)).join('; ')] as const);
  const minutesOf = await runCron(period, [[line, note('start')], ...lines]);
  compare(`${line} with --cron ${cron} on ${hosts.join(' and ')}`, period, minutesOf('start'), minutesOf('run'));
  counts.starts += minutesOf('start').length;
}

const day = (zone: string, date: string, days = 1): Period => {
  const from = Date.parse(`${date}Z`);
  return { zone, from: new Date(from).toISOString(), to: new Date(from + days * 864e5).toISOString() };
};
const berlin = 'Europe/Berlin';
const newYork = 'America/New_York';

try {
  writeFileSync(join(dir, 'clock.c'), clockShim);
  writeFileSync(join(dir, 'clock.mjs'), clockModule);
  await run('cc', ['-shared', '-fPIC', '-o', join(dir, 'clock.so'), join(dir, 'clock.c')]);
  await node.start();
  await node.ready();

  const days = [
    '0 0 */2 * 1',
    '0 3 1-7 * */7',
    '0 3 1,15 * 1',
    '0 3 */10 * *',
    '0 3 13 * fri',
    '0 3 */1 * 7',
    '@monthly',
  ];
  await compareTimes(day('UTC', '2031-01-01T00:00', 365), days);
  const hours = [
    '30 2 * * *',
    '0 2 * * *',
    '15,45 0-3 * * *',
    '0 */2 * * *',
    '*/20 0-3 * * *',
    '30 23 * * *',
    '@daily',
    '@hourly',
  ];
  const changes = [
    day(berlin, '2031-03-29T12:00'),
    day(berlin, '2031-10-25T12:00'),
    day(newYork, '2031-03-08T18:00'),
    day(newYork, '2031-11-01T18:00'),
    day('America/Santiago', '2031-09-06T16:00', 2), // at midnight
    day('America/Santiago', '2031-04-05T16:00'),
    day('Australia/Lord_Howe', '2031-10-04T03:00'), // by half an hour
    day('Australia/Lord_Howe', '2031-04-05T03:00'),
  ];
  for (const period of changes) await compareTimes(period, hours);

  const together = [[checkout], [checkout]];
  const spring = day(berlin, '2031-03-28T12:00', 3);
  const afternoon = day(newYork, '2031-04-07T00:00');
  await compareRuns(spring, '30 2 * * *', together);
  await compareRuns(day(berlin, '2031-10-24T12:00', 3), '30 2 * * *', together);
  await compareRuns(afternoon, '0 11-16 * * *', together);
  await compareRuns(afternoon, '0 11-16 * * *', together, '0 15-20 * * *'); // converted to UTC by hand
  for (const hosts of values.old === undefined ? [] : [[[values.old, checkout]], [[checkout, values.old]]]) {
    await compareRuns(spring, '30 2 * * *', hosts);
    await compareRuns(day(newYork, '2031-04-07T00:00', 3), '0 2 * * *', hosts);
    await compareRuns(afternoon, '0 11-16 * * *', hosts);
  }
} finally {
  await node.stop();
  rmSync(dir, { recursive: true, force: true });
}
process.stdout.write(`${JSON.stringify({ ...counts, differences })}\n`);
process.exitCode = differences.length === 0 ? 0 : 8;
