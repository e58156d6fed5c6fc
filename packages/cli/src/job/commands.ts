import { usageError } from '../frame/errors.ts';
import type { JobRun } from '@grp/jobs';
import { command } from '../frame/base.ts';
import { CommandFailure, callHook, jobFlags, jobOptions, runJobCommand } from './command-job.ts';
import { OwnStreams } from './command-streams.ts';
import { argument, duration, toggle } from '../frame/flags.ts';
import { KvCommand, kvFlags, shownText } from '../kv/commands.ts';
import { document, localTime } from '../frame/output.ts';

const timeOf = (at: number | undefined): string => (at === undefined ? '' : localTime(at));

/** How long the last attempt took, in seconds. */
function tookText({ startedAt, endedAt }: Pick<JobRun, 'startedAt' | 'endedAt'>): string {
  return endedAt === undefined ? '' : `${((endedAt - startedAt) / 1_000).toFixed(1)} s`;
}

/** For the hosts that did not run the job. */
function endedText(name: string, run: JobRun | undefined): string {
  if (run === undefined) return `${name} is paused, and has never run.`;
  const { host, startedAt, result } = run;
  return `${name} ran on ${host} at ${timeOf(startedAt)}: ${result ?? 'not ended'}.`;
}

/** A command that changes a job for all hosts. */
function changing(action: 'run' | 'pause' | 'resume', summary: string, description: string, done: string) {
  return command(KvCommand, {
    summary,
    description,
    examples: {
      'The job report': `grp job ${action} report`,
      'Through another node': `grp job ${action} report --node http://10.0.0.2:7953`,
    },
    args: { name: argument('name of the job') },
    flags: kvFlags,
    async run({ args: { name }, flags }) {
      const { changeJob } = await import('@grp/jobs');
      await this.withKv(flags, (kv) => changeJob(kv, name, action, { now: Date.now() }));
      return this.show(document('grp.job.change/1', { name, action }), () => `${name} ${done}.`);
    },
  });
}

