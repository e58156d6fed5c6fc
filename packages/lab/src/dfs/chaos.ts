// The fault scenarios of the simulated file store. protocols.ts offers them to `grp sim run dfs`.
//
// While clients put, get and remove files, `dfsChaosRun` goes through three phases:
// 1. It injects one random fault from the table `faults` after another. After each, it checks for lost data, and
//    restarts some of the crashed nodes.
// 2. It ends the faults, and requires that every client completes operations again.
// 3. It stops the clients, and requires that the store repairs everything that can be repaired (best-state.ts). If the
//    faults included `disk` and `wipe`, it then tests one more repair while some disks are full.
//
// Each server stores replicas of "blobs", the contents of file versions. The metadata, which is replicated with Raft,
// lists the "holders" of each blob, and `run.truth` is a copy of it that no fault affects. The "master" is the part of
// the Raft leader that replaces lost replicas. The faults may destroy every replica of a blob, and losses.ts decides
// whether such a loss is the store's fault.
//
// `dfsReadsRun` replaces the first phase with faults that are aimed at the leader's read lease.
import { below, chance, pick, sample } from '@grp/core/internal';
import { blobIdFrom } from '@grp/dfs/internal';
import { seededRandom } from '@grp/sim/internal';
import { chaos, kindsOf, partition, slowLine, type Faults } from '../engine/chaos.ts';
import { stopClocks, strainLeases } from '../raft/lease-faults.ts';
import { findShortfall } from './best-state.ts';
import { digestOf } from './blob-disk.ts';
import { DfsNode } from './node.ts';
import { DfsRun, type DfsRunOptions, type DfsRunReport } from './run.ts';

/** The amounts by which the fault `skew` shifts the time of day: a year or five hours, in either direction. */
const jumpHours = [-8_760, -5, 5, 8_760];

/** The faults, by kind. Each is called with the run and the name of a server that `chooseVictim` has chosen. */
const faults = {
  // Cuts the server's power (`host`), or kills only its process.
  crash: (run, name) => run.crash(name, chance(run.random, 0.5) ? 'host' : 'process'),
  wipe,
  aimed: loseAcknowledged,
  // Starts or stops sending delayed duplicates of deletion orders. An `echoMs` of 0 stops them.
  echo: (run) => {
    run.echoMs = below(run.random, 3) * 300;
  },
  pause(run, name) {
    const { world } = run;
    if (world.state(name) === 'paused') world.resume(name);
    else if (world.state(name) === 'running') world.pause(name);
  },
  // Sets a clock's rate to between 0.95 and 1.05, which leases must tolerate, and shifts its time of day for a second.
  skew({ world, random }, name) {
    const step = below(random, 11);
    const jumpMs = (jumpHours[step % jumpHours.length] as number) * 3_600_000;
    world.setClock(name, { rate: 0.95 + step / 100, jumpMs });
    world.at(world.now + 1_000, () => world.setClock(name, { jumpMs: -jumpMs }));
  },
  // Splits the network in two or, with a probability of 0.4, heals it.
  partition: partition(0.4),
  loss: ({ world: { network }, random }) =>
    network.set({ loss: below(random, 3) / 10, duplication: below(random, 3) / 10, reorder: below(random, 4) / 10 }),
  delay(run) {
    run.world.network.set({ delay: { medianMs: 1 + below(run.random, 20), sigma: 1 } });
    run.count('delay');
  },
  // Makes the failure detector report up to two servers as down, whether or not they are.
  suspicion(run) {
    const { suspected, random, servers } = run;
    suspected.clear();
    if (chance(random, 0.7)) for (const one of sample(random, servers, 1 + below(random, 2))) suspected.add(one);
    run.count('suspicion', suspected.size);
  },
  // Asks the leader to hand over to a random server.
  master: (run) => run.handOver(pick(run.random, run.servers) as string),
  // Changes how often the result of a Raft proposal or read is dropped or replaced by an error, on all nodes. Also
  // slows down the disk that holds this server's Raft log.
  log(run, name) {
    const { world, random } = run;
    run.logTrouble = { errors: below(random, 4) / 10, silence: below(random, 2) / 10 };
    const app = world.state(name) === 'running' ? world.node(name) : undefined;
    if (!(app instanceof DfsNode)) return;
    const slowMs = below(random, 30);
    app.raft.storage.setTrouble({ slowMs });
    if (slowMs > 0) run.count('disk-slowMs');
  },
  // Makes the disk that holds this server's blobs slow, failing, full or healthy again.
  disk(run, name) {
    const fault = pick(run.random, [{ slowMs: 150 }, { slowMs: 20 }, { fails: true }, { full: true }, {}, {}]) ?? {};
    run.disk(name).trouble = fault;
    for (const what of Object.keys(fault)) run.count(`disk-${what}`);
  },
  rot,
  client: crashClient,
  // Limits the bandwidth to one of these rates in bytes per second or, with a probability of 0.3, lifts the limits. The
  // simulated files are tiny, so the rates are lower than those of real links.
  line: slowLine(0.3, [12_500, 125_000]),
} satisfies Faults<DfsRun, string>;

