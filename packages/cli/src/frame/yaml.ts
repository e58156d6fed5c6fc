// Parses handwritten YAML, for config files and job files.
import { isRecord } from '@grp/core/internal';

/** The spellings of null in YAML. The failsafe schema, which keeps every value a string, does not recognize them. */
const plainNull = /^(?:null|Null|NULL|~|)$/;

/** Text that was copied from a web page often has these spaces, which YAML treats like letters. */
export const noBreakSpace = /[\u00A0\u2007\u202F]/;

/** The line of a file's first problem, and whether quoting the value on that line might fix it. */
export interface ProblemPlace {
  readonly line: number;
  readonly mayNeedQuotes: boolean;
}

/**
 * Parses a settings file. Scalars stay strings, so `1.10` does not turn into 1.1. An unquoted `null` or `~`, or a
 * missing value, becomes null. A no-break space must be in quotes, because no editor shows it.
 * @param text the file's content, without a byte-order mark
 * @param invalid creates the error to throw, from a description of the problem
 */
export async function readSettings(
  text: string,
  invalid: (problem: string, place?: ProblemPlace) => Error,
): Promise<Record<string, unknown>> {
  const { parseDocument, visit } = await import('yaml');
  const document = parseDocument(text, { schema: 'failsafe', logLevel: 'error' });
  visit(document, {
    Scalar(_, node) {
      if (node.type === 'QUOTE_SINGLE' || node.type === 'QUOTE_DOUBLE') return;
      const [start = 0, end] = node.range ?? [];
      const offset = text.slice(start, end).search(noBreakSpace);
      if (offset >= 0) {
        const line = text.slice(0, start + offset).split('\n').length;
        throw invalid(`line ${line} has a no-break space; replace it with an ordinary one, or quote the whole value`);
      }
      if (node.type === 'PLAIN' && plainNull.test(node.source ?? '')) node.value = null;
    },
  });
  const [error] = document.errors;
  if (error !== undefined) {
    // The rest of the message quotes the line, which may contain a password.
    const [problem = ''] = error.message.split(/:?\n/, 1);
    const mayNeedQuotes = error.code !== 'DUPLICATE_KEY' && error.code !== 'TAB_AS_INDENT';
    throw invalid(problem, { line: error.linePos?.[0].line ?? 0, mayNeedQuotes });
  }
  let table: unknown;
  try {
    // Limit aliases, because nested aliases can expand ten lines to gigabytes.
    table = document.toJS({ maxAliasCount: 100 }) ?? {};
  } catch (cause) {
    throw invalid((cause as Error).message);
  }
  if (!isRecord(table)) throw invalid('it must be a table of keys and values');
  return table;
}
