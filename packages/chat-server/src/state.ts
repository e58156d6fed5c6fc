// What the node derives from the chat's state: digests for comparing replicas, how full the chat is, and its
// invitations.
import type { ChatInvitation, ChatMachine, ChatView } from '@grp/chat';
import { digestsOfFrames } from '@grp/core/internal';
import type { Capacity } from '@grp/host';
import { fullest, memoryCapacity, type HostedGroup } from '@grp/host/internal/raft';
import type { CheckedState } from '@grp/raft/internal';

/** The protobuf field numbers of the snapshot records that replicas compare: account, room, message and membership. */
const compared: ReadonlySet<number> = new Set([2, 4, 5, 6]);

/**
 * Returns the digests by which servers check that their replicas are equal. They cover only what people have stored.
 * The snapshot's header is left out because it depends on the format, and so are records that expire, such as sessions.
 */
export function checkedChat(machine: ChatMachine): Required<Pick<CheckedState, 'digests'>> {
  return { digests: () => digestsOfFrames(machine.snapshot(), ([tag = 0]) => compared.has(tag >> 3)) };
}

/** Reports how close the chat is to each of its limits, and what an operator can do about it (`wayOut`). */
export function chatCapacities({ view }: ChatMachine, { server: { budget } }: HostedGroup): readonly Capacity[] {
  const { stateBytesMax, accountsMax, roomsMax } = view.limits;
  const remove = 'delete rooms, set a retention';
  const wayOut = `${remove}, or raise chat.limits.stateBytesMax`;
  return [
    fullest(
      { name: 'messages', used: view.sizeBytes, max: stateBytesMax, unit: 'bytes', wayOut },
      ...memoryCapacity('messages', budget?.status, remove),
    ),
    { name: 'accounts', used: view.accountCount, max: accountsMax, wayOut: 'raise chat.limits.accountsMax' },
    { name: 'rooms', used: view.roomCount, max: roomsMax, wayOut: 'delete rooms, or raise chat.limits.roomsMax' },
  ];
}

/** Returns the invitations that have not expired and whose author has not been closed, newest first. */
export function openInvitations(view: ChatView): readonly ChatInvitation[] {
  return [...view.invitations()].toReversed().flatMap(({ hash, room, from: author, expiresAtMs: expiresAt }) => {
    const from = view.accountAt(author)?.name ?? '';
    if (expiresAt <= view.nowMs || view.isReserved(from)) return [];
    return { id: Buffer.from(hash, 'latin1').toString('hex'), room, from, expiresAt };
  });
}
