// Decides which file servers get the replicas of a blob. The choice is a pure function of the blob's id and the list of
// servers, so a client that knows the servers can make it without asking the metadata service.
import { fnv1a } from '@grp/core/internal';
import type { BlobId, FileServer, ServerId } from './model.ts';

/** Options of `placeReplicas`. */
export interface PlacementOptions {
  readonly blob: BlobId;
  readonly servers: readonly FileServer[];
  /** How many servers to choose. */
  readonly count: number;
  /** The size of the blob. A server must have this much free space in addition to its reserve. */
  readonly bytes?: number;
  /** The free space that a server must have left after storing the blob (default 0). */
  readonly reserveBytes?: number;
  /** Servers that already have the blob. They are not chosen, and other zones are preferred to theirs. */
  readonly holders?: readonly ServerId[];
  /** Servers to choose only if there are not enough others. */
  readonly avoid?: readonly ServerId[];
}

/**
 * Chooses the servers for a blob, best first, by weighted rendezvous hashing (Thaler, Ravishankar 1998). Returns fewer
 * than `count` servers if too few are up and have room.
 *
 * All callers with the same list of servers make the same choice, and adding or losing a server changes it only for the
 * blobs that this server gets or had. Servers with more free space get more blobs, and zones without a replica come
 * first.
 */
export function placeReplicas(options: PlacementOptions): readonly FileServer[] {
  const { blob, servers, count, bytes = 0, reserveBytes = 0, holders = [], avoid = [] } = options;
  const seed = Number.parseInt(blob.slice(0, 8), 16) >>> 0;
  const candidates = servers
    .filter(({ id, up, freeBytes }) => up && freeBytes >= bytes + reserveBytes && !holders.includes(id))
    .map((server) => ({ server, score: scoreOf(seed, server), isAvoided: avoid.includes(server.id) }))
    .toSorted(
      (a, b) => Number(a.isAvoided) - Number(b.isAvoided) || b.score - a.score || (a.server.id < b.server.id ? -1 : 1),
    );
  const zones = new Set(servers.filter(({ id }) => holders.includes(id)).map(({ zone }) => zone));
  const chosen: FileServer[] = [];
  while (chosen.length < count && candidates.length > 0) {
    // Take the best server in an unused zone. If there is none, take the best of all remaining servers.
    const fresh = candidates.findIndex(({ server, isAvoided }) => !isAvoided && !zones.has(server.zone));
    const [next] = candidates.splice(Math.max(0, fresh), 1);
    if (next === undefined) break;
    chosen.push(next.server);
    zones.add(next.server.zone);
  }
  return chosen;
}

/**
 * A server's score for one blob. The highest score wins. With a hash h that is uniform in (0, 1), the formula
 * −weight / ln(h) makes a server's chance of winning proportional to its weight.
 */
function scoreOf(seed: number, { id, freeBytes }: FileServer): number {
  const hash = (mix(seed ^ fnv1a(id)) + 0.5) / 0x1_0000_0000;
  // The weight grows by one for each doubling of the free space: 1 MiB gives 1, and 1 GiB gives 11. If it followed the
  // exact free space, the choice would change with every heartbeat.
  const mebibyteBits = 20;
  const doublings = Math.floor(Math.log2(Math.max(2, freeBytes))) - mebibyteBits;
  const weight = 1 + Math.max(0, doublings);
  return -weight / Math.log(hash);
}

/** The finaliser of MurmurHash3. Flipping any bit of the input flips about half of the output's bits. */
function mix(value: number): number {
  let hash = value >>> 0;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
