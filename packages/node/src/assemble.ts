import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { createServer as createTcpServer } from 'node:net';
import {
  decodeText,
  defined,
  formatAddress,
  invariant,
  Keyring,
  loggerOf,
  parseAddress,
  systemClock,
  systemErrorCode,
  systemRandom,
  tryParseAddress,
  type Address,
  type GrpError,
  type HostPort,
  type Logger,
  type NodeId,
} from '@grp/core';
import { hexOf } from '@grp/core/wire';
import type { ClusterServer } from '@grp/chat';
import type { Swim } from '@grp/swim';
import { type Network, injectFaults, nodeAead, openNetwork, resolveSeeds } from '@grp/transport-udp';
import { timeRequests } from './durations.ts';
import type { Registry } from './metrics.ts';
import { type HttpServer, isLoopback, listen, type Listening, createServer } from './http/server.ts';
import type { ResolvedOptions, NodeOptions } from './options.ts';
import type { RunningRole, RoleTable, RoleContext } from './role.ts';
import { keyFingerprint, readKeyFile, readTokenFile, readTls, readTrust, type TlsFiles } from './secrets.ts';
import { nodeConfig } from './config.ts';
import { nodeError } from './errors.ts';
import type { NodeParts, RoleName, RoleStop } from './ports.ts';
import { isSeed } from './swim/swim-requests.ts';
import { checkRoles, httpOffset, roles, roles as allRoles } from './roles.ts';
import { announcePorts, openConsole } from './console/open-console.ts';
import { DataDisk, forbiddenIn, openDataDir, unreadable, type DataDir } from './data-dir.ts';
import { EventHub, type NodeEventBody, eventRoutes } from './http/events.ts';
import { nodeRoutes } from './api/node.ts';
import { Lifecycle } from './lifecycle.ts';
import { createMetrics, Readiness, serviceCommand, type NodeStatus } from './status.ts';
import { History } from './console/history.ts';
import { defaultName, openNetworks, type Networks } from './networks.ts';
import type { Node } from './node.ts';
import type { Departure } from './raft/departure.ts';
import type { RaftHost } from './raft/raft-host.ts';
import { tapLogger, noteEvent, Recorder } from './record.ts';
import type { WebPage } from './web/open-web-page.ts';
import manifest from '../package.json' with { type: 'json' };

interface ReloadParts {
  readonly options: ResolvedOptions;
  readonly roles: () => Iterable<Pick<RunningRole, 'reload'>>;
  /** All HTTP servers of the node. */
  readonly http: readonly Pick<HttpServer, 'setToken' | 'setTls'>[];
  readonly logger: Logger;
}

/**
 * Returns the function that reads the files with secrets and certificates again while the node runs. If a file is
 * invalid, nothing changes. A node that started without token, TLS or key stays without it.
 * @throws GrpError as `createNode` for these files
 */
export function reloader({ options, roles, http, logger }: ReloadParts): () => Promise<void> {
  const { keyFile, tokenFile } = options.given;
  /** The keys that the key file had when it was last read. */
  let known = textOf(options.keyring?.keys());
  return async () => {
    const keys = keyFile === undefined ? undefined : await readKeyFile(keyFile);
    const token = tokenFile === undefined ? undefined : await readTokenFile(tokenFile);
    const tls = await readTls(options.given);

    // Keys may have been changed in the running cluster since the start. If the file has not changed, they stay.
    // Otherwise, a reload that is only meant for the log would restore old keys.
    const hasNewKeys = keys !== undefined && textOf(keys) !== known;
    if (hasNewKeys && options.keyring !== undefined) replaceKeys(options.keyring, keys);
    known = textOf(keys);
    if (token !== undefined) for (const server of http) server.setToken(token);
    if (tls !== undefined) {
      for (const server of http) server.setTls(tls);
      for (const role of roles()) role.reload?.(tls);
    }
    logger.log('info', 'node.reloaded', { keys: hasNewKeys, token: token !== undefined, tls: tls !== undefined });
  };
}

