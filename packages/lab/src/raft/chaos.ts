// The chaos scenario of `grp sim run raft`. It injects random faults into a simulated Raft group (run.ts) while clients
// read and write, then ends all faults and requires the group to recover.
//
// The seed selects not only the sequence of faults but also the character of the run: which kinds of faults occur,
// whether the network is slow enough to cause constant elections, and whether client sessions get evicted.
import type { Millis } from '@grp/core';
import { below, chance, pick, sample } from '@grp/core/internal';
import type { MembershipStep, RaftConfig } from '@grp/raft';
import { sessionRules } from '@grp/raft/internal';
import { seededRandom } from '@grp/sim/internal';
import { chaos, cut, kindsOf, partition, slowLine, type Faults } from '../engine/chaos.ts';
import { RaftRun, smallLimits, type RaftRunOptions, type RaftRunReport } from './run.ts';

const faults = {
  crash: (run) => run.crash(victim(run), chance(run.random, 0.5) ? 'host' : 'process'),
  pause: (run, name) => (run.world.state(name) === 'paused' ? run.world.resume(name) : run.world.pause(victim(run))),
  cut: cut(0.4),
  partition: partition(0.4),
  loss: ({ world: { network }, random }) =>
    network.set({ loss: below(random, 3) / 10, duplication: below(random, 2) / 10, reorder: below(random, 3) / 10 }),
  skew: ({ world, random }, name) => world.setClock(name, { rate: 0.96 + below(random, 9) / 100 }),
  disk: (run) => harmDisk(run, victim(run)),
  space: (run) => fillDisk(run, victim(run)),
  membership: changeMembership,
  transfer: (run, name) => run.handOver(chance(run.random, 0.5) ? name : undefined),
  rot,
  // The kind `aimed` crashes servers at critical moments, such as just after a vote. `raftChaosRun` sets that up. This
  // entry only adds ordinary crashes, which cause the elections in which those votes are cast.
  aimed: (run) => chance(run.random, 0.3) && run.crash(victim(run), 'host'),
  // The bandwidths are low because the messages of a run are about a thousandth the size of the largest real ones.
  line: slowLine(0.3, [2_000, 12_500, 125_000]),
} satisfies Faults<RaftRun, string>;

/** A kind of fault that `raftChaosRun` can inject. */
export type RaftChaosKind = keyof typeof faults;
/** All kinds of faults that `raftChaosRun` can inject. Each seed uses a subset. */
export const raftChaosKinds = kindsOf<RaftChaosKind>(faults);

/** Options of `raftChaosRun`. */
export interface RaftChaosOptions extends RaftRunOptions {
  /** How long faults are injected, in virtual ms. */
  readonly durationMs: number;
  /** The kinds of faults from which the seed chooses (default: all). */
  readonly kinds?: readonly RaftChaosKind[];
}

/**
 * Runs a simulated Raft group under random faults, and returns what the checkers found. When the faults end, the group
 * must serve every client again within 20 virtual seconds.
 */
export function raftChaosRun(options: RaftChaosOptions): RaftRunReport {
  const { nodeCount } = options;
  const kinds = chooseKinds(options);
  // Membership changes need servers to add, so start two extra servers outside the group.
  const spare = kinds.includes('membership') ? 2 : 0;
  const timing = timingOf(options.seed);
  const config = { ...smallLimits, takeoverStableMs: 1_000, ...timing.config, ...options.config };
  const run = new RaftRun({
    ...sessionsOf(options.seed),
    ...options,
    config,
    nodeCount: nodeCount + spare,
    voterCount: nodeCount,
  });
  const { world, random } = run;
  if (kinds.includes('aimed')) {
    for (const moment of ['vote-sent', 'synced', 'leader-appended'] as const) {
      if (chance(random, 0.7)) {
        // Votes are much rarer than syncs and appends, so they get a much higher probability.
        run.moments.set(moment, moment === 'vote-sent' ? 0.3 : 0.003 + below(random, 10) / 1_000);
      }
    }
  }
  if (timing.delayMs > 0) {
    world.network.set({ delay: { medianMs: timing.delayMs, sigma: 1 } });
    run.count('delay');
  }
  const endsAt = world.now + options.durationMs;
  world.runFor(below(random, 1_500));
  chaos(run, {
    durationMs: endsAt - world.now,
    faults,
    kinds,
    pauseMs: () => 20 + below(random, chance(random, 0.3) ? 100 : 900),
    pass(ms) {
      world.runFor(ms);
      for (const name of world.names) if (world.state(name) === 'crashed' && chance(random, 0.35)) run.restart(name);
    },
  });
  if (!run.hasViolations) run.figure('calmMs', run.settle(20_000));
  return run.finish();
}

