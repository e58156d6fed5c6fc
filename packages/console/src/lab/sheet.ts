// Answer sheets, with which a teacher collects students' answers to the lab's questions.
//
// No server is involved. A student's browser stores a `Sheet`, and the student hands it in as a JSON file or as a link
// that contains the compressed sheet. The teacher's browser stores the sheets that it has opened, which are called the
// "class". Sheets come from other people, so the parser validates each field and limits its size.
import { fromBase64, toBase64, isRecord, parseRecord } from '@grp/core/internal';

/** A student's answer to one question. */
export interface Answer {
  /** The name of the lesson or course step that asks the question. See `questionsOf` in topics.ts. */
  readonly question: string;
  /** The index of the option that the student chose. */
  readonly chosen?: number;
  /** The index of the correct option. */
  readonly right?: number;
  /**
   * The edition of the questions that `chosen` and `right` refer to. Undefined means the first edition, in which all
   * lessons on groups asked the same question.
   */
  readonly edition?: number;
  /** The level and seed of the run that the question was about. A stored sheet may lack both. */
  readonly level?: string;
  readonly seed?: number;
  /** An explanation in the student's own words. */
  readonly words?: string;
  /** A run that the student has attached, as the fragment of its URL. */
  readonly run?: string;
}

export interface Sheet {
  readonly student: string;
  readonly answers: readonly Answer[];
}

export const emptySheet: Sheet = { student: '', answers: [] };

/** The current edition of the questions. See `Answer.edition`. */
export const edition = 2;
/** How many sheets a teacher can have open. */
export const classMax = 300;

const schema = 'grp.lab.answers/1';
const [nameMax, wordsMax, runMax, answersMax] = [80, 1_000, 16_384, 64];
/** The maximum length of a sheet's JSON after decompression. A short link could otherwise expand to a huge text. */
const jsonLengthMax = 262_144;

/**
 * Merges new fields into the sheet's answer to a question. The first choice is final, along with the fields that
 * describe it, because the page has shown the correct option since then. Only `words` and `run` can still change.
 */
export function withAnswer({ student, answers }: Sheet, { question, ...given }: Answer): Sheet {
  const before = answers.find((one) => one.question === question);
  const { chosen: _chosen, right: _right, edition: _edition, level: _level, seed: _seed, ...rest } = given;
  const after = { ...before, ...(before?.chosen === undefined ? given : rest), question };
  const list = before === undefined ? [...answers, after] : answers.map((one) => (one === before ? after : one));
  return { student, answers: list.slice(0, answersMax) };
}

export function sheetText(sheet: Sheet): string {
  return JSON.stringify({ schema, ...sheet });
}

/** Parses the JSON that `sheetText` wrote. Drops invalid fields, and returns undefined if the text is not a sheet. */
export function parseSheet(text: string): Sheet | undefined {
  const value = parseRecord(text);
  if (value?.['schema'] !== schema || !Array.isArray(value['answers'])) return undefined;
  const answers = value['answers'].slice(0, answersMax).flatMap((one): readonly Answer[] => {
    if (!isRecord(one) || typeof one['question'] !== 'string') return [];
    const { question, chosen, right, words, run, edition: asked, level, seed } = one;
    return [
      {
        question: question.slice(0, nameMax),
        ...(isOption(chosen) && isOption(right) && { chosen, right }),
        ...(isOption(asked) && { edition: asked }),
        ...(typeof level === 'string' && { level: level.slice(0, nameMax) }),
        ...(typeof seed === 'number' && Number.isSafeInteger(seed) && { seed }),
        ...(typeof words === 'string' && { words: words.slice(0, wordsMax) }),
        // The teacher's page links to the run, so accept only links into the lab.
        ...(typeof run === 'string' && run.length <= runMax && run.startsWith('#/lab/') && { run }),
      },
    ];
  });
  const { student } = value;
  return { student: typeof student === 'string' ? student.slice(0, nameMax) : '', answers };
}

/**
 * Adds sheets to a class, up to `classMax`. If a student hands in twice, the class keeps the sheet that has more
 * answers. If both have the same choices, it keeps the sheet that was added last.
 */
export function withSheets(sheets: readonly Sheet[], more: readonly Sheet[]): readonly Sheet[] {
  const all = [...sheets];
  for (const sheet of more) {
    const index = all.findIndex((known) => continues(sheet, known));
    if (index >= 0) all[index] = sheet;
    else if (!all.some((known) => continues(known, sheet))) all.push(sheet);
  }
  return all.slice(0, classMax);
}

/**
 * Whether `later` can be a newer version of the sheet `earlier`, from the same student. A choice never changes, so a
 * newer version has all the choices of an older one. Two students named Ann are therefore told apart if they differ in
 * any choice. Sheets without a name match only if they are identical.
 */
function continues(later: Sheet, earlier: Sheet): boolean {
  if (later.student.trim() !== earlier.student.trim()) return false;
  if (later.student.trim() === '') return sheetText(later) === sheetText(earlier);
  return earlier.answers.every(({ question, chosen }) =>
    later.answers.some((one) => one.question === question && (chosen === undefined || one.chosen === chosen)),
  );
}

/** Formats a class for the browser's storage, with one sheet per line. */
export function classText(sheets: readonly Sheet[]): string {
  return sheets.map(sheetText).join('\n');
}

export function parseClass(text: string): readonly Sheet[] {
  return text.split('\n').flatMap((line) => parseSheet(line) ?? []);
}

/** Returns a score such as "2 of 3": the number of correct choices, out of the answers that have a choice. */
export function scoreText(answers: readonly Answer[]): string {
  const given = answers.filter(({ chosen }) => chosen !== undefined);
  return `${given.filter(({ chosen, right }) => chosen === right).length} of ${given.length}`;
}

function isOption(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) < 16;
}

/** Compresses and encodes a sheet for use in a URL. */
export async function packSheet(sheet: Sheet): Promise<string> {
  const packed = new Blob([sheetText(sheet)]).stream().pipeThrough(new CompressionStream('deflate-raw'));
  return toBase64(new Uint8Array(await new Response(packed).arrayBuffer()));
}

/** The inverse of `packSheet`. Returns undefined if the text is not a packed sheet, or if the sheet is too large. */
export async function unpackSheet(text: string): Promise<Sheet | undefined> {
  const bytes = fromBase64(text);
  if (bytes === undefined) return undefined;
  try {
    const decoder = new TextDecoder();
    let json = '';
    const parts = new Blob([bytes]).stream().pipeThrough(new DecompressionStream('deflate-raw')).getReader();
    for (let part = await parts.read(); part.value !== undefined; part = await parts.read()) {
      json += decoder.decode(part.value, { stream: true });
      if (json.length > jsonLengthMax) return undefined;
    }
    return parseSheet(json + decoder.decode());
  } catch {
    return undefined;
  }
}

/** Reads a sheet from either a link or the content of a file. Returns undefined if the text contains no sheet. */
export async function sheetFrom(text: string): Promise<Sheet | undefined> {
  const packed = /[?&]sheet=([\w-]+)/.exec(text)?.[1];
  return packed === undefined ? parseSheet(text) : await unpackSheet(packed);
}
