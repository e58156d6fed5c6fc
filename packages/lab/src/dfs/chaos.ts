import { below, chance, pick, sample } from '@grp/core';
import { seededRandom } from '@grp/sim';
import { chaos, kindsOf, partition, type Faults } from '../engine/chaos.ts';
import { stopClocks, strainLeases } from '../raft/lease-faults.ts';
import { DfsNode } from './node.ts';
import { DfsRun, type DfsRunOptions, type DfsRunReport } from './run.ts';

const jumpHours = [-8_760, -5, 5, 8_760];

const faults = {
  crash: (run, name) => run.crash(name, chance(run.random, 0.5) ? 'host' : 'process'),
  wipe,
  aimed: loseAcknowledged,
  echo: (run) => {
    run.echoMs = below(run.random, 3) * 300;
  },
  pause(run, name) {
    const { world } = run;
    if (world.state(name) === 'paused') world.resume(name);
    else if (world.state(name) === 'running') world.pause(name);
  },
  // Leases allow for clocks that differ in speed by a tenth. The time of day may be anything for a while.
  skew({ world, random }, name) {
    const step = below(random, 11);
    const jumpMs = (jumpHours[step % jumpHours.length] as number) * 3_600_000;
    world.setClock(name, { rate: 0.95 + step / 100, jumpMs });
    world.at(world.now + 1_000, () => world.setClock(name, { jumpMs: -jumpMs }));
  },
  partition: partition(0.4),
  loss: ({ world: { network }, random }) =>
    network.set({ loss: below(random, 3) / 10, duplication: below(random, 3) / 10, reorder: below(random, 4) / 10 }),
  delay: ({ world: { network }, random }) => network.set({ delay: { medianMs: 1 + below(random, 20), sigma: 1 } }),
  suspicion({ suspected, random, servers }) {
    suspected.clear();
    if (chance(random, 0.7)) for (const one of sample(random, servers, 1 + below(random, 2))) suspected.add(one);
  },
  master: (run) => run.handOver(pick(run.random, run.servers) as string),
  log(run, name) {
    const { world, random } = run;
    run.logTrouble = { errors: below(random, 4) / 10, silence: below(random, 2) / 10 };
    const app = world.state(name) === 'running' ? world.node(name) : undefined;
    if (app instanceof DfsNode) app.raft.storage.setTrouble({ slowMs: below(random, 30) });
  },
  disk(run, name) {
    const trouble = pick(run.random, [{ slowMs: 150 }, { slowMs: 20 }, { fails: true }, { full: true }, {}, {}]) ?? {};
    run.disk(name).trouble = trouble;
    for (const what of Object.keys(trouble)) run.count(`disk-${what}`);
  },
  rot,
  client: restartClient,
} satisfies Faults<DfsRun, string>;

/** A kind of fault in a chaos run of the file store. */
export type DfsChaosKind = keyof typeof faults;
/** The faults of a chaos run; each seed takes some of them. */
export const dfsChaosKinds = kindsOf<DfsChaosKind>(faults);

/** A run of the file store under random faults. */
export interface DfsChaosOptions extends DfsRunOptions {
  readonly durationMs: number;
  /** The faults that may happen (default: all). */
  readonly kinds?: readonly DfsChaosKind[];
  /** Whether each seed takes only some of them (default true). */
  readonly swarm?: boolean;
  /** Whether all faults end at last, so that the store must repair everything (default true). */
  readonly settles?: boolean;
}

/** Random faults; then all faults end, and the store must serve all clients and repair all replicas. */
export function dfsChaosRun(options: DfsChaosOptions): DfsRunReport {
  const kinds = chooseKinds(options);
  const run = new DfsRun(options);
  const { world, random } = run;
  const endsAt = world.now + options.durationMs;
  world.runFor(200 + below(random, 600));
  chaos(run, {
    durationMs: endsAt - world.now,
    faults,
    kinds,
    victim,
    pauseMs: () => 20 + below(random, chance(random, 0.3) ? 80 : 500),
    pass(ms) {
      world.runFor(ms);
      run.inspect();
      revive(run);
    },
  });
  if (!run.hasViolations && options.settles !== false) run.figure('calmMs', settle(run, 20_000));
  return run.finish();
}

/**
 * Clients read files while other servers try to lead. The clocks are as good as leases need them (`bounded`), or stop and
 * jump.
 */
export function dfsReadsRun(
  clocks: 'bounded' | 'any',
  options: DfsRunOptions & { readonly durationMs: number },
): DfsRunReport {
  const run = new DfsRun({ clientCount: 6, files: 2, pauseMs: 5, ...options });
  const faults = clocks === 'bounded' ? strainLeases : stopClocks;
  for (const ms of faults(run, options.durationMs)) run.world.runFor(ms);
  run.figure('calmMs', settle(run, 20_000));
  return run.finish();
}

/** Each seed has only some kinds of faults, because faults can hide each other's effects. */
function chooseKinds({ seed, kinds = dfsChaosKinds, swarm = true }: DfsChaosOptions): readonly DfsChaosKind[] {
  const random = seededRandom(seed).fork('kinds');
  return swarm ? sample(random, kinds, 2 + below(random, Math.min(kinds.length, 6))) : kinds;
}

/** The leader in 35 % of the cases, otherwise any server. */
function victim(run: DfsRun): string {
  const leader = run.leader();
  return leader !== undefined && chance(run.random, 0.35) ? leader : (pick(run.random, run.servers) as string);
}

function revive(run: DfsRun): void {
  const { world, random } = run;
  for (const name of run.servers) if (world.state(name) === 'crashed' && chance(random, 0.35)) run.restart(name);
  for (const name of world.names)
    if (!run.servers.includes(name) && world.state(name) === 'crashed') world.restart(name);
}

