// The metadata as a replicated state: its limits, what replicas compare, and what can fill up.
import { digestOf } from '@grp/core/wire';
import { metaConfig, type DfsMeta } from '@grp/dfs/portable';
import type { Capacity } from '@grp/host';
import { memoryCapacity, type HostedGroup, type LimitedParts } from '@grp/host/raft';
import type { CheckedState } from '@grp/raft/protocol';

/** The metadata with limits that come from its log. Its snapshots are in pieces, so that they do not block the process. */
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

/** A file with very many versions is read in several steps. */
const versionsAtOnce = 256;

/** Replicas compare the versions of all files, and their holders. The form of a snapshot depends on its history. */
export function checkedMeta(meta: DfsMeta): Required<Pick<CheckedState, 'isStrict' | 'digests'>> {
  return {
    isStrict: true,
    *digests() {
      for (const { name, versions } of meta.state.files.capture(versionsAtOnce)) {
        for (const { version, blob, bytes, sha256, holders } of versions) {
          yield digestOf([name, version, blob, bytes, sha256, new Set(holders)], true);
        }
      }
    },
  };
}

/** @param content the bytes that this node stores, and those that it can still take */
export function dfsCapacities(
  { state }: DfsMeta,
  { budget }: HostedGroup,
  content: { readonly bytes: number; readonly freeBytes: number },
): readonly Capacity[] {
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