/** A kind of fault in a chaos run of the file store. */
export type DfsChaosKind = keyof typeof faults;
/** All kinds of faults in a chaos run of the file store. By default, each seed uses a random subset of them. */
export const dfsChaosKinds = kindsOf<DfsChaosKind>(faults);

/** The options of `dfsChaosRun`. */
export interface DfsChaosOptions extends DfsRunOptions {
  /** How long the phase with faults lasts, in virtual ms. */
  readonly durationMs: number;
  /** The faults that may happen (default: all). */
  readonly kinds?: readonly DfsChaosKind[];
  /** Whether each seed uses only a random subset of `kinds` (default true). */
  readonly swarm?: boolean;
  /** Whether the run ends with a calm phase, in which the store must recover (default true). */
  readonly settles?: boolean;
  /** How many files are stored before the faults begin, in addition to the clients' files (default 0). */
  readonly storedFiles?: number;
}

/**
 * Runs the file store under random faults. Then ends the faults, and checks that the store serves every client again
 * and repairs all the damage that can be repaired. Failed checks are returned in `violations`.
 */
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
    victim: chooseVictim,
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

/**
 * The smallest allowed sizes for the tables in which the metadata remembers request ids and deleted blobs. They are so
 * small that an entry can be evicted during a pause, or before a client retries.
 */
const tinyLimits = { requestsMax: 16, tombstonesMax: 16 };

/** Derives the number of zones and the replication factors from the seed. Every third seed also gets `tinyLimits`. */
export function chooseLayout(seed: number): Pick<DfsRunOptions, 'zoneCount' | 'factors' | 'limits'> {
  const random = seededRandom(seed).fork('layout');
  return {
    zoneCount: 1 + below(random, 3),
    factors: pick(random, [undefined, [2, 3], [1, 2, 3, 4]]),
    limits: seed % 3 === 0 ? tinyLimits : undefined,
  };
}

/**
 * Tries to provoke stale reads: many clients work on two files while other servers try to replace the leader. With
 * `bounded`, the clocks drift only as much as leases tolerate. With `any`, they also stop and jump, which is safe only
 * with `reads: 'majority'`.
 */
export function dfsReadsRun(
  clocks: 'bounded' | 'any',
  options: DfsRunOptions & { readonly durationMs: number },
): DfsRunReport {
  const run = new DfsRun({ clientCount: 6, files: 2, pauseMs: 5, ...options });
  // Both are generators, which inject a fault and then yield how long the simulation should run.
  const injectFaults = clocks === 'bounded' ? strainLeases : stopClocks;
  for (const ms of injectFaults(run, options.durationMs)) run.world.runFor(ms);
  run.figure('calmMs', settle(run, 20_000));
  return run.finish();
}

/**
 * Chooses the kinds of faults for this seed. Each seed gets only a few (swarm testing), because faults can mask each
 * other's effects. `line` is drawn separately, and is added for 40% of the seeds.
 */
function chooseKinds({ seed, kinds = dfsChaosKinds, swarm = true }: DfsChaosOptions): readonly DfsChaosKind[] {
  const random = seededRandom(seed).fork('kinds');
  const others = kinds.filter((kind) => kind !== 'line');
  if (!swarm || others.length === 0) return kinds;

  const chosen = sample(random, others, 2 + below(random, Math.min(others.length, 6)));
  return !kinds.includes('line') || chance(random, 0.6) ? chosen : [...chosen, 'line'];
}

/** Chooses the server for the next fault: the leader in 35% of the cases, and otherwise a random server. */
function chooseVictim(run: DfsRun): string {
  const leader = run.leader();
  return leader !== undefined && chance(run.random, 0.35) ? leader : (pick(run.random, run.servers) as string);
}

/** Restarts each crashed server with a probability of 35%, and every crashed client. */
function revive(run: DfsRun): void {
  const { world, random } = run;
  for (const name of run.servers) if (world.state(name) === 'crashed' && chance(random, 0.35)) run.restart(name);
  for (const name of world.names) {
    if (!run.servers.includes(name) && world.state(name) === 'crashed') world.restart(name);
  }
}

/** Crashes a server, erases its blobs even if they are the last replicas, and restarts it. Its Raft log is kept. */
function wipe(run: DfsRun, name: string): void {
  run.count('wipes');
  run.crash(name, 'host');
  run.losses.wipe(name);
  // Half of the restarts come within 30 ms, which is usually before the other nodes notice the crash.
  run.world.at(run.world.now + below(run.random, chance(run.random, 0.5) ? 30 : 1_500), () => {
    if (run.world.state(name) === 'crashed') run.restart(name);
  });
}

/**
 * Tries to get a put committed with a stale acknowledgement. For 500 ms, it slows down all other disks, and waits for
 * this server to acknowledge a replica. It then wipes the server while the other replicas are still being written. If
 * the server restarts quickly, the commit arrives after it has rejoined with an empty disk, and the store must not
 * count it as a holder.
 */
