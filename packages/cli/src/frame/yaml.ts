// YAML as people type it, for config files and files of jobs.
import { foreignNotation, isRecord } from '@grp/core';
import type { YAMLError } from 'yaml';

const plainNull = /^(?:null|Null|NULL|~|)$/;
/** Quotes with which word processors and chats replace plain ones. */
const curlyQuotes = /^[“”„‟«»‘’‚‛].*[“”„‟«»‘’‚‛]$/su;

/** Where the first problem of a file is, and whether quotes around the value of this line may end it. */
export interface ProblemPlace {
  readonly line: number;
  readonly mayNeedQuotes: boolean;
}

/**
 * Parses a settings file. All values are strings, as written, or null if they are missing.
 * @param text without a byte-order mark
 * @param invalid creates the error for a problem
 * @throws the error of `invalid`, which names the line and the cause
 */
export async function readSettings(
  text: string,
  invalid: (problem: string, place?: ProblemPlace) => Error,
): Promise<Record<string, unknown>> {
  const { LineCounter, parseDocument, visit } = await import('yaml');
  const lineCounter = new LineCounter();
  // Text from a web page may be indented with no-break spaces.
  const source = text.replaceAll(/[\u00A0\u202F]/g, ' ');
  const document = parseDocument(source, { schema: 'failsafe', lineCounter, logLevel: 'error' });
  const [error] = document.errors;
  if (error !== undefined) throw invalid(...syntaxProblem(source, error));
  const problems = new Map<string, ProblemPlace>();
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value !== 'string' || node.type !== 'PLAIN') return;
      const { line } = lineCounter.linePos(node.range?.[0] ?? 0);
      if (plainNull.test(node.source ?? '')) node.value = null;
      else if (curlyQuotes.test(node.value)) {
        problems.set(`line ${line} has typographic quotes: write " or '`, { line, mayNeedQuotes: false });
      } else if (/(?:^|\s)\/\//.test(node.value)) {
        problems.set(`line ${line} has a comment after //: write # instead`, { line, mayNeedQuotes: true });
      }
    },
  });
  if (problems.size > 0) throw invalid([...problems.keys()].join('; '), [...problems.values()][0]);
  let table: unknown;
  try {
    // Aliases are bounded, so that ten lines cannot grow to gigabytes.
    table = document.toJS({ maxAliasCount: 100 }) ?? {};
  } catch (cause) {
    throw invalid((cause as Error).message);
  }
  if (!isRecord(table)) throw invalid('it must be a table of keys and values');
  return table;
}

/** The parser names the broken rule. This text names the mistake instead. */
function syntaxProblem(text: string, { message, code, linePos }: YAMLError): [string, ProblemPlace] {
  const foreign = foreignNotation(text);
  if (foreign === undefined) {
    const mayNeedQuotes = code !== 'DUPLICATE_KEY' && code !== 'TAB_AS_INDENT';
    return [message.split('\n', 1)[0]?.replace(/:$/, '') ?? message, { line: linePos?.[0].line ?? 0, mayNeedQuotes }];
  }
  const lines = text.split('\n');
  const index = lines.findIndex((line) => foreignNotation(line) !== undefined);
  return [foreign, { line: index + 1, mayNeedQuotes: !/[“”„‟]/.test(lines[index] ?? '') }];
}
