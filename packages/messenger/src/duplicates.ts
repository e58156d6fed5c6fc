// Decides which messages of a replayed history a member has already seen. history.ts receives such a replay when the
// member returns after an absence or a split.
//
// A message has no id that is the same on all members, so there are two tests:
// - A message that is still in the member's own history is recognized by its sender, timestamp and text (`keyOf`).
// - Older messages have been dropped from that history, and are called "forgotten". For each sender, the member keeps
//   only the last of them, and treats a replayed message as seen if it was sent no later than that (`isOlder`).
//
// See also "History" in PROTOCOL.md.
import type { NodeId } from '@grp/core';
import type { KeptMessage } from './frames.ts';
import type { Forgotten, Past } from './group.ts';

/** The maximum size of `Past.forgotten`: four times the number of members in the largest possible group. */
const forgottenSendersMax = 1_024;

/**
 * Drops the oldest `count` messages from the history. Another member may still have them and replay them later, so
 * `forgotten` records for each sender how far its messages have been dropped.
 */
export function forget({ history, forgotten }: Past, count: number): void {
  for (const message of history.splice(0, count)) {
    const { fromId, sequence, wallMs } = message;
    const previous = forgotten.get(fromId);
    // If the sender's sequence numbers have started again, `latestMs` starts again too.
    const continues = previous !== undefined && sequence > previous.last.sequence;
    // Deleting first moves the sender to the end of the map, so the least recently updated sender is evicted below.
    forgotten.delete(fromId);
    forgotten.set(fromId, { last: message, latestMs: continues ? Math.max(wallMs, previous.latestMs) : wallMs });
    if (forgotten.size > forgottenSendersMax) forgotten.delete(forgotten.keys().next().value as NodeId);
  }
}

/** Returns the replayed messages that this member has not seen before, either in its history or in `held`. */
export function unseen(
  past: Past,
  held: readonly KeptMessage[],
  replayed: readonly KeptMessage[],
): readonly KeptMessage[] {
  // `held` can overlap with the replay: if a second request has replaced the first, it has messages of earlier views.
  const seen = [...past.history, ...held].map(keyOf);
  const keys = replayed.map(keyOf);
  return replayed.filter((message, replayIndex) => {
    // Messages that have left the history cannot be compared one by one. Treat a message as seen if the replay lists it
    // no later than its sender's last forgotten message, or if `isOlder` says so.
    const forgotten = past.forgotten.get(message.fromId);
    if (forgotten !== undefined) {
      const isListedEarlier = replayIndex <= keys.indexOf(keyOf(forgotten.last));
      if (isListedEarlier || isOlder(message, forgotten)) return false;
    }

    const index = seen.indexOf(keyOf(message));
    // Each seen message cancels only one replayed message, because a sender may send the same text twice.
    if (index >= 0) seen.splice(index, 1);
    return index < 0;
  });
}

/**
 * Returns a key for recognizing duplicates. In total order, `sequence` is the message's position in the whole group,
 * and not among the messages of its sender. The key then leaves it out, because each side of a split assigns its own.
 */
function keyOf({ fromId, order, sequence, wallMs, text }: KeptMessage): string {
  return `${fromId} ${order === 'total' ? '' : sequence} ${wallMs} ${text}`;
}

/**
 * Whether a message was sent no later than the last forgotten message of its sender. The timestamp alone cannot decide
 * this, because the clock can go back. Nor can the sequence number, because the numbering can start again.
 *
 * In total order, an old message can even have a higher number. For example, Ann delivers her message as number 7. Joe
 * is cut off, and delivers it as number 54 when that view ends. By the time he returns and replays it, Ann has
 * forgotten her messages up to number 48. The view and the timestamp of his copy show that it is old.
 */
function isOlder({ order, sequence, view, wallMs }: KeptMessage, { last, latestMs }: Forgotten): boolean {
  if (sequence <= last.sequence) return wallMs <= latestMs;
  return order === 'total' && view <= last.view && wallMs < latestMs;
}
