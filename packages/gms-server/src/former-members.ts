// Keeps track of nodes that used to be in the multicast group, and implements `grp node forget` for the role gms.
//
// A crashed member simply disappears from the group's view (its current member list). This node still keeps a record
// of it, to show it in the console and to contact it in case it returns. When an operator forgets the member, this file
// removes those records. If the operator also declares it dead, a group that has lost its majority can continue without
// it.
import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { GroupMember, LocalGroup, ViewChange } from '@grp/gms';
import { machineOf } from '@grp/gms/internal';
import type { Forgetting, Peer } from '@grp/host/internal';

/** A member that has dropped out of the view is still listed as a peer for this long, because it may have crashed. */
const goneMs = 600_000;
const goneMax = 64;
/** How long `forget` waits for a view that no longer contains the node. */
const viewTimeoutMs = 5_000;
const pollMs = 50;

function adviceFor(name: string): string {
  return `If ${name} has ended permanently, run "grp node forget ${name} --declare-dead"; if it is only cut off, that risks a split brain`;
}

export class FormerMembers {
  /**
   * The members that this node stored before its restart, and that no view has contained since. Once a member appears
   * in a view, the group itself decides how long to keep contacting its address.
   */
  remembered: readonly Peer[];
  readonly close: Cancel;
  readonly #group: LocalGroup;
  readonly #ports: { readonly clock: Clock; readonly logger: Logger };
  /** The members that have dropped out of the view, by name, with the time at which they did. */
  readonly #gone = new Map<string, { readonly member: GroupMember; readonly at: Millis }>();

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    group: LocalGroup,
    remembered: readonly Peer[],
  ) {
    this.#ports = ports;
    this.#group = group;
    this.remembered = remembered;
    machineOf(group).adviseDownWith(adviceFor);
    this.close = group.on('view', (change) => this.#onView(change));
  }

  /**
   * Returns the members that dropped out of the view within the last `goneMs`, except those declared dead. On a node
   * without swim, this is how the console still knows about a crashed member.
   */
  recent(): readonly GroupMember[] {
    const since = this.#ports.clock.now() - goneMs;
    const members = [...this.#gone.values()].filter(({ at }) => at >= since).map(({ member }) => member);
    return members.filter(({ id }) => !machineOf(this.#group).isDeclaredDead(id));
  }

  /** Whether the node `name` is in the view and is not considered failed. */
  hears(name: string): boolean {
    const machine = machineOf(this.#group);
    return machine.findMembers([name]).some(({ id }) => machine.hears(id));
  }

  /**
   * Forgets a node for which `hears` is false. Waits for the group to remove it from the view, and then drops its
   * address. If it stays in the view, the result says why.
   *
   * This lowers the quorum only if the operator has declared the node dead. A silent node might just be on the other
   * side of a partition, and with a lower quorum, both sides could continue (a split brain).
   */
  async forget(name: string, isDeclaredDead: boolean): Promise<Forgetting> {
    const { clock, logger } = this.#ports;
    const group = this.#group;
    const machine = machineOf(group);
    // The node counts towards the quorum while it is in the current view, or in the next one that is being agreed.
    const isCounted = (): boolean => machine.findMembers([name]).length > 0;
    const wasCounted = isCounted();
    if (wasCounted && isDeclaredDead) {
      logger.log('warn', 'gms.declared-dead', { name });
      group.down([name]);
    }

    for (const deadline = clock.now() + viewTimeoutMs; isCounted() && clock.now() < deadline;) {
      await sleep(clock, pollMs);
      // A minority cannot agree on a new view, so there is no point in waiting.
      if (machine.isMinority) break;
    }
    if (isCounted()) return { isRemoved: false, obstacle: this.#obstacle(name, isDeclaredDead) };

    const wasKnown = this.#forgetAddress(name);
    return { isRemoved: wasCounted || wasKnown };
  }

  /** Explains to the operator why the node is still in the view. */
  #obstacle(name: string, isDeclaredDead: boolean): string {
    if (!machineOf(this.#group).isMinority) return 'the multicast group is still changing its members; try again';
    if (isDeclaredDead) return `the multicast group is still blocked: ${this.#group.trouble}`;
    return `the multicast group is blocked, because it has no majority. ${adviceFor(name)}`;
  }

  /** Removes all records of a node that is no longer in the view. Returns whether there were any. */
  #forgetAddress(name: string): boolean {
    const ids = machineOf(this.#group)
      .formerMembers.filter((member) => member.name === name)
      .map(({ id }) => id);
    // This stops the group from contacting them. They are not in the view, so the quorum does not change.
    this.#group.down(ids);
    const wasRemembered = this.remembered.some((peer) => peer.name === name);
    this.remembered = this.remembered.filter((peer) => peer.name !== name);
    const wasGone = this.#gone.delete(name);
    return ids.length > 0 || wasRemembered || wasGone;
  }

  #onView({ view, gone }: ViewChange): void {
    const names = new Set(view.members.map(({ name }) => name));
    this.remembered = this.remembered.filter(({ name }) => !names.has(name));
    for (const member of gone) this.#gone.set(member.name, { member, at: this.#ports.clock.now() });
    for (const name of names) this.#gone.delete(name);
    for (const name of [...this.#gone.keys()].slice(0, -goneMax)) this.#gone.delete(name);
  }
}