export const jobCommands = {
  'job:once': command(KvCommand, {
    summary: 'In the crontab of every host: run a command on one of them',
    description: `Cron starts this on each host at the scheduled time. One of them runs COMMAND. The others wait until it has ended, and begin it again if its host crashes. The exit code is that of COMMAND, or 0 if another host ran it. --cron repeats the schedule of the crontab, because the scheduled time identifies the run: a host whose clock is slow does not run it a second time.

If this host loses the run, COMMAND and all that it has started get SIGTERM and then SIGKILL. COMMAND finds GRP_JOB_NAME, GRP_JOB_AT (the scheduled time), GRP_JOB_ATTEMPT and GRP_JOB_TOKEN (greater for each attempt) in its environment.`,
    examples: {
      'In the crontab, behind the same five fields': `grp job once report --cron '0 2 * * *' -- /srv/report.sh`,
      'Try it: the second command does nothing': `grp job once report --cron '0 2 * * *' -- echo 'the report is made'`,
    },
    usage: 'job once NAME --cron TEXT [FLAGS] -- COMMAND...',
    strict: false,
    args: { name: argument('name of the job') },
    flags: {
      ...kvFlags,
      ...jobFlags,
      ttl: duration('after this time, another host takes over if this one crashes (default: 10s)'),
    },
    async run({ args: { name }, flags, argv }) {
      const words = argv.slice(1).map(String);
      if (words.length === 0) {
        const hint = 'Write it behind --, with its arguments.';
        throw usageError('There is no command to run.', hint);
      }
      const options = jobOptions(flags);
      const { listJobs, openJobs } = await import('@grp/jobs');
      const interruption = this.armSignals();
      const { signal } = interruption;
      let attempt: { failure?: unknown } | undefined;
      const streams = new OwnStreams({ hasRetries: (flags.retries ?? 0) > 0 });
      let hook: Promise<void> | undefined;
      const run = await this.withKv(flags, async (kv) => {
        await listJobs(kv, { signal }); // if no server answers, this says so at once
        const jobs = openJobs(kv, {
          ttl: flags.ttl === undefined ? undefined : flags.ttl / 1_000,
          onError: (failure, job) => void (attempt = job === undefined ? attempt : { failure }),
          onChange: (news) => void (hook = flags.hook === undefined ? undefined : callHook(flags.hook, news)),
        });
        signal.addEventListener('abort', () => void jobs.close());
        try {
          return await jobs.once(name, options, async (context) => {
            attempt = {};
            return runJobCommand(words, context, await streams.open(context.signal));
          });
        } finally {
          await jobs.close();
        }
      }).catch((cause: unknown) => {
        throw signal.aborted
          ? interruption.cutShort('the job has not ended', 'Another host can begin it again.')
          : cause;
      });
      await hook;
      const failure = attempt?.failure;
      if (failure instanceof CommandFailure) process.exitCode = failure.exitCode;
      else if (failure !== undefined) throw failure;
      else if (attempt === undefined) this.say(endedText(name, run));
    },
  }),
  'job:ls': command(KvCommand, {
    summary: 'List the jobs that programs schedule with @grp/jobs',
    description: 'Shows the next run of each job, and when, where and how the last one ended.',
    examples: { 'All jobs': 'grp job ls', 'Those that fail': 'grp job ls --failed' },
    flags: { ...kvFlags, failed: toggle('only jobs whose last run failed') },
    async run({ flags }) {
      const { listJobs } = await import('@grp/jobs');
      const all = await this.withKv(flags, (kv) => listJobs(kv));
      const jobs = flags.failed ? all.filter(({ failingSince }) => failingSince !== undefined) : all;
      return this.show(document('grp.job.ls/1', { jobs }), () =>
        jobs.length === 0
          ? all.length === 0
            ? 'No program has scheduled a job yet.'
            : 'No job fails.'
          : this.terminal.table(jobs, [
              { title: 'JOB', text: ({ name }) => name },
              { title: 'SCHEDULE', text: ({ cron, timeZone }) => `${cron} ${timeZone ?? 'UTC'}` },
              { title: 'NEXT RUN', text: ({ next, paused }) => (paused === true ? 'paused' : timeOf(next)) },
              { title: 'LAST RUN', text: ({ run }) => timeOf(run?.startedAt) },
              { title: 'HOST', text: ({ run }) => run?.host ?? '' },
              { title: 'TOOK', text: ({ run }) => (run === undefined ? '' : tookText(run)), align: 'right' },
              { title: 'RESULT', text: ({ run, isRunning }) => (isRunning ? 'running' : (run?.result ?? '')) },
            ]),
      );
    },
  }),
  'job:runs': command(KvCommand, {
    summary: 'List the last runs of a job, the newest first',
    description:
      'The store keeps 100 runs of each job. Below the table are the end of the output and the error of the newest run that has ended.',
    examples: {
      'The runs of the job report': 'grp job runs report',
      'Those that failed': 'grp job runs report --failed',
    },
    args: { name: argument('name of the job') },
    flags: { ...kvFlags, failed: toggle('only runs that failed') },
    async run({ args: { name }, flags }) {
      const { listRuns } = await import('@grp/jobs');
      const all = await this.withKv(flags, (kv) => listRuns(kv, name));
      const runs = flags.failed ? all.filter(({ result }) => result !== undefined && result !== 'ok') : all;
      return this.show(document('grp.job.runs/1', { name, runs }), () => {
        if (runs.length === 0) return all.length === 0 ? `${name} has not run yet.` : `No run of ${name} failed.`;
        const lines = this.terminal.table(runs, [
          { title: 'RUN', text: ({ number }) => String(number), align: 'right' },
          { title: 'DUE', text: ({ at, by }) => `${timeOf(at)}${by === 'hand' ? ' by hand' : ''}` },
          { title: 'STARTED', text: ({ startedAt }) => timeOf(startedAt) },
          { title: 'TOOK', text: tookText, align: 'right' },
          { title: 'ATTEMPT', text: ({ attempt }) => String(attempt), align: 'right' },
          { title: 'HOST', text: ({ host }) => host },
          { title: 'RESULT', text: ({ result }) => result ?? 'not ended' },
        ]);
        const { output = '', error = '' } = runs.find(({ result }) => result !== undefined) ?? {};
        const told = [output.trimEnd(), error].filter((text) => text !== '').flatMap((text) => text.split('\n'));
        return told.length === 0 ? lines : [lines, '', ...told.map(shownText)].join('\n');
      });
    },
  }),
  'job:run': changing(
    'run',
    'Run a job now, once',
    'One of the hosts that schedule the job begins the run, also if the job is paused.',
    'runs as soon as a host is free',
  ),
  'job:pause': changing(
    'pause',
    'Begin no scheduled runs of a job until "job resume"',
    'A run that works already goes on.',
    'is paused',
  ),
  'job:resume': changing(
    'resume',
    'End the pause of a job',
    'Runs that were due during the pause are left out.',
    'runs at its next scheduled time',
  ),
};
