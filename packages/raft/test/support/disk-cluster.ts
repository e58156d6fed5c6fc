// Whole servers with their real storage, on the simulator's disks and network.
import type { GrpError } from '@grp/core';
import { createWorld, type Host, type World } from '@grp/sim';
import { openLog, type Log } from '@grp/storage';
import { createRaft, encodeMapCommand, MapStateMachine, RaftNetwork, type Raft } from '../../src/index.ts';
import { refuseLoss } from '../../src/server/lone-server.ts';

export interface Server {
  readonly raft: Raft;
  readonly map: MapStateMachine;
  readonly log: Log;
}

export type Files = ReadonlyMap<string, Uint8Array>;

export const port = 7_950;
export const small = { segmentBytes: 8_192, firstSegmentBytes: 8_192, entryBytesMax: 1_024, batchBytesMax: 1_024 };
export const keys = Array.from({ length: 60 }, (_, at) => `key-${100 + at}`);

export class Cluster {
  readonly world: World<Host>;
  readonly servers = new Map<string, Server>();
  /** What the servers have passed to `onError`. */
  readonly errors: GrpError[] = [];
  readonly #names: readonly string[];
  readonly #config: object;

  constructor(names: readonly string[], { seed = 1, config = {} } = {}) {
    this.#names = names;
    this.#config = { cacheBytesMax: 1_024, ...config };
    this.world = createWorld<Host>({ seed, nodes: [...names], start: (host) => host });
  }

  async settle<Value>(promise: Promise<Value>): Promise<Value> {
    let isOver = false;
    const over = (): void => void (isOver = true);
    promise.then(over, over);
    await this.world.runUntil(() => isOver, { withinMs: 600_000, everyMs: 1 });
    return promise;
  }

  /** @param isGuarded false: as a program that opens the log itself */
  async start(id: string, { voters = this.#names, isGuarded = true } = {}): Promise<Server> {
    const { world } = this;
    const { disk, clock, logger, random, streams } = world.host(id);
    const user = { id, folder: 'data', firstVoters: voters, hasPeers: false };
    const guard = isGuarded && { onDamage: (found: Parameters<typeof refuseLoss>[0]) => refuseLoss(found, user) };
    const log = await this.settle(openLog({ disk, clock, logger, config: { ...small, cacheBytesMax: 0 }, ...guard }));
    const map = new MapStateMachine();
    const addresses = Object.fromEntries(voters.map((voter) => [voter, world.address(voter, port)]));
    const network = new RaftNetwork({ streams: streams(port), clock, logger });
    const first = voters.includes(id) && { bootstrap: { voters, addresses } };
    const raft = createRaft(
      { log, network, clock, random, logger },
      { id, stateMachine: map, config: this.#config, onError: (error) => this.errors.push(error), ...first },
    );
    await this.settle(raft.start());
    this.servers.set(id, { raft, map, log });
    return { raft, map, log };
  }

  async leader(): Promise<Raft> {
    const find = () => [...this.servers.values()].find(({ raft }) => raft.status().role === 'leader')?.raft;
    await this.world.runUntil(() => find() !== undefined, { withinMs: 600_000 });
    return find() as Raft;
  }

  async write(some: readonly string[]): Promise<void> {
    const raft = await this.leader();
    for (const key of some) {
      await this.settle(raft.propose(encodeMapCommand({ type: 'put', key, value: 'v'.repeat(200) })));
    }
  }

  /** Every server gets several segments and a snapshot. */
  async fill(): Promise<this> {
    for (const id of this.#names) await this.start(id);
    await this.write(keys.slice(0, 10));
    for (const { raft } of this.servers.values()) raft.snapshot();
    await this.world.run(200);
    await this.write(keys.slice(10));
    await this.world.run(200);
    return this;
  }

  /** Cuts the power of a host. It comes back without a server. */
  cut(id: string): void {
    this.servers.delete(id);
    this.world.crash(id, 'host');
    this.world.restart(id);
  }

  files(id: string): Files {
    const disk = this.world.disk(id);
    return new Map(disk.files().map((file) => [file, disk.peek(file)]));
  }

  async put(id: string, files: Files): Promise<void> {
    const { disk } = this.world.host(id);
    await this.settle(
      Promise.all([...files].map(([file, bytes]) => disk.write(file, 0, bytes).then(() => disk.sync(file)))),
    );
    await this.settle(disk.syncDirectory(''));
  }

  /** Flips a bit in a key, and returns the file. */
  rot(id: string, key: string, ending: string): string {
    const has = ([file, bytes]: [string, Uint8Array]) => file.endsWith(ending) && Buffer.from(bytes).includes(key);
    const [file, bytes] = [...this.files(id)].find(has) as [string, Uint8Array];
    this.world.disk(id).rot(file, Buffer.from(bytes).indexOf(key));
    return file;
  }

  missing(id: string): readonly string[] {
    return keys.filter((key) => this.servers.get(id)?.map.get(key) === undefined);
  }
}
