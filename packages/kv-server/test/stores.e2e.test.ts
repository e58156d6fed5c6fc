// The same program on each way to get a `Kv`: an own server, also on a thread, that of another worker, and a real etcd with TLS and login.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withResolvers } from '@grp/core/internal';
import { listRuns, openJobs } from '@grp/jobs';
import type { Kv } from '@grp/kv';
import { connectEtcd, type EtcdClientOptions } from '@grp/kv/etcd';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { testCertificate, testKey } from '@grp/testkit/certificate';
import { hasEtcd, startEtcd, type EtcdCluster } from '@grp/testkit/etcd';
import { openKv } from '../src/index.ts';

const tls = { ca: testCertificate, cert: testCertificate, key: testKey };
const root = { tls, user: 'root', password: 'secret', timeoutMs: 30_000 };
let etcd: EtcdCluster;
let dataDir: string;
let server: Kv;
let threaded: Kv;
const openShared = () => openKv({ bind: '127.0.0.1:0', preset: 'local', dataDir, share: true });

beforeAll(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'grp-stores-'));
  const onThread = { bind: '127.0.0.1:0', dataDir: join(dataDir, 'thread'), thread: true };
  [server, threaded] = await Promise.all([openShared(), openKv(onThread)]);
  if (!hasEtcd) return;
  etcd = await startEtcd(1, { isSecure: true });
  for (const command of [
    'user add root:secret',
    'user grant-role root root',
    'user add app:apple',
    'role add app',
    'role grant-permission app readwrite app/ --prefix',
    'user grant-role app app',
    'auth enable',
  ]) {
    await etcd.etcdctl(...command.split(' '));
  }
});

afterAll(async () => {
  await Promise.all([server.close(), threaded.close()]);
  await rm(dataDir, { recursive: true });
  if (hasEtcd) await etcd.stop();
});

function closing(kv: Kv): Kv {
  onTestFinished(() => kv.close());
  return kv;
}

const stores: Readonly<Record<string, () => Promise<Kv>>> = {
  'a server of grp in this process': async () => server,
  'a server on a thread': async () => threaded,
  'the server of another worker': async () => closing(await openShared()),
  etcd: async () => closing(connectEtcd({ endpoints: etcd.endpoints, ...root })),
};

