import { fromBase64, toBase64 } from '@grp/core/wire';
import { isRecord, parseRecord } from '@grp/core';

/** What a student has answered to a question. */
export interface Answer {
  /** The name of the question: see `questionsOf`. */
  readonly question: string;
  /** The number of the chosen option, and of the right one, from 0. */
  readonly chosen?: number;
  readonly right?: number;
  /** Of the questions to which these numbers belong. Undefined: the first, in which all lessons about groups had one question. */
  readonly edition?: number;
  /** The level or rule, and the seed, of the run that was asked about. Sheets of releases up to 0.7.0 lack them. */
  readonly level?: string;
  readonly seed?: number;
  /** In the student's own words. */
  readonly words?: string;
  /** A run of the student, as the fragment of its URL. */
  readonly run?: string;
}

/** The answers of a student, which the teacher gets as a link or a file. */
export interface Sheet {
  readonly student: string;
  readonly answers: readonly Answer[];
}

export const emptySheet: Sheet = { student: '', answers: [] };

/** The edition of today's questions. */
export const edition = 2;
/** How many sheets a teacher can have open. */
export const classMax = 300;

const schema = 'grp.lab.answers/1';
const [nameMax, wordsMax, runMax, answersMax] = [80, 1_000, 16_384, 64];
/** A sheet as JSON, in bytes. */
const bytesMax = 262_144;

/** Adds to the answer to a question. The first choice stays, because the page has told the right one since. */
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

/** Reads a sheet that somebody else has written. Undefined: it is none. */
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
        // Only a run of the lab: a link to anything else is not opened.
        ...(typeof run === 'string' && run.length <= runMax && run.startsWith('#/lab/') && { run }),
      },
    ];
  });
  const { student } = value;
  return { student: typeof student === 'string' ? student.slice(0, nameMax) : '', answers };
}

/** Adds sheets to those of a class, up to `classMax`. A student who hands in twice keeps one sheet, the fuller or later one. */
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
 * A first choice never changes, so a student's later sheet has all choices of her earlier one. Example: two students with
 * the name Ann who differ in one choice both stay. Sheets without a name must be equal.
 */
function continues(later: Sheet, earlier: Sheet): boolean {
  if (later.student.trim() !== earlier.student.trim()) return false;
  if (later.student.trim() === '') return sheetText(later) === sheetText(earlier);
  return earlier.answers.every(({ question, chosen }) =>
    later.answers.some((one) => one.question === question && (chosen === undefined || one.chosen === chosen)),
  );
}

/** The sheets of a class, one in a line. */
export function classText(sheets: readonly Sheet[]): string {
  return sheets.map(sheetText).join('\n');
}

export function parseClass(text: string): readonly Sheet[] {
  return text.split('\n').flatMap((line) => parseSheet(line) ?? []);
}

/** "2 of 3": how many of these answers have the right option, of those that have any. */
export function scoreText(answers: readonly Answer[]): string {
  const given = answers.filter(({ chosen }) => chosen !== undefined);
  return `${given.filter(({ chosen, right }) => chosen === right).length} of ${given.length}`;
}

function isOption(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) < 16;
}

/** Packs a sheet for a URL. */
export async function packSheet(sheet: Sheet): Promise<string> {
  const packed = new Blob([sheetText(sheet)]).stream().pipeThrough(new CompressionStream('deflate-raw'));
  return toBase64(new Uint8Array(await new Response(packed).arrayBuffer()));
}

/** Reads the sheet of a URL. Undefined: it is none, or too long. */
export async function unpackSheet(text: string): Promise<Sheet | undefined> {
  const bytes = fromBase64(text);
  if (bytes === undefined) return undefined;
  try {
    const decoder = new TextDecoder();
    let json = '';
    const parts = new Blob([bytes]).stream().pipeThrough(new DecompressionStream('deflate-raw')).getReader();
    for (let part = await parts.read(); part.value !== undefined; part = await parts.read()) {
      json += decoder.decode(part.value, { stream: true });
      if (json.length > bytesMax) return undefined;
    }
    return parseSheet(json + decoder.decode());
  } catch {
    return undefined;
  }
}

/** The sheet behind a link or in a file. */
export async function sheetFrom(text: string): Promise<Sheet | undefined> {
  const packed = /[?&]sheet=([\w-]+)/.exec(text)?.[1];
  return packed === undefined ? parseSheet(text) : await unpackSheet(packed);
}
