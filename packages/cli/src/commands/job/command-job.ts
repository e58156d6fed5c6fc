import type { GrpError } from '@grp/core';
import type { JobContext, JobOptions } from '@grp/jobs';
import type { Interfaces } from '@oclif/core';
import { usageError } from '../../frame/errors.ts';
import { exitCodeOfSignal } from '../../frame/exit.ts';
import { choice, duration, text, verbatim, whole } from '../../frame/flags.ts';
import { startGuarded } from '../../frame/guarded-command.ts';
import type { CommandStreams } from './command-streams.ts';

/** The options of a job that runs a command: flags of `job once`, and keys in a file of jobs. */
export const jobFlags = {
  cron: verbatim('when it runs: "0 2 * * *", or "every 10 minutes"', 'TEXT'),
  'time-zone': text(
    'time zone of --cron, such as Europe/Berlin (default: that of the host, as for cron; in a file of jobs: UTC)',
    'ZONE',
  ),
  overlap: choice(
    'a run is due while the last one works: wait, skip the new one, or stop the old one (default: wait)',
    ['wait', 'skip', 'stop'],
  ),
  missed: choice('which of the runs take place that were due while no host was running (default: last)', [
    'last',
    'all',
    'none',
  ]),
  'not-later-than': duration('leave out a run that is later than this'),
  retries: whole('how often a run that fails is tried again, on any host (default: 0)', 0, 1_000),
  'retry-pause': duration('pause before the first retry; it doubles each time (default: 10s)'),
  'after-crash': choice('the host crashes during a run: begin it again elsewhere, or only report it (default: again)', [
    'again',
    'report',
  ]),
  'time-limit': duration('stop the command after this time; the run has then failed (default: no limit)'),
  hook: verbatim('command or http(s) URL to call when the job begins to fail, and when it works again', 'TEXT'),
};

/** What the flags, or the keys of a job in a file, say. Times are in ms. */
export type JobValues = Partial<Interfaces.InferredFlags<typeof jobFlags>>;

/** @throws GrpError CLI_USAGE without a schedule */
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

/** How long a command has to end by itself. */
const graceMs = 10_000;
/** The same, if another host can begin the next attempt in a second. */
const lostGraceMs = 500;
/** The exit code of timeout(1), for a command that has reached its time limit and ended with 0. */
const timeLimitExitCode = 124;

/** The command has ended with another exit code than 0, or it was stopped. */
export class CommandFailure extends Error {
  readonly exitCode: number;
  /** The end of what it has printed. `@grp/jobs` keeps this with the run. */
  readonly output: string;
  /** Whether grp has stopped it. */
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
 * Runs a command as a job, with all that it starts. Returns the end of what it prints.
 * @throws CommandFailure; GrpError CLI_USAGE if the command cannot be started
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
  const stdio = [stdin, stdout.descriptor, (stderr ?? stdout).descriptor] as const;
  const onLeftBehind = (): void => stop('SIGKILL');
  const { child, stop, exitCode } = startGuarded(command, { env, keepsTerminal: false, stdio, onLeftBehind });
  stdout.started(child.stdout);
  stderr?.started(child.stderr);
  let stoppedBy: string | undefined;
  const onAbort = (): void => {
    stoppedBy = (signal.reason as Partial<GrpError> | undefined)?.code ?? 'JOB_STOPPED';
    stop('SIGTERM', stoppedBy === 'JOB_LOST' ? lostGraceMs : graceMs);
  };
  signal.addEventListener('abort', onAbort, { once: true });
  if (signal.aborted) onAbort();
  await exitCode.catch(() => {}); // thrown below, when the streams are closed
  signal.removeEventListener('abort', onAbort);
  const output = (await Promise.all([stdout.finish(signal), stderr?.finish(signal)])).join('');
  const code = await exitCode;
  const end = child.signalCode === null ? `exit code ${code}` : `${child.signalCode} has ended the command`;
  if (stoppedBy === undefined) {
    if (code === 0) return output;
    throw new CommandFailure(end, { exitCode: code, output, isStopped: false });
  }
  // Many programs tidy up at SIGTERM and end with 0. Their work is not done.
  const isLate = stoppedBy === 'JOB_TIMEOUT';
  const instead = isLate ? timeLimitExitCode : exitCodeOfSignal('SIGTERM');
  const message = `${isLate ? 'the time limit was reached' : 'the command was stopped'} (${end})`;
  throw new CommandFailure(message, { exitCode: code === 0 ? instead : code, output, isStopped: true });
}
