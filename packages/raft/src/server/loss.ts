// Acknowledged entries that a corrupt log has lost. Only another server or a person's word lets its server continue.
import type { LogInspection } from '@grp/storage';
import type { LogIndex } from '../protocol/types.ts';

/** What a log has lost beyond a torn last write. */
export interface Loss {
  /** The first entry that cannot be used. All later ones depend on it. */
  readonly from: LogIndex;
  /** The last entry that is known to have existed. */
  readonly to: LogIndex;
  /** Whether an unknown number of entries after `to` is missing, too. */
  readonly isEndLost: boolean;
  /** Whether the snapshot is gone, without which no entry can be used. */
  readonly isSnapshotLost: boolean;
  /** The corrupt or missing files, below the directory of the server. */
  readonly files: readonly string[];
}

/** Undefined: all data is there, except perhaps a last write that a power cut has torn. */
export function lossOf({ recovered, damageSites }: Pick<LogInspection, 'recovered' | 'damageSites'>): Loss | undefined {
  const { damage, compacted, snapshot, lastIndex } = recovered;
  if (damage === undefined) return undefined;
  const { files = [], isEndLost = false } = damageSites ?? {};
  const covered = snapshot?.index ?? 0;
  const to = Math.max(lastIndex, damage.snapshotLost ?? 0);
  const isSnapshotLost = compacted.index > covered;
  const from = isSnapshotLost ? covered + 1 : (damage.corrupt[0]?.from ?? lastIndex + 1);
  return from <= to || isEndLost ? { from, to, isEndLost, isSnapshotLost, files } : undefined;
}

/** The lost entries in words, such as `the entries 4 to 25`. */
export function lossText({ from, to, isEndLost }: Loss): string {
  if (isEndLost) return `all entries from ${from} on`;
  return from === to ? `the entry ${from}` : `the entries ${from} to ${to}`;
}
