// Tells the application what happens to its jobs, through events, the logger and the callbacks `onError` and
// `onChange`. `Jobs` calls it for every attempt, error and warning.
//
// An error goes to the first of these that exists: `onError`, the logger, or a process warning. A warning goes to the
// logger, or else also becomes a process warning.
import { GrpError, type Logger } from '@grp/core';
import { causeText, Events, callbackError, guarded, guardedLogger, warn as warnOf } from '@grp/core/internal';
import { jobError } from './errors.ts';
import type { JobNews, JobNotice } from './machine.ts';
import type { JobsOptions } from './options.ts';
import type { JobRun, RunResult } from './state.ts';

/** The messages of these errors name the job and say what has happened, so they are printed without a stack trace. */
const selfExplanatoryCodes: ReadonlySet<string> = new Set(['JOB_LOST', 'JOB_STUCK', 'JOB_NO_HOST', 'JOB_TIMEOUT']);

/**
 * An event of the jobs in this process. `started` and `ended` are emitted for each attempt on this host. Like
 * `onChange`, `failing` and `working` are emitted only on the host that records the change.
 */
export type JobEvent =
  | { readonly type: 'started' | 'failing' | 'working'; readonly name: string; readonly run: JobRun }
  | { readonly type: 'ended'; readonly name: string; readonly run: JobRun; readonly result: RunResult };

/** Catches the errors of the application's callbacks, listeners and logger, so that they cannot stop the jobs. */
export class Reporter {
  readonly events: Events<JobEvent>;
  readonly #options: JobsOptions;
  readonly #logger: Logger;

  constructor(options: JobsOptions) {
    this.#options = options;
    this.#logger = guardedLogger(options.logger);
    const failed = (cause: unknown): void => this.#listenerFailed(callbackError('A listener of the jobs', cause));
    this.events = new Events(failed, ['started', 'ended', 'failing', 'working']);
  }

  started(job: string, run: JobRun): void {
    this.#logger.log('info', 'job.started', { job, run: run.number, attempt: run.attempt });
    this.events.emit({ type: 'started', name: job, run: { ...run } });
  }

  ended(job: string, run: JobRun, result: RunResult): void {
    this.#logger.log('info', result === 'ok' ? 'job.ended' : 'job.attempt-ended', { job, run: run.number, result });
    this.events.emit({ type: 'ended', name: job, run: { ...run }, result });
  }

  /** Reports that a job has started failing, or works again. */
  news(news: JobNews): void {
    const { name, state, run } = news;
    const { onChange } = this.#options;
    this.#logger.log(state === 'failing' ? 'error' : 'info', `job.${state}`, { job: name });
    if (onChange !== undefined) {
      guarded(({ cause }) => this.error(cause, name), 'onChange', onChange)({ name, state, run: { ...run } });
    }
    this.events.emit({ type: state, name, run: { ...run } });
  }

  notice(notice: JobNotice): void {
    const { type: _, ...context } = notice;
    if (notice.type === 'no-host') this.error(jobError('JOB_NO_HOST', { context }), notice.name);
    else if (notice.type === 'taken-over') this.#warn('job.taken-over', jobError('JOB_TAKEN_OVER', { context }));
    else if (notice.type === 'overdue') this.#warn('job.overdue', jobError('JOB_OVERDUE', { context }));
    else if (notice.type === 'set-back') {
      const time = new Date(notice.through).toISOString();
      this.#warn('job.clock-set-back', jobError('JOB_CLOCK_SET_BACK', { context: { name: notice.name, time } }));
    } else {
      this.#warn(
        'job.clock-unset',
        jobError('JOB_CLOCK_UNSET', { context: { time: new Date(notice.wall).toISOString() } }),
      );
    }
  }

  /** Reports an error. `job` is undefined if the error comes from the store or from an event listener. */
  error(error: unknown, job: string | undefined): void {
    const { onError, logger } = this.#options;
    const code = (error as Partial<GrpError> | null | undefined)?.code;
    if (onError !== undefined) guarded(warnOf, 'onError', onError)(error, job);
    else if (logger === undefined) warn(errorText(error, job), code);
    else {
      const stack = error instanceof Error && !(error instanceof GrpError) ? error.stack : undefined;
      this.#logger.log('warn', 'job.failed', {
        job: job ?? '',
        error: causeText(error),
        ...(stack !== undefined && { stack }),
      });
    }
  }

  /** Unlike other errors, that of an event listener skips the logger: without `onError`, it is a process warning. */
  #listenerFailed(error: GrpError): void {
    if (this.#options.onError === undefined) warnOf(error);
    else this.error(error, undefined);
  }

  #warn(event: string, { code, message, hint = '', context }: GrpError): void {
    const text = `${message} ${hint}`;
    if (this.#options.logger === undefined) warn(text, code);
    else this.#logger.log('warn', event, { job: String(context['name'] ?? ''), text });
  }
}

function warn(text: string, code?: unknown): void {
  process.emitWarning(text, { type: 'GrpWarning', ...(typeof code === 'string' && { code }) });
}

function errorText(error: unknown, job: string | undefined): string {
  if (job === undefined) return `No job can start here now. ${causeText(error)}`;
  if (error instanceof GrpError && selfExplanatoryCodes.has(error.code)) return `${error.message} ${error.hint ?? ''}`;
  return `The job ${job} has failed: ${(error instanceof Error ? error.stack : undefined) ?? causeText(error)}`;
}
