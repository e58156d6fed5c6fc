// Finds out whether a version's content is really gone, so that a download can fail early and `grp dfs repair` can name
// the version.
//
// The metadata lists the "holders" of each "blob": the file servers that have a replica of a version's content. An
// empty list does not prove a loss, because the replica may be on a server that is down, or that has just restarted and
// not reported it yet. A false alarm is dangerous, because operators are advised to erase such versions. So a version
// is declared gone only if all file servers are running and none of them has a good replica. They are asked directly.
import { GrpError, type Clock } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { DfsMeta } from '@grp/dfs';
import { ownPrefix } from '@grp/dfs/internal';
import type { DfsPeers } from '../servers/peers.ts';

/** A version of which no file server has a good replica, although all of them are running. */
export interface GoneVersion {
  readonly name: string;
  readonly version: number;
  /** True if replicas exist, but all of them are corrupt. */
  readonly isCorrupt?: boolean;
}

interface Store {
  readonly meta: DfsMeta;
  readonly peers: DfsPeers;
  /** Asks a server for the SHA-256 of its replica. With `isRead`, the server computes it from the content. */
  digest(address: string, blob: string, isRead: boolean): Promise<string>;
}

const goneListedMax = 20;
const responseTimeoutMs = 1_000;
/** The errors with which a server says that it has no usable replica. */
const lackingCodes: readonly string[] = ['DFS_BLOB_NOT_FOUND', 'DFS_BLOB_DAMAGED'];

/**
 * Whether every file server confirms that it has no good replica of the blob. Returns false in case of doubt: if a
 * server is down, has not joined yet, or does not respond in time.
 * @param corruptAt servers whose replicas are known to be corrupt. They are not asked, because the question does not
 * make a server read the content, so it could report a corrupt replica as present.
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
    store.digest(address, blob, /* isRead */ false).then(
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
 * Returns the versions that are confirmed to be gone. The candidates are the first 20 blobs without a holder, and the
 * blobs in `corrupt`.
 * @param corrupt blobs that have only corrupt replicas, according to the master (the metadata's leader)
 */
export async function goneVersions(
  store: Store,
  clock: Clock,
  corrupt: readonly string[] = [],
): Promise<readonly GoneVersion[]> {
  const [absent, unreadable] = await Promise.all([
    confirmGone(store, withoutCopy(store), clock),
    confirmGone(store, corrupt, clock, /* areHoldersCorrupt */ true),
  ]);
  return [...absent, ...unreadable.map((one) => ({ ...one, isCorrupt: true }))];
}

/**
 * Returns up to 20 versions that have no good replica left, among those that a check has found corrupt on one server.
 *
 * A version must not be named while an intact replica exists. Even if the metadata lists this server as the only
 * holder, another one may have just returned, so all other servers are asked.
 * @param found `blobs` are the corrupt replicas on the server `node`. `lost` are the blobs that have only corrupt
 * replicas, according to the master.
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
    // If there are several holders, only the first one names the version. A blob in `inline` is not lost, because the
    // metadata itself still has its content.
    return (holders.length === 1 || lost.includes(blob)) && holders[0] === node && state.inline.get(blob) === undefined;
  });
  return confirmGone(store, last.slice(0, goneListedMax), clock, /* areHoldersCorrupt */ true);
}

/** Returns the versions of those blobs for which `isGone` is true. */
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

/**
 * Replaces each part of an S3 object with the object's own name and version. A part is an internal file, whose name
 * means nothing to users. The parts of an unfinished upload have no object yet, and keep their names.
 */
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

/** Returns up to `goneListedMax` blobs that have no holder, and whose content is not in the metadata either. */
function withoutCopy({ meta: { state } }: Store): readonly string[] {
  const found: string[] = [];
  for (const group of state.blobs.groups().filter(({ holders }) => holders.length === 0)) {
    for (const { blob } of state.blobs.blobsOf(group)) {
      if (state.inline.get(blob) === undefined) found.push(blob);
      if (found.length === goneListedMax) return found;
    }
  }
  return found;
}
