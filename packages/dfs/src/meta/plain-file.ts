// Almost all files of a snapshot have one version with content, and neither an author nor parts. These are read without turning
// their ids and attributes into text and back, which would take half of the time that a large node needs to start.
import { ByteReader } from '@grp/core/wire';
import type { BlobRecord } from './records.ts';

/** A file with one version. Its bytes are views of the snapshot. */
export interface PlainFile extends Pick<
  BlobRecord,
  'name' | 'version' | 'bytes' | 'replicas' | 'at' | 'holders' | 'changedAt'
> {
  readonly keep: number;
  readonly blob: Uint8Array;
  readonly sha256: Uint8Array;
  readonly attributes: Uint8Array | undefined;
}

const [blobBytes, sha256Bytes] = [16, 32];

/** Reads what `fileShape` of `snapshot.ts` has written. Undefined: it is another file, or invalid, so the shape has to read it. */
export function readPlainFile(encoded: Uint8Array): PlainFile | undefined {
  const reader = new ByteReader(encoded);
  // The fields come in the order of their numbers, and empty ones are left out.
  const takes = (number: number, wireType: 0 | 2): boolean =>
    encoded[reader.offset] === ((number << 3) | wireType) && reader.u8() > 0;
  const uint = (number: number): number => (takes(number, 0) ? reader.varint() : 0);
  const view = (number: number): Uint8Array | undefined => (takes(number, 2) ? reader.bytes() : undefined);
  const name = takes(1, 2) ? reader.text() : '';
  const keep = uint(2);
  if (keep === 0 || !takes(3, 2) || reader.varint() !== reader.remaining) return undefined;
  const version = uint(1);
  const blob = view(2);
  const bytes = uint(3);
  const sha256 = view(4);
  const replicas = uint(5);
  const at = uint(6);
  const holders: string[] = [];
  while (takes(7, 2)) holders.push(reader.text());
  const changedAt = uint(8);
  const attributes = view(10);
  if (blob?.length !== blobBytes || sha256?.length !== sha256Bytes) return undefined;
  return reader.whole({ name, keep, version, blob, bytes, sha256, replicas, at, holders, changedAt, attributes });
}
