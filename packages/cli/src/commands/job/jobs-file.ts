import { causeText, isRecord } from '@grp/core';
import type { JobOptions } from '@grp/jobs';
import { validateJob } from '@grp/jobs/internal';
import { readSettings, type ProblemPlace } from '../../frame/yaml.ts';
import { cliError } from '../../frame/errors.ts';
import { readTextFile } from '../../frame/input.ts';
import { nearest } from '../../frame/values.ts';
import { shell } from '../../frame/guarded-command.ts';
import { jobFlags, jobOptions, type JobValues } from './command-job.ts';
import { hookProblem } from './hook.ts';

/** A job of a file. */
export interface CommandJob {
  readonly name: string;
  readonly command: readonly string[];
  readonly options: JobOptions;
  readonly hook: string | undefined;
}

const keys = ['command', 'on', ...Object.keys(jobFlags)];

/**
 * Reads a file of jobs in YAML or JSON: a table from the name of a job to its `command` and the options of `jobFlags`.
 * Each job of the result can be scheduled.
 * @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING, CLI_JOBS_INVALID with all problems
 */
export async function readJobsFile(file: string): Promise<readonly CommandJob[]> {
  const invalid = (problems: string): Error => cliError('CLI_JOBS_INVALID', { context: { file, problems } });
  const lines = (await readTextFile(file)).split(/\r?\n/);
  const table = await readSettings(withQuotes(lines).join('\n'), (problem, place) =>
    invalid(place === undefined ? problem : explained(problem, place, lines)),
  );
  const problems: string[] = [];
  const jobs: CommandJob[] = [];
  for (const [name, given] of Object.entries(table)) {
    const job = await readJob(name, given, problems);
    if (job !== undefined) jobs.push(job);
  }
  if (problems.length > 0) throw invalid(problems.join('; '));
  return jobs;
}

/** Adds what is wrong to `problems`. */
async function readJob(name: string, job: unknown, problems: string[]): Promise<CommandJob | undefined> {
  if (!isRecord(job)) {
    problems.push(`${name} must be a table with cron and command`);
    return undefined;
  }
  const { command, on, ...others } = job;
  const words = typeof command === 'string' && command.trim() !== '' ? shell(command) : command;
  if (!isTexts(words)) problems.push(`${name}.command must be a command line, or a list of words`);
  const tags = isRecord(on) && isTexts(Object.values(on)) ? (on as Record<string, string>) : undefined;
  if (on !== undefined && tags === undefined) problems.push(`${name}.on must be tags, such as {gpu: yes}`);
  const values = await readValues(name, others, problems);
  const { cron, hook } = values;
  const wrongHook = hook === undefined ? undefined : hookProblem(hook);
  if (wrongHook !== undefined) problems.push(`${name}.hook: ${wrongHook}`);
  if (cron === undefined) return undefined;
  const options = { ...jobOptions(values), on: tags };
  try {
    validateJob(name, options);
  } catch (cause) {
    problems.push(`${name}: ${causeText(cause).replace(/\.$/, '')}`);
  }
  return isTexts(words) ? { name, command: words, options, hook } : undefined;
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
    else if (flag.options !== undefined && !flag.options.includes(value)) {
      problems.push(`${name}.${key} must be one of ${flag.options.join(', ')}`);
    } else {
      const parse = flag.parse as unknown as (value: string, context: object, options: object) => Promise<unknown>;
      try {
        values[key] = await parse(value, {}, flag);
      } catch (cause) {
        problems.push(`${name}.${key}: ${causeText(cause)}`);
      }
    }
  }
  if (given['cron'] === undefined) problems.push(`${name}.cron is missing`);
  return values;
}

const indentOf = (line: string): number => line.search(/\S/);
const isContent = (line: string): boolean => !/^\s*(?:#|---|$)/.test(line);

/** Puts quotes around schedules and commands that were typed as in a crontab, where YAML would refuse or change them. */
function withQuotes(lines: readonly string[]): readonly string[] {
  const jobIndent = indentOf(lines.find(isContent) ?? '');
  // Lines that are indented further continue a value.
  let optionIndent: number | undefined;
  return lines.map((line, index) => {
    if (!isContent(line)) return line;
    const indent = indentOf(line);
    // In `name: {`, the lines that follow end with commas.
    if (indent <= jobIndent) optionIndent = line.includes('{') ? Infinity : undefined;
    else optionIndent ??= indent;
    const [, start = '', key, value = ''] = /^(\s+(cron|command|hook):\s+)(\S.*?)\s*$/.exec(line) ?? [];
    if (key === undefined || indent !== optionIndent) return line;
    const isContinued = indentOf(lines.slice(index + 1).find(isContent) ?? '') > indent;
    const text = key === 'cron' ? typedSchedule(value) : typedCommand(value);
    return isContinued || text === undefined ? line : start + JSON.stringify(text);
  });
}

/** Undefined: YAML reads the value as it is meant. */
function typedSchedule(value: string): string | undefined {
  return /^(?:@|\*[\s/,])/.test(value) ? value.replace(/\s+#.*/, '') : undefined;
}

/** Undefined: YAML reads the value as it is meant, or it begins as a list, a quotation or an alias of YAML does. */
function typedCommand(value: string): string | undefined {
  if (/^(?:["'“”‘’[{|>&*#]|!\S|https?:\/\/\S+(?:\s+#|$))/i.test(value)) return undefined;
  const [beforeComment = ''] = value.split(/\s#/);
  const isRefused = /:(?:\s|$)|(?:^|\s)\/\/|^[@%`!]/.test(beforeComment);
  // The shell knows whether a # between quotes begins a comment.
  const mayBeCut = beforeComment !== value && /["']/.test(beforeComment);
  return isRefused || mayBeCut ? value : undefined;
}

/** Adds the job to a problem of the syntax, and the quotes that it needs. Values are not shown, because of passwords. */
function explained(problem: string, { line: number, mayNeedQuotes }: ProblemPlace, lines: readonly string[]): string {
  const line = lines[number - 1];
  if (line === undefined) return problem;
  const jobIndent = indentOf(lines.find(isContent) ?? '');
  const head = lines.slice(0, number).findLast((one) => isContent(one) && indentOf(one) === jobIndent);
  const job = /^\s*["']?([\w.-]+)["']?:/.exec(head ?? '')?.[1];
  if (job === undefined) return problem;
  const key = /\b(cron(?=: +[*@])|command|hook): +\S/.exec(line)?.[1];
  const needsQuotes = key !== undefined && mayNeedQuotes;
  const advice = needsQuotes ? `; put the whole value in quotes, as in ${key}: '…', and write each ' in it twice` : '';
  return `job ${job}: ${problem}${advice}`;
}
