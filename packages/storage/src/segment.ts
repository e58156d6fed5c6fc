// The names and the headers of segments, the files in which the log is stored. PROTOCOL.md has the byte layout.
//
// A segment consists of a 64-byte header and a sequence of frames (frame.ts). The first of them is the "start frame".
// It links the segment to its predecessor and repeats all of the log's state apart from the entries, so that older
// segments can be deleted once their entries have been compacted.
import { crc32 } from '@grp/core/internal';
import { getUint53, numbers, viewOf } from './frame.ts';
import type { LogPoint } from './types.ts';

/**
 * The format version of all files in a log's directory. PROTOCOL.md describes how a later version can be introduced.
 */
export const formatVersion = 1;
export const segmentHeaderBytes = 64;
const magic = 0x474f_4c47; // "GLOG"

/** A segment file. Segment ids increase and are never reused: a file that is reused gets a new id. */
export interface SegmentFile {
  readonly id: number;
  readonly file: string;
  /** The size of the file. Segments are preallocated, so this includes space that has no frames yet. */
  readonly sizeBytes: number;
}

/** The extension of the file. A `spare` holds no data of the log and is kept to be reused as a segment. */
export type SegmentKind = 'seg' | 'spare';

export function segmentName(folder: string, id: number, kind: SegmentKind = 'seg'): string {
  return `${folder}/${String(id).padStart(12, '0')}.${kind}`;
}

/** Returns the id in a file's name, or undefined if the file is not of this kind. */
export function segmentIdOf(folder: string, file: string, kind: SegmentKind): number | undefined {
  const [id = '', ending] = file.slice(folder.length + 1).split('.');
  return /^\d{12}$/.test(id) && ending === kind ? Number(id) : undefined;
}

/** Encodes the header of an empty segment, followed by zeros that mark the end of its frames. */
export function encodeSegmentHeader({ id, sizeBytes }: SegmentFile): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes + 64);
  const view = viewOf(bytes);
  view.setUint32(0, magic, true);
  view.setUint32(4, formatVersion, true);
  bytes.set(numbers(id, sizeBytes), 8);
  view.setUint32(60, crc32(bytes, 0, 60), true);
  return bytes;
}

/** Returns undefined if the header is corrupt or incomplete. */
export function decodeSegmentHeader(
  bytes: Uint8Array,
): { readonly version: number; readonly id: number; readonly sizeBytes: number } | undefined {
  if (bytes.length < segmentHeaderBytes) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(0, true) !== magic || view.getUint32(60, true) !== crc32(bytes, 0, 60)) return undefined;
  return { version: view.getUint32(4, true), id: getUint53(view, 8), sizeBytes: getUint53(view, 16) };
}

/** The payload of a start frame. */
export interface StartRecord {
  /** The id of the previous segment, or 0 if there is none. */
  readonly previousId: number;
  /** The offset at which the previous segment ends. Recovery ignores any frames after it. */
  readonly previousEnd: number;
  /**
   * The offset at which this segment's "opening" ends. The opening consists of the start frame and, in the first
   * segment after a restart, the entries copied from the last batch before the restart. Recovery ignores a segment with
   * an incomplete opening, unless a later segment or the state file refers to it.
   */
  readonly openingEnd: number;
  readonly compacted: LogPoint;
  readonly commitHint: number;
  readonly hardState: HardStateCopy | undefined;
  readonly unsettled: Unsettled | undefined;
}

/** A hard state as it is stored, both in the segments and in the state file. */
export interface HardStateCopy {
  /** Increases with each new hard state, starting at 1, so that recovery can tell which copy is newer. */
  readonly sequence: number;
  readonly bytes: Uint8Array;
}

/**
 * Corruption that has not yet been resolved with `Log.settle`. Start frames record it, so that it is reported again
 * after a restart. `Damage` in types.ts is the public form.
 */
export interface Unsettled {
  /** The index from which acknowledged entries may be missing, or 0 if the end of the log was complete. */
  readonly uncertainFrom: number;
  /** Entries up to this index cannot have been removed by a lost truncation. */
  readonly certainTo: number;
  /** Whether a newer hard state may have been lost. */
  readonly isHardStateSuspect: boolean;
  /** The index of a missing or corrupt snapshot, or 0 if there is none. */
  readonly snapshotLost: number;
}

/** The size of the fixed part of a start frame's payload. The hard state follows it. */
export const startBytes = 80;

export function encodeStart(record: StartRecord): Uint8Array {
  const { previousId, previousEnd, openingEnd, compacted, commitHint, hardState, unsettled } = record;
  const bytes = new Uint8Array(startBytes + (hardState?.bytes.length ?? 0));
  const view = viewOf(bytes);
  const { uncertainFrom = 0, certainTo = 0, snapshotLost = 0 } = unsettled ?? {};
  bytes.set(numbers(previousId, compacted.index, compacted.term, commitHint, hardState?.sequence ?? 0));
  bytes.set(numbers(uncertainFrom, certainTo, snapshotLost), 40);
  view.setUint32(64, previousEnd, true);
  view.setUint32(68, hardState?.bytes.length ?? 0, true);
  view.setUint32(72, openingEnd, true);
  // Bit 0 says that there is unsettled corruption, and bit 1 that the hard state is suspect.
  view.setUint8(76, unsettled === undefined ? 0 : unsettled.isHardStateSuspect ? 3 : 1);
  if (hardState !== undefined) bytes.set(hardState.bytes, startBytes);
  return bytes;
}

/** Returns undefined if the payload is too short, which only a different format version or a bug can cause. */
export function decodeStart(payload: Uint8Array): StartRecord | undefined {
  if (payload.length < startBytes) return undefined;
  const view = viewOf(payload);
  const sequence = getUint53(view, 32);
  const end = startBytes + view.getUint32(68, true);
  if (end > payload.length) return undefined;
  const flags = view.getUint8(76);
  return {
    previousId: getUint53(view, 0),
    previousEnd: view.getUint32(64, true),
    openingEnd: view.getUint32(72, true),
    compacted: { index: getUint53(view, 8), term: getUint53(view, 16) },
    commitHint: getUint53(view, 24),
    hardState: sequence === 0 ? undefined : { sequence, bytes: payload.slice(startBytes, end) },
    unsettled:
      (flags & 1) === 0
        ? undefined
        : {
            uncertainFrom: getUint53(view, 40),
            certainTo: getUint53(view, 48),
            isHardStateSuspect: (flags & 2) !== 0,
            snapshotLost: getUint53(view, 56),
          },
  };
}
