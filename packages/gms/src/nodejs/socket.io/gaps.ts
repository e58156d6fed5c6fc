// Finds out whether this server has missed messages of another one.
//
// The group tells an excluded member, but not the side of a partition that continues. So each server counts its messages,
// and every message carries that count. Example: ann has message 7 of bob when the network splits. Bob broadcasts 8 and 9 on
// his side, rejoins, and announces himself with the count 9. Ann expects 7, so she has a gap. If bob was only paused, his
// count is still 7, and ann's clients stay connected.
import type { NodeId } from '@grp/core';
import { MessageType, type ClusterMessage, type ClusterResponse } from 'socket.io-adapter';
import type { ViewChange } from '../../api.ts';

/** The field that a server adds to its messages. Servers up to 0.3.0 neither send nor read it. */
export interface Numbered {
  /** A random number for each call of `gmsAdapter`, and its count of messages before and after this one. */
  readonly position?: readonly [source: number, before: number, after: number];
}

const countedTypes: ReadonlySet<MessageType> = new Set([
  MessageType.BROADCAST,
  MessageType.SOCKETS_JOIN,
  MessageType.SOCKETS_LEAVE,
  MessageType.DISCONNECT_SOCKETS,
  MessageType.SERVER_SIDE_EMIT,
]);

/** Whether the loss of this message is a gap. Queries have their own timeout, and volatile broadcasts may be lost. */
export function isCounted(message: ClusterMessage | ClusterResponse): boolean {
  if (message.type === MessageType.BROADCAST && message.data.opts.flags?.volatile === true) return false;
  return countedTypes.has(message.type);
}

/** Former members that are remembered. One that returns later counts as new, so its earlier messages are a gap. */
const goneMax = 1_024;

interface Sender {
  /** By source, the highest count that has arrived. */
  readonly counts: Map<number, number>;
  /** Set if it was in the group before this server: the sources heard since. The first count of each can be any number. */
  heard: Set<number> | undefined;
  /** It has rejoined, and has sent nothing since. */
  isBack: boolean;
}

/** What this server has received from each member. */
export class Gaps {
  readonly #self: NodeId;
  /** Those that were last in a view come last. */
  readonly #senders = new Map<NodeId, Sender>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  noteView({ view, joined }: ViewChange): void {
    const isOwnJoin = joined.some(({ id }) => id === this.#self);
    for (const { id } of joined) {
      const isKnown = this.#senders.has(id);
      const sender = this.#senderOf(id);
      sender.isBack = isKnown && !isOwnJoin;
      sender.heard = isOwnJoin ? new Set() : undefined;
    }

    for (const { id } of view.members) {
      const sender = this.#senderOf(id);
      this.#senders.delete(id);
      this.#senders.set(id, sender);
    }
    for (const id of [...this.#senders.keys()].slice(0, -(goneMax + view.members.length))) this.#senders.delete(id);
  }

  /** `duplicate`: a member that rejoins sends its last messages again, and its side of the partition may have them. */
  check(member: NodeId, { position }: Numbered): 'next' | 'gap' | 'duplicate' {
    const sender = this.#senderOf(member);
    const { counts, heard, isBack } = sender;
    sender.isBack = false;
    if (position === undefined) return isBack ? 'gap' : 'next';

    const [source, before, after] = position;
    const count = counts.get(source) ?? 0;
    if (before < count) return after > before ? 'duplicate' : 'next';

    const isFirst = heard !== undefined && !heard.has(source);
    heard?.add(source);
    counts.set(source, after);
    return before === count || isFirst ? 'next' : 'gap';
  }

  #senderOf(member: NodeId): Sender {
    const sender = this.#senders.get(member) ?? { counts: new Map(), heard: new Set(), isBack: false };
    this.#senders.set(member, sender);
    return sender;
  }
}
