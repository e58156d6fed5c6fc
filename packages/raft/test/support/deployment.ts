// Simulated servers that run a program's state machine as `openRaft` does, and whose code a test can replace.
import { jsonCodec, type GrpError } from '@grp/core';
import { createWorld, type Host, type World } from '@grp/sim';
import { simulatedServer, type SimulatedServer } from '@grp/testkit/simulated-raft';
import {
  RaftClient,
  type DatabaseMembers,
  type Raft,
  type StateMachine,
  type StateMemory,
  type VersionedStateMachine,
} from '../../src/index.ts';
import type { ServerFolder } from '../../src/nodejs/server-folder.ts';
import { budgetOf, sizedValues } from '../../src/managed/budget.ts';
import type { ConsistentState, ReplicaConsistency } from '../../src/managed/consistency.ts';
import { valueMachine } from '../../src/state/value-machine.ts';

const port = 7_950;
const small = { segmentBytes: 65_536, firstSegmentBytes: 65_536, entryBytesMax: 4_096, batchBytesMax: 16_384 };
export const names = ['a', 'b', 'c'];

export type Code = (
  host: Host,
) => VersionedStateMachine<never, unknown, never> &
  DatabaseMembers & { readonly isDatabase?: true; readonly memory?: StateMemory<never> };

/** A state machine for bytes, as a role of grp has it. */
export type StoreCode = (host: Host) => ConsistentState & { readonly stateMachine: StateMachine };

interface Server {
  /** Only of `Code`. */
  readonly machine: ReturnType<Code>;
  readonly overseer: ReplicaConsistency;
  readonly folder: ServerFolder;
  readonly raft: Raft | undefined;
  fault?: unknown;
}

export class Deployment {
  readonly world: World<Server>;
  readonly client: RaftClient<unknown, unknown>;
  /** For `StoreCode`. */
  readonly bytesClient: RaftClient;
  readonly errors: GrpError[] = [];
  /** Servers that ignore requests to compare replicas, as those with another scheme do. */
  readonly unchecked = new Set<string>();
  /** The memory of servers, for code that reports its size. */
  readonly budgets = new Map<string, number>();
  readonly #code = new Map<string, Code | StoreCode>();
  readonly #marks = new Map(names.map((name) => [name, new Map<string, number>()]));

