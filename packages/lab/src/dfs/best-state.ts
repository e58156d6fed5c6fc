// The state that a store must reach without faults, judged by its disks and not by the master's rule.
import type { RepairStatus } from '@grp/dfs';
import type { StoreView } from './losses.ts';

interface ZonedStore extends StoreView {
  zoneOf(name: string): string;
}

/** Why the store is not in the best state that its good replicas allow, or does not say so. Undefined: it is, and it does. */
export function findShortfall(store: ZonedStore, status: RepairStatus | undefined): string | undefined {
  const { state } = store.truth;
  if (status === undefined) return 'there is no master';
  if (state.deletionCount + state.inline.size > 0) return 'servers have yet to store or delete content';

  const withRoom = store.servers.filter((name) => store.disk(name).trouble.full !== true);
  const zonesOf = (names: readonly string[]): number => new Set(names.map((name) => store.zoneOf(name))).size;
  const wanted = { lost: 0, underReplicated: 0 };
  for (const { blob, name, version, holders, replicas } of state.blobs.values()) {
    const stored = store.servers.filter((server) => store.disk(server).blobs.has(blob));
    const good = stored.filter((server) => store.disk(server).hasGood(blob));
    if (good.length < Math.min(replicas, store.servers.length)) wanted.underReplicated++;
    if (good.length === 0) {
      wanted.lost++;
      continue;
    }

    const usable = [...new Set([...good, ...withRoom])];
    const isCounted = holders.length === stored.length && stored.every((server) => holders.includes(server));
    const isPlaced =
      good.length === Math.min(replicas, usable.length) && zonesOf(good) === Math.min(replicas, zonesOf(usable));
    if (!isCounted || !isPlaced || stored.length > good.length) {
      return `version ${version} of ${name}, with the factor ${replicas}, is on ${stored.join()}, is good on ${good.join()}, and counts on ${holders.join()}`;
    }
  }

  const littered = store.servers.find((name) =>
    [...store.disk(name).blobs.keys()].some((blob) => !state.blobs.has(blob)),
  );
  if (littered !== undefined) return `${littered} has content of no version`;

  for (const field of ['lost', 'underReplicated'] as const) {
    if (status[field] !== wanted[field]) return `the master reports ${field} ${status[field]}, not ${wanted[field]}`;
  }
  const isWhole = wanted.underReplicated === 0;
  const isIdleWrong = status.idle ? !isWhole : isWhole && withRoom.length === store.servers.length;
  return isIdleWrong ? `the master reports idle ${status.idle}` : undefined;
}
