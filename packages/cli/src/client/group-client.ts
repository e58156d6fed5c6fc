// How a command chooses among several nodes: any that responds, or the one that can execute a request to a group.
import {
  callServers,
  failoverDefaults,
  FailoverServers,
  GrpError,
  systemClock,
  systemRandom,
  type Clock,
  type Setback,
} from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { mayRetry } from '@grp/core/edge';
import { otherStoreProblem } from '@grp/core/internal';
import { raftApi, type RaftStatusDocument } from '@grp/host/api';
import { cliError } from '../frame/errors.ts';
import { probeMs, reworded } from './failure.ts';
import type { NodeClient, WithOptional } from './http-client.ts';

/** The clients of at least one node. */
export type NodeClients = readonly [NodeClient, ...NodeClient[]];

/** Options of a request to a group. */
export interface GroupRequest {
  /** The request may be repeated if its result is unknown, because it changes nothing or has an id. */
  readonly isRepeatable: boolean;
  readonly timeoutMs: number;
  /** Raft group whose leader can execute it (default: the first one of the node). */
  readonly group?: string | undefined;
}

type StatusDocument = WithOptional<RaftStatusDocument, 'servers'>;

/** After a start, a node may read from its disk for a while before it responds over HTTP. */
const hedgeMs = 1_000;
const statusMs = 1_000;

/**
 * Asks the nodes in turn, each URL once, and returns the first response. Unlike `GroupClient`, it has no time limit and
 * never asks two at once, as transfers need.
 * @param movesOn whether the next node is asked after this error (default: always)
 * @throws if all fail: the first refusal of a running node, otherwise the first error
 */
export async function firstResponse<Node extends { readonly url: string }, Response>(
  nodes: readonly Node[],
  ask: (node: Node) => Promise<Response>,
  movesOn: (cause: unknown) => boolean = () => true,
): Promise<Response> {
  const failures = new Map<string, unknown>();
  for (const node of nodes) {
    try {
      if (!failures.has(node.url)) return await ask(node);
    } catch (cause) {
      if (!movesOn(cause)) throw cause;
      failures.set(node.url, cause);
    }
  }
  const causes = [...failures.values()];
  throw causes.find((cause) => !isUnreachable(cause)) ?? causes[0];
}

/** Whether a node has not responded, or has not reached others. */
export function isUnreachable(cause: unknown): cause is GrpError {
  return cause instanceof GrpError && cause.kind === 'unreachable';
}

/** Whether another node may succeed with a repeatable request after this error. */
export function isNodeLost(cause: unknown): cause is GrpError {
  if (!(cause instanceof GrpError)) return false;
  // A node that stops cancels its requests.
  return mayRetry(cause, { isRepeatable: true, canFailOver: true }) || cause.code === 'DFS_ABORTED';
}

/** A stopped node of the local cluster gets no client. That is an error only if no other node is named. */
export async function withoutStopped(opening: readonly Promise<NodeClient>[]): Promise<readonly NodeClient[]> {
  const tried = opening.map((one) => one.catch((cause: unknown) => (isUnreachable(cause) ? undefined : one)));
  const clients = (await Promise.all(tried)).filter((client) => client !== undefined);
  return clients.length > 0 ? clients : Promise.all(opening);
}

/** The first of these nodes that responds, or the first one if none does. */
export async function liveNode(clients: NodeClients): Promise<NodeClient> {
  if (clients.length === 1) return clients[0];
  const probe = (client: NodeClient) => client.get('/livez', AbortSignal.timeout(probeMs)).then(() => client);
  return firstResponse(clients, probe).catch(() => clients[0]);
}

/** The leader of a Raft group among these nodes. Without a leader, one that responds. */
export async function leadingNode(clients: NodeClients, group: string | undefined): Promise<NodeClient> {
  if (clients.length === 1) return clients[0];

  const found = new AbortController();
  const signal = anySignal([found.signal, AbortSignal.timeout(probeMs)]);
  // Asks all at once, because a frozen node accepts the request and never responds.
  const roles = await Promise.all(
    clients.map(async (client) => {
      const role = (await groupStatus(client, group, signal))?.role;
      if (role === 'leader') found.abort();
      return role;
    }),
  );
  return clients[roles.indexOf('leader')] ?? clients[roles.findIndex(Boolean)] ?? liveNode(clients);
}

function groupStatus(
  client: NodeClient,
  group: string | undefined,
  signal: AbortSignal,
): Promise<StatusDocument | undefined> {
  return client.ask(raftApi.status, { group }, { signal }).catch(() => undefined);
}

/**
 * Sends requests to the nodes of a group until one succeeds, like all clients of grp with failover. The address of one
 * running node is enough, because it knows the others.
 */
export class GroupClient {
  readonly #clients = new Map<string, NodeClient>();
  readonly #first: NodeClient;
  readonly #given: readonly string[];
  readonly #servers: FailoverServers;
  readonly #clock: Clock = systemClock();
  readonly #random = systemRandom();
  /** The last status of a given node that had a group id. */
  #own: StatusDocument | undefined;

