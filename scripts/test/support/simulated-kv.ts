// Three simulated servers of the key-value store, with the real Raft, forwarding, service and client. Only the HTTP
// connections are a model: a request can wait at a paused server or arrive late, and its response can get lost.
import { sleep } from '../../../packages/core/src/deadlines.ts';
import { silentLogger, type Millis } from '../../../packages/core/src/index.ts';
import { below, chance, pick } from '../../../packages/core/src/random.ts';
import { KvLog } from '../../../packages/kv-server/src/kv-log.ts';
import { answerKvRequest } from '../../../packages/kv/src/http/documents.ts';
import { connectKv, Kv, type KvConfig, type KvTransport } from '../../../packages/kv/src/index.ts';
import { KvMachine } from '../../../packages/kv/src/kv-machine.ts';
import { KvService } from '../../../packages/kv/src/service.ts';
import { RaftClient, type Raft } from '../../../packages/raft/src/index.ts';
import { createManagedRaft } from '../../../packages/raft/src/server/node.ts';
import { RaftNetwork } from '../../../packages/raft/src/network/network.ts';
import { Budget } from '../../../packages/raft/src/managed/budget.ts';
import { createWorld, type Host, type World } from '../../../packages/sim/src/index.ts';
import { openLog } from '../../../packages/storage/src/index.ts';

export const names = ['a', 'b', 'c'];
const port = 7_950;
const smallLog = { segmentBytes: 65_536, firstSegmentBytes: 65_536, entryBytesMax: 4_096, batchBytesMax: 16_384 };
/** Servers often start from snapshots. */
const raftConfig = { snapshotEntries: 200, trailingEntries: 20, chunkBytes: 20_000 };

interface Server {
  readonly host: Host;
  started?: { readonly raft: Raft; readonly service: KvService; readonly kv: Kv };
}

interface StoreOptions {
  readonly seed: number;
  readonly limits: Partial<KvConfig>;
  /** Clients send no positions, as a custom `transport` may. */
  readonly sendsNoPositions?: boolean;
  /** Called when a server has started, with the store as a program in its process uses it. */
  readonly onStart?: (kv: Kv, host: Host) => void;
}

export class SimulatedKv {
  readonly world: World<Server>;
  /** The revisions at which each value was written, on any server. */
  readonly effects = new Map<string, Set<number>>();
  /** The paths of all requests of clients, as `CLIENT PATH`. */
  readonly requests: string[] = [];
  /** The share of requests that arrive seconds late, and of responses that get lost. */
  trouble = 0;
  readonly #options: StoreOptions;

  constructor(options: StoreOptions) {
    this.#options = options;
    this.world = createWorld<Server>({ seed: options.seed, nodes: [], start: (host) => this.#start(host) });
    for (const name of names) this.world.addNode(name);
  }

  leader(): string | undefined {
    const running = names.filter((name) => this.world.state(name) === 'running');
    return running.find((name) => this.world.node(name).started?.raft.status().role === 'leader');
  }

  /** A client on a host of its own. */
  connect(name: string, servers = names): { readonly kv: Kv; readonly host: Host } {
    this.world.addNode(name, (own) => ({ host: own }));
    const host = this.world.host(name);
    const transport: KvTransport = {
      post: (server, path, body, { signal, position }) =>
        this.#exchange(host, { server, path, signal }, (service) => {
          const request = { name: path.slice('/v1/kv/'.length), body: { ...body } };
          const named = this.#options.sendsNoPositions === true ? undefined : position;
          return answerKvRequest(service, request, { position: named, timeoutMs: 8_000 });
        }),
      get: (server, path, { signal }) =>
        this.#exchange(host, { server, path, signal }, async ({ position }) => ({ position })),
    };
    const addresses = servers.map((server) => `${server}:1`);
    return { kv: connectKv({ servers: addresses, transport, clock: host.clock, random: host.random }), host };
  }

