// The logger of a node, which implements grp's `Logger` interface with pino.
//
// pino formats each entry as a line of JSON. For the format `pretty`, we parse that line again and render it as text.
// Lines for stderr or a file then go through log-output.ts, so that a hung device cannot block the node.
import { styleText } from 'node:util';
import { sanitizeText, type LogFields, type Logger, type LogLevel } from '@grp/core';
import { callbackError, checkOptions, checkValue, is, warnOnce, type OptionChecks } from '@grp/core/internal';
import { pino, stdTimeFunctions, type DestinationStream } from 'pino';
import { fileOutput, standardOutput } from './log-output.ts';

/** The options of `createLogger`. */
export interface LoggerOptions {
  /** `pretty`: readable lines (default). `json`: one JSON object per line. */
  readonly format?: 'pretty' | 'json' | undefined;
  /** The least severe level that is logged (default `info`). */
  readonly level?: LogLevel | 'silent' | undefined;
  /** The stream to write the lines to (default: stderr). */
  readonly stream?: DestinationStream | undefined;
  /** Appends the lines to this file instead. A new file is readable only by its owner (mode 0600). */
  readonly file?: string | undefined;
  /**
   * Whether `pretty` lines are coloured (default: if stderr is a terminal, neither `stream` nor `file` is given, and
   * NO_COLOR is unset).
   */
  readonly color?: boolean | undefined;
  /** Fields for every line, such as the node's name. */
  readonly fields?: LogFields | undefined;
}

/** A logger whose level can be changed, and whose file can be reopened, while it is in use. */
export interface NodeLogger extends Logger {
  /** Sets the least severe level that is logged from now on. */
  setLevel(level: LogLevel | 'silent'): void;
  /** Opens the log file again by its name, for example after a rotation. @throws GrpError NODE_LOG_UNWRITABLE */
  reopen(): void;
}

/** What `createLogger` returns. */
export interface CountingLogger extends NodeLogger {
  /** Returns how many lines were dropped because stderr or the file hung, or because a write failed. */
  droppedLines(): number;
}

const isLevel = is.oneOf('trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent');
const loggerChecks: OptionChecks<LoggerOptions> = {
  format: is.oneOf('pretty', 'json'),
  level: isLevel,
  stream: is.objectWith('write'),
  file: is.such('a path', (value) => typeof value === 'string' || value instanceof URL),
  color: is.boolean,
  fields: is.recordOf(is.anything),
};

/**
 * Creates a `Logger` that uses pino. Names and payloads can come from other nodes, so `pretty` lines are sanitised for
 * the terminal. JSON lines only escape control characters, so sanitise their fields before you print them.
 *
 * Lines are written to stderr or the file immediately. If the device hangs, they are buffered, and once the buffer is
 * full they are dropped and counted. When the process exits, it waits for buffered lines, but gives up after 2 seconds
 * without progress.
 * @throws GrpError NODE_LOG_UNWRITABLE
 */
export function createLogger(given: LoggerOptions = {}): CountingLogger {
  const options = checkOptions('createLogger', given, loggerChecks);
  const { format = 'pretty', level = 'info' } = options;
  const fields = { ...renameReservedKeys(options.fields ?? {}) };
  const textOf = format === 'json' ? (json: string) => json : prettyText(options);
  const note = (count: number): string =>
    textOf(`${JSON.stringify({ level: 'warn', time: new Date(), ...fields, count, event: 'log.dropped' })}\n`);
  const file = options.file === undefined ? undefined : fileOutput(options.file, note);
  const output = file ?? (options.stream === undefined ? standardOutput(2, note) : undefined);
  const stream = output ?? (options.stream as DestinationStream);

  const log = pino(
    {
      level,
      // Add the common fields with `mixin`. With `base`, a field that the line also sets would appear twice.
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
        log[lineLevel](renameReservedKeys(lineFields ?? {}), event);
        // The process may be killed right after an error, so wait for the line to be written.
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

/** Returns a function that renders one of pino's JSON lines as `[09:05:07.042] INFO: event key=value`. */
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
      ? `${styleText(colorOf[level], label, forceColor)}: ${styleText('cyan', message, forceColor)}`
      : `${label}: ${message}`;
    return `[${timeOfDay(new Date(String(line['time'])))}] ${both}\n`;
  };
}

/** Keeps `styleText` from checking whether stdout supports colours. `prettyText` has already decided that. */
const forceColor = { validateStream: false };
const colorOf = { error: 'red', warn: 'yellow', info: 'green', debug: 'blue' } as const;

/** Local time, such as 09:05:07.042. */
function timeOfDay(time: Date): string {
  const parts = [time.getHours(), time.getMinutes(), time.getSeconds()].map((part) => String(part).padStart(2, '0'));
  return `${parts.join(':')}.${String(time.getMilliseconds()).padStart(3, '0')}`;
}

const reservedKeys: ReadonlySet<string> = new Set(['level', 'time', 'event']);

/** Renames fields that would collide with those that every line has. For example, `level` becomes `level_`. */
function renameReservedKeys(fields: LogFields): LogFields {
  const entries = Object.entries(fields);
  if (!entries.some(([key]) => reservedKeys.has(key))) return fields;
  return Object.fromEntries(entries.map(([key, value]) => [reservedKeys.has(key) ? `${key}_` : key, value]));
}

function plainLine(line: Record<string, unknown>): string {
  const fields = Object.entries(line).filter(([key]) => !reservedKeys.has(key));
  const event = sanitizeText(String(line['event']));
  return [event, ...fields.map(([key, value]) => `${key}=${formatValue(value)}`)].join(' ');
}

/** Sanitises a field's value, and quotes it if it is empty or contains whitespace, `"` or `=`. */
function formatValue(value: unknown): string {
  const text = sanitizeText(typeof value === 'string' ? value : JSON.stringify(value), { lengthMax: 1_024 });
  return /^[^\s"=]+$/.test(text) ? text : JSON.stringify(text);
}
