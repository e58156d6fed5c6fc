// Faults that try to provoke stale reads under Raft's leader lease. A leader with a lease serves reads without asking
// the other servers, which is safe only as long as they cannot have elected a successor. The scenarios of Raft and of
// the file store both use these faults.
//
// `strainLeases` and `stopClocks` are generators that yield durations. The caller must advance the simulation by each
// duration before it resumes the generator. This lets both synchronous and asynchronous simulations use them.
import type { Millis } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import type { ChaosTarget } from '../engine/chaos.ts';

/** The parts of a run that these faults need. */
export interface LeaseTarget extends ChaosTarget {
  readonly servers: readonly string[];
  leader(): string | undefined;
  crash(name: string, kind: 'process' | 'host'): void;
  restart(name: string): void;
  handOver(to: string): void;
}

/** The extreme clock rates. They differ by 0.1, which is the default of `clockDriftMax`. */
const slowest = 0.95;
const fastest = 1.05;

/** One way to put a lease at risk. If it takes time, it yields the durations to wait. */
type Strain = (run: LeaseTarget, leader: string, others: readonly string[]) => Iterable<Millis> | void;

/** Each strain creates a situation in which another server may soon lead, while clients still reach the old leader. */
const strains: readonly Strain[] = [
  /** Cuts the leader off, so that the others elect a new leader as early as they may. */
  function isolate({ world: { network } }, leader, others) {
    network.cut({ from: leader, to: others });
    network.cut({ from: others, to: leader });
  },
  /**
   * Drops the leader's requests while late responses to earlier ones still arrive. A lease that counted from the
   * arrival of a response would last too long.
   */
  function* respondLate({ world, random }, leader, others) {
    world.network.set({ delay: 60 + below(random, 100) }, { from: others, to: leader });
    yield 300;
    world.network.cut({ from: leader, to: others });
  },
  function pause({ world }, leader) {
    world.pause(leader);
  },
  /** Cuts one follower off from the leader. It asks the others for votes, which they must refuse. */
  function separate({ world, random }, leader, others) {
    const candidate = pick(random, others) as string;
    world.network.cut({ from: leader, to: candidate });
    world.network.cut({ from: candidate, to: leader });
  },
  /**
   * Cuts one follower off from the leader, so that it starts asking for votes. Then cuts off the other followers too,
   * and restarts them. They forget when they last heard from the leader, but must still respect its lease.
   */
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
  /** Transfers the leadership. The successor does not wait for the lease to expire, so the leader must give it up. */
  function handOver(run, _, others) {
    run.handOver(pick(run.random, others) as string);
  },
];

/**
 * Repeatedly tries to get a second leader elected while the first still considers its lease valid. The clocks drift
 * only as much as leases tolerate, so any stale read is a bug.
 */
export function* strainLeases(run: LeaseTarget, durationMs: Millis): Iterable<Millis> {
  const { world, random, servers } = run;
  for (const endsAt = world.now + durationMs; world.now < endsAt && !run.hasViolations;) {
    yield 200 + below(random, 400);
    const leader = run.leader();
    if (leader === undefined) continue;
    const others = servers.filter((name) => name !== leader);
    // This is the worst case: the leader's lease expires late, and the others' election timers fire early.
    for (const name of servers) world.setClock(name, { rate: name === leader ? slowest : fastest });
    yield* (pick(random, strains) as Strain)(run, leader, others) ?? [];
    yield 250 + below(random, 300);
    world.network.heal();
    world.network.reset();
    if (world.state(leader) === 'paused') world.resume(leader);
  }
}

/**
 * Repeatedly freezes the leader together with its clock, as when a virtual machine is suspended. When the leader
 * resumes, clients can reach it for 200 ms before the other servers can. In half of the rounds, the clock of a random
 * server then jumps. No lease is safe under these faults, so they are for testing reads that do not rely on clocks.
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
    // Advance the monotonic clock by 500 ms within 1 ms, and move the wall clock by -1, 0 or 1 hour.
    world.setClock(other, { rate: 500, jumpMs: (below(random, 3) - 1) * 3_600_000 });
    yield 1;
    world.setClock(other, { rate: 1 });
  }
}
