// Numbers that only grow, at the end of the room that they have.
import { expect, test } from 'vitest';
import { encodeFrameHeader, kinds } from '../../src/nodejs/net/frames.ts';
import { Connection } from '../../src/nodejs/net/peer.ts';
import type { Session } from '../../src/nodejs/net/session.ts';
import { BlobIndex } from '../../src/nodejs/store/blob-index.ts';
import { formatSegmentName, largeName, largeNumber, parseSegmentName } from '../../src/nodejs/store/record.ts';
import { blobId } from '../support.ts';

test('the numbers of requests begin again after 32 bits, without 0', () => {
  const connection = new Connection(
    () => ({}) as Session,
    () => {},
    2 ** 32 - 2,
  );
  const begin = (): number => connection.begin({ onFrame() {}, onGone() {} });
  const numbers = [begin(), begin(), begin()];
  expect(numbers).toEqual([2 ** 32 - 1, 1, 2]);
  expect(numbers.map((one) => encodeFrameHeader(kinds.list, one, 0).readUInt32LE(8))).toEqual(numbers);
  expect(connection.busyCount).toBe(3);
});

test.each([0, 2 ** 32 - 1, 2 ** 32, 999_999_999_999])('a store finds segment and file number %i', (number) => {
  const index = new BlobIndex();
  const common = { offset: 2 ** 31, recordBytes: 200, sequence: 2 ** 53 - 1, epoch: 2 ** 53 - 1, bytes: 2 ** 40 };
  const places = [
    { ...common, segment: number, file: undefined },
    { ...common, segment: 1, file: number },
  ];
  for (const [at, located] of places.entries()) index.set(blobId(at), located);
  expect(places.map((_, at) => index.get(blobId(at)))).toEqual(places);
  expect(parseSegmentName(formatSegmentName({ number, salt: 1 }))?.number).toBe(number);
  expect(largeNumber(largeName(number).replace('large/', ''))).toBe(number);
});
