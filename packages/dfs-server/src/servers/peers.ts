import type { Cancel } from '@grp/core';
import type { Membership as DfsMembership } from '@grp/dfs';
import type { ClusterMember } from '@grp/host';
import { addressOfRole, livingMembers } from '@grp/host/internal';
import type { RunningServer } from '@grp/raft/internal';
import type { Swim } from '@grp/swim';

/** The SWIM tag in which a node announces its server id in the metadata's Raft group. */
const idTag = 'dfs';

/**
 * Tells the file store which nodes with the role dfs are running, and at which addresses, according to the SWIM
 * membership protocol. A node that SWIM only suspects is still treated as running.
 */
export class DfsPeers implements DfsMembership {
  readonly #swim: Swim;

  constructor(swim: Swim) {
    this.#swim = swim;
  }

  /** Returns the names of the running nodes, including this one. */
  up(): readonly string[] {
    return this.#living().map(({ name }) => name);
  }

  onChange(listener: () => void): Cancel {
    return this.#swim.on(({ type }) => {
      if (type === 'join' || type === 'alive' || type === 'down' || type === 'leave' || type === 'update') listener();
    });
  }

  /** Publishes this node's Raft server id to the other nodes. */
  announce(id: string): void {
    this.#swim.setTags({ ...this.#swim.self.tags, [idTag]: id });
  }

  /** Returns the running nodes that have announced their server id, including this one, with their Raft addresses. */
  servers(): readonly RunningServer[] {
    return this.#living().flatMap((member) => {
      const id = member.tags[idTag];
      const address = addressOfRole(member, 'raft');
      return id === undefined || address === undefined ? [] : [{ name: member.name, id, address }];
    });
  }

  /**
   * Returns the address at which a node serves `role`, or undefined if it is not running or does not have that role.
   */
  address(name: string, role: string): string | undefined {
    const member = this.#living().find((one) => one.name === name);
    return member === undefined ? undefined : addressOfRole(member, role);
  }

  /** Returns the dfs addresses of all running nodes except this one. */
  others(): readonly string[] {
    const { self } = this.#swim;
    return this.#living().flatMap((member) => (member.id === self.id ? [] : (addressOfRole(member, 'dfs') ?? [])));
  }

  #living(): readonly ClusterMember[] {
    return livingMembers(this.#swim).filter((member) => addressOfRole(member, 'dfs') !== undefined);
  }
}
