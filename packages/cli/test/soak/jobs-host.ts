// A program with a server of the store and two jobs, for the soak "jobs". One blocks the process for longer than the
// lease lasts; the other returns early when its signal aborts. SIGTERM lets them finish, and SIGINT only for a second.
import { execSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { openJobs, type JobContext } from '@grp/jobs';
import { openKv } from '@grp/node';

const [bind = '', join = '', dataDir = '', log = ''] = process.argv.slice(2);
const kv = await openKv({ bind, join: join.split(','), expect: 3, dataDir });
const jobs = openJobs(kv, { host: bind, logger: console });

function report({ name, at, token, attempt }: JobContext['run'], what: 'begin' | 'end'): void {
  appendFileSync(
    log,
    `${[name, new Date(at).toISOString(), token, attempt, what, Date.now(), process.pid].join(' ')}\n`,
  );
}

jobs.schedule('dump', { cron: 'every 40 seconds' }, async ({ run, signal }) => {
  report(run, 'begin');
  execSync('sleep 15');
  await sleep(100);
  if (!signal.aborted) report(run, 'end');
});
jobs.schedule('invoices', { cron: 'every 10 seconds', missed: 'all' }, async ({ run, signal }) => {
  report(run, 'begin');
  for (let invoice = 0; invoice < 20 && !signal.aborted; invoice++) await sleep(200);
  if (!signal.aborted) report(run, 'end');
});
process.once('SIGTERM', () => void jobs.close({ waitMs: 25_000 }).then(() => kv.close()));
process.once('SIGINT', () => void jobs.close({ waitMs: 1_000 }).then(() => kv.close()));
