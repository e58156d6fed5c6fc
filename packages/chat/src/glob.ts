/** Whether a pattern can match more than one name. */
export function hasWildcards(pattern: string): boolean {
  return /[*?]/.test(pattern);
}

/**
 * Whether a name matches a glob pattern with `*` and `?`, ignoring case. A mismatch backtracks only to the last `*`, so
 * the time is at most proportional to the product of the two lengths.
 */
export function matchesPattern(pattern: string, name: string): boolean {
  const wanted = pattern.toLowerCase();
  const text = name.toLowerCase();
  let at = 0;
  // `star` is the position of the last `*` in the pattern, and `resume` is where its match in the text currently ends.
  let star = -1;
  let resume = 0;
  let position = 0;
  while (position < text.length) {
    if (at < wanted.length && (wanted[at] === '?' || wanted[at] === text[position]) && wanted[at] !== '*') {
      at++;
      position++;
    } else if (wanted[at] === '*') {
      star = at++;
      resume = position;
    } else if (star >= 0) {
      // Let the last `*` match one more character, and try the rest of the pattern again.
      at = star + 1;
      position = ++resume;
    } else {
      return false;
    }
  }
  while (wanted[at] === '*') at++;
  return at === wanted.length;
}
