// A simulated test run of the real group protocol (`@grp/gms`). `GmsRun` connects a cluster (cluster.ts) to the
// checkers of group communication, and lets the scenarios (scenarios.ts) take members down.
//
// A run ends with `settle`, which ends all faults. After that, the group must become "whole": all nodes are in the same
// view (the agreed list of members) and have delivered the same messages.
//
// The first member of a view is its leader, which orders all messages. A member's status is `joined` in normal
// operation, and `blocked` while it waits for the next view or for a majority. A member that the others have removed is
// "excluded", and joins again by itself. A leave is "unconfirmed" if the process ends before the others have confirmed
// it.
//
// The protocol only promises to recover while a majority of the view survives. Much of `GmsRun` therefore decides
// whether another member may be taken down, so that a failed run points to a bug and not to an excess of faults.
import type { Cancel, NodeId } from '@grp/core';
import { below } from '@grp/core/internal';
import type { Checker, World } from '@grp/sim';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import { Run, type RunReport } from '../engine/run.ts';
import { createGmsCluster, statusesOf, type GmsClusterOptions, type GmsMember } from './cluster.ts';

/** After the faults have ended, the group must be whole again within this time. */
const settleMs = 60_000;

/** A simulated group with all checkers of group communication. */
export class GmsRun extends Run<GmsMember, GroupEvent> {
  readonly world: World<GmsMember>;
  protected override readonly checkers: readonly Checker<GroupEvent>[];
  /** The ids of the "armed" members, which are set to crash in the middle of a multicast but have not done so yet. */
  readonly #armed = new Set<string>();
  /** The functions that remove the listeners added by `#disarmAtViewChange`. */
  readonly #viewChangeListeners: Cancel[] = [];
  /** The ids of members that ended before their leave was confirmed. */
  readonly #unconfirmed = new Set<NodeId>();
  #lastDeliveryAt = 0;
  /** The longest time in which no member delivered anything. */
  #longestGapMs = 0;
  /** Whether `settle` has finished. Only then does `finish` require the group to be whole. */
  #hasSettled = false;

  constructor(options: Omit<GmsClusterOptions, 'onEvent'>) {
    super();
    const { delivery = 'agreed' } = options;
    // `safe` delivery waits until all members have a message, and `agreed` delivery does not.
    //
    // An excluded member sends its pending messages again after it has rejoined. With `agreed` delivery, the group may
    // have lost messages that this member had delivered before, and on which the pending messages causally depend.
    // Causal order is therefore checked only with `safe` delivery.
    const orders = delivery === 'safe' ? (['fifo', 'causal', 'total'] as const) : (['fifo', 'total'] as const);
    this.checkers = groupCheckers({ delivery, orders, withinMs: settleMs });
    this.world = createGmsCluster({ ...options, onEvent: (event) => this.observe(event) });
  }

  /** Crashes a member, or its whole host, and tells the checkers. Does nothing if the member has already crashed. */
  crash(name: string, kind: 'process' | 'host' = 'process'): void {
    if (this.world.state(name) === 'crashed') return;
    const { id, hasLeftCleanly } = this.world.node(name);
    if (this.leaving.has(name) && !hasLeftCleanly) this.#unconfirmed.add(id);
    this.#armed.delete(id);
    this.observe({ type: 'crash', at: this.world.now, node: id });
    this.world.crash(name, kind);
  }

  restart(name: string): void {
    this.leaving.delete(name);
    this.world.restart(name);
  }

  leave(name: string): void {
    this.leaving.add(name);
    this.count('leave');
    this.world.node(name).leave();
  }

  /** Makes each running member post between 0 and `countMax` messages. */
  traffic(countMax: number): void {
    const { world } = this;
    for (const name of this.running()) {
      for (let count = below(world.random, countMax + 1); count > 0; count--) world.node(name).post();
    }
  }

