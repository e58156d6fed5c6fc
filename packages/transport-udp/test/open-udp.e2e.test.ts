import { once } from 'node:events';
import { createServer } from 'node:net';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { injectFaults, openNetwork, openUdp, type OpenedUdp, type OpenUdpOptions } from '../src/index.ts';

async function open(options: Partial<OpenUdpOptions> = {}): Promise<OpenedUdp & { readonly got: unknown[] }> {
  const udp = await openUdp({ bind: '127.0.0.1:0', ...options });
  onTestFinished(() => udp.close());
  const got: unknown[] = [];
  udp.on('message', ({ message, from }) => got.push([message, from]));
  return { ...udp, got };
}

test('values reach an address that is a string, also with a host name', async () => {
  const [ann, bob] = [await open(), await open()];
  await ann.send(bob.self.replace('127.0.0.1', 'localhost'), { tea: [1, 2] });
  await expect.poll(() => bob.got).toEqual([[{ tea: [1, 2] }, ann.self]]);
});

test('a datagram that the codec cannot read is dropped and counted', async () => {
  const raw = await open({ codec: { encode: (value) => value as Uint8Array, decode: (bytes) => bytes } });
  const bob = await open();
  await raw.send(bob.self, Uint8Array.of(0xff));
  await expect.poll(() => bob.meter.report().dropped).toEqual({ undecoded: 1 });
  expect(bob.got).toEqual([]);
});

test('a listener that rejects is logged, and does not end the process', async () => {
  const logged: string[] = [];
  const ann = await open({ logger: { log: (_, event) => void logged.push(event) }, onError() {} });
  ann.on('message', () => Promise.reject(new Error('no')));
  await ann.send(ann.self, 1);
  await expect.poll(() => logged).toContain('udp.listener');
});

test('a message that cannot be sent is an error', async () => {
  const ann = await open();
  await expect(ann.send('127.0.0.1', 1)).rejects.toMatchObject({ code: 'ADDRESS_INVALID' });
  await expect(ann.send(ann.self, 'x'.repeat(1_399))).rejects.toMatchObject({ code: 'NETWORK_DATAGRAM_TOO_LONG' });
  await ann.close();
  await expect(ann.send(ann.self, 1)).rejects.toMatchObject({ code: 'NETWORK_CLOSED' });
});

test('faults apply from the start, and can be changed', async () => {
  const [ann, bob] = [await open({ faults: { loss: 1 } }), await open()];
  await ann.send(bob.self, 'lost');
  ann.faults.set({ loss: 0 });
  await ann.send(bob.self, 'kept');
  await expect.poll(() => bob.got).toEqual([['kept', ann.self]]);
});

test('injectFaults needs neither a clock nor a source of chance', async () => {
  const lossy = injectFaults(await openNetwork({ bind: '127.0.0.1:0' }), { loss: 1 });
  onTestFinished(() => lossy.close());
  lossy.transport.send(lossy.self, Uint8Array.of(1));
  expect(lossy.meter.report().dropped).toEqual({ 'fault.loss': 1 });
});

test('a socket opens on a port that is in use for TCP', async () => {
  const [port] = await freePorts(1);
  const server = createServer().listen(port, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  expect((await open({ bind: `127.0.0.1:${port}` })).self).toBe(`127.0.0.1:${port}`);
});

test('block takes a host name, and unblock also ends a block whose lookup still runs', async () => {
  const [ann, bob] = [await open(), await open()];
  const named = bob.self.replace('127.0.0.1', 'localhost');
  ann.faults.block([named]);
  await ann.send(named, 'lost');
  await bob.send(ann.self, 'lost');
  await expect.poll(() => ann.meter.report().dropped).toEqual({ 'fault.blocked': 2 });

  ann.faults.block([named]);
  ann.faults.unblock();
  await ann.send(named, 'kept');
  await expect.poll(() => bob.got).toEqual([['kept', ann.self]]);
});

test('block reports an address that it cannot block', async () => {
  const codes: string[] = [];
  const ann = await open({ onError: ({ code }) => void codes.push(code) });
  ann.faults.block(['127.0.0.1']);
  await expect.poll(() => codes).toEqual(['ADDRESS_INVALID']);
});

test.each(['127.0.0.1:0', '[::1]:PORT'])('datagrams to %s cause one warning', async (to) => {
  const codes: unknown[] = [];
  const ann = await open({
    logger: { log: (_level, event, fields) => void (event === 'udp.warning' && codes.push(fields?.['code'])) },
  });
  for (const message of [1, 2]) await ann.send(to.replace('PORT', ann.self.split(':')[1] ?? ''), message);
  expect(codes).toEqual(['NETWORK_ADDRESS_UNUSABLE']);
});
