import { formatAddress, tryParseAddress, type Clock, type HostPort, type Millis } from '@grp/core';
import type { ClusterServer } from '@grp/chat';
import type { RaftNetwork, RaftStatus } from '@grp/raft';
import { wasConnected } from '@grp/raft/protocol';
import type { Swim } from '@grp/swim';
import { isLoopback } from '../http/server.ts';
import type { NodeContext } from '../options.ts';
import { nodeOfServer, type RoleName } from '../ports.ts';
import { placesOf } from '../swim/swim-requests.ts';
import type { RunningServer } from './group-care.ts';
import { askNode, type ServerFacts } from './questions.ts';

/** The address of a role for clients: from the cluster file, otherwise the host that other servers use. */
export function ownClientAddress(
  { options, ports, name }: Pick<NodeContext, 'options' | 'ports' | 'name'>,
  peer: string,
  role: RoleName | undefined,
): string | null {
  if (role === undefined) return null;
  const file = options.cluster.find(({ id }) => id === name);
  if (file !== undefined && role === 'chat') return file.client;
  const port = ports[role];
  const host = tryParseAddress(peer)?.host;
  return port === undefined || host === undefined ? null : formatAddress(host, port);
}

/**
 * The address of the HTTP API for nodes that reach this one at `peer`. Null: it listens only on loopback, and they are
 * on other hosts.
 */
export function httpPlace({ host, port }: HostPort, peer: string): string | null {
  const own = tryParseAddress(peer)?.host;
  if (own === undefined || port === 0) return null;
  if (isLoopback(host)) return isLoopback(own) ? formatAddress(host, port) : null;
  const isEverywhere = host === '0.0.0.0' || host === '::';
  return formatAddress(isEverywhere ? own : host, port);
}

/** The current addresses of one server of a group. */
export interface ServerPlace {
  readonly id: string;
  readonly voter: boolean;
  readonly leader: boolean;
  readonly peer: string;
  /** Its address for clients of the group's service; null: unknown, or there is no such service. */
  readonly client: string | null;
  readonly http: string | null;
  /** The time of its last answer in ISO 8601; null for this server itself, and if it has never answered. */
  readonly answeredAt: string | null;
}

interface ServerDirectoryOptions {
  /** The group's name with the lineage. */
  readonly group: string;
  /** The role whose port clients of the group use. */
  readonly clientRole: RoleName | undefined;
  readonly network: RaftNetwork;
  readonly clock: Clock;
  readonly swim: Swim | undefined;
  /** The current servers of the cluster file. */
  readonly cluster: () => readonly ClusterServer[];
  readonly status: () => RaftStatus | undefined;
  readonly self: () => ServerFacts;
  /** Whether to also ask other nodes with the role, so that the leader can add them. */
  readonly looksForNewcomers: boolean;
  readonly onRemoved: () => void;
  /** An operator has replaced the group by a new one, to which this server does not belong. */
  readonly onSuperseded: () => void;
}

const lookMs: Millis = 1_000;
const answerTimeoutMs: Millis = 1_000;
/** The facts of a server are requested again after this time, and earlier while there is no leader. */
const freshMs: Millis = 5_000;
/**
 * A server that never answers may have an earlier version. It is asked less and less often, but at least once in this
 * time.
 */
const silentMs: Millis = 60_000;
const clientAboveRaft = 1;

interface Known {
  readonly facts: ServerFacts | undefined;
  readonly at: Millis;
  readonly nextAt: Millis;
  /** The pause before the next question after a missing answer. */
  readonly waitMs: Millis;
}

/**
 * The current addresses of a group's servers. They come from the servers themselves, the cluster file, swim and the
 * group's log. The network uses them to connect.
 */
export class ServerDirectory {
  readonly #options: ServerDirectoryOptions;
  /** By the address to which the question was sent. */
  readonly #known = new Map<string, Known>();
  /** The addresses that servers have sent when they connected, by id. */
  readonly #heard = new Map<string, string>();
  readonly #told = new Map<string, string>();
  /** Current and former servers of the group. */
  readonly #members = new Set<string>();
  #nextAt: Millis = -Infinity;

  constructor(options: ServerDirectoryOptions) {
    this.#options = options;
  }