  /**
   * Stops the processes of members that have finished leaving, and calls off planned crashes that have become unsafe.
   */
  reap(): void {
    for (const name of this.leaving) {
      if (this.world.state(name) === 'running' && this.world.node(name).group.status === 'left') this.crash(name);
    }
    // The view may have become too small to lose another member.
    if (this.#armed.size > 0 && !this.#keepsMajority(0) && !this.#isSteadyTrio()) this.#disarm();
  }

  /** Returns whether this member may be taken down now, and if so, makes room for its failure. */
  admitFailure(name: string): boolean {
    if (!this.maySpare() || !this.running().includes(name)) return false;
    // Three members can lose only one, so this failure replaces a planned crash that has not happened yet.
    if (this.#isTrio) this.#disarm();
    return true;
  }

  /** Arms a member to crash in the middle of one of its next multicasts. */
  crashMidMulticast(name: string): void {
    const { world } = this;
    this.count('mid-multicast');
    const { id, group } = world.node(name);
    this.#armed.add(id);
    if (this.#isTrio) this.#disarmAtViewChange();
    group.crashAfterSends(1 + below(world.random, 12), () => {
      if (!this.#hasSettled && world.node(name).id === id) this.crash(name);
    });
    // Cause some multicasts. Only the sends of a leader count down to the crash, so a follower stays armed.
    for (let count = 0; count < 8; count++) world.node(name).post();
  }

  /** Calls off the planned crash as soon as a view change begins, because the next view may need that member. */
  #disarmAtViewChange(): void {
    for (const name of this.running()) {
      this.#viewChangeListeners.push(this.world.node(name).group.on('blocked', () => this.#disarm()));
    }
  }

  /** Calls off all planned crashes. */
  #disarm(): void {
    this.#armed.clear();
    for (const cancel of this.#viewChangeListeners.splice(0)) cancel();
    for (const name of this.world.names) {
      if (this.world.state(name) !== 'crashed') this.world.node(name).group.crashAfterSends(Infinity, () => {});
    }
  }

  /**
   * Whether the group can survive the failure of one more member. A group that loses the majority of its newest view
   * may legitimately stop for good, so the scenarios must not take it that far.
   */
  maySpare(): boolean {
    return this.#keepsMajority(1) || this.#isSteadyTrio();
  }

  get #isTrio(): boolean {
    return this.world.names.length === 3;
  }

  /**
   * Whether this is a cluster of three whose members are all in the same view, with no view change pending.
   * `#keepsMajority` keeps one member in reserve for a pending change, so by that rule alone, three members could never
   * lose one.
   */
  #isSteadyTrio(): boolean {
    const { world } = this;
    if (!this.#isTrio || this.running().length !== 3) return false;
    const members = world.names.map((name) => world.node(name));
    const viewId = members[0]?.group.view?.id;
    // A member is `blocked` for as long as it takes part in a view change.
    return members.every(
      ({ group: { status, view } }) => status === 'joined' && view?.members.length === 3 && view.id === viewId,
    );
  }

  /**
   * Whether a majority remains if `failures` more members fail. A next view that lacks one live member may already have
   * been decided without being installed anywhere, so the calculation assumes that smaller view. For example, a view of
   * five can spare a member if all five are live (3 of 4 remain), but not if only four are (2 of 4).
   */
  #keepsMajority(failures: number): boolean {
    const { members, live } = this.#newestView();
    return (live - failures - 1) * 2 > members - 1;
  }

  /**
   * Returns the size of the newest view that any surviving process has installed, and how many of its members are live.
   * A member is live if the same process is still running and joined, and is neither leaving nor armed.
   */
  #newestView(): { readonly members: number; readonly live: number } {
    const { world } = this;
    const alive = world.names.filter((name) => world.state(name) !== 'crashed');
    let newest: GmsMember['group']['view'];
    for (const name of alive) {
      const { view } = world.node(name).group;
      if (view !== undefined && view.id > (newest?.id ?? 0)) newest = view;
    }
    const members = newest?.members ?? [];
    const live = members.filter(({ name, id }) => {
      const isIn = this.running().includes(name) && world.node(name).id === id && !this.#armed.has(id);
      return isIn && world.node(name).group.status === 'joined';
    });
    return { members: members.length, live: live.length };
  }

