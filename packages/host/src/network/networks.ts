// Opens the sockets of a node's roles, and chooses the address that each one advertises.
//
// Every role that has a port gets a `Network`, which carries UDP datagrams and TCP streams on that port, unless the
// role opens the port itself (`isOpenedByRole`). `createHost` opens the networks before it opens any role.
import { formatAddress, type Address, type Streams } from '@grp/core';
import { defined, parseAddress, tryParseAddress, lookupUsualMs, settlesWithin } from '@grp/core/internal';
import type { Faults, Network } from '@grp/transport-udp';
import { isWildcard } from '@grp/transport-udp/internal';
import type { ResolvedOptions } from '../options/options.ts';
import { FaultSet, withFaults } from './faults.ts';
import { namedPeers, type NamedPeers } from './named-peers.ts';
import { advertiseHint, reachableHost, type ChosenHost } from './own-address.ts';
import type { HostParts, RolePort } from './ports.ts';
import { checkBind, warnOfAdvertised } from './reachability.ts';
import { sharePort } from './shared-port.ts';

/** The address at which other nodes reach a node. */
export interface Advertised {
  /** The address of the node's first network. That is the base port if the node runs the membership role. */
  readonly address: Address;
  /** Why the node has this address, worded to follow "because". */
  readonly because: string;
}

/** The ports that a host has opened for its roles. */
export type Networks = Awaited<ReturnType<typeof openNetworks>>;

/** Opens the network of each role, wrapped for fault injection. If one fails, closes those that are already open. */
export async function openNetworks(options: ResolvedOptions, parts: HostParts) {
  const opened = new Map<string, Network>();
  const controls: Faults[] = [];
  const status: Streams[] = [];
  const close = async (): Promise<void> => {
    await Promise.all([...opened.values()].map((network) => network.close()));
  };
  const peers = namedPeers(options, parts);
  await checkBind(options, peers);
  const chosen = await chooseHosts(options, peers);
  try {
    for (const [role, port] of options.ports) {
      if (port.isOpenedByRole === true) continue;
      const network = await openOne(options, parts, role, { ...port, host: chosen.get(options.hostOf(role))?.host });
      opened.set(role, network); // so that it is closed if a fault setting is out of bounds
      // Injected faults do not affect status requests, so that the console can show what the faults do to the cluster.
      const shared = port.answersStatus === true ? sharePort(network.streams, parts.clock) : undefined;
      if (shared !== undefined) status.push(shared.status);
      const ofRole = shared === undefined ? network : { ...network, streams: shared.role };
      const faulty = withFaults(ofRole, options.given, parts, port.offset);
      opened.set(role, faulty);
      controls.push(faulty.faults);
    }
  } catch (cause) {
    await close();
    throw cause;
  }
  const ports = Object.fromEntries([...opened].map(([role, { bound }]) => [role, parseAddress(bound).port]));
  for (const [role, { isOpenedByRole }] of options.ports) {
    if (isOpenedByRole === true && options.portOf(role) !== 0) ports[role] = options.portOf(role);
  }
  const [first] = opened;
  const advertised = first && advertisedOf(options, chosen, ...first);
  if (advertised !== undefined) {
    const warned = warnOfAdvertised(parseAddress(advertised.address).host, peers, options.logger);
    // The warning may need DNS lookups. If the name server is slow, continue the start and let the warning come later.
    await settlesWithin(parts.clock, warned, { ms: lookupUsualMs });
  }
  return {
    /** Undefined if no network was opened, because no role has a port or each one opens its own. */
    advertised,
    /** Returns the network of a role. A role that has none gets Raft's network, if there is one. */
    of: (role: string): Network | undefined => opened.get(role) ?? opened.get('raft'),
    /** The default name of the node: the advertised host and the first port, such as `10.0.0.1-7946`. */
    defaultName: (advertised?.address ?? 'node').replaceAll(/[^A-Za-z0-9.]+/g, '-').replace(/^-/, ''),
    /** The streams for status requests, one entry for each port that answers them (see shared-port.ts). */
    status,
    ports,
    faults: new FaultSet(controls),
    close,
  };
}

/**
 * Maps each wildcard bind address, such as 0.0.0.0, to the host that is advertised for it. Empty if the user has set
 * `advertise`.
 */
type ChosenHosts = ReadonlyMap<string, ChosenHost>;

async function chooseHosts({ given, ports, hostOf, logger }: ResolvedOptions, peers: NamedPeers): Promise<ChosenHosts> {
  const hosts = new Map<string, ChosenHost>();
  if (given.advertise !== undefined) return hosts;
  for (const bound of new Set([...ports.keys()].map((role) => hostOf(role)).filter(isWildcard))) {
    const chosen = await reachableHost(bound, peers, given.dataDir);
    // If this host has no usable address, `openNetwork` reports that later.
    if (chosen === undefined) continue;
    hosts.set(bound, chosen);
    const { host: address, link, because } = chosen;
    logger.log('info', 'node.advertised', { address, link, because, hint: advertiseHint });
  }
  return hosts;
}

/** Returns the address that a role's network advertises, with the reason for it. */
function advertisedOf(options: ResolvedOptions, chosen: ChosenHosts, role: string, { self }: Network): Advertised {
  const usual = options.given.advertise === undefined ? 'the node listens on it' : 'the option advertise says so';
  return { address: self, because: options.advertiseReason ?? chosen.get(options.hostOf(role))?.because ?? usual };
}

/** Opens the network of one role. `role.host` is the host that `chooseHosts` has picked for it, if any. */
function openOne(
  options: ResolvedOptions,
  parts: HostParts,
  name: string,
  role: RolePort & { readonly host: string | undefined },
): Promise<Network> {
  const { given, logger, hostOf, portOf } = options;
  const { offset, connects = false, streams } = role;
  // In an advertised address, port 0 stands for the port that the socket is bound to.
  const advertise =
    role.host === undefined ? advertisedWithOffset(given.advertise, offset) : formatAddress(role.host, 0);
  return parts.openNetwork({
    bind: formatAddress(hostOf(name), portOf(name)),
    advertise,
    allow: given.allow,
    connect: connects,
    ...streams,
    ...defined(given.network ?? {}),
    clock: parts.clock,
    logger,
  });
}

/** Adds a role's offset to the port in the option `advertise`. Without a port, the option is returned unchanged. */
function advertisedWithOffset(advertise: string | undefined, offset: number): string | undefined {
  if (advertise === undefined || offset === 0) return advertise;
  const parsed = tryParseAddress(advertise);
  return parsed === undefined || parsed.port === 0 ? advertise : formatAddress(parsed.host, parsed.port + offset);
}