  /** Called at any time; asks the other servers at most once a second. */
  look(): void {
    const now = this.#options.clock.now();
    if (now < this.#nextAt) return;
    this.#nextAt = now + lookMs;
    this.tellNetwork();
    void this.#ask();
  }

  /** A server has connected and has sent its address. */
  heard(id: string, address: string): void {
    this.#heard.set(id, address);
  }

  /** Passes the possible addresses of each server to the network, the most likely one first. */
  tellNetwork(): void {
    const { status, network, group, cluster, swim } = this.#options;
    const { configuration, id: self } = status() ?? {};
    if (configuration === undefined) return;
    const members = placesOf(swim, 'raft');
    for (const id of idsOf(configuration)) {
      this.#members.add(id);
      if (id === self) continue;
      const node = nodeOfServer(id);
      const file = cluster().find((server) => server.id === node)?.peer;
      const places = [file, members.get(node), this.#heard.get(id), configuration.addresses[id]];
      const addresses = [...new Set(places.filter((place) => place !== undefined))];
      const key = addresses.join(' ');
      if (this.#told.get(id) === key || addresses.length === 0) continue;
      this.#told.set(id, key);
      network.learn(group, id, addresses);
    }
  }

  /** All servers of the group, the leader first. */
  places(): readonly ServerPlace[] {
    const { configuration, leader } = this.#options.status() ?? {};
    if (configuration === undefined) return [];
    return idsOf(configuration)
      .map((id) => {
        const facts = this.#factsOf(id);
        const peer = facts?.peer ?? this.#heard.get(id) ?? configuration.addresses[id] ?? '';
        return {
          id,
          voter: configuration.voters.includes(id),
          leader: id === leader,
          peer,
          client: facts?.client ?? this.#clientOf(id, peer),
          http: facts?.http ?? null,
          answeredAt: this.#answeredAt(id),
        };
      })
      .toSorted((a, b) => Number(b.leader) - Number(a.leader));
  }

  /** See `HostedGroup`. */
  commandVersion(): number {
    const ids = idsOf(this.#options.status()?.configuration);
    return ids.length === 0 ? 1 : Math.min(...ids.map((id) => this.#factsOf(id)?.commandVersion ?? 1));
  }

  /** The running servers that have answered, including this one. */
  running(): readonly RunningServer[] {
    const { clock, self, status } = this.#options;
    const members = idsOf(status()?.configuration);
    const now = clock.now();
    const others = [...this.#known.values()].flatMap(({ facts, at }) =>
      facts !== undefined && now - at < 3 * lookMs ? [facts] : [],
    );
    return [self(), ...others].flatMap(({ node: name, id, peer: address, wantsIn }) => {
      if (id === null) return [];
      // An answer from before a server was added must not add it again after it was removed.
      const isNew = wantsIn && !this.#members.has(id);
      return isNew || members.includes(id) ? [{ name, id, address }] : [];
    });
  }

  #factsOf(id: string): ServerFacts | undefined {
    const self = this.#options.self();
    if (self.id === id) return self;
    return [...this.#known.values()].map(({ facts }) => facts).find((facts) => facts?.id === id);
  }

  #answeredAt(id: string): string | null {
    const { clock } = this.#options;
    const known = [...this.#known.values()].find(({ facts }) => facts?.id === id);
    return known === undefined ? null : new Date(clock.wallMs() - (clock.now() - known.at)).toISOString();
  }

  /**
   * The client address of a server that has not sent it: from the cluster file, from swim, otherwise the port after
   * that of raft.
   */
  #clientOf(id: string, peer: string): string | null {
    const { cluster, swim, clientRole } = this.#options;
    if (clientRole === undefined) return null;
    const node = nodeOfServer(id);
    const file = cluster().find((server) => server.id === node);
    if (file !== undefined && clientRole === 'chat') return file.client;
    const member = placesOf(swim, clientRole).get(node);
    if (member !== undefined) return member;
    const parsed = tryParseAddress(peer);
    return parsed === undefined ? null : formatAddress(parsed.host, parsed.port + clientAboveRaft);
  }

  async #ask(): Promise<void> {
    const { network, group, clock, status, onRemoved } = this.#options;
    const { id, configurationIndex, leader, configuration } = status() ?? {};
    if (id === undefined || configurationIndex === undefined) return;
    // A new server has no configuration. It was not removed but waits to be added.
    const wasMember = idsOf(configuration).length > 0;
    const now = clock.now();
    const due = this.#addresses().filter((address) => {
      const known = this.#known.get(address);
      return known === undefined || known.nextAt <= now || (leader === undefined && known.facts !== undefined);
    });
    const question = { ask: 'server', group, id, configurationIndex } as const;
    const removals = await Promise.all(
      due.map(async (address) => {
        try {
          const facts = await askNode(network.requests, address, question, answerTimeoutMs);
          // Without an id, the server is still starting, and has not sent its addresses.
          const validMs = this.#options.looksForNewcomers || facts.id === null ? lookMs / 2 : freshMs;
          this.#known.set(address, { facts, at: clock.now(), nextAt: clock.now() + validMs, waitMs: lookMs });
          if (facts.isSuperseded === true) this.#options.onSuperseded();
          return facts.hasRemovedYou;
        } catch (cause) {
          const former = this.#known.get(address);
          const isSilent = wasConnected(cause) && former?.facts === undefined;
          const waitMs = isSilent ? Math.min(silentMs, 2 * (former?.waitMs ?? lookMs / 2)) : lookMs;
          const nextAt = clock.now() + waitMs;
          this.#known.set(address, { facts: former?.facts, at: former?.at ?? 0, nextAt, waitMs });
          return false;
        }
      }),
    );
    if (wasMember && removals.includes(true)) onRemoved();
  }

  #addresses(): readonly string[] {
    const { network, group, status, swim, looksForNewcomers } = this.#options;
    const { configuration, id: self } = status() ?? {};
    const addresses = idsOf(configuration)
      .filter((id) => id !== self)
      .map((id) => network.addressOf(group, id) ?? this.#heard.get(id) ?? configuration?.addresses[id]);
    const all = new Set([...addresses, ...(looksForNewcomers ? placesOf(swim, 'raft').values() : [])]);
    for (const address of this.#known.keys()) if (!all.has(address)) this.#known.delete(address);
    return [...all].filter((address) => address !== undefined);
  }
}

function idsOf(configuration: RaftStatus['configuration'] | undefined): readonly string[] {
  if (configuration === undefined) return [];
  return [...new Set([...configuration.voters, ...configuration.outgoing, ...configuration.learners])];
}
