// Rebuilds the state of a log from its directory, and determines what may have been lost. `openLog` and `inspectLog`
// call `recover`, which only reads. PROTOCOL.md describes the files and lists the rules under "Reading".
//
// A log is a chain of preallocated files ("segments"), which hold one checksummed record ("frame") for each change.
// Frames are written in "batches", with one sync each. A segment begins with a "start frame", which links to the
// previous segment and says where that one ends. A full segment is "sealed" by a final frame, and the log continues in
// an empty segment that was "prepared" in advance. A separate "state file" records how far the log was synced, and has
// a second copy of the "hard state" (such as Raft's term and vote).
//
// Recovery cannot trust that the last batch is on disk: if its sync failed, it may exist only in the operating system's
// cache. So each restart begins a new segment, copies that batch's entries into it, and links to the offset at which
// the batch started. The start frame and the copies are the segment's "opening". For example:
//
//   segment 4:  start | batch A | batch B (ignored from now on)
//   segment 5:  start (previous: 4, which ends after A) + copies from B | batch C | ...
//
// Recovery has four steps:
// 1. Read the state file and the head of each segment file, and decide which segments belong to the log.
// 2. Replay the frames of those segments into a `LogImage`, the log's in-memory state (scan.ts).
// 3. Decide whether the end of the log is certain.
// 4. Reconcile the image with the state file and the latest snapshot.
//
// Damage to entries is reported in one of three ways:
// - Entries are "corrupt" if later data proves that they existed, but they cannot be read.
// - The end is "uncertain" if acknowledged entries may be missing from it. A write that was torn by a power cut is
//   enough to cause this, because it looks the same as a last batch that was synced and then damaged.
// - An uncertain end is also "lost" if no power cut can explain it, for example if the newest segment is missing.
//
// Recovery does not fix any of this. The damage stays "unsettled" until the log's user has restored the data from other
// servers and called `Log.settle`.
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
  /** The offset at which each segment's data ends, by id. Any bytes after it are ignored. */
  readonly ends: ReadonlyMap<number, number>;
  /**
   * Files that are not part of the log and can be reused: prepared segments, and segments that are no longer needed.
   */
  readonly spares: readonly SegmentFile[];
  /** The last frame that was replayed, and its batch. */
  readonly tail: ScanTail;
  /** The point to which the next segment will link, just before the last batch. Everything up to it is synced. */
  readonly previous: PreviousSegment;
  /**
   * The highest id of a segment, of a spare file, or in the state file. New segments must get higher ids. Otherwise, a
   * segment that is recycled could replace the spare file with its id, and leave one file less for restarts.
   */
  readonly idMax: number;
  /** The damaged files, and whether the end of the log is lost. */
  readonly sites: DamageSites;
  /** Whether the file `lostEndFile` exists. */
  readonly isEndMarked: boolean;
}

/**
 * Returns the name of an empty marker file that exists from the discovery of a lost end until the damage is settled.
 * Once the log has continued in a new segment, nothing else would distinguish a lost end from a torn write.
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
    /** The newest valid snapshot. */
    readonly info: SnapshotInfo | undefined;
    /** The index of a corrupt snapshot that is newer than `info`. */
    readonly lost: number | undefined;
    /** The files of corrupt snapshots. */
    readonly damaged: readonly string[];
  };
}

/** The link from a segment's start frame to the previous segment and the offset at which that segment ends. */
export interface PreviousSegment {
  /** 0 if there is no previous segment. */
  readonly id: number;
  readonly end: number;
}

/** A segment file that may or may not belong to the log, with what its first bytes reveal. */
interface Candidate extends SegmentFile {
  /** The size according to the header, or undefined if the header is corrupt or has a different id. */
  readonly declaredBytes: number | undefined;
  /** The content of the start frame, or undefined if that frame is absent or corrupt. */
  readonly start: StartRecord | undefined;
  /** Whether all frames of the segment's opening are valid. */
  readonly isBegun: boolean;
  /** Whether the segment was prepared, but no frame was ever written to it. */
  readonly isPristine: boolean;
}

/**
 * Reads the log and finds any corruption, without changing anything on disk.
 *
 * Invariant: the end of the log is treated as certain only if the frames, the segment files and the state file all
 * agree on it. For example, if the frames end cleanly after entry 7 but the state file says that more was synced, the
 * log is uncertain from entry 8 on, because that entry may have been acknowledged.
 * @throws GrpError STORAGE_NEWER, and errors of the disk
 */
