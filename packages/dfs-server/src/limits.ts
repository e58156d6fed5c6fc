import { metaConfig, type DfsMeta } from '@grp/dfs';
import type { LimitedParts } from '@grp/host/raft';

/** The metadata with limits that come from its log. Its snapshots are in pieces, so that they do not block the process. */
export function limitedMeta(meta: DfsMeta): LimitedParts {
  return {
    machine: {
      apply: (entry, index) => meta.apply(entry, index),
      snapshot: () => meta.snapshotPieces(),
      restore: (piece, position) => meta.restorePiece(piece, position),
    },
    table: metaConfig,
    // All states of this metadata share this object, also after a restore.
    use: (limits) => void Object.assign(meta.state.config, limits),
    builtIn: ['keepVersions', 'requestsMax'],
  };
}
