import { groupBy } from '@grp/core/compat';

/** `1,234` */
export function countText(count: number): string {
  return Math.round(count).toLocaleString('en-US');
}

/** `812 B`, `1.2 kB`, `3.4 MB` */
export function bytesText(bytes: number): string {
  if (bytes < 1_000) return `${Math.round(bytes)} B`;
  const [value, unit] = bytes < 1e6 ? [bytes / 1e3, 'kB'] : bytes < 1e9 ? [bytes / 1e6, 'MB'] : [bytes / 1e9, 'GB'];
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} ${unit}`;
}

/** `12 s`, `4 min`, `3 h`, `2 d` */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

/** `1536` → `1.5 KiB`. */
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

/** The local time of day, to the second. */
export function clockText(at: number): string {
  const date = new Date(at);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((one) => String(one).padStart(2, '0')).join(':');
}

/** `03:04:07`, with the date if it is another day. */
export function whenText(at: number, now = Date.now()): string {
  const [date, today] = [new Date(at), new Date(now)];
  const day = date.toDateString() === today.toDateString() ? '' : `${date.toDateString().slice(4, 10)}, `;
  return `${day}${clockText(at)}`;
}

/** A part of a URL as text. Undefined: it is invalid. */
export function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** The problems of a node by their words. Roles with the same code share them, also if one says more in front. */
export function sameProblems<Problem extends { readonly code: string; readonly words: string }>(
  problems: readonly Problem[],
): ReadonlyMap<string, readonly Problem[]> {
  const shortestFirst = problems.toSorted((a, b) => a.words.length - b.words.length);
  return groupBy(
    problems,
    ({ code, words }) => shortestFirst.find((one) => one.code === code && words.endsWith(one.words))?.words ?? words,
  );
}
