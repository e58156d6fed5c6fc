import type { DfsMeta } from '@grp/dfs';
import { digestOf, type CheckedState } from '@grp/raft/protocol';

/** A file with very many versions is read in several steps. */
const versionsAtOnce = 256;

/** Replicas compare the versions of all files, and their holders. The form of a snapshot depends on its history. */
export function checkedMeta(meta: DfsMeta): Required<Pick<CheckedState, 'isStrict' | 'digests'>> {
  return {
    isStrict: true,
    *digests() {
      for (const { name, versions } of meta.state.files.capture(versionsAtOnce))
        for (const { version, blob, bytes, sha256, holders } of versions)
          yield digestOf([name, version, blob, bytes, sha256, new Set(holders)], true);
    },
  };
}
