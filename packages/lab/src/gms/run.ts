import { below, chance, pick, sample, type Cancel, type NodeId } from '@grp/core';
import { heartbeatConfig } from '@grp/gms/portable';
import type { Checker, World } from '@grp/sim';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import { anyNode, chaos, cut, kindsOf, partition, slowLine, type Faults } from '../engine/chaos.ts';
import { Run, type RunReport } from '../engine/run.ts';
import { checkProgress, slowNode } from '../engine/slow-node.ts';
import { createGmsCluster, statusesOf, type GmsClusterOptions, type GmsMember } from './cluster.ts';

const faults = {
  crash: (run, name) => run.takeDown('crash', name),
  'mid-multicast': (run, name) => run.takeDown('mid-multicast', name),
  pause: (run, name) => {
    const { world, random } = run;
    if (world.state(name) !== 'running' || !run.maySpare()) return;
    world.pause(name);
    world.at(world.now + below(random, 3_000), () => world.resume(name));
  },
  partition: partition(0.5),
  cut: cut(0.5),
  loss: ({ world: { network }, random }) =>
    network.set({ loss: below(random, 3) / 20, duplication: below(random, 3) / 20, reorder: below(random, 3) / 10 }),
  leave: (run, name) => run.takeDown('leave', name),
  line: (run, name) => {
    slowLine(0.3)(run, name);
    // At 1 Mbit/s, this message can take longer than the timeouts of the detector and of a flush.
    if (run.running().includes(name)) run.world.node(name).post(below(run.random, 300_000));
  },
} satisfies Faults<GmsRun, string>;

/** A kind of fault in a chaos run of a group. */
export type GmsChaosKind = keyof typeof faults;
/** The faults of a chaos run; each seed takes some of them. */
export const gmsChaosKinds = kindsOf<GmsChaosKind>(faults);

/** A run of a group under random faults. */
export interface GmsRunOptions extends Omit<GmsClusterOptions, 'onEvent'> {
  readonly durationMs: number;
  /** The faults that may happen (default: the seed chooses some). */
  readonly kinds?: readonly GmsChaosKind[];
}

const settleMs = 60_000;

/** A simulated group with all checkers of group communication. */
export class GmsRun extends Run<GmsMember, GroupEvent> {
  readonly world: World<GmsMember>;
  protected readonly checkers: readonly Checker<GroupEvent>[];
  /** Members that will crash in the middle of a multicast. */
  readonly #armed = new Set<string>();
  /** Removes the listeners of `#disarmAtViewChange`. */
  readonly #watches: Cancel[] = [];
  /** The ids of members that ended before their leave was confirmed. */
  readonly #unconfirmed = new Set<NodeId>();
  #lastDeliveryAt = 0;
  #longestGapMs = 0;
  #isOver = false;

  constructor(options: GmsRunOptions) {
    super();
    const { delivery = 'agreed' } = options;
    // An excluded member sends its messages again when it is back. At `agreed`, messages that it had delivered meanwhile may
    // be lost, so causal order does not hold for such a member.
    const orders = delivery === 'safe' ? (['fifo', 'causal', 'total'] as const) : (['fifo', 'total'] as const);
    this.checkers = groupCheckers({ delivery, orders, withinMs: settleMs });
    this.world = createGmsCluster({ ...options, onEvent: (event) => this.observe(event) });
  }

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

  /** Everyone posts a few messages. */
  traffic(countMax: number): void {
    const { world } = this;
    for (const name of this.running()) {
      for (let count = below(world.random, countMax + 1); count > 0; count--) world.node(name).post();
    }
  }

  /** Ends the processes that have left. */
  reap(): void {
    for (const name of this.leaving) {
      if (this.world.state(name) === 'running' && this.world.node(name).group.status === 'left') this.crash(name);
    }
    // The view may have become too small to lose another member.
    if (this.#armed.size > 0 && !this.#livesOn(0) && !this.#isSteadyTrio()) this.#disarm();
  }

  /** Calls off the planned crash as soon as a view change begins, because the next view may need that member. */
  #disarmAtViewChange(): void {
    for (const name of this.running()) {
      this.#watches.push(this.world.node(name).group.on('blocked', () => this.#disarm()));
    }
  }

