// The arithmetic of balancing: which pairs of file servers are uneven, and how many bytes may move between them.
// balancer.ts decides when replicas move, and `decide` in rule.ts decides whether a replica may leave its server.
import type { MasterContext } from './context.ts';
import { decide, type CopyVerdict, type Replicas, type RunningServer } from './rule.ts';

/** Two servers, of which `from` is nearly full or holds much more than `to`. */
export interface Pair {
  readonly from: RunningServer;
  readonly to: RunningServer;
  /** How many more bytes `from` holds than `to`. */
  readonly gap: number;
  /** The largest gap that is tolerated. */
  readonly gapMax: number;
  /** How many bytes `from` must free to stop being full. It is positive only for a full server. */
  readonly lack: number;
}

/** A batch of moves between one pair of servers. The fields of the pair are not updated as replicas move. */
export interface Round extends Pair {
  movedBytes: number;
}

/**
 * A server is "full" if less than this fraction of its capacity is free. The target of a move must keep twice as much
 * free, so that it does not become full itself and send replicas back.
 */
const fullShare = 0.05;

/** Returns the free space that the server has beyond the fraction `share` of its capacity. It can be negative. */
function spareBytes({ roomBytes, heldBytes }: RunningServer, share: number): number {
  return roomBytes - share * (heldBytes + roomBytes);
}

/**
 * Returns the uneven pairs among these servers: first those with a full source, and then the rest by decreasing gap.
 * `spread` is the tolerated gap, as a fraction of the mean bytes per server.
 */
export function unevenPairs(servers: readonly RunningServer[], spread: number): readonly Pair[] {
  const gapMax = spread * meanHeldBytes(servers);
  const targets = servers.filter((one) => spareBytes(one, 2 * fullShare) > 0);
  return servers
    .flatMap((from) => {
      const lack = -spareBytes(from, fullShare);
      const gapTo = (to: RunningServer): number => from.heldBytes - to.heldBytes;
      return targets
        .filter((to) => lack > 0 || gapTo(to) > gapMax)
        .map((to) => ({ from, to, gap: gapTo(to), gapMax, lack }));
    })
    .toSorted((a, b) => Math.max(0, b.lack) - Math.max(0, a.lack) || b.gap - a.gap);
}

/**
 * Returns the copy that moves a replica from `from` to `to`, or undefined if it must not move. It may move only if
 * `decide` would drop the replica on `from` afterwards. Otherwise, the master could copy and drop the same blob
 * forever.
 */
export function decideMove(
  { running }: MasterContext,
  { from, to }: Pair,
  { factor, good, corrupt }: Omit<Replicas, 'bytes'>,
): CopyVerdict | undefined {
  if (good.length !== factor || corrupt.length > 0 || !good.includes(from.id) || good.includes(to.id)) return undefined;

  const after = decide({ factor, bytes: 0, good: [...good, to.id], corrupt, leaving: from.id }, running);
  if (after.kind !== 'drop' || after.node !== from.id) return undefined;
  return { kind: 'copy', need: 'balance', sources: good, targets: [to.id], leaving: from.id };
}

/**
 * Whether a round has moved enough. A round that relieves a full server ends when it is no longer full.
 *
 * Any other round ends when the gap is tolerable (each byte moved narrows it by two), or after moving half of `gapMax`.
 * The fullest server is then chosen again. Without the second limit, the first of 25 servers would give half of its
 * replicas to a new server, and then get most of that amount back from the others.
 */
export function isComplete({ gap, gapMax, lack, movedBytes }: Round): boolean {
  return lack > 0 ? movedBytes >= lack : 2 * movedBytes >= Math.min(gap - gapMax, gapMax);
}

/**
 * Whether the round should also move a blob of this size. The target must have room for it and, unless the source is
 * full, must not end up holding more than the source.
 */
export function isUseful({ to, gap, lack, movedBytes }: Round, bytes: number): boolean {
  const total = movedBytes + bytes;
  return bytes > 0 && (lack > 0 || 2 * total <= gap) && total <= spareBytes(to, 2 * fullShare);
}

/** Estimates how many blobs of this size must move until the servers of these pairs are balanced and none is full. */
export function estimateMoves(pairs: readonly Pair[], blobBytes: number): number {
  const useful = pairs.filter((pair) => isUseful({ ...pair, movedBytes: 0 }, blobBytes));
  if (useful[0] === undefined) return 0;
  const [sources, targets] = [new Set(useful.map(({ from }) => from)), new Set(useful.map(({ to }) => to))];
  const mean = meanHeldBytes([...new Set([...sources, ...targets])]);
  const tolerance = useful[0].gapMax / 2;

  const excess = sumOfPositive(sources, ({ heldBytes }) => heldBytes - mean - tolerance);
  const shortage = sumOfPositive(targets, ({ heldBytes }) => mean - tolerance - heldBytes);
  const lack = sumOfPositive(sources, (one) => -spareBytes(one, fullShare));
  const room = sumOfPositive(targets, (one) => spareBytes(one, 2 * fullShare));
  return Math.ceil(Math.min(room, Math.max(excess, shortage, lack)) / blobBytes);
}

function meanHeldBytes(servers: readonly RunningServer[]): number {
  return sumOfPositive(servers, ({ heldBytes }) => heldBytes) / servers.length;
}

function sumOfPositive(servers: Iterable<RunningServer>, bytesOf: (server: RunningServer) => number): number {
  return [...servers].reduce((sum, one) => sum + Math.max(0, bytesOf(one)), 0);
}
