// Handles the two ways in which a command can end early: a signal and an error.
//
// `armSignals` lets a command shut down gracefully on the first SIGINT or SIGTERM, and exits on the second.
//
// `toGrpError` converts whatever a command throws into a `GrpError`, and `exitCodeOf` gives its exit code. Most of this
// work concerns the parse errors of oclif, the CLI framework. They are reworded and given a hint, such as the flag that
// the user probably meant.
import { once } from 'node:events';
import { constants } from 'node:os';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { GrpError } from '@grp/core';
import { exitCodes, sharedAbortController, nearestName } from '@grp/core/internal';
import { cliError, clusterFileHint, usageError } from './errors.ts';

/** Tells a command whether it has received SIGINT or SIGTERM, and helps it to end with the right exit code. */
export interface Interruption {
  /** Aborted by the first signal. */
  readonly signal: AbortSignal;
  /**
   * Creates the error to throw if the signal has stopped the work before it was complete. Its exit code is 130 for
   * SIGINT and 143 for SIGTERM, so that a script such as `grp dfs put … && rm …` does not continue. `what` tells the
   * user what state the work was left in.
   */
  readonly cutShort: (what: string, hint: string) => Error;
  /**
   * If a signal has arrived, sets the same exit code as `cutShort`. This is for a command that prints its partial
   * result instead of throwing.
   */
  readonly markUnfinished: () => void;
  /** Waits for the first signal. */
  readonly wait: () => Promise<void>;
  /** Stops handling the signals. Idempotent. */
  readonly disarm: () => void;
}

/**
 * Installs handlers for SIGINT and SIGTERM. The first signal aborts `signal`, so that the caller can end gracefully.
 * The second signal calls `onSecond`, and then exits immediately with 128 + the signal's number.
 *
 * Call this before printing that something is ready, because whoever reads that line may send a signal right away.
 */
export function armSignals(onSecond: () => void = () => {}): Interruption {
  const controller = sharedAbortController();
  let firstSignal: NodeJS.Signals = 'SIGINT';
  const handle = (name: NodeJS.Signals): void => {
    if (!controller.signal.aborted) {
      firstSignal = name;
      controller.abort();
      return;
    }
    try {
      onSecond();
    } finally {
      process.exit(exitCodeOfSignal(name));
    }
  };
  process.on('SIGINT', handle);
  process.on('SIGTERM', handle);
  return {
    signal: controller.signal,
    cutShort: (what, hint) => cliError('CLI_INTERRUPTED', { context: { signal: firstSignal, what }, hint }),
    markUnfinished() {
      if (controller.signal.aborted) process.exitCode = exitCodeOfSignal(firstSignal);
    },
    wait: async () => {
      if (!controller.signal.aborted) await once(controller.signal, 'abort');
    },
    disarm() {
      process.off('SIGINT', handle);
      process.off('SIGTERM', handle);
    },
  };
}

const signalDelayMs = 20;

/**
 * Waits briefly, so that the handlers of any signal that is on its way have run. Ctrl-C is sent to all foreground
 * processes of a terminal, and we may see a child exit or a pipe close before we see our own SIGINT. Without this wait,
 * the caller would mistake an interruption for a normal end.
 */
export async function pendingSignals(): Promise<void> {
  await sleep(signalDelayMs);
  // If the event loop was blocked, the timer fires before the signal handlers run, so wait for one more turn.
  await nextTurn();
}

/** Returns the exit code that a shell reports for this signal: 128 + the signal's number. */
export function exitCodeOfSignal(name: string): number {
  return 128 + (constants.signals[name as NodeJS.Signals] ?? 0);
}

/** An error from oclif's parser, with the fields that this file reads. */
interface ParserError extends Error {
  readonly oclif?: { readonly exit?: number };
  /** The unknown flags, as the user typed them. */
  readonly flags?: readonly string[];
  /** The missing arguments. For unexpected arguments, this file uses only the length of the list. */
  readonly args?: readonly { readonly name: string }[];
  /** `input` is the command's definition. `output.raw` has the parsed words, with `flag` unset for an argument. */
  readonly parse?: {
    readonly input?: { readonly flags?: Record<string, { readonly delimiter?: string }>; readonly strict?: boolean };
    readonly output?: { readonly raw?: readonly { readonly flag?: string; readonly input: string }[] };
  };
}

/** Converts any thrown value to an error with a code, a hint and an exit code. */
export function toGrpError(thrown: unknown): GrpError {
  // oclif also rewrites the message of a `GrpError` that a flag's `parse` function has thrown.
  if (thrown instanceof GrpError) return flagValueError(thrown) ?? thrown;
  const error = (thrown instanceof Error ? thrown : new Error(String(thrown))) as ParserError;
  const parsed = flagValueError(error) ?? parserError(error);
  if (parsed !== undefined) return parsed;
  const flag = forbiddingFlag(error);
  if (flag !== undefined) {
    const [what, hint] = [
      `With ${flag}, Node.js forbids what this command needs: ${error.message}`,
      'Remove this option from NODE_OPTIONS.',
    ];
    return cliError('CLI_USAGE', { context: { what }, hint, cause: error });
  }
  if ('syscall' in error) return cliError('CLI_IO', { context: { what: error.message }, cause: error });
  return cliError('CLI_INTERNAL', { context: { what: error.message }, cause: error });
}

