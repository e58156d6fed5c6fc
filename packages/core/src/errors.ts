// The two error classes of grp, and helpers for writing error messages.
//
// A `GrpError` is a failure that the caller can handle. It has a stable `code` for programs, a `message` and a `hint`
// for people, and a `kind` that determines the exit code and the HTTP status. Each package declares its codes in a
// table, with `defineErrors`. An `InvariantError` means that grp itself has a bug.
import type { LogFields } from './ports.ts';

/** For each kind of error: the exit code, the HTTP status, and the default hint. */
const kinds = {
  failure: [1, 500, 'Try again; if it stays so, the log says more.'],
  usage: [2, 400, 'Correct what was given. Nothing was done.'],
  'not-found': [3, 404, 'Check the name.'],
  denied: [4, 403, 'Use an account or a token that may do this.'],
  unreachable: [5, 504, 'Check that it runs and can be reached, or allow more time.'],
  conflict: [6, 409, 'Look at how things are now, and decide again.'],
  'no-quorum': [7, 503, 'Wait until a majority is back, and try again.'],
  violated: [8, 500, 'Keep the output and the logs, and report it.'],
} as const;

/**
 * The kinds of errors. Each has one exit code and one HTTP status. `usage` means that the caller's input is invalid,
 * `violated` that a check failed or a guarantee was broken, and `failure` covers what fits no other kind.
 */
export type ErrorKind = keyof typeof kinds;

/** The exit code of a command that ends with an error of this kind. */
export const exitCodes: Readonly<Record<ErrorKind, number>> = numbersOf(0);

/** The HTTP status for errors of this kind. */
export const httpStatuses: Readonly<Record<ErrorKind, number>> = numbersOf(1);

function numbersOf(column: 0 | 1): Record<ErrorKind, number> {
  const numbers = Object.entries(kinds).map(([kind, values]) => [kind, values[column]]);
  return Object.fromEntries(numbers) as Record<ErrorKind, number>;
}

/** Tells retry logic whether and where a failed request may be repeated. */
export interface ErrorTraits {
  /** The same request may soon succeed (default: true for the kinds `unreachable` and `no-quorum`). */
  readonly isTransient?: boolean;
  /** The error concerns only one server, so the request may succeed at another server (default false). */
  readonly isLocal?: boolean;
  /** The request may have had an effect (default true). */
  readonly mayBeDone?: boolean;
}

/** The data of an error. */
export interface GrpErrorInit {
  /** A stable identifier of the form `PACKAGE_WHAT`, such as `SWIM_NAME_TAKEN`. Its meaning never changes. */
  readonly code: string;
  readonly message: string;
  readonly kind: ErrorKind;
  /** One sentence that says what the user can do. */
  readonly hint?: string | undefined;
  /** The facts of this occurrence as named values, such as the name that is taken. */
  readonly context?: LogFields | undefined;
  readonly cause?: unknown;
  readonly traits?: ErrorTraits | undefined;
}

/** Marks errors, so that `instanceof` also works in a program with two copies of this package. */
const brand = Symbol.for('grp.error');

/**
 * An error that the caller can handle. Use `code` to tell errors apart. Bugs in grp throw `InvariantError` instead, and
 * invalid messages from peers are dropped and counted without an error.
 */
export class GrpError extends Error {
  override readonly name = 'GrpError';
  readonly code: string;
  readonly kind: ErrorKind;
  readonly hint: string | undefined;
  readonly context: LogFields;
  /** The traits that were set explicitly. `mayRetry` in edge/retry.ts applies the defaults for the others. */
  declare readonly traits?: ErrorTraits;

  static {
    Object.defineProperty(this.prototype, brand, { value: true });
    Object.defineProperty(this, Symbol.hasInstance, {
      value(this: unknown, value: unknown): boolean {
        if (this !== GrpError) return Function.prototype[Symbol.hasInstance].call(this, value); // a subclass
        return typeof value === 'object' && value !== null && brand in value;
      },
    });
  }

  constructor(init: GrpErrorInit) {
    super(init.message, { cause: init.cause });
    this.code = init.code;
    this.kind = init.kind;
    this.hint = init.hint;
    this.context = init.context ?? {};
    // Not enumerable, so that logs and comparisons leave it out.
    if (init.traits !== undefined) Object.defineProperty(this, 'traits', { value: init.traits });
  }

  /** Returns the JSON document for `--json` and the HTTP API. An error without a hint gets the default for its kind. */
  toJSON(): { readonly code: string; readonly message: string; readonly hint: string } {
    const { code, message, hint = kinds[this.kind][2] } = this;
    return { code, message, hint };
  }
}

