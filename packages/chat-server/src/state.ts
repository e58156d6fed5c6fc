// The chat as a replicated state: what replicas compare, and what can fill up.
import type { ChatInvitation, ChatMachine, ChatView } from '@grp/chat';
import { digestsOfFrames } from '@grp/core/wire';
import type { Capacity } from '@grp/host';
import { fullest, memoryCapacity, type HostedGroup } from '@grp/host/raft';
import type { CheckedState } from '@grp/raft/protocol';

/** The fields of a snapshot's record: account, room, message, membership. */
const compared: ReadonlySet<number> = new Set([2, 4, 5, 6]);

/** Replicas compare what people have stored. The head of a snapshot has its format, and the other records expire. */
export function checkedChat(machine: ChatMachine): Required<Pick<CheckedState, 'isStrict' | 'digests'>> {
  return { isStrict: true, digests: () => digestsOfFrames(machine.snapshot(), ([tag = 0]) => compared.has(tag >> 3)) };
}

export function chatCapacities({ view }: ChatMachine, { budget }: HostedGroup): readonly Capacity[] {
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

/** The links that work, the newest first. */
export function openInvitations(view: ChatView): readonly ChatInvitation[] {
  return [...view.invitations()].toReversed().flatMap(({ hash, room, from: author, expiresAtMs: expiresAt }) => {
    const from = view.accountAt(author)?.name ?? '';
    if (expiresAt <= view.nowMs || view.isReserved(from)) return [];
    return { id: Buffer.from(hash, 'latin1').toString('hex'), room, from, expiresAt };
  });
}
