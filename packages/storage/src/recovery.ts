import type { Disk, Logger } from '@grp/core';
import { frameBytes, frameHeaderBytes, frameTypes, readFrame, viewOf } from './frame.ts';
import { LogImage } from './log-image.ts';
import { Scan, type ScanTail } from './scan.ts';
import {
  decodeSegmentHeader,
  decodeStart,
  formatVersion,
  segmentHeaderBytes,
  segmentIdOf,
  segmentName,
  startBytes,
  type SegmentFile,
  type StartRecord,
  type Unsettled,
} from './segment.ts';
import { hardStateBytesMax } from './config.ts';
import { storageError } from './errors.ts';
import type { StateFile, StateFound } from './state-file.ts';
import type { Damage, DamageSites, Recovered, SnapshotInfo } from './types.ts';

/** Everything that was found in a log's directory. */
export interface RecoveredLog {
  readonly image: LogImage;
  /** Segments in use, oldest first. */
  readonly segments: readonly SegmentFile[];
  /** The end of the frames in each segment, by id. Later bytes do not count. */
  readonly ends: ReadonlyMap<number, number>;
  /** Files without entries, which were prepared or are no longer needed. */
  readonly spares: readonly SegmentFile[];
  /** The end of the last valid frame, and its batch. */
  readonly tail: ScanTail;
  /**
   * The location after which the log continues. Everything before it is synced, and everything after it must be written
   * again.
   */
  readonly previous: PreviousSegment;
  /** Ids up to here may have been used. */
  readonly idMax: number;
  readonly sites: DamageSites;
  /** Whether the file `lostEndFile` exists. */
  readonly isEndMarked: boolean;
}

/**
 * An empty file that stays until the corruption is settled. Once the log has continued in a new segment, nothing else
 * tells a lost end from a torn write.
 */
export function lostEndFile(folder: string): string {
  return `${folder}/lost-end`;
}

export interface RecoverOptions {
  readonly disk: Disk;
  readonly folder: string;
  readonly logger: Logger;
  readonly state: StateFile;
  readonly snapshot: {
    readonly info: SnapshotInfo | undefined;
    readonly lost: number | undefined;
    readonly damaged: readonly string[];
  };
}

/** The previous segment, as the next one stores it. */
export interface PreviousSegment {
  /** 0: none. */
  readonly id: number;
  readonly end: number;
}

/** A segment file by its first bytes. */
interface Candidate extends SegmentFile {
  readonly declaredBytes: number | undefined;
  /** Undefined: the segment has no frames, or this one is corrupt. */
  readonly start: StartRecord | undefined;
  /** Whether its first batch is complete. */
  readonly isBegun: boolean;
  /** Whether it was prepared and never written. */
  readonly isPristine: boolean;
}

/**
 * Reads the log and finds its corruption. Changes nothing on disk.
 *
 * Invariant: the end of the log counts as certain only if the frames, the segment files and the state file agree on it.
 * Example: the frames end cleanly after entry 7, but the state file says that more was synced. Then the log is uncertain
 * from entry 8 on, which may have been acknowledged.
 * @throws GrpError STORAGE_NEWER, and errors of the disk
 */
export async function recover(options: RecoverOptions): Promise<RecoveredLog> {
  const { disk, folder, logger, state, snapshot } = options;
  const files = await disk.list(`${folder}/`);
  const found = await state.read(files);
  const activeId = found.record?.activeId ?? 0;
  const candidates = await readCandidates(disk, folder, files);
  const { used, unused } = sortOut(candidates, activeId);
  const { image, scan, ends } = await scanSegments(disk, used);
  const { tail, isSealed, damageCount } = scan;

  const isShort = endsEarly(tail, used, found, image.index.last);
  const isUncertain = isShort || scan.isUncertain || lacksSuccessor({ used, unused, isSealed, found });
  judge(image, { found, snapshot, isUncertain });

  const isEndMarked = files.includes(lostEndFile(folder));
  const sites = sitesOf(options, { scan, image, used, activeId, isShort, isEndMarked });
  noteLostLast(image, found, sites);
  if (damageCount > 0 || isUncertain) {
    logger.log('warn', 'storage.damage', { folder, damageCount, isUncertain, files: sites.files.join(' ') });
  }

  const spares = [...unused, ...(await readSpares(disk, folder, files))];
  const idMax = Math.max(activeId, ...candidates.map(({ id }) => id));
  return { image, segments: used, ends, spares, tail, previous: previousOf(tail, used), idMax, sites, isEndMarked };
}

