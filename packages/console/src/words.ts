// Text helpers that the pages share, mostly for formatting numbers and times.
import { groupBy } from '@grp/core/internal';

/** Formats a count, such as `1,234`. */
export function countText(count: number): string {
  return Math.round(count).toLocaleString('en-US');
}

/** Formats a size in decimal units, such as `812 B`, `1.2 kB` or `3.4 MB`. */
export function bytesText(bytes: number): string {
  if (bytes < 1_000) return `${Math.round(bytes)} B`;
  const [value, unit] = bytes < 1e6 ? [bytes / 1e3, 'kB'] : bytes < 1e9 ? [bytes / 1e6, 'MB'] : [bytes / 1e9, 'GB'];
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} ${unit}`;
}

/** Formats a duration, rounded down, such as `12 s`, `4 min`, `3 h` or `2 d`. */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

/** Formats a size in binary units. For example, 1536 becomes `1.5 KiB`. */
export function sizeText(bytes: number): string {
  if (bytes === 1) return '1 byte';
  let value = bytes;
  let unit = 0;
  while (value >= 1_024 && unit < units.length - 1) {
    value /= 1_024;
    unit++;
  }
  return `${unit === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}

/** Formats a Unix time in ms as the local time of day, such as `03:04:07`. */
export function clockText(at: number): string {
  const date = new Date(at);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((one) => String(one).padStart(2, '0')).join(':');
}

/** Like `clockText`, but includes the date unless it is today: `Mar 05, 03:04:07`. */
export function whenText(at: number, now = Date.now()): string {
  const [date, today] = [new Date(at), new Date(now)];
  const day = date.toDateString() === today.toDateString() ? '' : `${date.toDateString().slice(4, 10)}, `;
  return `${day}${clockText(at)}`;
}

/** Decodes a percent-encoded part of a URL. Returns undefined if the encoding is invalid. */
export function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/**
 * Groups the problems of a node's roles, so that a problem that affects several roles is shown once. Problems belong
 * together if they have the same code and one text ends with the other, such as "the list of files: a and b must run"
 * and "a and b must run". The key of each group is its shortest text.
 */
export function sameProblems<Problem extends { readonly code: string; readonly words: string }>(
  problems: readonly Problem[],
): ReadonlyMap<string, readonly Problem[]> {
  const shortestFirst = problems.toSorted((a, b) => a.words.length - b.words.length);
  return groupBy(
    problems,
    ({ code, words }) => shortestFirst.find((one) => one.code === code && words.endsWith(one.words))?.words ?? words,
  );
}
