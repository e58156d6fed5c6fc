// Adapts the file store's metadata (`DfsMeta`) to what the host needs from a replicated state machine: limits that all
// replicas agree on, digests for comparing replicas, and a report of how full the store is.
import { digestOf } from '@grp/core/internal';
import { metaConfig, type DfsMeta } from '@grp/dfs/internal';
import type { Capacity } from '@grp/host';
import { memoryCapacity, type HostedGroup, type LimitedParts } from '@grp/host/internal/raft';
import type { CheckedState } from '@grp/raft/internal';

/**
 * Returns the metadata as a state machine that gets its limits from the log. Snapshots are written and restored in
 * pieces, so that they do not block the event loop.
 */
export function limitedMeta(meta: DfsMeta): LimitedParts {
  return {
    machine: {
      apply: (entry, index) => meta.apply(entry, index),
      snapshot: () => meta.snapshotPieces(),
      restore: (piece, position) => meta.restorePiece(piece, position),
      setLimits: (limits) => meta.setLimits(limits),
    },
    table: metaConfig,
  };
}

/** A file with more versions than this is read in several steps, so that it does not block the event loop. */
const versionsAtOnce = 256;

/**
 * Defines what replicas compare to detect that one has diverged: every version of every file, and the servers that hold
 * its content. They cannot compare snapshots, because equal states can have different snapshots, depending on their
 * history.
 */
export function checkedMeta(meta: DfsMeta): Required<Pick<CheckedState, 'digests'>> {
  return {
    *digests() {
      for (const { name, versions } of meta.state.files.capture(versionsAtOnce)) {
        for (const { version, blob, bytes, sha256, holders } of versions) {
          yield digestOf([name, version, blob, bytes, sha256, new Set(holders)], true);
        }
      }
    },
  };
}

/**
 * Lists the resources of the file store that can run out, each with its use, its limit and advice for the operator.
 * @param content how many bytes this node stores, and how many more it has room for
 */
export function dfsCapacities(
  { state }: DfsMeta,
  { server: { budget } }: HostedGroup,
  content: { readonly bytes: number; readonly freeBytes: number },
): readonly Capacity[] {
  // Once any version has had attributes or parts, as S3 objects do, a different limit applies to the number of files.
  const setting = state.hasDetails ? 'objectsMax' : 'filesMax';
  const remove = 'remove files with grp dfs rm --erase';
  const inBytes = (name: string, used: number, max: number, more: string): Capacity => {
    return { name, used, max, unit: 'bytes', wayOut: `${remove}, or ${more}` };
  };
  return [
    {
      name: 'files',
      used: state.files.size,
      max: state.config[setting],
      wayOut: `${remove}, or raise dfs.limits.${setting}`,
    },
    ...memoryCapacity('metadata', budget?.status, remove),
    inBytes('quota', state.bytes, state.config.quotaBytes, 'raise dfs.limits.quotaBytes'),
    inBytes('content', content.bytes, content.bytes + Math.max(0, content.freeBytes), 'add disk space or file servers'),
  ];
}
