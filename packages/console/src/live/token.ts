// Reads the token that somebody has typed or pasted into the console's form.

/**
 * Returns the token in a text. The text may be a whole line of a token file, such as `TOKEN name=ci right=read`, and may
 * be surrounded by quotes. A token has neither spaces nor typographic quotes, but it may contain straight ones.
 */
export function tokenIn(text: string): string {
  const [first = ''] = text
    .replaceAll(/[“”„‘’‚«»‹›]/g, ' ')
    .trim()
    .replace(/^(["'])(.*)\1$/s, '$2')
    .split(/\s+/);
  return first;
}

/** Whether a text has only the characters of a token. A browser refuses to send most others in a header. */
export function mayBeToken(text: string): boolean {
  return /^[\u0021-\u007E]{1,1024}$/.test(text);
}
