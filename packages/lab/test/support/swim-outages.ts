import { below, fraction, pick, sample } from '@grp/core/internal';
import type { World } from '@grp/sim';
import type { Swim, SwimConfig } from '@grp/swim';
import { createSwimCluster, isConverged } from '../../src/swim/cluster.ts';

interface ClusterOptions {
  readonly seed: number;
  readonly nodeCount: number;
  readonly config?: Partial<SwimConfig>;
}

/** One list declares one member down. */
interface Verdict {
  readonly at: number;
  readonly observer: string;
  readonly member: string;
}

/** A complete cluster at a random point of its probe schedule, and its verdicts from then on. */
function formed(options: ClusterOptions): { readonly world: World<Swim>; readonly verdicts: readonly Verdict[] } {
  const verdicts: Verdict[] = [];
  const world = createSwimCluster({
    ...options,
    onEvent({ at, observer, event }) {
      if (event.type === 'down') verdicts.push({ at, observer, member: event.member.name });
    },
  });
  while (!isConverged(world)) world.runFor(100);
  world.runFor(2_000 + below(world.random, 10_000));
  return { world, verdicts };
}

/** `host`: nothing responds. `process`: the host refuses connections. `frozen`: it accepts them. */
export const failureKinds = ['host', 'process', 'frozen', 'mixed'] as const;

interface OutageOptions extends ClusterOptions {
  readonly failures: number;
  readonly kind: (typeof failureKinds)[number];
  readonly loss?: number;
  /** Default: random ones. */
  readonly victims?: readonly string[];
  /** What happens before the failures. */
  readonly before?: (world: World<Swim>) => void;
}

/** From now on, the event loop of this member blocks for `blockMs()` after each `gapMs()`. */
function blockRepeatedly(world: World<Swim>, name: string, blockMs: () => number, gapMs: () => number): void {
  const block = (): void => {
    const ms = blockMs();
    if (world.state(name) === 'running') {
      world.pause(name);
      world.at(world.now + ms, () => world.resume(name));
    }
    world.at(world.now + ms + gapMs(), block);
  };
  world.at(world.now + below(world.random, 1_000), block);
}

/** All event loops block for 100 ms each second. There are two false alarms, 6 to 15 s apart. */
function busyWithFalseAlarms(world: World<Swim>): void {
  for (const name of world.names) {
    blockRepeatedly(
      world,
      name,
      () => 100,
      () => 800 + below(world.random, 200),
    );
  }
  world.runFor(1_000);
  causeFalseAlarm(world);
  world.runFor(5_500 + below(world.random, 8_000));
  causeFalseAlarm(world);
  world.runFor(500 + below(world.random, 9_500));
}

/** One member pauses until it is suspected, and refutes. */
function causeFalseAlarm(world: World<Swim>): void {
  const running = world.names.filter((name) => world.state(name) === 'running');
  const [slow = '', witness = ''] = sample(world.random, running, 2);
  const isSuspected = (): boolean =>
    world
      .node(witness)
      .members()
      .some(({ name, status }) => name === slow && status !== 'alive');
  world.pause(slow);
  while (!isSuspected()) world.runFor(50);
  world.resume(slow);
}

/** A trial of the time bound in a busy service: 20 or 50 members, 0 or 3 % loss, and one to three hosts lose power. */
export function measureBusyOutage(seed: number): ReturnType<typeof measureOutage> {
  const nodeCount = seed % 2 === 0 ? 20 : 50;
  const loss = seed % 4 < 2 ? 0 : 0.03;
  return measureOutage({ seed, nodeCount, loss, failures: 1 + (seed % 3), kind: 'host', before: busyWithFalseAlarms });
}

/**
 * Members fail at the same time. Returns how long the slowest of them took to be down in one list and in all lists
 * (Infinity: more than a minute), and the verdicts about the survivors.
 */
