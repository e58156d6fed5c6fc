// Encodes and decodes the payload of a UDP ack between grp members. Serf agents get Serf's own payload instead.
//
// The payload is the byte 'g' and the 32-bit digest. In the long form, 11 32-bit floats follow: the coordinate's error,
// adjustment and height, and its vector of 8 components. All numbers are big-endian.
import type { Coordinate } from '@grp/memberlist-wire/internal';

export interface AckPayload {
  /** The checksum of the sender's live members, which shows the receiver whether their lists differ. */
  readonly digest: number;
  /** The sender's network coordinate. Only some acks carry it. */
  readonly coordinate: Coordinate | undefined;
}

const mark = 0x67; // 'g'
const shortBytes = 5;
const dimensions = 8;
const longBytes = shortBytes + 4 * (dimensions + 3);

export function encodeAckPayload({ digest, coordinate }: AckPayload): Uint8Array {
  const bytes = new Uint8Array(coordinate === undefined ? shortBytes : longBytes);
  bytes[0] = mark;
  for (let index = 1; index < shortBytes; index++) bytes[index] = digest >>> (32 - 8 * index);
  if (coordinate !== undefined) {
    const view = new DataView(bytes.buffer);
    const { vector, error, adjustment, height } = coordinate;
    const numbers = [error, adjustment, height, ...vector];
    for (const [index, value] of numbers.slice(0, dimensions + 3).entries()) {
      view.setFloat32(shortBytes + 4 * index, value);
    }
  }
  return bytes;
}

/** Returns undefined if the payload is not in this format, for example if it is empty or comes from a Serf agent. */
export function decodeAckPayload(payload: Uint8Array): AckPayload | undefined {
  if (payload[0] !== mark || (payload.length !== shortBytes && payload.length !== longBytes)) return undefined;
  let digest = 0;
  for (let index = 1; index < shortBytes; index++) digest = (digest << 8) | (payload[index] as number);
  digest >>>= 0;
  if (payload.length === shortBytes) return { digest, coordinate: undefined };
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  const number = (index: number): number => view.getFloat32(shortBytes + 4 * index);
  const vector = Array.from({ length: dimensions }, (_, index) => number(3 + index));
  return { digest, coordinate: { error: number(0), adjustment: number(1), height: number(2), vector } };
}
