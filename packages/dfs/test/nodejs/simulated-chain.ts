// One large put over a slow network in the simulator, with the real client, file servers and blob stores.
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { ByteStream, Streams } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import { createWorld, type Host, type SeedOutcome } from '@grp/sim';
import { createMetaService, DfsMeta, type MetaService } from '../../src/index.ts';
import { DfsClient } from '../../src/nodejs/index.ts';
import { frameBytes } from '../../src/nodejs/store/config.ts';
import { deepDigest } from '../../src/nodejs/store/scrub.ts';
import { memoryLog } from './cluster.ts';
import { openSimulated } from './simulated-folder.ts';
import { startFileServer, type SimulatedServer } from './simulated-server.ts';

const port = 7_952;
export const servers = ['n1', 'n2', 'n3'] as const;
/** Small, so that a short file fills it. */
const transfer = { windowBytes: 4 * frameBytes, stallMs: 5_000 };
const never = (): Promise<never> => new Promise(() => {});

/** Starts three servers and a client. There is no repair, so every copy comes from the put. */
export async function chainWorld(seed: number) {
  const world = createWorld({ seed, network: { bandwidth: 50_000_000 } });
  const meta = new DfsMeta();
  const running = new Map<string, SimulatedServer>();
  const haveJoined = (): boolean => servers.every((name) => (running.get(name)?.registration.incarnation ?? 0) > 0);
  const sent = { bytes: 0 };
  const fatal = (cause: unknown): never => {
    throw cause;
  };
  let service!: MetaService;
  let client!: DfsClient;
  world.addNode('meta', ({ clock, random }) => {
    const membership = { up: () => servers, onChange: () => () => {} };
    const orders = { copy: never, verify: never, remove: never };
    service = createMetaService({ meta, log: memoryLog(meta), membership, orders, clock, random, onFatal: fatal });
  });
  for (const name of servers) world.addNode(name, startServer);
  await world.runUntil(() => haveJoined());
  world.addNode('client', (host) => {
    const streams = watched(host.streams(0), (bytes) => void (sent.bytes += bytes.length));
    const { clock, random } = host;
    const addresses = servers.map((name) => world.address(name, port));
    client = new DfsClient({ servers: addresses, streams, clock, random, transfer, onFatal: fatal });
  });

  async function startServer(host: Host): Promise<void> {
    const { name: node } = host;
    running.delete(node);
    const store = await openSimulated(host);
    const streams = host.streams(port);
    const answer: MetaService['answer'] = (request) => service.answer(request);
    running.set(node, startFileServer(host, { meta, store, streams, answer, config: transfer }));
  }

  async function settled<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    void promise.catch(() => {}).finally(() => (isSettled = true));
    await world.runUntil(() => isSettled, { withinMs: 120_000 });
    return promise;
  }

  const statusOf = (name: string) => (running.get(name) as SimulatedServer).server.status();
  const countOf = (name: string, counter: string): number => statusOf(name).counters[counter] ?? 0;
  return {
    world,
    client,
    sent,
    settled,
    statusOf,
    countOf,
    /** Puts a stream, which cannot be read again. */
    put: (bytes: number) => {
      const content = Buffer.alloc(bytes, `content of the seed ${seed}`);
      return client.put('large', Readable.from([content].flatMap(inFrames)));
    },
    /** Resolves with the servers in the order of the chain, when content has reached its end. */
    chain: async (): Promise<readonly [string, string, string]> => {
      await world.runUntil(() => servers.filter((name) => countOf(name, 'relay-bytes') > 0).length === 2);
      const rank = (name: string): number => -countOf(name, 'relay-bytes');
      return servers.toSorted((a, b) => rank(a) - rank(b)) as [string, string, string];
    },
    /** The servers that have the whole content after a power failure of all. */
    holders: async (sha256: string): Promise<readonly string[]> => {
      for (const name of servers) if (world.state(name) !== 'crashed') world.crash(name, 'host');
      running.clear();
      world.calm();
      await world.runUntil(() => haveJoined());
      const found: string[] = [];
      const blob = meta.state.newest('large')?.blob ?? '';
      for (const name of servers) {
        const { store } = running.get(name) as SimulatedServer;
        if (!store.has(blob)) continue;
        if ((await settled(store.open(blob).then(deepDigest))) !== sha256) throw new Error(`${name} has other content`);
        found.push(name);
      }
      return found;
    },
  };
}

