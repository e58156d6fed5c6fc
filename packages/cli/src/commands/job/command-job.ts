// Runs an external command as a scheduled job. It is shared by `grp job once` (index.ts) and by nodes that run the jobs
// from a file (jobs-file.ts, node-jobs.ts).
//
// @grp/jobs decides when a job runs and on which host. A "run" is one execution of a job, and may take several
// "attempts". This file defines the options of a command job, and `runJobCommand`, which performs one attempt: it
// starts the command, stops it if the attempt is aborted, and turns its exit code into success or failure.
import type { GrpError } from '@grp/core';
import type { JobContext, JobOptions } from '@grp/jobs';
import type { Interfaces } from '@oclif/core';
import { usageError } from '../../frame/errors.ts';
import { exitCodeOfSignal } from '../../frame/exit.ts';
import { choice, duration, text, verbatim, whole } from '../../frame/flags.ts';
import { startGuarded } from '../../frame/guarded-command.ts';
import type { CommandStreams } from './command-streams.ts';

/** The options of a job that runs a command. They serve both as flags of `job once` and as keys in a jobs file. */
export const jobFlags = {
  cron: verbatim('the schedule, such as "0 2 * * *" or "every 10 minutes"', 'TEXT'),
  'time-zone': text(
    "time zone of --cron, such as Europe/Berlin (default: the host's, as in cron; UTC in a jobs file)",
    'ZONE',
  ),
  overlap: choice(
    'if the previous run is still going: wait for it, skip the new run, or stop the old one (default: wait)',
    ['wait', 'skip', 'stop'],
  ),
  missed: choice('which runs to make up if they were due while no host was running (default: last)', [
    'last',
    'all',
    'none',
  ]),
  'not-later-than': duration('skip a run that cannot start within this long after its scheduled time'),
  retries: whole('how many times to retry a failed run, on any host (default: 0)', 0, 1_000),
  'retry-pause': duration('pause before the first retry; it doubles each time (default: 10s)'),
  'after-crash': choice(
    'if the host crashes or shuts down during a run: run it again elsewhere, or only report it (default: again)',
    ['again', 'report'],
  ),
  'time-limit': duration('stop the command after this long, and treat the run as failed (default: no limit)'),
  hook: verbatim('command or http(s) URL to call when the job starts failing, and when it recovers', 'TEXT'),
};

/** The parsed values of `jobFlags`. Durations are in ms. */
export type JobValues = Partial<Interfaces.InferredFlags<typeof jobFlags>>;

/**
 * Converts the values to the options of @grp/jobs.
 * @throws GrpError CLI_USAGE if `cron` is missing
 */
export function jobOptions(values: JobValues): JobOptions {
  if (values.cron === undefined) {
    throw usageError('It is not known when the job runs.', 'Add --cron "0 2 * * *", as in the crontab.');
  }
  return {
    cron: values.cron,
    timeZone: values['time-zone'],
    overlap: values.overlap,
    missed: values.missed,
    notLaterThanMs: values['not-later-than'],
    retries: values.retries,
    retryPauseMs: values['retry-pause'],
    afterCrash: values['after-crash'],
    timeLimitMs: values['time-limit'],
  };
}

/** How long a command gets to exit after SIGTERM, before it receives SIGKILL. */
const graceMs = 10_000;
/**
 * Replaces `graceMs` if this host has lost its lease on the run (JOB_LOST). With the default TTL, a host gives up its
 * lease only a second before another host may begin the next attempt.
 */
const lostGraceMs = 500;
/** The exit code for a command that was stopped at its time limit but exited with 0. timeout(1) uses the same code. */
const timeLimitExitCode = 124;

/** The command exited with a non-zero code, or grp stopped it. */
export class CommandFailure extends Error {
  readonly exitCode: number;
  /** The tail of the command's output. @grp/jobs stores it with the run. */
  readonly output: string;
  /** Whether grp stopped the command, for example at its time limit. */
  readonly isStopped: boolean;

  constructor(
    message: string,
    { exitCode, output, isStopped }: Pick<CommandFailure, 'exitCode' | 'output' | 'isStopped'>,
  ) {
    super(message);
    this.exitCode = exitCode;
    this.output = output;
    this.isStopped = isStopped;
  }
}

/**
 * Performs one attempt of a job, and returns the tail of the command's output. If `signal` is aborted, it stops the
 * command and the processes that the command has started.
 * @throws CommandFailure if the command fails or is stopped
 * @throws GrpError CLI_USAGE if the command cannot be started
 */
export async function runJobCommand(
  command: readonly string[],
  { signal, run }: JobContext,
  { stdin, stdout, stderr }: CommandStreams,
): Promise<string> {
  const env = {
    GRP_JOB_NAME: run.name,
    GRP_JOB_TOKEN: String(run.token),
    GRP_JOB_AT: new Date(run.at).toISOString(),
    GRP_JOB_RUN: String(run.number),
    GRP_JOB_ATTEMPT: String(run.attempt),
  };
  const stdio = [stdin.descriptor, stdout.descriptor, (stderr ?? stdout).descriptor] as const;
  // If the stopped command exits but some of its descendants keep running, kill them without further grace.
  const onLeftBehind = (): void => stop('SIGKILL');
  const { child, stop, exitCode } = startGuarded(command, { env, keepsTerminal: false, stdio, onLeftBehind });
  stdin.started?.(child.stdin);
  stdout.started(child.stdout);
  stderr?.started(child.stderr);
  let stoppedBy: string | undefined;
  const onAbort = (): void => {
    stoppedBy = (signal.reason as Partial<GrpError> | undefined)?.code ?? 'JOB_STOPPED';
    stop('SIGTERM', stoppedBy === 'JOB_LOST' ? lostGraceMs : graceMs);
  };
  signal.addEventListener('abort', onAbort, { once: true });
  if (signal.aborted) onAbort();
  // If the command could not be started, the second `await exitCode` throws that error, after the streams are closed.
  await exitCode.catch(() => {});
  signal.removeEventListener('abort', onAbort);
  const output = (await Promise.all([stdout.finish(signal), stderr?.finish(signal)])).join('');
  stdin.finish?.();
  const code = await exitCode;
  const end = child.signalCode === null ? `exit code ${code}` : `${child.signalCode} has ended the command`;
  if (stoppedBy === undefined) {
    if (code === 0) return output;
    throw new CommandFailure(end, { exitCode: code, output, isStopped: false });
  }
  // A stopped command has failed even if it exits with 0. Many programs do that after cleaning up on SIGTERM, although
  // their work is unfinished.
  const isLate = stoppedBy === 'JOB_TIMEOUT';
  const stoppedCode = isLate ? timeLimitExitCode : exitCodeOfSignal('SIGTERM');
  const message = `${isLate ? 'the time limit was reached' : 'the command was stopped'} (${end})`;
  throw new CommandFailure(message, { exitCode: code === 0 ? stoppedCode : code, output, isStopped: true });
}
