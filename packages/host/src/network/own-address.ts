// Chooses, remembers and checks the address that a node advertises to other nodes.
//
// - A node that listens on all interfaces must advertise one of the host's addresses. `reachableHost` chooses it.
// - The cluster then knows the node by that address, so the choice should survive a restart, even if the routes or the
//   seeds have changed. `openAddressKeeper` stores it in `address.json` once it has proved to work.
// - `checkBind`, `warnOfBind` and `warnOfAdvertised` detect a node that other hosts cannot reach, because it uses
//   loopback or the address of a container bridge.
//
// The choice and the checks depend on where the node's peers are. Two options name them: `seeds`, the addresses through
// which the node joins, and `cluster`, the Raft servers in the cluster file. `given` holds the user's options,
// without defaults.
import { stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { Cancel, Clock, GrpError, Logger } from '@grp/core';
import { isLoopback, parseRecord, problemOf, tryParseAddress } from '@grp/core/internal';
import { chooseHostAddress, hostAddresses, isBridge, isInNetwork, isOwnHost } from '@grp/transport-udp/internal';
import { readText, writeAtomically, type DataDir } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import { defaultPort } from '../roles/membership.ts';
import type { ResolvedOptions } from '../options/options.ts';
import type { HostParts } from './ports.ts';

const fileName = 'address.json';
const schema = 'grp.node.address/1';
/** The size limit for reading `address.json`. */
const bytesMax = 1_024;
/** How often the address keeper checks whether the node is working with other nodes. */
const pollIntervalMs = 1_000;

/** What to do if the other hosts do not reach the address that a node has chosen. */
export const advertiseHint = 'If the other hosts do not reach this address, say which one they do: --advertise HOST';

/** The address that was chosen among those of this host. */
export interface ChosenHost {
  readonly host: string;
  /** The name of its network interface, such as `eth0`. */
  readonly link: string;
  /** The reason for the choice, worded to follow "because". */
  readonly because: string;
}

/** The hosts that the options name: the seeds, and the servers in the cluster file. */
export interface NamedPeers {
  /** Returns the IP addresses of all these hosts. Names that do not resolve are left out. */
  readonly resolved: () => Promise<readonly string[]>;
  /** The hosts of the seeds that were given as IP addresses, and so need no lookup. */
  readonly numeric: readonly string[];
  /** Whether the name of a seed does not resolve. */
  readonly hasUnknown: () => Promise<boolean>;
}

/** Collects the hosts that the options name. The seeds are looked up at most once, and only when needed. */
export function namedPeers(
  { seeds, cluster }: Pick<ResolvedOptions, 'seeds' | 'cluster'>,
  parts: Pick<HostParts, 'resolveSeeds'>,
): NamedPeers {
  const hostsOf = (addresses: readonly string[]): string[] =>
    // The default port 1 is arbitrary. It only lets an address without a port be parsed.
    addresses.flatMap((address) => tryParseAddress(address, 1)?.host ?? []).filter((host) => isIP(host) !== 0);
  let lookup: ReturnType<HostParts['resolveSeeds']> | undefined;
  const lookUpSeeds = () => (lookup ??= parts.resolveSeeds(seeds, { defaultPort }));
  return {
    numeric: hostsOf(seeds),
    resolved: async () =>
      hostsOf([...(seeds.length > 0 ? (await lookUpSeeds()).addresses : []), ...cluster.map(({ peer }) => peer)]),
    hasUnknown: async () => seeds.length > 0 && (await lookUpSeeds()).failures.length > 0,
  };
}

/**
 * Chooses the host to advertise for a socket that listens on all interfaces. Returns undefined if this host has no
 * usable address of that IP version.
 * @param bound the wildcard address that the socket listens on
 * @param dataDir the node's data directory. An address that is stored there is preferred, if the host still has it.
 */
export async function reachableHost(
  bound: string,
  peers?: Omit<NamedPeers, 'hasUnknown'>,
  dataDir?: string,
): Promise<ChosenHost | undefined> {
  const stored = dataDir === undefined ? undefined : await readStored(dataDir);
  // A directory with a history but no address file belongs to a node that chose its address without looking up any
  // names. Choose in the same way, so that the node keeps the address by which its cluster knows it.
  const choseWithoutNames = stored === undefined && dataDir !== undefined && (await hasHistory(dataDir));
  return chooseHostAddress({
    family: isIP(bound) === 6 ? 6 : 4,
    kept: stored?.host,
    peers: async () => (choseWithoutNames ? peers?.numeric : await peers?.resolved()) ?? [],
  });
}

/** Whether a node has run in this directory before, which leaves the folder `history` behind. */
function hasHistory(dataDir: string): Promise<boolean> {
  return stat(join(dataDir, 'history')).then(
    () => true,
    () => false,
  );
}

/**
 * Reads `address.json`. Returns undefined if the file does not exist, and an undefined `host` if the file is unreadable
 * or has no address yet.
 */
async function readStored(dataDir: string): Promise<{ readonly host: string | undefined } | undefined> {
  const text = await readText(join(dataDir, fileName), bytesMax).catch(() => '');
  if (text === undefined) return undefined;
  const { schema: storedSchema, host } = parseRecord(Buffer.from(text)) ?? {};
  return { host: storedSchema === schema && typeof host === 'string' ? host : undefined };
}

/** See `openAddressKeeper`. */
export type AddressKeeper = NonNullable<Awaited<ReturnType<typeof openAddressKeeper>>>;

/**
 * Returns a keeper that stores the advertised host `own` in the data directory. After `watch` is called, the keeper
 * waits until the node is working with other nodes, which proves that they reach this address, and then writes it.
 * Returns undefined if there is no data directory or no address, or if the address is loopback.
 *
 * Call this before the node's history is opened. A directory with a history but no `address.json` is not a new one.
 */
export async function openAddressKeeper(
  dataDir: DataDir | undefined,
  own: string | undefined,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
) {
  if (dataDir === undefined || own === undefined || isLoopback(own)) return undefined;
  const file = dataDir.file(fileName);
  const write = (host: string | null): Promise<void> =>
    writeAtomically(file, `${JSON.stringify({ schema, host })}\n`).catch((cause: unknown) => {
      logger.log('warn', 'node.address-unwritten', { file, problem: problemOf(cause) });
    });
  const stored = await readStored(dataDir.folder);
  // Mark a new directory with a file that has no address yet. A used directory stays unmarked, so that
  // `reachableHost` keeps choosing without names until an address is stored.
  if (stored === undefined && !(await hasHistory(dataDir.folder))) await write(null);
  let writing = Promise.resolve();
  let cancel: Cancel = () => {};
  const watch = (isAmongOthers: () => boolean): void => {
    if (stored?.host === own) return;
    cancel = clock.wakeAt(clock.now() + pollIntervalMs, () => {
      if (isAmongOthers()) writing = write(own);
      else watch(isAmongOthers);
    });
  };
  return {
    watch,
    close(): Promise<void> {
      cancel();
      return writing;
    },
  };
}

/**
 * Refuses to start a node that listens on loopback by default while all its seeds are on other hosts, because it could
 * never join them. We don't switch to another address, since only the operator may expose a node to the network.
 * @throws GrpError NODE_BIND_NEEDED
 */
export async function checkBind({ given, seeds, cluster }: ResolvedOptions, peers: NamedPeers): Promise<void> {
  // Skip the check if the cluster file gives this node an address, or if the file doesn't list the node but `advertise`
  // supplies one.
  const hasAddress =
    cluster.some(({ id }) => id === given.name) || (cluster.length > 0 && given.advertise !== undefined);
  if (given.bind !== undefined || hasAddress || peers.numeric.some(isOwnHost)) return;
  const hosts = await peers.resolved();
  // A seed whose name does not resolve might be this host, so the node may start.
  if (hosts.length === 0 || hosts.some(isOwnHost) || (await peers.hasUnknown())) return;
  throw bindNeeded(seeds, hosts);
}

/**
 * Like `checkBind`, but for the peers that the data directory remembers from an earlier run. This only logs a warning,
 * because the node may now be meant to run alone.
 */
export function warnOfBind({ given, cluster, logger }: ResolvedOptions, remembered: readonly string[]): void {
  if (given.bind !== undefined || cluster.length > 0) return;
  const hosts = new Set(remembered.flatMap((address) => tryParseAddress(address)?.host ?? []));
  const elsewhere = [...hosts].filter((host) => isIP(host) !== 0 && !isOwnHost(host)).slice(0, 3);
  if (elsewhere.length === 0) return;

  const { message, hint = '' } = bindNeeded(elsewhere, elsewhere);
  logger.log('warn', 'node.bind-needed', { problem: message, hint });
}

/** Creates the error, which suggests listening on all interfaces. `hosts` decides between IPv4 and IPv6. */
function bindNeeded(seeds: readonly string[], hosts: readonly string[]): GrpError {
  const everywhere = hosts.some((host) => isIP(host) === 4) ? '0.0.0.0' : '[::]';
  return nodeError('NODE_BIND_NEEDED', { context: { seeds: seeds.join(', '), everywhere } });
}

/**
 * Logs a warning if the node has peers on other hosts, but advertises loopback or the address of a container bridge.
 */
export async function warnOfAdvertised(
  host: string,
  peers: Pick<NamedPeers, 'resolved'>,
  logger: Logger,
): Promise<void> {
  const bridge = hostAddresses().find((own) => own.host === host && isBridge(own.link));
  if (bridge === undefined && !isLoopback(host)) return;
  const elsewhere = (await peers.resolved()).filter((peer) => !isOwnHost(peer));
  if (elsewhere.length === 0) return;
  const hint = 'Give an address of this host that the other hosts reach: --bind HOST:PORT, or --advertise HOST:PORT.';
  if (bridge === undefined) {
    const problem = 'Only this host reaches a loopback address, and the seeds are on other hosts.';
    logger.log('warn', 'node.advertised-loopback', { address: host, problem, hint });
  } else if (!elsewhere.some((peer) => isInNetwork(peer, bridge))) {
    const problem = `This is the address of ${bridge.link}, which only containers of this host reach.`;
    logger.log('warn', 'node.advertised-bridge', { address: host, problem, hint });
  }
}
