// Chooses replicas that should leave their server. The rule decides whether they may.
import type { MasterContext } from './context.ts';
import type { Repair } from './repair.ts';
import { decide, type RunningServer } from './rule.ts';

const movesExamined = 1_000;
/** A server with a smaller share of free space is full. A target keeps twice as much, so that nothing moves back. */
const fullShare = 0.05;

/** The free space above this share of what the server can hold. */
function spareBytes({ roomBytes, heldBytes }: RunningServer, share: number): number {
  return roomBytes - share * (heldBytes + roomBytes);
}

/**
 * Moves blobs between one pair of servers: from a full one, or from one that holds much more than the other. False: the next
 * `turn` is for another pair.
 *
 * Invariant: while a server is full, the pairs take turns. Example: three full servers hold the same files, and a new one can
 * take each file once. The first frees its space only after a compaction, and must not use up all moves meanwhile.
 */
export function rebalance(context: MasterContext, repair: Repair, turn: number): boolean {
  const { state, config, running } = context;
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
  if (pair === undefined) return false;

  const { from, to, gap, lack } = pair;
  const keepsTurn = pairs.every((one) => one.lack <= 0);
  let [moved, examined] = [0, 0];
  for (const group of state.blobs.groups()) {
    const { holders, replicas: factor } = group;
    if (holders.length !== factor || !holders.includes(from.id) || holders.includes(to.id)) continue;
    const after = decide({ factor, bytes: 0, good: [...holders, to.id], corrupt: [], leaving: from.id }, running);
    if (after.kind !== 'drop' || after.node !== from.id) continue;

    for (const { blob, bytes } of state.blobs.blobsOf(group)) {
      const isEnough = lack > 0 ? moved >= lack : gap - 2 * moved <= gapMax;
      if (isEnough || ++examined > movesExamined) return keepsTurn && moved > 0;
      const isUseful = bytes > 0 && (lack > 0 || 2 * (moved + bytes) <= gap);
      if (!isUseful || moved + bytes > spareBytes(to, 2 * fullShare) || context.findings.byBlob.has(blob)) continue;
      if (!repair.move(context, blob, from.id, to.id)) return keepsTurn && moved > 0;
      moved += bytes;
    }
  }
  return keepsTurn && moved > 0;
}
