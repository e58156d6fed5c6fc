import type { Disk } from '@grp/core';
import {
  frameHeaderBytes,
  frameTypes,
  isPayloadWhole,
  isTerminator,
  readHeader,
  viewOf,
  type FrameHeader,
} from './frame.ts';
import type { LogImage } from './log-image.ts';
import { segmentHeaderBytes } from './segment.ts';
import type { LogPoint } from './types.ts';

const windowBytes = 1_048_576;
/** A longer gap could contain more truncations and repairs than the epoch can count. */
const epochGapBytes = 255 * frameHeaderBytes;

/** One segment to be read. */
export interface ScanSource {
  readonly id: number;
  readonly file: string;
  /** The current size of the file, which may have been shortened. */
  readonly sizeBytes: number;
  /** The size from its header; undefined: the header is corrupt. */
  readonly declaredBytes: number | undefined;
  /** The end of this segment according to a later one; undefined: unknown. */
  readonly end: number | undefined;
  readonly isLast: boolean;
}

/** A corrupt part, and its known data. */
interface Gap {
  readonly from: number;
  readonly segment: number;
  bytes: number;
  /** Frames with a valid header. */
  readonly lost: FrameHeader[];
  /** Whether a part has no valid headers. */
  isUnknown: boolean;
  /** The checksum that the next frame must contain, if the last frame in the gap is known. */
  chain: number | undefined;
}

interface WholeFrame {
  readonly header: FrameHeader;
  readonly segment: number;
  readonly at: number;
  readonly payload: Uint8Array;
}

/** The end of a log. */
export interface ScanTail {
  /** 0: there is none. */
  readonly segment: number;
  readonly end: number;
  /** The start of the last frame's batch, which may not have been synced. */
  readonly batchStart: number;
  /** The checksum of the last frame before that batch. */
  readonly chain: number;
  readonly epoch: number;
}

/** Reads the frames of all segments into an image of the log. */
export class Scan {
  readonly #disk: Disk;
  readonly #image: LogImage;
  /** Gaps, and valid frames after them, that may not have been synced. Starts with a gap. */
  #open: (Gap | WholeFrame)[] = [];
  /** The checksum that the next frame must contain; undefined after an unknown part. */
  #chain: number | undefined;
  /** The end of the last valid frame, after all segments were read. */
  tail: ScanTail = { segment: 0, end: segmentHeaderBytes, batchStart: segmentHeaderBytes, chain: 0, epoch: 0 };
  /** Whether the last read segment says that another one follows. */
  isSealed = false;
  /** Whether the last read segment is shorter than it was made. */
  isCut = false;
  /** The segments with a corrupt or incomplete part. */
  readonly damagedIds = new Set<number>();
  /** The number of corrupt parts that were synced before. */
  damageCount = 0;

  constructor(disk: Disk, image: LogImage) {
    this.#disk = disk;
    this.#image = image;
  }

  /** Whether the end is incomplete, so that entries may be missing. */
  get isUncertain(): boolean {
    return this.isCut || this.#open.length > 0;
  }

  /** A segment is missing. */
  missing(id: number): void {
    this.#lose({ segment: id, from: segmentHeaderBytes, to: segmentHeaderBytes + epochGapBytes + 1 });
  }

