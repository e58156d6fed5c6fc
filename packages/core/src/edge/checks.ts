// Checks of the arguments and options that a program passes. They run at the call, before a value enters a machine.
// They refuse what would lose data, split replicas or run without protection, and what cannot work. Of other mistakes
// they warn once.
import { shareSignal } from '../compat.ts';
import type { GrpError } from '../errors.ts';
import { edgeError } from './errors.ts';
import { isThenable, warnOnce } from './guard.ts';

/** What a value must be. `is` has the usual checks. */
export interface Check {
  /** Completes the sentence "It must be …". */
  readonly wanted: string;
  holds(value: unknown): boolean;
  /** Checks the parts of a value for which `holds` is true. */
  readonly parts?: (call: string, name: string, value: never, isSecret: boolean) => void;
  /** What grp takes for a value for which `holds` is true. Default: the value. */
  readonly read?: (value: never, call: string, name: string) => unknown;
  /** What a wrong value of an option stands for, such as 5 for `'5'`. It counts as that, with a warning. */
  readonly convert?: (value: unknown) => unknown;
  readonly isRequired?: boolean;
  readonly isSecret?: boolean;
}

/** A check for each option, so that the compiler notices an option without one. */
export type OptionChecks<Options> = { readonly [Name in keyof Options]-?: Check };

