// Opens the sockets of a node's roles, and chooses the address that each one advertises.
import { defined, formatAddress, parseAddress, tryParseAddress, type Address, type Streams } from '@grp/core';
import { lookupUsualMs, settlesWithin } from '@grp/core/edge';
import type { Faults, Network } from '@grp/transport-udp';
import { isWildcard } from '@grp/transport-udp/internal';
import type { ResolvedOptions } from '../options/options.ts';
import { FaultSet, withFaults } from './faults.ts';
import {
  advertiseHint,
  checkBind,
  namedPeers,
  reachableHost,
  warnOfAdvertised,
  type ChosenHost,
  type NamedPeers,
} from './own-address.ts';
import type { HostParts, RolePort } from './ports.ts';
import { sharePort } from './shared-port.ts';

/** The address at which other nodes reach a node. */
export interface Advertised {
  /** That of its first port, which is the base port if it has the membership. */
  readonly address: Address;
  /** Why the node has this address, as a clause. */
  readonly because: string;
}

/** The ports that a host has opened for its roles. */
export type Networks = Awaited<ReturnType<typeof openNetworks>>;

/** Opens the port of each role, with fault injection. If one fails, closes those that were opened before. */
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
      const shared = port.answersStatus === true ? sharePort(network.streams, parts.clock) : undefined;
      opened.set(role, shared === undefined ? network : { ...network, streams: shared.role });
      controls.push(network.faults);
      if (shared !== undefined) status.push(shared.status);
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
    await settlesWithin(parts.clock, warned, { ms: lookupUsualMs }); // a silent name server delays only the warning
  }
  return {
    /** Undefined: all roles open their ports themselves. */
    advertised,
    /** The network of a role; for a role without one, that of raft. */
    of: (role: string): Network | undefined => opened.get(role) ?? opened.get('raft'),
    /** The default name of the node: the advertised host and the first port, such as `10.0.0.1-7946`. */
    defaultName: (advertised?.address ?? 'node').replaceAll(/[^A-Za-z0-9.]+/g, '-').replace(/^-/, ''),
    status,
    ports,
    faults: new FaultSet(controls),
    close,
  };
}

/** The address for sockets that listen on all addresses, by bind address. Empty if the user has set it. */
type ChosenHosts = ReadonlyMap<string, ChosenHost>;

async function chooseHosts({ given, ports, hostOf, logger }: ResolvedOptions, peers: NamedPeers): Promise<ChosenHosts> {
  const hosts = new Map<string, ChosenHost>();
  if (given.advertise !== undefined) return hosts;
  for (const bound of new Set([...ports.keys()].map((role) => hostOf(role)).filter(isWildcard))) {
    const chosen = await reachableHost(bound, peers, given.dataDir);
    if (chosen === undefined) continue; // the network then reports the missing address
    hosts.set(bound, chosen);
    const { host: address, link, because } = chosen;
    logger.log('info', 'node.advertised', { address, link, because, hint: advertiseHint });
  }
  return hosts;
}

/** The address of the node's first port, and why it has it. */
function advertisedOf(options: ResolvedOptions, chosen: ChosenHosts, role: string, { self }: Network): Advertised {
  const usual = options.given.advertise === undefined ? 'the node listens on it' : 'the option advertise says so';
  return { address: self, because: options.advertiseReason ?? chosen.get(options.hostOf(role))?.because ?? usual };
}

async function openOne(
  options: ResolvedOptions,
  parts: HostParts,
  name: string,
  role: RolePort & { readonly host: string | undefined },
) {
  const { given, logger, hostOf, portOf } = options;
  const { offset, connects = false, streams } = role;
  const advertise = role.host === undefined ? shifted(given.advertise, offset) : formatAddress(role.host, 0);
  const network = await parts.openNetwork({
    bind: formatAddress(hostOf(name), portOf(name)),
    advertise,
    allow: given.allow,
    connect: connects,
    ...streams,
    ...defined(given.network ?? {}),
    clock: parts.clock,
    logger,
  });
  try {
    return withFaults(network, given, parts, offset);
  } catch (cause) {
    await network.close(); // a fault setting is out of bounds
    throw cause;
  }
}

/** The advertised address of a role. If the user has given a port, the role's offset is added. */
function shifted(advertise: string | undefined, offset: number): string | undefined {
  if (advertise === undefined || offset === 0) return advertise;
  const parsed = tryParseAddress(advertise);
  return parsed === undefined || parsed.port === 0 ? advertise : formatAddress(parsed.host, parsed.port + offset);
}
