// The arithmetic of balancing: which pairs of servers are uneven, and how much may move between them. `balancer.ts` decides
// when, and the rule decides whether a replica may leave its server.
import type { MasterContext } from './context.ts';
import { decide, type CopyVerdict, type Replicas, type RunningServer } from './rule.ts';

/** Two servers, of which `from` is full or holds much more than `to`. */
export interface Pair {
  readonly from: RunningServer;
  readonly to: RunningServer;
  /** How many more bytes `from` holds than `to`, and how many it may. */
  readonly gap: number;
  readonly gapMax: number;
  /** The free space that `from` lacks. Positive: it is full. */
  readonly lack: number;
}

/** One round of moves between two servers. */
export interface Round extends Pair {
  movedBytes: number;
}

/** A server with a smaller share of free space is full. A target keeps twice as much, so that nothing moves back. */
const fullShare = 0.05;

/** The free space above this share of what the server can hold. */
function spareBytes({ roomBytes, heldBytes }: RunningServer, share: number): number {
  return roomBytes - share * (heldBytes + roomBytes);
}

/** The uneven pairs among these servers. Those with a full server come first, and then those with the largest gap. */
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

/** The copy after which the rule drops the replica on `from`. Undefined: there is none. */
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
 * A round that levels two servers moves at most half of the allowed gap, and then the fullest server is chosen again.
 * Otherwise, the first of 25 servers would give half of its replicas to a new one, and get most of them back from the others.
 */
export function isComplete({ gap, gapMax, lack, movedBytes }: Round): boolean {
  return lack > 0 ? movedBytes >= lack : 2 * movedBytes >= Math.min(gap - gapMax, gapMax);
}

/** Whether it helps to move a blob of this size, too. */
export function isUseful({ to, gap, lack, movedBytes }: Round, bytes: number): boolean {
  const total = movedBytes + bytes;
  return bytes > 0 && (lack > 0 || 2 * total <= gap) && total <= spareBytes(to, 2 * fullShare);
}

/** Estimates how many blobs of this size have to move until the servers of these pairs are level, and none is full. */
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
