// Validates the arguments and options of grp's public calls at run time, before they reach the protocol code.
//
// A `Check` describes one valid value, and `is` builds the common checks. A public function passes an argument to
// `checkValue`, or its options and a table with one check per option to `checkOptions`:
//
//     const options = checkOptions('example.open', given, { name: required(is.name), timeoutMs: is.timeout });
//
// An unknown option is an error, because it may be a condition, a time limit or a key, and the call must not go ahead
// without those. So is an invalid value. The only exceptions are the exact conversions of an option, such as `'500'` to
// 500 and `'true'` to true, which cause a one-time warning.
//
// Throughout this file, `call` is the name of the public function and `name` is the path of the value, such as
// `tls.cert`. Both appear in error messages. `given` is what the application passed. A "secret" option is one that is
// marked with `secret`. Messages never show its value.
import { shareSignal } from '../compat.ts';
import type { GrpError } from '../errors.ts';
import { edgeError } from './errors.ts';
import { isThenable, warnOnce } from './guard.ts';

/** Describes the valid values of an argument or option. `is` provides the common checks. */
export interface Check {
  /** Completes the sentence "It must be …". */
  readonly wanted: string;
  /** Whether the value is valid, not counting its `parts`. */
  holds(value: unknown): boolean;
  /** Checks the items or properties of a value that has passed `holds`, and throws if one is invalid. */
  readonly parts?: (call: string, name: string, value: never, isSecret: boolean) => void;
  /** Normalizes a value that has passed `holds`. By default, the value is used as it is. */
  readonly read?: (value: never, call: string, name: string) => unknown;
  /** Converts an option of another type, such as `'5'` to 5. A valid result is used, with a warning. */
  readonly convert?: (value: unknown) => unknown;
  /** Set by `required`. */
  readonly isRequired?: boolean;
  /** Set by `notNull`. */
  readonly refusesNull?: boolean;
  /** Set by `secret`. */
  readonly isSecret?: boolean;
}

/** A table with one check per option. The compiler reports an option that has no check. */
export type OptionChecks<Options> = { readonly [Name in keyof Options]-?: Check };

/** Adjusts the suggestions and conversions of `checkOptions`. */
export interface OptionRules {
  /** Maps names that people often try to the real option, where the spelling is too different to guess. */
  readonly meant?: Readonly<Record<string, string>>;
  /** The whole hint for each unknown name for which suggesting another name is not enough. */
  readonly instead?: Readonly<Record<string, string>>;
  /**
   * Set this if the caller keeps using the original object instead of the result. A converted value would be lost then,
   * so a value of the wrong type is refused instead.
   */
  readonly isKept?: boolean;
  /** The hint of the error for options that are not an object. */
  readonly hint?: string;
}

interface Range {
  readonly min?: number;
  readonly max?: number;
}

type Table = Readonly<Record<string, Check>>;

const such = (wanted: string, holds: (value: unknown) => boolean): Check => ({ wanted, holds });

const numberSuch = (wanted: string, holds: (value: number) => boolean): Check => ({
  wanted,
  holds: (value) => typeof value === 'number' && holds(value),
  convert: (value) => (/^(?:string|bigint)$/.test(typeof value) && String(value).trim() !== '' ? Number(value) : value),
});

const booleans = new Map<unknown, boolean>([
  [0, false],
  ['false', false],
  [1, true],
  ['true', true],
]);

