import { expect, onTestFinished, test } from 'vitest';
import { injectFaults, openNetwork, openUdp, type OpenedUdp, type OpenUdpOptions } from '../src/index.ts';

async function open(options: Partial<OpenUdpOptions> = {}): Promise<OpenedUdp & { readonly got: unknown[] }> {
  const udp = await openUdp({ bind: '127.0.0.1:0', ...options });
  onTestFinished(() => udp.close());
  const got: unknown[] = [];
  udp.onMessage((message, from) => got.push([message, from]));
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
  ann.onMessage(() => Promise.reject(new Error('no')));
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