export async function recover(options: RecoverOptions): Promise<RecoveredLog> {
  const { disk, folder, logger, state, snapshot } = options;
  const files = await disk.list(`${folder}/`);
  const found = await state.read(files);
  // The newest segment with a synced batch according to the state file, or 0 if the file has no valid record.
  const activeId = found.record?.activeId ?? 0;
  const candidates = await readCandidates(disk, folder, files);
  const { used, unused } = partitionByUse(candidates, activeId);

  const { image, scan, ends } = await scanSegments(disk, used);
  const { tail, isSealed, damageCount } = scan;

  const isShort = endsEarly(tail, used, found, image.index.last);
  const isUncertain = isShort || scan.isUncertain || lacksSuccessor({ used, unused, isSealed, found });
  reconcile(image, { found, snapshot, isUncertain });

  const isEndMarked = files.includes(lostEndFile(folder));
  const sites = locateDamage(options, { scan, image, used, activeId, isShort, isEndMarked });
  noteLostLast(image, found, sites);
  if (damageCount > 0 || isUncertain) {
    logger.log('warn', 'storage.damage', { folder, damageCount, isUncertain, files: sites.files.join(' ') });
  }

  const spares = [...unused, ...(await readSpares(disk, folder, files))];
  const idMax = Math.max(activeId, ...[...candidates, ...spares].map(({ id }) => id));
  return { image, segments: used, ends, spares, tail, previous: previousOf(tail, used), idMax, sites, isEndMarked };
}

// Replays the segments in order. Each start frame names the previous segment and says where it ends. This reveals
// missing segments, and normally leaves only the newest segment's end to be found by scanning.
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
  // No later segment says where the last one ends. Its end includes the zeros that terminate its frames.
  if (!ends.has(scan.tail.segment)) ends.set(scan.tail.segment, scan.tail.end + frameHeaderBytes);
  return { image, scan, ends };
}

// Sets `lostLast` to the last entry that is known to have been synced, if the end is lost or corruption has made the
// last term unknown (0). Only the state file then knows how far the log reached. Index 0 there means unknown.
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

interface DamageFindings {
  readonly scan: Scan;
  readonly image: LogImage;
  readonly used: readonly Candidate[];
  /** The newest segment with a synced batch, as far as the state file knows. */
  readonly activeId: number;
  /** Whether synced frames are missing at the end of that segment. */
  readonly isShort: boolean;
  readonly isEndMarked: boolean;
}

// Lists the damaged files, and decides whether an uncertain end is also lost.
function locateDamage({ folder, snapshot }: RecoverOptions, findings: DamageFindings): DamageSites {
  const { scan, image, isShort, isEndMarked } = findings;
  const { snapshotLost = 0, uncertainFrom = 0 } = image.unsettled ?? {};
  const files = [...damagedSegments(findings).map((id) => segmentName(folder, id)), ...snapshot.damaged];
  // A snapshot is missing altogether, so there is no file name to report.
  if (snapshotLost > 0 && snapshot.damaged.length === 0) files.push(`${folder}/*.snapshot`);

  // A power cut tears only the last write. It cannot remove the newest segment, undo synced frames (`isShort`) or
  // truncate the file (`isCut`). The marker file says that an earlier recovery has seen one of these.
  const isBeyondPowerCut = isActiveMissing(findings) || isShort || scan.isCut || isEndMarked;
  return { files, isEndLost: uncertainFrom > 0 && isBeyondPowerCut };
}

function damagedSegments(findings: DamageFindings): readonly number[] {
  const { scan, image, used, activeId, isShort } = findings;
  const ids = [...scan.damagedIds];
  if (isActiveMissing(findings) || (isShort && !ids.includes(activeId))) ids.push(activeId);
  if (ids.length > 0 || image.index.holeCount === 0) return ids;

  // Entries are missing although all segments are intact, so they must have been in the predecessor of the oldest one.
  const previousId = used[0]?.start?.previousId ?? 0;
  return previousId > 0 ? [previousId] : [];
}

function isActiveMissing({ used, activeId }: DamageFindings): boolean {
  return activeId > (used.at(-1)?.id ?? 0);
}

