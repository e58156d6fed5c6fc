// The checker of the corruption runs. It reads all disks, and knows which committed entries still have a good copy.
import type { Disk } from '@grp/core';
import { inspectLog } from '@grp/storage';

/** What is left on the disk of one server. */
export interface Copies {
  /** The index of a good snapshot; 0: there is none. */
  readonly snapshot: number;
  /** Whether the log begins after a later snapshot, which is lost. */
  readonly isDetached: boolean;
  /** The terms of the readable entries, by index. */
  readonly readable: ReadonlyMap<number, number>;
  /** The same, with corrupt entries whose header is intact, and the entry before the first. */
  readonly terms: ReadonlyMap<number, number>;
  /** Whether the server cannot tell where its log has ended. */
  readonly isEndUncertain: boolean;
}

/** The terms of a log's entries, by index. */
export type Terms = ReadonlyMap<number, number>;

/**
 * Why a group may stop.
 * - `lost`: a committed entry has no good copy.
 * - `detached`: it has one only in an outdated snapshot, which the log of that server no longer follows.
 * - `unproven`: no disk shows any more that the first entry of a term follows the entry before it.
 * - `undecided`: one of these holds for an uncommitted entry, and a quorum has held this very entry or cannot tell.
 */
export type StopReason = 'lost' | 'detached' | 'unproven' | 'undecided';

export async function readCopies(disk: Disk): Promise<Copies> {
  const { entries, recovered } = await inspectLog({ disk });
  const { snapshot, damage } = recovered;
  const readable = new Map<number, number>();
  const terms = new Map<number, number>();
  for (let index = entries.firstIndex - 1; index <= entries.lastIndex; index++) {
    const term = entries.term(index);
    if (term !== undefined) terms.set(index, term);
    if (index < entries.firstIndex || readable.has(index)) continue;
    for (const entry of await entries.read(index, Infinity, Infinity).catch(() => [])) {
      readable.set(entry.index, entry.term);
    }
  }
  return {
    snapshot: snapshot?.index ?? 0,
    isDetached: recovered.compacted.index > (snapshot?.index ?? 0),
    readable,
    terms,
    isEndUncertain: damage?.uncertainFrom !== undefined,
  };
}

/** The entries of a log that are in no good snapshot, and that no disk can read. */
export function lostEntries(log: Terms, disks: readonly Copies[]): number[] {
  return [...log].flatMap(([index, term]) =>
    disks.some(({ snapshot, readable }) => snapshot >= index || readable.get(index) === term) ? [] : index,
  );
}

function unprovenEntries(log: Terms, disks: readonly Copies[]): number[] {
  return [...log].flatMap(([index, term]) => {
    const before = log.get(index - 1) ?? term;
    const shows = ({ snapshot, terms }: Copies): boolean =>
      snapshot >= index || (terms.get(index) === term && terms.get(index - 1) === before);
    return before === term || disks.some(shows) ? [] : index;
  });
}

/** A server since it was last intact. */
export interface Past {
  /** Its logs before each damage. */
  readonly logs: Terms[];
  isEndUncertain: boolean;
}

/** Undefined: the group must heal. */
export function stopReason(committed: Terms, found: readonly Copies[], pasts: readonly Past[]): StopReason | undefined {
  const disks = found.map((disk) => (disk.isDetached ? { ...disk, snapshot: 0 } : disk));
  if (lostEntries(committed, found).length > 0) return 'lost';
  if (lostEntries(committed, disks).length > 0) return 'detached';
  if (unprovenEntries(committed, disks).length > 0) return 'unproven';

  const lastTerm = Math.max(...committed.values());
  const mayBeCommitted = (index: number, term: number | undefined): boolean => {
    const holders = pasts.filter(
      ({ logs, isEndUncertain }) => isEndUncertain || logs.some((log) => log.get(index) === term),
    );
    return holders.length * 2 > pasts.length;
  };
  const isUndecided = (log: Terms): boolean =>
    Math.max(...log.values()) >= lastTerm &&
    [...lostEntries(log, disks), ...unprovenEntries(log, disks)].some((index) => mayBeCommitted(index, log.get(index)));
  return pasts.some(({ logs }) => logs.some(isUndecided)) ? 'undecided' : undefined;
}
