// The scenarios of `grp sim run ordering`. Each one builds an `OrderingRun` (run.ts), injects faults while the members
// multicast, and returns what the checkers found. `orderingChaosRun` mixes faults at random. `crashPointRun` and
// `stepRun` derive a crash point from the seed, so that consecutive seeds sweep through the protocol.
//
// The "authority" is the run's stand-in for a membership service, and decides the views (numbered lists of members). A
// "flush" is the exchange by which the members move from one view to the next. The first member of the new view leads
// it.
//
// Total order comes either from a "sequencer", one member that orders all messages, or from all members proposing a
// place for each message. The group's history survives only while one up-to-date member does, so the scenarios ask
// `run.canDoWithout` before they take members away.
import { below, chance, pick, sample } from '@grp/core/internal';
import { chaos, cut, kindsOf, slowLine, type Faults } from '../engine/chaos.ts';
import type { RunReport } from '../engine/run.ts';
import { OrderingRun, type OrderingRunOptions } from './run.ts';

interface OrderingScenarioOptions extends OrderingRunOptions {
  /** How long the scenario injects faults, in virtual ms. */
  readonly durationMs: number;
}

/**
 * The faults of a chaos run. If the chosen node has already crashed, `crash` and `leave` restart it instead. Likewise,
 * `pause` resumes a paused node.
 */
const faults = {
  crash(run, name) {
    if (run.world.state(name) === 'crashed') run.restart(name);
    else if (run.canDoWithout([name])) crash(run, name);
  },
  pause(run, name) {
    const { world } = run;
    if (world.state(name) === 'paused') world.resume(name);
    else if (run.running().length > 2) world.pause(name);
  },
  partition: splitFromAuthority,
  // Breaks one direction of one link or, with a probability of 0.5, heals the network.
  cut: cut(0.5),
  loss: ({ world: { network }, random }) =>
    network.set({ loss: below(random, 4) / 10, duplication: below(random, 3) / 10 }),
  reorder(run) {
    const { world, random } = run;
    world.network.set({ reorder: below(random, 5) / 10, delay: { medianMs: 1 + below(random, 20), sigma: 0.5 } });
    run.count('delay');
  },
  leave(run, name) {
    if (run.world.state(name) === 'crashed') run.restart(name);
    else if (run.canDoWithout([name]) && run.running().includes(name)) run.leave(name);
  },
  exclude,
  // Limits the bandwidth to one of these rates in bytes per second or, with a probability of 0.3, lifts the limits.
  line(run, name) {
    slowLine(0.3, [12_500, 125_000])(run, name);
    // Keep the slow connection busy with a large message. The size has an effect only with `below: 'link'`.
    if (run.running().includes(name)) run.world.node(name).send(below(run.random, 30_000));
  },
} satisfies Faults<OrderingRun, string>;

/**
 * Injects random crashes, restarts, leaves, pauses, partitions, slow links, message loss and false exclusions under
 * load. Each seed uses a random subset of these faults. The group starts with some of the nodes, and the others join
 * later.
 */
export function orderingChaosRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  const all = kindsOf<keyof typeof faults>(faults);
  const kinds = sample(random, all, 1 + below(random, all.length));
  const founders = 1 + below(random, world.names.length);
  run.found(world.names.slice(0, founders));
  // The argument of `load` is the mean time between sends, in ms.
  run.load(2 + below(random, 30));
  for (const name of world.names.slice(founders)) {
    world.at(below(random, options.durationMs), () => {
      if (world.state(name) === 'running' && !run.authority.has(world.node(name).id)) run.join(name);
    });
  }
  chaos(run, { durationMs: options.durationMs, faults, kinds, pauseMs: () => 20 + below(random, 500) });
  return run.finish();
}

/** Crashes a member either immediately or after a few more datagrams, which often interrupts a multicast. */
function crash(run: OrderingRun, name: string): void {
  const subject = run.world.node(name);
  if (chance(run.random, 0.5)) {
    run.crash(name, chance(run.random, 0.3) ? 'host' : 'process');
    return;
  }
  subject.crashAfter(below(run.random, 12));
  watchForCrash(run, name);
}

/** Polls in the background until a planned crash has happened, and then tells the authority. */
function watchForCrash(run: OrderingRun, name: string): void {
  const { world } = run;
  const subject = world.node(name);
  const check = (): void => {
    if (subject.isAlive) world.at(world.now + 20, check);
    else if (world.state(name) === 'crashed') run.noticeCrash(subject.id);
  };
  check();
}

/**
 * Partitions the network or, half of the time, heals it. The nodes that are cut off from the authority receive no
 * views. After 300 ms, the authority removes them, provided that the group can do without them.
 */
