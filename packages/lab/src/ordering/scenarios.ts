import { below, chance, pick, sample } from '@grp/core';
import { chaos, cut, kindsOf, slowLine, type Faults } from '../engine/chaos.ts';
import type { RunReport } from '../engine/run.ts';
import { OrderingRun, type OrderingRunOptions } from './run.ts';

interface OrderingScenarioOptions extends OrderingRunOptions {
  /** Virtual ms of faults. */
  readonly durationMs: number;
}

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
  line(run, name) {
    slowLine(0.3, [12_500, 125_000])(run, name);
    if (run.running().includes(name)) run.world.node(name).send(below(run.random, 30_000));
  },
} satisfies Faults<OrderingRun, string>;

/**
 * Random crashes, restarts, leaves, pauses, partitions, slow lines and false exclusions under load and loss. In the end,
 * the faults stop.
 */
export function orderingChaosRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  const all = kindsOf<keyof typeof faults>(faults);
  const kinds = sample(random, all, 1 + below(random, all.length));
  const founders = 1 + below(random, world.names.length);
  run.found(world.names.slice(0, founders));
  run.load(2 + below(random, 30));
  for (const name of world.names.slice(founders)) {
    world.at(below(random, options.durationMs), () => {
      if (world.state(name) === 'running' && !run.authority.has(world.node(name).id)) run.join(name);
    });
  }
  chaos(run, { durationMs: options.durationMs, faults, kinds, pauseMs: () => 20 + below(random, 500) });
  return run.finish();
}

// Half of all crashes happen after a number of datagrams, and so often in the middle of a step.
function crash(run: OrderingRun, name: string): void {
  const subject = run.world.node(name);
  if (chance(run.random, 0.5)) {
    run.crash(name, chance(run.random, 0.3) ? 'host' : 'process');
    return;
  }
  subject.crashAfter(below(run.random, 12));
  awaitDeath(run, name);
}

/** Waits for a planned crash, so that the authority notices it. */
function awaitDeath(run: OrderingRun, name: string): void {
  const { world } = run;
  const subject = world.node(name);
  const check = (): void => {
    if (subject.isAlive) world.at(world.now + 20, check);
    else if (world.state(name) === 'crashed') run.noticeCrash(subject.id);
  };
  check();
}

// The side without the authority receives no views; the other side continues without it.
function splitFromAuthority(run: OrderingRun): void {
  const { world, random, authority } = run;
  if (chance(random, 0.5)) {
    world.network.heal();
    authority.limit(() => true);
    readmit(run);
    return;
  }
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

/** Excludes a healthy member, as a wrong tracker would, and adds the same process again. */
function exclude(run: OrderingRun, name: string): void {
  const { world, authority } = run;
  readmit(run);
  if (world.state(name) !== 'running' || !run.canDoWithout([name])) return;
  run.count('exclude.false');
  authority.change({ remove: [world.node(name).id] });
}

function readmit(run: OrderingRun): void {
  const { authority } = run;
  const missing = run.running().filter((name) => !authority.has(run.world.node(name).id));
  if (missing.length > 0) run.join(...missing);
}

/**
 * One member crashes after a given number of datagrams, while all members send. The seed selects the member and the
 * number, so that members crash at every step of the protocol. Often a second member and the leader of the next flush
 * crash, too.
 */
export function crashPointRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  const point = Number(options.seed);
  run.found();
  world.runFor(1_000);
  const victim = world.names[point % world.names.length] as string;
  world.node(victim).crashAfter(Math.floor(point / world.names.length) % 60);
  awaitDeath(run, victim);
  const second = pick(random, world.names) as string;
  if (chance(random, 0.4) && second !== victim && run.canDoWithout([victim, second])) {
    world.node(second).crashAfter(below(random, 60));
    awaitDeath(run, second);
  }
  run.load(3);
  for (const name of world.names) run.send(name, 3);
  world.runFor(200 + below(random, 100));
  // In every second run, the leader of the next flush crashes during it.
  const next = world.names.find((name) => world.state(name) === 'running' && !world.node(name).isDoomed);
  if (chance(random, 0.5) && next !== undefined && run.canDoWithout([next])) {
    world.node(next).crashAfter(below(random, 20));
    awaitDeath(run, next);
  }
  world.runFor(options.durationMs);
  return run.finish();
}