  constructor(seed: number, code: Code | StoreCode) {
    const world = createWorld<Server>({ seed, nodes: [], start: (host) => this.#start(host) });
    this.world = world;
    for (const name of names) this.#code.set(name, code);
    for (const name of names) world.addNode(name);
    world.addNode('client', () => ({}) as Server);
    const { clock, random } = world.host('client');
    const servers = names.map((name) => world.address(name, port));
    const ports = { streams: world.host('client').streams(port), clock, random };
    this.client = new RaftClient(ports, { servers, codec: jsonCodec });
    this.bytesClient = new RaftClient(ports, { servers });
  }

  /** Crashes a server, and starts it with this code. */
  deploy(name: string, code = this.#code.get(name) as Code | StoreCode): void {
    this.#code.set(name, code);
    this.world.crash(name);
    this.world.restart(name);
  }

  /** Runs until the promise has settled. Returns its value or its error. */
  async outcome(promise: Promise<unknown>): Promise<unknown> {
    const ended: unknown[] = [];
    const end = (value: unknown): void => void ended.push(value);
    promise.then(end, end);
    await this.world.runUntil(() => ended.length > 0, { withinMs: 70_000 });
    return ended[0];
  }

  propose(command: unknown): Promise<unknown> {
    return this.outcome(this.client.propose(command));
  }

  /** A value of each server. */
  each<Value>(read: (server: Server) => Value): Value[] {
    return names.map((name) => read(this.world.node(name)));
  }

  /** Whether the state on a server's disk is being restored. */
  isUnfinished(name: string): boolean {
    return this.world.disk(name).files().includes('state-unfinished');
  }

  #start(host: Host): Server {
    const { name: id } = host;
    const made = (this.#code.get(id) as Code | StoreCode)(host);
    const machine = made as Server['machine'];
    const report = (error: GrpError): void => void this.errors.push(error);
    const values = 'stateMachine' in made ? made : valueMachine(made, { codec: jsonCodec, report });
    const addresses = () => Object.fromEntries(names.map((name) => [name, this.world.address(name, port)]));
    const onFatal = (cause: unknown): void => void (app.fault ??= cause);
    const config = { snapshotEntries: 10 + 7 * names.indexOf(id), trailingEntries: 2, chunkBytes: 20_000 };
    const simulated: SimulatedServer = simulatedServer(host, {
      streams: host.streams(port),
      marks: this.#marks.get(id) as Map<string, number>,
      ports: {
        surroundings: () => ({
          contacts: names.flatMap((name) => (name === id ? [] : this.world.address(name, port))),
        }),
        ownBytes: () => budgetOf({ heapBytes: 0, memoryBytes: 0 }, this.budgets.get(id) ?? 2 ** 30),
        onError: report,
        onFatal,
      },
      server: {
        group: 'raft',
        voters: undefined,
        stateMachine: values.stateMachine,
        state: values,
        sized: machine.memory && sizedValues(machine.memory, { decode: (bytes) => jsonCodec.decode(bytes), report }),
        raft: { config, clients: true },
        log: small,
      },
    });
    const { server, folder } = simulated;
    const app: Server = {
      machine,
      overseer: server.consistency,
      folder,
      get raft() {
        return server.current;
      },
    };

    const factsFor = server.factsFor.bind(server);
    server.factsFor = (request) => ({ ...factsFor(request), ...(this.unchecked.has(id) && { check: undefined }) });

    const start = async (): Promise<void> => {
      if ((await folder.readIdentity()) === undefined) {
        const identity = { id, bootstrap: { voters: names, addresses: addresses() } };
        await folder.withLog(() => folder.writeIdentity(identity), 'log', small);
      }
      await simulated.start();
    };
    start().catch(onFatal);
    return app;
  }
}

/** Counters. Version 2 keeps them in cents, and knows `reset`. */
export function counters(version: number): Code {
  return () => {
    let state: Record<string, number> = {};
    return {
      version,
      versionOf: ({ reset }: { reset?: string }) => (version > 1 && reset !== undefined ? 2 : 1),
      migrate: () =>
        void (state = Object.fromEntries(Object.entries(state).map(([name, value]) => [name, value * 100]))),
      apply({ add, reset }: { add?: string; reset?: string }, _, inForce) {
        const unit = inForce > 1 ? 100 : 1;
        if (add !== undefined) return (state[add] = (state[add] ?? 0) + unit) / unit;
        if (version < 2) throw new Error('unknown command');
        return delete state[reset as string];
      },
      query: (name: string, inForce) => (state[name] ?? 0) / (inForce > 1 ? 100 : 1),
      snapshot: () => state,
      // Another order of the keys, which must raise no alarm.
      restore: (saved: typeof state) => void (state = Object.fromEntries(Object.entries(saved).toReversed())),
    };
  };
}

/** Upgrades and rollbacks under writes, crashes and partitions. Returns what went wrong. */
export async function rollOut(seed: number): Promise<readonly string[]> {
  const group = new Deployment(seed, counters(1));
  const { world, client } = group;
  const draw = (count: number): number => world.random.nextU32() % count;
  const counts = { acknowledged: 0, sent: 0 };
  for (let step = 0; step < 40; step++) {
    const [name, action] = [names[draw(3)] as string, draw(10)];
    if (action < 3) group.deploy(name, counters(2));
    else if (action === 3) group.deploy(name, counters(1));
    else if (action === 4) world.network.partition([name], [...names.filter((other) => other !== name), 'client']);
    else if (action < 7) world.network.heal();
    else client.propose({ reset: `k${draw(4)}` }).catch(() => {});
    counts.sent++;
    client.propose({ add: 'sum' }).then(
      () => counts.acknowledged++,
      () => {},
    );
    client.propose({ add: `k${draw(4)}` }).catch(() => {});
    await world.run(draw(900));
  }
  world.network.heal();
  for (const name of names) group.deploy(name, counters(2));
  await world.run(6_000);
  await group.outcome(world.node('a').overseer.versions.raise(2));
  const verified = (await group.outcome(world.node('b').overseer.check.verify())) as { isEqual?: boolean };
  const sum = (await group.outcome(client.read('sum'))) as number;
  const states = group.each(
    ({ machine, overseer }) =>
      `${overseer.versions.current} ${Object.entries(machine.snapshot(2) as {})
        .map(String)
        .toSorted()
        .join()}`,
  );
  return [
    ...(verified.isEqual === true && new Set(states).size === 1 && states[0]?.startsWith('2 ')
      ? []
      : [`not equal: ${states.join(' | ')}`]),
    ...(sum >= counts.acknowledged && sum <= counts.sent ? [] : [`${sum} of ${counts.acknowledged} commands are left`]),
    ...group.errors.filter(({ code }) => code === 'RAFT_REPLICAS_DIFFER').map(({ message }) => message),
  ];
}
