// Where the manual of the last release no longer works, on purpose. Empty the list after each release.

/**
 * An exception is the edit that a user must make. The soak `release` applies it to the page before it follows the
 * page, so it also tests the edit.
 */
export interface ManualException {
  /** The path of a page or an example in the last release. */
  readonly file: string;
  /** The text that no longer works, and its replacement. */
  readonly before: string;
  readonly after: string;
  /** What users gain from the break. */
  readonly reason: string;
  /** A quotation from a change note or from the changelog's new section, which tells users to make this edit. */
  readonly step: string;
}

export const manualExceptions: readonly ManualException[] = [
  {
    file: 'docs/systems/chat.md',
    before: "await client.send('builds',",
    after: "await client.join('builds');\nawait client.send('builds',",
    reason: 'A typo in the name of a private room no longer publishes the message.',
    step: 'let it call `join(room)` or run `grp chat join ROOM` first',
  },
];

/**
 * Returns the text of the exception's file after the edit.
 * @param notes the text of the change notes and of the changelog's new section
 * @throws Error if the exception has no reason, users are not told its step, or it edits nothing
 */
export function applyException(exception: ManualException, text: string, notes: string): string {
  const { file, before, after, reason, step } = exception;
  const unwrapped = (prose: string): string => prose.replaceAll(/\s+/g, ' ').trim();
  const refuse = (problem: string): Error => new Error(`The exception for "${before}" in ${file} ${problem}.`);
  if (unwrapped(reason) === '') throw refuse('needs a reason');
  if (unwrapped(step) === '' || !unwrapped(notes).includes(unwrapped(step))) {
    throw refuse('needs a step that is quoted from a change note or from the new section of the changelog');
  }
  if (before === '' || !text.includes(before)) throw refuse('matches nothing in that file, so remove it');
  return text.replaceAll(before, () => after);
}
