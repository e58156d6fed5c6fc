// Random corruption of entries and snapshots on any number of servers, also while they recover.
import type { Random } from '@grp/core';
import { below, chance, pick, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { openLog } from '@grp/storage';
import { encodeMapCommand, MapStateMachine, type Raft } from '../../src/index.ts';
import { SessionedStateMachine } from '../../src/protocol.ts';
import { beginFromSnapshot } from '../../src/server/offline.ts';
import { Cluster, port, small } from './disk-cluster.ts';
import { lostEntries, readCopies, stopReason, type Copies, type Past, type StopReason } from './good-copies.ts';

/** How a run has ended. */
export type Outcome = 'healed' | StopReason;

interface Run {
  readonly cluster: Cluster;
  readonly random: Random;
  readonly names: readonly string[];
  readonly firstVoters: readonly string[];
  /** The terms of the entries that any server has applied. */
  readonly committed: Map<number, number>;
  readonly acknowledged: string[];
  readonly pasts: Map<string, Past>;
  readonly violations: string[];
  /** If set, only these servers are damaged. */
  victims?: readonly string[];
  writeCount: number;
}

/** Corruption at the end of the last second's writes looks like a power failure: see `docs/guarantees.md`. */
const lastWritesMs = 1_200;
const healingMs = 8_000;
/** A restore continues from the clock. */
const restoredIndex = 450_000_000_000_007;

/** @throws if the group loses an acknowledged write or a last good copy, stops without a reason, or stops in silence */
export async function corruptionRun(seed: number, { isMinority = false } = {}): Promise<Outcome> {
  const run = await createGroup(seed);
  let outcome: Outcome = 'healed';
  for (let round = 0; round < 2 && outcome === 'healed'; round++) {
    await work(run);
    if (isMinority) run.victims = sample(run.random, run.names, Math.ceil(run.names.length / 2) - 1);
    outcome = await corruptAndRestart(run);
    if (run.violations.length > 0) throw new Error(run.violations[0]);
  }
  return outcome;
}

async function createGroup(seed: number): Promise<Run> {
  const random = seededRandom(seed).fork('corruption');
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, pick(random, [2, 3, 3, 3, 3, 5]));
  const origin = pick(random, ['founded', 'grown', 'restored'] as const) ?? 'founded';
  const config = {
    trailingEntries: pick(random, [0, 5, 1_000]),
    appendBytesMax: pick(random, [1, 1_000, 100_000]),
    preVote: chance(random, 0.8),
  };
  const cluster = new Cluster(names, { seed, config });
  const firstVoters = { founded: names, grown: ['a'], restored: [] }[origin];
  const run: Run = {
    cluster,
    random,
    names,
    firstVoters,
    committed: new Map(),
    acknowledged: [],
    pasts: new Map(),
    violations: [],
    writeCount: 0,
  };

  if (origin === 'restored') await cluster.settle(restore(run));
  await startAll(run);
  await write(run, 1 + below(random, 8));

  for (const id of origin === 'founded' ? [] : names.slice(1)) {
    const raft = await cluster.leader();
    await cluster.settle(raft.change([{ type: 'add-learner', id, address: cluster.world.address(id, port) }]));
    await cluster.world.runUntil(() => raft.status().followers[id]?.mode === 'replicate', { withinMs: healingMs });
    await cluster.settle(raft.change([{ type: 'promote', id }]));
  }
  await cluster.world.run(200);
  return run;
}

async function restore({ cluster: { world }, committed, acknowledged, random }: Run): Promise<void> {
  const map = new MapStateMachine();
  map.apply(encodeMapCommand({ type: 'put', key: 'restored', value: 'v' }));
  acknowledged.push('restored');
  committed.set(restoredIndex, 2);

  const { disk, clock } = world.host('a');
  await using log = await openLog({ disk, clock, config: small });
  const content = new SessionedStateMachine(map).snapshot();
  await beginFromSnapshot(log, {
    id: 'a',
    address: world.address('a', port),
    position: { index: restoredIndex, term: 2 },
    content,
    random,
  });
}

/** Starts the servers that are down, in any order. */
async function startAll({ cluster, random, names, firstVoters, committed, violations }: Run): Promise<void> {
  for (const id of sample(random, names, names.length).filter((name) => !cluster.servers.has(name))) {
    const { raft, log } = await cluster.start(id, { voters: firstVoters });
    let applied = 0;
    raft.on('applied', ({ index }) => {
      for (applied = Math.max(applied, raft.status().snapshotIndex); applied < index; applied++) {
        const term = log.entries.term(applied + 1);
        if (term === undefined) break;
        if ((committed.get(applied + 1) ?? term) !== term) {
          violations.push(`${id} applies another entry ${applied + 1}`);
        }
        committed.set(applied + 1, term);
      }
    });
    raft.on('fault', ({ error }) => violations.push(error.message));
  }
}

async function propose(run: Run, raft: Raft): Promise<void> {
  const key = `key-${run.writeCount++}`;
  await raft.propose(encodeMapCommand({ type: 'put', key, value: 'v'.repeat(below(run.random, 600)) })).then(
    () => run.acknowledged.push(key),
    () => {},
  );
}

/** A server whose last write is torn votes only when all voters run. */
async function waitForLeader(run: Run): Promise<Raft> {
  if ([...run.cluster.servers.values()].some(({ raft }) => raft.status().isRecovering)) await startAll(run);
  return run.cluster.leader();
}

async function write(run: Run, count: number): Promise<void> {
  const raft = await waitForLeader(run);
  for (let left = count; left > 0; left--) await run.cluster.settle(propose(run, raft));
}

