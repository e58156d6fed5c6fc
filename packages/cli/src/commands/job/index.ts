// The `grp job` commands, which run and manage scheduled jobs. @grp/jobs keeps the jobs' state in the cluster's
// key-value store, and uses it to pick one host for each run. A run can take several attempts, possibly on different
// hosts.
//
// `job once` goes into the crontab of every host. One host runs the given command (command-job.ts), while the others
// wait so that they can take over if it crashes. The other commands only access the store: `ls` and `runs` show the
// state of jobs, and `run`, `pause`, `resume` and `rm` change it.
//
// A host "loses" a run if its claim on it ends, for example because the host could not renew it within `--ttl`. A job's
// "hook" is a URL or a shell command that is notified when the job starts failing, and when it works again.
//
// All commands may fail over to another node (`oneNode: false`). `shared` lists the flags that may also come from a
// `GRP_*` variable or the file in `GRP_CONFIG`. The user is warned of such a value for a flag in `selects`.
import { usageError } from '../../frame/errors.ts';
import { GrpError } from '@grp/core';
import type { JobContext, JobRun, JobStatus, JobStore } from '@grp/jobs';
import { command } from '../../frame/base.ts';
import { CommandFailure, jobFlags, jobOptions, runJobCommand } from './command-job.ts';
import { OwnStreams } from './command-streams.ts';
import { Hook, hookProblem } from './hook.ts';
import { argument, duration, toggle } from '../../frame/flags.ts';
import { scanLimitText } from '../../frame/guarded-command.ts';
import { KvCommand } from '../kv/base.ts';
import { entryText, document, localTime, table } from '../../frame/output.ts';

const timeOf = (at: number | undefined): string => (at === undefined ? '' : localTime(at));

/** Formats the duration of a run's last attempt in seconds. The text is empty if the attempt has not ended. */
function tookText({ startedAt, endedAt }: Pick<JobRun, 'startedAt' | 'endedAt'>): string {
  return endedAt === undefined ? '' : `${((endedAt - startedAt) / 1_000).toFixed(1)} s`;
}

/** Returns the message that `job once` prints on a host that did not run the command itself. */
function endedText(name: string, run: JobRun | undefined): string {
  if (run === undefined) return `${name} is paused, and has never run.`;
  const { host, startedAt, result } = run;
  if (result === undefined || run.retryAt !== undefined) {
    return `Nothing to do for ${name}: its run on ${host} at ${timeOf(startedAt)} has not ended.`;
  }
  return `${name} ran on ${host} at ${timeOf(startedAt)}: ${result}.`;
}

/**
 * Returns the RESULT column of `job ls`. `problem` is set if the job is failing although no run has ended: either its
 * run hangs, or no host begins it.
 */
function resultText({ run, isRunning, isOverdue, problem }: JobStatus): string {
  if (problem !== undefined) return isRunning ? 'hangs' : 'no host';
  const state = isRunning ? 'running' : (run?.result ?? '');
  return isOverdue === true ? `${state}, overdue`.replace(/^, /, '') : state;
}

/**
 * Explains why a job hangs, has no host or is overdue, which its past runs would not show. Returns undefined if none of
 * these applies.
 */
function problemText({ name, isRunning, isOverdue, problem, next }: JobStatus): string | undefined {
  if (problem !== undefined) return `${name} fails: ${entryText(problem)}.`;
  if (isOverdue !== true) return undefined;
  const why = isRunning ? 'the run before it has not ended' : 'no host has begun it';
  return `${name} was due at ${timeOf(next)}, but ${why}.`;
}

/** The pauses between retries of the hook. They are short, because `job once` cannot exit until the hook is done. */
const hookPausesMs = [1_000, 2_000, 4_000, 8_000];

/** Defines a command that changes a job for all hosts. On success, it prints the name of the job followed by `done`. */
function changeCommand(
  action: 'run' | 'pause' | 'resume' | 'remove',
  summary: string,
  description: string,
  done: string,
) {
  const verb = action === 'remove' ? 'rm' : action;
  return command(KvCommand, {
    summary,
    description,
    examples: {
      'For the job named "report"': `grp job ${verb} report`,
      'Send the request to another node': `grp job ${verb} report --node 10.0.0.2`,
    },
    args: { name: argument('name of the job') },
    oneNode: false,
    async run({ args: { name }, flags }) {
      const { changeJob } = await import('@grp/jobs');
      await this.withKv(flags, (kv) => changeJob(kv, name, action, { now: Date.now() }));
      return this.show(document('grp.job.change/1', { name, action }), () => `${name} ${done}.`);
    },
  });
}

