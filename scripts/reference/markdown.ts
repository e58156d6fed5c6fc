import { fragmentOf } from '../site/pages.ts';

/** A table. Empty if it has no rows. */
export function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll(/\s*\n\s*/g, ' ')).join(' | ')} |`;
  return [titles, titles.map(() => '---'), ...rows].map(line).join('\n');
}

export function code(text: string): string {
  return text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``;
}

/** Text for a terminal as Markdown that shows the same characters. Flags and text in backticks become code. */
export function plain(text: string): string {
  return text
    .split(/(`[^`]+`|(?<![\w-])--[a-z][a-z\d-]*)/)
    .map((part, index) => {
      if (index % 2 === 1) return part.startsWith('`') ? part : code(part);
      return part.replaceAll(/[\\*<[~]|(?<!\w)_|_(?!\w)/g, '\\$&');
    })
    .join('');
}

/** Begins with a capital letter and ends with a full stop. */
export function sentence(text: string): string {
  const begun = text.replace(/^[a-z](?=[a-z]*\b)/, (letter) => letter.toUpperCase());
  return /(?:^|[.?!:])$/.test(begun) ? begun : `${begun}.`;
}

export function number(value: number): string {
  return value.toLocaleString('en-US', { maximumFractionDigits: 10 });
}

/** A link to a heading. */
export function linkTo(heading: string, text = heading, page = ''): string {
  return `[${text}](${page}#${fragmentOf(heading)})`;
}
