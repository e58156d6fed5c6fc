// What is special about a server on a thread. `stores.e2e.test.ts` shows that its `Kv` is the same.
import { execFile, execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Keyring, systemRandom, type Logger } from '@grp/core';
import { defineRole } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { build } from 'esbuild';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openKv, serveKvThread, type OpenKvOptions } from '../src/index.ts';
import { probe, type Deed } from './support/probe-role.ts';

const longWait = { timeout: 30_000 };
const place = async () => ({ bind: '127.0.0.1:0', dataDir: await temporaryFolder(), thread: true });
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

function probing() {
  const channel = new BroadcastChannel(randomUUID());
  onTestFinished(() => channel.close());
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel has no origin
  return { role: probe({ channel: channel.name }), ask: (deed: Deed) => channel.postMessage(deed) };
}

test('while the program is blocked, its server responds, its log lines wait, and its lock ends', async () => {
  const [{ role, ask }, [port]] = [probing(), await freePorts(1, 1)];
  const log = vi.fn<Logger['log']>();
  const http = `127.0.0.1:${port}`;
  await using kv = await openKv({ ...(await place()), http, roles: [httpApi(), role], logger: { log } });
  const lock = await kv.lock('report', { ttlMs: 3_000 });
  const poll = `while ((await (await fetch('http://${http}/v1/kv/status')).json()).leases > 0) await new Promise((next) => setTimeout(next, 200));`;
  execFileSync(process.execPath, ['--input-type=module', '-e', poll], longWait);
  expect([lock.isHeld, await kv.get(lock.key)]).toEqual([false, undefined]);

  const lines = (count: number): void => {
    const done = new Int32Array(new SharedArrayBuffer(4 * count));
    ask({ act: 'log', done });
    Atomics.wait(done, 0, 0, longWait.timeout);
  };
  const logged = (event: string) => log.mock.calls.filter(([, one]) => one === event);
  lines(10_100);
  await kv.get('a');
  lines(1);
  await kv.get('a');
  expect(logged('probe.line').length).toBeGreaterThan(9_900);
  expect(logged('kv.log-lines-dropped')[0]?.[2]?.['count']).toBeGreaterThanOrEqual(100);

  ask({ act: 'warn' });
  expect(await once(process, 'warning')).toMatchObject([{ name: 'GrpWarning', code: 'PROBE', message: 'careful' }]);

  const watching = kv.watch('a').next();
  const waiting = new AbortController();
  const read = kv.get('a', { signal: waiting.signal });
  waiting.abort('enough');
  await expect(read).rejects.toBe('enough');
  await kv.close();
  expect([await watching, await kv.closed]).toEqual([{ done: true, value: undefined }, undefined]);
  await expect(kv.get('a')).rejects.toMatchObject({ code: 'KV_CLOSED' });
});

test.runIf(isLong)('work that may block keeps its lease, although the server continues', async () => {
  await using kv = await openKv(await place());
  const lease = await kv.lease({ ttlMs: 6_000 });
  await lease.keepWhileBlocked({ name: 'the test', limitMs: 60_000 });
  block(9_000);
  expect([lease.isLost, await kv.renewLease(lease.id)]).toEqual([false, 6]);
});

test.each([
  ['exit', 'KV_THREAD_ENDED', 'exited with code 3'],
  ['fail', 'NODE_FAILED', 'disk on fire'],
] as const)(
  'after %s on the thread, closed, onFault and onError tell why, and the data opens',
  async (act, code, text) => {
    const [at, { role, ask }] = [await place(), probing()];
    const [onFault, onError] = [vi.fn<(error: Error) => void>(), vi.fn<(error: Error) => void>()];
    const kv = await openKv({ ...at, roles: [role], onFault, onError });
    await kv.put('a', 'b');
    const lock = await kv.lock('report');
    ask({ act });
    const error = { code, message: expect.stringContaining(text) };
    expect([await kv.closed, lock.isHeld]).toMatchObject([error, false]);
    expect([onFault.mock.calls, onError.mock.calls]).toMatchObject([[[error]], [[error]]]);
    await using again = await openKv({ ...at, thread: false });
    expect((await again.get('a'))?.value).toBe('b');
  },
);

test('a thread takes a shared server over', async () => {
  const at = { ...(await place()), share: true };
  const first = await openKv({ ...at, thread: false });
  await using second = await openKv(at);
  const changes = second.watch('a', { fromRevision: await second.put('a', '1') });
  await changes.next();
  await first.close();
  await second.put('a', '2', { timeoutMs: longWait.timeout });
  expect((await changes.next()).value).toMatchObject({ changes: [{ entry: { value: '2' } }] });
});

test('an opening fails with the error of the server, or with the reason of its signal', async () => {
  const at = await place();
  await expect(openKv({ ...at, limits: { keyBytesMax: 0 } })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    kind: 'usage',
  });
  await expect(openKv({ ...at, expect: 3, signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
    name: 'TimeoutError',
  });
});

const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [new Uint8Array(32)] });
const local = defineRole({ name: 'local', summary: 'Has no module', open: () => ({}) });

test.each<[string, Partial<OpenKvOptions>, string]>([
  ['KV_THREAD_OPTION', { keyring }, 'keyring cannot cross.*Give keyFile or keys'],
  ['KV_THREAD_OPTION', { roles: [swim({ create: () => undefined as never })] }, 'swim.create cannot cross'],
  ['KV_THREAD_ROLE_MISSING', { roles: [local()] }, 'role local.*module: import.meta.url'],
  ['KV_THREAD_ENDED', { thread: new URL('data:text/javascript,') }, 'does not call serveKvThread.*could not start'],
])('what a thread cannot use is refused with %s (%#)', async (code, options, text) => {
  const error = (await openKv({ ...(await place()), ...options }).catch((cause: unknown) => cause)) as Error & {
    hint: string;
  };
  expect(error).toMatchObject({ code });
  expect(`${error.message} ${error.hint}`).toMatch(new RegExp(text));
});

test('the modules that NODE_OPTIONS preloads stay out of the thread', async () => {
  const file = join(await temporaryFolder(), 'my tracer.cjs');
  await writeFile(file, "throw new Error('its port is in use');");
  const path = JSON.stringify(file);
  vi.stubEnv('NODE_OPTIONS', `${process.env['NODE_OPTIONS'] ?? ''} -r ${path} --require=${path} --import ${path}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  await using kv = await openKv(await place());
  expect(await kv.get('a')).toBeUndefined();
});

test('serveKvThread is refused outside the thread', () => {
  expect(() => serveKvThread()).toThrow(expect.objectContaining({ code: 'KV_THREAD_MISUSED' }));
});

test('a bundle runs its own file as the thread, and loses nothing acknowledged at process.exit', async () => {
  const at = await place();
  const outfile = join(await temporaryFolder(), 'app.mjs');
  await build({
    entryPoints: [join(import.meta.dirname, 'support/bundled-program.ts')],
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['@grp/source'],
    banner: { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" },
    outfile,
  });
  const { stdout } = await promisify(execFile)(process.execPath, [outfile, at.dataDir]);
  expect(stdout).toBe('KV_THREAD_BUNDLED 100\n');
  await using kv = await openKv({ ...at, thread: false });
  expect(await kv.list({ prefix: 'key/' })).toHaveLength(100);
});
