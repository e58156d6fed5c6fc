// The scenarios of `grp sim run raft` that each test one situation, such as a leader crash or a slow link. The scenario
// that mixes faults at random is in chaos.ts.
//
// Each scenario builds a `RaftRun` (run.ts), whose clients and safety checkers are active throughout. It injects its
// fault, ends the fault, requires the group to recover, and returns the report. The report lists the failed checks
// ("violations") and the scenario's measurements ("figures").
//
// `world` is the simulator, and all times are virtual. `run.until` advances it until a condition holds, and records a
// violation if that takes too long. A crash of the kind `process` kills the process, and `host` is a power failure.
// `below(random, n)` draws a whole number from 0 to n - 1.
import type { Millis } from '@grp/core';
import { below, chance, pick, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { median } from '../engine/run.ts';
import { checkProgress, slowNode } from '../engine/slow-node.ts';
import { writeOf } from './client.ts';
import { strainLeases } from './lease-faults.ts';
import { RaftRun, smallLimits, type RaftRunOptions, type RaftRunReport } from './run.ts';

/** Starts a group and waits for its first election. */
function startWithLeader(options: RaftRunOptions): RaftRun {
  const run = new RaftRun(options);
  run.until(() => run.leader() !== undefined, 5_000, 'the first election');
  return run;
}

/** Ends all faults, checks that the group recovers, and returns the report. */
function settleAndFinish(run: RaftRun, withinMs = 10_000): RaftRunReport {
  run.settle(withinMs);
  return run.finish();
}

/**
 * Crashes the leader up to `kills` times, and measures each time how long it takes until a write succeeds again. The
 * report has the results in the figures `gapMedianMs` and `gapMaxMs`.
 */
export function leaderKillRun(options: RaftRunOptions & { readonly kills: number }): RaftRunReport {
  const run = startWithLeader(options);
  const { world, random } = run;
  const gaps: Millis[] = [];
  for (let kill = 0; kill < options.kills && !run.hasViolations; kill++) {
    world.runFor(1_000 + below(random, 500));
    const victim = run.leader();
    if (victim === undefined) continue;
    run.crash(victim, chance(random, 0.5) ? 'host' : 'process');
    gaps.push(measureGap(run, 5_000));
    world.runFor(below(random, 1_000));
    run.restart(victim);
  }
  reportGaps(run, gaps);
  return settleAndFinish(run);
}

/**
 * Transfers the leadership up to `transfers` times, as a leader does before it shuts down. Reports the same figures as
 * `leaderKillRun`.
 */
export function transferRun(options: RaftRunOptions & { readonly transfers: number }): RaftRunReport {
  const run = startWithLeader(options);
  const { world, random } = run;
  const gaps: Millis[] = [];
  for (let transfer = 0; transfer < options.transfers && !run.hasViolations; transfer++) {
    world.runFor(500 + below(random, 500));
    if (run.leader() === undefined) continue;
    run.handOver();
    gaps.push(measureGap(run, 5_000));
  }
  reportGaps(run, gaps);
  return settleAndFinish(run);
}

/**
 * Has clients read under the leader's lease while other servers try to take over. Half of the seeds disable pre-votes.
 * Independently, half of the seeds make the clients write rarely. This matters because, under frequent writes, a server
 * that is cut off soon lacks entries, and is refused votes regardless of the lease.
 */
export function leaseRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const random = seededRandom(options.seed).fork('lease');
  const config = { ...smallLimits, preVote: chance(random, 0.5), ...options.config };
  const run = new RaftRun({ reads: 'lease', pauseMs: chance(random, 0.5) ? 30 : 2_000, ...options, config });
  for (const ms of strainLeases(run, options.durationMs)) run.world.runFor(ms);
  return settleAndFinish(run, 30_000);
}

/**
 * Checks that leadership is stable. The scenario only slows down CPUs a little, so the term must not change once the
 * first leader is established.
 */
export function steadyRaftRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const run = startWithLeader(options);
  const { world, random } = run;
  world.runFor(500);
  // Under heavy loss, the group may have no leader whose stability could be checked.
  const first = run.leader();
  if (first === undefined) {
    if (!run.hasViolations) run.violate('stable leadership', 'the first leader did not last for 500 ms.');
    return run.finish();
  }
  const term = world.node(first).replica.status().term;
  for (const endsAt = world.now + options.durationMs; world.now < endsAt;) {
    world.setCpuMs(pick(random, world.names) as string, below(random, 3));
    world.runFor(500);
  }
  const leader = run.leader();
  const finalTerm = leader === undefined ? -1 : world.node(leader).replica.status().term;
  if (finalTerm !== term) run.violate('stable leadership', `term ${term} became ${finalTerm} without a fault.`);
  return settleAndFinish(run);
}

/** Repeatedly partitions the network, often by isolating the leader. A minority must not commit any write. */
export function partitionRaftRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const run = new RaftRun({ ...options, config: { ...smallLimits, ...options.config } });
  const { world, random } = run;
  for (const endsAt = world.now + options.durationMs; world.now < endsAt && !run.hasViolations;) {
    const leader = run.leader();
    const side = sample(random, world.names, 1 + below(random, world.names.length - 1));
    world.network.partition(leader !== undefined && chance(random, 0.5) ? [leader] : side);
    world.runFor(200 + below(random, 2_000));
    if (chance(random, 0.7)) world.network.heal();
    world.runFor(below(random, 1_500));
  }
  return settleAndFinish(run);
}

