import { fnv1a } from '@grp/core/wire';
import type { BlobId, FileServer, ServerId } from './model.ts';

/** Options of `placeReplicas`. */
export interface PlacementOptions {
  readonly blob: BlobId;
  readonly servers: readonly FileServer[];
  /** How many to choose. */
  readonly count: number;
  /** The size of the blob. A server must have this much free space in addition to its reserve. */
  readonly bytes?: number;
  readonly reserveBytes?: number;
  /** Servers that already have the blob. They are not chosen, and their zones count as used. */
  readonly holders?: readonly ServerId[];
  /** Only chosen if there are no other servers. */
  readonly avoid?: readonly ServerId[];
}

/**
 * Chooses the servers for a blob, best first, by rendezvous hashing (Thaler, Ravishankar 1998). All clients with the
 * same view choose the same servers. If a server is added or lost, only its own blobs move. Servers with more free
 * space get more blobs, and zones without a replica come first.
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
    const fresh = candidates.findIndex(({ server, isAvoided }) => !isAvoided && !zones.has(server.zone));
    const [next] = candidates.splice(Math.max(0, fresh), 1);
    if (next === undefined) break;
    chosen.push(next.server);
    zones.add(next.server.zone);
  }
  return chosen;
}

/** Higher is better: −weight / ln(h) with h uniform in (0, 1) makes the chance to win proportional to the weight. */
function scoreOf(seed: number, { id, freeBytes }: FileServer): number {
  const hash = (mix(seed ^ fnv1a(id)) + 0.5) / 0x1_0000_0000;
  // With the exact free space, the choice would change with every report. With powers of two, it changes only when the
  // space halves.
  const mebibyteBits = 20;
  const doublings = Math.floor(Math.log2(Math.max(2, freeBytes))) - mebibyteBits;
  const weight = 1 + Math.max(0, doublings);
  return -weight / Math.log(hash);
}

/** The finaliser of MurmurHash3: every bit of the input changes half of the output's. */
function mix(value: number): number {
  let hash = value >>> 0;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
