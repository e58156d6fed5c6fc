import { expect, test } from 'vitest';
import * as wire from '../src/index.ts';
import { encodeFilter } from '../src/internal.ts';

const text = 'text' as never;

test.each<[string, () => unknown]>([
  ['an unknown type', () => wire.encodeMessage({ type: 'Ping' } as never)],
  ['no message', () => wire.encodeSerf(undefined as never)],
  ['a text as payload', () => wire.encodeMessage({ type: 'ack', sequence: 1, payload: text })],
  ['a text as body', () => wire.encodeMessage({ type: 'user', body: text })],
  ['a text as body on a stream', () => wire.encodeStream({ type: 'user', body: text }, {})],
  ['a text as part', () => wire.sealDatagram([text], {})],
  ['a text as list', () => encodeFilter({ type: 'nodes', names: text })],
  ['an object as tag', () => wire.encodeTags({ role: {} as never })],
  ['a text as datagram', () => wire.openDatagram(text, {})],
  ['a text as bytes of a stream', () => new wire.StreamReader({}).push(text)],
])('%s is refused', (_, call) => {
  expect(call).toThrow(expect.objectContaining({ code: 'ARGUMENT_INVALID' }));
});

test('keys instead of a keyring are refused, so that nothing is sent unencrypted', () => {
  expect(() => wire.sealDatagram([Uint8Array.of(8)], { keys: [] } as never)).toThrow('has no option keys');
});
