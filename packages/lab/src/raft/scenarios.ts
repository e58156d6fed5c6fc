import { below, chance, pick, sample, type Millis } from '@grp/core';
import { seededRandom } from '@grp/sim';
import { median } from '../engine/run.ts';
import { checkProgress, slowNode } from '../engine/slow-node.ts';
import { writeOf } from './client.ts';
import { strainLeases } from './lease-faults.ts';
import { RaftRun, smallLimits, type RaftRunOptions, type RaftRunReport } from './run.ts';

/** A group with a leader. */
function withLeader(options: RaftRunOptions): RaftRun {
  const run = new RaftRun(options);
  run.until(() => run.leader() !== undefined, 5_000, 'the first election');
  return run;
}

/** Ends all faults. Then all clients must be served. */
function settled(run: RaftRun, withinMs = 10_000): RaftRunReport {
  run.settle(withinMs);
  return run.finish();
}

/** Kills the leader again and again, and measures how long no write succeeds. */
export function leaderKillRun(options: RaftRunOptions & { readonly kills: number }): RaftRunReport {
  const run = withLeader(options);
  const { world, random } = run;
  const gaps: Millis[] = [];
  for (let kill = 0; kill < options.kills && !run.hasViolations; kill++) {
    world.runFor(1_000 + below(random, 500));
    const victim = run.leader();
    if (victim === undefined) continue;
    run.crash(victim, chance(random, 0.5) ? 'host' : 'process');
    gaps.push(gap(run, 5_000));
    world.runFor(below(random, 1_000));
    run.restart(victim);
  }
  gapFigures(run, gaps);
  return settled(run);
}

/** Transfers the leadership again and again, as a server does before it stops. */
export function transferRun(options: RaftRunOptions & { readonly transfers: number }): RaftRunReport {
  const run = withLeader(options);
  const { world, random } = run;
  const gaps: Millis[] = [];
  for (let transfer = 0; transfer < options.transfers && !run.hasViolations; transfer++) {
    world.runFor(500 + below(random, 500));
    if (run.leader() === undefined) continue;
    run.handOver();
    gaps.push(gap(run, 5_000));
  }
  gapFigures(run, gaps);
  return settled(run);
}

/**
 * Clients read under leases, while other servers try to lead. Half of the groups elect without pre-votes. In half of
 * them, clients write rarely, because a server that lacks entries would get no votes.
 */
export function leaseRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const random = seededRandom(options.seed).fork('lease');
  const config = { ...smallLimits, preVote: chance(random, 0.5), ...options.config };
  const run = new RaftRun({ reads: 'lease', pauseMs: chance(random, 0.5) ? 30 : 2_000, ...options, config });
  for (const ms of strainLeases(run, options.durationMs)) run.world.runFor(ms);
  return settled(run, 30_000);
}

/** No faults but slow CPUs: there must be exactly one election. */
export function steadyRaftRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const run = withLeader(options);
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
  const now = leader === undefined ? -1 : world.node(leader).replica.status().term;
  if (now !== term) run.violate('stable leadership', `term ${term} became ${now} without a fault.`);
  return settled(run);
}

/** Splits the network again and again; the side without a majority must not write. */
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
  return settled(run);
}

/** Cuts the power of all servers at once, again and again, in the middle of their writes. */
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
  return settled(run);
}

/**
 * One server, usually the leader, has lines that are too slow for the load. The others must serve as if it were dead.
 * Lines and writes have a tenth of their real size.
 */
export function slowServerRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const run = withLeader({ pauseMs: 300, ...options, nodeCount: Math.max(3, options.nodeCount) });
  const { world, random } = run;
  world.runFor(below(random, 1_000));
  const slow = (chance(random, 0.7) ? run.leader() : undefined) ?? (pick(random, world.names) as string);
  // As on a stream, messages wait instead of being dropped.
  slowNode(run, slow, { bandwidth: 12_500, queueBytesMax: 1e9 });

  const call = (succeed: () => void): void => {
    const leader = run.leader();
    if (leader === undefined) return;
    world.node(leader).replica.propose(writeOf('load'.padEnd(2_000), `load@${world.now}`), ({ type }) => {
      if (type === 'done') succeed();
    });
  };
  checkProgress(run, { call, everyMs: 100, durationMs: options.durationMs });
  return settled(run);
}

/**
 * An import fills equal links of 10 to 100 Mbit/s, with either preset. Each writer waits for its response, so a write takes
 * about 3 s at most. No write may fail, and the leader must stay. Links and writes have a tenth of their real size.
 */
export function importRun(options: RaftRunOptions & { readonly durationMs: Millis }): RaftRunReport {
  const random = seededRandom(options.seed).fork('import');
  const preset = chance(random, 0.5) ? 'lan' : 'wan';
  const megabits = pick(random, [10, 20, 50, 100]) as number;
  const bandwidth = megabits * 12_500;
  const valueBytes = pick(random, [10_000, 30_000, 90_000]) as number;
  const queueBytes = (bandwidth * (500 + below(random, 2_500))) / 1_000;
  const run = new RaftRun({ preset, pauseMs: 300, ...options });
  const { world } = run;
  const termOf = (name: string): number => world.node(name).replica.status().term;
  // A takeover by the highest id is over by then.
  world.runFor(run.config.takeoverStableMs + 5_000);
  run.until(() => run.leader() !== undefined, 5_000, 'the first election');
  const leader = run.leader();
  if (leader === undefined) return run.finish(); // `until` has recorded the violation
  const term = termOf(leader);
  // As on streams, messages wait instead of being dropped, and none is lost during the import.
  world.network.set({ bandwidth, queueBytesMax: 1e9, loss: 0, delay: preset === 'wan' ? 15 : 1 });

  const endsAt = world.now + options.durationMs;
  const latencies: Millis[] = [];
  let count = 0;
  const write = (): void => {
    const from = world.now;
    world.node(leader).replica.propose(writeOf('import'.padEnd(valueBytes), `import.${++count}`), ({ type }) => {
      if (type !== 'done') return;
      latencies.push(world.now - from);
      if (world.now < endsAt) write();
    });
  };
  const writerCount = Math.max(2, Math.floor(queueBytes / valueBytes));
  for (let writer = 0; writer < writerCount; writer++) write();
  world.runFor(options.durationMs);
  run.until(() => latencies.length === count, 10_000, 'the last write of the import');

  run.count('line');
  run.count(`${preset}-${megabits}-mbit`);
  run.figure('writeMaxMs', Math.round(Math.max(0, ...latencies)));
  if (run.leader() !== leader || termOf(leader) !== term) {
    run.violate('stable leadership', `${leader} lost the leadership during an import at ${megabits} Mbit/s.`);
  }
  return settled(run);
}

/** Waits until a write is done by whatever server leads by then, and returns how long that took. */
function gap(run: RaftRun, withinMs: Millis): Millis {
  const { world } = run;
  let isDone = false;
  let askedOf: string | undefined;
  const payload = writeOf('gap', `gap@${world.now}`);
  return run.until(
    () => {
      const leader = run.leader();
      if (isDone || leader === undefined || leader === askedOf) return isDone;
      askedOf = leader;
      world.node(leader).replica.propose(payload, ({ type }) => {
        if (type === 'done') isDone = true;
        else askedOf = undefined;
      });
      return isDone;
    },
    withinMs,
    'a write',
    1,
  );
}

function gapFigures(run: RaftRun, gaps: readonly Millis[]): void {
  run.figure('gapMedianMs', median(gaps));
  run.figure('gapMaxMs', Math.max(0, ...gaps));
  run.figure('gapCount', gaps.length);
}