// Returns the link for the segment that this restart will begin, which points to the start of the last batch. If that
// is the only batch in its segment, the link skips the segment and points to its predecessor. Segment 0 means that no
// frame was replayed.
function previousOf({ segment, batchStart }: ScanTail, used: readonly Candidate[]): PreviousSegment {
  if (segment === 0) return { id: 0, end: 0 };
  const start = batchStart === segmentHeaderBytes ? used.find(({ id }) => id === segment)?.start : undefined;
  return start === undefined ? { id: segment, end: batchStart } : { id: start.previousId, end: start.previousEnd };
}

/** Builds the public description of the recovered log, `Log.recovered`. */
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

/**
 * Converts the image's damage to its public form, or returns undefined if there is none. In `unsettled`, 0 means "none"
 * for the indexes `uncertainFrom` and `snapshotLost`.
 */
export function damageOf({ index, unsettled, commitHint, compacted }: LogImage): Damage | undefined {
  const corrupt = index.holes();
  if (corrupt.length === 0 && unsettled === undefined) return undefined;
  return {
    corrupt,
    uncertainFrom: unsettled === undefined || unsettled.uncertainFrom === 0 ? undefined : unsettled.uncertainFrom,
    // Readable entries up to `certainTo` are valid, whereas later ones may have been removed by a truncation whose
    // frame was lost. The bound comes from `commitHint`, the last recorded commit index, because committed entries are
    // never truncated.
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
    const hasOwnHeader = header?.id === id;
    const start = readStart(bytes, id);
    candidates.push({
      id,
      file,
      sizeBytes,
      declaredBytes: hasOwnHeader ? header.sizeBytes : undefined,
      start,
      isBegun: start !== undefined && (await isOpeningWhole(disk, id, file, start.openingEnd)),
      // Preparing a segment writes 64 zeros after its header, and the start frame overwrites them.
      isPristine:
        hasOwnHeader && bytes.subarray(segmentHeaderBytes, segmentHeaderBytes + 64).every((byte) => byte === 0),
    });
  }
  return candidates.toSorted((a, b) => a.id - b.id);
}

function readStart(bytes: Uint8Array, id: number): StartRecord | undefined {
  const frame = readFrame(viewOf(bytes), bytes, segmentHeaderBytes, id);
  return frame?.type === frameTypes.start ? decodeStart(frame.payload) : undefined;
}

// Whether all frames of a segment's opening, which ends at the offset `end`, are valid.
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

// A segment belongs to the log if its opening is complete, or if another segment or the state file refers to it.
function partitionByUse(
  candidates: readonly Candidate[],
  activeId: number,
): { used: Candidate[]; unused: Candidate[] } {
  const referencedIds = new Set(candidates.filter(({ isBegun }) => isBegun).map(({ start }) => start?.previousId));
  if (activeId > 0) referencedIds.add(activeId);
  // A segment is excluded if a link jumps over it. For example, if segment 6 links to segment 4, segment 5 is not part
  // of the log. This happens when a restart has copied the only batch of segment 5 (see `previousOf`).
  const isPassedOver = (id: number): boolean =>
    candidates.some((later) => later.isBegun && later.id > id && (later.start?.previousId ?? id) < id);
  const isUsed = ({ id, isBegun }: Candidate): boolean => (isBegun || referencedIds.has(id)) && !isPassedOver(id);
  const used = candidates.filter((candidate) => isUsed(candidate));
  return { used, unused: candidates.filter((candidate) => !isUsed(candidate)) };
}

// Whether synced frames are missing at the end of the newest segment. The state file's `syncedEnd` is the offset in
// segment `activeId` after the last synced frame that changes entries, or 0 if the segment has no such frame. If a
// newer segment exists, that offset is ignored, because the newer segment's start frame says where its predecessor
// ends. The writer of that frame may not have updated this offset.
function endsEarly(tail: ScanTail, used: readonly Candidate[], { record }: StateFound, lastIndex: number): boolean {
  if (record === undefined || record.activeId !== used.at(-1)?.id) return false;
  if (tail.segment === record.activeId) return tail.end < record.syncedEnd;
  // No frame of the newest segment could be replayed. That is a loss if the segment had synced changes to entries, or
  // if the older segments end before the last entry that is known to have been synced.
  return record.syncedEnd > 0 || lastIndex < record.syncedLast.index;
}

interface SuccessorClues {
  readonly used: readonly Candidate[];
  readonly unused: readonly Candidate[];
  /** Whether the last used segment is sealed. */
  readonly isSealed: boolean;
  /** What was read from the state file. `isWhole` means that the file is intact, so that its record is the latest. */
  readonly found: StateFound;
}