/** Replaces the keys in the keyring. The first one becomes the primary key. */
function replaceKeys(keyring: Keyring, keys: readonly Uint8Array[]): void {
  const wanted = new Set(keys.map(hexOf));
  const [primary] = keys as [Uint8Array];
  // First sets the primary key, because it cannot be removed. Old keys are removed before the other new ones are added,
  // because the keyring has a limit.
  const spare = keyring.keys().filter((held, index) => index > 0 && !wanted.has(hexOf(held)));
  for (const key of spare) keyring.remove(key);
  keyring.install(primary);
  keyring.use(primary);
  for (const held of keyring.keys()) if (!wanted.has(hexOf(held))) keyring.remove(held);
  for (const key of keys) keyring.install(key);
}

function textOf(keys: readonly Uint8Array[] | undefined): string | undefined {
  return keys && [...new Set(keys.map(hexOf))].join(' ');
}

/** Checks everything that can be checked before a socket is opened. @throws GrpError naming the option */
export async function resolveOptions(
  given: NodeOptions,
  parts: Pick<NodeParts, 'aead' | 'random'>,
  table: RoleTable = roles,
): Promise<ResolvedOptions> {
  checkRoles(given.roles, table);
  const cluster = await readCluster(given);
  // Servers without a cluster file find each other by swim when they create their group together.
  const needsSwim = given.expect !== undefined && cluster.length === 0 && given.roles.some((role) => table[role].peers);
  const names = checkRoles(needsSwim ? ['swim', ...given.roles] : given.roles, table);
  // The file contains the addresses of raft and chat.
  const isUnnamed = (name: RoleName): boolean => cluster.length === 0 || (name !== 'raft' && name !== 'chat');
  const offsets = names.filter(isUnnamed).map((name) => table[name].offset);
  const { base, http } = await ownAddresses(given, cluster, offsets);
  checkPorts(base, Math.max(...names.map((name) => table[name].offset)));
  const seeds = given.join ?? [];
  for (const seed of seeds) {
    if (!isSeed(seed)) throw wrong('join', `${JSON.stringify(seed)} is not host:port`);
  }
  const { expect = 1, quorum = 'majority' } = given;
  if (quorum !== 'majority' && quorum !== 'none') throw wrong('quorum', 'it must be majority or none');
  if (given.quorum !== undefined && !names.includes('gms')) throw wrong('quorum', 'only the role gms uses it');
  if (!Number.isInteger(expect) || expect < 1 || expect > 1_000)
    throw wrong('expect', `${expect} is not a number of nodes from 1 to 1000`);
  const token = given.tokenFile === undefined ? undefined : await readTokenFile(given.tokenFile);
  if (token === undefined && !isLoopback(http.host))
    throw nodeError('NODE_TOKEN_NEEDED', { context: { host: http.host } });
  const tls = await readTls(given);
  return {
    given,
    roles: names,
    base,
    http,
    web: webAddress(given, tls),
    s3: s3Address(given, names),
    seeds,
    cluster,
    ...places(given, base, cluster, table),
    token,
    keyring: await keyringOf(given, parts),
    tls,
    trust: await readTrust(given),
    config: nodeConfig.resolve(given.config),
    logger: loggerOf(given.logger),
  };
}

/** @throws GrpError NODE_OPTION_INVALID, NODE_WEB_PLAIN */
function webAddress({ web, webBehindProxy, console: page }: NodeOptions, tls?: TlsFiles): HostPort | undefined {
  if (web === undefined) return undefined;
  const parsed = tryParseAddress(web);
  if (parsed === undefined) throw wrong('web', `${JSON.stringify(web)} is not host:port`);
  if (page === undefined) throw wrong('web', 'the files of the page are missing: say where they are with `console`');
  if (tls === undefined && webBehindProxy !== true && !isLoopback(parsed.host))
    throw nodeError('NODE_WEB_PLAIN', { context: { host: parsed.host } });
  return parsed;
}

