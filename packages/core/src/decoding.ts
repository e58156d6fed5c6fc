// Decodes the files and the standard input that people give to grp. Such text is UTF-8, unless a byte-order mark says
// that it is UTF-16. Anything else is refused, because the bytes don't reveal which code page they use.
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { defineErrors } from './errors.ts';
import { joined, utf8 } from './wire/bytes.ts';

const textError = defineErrors({
  TEXT_ENCODING: {
    kind: 'usage',
    message: '$source cannot be read as text: $problem.',
    hint: 'Save it as UTF-8, or convert it from its encoding, for example: iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW',
  },
  TEXT_LINE_TOO_LONG: {
    kind: 'usage',
    message: 'Line $line of $source is longer than $max bytes.',
    hint: 'Split the line.',
  },
});

const lineEnds = /\r\n?|\n/g;

/**
 * Decodes a user's text. The byte-order mark is removed, and all line endings become `\n`.
 * @param source what to call the text in errors, such as the file's name
 * @throws GrpError TEXT_ENCODING
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  return decode(decoderFor(bytes), bytes, source, { stream: false }).replaceAll(lineEnds, '\n');
}

/** One line, without its end. */
export interface TextLine {
  readonly text: string;
  /** The line number, starting at 1. */
  readonly number: number;
}

/** The options of `TextLines`. */
export interface TextLinesOptions {
  /** The name of the text in errors. */
  readonly source: string;
  /** The longest line, in bytes of UTF-8 (default: no limit). */
  readonly lineBytesMax?: number;
}

/** Like `decodeText`, line by line, for a text that arrives in pieces. Lines end with `\n`, `\r\n` or `\r`. */
export class TextLines {
  readonly #source: string;
  readonly #lineBytesMax: number;
  #decoder: Decoder | undefined;
  /** The bytes that have arrived before the decoder could be chosen. */
  #head: Uint8Array = new Uint8Array(0);
  /** The line that is still incomplete. */
  #rest = '';
  #lineCount = 0;
  /** Whether the last character was `\r`. A `\n` at the start of the next chunk is then part of the same line end. */
  #isAfterReturn = false;

  constructor({ source, lineBytesMax = Infinity }: TextLinesOptions) {
    this.#source = source;
    this.#lineBytesMax = lineBytesMax;
  }

  /**
   * Adds a chunk, and returns the lines that it completes.
   * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG
   */
  push(chunk: Uint8Array): readonly TextLine[] {
    const bytes = this.#decoder === undefined ? joined([this.#head, chunk]) : chunk;
    // The mark of UTF-16 has two bytes, 0xfe and 0xff in either order, and may be split between chunks.
    if (this.#decoder === undefined && bytes.length < 2 && bytes.every((byte) => byte >= 0xfe)) {
      this.#head = bytes;
      return [];
    }
    this.#decoder ??= decoderFor(bytes);

    const text = decode(this.#decoder, bytes, this.#source, { stream: true });
    if (text === '') return [];
    const parts = (this.#isAfterReturn ? text.replace(/^\n/, '') : text).split(lineEnds);
    this.#isAfterReturn = text.endsWith('\r');
    parts[0] = this.#rest + parts[0];
    this.#rest = parts.pop() ?? '';
    const lines = parts.map((part) => this.#line(part));
    if (this.#rest.length > this.#lineBytesMax) throw this.#tooLong(this.#lineCount + 1);
    return lines;
  }

  /** Returns the last line if it has no line end. @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG */
  end(): readonly TextLine[] {
    // These calls throw if the text ends in the middle of a character.
    if (this.#decoder === undefined) decodeText(this.#head, this.#source);
    else decode(this.#decoder, new Uint8Array(0), this.#source, { stream: false });
    return this.#rest === '' ? [] : [this.#line(this.#rest)];
  }

  #line(text: string): TextLine {
    const number = ++this.#lineCount;
    // A UTF-16 code unit needs at most 3 bytes in UTF-8, so short lines need not be encoded to check their length.
    if (text.length * 3 > this.#lineBytesMax && utf8(text).length > this.#lineBytesMax) throw this.#tooLong(number);
    return { text, number };
  }

  #tooLong(line: number): Error {
    return textError('TEXT_LINE_TOO_LONG', { context: { source: this.#source, line, max: this.#lineBytesMax } });
  }
}

type Decoder = InstanceType<typeof TextDecoder>;

function decoderFor(start: Uint8Array): Decoder {
  return new TextDecoder(getBOMEncoding(start) ?? 'utf-8', { fatal: true });
}

function decode(decoder: Decoder, bytes: Uint8Array, source: string, options: { readonly stream: boolean }): string {
  const refusal = (problem: string): Error => textError('TEXT_ENCODING', { context: { source, problem } });
  let text: string;
  try {
    text = decoder.decode(bytes, options);
  } catch {
    throw refusal(`it is not valid ${decoder.encoding.toUpperCase()}`);
  }
  if (text.includes('\0')) throw refusal('it has a NUL character, as UTF-16 without a byte-order mark does');
  return text;
}
