// Tells the clients inside a server, and the content that its node stores, which Raft group the server belongs to.
//
// Clients identify a group by its "store name", `GROUP_ID+LINEAGE`, so that they notice when a different group responds
// at a known address. A name is "final" once it can no longer change. See store-identity.ts in @grp/core.
import { isFinalName, noStore, type OwnStore, type StoreName } from '@grp/core/internal';
import type { Raft } from '../server/api.ts';
import type { GroupConflict } from './group/conflict.ts';
import type { GroupManager } from './group/manager.ts';

/** The part of a `ManagedServer` that says which group it belongs to. */
interface NamedServer {
  readonly manager: Pick<GroupManager, 'finalId' | 'storeName'>;
  readonly current: Raft | undefined;
  readonly conflict: GroupConflict | undefined;
  readonly isEmpty: boolean;
}

/** Returns the `OwnStore` of a server. After a recovery, a restore or a fork, it names the new group. */
export function ownStoreOf(server: NamedServer): OwnStore {
  /** Cached, because a server with a log keeps its final id and its lineage for as long as its process runs. */
  let finalName: StoreName | undefined;

  /**
   * The server marks its name as provisional while it must not serve, even if its id is final. This strips that mark.
   */
  const groupName = (): StoreName => {
    const { finalId, storeName } = server.manager;
    return finalId === undefined ? storeName : storeName.slice(storeName.indexOf(finalId));
  };

  const name = (): StoreName => {
    if (finalName !== undefined) return finalName;
    // A server without a log has no name yet, because it may still adopt the lineage of the leader that adds it.
    if (server.isEmpty) return '';
    const found = groupName();
    if (isFinalName(found)) finalName = found;
    return found;
  };

  const expected = (): string | undefined => {
    // A server in a conflict, such as a copy of another server, expects an id that nobody has. Its node's requests then
    // have no effect anywhere.
    if (server.conflict !== undefined) return noStore;
    const isLoading = server.current === undefined;
    const found = isLoading ? groupName() : name();
    return isFinalName(found) ? found : undefined;
  };

  return { name, expected };
}