// Each segment names the one before it, and says where that one ends. So only the newest has to find its end itself.
async function scanSegments(disk: Disk, used: readonly Candidate[]) {
  const image = new LogImage();
  const scan = new Scan(disk, image);
  const ends = new Map<number, number>();
  for (const [position, segment] of used.entries()) {
    const before = used[position - 1];
    const previousId = segment.start?.previousId ?? 0;
    if (before !== undefined && previousId > before.id) scan.missing(previousId);

    const successor = used.find(({ start }) => start?.previousId === segment.id);
    const end = successor?.start?.previousEnd;
    await scan.read({ ...segment, end, isLast: position === used.length - 1 });
    if (end !== undefined) ends.set(segment.id, end);
  }
  if (!ends.has(scan.tail.segment)) ends.set(scan.tail.segment, scan.tail.end + frameHeaderBytes);
  return { image, scan, ends };
}

// If the last entries or their terms are gone, only the state file knows how far the log went.
function noteLostLast(image: LogImage, { record }: StateFound, { isEndLost }: DamageSites): void {
  if (record === undefined || record.syncedLast.index === 0) return;
  if (isEndLost || image.last.term === 0) image.lostLast = record.syncedLast;
}

async function readSpares(disk: Disk, folder: string, files: readonly string[]): Promise<readonly SegmentFile[]> {
  const spares: SegmentFile[] = [];
  for (const file of files) {
    const id = segmentIdOf(folder, file, 'spare');
    if (id !== undefined) spares.push({ id, file, sizeBytes: await disk.size(file) });
  }
  return spares;
}

interface Traces {
  readonly scan: Scan;
  readonly image: LogImage;
  readonly used: readonly Candidate[];
  /** The newest segment with a synced batch, as far as the state file knows. */
  readonly activeId: number;
  /** Whether synced frames are missing at the end of that segment. */
  readonly isShort: boolean;
  readonly isEndMarked: boolean;
}

function sitesOf({ folder, snapshot }: RecoverOptions, traces: Traces): DamageSites {
  const { scan, image, isShort, isEndMarked } = traces;
  const { snapshotLost = 0, uncertainFrom = 0 } = image.unsettled ?? {};
  const files = [...damagedSegments(traces).map((id) => segmentName(folder, id)), ...snapshot.damaged];
  if (snapshotLost > 0 && snapshot.damaged.length === 0) files.push(`${folder}/*.snapshot`);

  const isMoreThanTorn = isActiveMissing(traces) || isShort || scan.isCut || isEndMarked;
  return { files, isEndLost: uncertainFrom > 0 && isMoreThanTorn };
}

function damagedSegments(traces: Traces): readonly number[] {
  const { scan, image, used, activeId, isShort } = traces;
  const ids = [...scan.damagedIds];
  if (isActiveMissing(traces) || (isShort && !ids.includes(activeId))) ids.push(activeId);
  if (ids.length > 0 || image.index.holeCount === 0) return ids;

  // Entries are missing although all segments are whole, so they were in the one before the first.
  const previousId = used[0]?.start?.previousId ?? 0;
  return previousId > 0 ? [previousId] : [];
}

function isActiveMissing({ used, activeId }: Traces): boolean {
  return activeId > (used.at(-1)?.id ?? 0);
}

// The last batch is written again in the next segment. If a segment contains nothing else, it is not needed.
function previousOf({ segment, batchStart }: ScanTail, used: readonly Candidate[]): PreviousSegment {
  if (segment === 0) return { id: 0, end: 0 };
  const start = batchStart === segmentHeaderBytes ? used.find(({ id }) => id === segment)?.start : undefined;
  return start === undefined ? { id: segment, end: batchStart } : { id: start.previousId, end: start.previousEnd };
}