/**
 * Returns the security option of Node.js that has caused the error, if any. oclif and Fastify generate code at run
 * time, and a process cannot lift the ban on that, so the user has to remove the option.
 */
function forbiddingFlag(error: Error): string | undefined {
  if (error instanceof EvalError) return '--disallow-code-generation-from-strings';
  return 'code' in error && error.code === 'ERR_ACCESS_DENIED' ? '--permission' : undefined;
}

/** Returns the exit code for an error. It depends on the error's kind, or for CLI_INTERRUPTED on the signal. */
export function exitCodeOf(error: GrpError): number {
  if (error.code === 'CLI_INTERRUPTED') return exitCodeOfSignal(String(error.context['signal']));
  return exitCodes[error.kind];
}

/**
 * If a flag's `parse` function throws, oclif surrounds the message with the flag's name and a note about --help. This
 * extracts the original message, and returns it as CLI_FLAG_VALUE. Returns undefined for any other error.
 */
function flagValueError(error: Error): GrpError | undefined {
  const match = /^Parsing --(\S+) \n\t([\s\S]*)\nSee more help with --help$/.exec(error.message);
  if (match === null) return undefined;
  return cliError('CLI_FLAG_VALUE', {
    context: { flag: match[1] as string, what: match[2] as string },
    hint: error instanceof GrpError ? error.hint : undefined,
    cause: error,
  });
}

/** Converts an error of oclif's parser, which is recognized by its class name. Returns undefined for other errors. */
function parserError(error: ParserError): GrpError | undefined {
  const what = error.message.replace(/\nSee more help with --help$/, '').replaceAll(/\s*\n\s*/g, ' ');
  switch (error.constructor.name) {
    case 'NonExistentFlagsError':
      return unknownFlags(error);
    case 'RequiredArgsError':
      return missingArguments(error);
    case 'UnexpectedArgsError':
      return cliError('CLI_ARGUMENT', { context: { what: `${what}.` }, hint: listHint(error) });
    case 'ArgInvalidOptionError':
      return cliError('CLI_ARGUMENT', { context: { what: `${what}.` } });
    case 'FlagInvalidOptionError':
    case 'FailedFlagValidationError':
      return usageError(`${what}.`, 'Add --help to see the flags.');
    case 'CLIError':
      return usageError(`${what}.`, 'Add --help to see the usage.');
    default:
      return undefined;
  }
}

/**
 * Returns a hint for a user who wrote `--join a b` instead of `--join a,b`. This applies if the first unexpected
 * argument directly follows the value of a flag that takes a list.
 */
function listHint({ args = [], parse }: ParserError): string | undefined {
  const tokens = parse?.output?.raw ?? [];
  const surplus = tokens.filter(({ flag }) => flag === undefined).slice(-args.length);
  const { flag = '' } = tokens[tokens.findIndex((token) => token === surplus[0]) - 1] ?? {};
  if (parse?.input?.flags?.[flag]?.delimiter !== ',') return undefined;
  return `Separate several values with commas and no spaces: --${flag} A,B`;
}

function missingArguments({ args = [] }: ParserError): GrpError {
  const names = args.map(({ name }) => name.toUpperCase());
  const what =
    names.length === 1 ? `The argument ${names[0]} is missing.` : `Arguments are missing: ${names.join(', ')}.`;
  return cliError('CLI_ARGUMENT', { context: { what } });
}

/**
 * Creates the error for unknown flags, with a hint about the first one. In order of preference, the hint suggests grp's
 * equivalent of another tool's flag, a flag with a similar spelling, or writing `--` before the arguments.
 */
function unknownFlags(error: ParserError): GrpError {
  const typed = error.flags ?? [];
  const known = Object.keys(error.parse?.input?.flags ?? {});
  const [first = ''] = typed;
  // The command's own flags come last in `known`, but should win a tie: `--jion` means `--join`, not `--json`.
  const similarFlag = nearestName(first.split('=')[0] as string, known.toReversed());
  // A word such as `->` or `--- hello` does not look like a flag, and was probably meant as an argument.
  const isText = !/^--?[a-z][\w-]*(?:=|$)/i.test(first);
  // A command that is not strict accepts any number of arguments, such as the command line of another program.
  const takesRest = error.parse?.input?.strict === false;
  const restHint = takesRest
    ? 'If it belongs to a command or a text that you pass, write -- before that. Otherwise, see --help.'
    : undefined;
  const separatorHint = isText
    ? 'If this is a text or a name, write all flags first, then --, and then the text.'
    : restHint;
  return cliError('CLI_UNKNOWN_FLAG', {
    context: { flags: typed.join(', ') },
    hint:
      hintForForeignFlag(first, known) ??
      (similarFlag === undefined ? separatorHint : `Did you mean --${similarFlag}?`),
  });
}

