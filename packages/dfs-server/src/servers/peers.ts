import type { Cancel } from '@grp/core';
import type { Membership as DfsMembership } from '@grp/dfs';
import type { ClusterMember } from '@grp/host';
import { addressOfRole, livingMembers } from '@grp/host/internal';
import type { RunningServer } from '@grp/raft/protocol';
import type { Swim } from '@grp/swim';

/** The tag with the node's server id in the metadata's Raft group. */
const idTag = 'dfs';

/** The other nodes with the role dfs, as swim knows them. */
export class DfsPeers implements DfsMembership {
  readonly #swim: Swim;

  constructor(swim: Swim) {
    this.#swim = swim;
  }

  up(): readonly string[] {
    return this.#living().map(({ name }) => name);
  }

  onChange(listener: () => void): Cancel {
    return this.#swim.on(({ type }) => {
      if (type === 'join' || type === 'alive' || type === 'down' || type === 'leave' || type === 'update') listener();
    });
  }

  /** Announces the server id of this node. */
  announce(id: string): void {
    this.#swim.setTags({ ...this.#swim.self.tags, [idTag]: id });
  }

  /** The nodes that have announced their server id, including this one. */
  servers(): readonly RunningServer[] {
    return this.#living().flatMap((member) => {
      const id = member.tags[idTag];
      const address = addressOfRole(member, 'raft');
      return id === undefined || address === undefined ? [] : [{ name: member.name, id, address }];
    });
  }

  /** The address of a role of a live node. */
  address(name: string, role: string): string | undefined {
    const member = this.#living().find((one) => one.name === name);
    return member === undefined ? undefined : addressOfRole(member, role);
  }

  /** The addresses of the role dfs on all other live nodes. */
  others(): readonly string[] {
    const { self } = this.#swim;
    return this.#living().flatMap((member) => (member.id === self.id ? [] : (addressOfRole(member, 'dfs') ?? [])));
  }

  #living(): readonly ClusterMember[] {
    return livingMembers(this.#swim).filter((member) => addressOfRole(member, 'dfs') !== undefined);
  }
}
