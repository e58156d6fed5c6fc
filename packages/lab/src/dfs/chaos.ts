import { below, chance, pick, sample } from '@grp/core';
import { blobIdFrom } from '@grp/dfs/protocol';
import { seededRandom } from '@grp/sim';
import { chaos, kindsOf, partition, slowLine, type Faults } from '../engine/chaos.ts';
import { stopClocks, strainLeases } from '../raft/lease-faults.ts';
import { findShortfall } from './best-state.ts';
import { digestOf } from './blob-disk.ts';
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
  delay(run) {
    run.world.network.set({ delay: { medianMs: 1 + below(run.random, 20), sigma: 1 } });
    run.count('delay');
  },
  suspicion(run) {
    const { suspected, random, servers } = run;
    suspected.clear();
    if (chance(random, 0.7)) for (const one of sample(random, servers, 1 + below(random, 2))) suspected.add(one);
    run.count('suspicion', suspected.size);
  },
  master: (run) => run.handOver(pick(run.random, run.servers) as string),
  log(run, name) {
    const { world, random } = run;
    run.logTrouble = { errors: below(random, 4) / 10, silence: below(random, 2) / 10 };
    const app = world.state(name) === 'running' ? world.node(name) : undefined;
    if (!(app instanceof DfsNode)) return;
    const slowMs = below(random, 30);
    app.raft.storage.setTrouble({ slowMs });
    if (slowMs > 0) run.count('disk-slowMs');
  },
  disk(run, name) {
    const fault = pick(run.random, [{ slowMs: 150 }, { slowMs: 20 }, { fails: true }, { full: true }, {}, {}]) ?? {};
    run.disk(name).trouble = fault;
    for (const what of Object.keys(fault)) run.count(`disk-${what}`);
  },
  rot,
  client: restartClient,
  // The files have a few bytes, so the lines are slower than real ones.
  line: slowLine(0.3, [12_500, 125_000]),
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
  /** Further files that are stored before the faults begin (default 0). */
  readonly storedFiles?: number;
}

/** Random faults; then all faults end, and the store must serve all clients and repair all that they have left. */
export function dfsChaosRun(options: DfsChaosOptions): DfsRunReport {
  const kinds = chooseKinds(options);
  const run = new DfsRun(options);
  const { world, random } = run;
  storeFiles(run, options);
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
  if (run.hasViolations || options.settles === false) return run.finish();

  run.figure('calmMs', settle(run, 20_000));
  if (!run.hasViolations && kinds.includes('disk') && kinds.includes('wipe')) repairWithFullDisks(run);
  run.figure('lostVersions', run.master()?.status().lost ?? 0);
  return run.finish();
}

/** The smallest tables that the settings allow. A pause or a lost response outlasts them. */
const tinyLimits = { requestsMax: 16, tombstonesMax: 16 };

/** Zones, replication factors and limits that differ from seed to seed. Every third seed has tiny tables. */
export function chooseLayout(seed: number): Pick<DfsRunOptions, 'zoneCount' | 'factors' | 'limits'> {
  const random = seededRandom(seed).fork('layout');
  return {
    zoneCount: 1 + below(random, 3),
    factors: pick(random, [undefined, [2, 3], [1, 2, 3, 4]]),
    limits: seed % 3 === 0 ? tinyLimits : undefined,
  };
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
  const others = kinds.filter((kind) => kind !== 'line');
  if (!swarm || others.length === 0) return kinds;

  const chosen = sample(random, others, 2 + below(random, Math.min(others.length, 6)));
  return !kinds.includes('line') || chance(random, 0.6) ? chosen : [...chosen, 'line'];
}

/** The leader in 35 % of the cases, otherwise any server. */
function victim(run: DfsRun): string {
  const leader = run.leader();
  return leader !== undefined && chance(run.random, 0.35) ? leader : (pick(run.random, run.servers) as string);
}

function revive(run: DfsRun): void {
  const { world, random } = run;
  for (const name of run.servers) if (world.state(name) === 'crashed' && chance(random, 0.35)) run.restart(name);
  for (const name of world.names) {
    if (!run.servers.includes(name) && world.state(name) === 'crashed') world.restart(name);
  }
}

/** Restarts a node with an empty disk, whatever only this disk had. */
function wipe(run: DfsRun, name: string): void {
  run.count('wipes');
  run.crash(name, 'host');
  run.losses.wipe(name);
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
  run.count('disk-slowMs', others.length);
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

/** Corrupts some replicas of one server. Sometimes, all other replicas of these blobs become corrupt, too. */
function rot(run: DfsRun): void {
  const { random, servers, losses } = run;
  const name = pick(random, servers) as string;
  const victims = chance(random, 0.1) ? servers : [name];
  for (const blob of run.disk(name).blobs.keys()) {
    if (!chance(random, 0.2)) continue;
    for (const one of victims) if (losses.corrupt(one, blob)) run.count('rotten');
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

/** Ends all faults. Then all clients must be served, and the repair must end. */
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
  run.figure('repairMs', awaitRepair(run, withinMs));
  return tookMs;
}

/** The store must reach the best state that its good replicas allow, and report it truly. */
function awaitRepair(run: DfsRun, withinMs: number): number {
  const shortfall = () => findShortfall(run, run.master()?.status());
  const tookMs = run.wait(() => shortfall() === undefined, withinMs, 50);
  if (shortfall() !== undefined) run.violate('liveness', `after ${withinMs} ms without faults, ${shortfall()}.`);
  return tookMs;
}

/** One more disk is lost while others are full. The repair must do what it can, and the rest when there is room again. */
function repairWithFullDisks(run: DfsRun): void {
  const { world, random, servers } = run;
  for (const name of sample(random, servers, 1 + below(random, servers.length - 1))) {
    run.disk(name).trouble = { full: true };
  }
  wipe(run, victim(run));
  world.runFor(1_500);
  awaitRepair(run, 20_000);

  for (const name of servers) run.disk(name).trouble = {};
  awaitRepair(run, 20_000);
}

/** Stores files that no client changes. They begin on any servers, so some are in too few zones. */
function storeFiles(run: DfsRun, { storedFiles = 0, replicas = 3, factors = [replicas] }: DfsChaosOptions): void {
  const { random, servers, truth } = run;
  if (storedFiles === 0) return;
  run.wait(() => truth.state.servers.size === servers.length && run.master() !== undefined, 20_000, 20);

  for (let number = 0; number < storedFiles; number++) {
    const [name, blob, epoch] = [`stored${number}`, blobIdFrom(random), truth.state.position];
    const factor = pick(random, factors) ?? replicas;
    const acks = sample(random, [...truth.state.servers.values()], factor).map(({ id: node, incarnation }) => {
      run.disk(node).blobs.set(blob, { content: name, epoch, isBad: false });
      return { node, incarnation, epoch };
    });
    const put = { name, requestId: name, blob, epoch, bytes: name.length, sha256: digestOf(name), acks };
    run.master()?.answer({ kind: 'commit-put', ...put, replicas: factor }, ({ kind }) => run.count(`stored-${kind}`));
    if (number % 20 === 0) run.world.runFor(10);
  }
}
