// The size limit of the first frame on a stream that `RaftNetwork` has accepted.
import { frameOf } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { requestBytesMax } from '../src/network/peer-requests.ts';
import { hosts, port, server } from './support/servers.ts';

/** Sends a request on a new stream, and holds back its last byte for a while, as a slow network would. */
async function sendRequest(sizeBytes: number) {
  const world = hosts('a', 'b');
  const { network } = server(world.host('b'));
  const sizes: number[] = [];
  network.requests.answer = (request) => {
    sizes.push(request.length);
    return Uint8Array.of(1);
  };
  const frame = frameOf(new ByteWriter().varint(0x67_72_70_71).varint(1).raw(new Uint8Array(sizeBytes)).finish());
  const stream = world
    .host('a')
    .streams(port)
    .dial(world.address('b', port), { onData: () => {} }, { timeoutMs: 1_000 });
  stream.write(frame.slice(0, -1));
  await world.run(1_000);
  const isRefusedEarly = network.droppedCount > 0;
  stream.write(frame.slice(-1));
  await world.run(1_000);
  return { sizes, isRefusedEarly };
}

test.each([20_000, requestBytesMax])('a request of %i bytes can be the first frame of a stream', async (sizeBytes) => {
  expect(await sendRequest(sizeBytes)).toEqual({ sizes: [sizeBytes], isRefusedEarly: false });
});

test('a first frame that is longer than any request is refused before it is complete', async () => {
  expect(await sendRequest(requestBytesMax + 100)).toEqual({ sizes: [], isRefusedEarly: true });
});