/** Maps a flag that users know from similar tools to its equivalent in grp. */
interface Translation {
  /** The names that other tools use, without dashes. */
  readonly names: readonly string[];
  /** The equivalent flags of grp. The hint suggests the first of them that the command has. */
  readonly flags: readonly string[];
  /** The placeholder or example value that the hint shows after the flag. */
  readonly takes?: string;
}

export const translations: readonly Translation[] = [
  {
    names: ['id', 'node-id', 'node-name', 'nodename', 'replica-id', 'server-id', 'server-name', 'hostname', 'member'],
    flags: ['name', 'node'],
    takes: 'NAME',
  },
  {
    names: ['port', 'host', 'listen', 'listen-address', 'address', 'addr', 'bind-addr', 'bind-address', 'ip', 'p'],
    flags: ['bind', 'servers', 'tracker', 'node'],
    takes: 'HOST:PORT',
  },
  {
    names: ['advertise-addr', 'advertise-address', 'broadcast-address', 'external-address', 'public-address'],
    flags: ['advertise'],
    takes: 'HOST:PORT',
  },
  {
    names: ['http-addr', 'http-port', 'api-addr', 'metrics-addr', 'metrics-port'],
    flags: ['http'],
    takes: 'HOST:PORT',
  },
  {
    names: ['peer', 'peers', 'seeds', 'seed-nodes', 'retry-join', 'start-join', 'join-address', 'bootstrap-servers'],
    flags: ['join', 'servers'],
    takes: 'HOST:PORT,…',
  },
  { names: ['endpoint', 'endpoints', 'server', 'url', 'connect'], flags: ['servers', 'node'], takes: 'HOST:PORT' },
  { names: ['bootstrap-expect', 'cluster-size', 'replicas', 'quorum'], flags: ['expect'], takes: 'N' },
  { names: ['initial-cluster', 'cluster-file', 'cluster'], flags: ['cluster-config'], takes: 'FILE' },
  { names: ['conf', 'config-dir', 'configuration', 'c', 'f'], flags: ['config'], takes: 'FILE' },
  {
    names: ['data', 'datadir', 'data-path', 'data-directory', 'dbpath', 'storage', 'storage-dir', 'state-dir'],
    flags: ['data-dir'],
    takes: 'DIR',
  },
  { names: ['encrypt', 'encrypt-key', 'secret', 'secret-key', 'keyring', 'key'], flags: ['key-file'], takes: 'FILE' },
  { names: ['token', 'auth-token', 'acl-token', 'api-token'], flags: ['token-file'], takes: 'FILE' },
  { names: ['cert', 'cert-file', 'certificate', 'client-cert', 'ssl-cert'], flags: ['tls-cert'], takes: 'FILE' },
  { names: ['private-key', 'client-key', 'ssl-key'], flags: ['tls-key'], takes: 'FILE' },
  { names: ['client-cert-auth', 'client-ca', 'client-ca-file'], flags: ['tls-client-ca'], takes: 'FILE' },
  { names: ['ca', 'ca-file', 'ca-cert', 'cacert', 'trusted-ca-file', 'ssl-ca'], flags: ['tls-ca'], takes: 'FILE' },
  { names: ['loglevel', 'verbosity', 'verbose', 'debug', 'v'], flags: ['log-level'], takes: 'debug' },
  { names: ['logfile', 'log', 'log-path', 'log-output'], flags: ['log-file'], takes: 'FILE' },
  { names: ['log-json', 'json-log', 'log-type'], flags: ['log-format'], takes: 'json' },
  { names: ['meta', 'labels', 'node-meta'], flags: ['tag'], takes: 'KEY=VALUE' },
];

/**
 * Returns a hint that names grp's equivalent of another tool's flag, or undefined if there is nothing to suggest.
 * @param given the flag as the user typed it, such as `--port`, `--port=80` or `-p`
 * @param known the names of the command's flags, without dashes
 */
export function hintForForeignFlag(given: string, known: readonly string[]): string | undefined {
  const name = given.replace(/^--?/, '').split('=')[0]?.toLowerCase().replaceAll('_', '-') ?? '';
  // Both names suggest a cluster file, which lists servers. If the command reads none, say what to use instead.
  if (['config-file', 'cluster-config'].includes(name) && !known.includes('cluster-config')) {
    const settings = name === 'config-file' ? ' For a file with values for flags, use --config FILE.' : '';
    return `${clusterFileHint(known)}${settings}`;
  }
  const { flags = [], takes = '' } = translations.find(({ names }) => names.includes(name)) ?? {};
  const flag = flags.find((one) => known.includes(one));
  return flag === undefined ? undefined : `Use --${flag} ${takes}.`;
}
