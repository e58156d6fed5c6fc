// Chooses replicas that should leave their server. The rule decides whether they may.
import type { MasterContext } from './context.ts';
import { decide, type CopyVerdict, type Replicas, type RunningServer } from './rule.ts';

/** One round of moves between two servers. */
export interface Move {
  readonly from: RunningServer;
  readonly to: RunningServer;
  /** How many more bytes `from` holds than `to`, and how many it may. */
  readonly gap: number;
  readonly gapMax: number;
  /** The free space that `from` lacks. Positive: it is full. */
  readonly lack: number;
  /** Whether the next round is for the same pair, if this one moves something. */
  readonly keepsTurn: boolean;
  movedBytes: number;
}

/** A server with a smaller share of free space is full. A target keeps twice as much, so that nothing moves back. */
const fullShare = 0.05;

/** The free space above this share of what the server can hold. */
function spareBytes({ roomBytes, heldBytes }: RunningServer, share: number): number {
  return roomBytes - share * (heldBytes + roomBytes);
}

/**
 * The pair of servers whose turn it is: the first is full, or holds much more than the second. Undefined: there is none.
 *
 * Invariant: while a server is full, the pairs take turns. Example: three full servers hold the same files, and a new one can
 * take each file once. The first frees its space only after a compaction, and must not use up all moves meanwhile.
 */
export function planMove({ config, running }: MasterContext, turn: number): Move | undefined {
  const staying = [...running.values()].filter(({ isHeard, isRetiring }) => isHeard && !isRetiring);
  const gapMax = (config.rebalanceSpread * staying.reduce((sum, one) => sum + one.heldBytes, 0)) / staying.length;
  const targets = staying.filter((one) => spareBytes(one, 2 * fullShare) > 0);
  const pairs = staying
    .flatMap((from) =>
      targets.map((to) => ({ from, to, gap: from.heldBytes - to.heldBytes, lack: -spareBytes(from, fullShare) })),
    )
    .filter(({ gap, lack }) => lack > 0 || gap > gapMax)
    .toSorted((a, b) => Math.max(0, b.lack) - Math.max(0, a.lack) || b.gap - a.gap);
  const pair = pairs[turn % pairs.length];
  const keepsTurn = pairs.every((one) => one.lack <= 0);
  return pair && { ...pair, gapMax, keepsTurn, movedBytes: 0 };
}

/** The copy after which the rule drops the replica on `from`. Undefined: there is none. */
export function decideMove(
  { running }: MasterContext,
  { from, to }: Move,
  { factor, good, corrupt }: Omit<Replicas, 'bytes'>,
): CopyVerdict | undefined {
  if (good.length !== factor || corrupt.length > 0 || !good.includes(from.id) || good.includes(to.id)) return undefined;

  const after = decide({ factor, bytes: 0, good: [...good, to.id], corrupt, leaving: from.id }, running);
  if (after.kind !== 'drop' || after.node !== from.id) return undefined;
  return { kind: 'copy', need: 'balance', sources: good, targets: [to.id], leaving: from.id };
}

export function isComplete({ gap, gapMax, lack, movedBytes }: Move): boolean {
  return lack > 0 ? movedBytes >= lack : gap - 2 * movedBytes <= gapMax;
}

/** Whether it helps to move a blob of this size, too. */
export function isUseful({ to, gap, lack, movedBytes }: Move, bytes: number): boolean {
  const total = movedBytes + bytes;
  return bytes > 0 && (lack > 0 || 2 * total <= gap) && total <= spareBytes(to, 2 * fullShare);
}
