// Which commands make the chat larger, and why a full chat has refused one.
import type { SizedState } from '@grp/core/edge';
import { decodeCommand, type Change } from './log-messages.ts';
import { parseRoom } from './names.ts';
import { overheadBytes } from './state.ts';
import type { ChatView } from './view.ts';

/** Logins pass, because people need them to delete. The limit for each account bounds their memory. */
function growthOf(view: ChatView, change: Change | undefined): number {
  if (change?.case === 'send') return overheadBytes + change.value.text.length;
  if (change?.case === 'register') return overheadBytes + change.value.name.length;
  if (change?.case === 'createRoom') return overheadBytes + change.value.room.length;
  if (change?.case === 'invite') return overheadBytes;
  if (change?.case !== 'join' || change.value.invitation !== undefined) return 0;
  const wanted = parseRoom(change.value.room);
  return wanted?.type === 'room' && view.room(wanted.name) !== undefined ? 0 : overheadBytes + change.value.room.length;
}

/** An account or a room, with its sessions, members and invitations. */
const recordHeapBytes = 1_000;

export function sizedChat(view: () => ChatView): SizedState {
  return {
    usedBytes: () => view().sizeBytes,
    // Messages lie in pages outside the heap, and have only their places in it.
    heapBytes() {
      const { sizeBytes, accountCount, roomCount } = view();
      return Math.min(sizeBytes, (accountCount + roomCount) * recordHeapBytes + Math.ceil(sizeBytes / 8));
    },
    admit: (command, { take }) => (take(growthOf(view(), decodeCommand(command)?.change)) ? undefined : {}),
    isRepeated: (command) => view().hasTakenEffect(decodeCommand(command)?.requestId ?? ''),
  };
}

/** The limit for which the state has responded with `full`, as a clause. */
export function limitReached(view: ChatView, command: Uint8Array): string {
  const { change } = decodeCommand(command) ?? {};
  const { stateBytesMax, accountsMax, roomsMax } = view.limits;
  if (change?.case === 'register' && view.accountCount >= accountsMax) {
    return `it has ${view.accountCount} accounts, and chat.limits.accountsMax is ${accountsMax}`;
  }
  const hasSpace = view.sizeBytes + growthOf(view, change) <= stateBytesMax || change?.case === 'join';
  if (hasSpace && view.roomCount >= roomsMax) {
    return `it has ${view.roomCount} rooms, and chat.limits.roomsMax is ${roomsMax}`;
  }
  return `it has ${view.sizeBytes} bytes in memory, and chat.limits.stateBytesMax is ${stateBytesMax}`;
}
