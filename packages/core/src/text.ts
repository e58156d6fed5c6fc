// Makes text from other nodes or users safe to print on a terminal.

// Matches terminal escape sequences, in this order: control sequences (CSI), string sequences (OSC, DCS, SOS, PM and
// APC) including their terminator, and other escapes. A string sequence without a terminator extends to the next escape
// character or the end of the text.
const sequences =
  // oxlint-disable-next-line no-control-regex -- control characters are what it looks for
  /(?:\u001B\[|\u009B)[\u0030-\u003F]*[\u0020-\u002F]*[\u0040-\u007E]?|(?:\u001B[\]PX^_]|[\u009D\u0090\u0098\u009E\u009F])[^\u0007\u001B\u009C]*(?:\u0007|\u001B\\|\u009C)?|\u001B[\u0020-\u002F]*[\u0030-\u007E]?/g;
// Matches control characters (except tab and newline), line separators, lone surrogates, bidirectional controls, and
// invisible characters that can hide text, such as zero-width spaces, tags and variation selectors. It does not match
// U+FE0F, which gives an emoji its colour, a selector that chooses the form of a Chinese or Mongolian character, or the
// two joiners, which are handled below.
const invisible =
  // oxlint-disable-next-line no-control-regex -- control characters are what it looks for
  /[\u0000-\u0008\u000B-\u001F\u007F-\u009F\u2028\u2029\uFFF9-\uFFFB]|\p{Surrogate}|\p{Bidi_Control}|(?![\uFE0F\u200C\u200D]|(?<=\p{Ideographic})[\uFE00-\uFE0E\u{E0100}-\u{E01EF}]|(?<=[\u1820-\u18AA])[\u180B-\u180F])\p{Default_Ignorable_Code_Point}/gu;

// The zero-width joiner and non-joiner (U+200D and U+200C) are part of the spelling in these scripts, and the joiner
// also combines several emoji into one. Anywhere else, they are "stray" and are removed.
const scripts = 'Arab Syrc Mong Deva Beng Guru Gujr Orya Taml Telu Knda Mlym Sinh Khmr Mymr'.split(' ');
const letter = `[[\\p{L}\\p{M}]&&[${scripts.map((script) => `\\p{scx=${script}}`).join('')}]]`;
const pictograph = String.raw`\p{Extended_Pictographic}`;
// Matches a joiner or non-joiner, unless it is between two such letters, or is a joiner between two emoji or at the
// end of a Malayalam word.
const strayJoinerSource = String.raw`[\u200C\u200D](?<!${letter}.(?=${letter}))(?<!(?:${pictograph}\uFE0F?|\p{Emoji_Modifier})\u200D(?=${pictograph}))(?<!\u0D4D\u200D)`;
/** Compiled on first use, because compiling it takes milliseconds. */
let compiledStrayJoiner: RegExp | undefined;
const strayJoiner = (): RegExp => (compiledStrayJoiner ??= new RegExp(strayJoinerSource, 'gv'));

// Matches text that is all printable ASCII, in which none of the patterns above can occur.
const plain = /^[\u0020-\u007E]*$/;

/** The options of `sanitizeText`. */
export interface SanitizeOptions {
  /** Keeps line breaks and tabs (default false). Otherwise, each becomes one space. */
  readonly lines?: boolean;
  /** The maximum length in UTF-16 code units (default 4,096). A longer text is truncated and ends with `…`. */
  readonly lengthMax?: number;
}

/**
 * Makes a text from other nodes or users safe to print. It removes control and escape sequences, and bidirectional and
 * zero-width characters, except the joiners that emoji, Persian or Hindi need. It also replaces line breaks and limits
 * the length. Use it for all such texts before they are printed in a terminal.
 */
export function sanitizeText(text: string, options: SanitizeOptions = {}): string {
  const { lines = false, lengthMax = 4_096 } = options;
  if (text.length <= lengthMax && plain.test(text)) return text; // the usual case
  // Only the first part of a long text is processed, to limit the time.
  let safe = text
    .slice(0, lengthMax * 4)
    .replaceAll('\r\n', '\n')
    .replaceAll(sequences, '')
    .replaceAll(invisible, '')
    .replaceAll(strayJoiner(), '');
  if (!lines) safe = safe.replaceAll(/[\t\n]/g, ' ');
  if (safe.length <= lengthMax) return safe;
  if (lengthMax < 1) return '';
  // Leave room for the ellipsis, and don't end with half of a surrogate pair or with a joiner.
  const cut = safe.slice(0, lengthMax - 1).replace(/[\p{Surrogate}\u200C\u200D]$/u, '');
  return `${cut}…`;
}

/** Writes each UTF-16 code unit as JSON and bash do, as in `\u000d`. */
function escaped(character: string): string {
  return character.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Escapes the characters that `sanitizeText` would remove. Tabs and line feeds stay. */
export function escapeText(text: string): string {
  return plain.test(text) ? text : text.replaceAll(invisible, escaped).replaceAll(strayJoiner(), escaped);
}

/**
 * Returns the name of a key or a file as one line that is safe to print. Different names give different lines, so a
 * backslash is escaped where it would read as an escape.
 */
export function escapeName(name: string): string {
  return escapeText(name.replaceAll(/[\t\n]| $|\\(?=u[\da-f]{4})/g, escaped));
}