  /** @param clients for the first nodes, at least one */
  constructor(clients: NodeClients) {
    [this.#first] = clients;
    for (const client of clients) this.#clients.set(new URL(client.url).host, client);
    this.#given = [...this.#clients.keys()];
    this.#servers = new FailoverServers({ servers: this.#given, random: this.#random });
  }

  /**
   * The response of the first node that succeeds. @param send must use the given client once
   * @throws GrpError the error of a node that refuses, or after `timeoutMs` the last error
   */
  async ask<Document extends object>(
    send: (client: NodeClient, signal: AbortSignal) => Promise<Document>,
    { isRepeatable, timeoutMs, group }: GroupRequest,
  ): Promise<Document> {
    let last: unknown;
    let noLeader: GrpError | undefined;
    let exhausted: GrpError | undefined;
    let otherStore: string | undefined;
    const attempt = async (server: string, signal: AbortSignal): Promise<Document | Setback> => {
      const client = this.#at(server);
      if (!this.#given.includes(server) && (await this.#isOtherGroup(client))) {
        otherStore = otherStoreProblem(server);
        return { type: 'setback', outcome: 'unreached', problem: otherStore };
      }

      try {
        signal.throwIfAborted();
        return await send(client, signal);
      } catch (cause) {
        last = signal.aborted ? last : cause;
        if (cause instanceof GrpError && cause.code === 'RAFT_NO_LEADER') noLeader = cause;
        if (cause instanceof GrpError && /^RAFT_(?:LOW_ON_SPACE|OVERLOADED)$/.test(cause.code)) exhausted = cause;
        return this.#setback(client, cause, group);
      }
    };
    return callServers<Document>(attempt, {
      ...failoverDefaults,
      // Each command begins with a new client, so it must get past a silent node within its own timeout.
      hedgeMs: Math.min(hedgeMs, timeoutMs / 2),
      isRepeatable,
      timeoutMs,
      servers: this.#servers,
      clock: this.#clock,
      random: this.#random,
      errorOf: ({ reason }) => {
        // The response of a running node says more than the silence of those that are down.
        // The leader's reason says more than a follower that only points to it.
        const isPointer = last instanceof GrpError && last.code === 'RAFT_NOT_LEADER';
        const cause = (reason === 'no-quorum' && noLeader) || (isPointer && exhausted) || last;
        if (cause instanceof GrpError && otherStore !== undefined) {
          return reworded(cause, { message: `${cause.message} ${otherStore}.`, hint: cause.hint });
        }
        return cause instanceof Error
          ? cause
          : cliError('CLI_NODE_TIMEOUT', { context: { url: this.#first.url, timeoutMs } });
      },
    });
  }

  #at(server: string): NodeClient {
    const known = this.#clients.get(server);
    if (known !== undefined) return known;
    const client = this.#first.at(`${new URL(this.#first.url).protocol}//${server}`);
    this.#clients.set(server, client);
    return client;
  }

  /** @throws the cause, if other nodes would give the same response */
  async #setback(client: NodeClient, cause: unknown, group: string | undefined): Promise<Setback> {
    if (!(cause instanceof GrpError)) throw cause;
    const { code, message: problem } = cause;
    if (code === 'CLI_NODE_UNREACHABLE') {
      if (this.#clients.size === 1) throw cause;
      return { type: 'setback', outcome: cause.context['isConnected'] === false ? 'unreached' : 'unknown', problem };
    }
    if (code === 'CLI_NODE_TIMEOUT') return { type: 'setback', outcome: 'unknown', problem };
    // A node that does not know the outcome has already waited, so not even a repeatable request is sent again.
    if (!mayRetry(cause, { canFailOver: true })) throw cause;

    const servers = await this.#learn(client, group);
    if (servers.length === 1 && !mayRetry(cause)) throw cause;
    const server = servers.find((one) => one.leader);
    const leader = server?.http ?? undefined;
    // A node that has just started may not have the leader's address yet. A node of an older version never has it.
    const isHopeless = leader === undefined && server?.answeredAt !== null && this.#clients.size === 1;
    const isElecting = server === undefined && servers.length > 0;
    if (code === 'RAFT_NOT_LEADER' && isHopeless && !isElecting) throw cause;
    return { type: 'setback', outcome: 'refused', problem, leader, noQuorum: code === 'RAFT_NO_LEADER' };
  }

  /** Behind a tunnel, a learnt address can be that of a local node. */
  async #isOtherGroup(client: NodeClient): Promise<boolean> {
    const own = this.#own;
    if (own === undefined) return false;
    const status = await groupStatus(client, own.group, AbortSignal.timeout(statusMs));
    return status?.groupId !== undefined && status.groupId !== own.groupId;
  }

  /** Asks a node for the servers of its group. */
  async #learn(client: NodeClient, group: string | undefined): Promise<RaftStatusDocument['servers']> {
    const status = await groupStatus(client, group, AbortSignal.timeout(statusMs));
    if (status?.groupId !== undefined && this.#given.includes(new URL(client.url).host)) this.#own = status;

    const servers = status?.servers ?? [];
    this.#servers.learn(servers.flatMap(({ http }) => http ?? []));
    return servers;
  }
}
