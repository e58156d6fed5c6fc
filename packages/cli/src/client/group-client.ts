// Chooses a node when a command has several to choose from, as with `--node a,b,c`. There are three ways:
// - `firstResponse` tries the nodes one after another, each of them once.
// - `liveNode` and `leadingNode` pick one node up front, for a command that then talks only to that node.
// - `GroupClient` sends a request to a Raft group. It follows redirects to the leader, and retries until a timeout.
//
// An address is "given" if the command started with it, and "learnt" if a node reported it later. A "group id"
// distinguishes Raft groups of the same name, so it reveals a learnt address that leads to a different cluster.
import { GrpError, systemClock, systemRandom, type Clock } from '@grp/core';
import {
  callServers,
  failoverDefaults,
  FailoverServers,
  type Setback,
  anySignal,
  mayRetry,
  otherStoreProblem,
} from '@grp/core/internal';
import { raftApi, type RaftStatusDocument } from '@grp/host/api';
import { cliError } from '../frame/errors.ts';
import { probeMs, reworded } from './failure.ts';
import type { NodeClient } from './http-client.ts';

/** The clients of at least one node. */
export type NodeClients = readonly [NodeClient, ...NodeClient[]];

/** Options of a request to a group. */
export interface GroupRequest {
  /** Whether the request may be sent again after an unknown outcome, because it changes nothing or has an id. */
  readonly isRepeatable: boolean;
  readonly timeoutMs: number;
  /** The Raft group whose leader must execute the request (default: the node's first group). */
  readonly group?: string | undefined;
}

/**
 * If a node is silent for this long, a repeatable request is also sent to the next node. This is longer than the
 * default, because a node that has just started may read from its disk for a while before it responds over HTTP.
 */
const hedgeMs = 1_000;
/** The timeout for asking a node for its Raft status, which has its group id and the addresses of the servers. */
const statusTimeoutMs = 1_000;

/**
 * Asks the nodes in turn, each URL once, and returns the first successful response. Unlike `GroupClient`, this has no
 * timeout and never asks two nodes concurrently, which makes it suitable for long transfers.
 * @param movesOn whether to try the next node after this error (default: always). If not, the error is thrown.
 * @throws if all nodes fail, the first error that is not of kind `unreachable`, or else the first error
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

/** Whether the error means that a node did not respond, or that it could not reach other nodes. */
export function isUnreachable(cause: unknown): cause is GrpError {
  return cause instanceof GrpError && cause.kind === 'unreachable';
}

/** Whether another node may succeed with a repeatable request after this error. */
export function isNodeLost(cause: unknown): cause is GrpError {
  if (!(cause instanceof GrpError)) return false;
  // A node that is shutting down cancels its requests with DFS_ABORTED.
  return mayRetry(cause, { isRepeatable: true, canFailOver: true }) || cause.code === 'DFS_ABORTED';
}

/**
 * Waits for the clients that are being opened, and leaves out those of stopped nodes of the local cluster, which fail
 * as unreachable. Throws if no client is left, or if a client fails for a different reason.
 */
export async function withoutStopped(opening: readonly Promise<NodeClient>[]): Promise<readonly NodeClient[]> {
  // For any other error, the handler returns the rejected promise itself, so that the error is passed on.
  const tried = opening.map((one) => one.catch((cause: unknown) => (isUnreachable(cause) ? undefined : one)));
  const clients = (await Promise.all(tried)).filter((client) => client !== undefined);
  // If no client is left, every promise in `opening` has rejected, so this throws one of their errors.
  return clients.length > 0 ? clients : Promise.all(opening);
}

/** Returns the first of these nodes that responds. If none does, returns the first node. */
export async function liveNode(clients: NodeClients): Promise<NodeClient> {
  if (clients.length === 1) return clients[0];
  const probe = (client: NodeClient) => client.get('/livez', AbortSignal.timeout(probeMs)).then(() => client);
  return firstResponse(clients, probe).catch(() => clients[0]);
}