  #disarm(): void {
    this.#armed.clear();
    for (const cancel of this.#watches.splice(0)) cancel();
    for (const name of this.world.names) {
      if (this.world.state(name) !== 'crashed') this.world.node(name).group.crashAfterSends(Infinity, () => {});
    }
  }

  /**
   * Whether one more member may fail. Without a majority of the newest view, the group may be lost, which is no error.
   */
  maySpare(): boolean {
    return this.#livesOn(1) || this.#isSteadyTrio();
  }

  /**
   * Whether this is a cluster of three whose members are all in the same view, with no view change pending. `#livesOn`
   * keeps one member in reserve for a pending change, so by that rule alone, three members could never lose one.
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

  // A view with one member less may have been decided already, without being installed anywhere.
  #livesOn(without: number): boolean {
    const { members, live } = this.#newestView();
    return (live - without - 1) * 2 > members - 1;
  }

  /** The size of the newest view, and how many of its members will stay. */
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

  /** Whether all members are in one view and have delivered the same messages. */
  isWhole(): boolean {
    const { world } = this;
    const { names } = world;
    if (names.some((name) => world.state(name) !== 'running')) return false;
    const wanted = names.map((name) => world.node(name).id).toSorted();
    const rows = new Set(names.map((name) => Object.values(world.node(name).group.delivered).join()));
    return (
      rows.size === 1 &&
      names.every((name) => {
        const { group } = world.node(name);
        const members = group.view?.members.map(({ id }) => id).toSorted() ?? [];
        // After a cut, links wait before they send again.
        const isDrained = group.figures().ownBytes === 0;
        return group.status === 'joined' && isDrained && members.join() === wanted.join();
      })
    );
  }

  /** Waits until the group is whole, and returns how long that took. */
  converge(withinMs: number): number {
    const isWhole = (): boolean => {
      this.reap();
      return this.isWhole();
    };
    return this.wait(isWhole, withinMs, 20);
  }

  /** Ends all faults. Then all members must come together and deliver all messages. */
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
    this.#isOver = true;
  }

  /**
   * A leave takes time. If one of three members is excluded meanwhile, and the leave then ends unconfirmed, the last
   * member has lost the majority of its view of two. Usually, the restart of the leaver repairs that, and the run
   * checks that it does. The exception is a survivor that has already accepted a next view (see "After a majority has
   * crashed" in the PROTOCOL.md of gms). It reports that a restart cannot help, so the run declares the leaver dead, as
   * an operator would.
   */
  #releaseSurvivor(): void {
    for (const name of this.running()) {
      const { group } = this.world.node(name);
      if (group.status !== 'blocked' || group.view?.members.length !== 2) continue;
      if (group.trouble?.includes('crashed ones can return only with the option expect') !== true) continue;
      for (const { id } of group.view.members) {
        if (!this.#unconfirmed.delete(id)) continue;
        this.count('declared-dead');
        group.down([id]);
      }
    }
  }

  override finish(): RunReport {
    if (this.#isOver && !this.isWhole()) this.violate('convergence', statusesOf(this.world));
    this.figure('deliveryGapMaxMs', this.#longestGapMs);
    return super.finish();
  }

  /** @deprecated Use `finish`. */
  report(): RunReport {
    return this.finish();
  }

  override observe(event: GroupEvent): void {
    super.observe(event);
    this.count(event.type);
    if (event.type !== 'deliver') return;
    this.#longestGapMs = Math.max(this.#longestGapMs, event.at - this.#lastDeliveryAt);
    this.#lastDeliveryAt = event.at;
  }

  /** Causes one random fault of this kind. */
  strike(kind: GmsChaosKind): void {
    faults[kind](this, anyNode(this));
  }

  /** Restarts the member if it is down; otherwise ends it in this way, if the group can lose one more. */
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
        if (this.#isOver || world.node(name).id !== id) return;
        this.crash(name);
      });
      for (let count = 0; count < 8; count++) world.node(name).post();
    }
  }
}