/** Strikes one server at a random moment of a put. The put must succeed, and leave nothing in memory. */
export async function chainRun(seed: number): Promise<SeedOutcome> {
  const { world, put, settled, holders, statusOf, countOf } = await chainWorld(seed);
  const { random } = world;
  const victim = pick(random, servers) as string;
  const others = servers.filter((name) => name !== victim);
  const faults = {
    crash: () => world.crash(victim, chance(random, 0.5) ? 'host' : 'process'),
    restart: () => world.restart(victim),
    pause: () => world.pause(victim),
    hang: () => world.disk(victim).setFaults({ hang: true }),
    slow: () => world.disk(victim).setFaults({ slowMs: below(random, 400) }),
    full: () => world.disk(victim).setFaults({ full: true }),
    alone: () => world.network.partition([victim]),
    'no-servers': () => world.network.cut({ from: victim, to: others }),
    'no-client': () => world.network.cut({ from: 'client', to: victim }),
    line: () =>
      world.network.set({ bandwidth: 1_250_000 }, pick(random, [{ from: 'client' }, { from: victim }, { to: victim }])),
    loss: () => world.network.set({ loss: 0.02 }),
  };
  const [fault, strike] = pick(random, Object.entries(faults)) as [string, () => void];
  const bytes =
    5 * frameBytes + (chance(random, 0.3) ? below(random, 20) * frameBytes : below(random, 20 * frameBytes));
  const struckAt = world.now + below(random, bytes / 40_000);
  world.at(struckAt, strike);
  if (chance(random, 0.5)) world.at(struckAt + below(random, 600), () => world.calm());
  const problems: string[] = [];
  const counts: Record<string, number> = { [fault]: 1 };
  try {
    const { sha256, replicas } = await settled(put(bytes));
    if (sha256 !== hash('sha256', Buffer.alloc(bytes, `content of the seed ${seed}`), 'hex')) {
      problems.push('wrong digest');
    }
    await world.run(1_500);
    world.calm();
    await world.run(40_000);
    for (const name of servers) {
      const { transfers, budgetUsedBytes } = statusOf(name);
      if (transfers + budgetUsedBytes > 0) {
        problems.push(`${name} keeps ${transfers} transfers, ${budgetUsedBytes} bytes`);
      }
      for (const counter of ['relay-done', 'relay-cancelled', 'relay-gone']) {
        counts[counter] = (counts[counter] ?? 0) + countOf(name, counter);
      }
    }
    const found = await holders(sha256);
    if (replicas.length < 2 || replicas.some((name) => !found.includes(name))) {
      problems.push(`${replicas.join()} have acknowledged, ${found.join()} have the file`);
    }
  } catch (cause) {
    problems.push(String(cause));
  }
  const violations = problems.map((problem) => ({ checker: 'chain', message: `${fault} at ${victim}: ${problem}` }));
  return { traceHash: world.traceHash(), violations, counts };
}

function inFrames(content: Buffer): Buffer[] {
  const count = Math.ceil(content.length / frameBytes);
  return Array.from({ length: count }, (_, index) => content.subarray(index * frameBytes, (index + 1) * frameBytes));
}

/** Shows the listener all bytes before they are written. */
function watched(streams: Streams, onWrite: (bytes: Uint8Array, isFirst: boolean) => void): Streams {
  const watch = (stream: ByteStream): ByteStream => {
    const write = stream.write.bind(stream);
    let count = 0;
    stream.write = (bytes) => {
      onWrite(bytes, count++ === 0);
      return write(bytes);
    };
    return stream;
  };
  return {
    self: streams.self,
    dial: (to, handlers, options) => watch(streams.dial(to, handlers, options)),
    onAccept: (accept) => streams.onAccept((stream) => accept(watch(stream))),
    close: () => streams.close(),
  };
}
