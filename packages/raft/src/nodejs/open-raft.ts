import {
  defined,
  jsonCodec,
  systemClock,
  type Address,
  type Clock,
  type Closable,
  type Codec,
  type GrpError,
  type Listenable,
  type Logger,
  type Millis,
  type OpenOptions,
} from '@grp/core';
import {
  checkOptions,
  checkValue,
  edgeError,
  Ending,
  guarded,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  warn,
  type BudgetStatus,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { openLog } from '@grp/storage';
import { memoryLimits, nodeDisk } from '@grp/storage/node';
import { openNetwork, resolveSeeds, dialStreams } from '@grp/transport-udp';
import { Budget, budgetOf, memoryCheck, sizedValues, type StateMemory } from '../managed/budget.ts';
import type { Verification } from '../managed/check/rules.ts';
import { checkMachine, copyOfResult, decoded, resultWithin } from '../state/callbacks.ts';
import {
  answerTimeoutMs,
  clientProposeChecks,
  clientReadChecks,
  codecCheck,
  nameCheck,
  serverChecks,
  type WaitOptions,
} from '../checks.ts';
import { clientChecks, RaftClient, type ClientReadOptions, type RaftClientOptions } from '../client/client.ts';
import { raftConfig, raftPresets, type RaftConfig, type RaftPreset } from '../config.ts';
import { needsOtherCode, raftError, stopped } from '../errors.ts';
import type { Versions } from '../managed/level/group-version.ts';
import { JoiningNetwork } from '../managed/level/joining-network.ts';
import { refuseLoss } from '../server/lone-server.ts';
import { createRaft, type Raft, type RaftEvent } from '../server/node.ts';
import type { Overseer } from '../managed/consistency.ts';
import type { TypedStateMachine, VersionedStateMachine } from '../state/state-machine.ts';
import { bytesOf, checkVersioned, valueMachine, type ValueMachine } from '../state/value-machine.ts';
import { keyChecks, protection, type KeyOptions } from './keys.ts';
import { claimFolder, identify, openKeeper, openOverseer, otherGroupError, untilAborted } from './server-folder.ts';

/** The options of a server. */
export interface RaftServerOptions<Command, Answer, Query> extends OpenOptions, KeyOptions {
  /** The name of this server, one of `servers`. */
  readonly id: string;
  /**
   * The first servers by name, each with its `host:port` for other servers and clients; the same on all of them. Later,
   * the log contains the servers, and `raft.change` adds and removes them.
   */
  readonly servers: Readonly<Record<string, string>>;
  /**
   * The folder for this server's log. Each server needs its own. If a server has lost its folder, start it with another
   * name.
   */
  readonly dataDir: string;
  readonly stateMachine: VersionedStateMachine<Command, Answer, Query>;
  /** The size of the state. With it, commands fail with RAFT_FULL before a server runs out of memory. */
  readonly memory?: StateMemory<Command> | undefined;
  /** Encodes commands, answers, queries and snapshots (default JSON). */
  readonly codec?: Codec;
  /** `host:port` to listen on (default: this server's address in `servers`). */
  readonly bind?: string;
  /** Default `raft`. */
  readonly group?: string;
  /** Longest time for `propose` and `read`, including all attempts (default 5 s). */
  readonly timeoutMs?: Millis;
  /** Of the servers that are up to date, the one with the highest priority leads (default 0). */
  readonly priority?: number;
  readonly preset?: RaftPreset;
  readonly config?: Partial<RaftConfig>;
  /**
   * Called when this server has stopped for a reason that the others may not have: a failed disk, a lack of memory, a
   * failed `restore` or `migrate`, code that is too old, a copy of its folder that runs already, or a bug. The server then closes itself. Default: the error ends the process.
   */
  readonly onFault?: (error: GrpError) => void;
}

/** The options of a server, with the older name of `dataDir`. */
export interface OpenRaftOptions<Command, Answer, Query> extends Omit<
  RaftServerOptions<Command, Answer, Query>,
  'dataDir' | 'stateMachine'
> {
  readonly stateMachine: TypedStateMachine<Command, Answer, Query>;
  /** @deprecated Use `dataDir`. */
  readonly folder: string;
}

type AnyOptions<Command, Answer, Query> = RaftServerOptions<Command, Answer, Query> & { readonly folder?: string };

const optionChecks: OptionChecks<AnyOptions<unknown, unknown, unknown>> = {
  ...openChecks,
  ...keyChecks,
  ...serverChecks,
  id: is.anything,
  servers: required(is.recordOf(is.string)),
  dataDir: is.name,
  folder: is.string,
  stateMachine: is.anything,
  memory: memoryCheck,
  codec: codecCheck,
  bind: is.string,
  timeoutMs: is.timeout,
  onFault: is.function,
};

/** One server of a group, with its port and its disk. */
export interface RaftServer<Command, Answer, Query> extends Listenable<RaftEvent>, Closable {
  /** The server's status and configuration changes. */
  readonly raft: Raft;
  /** The version of the group's state machine. */
  readonly versions: Versions;
  /** The size of the state, and the size that the smallest server can hold. Undefined without the option `memory`. */
  readonly budget: BudgetStatus | undefined;
  /** Compares the whole state of all servers; the default of `timeoutMs` is 60 s. @throws GrpError RAFT_NOT_VERIFIED */
  verify(options?: WaitOptions): Promise<Verification>;
  /**
   * Returns the state machine's answer. Works on every server, because followers forward to the leader. Each command is
   * carried out once.
   * @throws as `propose` of `RaftClient`; RAFT_OTHER_GROUP
   */
  propose(command: Command, options?: WaitOptions): Promise<Answer>;
  /**
   * Asks the state machine's `query`. The answer contains everything that was acknowledged before the call. With
   * `isStale`, this server answers from its own copy, which needs no majority but may lack the newest commands.
   * @throws GrpError RAFT_NO_LEADER, RAFT_QUERIES_REFUSED, RAFT_QUERY_FAILED; with `isStale`, the error of `query`,
   * RAFT_REPLICAS_DIFFER or RAFT_STOPPED
   */
  read(query: Query, options?: ClientReadOptions): Promise<Answer>;
  /** Hands over the leadership, stops, and releases the port and the folder. Further calls do nothing. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts one server of a group. With an empty folder, it asks the other servers for at most 3 s whether the group exists.
 * It does not wait for a majority, but `propose` and `read` do.
 * @throws GrpError RAFT_SERVER_UNNAMED, RAFT_FOLDER_TAKEN, DISK_LOCKED, NETWORK_PORT_IN_USE, ADDRESS_INVALID, CONFIG_INVALID,
 * ARGUMENT_INVALID
 * @example
 * let total = 0;
 * const server = await openRaft({
 *   id: 'a',
 *   servers: { a: '127.0.0.1:7950' },
 *   dataDir: 'data-a',
 *   stateMachine: {
 *     apply: (add: number) => (total += add),
 *     snapshot: () => total,
 *     restore: (saved: number) => void (total = saved),
 *   },
 * });
 * console.log(await server.propose(1));
 * await server.close();
 */
export async function openRaft<Command, Answer, Query = Command>(
  options: RaftServerOptions<Command, Answer, Query> | OpenRaftOptions<Command, Answer, Query>,
): Promise<RaftServer<Command, Answer, Query>> {
  const checked = checkedOptions(options as AnyOptions<Command, Answer, Query>);
  const logger = guardedLogger(checked.logger);
  const report = reporterOf({ onError: checked.onError, logger }, 'raft.error');
  try {
    checkVersioned('openRaft', checked.stateMachine);
  } catch (error) {
    report(error as GrpError); // only with `folder`
  }
  const onFault = guarded(report, 'onFault', checked.onFault ?? endProcess);
  const ends: (() => void | Promise<void>)[] = [];
  const ending = new Ending();
  const close = (error?: GrpError): Promise<void> =>
    ending.end(async () => {
      for (const end of ends.splice(0).toReversed()) await end();
    }, error);
  let faultError: GrpError | undefined;
  const stoppedError = (): GrpError | undefined => {
    if (!ending.isBegun) return undefined;
    const { id } = checked;
    if (needsOtherCode(faultError)) return stopped(id, faultError.message, faultError);
    const hint = 'Nothing was sent. Open the server again.';
    return raftError('RAFT_STOPPED', { context: { id, reason: 'it is closed' }, hint, cause: faultError });
  };
  const fault = (error: GrpError): void => {
    faultError ??= error;
    close(error).catch(() => {}); // `error` says why
    onFault(error);
  };
  const clock = systemClock();
  try {
    const parts = await openParts(checked, { clock, logger, report, ends, fault });
    checked.signal?.throwIfAborted();
    const { raft, overseer } = parts;
    return {
      raft,
      versions: overseer.versions,
      get budget() {
        return parts.budget?.status;
      },
      verify: (how) => overseer.check.verify(how),
      ...requestsOf(checked, { ...parts, clock, stoppedError }),
      on: raft.on.bind(raft),
      events: (how) => raft.events(how),
      close: () => close(),
      closed: ending.closed,
      [Symbol.asyncDispose]: () => close(),
    };
  } catch (cause) {
    await close();
    throw cause;
  }
}

/** Refuses what is wrong before anything is written. */
function checkedOptions<Command, Answer, Query>(
  given: AnyOptions<Command, Answer, Query>,
): RaftServerOptions<Command, Answer, Query> {
  const meant = { dir: 'dataDir', path: 'dataDir', peers: 'servers', name: 'id' };
  // Released programs pass `folder`. They may use `dataDir`, `version` and `migrate` for another purpose.
  const isOlder = typeof given?.folder === 'string' && given.folder !== given.dataDir;
  const checks = isOlder ? { ...optionChecks, dataDir: is.anything } : optionChecks;
  const { folder, ...options } = checkOptions('openRaft', given, checks, { meant });
  const { id, servers, stateMachine, preset = 'lan', config, signal } = options;
  const dataDir = folder ?? options.dataDir;
  if (typeof id === 'symbol' || !Object.hasOwn(servers, id))
    throw raftError('RAFT_SERVER_UNNAMED', {
      context: { id: typeof id === 'string' ? id : `The id (${typeof id})`, servers: Object.keys(servers).join(', ') },
    });
  checkValue('openRaft', 'id', id, nameCheck);
  checkValue('openRaft', 'dataDir', dataDir, is.string);
  if (isOlder && options.dataDir !== undefined) {
    const reason = 'its older name folder is given, too';
    warn(edgeError('OPTION_IGNORED', { context: { call: 'openRaft', name: 'dataDir', reason } }));
  }
  checkMachine('openRaft', 'stateMachine', stateMachine);
  if (!isOlder) checkVersioned('openRaft', stateMachine);
  raftConfig.resolve({ ...raftPresets[preset], ...config });
  signal?.throwIfAborted();
  return { ...options, dataDir, servers: { ...servers }, config: { ...config } };
}

interface Opening {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly report: Report;
  /** Gets the functions that close the parts, the first part first. */
  readonly ends: (() => void | Promise<void>)[];
  readonly fault: (error: GrpError) => void;
}

interface Parts<Command, Answer, Query> {
  readonly raft: Raft;
  readonly client: RaftClient<Command, Answer, Query>;
  readonly overseer: Overseer;
  readonly budget: Budget | undefined;
  readonly values: ValueMachine<Answer, Query>;
  /** The error for a server that must not serve. */
  readonly otherGroup: () => GrpError | undefined;
}

async function openParts<Command, Answer, Query>(
  options: RaftServerOptions<Command, Answer, Query>,
  { clock, logger, report, ends, fault }: Opening,
): Promise<Parts<Command, Answer, Query>> {
  const { id, servers, dataDir, codec = jsonCodec, group = 'raft', timeoutMs, signal, onError } = options;
  const address = servers[id] as string;
  const protect = protection('openRaft', options);
  const disk = nodeDisk(dataDir);
  ends.push(() => disk.close());
  const user = { id, folder: disk.folder, firstVoters: Object.keys(servers), hasPeers: false };
  const log = await openLog({ disk, clock, logger, onError, onDamage: (found) => refuseLoss(found, user) });
  ends.push(() => log.close());
  const owner = await claimFolder(disk, { id, group });
  const port = await openNetwork({ bind: options.bind ?? address, logger });
  ends.push(() => port.close());
  const streams = protect(port.streams);
  let opened: Raft | undefined;
  const own = { id, group, disk, clock, logger, raft: () => opened };
  const values = valueMachine(options.stateMachine, { codec, report, levels: () => overseer.level });
  const overseer: Overseer = openOverseer(own, { ...values, onError }, () => network);
  const network: JoiningNetwork = new JoiningNetwork({ streams, clock, logger, resolve }, (joining, join) =>
    overseer.join(joining, join),
  );
  ends.push(() => network.close());
  const budget = openBudget(options, { clock, logger, report });
  const keeper = openKeeper({ ...own, servers, network, overseer, budget, onFault: fault });
  ends.push(() => keeper.stop());
  const isNew = log.recovered.hardState === undefined;
  const first = await identify(keeper, { disk, owner, servers, isNew, clock, signal });
  const { priority = 0, preset = 'lan', config = {} } = options;
  const stateMachine = overseer.watch(values.stateMachine);
  const raft = createRaft(
    { log, network, clock, logger, defer: setImmediate },
    {
      id,
      group,
      groupId: keeper.groupId,
      address,
      priority,
      preset,
      config,
      clients: true,
      stateMachine,
      onError,
      overseer,
      budget,
      ...first,
    },
  );
  raft.on('fault', ({ error }) => fault(error));
  raft.on('role', () => keeper.notice());
  void raft.closed.then(values.stopWaiting);
  ends.push(() => raft.close());
  await untilAborted(signal, clock, () => raft.start());
  opened = raft;
  keeper.notice();
  const asked = { servers: Object.values(servers), group, codec, ...defined({ timeoutMs }) };
  const client = new RaftClient<Command, Answer, Query>({ streams, clock, resolve }, asked);
  ends.push(() => client.close());
  return { raft, client, overseer, budget, values, otherGroup: () => otherGroupError(keeper, disk, group) };
}

function openBudget<Command, Answer, Query>(
  { id: name, group = 'raft', codec = jsonCodec, memory, config }: RaftServerOptions<Command, Answer, Query>,
  { clock, logger, report }: Pick<Opening, 'clock' | 'logger' | 'report'>,
): Budget | undefined {
  const bytes = budgetOf(memoryLimits, config?.memoryBudgetBytes);
  const state = memory && sizedValues(memory, { decode: (command) => decoded(command, codec), report });
  return state && new Budget({ group, name, ownBytes: () => bytes, clock, logger }, state);
}

/** `propose` and `read` of a server. */
function requestsOf<Command, Answer, Query>(
  {
    id,
    group = 'raft',
    stateMachine,
    codec = jsonCodec,
    timeoutMs = answerTimeoutMs,
  }: RaftServerOptions<Command, Answer, Query>,
  {
    client,
    overseer,
    values,
    otherGroup,
    clock,
    stoppedError,
  }: Parts<Command, Answer, Query> & { readonly clock: Clock; readonly stoppedError: () => GrpError | undefined },
): Pick<RaftServer<Command, Answer, Query>, 'propose' | 'read'> {
  const refusal = (): GrpError | undefined => stoppedError() ?? otherGroup();
  return {
    propose(command, given) {
      const error = refusal();
      if (error !== undefined) return Promise.reject(error);
      if (!overseer.versions.isBehind) return client.propose(command, given);
      return (async () => {
        const [bytes, how] = [bytesOf(command, codec), checkOptions('raft.propose', given, clientProposeChecks)];
        if (values.versioned.neededBy(bytes) <= overseer.versions.current) return client.propose(command, given);
        await overseer.versions.prepare(bytes, { timeoutMs, ...how });
        const late = refusal();
        if (late !== undefined) throw late;
        return client.propose(codec.decode(bytes) as Command, given); // the caller may have changed its object
      })();
    },
    async read(query, given) {
      const how = checkOptions('raft.read', given, clientReadChecks);
      if (!stateMachine.query) throw raftError('RAFT_QUERIES_REFUSED', { context: { group } });
      const error = refusal();
      if (error !== undefined) throw error;
      if (how.isStale !== true) return client.read(query, how);
      how.signal?.throwIfAborted();
      if (overseer.check.isAside) throw overseer.problem;
      const result = (): Answer => {
        if (values.restoring() === undefined) return copyOfResult(values.query(query) as Answer);
        throw raftError('RAFT_STOPPED', { context: { id, reason: 'it has not restored its snapshot' } });
      };
      return resultWithin(
        (values.restoring()?.then(result) ?? result()) as Answer,
        { ...how, timeoutMs: how.timeoutMs ?? timeoutMs },
        clock,
      );
    },
  };
}

/** Ends the process, because a stopped server should not look like a working one. */
function endProcess(error: GrpError): void {
  queueMicrotask(() => {
    throw error;
  });
}

/** The port of addresses without one. */
const defaultPort = 7_950;

/** Looks up the host names in addresses. */
async function resolve(address: string): Promise<readonly Address[]> {
  return (await resolveSeeds([address], { defaultPort })).addresses;
}

/** The options of a client. */
export interface ConnectRaftOptions extends RaftClientOptions, KeyOptions, Pick<OpenOptions, 'signal'> {}

const connectChecks: OptionChecks<ConnectRaftOptions> = { ...clientChecks, ...keyChecks, signal: is.signal };

/**
 * Creates a client with its own connections. It connects at the first request; `close` ends all connections.
 * @throws GrpError ADDRESS_INVALID, RAFT_SERVERS_MISSING, KEY_SIZE
 * @example
 * const client = connectRaft<{ add: number }, number>({ servers: ['127.0.0.1:7950'] });
 * console.log(await client.propose({ add: 1 }));
 * await client.close();
 */
export function connectRaft<Command = unknown, Answer = unknown, Query = Command>(
  options: ConnectRaftOptions,
): RaftClient<Command, Answer, Query> {
  const { signal, keys, key, oldHandshake, ...own } = checkOptions('connectRaft', options, connectChecks);
  signal?.throwIfAborted();
  const streams = protection('connectRaft', defined({ keys, key, oldHandshake }))(dialStreams());
  // Released programs get bytes with `codec: undefined`.
  return new RaftClient({ streams, clock: systemClock(), resolve, ownsStreams: true }, { codec: jsonCodec, ...own });
}