/** Random faults under random loss; then all faults end, and the group must become whole. */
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

/** So small that a thousand messages fill the send queue, and every window. */
const smallWindows = { sendQueueBytes: 8_192, sendWindowBytes: 4_096, paceBytes: 4_096, ackBytes: 1_024 };

/**
 * The limits of normal operation, with 1 to `nodeCount` members: a sender fills its queue while a member pauses for just
 * less than the timeout. All messages must arrive without further traffic, and the view must stay.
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

  const isLossy = (options.network?.loss ?? 0) > 0; // a lost heartbeat makes the silence longer
  if (!isLossy && viewId() !== firstViewId) run.violate('accuracy', `A pause changed the view: ${statusesOf(world)}`);
  run.settle();
  return run.finish();
}

/**
 * One member has lines of 1 Mbit/s, and a healthy one sends more than that. With an odd seed, the slow member is the leader.
 * The messages must reach another healthy member in time, and a healthy leader must stay.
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

  // Nobody else sends, so the position in this list gives the sequence.
  const calls: (() => void)[] = [];
  receiver.group.on('message', ({ sequence }) => calls[sequence - 1]?.());
  checkProgress(run, {
    call(succeed) {
      if (sender.post(20_000)) calls.push(succeed);
    },
    everyMs: 100,
    durationMs: options.durationMs,
  });

  const rightful = slow === leader ? [leader, followers[0]] : [leader];
  if (!rightful.includes(sender.group.view?.members[0]?.name)) {
    run.violate('accuracy', `The slow member ${slow} has cost a healthy leader: ${statusesOf(world)}`);
  }
  run.settle();
  return run.finish();
}

/** A broken path may change the view for this long. */
const pathSettleMs = 12_000;

/**
 * The path between two members breaks, in one direction or both, while all others work. The group must settle, with or
 * without one of the two, and become whole when the path works again.
 */
export function gmsPathRun(options: GmsRunOptions): RunReport {
  // The role joins with `expect`, and most programs without.
  const run = new GmsRun({ expect: Number(options.seed) % 2 === 0 ? 1 : undefined, ...options });
  const { world, random } = run;
  run.figure('joinMs', run.converge(20_000));
  const members = world.node('n1').group.view?.members.map(({ name }) => name) ?? [];
  const [from, to] = sample(random, members.slice(0, 3), 2); // paths of the leader and its successor matter most
  if (from !== undefined && to !== undefined) {
    world.network.cut({ from, to });
    if (chance(random, 0.5)) world.network.cut({ from: to, to: from });
  }
  const newestView = (): number => Math.max(...world.names.map((name) => world.node(name).group.view?.id ?? 0));
  const pass = (ms: number): void => {
    for (const endsAt = world.now + ms; world.now < endsAt;) {
      run.traffic(1);
      world.runFor(100 + below(random, 400));
    }
  };
  pass(pathSettleMs);
  const settled = newestView();
  pass(options.durationMs);
  const count = newestView() - settled;
  const isLossy = (options.network?.loss ?? 0) > 0; // then members are sometimes suspected, and come back
  if (count > (isLossy ? 6 : 0)) {
    run.violate('settles', `${count} more views without the path from ${from} to ${to}: ${statusesOf(world)}`);
  }
  const continues = (): boolean =>
    world.names.filter((name) => world.node(name).group.status === 'joined').length >= members.length - 1;
  if (members.length > 2) run.wait(continues, pathSettleMs, 20);
  if (members.length > 2 && !continues()) run.violate('goes on', statusesOf(world));
  run.settle();
  return run.finish();
}
