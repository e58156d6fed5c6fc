import { crc32 } from '@grp/core/wire';
import { getUint53, numbers, viewOf } from './frame.ts';
import type { LogPoint } from './types.ts';

/** The format version of all files in a log's directory. PROTOCOL.md describes how the next version can read this one. */
export const formatVersion = 1;
export const segmentHeaderBytes = 64;
const magic = 0x474f_4c47; // "GLOG"

/** A file of the log. Ids increase and are never reused. */
export interface SegmentFile {
  readonly id: number;
  readonly file: string;
  /** The size of the file, which is filled with zeros at first. */
  readonly sizeBytes: number;
}

/** `spare`: it waits to be reused. */
export type SegmentKind = 'seg' | 'spare';

export function segmentName(folder: string, id: number, kind: SegmentKind = 'seg'): string {
  return `${folder}/${String(id).padStart(12, '0')}.${kind}`;
}

/** The id in the name of a file of this kind; undefined for other files. */
export function segmentIdOf(folder: string, file: string, kind: SegmentKind): number | undefined {
  const [id = '', ending] = file.slice(folder.length + 1).split('.');
  return /^\d{12}$/.test(id) && ending === kind ? Number(id) : undefined;
}

/** Encodes a new header, followed by the terminator, because the segment is empty. */
export function encodeSegmentHeader({ id, sizeBytes }: SegmentFile): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes + 64);
  const view = viewOf(bytes);
  view.setUint32(0, magic, true);
  view.setUint32(4, formatVersion, true);
  bytes.set(numbers(id, sizeBytes), 8);
  view.setUint32(60, crc32(bytes, 0, 60), true);
  return bytes;
}

/** Undefined: the header is corrupt or incomplete. */
export function decodeSegmentHeader(
  bytes: Uint8Array,
): { readonly version: number; readonly id: number; readonly sizeBytes: number } | undefined {
  if (bytes.length < segmentHeaderBytes) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(0, true) !== magic || view.getUint32(60, true) !== crc32(bytes, 0, 60)) return undefined;
  return { version: view.getUint32(4, true), id: getUint53(view, 8), sizeBytes: getUint53(view, 16) };
}

/** The data in a start frame, which repeat those of older segments, so that these can be removed. */
export interface StartRecord {
  /** The previous segment (0: none), its end, and the checksum of its last frame. */
  readonly previousId: number;
  readonly previousEnd: number;
  /**
   * If this segment was started after a restart: the end of the frames that were copied from the previous one. The
   * segment counts only if all of them are valid.
   */
  readonly openingEnd: number;
  readonly compacted: LogPoint;
  readonly commitHint: number;
  readonly hardState: HardStateCopy | undefined;
  readonly unsettled: Unsettled | undefined;
}

export interface HardStateCopy {
  /** Counts the hard states of this log. */
  readonly sequence: number;
  readonly bytes: Uint8Array;
}

/** Unresolved corruption that later starts must know. */
export interface Unsettled {
  /** 0: the end was complete. */
  readonly uncertainFrom: number;
  readonly certainTo: number;
  readonly isHardStateSuspect: boolean;
  /** 0: none. */
  readonly snapshotLost: number;
}

/** Bytes in the payload of a start frame before the hard state. */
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
  view.setUint8(76, unsettled === undefined ? 0 : unsettled.isHardStateSuspect ? 3 : 1);
  if (hardState !== undefined) bytes.set(hardState.bytes, startBytes);
  return bytes;
}

/** Undefined: it is too short, because of another version or a bug. */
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
