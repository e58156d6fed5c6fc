// Estimates the chat's memory use, so that the log's leader can refuse commands that some server has no memory for.
// Also works out which limit was reached when the state itself refuses a command as `full`.
import type { SizedState } from '@grp/core';
import { decodeCommand, type Change } from './log-messages.ts';
import { parseRoom } from './names.ts';
import { overheadBytes } from './state.ts';
import type { ChatView } from './view.ts';

/**
 * Estimates how many bytes a command adds to the state. A login is treated as free, because people must be able to log
 * in to a full chat to delete something. `sessionsPerAccountMax` bounds the memory of sessions instead.
 */
function growthOf(view: ChatView, change: Change | undefined): number {
  if (change?.case === 'send') return overheadBytes + change.value.text.length;
  if (change?.case === 'register') return overheadBytes + change.value.name.length;
  if (change?.case === 'createRoom') return overheadBytes + change.value.room.length;
  if (change?.case === 'invite') return overheadBytes;
  if (change?.case !== 'join' || change.value.invitation !== undefined) return 0;
  // A join without an invitation creates the room if necessary. A conversation is always assumed to be new.
  const wanted = parseRoom(change.value.room);
  return wanted?.type === 'room' && view.room(wanted.name) !== undefined ? 0 : overheadBytes + change.value.room.length;
}

/** The estimated heap use of one account or room, including its sessions, members and invitations. */
const recordHeapBytes = 1_000;

/** Returns the interface through which the log measures the chat and its commands. */
export function sizedChat(view: () => ChatView): SizedState {
  return {
    usedBytes: () => view().sizeBytes,
    // Messages are stored in buffers outside the heap. Only their offsets and page objects are on the heap, and these
    // are estimated at an eighth of the chat's total size.
    heapBytes() {
      const { sizeBytes, accountCount, roomCount } = view();
      return Math.min(sizeBytes, (accountCount + roomCount) * recordHeapBytes + Math.ceil(sizeBytes / 8));
    },
    // Returning undefined admits the command. Returning `{}` makes the proposal fail with RAFT_FULL.
    admit: (command, { take }) => (take(growthOf(view(), decodeCommand(command)?.change)) ? undefined : {}),
    isRepeated: (command) => view().hasTakenEffect(decodeCommand(command)?.requestId ?? ''),
  };
}

/** Describes the limit that made the state refuse `command` as `full`, for the message of CHAT_FULL. */
export function limitReached(view: ChatView, command: Uint8Array): string {
  const { change } = decodeCommand(command) ?? {};
  const { stateBytesMax, accountsMax, roomsMax } = view.limits;
  if (change?.case === 'register' && view.accountCount >= accountsMax) {
    return `it has ${view.accountCount} accounts, and chat.limits.accountsMax is ${accountsMax}`;
  }
  // The state does not check `stateBytesMax` for a join, so only `roomsMax` can have refused one.
  const hasSpace = view.sizeBytes + growthOf(view, change) <= stateBytesMax || change?.case === 'join';
  if (hasSpace && view.roomCount >= roomsMax) {
    return `it has ${view.roomCount} rooms, and chat.limits.roomsMax is ${roomsMax}`;
  }
  return `it has ${view.sizeBytes} bytes in memory, and chat.limits.stateBytesMax is ${stateBytesMax}`;
}
