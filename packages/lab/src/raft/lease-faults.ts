import { below, chance, pick, type Millis } from '@grp/core';
import type { ChaosTarget } from '../engine/chaos.ts';

/** The parts of a run that these faults need. */
export interface LeaseTarget extends ChaosTarget {
  readonly servers: readonly string[];
  leader(): string | undefined;
  crash(name: string, kind: 'process' | 'host'): void;
  restart(name: string): void;
  handOver(to: string): void;
}

/** Leases allow for clocks that differ in speed by a tenth. */
const slowest = 0.95;
const fastest = 1.05;

type Strain = (run: LeaseTarget, leader: string, others: readonly string[]) => Iterable<Millis> | void;

/** In each of these moments, another server may soon lead, while clients still reach the old leader. */
const strains: readonly Strain[] = [
  /** The others elect a new leader as soon as they may. */
  function isolate({ world: { network } }, leader, others) {
    network.cut({ from: leader, to: others });
    network.cut({ from: others, to: leader });
  },
  /** The leader's requests get lost, but it still receives late responses to earlier ones. */
  function* respondLate({ world, random }, leader, others) {
    world.network.set({ delay: 60 + below(random, 100) }, { from: others, to: leader });
    yield 300;
    world.network.cut({ from: leader, to: others });
  },
  function pause({ world }, leader) {
    world.pause(leader);
  },
  /** One server loses the leader, and asks the others for votes. */
  function separate({ world, random }, leader, others) {
    const candidate = pick(random, others) as string;
    world.network.cut({ from: leader, to: candidate });
    world.network.cut({ from: candidate, to: leader });
  },
  /** The same, and the others restart meanwhile. */
  function* restartVoters(run, leader, others) {
    const { world, random } = run;
    const candidate = pick(random, others) as string;
    world.network.cut({ from: leader, to: candidate });
    yield 200 + below(random, 100);
    world.network.cut({ from: leader, to: others });
    for (const name of others) {
      if (name === candidate) continue;
      run.crash(name, chance(random, 0.5) ? 'host' : 'process');
      run.restart(name);
    }
  },
  function handOver(run, _, others) {
    run.handOver(pick(run.random, others) as string);
  },
];

/**
 * Tries again and again to get a second leader while the first one believes in its lease. Let the returned times pass one
 * after the other.
 */
export function* strainLeases(run: LeaseTarget, durationMs: Millis): Iterable<Millis> {
  const { world, random, servers } = run;
  for (const endsAt = world.now + durationMs; world.now < endsAt && !run.hasViolations;) {
    yield 200 + below(random, 400);
    const leader = run.leader();
    if (leader === undefined) continue;
    const others = servers.filter((name) => name !== leader);
    for (const name of servers) world.setClock(name, { rate: name === leader ? slowest : fastest });
    yield* (pick(random, strains) as Strain)(run, leader, others) ?? [];
    yield 250 + below(random, 300);
    world.network.heal();
    world.network.reset();
    if (world.state(leader) === 'paused') world.resume(leader);
  }
}

/**
 * Pauses the virtual machine of the leader with its clock. When it continues, clients reach it before the other servers
 * do. Other clocks jump ahead. No lease can allow for this.
 */
export function* stopClocks(run: LeaseTarget, durationMs: Millis): Iterable<Millis> {
  const { world, random, servers } = run;
  for (const endsAt = world.now + durationMs; world.now < endsAt && !run.hasViolations;) {
    yield 200 + below(random, 400);
    const leader = run.leader();
    if (leader === undefined) continue;
    const others = servers.filter((name) => name !== leader);
    world.pause(leader);
    world.setClock(leader, { rate: 1e-6 });
    world.network.cut({ from: leader, to: others });
    world.network.cut({ from: others, to: leader });
    yield 250 + below(random, 300);
    world.setClock(leader, { rate: 1 });
    world.resume(leader);
    yield 200;
    world.network.heal();
    if (chance(random, 0.5)) continue;
    const other = pick(random, servers) as string;
    world.setClock(other, { rate: 500, jumpMs: (below(random, 3) - 1) * 3_600_000 });
    yield 1;
    world.setClock(other, { rate: 1 });
  }
}
