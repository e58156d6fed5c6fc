// Prevents a connection of the file store from reaching the wrong cluster. Both sides identify themselves when a
// connection begins (see session.ts), and this file decides whether they belong together. There are two checks:
//
// - The cluster check compares `ClusterName`s. A "fork" is a cluster made from a copy of another cluster's disks, for
//   example for staging. Its metadata still lists the original's addresses, so without this check its puts and
//   deletions would go to the original.
// - The store check compares store ids, which identify the Raft group that holds the metadata. A server advertises its
//   own address, and behind a tunnel that address may lead to an unrelated store. See
//   docs/adr/0037-a-client-knows-its-store.md.
//
// The owner of a `Streams` object attaches a `ClusterGate` to it with `withGate`. Each new connection then gets its own
// `ClusterCheck` from `checkOf`. Connections over streams without a gate are not checked.
import type { Streams } from '@grp/core';
import {
  ClientStore,
  isExpectedStore,
  isFinalName,
  noStore,
  type ClientStorePorts,
  type StoreName,
} from '@grp/core/internal';

/** What a node says about its cluster when a connection begins. */
export interface ClusterName {
  readonly label: string;
  /**
   * The lineage of the metadata's Raft group, which distinguishes a restored, recovered or forked group from the group
   * that it came from. It is empty if the group has none, and undefined if this node has no metadata yet.
   */
  readonly lineage: string | undefined;
  /**
   * Whether the cluster is a fork. Every node of a fork is recent enough to send a cluster name, so a fork can assume
   * that a node that sends none belongs to the original.
   */
  readonly isFork: boolean;
}

/** Supplies the identity of a node or client for all its connections, and is told what the other sides have sent. */
export interface ClusterGate {
  /**
   * Returns the cluster name to send on a new connection, or undefined to send none.
   * @param address the server being dialed, or undefined for an incoming connection
   */
  nameFor(address: string | undefined): ClusterName | undefined;
  /** Called once the other side's cluster name is known. `theirs` is undefined if it has sent none. */
  onNamed(address: string, theirs: ClusterName | undefined, isRefused: boolean): void;
  /** Set by a node. Returns the store name that it sends on incoming connections. */
  readonly storeName?: (() => StoreName) | undefined;
  /** Set by a node. Returns the store id that it requires of the servers that it dials (`OwnStore.expected`). */
  readonly ownStore?: (() => string | undefined) | undefined;
  /** Set by an application's client. Tracks which store the client belongs to. */
  readonly store?: ClientStore | undefined;
}

/** The store check of one connection. */
export interface StoreCheck {
  /** Returns what this side sends, if anything: a server sends its store name, and a client the id that it expects. */
  readonly own: () => string | undefined;
  /** Called with the name or id that the other side has sent. */
  readonly record: (theirs: string) => void;
  /** Whether the connection may be used now. */
  readonly admits: (theirs: string | undefined) => boolean;
}

/** The cluster check and the store check of one connection. */
export interface ClusterCheck {
  readonly own: ClusterName | undefined;
  readonly onNamed: (theirs: ClusterName | undefined, isRefused: boolean) => void;
  readonly store: StoreCheck | undefined;
  /** See `isFenced`. A fenced node opens no connections, and its file server refuses to store or delete content. */
  readonly isFenced?: () => boolean;
}

const gates = new WeakMap<Streams, ClusterGate>();

/** Wraps `streams`, so that the clients and file servers that use the result check every connection with `gate`. */
export function withGate(streams: Streams, gate: ClusterGate): Streams {
  const gated: Streams = {
    self: streams.self,
    dial: (to, handlers, options) => streams.dial(to, handlers, options),
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
  };
  gates.set(gated, gate);
  return gated;
}

/**
 * Returns the checks for a new connection to or from `address`, or undefined if the streams have no gate.
 * @param isDialed true for an outgoing connection, false for an incoming one
 */
export function checkOf(streams: Streams, address: string, isDialed: boolean): ClusterCheck | undefined {
  const gate = gates.get(streams);
  if (gate === undefined) return undefined;
  const own = gate.nameFor(isDialed ? address : undefined);
  const store = isDialed ? (nodeCheck(gate) ?? clientCheck(gate, address)) : serverCheck(gate);
  return {
    own,
    store,
    onNamed: (theirs, isRefused) => gate.onNamed(address, theirs, isRefused),
    isFenced: () => isFenced(streams),
  };
}

/** Whether these streams belong to a fenced node: one that must not serve, because it conflicts with another group. */
export function isFenced(streams: Streams): boolean {
  return gates.get(streams)?.ownStore?.() === noStore;
}

/** The store check for a connection that a node opens. */
function nodeCheck({ ownStore }: ClusterGate): StoreCheck | undefined {
  if (ownStore === undefined) return undefined;
  return {
    own: ownStore,
    record() {},
    // A name that is not final may have changed since the server sent it. Accept it, and rely on the server to compare
    // our id with its current name.
    admits: (name) => name === undefined || !isFinalName(name) || isExpectedStore(name, ownStore()),
  };
}

/** The store check for a connection that an application's client opens. */
function clientCheck({ store }: ClusterGate, address: string): StoreCheck | undefined {
  if (store === undefined) return undefined;
  return {
    own: () => store.id,
    record(name) {
      store.record(address, name);
      store.used();
    },
    admits: (name) => isExpectedStore(name, store.id),
  };
}

/** The store check for a connection that a file server accepts. */
function serverCheck({ storeName }: ClusterGate): StoreCheck | undefined {
  if (storeName === undefined) return undefined;
  return { own: storeName, record() {}, admits: (expected) => isExpectedStore(storeName(), expected) };
}

/**
 * Whether the other side belongs to a different cluster, so that the connection must be refused.
 * @param isServer whether the other side is a file server. Even a fork accepts a client that sends no cluster name.
 */
export function isOtherCluster(
  own: ClusterName | undefined,
  theirs: ClusterName | undefined,
  isServer: boolean,
): boolean {
  if (own === undefined) return false;
  if (theirs === undefined) return own.isFork && isServer;
  // The lineages are compared only if both are known.
  return theirs.label !== own.label || (theirs.lineage ?? own.lineage) !== (own.lineage ?? theirs.lineage);
}

/**
 * Adds a gate for an application's client, unless the streams have one already. The gate keeps the client in the store
 * of the `given` servers, which are those that the application has configured.
 *
 * If the given servers belong to a fork, the client also sends the fork's cluster name to all other servers, until it
 * has a final store id. The fork may still list servers of the original, and only such an id tells them apart.
 */
export function stayingInStore(
  streams: Streams,
  given: readonly string[],
  ports: Omit<ClientStorePorts, 'prefix' | 'onChange'>,
): { readonly streams: Streams; readonly store?: ClientStore } {
  if (gates.has(streams)) return { streams };
  let fork: ClusterName | undefined;
  const store = new ClientStore({ given }, { ...ports, prefix: 'dfs', onChange() {} });

  const gate: ClusterGate = {
    store,
    nameFor: (address = '') => (store.id !== undefined || given.includes(address) ? undefined : fork),
    onNamed(address, theirs) {
      if (given.includes(address)) fork = theirs?.isFork === true ? theirs : undefined;
    },
  };
  return { streams: withGate(streams, gate), store };
}