  /**
   * Whether all nodes are running in one view, have delivered the same messages, and have none waiting to be ordered.
   */
  isWhole(): boolean {
    const { world } = this;
    const { names } = world;
    if (names.some((name) => world.state(name) !== 'running')) return false;
    const allIds = names.map((name) => world.node(name).id).toSorted();
    // `delivered` is a member's last sequence number and a hash of all messages up to it.
    const deliveredMarks = new Set(names.map((name) => Object.values(world.node(name).group.delivered).join()));
    return (
      deliveredMarks.size === 1 &&
      names.every((name) => {
        const { group } = world.node(name);
        const members = group.view?.members.map(({ id }) => id).toSorted() ?? [];
        // Links back off after a cut, so a member's messages may still be waiting even though the views agree.
        // `ownBytes` is the size of those that the leader has not ordered yet.
        const isDrained = group.figures().ownBytes === 0;
        return group.status === 'joined' && isDrained && members.join() === allIds.join();
      })
    );
  }

  /** Runs until the group is whole or `withinMs` has passed, and returns the elapsed time. It records no violation. */
  converge(withinMs: number): number {
    const isWhole = (): boolean => {
      this.reap();
      return this.isWhole();
    };
    return this.wait(isWhole, withinMs, 20);
  }

  /**
   * Ends all faults, restarts the stopped members, sends some more messages, and waits for the group to become whole.
   * If it does not, `finish` reports a violation.
   */
  settle(): void {
    const { world } = this;
    for (const name of this.leaving) this.crash(name);
    this.leaving.clear();
    this.#disarm();
    this.calm();
    this.observe({ type: 'calm', at: world.now });
    for (let round = 0; round < 5; round++) {
      world.runFor(50);
      this.traffic(3);
    }
    const isWhole = (): boolean => {
      if (world.names.length === 3) this.#releaseSurvivor();
      this.reap();
      return this.isWhole();
    };
    this.figure('settleMs', this.wait(isWhole, settleMs, 20));
    world.runFor(1_000);
    this.#hasSettled = true;
  }

  /**
   * Does what an operator would do when a cluster of three is stuck after an unconfirmed leave.
   *
   * Suppose that one member is excluded while another is leaving, and the leave then ends unconfirmed. The last member
   * has now lost the majority of its view of two. Usually, the restart of the leaver repairs that, and the run checks
   * that it does. The exception is a survivor that has already accepted a next view (see "After a majority has crashed"
   * in the PROTOCOL.md of gms). It reports that a restart cannot help, so this method declares the leaver dead.
   */
  #releaseSurvivor(): void {
    for (const name of this.running()) {
      const { group } = this.world.node(name);
      if (group.status !== 'blocked' || group.view?.members.length !== 2) continue;
      // `trouble` says in words why a member is blocked. This phrase marks the case that a restart cannot repair.
      if (group.trouble?.includes('crashed ones can return only with the option expect') !== true) continue;
      for (const { id } of group.view.members) {
        if (!this.#unconfirmed.delete(id)) continue;
        this.count('declared-dead');
        group.down([id]);
      }
    }
  }

  override finish(): RunReport {
    if (this.#hasSettled && !this.isWhole()) this.violate('convergence', statusesOf(this.world));
    this.figure('deliveryGapMaxMs', this.#longestGapMs);
    return super.finish();
  }

  override observe(event: GroupEvent): void {
    super.observe(event);
    this.count(event.type);
    if (event.type !== 'deliver') return;
    this.#longestGapMs = Math.max(this.#longestGapMs, event.at - this.#lastDeliveryAt);
    this.#lastDeliveryAt = event.at;
  }
}