// Whether the log may have continued in a segment after the last readable one.
function lacksSuccessor({ used, unused, isSealed, found }: SuccessorClues): boolean {
  const last = used.at(-1)?.id ?? 0;
  if ((found.record?.activeId ?? 0) > last) return true;
  const later = unused.filter(({ id }) => id > last);
  // A later segment has a start frame but an incomplete opening. Without an intact state file, we cannot tell whether
  // the opening was torn by a crash, or was synced and then corrupted.
  if (!found.isWhole && later.some(({ isPristine, start }) => !isPristine && start !== undefined)) return true;
  // A segment is sealed only after its successor has been created. If the successor is now missing, or is unreadable
  // rather than still empty, it may have held entries.
  return isSealed && later[0]?.isPristine !== true;
}

interface ReconcileSources {
  /** What was read from the state file. */
  readonly found: StateFound;
  readonly snapshot: RecoverOptions['snapshot'];
  readonly isUncertain: boolean;
}

// Merges the state file and the snapshot into the image that the frames produced, and records the unsettled damage.
function reconcile(image: LogImage, { found, snapshot, isUncertain }: ReconcileSources): void {
  const { info, lost } = snapshot;
  reconcileFront(image, found, info);
  if (isUncertain) noteUncertainEnd(image);
  mergeHardState(image, found);
  if (info !== undefined && needsSnapshot(image, info)) image.startAfter(info);
  // A snapshot is lost if a corrupt snapshot file or the compaction point is ahead of the newest valid snapshot.
  const missing = Math.max(lost ?? 0, image.compacted.index);
  if (missing > (info?.index ?? 0)) noteLostSnapshot(image, missing);
  image.unsettled = normalized(image.unsettled, image);
}

// Determines where the log starts. Each entry before the first one that was found is either compacted, covered by the
// snapshot, or corrupt.
function reconcileFront(image: LogImage, { record }: StateFound, snapshot: SnapshotInfo | undefined): void {
  if (record !== undefined && record.compacted.index > image.compacted.index) image.startAfter(record.compacted);
  const hasGap = image.index.first > image.compacted.index + 1;
  if (hasGap && snapshot !== undefined && snapshot.index >= image.index.first - 1) image.startAfter(snapshot);
  image.completeFront(snapshot);
}

// Takes the hard state from the state file if that copy is newer, which a higher `sequence` shows.
function mergeHardState(image: LogImage, { record, isWhole }: StateFound): void {
  if ((record?.hardState?.sequence ?? 0) > (image.hardState?.sequence ?? 0)) image.hardState = record?.hardState;
  // Every acknowledged hard state was also written to the state file, so if that file is intact, none has been lost.
  if (isWhole && image.unsettled !== undefined) image.unsettled = { ...image.unsettled, isHardStateSuspect: false };
}

// Whether the snapshot must replace the entries that it covers: the log ends before the snapshot's index, has corrupt
// entries up to that index, or has a different term there. A term of 0 is unknown, so it may match.
function needsSnapshot(image: LogImage, snapshot: SnapshotInfo): boolean {
  if (snapshot.index <= image.compacted.index) return false;
  if (image.index.last < snapshot.index) return true;
  const term = image.term(snapshot.index);
  const isDamagedBelow = image.index.holes().some(({ from }) => from <= snapshot.index);
  return isDamagedBelow || (term !== 0 && term !== snapshot.term);
}

// Records that acknowledged entries, and a newer hard state, may be missing after the last entry. If earlier damage is
// still unsettled, the more cautious (lower) `uncertainFrom` and `certainTo` win. See `damageOf` for these fields.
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

// Returns undefined if no damage remains. Otherwise, moves `uncertainFrom` past the compacted entries, which the
// snapshot covers.
function normalized(unsettled: Unsettled | undefined, { compacted }: LogImage): Unsettled | undefined {
  if (unsettled === undefined) return undefined;
  const { uncertainFrom, isHardStateSuspect, snapshotLost } = unsettled;
  if (uncertainFrom === 0 && !isHardStateSuspect && snapshotLost === 0) return undefined;
  return uncertainFrom === 0
    ? unsettled
    : { ...unsettled, uncertainFrom: Math.max(uncertainFrom, compacted.index + 1) };
}
