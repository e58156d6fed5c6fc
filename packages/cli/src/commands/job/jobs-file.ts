// Reads and validates a jobs file, which lists the commands that a node runs on a schedule (node-jobs.ts). The file is
// YAML or JSON, and maps each job's name to its settings:
//
//   report:
//     cron: 0 2 * * *
//     command: /srv/report.sh
//     retries: 2
//
// Besides `command`, a job may have `on`, the tags that a node needs to run it, and the options in `jobFlags`, which
// are parsed like the flags of `grp job once`.
//
// People paste schedules and commands from a crontab, and many of those are not valid YAML: `*/5 * * * *` looks like an
// alias, for example. So `withQuotes` puts such values in quotes before the file is parsed.
import type { GrpError } from '@grp/core';
import { causeText, isRecord, nearestName } from '@grp/core/internal';
import type { JobOptions } from '@grp/jobs';
import { validateJob } from '@grp/jobs/internal';
import { noBreakSpace, readSettings, type ProblemPlace } from '../../frame/yaml.ts';
import { cliError } from '../../frame/errors.ts';
import { readTextFile } from '../../frame/input.ts';
import { shell } from '../../frame/guarded-command.ts';
import { jobFlags, jobOptions, type JobValues } from './command-job.ts';
import { hookProblem } from './hook.ts';

/** A validated job from a jobs file. */
export interface CommandJob {
  readonly name: string;
  readonly command: readonly string[];
  readonly options: JobOptions;
  readonly hook: string | undefined;
}

const keys = ['command', 'on', ...Object.keys(jobFlags)];

/**
 * Reads a jobs file. Every job is fully validated here, so that scheduling it cannot fail later because of its
 * settings.
 * @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING, or CLI_JOBS_INVALID, which lists the problems of all jobs
 */
export async function readJobsFile(file: string): Promise<readonly CommandJob[]> {
  const invalid = (problems: string): Error => cliError('CLI_JOBS_INVALID', { context: { file, problems } });
  const lines = (await readTextFile(file)).split(/\r?\n/);
  const table = await readSettings(withQuotes(lines).join('\n'), (problem, place) =>
    invalid(place === undefined ? problem : explainSyntaxError(problem, place, lines)),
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

/** Validates one job, and appends its problems to `problems`. The result is usable only if there were none. */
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
    // The hint of a schedule that is refused as unclear says how to write it.
    const { code = '', hint } = cause as Partial<GrpError>;
    const advice = /_(?:UNCLEAR|UNUSED)$/.test(code) ? ` ${hint}` : '';
    problems.push(`${name}: ${(causeText(cause) + advice).replace(/\.$/, '')}`);
  }
  return isTexts(words) ? { name, command: words, options, hook } : undefined;
}

/** Whether a value is a non-empty array of strings. */
const isTexts = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'string');

/** Parses a job's options with the parsers of the matching flags, and appends any errors to `problems`. */
async function readValues(name: string, given: Record<string, unknown>, problems: string[]): Promise<JobValues> {
  const values: Record<string, unknown> & JobValues = {};
  for (const [key, value] of Object.entries(given)) {
    const flag = Object.hasOwn(jobFlags, key) ? jobFlags[key as keyof typeof jobFlags] : undefined;
    if (flag === undefined) {
      const near = nearestName(key, keys);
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
/** False for blank lines, comments and the YAML document marker. */
const isContent = (line: string): boolean => !/^\s*(?:#|---|$)/.test(line);

/**
 * Quotes the values of `cron`, `command` and `hook` that YAML would otherwise reject or alter. Values that span several
 * lines are left alone. Line numbers do not change, so errors still point to the right line.
 */
function withQuotes(lines: readonly string[]): readonly string[] {
  const jobIndent = indentOf(lines.find(isContent) ?? '');
  // The indentation of the current job's options. A line that is indented further continues a value, even if it looks
  // like an option.
  let optionIndent: number | undefined;
  return lines.map((line, index) => {
    if (!isContent(line)) return line;
    const indent = indentOf(line);
    // A line at `jobIndent` starts a new job. If the job uses braces (`name: {`), its lines end with commas, which must
    // not be quoted along with the value. No line has the indentation Infinity, so such a job is left alone.
    if (indent <= jobIndent) optionIndent = line.includes('{') ? Infinity : undefined;
    else optionIndent ??= indent;
    const [, start = '', key, value = ''] = /^(\s+(cron|command|hook):\s+)(\S.*?)\s*$/.exec(line) ?? [];
    if (key === undefined || indent !== optionIndent) return line;
    const isContinued = indentOf(lines.slice(index + 1).find(isContent) ?? '') > indent;
    const text = key === 'cron' ? scheduleToQuote(value) : commandToQuote(value);
    return isContinued || text === undefined ? line : start + JSON.stringify(text);
  });
}

/**
 * Returns the schedule without its trailing comment if it needs quotes, as `@daily` and `* * * * *` do. Otherwise
 * returns undefined, which includes a real alias such as `*nightly`.
 */
function scheduleToQuote(value: string): string | undefined {
  return /^(?:@|\*[\s/,])/.test(value) ? value.replace(/\s+#.*/, '') : undefined;
}

/** Returns the value of `command` or `hook` if it needs quotes, and otherwise undefined. */
function commandToQuote(value: string): string | undefined {
  // Leave a plain URL alone, and anything that starts like deliberate YAML: a quoted string, a list, a map, a block, an
  // anchor, an alias, a comment or a tag.
  if (/^(?:["'[{|>&*#]|!\S|https?:\/\/\S+(?:\s+#|$))/i.test(value)) return undefined;
  // Only the author's own quotes may allow a no-break space.
  if (noBreakSpace.test(value)) return undefined;
  const [beforeComment = ''] = value.split(/\s#/);
  // YAML rejects a colon before a space or at the end, and a leading @, % or backtick. It silently drops the ! of
  // `! grep …`.
  const isRefused = /:(?:\s|$)|^[@%`!]/.test(beforeComment);
  // YAML would cut `echo 'step #1'` off at the #. Keep the whole line, and let the shell decide what is a comment.
  const mayBeCut = beforeComment !== value && /["']/.test(beforeComment);
  return isRefused || mayBeCut ? value : undefined;
}

/**
 * Adds the job's name to a syntax error and, if quotes may fix it, advice on how to write them. It does not show the
 * value, which may contain a password.
 */
function explainSyntaxError(
  problem: string,
  { line: number, mayNeedQuotes }: ProblemPlace,
  lines: readonly string[],
): string {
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