/** @throws GrpError NODE_OPTION_INVALID */
function s3Address({ s3 }: NodeOptions, roles: readonly RoleName[]): HostPort | undefined {
  if (s3 === undefined) return undefined;
  const parsed = tryParseAddress(s3);
  if (parsed === undefined) throw wrong('s3', `${JSON.stringify(s3)} is not host:port`);
  if (!roles.includes('dfs')) throw wrong('s3', 'only a node with the role dfs has files');
  return parsed;
}

function checkPorts(base: HostPort, offsetMax: number): void {
  const last = Math.max(offsetMax, httpOffset);
  if (base.port !== 0 && base.port + last > 65_535)
    throw wrong('bind', `the base port ${base.port} leaves no room for the ports of the roles, up to ${last} above`);
}

async function keyringOf(given: NodeOptions, parts: Pick<NodeParts, 'aead' | 'random'>): Promise<Keyring | undefined> {
  if (given.keyFile === undefined) return given.keyring;
  if (given.keyring !== undefined) throw wrong('keyFile', 'give a key file or a keyring, not both');
  return new Keyring({ ...parts, keys: await readKeyFile(given.keyFile) });
}

function wrong(option: string, problem: string): GrpError {
  return nodeError('NODE_OPTION_INVALID', { context: { option, problem } });
}

const defaultPort = 7_946;

/**
 * Reads the servers of the cluster file. This node must be one of them, unless it has seeds; then it can be added
 * later.
 * @throws GrpError NODE_FILE_UNREADABLE, TEXT_ENCODING, CHAT_CLUSTER_FILE, NODE_OPTION_INVALID
 */
async function readCluster(given: NodeOptions): Promise<readonly ClusterServer[]> {
  const { clusterConfig: file, name, join = [] } = given;
  if (file === undefined) return [];
  const bytes = await readFile(file).catch(unreadable(file));
  const { parseClusterFile } = await import('@grp/chat/cluster-file'); // without the chat
  const servers = parseClusterFile(decodeText(bytes, file));
  const names = servers.map(({ id }) => id).join(', ');
  const problem =
    name === undefined
      ? 'say which server of the cluster file this is'
      : `the cluster file has only ${names}. To add ${name} to these servers, also give --join with the host of one of them`;
  if (!servers.some(({ id }) => id === name) && (name === undefined || join.length === 0))
    throw nodeError('NODE_OPTION_INVALID', { context: { option: 'name', problem } });
  return Promise.all(servers.map(async (server) => ({ ...server, peer: await resolved(server, name) })));
}

/**
 * Replaces the host name of a server by its address, because the log starts with addresses. If the name cannot be
 * resolved yet, it stays, and is looked up for each connection.
 */
async function resolved({ id, peer }: ClusterServer, self: string | undefined): Promise<Address> {
  const { host, port } = parseAddress(peer);
  try {
    const found = await lookup(host, { order: 'ipv4first' });
    return formatAddress(found.address, port);
  } catch (cause) {
    if (id !== self) return peer;
    const problem = `the name ${host} in it does not resolve (${systemErrorCode(cause) ?? 'unknown'})`;
    throw nodeError('NODE_OPTION_INVALID', { context: { option: 'clusterConfig', problem }, cause });
  }
}

/** Distance between the base ports of several servers on one host that use the same file. */
const portsPerServer = 8;
const loopback = '127.0.0.1';

/**
 * The base address of a node and the address of its HTTP API: from the options, otherwise the default ports. If a
 * cluster file has several servers on one host, each has ports that are 8 higher than those of the one before. If
 * another program uses one of these ports, the node uses free ones.
 * @param offsets of the roles whose ports the file does not name
 */
