// The address that a node advertises: why it has it, how it keeps it, and whether the other hosts can reach it.
import { stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import {
  parseRecord,
  problemOf,
  tryParseAddress,
  type Cancel,
  type Clock,
  type GrpError,
  type Logger,
} from '@grp/core';
import {
  chooseHostAddress,
  hostAddresses,
  isBridge,
  isInNetwork,
  isLoopback,
  isOwnHost,
} from '@grp/transport-udp/internal';
import { readText, writeAtomically, type DataDir } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import { defaultPort } from '../roles/membership.ts';
import type { ResolvedOptions } from '../options/options.ts';
import type { HostParts } from './ports.ts';

const fileName = 'address.json';
const schema = 'grp.node.address/1';
const bytesMax = 1_024;
/** Time between two checks whether the node has met others. */
const pollIntervalMs = 1_000;

/** What to do if the other hosts do not reach the address that a node has chosen. */
export const advertiseHint = 'If the other hosts do not reach this address, say which one they do: --advertise HOST';

/** An address of this host, its interface, and the reason for the choice as a clause. */
export interface ChosenHost {
  readonly host: string;
  readonly link: string;
  readonly because: string;
}

/** The other nodes, as far as the options name them. */
export interface NamedPeers {
  /** The IP addresses of all of them. Names that do not resolve are left out. */
  readonly resolved: () => Promise<readonly string[]>;
  /** Those that were given as IP addresses. */
  readonly numeric: readonly string[];
  /** Whether the name of a seed does not resolve. */
  readonly hasUnknown: () => Promise<boolean>;
}

/** The seeds and the servers of the cluster file. Their names are looked up once, and only when needed. */
export function namedPeers(
  { seeds, cluster }: Pick<ResolvedOptions, 'seeds' | 'cluster'>,
  parts: Pick<HostParts, 'resolveSeeds'>,
): NamedPeers {
  const hostsOf = (addresses: readonly string[]): string[] =>
    addresses.flatMap((address) => tryParseAddress(address, 1)?.host ?? []).filter((host) => isIP(host) !== 0);
  let lookup: ReturnType<HostParts['resolveSeeds']> | undefined;
  const found = () => (lookup ??= parts.resolveSeeds(seeds, { defaultPort }));
  return {
    numeric: hostsOf(seeds),
    resolved: async () =>
      hostsOf([...(seeds.length > 0 ? (await found()).addresses : []), ...cluster.map(({ peer }) => peer)]),
    hasUnknown: async () => seeds.length > 0 && (await found()).failures.length > 0,
  };
}

/**
 * The host at which others reach a socket that listens on all addresses. Undefined: there is no network.
 * @param dataDir the directory of the node, which may have the address by which its cluster knows it
 */
export async function reachableHost(
  bound: string,
  peers?: Omit<NamedPeers, 'hasUnknown'>,
  dataDir?: string,
): Promise<ChosenHost | undefined> {
  const stored = dataDir === undefined ? undefined : await readStored(dataDir);
  // Earlier releases store no address, and look up no names to choose one. The same choice gives the same address.
  const isOld = stored === undefined && dataDir !== undefined && (await hasHistory(dataDir));
  return chooseHostAddress({
    family: isIP(bound) === 6 ? 6 : 4,
    kept: stored?.host,
    peers: async () => (isOld ? peers?.numeric : await peers?.resolved()) ?? [],
  });
}

/** Whether a node has run in this directory. */
function hasHistory(dataDir: string): Promise<boolean> {
  return stat(join(dataDir, 'history')).then(
    () => true,
    () => false,
  );
}

/** Undefined: there is no such file. One that cannot be read has no address. */
async function readStored(dataDir: string): Promise<{ readonly host: string | undefined } | undefined> {
  const text = await readText(join(dataDir, fileName), bytesMax).catch(() => '');
  if (text === undefined) return undefined;
  const { schema: found, host } = parseRecord(Buffer.from(text)) ?? {};
  return { host: found === schema && typeof host === 'string' ? host : undefined };
}

/** See `openAddressKeeper`. */
export type AddressKeeper = NonNullable<Awaited<ReturnType<typeof openAddressKeeper>>>;

/**
 * Stores the advertised host once the node has worked with others under it. Call this before the history is opened,
 * because a directory with only that is taken for one of an earlier release. Undefined: there is nothing to keep.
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
  // The choice of an earlier release stays until this node has worked with others.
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
 * A socket on loopback reaches no other host. Only the operator may open a node to the network.
 * @throws GrpError NODE_BIND_NEEDED if the node has the default address, and all its seeds are on other hosts
 */
export async function checkBind({ given, seeds, cluster }: ResolvedOptions, peers: NamedPeers): Promise<void> {
  // A server that the cluster file lacks gets no address from it.
  const hasAddress =
    cluster.some(({ id }) => id === given.name) || (cluster.length > 0 && given.advertise !== undefined);
  if (given.bind !== undefined || hasAddress || peers.numeric.some(isOwnHost)) return;
  const hosts = await peers.resolved();
  if (hosts.length === 0 || hosts.some(isOwnHost) || (await peers.hasUnknown())) return;
  throw bindNeeded(seeds, hosts);
}

/** As `checkBind`, for the peers that a data directory remembers. It only warns, because the node may be meant to run alone. */
export function warnOfBind({ given, cluster, logger }: ResolvedOptions, remembered: readonly string[]): void {
  if (given.bind !== undefined || cluster.length > 0) return;
  const hosts = new Set(remembered.flatMap((address) => tryParseAddress(address)?.host ?? []));
  const elsewhere = [...hosts].filter((host) => isIP(host) !== 0 && !isOwnHost(host)).slice(0, 3);
  if (elsewhere.length === 0) return;

  const { message, hint = '' } = bindNeeded(elsewhere, elsewhere);
  logger.log('warn', 'node.bind-needed', { problem: message, hint });
}

function bindNeeded(seeds: readonly string[], hosts: readonly string[]): GrpError {
  const everywhere = hosts.some((host) => isIP(host) === 4) ? '0.0.0.0' : '[::]';
  return nodeError('NODE_BIND_NEEDED', { context: { seeds: seeds.join(', '), everywhere } });
}

/** Logs a warning if other hosts cannot reach an address, because it is loopback or a container bridge. */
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
