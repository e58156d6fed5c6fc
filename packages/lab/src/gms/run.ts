// Simulated test runs of the real group protocol (`@grp/gms`). `GmsRun` connects a cluster (cluster.ts) to the checkers
// of group communication, and provides the faults. protocols.ts makes this file's four scenarios available to
// `grp sim run gms`:
// - `gmsChaosRun` injects random crashes, leaves, pauses and network faults.
// - `gmsLimitsRun` fills the send queues, and pauses members for just less than the timeout.
// - `gmsSlowRun` throttles the links of one member.
// - `gmsPathRun` cuts the path between two members.
//
// Each scenario lets the group form, applies its faults, and then calls `settle` to end them. After that, the group
// must become "whole": all nodes are in the same view (the agreed list of members) and have delivered the same
// messages.
//
// The first member of a view is its leader, which orders all messages. A member's status is `joined` in normal
// operation, and `blocked` while it waits for the next view or for a majority. A member that the others have removed is
// "excluded", and joins again by itself.
//
// The protocol only promises to recover while a majority of the view survives. Much of `GmsRun` therefore decides
// whether another member may be taken down, so that a failed run points to a bug and not to an excess of faults.
import type { Cancel } from '@grp/core';
import { below, chance, pick, sample } from '@grp/core/internal';
import { heartbeatConfig } from '@grp/gms/internal';
import type { Checker, World } from '@grp/sim';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import { anyNode, chaos, cut, kindsOf, partition, slowLine, type Faults } from '../engine/chaos.ts';
import { Run, type RunReport } from '../engine/run.ts';
import { checkProgress, slowNode } from '../engine/slow-node.ts';
import { createGmsCluster, statusesOf, type GmsClusterOptions, type GmsMember } from './cluster.ts';

/** The faults of `gmsChaosRun`. They stop or pause a member only if the group can spare one (see `maySpare`). */
const faults = {
  crash: (run, name) => run.takeDown('crash', name),
  'mid-multicast': (run, name) => run.takeDown('mid-multicast', name),
  pause: (run, name) => {
    const { world, random } = run;
    if (world.state(name) !== 'running' || !run.maySpare()) return;
    world.pause(name);
    world.at(world.now + below(random, 3_000), () => world.resume(name));
  },
  // `partition` splits the network in two, and `cut` breaks one direction of one link. The argument is the probability
  // that the fault heals the network instead.
  partition: partition(0.5),
  cut: cut(0.5),
  loss: ({ world: { network }, random }) =>
    network.set({ loss: below(random, 3) / 20, duplication: below(random, 3) / 20, reorder: below(random, 3) / 10 }),
  leave: (run, name) => run.takeDown('leave', name),
  // Limits the bandwidth or, with a probability of 0.3, lifts the limits.
  line: (run, name) => {
    slowLine(0.3)(run, name);
    // At 1 Mbit/s, a message of up to 300 kB can take longer than the timeouts of the failure detector and of a view
    // change.
    if (run.running().includes(name)) run.world.node(name).post(below(run.random, 300_000));
  },
} satisfies Faults<GmsRun, string>;

/** A kind of fault in a chaos run of a group. */
export type GmsChaosKind = keyof typeof faults;
/** All kinds of faults of a chaos run. By default, each seed uses a random subset. */
export const gmsChaosKinds = kindsOf<GmsChaosKind>(faults);