/** Repeatedly cuts the power of all servers at the same moment, under load, and restarts them one by one. */
export function powerCutRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const run = new RaftRun({ ...options, config: { ...smallLimits, ...options.config } });
  const { world, random } = run;
  for (const endsAt = world.now + options.durationMs; world.now < endsAt && !run.hasViolations;) {
    world.runFor(300 + below(random, 2_000));
    for (const name of world.names) run.crash(name, 'host');
    world.runFor(below(random, 300));
    for (const name of world.names) {
      world.runFor(below(random, 100));
      run.restart(name);
    }
    run.until(() => run.leader() !== undefined, 10_000, 'an election after a power cut');
  }
  return settleAndFinish(run);
}

/**
 * Gives one server, usually the leader, links that are too slow for the load. The others must keep serving writes, as
 * they would if that server were dead. The bandwidth and the writes are scaled down to a tenth of a realistic size.
 */
export function slowServerRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const run = startWithLeader({ pauseMs: 300, ...options, nodeCount: Math.max(3, options.nodeCount) });
  const { world, random } = run;
  world.runFor(below(random, 1_000));
  const slow = (chance(random, 0.7) ? run.leader() : undefined) ?? (pick(random, world.names) as string);
  // The huge queue makes messages wait instead of being dropped, as on a TCP connection.
  slowNode(run, slow, { bandwidth: 12_500, queueBytesMax: 1e9 });

  // The key is padded to make each write about 2 KB.
  const call = (succeed: () => void): void => {
    const leader = run.leader();
    if (leader === undefined) return;
    world.node(leader).replica.propose(writeOf('load'.padEnd(2_000), `load@${world.now}`), ({ type }) => {
      if (type === 'done') succeed();
    });
  };
  checkProgress(run, { call, everyMs: 100, durationMs: options.durationMs });
  return settleAndFinish(run);
}

/**
 * Simulates a bulk import that saturates the links, which all have the same bandwidth of 10 to 100 Mbit/s. No write may
 * fail, and the leader must not change. Each writer waits for its response before it writes again, which limits the
 * backlog to about 3 seconds. The seed selects the preset, `lan` or `wan`. The bandwidth and the writes are scaled down
 * to a tenth of their real size.
 */
export function importRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const random = seededRandom(options.seed).fork('import');
  const preset = chance(random, 0.5) ? 'lan' : 'wan';
  const megabits = pick(random, [10, 20, 50, 100]) as number;
  // In bytes per second. A tenth of 1 Mbit/s is 12,500.
  const bandwidth = megabits * 12_500;
  const valueBytes = pick(random, [10_000, 30_000, 90_000]) as number;
  // The writers together keep about this much in flight, which takes a link 0.5 to 3 seconds to carry.
  const backlogBytes = (bandwidth * (500 + below(random, 2_500))) / 1_000;

  const run = new RaftRun({ preset, pauseMs: 300, ...options });
  const { world } = run;
  const termOf = (name: string): number => world.node(name).replica.status().term;
  // The first leader may hand over to the server with the highest id. Wait until that is over, so that it is not
  // mistaken for an effect of the import.
  world.runFor(run.config.takeoverStableMs + 5_000);
  run.until(() => run.leader() !== undefined, 5_000, 'the first election');
  const leader = run.leader();
  if (leader === undefined) return run.finish(); // `until` has recorded the violation
  const term = termOf(leader);
  // As on a TCP connection, messages wait in a queue and are never lost.
  world.network.set({ bandwidth, queueBytesMax: 1e9, loss: 0, delay: preset === 'wan' ? 15 : 1 });

  const endsAt = world.now + options.durationMs;
  const latencies: Millis[] = [];
  let startedCount = 0;
  const write = (): void => {
    const startedAt = world.now;
    world.node(leader).replica.propose(writeOf('import'.padEnd(valueBytes), `import.${++startedCount}`), ({ type }) => {
      if (type !== 'done') return;
      latencies.push(world.now - startedAt);
      if (world.now < endsAt) write();
    });
  };
  const writerCount = Math.max(2, Math.floor(backlogBytes / valueBytes));
  for (let writer = 0; writer < writerCount; writer++) write();
  world.runFor(options.durationMs);
  run.until(() => latencies.length === startedCount, 10_000, 'the last write of the import');

  run.count('line'); // the report's name for the fault of limited bandwidth
  run.count(`${preset}-${megabits}-mbit`);
  run.figure('writeMaxMs', Math.round(Math.max(0, ...latencies)));
  if (run.leader() !== leader || termOf(leader) !== term) {
    run.violate('stable leadership', `${leader} lost the leadership during an import at ${megabits} Mbit/s.`);
  }
  return settleAndFinish(run);
}

/**
 * Measures the gap in availability: proposes a write to each new leader until one succeeds, and returns how long that
 * took.
 */
function measureGap(run: RaftRun, withinMs: Millis): Millis {
  const { world } = run;
  let isDone = false;
  // The leader that has the pending proposal. It is cleared when the proposal fails, so that the write is retried.
  let proposedTo: string | undefined;
  const payload = writeOf('gap', `gap@${world.now}`);
  return run.until(
    () => {
      const leader = run.leader();
      if (isDone || leader === undefined || leader === proposedTo) return isDone;
      proposedTo = leader;
      world.node(leader).replica.propose(payload, ({ type }) => {
        if (type === 'done') isDone = true;
        else proposedTo = undefined;
      });
      return isDone;
    },
    withinMs,
    'a write',
    1, // check the condition every millisecond
  );
}

function reportGaps(run: RaftRun, gaps: readonly Millis[]): void {
  run.figure('gapMedianMs', median(gaps));
  run.figure('gapMaxMs', Math.max(0, ...gaps));
  run.figure('gapCount', gaps.length);
}