  /** A server executes a request also after its client has given up. */
  #exchange(
    client: Host,
    { server, path, signal }: { readonly server: string; readonly path: string; readonly signal: AbortSignal },
    serve: (service: KvService) => Promise<object>,
  ): Promise<AsyncIterable<string>> {
    const { world } = this;
    const name = server.slice(0, -':1'.length);
    const { promise, resolve, reject } = Promise.withResolvers<AsyncIterable<string>>();
    const delayMs = (): Millis => 1 + below(client.random, chance(client.random, this.trouble) ? 3_000 : 4);
    const back = (act: () => void): void => void client.clock.wakeAt(client.clock.now() + delayMs(), act);
    const respond = (response: object): void => {
      if (chance(client.random, this.trouble)) back(() => reject(systemError('ECONNRESET')));
      else back(() => resolve(lineOf(response)));
    };
    this.requests.push(`${client.name} ${path}`);
    signal.addEventListener('abort', () => reject(systemError('ABORT_ERR')));
    world.at(world.now + delayMs(), () => {
      const { host, started } = world.state(name) === 'crashed' ? {} : world.node(name);
      if (host === undefined || started === undefined) return back(() => reject(systemError('ECONNREFUSED')));
      const take = (): void => void serve(started.service).then(respond, (cause) => back(() => reject(cause)));
      return void host.clock.wakeAt(host.clock.now(), take);
    });
    return promise;
  }

  #start(host: Host): Server {
    const server: Server = { host };
    void this.#open(server);
    return server;
  }

  async #open(server: Server): Promise<void> {
    const { host } = server;
    const { name: id, clock, random, disk } = host;
    await sleep(clock, 1);
    const machine = new KvMachine({ historyChangesMax: 50, ...this.#options.limits });
    machine.onApplied(({ changes }) => {
      for (const { value, revision } of changes) {
        const text = Buffer.from(value).toString();
        if (text !== '') this.effects.set(text, (this.effects.get(text) ?? new Set<number>()).add(revision));
      }
    });

    const addresses = Object.fromEntries(names.map((name) => [name, this.world.address(name, port)]));
    const network = new RaftNetwork({ streams: host.streams(port), clock, logger: silentLogger });
    const ownBytes = () => ({ heapBytes: 2 ** 30, memoryBytes: 2 ** 30 });
    const budget = new Budget({ group: 'raft', name: id, clock, logger: silentLogger, ownBytes }, machine.sized);
    const raft = createManagedRaft(
      { log: await openLog({ disk, clock, config: smallLog, exclusive: false }), network, clock, random },
      { id, stateMachine: machine, config: raftConfig, clients: true, bootstrap: { voters: names, addresses } },
      { budget },
    );
    const client = new RaftClient(
      { streams: host.streams(port + 1), clock, random, leader: () => addresses[raft.status().leader ?? ''] },
      { servers: Object.values(addresses), logger: silentLogger },
    );
    const group = {
      nodeName: id,
      serving: true,
      raft,
      server: {
        read: (query: () => void) => raft.read(query),
        current: raft,
        wireName: 'raft',
        consistency: { check: { isAside: false } },
        isEmpty: true,
        client: () => client,
        wrapClientStreams() {},
      },
      servers: () => names.map((node) => ({ node, peer: addresses[node], leader: raft.status().leader === node })),
      notReady: () => undefined,
      on: (listener: () => void) => raft.on(listener),
    };
    const parts = { group, clock };
    const log = new KvLog(parts as unknown as ConstructorParameters<typeof KvLog>[0]);
    await raft.start();

    const service = new KvService({ machine, log, clock, random });
    const kv = new Kv(service, { clock });
    server.started = { raft, service, kv };
    this.#options.onStart?.(kv, host);
  }
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

async function* lineOf(response: object): AsyncGenerator<string, void, void> {
  yield JSON.stringify(response);
}

/** Puts values that no other put has, and records how each call ends. */
export class Writers {
  readonly acknowledged: string[] = [];
  /** As `VALUE CODE`. */
  readonly failed: string[] = [];
  isStopped = false;
  #count = 0;

  /** Half of the puts have a timeout of their own, and so no batch. */
  async run(kv: Kv, { name, clock, random }: Host, pauseMs: Millis): Promise<void> {
    while (!this.isStopped) {
      const value = `${name}.${++this.#count}`;
      await kv.put(`key/${below(random, 4)}`, value, chance(random, 0.5) ? { timeoutMs: 10_000 } : {}).then(
        () => this.acknowledged.push(value),
        (error: { readonly code: string }) => this.failed.push(`${value} ${error.code}`),
      );
      await sleep(clock, pauseMs);
    }
  }
}

/** Each put takes effect at most once, and an acknowledged one exactly once. */
export function violationsOf({ effects }: SimulatedKv, { acknowledged, failed }: Writers): readonly string[] {
  return [
    ...[...effects].filter(([, at]) => at.size > 1).map(([value, at]) => `${value} took effect ${at.size} times`),
    ...acknowledged.filter((value) => !effects.has(value)).map((value) => `${value} was acknowledged and is lost`),
    ...failed.filter((failure) => !failure.endsWith(' KV_UNAVAILABLE')),
  ];
}

/** Clients and programs on the servers write under random faults. Two of three seeds remember only a few request ids. */
export async function chaosRun(seed: number, sendsNoPositions = false) {
  const limits = [{}, { requestsMax: 16 }, { requestBytesMax: 1_024, requestsMax: 64 }][seed % 3] ?? {};
  const writers = new Writers();
  const onStart = (kv: Kv, host: Host): void => void writers.run(kv, host, 80);
  const store = new SimulatedKv({ seed, limits, sendsNoPositions, onStart });
  const { world } = store;
  for (const [name, pauseMs] of Object.entries({ busy: 10, other: 30, rare: 1_200 })) {
    const { kv, host } = store.connect(name);
    void writers.run(kv, host, pauseMs);
  }

  const random = world.random.fork('faults');
  const faults: readonly ((name: string) => void)[] = [
    (name) => world.pause(name),
    (name) => world.crash(name),
    (name) => world.network.partition([name]),
    (name) => world.network.cut({ from: store.leader() ?? name, to: name }),
    () => void (store.trouble = 0.1),
  ];
  for (await world.run(1_000); world.now < 15_000; await world.run(below(random, 1_000))) {
    pick(random, faults)?.(pick(random, names) as string);
    await world.run(200 + below(random, 3_000));
    store.trouble = 0;
    world.calm();
  }
  writers.isStopped = true;
  await world.run(5_000);
  return { violations: violationsOf(store, writers), acknowledged: writers.acknowledged.length };
}
