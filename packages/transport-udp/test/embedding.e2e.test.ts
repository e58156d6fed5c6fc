// What a program can do wrong, and how it listens and stops.
import { Socket } from 'node:dgram';
import type { GrpError } from '@grp/core';
import { expect, onTestFinished, test } from 'vitest';
import { keyringOf } from '../src/key-options.ts';
import { openNetwork, openUdp, resolveSeeds, sealStreams } from '../src/index.ts';

const bind = '127.0.0.1:0';
const key = new Uint8Array(32).fill(7);
const invalid = { code: 'ARGUMENT_INVALID' };
const fail = (): never => {
  throw new Error('my own mistake');
};

async function readAll<Value>(values: AsyncIterable<Value>): Promise<Value[]> {
  const all: Value[] = [];
  for await (const value of values) all.push(value);
  return all;
}

test('wrong values fail at the call', async () => {
  for (const options of [undefined, {}, { bind: 7946 }, { bind, allow: '10.0.0.0/8' }, { bind, logger: 'debug' }]) {
    await expect(openNetwork(options as never)).rejects.toMatchObject(invalid);
  }
  await expect(openUdp({ bind, key } as never)).rejects.toMatchObject({ code: 'OPTION_UNKNOWN' });
  await expect(openUdp({ bind, signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  await expect(resolveSeeds(bind as never, { defaultPort: 1 })).rejects.toMatchObject(invalid);
  await using network = await openNetwork({ bind });
  expect(() => network.transport.send(network.self, 'text' as never)).toThrow('must be a Uint8Array');
  expect(() => network.streams.dial(network.self, { onData: 1 as never })).toThrow('the handlers must be');
  expect(() => sealStreams({ streams: network.streams, keys: [key] } as never)).toThrow('has no option keys');
});

test('with keys, only sockets with a key are heard, and readers end with the socket', async () => {
  await using ann = await openUdp({ bind, keys: [Buffer.from(key).toString('base64')] });
  await using bob = await openUdp({ bind, keys: [key] });
  await using eve = await openUdp({ bind });
  const events = readAll(ann.events());
  const heard = new Promise((resolve) => ann.on('message', resolve));
  await eve.send(ann.self, 'forged');
  await expect.poll(() => ann.meter.report().dropped).toEqual({ unopened: 1 });
  await expect(bob.send(ann.self, 'x'.repeat(1_371))).rejects.toThrow('at most 1372');
  await bob.send(ann.self, 'x'.repeat(1_370));
  await heard;
  await ann.close();
  expect(await events).toEqual([{ type: 'message', message: 'x'.repeat(1_370), from: bob.self }]);
  expect(await ann.closed).toBeUndefined();
});

test('onError gets the first error of a codec', async () => {
  const errors: GrpError[] = [];
  const codec = { encode: () => Uint8Array.of(1), decode: fail };
  await using udp = await openUdp({ bind, codec, onError: (error) => void errors.push(error) });
  for (const message of [1, 2]) await udp.send(udp.self, message);
  await expect.poll(() => udp.meter.report().dropped).toEqual({ undecoded: 2 });
  expect(errors).toMatchObject([{ cause: { message: 'my own mistake' } }]);
});

test.each(['plain', 'encrypted'])('a handler that throws is reported, and its %s stream ends', async (kind) => {
  const errors: GrpError[] = [];
  const onError = (error: GrpError): void => void errors.push(error);
  await using network = await openNetwork({ bind, onError });
  const keyring = keyringOf(kind === 'plain' ? undefined : [key]);
  const streams = keyring === undefined ? network.streams : sealStreams({ streams: network.streams, keyring, onError });
  streams.onAccept(() => ({ onData: fail }));
  await new Promise((onClose) => streams.dial(network.self, { onClose }).write(Uint8Array.of(1)));
  network.transport.onReceive(fail);
  network.transport.send(network.self, Uint8Array.of(1));
  await expect.poll(() => errors.map(({ cause }) => (cause as Error).message)).toEqual(Array(2).fill('my own mistake'));
});

test('datagrams are sent on a runtime that does not say how many bytes wait', async () => {
  const method = Object.getOwnPropertyDescriptor(Socket.prototype, 'getSendQueueSize') as PropertyDescriptor;
  Reflect.deleteProperty(Socket.prototype, 'getSendQueueSize');
  onTestFinished(() => void Object.defineProperty(Socket.prototype, 'getSendQueueSize', method));
  await using udp = await openUdp({ bind });
  const heard: unknown[] = [];
  udp.on('message', ({ message }) => void heard.push(message));
  await Promise.all([1, 2, 3].map((message) => udp.send(udp.self, message)));
  await expect.poll(() => heard).toEqual([1, 2, 3]);
});

test('encrypted streams are refused on a runtime whose TLS has no pre-shared keys', async () => {
  await using network = await openNetwork({ bind });
  process.versions['bun'] = '1.5.0';
  onTestFinished(() => void delete process.versions['bun']);
  expect(() => sealStreams({ streams: network.streams, keyring: keyringOf([key]) as never })).toThrow('on Bun');
});