/** Makes the disks differ: in their snapshots, in their lengths, and in entries that were never committed. */
async function work(run: Run): Promise<void> {
  const { cluster, random, names } = run;
  for (let step = 2 + below(random, 3); step > 0; step--) {
    if (chance(random, 0.25)) await startAll(run);
    if (chance(random, 0.5) && (cluster.servers.size - 1) * 2 > names.length) {
      const victim = chance(random, 0.5) ? await strandEntries(run) : pick(random, [...cluster.servers.keys()]);
      cluster.cut(victim as string);
      cluster.world.network.heal();
    }
    await write(run, 1 + below(random, 10));
    for (const { raft } of cluster.servers.values()) if (chance(random, 0.15)) raft.snapshot();
  }
  if (chance(random, 0.3)) await strandEntries(run);
}

/** Cuts the leader off, and gives it entries. Returns its id. */
async function strandEntries(run: Run): Promise<string> {
  const { cluster, random } = run;
  const raft = await waitForLeader(run);
  cluster.world.network.partition([raft.status().id]);
  for (let left = 1 + below(random, 4); left > 0; left--) {
    void propose(run, raft);
    await cluster.world.run(10);
  }
  return raft.status().id;
}

async function corruptAndRestart(run: Run): Promise<Outcome> {
  const { cluster, random, names, committed, violations, pasts } = run;
  let disks = await corrupt(run);
  await startAll(run);

  // Further failures during the recovery.
  while (chance(random, 0.4)) {
    await cluster.world.run(below(random, 500));
    if (chance(random, 0.5)) disks = await corrupt(run, disks);
    else for (const id of sample(random, names, 1 + below(random, names.length))) cluster.cut(id);
    await startAll(run);
  }

  for (let waitedMs = 0; waitedMs < healingMs && !isHealed(run); waitedMs += 100) await cluster.world.run(100);
  if (isHealed(run)) {
    for (const [id, { map }] of cluster.servers) {
      const missing = run.acknowledged.filter((key) => map.get(key) === undefined);
      if (missing.length > 0) violations.push(`${id} serves without ${missing.length} acknowledged writes`);
    }
    pasts.clear();
    return 'healed';
  }

  const statuses = [...cluster.servers.values()].map(({ raft }) => raft.status());
  const reason = stopReason(committed, await readDisks(run, disks), [...pasts.values()]);
  if (statuses.some(({ role }) => role === 'leader')) violations.push('the group has a leader, but does not heal');
  if (reason === undefined) violations.push('the group stops, although each committed entry has a good copy');
  if (!statuses.some(({ loss }) => loss !== undefined)) violations.push('the group stops, and no server says why');
  return reason ?? 'lost';
}

function isHealed({ cluster }: Run): boolean {
  const statuses = [...cluster.servers.values()].map(({ raft }) => raft.status());
  const leader = statuses.find(({ role }) => role === 'leader');
  return statuses.every(({ isRecovering, appliedIndex }) => !isRecovering && appliedIndex === leader?.lastIndex);
}

/** @param earlier the disks after the last damage. No committed entry may have lost its last copy since. */
async function readDisks(run: Run, earlier?: readonly Copies[]): Promise<Copies[]> {
  const { cluster, names, committed, pasts, violations } = run;
  const disks = await cluster.settle(Promise.all(names.map((id) => readCopies(cluster.world.host(id).disk))));
  for (const [at, id] of names.entries()) {
    const { readable, isEndUncertain } = disks[at] as Copies;
    const past = pasts.get(id);
    pasts.set(id, {
      logs: [...(past?.logs ?? []), readable],
      isEndUncertain: isEndUncertain || past?.isEndUncertain === true,
    });
  }

  const deleted = lostEntries(committed, disks).find(
    (index) => earlier && !lostEntries(committed, earlier).includes(index),
  );
  if (deleted !== undefined) violations.push(`the last good copy of entry ${deleted} was deleted`);
  return disks;
}

/** Stops and damages some or all of the servers. Returns what is left. */
async function corrupt(run: Run, earlier?: readonly Copies[]): Promise<Copies[]> {
  const { cluster, random, names } = run;
  const { world } = cluster;
  world.network.partition(...names.map((id) => [id]));
  await world.run(lastWritesMs);

  const victims =
    run.victims ?? sample(random, names, chance(random, 0.4) ? names.length : 1 + below(random, names.length));
  for (const id of chance(random, 0.5) ? names : victims) cluster.cut(id);
  await readDisks(run, earlier);
  for (const id of victims) {
    for (let left = 1 + below(random, 2); left > 0; left--) await cluster.settle(damageFile(run, id));
  }

  const disks = await readDisks(run);
  world.network.heal();
  return disks;
}

/** A flipped bit, a bad sector, zeros up to the end, a short file or a missing one. */
async function damageFile({ cluster, random }: Run, id: string): Promise<void> {
  const usedOf = (bytes: Uint8Array): number => bytes.findLastIndex((byte) => byte !== 0) + 1;
  const files = [...cluster.files(id)].filter(([name, bytes]) => /\.(seg|snapshot)$/.test(name) && usedOf(bytes) > 64);
  if (files.length === 0) return;
  const [file, bytes] = pick(random, files) as [string, Uint8Array];
  const { disk } = cluster.world.host(id);
  const at = below(random, usedOf(bytes));

  const kind = pick(random, ['bit', 'bit', 'bit', 'bit', 'sector', 'sector', 'zeros', 'cut', 'remove']);
  if (kind === 'bit') return cluster.world.disk(id).rot(file, at);
  if (kind === 'remove') return disk.remove(file).then(() => disk.syncDirectory('log'));
  if (kind === 'cut') await disk.truncate(file, at);
  else await disk.write(file, at, new Uint8Array(Math.min(bytes.length - at, kind === 'sector' ? 512 : Infinity)));
  return disk.sync(file);
}
