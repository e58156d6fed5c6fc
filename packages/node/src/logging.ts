import { styleText } from 'node:util';
import { sanitizeText, type LogFields, type Logger, type LogLevel } from '@grp/core';
import { callbackError, checkOptions, checkValue, is, warnOnce, type OptionChecks } from '@grp/core/edge';
import { pino, stdTimeFunctions, type DestinationStream } from 'pino';
import { fileOutput, standardOutput } from './log-output.ts';

/** The options of a log. */
export interface LoggerOptions {
  /** `pretty`: readable lines (default). `json`: one JSON object per line. */
  readonly format?: 'pretty' | 'json' | undefined;
  /** Less important lines are left out (default `info`). */
  readonly level?: LogLevel | 'silent' | undefined;
  /** The stream for the lines (default: stderr). */
  readonly stream?: DestinationStream | undefined;
  /** Appends the lines to this file instead. Only its owner can read it (mode 0600). */
  readonly file?: string | undefined;
  /** Colours in `pretty` lines (default: when stderr is a terminal, neither stream nor file is given, and NO_COLOR is unset). */
  readonly color?: boolean | undefined;
  /** Fields for every line, such as the node's name. */
  readonly fields?: LogFields | undefined;
}

/** A log whose level and file can change. */
export interface NodeLogger extends Logger {
  /** From now on, less important lines are left out. */
  setLevel(level: LogLevel | 'silent'): void;
  /** Opens the log file by its name again, after it was renamed. @throws GrpError NODE_LOG_UNWRITABLE */
  reopen(): void;
}

/** What `createLogger` returns. */
export interface CountingLogger extends NodeLogger {
  /** How many lines were dropped, because stderr or the file hung, or refused them. */
  droppedLines(): number;
}

const isLevel = is.oneOf('trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent');
const loggerChecks: OptionChecks<LoggerOptions> = {
  format: is.oneOf('pretty', 'json'),
  level: isLevel,
  stream: is.objectWith('write'),
  file: is.such('a path', (value) => typeof value === 'string' || value instanceof URL),
  color: is.flag,
  fields: is.recordOf(is.anything),
};

/**
 * Creates a `Logger` that uses pino. In `pretty` lines, all texts are safe to print, because names and payloads come
 * from other nodes. In JSON, control characters are escaped; sanitise the fields before you print them.
 *
 * Lines go to stderr or the file at once. If that hangs, they are buffered, and then dropped and counted. At its exit, the
 * process waits for them until none was written for 2 seconds.
 * @throws GrpError NODE_LOG_UNWRITABLE
 */
export function createLogger(given: LoggerOptions = {}): CountingLogger {
  const options = checkOptions('createLogger', given, loggerChecks);
  const { format = 'pretty', level = 'info' } = options;
  const fields = { ...withoutOwnKeys(options.fields ?? {}) };
  const textOf = format === 'json' ? (json: string) => json : prettyText(options);
  const note = (count: number): string =>
    textOf(`${JSON.stringify({ level: 'warn', time: new Date(), ...fields, count, event: 'log.dropped' })}\n`);
  const file = options.file === undefined ? undefined : fileOutput(options.file, note);
  const output = file ?? (options.stream === undefined ? standardOutput(2, note) : undefined);
  const stream = output ?? (options.stream as DestinationStream);

  const log = pino(
    {
      level,
      // With `base`, a field that a line has, too, would be written twice.
      base: null,
      mixin: () => ({ ...fields }),
      messageKey: 'event',
      timestamp: stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    format === 'json' ? stream : { write: (json) => stream.write(textOf(json)) },
  );
  return {
    log(lineLevel, event, lineFields) {
      try {
        log[lineLevel](withoutOwnKeys(lineFields ?? {}), event);
        if (['error', 'fatal'].includes(lineLevel)) output?.flush();
      } catch (cause) {
        warnOnce(callbackError('The logger', cause), 'The line is lost.');
      }
    },
    setLevel(next) {
      checkValue('logger.setLevel', 'level', next, isLevel);
      log.level = next;
    },
    reopen: () => file?.reopen(options.file as string),
    droppedLines: () => output?.dropped ?? 0,
  };
}

function prettyText(options: LoggerOptions): (json: string) => string {
  const isStderr = options.stream === undefined && options.file === undefined;
  const terminal = isStderr && process.stderr.isTTY && process.env['NO_COLOR'] === undefined;
  const isColored = options.color ?? terminal;
  return (json) => {
    const line = JSON.parse(json) as Record<string, unknown>;
    const level = line['level'] as LogLevel;
    const label = level.toUpperCase();
    const message = plainLine(line);
    const both = isColored
      ? `${styleText(colorOf[level], label, always)}: ${styleText('cyan', message, always)}`
      : `${label}: ${message}`;
    return `[${timeOfDay(new Date(String(line['time'])))}] ${both}\n`;
  };
}

/** The caller decides about colours, not this process's terminal. */
const always = { validateStream: false };
const colorOf = { error: 'red', warn: 'yellow', info: 'green', debug: 'blue' } as const;

/** Local time, such as 09:05:07.042. */
function timeOfDay(time: Date): string {
  const parts = [time.getHours(), time.getMinutes(), time.getSeconds()].map((part) => String(part).padStart(2, '0'));
  return `${parts.join(':')}.${String(time.getMilliseconds()).padStart(3, '0')}`;
}

const ownKeys: ReadonlySet<string> = new Set(['level', 'time', 'event']);

/** A field such as `level` would replace that of its line, so it becomes `level_`. */
function withoutOwnKeys(fields: LogFields): LogFields {
  const entries = Object.entries(fields);
  if (!entries.some(([key]) => ownKeys.has(key))) return fields;
  return Object.fromEntries(entries.map(([key, value]) => [ownKeys.has(key) ? `${key}_` : key, value]));
}

function plainLine(line: Record<string, unknown>): string {
  const fields = Object.entries(line).filter(([key]) => !ownKeys.has(key));
  return [sanitizeText(String(line['event'])), ...fields.map(([key, value]) => `${key}=${shown(value)}`)].join(' ');
}

function shown(value: unknown): string {
  const text = sanitizeText(typeof value === 'string' ? value : JSON.stringify(value), { lengthMax: 1_024 });
  return /^[^\s"=]+$/.test(text) ? text : JSON.stringify(text);
}