for (const [index, [title, open]] of Object.entries(stores).entries()) {
  const named = (name: string): string => `${index}${name}`;

  describe.skipIf(title === 'etcd' && !hasEtcd)(`with ${title}`, () => {
    test('keys have versions, and transactions compare them', async () => {
      const kv = await open();
      const [a, b, prefix] = [named('k/ä'), named('k/b'), named('k/')];
      const revision = await kv.put(a, 'one');
      await kv.put(b, Uint8Array.of(255, 0));
      const txn = { if: [{ key: a, revision }], do: [{ put: a, value: 'two' }], else: [{ get: a }] };
      expect(await kv.txn(txn)).toMatchObject({ succeeded: true, revision: revision + 2 });
      expect(await kv.txn(txn)).toMatchObject({
        succeeded: false,
        results: [{ entries: [{ value: 'two', version: 2 }] }],
      });
      expect(await kv.get(a, { revision })).toMatchObject({ value: 'one', createdRevision: revision, lease: 0n });
      expect([...((await kv.get(b, { local: true }))?.bytes ?? [])]).toEqual([255, 0]);
      expect(await kv.list({ prefix }, { limit: 1, keysOnly: true })).toMatchObject([{ key: b, value: '' }]);
      expect([await kv.delete({ prefix }), await kv.get(a)]).toEqual([2, undefined]);
      expect(await kv.members()).toMatchObject([{ alive: true, leader: true }]);
    });

    test('refusals have the same codes', async () => {
      const kv = await open();
      const key = named('refused');
      const revision = await kv.put(key, '');
      await kv.compact(await kv.put(key, 'again'));
      const twice = [
        { put: key, value: '' },
        { put: key, value: '' },
      ];
      const refused = {
        KV_KEY_INVALID: () => kv.put('', ''),
        KV_KEY_TWICE: () => kv.txn({ do: twice }),
        KV_LEASE_NOT_FOUND: () => kv.renewLease(5n),
        KV_LEASE_TTL_INVALID: () => kv.grantLease({ ttlMs: 1e15 }),
        KV_REVISION_FUTURE: () => kv.get(key, { revision: revision + 1_000 }),
        KV_COMPACTED: async () => kv.watch(key, { fromRevision: revision }).next(),
      };
      for (const [code, call] of Object.entries(refused)) await expect(call()).rejects.toMatchObject({ code });
    });

    test('a watch reports past and new changes once and in order, and a lease takes its keys along', async () => {
      const kv = await open();
      const prefix = named('w/');
      const { id: lease } = await kv.grantLease({ ttlMs: 60_000 });
      const fromRevision = await kv.put(`${prefix}a`, '1', { lease });
      const seen: string[] = [];
      for await (const { changes } of kv.watch({ prefix }, { fromRevision, previous: true })) {
        seen.push(changes.map(({ type, key, previous }) => `${type} ${key.at(-1)} ${previous?.value}`).join());
        if (seen.length === 1) await kv.put(`${prefix}a`, '2', { lease });
        if (seen.length === 2) await kv.revokeLease(lease);
        if (seen.length === 3) break;
      }
      expect(seen).toEqual(['put a undefined', 'put a 1', 'delete a 2']);
      expect(await kv.leases()).not.toContain(lease);
      const observed = kv.observe(named('limit'));
      expect((await observed.next()).value).toEqual([]);
      await kv.put(named('limit'), '5');
      expect((await observed.next()).value).toMatchObject([{ value: '5' }]);
      await observed.return();
    });

    test('observe applies changes without reading again, and yields what a list returns', async () => {
      const kv = await open();
      const prefix = named('observed/');
      const states = kv.observe({ prefix });
      await states.next();
      await kv.put(`${prefix}m`, 'first');
      await states.next();

      const { id: lease } = await kv.grantLease({ ttlMs: 60_000 });
      const changes = [
        () => kv.put(`${prefix}ä`, Uint8Array.of(255, 0), { lease }),
        () => kv.put(`${prefix}m`, 'second'),
        () => kv.txn({ do: [{ put: `${prefix}a`, value: '' }, { delete: `${prefix}m` }] }),
        () => kv.revokeLease(lease),
        () => kv.delete({ prefix }),
      ];
      const reads = vi.spyOn(kv.backend, 'range');
      for (const change of changes) {
        await change();
        expect((await states.next()).value).toStrictEqual(await kv.list({ prefix }));
      }
      // Only `list` has read.
      expect(reads).toHaveBeenCalledTimes(changes.length);
      reads.mockRestore();
      await states.return();
    });

    test('a watch continues from a read, also if the revisions of its entries have left the history', async () => {
      const kv = await open();
      const keys = { prefix: named('old/') };
      await kv.put(`${keys.prefix}a`, '1');
      await kv.put(named('other'), '1');
      await kv.compact(await kv.put(named('other'), '2'));
      const revision = await kv.revision(keys);
      await kv.delete(keys);
      expect(await kv.list(keys, { revision })).toMatchObject([{ value: '1' }]);
      const watch = kv.watch(keys, { fromRevision: revision + 1 });
      const [change] = (await watch.next()).value?.changes ?? [];
      await watch.return();
      expect(change).toEqual({ type: 'delete', key: `${keys.prefix}a` });
      expect(change).toHaveProperty('revision', revision + 1);
    });

    test('a range from the empty string begins at the first key', async () => {
      const kv = await open();
      for (const key of ['!a', '!b']) await kv.put(key, '');
      expect(await kv.list({ from: '', to: '!b' })).toMatchObject([{ key: '!a' }]);
    });

    test('a lock has one holder at a time, with growing tokens, and a former holder cannot write', async () => {
      const [a, b] = [await open(), await open()];
      const name = named('lock');
      const first = await a.lock(name, { ttlMs: 60_000 });
      await expect(b.lock(name, { waitMs: 0 })).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
      const waiting = b.lock(name, { ttlMs: 60_000 });
      await b.delete(first.key);
      const second = await waiting;
      expect(second.token).toBeGreaterThan(first.token);
      await expect.poll(() => first.signal.aborted).toBe(true);
      expect(await a.txn({ if: [first.condition], do: [{ delete: second.key }] })).toMatchObject({ succeeded: false });
      expect(await b.renewLease((await b.get(second.key))?.lease ?? 0n)).toBe(60);
      await second.release();
    });

    test('an election, a barrier and once work', async () => {
      const both = [await open(), await open()] as const;
      const [a, b] = both.map((kv) => kv.election(named('election')));
      const term = await a?.campaign('a', { ttlMs: 60_000 });
      const next = b?.campaign('b', { ttlMs: 60_000 });
      expect(await b?.leader()).toMatchObject({ value: 'a' });
      await term?.release();
      const last = await next;
      expect(await a?.leader()).toMatchObject({ value: 'b' });
      await last?.release();
      await Promise.all(both.map((kv) => kv.barrier(named('barrier'), 2, { ttlMs: 60_000 })));
    });

    test('two hosts run a job once each time', async () => {
      const both = [await open(), await open()] as const;
      const hosts = both.map((kv) => openJobs(kv, { ttlMs: 60_000 }));
      const numbers: number[] = [];
      const { promise: twice, resolve } = withResolvers<void>();
      for (const jobs of hosts) {
        jobs.schedule(named('job'), { cron: 'every 1 seconds' }, async ({ run }) => {
          if (numbers.push(run.number) === 2) resolve();
        });
      }
      await twice;
      await Promise.all(hosts.map((jobs) => jobs.close()));
      expect(numbers.slice(0, 2)).toEqual([1, 2]);
      expect(await listRuns(both[0], named('job'))).toContainEqual(
        expect.objectContaining({ number: 1, result: 'ok' }),
      );
    });
  });
}