export async function ownAddresses(
  { bind, name, http }: Pick<NodeOptions, 'bind' | 'name' | 'http'>,
  cluster: readonly ClusterServer[],
  offsets: readonly number[],
): Promise<{ readonly base: HostPort; readonly http: HostPort }> {
  const own = cluster.find(({ id }) => id === name);
  const host = own === undefined ? loopback : parseAddress(own.peer).host;
  const neighbours = cluster.filter(({ peer }) => parseAddress(peer).host === host);
  const usual = defaultPort + (own === undefined ? 0 : neighbours.indexOf(own) * portsPerServer);
  const isGiven = bind !== undefined || cluster.length === 0;
  const port =
    isGiven || (await Promise.all(offsets.map((offset) => isFree(host, usual + offset)))).every(Boolean) ? usual : 0;
  const base = bind === undefined ? { host, port } : parseAddress(bind, defaultPort);
  const httpPort = bind === undefined ? usual + httpOffset : base.port === 0 ? 0 : base.port + httpOffset;
  if (http !== undefined) return { base, http: parseAddress(http, httpPort) };
  const isHttpFree = isGiven || (await isFree(loopback, httpPort));
  return { base, http: { host: loopback, port: isHttpFree ? httpPort : 0 } };
}

function isFree(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createTcpServer();
    server.once('error', () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** The addresses of the roles: from the cluster file, otherwise the base port plus the role's offset. */
function places(given: NodeOptions, base: HostPort, cluster: readonly ClusterServer[], table: RoleTable) {
  const own = cluster.find(({ id }) => id === given.name);
  const named = (role: RoleName): HostPort | undefined => {
    const address = role === 'raft' ? own?.peer : role === 'chat' ? own?.client : undefined;
    return address === undefined ? undefined : parseAddress(address);
  };
  return {
    // The file contains the address for other servers. `bind` has priority, because that address need not be one of
    // this host.
    hostOf: (role: RoleName): string => (given.bind === undefined ? (named(role)?.host ?? base.host) : base.host),
    portOf: (role: RoleName): number => named(role)?.port ?? (base.port === 0 ? 0 : base.port + table[role].offset),
  };
}

/** How the port of each role can be protected. The tracker logs its own warning. */
const protections: Readonly<Partial<Record<RoleName, 'key' | 'tls'>>> = {
  swim: 'key',
  gms: 'key',
  raft: 'key',
  dfs: 'key',
  chat: 'tls',
  kv: 'tls',
};

/** The ports that other hosts can reach without encryption, with a hint; undefined if there are none. */
export function unprotectedPorts(
  { keyring, tls, hostOf }: Pick<ResolvedOptions, 'keyring' | 'tls' | 'hostOf'>,
  ports: Readonly<Partial<Record<RoleName, number>>>,
): { readonly ports: string; readonly hint: string } | undefined {
  const open = (Object.entries(ports) as [RoleName, number][]).filter(([role]) => {
    const isProtected = protections[role] === 'key' ? keyring !== undefined : tls !== undefined;
    return protections[role] !== undefined && !isProtected && !isLoopback(hostOf(role));
  });
  if (open.length === 0) return undefined;
  const needed = new Set(open.map(([role]) => protections[role]));
  const flags = [needed.has('key') && '--key-file', needed.has('tls') && '--tls-cert and --tls-key'].filter(Boolean);
  return {
    ports: open.map(([role, port]) => `${role} ${formatAddress(hostOf(role), port)}`).join(', '),
    hint: `Anybody on the network can read and change this traffic: give ${flags.join(', and ')}.`,
  };
}

/** Everything that was opened so far. It is closed in reverse order. */
type Opened = { readonly what: string; readonly run: () => Promise<void> }[];

const httpGraceMs = 1_000;
/** The share of the time for leaving in which a node waits until others have taken its votes. */
const votesShare = 0.7;

/**
 * Like `createNode`, with its parts as parameters. Opens the data folder, the sockets and the HTTP API. If one of them
 * fails, closes everything that was opened before.
 */
export async function assembleNode(given: NodeOptions, parts: NodeParts, table: RoleTable = allRoles): Promise<Node> {
  const options = await resolveOptions(await withStoredName(given, table), parts, table);
  const opened: Opened = [];
  let node: Assembly | undefined;
  try {
    const dataDir = given.dataDir === undefined ? undefined : await openDataDir(given.dataDir);
    if (dataDir !== undefined) opened.push({ what: 'data folder', run: () => dataDir.release() });
    const networks = await openNetworks(options, parts, table);
    opened.push({ what: 'network', run: () => networks.close() });
    const recorder = await openRecorder(options, parts, networks);
    if (recorder !== undefined) opened.push({ what: 'recording', run: () => recorder.close() });
    const { clock } = parts;
    const { historyBytesMax: bytesMax } = options.config;
    const history = await History.open({ clock, bytesMax, folder: dataDir?.file('history') });
    opened.push({ what: 'history', run: () => history.close() });
    const logger = history.tap(recorder === undefined ? options.logger : tapLogger(options.logger, recorder));
    const disk = dataDir && new DataDisk({ dataDir, clock, logger, config: options.config });
    disk?.watch();
    if (disk !== undefined) opened.push({ what: 'data disk', run: () => disk.stop() });
    node = new Assembly({ options: { ...options, logger }, parts, networks, opened, recorder, history, disk });
    await node.build(table, dataDir);
    return await node.open();
  } catch (cause) {
    await node?.abandon();
    for (const { run } of opened.toReversed()) await run().catch(() => {});
    throw forbiddenIn(given.dataDir, cause) ?? cause;
  }
}

/** A node with a raft log keeps the name under which the others know it, also at a new address. */
async function withStoredName(given: NodeOptions, table: RoleTable): Promise<NodeOptions> {
  const { name, dataDir } = given;
  const hasLog = checkRoles(given.roles, table).some((role) => table[role].peers === true);
  if (name !== undefined || dataDir === undefined || !hasLog) return given;
  const { storedName } = await import('./raft/identity.ts');
  return { ...given, name: await storedName(dataDir) };
}

interface AssemblyParts {
  readonly options: ResolvedOptions;
  readonly parts: NodeParts;
  readonly networks: Networks;
  readonly opened: Opened;
  readonly recorder: Recorder | undefined;
  readonly history: History;
  readonly disk: DataDisk | undefined;
}

/** Builds a node, and connects its parts. */
class Assembly {
  readonly #given: AssemblyParts;
  readonly #name: string;
  readonly #startedAt: number;
  readonly #startCommand: string | null;
  readonly #startedMs: number;
  readonly #hub: EventHub;
  readonly #server: HttpServer;
  readonly #registry: Registry;
  readonly #lifecycle: Lifecycle;
  readonly #running = new Map<RoleName, RunningRole>();
  readonly #readiness: Readiness;
  /** The port of each role. Roles that open their own port add it here. */
  readonly #ports: Partial<Record<RoleName, number>>;
  #swim: Swim | undefined;
  #raft: RaftHost | undefined;
  /** Loaded for the roles that keep logs. */
  #RaftHost: typeof RaftHost | undefined;
  #listening: Listening = { port: 0, url: '' };
  #web: WebPage | undefined;
  #s3: RunningRole['s3'];

  constructor(given: AssemblyParts) {
    const { options, parts, networks, opened, history, disk } = given;
    const { clock } = parts;
    const { config, logger } = options;
    this.#given = given;
    this.#ports = { ...networks.ports };
    this.#name = options.given.name ?? defaultName(networks);
    this.#startedAt = clock.wallMs();
    this.#startCommand = options.given.startCommand ?? serviceCommand() ?? null;
    this.#startedMs = clock.now();
    this.#hub = new EventHub(clock, config);
    this.#server = createServer({ ...options, host: options.http.host, clock });
    this.#lifecycle = new Lifecycle({
      clock,
      logger,
      leaveTimeoutMs: config.leaveTimeoutMs,
      reasonOf: (cause) => forbiddenIn(options.given.dataDir, cause),
      onRunning: () => this.#readiness.note(),
      onStopping: () => this.#publish({ noun: 'node', type: 'stopping' }),
      lifetime: {
        start: async () => {
          for (const role of this.#running.values()) if (this.#lifecycle.state === 'starting') await role.start();
          this.#announce();
        },
        started: () => this.#roles().every((role) => role.started?.() ?? role.ready()),
        joined: () => {
          if (this.#roles().some((role) => role.lacksGroup?.())) return false;
          if (this.#raft?.groups.some(({ lacksGroup }) => lacksGroup) === true) return false;
          const answers = this.#roles().flatMap((role) => role.joined?.() ?? []);
          return options.seeds.length === 0 || answers.length === 0 || answers.includes(true);
        },
        leave: (how) => this.#leave(how),
        closing: () => opened.toReversed(),
      },
    });
    this.#readiness = new Readiness({
      clock,
      logger,
      state: () => this.#lifecycle.state,
      roles: this.#running,
      disk,
      tls: () => this.#server.tls(),
      onChange: (event) => history.note(event),
    });
    this.#registry = createMetrics({
      name: this.#name,
      version: manifest.version,
      startedAt: this.#startedAt,
      notReady: () => this.#readiness.missing(),
      warnings: () => this.#readiness.warnings(),
      timerDelayMs: () => this.#readiness.process.delayMs,
      disk: () => disk?.status(),
      eventClients: () => this.#hub.clientCount,
      eventsDropped: () => this.#hub.droppedCount,
    });
  }

  /** Registers the node's routes, then builds the roles in the order of the table. */
  async build(table: RoleTable, dataDir: DataDir | undefined): Promise<void> {
    const { options, networks } = this.#given;
    const { app } = this.#server;
    timeRequests(app, this.#registry);
    this.#registry.addHistogram(
      'grp_raft_sync_duration_seconds',
      'Time in which the disk has made a write to the log durable.',
      () => this.#raft?.groups.map(({ name, syncs }) => [{ group: name }, syncs]) ?? [],
    );
    nodeRoutes(app, {
      status: () => this.#status(),
      stop: (how) => void this.#lifecycle.stop(how),
      faults: networks.faults,
      registry: this.#registry,
      departure: () => this.#departure(),
      isTrusted: (request) => this.#server.isTrusted(request),
    });
    eventRoutes(app, this.#hub, options.config.eventClientsMax);
    for (const [name, network] of networks.byRole) {
      if (table[name].peers === true) this.#RaftHost ??= (await import('./raft/raft-host.ts')).RaftHost;
      const role = await table[name].build?.(this.#context(network, dataDir));
      if (role === undefined) continue;
      this.#running.set(name, role);
      this.#swim ??= role.swim;
      if (role.port !== undefined) this.#ports[name] = role.port;
      this.#s3 ??= role.s3;
      role.routes?.(app);
      role.metrics?.(this.#registry);
    }
    const closeConsole = openConsole({
      app,
      options,
      clock: this.#given.parts.clock,
      hub: this.#hub,
      self: () => ({ name: this.#name, http: this.#listening.url }),
      swim: () => this.#swim,
      gms: () => this.#running.get('gms')?.gms,
      raft: () => this.#raft,
      token: () => this.#server.token(),
      history: this.#given.history,
      ports: networks.status,
    });
    this.#given.opened.push({ what: 'console', run: async () => closeConsole() });
  }

  /** Stops the roles of a node that could not be opened, because they may have ports and timers. */
  async abandon(): Promise<void> {
    const how = { leave: false, timeoutMs: 0, signal: AbortSignal.abort() };
    for (const role of this.#roles().toReversed()) await role.stop(how).catch(() => {});
  }

  /** Opens the HTTP API. */
  async open(): Promise<Node> {
    const { options, opened } = this.#given;
    const closeHttp = async (): Promise<void> => {
      this.#hub.close();
      await this.#server.close(httpGraceMs);
    };
    opened.push({ what: 'http', run: closeHttp });
    this.#listening = await listen(this.#server.app, options.http, options.tls === undefined ? 'http' : 'https');
    this.#web = await this.#openWeb();
    this.#logListening();
    this.#readiness.watch();
    this.#given.history.sample(this.#registry);
    opened.push({ what: 'readiness', run: async () => this.#readiness.stop() });
    const lifecycle = this.#lifecycle;
    const { logger } = options;
    const served = [this.#server, ...(this.#web === undefined ? [] : [this.#web])];
    return {
      name: this.#name,
      swim: this.#swim,
      gms: this.#running.get('gms')?.gms,
      kv: this.#running.get('kv')?.kv,
      http: this.#listening.url,
      status: () => this.#status(),
      start: () => lifecycle.start(),
      ready: () => lifecycle.ready(),
      joined: () => lifecycle.joined(),
      reload: reloader({ options, logger, http: served, roles: () => this.#running.values() }),
      stop: (how) => lifecycle.stop(how),
      onStopped: (listener) => lifecycle.onStopped(listener),
      [Symbol.asyncDispose]: () => lifecycle.stop(),
    };
  }

  /** The roles serve until the votes have moved, because the node's own programs and clients still use them. */
  async #leave(how: RoleStop): Promise<void> {
    const { clock } = this.#given.parts;
    const deadline = clock.now() + how.timeoutMs;
    if (how.leave) await this.#raft?.giveUpVotes({ ...how, timeoutMs: how.timeoutMs * votesShare });
    const rest = { ...how, timeoutMs: Math.max(0, Math.round(deadline - clock.now())) };
    for (const role of this.#roles().toReversed()) await role.stop(rest);
  }

  async #departure(): Promise<Departure> {
    const { Departure: Requests } = await import('./raft/departure.ts');
    return new Requests({
      name: this.#name,
      groups: () => this.#raft?.groups ?? [],
      roles: this.#running,
      members: () => this.#swim?.members().map(({ name }) => name) ?? [],
    });
  }

  async #openWeb(): Promise<WebPage | undefined> {
    const { options, opened, parts } = this.#given;
    if (options.web === undefined) return undefined;
    const { openWebPage } = await import('./web/open-web-page.ts'); // with the chat's client
    const page = await openWebPage({
      at: options.web,
      options,
      clock: parts.clock,
      swim: this.#swim,
      raft: () => this.#raft,
      files: this.#roles().find((role) => role.webRoutes !== undefined),
    });
    opened.push({ what: 'web page', run: () => page.close() });
    return page;
  }

  #roles(): readonly RunningRole[] {
    return [...this.#running.values()];
  }

  get #id(): NodeId {
    return this.#swim?.self.id ?? (`${this.#name}#${this.#startedAt}` as NodeId);
  }

  #context(network: Network, dataDir: DataDir | undefined): RoleContext {
    const { options, parts, networks } = this.#given;
    const context = {
      name: this.#name,
      id: this.#id,
      options,
      network,
      ports: this.#ports,
      parts,
      clock: parts.clock,
      random: parts.random,
      logger: options.logger,
      dataDir,
      swim: this.#swim,
      recorder: this.#given.recorder,
      token: () => this.#server.token(),
      publish: (event: NodeEventBody) => this.#publish(event),
      fail: (cause: unknown) => this.#lifecycle.fail(cause),
      noteReady: () => {
        if (this.#raft?.groups.some(({ needsNoSeed }) => needsNoSeed) === true)
          this.#running.get('swim')?.noteJoined?.();
        this.#lifecycle.noteStarted();
        this.#readiness.note();
      },
    };
    // All roles with logs share one `RaftHost`. The first one that needs it creates it.
    const raft = (): RaftHost => {
      const Host = this.#RaftHost;
      invariant(Host !== undefined, 'a role that keeps a log says so in the table');
      return (this.#raft ??= new Host({ ...context, network: networks.raft ?? network }));
    };
    return { ...context, raft };
  }

  #publish(event: NodeEventBody): void {
    const { recorder, history } = this.#given;
    if (recorder !== undefined) noteEvent(recorder, event);
    history.note(event);
    this.#hub.publish(event);
  }

  #logListening(): void {
    const { logger, http, tls, s3 } = this.#given.options;
    const { url } = this.#listening;
    const pages = defined({ web: this.#web?.url, s3: this.#s3?.port });
    logger.log('info', 'node.listening', { http: url, ...pages, ...this.#ports });
    const unprotected = unprotectedPorts(this.#given.options, this.#ports);
    if (unprotected !== undefined) logger.log('warn', 'node.unprotected', unprotected);
    if (tls === undefined && s3 !== undefined && !isLoopback(s3.host))
      logger.log('warn', 'node.s3-plain', { hint: 'The content of files crosses the network unencrypted: use TLS.' });
    if (tls === undefined && !isLoopback(http.host))
      logger.log('warn', 'node.http-plain', { hint: 'The token crosses the network unencrypted: use TLS.' });
  }

  #announce(): void {
    const { logger, given, base } = this.#given.options;
    if (this.#swim === undefined) return;
    const isElsewhere = given.http !== undefined || base.port === 0;
    const http = isElsewhere ? this.#listening.port : undefined;
    announcePorts(this.#swim, { http, web: this.#web?.port }, logger);
  }

  #status(): NodeStatus {
    const { options, parts, networks, disk, history } = this.#given;
    const [key] = options.keyring?.keys() ?? [];
    const notReady = this.#readiness.missing();
    return {
      name: this.#name,
      id: this.#id,
      state: this.#lifecycle.state,
      roles: options.roles,
      pid: process.pid,
      version: manifest.version,
      startedAt: new Date(this.#startedAt).toISOString(),
      uptimeMs: Math.round(parts.clock.now() - this.#startedMs),
      http: this.#listening.url,
      ports: { ...this.#ports, http: this.#listening.port, ...defined({ web: this.#web?.port, s3: this.#s3?.port }) },
      ...defined({ web: this.#web?.url, s3: this.#s3?.summary() }),
      ready: notReady.length === 0,
      notReady,
      warnings: this.#readiness.warnings(),
      disk: disk?.status() ?? null,
      faults: networks.faults.get(),
      process: this.#readiness.process.status(),
      key: key === undefined ? null : keyFingerprint(Buffer.from(key).toString('base64')),
      startCommand: this.#startCommand,
      newestEventAt: history.newestEventAt,
    };
  }
}

async function openRecorder({ given, config, logger }: ResolvedOptions, { clock }: NodeParts, networks: Networks) {
  if (given.record === undefined) return undefined;
  const name = given.name ?? defaultName(networks);
  return Recorder.open({
    file: given.record,
    name,
    id: `${name}#${clock.wallMs()}`,
    addresses: Object.fromEntries([...networks.byRole].map(([role, { self }]) => [role, self])),
    clock,
    logger,
    bytesMax: config.recordBytesMax,
    bufferBytesMax: config.recordBufferBytesMax,
  });
}

/**
 * Creates a node: opens its sockets and the HTTP API, and builds its roles. Call `start()` to join the cluster.
 * @throws GrpError for an invalid option (kind `usage`), a port or folder in use (`conflict`), or an unreadable file
 * @example
 * const node = await createNode({ roles: ['swim'], join: ['10.0.0.1:7946'] });
 * await node.start();
 * console.log(node.swim?.members().map(({ name }) => name));
 * await node.stop();
 */
export async function createNode(options: NodeOptions): Promise<Node> {
  return assembleNode(options, realParts());
}

/** The parts of a node that is not in a test. */
export function realParts(): NodeParts {
  return { clock: systemClock(), random: systemRandom(), aead: nodeAead(), openNetwork, injectFaults, resolveSeeds };
}