/** The common checks. They do not rely on `instanceof`, which fails for values from another realm, as under Jest. */
export const is: {
  /** A custom check. `wanted` completes the sentence "It must be …". */
  such(wanted: string, holds: (value: unknown) => boolean): Check;
  /** For a value that is checked elsewhere. */
  readonly anything: Check;
  readonly boolean: Check;
  readonly function: Check;
  readonly string: Check;
  /** A string that is not empty. */
  readonly name: Check;
  /** A `Uint8Array`, which includes `Buffer`. */
  readonly bytes: Check;
  /** An `AbortSignal`. The check lifts Node's limit on its listeners, so that any number of calls can share it. */
  readonly signal: Check;
  /** Milliseconds, from 0 to `Infinity`. */
  readonly duration: Check;
  /** Milliseconds to wait. A negative value is treated as 0, because `deadline - Date.now()` can be negative. */
  readonly timeout: Check;
  /** A number in this range. It must be finite, unless a bound is infinite. */
  number(range?: Range): Check;
  /** An integer in this range, where `min` defaults to 0. With `max: Infinity`, `Infinity` itself is allowed too. */
  whole(range?: Range): Check;
  /** Extends a check for numbers to numeric strings, as found in environment variables. Does not convert them. */
  numeric(check: Check): Check;
  oneOf(...words: readonly (string | number | boolean)[]): Check;
  either(...checks: readonly Check[]): Check;
  listOf(item: Check, length?: Range): Check;
  /** A plain object with arbitrary keys, whose values all pass `item`. */
  recordOf(item: Check): Check;
  /** An object that has these methods. */
  objectWith(...methods: readonly string[]): Check;
  /** An object with nested options. They are validated, but not converted or normalized. */
  options(table: Table, rules?: OptionRules): Check;
} = {
  such,
  anything: such('anything', () => true),
  boolean: {
    wanted: 'true or false',
    holds: (value) => typeof value === 'boolean',
    convert: (value) => booleans.get(value),
  },
  function: such('a function', (value) => typeof value === 'function'),
  string: such('a string', (value) => typeof value === 'string'),
  name: such('a string that is not empty', (value) => typeof value === 'string' && value !== ''),
  bytes: such('a Uint8Array or Buffer', (value) => value instanceof Uint8Array || tagOf(value) === 'Uint8Array'),
  signal: {
    wanted: 'an AbortSignal',
    holds: (value) => hasMethods(value, ['addEventListener']) && 'aborted' in (value as object),
    read: shareSignal,
  },
  duration: numberSuch('a number of milliseconds, 0 or more', (value) => value >= 0),
  timeout: {
    ...numberSuch('a number of milliseconds', (value) => !Number.isNaN(value)),
    read: (ms: number) => Math.max(0, ms),
  },
  number: ({ min = -Number.MAX_VALUE, max = Number.MAX_VALUE } = {}) =>
    numberSuch(`a number${rangeText(min, max)}`, (value) => value >= min && value <= max),
  whole: ({ min = 0, max = Number.MAX_SAFE_INTEGER } = {}) =>
    numberSuch(
      `a whole number${rangeText(min, max)}`,
      (value) => Math.floor(value) === value && value >= min && value <= max,
    ),
  numeric: (check) =>
    such(check.wanted, (value) => check.holds(typeof value === 'string' && value !== '' ? Number(value) : value)),
  oneOf: (...words) => such(choiceText(words.map(shown)), (value) => words.includes(value as string)),
  either: (...checks) => ({
    wanted: choiceText(checks.map(({ wanted }) => wanted)),
    holds: (value) => checks.some((check) => check.holds(value)),
    parts: (call, name, value, isSecret) =>
      checks.find((check) => check.holds(value))?.parts?.(call, name, value, isSecret),
    read(value, call, name) {
      const { read } = checks.find((check) => check.holds(value)) ?? {};
      return read === undefined ? value : read(value, call, name);
    },
  }),
  listOf: (item, { min = 0, max = Infinity } = {}) => ({
    wanted: min === 0 && max === Infinity ? 'an array' : `an array with a length${rangeText(min, max)}`,
    holds: (value) => Array.isArray(value) && value.length >= min && value.length <= max,
    parts(call, name, list: readonly unknown[], isSecret) {
      for (const [index, value] of list.entries()) checkPart(call, `${name}[${index}]`, value, item, isSecret);
    },
  }),
  recordOf: (item) => ({
    wanted: 'a plain object',
    holds: isPlain,
    parts(call, name, record: object, isSecret) {
      for (const [key, value] of Object.entries(record)) {
        checkPart(call, isSecret ? `a value of ${name}` : `${name}.${key}`, value, item, isSecret);
      }
    },
  }),
  objectWith: (...methods) =>
    such(
      `an object with the method${methods.length === 1 ? '' : 's'} ${methods.join(', ')}`,
      (value) => hasMethods(value, methods) && !isThenable(value),
    ),
  options: (table, rules = {}) => ({
    wanted: 'an object with options',
    holds: isPlain,
    parts: (call, name, given: Record<string, unknown>, isSecret) =>
      void checkTable(call, `${name}.`, given, table, { ...rules, isKept: true }, isSecret),
  }),
};

