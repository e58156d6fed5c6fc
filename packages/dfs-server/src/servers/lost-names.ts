// Keeps a node from creating a new, empty file store beside the content of an existing one, as it would after losing
// `raft/dfs-meta`. That store would answer "not found" for every file, and issue the old version numbers again.
//
// Such a node may only join a store. If it knows of no other node, it refuses to start. Otherwise, it waits to be
// added, and says why it is not ready.
import { dfsError } from '@grp/dfs/internal';
import type { BlobStore } from '@grp/dfs/node';
import { filesGroup } from '@grp/core/internal';
import { belongsToStore, logFolder, rememberedAddresses, setAsideCommand } from '@grp/host/internal/raft';
import { dataNames } from '@grp/storage/internal/node';
import type { DfsContext } from '../dfs-part.ts';

/**
 * Returns advice for the operator if this node must not create a store, and otherwise undefined.
 * @throws GrpError DFS_METADATA_LOST if it has neither metadata nor a store to join
 */
export async function checkContent(context: DfsContext, root: string, store: BlobStore): Promise<string | undefined> {
  // Even a directory without blobs shows that there was a store, whose small files may all have been in the lost log.
  if (!(await belongsToStore(store.folder))) return undefined;

  const { seeds, cluster, given } = context.options;
  const serverCount = Math.max(cluster.length, given.expect ?? 1, context.own.voters?.length ?? 1);
  const waitsForOthers = seeds.length > 0 || serverCount > 1 || given.bootstrap === false;
  const isAlone = !waitsForOthers && (await rememberedAddresses(context)).length === 0;
  const metadata = logFolder(root, filesGroup);
  if (isAlone && (await dataNames(metadata)).length === 0) {
    throw dfsError('DFS_METADATA_LOST', { context: { content: store.folder, metadata } });
  }
  return `${store.folder} has the content of a file store, so this node only joins a store and creates none; if the metadata is lost on all nodes, stop them, run "${setAsideCommand(filesGroup, root)}" on each, and restore a backup`;
}