export function measureOutage({ failures, kind, loss = 0, before, ...options }: OutageOptions) {
  const { world, verdicts } = formed(options);
  const victims = options.victims ?? sample(world.random, world.names, failures);
  const survivorCount = options.nodeCount - failures;
  world.network.set({ loss });
  before?.(world);
  const failedAt = world.now;
  for (const name of victims) {
    const how = kind === 'mixed' ? pick(world.random, ['host', 'process', 'frozen'] as const) : kind;
    if (how === 'frozen') world.pause(name);
    else world.crash(name, how);
  }
  const timesOf = (name: string): readonly number[] =>
    verdicts.filter(({ member }) => member === name).map(({ at }) => at - failedAt);
  const isKnown = (name: string): boolean => timesOf(name).length >= survivorCount;
  while (!victims.every(isKnown) && world.now - failedAt < 60_000) world.runFor(500);
  return {
    firstMs: Math.max(...victims.map((name) => Math.min(...timesOf(name)))),
    lastMs: victims.every(isKnown) ? Math.max(...victims.flatMap(timesOf)) : Infinity,
    falseAlarms: verdicts.filter(({ member }) => !victims.includes(member)).length,
  };
}

/** Disturbs a cluster without a crash. Returns the members whose verdicts are right, because they were cut off. */
type Disturbance = (world: World<Swim>) => readonly string[];

const losing =
  (loss: number): Disturbance =>
  (world) => {
    world.network.set({ loss });
    world.runFor(120_000);
    return [];
  };

/** Fifteen times, a random number of members pause together. */
const pausing =
  (ms: number): Disturbance =>
  (world) => {
    for (let turn = 0; turn < 15; turn++) {
      const paused = sample(world.random, world.names, 1 + below(world.random, world.names.length - 1));
      for (const name of paused) world.pause(name);
      world.runFor(ms);
      for (const name of paused) world.resume(name);
      world.runFor(3_000 + below(world.random, 2_000));
    }
    return [];
  };

/** Four times a second, a member pauses for up to 1.5 s, while 10 % of the datagrams are lost. */
const overloading: Disturbance = (world) => {
  world.network.set({ loss: 0.1 });
  for (let turn = 0; turn < 400; turn++) {
    const name = pick(world.random, world.names) as string;
    if (world.state(name) === 'running') {
      world.pause(name);
      world.at(world.now + below(world.random, 1_500), () => world.resume(name));
    }
    world.runFor(below(world.random, 500));
  }
  return [];
};

/** For six minutes, each member stalls for 0.6 s every 4 s. Both are averages of exponential distributions. */
export const stalling: Disturbance = (world) => {
  const random = world.random.fork('stalls');
  const around = (meanMs: number) => (): number => Math.ceil(-meanMs * Math.log(1 - fraction(random)));
  for (const name of world.names) blockRepeatedly(world, name, around(600), around(3_400));
  world.runFor(360_000);
  return [];
};

/** Five times, one member is cut off. The others must not declare each other down when it returns. */
const cutting =
  (ms: number): Disturbance =>
  (world) => {
    for (let turn = 0; turn < 5; turn++) {
      world.network.partition(['n1'], world.names.slice(1));
      world.runFor(ms);
      world.network.heal();
      world.runFor(15_000);
    }
    return ['n1'];
  };

export const disturbances = {
  '25 % loss': losing(0.25),
  '40 % loss': losing(0.4),
  '60 % loss': losing(0.6),
  '75 % loss': losing(0.75),
  overload: overloading,
  'pauses of 1 s': pausing(1_000),
  'pauses of 2 s': pausing(2_000),
  'pauses of 3.5 s': pausing(3_500),
  'one member cut off for 3 s': cutting(3_000),
  'one member cut off for 6 s': cutting(6_000),
} satisfies Record<string, Disturbance>;

/** How often a list declares a running member down. */
export function countFalseAlarms(disturb: Disturbance, options: ClusterOptions): number {
  const { world, verdicts } = formed(options);
  const excused = disturb(world);
  return verdicts.filter(({ observer, member }) => !excused.includes(observer) && !excused.includes(member)).length;
}

/** Turns off the rules for outages. */
export const withoutOutageRules: Partial<SwimConfig> = { sweepMembersMax: 0 };
