// The replicas of one version, with those of all its parts.
import type { Manifest } from '@grp/dfs';
import type { DfsPart } from '../dfs-part.ts';

/** The state of one replica: `live`, `down`, `missing` or `altered`. Of an object in parts, the worst one on this node. */
export interface ReplicaState {
  readonly node: string;
  readonly state: 'live' | 'down' | 'missing' | 'altered';
  readonly sha256?: string;
}

type StoredBlob = Pick<Manifest, 'sha256' | 'holders'> & { readonly blob: string };

const blobsPerRequest = 10_000;

/**
 * The state on each holder, and the number of live replicas of the blob with the fewest.
 * @param verify the holders read their replicas. Otherwise, those that the master knows to be bad count as `altered`.
 */
export async function replicaStates(
  part: DfsPart,
  blobs: readonly StoredBlob[],
  { verify, signal }: { readonly verify: boolean; readonly signal: AbortSignal },
) {
  const corrupt = await findCorrupt(part, verify ? [] : blobs, signal);
  const liveCounts = new Map(blobs.map(({ blob }) => [blob, 0]));

  const stateOn = async (node: string): Promise<ReplicaState> => {
    // Swim detects failed servers earlier than the log.
    const address = part.meta.state.servers.get(node)?.address ?? part.peers.address(node, 'dfs');
    if (address === undefined || !part.peers.up().includes(node)) return { node, state: 'down' };

    const found: Omit<ReplicaState, 'node'>[] = [];
    for (const one of blobs.filter(({ holders }) => holders.includes(node))) {
      const known = corrupt.has(`${one.blob} ${node}`) ? 'altered' : 'live';
      const replica = verify ? await read(part, address, one) : ({ state: known } as const);
      found.push(replica);
      if (replica.state === 'live') liveCounts.set(one.blob, (liveCounts.get(one.blob) ?? 0) + 1);
      if (replica.state === 'down') break;
    }
    // The digest of a part would not match that of the version.
    const own = blobs[0]?.holders.includes(node) === true ? found[0] : undefined;
    return { node, state: 'live', ...(found.find(({ state }) => state !== 'live') ?? own) };
  };
  const replicas = await Promise.all([...new Set(blobs.flatMap(({ holders }) => holders))].map(stateOn));
  return { replicas, replicasLive: Math.min(...liveCounts.values()) };
}

/** Each replica as its blob and its node. A master up to 0.5.0 names none. */
async function findCorrupt({ client }: DfsPart, all: readonly StoredBlob[], signal: AbortSignal) {
  const corrupt = new Set<string>();
  for (let from = 0; from < all.length; from += blobsPerRequest) {
    const blobs = all.slice(from, from + blobsPerRequest).map(({ blob }) => blob);
    const reply = await client.request({ kind: 'repair-status', corruptOf: { blobs } }, signal);
    if (reply?.kind === 'corrupt-listed') for (const { blob, node } of reply.replicas) corrupt.add(`${blob} ${node}`);
  }
  return corrupt;
}

async function read(part: DfsPart, address: string, wanted: StoredBlob): Promise<Omit<ReplicaState, 'node'>> {
  try {
    const sha256 = await part.digest(address, wanted.blob);
    return { state: sha256 === wanted.sha256 ? 'live' : 'altered', sha256 };
  } catch (cause) {
    const { code } = cause as { readonly code?: string };
    if (code === 'DFS_BLOB_NOT_FOUND') return { state: 'missing' };
    return { state: code === 'DFS_BLOB_DAMAGED' ? 'altered' : 'down' };
  }
}