/** Chooses up to six kinds of faults for this seed (swarm testing), because faults can mask each other's effects. */
function chooseKinds({ seed, kinds: possible = raftChaosKinds }: RaftChaosOptions): readonly RaftChaosKind[] {
  const random = seededRandom(seed).fork('kinds');
  const kinds = sample(random, possible, 1 + below(random, Math.min(possible.length, 6)));
  // Do not combine disk corruption with membership changes. A change could remove the only server that still has an
  // intact copy of an entry, and Raft cannot survive that.
  return kinds.includes('rot') && kinds.length > 1 ? kinds.filter((kind) => kind !== 'membership') : kinds;
}

/**
 * For about a third of the seeds, slows the network and shortens the election timeouts until the two are comparable.
 * The resulting elections make logs diverge more in seconds than they otherwise would in hours. The network becomes
 * fast again when the faults end.
 */
function timingOf(seed: number | string): { readonly delayMs: Millis; readonly config: Partial<RaftConfig> } {
  const random = seededRandom(seed).fork('temper');
  if (!chance(random, 0.35)) return { delayMs: 0, config: {} };
  const config = {
    heartbeatMs: 15,
    electionTimeoutMs: 50 + below(random, 100),
    electionJitterMs: 60,
    quorumTimeoutMs: 400,
    preVote: chance(random, 0.5),
    checkQuorum: chance(random, 0.5),
    priorityElections: chance(random, 0.5),
  };
  return { delayMs: 2 + below(random, 25), config };
}

/** Chooses the leader 40% of the time, and otherwise a random server. */
function victim(run: RaftRun): string {
  const leader = run.leader();
  return leader !== undefined && chance(run.random, 0.4) ? leader : (pick(run.random, run.world.names) as string);
}

/** Makes a server's disk slow, hang or fail. If `{}` is picked, the disk becomes healthy again. */
function harmDisk(run: RaftRun, name: string): void {
  const { random, world } = run;
  if (world.state(name) !== 'running') return;
  const fault = pick(random, [{ slowMs: 100 }, { slowMs: 20 }, { hangs: true }, { fails: true }, {}, {}]) ?? {};
  run.storage(name).setTrouble(fault);
  for (const kind of Object.keys(fault)) run.count(`disk-${kind}`);
}

/** Tells a server either that its disk is nearly full, or that it has space again. */
function fillDisk(run: RaftRun, name: string): void {
  const { random, world } = run;
  if (world.state(name) !== 'running') return;
  const isLow = chance(random, 0.5);
  if (isLow) run.count('disk-full');
  world.node(name).replica.setLowOnSpace(isLow);
}

/** Asks the leader for one membership change that consists of a few random steps. */
function changeMembership(run: RaftRun): void {
  const { random, world } = run;
  const leader = run.leader();
  if (leader === undefined) return;
  const { replica } = world.node(leader);
  const { voters, learners } = replica.status().configuration;
  const steps: MembershipStep[] = [];
  const outsiders = world.names.filter((name) => !voters.includes(name) && !learners.includes(name));
  for (let step = 1 + below(random, 3); step > 0; step--) {
    const outsider = pick(random, outsiders);
    const learner = pick(random, learners);
    const voter = pick(random, voters) as string;
    const choice = below(random, 4);
    if (choice === 0 && outsider !== undefined) steps.push({ type: 'add-learner', id: outsider });
    else if (choice === 1 && learner !== undefined) steps.push({ type: 'promote', id: learner });
    else if (choice === 2 && voters.length > 3) {
      steps.push({ type: chance(random, 0.5) ? 'remove' : 'demote', id: voter });
    } else if (choice === 3 && learner !== undefined && voters.length > 2) {
      steps.push({ type: 'promote', id: learner }, { type: 'remove', id: voter });
    }
  }
  // Keep only the first step for each server, because two steps could undo each other.
  const distinct = steps.filter(({ id }, index) => steps.findIndex((other) => other.id === id) === index);
  if (distinct.length === 0) return;
  replica.change(distinct, ({ type }) => run.count(type === 'done' ? 'changed' : 'not-changed'));
}

/**
 * Crashes a server and corrupts its disk (bit rot). Only a minority of the disks may be corrupt at a time, so that an
 * intact copy of every acknowledged entry remains.
 */
function rot(run: RaftRun): void {
  const { world, random, rotten } = run;
  const minority = Math.floor((world.names.length - 1) / 2);
  const name = pick(random, world.names) as string;
  if (rotten.size >= minority || rotten.has(name)) return;
  run.crash(name, 'host');
  run.rot(name);
}

/**
 * For every third seed, limits the session table to one session, so that each new session evicts the previous one. This
 * tests requests that arrive after their session has expired.
 */
function sessionsOf(seed: number | string): Pick<RaftChaosOptions, 'sessionRules'> {
  return Number(seed) % 3 === 0
    ? { sessionRules: { ...sessionRules, limits: { sessionsMax: 1, resultBytesMax: 1_024 } } }
    : {};
}
