import type { ChatMachine } from '@grp/chat';
import { digestsOfFrames, type CheckedState } from '@grp/raft/protocol';

/** The fields of a snapshot's record: account, room, message, membership. */
const compared: ReadonlySet<number> = new Set([2, 4, 5, 6]);

/** Replicas compare what people have stored. The head of a snapshot has its format, and the other records expire. */
export function checkedChat(machine: ChatMachine): Required<Pick<CheckedState, 'isStrict' | 'digests'>> {
  return { isStrict: true, digests: () => digestsOfFrames(machine.snapshot(), ([tag = 0]) => compared.has(tag >> 3)) };
}
