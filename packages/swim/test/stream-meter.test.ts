import {
  BandwidthMeter,
  type Address,
  type ByteStream,
  type Clock,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import { encodeStream } from '@grp/memberlist-wire';
import { expect, test } from 'vitest';
import { StreamEdge } from '../src/driver/streams.ts';
import { swimConfig } from '../src/index.ts';
import { node, pushPull } from './support/solo.ts';

const peer = '10.0.0.2:7946' as Address;
const list = pushPull([node('b'), node('c')]);
const encoded = encodeStream(list, {});

/** Returns a meter, and the handlers of a stream on which the peer's list will arrive. */
function open(role: 'request' | 'reply'): { meter: BandwidthMeter; handlers: StreamHandlers | undefined } {
  const clock: Clock = { now: () => 0, wallMs: () => 0, wakeAt: () => () => {} };
  const stream: ByteStream = { peer, write: () => true, pause() {}, resume() {}, end() {}, abort() {} };
  let handlers: StreamHandlers | undefined;
  const streams: Streams = {
    self: '10.0.0.1:7946' as Address,
    dial(_to, given) {
      handlers = given;
      return stream;
    },
    onAccept(accept) {
      handlers = accept(stream);
      return () => {};
    },
    close: async () => {},
  };
  const meter = new BandwidthMeter(clock);
  const edge = new StreamEdge({ streams, clock, meter }, {}, swimConfig.defaults, () => {});
  if (role === 'request') edge.start();
  else edge.exchange({ type: 'exchange', ticket: 1, to: peer, message: pushPull([]), timeoutMs: 1_000 });
  return { meter, handlers };
}

test.each([
  ['request', 10],
  ['request', encoded.length],
  ['reply', 10],
  ['reply', encoded.length],
] as const)('the meter counts a whole %s that arrives in chunks of %i bytes', (role, chunkBytes) => {
  const { meter, handlers } = open(role);
  for (let at = 0; at < encoded.length; at += chunkBytes) handlers?.onData?.(encoded.slice(at, at + chunkBytes));
  expect(meter.report().messages).toMatchObject([{ type: 'push-pull', packetsIn: 1, bytesIn: encoded.length }]);
});