/** Creates the result for the caller. */
export function describe(image: LogImage, snapshot: SnapshotInfo | undefined): Recovered {
  const { index, compacted, hardState, commitHint } = image;
  return {
    firstIndex: index.first,
    lastIndex: index.last,
    compacted,
    hardState: hardState?.bytes,
    commitHint: Math.min(commitHint, index.last),
    snapshot,
    damage: damageOf(image),
  };
}

export function damageOf({ index, unsettled, commitHint, compacted }: LogImage): Damage | undefined {
  const corrupt = index.holes();
  if (corrupt.length === 0 && unsettled === undefined) return undefined;
  return {
    corrupt,
    uncertainFrom: unsettled === undefined || unsettled.uncertainFrom === 0 ? undefined : unsettled.uncertainFrom,
    certainTo: Math.max(compacted.index, Math.min(index.last, unsettled?.certainTo ?? commitHint)),
    hardState: unsettled?.isHardStateSuspect === true ? 'suspect' : 'intact',
    snapshotLost: unsettled === undefined || unsettled.snapshotLost === 0 ? undefined : unsettled.snapshotLost,
  };
}

async function readCandidates(disk: Disk, folder: string, files: readonly string[]): Promise<readonly Candidate[]> {
  const candidates: Candidate[] = [];
  for (const file of files) {
    const id = segmentIdOf(folder, file, 'seg');
    if (id === undefined) continue;
    const sizeBytes = await disk.size(file);
    const headBytes = segmentHeaderBytes + frameHeaderBytes + startBytes + hardStateBytesMax;
    const bytes = await disk.read(file, 0, Math.min(sizeBytes, headBytes));
    const header = decodeSegmentHeader(bytes);
    if (header !== undefined && header.version > formatVersion) {
      throw storageError('STORAGE_NEWER', { context: { file, version: header.version, known: formatVersion } });
    }
    const isOwn = header?.id === id;
    const start = readStart(bytes, id);
    candidates.push({
      id,
      file,
      sizeBytes,
      declaredBytes: isOwn ? header.sizeBytes : undefined,
      start,
      isBegun: start !== undefined && (await isOpeningWhole(disk, id, file, start.openingEnd)),
      isPristine: isOwn && bytes.subarray(segmentHeaderBytes, segmentHeaderBytes + 64).every((byte) => byte === 0),
    });
  }
  return candidates.toSorted((a, b) => a.id - b.id);
}

function readStart(bytes: Uint8Array, id: number): StartRecord | undefined {
  const frame = readFrame(viewOf(bytes), bytes, segmentHeaderBytes, id);
  return frame?.type === frameTypes.start ? decodeStart(frame.payload) : undefined;
}

async function isOpeningWhole(disk: Disk, id: number, file: string, end: number): Promise<boolean> {
  const bytes = await disk.read(file, 0, end);
  const view = viewOf(bytes);
  for (let at = segmentHeaderBytes; at < end;) {
    const frame = readFrame(view, bytes, at, id);
    if (frame === undefined) return false;
    at += frameBytes(frame.payload.length);
  }
  return true;
}

// A segment is in use if its first batch is complete, or if another segment or the state file names it.
function sortOut(candidates: readonly Candidate[], activeId: number): { used: Candidate[]; unused: Candidate[] } {
  const named = new Set(candidates.filter(({ isBegun }) => isBegun).map(({ start }) => start?.previousId));
  if (activeId > 0) named.add(activeId);
  // Segments of a start that wrote nothing else are skipped by the next start.
  const isPassedOver = (id: number): boolean =>
    candidates.some((later) => later.isBegun && later.id > id && (later.start?.previousId ?? id) < id);
  const isUsed = ({ id, isBegun }: Candidate): boolean => (isBegun || named.has(id)) && !isPassedOver(id);
  const used = candidates.filter((candidate) => isUsed(candidate));
  return { used, unused: candidates.filter((candidate) => !isUsed(candidate)) };
}

// Whether the newest segment ends before the place up to which it was synced. A note about an older segment says nothing,
// because the next start, perhaps of an older release, has decided where that one ends.
function endsEarly(tail: ScanTail, used: readonly Candidate[], { record }: StateFound, lastIndex: number): boolean {
  if (record === undefined || record.activeId !== used.at(-1)?.id) return false;
  if (tail.segment === record.activeId) return tail.end < record.syncedEnd;
  return record.syncedEnd > 0 || lastIndex < record.syncedLast.index;
}

