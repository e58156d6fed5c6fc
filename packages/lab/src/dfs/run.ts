// Assembles a simulated file store. `DfsRun` creates the servers (node.ts), their disks (blob-disk.ts) and the clients
// (client.ts) in one simulated world. A scenario, such as those in chaos.ts, then advances time, injects faults, and
// calls `finish` to get the report.
//
// The servers store "blobs", the contents of file versions. They use Raft to replicate the metadata, which lists the
// files and the "holders" of each blob. The run keeps its own replica of the metadata, `truth`, which no fault affects.
// It applies each log entry to `truth` as soon as the first server applies that entry.
//
// The run checks that:
// - Every server gets the same result for each entry.
// - Every blob still has a good replica, unless the faults explain its loss (losses.ts).
// - No request takes effect twice, and clients see consistent versions (checkers.ts).
// - The clients' operations are linearizable, and a leader's read lease excludes other leaders.
import { GrpError, type Address, type Millis, type Random } from '@grp/core';
import { equalBytes } from '@grp/core/internal';
import { DfsMeta, type MasterConfig, decodeCommands, decodeResults } from '@grp/dfs/internal';
import { raftConfig } from '@grp/raft/internal';
import { createWorld, OperationHistory, TypedMessages, type World } from '@grp/sim';
import type { RaftEvent } from '@grp/sim/checkers';
import { nodeNames, Run, type RunOptions, type RunReport } from '../engine/run.ts';
import { leaseExcludesOthers, type LeaseEvent } from '../raft/lease-checker.ts';
import { RaftGroup } from '../raft/server.ts';
import { briskTimings, smallLimits } from '../raft/run.ts';
import { BlobDisk } from './blob-disk.ts';
import { dfsPort, sizeOf, type DfsMessage, type LogFaults, type Store, type StoreSettings } from './calls.ts';
import {
  acknowledgedIsKept,
  oneDigestPerVersion,
  oneEffectPerRequest,
  versionsOnlyGrow,
  type DfsObservation,
} from './checkers.ts';
import { DfsClient } from './client.ts';
import { Losses } from './losses.ts';
import { DfsNode } from './node.ts';

/** The options of a simulated file store and its clients. */
export interface DfsRunOptions extends RunOptions, Partial<StoreSettings> {
  /** The number of clients (default 3). */
  readonly clientCount?: number;
  /** The number of zones, to which the servers are assigned round-robin (default: no zones). */
  readonly zoneCount?: number;
}

export type DfsApp = DfsNode | DfsClient;

/** The result of a run of the file store. */
export type DfsRunReport = RunReport;

/**
 * The settings of the master (the part of the Raft leader that repairs replicas). The short times and small limits make
 * repairs, timeouts and cleanups happen often in a run of a few seconds.
 */
const quickMaster: Partial<MasterConfig> = {
  graceMs: 250,
  settleMs: 150,
  copyTimeoutMs: 300,
  copiesMax: 6,
  copiesPerServerMax: 3,
  retryMs: 100,
  deletionsPerRequestMax: 4,
  orphanGraceMs: 2_500,
  removedKeepMs: 1_500,
  rebalanceIntervalMs: 200,
};

const noFaults: LogFaults = { errors: 0, silence: 0 };

/**
 * Raft's `smallLimits` cause frequent snapshots. The byte limits are raised, so that an entry or a snapshot of the
 * metadata still fits into a few messages.
 */
const logConfig = raftConfig.resolve({
  ...briskTimings,
  ...smallLimits,
  appendBytesMax: 4_000,
  inflightBytesMax: 16_000,
  uncommittedBytesMax: 200_000,
  applyBytesMax: 4_000,
  cacheBytesMax: 10_000,
  chunkBytes: 4_000,
});

/** A simulated file store with its servers, disks, clients and checkers. */
export class DfsRun extends Run<DfsApp, DfsObservation | RaftEvent | LeaseEvent> {
  readonly world: World<DfsApp>;
  readonly servers: readonly string[];
  /** The reference copy of the metadata. It has every entry that any server has applied, and is immune to faults. */
  readonly truth: DfsMeta;
  /** How often the result of a Raft proposal or read barrier is currently dropped or replaced by an error. */
  logTrouble = noFaults;
  readonly #random: Random;
  /** The servers that the simulated failure detector reports as down even if they are running. */
  readonly suspected = new Set<string>();
  /** Destroys replicas, and tracks which versions the store is therefore allowed to lose. */
  readonly losses: Losses = new Losses(this);
  /** Called when a server has acknowledged a blob. A fault can set this hook to wipe the disk at the worst moment. */
  onStored: (name: string) => void = () => {};
  /**
   * If this is above 0, each deletion order is sent a second time, after 30 ms plus a random delay of up to this long.
   */
  echoMs: Millis = 0;
  readonly #options: DfsRunOptions;
  readonly #disks = new Map<string, BlobDisk>();
  readonly #raft: RaftGroup;
  /** The result of applying each log entry to `truth`, by index. */
  readonly #results = new Map<number, Uint8Array>();
  readonly #history: OperationHistory;
  protected override readonly checkers = [
    oneDigestPerVersion(),
    oneEffectPerRequest(),
    versionsOnlyGrow(),
    acknowledgedIsKept(),
    leaseExcludesOthers(),
  ];
  /**
   * True once `inspect` has found a lost version. The checkers report only in `finish`, so this flag is what lets a
   * scenario stop early.
   */
  #hasLostVersion = false;
  /** The highest log index that any server has applied. */

