// The scenarios that protocols.ts makes available to `grp sim run gms`:
// - `gmsChaosRun` injects random crashes, leaves, pauses and network faults.
// - `gmsLimitsRun` fills the send queues, and pauses members for just less than the timeout.
// - `gmsSlowRun` throttles the links of one member.
// - `gmsPathRun` cuts the path between two members.
//
// Each lets a group form (run.ts), applies its faults, and then calls `settle`, which ends them and waits for the group
// to recover.
import { below, chance, pick, sample } from '@grp/core/internal';
import { heartbeatConfig } from '@grp/gms/internal';
import { anyNode, chaos, cut, kindsOf, partition, slowLine, type Faults } from '../engine/chaos.ts';
import type { RunReport } from '../engine/run.ts';
import { checkProgress, slowNode } from '../engine/slow-node.ts';
import { statusesOf, type GmsClusterOptions, type GmsMember } from './cluster.ts';
import { GmsRun } from './run.ts';

type Fault = (run: GmsRun, name: string) => void;

/** Applies a fault that stops a member, if the group can spare it. A member that has crashed is restarted instead. */
function takeDown(stop: Fault): Fault {
  return (run, name) => {
    if (run.world.state(name) === 'crashed') run.restart(name);
    else if (run.admitFailure(name)) stop(run, name);
  };
}

/** The faults of `gmsChaosRun`. They stop or pause a member only if the group can spare one (see `maySpare`). */
const faults = {
  crash: takeDown((run, name) => run.crash(name, chance(run.world.random, 0.3) ? 'host' : 'process')),
  'mid-multicast': takeDown((run, name) => run.crashMidMulticast(name)),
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
  leave: takeDown((run, name) => {
    if (run.world.node(name).group.status === 'joined') run.leave(name);
  }),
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

/** Starts a run, and waits until all nodes have joined the group. */
function formGroup(options: GmsRunOptions): GmsRun {
  const run = new GmsRun(options);
  run.figure('joinMs', run.converge(20_000));
  return run;
}

/** Returns the members of n1's view. The first is the leader, and the second would succeed it. */
function memberNames({ world }: GmsRun): readonly string[] {
  return world.node('n1').group.view?.members.map(({ name }) => name) ?? [];
}

const isLossy = ({ network }: GmsRunOptions): boolean => (network?.loss ?? 0) > 0;

/**
 * Injects random faults into a group while all members send messages. Then ends the faults, and checks that the group
 * recovers and that no guarantee was broken.
 */
export function gmsChaosRun(options: GmsRunOptions): RunReport {
  const run = formGroup(options);
  const { world, random } = run;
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
  const run = formGroup({ ...options, nodeCount, delivery, heartbeat, config: smallWindows });
  const { world, random } = run;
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
  if (!isLossy(options) && viewId() !== firstViewId) {
    run.violate('accuracy', `A pause changed the view: ${statusesOf(world)}`);
  }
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
  const run = formGroup({ heartbeat: heartbeatConfig.defaults, ...options, nodeCount });
  const { world, random } = run;
  const [leader = 'n1', ...followers] = memberNames(run);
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
  const run = formGroup({ expect: Number(options.seed) % 2 === 0 ? 1 : undefined, ...options });
  const { world, random } = run;

  const members = memberNames(run);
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
  if (extraViews > (isLossy(options) ? 6 : 0)) {
    run.violate('settles', `${extraViews} more views without the path from ${from} to ${to}: ${statusesOf(world)}`);
  }

  // In a group of three or more, all members except at most one must be able to carry on.
  const continues = (): boolean =>
    world.names.filter((name) => world.node(name).group.status === 'joined').length >= members.length - 1;
  if (members.length > 2) {
    run.wait(continues, pathSettleMs, 20);
    if (!continues()) run.violate('goes on', statusesOf(world));
  }
  run.settle();
  return run.finish();
}
