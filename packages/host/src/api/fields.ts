import { checkValue, is, type Check } from '@grp/core/edge';

/** One value of a request. The node checks it with `schema`. The command line turns it into an argument or a flag. */
export interface Field<Value> {
  /** JSON Schema. */
  readonly schema: ValueSchema;
  /** The help text. Empty: the command has no argument or flag for this value. */
  readonly help: string;
  /** The placeholder in help texts: `NAME`, `KEY=VALUE`. */
  readonly shown: string;
  readonly isOptional: boolean;
  /** The name of the argument or flag, if it differs from that of the value. */
  readonly typedAs?: string;
  /** One letter for the flag: `-n`. */
  readonly char?: 'n';
  /** Never set; only for the type. */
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

/** The values of a request, by name. */
export type Fields = Readonly<Record<string, Field<unknown>>>;

type ValueOf<One> = One extends Field<infer Value> ? Value : never;

/** The input of a request: all arguments, and the given flags. */
export type Input<Args extends Fields, Flags extends Fields> = {
  readonly [Name in keyof Args]: ValueOf<Args[Name]>;
} & { readonly [Name in keyof Flags]?: ValueOf<Flags[Name]> };

/** The input that a client passes. Undefined flags are not sent. */
export type Given<Args extends Fields, Flags extends Fields> = {
  readonly [Name in keyof Args]: ValueOf<Args[Name]>;
} & { readonly [Name in keyof Flags]?: ValueOf<Flags[Name]> | undefined };

/** A result of one of the functions below. */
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

/** Text of 1 to `lengthMax` characters. */
export function text(help: string, lengthMax: number, shown = 'NAME'): Field<string> {
  checkField('text', help, { lengthMax });
  checkValue('text', 'shown', shown, is.string);
  return { schema: { type: 'string', minLength: 1, maxLength: lengthMax }, help, shown, isOptional: false };
}

/** The placeholder of a text, and its limits in the words of JSON Schema. */
interface TextOptions {
  readonly shown?: string;
  readonly maxLength?: number;
  readonly pattern?: string;
}

/** Text that may be empty. Without limits, the role checks it, and responds with its own error code. */
export function anyText(help: string, { shown = 'NAME', ...limits }: TextOptions = {}): Field<string> {
  return { schema: { type: 'string', ...limits }, help, shown, isOptional: false };
}

/** A whole number. */
export function whole(help: string, minimum: number, maximum: number): Field<number> {
  checkField('whole', help, { minimum, maximum });
  if (maximum < minimum) checkValue('whole', 'maximum', maximum, is.whole({ min: minimum }));
  return { schema: { type: 'integer', minimum, maximum }, help, shown: 'N', isOptional: false };
}

/** A number without an argument or flag. */
export function number(minimum: number, maximum: number): Field<number> {
  return { schema: { type: 'number', minimum, maximum }, help: '', shown: 'N', isOptional: false };
}

/** True or false. */
export function toggle(help: string): Field<boolean> {
  checkField('toggle', help, {});
  return { schema: { type: 'boolean' }, help, shown: '', isOptional: false };
}

/** Several texts; on the command line, separated by commas. */
export function texts(help: string, shown: string, maxItems: number, minItems = 0): Field<readonly string[]> {
  checkField('texts', help, { maxItems, minItems });
  const items = { type: 'string', minLength: 1, maxLength: 512 };
  const schema = { type: 'array', minItems, maxItems, items } as const;
  return { schema, help, shown, isOptional: false };
}

/** Names with values; on the command line: `rack=a,zone=b`. */
export function pairs(help: string): Field<Readonly<Record<string, string>>> {
  checkField('pairs', help, {});
  const additionalProperties = { type: 'string', maxLength: 512 };
  const schema = { type: 'object', maxProperties: 64, additionalProperties } as const;
  return { schema, help, shown: 'KEY=VALUE', isOptional: false };
}

/** One of these words. */
export function choice<const Word extends string>(help: string, words: readonly Word[]): Field<Word> {
  checkField('choice', help, { words }, is.listOf(is.string, { min: 1 }));
  return { schema: { type: 'string', enum: [...words] }, help, shown: '', isOptional: false };
}

/** An optional argument. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  checkValue('optional', 'field', field, isField);
  return { ...field, isOptional: true };
}

/** The node stops waiting after this time. The command line sends `--timeout`. */
export const timeoutMs = whole('', 1, 120_000);

/** Bytes, as text or as base64. */
export function payload(lengthMax: number) {
  const pattern = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$';
  return {
    payload: anyText('text to send with it', { maxLength: lengthMax }),
    payloadBase64: anyText('', { maxLength: lengthMax, pattern }),
  };
}
