import type { Address, NodeId } from '@grp/core';
import type { GroupMember, View, ViewChange } from '../api.ts';
import type { Proposal } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import { hashText } from '../multicast/order-hash.ts';

/**
 * An immutable view, with indexes to look up its members by id or address. A member's "rank" is its position in the
 * view, which lists the members in the order in which they joined.
 */
export class ViewTable {
  readonly view: View;
  /** The proposal that was decided as this view. It also says who joined, and which message ended the previous view. */
  readonly proposal: Proposal;
  /** Identifies the group and the view in each message that is sent in this view. */
  readonly stamp: Stamp;
  /** A 32-bit hash of each member's id, by rank. It stands for the sender in the hash of the delivered messages. */
  readonly hashes: Int32Array;
  /** The rank of this member. */
  readonly selfRank: number;
  /** The addresses of the other members, by rank. */
  readonly others: readonly Address[];
  readonly #ranks = new Map<Address, number>();
  readonly #ids = new Map<NodeId, number>();

  constructor(proposal: Proposal, lineage: number, self: GroupMember) {
    const members = proposal.members.map(({ id, name, address }) => ({ id, name, address }));
    this.proposal = proposal;
    this.view = { id: proposal.epoch, members };
    this.stamp = { lineage, epoch: proposal.epoch };
    this.hashes = Int32Array.from(members, ({ id }) => hashText(id));
    this.selfRank = members.findIndex(({ id }) => id === self.id);
    this.others = members.filter(({ id }) => id !== self.id).map(({ address }) => address);
    for (const [rank, { id, address }] of members.entries()) {
      this.#ranks.set(address, rank);
      this.#ids.set(id, rank);
    }
  }

  get size(): number {
    return this.view.members.length;
  }

  /** The first member. It numbers the messages of this view. */
  get leader(): GroupMember {
    return this.memberAt(0);
  }

  get isLeader(): boolean {
    return this.selfRank === 0;
  }

  /** The member with this rank, which must be one of this view. */
  memberAt(rank: number): GroupMember {
    return this.view.members[rank] as GroupMember;
  }

  /** Whether the member with this rank was in the previous view, too. */
  isOldMember(rank: number | undefined): boolean {
    return this.proposal.members[rank ?? -1]?.isJoiner === false;
  }

  rankAt(address: Address): number | undefined {
    return this.#ranks.get(address);
  }

  rankOf(id: NodeId): number | undefined {
    return this.#ids.get(id);
  }
}

export function changeBetween(before: View, view: View): ViewChange {
  const without = ({ members }: View, other: View): GroupMember[] =>
    members.filter(({ id }) => !other.members.some((member) => member.id === id));
  return { view, joined: without(view, before), gone: without(before, view) };
}

/**
 * Builds the change for the first view after a join, in which all members are reported as joined. After an exclusion,
 * `shown` is the last view that the application saw, and its members that are missing now are reported as gone.
 */
export function firstChange(shown: View | undefined, view: View): ViewChange {
  return { ...changeBetween(shown ?? view, view), joined: view.members };
}
