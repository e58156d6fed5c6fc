// Whose cluster a connection reaches. A copy of a cluster has the addresses of the original in its metadata, so without
// this check its puts and deletions would go there.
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
  /** That of the metadata's Raft group. Empty: it has none. Undefined: this node has no metadata yet. */
  readonly lineage: string | undefined;
  /** The cluster is a fork, whose nodes all name it. So a node that names no cluster is one of the original. */
  readonly isFork: boolean;
}

/** Names the own cluster, and learns what the other side has named. */
export interface ClusterGate {
  /** @param address the server that is called; undefined: a connection is accepted */
  nameFor(address: string | undefined): ClusterName | undefined;
  onNamed(address: string, theirs: ClusterName | undefined, isRefused: boolean): void;
  /** For a server: what it says to clients about its store. */
  readonly storeName?: (() => StoreName) | undefined;
  /** For the connections that a node opens: `OwnStore.expected`. */
  readonly ownStore?: (() => string | undefined) | undefined;
  /** For the client of a program. */
  readonly store?: ClientStore | undefined;
}

/** How a connection compares stores. */
export interface StoreCheck {
  /** What this side sends: a server its name, a client the id that it expects. Undefined: nothing. */
  readonly own: () => string | undefined;
  /** Gets what the other side has sent. */
  readonly record: (theirs: string) => void;
  /** Whether the connection may be used now. */
  readonly admits: (theirs: string | undefined) => boolean;
}

/** The gate for one connection. */
export interface ClusterCheck {
  readonly own: ClusterName | undefined;
  readonly onNamed: (theirs: ClusterName | undefined, isRefused: boolean) => void;
  readonly store: StoreCheck | undefined;
  /** A fenced node opens no connection, and its file server only lets others read. */
  readonly isFenced?: () => boolean;
}

const gates = new WeakMap<Streams, ClusterGate>();

/** The same streams. The clients and file servers that get them pass this gate on each connection. */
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

/** Undefined: the streams have no gate. */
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

/** Whether these are the streams of a node that must not serve, because of a conflict with another group. */
export function isFenced(streams: Streams): boolean {
  return gates.get(streams)?.ownStore?.() === noStore;
}

function nodeCheck({ ownStore }: ClusterGate): StoreCheck | undefined {
  if (ownStore === undefined) return undefined;
  return {
    own: ownStore,
    record() {},
    // A name that is not final may have changed since it was sent. The server compares its current one.
    admits: (name) => name === undefined || !isFinalName(name) || isExpectedStore(name, ownStore()),
  };
}

function clientCheck({ store }: ClusterGate, address: string): StoreCheck | undefined {
  if (store === undefined) return undefined;
  return {
    own: () => store.expectedAt(address),
    record(name) {
      store.record(address, name);
      store.used();
    },
    admits: (name) => isExpectedStore(name, store.expectedAt(address)),
  };
}

function serverCheck({ storeName }: ClusterGate): StoreCheck | undefined {
  if (storeName === undefined) return undefined;
  return { own: storeName, record() {}, admits: (expected) => isExpectedStore(storeName(), expected) };
}

/** @param isServer false for a client, which needs to name no cluster */
export function isOtherCluster(
  own: ClusterName | undefined,
  theirs: ClusterName | undefined,
  isServer: boolean,
): boolean {
  if (own === undefined) return false;
  if (theirs === undefined) return own.isFork && isServer;
  return theirs.label !== own.label || (theirs.lineage ?? own.lineage) !== (own.lineage ?? theirs.lineage);
}

/**
 * For the client of a program, which stays in the store of the servers that it was given. If they are a fork, it also names
 * their cluster: the fork may still list servers of the original, and those up to 0.4.0 compare no store ids.
 */
export function stayingInStore(
  streams: Streams,
  given: readonly string[],
  ports: Omit<ClientStorePorts, 'prefix' | 'onChange'>,
): { readonly streams: Streams; readonly store?: ClientStore } {
  if (gates.has(streams)) return { streams };
  let fork: ClusterName | undefined;
  const onChange = (server: string): void => {
    if (!given.includes(server)) fork = undefined; // a recovered fork has another lineage
  };
  const store = new ClientStore({ given }, { ...ports, prefix: 'dfs', onChange });

  const gate: ClusterGate = {
    store,
    nameFor: (address = '') => (given.includes(address) ? undefined : fork),
    onNamed(address, theirs, isRefused) {
      if (given.includes(address)) fork = theirs?.isFork === true ? theirs : undefined;
      else if (isRefused) store.refused();
    },
  };
  return { streams: withGate(streams, gate), store };
}
