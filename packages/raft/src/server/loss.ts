// Determines which acknowledged entries a corrupt log has lost, and describes them for messages. A server with such a
// loss can continue only if another server supplies the entries, or if an operator accepts the loss.
import type { LogInspection } from '@grp/storage';
import type { LogIndex } from '../protocol/types.ts';

/** What a log has lost beyond a torn last write. */
export interface Loss {
  /** The first entry that cannot be used. Later entries cannot be applied without it, even if they are intact. */
  readonly from: LogIndex;
  /** The last entry that is known to have existed. */
  readonly to: LogIndex;
  /** Whether an unknown number of entries after `to` is missing, too. */
  readonly isEndLost: boolean;
  /** Whether the snapshot that precedes the stored entries is lost, which makes all of them unusable. */
  readonly isSnapshotLost: boolean;
  /** The corrupt or missing files, relative to the server's directory. */
  readonly files: readonly string[];
}

/** Returns what the log has lost. Returns undefined if nothing is missing, except perhaps a torn last write. */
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