/** Marks an option as required. */
export function required(check: Check): Check {
  return { ...check, isRequired: true };
}

/** Marks an option for which `null` is unclear, such as a condition. It could mean "none" as well as "not given". */
export function notNull(check: Check): Check {
  return { ...check, refusesNull: true };
}

/** Marks an option such as a key, a token or TLS settings, whose value errors must not show. */
export function secret(check: Check): Check {
  return { ...check, isSecret: true };
}

/**
 * Checks one argument.
 * @param call the name of the public function, such as `swim.join`
 * @returns the value, normalized by the check's `read`
 * @throws GrpError ARGUMENT_INVALID
 */
export function checkValue<Value>(call: string, name: string, value: Value, check: Check): Value {
  return checkPart(call, name, value, check) as Value;
}

/**
 * Checks the names and values of a call's options. An option that is `undefined` or `null` is treated as not given.
 * @returns a plain object with the converted and normalized options, in which `null` has become `undefined` unless the
 *   option's check allows `null`. This is `given` itself if nothing had to change.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function checkOptions<Options extends object>(
  call: string,
  given: Options | undefined,
  table: OptionChecks<NoInfer<Options>>,
  rules: OptionRules = {},
): Options {
  const options = (given ?? {}) as Record<string, unknown>;
  if (isPlain(options)) return checkTable(call, '', options, table, rules) as Options;
  // An `AbortController` or a `Request` has a `signal`, so TypeScript accepts it as the options. Use only its signal.
  const { signal } = options;
  if (is.signal.holds(signal)) return checkTable(call, '', { signal }, table, rules) as Options;
  if (meansNoOptions(options)) return checkTable(call, '', {}, table, rules) as Options;
  // A string in place of the options may be meant as a key or token, so don't show it.
  throw invalid(call, 'options', 'an object', typeText(options), hintForNonOptions(options, rules));
}

function hintForNonOptions(value: unknown, { hint }: OptionRules): string | undefined {
  if (is.signal.holds(value)) return 'Pass the signal as { signal }.';
  if (hint !== undefined || typeof value !== 'number') return hint;
  return 'Pass an object. If you gave the method to map or forEach, which add an index, wrap it in an arrow function.';
}

/**
 * Whether the value comes from a common idiom that passes no options. Examples are `false` in
 * `isLocal && { local: true }`, and the signal name in `process.on('SIGTERM', node.stop)`.
 */
function meansNoOptions(value: unknown): boolean {
  return value === false || (typeof value === 'string' ? /^(?:SIG[A-Z\d]+)?$/.test(value) : tagOf(value) === 'Event');
}

/**
 * Checks a value and its parts, and returns it normalized. If `isInSecret` is set, the value is nested in a secret
 * option, so errors show only its type.
 */
function checkPart(call: string, name: string, value: unknown, check: Check, isInSecret = false): unknown {
  const isSecret = isInSecret || check.isSecret === true;
  if (!check.holds(value)) throw invalid(call, name, check.wanted, isSecret ? typeText(value) : shown(value));
  check.parts?.(call, name, value as never, isSecret);
  return check.read === undefined ? value : check.read(value as never, call, name);
}

/**
 * Checks an options object against its table, and returns the normalized options. It copies `given` instead of
 * modifying it. `prefix` is the path of nested options, such as `tls.`.
 */