/**
 * Restarts a node with an empty disk. All its replicas are lost, so the next wipe must wait until the log knows of this
 * one and every file is on two disks again.
 */
function wipe(run: DfsRun, name: string): void {
  if (!canLose(run, name)) return run.count('wipes-not-allowed');
  run.count('wipes');
  run.wounded = { name, life: run.truth.state.servers.get(name)?.life };
  run.crash(name, 'host');
  run.disk(name).wipe();
  // Sometimes it restarts before the others notice.
  run.world.at(run.world.now + below(run.random, chance(run.random, 0.5) ? 30 : 1_500), () => {
    if (run.world.state(name) === 'crashed') run.restart(name);
  });
}

/**
 * Wipes a server that has just acknowledged a replica, while the other replicas are still being written. The server is
 * back at once, so the write is committed after it has joined again.
 */
function loseAcknowledged(run: DfsRun, name: string): void {
  const others = run.servers.filter((other) => other !== name);
  for (const other of others) run.disk(other).trouble = { slowMs: 50 + below(run.random, 150) };
  const endsAt = run.world.now + 500;
  run.world.at(endsAt, () => {
    for (const other of others) run.disk(other).trouble = {};
    run.onStored = () => {};
    strikeTwice(run, name);
  });
  run.onStored = (stored) => {
    if (stored !== name || !chance(run.random, 0.5)) return;
    run.onStored = () => {};
    run.count('aimed');
    run.world.at(run.world.now + 1, () => wipe(run, name));
  };
}

/** If the log still counts a lost replica, the other replica of that blob is lost next. */
function strikeTwice(run: DfsRun, name: string): void {
  for (const { blob, holders } of run.truth.state.blobs.values()) {
    const other = holders.find((holder) => holder !== name);
    if (other === undefined || !holders.includes(name) || run.disk(name).blobs.has(blob)) continue;
    return wipe(run, other);
  }
}

function canLose(run: DfsRun, name: string): boolean {
  const { state } = run.truth;
  const { wounded } = run;
  if (wounded !== undefined) {
    const server = state.servers.get(wounded.name);
    // Acknowledgements of the lost process may still be on their way into the log.
    if (server === undefined || (server.life === wounded.life && server.up)) return false;
  }
  for (const blob of state.blobs.keys()) if (!hasOtherReplica(run, blob, name)) return false;
  return true;
}

/**
 * Whether the store must keep a blob if this server loses it.
 *
 * Invariant: the faults never take all replicas of a write quorum. Example: two holders of a small file have stored it, and
 * the third crashes before it does. The log then forgets the content, so the third is no reason to corrupt both others.
 */
function hasOtherReplica(run: DfsRun, blob: string, name: string): boolean {
  const { blobs, inline } = run.truth.state;
  if (run.claimedHolders(blob, name) === 0) return false;
  if (inline.get(blob) === undefined) return true;

  const others = blobs.get(blob)?.holders.filter((holder) => holder !== name) ?? [];
  const stored = others.flatMap((holder) => run.disk(holder).blobs.get(blob) ?? []);
  return stored.length === 0 || stored.some(({ isBad }) => !isBad);
}

/** Corrupts a replica if the log counts other good ones. */
function rot(run: DfsRun): void {
  const name = pick(run.random, run.servers) as string;
  if (run.wounded !== undefined && !canLose(run, run.wounded.name)) return;
  for (const [blob, stored] of run.disk(name).blobs) {
    if (!chance(run.random, 0.2) || !run.truth.state.blobs.has(blob) || !hasOtherReplica(run, blob, name)) continue;
    stored.isBad = true;
    run.count('rotten');
  }
}

function restartClient(run: DfsRun): void {
  const { world, random } = run;
  const name = pick(
    random,
    world.names.filter((one) => !run.servers.includes(one)),
  ) as string;
  if (world.state(name) !== 'running') return;
  world.crash(name);
  run.count('clients-crashed');
}

/** Ends all faults. Then all clients must be served, and all replicas must be restored. */
function settle(run: DfsRun, withinMs: number): number {
  const { world } = run;
  for (const name of world.names) if (world.state(name) === 'paused') world.resume(name);
  for (const name of world.names) if (world.state(name) === 'crashed') world.restart(name);
  for (const name of run.servers) run.disk(name).trouble = {};
  run.suspected.clear();
  run.calm();
  const doneBefore = run.clients().map(({ doneCount }) => doneCount);
  const tookMs = run.until(
    () => run.clients().every(({ doneCount }, index) => doneCount > (doneBefore[index] ?? 0) + 1),
    withinMs,
    'serving every client again',
    20,
  );
  for (const client of run.clients()) client.stop();
  run.until(() => run.clients().every(({ isIdle }) => isIdle), withinMs, 'the last operations', 20);
  run.figure(
    'repairMs',
    run.until(() => isWhole(run), withinMs, 'having every replica again, and no other', 20),
  );
  return tookMs;
}

/** Whether every blob has exactly the right number of good replicas, and the disks have no other blobs. */
function isWhole(run: DfsRun): boolean {
  const { state } = run.truth;
  if (state.blobs.deficientCount + state.blobs.excessCount > 0 || state.deletionCount > 0) return false;
  if (state.inline.size > 0) return false;
  for (const [blob, { replicas }] of state.blobs) if (run.goodHolders(blob) !== replicas) return false;
  return run.servers.every((name) => [...run.disk(name).blobs.keys()].every((blob) => isHeld(run, name, blob)));
}

function isHeld(run: DfsRun, name: string, blob: string): boolean {
  return run.truth.state.blobs.get(blob)?.holders.includes(name) === true;
}