/** Members join, alone or several at a time, while all send. */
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
 * The path between two members breaks, in one direction or both, while all others reach both. The authority removes one
 * of the two, and the rest must continue although the path stays broken. Every second seed has a sequencer.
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
  // A change of the view that may need this path.
  if (chance(random, 0.5)) authority.change({});
  world.runFor(below(random, options.durationMs));
  const removed = chance(random, 0.5) ? one : other;
  if (!run.canDoWithout([removed])) return run.finish();
  authority.change({ remove: [world.node(removed).id] });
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

/** Only faults of the network. */
export function steadyOrderingRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  run.found();
  run.load(5);
  run.world.runFor(options.durationMs);
  return run.finish();
}

/** All messages of the protocol: first those that order messages, then those that change a view. */
export const orderingSteps = [
  'data',
  'propose',
  'final',
  'ack',
  'stable',
  'state',
  'request',
  'prepare',
  'fetch',
  'refill',
  'ready',
  'install',
] as const;

/** The same for a group with a sequencer. */
export const sequencerSteps = [
  'data',
  'submit',
  'ack',
  'stable',
  'able',
  'state',
  'request',
  'prepare',
  'fetch',
  'refill',
  'ready',
  'install',
] as const;

/** Messages that are only sent during a change of the view. */
const flushSteps: ReadonlySet<string> = new Set([...orderingSteps.slice(5), ...sequencerSteps.slice(4)]);

/**
 * The first member that takes a given step of the protocol crashes in it, after it has sent none, one, two … of the
 * messages of this step. The seed selects the step and the number. `step.NAME` counts these crashes.
 */
export function stepRun(options: OrderingScenarioOptions): RunReport {
  const run = new OrderingRun(options);
  const { world, random } = run;
  const point = Number(options.seed);
  const steps = options.sequencer === undefined ? orderingSteps : sequencerSteps;
  const step = steps[point % steps.length] as string;
  const copies = Math.floor(point / steps.length) % (2 * world.names.length);
  // The last member joins late, so that its view needs a flush.
  const late = world.names.at(-1) as string;
  run.found(world.names.slice(0, -1));
  world.runFor(1_000);
  run.load(3);
  world.runFor(below(random, 100));
  // Loss, so that members miss messages which the flush must fetch and refill.
  if (flushSteps.has(step)) world.network.set({ loss: 0.05 + below(random, 25) / 100 });
  const spare = aim(run, step, copies);
  for (const name of world.names.slice(0, -1)) run.send(name, 3);
  if (flushSteps.has(step)) {
    world.runFor(below(random, 30));
    const first = world.names[below(random, world.names.length - 1)] as string;
    // A flush starts when a member crashes, and when one joins.
    if (chance(random, 0.5) && run.canDoWithout([first])) {
      world.node(first).crashAfter(below(random, 8));
      awaitDeath(run, first);
    }
    run.join(late);
  }
  world.runFor(options.durationMs);
  if (world.state(late) === 'running' && !run.authority.has(world.node(late).id)) run.join(late);
  world.runFor(options.durationMs / 2);
  spare();
  return run.finish();
}

/** Crashes the first member at this step that the others do not need. The returned function cancels this. */
function aim(run: OrderingRun, step: string, copies: number): () => void {
  const { world } = run;
  let victim: string | undefined;
  let left = copies;
  let isOver = false;
  for (const name of world.names) {
    world.node(name).isLast = (kind) => {
      if (isOver || kind !== step || (victim !== undefined && victim !== name)) return false;
      if (victim === undefined) {
        if (!run.canDoWithout([name])) return false;
        victim = name;
        awaitDeath(run, name);
      }
      if (left-- > 0) return false;
      if (!run.canDoWithout([name])) return false;
      run.count(`step.${step}`);
      return true;
    };
  }
  return () => {
    isOver = true;
  };
}
