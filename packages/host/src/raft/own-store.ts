// The store of a node's Raft server, as the node's own clients and its stored content know it.
import { isFinalName, noStore, type OwnStore, type StoreName } from '@grp/core/internal';
import type { ManagedServer } from '@grp/raft/internal';

/** Follows the server: after a recovery, a restore or a fork, it names the new group. */
export function ownStoreOf(server: ManagedServer): OwnStore {
  /** A server with a log keeps its final id and its lineage while its process runs. */
  let finalName: StoreName | undefined;

  /** The server marks its name while it must not serve, although the id stays. */
  const groupName = (): StoreName => {
    const { finalId, storeName } = server.manager;
    return finalId === undefined ? storeName : storeName.slice(storeName.indexOf(finalId));
  };

  const name = (): StoreName => {
    if (finalName !== undefined) return finalName;
    // An empty server may still take the lineage of the leader that adds it.
    if (server.isEmpty) return '';
    const found = groupName();
    if (isFinalName(found)) finalName = found;
    return found;
  };

  const expected = (): string | undefined => {
    if (server.conflict !== undefined) return noStore;
    const isLoading = server.current === undefined;
    const found = isLoading ? groupName() : name();
    return isFinalName(found) ? found : undefined;
  };

  return { name, expected };
}
