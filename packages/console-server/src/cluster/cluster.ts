import { parseRecord, type Cancel, type Clock } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import type { HostConfig } from '@grp/host';
import { EventHub, type EventSink, type Subscription } from '@grp/host/api';
import { isLoopback } from '@grp/host/internal';
import { documentsOneByOne } from './documents.ts';
import type { PeerChannel } from './peer-channel.ts';
import {
  otherNode,
  urlOf,
  type AskOptions,
  type AskPeer,
  type Credentials,
  type ListenToPeer,
  type PeerAddress,
  type PeerResponse,
  type PeerStream,
} from './peers.ts';
import { record } from './read.ts';

/** A node of the cluster with its documents. */
export interface ClusterNode {
  readonly name: string;
  readonly isSelf: boolean;
  /** The URL of its HTTP API; null if it is unknown, or if `reach` is about the port of a role. */
  readonly http: string | null;
  readonly reach: PeerResponse['reach'] | 'skipped';
  /** Why there was no response. */
  readonly reason?: string;
  /** Its documents by name, such as `swim.members`. */
  readonly documents: Readonly<Record<string, unknown>>;
}

export interface ClusterParts {
  readonly clock: Clock;
  /** Asks over HTTP. */
  readonly ask: AskPeer;
  /** Asks over the port of a role. */
  readonly channel?: Pick<PeerChannel, 'ask'> | undefined;
  /** Other nodes, the most reliable addresses first. */
  readonly peers: () => readonly PeerAddress[];
  readonly self: () => { readonly name: string; readonly http: string };
  /** This node's own documents. */
  readonly local: (token: string | undefined) => Promise<Readonly<Record<string, unknown>>>;
  /** Whether the nodes use TLS, so that their certificates can be checked. */
  readonly isSealed: boolean;
}

/** Most nodes that are asked. The console is for clusters that fit on a screen. */
export const askedMax = 64;
const peerTimeoutMs = 800;
// Several consoles of one node share a response for this time.
const freshMs = 300;
/** HTTP may respond this much later than the port of a role. It is preferred, because a browser can use it, too. */
const httpLaterMs = 100;

/** The response of a node, and the URL from which it came; null for the port of a role. */
type Reached = PeerResponse & { readonly http: string | null };

/** Collects the documents of all nodes, for a page that can connect only to this node. */
export class ClusterView {
  readonly #parts: ClusterParts;
  /** How each node has last responded. */
  readonly #ways = new Map<string, 'http' | 'channel'>();
  /** Nodes at whose HTTP address another node responds. */
  readonly #replaced = new Set<string>();
  #last: { readonly at: number; readonly nodes: Promise<readonly ClusterNode[]> } | undefined;

  constructor(parts: ClusterParts) {
    this.#parts = parts;
  }

  /** Returns this node and all known ones, this one first. Takes about a second at most. */
  nodes(token: string | undefined): Promise<readonly ClusterNode[]> {
    const now = this.#parts.clock.now();
    if (this.#last === undefined || now - this.#last.at > freshMs) this.#last = { at: now, nodes: this.#ask(token) };
    return this.#last.nodes;
  }

  /** Asks other nodes for a path that responds as `/v1/cluster/self` does. Undefined: this node is not asked. */
  others(
    pathOf: (name: string) => string | undefined,
    token: string | undefined,
    timeoutMs = peerTimeoutMs,
  ): Promise<readonly ClusterNode[]> {
    const peers = this.#parts.peers();
    const names = new Set(peers.map(({ name }) => name));
    for (const known of [this.#ways, this.#replaced]) {
      for (const name of known.keys()) if (!names.has(name)) known.delete(name);
    }
    const asked = peers.map((peer, index) => {
      const path = index < askedMax ? pathOf(peer.name) : undefined;
      return this.#one(peer, path, { token, timeoutMs });
    });
    return Promise.all(asked);
  }

  async #ask(token: string | undefined): Promise<readonly ClusterNode[]> {
    const { peers, self, local } = this.#parts;
    const { name, http } = self();
    const path = `/v1/cluster/self${peers().length < 32 ? '?members=true' : ''}`;
    // This node is read last, so that its own state is not old after a wait for a silent one.
    const others = await this.others(() => path, token);
    const own: ClusterNode = { name, isSelf: true, http, reach: 'ok', documents: await local(token) };
    return [own, ...others];
  }

  /** @param path undefined: this node is not asked */
  async #one(
    peer: PeerAddress,
    path: string | undefined,
    { token, timeoutMs }: { readonly token: string | undefined; readonly timeoutMs: number },
  ): Promise<ClusterNode> {
    const { ask, channel, isSealed } = this.#parts;
    const url = urlOf(peer, isSealed ? 'https' : 'http');
    const node = { name: peer.name, isSelf: false, documents: {} };
    if (url === undefined || path === undefined) return { ...node, http: url ?? null, reach: 'skipped' };
    const options = { url, credentials: credentialsFor(peer, token, isSealed), timeoutMs };
    const overHttp = async (): Promise<Reached> =>
      this.#ifOwn(peer, { ...(await askAnyRelease(ask, path, options)), http: url });
    const response = await (channel === undefined
      ? overHttp()
      : this.#eitherWay(peer, overHttp, async () => ({ ...(await channel.ask(peer, path, timeoutMs)), http: null })));
    if (response.reach !== 'ok') {
      return { ...node, http: response.http, reach: response.reach, reason: response.reason };
    }
    const { documents = {} } = response.document;
    return { ...node, http: response.http, reach: 'ok', documents: documents as ClusterNode['documents'] };
  }

  /** A response counts only for the node that it names. One without a status is from the same node as the last one with it. */
  #ifOwn({ name }: PeerAddress, response: Reached): Reached {
    if (response.reach !== 'ok') return response;
    const responder = record(record(response.document['documents'])['node.status'])['name'];
    if (responder === name) this.#replaced.delete(name);
    else if (responder !== undefined) this.#replaced.add(name);
    return this.#replaced.has(name) ? { ...otherNode, http: null } : response;
  }