  constructor(options: DfsRunOptions) {
    super();
    this.#options = options;
    const { seed, nodeCount, clientCount = 3, network, trace } = options;
    this.servers = nodeNames(nodeCount);
    this.world = createWorld<DfsApp>({ seed, network, trace });
    this.#random = this.world.random.fork('run');
    const { world } = this;
    this.truth = new DfsMeta(options.limits, options.rules ?? {});

    this.#raft = new RaftGroup({
      world,
      servers: this.servers,
      config: logConfig,
      serverOf: (name) => {
        const app = this.world.node(name);
        return app instanceof DfsNode ? app.raft : undefined;
      },
      observe: (event) => this.observe(event),
      count: (what) => this.count(what),
      onFatal: (name, cause) => this.#onFatal(name, cause),
      // If a Raft replica stops itself, crash its node, so that the scenario restarts it like any other.
      onStopped: (name) => world.at(world.now, () => this.crash(name, 'host')),
    });

    this.#history = new OperationHistory(() => world.now);
    const store = this.#store();
    for (const name of this.servers) world.addNode(name, (host) => new DfsNode(host, store));
    for (let number = 1; number <= clientCount; number++) {
      world.addNode(`c${number}`, (host) => new DfsClient(host, store));
    }
  }

  /** Builds the object through which the nodes and clients reach the run's settings, network, disks and checkers. */
  #store(): Store {
    const { world, servers } = this;
    const {
      files = 4,
      pauseMs = 30,
      replicas = 3,
      factors,
      reports = true,
      reads = 'lease',
      rules = {},
      master,
      limits,
      retirement,
    } = this.#options;
    const bus = new TypedMessages<DfsMessage>({ sizeOf });
    return {
      settings: {
        files,
        pauseMs,
        replicas,
        factors,
        reports,
        reads,
        rules,
        limits,
        retirement,
        master: { ...quickMaster, ...master },
      },
      servers,
      history: this.#history,
      // An argument with a colon is already an address.
      address: (name) => (name.includes(':') ? name : world.address(name, dfsPort)) as Address,
      transport: (host) => bus.over(host.transport(dfsPort)),
      startRaft: (host, state, onEffect) => this.#raft.start(host, state, { onEffect }),
      logFaults: () => this.logTrouble,
      echoMs: () => this.echoMs,
      disk: (name) => this.disk(name),
      up: () => servers.filter((name) => this.#isUp(name) && !this.suspected.has(name)),
      count: (what) => this.count(what),
      observe: (observation) => this.observe(observation),
      onApplied: (...applied) => this.#onApplied(...applied),
      zoneOf: (name) => this.zoneOf(name),
      onProposed: (entry) => this.losses.proposed(entry, world.now),
      onVerified: (name, blob) => this.losses.verified(name, blob, world.now),
      onStored: (name) => this.onStored(name),
      onFatal: (name, cause) => this.#onFatal(name, cause),
    };
  }

  override get random(): Random {
    return this.#random;
  }

  /** Returns the disk that holds a server's blobs. It survives crashes and restarts. */
  disk(name: string): BlobDisk {
    const disk = this.#disks.get(name) ?? new BlobDisk();
    this.#disks.set(name, disk);
    return disk;
  }

  /** Returns a server's zone, or an empty string if the run has no zones. */
  zoneOf(name: string): string {
    const { zoneCount = 1 } = this.#options;
    return zoneCount > 1 ? `z${(this.servers.indexOf(name) % zoneCount) + 1}` : '';
  }

  /** Returns the node of the current leader, if there is one. */
  master(): DfsNode | undefined {
    return this.#runningNode(this.leader() ?? '');
  }

  /** Returns the clients that are running. */
  clients(): readonly DfsClient[] {
    const { world } = this;
    return world.names.flatMap((name) => {
      const app = world.state(name) === 'running' ? world.node(name) : undefined;
      return app instanceof DfsClient ? [app] : [];
    });
  }

  /**
   * Returns the name of the running server that believes it leads the log, in the highest term if there are several.
   */
  leader(): string | undefined {
    return this.#raft.leader();
  }

  /** Asks the leader to hand over to this server. */
  handOver(to: string): void {
    this.#raft.handOver(to);
  }

  /**
   * Crashes a server, unless it is already down. `process` kills its process, and `host` is a power failure. Either
   * kind can lose unfinished writes to the Raft log and to blobs, but `process` usually keeps those to the log.
   */
  crash(name: string, kind: 'process' | 'host'): void {
    if (this.world.state(name) === 'crashed') return;
    this.#raft.crash(name, kind, this.random);
    for (const what of this.disk(name).crash(this.random)) this.count(what);
  }

  restart(name: string): void {
    this.world.restart(name);
  }

  /**
   * Ends the faults of the network, the clocks and the Raft log, and brings back paused and crashed nodes. It does not
   * reset `suspected`, `echoMs` or the faults of the disks that hold blobs.
   */
  override calm(): void {
    super.calm();
    this.logTrouble = noFaults;
    for (const name of this.servers) this.#runningNode(name)?.raft.storage.setTrouble({});
  }

  override observe(event: DfsObservation | RaftEvent | LeaseEvent): void {
    // If reads ask a majority, nothing relies on the lease, so it is allowed to be wrong.
    if (event.type === 'leased' && this.#options.reads === 'majority') return;
    if (event.type === 'role' && event.role === 'leader') this.count('leader-changes');
    super.observe(event);
  }

  /** Counts the servers that the metadata lists as holders of a blob, and that have a good replica on disk. */
  goodHolders(blob: string): number {
    const holders = this.truth.state.blobs.get(blob)?.holders ?? [];
    return holders.filter((name) => this.disk(name).hasGood(blob)).length;
  }

  /**
   * Counts the servers, other than `without`, that the metadata lists as holders of a blob. A holder with a corrupt
   * replica is left out, but a holder with no replica at all is counted.
   */
  claimedHolders(blob: string, without: string): number {
    const holders = this.truth.state.blobs.get(blob)?.holders ?? [];
    return holders.filter((name) => name !== without && this.disk(name).blobs.get(blob)?.isBad !== true).length;
  }

  /**
   * Reports each lost version, unless the faults explain the loss. A version is lost if no disk has a good replica of
   * it, and the metadata does not hold its content either, as it does for a new small file.
   */
  inspect(): void {
    for (const { blob, name, version } of this.truth.state.blobs.values()) {
      const goodCopies = this.servers.filter((server) => this.disk(server).hasGood(blob)).length;
      if (goodCopies > 0 || this.truth.state.inline.get(blob) !== undefined || this.losses.isExcused(blob)) continue;
      this.#hasLostVersion = true;
      // The event says how many good replicas are left. `acknowledgedIsKept` turns it into a violation.
      this.observe({ type: 'left', name, version, goodCopies });
    }
  }

  override get hasViolations(): boolean {
    return this.#hasLostVersion || super.hasViolations;
  }

  override finish(): DfsRunReport {
    this.inspect();
    // Check that the clients' operations are linearizable.
    this.judge(this.#history);
    return super.finish();
  }

  #runningNode(name: string): DfsNode | undefined {
    const app = this.#isUp(name) ? this.world.node(name) : undefined;
    return app instanceof DfsNode ? app : undefined;
  }

  #isUp(name: string): boolean {
    return this.world.names.includes(name) && this.world.state(name) === 'running';
  }

  /**
   * Called whenever a server applies an entry. The first time, applies the entry to `truth` as well, and checks its
   * effects. Every time, compares the result of the server with that of `truth`.
   */
  #onApplied(name: string, index: number, entry: Uint8Array, result: Uint8Array): void {
    const { position } = this.truth.state;
    const expected = this.#results.get(index) ?? this.truth.apply(entry, index);
    if (!this.#results.has(index)) {
      this.count('entries');
      this.#observeCommits(entry, expected);
      // Check that the entry orders no deletion after which a blob would have no good replica.
      for (const problem of this.losses.judgeDrops(entry, position, this.world.now)) {
        this.violate('acknowledged is kept', problem);
      }
    }
    this.#results.set(index, expected);
    if (!equalBytes(result, expected)) {
      this.violate('state machine safety', `${name} responded to entry ${index} differently.`);
    }
  }

  /** Tells the checkers about each request that an entry has committed. An entry can hold several commands. */
  #observeCommits(entry: Uint8Array, response: Uint8Array): void {
    const results = decodeResults(response) ?? [];
    for (const [at, command] of (decodeCommands(entry) ?? []).entries()) {
      const result = results[at];
      if (!('requestId' in command) || result?.kind !== 'committed') continue;
      this.observe({ type: 'committed', requestId: command.requestId, version: result.version });
    }
  }

  /** Records an unexpected exception in a node or client as a violation. A `GrpError` is rethrown instead. */
  #onFatal(name: string, cause: unknown): void {
    if (cause instanceof GrpError) throw cause;
    this.violate('assertion', `${name}: ${cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)}`);
  }
}
