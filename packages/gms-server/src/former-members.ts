// Members that no longer respond: how long a node knows them, and what `grp node forget` does with them.
import { sleep, type Cancel, type Clock, type Logger, type Millis } from '@grp/core';
import type { GroupMember, LocalGroup, ViewChange } from '@grp/gms';
import { machineOf } from '@grp/gms/internal';
import type { Forgetting, Peer } from '@grp/host/internal';

/** Members that have left the group count as peers for this long, because they may have crashed. */
const goneMs = 600_000;
const goneMax = 64;
/** How long `forget` waits for the view without the node. */
const viewTimeoutMs = 5_000;
const pollMs = 50;

function adviceFor(name: string): string {
  return `If ${name} has ended permanently, run "grp node forget ${name} --declare-dead"; if it is only cut off, that risks a split brain`;
}

export class FormerMembers {
  /** Members from before the restart. Once a view has one of them, the group decides how long to call its address. */
  remembered: readonly Peer[];
  readonly close: Cancel;
  readonly #group: LocalGroup;
  readonly #ports: { readonly clock: Clock; readonly logger: Logger };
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

  /** A view no longer contains a crashed member, so without swim only this list names it. */
  recent(): readonly GroupMember[] {
    const since = this.#ports.clock.now() - goneMs;
    const members = [...this.#gone.values()].filter(({ at }) => at >= since).map(({ member }) => member);
    return members.filter(({ id }) => !machineOf(this.#group).isDeclaredDead(id));
  }

  hears(name: string): boolean {
    const machine = machineOf(this.#group);
    return machine.findMembers([name]).some(({ id }) => machine.hears(id));
  }

  /** For a node that this one does not hear. Invariant: the quorum is lowered only if the operator has declared it dead. */
  async forget(name: string, isDeclaredDead: boolean): Promise<Forgetting> {
    const { clock, logger } = this.#ports;
    const group = this.#group;
    const machine = machineOf(group);
    const isCounted = (): boolean => machine.findMembers([name]).length > 0;
    const wasCounted = isCounted();
    if (wasCounted && isDeclaredDead) {
      logger.log('warn', 'gms.declared-dead', { name });
      group.down([name]);
    }

    for (const deadline = clock.now() + viewTimeoutMs; isCounted() && clock.now() < deadline;) {
      await sleep(clock, pollMs);
      if (machine.isMinority) break;
    }
    if (isCounted()) return { isRemoved: false, obstacle: this.#obstacle(name, isDeclaredDead) };

    const wasKnown = this.#forgetAddress(name);
    return { isRemoved: wasCounted || wasKnown };
  }

  #obstacle(name: string, isDeclaredDead: boolean): string {
    if (!machineOf(this.#group).isMinority) return 'the multicast group is still changing its members; try again';
    if (isDeclaredDead) return `the multicast group is still blocked: ${this.#group.trouble}`;
    return `the multicast group is blocked, because it has no majority. ${adviceFor(name)}`;
  }

  /** False: the node was not known. */
  #forgetAddress(name: string): boolean {
    const ids = machineOf(this.#group)
      .formerMembers.filter((member) => member.name === name)
      .map(({ id }) => id);
    this.#group.down(ids); // no view has these, so the quorum stays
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
