// The stores of grp and a state machine of a user behind one interface, as their clients use them.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { ChatClient } from '@grp/chat';
import { DfsClient } from '@grp/dfs/node';
import { connectKv } from '@grp/kv';
import { httpOf, type Host } from './platform.ts';

/** A client of some nodes. */
export interface User {
  /** Stores an item, or replaces the one with this number. */
  write(number: number): Promise<unknown>;
  /** Deletes the items from `from` on, without `to`. Both are multiples of `itemsAtOnce`. */
  remove(from: number, to: number): Promise<unknown>;
  /** What a new client does before it goes away without a word. */
  visit(number: number): Promise<unknown>;
  /** What must also work in a full store. */
  keepAlive?(): Promise<unknown>;
  close(): unknown;
}

export interface Store {
  readonly role: string;
  readonly group: string;
  /** Its name among the limits of a node. */
  readonly limit: string;
  readonly refusal: string;
  /** Limits under which its tables of the newest requests and changes are soon full. */
  readonly shortTables: object;
  /** Whether `write` adds an item each time. */
  readonly isAppending?: boolean;
  connect(hosts: readonly Host[]): Promise<User>;
}

export const itemsAtOnce = 500;
const timeoutMs = 60_000;
const password = 'the password of ann';
const textOf = (number: number, length: number): string => `${number} `.padEnd(length, 'x');

/** Calls `act` for each number, 64 at a time. After a failure, it waits for the others and throws it. */
export async function forEach(from: number, to: number, act: (number: number) => Promise<unknown>): Promise<void> {
  let next = from;
  const failures: unknown[] = [];
  const work = async (): Promise<void> => {
    while (next < to && failures.length === 0) await act(next++).catch((cause: unknown) => failures.push(cause));
  };
  await Promise.all(Array.from({ length: 64 }, work));
  if (failures.length > 0) throw failures[0];
}

/** Repeats the request while the group has no leader, as the other clients do. @throws the error in the response */
export async function request(host: Host, method: string, path: string, body?: object): Promise<unknown> {
  const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  for (const deadline = performance.now() + timeoutMs; ; await sleep(100)) {
    const response = await fetch(`${httpOf(host)}${path}`, { method, ...content });
    const reply = (await response.json()) as { readonly error?: { readonly message: string } };
    if (response.ok) return reply;
    if (response.status < 502 || performance.now() > deadline) {
      throw Object.assign(new Error(reply.error?.message), reply.error);
    }
  }
}

const addressesOf = (hosts: readonly Host[], offset: number): string[] =>
  hosts.map(({ port }) => `127.0.0.1:${port + offset}`);

export const stores: Readonly<Record<string, Store>> = {
  kv: {
    role: 'kv',
    group: 'kv',
    limit: 'keys',
    refusal: 'KV_FULL',
    shortTables: { historyChangesMax: 1_000, requestsMax: 100 },
    async connect(hosts) {
      const open = () => connectKv({ servers: addressesOf(hosts, 7), timeoutMs });
      const kv = open();
      const keyOf = (number: number): string => `item/${Math.floor(number / itemsAtOnce)}/${number}`;
      const lease = await kv.lease({ ttlMs: 10_000 });
      return {
        write: (number) => kv.put(keyOf(number), textOf(number, 100)),
        remove: (from, to) =>
          forEach(from / itemsAtOnce, to / itemsAtOnce, (at) => kv.delete({ prefix: `item/${at}/` })),
        async visit(number) {
          await using own = open();
          await own.lock(`lock/${number}`, { ttlMs: 2_000 });
          const changes = own.watch(
            { prefix: `visit/${number}` },
            { fromRevision: await own.put(`visit/${number}`, '') },
          );
          await changes[Symbol.asyncIterator]().next();
          await own.delete(`visit/${number}`);
        },
        keepAlive: async () => lease.signal.throwIfAborted(),
        close: () => kv.close(),
      };
    },
  },
  chat: {
    role: 'chat',
    group: 'chat',
    limit: 'messages',
    refusal: 'CHAT_FULL',
    shortTables: { requestsMax: 16 },
    isAppending: true,
    async connect(hosts) {
      const servers = addressesOf(hosts, 5);
      const client = new ChatClient({ servers });
      await client.register('ann', password).catch(() => {}); // a later client finds the account
      const token = await client.login('ann', password);
      return {
        async write(number) {
          const room = `room${Math.floor(number / itemsAtOnce)}`;
          await client.join(room);
          return client.send(room, textOf(number, 500));
        },
        remove: (from, to) => forEach(from / itemsAtOnce, to / itemsAtOnce, (at) => client.deleteRoom(`room${at}`)),
        async visit(number) {
          const own = new ChatClient({ servers, token });
          // Each login takes the time of a password hash, and the oldest session must stay.
          if (number % 10 === 0) await own.login('ann', password);
          await own.join('lobby');
          await own.history('room0', { limit: 10 });
          own.close();
        },
        keepAlive: () => client.login('ann', password),
        close: () => client.close(),
      };
    },
  },
  dfs: {
    role: 'dfs',
    group: 'dfs-meta',
    limit: 'metadata',
    refusal: 'DFS_FULL',
    shortTables: { requestsMax: 1_000, tombstonesMax: 1_000 },
    async connect(hosts) {
      const open = () => new DfsClient({ servers: addressesOf(hosts, 6) });
      const client = open();
      const nameOf = (number: number): string => `${'folder/'.repeat(100)}${number}`;
      const erase = (number: number) =>
        request(
          hosts[0] as Host,
          'DELETE',
          `/v1/dfs/files/${encodeURIComponent(nameOf(number))}?erase=true&request-id=${randomUUID()}`,
        );
      return {
        write: (number) => client.put(nameOf(number), Buffer.from(textOf(number, 100)), { keep: 1 }),
        remove: (from, to) => forEach(from, to, erase),
        async visit(number) {
          const own = open();
          await own.put('visit', Buffer.from(textOf(number, 40_000)), { keep: 1 });
          await own.stat('visit');
          await own.close();
        },
        close: () => client.close(),
      };
    },
  },
  own: {
    role: `swim,${fileURLToPath(new URL('notes-role.ts', import.meta.url))}`,
    group: 'notes',
    limit: 'state',
    refusal: 'RAFT_FULL',
    shortTables: {},
    async connect(hosts) {
      const set = (number: number, more: object) =>
        request(hosts[number % hosts.length] as Host, 'POST', '/v1/notes/set', { key: `note ${number}`, ...more });
      return {
        write: (number) => set(number, { note: textOf(number, 2_000) }),
        remove: (from, to) => forEach(from, to, (number) => set(number, {})),
        visit: (number) => set(number, { key: 'visit', note: `${number}` }),
        close() {},
      };
    },
  },
};
