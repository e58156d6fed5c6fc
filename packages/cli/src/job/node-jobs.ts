import { isRecord, sanitizeText, causeText } from '@grp/core';
import { openJobs, type Jobs } from '@grp/jobs';
import type { Node, NodeLogger } from '@grp/node';
import { readSettings } from '../frame/base.ts';
import { cliError } from '../frame/errors.ts';
import { nearest } from '../frame/values.ts';
import { readTextFile } from '../frame/input.ts';
import { callHook, jobFlags, jobOptions, runJobCommand, shell, type JobValues } from './command-job.ts';
import { loggedStreams } from './command-streams.ts';

/** A job of a file. */
export interface CommandJob {
  readonly name: string;
  readonly command: readonly string[];
  readonly values: JobValues;
  /** Only on nodes with these tags. */
  readonly on: Readonly<Record<string, string>> | undefined;
}

const keys = ['command', 'on', ...Object.keys(jobFlags)];

/**
 * Reads a file of jobs in YAML or JSON: a table from the name of a job to its `command` and the options of `jobFlags`.
 * @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING, CLI_JOBS_INVALID with all problems
 */
export async function readJobsFile(file: string): Promise<readonly CommandJob[]> {
  const problems: string[] = [];
  const invalid = (found: string): Error => cliError('CLI_JOBS_INVALID', { context: { file, problems: found } });
  const table = await readSettings(await readTextFile(file), invalid);
  const jobs: CommandJob[] = [];
  for (const [name, job] of Object.entries(table)) {
    if (!isRecord(job)) {
      problems.push(`${name} must be a table with cron and command`);
      continue;
    }
    const { command, on, ...others } = job;
    const words = typeof command === 'string' ? shell(command) : command;
    if (!isTexts(words)) problems.push(`${name}.command must be a command line, or a list of words`);
    const tags = isRecord(on) && isTexts(Object.values(on)) ? (on as Record<string, string>) : undefined;
    if (on !== undefined && tags === undefined) problems.push(`${name}.on must be tags, such as {gpu: yes}`);
    const values = await readValues(name, others, problems);
    if (isTexts(words)) jobs.push({ name, command: words, values, on: tags });
  }
  if (problems.length > 0) throw invalid(problems.join('; '));
  return jobs;
}

const isTexts = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'string');

async function readValues(name: string, given: Record<string, unknown>, problems: string[]): Promise<JobValues> {
  const values: Record<string, unknown> & JobValues = {};
  for (const [key, value] of Object.entries(given)) {
    const flag = Object.hasOwn(jobFlags, key) ? jobFlags[key as keyof typeof jobFlags] : undefined;
    if (flag === undefined) {
      const near = nearest(
        key.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`),
        keys,
      );
      problems.push(`${name}.${key} is not an option${near === undefined ? '' : `; did you mean ${near}?`}`);
    } else if (typeof value !== 'string') problems.push(`${name}.${key} must be a text or a number`);
    else if (flag.options !== undefined && !flag.options.includes(value))
      problems.push(`${name}.${key} must be one of ${flag.options.join(', ')}`);
    else {
      const parse = flag.parse as unknown as (value: string, context: object, options: object) => Promise<unknown>;
      values[key] = await parse(value, {}, flag).catch((error: Error) =>
        problems.push(`${name}.${key}: ${error.message}`),
      );
    }
  }
  if (given['cron'] === undefined) problems.push(`${name}.cron is missing`);
  return values;
}

interface JobHost {
  readonly node: Node;
  readonly logger: NodeLogger;
  readonly tags: Readonly<Record<string, string>> | undefined;
}

/** Runs the jobs of a file on this node. */
export function startJobs(jobs: readonly CommandJob[], { node, logger, tags }: JobHost): Jobs {
  const { kv } = node;
  if (kv === undefined) throw new TypeError('the node has no role kv');
  const hooks = new Map(jobs.map(({ name, values }) => [name, values.hook]));
  const failed = (job: string | undefined, error: unknown): void =>
    logger.log('warn', 'job.failed', { job: job ?? '', error: causeText(error) });
  const running = openJobs(kv, {
    host: node.name,
    tags,
    onError: (error, job) => failed(job, error),
    onChange(news) {
      const { name, state } = news;
      logger.log(state === 'failing' ? 'error' : 'info', `job.${state}`, { job: name });
      const hook = hooks.get(name);
      if (hook !== undefined) callHook(hook, news).catch((error: unknown) => failed(name, error));
    },
  });
  for (const { name, command, values, on } of jobs)
    running.schedule(name, { ...jobOptions(values), on }, async (context) => {
      const { number, attempt } = context.run;
      logger.log('info', 'job.started', { job: name, run: number, attempt });
      const streams = await loggedStreams((line) =>
        logger.log('info', 'job.output', { job: name, text: sanitizeText(line, { lengthMax: 1_000 }) }),
      );
      const output = await runJobCommand(command, context, streams);
      logger.log('info', 'job.ended', { job: name, run: number });
      return output;
    });
  return running;
}
