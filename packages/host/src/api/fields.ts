// Declares the parameters of HTTP routes (see route.ts) and the command-line flags of roles.
//
// A "field" describes one parameter. The node validates requests against the field's JSON Schema, and the command line
// builds an argument or a flag from it. A field with an empty help text exists only in the HTTP API.
import type { Check } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';

/** One parameter of a request. The node validates it, and the command line turns it into an argument or a flag. */
export interface Field<Value> {
  readonly schema: ValueSchema;
  /** The help text. If it is empty, the command has no argument or flag for this field. */
  readonly help: string;
  /** The placeholder for the value in the help text, such as `NAME` or `KEY=VALUE`. */
  readonly shown: string;
  /** Whether the field may be omitted when it is used as an argument. Flags are always optional. */
  readonly isOptional: boolean;
  /** The name of the argument or flag on the command line, if it differs from the field's name in the request. */
  readonly typedAs?: string;
  /** The short form of the flag, as in `-n`. */
  readonly char?: 'n';
  /** Never set. It exists so that TypeScript can infer `Value`. */
  readonly value?: Value;
}

/** The JSON Schema of one value. */
export interface ValueSchema {
  readonly type: 'string' | 'integer' | 'number' | 'boolean' | 'array' | 'object';
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly [keyword: string]: unknown;
}

/** The parameters of a request, by name. */
export type Fields = Readonly<Record<string, Field<unknown>>>;

type ValueOf<One> = One extends Field<infer Value> ? Value : never;

/** The input that a route's `answer` receives: the arguments, and those flags that the client has sent. */
export type Input<Args extends Fields, Flags extends Fields> = {
  readonly [Name in keyof Args]: ValueOf<Args[Name]>;
} & { readonly [Name in keyof Flags]?: ValueOf<Flags[Name]> };

/** The input that a client passes. Unlike in `Input`, a flag may be undefined, and is then not sent. */
export type Given<Args extends Fields, Flags extends Fields> = {
  readonly [Name in keyof Args]: ValueOf<Args[Name]>;
} & { readonly [Name in keyof Flags]?: ValueOf<Flags[Name]> | undefined };

/** Checks that a value looks like a `Field`. */
export const isField = is.such(
  'a result of text, texts, whole, toggle, choice or pairs',
  (value) => typeof (value as Partial<Field<unknown>> | null | undefined)?.schema === 'object',
);

const isLimit = is.such('a whole number', (value) => value === undefined || Math.floor(value as number) === value);

function checkField(
  call: string,
  help: string,
  limits: Readonly<Record<string, unknown>>,
  check: Check = isLimit,
): void {
  checkValue(call, 'help', help, is.string);
  for (const [name, value] of Object.entries(limits)) checkValue(call, name, value, check);
}

/** Declares a string of 1 to `lengthMax` characters. `shown` is its placeholder in the help text. */
export function text(help: string, lengthMax: number, shown = 'NAME'): Field<string> {
  checkField('text', help, { lengthMax });
  checkValue('text', 'shown', shown, is.string);
  return { schema: { type: 'string', minLength: 1, maxLength: lengthMax }, help, shown, isOptional: false };
}

/** `shown` is the placeholder in the help text. The other options are JSON Schema keywords. */
interface TextOptions {
  readonly shown?: string;
  readonly maxLength?: number;
  readonly pattern?: string;
}

/**
 * Declares a string that may be empty. Omit the limits if the role validates the string itself, so that the client gets
 * the role's own error code.
 */
export function anyText(help: string, { shown = 'NAME', ...limits }: TextOptions = {}): Field<string> {
  return { schema: { type: 'string', ...limits }, help, shown, isOptional: false };
}

/** Declares an integer from `minimum` to `maximum`, inclusive. */
export function whole(help: string, minimum: number, maximum: number): Field<number> {
  checkField('whole', help, { minimum, maximum });
  if (maximum < minimum) checkValue('whole', 'maximum', maximum, is.whole({ min: minimum }));
  return { schema: { type: 'integer', minimum, maximum }, help, shown: 'N', isOptional: false };
}

/** Declares a number that may have a fraction. It has no argument or flag on the command line. */
export function number(minimum: number, maximum: number): Field<number> {
  return { schema: { type: 'number', minimum, maximum }, help: '', shown: 'N', isOptional: false };
}

/** Declares a boolean. */
export function toggle(help: string): Field<boolean> {
  checkField('toggle', help, {});
  return { schema: { type: 'boolean' }, help, shown: '', isOptional: false };
}

/** Declares a list of strings. On the command line, they are separated by commas. */
export function texts(help: string, shown: string, maxItems: number, minItems = 0): Field<readonly string[]> {
  checkField('texts', help, { maxItems, minItems });
  const items = { type: 'string', minLength: 1, maxLength: 512 };
  const schema = { type: 'array', minItems, maxItems, items } as const;
  return { schema, help, shown, isOptional: false };
}

/** Declares a map from strings to strings. On the command line, it is written as `rack=a,zone=b`. */
export function pairs(help: string): Field<Readonly<Record<string, string>>> {
  checkField('pairs', help, {});
  const additionalProperties = { type: 'string', maxLength: 512 };
  const schema = { type: 'object', maxProperties: 64, additionalProperties } as const;
  return { schema, help, shown: 'KEY=VALUE', isOptional: false };
}

/** Declares a string that must be one of `words`. */
export function choice<const Word extends string>(help: string, words: readonly Word[]): Field<Word> {
  checkField('choice', help, { words }, is.listOf(is.string, { min: 1 }));
  return { schema: { type: 'string', enum: [...words] }, help, shown: '', isOptional: false };
}

/** Returns a copy of `field` that may be omitted when it is used as an argument. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  checkValue('optional', 'field', field, isField);
  return { ...field, isOptional: true };
}

/** The field that limits how long the node works on a request. The command line fills it in from `--timeout`. */
export const timeoutMs = whole('', 1, 120_000);

/** Declares two alternative fields for bytes, as text or as base64. `payloadBytes` decodes them. */
export function payload(lengthMax: number) {
  const pattern = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$';
  return {
    payload: anyText('text to send with it', { maxLength: lengthMax }),
    payloadBase64: anyText('', { maxLength: lengthMax, pattern }),
  };
}