function splitFromAuthority(run: OrderingRun): void {
  const { world, random, authority } = run;
  if (chance(random, 0.5)) {
    world.network.heal();
    authority.limit(() => true);
    readmit(run);
    return;
  }

  // The authority can reach the nodes in `side`, but not those in `away`.
  const side = sample(random, world.names, 1 + below(random, Math.max(1, world.names.length - 1)));
  const away = world.names.filter((name) => !side.includes(name));
  if (!run.canDoWithout(away)) return;
  world.network.partition(side);
  authority.limit((name) => side.includes(name));
  const lost = authority.view.members.filter(({ id }) => !side.includes(id.split('#')[0] as string));
  run.count('partition.lost', lost.length);
  world.at(world.now + 300, () => {
    if (run.canDoWithout(away)) authority.change({ remove: lost.map(({ id }) => id) });
  });
}

/**
 * Removes a healthy member from the view, as a mistaken failure detector would. The process keeps running, and a later
 * call of `readmit` adds it again.
 */
function exclude(run: OrderingRun, name: string): void {
  const { world, authority } = run;
  readmit(run);
  if (world.state(name) !== 'running' || !run.canDoWithout([name])) return;
  run.count('exclude.false');
  authority.change({ remove: [world.node(name).id] });
}

/** Adds every running node that is not in the current view. */
function readmit(run: OrderingRun): void {
  const { authority } = run;
  const missing = run.running().filter((name) => !authority.has(run.world.node(name).id));
  if (missing.length > 0) run.join(...missing);
}

/**
 * Crashes one member after a certain number of datagrams, while all members are sending. The seed selects the member
 * and the number: with 3 nodes, seed 7 crashes the second node after 2 datagrams. Some runs also crash a second member,
 * or the leader of the next flush.
 */
export function crashPointRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  const point = Number(options.seed);
  run.found();
  world.runFor(1_000);

  const victim = world.names[point % world.names.length] as string;
  world.node(victim).crashAfter(Math.floor(point / world.names.length) % 60);
  watchForCrash(run, victim);

  const second = pick(random, world.names) as string;
  if (chance(random, 0.4) && second !== victim && run.canDoWithout([victim, second])) {
    world.node(second).crashAfter(below(random, 60));
    watchForCrash(run, second);
  }

  run.load(3);
  for (const name of world.names) run.send(name, 3);
  world.runFor(200 + below(random, 100));

  // In half of the runs, also crash the member that leads the next flush. `isDoomed` means that a member's crash is
  // already planned.
  const flushLeader = world.names.find((name) => world.state(name) === 'running' && !world.node(name).isDoomed);
  if (chance(random, 0.5) && flushLeader !== undefined && run.canDoWithout([flushLeader])) {
    world.node(flushLeader).crashAfter(below(random, 20));
    watchForCrash(run, flushLeader);
  }
  world.runFor(options.durationMs);
  return run.finish();
}

/** Starts with one member. The others join, alone or in groups, while all members are sending. */
export function joinRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  run.found(world.names.slice(0, 1));
  run.load(5);
  let joined = 1;
  while (joined < world.names.length) {
    const size = 1 + below(random, world.names.length - joined);
    run.join(...world.names.slice(joined, joined + size));
    joined += size;
    world.runFor(below(random, options.durationMs / 2));
  }
  world.runFor(options.durationMs / 2);
  return run.finish();
}

/**
 * Cuts the path between two members, in one or both directions, while everyone else can still reach both. The authority
 * then removes one of the two, and the remaining members must make progress although the path stays broken. Runs with
 * an even seed use a sequencer.
 */
export function brokenPathRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun({ ...options, ...(Number(options.seed) % 2 === 0 && { sequencer: 'all' }) });
  const { world, random, authority } = run;
  run.found();
  world.runFor(1_000);
  run.load(5);
  world.runFor(below(random, 200));

  const [one, other] = sample(random, world.names, 2);
  if (one === undefined || other === undefined) return run.finish();
  run.count('path.broken');
  world.network.cut({ from: one, to: other });
  if (chance(random, 0.7)) world.network.cut({ from: other, to: one });
  // Issue a view with the same members. Its flush may get stuck on the broken path.
  if (chance(random, 0.5)) authority.change({});
  world.runFor(below(random, options.durationMs));

  const removed = chance(random, 0.5) ? one : other;
  if (!run.canDoWithout([removed])) return run.finish();
  authority.change({ remove: [world.node(removed).id] });

  // The others must install the new view and deliver more. `position` counts the messages that the group has delivered.
  const rest = world.names.filter((name) => name !== removed).map((name) => world.node(name).group);
  const position = Math.max(...rest.map((group) => group.statistics().position));
  const continues = (): boolean =>
    rest.every((group) => group.view?.number === authority.view.number && group.statistics().position > position);
  run.wait(continues, 20_000, 50);
  if (continues()) run.count('path.bypassed');
  else {
    run.violate(
      'progress',
      `The members do not continue without ${removed}, which ${removed === one ? other : one} cannot reach.`,
    );
  }
  return run.finish();
}

