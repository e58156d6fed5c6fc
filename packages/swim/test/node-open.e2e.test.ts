import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseAddress } from '@grp/core/internal';
import { freeAddress } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { openSwim } from '../src/nodejs/open.ts';

/** True when nobody holds this address any more. */
async function isFree(address: string): Promise<boolean> {
  const { host, port } = parseAddress(address);
  const socket = createSocket('udp4');
  socket.bind(port, host);
  const isBound = await Promise.race([
    once(socket, 'listening').then(() => true),
    once(socket, 'error').then(() => false),
  ]).catch(() => false);
  socket.close();
  return isBound;
}

test('members with sockets of their own join by plain strings, and leave() releases the sockets', async () => {
  const keys = [randomBytes(32)];
  const ann = await openSwim({ name: 'ann', bind: await freeAddress(), preset: 'local', keys });
  const bob = await openSwim({ name: 'bob', bind: await freeAddress(), preset: 'local', keys });
  const address: string = ann.self.address;
  const { contacted } = await bob.join([address]);
  expect(contacted).toEqual([address]);
  expect(bob.members().map(({ name }) => name)).toEqual(['bob', 'ann']);
  expect(await isFree(bob.self.address)).toBe(false);
  await bob.leave();
  expect(await isFree(bob.self.address)).toBe(true);
  expect(ann.members().map(({ name, status }) => `${name} ${status}`)).toEqual(['ann alive', 'bob left']);
  await ann.close();
  await ann.close();
  expect(await isFree(ann.self.address)).toBe(true);
});

test('a member says goodbye at the end of its block', async () => {
  const ann = await openSwim({ name: 'ann', bind: '127.0.0.1:0', preset: 'local' });
  {
    await using bob = await openSwim({ name: 'bob', bind: '127.0.0.1:0', preset: 'local' });
    await bob.join([ann.self.address]);
  }
  expect(ann.members().map(({ name, status }) => `${name} ${status}`)).toEqual(['ann alive', 'bob left']);
  await ann.close();
});

test('a name that is no member name leaves no socket open', async () => {
  const bind = await freeAddress();
  const failed = openSwim({ name: 'no name', bind });
  await expect(failed).rejects.toMatchObject({ code: 'SWIM_NAME_INVALID' });
  expect(await isFree(bind)).toBe(true);
});

test('each option of openSwim takes effect', async () => {
  const [key, next] = [new Uint8Array(32).fill(7), new Uint8Array(32).fill(8)];
  const [logged, errors]: [string[], unknown[]] = [[], []];
  const common = { bind: '127.0.0.1:0', label: 'blue', preset: 'local', config: { streamTimeoutMs: 5_000 } } as const;
  await using ann = await openSwim({
    ...common,
    name: 'ann',
    tags: { role: 'web' },
    keys: [Buffer.from(key).toString('base64')],
    logger: { log: (_, event) => void logged.push(event) },
    onError: (error) => void errors.push(error.cause),
  });
  ann.on('join', () => Promise.reject(7));
  const seeds = [ann.self.address];
  await using bob = await openSwim({ ...common, keys: [key] });
  await bob.join(seeds);
  expect(bob.members()[1]).toMatchObject({ name: 'ann', tags: { role: 'web' } });
  await expect.poll(() => [logged.includes('swim.join'), errors[0]]).toEqual([true, 7]);
  await bob.keys.install(Buffer.from(next).toString('base64'), { timeoutMs: 10_000 });
  expect((await ann.keys.list()).keys).toHaveProperty([Buffer.from(next).toString('base64')]);
  for (const other of [{ keys: undefined }, { label: 'red' }]) {
    await using eve = await openSwim({ ...common, keys: [key], ...other });
    await expect(eve.join(seeds, { timeoutMs: 200 })).rejects.toMatchObject({ code: 'SWIM_JOIN_FAILED' });
  }
  await expect(openSwim({ ...common, config: { probeIntervalMs: 400 } })).rejects.toThrow('less than half');
  await (await openSwim({ ...common, config: { probeIntervalMs: 401 } })).close(); // too short for the preset lan
  await expect(openSwim({ ...common, signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
});

test('a member beyond loopback needs keys or insecure', async () => {
  const everywhere = { bind: '0.0.0.0:0', advertise: '127.0.0.1' };
  await expect(openSwim(everywhere)).rejects.toMatchObject({ code: 'PORT_UNPROTECTED', kind: 'usage' });
  for (const options of [
    { ...everywhere, keys: [new Uint8Array(32)] },
    { ...everywhere, insecure: true },
    { bind: 'localhost:0' },
  ]) {
    await (await openSwim(options)).close();
  }
});

test('a key can be removed only when the key file no longer lists it', async () => {
  const [old, next] = [randomBytes(32).toString('base64'), randomBytes(32).toString('base64')];
  const keyFile = join(await temporaryFolder(), 'cluster.key');
  await writeFile(keyFile, `${next}\n${old}\n`, { mode: 0o600 });
  await using ann = await openSwim({ name: 'ann', bind: '127.0.0.1:0', preset: 'local', keyFile });
  await expect(ann.keys.remove(old)).rejects.toMatchObject({ code: 'SWIM_KEY_CHANGE_FAILED' });
  await expect(ann.keys.use(old)).resolves.toBeDefined();
  await ann.keys.use(next);

  await writeFile(keyFile, `${next}\n`);
  await ann.keys.remove(old);
  await expect(ann.keys.use(old)).rejects.toMatchObject({ code: 'SWIM_KEY_CHANGE_FAILED' });
});