interface Ending {
  readonly used: readonly Candidate[];
  readonly unused: readonly Candidate[];
  readonly isSealed: boolean;
  readonly found: StateFound;
}

// Whether there may have been another segment after the last readable one.
function lacksSuccessor({ used, unused, isSealed, found }: Ending): boolean {
  const last = used.at(-1)?.id ?? 0;
  if ((found.record?.activeId ?? 0) > last) return true;
  const later = unused.filter(({ id }) => id > last);
  // Without the state file, it is unknown whether an incomplete start frame is corrupt.
  if (!found.isWhole && later.some(({ isPristine, start }) => !isPristine && start !== undefined)) return true;
  return isSealed && later[0]?.isPristine !== true;
}

interface Evidence {
  readonly found: StateFound;
  readonly snapshot: RecoverOptions['snapshot'];
  readonly isUncertain: boolean;
}

// Combines the data of the frames, the state file and the snapshot.
function judge(image: LogImage, { found, snapshot, isUncertain }: Evidence): void {
  const { info, lost } = snapshot;
  findFront(image, found, info);
  if (isUncertain) noteUncertainEnd(image);
  mergeHardState(image, found);
  if (info !== undefined && needsSnapshot(image, info)) image.startAfter(info);
  const missing = Math.max(lost ?? 0, image.compacted.index);
  if (missing > (info?.index ?? 0)) noteLostSnapshot(image, missing);
  image.unsettled = normalized(image.unsettled, image);
}

// Entries before the first one are compacted, or in the snapshot, or else corrupt.
function findFront(image: LogImage, { record }: StateFound, snapshot: SnapshotInfo | undefined): void {
  if (record !== undefined && record.compacted.index > image.compacted.index) image.startAfter(record.compacted);
  const hasGap = image.index.first > image.compacted.index + 1;
  if (hasGap && snapshot !== undefined && snapshot.index >= image.index.first - 1) image.startAfter(snapshot);
  image.completeFront(snapshot);
}

function mergeHardState(image: LogImage, { record, isWhole }: StateFound): void {
  if ((record?.hardState?.sequence ?? 0) > (image.hardState?.sequence ?? 0)) image.hardState = record?.hardState;
  // An intact state file has every acknowledged hard state.
  if (isWhole && image.unsettled !== undefined) image.unsettled = { ...image.unsettled, isHardStateSuspect: false };
}

// Whether entries are missing that the snapshot replaces.
function needsSnapshot(image: LogImage, snapshot: SnapshotInfo): boolean {
  if (snapshot.index <= image.compacted.index) return false;
  if (image.index.last < snapshot.index) return true;
  const term = image.term(snapshot.index);
  const isDamagedBelow = image.index.holes().some(({ from }) => from <= snapshot.index);
  return isDamagedBelow || (term !== 0 && term !== snapshot.term);
}

function noteUncertainEnd(image: LogImage): void {
  const { unsettled, commitHint, index } = image;
  const from = index.last + 1;
  image.unsettled = {
    uncertainFrom:
      unsettled === undefined || unsettled.uncertainFrom === 0 ? from : Math.min(from, unsettled.uncertainFrom),
    certainTo: unsettled === undefined ? commitHint : Math.min(commitHint, unsettled.certainTo),
    isHardStateSuspect: true,
    snapshotLost: unsettled?.snapshotLost ?? 0,
  };
}

function noteLostSnapshot(image: LogImage, lost: number): void {
  const known = image.unsettled ?? { uncertainFrom: 0, certainTo: image.commitHint, isHardStateSuspect: false };
  image.unsettled = { ...known, snapshotLost: lost };
}

// Returns undefined if nothing is unresolved. The uncertain part starts after the snapshot.
function normalized(unsettled: Unsettled | undefined, { compacted }: LogImage): Unsettled | undefined {
  if (unsettled === undefined) return undefined;
  const { uncertainFrom, isHardStateSuspect, snapshotLost } = unsettled;
  if (uncertainFrom === 0 && !isHardStateSuspect && snapshotLost === 0) return undefined;
  return uncertainFrom === 0
    ? unsettled
    : { ...unsettled, uncertainFrom: Math.max(uncertainFrom, compacted.index + 1) };
}
