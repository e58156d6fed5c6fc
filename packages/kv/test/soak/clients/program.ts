// One client of `clients.ts`: `program.ts ORDER`. Prints each change that it is told as `put KEY` or `delete KEY`.
import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd3 } from 'etcd3';
import { connectKv } from '../../../src/index.ts';

export interface Order {
  readonly kind: string;
  readonly endpoints: readonly string[];
  readonly token: string | undefined;
  readonly ttl: number;
}

const { kind, endpoints, token, ttl } = JSON.parse(process.argv[2] ?? '{}') as Order;
const callMs = 3_000;
const putEveryMs = 200;

function say(change: string): void {
  process.stdout.write(`${change}\n`);
}

function complain(what: string, cause: unknown): void {
  process.stderr.write(`${new Date().toISOString()} ${what}: ${String(cause)}\n`);
}

function etcd3(): Etcd3 {
  return new Etcd3({
    hosts: endpoints.map((one) => `http://${one}`),
    ...(token !== undefined && { auth: { username: 'root', password: token } }),
    // Without pings, a client does not notice that a server is frozen.
    grpcOptions: { 'grpc.keepalive_time_ms': 1_000, 'grpc.keepalive_timeout_ms': 1_000 },
    defaultCallOptions: ({ isStream }) => (isStream ? {} : { deadline: Date.now() + callMs }),
  });
}

async function watchAll(client: Etcd3): Promise<void> {
  const watcher = await client.watch().prefix('').startRevision('1').create();
  watcher.on('put', ({ key }) => say(`put ${key.toString()}`));
  watcher.on('delete', ({ key }) => say(`delete ${key.toString()}`));
}

const programs: Readonly<Record<string, () => Promise<void>>> = {
  async etcd3() {
    const client = etcd3();
    await watchAll(client);
    const lease = client.lease(ttl);
    lease.on('lost', (cause) => complain('the lease is lost', cause));
    lease.on('keepaliveFailed', (cause) => complain('the lease was not renewed', cause));
    await lease.put('lease/etcd3').value('x');
    await client.lock('lock/etcd3').ttl(ttl).acquire();
  },

  async connectKv() {
    const servers = endpoints.map((one) => one.replace(/\d+$/, '7953'));
    const kv = connectKv({ servers, token });
    const lease = await kv.lease({ ttlMs: ttl * 1_000 });
    lease.signal.addEventListener('abort', () => complain('the lease is lost', lease.signal.reason));
    await kv.put('lease/connectKv', 'x', { lease: lease.id });
    const lock = await kv.lock('lock/connectKv', { ttlMs: ttl * 1_000 });
    lock.signal.addEventListener('abort', () => complain('the lock is lost', lock.signal.reason));
    for await (const { changes } of kv.watch({ prefix: '' }, { fromRevision: 1 })) {
      for (const { type, key } of changes) say(`${type} ${key}`);
    }
  },

  /** Writes all the time, so that there is something to miss. */
  async writer() {
    const client = etcd3();
    await watchAll(client);
    const over = new AbortController();
    process.on('SIGUSR2', () => over.abort());
    for (let number = 0; !over.signal.aborted; number++) {
      await client
        .put(`w/${number}`)
        .value('x')
        .catch((cause: unknown) => complain(`w/${number}`, cause));
      await sleep(putEveryMs);
    }
  },
};

await programs[kind]?.();