function loseAcknowledged(run: DfsRun, name: string): void {
  const others = run.servers.filter((other) => other !== name);
  for (const other of others) run.disk(other).trouble = { slowMs: 50 + below(run.random, 150) };
  run.count('disk-slowMs', others.length);
  const endsAt = run.world.now + 500;
  run.world.at(endsAt, () => {
    for (const other of others) run.disk(other).trouble = {};
    run.onStored = () => {};
    wipeOtherHolder(run, name);
  });
  run.onStored = (stored) => {
    if (stored !== name || !chance(run.random, 0.5)) return;
    run.onStored = () => {};
    run.count('aimed');
    run.world.at(run.world.now + 1, () => wipe(run, name));
  };
}

/**
 * Turns a wrong list of holders into data loss that the checkers can see. If the metadata lists this server as a holder
 * of a blob that it does not have, wipes another holder of that blob.
 */
function wipeOtherHolder(run: DfsRun, name: string): void {
  for (const { blob, holders } of run.truth.state.blobs.values()) {
    const other = holders.find((holder) => holder !== name);
    if (other === undefined || !holders.includes(name) || run.disk(name).blobs.has(blob)) continue;
    return wipe(run, other);
  }
}

/**
 * Corrupts about a fifth of the replicas on a random server. One time in ten, it also corrupts all other replicas of
 * these blobs.
 */
function rot(run: DfsRun): void {
  const { random, servers, losses } = run;
  const name = pick(random, servers) as string;
  const affected = chance(random, 0.1) ? servers : [name];
  for (const blob of run.disk(name).blobs.keys()) {
    if (!chance(random, 0.2)) continue;
    for (const one of affected) if (losses.corrupt(one, blob)) run.count('rotten');
  }
}

/** Crashes a random client. `revive` restarts it. */
function crashClient(run: DfsRun): void {
  const { world, random } = run;
  const name = pick(
    random,
    world.names.filter((one) => !run.servers.includes(one)),
  ) as string;
  if (world.state(name) !== 'running') return;
  world.crash(name);
  run.count('clients-crashed');
}

/**
 * Ends the faults, waits until every client has finished two more operations, stops the clients, and waits for the
 * repair. A wait of more than `withinMs` is a violation. Returns how long the first wait took.
 */
function settle(run: DfsRun, withinMs: number): number {
  const { world } = run;
  for (const name of world.names) if (world.state(name) === 'paused') world.resume(name);
  for (const name of world.names) if (world.state(name) === 'crashed') world.restart(name);
  for (const name of run.servers) run.disk(name).trouble = {};
  run.suspected.clear();
  run.calm();

  // The first operation that a client finishes may have begun during the faults, so wait for a second one.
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

/**
 * Waits until the store is in the best state that its good replicas allow, and the master reports this correctly.
 * Records a violation if that takes more than `withinMs`. Returns how long it waited.
 */
function awaitRepair(run: DfsRun, withinMs: number): number {
  const shortfall = () => findShortfall(run, run.master()?.status());
  const tookMs = run.wait(() => shortfall() === undefined, withinMs, 50);
  if (shortfall() !== undefined) run.violate('liveness', `after ${withinMs} ms without faults, ${shortfall()}.`);
  return tookMs;
}

/**
 * Fills some disks, and wipes one more server. The repair must do what it can with the remaining space, and finish the
 * rest once the disks have room again.
 */
function repairWithFullDisks(run: DfsRun): void {
  const { world, random, servers } = run;
  for (const name of sample(random, servers, 1 + below(random, servers.length - 1))) {
    run.disk(name).trouble = { full: true };
  }
  wipe(run, chooseVictim(run));
  world.runFor(1_500);
  awaitRepair(run, 20_000);

  for (const name of servers) run.disk(name).trouble = {};
  awaitRepair(run, 20_000);
}

/**
 * Creates the `storedFiles`, which no client touches, by placing their replicas directly on the disks and committing
 * them. The servers are chosen at random, so some files start in too few zones and need repair.
 */
function storeFiles(run: DfsRun, { storedFiles = 0, replicas = 3, factors = [replicas] }: DfsChaosOptions): void {
  const { random, servers, truth } = run;
  if (storedFiles === 0) return;
  run.wait(() => truth.state.servers.size === servers.length && run.master() !== undefined, 20_000, 20);

  for (let number = 0; number < storedFiles; number++) {
    // A file's content is its name. A replica's `epoch` is the log position at which its write was ordered, and a
    // server's `incarnation` is the position of its latest join.
    const [name, blob, epoch] = [`stored${number}`, blobIdFrom(random), truth.state.position];
    const factor = pick(random, factors) ?? replicas;
    const acks = sample(random, [...truth.state.servers.values()], factor).map(({ id: node, incarnation }) => {
      run.disk(node).blobs.set(blob, { content: name, epoch, isBad: false });
      return { node, incarnation, epoch };
    });
    const put = { name, requestId: name, blob, epoch, bytes: name.length, sha256: digestOf(name), acks };
    run.master()?.answer({ kind: 'commit-put', ...put, replicas: factor }, ({ kind }) => run.count(`stored-${kind}`));
    // Let the log commit the files in batches.
    if (number % 20 === 0) run.world.runFor(10);
  }
}
