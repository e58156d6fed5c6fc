// Determines the state of a version's replicas for `grp dfs stat`.
//
// The content of a version is a "blob", and the servers that store it are its "holders". An S3 object that was uploaded
// in parts has a further blob for each part, and these can have different holders. The result has one entry per server,
// which sums up all of the version's blobs on that server.
import type { Manifest } from '@grp/dfs';
import type { DfsPart } from '../dfs-part.ts';

/**
 * The state of a version's replica on one server. `altered` means corrupt. For an object in parts, it is the state of
 * the first blob on that server that is not `live`, if there is one.
 */
export interface ReplicaState {
  readonly node: string;
  readonly state: 'live' | 'down' | 'missing' | 'altered';
  /** The digest that the server has computed, if it was asked to read the replica. */
  readonly sha256?: string;
}

type StoredBlob = Pick<Manifest, 'sha256' | 'holders'> & { readonly blob: string };

const blobsPerRequest = 10_000;

/**
 * Returns the state on each holder, and as `replicasLive` the lowest number of live replicas that any of the blobs has.
 * @param blobs the version's own blob, followed by those of its parts
 * @param verify whether the holders read their replicas. If not, a replica on a running server is `live` unless the
 * master (the metadata's leader) knows that it is corrupt.
 */
export async function replicaStates(
  part: DfsPart,
  blobs: readonly StoredBlob[],
  { verify, signal }: { readonly verify: boolean; readonly signal: AbortSignal },
) {
  const corrupt = await findCorrupt(part, verify ? [] : blobs, signal);
  const liveCounts = new Map(blobs.map(({ blob }) => [blob, 0]));

  const stateOn = async (node: string): Promise<ReplicaState> => {
    // Ask SWIM (`peers`) whether the server is up, because it detects a failure before the metadata records it.
    const address = part.meta.state.servers.get(node)?.address ?? part.peers.address(node, 'dfs');
    if (address === undefined || !part.peers.up().includes(node)) return { node, state: 'down' };

    const found: Omit<ReplicaState, 'node'>[] = [];
    for (const one of blobs.filter(({ holders }) => holders.includes(node))) {
      const known = corrupt.has(`${one.blob} ${node}`) ? 'altered' : 'live';
      const replica = verify ? await verifyReplica(part, address, one) : ({ state: known } as const);
      found.push(replica);
      if (replica.state === 'live') liveCounts.set(one.blob, (liveCounts.get(one.blob) ?? 0) + 1);
      if (replica.state === 'down') break;
    }
    // If all replicas here are live, show only the digest of the version's own blob. That of a part would look wrong
    // next to the version's SHA-256.
    const own = blobs[0]?.holders.includes(node) === true ? found[0] : undefined;
    return { node, state: 'live', ...(found.find(({ state }) => state !== 'live') ?? own) };
  };
  const replicas = await Promise.all([...new Set(blobs.flatMap(({ holders }) => holders))].map(stateOn));
  return { replicas, replicasLive: Math.min(...liveCounts.values()) };
}

/** Asks the master which replicas of these blobs are corrupt, and returns them as strings of the form `BLOB NODE`. */
async function findCorrupt({ client }: DfsPart, all: readonly StoredBlob[], signal: AbortSignal) {
  const corrupt = new Set<string>();
  for (let from = 0; from < all.length; from += blobsPerRequest) {
    const blobs = all.slice(from, from + blobsPerRequest).map(({ blob }) => blob);
    const reply = await client.request({ kind: 'repair-status', corruptOf: { blobs } }, { signal });
    if (reply?.kind === 'corrupt-listed') for (const { blob, node } of reply.replicas) corrupt.add(`${blob} ${node}`);
  }
  return corrupt;
}

/** Has the server at `address` read its replica, and compares the digest with the expected one. */
async function verifyReplica(part: DfsPart, address: string, wanted: StoredBlob): Promise<Omit<ReplicaState, 'node'>> {
  try {
    const sha256 = await part.digest(address, wanted.blob);
    return { state: sha256 === wanted.sha256 ? 'live' : 'altered', sha256 };
  } catch (cause) {
    const { code } = cause as { readonly code?: string };
    if (code === 'DFS_BLOB_NOT_FOUND') return { state: 'missing' };
    return { state: code === 'DFS_BLOB_DAMAGED' ? 'altered' : 'down' };
  }
}
