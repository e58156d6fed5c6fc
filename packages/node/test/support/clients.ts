// Each client of grp with real servers, in the terms of the contract that they all keep.
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { chat } from '@grp/chat-server';
import type { Logger } from '@grp/core';
import { dfs } from '@grp/dfs-server';
import { DfsClient } from '@grp/dfs/node';
import { createHost, type HostOptions } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { connectKv, type Kv } from '@grp/kv';
import type { KvService } from '@grp/kv/internal';
import { kv, openKv } from '@grp/kv-server';
import { connectEtcd } from '@grp/kv/etcd';
import { connectRaft, openRaft } from '@grp/raft';
import { swim } from '@grp/swim-server';
import { hasEtcd, killAll, startEtcd } from '@grp/testkit/etcd';
import { freePorts } from '@grp/testkit/free-ports';
import { until } from '@grp/testkit/until';
import { openTracker, openTrackerClient } from '@grp/tracker';

export interface Wait {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** A connected client. */
export interface Contract {
  /** Correct calls, which can be repeated. */
  readonly calls: Readonly<Record<string, (wait: Wait) => Promise<unknown>>>;
  /** Wrong calls, each with what its error says. */
  readonly refused: readonly (readonly [() => Promise<unknown>, RegExp])[];
  /** The error of a call whose timeout passes in an outage. */
  readonly timedOut: RegExp;
  /** Iterators that become quiet. */
  readonly iterators: readonly (() => AsyncIterableIterator<unknown>)[];
  /** Whether an iterator takes a stream at the server. Undefined: none ever does. */
  readonly hasStream?: () => Promise<boolean>;
  /** Ends all servers that are not a part of the client. Returns a port that the client needs. */
  readonly crash: () => Promise<number>;
}

export interface Place {
  readonly dataDir: string;
  readonly logger: Logger;
  /** Runs after the test, in reverse order. */
  readonly defer: (close: () => unknown) => void;
}

const local = (port: number): string => `127.0.0.1:${port}`;
const portOf = (address: string): number => Number(address.split(':').at(-1));
const text = (length: number): string => 'x'.repeat(length);

async function startHost({ dataDir, defer }: Place, port: number, options: HostOptions) {
  const name = `n${port}`;
  const host = await createHost({ name, bind: local(port), dataDir: join(dataDir, name), ...options });
  const crash = (): Promise<void> => host.stop({ leave: false });
  defer(crash);
  await host.start();
  await until(() => host.status().ready);
  return crash;
}

/** A single server, whose port for clients has this offset. */
async function oneServer(place: Place, offset: number, roles: HostOptions['roles']) {
  const [base = 0] = await freePorts(1, 10);
  const crash = await startHost(place, base, { roles });
  const port = base + offset;
  return { port, servers: [local(port)], crash: () => crash().then(() => port) };
}

async function isAboveZero(port: number, metric: string): Promise<boolean> {
  const metrics = await (await fetch(`http://${local(port)}/metrics`)).text();
  const [, value] = new RegExp(`^${metric} (\\d+)`, 'm').exec(metrics) ?? [];
  if (value === undefined) throw new Error(`there is no metric ${metric}`);
  return value !== '0';
}

function ofKv(store: Kv, { defer }: Place, tooLarge: RegExp, justTooLong = 1_700_000): Omit<Contract, 'crash'> {
  defer(() => store.close());
  const { signal } = new AbortController();
  return {
    calls: {
      put: (wait) => store.put('a', '1', wait),
      get: (wait) => store.get('a', wait),
      revision: (wait) => store.revision('a', wait),
      lock: async (wait) => (await store.lock('lock', wait)).close(),
    },
    refused: [
      [() => store.put('', '1'), /^KV_KEY_INVALID/],
      [() => store.put('a', text(justTooLong)), tooLarge],
      [() => store.put('a', text(3_000_000)), tooLarge],
    ],
    timedOut: /KV_UNAVAILABLE:/,
    iterators: [
      () => store.watch('quiet'),
      () => store.observe('quiet'),
      () => store.observe('quiet', { signal }),
      () => store.election('quiet').observe(),
    ],
  };
}

/** `openKv` as one of three servers. With `share`, another handle runs that server. */
async function embeddedKv(place: Place, how: { thread?: boolean; share?: boolean }): Promise<Contract> {
  const [own = 0, second = 0, third = 0] = await freePorts(3, 10);
  const group = { join: [own, second, third].map(local), expect: 3, preset: 'local' } as const;
  const options = {
    ...group,
    ...how,
    bind: local(own),
    dataDir: join(place.dataDir, 'own'),
    config: { leaveTimeoutMs: 0 },
  };
  // A shared client would learn the address of the HTTP API, and hide a blocked connection with a second attempt.
  const roles = how.thread ? [httpApi()] : [];
  const open = (logger: Logger) => openKv({ ...options, roles, logger });
  const [first, ...crashes] = await Promise.all([
    open(how.share ? { log() {} } : place.logger),
    ...[second, third].map((port) => startHost(place, port, { ...group, roles: [swim(), kv()] })),
  ]);
  place.defer(() => first.close());
  return {
    ...ofKv(how.share ? await open(place.logger) : first, place, /^KV_\w+_TOO_LARGE/),
    hasStream: async () =>
      how.thread ? isAboveZero(own + 7, 'grp_kv_watchers') : (first.backend as KvService).watcherCount > 0,
    crash: () => Promise.all(crashes.map((crash) => crash())).then(() => second + 4),
  };
}

async function httpKv(place: Place): Promise<Contract> {
  const { servers, port, crash } = await oneServer(place, 7, [swim(), kv(), httpApi()]);
  const tooLarge = /^NODE_BODY_TOO_LARGE.* 2,?000,?000 bytes/;
  const client = ofKv(connectKv({ servers, logger: place.logger }), place, tooLarge, 2_100_000);
  return { ...client, hasStream: () => isAboveZero(port, 'grp_kv_watchers'), crash };
}

async function etcdKv(place: Place): Promise<Contract> {
  const etcd = await startEtcd(1);
  place.defer(() => etcd.stop());
  await etcd.etcdctl('get', 'a');
  const port = portOf(etcd.endpoints[0] ?? '');
  return {
    ...ofKv(connectEtcd({ endpoints: etcd.endpoints, logger: place.logger }), place, /^KV_\w+_TOO_LARGE/),
    hasStream: () => isAboveZero(port, 'etcd_debugging_mvcc_watcher_total'),
    crash: () => killAll(etcd.processes).then(() => port),
  };
}

async function chatClient(place: Place): Promise<Contract> {
  const { servers, crash } = await oneServer(place, 5, [chat({ config: { streamsPerAddressMax: 1 } })]);
  const client = new ChatClient({ servers, logger: place.logger });
  place.defer(() => client.close());
  await client.register('ann', 'a long password');
  await client.login('ann', 'a long password');
  await client.join('quiet');
  await client.send('quiet', 'hello');
  return {
    calls: { send: (wait) => client.send('general', 'hello', wait), history: (wait) => client.history('quiet', wait) },
    refused: [
      [() => client.send('@nobody', 'hello'), /^CHAT_USER_UNKNOWN/],
      [() => client.send('general', text(300_000)), /^CHAT_\w+_TOO_L/],
    ],
    timedOut: /CHAT_UNREACHABLE:/,
    iterators: [() => client.watch('quiet')],
    // The server allows one stream, so a second watch gets nothing.
    async hasStream() {
      const second = client.watch('quiet', { signal: AbortSignal.timeout(1_000) });
      const { done } = await second.next();
      await second.return();
      return done === true;
    },
    crash,
  };
}

async function dfsClient(place: Place): Promise<Contract> {
  const { servers, crash } = await oneServer(place, 6, [swim(), dfs()]);
  const client = new DfsClient({ servers, replicas: 1, logger: place.logger });
  place.defer(() => client.close());
  const content = new Uint8Array(100_000);
  await client.put('a', content);
  return {
    calls: {
      put: (wait) => client.put('b', content, wait),
      read: (wait) => client.read('a', wait),
      get: (wait) => client.get('a', wait).stream.toArray(),
      list: (wait) => client.list('', wait),
    },
    refused: [
      [() => client.read('missing'), /^DFS_NOT_FOUND/],
      [() => client.put('a', new Uint8Array(3_000_000), { ifVersion: 99 }), /^DFS_\w*CONFLICT/],
    ],
    timedOut: /DFS_TIMEOUT:/,
    iterators: [() => client.events()],
    crash,
  };
}

async function raftClient({ dataDir, logger, defer }: Place): Promise<Contract> {
  const [port = 0] = await freePorts(1, 1);
  const query = (name: string): number => {
    if (name !== 'count') throw new Error('no such query');
    return 1;
  };
  const stateMachine = { apply: () => 1, query, snapshot: () => 1, restore() {} };
  const server = await openRaft({ id: 'a', servers: { a: local(port) }, dataDir, stateMachine, onError() {} });
  defer(() => server.close());
  const client = connectRaft<string, number, string, number>({ servers: [local(port)], logger });
  defer(() => client.close());
  return {
    calls: { propose: (wait) => client.propose('add', wait), read: (wait) => client.read('count', wait) },
    refused: [
      [() => client.read('other'), /no such query/],
      [() => client.propose(text(3_000_000)), /^RAFT_\w+_TOO_L/],
    ],
    timedOut: /RAFT_(?:NO_LEADER|OUTCOME_UNKNOWN):/,
    iterators: [() => client.events()],
    crash: () => server.close().then(() => port),
  };
}

async function trackerClient({ logger, defer }: Place): Promise<Contract> {
  const [port = 0] = await freePorts(1, 1);
  const server = await openTracker({ bind: local(port) });
  defer(() => server.close());
  const client = await openTrackerClient({ tracker: local(port), nick: 'ann', address: local(port), logger });
  defer(() => client.close());
  return {
    calls: { request: (wait) => client.request('groups', {}, wait) },
    refused: [
      [() => client.request('leave', { group: 'none' }), /^TRACKER_(?:NOT_MEMBER|\w*GROUP)/],
      [() => client.join(text(300_000)), /^\w+_(?:INVALID|TOO_LONG)/],
    ],
    timedOut: /TRACKER_(?:LOST|TIMEOUT):/,
    iterators: [() => client.events()],
    crash: () => server.close().then(() => port),
  };
}

/** Undefined: its server is not installed. */
export const clients: Readonly<Record<string, ((place: Place) => Promise<Contract>) | undefined>> = {
  raft: raftClient,
  'kv in this process': (place) => embeddedKv(place, {}),
  'kv on a thread': (place) => embeddedKv(place, { thread: true }),
  'kv at a shared server': (place) => embeddedKv(place, { share: true }),
  'kv over HTTP': httpKv,
  'kv with etcd': hasEtcd ? etcdKv : undefined,
  chat: chatClient,
  dfs: dfsClient,
  tracker: trackerClient,
};
