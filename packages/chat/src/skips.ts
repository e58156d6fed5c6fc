// Counts and steps through sequence numbers that have gaps. A restore or a recovery makes every room skip the numbers
// that lost messages may have had (`ChatState.skipSequences`). The first message after such a gap says in `skipped` how
// many numbers directly before it belong to no message.

/** A message, as far as its place in the room is concerned. */
export interface Numbered {
  readonly sequence: number;
  readonly skipped?: number | undefined;
}

/** Returns the sequence of the message before this one, which may be forgotten, or 0 if it is the room's first. */
export function sequenceBefore({ sequence, skipped = 0 }: Numbered): number {
  return sequence - skipped - 1;
}

/**
 * Returns the sequence from which to read in order to get the last `count` messages of a room. It needs one request,
 * and one more for each gap among these messages.
 * @param last the sequence of the room's newest message
 * @param firstFrom reads the first message that has at least this sequence
 */
export async function startOfLast(
  count: number,
  last: number,
  firstFrom: (sequence: number) => Promise<Numbered | undefined>,
): Promise<number> {
  let [left, end] = [count, last];
  for (;;) {
    const start = Math.max(1, end - left + 1);
    const first = await firstFrom(start);
    const isInGap = first !== undefined && first.sequence > start && first.sequence <= end;
    if (!isInGap || sequenceBefore(first) >= start) return start;
    left -= end - first.sequence + 1;
    end = sequenceBefore(first);
  }
}
