import { causeText, GrpError, loggerOf, type LogFields, type Logger, type LogLevel } from '@grp/core';
import { jobError } from './errors.ts';
import type { JobNews, JobNotice } from './machine.ts';
import type { JobsOptions } from './options.ts';
import type { JobRun, RunResult } from './state.ts';

/** The messages of these errors name the job and say what has happened, so a stack would add nothing. */
const explained: ReadonlySet<string> = new Set(['JOB_LOST', 'JOB_STUCK', 'JOB_NO_HOST', 'JOB_TIMEOUT']);

/** Tells the program what happens to its jobs. A callback or logger that fails never stops them. */
export class Reporter {
  readonly #options: JobsOptions;
  readonly #logger: Logger;

  constructor(options: JobsOptions) {
    this.#options = options;
    this.#logger = loggerOf(options.logger);
  }

  started(job: string, { number, attempt }: JobRun): void {
    this.#log('info', 'job.started', { job, run: number, attempt });
  }

  ended(job: string, { number }: JobRun, result: RunResult): void {
    this.#log('info', result === 'ok' ? 'job.ended' : 'job.attempt-ended', { job, run: number, result });
  }

  news(news: JobNews): void {
    const { name, state } = news;
    this.#log(state === 'failing' ? 'error' : 'info', `job.${state}`, { job: name });
    call(
      () => this.#options.onChange?.(news),
      (error) => this.error(error, name),
    );
  }

  notice(notice: JobNotice): void {
    const { type: _, ...context } = notice;
    if (notice.type === 'no-host') this.error(jobError('JOB_NO_HOST', { context }), notice.name);
    else if (notice.type === 'taken-over') this.#warn('job.taken-over', jobError('JOB_TAKEN_OVER', { context }));
    else if (notice.type === 'overdue') this.#warn('job.overdue', jobError('JOB_OVERDUE', { context }));
    else if (notice.type === 'times-changed')
      this.#warn('job.times-changed', jobError('JOB_TIMES_CHANGED', { context }));
    else
      this.#warn(
        'job.clock-unset',
        jobError('JOB_CLOCK_UNSET', { context: { time: new Date(notice.wall).toISOString() } }),
      );
  }

  /** `job` is undefined if the store cannot be reached. */
  error(error: unknown, job: string | undefined): void {
    const { onError, logger } = this.#options;
    const code = (error as Partial<GrpError> | null | undefined)?.code;
    if (onError !== undefined)
      call(
        () => onError(error, job),
        (cause) => warn(`onError has failed: ${String(cause)}`),
      );
    else if (logger === undefined) warn(errorText(error, job), code);
    else {
      const stack = error instanceof Error && !(error instanceof GrpError) ? error.stack : undefined;
      this.#log('warn', 'job.failed', {
        job: job ?? '',
        error: causeText(error),
        ...(stack !== undefined && { stack }),
      });
    }
  }

  #warn(event: string, { code, message, hint = '', context }: GrpError): void {
    const text = `${message} ${hint}`;
    if (this.#options.logger === undefined) warn(text, code);
    else this.#log('warn', event, { job: String(context['name'] ?? ''), text });
  }

  #log(level: LogLevel, event: string, fields: LogFields): void {
    call(
      () => this.#logger.log(level, event, fields),
      (cause) => warn(`The logger has failed: ${String(cause)}`),
    );
  }
}

/** Calls a function of the program, which may throw or return a promise that rejects. */
function call(callback: () => unknown, onFailure: (cause: unknown) => void): void {
  try {
    Promise.resolve(callback()).catch(onFailure);
  } catch (cause) {
    onFailure(cause);
  }
}

function warn(text: string, code?: unknown): void {
  process.emitWarning(text, { type: 'GrpWarning', ...(typeof code === 'string' && { code }) });
}

function errorText(error: unknown, job: string | undefined): string {
  if (job === undefined) return `No job can start here now. ${causeText(error)}`;
  if (error instanceof GrpError && explained.has(error.code)) return `${error.message} ${error.hint ?? ''}`;
  return `The job ${job} has failed: ${(error instanceof Error ? error.stack : undefined) ?? String(error)}`;
}