describe.skipIf(!hasEtcd)('a client of etcd', () => {
  const connect = (options: Partial<EtcdClientOptions>) =>
    closing(connectEtcd({ endpoints: etcd.endpoints, ...root, ...options }));

  test('says when its login, its rights or a certificate are wrong', async () => {
    await expect(connect({ password: 'wrong' }).get('a')).rejects.toMatchObject({ code: 'KV_DENIED', kind: 'denied' });
    const app = connect({ user: 'app', password: 'apple' });
    await (await app.lock('app/report')).release();
    expect(await app.revision({ prefix: 'app/' })).toBeGreaterThan(1);
    expect(await app.members()).toMatchObject([{ alive: true }]);
    await expect(app.put('other', '')).rejects.toMatchObject({ code: 'KV_DENIED' });
    await expect(app.watch('other').next()).rejects.toMatchObject({ code: 'KV_DENIED' });
    const message = expect.stringMatching(/self.signed certificate/);
    await expect(connect({ tls: true }).get('a')).rejects.toMatchObject({ code: 'TLS_REFUSED', message });
    const endpoints = etcd.endpoints.map((endpoint) => endpoint.replace('127.0.0.1', '127.0.0.2'));
    await expect(connect({ endpoints }).get('a')).rejects.toThrow(/does not match certificate/);
  });

  test.runIf(isLong)('keeps a lease while its process is blocked', async () => {
    const kv = connect({});
    const lease = await kv.lease({ ttlMs: 5_000 });
    await lease.keepWhileBlocked({ name: 'the test', limitMs: 60_000 });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 7_000);
    expect([lease.isLost, await kv.renewLease(lease.id)]).toEqual([false, 5]);
  });

  test('logs in again when its token has ended', async () => {
    const app = connect({ user: 'app', password: 'apple' });
    await app.put('app/a', '1');
    // This ends all tokens.
    await etcd.etcdctl('--user', 'root:secret', 'auth', 'disable');
    await etcd.etcdctl('auth', 'enable');
    await app.put('app/a', '2');
    expect(await app.get('app/a')).toMatchObject({ version: 2 });
  });

  test.each([
    { endpoints: [] },
    { endpoints: ['etcd'] },
    { endpoints: ['http://127.0.0.1:1', 'https://127.0.0.1:2'], tls: undefined },
    { password: undefined },
    { tls: { ca: '/etc/ca.pem' } },
    { tls: { cert: testCertificate } },
  ])('refuses wrong options at once (%#)', (options) => {
    expect(() => connect(options)).toThrow(expect.objectContaining({ code: 'KV_OPTION_INVALID' }));
  });

  test.runIf(isLong)(
    'continues without a gap or a double write when a server freezes, and when one is killed',
    async () => {
      const cluster = await startEtcd(3);
      onTestFinished(() => cluster.stop());
      const open = () => closing(connectEtcd({ endpoints: cluster.endpoints, timeoutMs: 3_000 }));
      await expect.poll(() => open().leases()).toEqual([]);
      // Each client begins at one server, and stays there. Together, they nearly always use all three.
      const clients = Array.from({ length: 8 }, open);
      const writers = Array.from({ length: 8 }, open);
      const [writer] = writers as [Kv];
      const seen = clients.map((kv) => {
        const values: string[] = [];
        void (async () => {
          for await (const { changes } of kv.watch('count', { fromRevision: 1 })) {
            for (const change of changes) values.push(change.type === 'put' ? change.entry.value : '');
          }
        })();
        return values;
      });
      let count = 0;
      const writeAndSee = async (): Promise<void> => {
        await Promise.all(
          writers.map(async (kv) => await expect.poll(() => kv.put('count', `${++count}`)).toBeGreaterThan(0)),
        );
        await expect.poll(() => writer.put('count', `${++count}`)).toBeGreaterThan(0);
        const last = `${count}`;
        await expect.poll(() => seen.every((values) => values.includes(last))).toBe(true);
      };
      await writeAndSee();
      cluster.processes[0]?.kill('SIGSTOP');
      await writeAndSee();
      cluster.processes[0]?.kill('SIGCONT');
      await writeAndSee();
      cluster.processes[1]?.kill('SIGKILL');
      await writeAndSee();
      await expect.poll(async () => (await writer.members()).filter(({ alive }) => alive)).toHaveLength(2);
      const version = (await writer.get('count'))?.version;
      for (const values of seen) expect([values.length, new Set(values).size]).toEqual([version, version]);
    },
  );
});
