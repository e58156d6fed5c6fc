import type { Address, NodeId } from '@grp/core';
import type { GroupMember, View, ViewChange } from '../api.ts';
import type { Proposal } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import { hashText } from '../multicast/order-hash.ts';

/** A view with tables for fast access. Never changes. */
export class ViewTable {
  readonly view: View;
  readonly proposal: Proposal;
  readonly stamp: Stamp;
  /** By rank: 32 bits of each member's id, for the hash of the log. */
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

/** The first view after a join. `shown`: the last one that the program saw before its member was excluded. */
export function firstChange(shown: View | undefined, view: View): ViewChange {
  return { ...changeBetween(shown ?? view, view), joined: view.members };
}