/** How `checkOptions` treats names that it does not know. */
export interface OptionRules {
  /** Default: a process warning. A likely misspelling of a missing option for keys, tokens or TLS is always refused. */
  readonly unknown?: 'warn' | 'refuse-misspelt' | 'refuse';
  /** For names that people try, the option that they mean, if it is spelled quite differently. */
  readonly meant?: Readonly<Record<string, string>>;
  /** The caller continues with the object that it was given, so no value can be converted. */
  readonly isKept?: boolean;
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

/** The usual checks. They do not use `instanceof`, which fails for values of another realm, as under Jest. */
export const is: {
  /** Any other rule. */
  such(wanted: string, holds: (value: unknown) => boolean): Check;
  /** For a value that is checked elsewhere. */
  readonly anything: Check;
  readonly boolean: Check;
  /** A boolean, for which released programs also pass numbers and texts. All but 0 and 1 give a warning. */
  readonly flag: Check;
  readonly function: Check;
  readonly string: Check;
  /** A string that is not empty. */
  readonly name: Check;
  /** A `Uint8Array`, which includes `Buffer`. */
  readonly bytes: Check;
  /** Any number of calls may wait with one signal. */
  readonly signal: Check;
  /** Milliseconds, from 0 to `Infinity`. */
  readonly duration: Check;
  /** Milliseconds to wait. Less than 0 counts as 0, because `deadline - Date.now()` can be that. */
  readonly timeout: Check;
  /** Finite, unless a bound is `Infinity`. */
  number(range?: Range): Check;
  /** From 0, unless `min` says otherwise. With `max: Infinity`, that value is allowed, too. */
  whole(range?: Range): Check;
  /** A number, or its text, as programs get it from the environment. The value is passed on as it was given. */
  numeric(check: Check): Check;
  oneOf(...words: readonly (string | number | boolean)[]): Check;
  either(...checks: readonly Check[]): Check;
  listOf(item: Check, length?: Range): Check;
  /** A plain object with any names. */
  recordOf(item: Check): Check;
  /** An object that has these methods. */
  objectWith(...methods: readonly string[]): Check;
  /** Nested options. */
  options(table: Table, rules?: OptionRules): Check;
} = {
  such,
  anything: such('anything', () => true),
  boolean: {
    wanted: 'true or false',
    holds: (value) => typeof value === 'boolean',
    convert: (value) => booleans.get(value),
  },
  flag: {
    wanted: 'true or false',
    holds: (value) => ['boolean', 'number', 'string'].includes(typeof value) && !Number.isNaN(value),
    read: parseFlag,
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

function parseFlag(value: boolean | number | string, call: string, name: string): boolean {
  if (typeof value === 'boolean' || value === 0 || value === 1) return Boolean(value);
  const isSet = !/^(?:0|false|no?|off|)$/i.test(String(value).trim());
  warnOnce(invalid(call, name, is.flag.wanted, shown(value)), `It counts as ${isSet}.`);
  return isSet;
}

/** The option must be given. */
export function required(check: Check): Check {
  return { ...check, isRequired: true };
}

/** The option is a key, a token or TLS: errors do not show its value, and a misspelt name cannot stand in for it. */
export function secret(check: Check): Check {
  return { ...check, isSecret: true };
}

/**
 * Checks one argument.
 * @param call the function as a program writes it, such as `swim.join`
 * @returns the value, as the check reads it
 * @throws GrpError ARGUMENT_INVALID
 */
export function checkValue<Value>(call: string, name: string, value: Value, check: Check): Value {
  return checkPart(call, name, value, check, false) as Value;
}

/**
 * Checks the names and values of options. `undefined` and `null` count as not given.
 * @returns a plain object with the options as their checks read them, without a `null` that their check does not allow
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function checkOptions<Options extends object>(
  call: string,
  given: Options | undefined,
  table: OptionChecks<NoInfer<Options>>,
  rules: OptionRules = {},
): Options {
  const options = (given ?? {}) as Record<string, unknown>;
  if (isPlain(options)) return checkTable(call, '', options, table, rules, false) as Options;
  // An AbortController or a Request has a `signal`, so it fits the type of the options.
  const { signal } = options;
  if (is.signal.holds(signal)) return checkTable(call, '', { signal }, table, rules, false) as Options;
  const isIndex = Number.isSafeInteger(options);
  const isSilent = isInPassing(options);
  if (!isIndex && !isSilent && !isHarmless(options, table)) throw invalid(call, 'options', 'an object', shown(options));
  const none = checkTable(call, '', {}, table, rules, false) as Options;
  if (!isSilent) warnOnce(invalid(call, 'options', 'an object', typeText(options)), 'It is ignored.');
  return none;
}

/**
 * Whether a call can do without this value in the place of its options, as in `put(key, text, 'utf8')` and
 * `.catch(swim.leave)`. A promise or a `Map` may hold a condition, and a text for an opener may be its directory or key.
 */
function isHarmless(value: unknown, table: Table): boolean {
  if (tagOf(value) === 'Error' || value instanceof Error) return true;
  const isOpener = Object.values(table).some((check) => check.isSecret === true || check.isRequired === true);
  return !isOpener && (typeof value === 'string' || value === true);
}

/** What stands for no options in `isLocal && { local: true }`, and in `process.on('SIGTERM', node.stop)`. */
function isInPassing(value: unknown): boolean {
  return value === false || (typeof value === 'string' ? /^(?:SIG[A-Z\d]+)?$/.test(value) : tagOf(value) === 'Event');
}

function checkPart(call: string, name: string, value: unknown, check: Check, isInSecret: boolean): unknown {
  const isSecret = isInSecret || check.isSecret === true;
  if (!check.holds(value)) throw invalid(call, name, check.wanted, isSecret ? typeText(value) : shown(value));
  check.parts?.(call, name, value as never, isSecret);
  return check.read === undefined ? value : check.read(value as never, call, name);
}

function checkTable(
  call: string,
  prefix: string,
  given: Record<string, unknown>,
  table: Table,
  rules: OptionRules,
  isSecret: boolean,
): object {
  const isInstance = Object.getPrototypeOf(given) !== Object.prototype;
  let options = isInstance ? fieldsOf(given, table) : given;
  // Names first: a misspelt name explains why a required option is missing.
  for (const name in given) {
    if (Object.hasOwn(table, name)) continue;
    // A getter for another purpose may throw, so nobody may call it.
    const hasGetter = isGetter(given, name);
    if (hasGetter && options === given) options = fieldsOf(given, table);
    if (hasGetter || given[name] !== undefined) {
      const isOff = !hasGetter && !given[name];
      reportUnknown({ call, prefix, name, isOff }, given, table, rules);
    }
  }
  for (const name in table) {
    const check = table[name] as Check;
    const value = options[name];
    if ((value !== undefined && value !== null) || check.isRequired === true) {
      const taken = rules.isKept === true ? value : converted(call, name, value, check);
      const read = checkPart(call, prefix + name, taken, check, isSecret);
      if (!Object.is(read, value)) options = { ...options, [name]: read };
    } else if (value === null && !check.holds(null)) options = { ...options, [name]: undefined };
  }
  return options;
}

/** A plain copy, because a spread would lose inherited fields, and the getters and methods of a class. */
function fieldsOf(given: Record<string, unknown>, table: Table): Record<string, unknown> {
  const others = Object.keys(given).filter((name) => !Object.hasOwn(table, name) && !isGetter(given, name));
  const fields = Object.fromEntries(others.map((name) => [name, given[name]]));
  for (const name in table) {
    const value = given[name];
    const isMethod = typeof value === 'function' && table[name]?.wanted === is.function.wanted;
    if (value !== undefined) fields[name] = isMethod && !Object.hasOwn(given, name) ? value.bind(given) : value;
  }
  return fields;
}

function isGetter(object: object | null, name: string): boolean {
  if (object === null) return false;
  const property = Object.getOwnPropertyDescriptor(object, name);
  return property === undefined ? isGetter(Object.getPrototypeOf(object) as object | null, name) : 'get' in property;
}

function converted(call: string, name: string, value: unknown, check: Check): unknown {
  if (check.convert === undefined || check.holds(value)) return value;
  const meant = check.convert(value);
  if (!check.holds(meant)) return value;
  warnOnce(invalid(call, name, check.wanted, typeText(value)), `It counts as a ${typeof meant}.`);
  return meant;
}

/** What other libraries call their options for keys, tokens and TLS, in lower case and without separators. */
const secretNames =
  /^(?:encrypt|encryption|secret|shared|cluster|gossip|auth|use)?(?:keys?|tokens?|tls|ssl)(?:ring|file|path|cert|key|ca|options)*$/;

/** Options of one kind give the same protection. */
function kindOf(name: string): string | undefined {
  return /^(?:use)?(?:tls|ssl)/i.test(name) ? 'tls' : /token|key/.exec(folded(name))?.[0];
}

/** The options for keys, tokens and TLS that an unknown name probably stands for. Any of them gives that protection. */
function secretsMeant(name: string, near: string | undefined, isMisspelt: boolean, table: Table): readonly string[] {
  const secrets = Object.keys(table).filter((one) => table[one]?.isSecret === true);
  const ofKind = (kind: string | undefined): string[] => secrets.filter((one) => kindOf(one) === kind);
  const isSecretName = secretNames.test(folded(name));
  if (near !== undefined && secrets.includes(near) && (isMisspelt || isSecretName)) {
    return near.startsWith('key') ? secrets.filter((one) => one.startsWith('key')) : [near];
  }
  if (!isSecretName) return [];
  const kind = kindOf(name);
  if (kind === 'token' || ofKind(kind).length > 0) return ofKind(kind);
  return ofKind(kind === 'tls' ? 'key' : 'tls'); // both encrypt
}

/** A field that is no option. */
interface Unknown {
  readonly call: string;
  readonly prefix: string;
  readonly name: string;
  /** Its value is `false` or the like, so it asks for nothing. */
  readonly isOff: boolean;
}

function reportUnknown(
  { call, prefix, name, isOff }: Unknown,
  given: Record<string, unknown>,
  table: Table,
  rules: OptionRules,
): void {
  const known = Object.keys(table);
  const meant = rules.meant !== undefined && Object.hasOwn(rules.meant, name) ? rules.meant[name] : undefined;
  const near = meant ?? nearestName(name, known);
  const isMisspelt = meant !== undefined || (near !== undefined && isMisspelling(name, near));
  const secrets = secretsMeant(name, near, isMisspelt, table);
  // For a switch such as `createsBuckets`, `false` is the protection.
  const asksForNothing = isOff && secrets.every((one) => table[one]?.wanted !== is.boolean.wanted);
  const isUnprotected = secrets.length > 0 && !asksForNothing && secrets.every((one) => !given[one]);
  const fallback = isUnprotected ? choiceText(secrets.map((one) => prefix + one)) : undefined;
  const suggestion = near === undefined ? fallback : prefix + near;
  let advice = known.length === 0 ? 'Leave it out.' : `Its options are ${known.join(', ')}.`;
  if (suggestion !== undefined) advice = `Did you mean ${suggestion}?`;
  const error = edgeError('OPTION_UNKNOWN', {
    context: { call, name: prefix + name, advice, ...(suggestion && { suggestion }) },
  });
  const isRefused =
    rules.unknown === 'refuse' || (rules.unknown === 'refuse-misspelt' && isMisspelt && !given[near ?? '']);
  if (isUnprotected || isRefused) throw error;
  warnOnce(error, `It is ignored. ${advice}`);
}

/** The known name that somebody has probably meant: one with a slip in its spelling, or with more or fewer words. */
export function nearestName(name: string, known: readonly string[]): string | undefined {
  const given = folded(name);
  const isPart = (part: string, whole: string): boolean =>
    part.length >= 3 && (whole.startsWith(part) || whole.endsWith(part));
  const byDistance = known.toSorted((one, other) => distance(given, folded(one)) - distance(given, folded(other)));
  return (
    byDistance.find((one) => isMisspelling(name, one)) ??
    byDistance.find((one) => isPart(given, folded(one)) || isPart(folded(one), given))
  );
}

function isMisspelling(name: string, known: string): boolean {
  return distance(folded(name), folded(known)) <= (known.length <= 5 ? 1 : 2);
}

function folded(name: string): string {
  return name.slice(0, 64).toLowerCase().replaceAll(/[-_]/g, '');
}

/** How many letters must be added, removed, changed, or swapped with their neighbour. */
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

function invalid(call: string, name: string, wanted: string, given: string): GrpError {
  return edgeError('ARGUMENT_INVALID', { context: { call, name, wanted, given } });
}

/** The built-in class of a value, such as `Map`, in any realm. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/** An object that is no array, Map, promise, signal or the like. A module counts, as options from a file. */
function isPlain(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (Object.getPrototypeOf(value) === Object.prototype) return true;
  const tag = tagOf(value);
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

function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : typeText(value);
}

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
