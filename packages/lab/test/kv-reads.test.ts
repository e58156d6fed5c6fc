// The key-value store on the real raft, under the faults that endanger leases: every read of a key, also on a follower, contains all
// writes that were acknowledged before it.
import { GrpError, type Random } from '@grp/core';
import { below, chance } from '@grp/core/internal';
import { Kv } from '@grp/kv';
import { KvMachine, KvService, type ReplicatedLog } from '@grp/kv/internal';
import { raftConfig } from '@grp/raft';
import type { Ended, ReadEnded } from '@grp/raft/protocol';
import { createWorld, OperationHistory, type Host, type World } from '@grp/sim';
import type { RaftEvent } from '@grp/sim/checkers';
import { expect, test } from 'vitest';
import { nodeNames, Run, type RunReport } from '../src/engine/run.ts';
import { leaseExcludesOthers, type LeaseEvent } from '../src/raft/lease-checker.ts';
import { strainLeases, type LeaseTarget } from '../src/raft/lease-faults.ts';
import { RaftGroup, type RaftServer } from '../src/raft/server.ts';

interface Process {
  readonly raft: RaftServer<KvMachine>;
  readonly kv: Kv;
}

const responseMs = 400;

class KvRun extends Run<Process, RaftEvent | LeaseEvent> implements LeaseTarget {
  readonly world: World<Process>;
  readonly servers = nodeNames(3);
  readonly #group: RaftGroup;
  readonly #history: OperationHistory;
  protected override readonly checkers = [leaseExcludesOthers()];

  constructor(seed: number) {
    super();
    const world = createWorld<Process>({ seed });
    this.world = world;
    this.#history = new OperationHistory(() => world.now);
    this.#group = new RaftGroup({
      world,
      servers: this.servers,
      config: raftConfig.resolve({ snapshotEntries: 60, trailingEntries: 15 }),
      serverOf: (name) => world.node(name).raft,
      observe: (event) => this.observe(event),
      count: (what) => this.count(what),
      onFatal: (name, cause) => this.violate('assertion', String(cause), name),
      onStopped: (name) => this.violate('assertion', 'its disk failed', name),
    });
    for (const name of this.servers) world.addNode(name, (host) => this.#start(host));
  }

  leader(): string | undefined {
    return this.#group.leader();
  }

  handOver(to: string): void {
    this.#group.handOver(to);
  }

  crash(name: string, kind: 'process' | 'host'): void {
    this.#group.crash(name, kind, this.random);
  }

  restart(name: string): void {
    this.world.restart(name);
  }

  override finish(): RunReport {
    this.judge(this.#history);
    return super.finish();
  }

  #start(host: Host): Process {
    const raft = this.#group.start(host, new KvMachine());
    const service = new KvService({
      machine: raft.state,
      log: this.#log(host, raft),
      clock: host.clock,
      random: host.random,
    });
    const kv = new Kv(service, { clock: host.clock });
    for (const number of [1, 2]) void this.#use(kv, host, `${host.name}.${host.incarnation}.${number}`);
    return { raft, kv };
  }

  async #use(kv: Kv, { clock, random }: Host, process: string): Promise<void> {
    const own: Random = random.fork(process);
    for (let number = 1; ; number++) {
      await new Promise<void>((resolve) => void clock.wakeAt(clock.now() + 1 + below(own, 20), resolve));
      const key = `k${below(own, 2)}`;
      const value = chance(own, 0.6) ? undefined : `${process}:${number}`;
      const operation = this.#history.begin({ process, f: value === undefined ? 'read' : 'write', key, value });
      if (value === undefined) {
        await kv.get(key).then(
          (entry) => operation.ok(entry?.value ?? null),
          () => operation.fail(),
        );
      } else {
        await kv.put(key, value).then(
          () => operation.ok(),
          () => operation.info(),
        );
      }
    }
  }

  /** As in production, a follower sends commands to the leader that it knows. */
  #log(host: Host, raft: RaftServer<KvMachine>): ReplicatedLog {
    const { world } = this;
    const ask = <Value>(begin: (done: (ended: Ended | ReadEnded) => void) => void, valueOf: (ended: Ended) => Value) =>
      new Promise<Value>((resolve, reject) => {
        const refuse = (): void => reject(new GrpError({ code: 'TEST_FAILED', kind: 'unreachable', message: 'no' }));
        host.clock.wakeAt(host.clock.now() + responseMs, refuse);
        begin((ended) => (ended.type === 'done' ? resolve(valueOf(ended as Ended)) : refuse()));
      });
    const leading = (): RaftServer<KvMachine> => {
      const { leader = host.name } = raft.replica.status();
      const isReached = world.state(leader) === 'running' && world.network.reaches(host.name, leader);
      return isReached ? world.node(leader).raft : raft;
    };
    return {
      propose: (command) =>
        ask(
          (done) =>
            leading().replica.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }, done),
          (ended) => ('answer' in ended ? ended.answer : new Uint8Array()),
        ),
      readBarrier: () =>
        ask(
          (done) => raft.replica.read('read-index', (respond) => respond(undefined), done),
          () => undefined,
        ),
      get leading() {
        return raft.isLeader;
      },
      serving: true,
    };
  }
}

test('every read of a key contains all writes that were acknowledged before it', async () => {
  for (const seed of [1, 2]) {
    const run = new KvRun(seed);
    for (const ms of strainLeases(run, 4_000)) await run.world.run(ms);
    run.world.calm();
    await run.world.run(1_000);
    const { violations, counts } = run.finish();
    expect({ seed, violations }).toEqual({ seed, violations: [] });
    expect(counts['acknowledged']).toBeGreaterThan(300);
  }
});