export const jobCommands = {
  'job:once': command(KvCommand, {
    summary: 'Run a cron job on only one of the hosts that have it in their crontab',
    description: `Put this command in the crontab of every host. At the scheduled time, one host runs COMMAND. The others wait until it has ended, and one of them runs it again if that host crashes. The exit code is that of COMMAND, or 0 if another host ran it.

Give --cron the same schedule as the crontab line. grp identifies a run by its scheduled time, so that a host with a slow clock does not run it a second time.

Input and output are passed to and from COMMAND unchanged. Cron's shell runs whatever follows && or | on every host, so wrap such a command line in sh -c '…'. If grp has to stop COMMAND, the run is not treated as successful. For example, if COMMAND is stopped at --time-limit and exits with 0, grp exits with 124.

If this host loses its claim on the run, for example because it cannot renew it within --ttl, COMMAND and the processes that it has started get SIGTERM and then SIGKILL. COMMAND gets the environment variables GRP_JOB_NAME, GRP_JOB_AT (the scheduled time), GRP_JOB_ATTEMPT and GRP_JOB_TOKEN (a number that grows with each attempt).

${scanLimitText('GRP_JOB_TOKEN')}`,
    examples: {
      'In the crontab, after the same five schedule fields': `grp job once report --cron '0 2 * * *' -- /srv/report.sh`,
      'Try it by hand: if you run this twice, the second call does nothing': `grp job once report --cron '0 2 * * *' -- echo 'the report is made'`,
    },
    usage: 'job once NAME --cron TEXT [FLAGS] -- COMMAND...',
    strict: false, // COMMAND adds any number of arguments
    args: { name: argument('name of the job') },
    flags: {
      ...jobFlags,
      ttl: duration('if this host crashes, another one takes over after this long (default: 10s)'),
      'shutdown-wait': duration('after SIGTERM or SIGINT, let the command keep running for this long (default: 0s)'),
    },
    oneNode: false,
    shared: {
      sets: [
        'cron',
        'time-zone',
        'overlap',
        'missed',
        'not-later-than',
        'retries',
        'retry-pause',
        'after-crash',
        'time-limit',
        'hook',
        'ttl',
        'shutdown-wait',
      ],
    },
    async run({ args: { name }, flags, argv }) {
      // The first argument is the job's name, and the rest is the command to run.
      const words = argv.slice(1).map(String);
      if (words.length === 0) {
        const hint = 'Write it behind --, with its arguments.';
        throw usageError('There is no command to run.', hint);
      }
      const options = jobOptions(flags);
      const wrongHook = flags.hook === undefined ? undefined : hookProblem(flags.hook);
      if (wrongHook !== undefined) {
        throw usageError(`--hook cannot be used: ${wrongHook}.`, 'Give a command, or a URL with http or https.');
      }
      const { listJobs, openJobs } = await import('@grp/jobs');
      const { validateJob } = await import('@grp/jobs/internal');
      validateJob(name, options);

      // Prepare the function that makes one attempt, in case this host gets the run.
      const interruption = this.armSignals();
      const { signal } = interruption;
      // Warnings go to stderr even with --json, because stdout belongs to the command.
      const warn = (text: string): void => void process.stderr.write(`grp: ${text}\n`);
      const hook =
        flags.hook === undefined ? undefined : new Hook(flags.hook, { pausesMs: hookPausesMs, onFailure: warn });
      /** The command's streams, once this host has begun an attempt. */
      let streams: OwnStreams | undefined;
      /** The outcome of the last attempt on this host, if there was one. It decides the exit code. */
      let attempt: { readonly failure?: unknown } | undefined;
      /** Aborts if this host must leave the run to another, because it no longer has the command's input. */
      const handBack = new AbortController();
      const work = async (kv: JobStore, context: JobContext): Promise<string> => {
        if (streams?.canRepeat === false) handBack.abort(inputGone(name));
        handBack.signal.throwIfAborted();
        streams ??= new OwnStreams({
          copiesPipe: (flags.retries ?? 0) > 0 || (flags.missed === 'all' && (await isNextRunDue(kv, context))),
        });
        attempt = {};
        try {
          return await runJobCommand(words, context, await streams.open(context.signal));
        } catch (failure) {
          // If we stopped the command because this host lost the run, report the loss instead of the exit code.
          const isLost = (context.signal.reason as Partial<GrpError> | undefined)?.code === 'JOB_LOST';
          attempt = { failure: isLost ? context.signal.reason : failure };
          throw failure;
        }
      };

      // Compete for the run, and wait until it has ended here or on another host. Then wait for the hook.
      const afterStop =
        options.afterCrash === 'report' ? 'A run that has begun is not repeated.' : 'Another host can begin it again.';
      const run = await this.withKv(flags, async (kv) => {
        // The result is not needed. This request makes the command fail early if no server responds.
        await listJobs(kv, { signal });
        const jobs = openJobs(kv, {
          ttlMs: flags.ttl,
          blockLimitMs: 0, // the command is a separate process, so it cannot block our event loop
          logger: { log: (_level, _event, { text } = {}) => typeof text === 'string' && warn(text) },
          onError() {}, // `work` records its failure in `attempt`, which is reported below
          onChange: (news) => hook?.notify(news),
        });
        signal.addEventListener('abort', () => void jobs.close({ waitMs: flags['shutdown-wait'] }));
        // Closing records the attempt as stopped instead of failed, so that another host repeats the run.
        handBack.signal.addEventListener('abort', () => void jobs.close());
        try {
          return await jobs.once(name, options, (context) => work(kv, context));
        } finally {
          await jobs.close();
        }
      })
        .catch((cause: unknown) => {
          if (signal.aborted) throw interruption.cutShort('the job has not ended', afterStop);
          if (!handBack.signal.aborted) throw cause;
          return undefined;
        })
        .finally(() => hook?.settle(signal));
      handBack.signal.throwIfAborted();

      // Pass on the command's exit code. If this host made no attempt, say what became of the run instead.
      const failure = attempt?.failure;
      if (failure instanceof CommandFailure) {
        if (failure.isStopped) warn(`${name}: ${failure.message}.`);
        process.exitCode = failure.exitCode;
      } else if (failure !== undefined) throw failure;
      else if (attempt === undefined) this.say(endedText(name, run));
    },
  }),
  'job:ls': command(KvCommand, {
    summary: 'List the scheduled jobs and their state',
    description:
      'Lists the jobs from crontabs ("job once"), from jobs files, and from programs that use @grp/jobs. Shows the next run of each job, and when, where and how its last run ended. A job is overdue if its next run should have started more than a minute ago.',
    examples: { 'All jobs': 'grp job ls', 'Only the jobs that are failing or overdue': 'grp job ls --failed' },
    flags: { failed: toggle('list only the jobs that are failing or overdue') },
    oneNode: false,
    shared: { selects: ['failed'] },
    async run({ flags }) {
      const { listJobs } = await import('@grp/jobs');
      const all = await this.withKv(flags, (kv) => listJobs(kv));
      const jobs = flags.failed ? all.filter((job) => job.failingSince !== undefined || job.isOverdue === true) : all;
      return this.show(document('grp.job.ls/1', { jobs }), () => {
        if (jobs.length === 0) return all.length === 0 ? 'No program has scheduled a job yet.' : 'No job fails.';
        const lines = table(
          jobs,
          [
            { title: 'JOB', text: ({ name }) => name },
            { title: 'SCHEDULE', text: ({ cron, timeZone }) => `${cron} ${timeZone ?? 'UTC'}` },
            { title: 'NEXT RUN', text: ({ next, paused }) => (paused === true ? 'paused' : timeOf(next)) },
            { title: 'LAST RUN', text: ({ run }) => timeOf(run?.startedAt) },
            { title: 'HOST', text: ({ run }) => run?.host ?? '' },
            // `spare` lets the table drop this column if the terminal is too narrow.
            { title: 'TOOK', text: ({ run }) => (run === undefined ? '' : tookText(run)), align: 'right', spare: 1 },
            { title: 'RESULT', text: resultText },
          ],
          this.terminal,
        );
        const problems = jobs.flatMap((job) => problemText(job) ?? []);
        return problems.length === 0 ? lines : [lines, '', ...problems].join('\n');
      });
    },
  }),
  'job:runs': command(KvCommand, {
    summary: 'List the recent runs of a job, newest first',
    description:
      'The store keeps the last 100 runs of each job. For the newest run that has ended, the end of its output and its error are printed below the table.',
    examples: {
      'The runs of the job named "report"': 'grp job runs report',
      'Only its failed runs': 'grp job runs report --failed',
    },
    args: { name: argument('name of the job') },
    flags: { failed: toggle('list only the runs that failed') },
    oneNode: false,
    shared: { selects: ['failed'] },
    async run({ args: { name }, flags }) {
      const { listRuns } = await import('@grp/jobs');
      const all = await this.withKv(flags, (kv) => listRuns(kv, name));
      const runs = flags.failed ? all.filter(({ result }) => result !== undefined && result !== 'ok') : all;
      return this.show(document('grp.job.runs/1', { name, runs }), () => {
        if (runs.length === 0) return all.length === 0 ? `${name} has not run yet.` : `No run of ${name} failed.`;
        const lines = table(
          runs,
          [
            { title: 'RUN', text: ({ number }) => String(number), align: 'right' },
            { title: 'DUE', text: ({ at, by }) => `${timeOf(at)}${by === 'hand' ? ' by hand' : ''}` },
            { title: 'STARTED', text: ({ startedAt }) => timeOf(startedAt) },
            { title: 'TOOK', text: tookText, align: 'right' },
            { title: 'ATTEMPT', text: ({ attempt }) => String(attempt), align: 'right' },
            { title: 'HOST', text: ({ host }) => host },
            { title: 'RESULT', text: ({ result }) => result ?? 'not ended' },
          ],
          this.terminal,
        );
        const { output = '', error = '' } = runs.find(({ result }) => result !== undefined) ?? {};
        const outputLines = [output.trimEnd(), error].filter((text) => text !== '').flatMap((text) => text.split('\n'));
        return outputLines.length === 0 ? lines : [lines, '', ...outputLines.map((line) => entryText(line))].join('\n');
      });
    },
  }),
  'job:run': changeCommand(
    'run',
    'Run a job now, once',
    'A node or program that schedules the job starts the run, even if the job is paused. A job in a crontab gets no extra run, because no host is waiting for it: the next "job once" satisfies the request.',
    'runs as soon as a node or program that schedules it is free. A job in a crontab waits until cron starts it',
  ),
  'job:pause': changeCommand(
    'pause',
    'Pause the scheduled runs of a job until "job resume"',
    'A run that is already in progress continues.',
    'is paused',
  ),
  'job:resume': changeCommand(
    'resume',
    'Resume a paused job',
    'Runs that were due during the pause are skipped.',
    'runs at its next scheduled time',
  ),
  'job:rm': changeCommand(
    'remove',
    'Delete a job and its history of runs, which ends its alerts',
    'First remove the job from all crontabs, jobs files and programs. Otherwise, a host that still schedules the job creates it again.',
    'is removed',
  ),
};

/**
 * Whether another run is already due after the one that is beginning, as when missed runs are made up. Returns true if
 * the store does not respond, because a needless copy of the input does less harm than a missing one.
 */
async function isNextRunDue(store: JobStore, { run, signal }: JobContext): Promise<boolean> {
  const { listJobs } = await import('@grp/jobs');
  return listJobs(store, { signal }).then(
    (jobs) => jobs.some(({ name, next = Infinity }) => name === run.name && next <= Date.now()),
    () => true,
  );
}

function inputGone(name: string): GrpError {
  return new GrpError({
    code: 'JOB_LOST',
    kind: 'conflict',
    message: `This host lost its run of ${name}, and does not repeat it, because the command may have read from the pipe that is its input.`,
    hint: 'Another host can repeat the run. To let this host do so, add < /dev/null if the command needs no input. Otherwise, redirect a file with <, or add --retries, which keeps a copy of the input.',
  });
}
