// Validates nicks and group names, and detects names that look alike.
//
// People recognize each other by name, so nobody should be able to register a name that looks like someone else's. Two
// rules, based on UTS #39 (Unicode Security Mechanisms), make that hard:
// - `checkName` refuses invisible characters and mixed scripts, such as a Cyrillic letter in a Latin name.
// - `foldName` maps names that look alike to the same string, the "folded" name. The tracker and the client look up
//   nicks and groups by their folded names.

/** The maximum length of a nick or group name, in code points. */
export const nameLengthMax = 32;

/** Why a name is invalid: `shape` (length or characters) or `scripts` (a mixture of scripts that no language uses). */
export type NameProblem = 'shape' | 'scripts';

/** A valid name. */
export interface Name {
  /** The name for display, in Unicode normalization form NFC. */
  readonly name: string;
  /** The name for comparisons (see `foldName`). Names that look alike have the same folded form. */
  readonly folded: string;
}

// A name starts with a letter or digit, so that it cannot look like a command-line flag. The pattern also excludes
// bidirectional controls and escape sequences.
const shape = /^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]*$/u;
// Three combining marks stacked on one letter would cover the lines above and below.
const stacked = /\p{M}{3}/u;
// Some invisible characters are classified as letters or marks, so `shape` alone would allow them.
const hidden = /\p{Default_Ignorable_Code_Point}/u;

/**
 * Validates a nick or group name, and returns either the name or the reason why it is invalid. A name consists of 1 to
 * 32 letters, combining marks, digits, `.`, `_` and `-`, starts with a letter or digit, and is written in one script
 * or in a mixture that Chinese, Japanese or Korean uses. An invalid name is refused instead of repaired, so that all
 * users see the same name.
 */
export function checkName(given: string): Name | NameProblem {
  if (given.length > nameLengthMax * 8) return 'shape';
  const name = given.normalize('NFC');
  const length = Array.from(name).length;
  if (length < 1 || length > nameLengthMax || !shape.test(name) || stacked.test(name) || hidden.test(name)) {
    return 'shape';
  }
  const folded = foldName(name);
  if (folded === '' || folded.length > nameLengthMax * 8) return 'shape';
  const plain = name.normalize('NFKC');
  return patterns.some((pattern) => pattern.test(plain)) ? { name, folded } : 'scripts';
}

/**
 * Returns a string that is the same for names that look alike. It normalizes compatibility forms (NFKC), case (ß
 * becomes ss, and all forms of sigma become one) and confusable letters (as in UTS #39 §4, with a shorter table), but
 * keeps accents. For example, `Ian`, `lan` and `1an` are the same name. Unlike Unicode's skeleton algorithm, it ignores
 * case, so `ian` is that name too.
 */
export function foldName(name: string): string {
  const caseless = name.normalize('NFKC').toLowerCase().toUpperCase().toLowerCase();
  let folded = '';
  // Decompose first, so that a base letter can be replaced while its accent stays.
  for (const letter of caseless.normalize('NFKD')) folded += confusables.get(letter) ?? letter;
  return folded.normalize('NFC');
}

/**
 * For each Latin letter, the letters that look like it after lower-casing. A short table is enough, because `patterns`
 * restricts which scripts a name may use and mix. The full table of UTS #39 has 6,300 entries, nearly all for scripts
 * that are not allowed here.
 */
const lookalikes: Readonly<Record<string, string>> = {
  a: 'аɑα',
  b: 'ьъƅβ',
  c: 'сҫϲς',
  d: 'ԁժɖ',
  e: 'еҽәəɘє',
  f: 'ƒք',
  g: 'ɡցɢᶃ',
  h: 'һհի',
  i: 'іιıɩɪյ',
  j: 'јϳȷ',
  k: 'кκҝқԟĸ',
  l: 'ւլӏɫ',
  m: 'мɱ',
  n: 'пոռηƞɴ',
  o: 'оοσօөѳɵჿ٥۵०০੦૦୦௦౦೦൦๐໐၀',
  p: 'рρƿϸ',
  q: 'ԛգզʠ',
  r: 'гɼɽʀ',
  s: 'ѕʂ',
  t: 'тτ',
  u: 'υսцʋμ',
  v: 'νѵ',
  w: 'ѡԝաɯω',
  x: 'хχҳ',
  y: 'уүγყʏ',
  z: 'ʐʑ',
};

/** ASCII letters and digits that many fonts make hard to tell apart, each with the spelling that it is folded to. */
const shapes: Readonly<Record<string, string>> = {
  // Upper-case I, lower-case l and 1 look alike, and so do O and 0.
  i: 'l',
  '1': 'l',
  '0': 'o',
  m: 'rn',
  w: 'vv',
};

/** Combines `lookalikes` and `shapes`. Maps a single lower-case code point to its folded spelling. */
const confusables: ReadonlyMap<string, string> = new Map([
  ...Object.entries(lookalikes).flatMap(([latin, others]) =>
    Array.from(others, (other) => [other, shapes[latin] ?? latin] as const),
  ),
  ...Object.entries(shapes),
]);

// The scripts that a name may use: those in everyday use (UAX #31, table 5). Scripts with many letters that look like
// Latin ones, such as Cherokee, Lisu and Coptic, are left out.
const scripts = [
  ...'Latin Cyrillic Greek Armenian Hebrew Arabic Georgian Devanagari Bengali Gurmukhi Gujarati Oriya'.split(' '),
  ...'Tamil Telugu Kannada Malayalam Sinhala Thai Lao Khmer Myanmar Tibetan Ethiopic Thaana'.split(' '),
];

/** The scripts that may be mixed, for Japanese, Chinese and Korean (UTS #39 §5.2, "highly restrictive"). */
const mixtures = [
  ['Latin', 'Han', 'Hiragana', 'Katakana'],
  ['Latin', 'Han', 'Bopomofo'],
  ['Latin', 'Han', 'Hangul'],
];

/**
 * One pattern for each allowed script or mixture. A valid name matches at least one. Every pattern also allows the
 * characters that all scripts share, such as digits (Zyyy) and combining marks (Zinh).
 */
const patterns = [...scripts.map((script) => [script]), ...mixtures].map(
  (together) =>
    new RegExp(
      `^(?:${together.map((script) => `\\p{Script_Extensions=${script}}`).join('|')}|\\p{scx=Zyyy}|\\p{scx=Zinh})*$`,
      'u',
    ),
);