/** Returns the leader of a Raft group if it is among these nodes, and otherwise preferably a node that responds. */
export async function leadingNode(clients: NodeClients, group: string | undefined): Promise<NodeClient> {
  if (clients.length === 1) return clients[0];

  const leaderFound = new AbortController();
  const signal = anySignal([leaderFound.signal, AbortSignal.timeout(probeMs)]);
  // Ask all nodes concurrently, because a frozen node accepts the request and never responds.
  const roles = await Promise.all(
    clients.map(async (client) => {
      const role = (await groupStatus(client, group, signal))?.role;
      if (role === 'leader') leaderFound.abort();
      return role;
    }),
  );
  return clients[roles.indexOf('leader')] ?? clients[roles.findIndex(Boolean)] ?? liveNode(clients);
}

/** Returns a node's status in a Raft group, or undefined if the request fails. */
function groupStatus(
  client: NodeClient,
  group: string | undefined,
  signal: AbortSignal,
): Promise<RaftStatusDocument | undefined> {
  return client.ask(raftApi.status, { group }, { signal }).catch(() => undefined);
}

/**
 * Sends a request to the nodes of a Raft group until one of them executes it. The retry rules are those of
 * `callServers` in @grp/core, which grp's other clients use too. The address of one running node is enough: if that
 * node refuses the request, the client asks it for the addresses of the others.
 */
export class GroupClient {
  /** The clients of the given nodes and of all others that were tried, by `host:port`. */
  readonly #clients = new Map<string, NodeClient>();
  /** The client of the first given node. Clients for learnt addresses copy its protocol and credentials. */
  readonly #first: NodeClient;
  readonly #givenAddresses: readonly string[];
  readonly #servers: FailoverServers;
  readonly #clock: Clock = systemClock();
  readonly #random = systemRandom();
  /** The latest status with a group id that a given node has reported. It identifies the group that the user means. */
  #givenStatus: RaftStatusDocument | undefined;

