/** Code points of a nick or a group's name. */
export const nameLengthMax = 32;

/** Why a name is invalid: `shape` (length or characters) or `scripts` (a mixture of scripts that no language uses). */
export type NameProblem = 'shape' | 'scripts';

/** A valid name. */
export interface Name {
  /** The name as it is shown, in the form NFC. */
  readonly name: string;
  /** The form for comparisons. It is equal for names that look alike. */
  readonly folded: string;
}

// The first character is a letter or digit, so that no name looks like a flag. Invisible characters, bidirectional
// controls and escape sequences are excluded.
const shape = /^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]*$/u;
// Three marks on one letter would cover the lines above and below.
const stacked = /\p{M}{3}/u;
const hidden = /\p{Default_Ignorable_Code_Point}/u;

/**
 * Checks a nick or the name of a group: letters, marks, digits, `.`, `_`, `-`, at most 32, in one script. An invalid
 * name is refused and never changed, so that all users see the same name.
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
 * Returns the same text for names that look alike. It replaces compatibility forms (NFKC), case (ß becomes ss, and all
 * forms of sigma become one) and similar letters (as in UTS #39 §4, with a shorter table), but keeps accents. More
 * names are equal than with Unicode's skeleton: `Ian`, `lan` and `1an` are one name.
 */
export function foldName(name: string): string {
  const caseless = name.normalize('NFKC').toLowerCase().toUpperCase().toLowerCase();
  let folded = '';
  // Decomposed, so that the letter can be replaced while its accent stays.
  for (const letter of caseless.normalize('NFKD')) folded += confusables.get(letter) ?? letter;
  return folded.normalize('NFC');
}

/**
 * Letters that look like Latin ones after lower-casing, for the scripts that names may use. A name has only one script
 * (see `patterns`), so a short table is enough. The full table of UTS #39 has 6,300 entries, nearly all for scripts that
 * names must not use.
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

/** Digits and letters of one script that look alike in many fonts. */
const shapes: Readonly<Record<string, string>> = {
  // Upper-case I, lower-case l and 1 look alike, and so do O and 0.
  i: 'l',
  '1': 'l',
  '0': 'o',
  m: 'rn',
  w: 'vv',
};

/** Maps each such letter to the one that it looks like. Keys are single lower-case code points. */
const confusables: ReadonlyMap<string, string> = new Map([
  ...Object.entries(lookalikes).flatMap(([latin, others]) =>
    Array.from(others, (other) => [other, shapes[latin] ?? latin] as const),
  ),
  ...Object.entries(shapes),
]);

// Scripts in daily use (UAX #31, table 5), without those with many letters that look like Latin ones, such as Cherokee,
// Lisu and Coptic.
const scripts = [
  ...'Latin Cyrillic Greek Armenian Hebrew Arabic Georgian Devanagari Bengali Gurmukhi Gujarati Oriya'.split(' '),
  ...'Tamil Telugu Kannada Malayalam Sinhala Thai Lao Khmer Myanmar Tibetan Ethiopic Thaana'.split(' '),
];

/** Writing systems of more than one script, each with Latin: UTS #39 §5.2, "highly restrictive". */
const mixtures = [
  ['Latin', 'Han', 'Hiragana', 'Katakana'],
  ['Latin', 'Han', 'Bopomofo'],
  ['Latin', 'Han', 'Hangul'],
];

/** A name matches one of them: it has one script, or a mixture that a language uses. Digits and marks belong to every script. */
const patterns = [...scripts.map((script) => [script]), ...mixtures].map(
  (together) =>
    new RegExp(
      `^(?:${together.map((script) => `\\p{Script_Extensions=${script}}`).join('|')}|\\p{scx=Zyyy}|\\p{scx=Zinh})*$`,
      'u',
    ),
);