function checkTable(
  call: string,
  prefix: string,
  given: Record<string, unknown>,
  table: Table,
  rules: OptionRules,
  isSecret = false,
): object {
  // Check the names first, because a misspelt name explains why a required option is missing.
  for (const name in given) {
    if (!Object.hasOwn(table, name) && given[name] !== undefined) throw unknownOption(call, prefix, name, table, rules);
  }

  let options = Object.getPrototypeOf(given) === Object.prototype ? given : fieldsOf(given, table);
  for (const name in table) {
    const check = table[name] as Check;
    const value = options[name];
    if ((value !== undefined && (value !== null || check.refusesNull === true)) || check.isRequired === true) {
      const converted = rules.isKept === true ? value : convertOrKeep(call, name, value, check);
      const normalized = checkPart(call, prefix + name, converted, check, isSecret);
      if (!Object.is(normalized, value)) options = { ...options, [name]: normalized };
    } else if (value === null && !check.holds(null)) options = { ...options, [name]: undefined };
  }
  return options;
}

/**
 * Copies options into a plain object. A spread would lose inherited properties, including the getters and methods of a
 * class. Inherited methods are bound to the original object.
 */
function fieldsOf(given: Record<string, unknown>, table: Table): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const name in table) {
    const value = given[name];
    const isMethod = typeof value === 'function' && table[name]?.wanted === is.function.wanted;
    if (value !== undefined) fields[name] = isMethod && !Object.hasOwn(given, name) ? value.bind(given) : value;
  }
  return fields;
}

/** Converts an invalid value, with a warning, if that makes it valid. Otherwise returns the value unchanged. */
function convertOrKeep(call: string, name: string, value: unknown, check: Check): unknown {
  if (check.convert === undefined || check.holds(value)) return value;
  const converted = check.convert(value);
  if (!check.holds(converted)) return value;
  warnOnce(invalid(call, name, check.wanted, typeText(value)), `It counts as a ${typeof converted}.`);
  return converted;
}

/** Returns the error for an option that is not in the table. Its hint suggests the option that was probably meant. */
function unknownOption(
  call: string,
  prefix: string,
  name: string,
  table: Table,
  { meant = {}, instead = {} }: OptionRules,
): GrpError {
  const step = Object.hasOwn(instead, name) ? instead[name] : undefined;
  if (step !== undefined) return edgeError('OPTION_UNKNOWN', { context: { call, name: prefix + name, advice: step } });

  const known = Object.keys(table);
  const near = Object.hasOwn(meant, name) ? meant[name] : nearestName(name, known);
  const suggestion = near === undefined ? undefined : prefix + near;
  const others = known.length === 0 ? 'Leave it out.' : `Correct or remove it. The options are ${known.join(', ')}.`;
  // Renaming `ttl: 3600` to `ttlMs` would be accepted, and would make the time a thousand times too short.
  const unit = near === `${name}Ms` ? ' It takes milliseconds, so multiply seconds by 1,000.' : '';
  const advice = suggestion === undefined ? others : `Did you mean ${suggestion}?${unit}`;
  return edgeError('OPTION_UNKNOWN', {
    context: { call, name: prefix + name, advice, ...(suggestion && { suggestion }) },
  });
}

/**
 * Returns the known name that was probably meant, or undefined if none is similar. It prefers a name that differs by a
 * typo. Failing that, it accepts one that starts or ends with the given name, or the other way round.
 */
export function nearestName(name: string, known: readonly string[]): string | undefined {
  const normalized = normalizeName(name);
  const isPart = (part: string, whole: string): boolean =>
    part.length >= 3 && (whole.startsWith(part) || whole.endsWith(part));
  const byDistance = known.toSorted(
    (one, other) => distance(normalized, normalizeName(one)) - distance(normalized, normalizeName(other)),
  );
  return (
    byDistance.find((one) => isMisspelling(name, one)) ??
    byDistance.find((one) => isPart(normalized, normalizeName(one)) || isPart(normalizeName(one), normalized))
  );
}

