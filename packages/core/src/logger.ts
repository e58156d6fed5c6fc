import { silentLogger, type LogFields, type Logger, type LogLevel } from './ports.ts';

/** A logger with a method for each level, which takes the fields and then the message, as pino's does. */
export type LevelLogger = Readonly<Record<LogLevel, (fields: LogFields, message: string) => void>>;

/** What the option `logger` of the `open…` functions takes: a `Logger`, a logger of pino, or `console`. */
export type AnyLogger = Logger | LevelLogger;

/**
 * Converts a program's logger to a `Logger`. For `console`, debug lines are dropped, because it has no way to filter by
 * level.
 */
export function loggerOf(given: AnyLogger | undefined): Logger {
  if (given === undefined) return silentLogger;
  if (isConsole(given)) {
    return {
      log(level, event, fields) {
        if (level !== 'debug') given[level](event, ...(fields === undefined ? [] : [fields]));
      },
    };
  }
  if ('log' in given) return given;
  return { log: (level, event, fields = {}) => given[level](fields, event) };
}

type ConsoleLike = Logger & Readonly<Record<LogLevel, (...parts: readonly unknown[]) => void>>;

/** Recognizes `console`. It would otherwise pass for a `Logger`, although its method `log` takes no level. */
function isConsole(logger: AnyLogger): logger is ConsoleLike {
  return 'groupCollapsed' in logger && 'warn' in logger;
}