  /** Asks the way that has worked last, otherwise both ways. Older releases respond only over HTTP. */
  async #eitherWay(
    { name, host }: PeerAddress,
    overHttp: () => Promise<Reached>,
    overChannel: () => Promise<Reached>,
  ): Promise<Reached> {
    // On this machine, every HTTP API can be reached.
    if (isLoopback(host)) {
      const response = await overHttp();
      const second = response.reach === 'denied' || this.#replaced.has(name) ? await overChannel() : undefined;
      return second?.reach === 'ok' ? second : response;
    }
    const known = this.#ways.get(name);
    if (known !== undefined) {
      const response = await (known === 'http' ? overHttp() : overChannel());
      if (response.reach !== 'ok') this.#ways.delete(name);
      if (response.reach === 'ok' || response.reach === 'silent') return response;
    }
    const [http, own] = [overHttp(), overChannel()];
    const first = await Promise.race([http.then((one) => (one.reach === 'ok' ? one : own)), own]);
    const isEnough = first.reach === 'ok' && !(await settlesWithin(this.#parts.clock, http, { ms: httpLaterMs }));
    const other = isEnough ? first : await http;
    const reply = other.reach === 'ok' || (first.reach === 'unseen' && other.reach === 'denied') ? other : first;
    if (reply.reach === 'ok') this.#ways.set(name, reply.http === null ? 'channel' : 'http');
    return reply;
  }
}

/** Some older releases respond to `/v1/cluster/self` with an error, although they work. */
async function askAnyRelease(ask: AskPeer, path: string, options: AskOptions): Promise<PeerResponse> {
  const response = await ask(path, options);
  const isOld = response.reach === 'failed' && (response.status === 404 || response.status === 500);
  if (!isOld || path.split('?', 1)[0] !== '/v1/cluster/self') return response;
  const documents = await documentsOneByOne(async (one) => {
    const found = await ask(one, options);
    return found.reach === 'ok' ? found.document : undefined;
  });
  return documents === undefined ? response : { reach: 'ok', document: { documents } };
}

/**
 * A member can announce any port. So the token itself is sent only to loopback addresses, or over TLS, which checks the
 * certificate. Other nodes get a proof.
 */
function credentialsFor(
  { name: node, host }: PeerAddress,
  token: string | undefined,
  isSealed: boolean,
): Credentials | undefined {
  return token === undefined ? undefined : { token, sendsToken: isSealed || isLoopback(host), node };
}

interface ClusterEventsParts {
  readonly clock: Clock;
  readonly config: HostConfig;
  /** This node's own events. */
  readonly hub: EventHub;
  readonly self: () => { readonly name: string; readonly http?: string };
  /** Other nodes, the most reliable addresses first. */
  readonly peers: () => readonly PeerAddress[];
  /** Listens over HTTP. */
  readonly listen: ListenToPeer;
  /** Listens over the port of a role. */
  readonly channel?: Pick<PeerChannel, 'listen'> | undefined;
  /** Whether the nodes use TLS, so that their certificates can be checked. */
  readonly isSealed: boolean;
}

interface Followed {
  cancel: Cancel;
  isOpen: boolean;
  /** Events in the current second, the deliveries among them, and dropped events. */
  count: number;
  deliveries: number;
  dropped: number;
}

const pollIntervalMs = 1_000;
// A page cannot show more events, and an open page must not slow down a busy cluster.
const perPeerMax = 400;
/** Deliveries of all nodes together. In a large group, one message causes one event for each member. */
const deliveriesMax = 1_000;
/** Quotes in texts are escaped, so this matches only the field itself. */
const delivery = '"type":"message"';

/**
 * Combines the events of all nodes in one stream, for a page that can connect only to this node. Each event contains
 * the name of its node. While there are readers, this node reads the events of at most 64 others: at most 400 per
 * second from each, and 1,000 deliveries per second in total.
 */
export class ClusterEvents {
  readonly #parts: ClusterEventsParts;
  readonly #readers: EventHub;
  readonly #followed = new Map<string, Followed>();
  #own: Subscription | undefined;
  #cancelPoll: Cancel | undefined;
  #token: string | undefined;

  constructor(parts: ClusterEventsParts) {
    this.#parts = parts;
    this.#readers = new EventHub(parts.clock, parts.config);
  }

  /** Undefined: there are too many readers. */
  subscribe(sink: EventSink, token: string | undefined): Subscription | undefined {
    const subscription = this.#readers.subscribe(sink, undefined);
    if (subscription === undefined) return undefined;
    this.#token = token;
    if (this.#readers.clientCount === 1) this.#begin();
    return {
      drained: () => subscription.drained(),
      cancel: () => {
        subscription.cancel();
        if (this.#readers.clientCount === 0) this.#end();
      },
    };
  }

  /** Ends all streams and accepts no more. Further calls do nothing. */
  close(): void {
    this.#readers.close();
    this.#end();
  }

  #begin(): void {
    const { hub, self } = this.#parts;
    const sink: EventSink = {
      write: (text) => {
        for (const line of text.split('\n')) {
          if (line.startsWith('data: ')) this.#publish(self().name, line.slice(6), true);
        }
        return true;
      },
      // The node stops.
      end: () => this.close(),
      destroy: () => this.close(),
    };
    this.#own = hub.subscribe(sink, undefined);
    this.#poll();
  }

  #end(): void {
    this.#own?.cancel();
    this.#own = undefined;
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
    for (const { cancel } of this.#followed.values()) cancel();
    this.#followed.clear();
  }

  /** Opens the event streams of nodes without one. */
  #poll(): void {
    const { clock, peers } = this.#parts;
    for (const [name, followed] of this.#followed) this.#newSecond(name, followed);
    const known = peers().slice(0, askedMax);
    for (const peer of known) if (!this.#followed.has(peer.name)) this.#follow(peer, known);
    this.#cancelPoll = clock.wakeAt(clock.now() + pollIntervalMs, () => this.#poll());
  }

  #follow(peer: PeerAddress, known: readonly PeerAddress[]): void {
    const { listen, channel, isSealed, self } = this.#parts;
    const { name } = peer;
    const url = urlOf(peer, isSealed ? 'https' : 'http');
    if (url === undefined) return;
    const followed: Followed = { cancel: () => {}, isOpen: false, count: 0, deliveries: 0, dropped: 0 };
    this.#followed.set(name, followed);
    const credentials = credentialsFor(peer, this.#token, isSealed);
    // A new node may have the address of a former one. Only the port of a role checks the name.
    const hasTwin = known.some((other) => other !== peer && other.host === peer.host && other.port === peer.port);
    const needsName = channel !== undefined && (hasTwin || url === self().http);
    const ways = needsName ? [] : [(to: PeerStream) => listen({ url, credentials }, to)];
    if (channel !== undefined) ways[isLoopback(peer.host) ? 'push' : 'unshift']((to) => channel.listen(peer, to));
    const tryNext = (): void => {
      const open = followed.isOpen ? undefined : ways.shift();
      if (open !== undefined) followed.cancel = open(stream);
      else this.#followed.delete(name);
    };
    const stream: PeerStream = {
      opened: () => {
        followed.isOpen = true;
        this.#readers.publish({ noun: 'cluster', type: 'stream', node: name, state: 'open' });
      },
      event: (json) => {
        const isDelivery = json.includes(delivery);
        if (isDelivery) followed.deliveries++;
        const isTooMany = isDelivery && followed.deliveries > Math.ceil(deliveriesMax / this.#followed.size);
        if (++followed.count > perPeerMax || isTooMany) followed.dropped++;
        else this.#publish(name, json);
      },
      closed: () => {
        if (this.#followed.get(name) !== followed) return;
        tryNext();
        if (followed.isOpen) this.#readers.publish({ noun: 'cluster', type: 'stream', node: name, state: 'lost' });
      },
    };
    tryNext();
  }

  #newSecond(name: string, followed: Followed): void {
    const { dropped: count } = followed;
    if (count > 0) this.#readers.publish(eventOf(name, { noun: 'node', type: 'dropped', count }));
    followed.count = 0;
    followed.deliveries = 0;
    followed.dropped = 0;
  }

  #publish(node: string, json: string, isSelf = false): void {
    const event = parseRecord(json);
    if (event !== undefined) this.#readers.publish(eventOf(node, event, isSelf));
  }
}

function eventOf(node: string, event: object, isSelf = false) {
  return { noun: 'cluster', type: 'event', node, isSelf, event };
}