/** The definition of one error code in the table for `defineErrors`. */
export interface ErrorText {
  readonly kind: ErrorKind;
  readonly traits?: ErrorTraits;
  /** A template in which each `$name` is replaced by the field `name` of the error's context. */
  readonly message: string;
  /**
   * A template like `message`. Text after `Run: ` or `with: ` is a command, so values in it are quoted for the shell.
   */
  readonly hint?: string;
}

/** The details of one error. */
export interface ErrorDetails {
  /** The values for the templates' placeholders. They also become the error's `context`. */
  readonly context?: LogFields | undefined;
  readonly cause?: unknown;
  /** Replaces the table's hint. */
  readonly hint?: string | undefined;
  /** Replaces some of the table's traits. */
  readonly traits?: ErrorTraits | undefined;
}

/**
 * Takes the table of a package's error codes, and returns a function that creates those errors.
 * @example
 * const swimError = defineErrors({
 *   SWIM_NAME_TAKEN: { kind: 'conflict', message: '$name is already a member.' },
 * });
 * throw swimError('SWIM_NAME_TAKEN', { context: { name: 'ann' } });
 */
export function defineErrors<Code extends string>(
  table: Readonly<Record<Code, ErrorText>>,
): (code: Code, details?: ErrorDetails) => GrpError {
  return (code, { context, cause, hint, traits } = {}) => {
    const definition = table[code];
    // Replaces the placeholders of a template. A placeholder that the context lacks stays as it is.
    const fill = (template: string): string => {
      const commandAt = template.search(/(?:Run|with): /);
      return template.replaceAll(/\$(\w+)/g, (placeholder, name: string, at: number) => {
        const value = context?.[name];
        if (value === undefined) return placeholder;
        if (commandAt !== -1 && at > commandAt) return shellWord(String(value));
        // A `$problem` or `$reason` is often the message of another error, and has to be fitted into the sentence.
        const isReason = /^(?:problem|reason)s?$/.test(name);
        const after = template.slice(at + placeholder.length);
        const text = isReason ? clauseOf(String(value), fill(template.slice(0, at)), after) : String(value);
        // If the template ends the sentence here, drop the value's own full stop.
        return /^\)?\./.test(after) ? text.replace(/(?<=[\w)"'])\.$/, '') : text;
      });
    };
    return new GrpError({
      code,
      kind: definition.kind,
      message: fill(definition.message),
      hint: hint ?? (definition.hint === undefined ? undefined : fill(definition.hint)),
      context,
      cause,
      traits: traits === undefined ? definition.traits : { ...definition.traits, ...traits },
    });
  };
}

/** Common first words of a message. They are not names, so it is safe to lower-case them in mid-sentence. */
const firstWords = /^(?:A|An|Another|It|No|None|Nobody|Nothing|The|There|This|Too) /;

/**
 * Adapts `reason`, the message of another error, for insertion between `before` and `after`. If that error came from
 * the same template, the repeated text is removed. For example, the template "Cannot save: $reason." and the reason
 * "Cannot save: The disk is full." produce "Cannot save: the disk is full."
 */
function clauseOf(reason: string, before: string, after: string): string {
  const repeatedAt = before === '' ? -1 : reason.lastIndexOf(before);
  const rest = repeatedAt === -1 ? reason : reason.slice(repeatedAt + before.length);
  const text = repeatedAt !== -1 && after !== '' && rest.endsWith(after) ? rest.slice(0, -after.length) : rest;
  return before !== '' && firstWords.test(text) ? text.charAt(0).toLowerCase() + text.slice(1) : text;
}

/** A bug in grp that `invariant` has found. Do not catch it; the node must stop. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

/**
 * Throws an InvariantError if the condition is false. Use it only for conditions that no user, peer or network can
 * break.
 */
export function invariant(condition: boolean, what: string): asserts condition {
  if (!condition) throw new InvariantError(`invariant broken: ${what}`);
}

/** Returns the message of any thrown value, even if it is not an `Error`. Never throws. */
export function causeText(cause: unknown): string {
  try {
    // Avoid `instanceof Error`, which fails under Jest because the errors of Node.js come from another realm.
    const message = (cause as { readonly message?: unknown } | null | undefined)?.message;
    return typeof message === 'string' ? message : String(cause);
  } catch {
    return 'a value that has no text';
  }
}

/** Quotes a word for a POSIX shell if necessary, for commands that users can copy. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** Formats a count with its noun, such as `1 member` or `1,200 members`. */
export function plural(count: number, one: string, many = `${one}s`): string {
  // Avoid `toLocaleString`, which has to load locale data first and would slow down CLI commands.
  const digits = String(Math.round(count)).replaceAll(/\B(?=(?:\d{3})+$)/g, ',');
  return `${digits} ${count === 1 ? one : many}`;
}

/** Joins names for use in a sentence, such as `n1, n2 and n3`. */
export function listText(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}
