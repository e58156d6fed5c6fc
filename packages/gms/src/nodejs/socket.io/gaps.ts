// Detects whether this Socket.IO server has missed messages from another server, which is called a "gap". After a gap,
// `Connection` (index.ts) makes the clients reconnect.
//
// A member that was excluded from the group is told so. But the side of a partition that continues never learns what
// the other side sent in the meantime. So each server counts its messages, and includes the count in every message.
//
// For example, Ann has received Bob's message 7 when the network splits. Bob broadcasts messages 8 and 9 on his side,
// rejoins, and announces himself with the count 9. Ann expects 7, so she has a gap. If Bob was only paused, his count
// is still 7, and Ann's clients stay connected.
import type { NodeId } from '@grp/core';
import { MessageType, type ClusterMessage, type ClusterResponse } from 'socket.io-adapter';
import type { ViewChange } from '../../api.ts';

/** The field that a server adds to its messages. */
export interface Numbered {
  /**
   * `source` is a random id for each call of `gmsAdapter`. `before` and `after` are that source's message count before
   * and after this message. They are equal if the message is not counted (see `isCounted`).
   */
  readonly position?: readonly [source: number, before: number, after: number];
}

const countedTypes: ReadonlySet<MessageType> = new Set([
  MessageType.BROADCAST,
  MessageType.SOCKETS_JOIN,
  MessageType.SOCKETS_LEAVE,
  MessageType.DISCONNECT_SOCKETS,
  MessageType.SERVER_SIDE_EMIT,
]);

/**
 * Whether a message increases the count, so that losing it is a gap. Queries do not, because they have their own
 * timeout. Neither do volatile broadcasts, which Socket.IO allows to be lost.
 */
export function isCounted(message: ClusterMessage | ClusterResponse): boolean {
  if (message.type === MessageType.BROADCAST && message.data.opts.flags?.volatile === true) return false;
  return countedTypes.has(message.type);
}

/**
 * How many former members are remembered. A member that returns after it was forgotten is treated as new, so any
 * messages that it sent before appear as a gap.
 */
const goneMax = 1_024;

interface Sender {
  /** By source, the highest count that has arrived. */
  readonly counts: Map<number, number>;
  /**
   * Set if the member was in the group before this server joined or began to listen. It holds the sources that this
   * server has heard from since then. A source's first count is accepted whatever its value, because this server was
   * not there to receive the earlier messages.
   */
  heard: Set<number> | undefined;
}

/** Tracks the message counts that this server has received from each member. */
export class Gaps {
  readonly #self: NodeId;
  /** Ordered by when each member was last in a view, so that those that left earliest are evicted first. */
  readonly #senders = new Map<NodeId, Sender>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  noteView({ view, joined }: ViewChange): void {
    const isOwnJoin = joined.some(({ id }) => id === this.#self);
    for (const { id } of joined) this.#senderOf(id).heard = isOwnJoin ? new Set() : undefined;

    // Move the current members to the end of the map, and then evict former members from its front.
    for (const { id } of view.members) {
      const sender = this.#senderOf(id);
      this.#senders.delete(id);
      this.#senders.set(id, sender);
    }
    for (const id of [...this.#senders.keys()].slice(0, -(goneMax + view.members.length))) this.#senders.delete(id);
  }

  /**
   * Records a message's count, and classifies the message. It is `next` if nothing is missing, and `gap` if earlier
   * messages are. It is a `duplicate` if it has arrived before. That happens when a member rejoins and retransmits its
   * last messages, which the servers on its side of the partition may already have.
   */
  check(member: NodeId, { position }: Numbered): 'next' | 'gap' | 'duplicate' {
    if (position === undefined) return 'next';
    const { counts, heard } = this.#senderOf(member);
    const [source, before, after] = position;
    const count = counts.get(source) ?? 0;
    if (before < count) return after > before ? 'duplicate' : 'next';

    const isFirst = heard !== undefined && !heard.has(source);
    heard?.add(source);
    counts.set(source, after);
    return before === count || isFirst ? 'next' : 'gap';
  }

  #senderOf(member: NodeId): Sender {
    const sender = this.#senders.get(member) ?? { counts: new Map(), heard: new Set() };
    this.#senders.set(member, sender);
    return sender;
  }
}