/** Options for a simulated run of a group. */
export interface GmsRunOptions extends Omit<GmsClusterOptions, 'onEvent'> {
  readonly durationMs: number;
  /** The faults that may happen (default: the seed chooses some). */
  readonly kinds?: readonly GmsChaosKind[];
}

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
  #lastDeliveryAt = 0;
  /** The longest time in which no member delivered anything. */
  #longestGapMs = 0;
  /** Whether `settle` has finished. Only then does `finish` require the group to be whole. */
  #hasSettled = false;

  constructor(options: GmsRunOptions) {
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
    const { id } = this.world.node(name);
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

  /**
   * Whether this is a cluster of three whose members are all in the same view, with no view change pending.
   * `#keepsMajority` keeps one member in reserve for a pending change, so by that rule alone, three members could never
   * lose one.
   */
  #isSteadyTrio(): boolean {
    const { world } = this;
    if (world.names.length !== 3 || this.running().length !== 3) return false;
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
    this.figure('settleMs', this.converge(settleMs));
    world.runFor(1_000);
    this.#hasSettled = true;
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

  /** Injects a fault of this kind on a random node. */
  strike(kind: GmsChaosKind): void {
    faults[kind](this, anyNode(this));
  }

  /**
   * Crashes the member, arms it to crash during a multicast, or makes it leave, provided that the group can spare it.
   * If the member has already crashed, restarts it instead.
   */
  takeDown(kind: 'crash' | 'mid-multicast' | 'leave', name: string): void {
    const { world } = this;
    if (world.state(name) === 'crashed') return this.restart(name);
    if (!this.maySpare() || !this.running().includes(name)) return;
    // Three members can lose only one, so this fault replaces a planned crash that has not happened yet.
    if (world.names.length === 3) this.#disarm();
    if (kind === 'crash') this.crash(name, chance(world.random, 0.3) ? 'host' : 'process');
    else if (kind === 'leave' && world.node(name).group.status === 'joined') this.leave(name);
    else if (kind === 'mid-multicast') {
      this.count(kind);
      const id = world.node(name).id;
      this.#armed.add(id);
      if (world.names.length === 3) this.#disarmAtViewChange();
      world.node(name).group.crashAfterSends(1 + below(world.random, 12), () => {
        if (this.#hasSettled || world.node(name).id !== id) return;
        this.crash(name);
      });
      // Cause some multicasts. Only the sends of a leader count down to the crash, so a follower stays armed.
      for (let count = 0; count < 8; count++) world.node(name).post();
    }
  }
}

/**
 * Injects random faults into a group while all members send messages. Then ends the faults, and checks that the group
 * recovers and that no guarantee was broken.
 */
export function gmsChaosRun(options: GmsRunOptions): RunReport {
  const run = new GmsRun(options);
  const { world, random } = run;
  run.figure('joinMs', run.converge(20_000));
  chaos(run, {
    durationMs: options.durationMs,
    faults,
    kinds: options.kinds ?? sample(random, gmsChaosKinds, 1 + below(random, gmsChaosKinds.length)),
    pauseMs: () => below(random, 2_000),
    pass(ms) {
      for (const endsAt = world.now + ms; world.now < endsAt;) {
        run.traffic(4);
        world.runFor(10 + below(random, 90));
        run.reap();
      }
    },
  });
  run.settle();
  return run.finish();
}

/** Limits so small that a thousand short messages fill the send queue and every flow-control window. */
const smallWindows = { sendQueueBytes: 8_192, sendWindowBytes: 4_096, paceBytes: 4_096, ackBytes: 1_024 };

/**
 * Tests the limits of normal operation. In each round, one member fills its send queue, and then a member pauses for
 * just less than the failure detector's timeout. All messages must arrive without further traffic to push them along,
 * and the view must not change.
 *
 * The seed determines the number of members (1 to `nodeCount`) and the delivery guarantee.
 */
export function gmsLimitsRun(options: GmsRunOptions): RunReport {
  const heartbeat = heartbeatConfig.defaults;
  const nodeCount = 1 + (Number(options.seed) % options.nodeCount);
  const delivery = Math.floor(Number(options.seed) / options.nodeCount) % 2 === 0 ? 'agreed' : 'safe';
  const run = new GmsRun({ ...options, nodeCount, delivery, heartbeat, config: smallWindows });
  const { world, random } = run;
  run.figure('joinMs', run.converge(20_000));
  const viewId = (): number | undefined => world.node('n1').group.view?.id;
  const firstViewId = viewId();

  for (const endsAt = world.now + options.durationMs; world.now < endsAt;) {
    const sender = world.node(anyNode(run));
    while (sender.post()) run.count('burst');
    world.runFor(below(random, 5));

    // A member's silence begins with its last heartbeat, up to one interval before the pause.
    const paused = anyNode(run);
    world.pause(paused);
    world.runFor(heartbeat.suspectMs - heartbeat.intervalMs - 50 - below(random, 200));
    world.resume(paused);

    run.converge(20_000);
    if (!run.isWhole()) run.violate('progress', statusesOf(world));
    world.runFor(below(random, 3_000));
  }

  // A lost heartbeat can stretch the silence beyond the timeout, so a lossy network may change the view.
  const isLossy = (options.network?.loss ?? 0) > 0;
  if (!isLossy && viewId() !== firstViewId) run.violate('accuracy', `A pause changed the view: ${statusesOf(world)}`);
  run.settle();
  return run.finish();
}

/**
 * Tests that one slow member does not hold back the group. Its links are throttled to 1 Mbit/s, while a healthy member
 * sends 1.6 Mbit/s. The messages must reach another healthy member in time, and no healthy leader may be replaced. The
 * slow member is the leader if the seed is odd, and a follower otherwise.
 */
export function gmsSlowRun(options: GmsRunOptions): RunReport {
  const nodeCount = Math.max(3, options.nodeCount);
  const run = new GmsRun({ heartbeat: heartbeatConfig.defaults, ...options, nodeCount });
  const { world, random } = run;
  run.figure('joinMs', run.converge(20_000));
  const [leader = 'n1', ...followers] = world.node('n1').group.view?.members.map(({ name }) => name) ?? [];
  const slow = Number(options.seed) % 2 === 1 ? leader : (pick(random, followers) ?? leader);
  const healthy = world.names.filter((name) => name !== slow);
  const [sender, receiver] = sample(random, healthy, 2).map((name) => world.node(name)) as [GmsMember, GmsMember];
  slowNode(run, slow);

  // The success callback of each message. There is only one sender, so sequence number n belongs to index n - 1.
  const successCallbacks: (() => void)[] = [];
  receiver.group.on('message', ({ sequence }) => successCallbacks[sequence - 1]?.());
  checkProgress(run, {
    call(succeed) {
      if (sender.post(20_000)) successCallbacks.push(succeed);
    },
    everyMs: 100,
    durationMs: options.durationMs,
  });

  // A slow leader may stay, or be replaced by the next member in the view.
  const allowedLeaders = slow === leader ? [leader, followers[0]] : [leader];
  if (!allowedLeaders.includes(sender.group.view?.members[0]?.name)) {
    run.violate('accuracy', `The slow member ${slow} has cost a healthy leader: ${statusesOf(world)}`);
  }
  run.settle();
  return run.finish();
}

/** After a path has broken, the view may keep changing for this long. */
const pathSettleMs = 12_000;

/**
 * Cuts the network path between two members, in one or both directions, while all other paths work. The group may
 * exclude one of the two, but its view must then stop changing. It must become whole again when the path is repaired.
 */
export function gmsPathRun(options: GmsRunOptions): RunReport {
  // Cover both ways of joining. The grp server passes `expect`, the number of members that a new group waits for,
  // whereas most programs do not.
  const run = new GmsRun({ expect: Number(options.seed) % 2 === 0 ? 1 : undefined, ...options });
  const { world, random } = run;
  run.figure('joinMs', run.converge(20_000));

  const members = world.node('n1').group.view?.members.map(({ name }) => name) ?? [];
  // Choose among the first three members, because the paths of the leader and its successor matter most.
  const [from, to] = sample(random, members.slice(0, 3), 2);
  if (from !== undefined && to !== undefined) {
    world.network.cut({ from, to });
    if (chance(random, 0.5)) world.network.cut({ from: to, to: from });
  }

  // Give the group time to react, and then count the views that still follow.
  const newestView = (): number => Math.max(...world.names.map((name) => world.node(name).group.view?.id ?? 0));
  const pass = (ms: number): void => {
    for (const endsAt = world.now + ms; world.now < endsAt;) {
      run.traffic(1);
      world.runFor(100 + below(random, 400));
    }
  };
  pass(pathSettleMs);
  const settledViewId = newestView();
  pass(options.durationMs);
  const extraViews = newestView() - settledViewId;
  // Packet loss occasionally causes a false suspicion and a rejoin, so a lossy run is allowed a few more views.
  const isLossy = (options.network?.loss ?? 0) > 0;
  if (extraViews > (isLossy ? 6 : 0)) {
    run.violate('settles', `${extraViews} more views without the path from ${from} to ${to}: ${statusesOf(world)}`);
  }

  // In a group of three or more, all members except at most one must be able to carry on.
  const continues = (): boolean =>
    world.names.filter((name) => world.node(name).group.status === 'joined').length >= members.length - 1;
  if (members.length > 2) run.wait(continues, pathSettleMs, 20);
  if (members.length > 2 && !continues()) run.violate('goes on', statusesOf(world));
  run.settle();
  return run.finish();
}