/** Runs a fixed group under load. The only faults are those of the `network` option, such as loss. */
export function steadyOrderingRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  run.found();
  run.load(5);
  run.world.runFor(options.durationMs);
  return run.finish();
}

/**
 * The types of message at which `stepRun` crashes a member. The types before `state` order messages within a view, and
 * the rest belong to a flush. `flushSteps` depends on this order.
 */
export const orderingSteps = [
  'data', // A batch of messages, called a "round".
  'propose', // A receiver proposes a place in the total order for a round.
  'final', // The sender announces the agreed place.
  'ack', // A receiver reports how far it has got.
  'stable', // The sender announces which rounds all members have delivered.
  'state', // A member tells the leader of the flush what it has received.
  'request', // The leader asks for a missing `state`.
  'prepare', // The leader announces which rounds the old view delivers.
  'fetch', // A member asks for those that it lacks.
  'refill', // The response to `fetch`.
  'ready', // A member has them all.
  'install', // The leader tells the members to switch to the new view.
] as const;

/** Like `orderingSteps`, but for a group with a sequencer. The types of a flush begin at `able`. */
export const sequencerSteps = [
  'data',
  'submit', // A member hands messages to the sequencer.
  'ack',
  'stable',
  'able', // A member tells the leader of the flush that it supports a sequencer.
  'state',
  'request',
  'prepare',
  'fetch',
  'refill',
  'ready',
  'install',
] as const;

/** The types of message that are sent only during a flush. */
const flushSteps: ReadonlySet<string> = new Set([...orderingSteps.slice(5), ...sequencerSteps.slice(4)]);

/**
 * Crashes a member in the middle of a "step", that is, while it sends one type of protocol message. The seed selects
 * the step, and how many messages of that type the member sends before it crashes. The report counts these crashes as
 * `step.NAME`, so a test can verify that every step was hit.
 */
export function stepRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  const point = Number(options.seed);
  const steps = options.sequencer === undefined ? orderingSteps : sequencerSteps;
  const step = steps[point % steps.length] as string;
  const sentBeforeCrash = Math.floor(point / steps.length) % (2 * world.names.length);

  // The last member joins late, so that its view needs a flush.
  const late = world.names.at(-1) as string;
  run.found(world.names.slice(0, -1));
  world.runFor(1_000);
  run.load(3);
  world.runFor(below(random, 100));

  // Lose some messages, so that the flush has to recover them with `fetch` and `refill`.
  if (flushSteps.has(step)) world.network.set({ loss: 0.05 + below(random, 25) / 100 });
  const cancelCrash = planCrashAtStep(run, step, sentBeforeCrash);
  for (const name of world.names.slice(0, -1)) run.send(name, 3);
  if (flushSteps.has(step)) {
    world.runFor(below(random, 30));
    const extraVictim = world.names[below(random, world.names.length - 1)] as string;
    // The join below starts a flush. In half of the runs, add a crash, which starts another.
    if (chance(random, 0.5) && run.canDoWithout([extraVictim])) {
      world.node(extraVictim).crashAfter(below(random, 8));
      watchForCrash(run, extraVictim);
    }
    run.join(late);
  }
  world.runFor(options.durationMs);
  if (world.state(late) === 'running' && !run.authority.has(world.node(late).id)) run.join(late);
  world.runFor(options.durationMs / 2);
  cancelCrash();
  return run.finish();
}

/**
 * Plans a crash of the first member that sends a message of type `step` and that the group can do without. The member
 * sends `sentBeforeCrash` such messages, and crashes instead of sending the next. Returns a function that cancels the
 * plan.
 */
function planCrashAtStep(run: OrderingRun, step: string, sentBeforeCrash: number): () => void {
  const { world } = run;
  let victim: string | undefined;
  let sendsLeft = sentBeforeCrash;
  let isCancelled = false;
  for (const name of world.names) {
    // The member calls `isLast` before each send, and crashes instead if it returns true.
    world.node(name).isLast = (kind) => {
      if (isCancelled || kind !== step || (victim !== undefined && victim !== name)) return false;
      if (victim === undefined) {
        if (!run.canDoWithout([name])) return false;
        victim = name;
        watchForCrash(run, name);
      }
      if (sendsLeft-- > 0) return false;
      // Check again, because another member may have failed since the victim was chosen.
      if (!run.canDoWithout([name])) return false;
      run.count(`step.${step}`);
      return true;
    };
  }
  return () => {
    isCancelled = true;
  };
}