  constructor(clients: NodeClients) {
    [this.#first] = clients;
    for (const client of clients) this.#clients.set(new URL(client.url).host, client);
    this.#givenAddresses = [...this.#clients.keys()];
    this.#servers = new FailoverServers({ servers: this.#givenAddresses, random: this.#random });
  }

  /**
   * Returns the response of the first node that succeeds.
   * @param send makes one attempt. It must send exactly one request with the client that it is given.
   * @throws GrpError an error that a retry cannot fix, or the most informative error once the client gives up
   */
  async ask<Document extends object>(
    send: (client: NodeClient, signal: AbortSignal) => Promise<Document>,
    { isRepeatable, timeoutMs, group }: GroupRequest,
  ): Promise<Document> {
    // The errors of the attempts so far. If all attempts fail, `errorOf` below chooses which one to report.
    let lastError: unknown;
    let noLeader: GrpError | undefined;
    let outOfCapacity: GrpError | undefined;
    // The text that reports a learnt address in a different cluster. It is appended to the final error.
    let otherClusterProblem: string | undefined;
    const attempt = async (server: string, signal: AbortSignal): Promise<Document | Setback> => {
      const client = this.#clientFor(server);
      if (!this.#givenAddresses.includes(server) && (await this.#isOtherGroup(client))) {
        otherClusterProblem = otherStoreProblem(server);
        return { type: 'setback', outcome: 'unreached', problem: otherClusterProblem };
      }

      try {
        signal.throwIfAborted();
        return await send(client, signal);
      } catch (cause) {
        lastError = signal.aborted ? lastError : cause;
        if (cause instanceof GrpError && cause.code === 'RAFT_NO_LEADER') noLeader = cause;
        if (cause instanceof GrpError && /^RAFT_(?:LOW_ON_SPACE|OVERLOADED)$/.test(cause.code)) outOfCapacity = cause;
        return this.#setback(client, cause, group);
      }
    };
    return callServers<Document>(attempt, {
      ...failoverDefaults,
      // Each command starts with a new client, which does not know which nodes were silent before. So it must have time
      // to get past a silent node within this one timeout.
      hedgeMs: Math.min(hedgeMs, timeoutMs / 2),
      isRepeatable,
      timeoutMs,
      servers: this.#servers,
      clock: this.#clock,
      random: this.#random,
      errorOf: ({ reason }) => {
        // Usually the last error is reported. But "no leader" from a running node explains more than the silence of
        // nodes that are down, and a leader that is out of space or overloaded explains more than a follower's redirect
        // to it.
        const isRedirect = lastError instanceof GrpError && lastError.code === 'RAFT_NOT_LEADER';
        const refusal = (reason === 'no-quorum' && noLeader) || (isRedirect && outOfCapacity) || lastError;
        // If the last attempt may have been executed, the refusal of an earlier one says nothing about the outcome.
        const cause = reason === 'unknown' && !isUnreachable(refusal) ? undefined : refusal;
        if (cause instanceof GrpError && otherClusterProblem !== undefined) {
          return reworded(cause, { message: `${cause.message} ${otherClusterProblem}.`, hint: cause.hint });
        }
        return cause instanceof Error
          ? cause
          : cliError('CLI_NODE_TIMEOUT', { context: { url: this.#first.url, timeoutMs } });
      },
    });
  }

  #clientFor(server: string): NodeClient {
    const known = this.#clients.get(server);
    if (known !== undefined) return known;
    const client = this.#first.at(`${new URL(this.#first.url).protocol}//${server}`);
    this.#clients.set(server, client);
    return client;
  }

  /**
   * Converts the error of an attempt into a `Setback`, which tells `callServers` how to continue. Its `outcome` is
   * `unreached` if the node did not get the request, `refused` if it did not execute it, and `unknown` if it may have.
   * @throws `cause`, if another attempt would be useless or unsafe
   */
  async #setback(client: NodeClient, cause: unknown, group: string | undefined): Promise<Setback> {
    if (!(cause instanceof GrpError)) throw cause;
    const { code, message: problem } = cause;
    if (code === 'CLI_NODE_UNREACHABLE') {
      // There is no other node to try, and this one cannot be asked for more addresses.
      if (this.#clients.size === 1) throw cause;
      return { type: 'setback', outcome: cause.context['isConnected'] === false ? 'unreached' : 'unknown', problem };
    }
    if (code === 'CLI_NODE_TIMEOUT') return { type: 'setback', outcome: 'unknown', problem };
    // `mayRetry` deliberately gets no `isRepeatable`. A node that reports an unknown outcome has already waited for the
    // result, so not even a repeatable request is sent again.
    if (!mayRetry(cause, { canFailOver: true })) throw cause;

    const servers = await this.#learnServers(client, group);
    // The error needs a different node, but the group has only this one.
    if (servers.length === 1 && !mayRetry(cause)) throw cause;

    const leaderEntry = servers.find((one) => one.leader);
    const leader = leaderEntry?.http ?? undefined;
    // Give up on a redirect if there is no address to follow and no other node to ask. This happens if the leader's
    // HTTP API listens only on its loopback address. Keep trying if the address may still turn up: the node has just
    // started and not yet heard from the leader (`answeredAt` is null), or an election is in progress.
    const isHopeless = leader === undefined && leaderEntry?.answeredAt !== null && this.#clients.size === 1;
    const isElecting = leaderEntry === undefined && servers.length > 0;
    if (code === 'RAFT_NOT_LEADER' && isHopeless && !isElecting) throw cause;
    return { type: 'setback', outcome: 'refused', problem, leader, noQuorum: code === 'RAFT_NO_LEADER' };
  }

  /**
   * Whether the node at a learnt address belongs to a different cluster. For example, if the user reaches a cluster
   * through a tunnel, an address that its nodes advertise may lead to an unrelated node on the user's side. Returns
   * false if either group id is unknown.
   */
  async #isOtherGroup(client: NodeClient): Promise<boolean> {
    const expected = this.#givenStatus;
    if (expected === undefined) return false;
    const status = await groupStatus(client, expected.group, AbortSignal.timeout(statusTimeoutMs));
    return status?.groupId !== undefined && status.groupId !== expected.groupId;
  }

  /** Asks a node for the servers of its group, and adds their addresses to those that the client tries. */
  async #learnServers(client: NodeClient, group: string | undefined): Promise<RaftStatusDocument['servers']> {
    const status = await groupStatus(client, group, AbortSignal.timeout(statusTimeoutMs));
    if (status?.groupId !== undefined && this.#givenAddresses.includes(new URL(client.url).host)) {
      this.#givenStatus = status;
    }

    const servers = status?.servers ?? [];
    this.#servers.learn(servers.flatMap(({ http }) => http ?? []));
    return servers;
  }
}
