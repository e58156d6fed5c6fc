// A process of clients: `client.ts {"name","urls","token","roles"}`. For each node, some clients ask this node alone, so that they reach it
// while others do not. Tells each step on stdout before the next one, so that nothing is lost when it is killed.
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import type { Place, ClientReport } from './judge.ts';

export interface ClientOrder {
  /** Different for each process. */
  readonly name: string;
  readonly urls: readonly string[];
  readonly token?: string;
  /** The file with the cluster key, for the clients that follow a leader to other hosts. */
  readonly keyFile?: string;
  /** Of the nodes. All others get no requests. */
  readonly roles: readonly string[];
  /** The longest pause between two requests of a client. */
  readonly pauseMs: number;
}

const { name, token, keyFile, urls, roles, pauseMs } = JSON.parse(process.argv[2] ?? '{}') as ClientOrder;
const authorization: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` };
/** Short, so that a frozen node has new requests when it continues. */
const readMs = 1_000;
const writeMs = 3_000;
/** Shorter than most pauses. */
const lockTtlMs = 2_000;

function report(reported: ClientReport): void {
  writeSync(1, `${JSON.stringify(reported)}\n`);
}

/** Monotonic, and the same for all processes of the machine. */
function now(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000;
}

/** A register on one node. `read` gives null if there is none. */
interface Register {
  read(key: string): Promise<string | null>;
  write(key: string, value: string): Promise<void>;
}

async function post(url: string, path: string, body: object, timeoutMs: number): Promise<Record<string, unknown>> {
  const headers = { ...authorization, 'content-type': 'application/json' };
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(`${url}${path}`, { method: 'POST', headers, body: JSON.stringify(body), signal });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return (await response.json()) as Record<string, unknown>;
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}

const registers = {
  key: (url: string): Register => ({
    async read(key) {
      const { kvs = [] } = await post(url, '/v1/kv/range', { key: base64(key) }, readMs);
      const [first] = kvs as readonly { readonly value: string }[];
      return first === undefined ? null : Buffer.from(first.value, 'base64').toString();
    },
    write: async (key, value) =>
      void (await post(url, '/v1/kv/put', { key: base64(key), value: base64(value) }, writeMs)),
  }),
  file: (url: string): Register => ({
    async read(key) {
      const signal = AbortSignal.timeout(readMs);
      const response = await fetch(`${url}/v1/dfs/files/${key}`, { headers: authorization, signal });
      const body = await response.text();
      if (response.status === 404 && body.includes('DFS_NOT_FOUND')) return null;
      if (!response.ok) throw new Error(body);
      return body;
    },
    async write(key, value) {
      const signal = AbortSignal.timeout(writeMs);
      const request = { method: 'PUT', headers: authorization, body: value, signal };
      const response = await fetch(`${url}/v1/dfs/files/${key}`, request);
      if (!response.ok) throw new Error(await response.text());
    },
  }),
};

async function use(kind: string, register: Register, client: string): Promise<never> {
  for (let number = 0; ; number++) {
    await sleep(Math.random() * pauseMs);
    const id = `${client}:${number}`;
    const key = `${kind}${Math.floor(Math.random() * 3)}`;
    const isRead = Math.random() < 0.7;
    report({ type: 'begin', id, f: isRead ? 'read' : 'write', key, value: isRead ? null : id, at: now() });
    try {
      const out = isRead ? await register.read(key) : ((await register.write(key, id)) ?? null);
      report({ type: 'end', id, outcome: 'ok', out, at: now() });
    } catch (cause) {
      writeSync(2, `${id} ${String(cause).slice(0, 200)}\n`);
      report({ type: 'end', id, outcome: isRead ? 'fail' : 'info', out: null, at: now() });
    }
  }
}

async function lock(): Promise<never> {
  const kv = connectKv({ servers: urls.map((url) => new URL(url).host), keyFile });
  for (let number = 0; ; number++) {
    try {
      const held = await kv.lock('job', { ttlMs: lockTtlMs });
      for (const until = now() + Math.random() * 3_000; now() < until;) {
        const at = now();
        if (!held.isHeld) break;
        report({ type: 'held', at, client: `${name}:${number}`, token: held.token });
        await sleep(20);
      }
      await held.release();
    } catch {
      await sleep(100);
    }
  }
}

/** Watches all keys from the first revision on. After an error, it continues where it was. */
async function watchKeys(): Promise<never> {
  const kv = connectKv({ servers: urls.map((url) => new URL(url).host), keyFile });
  for (let next = 1; ;) {
    try {
      for await (const { revision, changes } of kv.watch({ prefix: 'key' }, { fromRevision: next })) {
        // A watch that begins late gets several revisions at once.
        const texts = changes.map((change) =>
          change.type === 'put' ? `${change.entry.revision} ${change.key} ${change.entry.value}` : change.key,
        );
        report({ type: 'watched', client: name, changes: texts });
        next = revision + 1;
      }
    } catch {
      await sleep(100);
    }
  }
}

async function send(url: string, client: string): Promise<never> {
  for (let number = 0; ; number++) {
    await sleep(Math.random() * pauseMs);
    const payload = `${client}:${number}`;
    try {
      const { sequence, view } = await post(url, '/v1/gms/mcast', { payload }, writeMs);
      report({ type: 'acknowledged', of: 'group', at: now(), payload, sequence: Number(sequence), view: Number(view) });
    } catch {
      await sleep(200);
    }
  }
}

async function follow(url: string): Promise<never> {
  for (;;) {
    try {
      const response = await fetch(`${url}/v1/gms/tail`, { headers: authorization });
      let rest = '';
      for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
        const lines = `${rest}${Buffer.from(chunk).toString()}`.split('\n');
        rest = lines.pop() ?? '';
        for (const line of lines) {
          const { payload, sequence, view } = JSON.parse(line || '{}') as Partial<Place>;
          if (payload !== undefined && sequence !== undefined && view !== undefined) {
            report({ type: 'delivered', of: 'group', node: `${name} ${url}`, payload, sequence, view });
          }
        }
      }
    } catch {
      // The node is gone for a while.
    }
    await sleep(100);
  }
}

/** Sends to a room, and follows it. */
async function chat(): Promise<never> {
  const servers = urls.map((url) => new URL(url)).map(({ hostname, port }) => `${hostname}:${Number(port) - 2}`);
  const client = new ChatClient({ servers, keyFile });
  const account = ['histories', 'password of the long test'] as const;
  while (client.token === undefined) {
    await client.register(...account).catch(() => {}); // another process may have done it
    await client.login(...account).catch(() => sleep(500));
  }
  const follow = async (): Promise<void> => {
    for await (const { text: payload, sequence } of client.watch('general')) {
      report({ type: 'delivered', of: 'chat', node: name, payload, sequence, view: 1 });
    }
  };
  void follow();
  for (let number = 0; ; number++) {
    await sleep(Math.random() * pauseMs);
    const payload = `${name}:${number}`;
    const sent = await client.send('general', payload, { timeoutMs: writeMs }).catch(() => undefined);
    if (sent !== undefined) {
      report({ type: 'acknowledged', of: 'chat', at: now(), payload, sequence: sent.sequence, view: 1 });
    }
  }
}

async function watchNodes(): Promise<never> {
  for (;;) {
    const signal = AbortSignal.timeout(3_000);
    const asked = urls.map((url) =>
      fetch(`${url}/readyz`, { signal })
        .then(({ ok }) => ok)
        .catch(() => false),
    );
    report({ type: 'ready', count: (await Promise.all(asked)).filter(Boolean).length });
    await sleep(500);
  }
}

const clients = urls.flatMap((url, node) => [
  ...(roles.includes('kv') ? [use('key', registers.key(url), `${name}.key.${node}`)] : []),
  ...(roles.includes('dfs') ? [use('file', registers.file(url), `${name}.file.${node}`)] : []),
  ...(roles.includes('gms') ? [send(url, `${name}.${node}`), follow(url)] : []),
]);
if (roles.includes('kv')) clients.push(lock(), watchKeys());
if (roles.includes('chat')) clients.push(chat());
await Promise.all([...clients, watchNodes()]);
