// A version without a counted replica may be on a server that is down, or that has not reported it yet. Only the servers can say
// that it is gone.
import { GrpError, sleep, type Clock } from '@grp/core';
import type { DfsMeta } from '@grp/dfs';
import { ownPrefix } from '@grp/dfs/protocol';
import type { DfsPeers } from '../servers/peers.ts';

/** A version whose content no file server has, although all of them run. */
export interface GoneVersion {
  readonly name: string;
  readonly version: number;
  /** Servers have replicas, but all are corrupt. */
  readonly isCorrupt?: boolean;
}

interface Store {
  readonly meta: DfsMeta;
  readonly peers: DfsPeers;
  digest(address: string, blob: string, isRead: boolean): Promise<string>;
}

const goneListedMax = 20;
const responseTimeoutMs = 1_000;
const lackingCodes: readonly string[] = ['DFS_BLOB_NOT_FOUND', 'DFS_BLOB_DAMAGED'];

/**
 * Whether every file server says that it has no good replica. Silence counts as no.
 * @param corruptAt these servers have read their replicas and found them corrupt, so they are not asked
 */
export async function isGone(
  store: Store,
  blob: string,
  clock: Clock,
  corruptAt: readonly string[] = [],
): Promise<boolean> {
  const { meta, peers } = store;
  const { servers } = meta.state;
  const running = peers.up();
  if (servers.size === 0 || running.some((id) => !servers.has(id))) return false;
  if ([...servers.values()].some(({ id, up }) => !up || !running.includes(id))) return false;
  const asked = [...servers.values()].filter(({ id }) => !corruptAt.includes(id));
  const responses = asked.map(({ address }) =>
    store.digest(address, blob, false).then(
      () => false,
      (cause: unknown) => cause instanceof GrpError && lackingCodes.includes(cause.code),
    ),
  );
  const settled = new AbortController();
  const lacking = await Promise.race([
    Promise.all(responses),
    sleep(clock, responseTimeoutMs, settled.signal).then(() => [false]),
  ]);
  settled.abort();
  return lacking.every(Boolean);
}

/**
 * Those of the first 20 versions without a counted replica that are gone, and those of `corrupt`.
 * @param corrupt blobs whose counted replicas are all corrupt, according to the master
 */
export async function goneVersions(
  store: Store,
  clock: Clock,
  corrupt: readonly string[] = [],
): Promise<readonly GoneVersion[]> {
  const [absent, unreadable] = await Promise.all([
    confirmGone(store, withoutCopy(store), clock),
    confirmGone(store, corrupt, clock, true),
  ]);
  return [...absent, ...unreadable.map((one) => ({ ...one, isCorrupt: true }))];
}

/**
 * The versions, at most 20, of which `node` has found the last replica corrupt.
 *
 * Invariant: a version is not named while an intact replica exists, because people then erase it. Example: the other holder
 * has just returned, and has not reported its replicas yet. So the metadata is not enough, and all servers are asked.
 * @param found `lost`: as `corrupt` of `goneVersions`. Masters up to 0.4.0 instead drop all corrupt replicas but one
 */
export async function unrepairableVersions(
  store: Store,
  found: { readonly node: string; readonly blobs: readonly string[]; readonly lost?: readonly string[] | undefined },
  clock: Clock,
): Promise<readonly GoneVersion[]> {
  const { state } = store.meta;
  const { node, blobs, lost = [] } = found;
  const last = blobs.filter((blob) => {
    const holders = state.blobs.copiesOf(blob)?.holders ?? [];
    return (holders.length === 1 || lost.includes(blob)) && holders[0] === node && state.inline.get(blob) === undefined;
  });
  return confirmGone(store, last.slice(0, goneListedMax), clock, true);
}

async function confirmGone(store: Store, blobs: readonly string[], clock: Clock, areHoldersCorrupt = false) {
  const { state } = store.meta;
  const found = await Promise.all(
    blobs.map(async (blob) => {
      const corruptAt = areHoldersCorrupt ? state.blobs.copiesOf(blob)?.holders : [];
      const record = (await isGone(store, blob, clock, corruptAt)) ? state.blobs.get(blob) : undefined;
      return record === undefined ? [] : [{ name: record.name, version: record.version }];
    }),
  );
  return asObjects(store, found.flat());
}

/** Names each part by its object. Parts of an unfinished upload keep their names. */
function asObjects({ meta }: Store, versions: readonly GoneVersion[]): readonly GoneVersion[] {
  const prefixOf = ({ name }: GoneVersion): string => name.slice(0, name.lastIndexOf('/') + 1);
  const prefixes = new Set(versions.map(prefixOf).filter((prefix) => prefix.startsWith(ownPrefix)));
  if (prefixes.size === 0) return versions;

  const objects = [...meta.state.blobs.ownersOf(prefixes)].filter(({ name }) => !name.startsWith(ownPrefix));
  return versions.map((one) => {
    const { name, version } = objects.find(({ parts }) => parts?.prefix === prefixOf(one)) ?? one;
    return { name, version };
  });
}

function withoutCopy({ meta: { state } }: Store): readonly string[] {
  const found: string[] = [];
  for (const group of state.blobs.groups().filter(({ holders }) => holders.length === 0)) {
    for (const { blob } of state.blobs.blobsOf(group)) {
      if (state.inline.get(blob) === undefined && found.push(blob) === goneListedMax) return found;
    }
  }
  return found;
}
