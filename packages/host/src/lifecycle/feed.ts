// Tells a program about a host that runs on another thread, or in another process of the same machine: what keeps it
// from being ready, and how to reach the port of one role. `@grp/kv-server` carries this news to the program.
import { formatAddress, type Address, type Cancel, type Clock } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import type { Network } from '@grp/transport-udp';
import { allowList, isOwnHost, isWildcard } from '@grp/transport-udp/internal';
import type { HostStatus } from '../health/status.ts';
import type { Host } from '../host.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { invalidOption } from '../roles/define-role.ts';

/** The roles that are not ready, and why. */
export type Obstacles = readonly Pick<HostStatus['notReady'][number], 'role' | 'code' | 'reason'>[];

/** How to reach the port of a role from the node's own machine. */
export interface LocalServer {
  /** The name of the node. */
  readonly name: string;
  /** The address under which the cluster knows the port. Behind NAT, it may not work from the machine itself. */
  readonly advertised: Address;
  /** The address to dial instead. */
  readonly local: Address;
  /** The node's primary key in base64. Undefined if it has no key. */
  readonly key: string | undefined;
}

/** What a host tells its program. It is plain JSON. */
export interface HostNews {
  /** Why the host is not ready yet. Once it has been ready, this stays empty. */
  readonly waitsFor: Obstacles;
  /** Undefined if the host does not run the role. */
  readonly server: LocalServer | undefined;
}

/** Calls the listener with the current news, and again after each change, until the returned function is called. */
export type Feed = (listener: (news: HostNews) => void) => Cancel;

/** The key under which the handle of a host has the function that opens a feed. */
export const openFeed = Symbol('openFeed');

/**
 * Opens the feed of a host, which ends when the host stops.
 * @throws GrpError NODE_OPTION_INVALID if the option `allow` keeps the program from reaching the role
 */
export function feedOf(host: Host, role: string): Feed {
  return (host as Host & { [openFeed](role: string): Feed })[openFeed](role);
}

interface FeedParts extends Pick<Host, 'name' | 'closed'> {
  readonly options: ResolvedOptions;
  readonly clock: Clock;
  readonly status: () => HostStatus;
  /** The sockets of the role, if the host runs it. */
  readonly network: Network | undefined;
}

/** How often the status is read while a program waits for the host to become ready. */
export const statusPollMs = 20;

export function createFeed({ name, options, clock, status, network, closed }: FeedParts): Feed {
  const place = network && { name, advertised: network.self, local: localAddress(network, options.given.allow) };
  const listeners = new Set<(news: HostNews) => void>();
  let waitsFor: Obstacles = [];
  const news = (): HostNews => {
    const key = options.keyring?.keys()[0];
    return { waitsFor, server: place && { ...place, key: key && Buffer.from(key).toString('base64') } };
  };
  const publish = (): void => listeners.forEach((listener) => listener(news()));

  let cancelPoll: Cancel | undefined;
  const poll = (): void => {
    const before = JSON.stringify(waitsFor);
    waitsFor = status().notReady.map(({ role, code, reason }) => ({ role, code, reason }));
    if (JSON.stringify(waitsFor) !== before) publish();
    if (waitsFor.length > 0) cancelPoll = clock.wakeAt(clock.now() + statusPollMs, poll);
  };
  poll();
  const cancelKeys = options.keyring?.onChange(publish);
  void closed.then(() => {
    cancelPoll?.();
    cancelKeys?.();
  });
  return (listener) => {
    listeners.add(listener);
    listener(news());
    return () => void listeners.delete(listener);
  };
}

function localAddress({ bound, self }: Network, allow: readonly string[] | undefined): Address {
  const { host, port } = parseAddress(bound);
  const loopback = host.includes(':') ? '::1' : '127.0.0.1';
  const hosts = isWildcard(host) ? [loopback, parseAddress(self).host].filter(isOwnHost) : [host];
  // A connection to an address of this machine also comes from that address.
  const allowed = allowList(allow);
  const usable = hosts.find((one) => allowed.has(one));
  if (usable === undefined) {
    throw invalidOption('allow', `it must include ${hosts.join(' or ')}, so that the program can reach its node`);
  }
  return formatAddress(usable, port);
}