/** Whether `name` is within two typos of `known`, or within one if `known` is short. */
function isMisspelling(name: string, known: string): boolean {
  return distance(normalizeName(name), normalizeName(known)) <= (known.length <= 5 ? 1 : 2);
}

/** Makes `key_file` and `keyFile` equal. The length is limited because `distance` takes quadratic time. */
function normalizeName(name: string): string {
  return name.slice(0, 64).toLowerCase().replaceAll(/[-_]/g, '');
}

/**
 * The edit distance: how many letters must be added, removed, changed or swapped with a neighbour to turn one string
 * into the other (the "optimal string alignment" variant of Damerau-Levenshtein).
 */
function distance(one: string, other: string): number {
  const rows = [Array.from({ length: other.length + 1 }, (_, column) => column)];
  const at = (row: number, column: number): number => rows[row]?.[column] ?? Infinity;
  for (let row = 1; row <= one.length; row++) {
    const costs = [row];
    rows.push(costs);
    for (let column = 1; column <= other.length; column++) {
      const changed = at(row - 1, column - 1) + (one[row - 1] === other[column - 1] ? 0 : 1);
      const isSwapped = one[row - 1] === other[column - 2] && one[row - 2] === other[column - 1];
      const swapped = isSwapped ? at(row - 2, column - 2) + 1 : Infinity;
      costs.push(Math.min(at(row - 1, column) + 1, at(row, column - 1) + 1, changed, swapped));
    }
  }
  return at(one.length, other.length);
}

function invalid(call: string, name: string, wanted: string, given: string, hint?: string): GrpError {
  return edgeError('ARGUMENT_INVALID', { context: { call, name, wanted, given }, hint });
}

/** Returns the name of the built-in class of a value, such as `Map`. This also works for values from another realm. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/**
 * Whether the value can serve as an options object. Class instances can, and so can modules, because options may be
 * imported from a file. Built-in objects such as arrays, maps, promises and signals cannot.
 */
function isPlain(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (Object.getPrototypeOf(value) === Object.prototype) return true;
  const tag = tagOf(value);
  // A library class may set its own `Symbol.toStringTag`. Unlike the tags of built-in classes, it names no global.
  const hasOwnTag = !(tag in globalThis) && Object.keys(value).length > 0;
  return (tag === 'Object' || tag === 'Module' || hasOwnTag) && !is.signal.holds(value);
}

function hasMethods(value: unknown, methods: readonly string[]): boolean {
  if (value === null || (typeof value !== 'object' && typeof value !== 'function')) return false;
  return methods.every((method) => typeof (value as Record<string, unknown>)[method] === 'function');
}

function rangeText(min: number, max: number): string {
  const [hasMin, hasMax] = [min > -Number.MAX_SAFE_INTEGER, max < Number.MAX_SAFE_INTEGER];
  if (hasMin) return hasMax ? ` from ${min} to ${max}` : ` of ${min} or more`;
  return hasMax ? ` of at most ${max}` : '';
}

function choiceText(choices: readonly string[]): string {
  return choices.length < 2 ? choices.join('') : `${choices.slice(0, -1).join(', ')} or ${choices.at(-1)}`;
}

/** Formats a value for an error message. Strings, numbers and booleans are shown, and other values by their type. */
function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : typeText(value);
}

/** Describes a value for an error message without revealing its content, such as `a string`. */
function typeText(value: unknown): string {
  if (value === undefined) return 'missing';
  if (value === null) return 'null';
  if (isThenable(value)) return 'a promise (an await may be missing)';
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  if (tagOf(value) === 'AsyncFunction') return 'an async function';
  if (tagOf(value).endsWith('GeneratorFunction')) return 'a generator function';
  const type = typeof value === 'object' ? tagOf(value).replace(/^Object$/, 'object') : typeof value;
  return `${/^[aeio]/i.test(type) ? 'an' : 'a'} ${type}`;
}
