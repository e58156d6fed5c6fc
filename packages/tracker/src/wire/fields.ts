// The building blocks for decoding the tracker's protocol, in which every message is one line of JSON.
//
// `LineReader` splits a byte stream into lines. The rest of the file is a small schema library that validates untrusted
// JSON. A `Field` checks one value, and a `Shape` maps the names of an object's properties to their fields. For
// example, `{ nick: text(32), limit: optional(whole()) }` is a shape. `readShape` checks an object against a shape, and
// `ValueOf` derives the TypeScript type. messages.ts defines the shapes of the messages, and tickets and journal
// records use the same library.
import { isRecord, joined } from '@grp/core/internal';

/** Validates one JSON value. `read` returns the value, or undefined if it is invalid. */
export interface Field<Value> {
  readonly read: (value: unknown) => Value | undefined;
}

export interface OptionalField<Value> extends Field<Value> {
  readonly optional: true;
}

export type Shape = Readonly<Record<string, Field<unknown>>>;

export type ValueIn<F> = F extends Field<infer Value> ? Value : never;
type OptionalNames<S extends Shape> = { [N in keyof S]: S[N] extends { optional: true } ? N : never }[keyof S];

/** The type of an object of this shape. */
export type ValueOf<S extends Shape> = {
  readonly [N in Exclude<keyof S, OptionalNames<S>>]: ValueIn<S[N]>;
} & { readonly [N in OptionalNames<S>]?: ValueIn<S[N]> };

/**
 * Returns a copy of `object` with the shape's fields, or `{ wrong }` with the name of the first missing or invalid
 * field. Unknown fields are ignored, so that later versions can add fields. A shape must not have a field named
 * `wrong`.
 */
export function readShape<S extends Shape>(
  shape: S,
  object: Readonly<Record<string, unknown>>,
): ValueOf<S> | { readonly wrong: string } {
  const values: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(shape)) {
    const given = Object.hasOwn(object, name) ? object[name] : undefined;
    if (given === undefined && 'optional' in field) continue;
    const value = given === undefined ? undefined : field.read(given);
    if (value === undefined) return { wrong: name };
    values[name] = value;
  }
  return values as ValueOf<S>;
}

export function isWrong(value: object): value is { readonly wrong: string } {
  return 'wrong' in value;
}

export function optional<Value>(field: Field<Value>): OptionalField<Value> {
  return { read: field.read, optional: true };
}

function fieldIf<Value>(isValid: (value: unknown) => boolean): Field<Value> {
  return { read: (value) => (isValid(value) ? (value as Value) : undefined) };
}

/** A string whose length, in UTF-16 code units, is within the bounds. It must be sanitized before it is printed. */
export function text(lengthMax: number, lengthMin = 0): Field<string> {
  return fieldIf((value) => typeof value === 'string' && value.length >= lengthMin && value.length <= lengthMax);
}

/** A base64url string, without padding, that encodes exactly this many bytes. */
export function base64(bytes: number): Field<string> {
  const length = Math.ceil((bytes * 4) / 3);
  return fieldIf((value) => typeof value === 'string' && value.length === length && /^[\w-]+$/.test(value));
}

/** An integer from `min` to `max`, inclusive. */
export function whole(max: number = Number.MAX_SAFE_INTEGER, min = 0): Field<number> {
  return fieldIf((value) => Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max);
}

export const flag: Field<boolean> = fieldIf((value) => typeof value === 'boolean');

export function oneOf<const Word extends string>(words: readonly Word[]): Field<Word> {
  return { read: (value) => words.find((word) => word === value) };
}

export function listOf<Value>(field: Field<Value>, countMax: number): Field<readonly Value[]> {
  return {
    read: (value) => {
      if (!Array.isArray(value) || value.length > countMax) return undefined;
      const items: Value[] = [];
      for (const given of value as readonly unknown[]) {
        const item = field.read(given);
        if (item === undefined) return undefined;
        items.push(item);
      }
      return items;
    },
  };
}

export function nested<S extends Shape>(shape: S): Field<ValueOf<S>> {
  return {
    read: (value) => {
      if (!isRecord(value)) return undefined;
      const read = readShape(shape, value);
      return isWrong(read) ? undefined : read;
    },
  };
}

/** An array of exactly two values. */
export function pair<One, Other>(one: Field<One>, other: Field<Other>): Field<readonly [One, Other]> {
  return {
    read: (value) => {
      if (!Array.isArray(value) || value.length !== 2) return undefined;
      const first = one.read(value[0]);
      const second = other.read(value[1]);
      return first === undefined || second === undefined ? undefined : [first, second];
    },
  };
}

const newline = 10;

/** The result of `LineReader.next`: a line without its newline, or the reason why there is none. */
export type Line = { readonly bytes: Uint8Array } | 'incomplete' | 'too-long';

/**
 * Splits a byte stream into lines. Pass each chunk to `push`, and then call `next` until it returns no more lines.
 *
 * Once `next` finds a line that is too long, even an incomplete one, the reader discards its buffer and all further
 * input, and keeps returning `too-long`. A peer therefore cannot fill the memory by never sending a newline.
 */
export class LineReader {
  readonly #lineBytesMax: number;
  #bytes: Uint8Array = new Uint8Array(0);
  #tooLong = false;

  constructor(lineBytesMax: number) {
    this.#lineBytesMax = lineBytesMax;
  }

  /** The number of buffered bytes that `next` has not returned yet. */
  get heldBytes(): number {
    return this.#bytes.length;
  }

  push(chunk: Uint8Array): void {
    if (!this.#tooLong) this.#bytes = joined([this.#bytes, chunk]);
  }

  next(): Line {
    const end = this.#bytes.indexOf(newline);
    this.#tooLong ||= (end < 0 ? this.#bytes.length : end) > this.#lineBytesMax;
    if (end < 0 && !this.#tooLong) return 'incomplete';
    const bytes = this.#bytes.subarray(0, end);
    this.#bytes = this.#tooLong ? new Uint8Array(0) : this.#bytes.subarray(end + 1);
    return this.#tooLong ? 'too-long' : { bytes };
  }
}
