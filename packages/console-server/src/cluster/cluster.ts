// Gathers data from all nodes on behalf of a client, such as the web page, that can connect only to this node.
// `ClusterView` collects the nodes' "documents", which are the JSON responses of their status routes, over the peer
// channel (peer-channel.ts).
import type { Clock } from '@grp/core';
import { isLoopback } from '@grp/core/internal';
import { misdirected, type PeerChannel, type PeerResponse } from './peer-channel.ts';
import { urlOf, type PeerAddress } from './peers.ts';
import { record, type Json } from './read.ts';

/** A node of the cluster with its documents. */
export interface ClusterNode {
  readonly name: string;
  readonly isSelf: boolean;
  /** The URL of its HTTP API. Null if that is unknown, or if the API is out of this node's reach. */
  readonly http: string | null;
  /** The outcome of the request, or `skipped` if the node was not asked. */
  readonly reach: PeerResponse['reach'] | 'skipped';
  /** Why there was no response. */
  readonly reason?: string;
  /** True if it has refused this node's cluster key. */
  readonly hasOtherKey?: true;
  /** Its documents by name, such as `swim.members`. */
  readonly documents: Readonly<Record<string, unknown>>;
}

export interface ClusterParts {
  readonly clock: Clock;
  /** Undefined if this node has no port for the peer channel. */
  readonly channel?: Pick<PeerChannel, 'ask'> | undefined;
  /** Returns the other nodes, with those most likely to respond first. */
  readonly peers: () => readonly PeerAddress[];
  readonly self: () => { readonly name: string; readonly http: string };
  /** Collects this node's own documents, with the rights of the client's token. */
  readonly local: (token: string | undefined) => Promise<Readonly<Record<string, unknown>>>;
}

/** The maximum number of other nodes that are asked. The console is meant for clusters that fit on a screen. */
export const askedMax = 64;
const peerTimeoutMs = 800;
/** How long the result of `nodes` is reused, so that several open consoles do not multiply the requests. */
const freshMs = 300;

export class ClusterView {
  readonly #parts: ClusterParts;
  /** The latest result of `nodes`, which may still be pending, and when its collection began. */
  #last: { readonly at: number; readonly nodes: Promise<readonly ClusterNode[]> } | undefined;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  /**
   * Returns the documents of this node, followed by those of all other known nodes. If a node is unresponsive, this
   * takes about a second.
   */
  nodes(token: string | undefined): Promise<readonly ClusterNode[]> {
    const now = this.#parts.clock.now();
    if (this.#last === undefined || now - this.#last.at > freshMs) {
      this.#last = { at: now, nodes: this.#collect(token) };
    }
    return this.#last.nodes;
  }

  /**
   * Sends a request to the other nodes concurrently. The route must respond with `{ documents }`, as all routes in
   * `peerApi` do.
   * @param pathOf returns the path to request from a node, or undefined to skip that node
   */
  others(pathOf: (name: string) => string | undefined, timeoutMs = peerTimeoutMs): Promise<readonly ClusterNode[]> {
    const asked = this.#parts
      .peers()
      .map((peer, index) => this.#askPeer(peer, index < askedMax ? pathOf(peer.name) : undefined, timeoutMs));
    return Promise.all(asked);
  }

  async #collect(token: string | undefined): Promise<readonly ClusterNode[]> {
    const { peers, self, local } = this.#parts;
    const { name, http } = self();
    // The total size of the member lists grows with the square of the cluster's size, so skip them in large clusters.
    const path = `/v1/cluster/self${peers().length < 32 ? '?members=true' : ''}`;
    // Read this node's documents last, so that they do not go stale while we wait for an unresponsive node.
    const others = await this.others(() => path);
    const own: ClusterNode = { name, isSelf: true, http, reach: 'ok', documents: await local(token) };
    return [own, ...others];
  }

  /** Requests `path` from one node. If `path` is undefined, reports the node as skipped. */
  async #askPeer(peer: PeerAddress, path: string | undefined, timeoutMs: number): Promise<ClusterNode> {
    const { channel, self } = this.#parts;
    // Without a node's status, its API is known to be within reach only if the node is on this machine.
    const expected = isLoopback(peer.host) ? urlOf(peer, schemeOf(self().http)) : undefined;
    const node = { name: peer.name, isSelf: false, http: expected ?? null, documents: {} };
    if (channel === undefined || path === undefined) return { ...node, reach: 'skipped' };
    const response = await channel.ask(peer, path, timeoutMs);
    if (response.reach !== 'ok') {
      const { reach, reason, status, hasOtherKey } = response;
      return {
        ...node,
        ...(status === misdirected && { http: null }),
        reach,
        reason,
        ...(hasOtherKey && { hasOtherKey }),
      };
    }
    const documents = record(response.document['documents']);
    return { ...node, http: reachableUrl(peer, record(documents['node.status'])), reach: 'ok', documents };
  }
}

/**
 * Returns the URL at which this node's clients can use a peer's HTTP API, or null if it listens only on the loopback
 * interface of another host.
 * @param status the peer's status. Its `http` is meant for clients on the peer's host, so it is a loopback URL even if
 *   the API listens on all addresses. Without `isApiLocal`, the API is assumed to be reachable. `isApiSecure`
 *   means that other hosts need TLS, even if that URL has none.
 */
function reachableUrl(peer: PeerAddress, { http, isApiLocal, isApiSecure }: Json): string | null {
  if (typeof http !== 'string') return null;
  if (isLoopback(peer.host)) return http;
  return isApiLocal === true ? null : (urlOf(peer, isApiSecure === true ? 'https' : schemeOf(http)) ?? null);
}

function schemeOf(url: string): 'http' | 'https' {
  return url.startsWith('https:') ? 'https' : 'http';
}
