// Checks that the repair of a simulated file store has done all that it can. chaos.ts polls this after the faults have
// ended.
//
// The expected state is computed from the simulated disks. It does not use the placement rule of the master (the Raft
// leader, which directs the repair), because a bug in that rule would then go unnoticed.
import type { BlobId, RepairStatus } from '@grp/dfs';
import type { Losses, StoreView } from './losses.ts';

interface ZonedStore extends StoreView {
  readonly losses: Losses;
  zoneOf(name: string): string;
}

/**
 * Whether the faults have destroyed every replica that the store could rely on, and only late duplicates are left. A
 * late duplicate was ordered before its server was told to delete the blob, but written afterwards. The master must not
 * count on it, because a delayed deletion could still remove it. See "Rare cases" in the PROTOCOL.md of `@grp/dfs`.
 */
function hasOnlyLateDuplicates(store: ZonedStore, blob: BlobId, good: readonly string[]): boolean {
  const { blobs, servers } = store.truth.state;
  const isLate = (server: string): boolean => {
    if (blobs.get(blob)?.holders.includes(server) === true) return false;
    const droppedAt = servers.get(server)?.dropped.get(blob) ?? -1;
    return (store.disk(server).blobs.get(blob)?.epoch ?? Infinity) <= droppedAt;
  };
  return store.losses.isExcused(blob) && good.every(isLate);
}

/**
 * Describes the first way in which the store falls short of the best state that it can reach, or in which the master's
 * `status` is wrong. Returns undefined if there is none. In the best state:
 * - No server has a deletion pending, or a small file that it has yet to write to disk.
 * - Each blob (the content of a file version) has as many good replicas as its replication factor asks for, in as many
 *   zones as possible, as far as full disks allow. It has no surplus or corrupt replicas, and the metadata lists
 *   exactly the servers that store it. A blob without a good replica that the master can count on is lost, and is
 *   exempt from this.
 * - No disk has a blob that belongs to no version.
 */
export function findShortfall(store: ZonedStore, status: RepairStatus | undefined): string | undefined {
  const { state } = store.truth;
  if (status === undefined) return 'there is no master';
  if (state.deletionCount + state.inline.size > 0) return 'servers have yet to store or delete content';

  const withRoom = store.servers.filter((name) => store.disk(name).trouble.full !== true);
  const zonesOf = (names: readonly string[]): number => new Set(names.map((name) => store.zoneOf(name))).size;
  const expected = { lost: 0, underReplicated: 0 };
  for (const { blob, name, version, holders, replicas } of state.blobs.values()) {
    const stored = store.servers.filter((server) => store.disk(server).blobs.has(blob));
    const good = stored.filter((server) => store.disk(server).hasGood(blob));
    const isLost = good.length === 0 || hasOnlyLateDuplicates(store, blob, good);
    if (isLost || good.length < Math.min(replicas, store.servers.length)) expected.underReplicated++;
    if (isLost) {
      expected.lost++;
      continue;
    }

    // A full disk can keep the good replica that it has, but cannot take a new one.
    const usable = [...new Set([...good, ...withRoom])];
    const areHoldersRight = holders.length === stored.length && stored.every((server) => holders.includes(server));
    const isPlaced =
      good.length === Math.min(replicas, usable.length) && zonesOf(good) === Math.min(replicas, zonesOf(usable));
    if (!areHoldersRight || !isPlaced || stored.length > good.length) {
      return `version ${version} of ${name}, with the factor ${replicas}, is on ${stored.join()}, is good on ${good.join()}, and counts on ${holders.join()}`;
    }
  }

  const littered = store.servers.find((name) =>
    [...store.disk(name).blobs.keys()].some((blob) => !state.blobs.has(blob)),
  );
  if (littered !== undefined) return `${littered} has content of no version`;

  for (const field of ['lost', 'underReplicated'] as const) {
    if (status[field] !== expected[field]) {
      return `the master reports ${field} ${status[field]}, not ${expected[field]}`;
    }
  }
  const isFullyReplicated = expected.underReplicated === 0;
  // The master must not be idle while a replica is missing. It must be idle if none is missing, except that either
  // answer is accepted while a disk is full.
  const isIdleWrong = status.idle ? !isFullyReplicated : isFullyReplicated && withRoom.length === store.servers.length;
  return isIdleWrong ? `the master reports idle ${status.idle}` : undefined;
}