  async read(source: ScanSource): Promise<void> {
    this.isSealed = false;
    const { id, end } = source;
    const limit = Math.min(end ?? source.sizeBytes, source.sizeBytes);
    const window = new Window(this.#disk, source);
    let at = segmentHeaderBytes;
    while (at < limit && !this.isSealed) {
      await window.cover(at, frameHeaderBytes);
      const header = window.header(at);
      if (header === undefined) {
        const isEnd = end === undefined && window.isTerminator(at);
        const next = await window.find(at + 8, limit);
        if (next !== undefined || !isEnd) this.#lose({ segment: id, from: at, to: next ?? limit });
        if (next === undefined) break;
        at = next;
        continue;
      }
      const bytes = frameHeaderBytes + header.paddedBytes;
      await window.cover(at, bytes);
      if (window.isWhole(at, header)) {
        this.#take(source, { header, segment: id, at, payload: window.payload(at, header) });
      } else this.#lose({ segment: id, from: at, to: at + bytes }, header);
      at += bytes;
    }
    this.#finish(source, at);
  }

  // A valid frame of a later batch proves that the gap was synced before, so it is corrupt. A frame of the same batch
  // proves nothing, because the batch may just be incomplete.
  #take(source: ScanSource, frame: WholeFrame): void {
    const [gap] = this.#open as [Gap | undefined];
    const isProof =
      gap === undefined ||
      source.end !== undefined ||
      gap.segment !== frame.segment ||
      frame.header.batchStart > gap.from;
    if (!isProof) {
      this.#open.push({
        ...frame,
        payload: frame.header.type === frameTypes.entry ? noPayload : frame.payload.slice(),
      });
      return;
    }
    for (const [position, item] of this.#open.entries()) {
      const next = this.#open[position + 1] ?? frame;
      if ('header' in item) this.#accept(item);
      else this.#cross(item, 'header' in next ? next.header.epoch : frame.header.epoch);
    }
    this.#open = [];
    this.#accept(frame);
  }

  #accept({ header, segment, at, payload }: WholeFrame): void {
    const { type, epoch, crc, batchStart } = header;
    if (this.#chain !== undefined && header.previous !== this.#chain) {
      this.#cross({ from: at, segment, bytes: 0, lost: [], isUnknown: true, chain: undefined }, epoch);
    }
    const bytes = frameHeaderBytes + header.paddedBytes;
    this.#image.apply({ ...header, payload }, { segment, offset: at, bytes });
    this.#chain = crc;
    const isSameBatch = this.tail.segment === segment && this.tail.batchStart === batchStart;
    const chain = isSameBatch ? this.tail.chain : header.previous;
    this.tail = { segment, end: at + bytes, batchStart, chain, epoch };
    if (type === frameTypes.seal) this.isSealed = true;
  }

  #lose(
    location: { readonly segment: number; readonly from: number; readonly to: number },
    header?: FrameHeader,
  ): void {
    const { segment, from, to } = location;
    this.damagedIds.add(segment);
    let gap = this.#open.at(-1);
    if (gap === undefined || 'header' in gap) {
      gap = { from, segment, bytes: 0, lost: [], isUnknown: false, chain: undefined };
      this.#open.push(gap);
    }
    gap.bytes += to - from;
    if (header === undefined) gap.isUnknown = true;
    else gap.lost.push(header);
    gap.chain = header?.crc;
  }

  // The content of a gap was synced before, so it is corrupt.
  #cross({ lost, isUnknown, bytes, chain }: Gap, epochAfter: number): void {
    this.damageCount++;
    for (const header of lost) {
      if (header.type === frameTypes.entry) this.#image.applyLost(pointOf(header));
      else if (header.type === frameTypes.repair) this.#image.applyLostRepair(pointOf(header));
      else if (header.type === frameTypes.truncate || header.type === frameTypes.reset) {
        this.#image.apply({ ...header, payload: noPayload }, { segment: 0, offset: 0, bytes: 0 });
      }
    }
    const isBegun = this.tail.segment > 0;
    const isRewriteLost = isUnknown && (bytes > epochGapBytes || (isBegun && this.tail.epoch !== epochAfter));
    if (isRewriteLost) this.#image.distrustUncommitted();
    if (isUnknown || lost.some(({ type }) => type === frameTypes.hardState)) this.#image.distrustHardState();
    this.#chain = chain;
  }

  #finish({ id, end, sizeBytes, declaredBytes = sizeBytes, isLast }: ScanSource, at: number): void {
    // If the end of a segment is known, all bytes up to it must exist. If not, no segment follows.
    if (end !== undefined && at < end) this.#lose({ segment: id, from: at, to: end });
    if (end === undefined && !isLast && !this.isSealed) this.#lose({ segment: id, from: at, to: at });
    this.isCut = isLast && !this.isSealed && (at >= sizeBytes || sizeBytes < declaredBytes);
    if (this.isCut) this.damagedIds.add(id);
  }
}

const noPayload = new Uint8Array(0);

function pointOf({ index, term }: FrameHeader): LogPoint {
  return { index, term };
}

/** A part of a segment file in memory, which moves forward. */
class Window {
  readonly #disk: Disk;
  readonly #source: ScanSource;
  #from = 0;
  #bytes: Uint8Array = new Uint8Array(0);
  #view = viewOf(this.#bytes);

  constructor(disk: Disk, source: ScanSource) {
    this.#disk = disk;
    this.#source = source;
  }

  /** Reads these bytes into memory, as far as the file has them. */
  async cover(at: number, lengthBytes: number): Promise<void> {
    if (at >= this.#from && at + lengthBytes <= this.#from + this.#bytes.length) return;
    const { file, sizeBytes } = this.#source;
    if (at >= this.#from && this.#from + this.#bytes.length >= sizeBytes && this.#bytes.length > 0) return;
    const wanted = Math.max(windowBytes, lengthBytes);
    this.#bytes = await this.#disk.read(file, at, Math.min(wanted, sizeBytes - at));
    this.#from = at;
    this.#view = viewOf(this.#bytes);
  }

  header(at: number): FrameHeader | undefined {
    return readHeader(this.#view, this.#bytes, at - this.#from, this.#source.id);
  }

  isWhole(at: number, header: FrameHeader): boolean {
    const start = at - this.#from;
    if (start + frameHeaderBytes + header.paddedBytes > this.#bytes.length) return false;
    return isPayloadWhole(this.#bytes, start, header);
  }

  payload(at: number, header: FrameHeader): Uint8Array {
    const start = at - this.#from + frameHeaderBytes;
    return this.#bytes.subarray(start, start + header.lengthBytes);
  }

  isTerminator(at: number): boolean {
    return isTerminator(this.#bytes, at - this.#from);
  }

  /** Finds the next valid header. */
  async find(from: number, limit: number): Promise<number | undefined> {
    let at = from;
    while (at + frameHeaderBytes <= limit) {
      await this.cover(at, frameHeaderBytes);
      const last = Math.min(limit, this.#from + this.#bytes.length) - frameHeaderBytes;
      if (last < at) return undefined; // the file is shorter than its header says
      for (; at <= last; at += 8) if (this.header(at) !== undefined) return at;
    }
    return undefined;
  }
}
