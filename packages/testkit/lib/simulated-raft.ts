// Runs a complete Raft server on a host of the simulator, for the simulation tests of raft and dfs.
//
// It wires up the same classes as a real node does:
// - `ServerFolder` reads and writes the server's files, here on the simulated disk (see simulated-system.ts).
// - `Founder` starts the server. If the server has no group yet, it finds one or agrees with other nodes to found one.
// - `ManagedServer` runs Raft and manages the server's membership in the group.
//
// Only the encodings are simplified: the server's JSON files have no checksum, and messages are not validated.
import { GrpError, type Clock, type Disk, type Logger, type Random, type Streams } from '@grp/core';
import { parseRecord } from '@grp/core/internal';
import { RaftNetwork } from '@grp/raft';
import { encodeJson, type GroupRequest, type FoundingMemory, type FoundingQuestion } from '@grp/raft/internal';
import {
  finishSwap,
  Founder,
  ManagedServer,
  ServerFolder,
  type FolderFormat,
  type FounderOptions,
  type Identity,
  type PromiseFile,
} from '@grp/raft/internal/node';
import { simulatedSystem, type LevelMarks } from './simulated-system.ts';

type ServerPorts = ConstructorParameters<typeof ManagedServer>[0];
type ServerOptions = ConstructorParameters<typeof ManagedServer>[1];
type Request = GroupRequest | { readonly ask: 'founding'; readonly question: FoundingQuestion };

/** The part of a `Host` of `@grp/sim` that a server needs. */
interface SimulatedHost {
  readonly name: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly disk: Disk;
}

/** The options of `simulatedServer`. `ports` and `server` override the two constructor arguments of `ManagedServer`. */
interface SimulatedOptions {
  readonly streams: Streams;
  readonly marks: LevelMarks;
  /** The server's directory on the host's disk. Default: `/`. */
  readonly path?: string;
  readonly ports: Pick<ServerPorts, 'surroundings' | 'onFatal'> & Partial<ServerPorts>;
  readonly server: Pick<ServerOptions, 'group' | 'stateMachine' | 'voters'> & Partial<ServerOptions>;
  /** By default, the node has no seeds, so it founds a group on its own. */
  readonly founder?: Partial<FounderOptions>;
  /** Returns the nodes that the membership protocol would know about. Default: none. */
  readonly nodes?: () => Iterable<readonly [name: string, address: string]>;
  /** The seeds that must answer before the node creates a group. Default: none. */
  readonly seeds?: ConstructorParameters<typeof Founder>[0]['seeds'];
}

/**
 * One server on a simulated host. It responds to requests as soon as it is constructed, but does not read its directory
 * until `start` is called.
 */
export interface SimulatedServer {
  readonly server: ManagedServer;
  readonly folder: ServerFolder;
  readonly network: RaftNetwork;
  readonly founder: Founder;
  start(): Promise<void>;
  /** Hands over the leadership, and closes the log. */
  stop(): Promise<void>;
}

const format: FolderFormat = {
  encode: (value) => JSON.stringify(value),
  decode: parseRecord,
  recordOf: (identity) => identity,
  identityIn: (record) => record as unknown as Identity,
  unusable: (message) => new GrpError({ code: 'STORAGE_DAMAGED', kind: 'failure', message }),
};

/** Returns the `ServerFolder` for a directory on the host's simulated disk. */
export function simulatedFolder(host: SimulatedHost, group: string, marks: LevelMarks, path = '/'): ServerFolder {
  const { clock, logger } = host;
  return new ServerFolder({ path, group, format, clock, logger, system: simulatedSystem(host, marks) });
}

/** Returns the file in which the node records its promise to help found a group, so that a restart cannot erase it. */
function promiseFile({ path, system }: ServerFolder): PromiseFile {
  const file = `${path}/founding.json`;
  return {
    async read() {
      const text = await system.readText(file);
      return { exists: text !== undefined, memory: parseRecord(text ?? '')?.['memory'] as FoundingMemory | undefined };
    },
    write: (memory) => system.replaceFile(file, JSON.stringify({ memory })),
  };
}

/** Constructs a server in the way that a real node does, but does not start it. */
export function simulatedServer(host: SimulatedHost, options: SimulatedOptions): SimulatedServer {
  const { name, clock, random, logger } = host;
  const { streams, marks, ports, nodes = () => [], seeds = { entries: [], locate: async () => [] } } = options;
  const { self: address } = streams;
  const founding: FounderOptions = { self: { name, address }, cluster: [], hasSeeds: false, ...options.founder };
  const folder = simulatedFolder(host, options.server.group, marks, options.path);
  const network = new RaftNetwork({ streams, clock, logger });
  // A request that carries the sender's state (`from`) is a poll, which is harmless if it arrives late.
  const ask = async (to: string, request: Request, timeoutMs: number): Promise<never> => {
    const isChange = request.ask === 'change' || request.ask === 'transfer';
    const response = await network.requests.ask(to, encodeJson(request), timeoutMs, 'from' in request, isChange);
    return parseRecord(response) as never;
  };
  /** The address that was last passed to the network, for each combination of group and server id. */
  const learned = new Map<string, string>();

  const server: ManagedServer = new ManagedServer(
    {
      clock,
      random,
      logger,
      network,
      folder,
      ask,
      defer: (callback) => void clock.wakeAt(clock.now(), callback),
      learn(id, found) {
        const key = `${server.wireName} ${id}`;
        if (learned.get(key) !== found) network.learn(server.wireName, id, [found]);
        learned.set(key, found);
      },
      ownBytes: () => ({ heapBytes: 2 ** 30, memoryBytes: 2 ** 30 }),
      onOpen() {},
      onPoll() {},
      onEvent() {},
      onError() {},
      ...ports,
    },
    {
      name,
      address,
      label: '',
      hasSeeds: founding.hasSeeds,
      neverVotes: founding.neverVote,
      state: {},
      sized: undefined,
      isUnread: false,
      raft: { clients: true },
      dataDir: folder.path,
      ...options.server,
    },
  );
  const founder = new Founder(
    {
      clock,
      random,
      logger,
      server,
      folder,
      promises: promiseFile(folder),
      nodes,
      ask: (to, question, timeoutMs) => ask(to, { ask: 'founding', question }, timeoutMs),
      contacts: { poll: async () => {}, lookedUp: async () => {} },
      seeds,
      onFatal: ports.onFatal,
    },
    founding,
  );

  network.requests.answer = async (bytes) => {
    const request = parseRecord(bytes) as unknown as Request;
    if (request.ask === 'founding') return encodeJson((await founder.respond(request.question)) ?? { kind: 'none' });
    // `absent` is the response to a request that is not meant for this server's group. It says that no server is here.
    const absent = { node: name, peer: address, id: null, wantsIn: false, hasRemovedYou: false };
    return encodeJson(server.accepts(request) ? await server.answer(request) : absent);
  };

  return {
    server,
    folder,
    network,
    founder,
    async start() {
      await finishSwap(folder);
      await founder.start();
    },
    stop() {
      founder.stop();
      return server.stop(() => server.handOver());
    },
  };
}
