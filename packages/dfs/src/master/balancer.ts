// Decides when the master moves replicas to even out the file servers, and between which servers.
//
// Every `rebalanceIntervalMs`, the balancer looks for a pair of servers of which one is nearly full or holds much more
// than the other (see balance.ts). It then plans a "round", a limited batch of moves between those two, which
// backlog.ts executes. Rounds follow each other without a pause until the servers are balanced.
//
// A "blob" is the content of a file version. A pair is "stuck" if its last round could move nothing, for example
// because the replicas have to stay in different zones (failure domains). Stuck pairs are set aside, and each check
// retries one of them once no other pair is ready.
//
// A move has three stages: the blob is copied to the target, the old replica is dropped from the metadata, and the
// source deletes it from its disk. The balancer tracks each move through all three, because it plans with the sizes
// that the servers will have afterwards, and because the status must distinguish moves from repairs. Moves are not
// recorded in the log, so a new master treats the ones in flight as ordinary surplus replicas.
import type { Millis } from '@grp/core';
import type { BlobId, ServerId } from '../model.ts';
import { estimateMoves, unevenPairs, type Pair, type Round } from './balance.ts';
import type { MasterContext } from './context.ts';
import type { Repair } from './repair.ts';

interface Move {
  readonly blob: BlobId;
  readonly from: ServerId;
  readonly to: ServerId;
}

/** The part of the master's work in progress that belongs to moves rather than repairs. */
export interface MoveWork {
  /** The blobs that are being moved. The old replica of one may have been dropped a moment ago. */
  readonly blobs: readonly BlobId[];
  readonly copying: number;
  /** How many old replicas the sources still have to delete from their disks. */
  readonly deletions: number;
}

/**
 * The pause after a round that moved nothing. Zones can rule out hundreds of pairs, and trying them all without a break
 * would keep the event loop from serving clients.
 */
const stuckPauseMs = 20;

export class Balancer {
  /** The moves whose blob is being copied, or whose old replica is being dropped. */
  readonly #moves = new Map<BlobId, Move>();
  /** The moves that have left `#moves`, but whose old replica may still be on the source's disk. */
  #deleting: Move[] = [];
  /** The capacity of each server: its usable free space at its last heartbeat, plus the bytes that it held then. */
  readonly #capacities = new Map<ServerId, number>();
  /** The `keyOf` of each stuck pair, oldest first. */
  #stuck = new Set<string>();
  #round: Round | undefined;
  #checkAt: Millis = 0;
  /** When to plan the next round. If it is undefined, planning waits for the periodic check at `#checkAt`. */
  #planAt: Millis | undefined;
  /**
   * True if the last planning found no pair to work on, and since then no move has started and no server has changed.
   */
  #isSettled = false;
  /** The servers that replicas have been moved from, with the most recent one last. */
  #sources: ServerId[] = [];

  onHeartbeat({ running }: MasterContext, node: ServerId): void {
    const server = running.get(node);
    if (server !== undefined) this.#capacities.set(node, server.roomBytes + server.heldBytes);
  }

  /** Called when a server has come, gone or started to retire, which makes the round and the stuck pairs stale. */
  onServersChanged({ state }: MasterContext): void {
    this.#round = undefined;
    this.#isSettled = false;
    this.#stuck.clear();
    this.#sources = this.#sources.filter((id) => state.servers.has(id));
    for (const id of this.#capacities.keys()) if (!state.servers.has(id)) this.#capacities.delete(id);
  }

  /** Notices the moves that have reached their last stage, and asks for a new plan at each periodic check. */
  step(context: MasterContext, repair: Repair): void {
    const { now, config, proofs } = context;
    for (const [blob, move] of this.#moves) {
      // A finished copy leaves a proof that the new replica is intact. drops.ts discards the proof when the old replica
      // has been dropped, when it gives up on dropping it, or when the proof has expired.
      if (repair.isCopying(blob) || proofs.has(blob)) continue;
      this.#moves.delete(blob);
      this.#deleting.push(move);
    }
    if (now >= this.#checkAt) {
      this.#checkAt = now + config.rebalanceIntervalMs;
      this.#deleting = this.#deleting.filter((move) => awaitsDeletion(context, move));
      // Clients also change how much the servers hold, so plan again even if the round is not complete.
      this.#round = undefined;
      this.#planAt = now;
    }
    context.wakeAt(this.#checkAt);
  }

  /** Returns the round whose moves may start now, if any. Plans a new round if one is due. */
  currentRound(context: MasterContext, repair: Repair): Round | undefined {
    // If a copy to the round's target has just failed, abandon the round and let the other pairs go first.
    if (this.#round !== undefined && repair.isAvoided(context, this.#round.to.id)) this.#round = undefined;
    if (this.#round !== undefined || this.#planAt === undefined) return this.#round;
    if (context.now < this.#planAt) {
      context.wakeAt(this.#planAt);
      return undefined;
    }
    const pair = this.#choosePair(context, repair);
    this.#round = pair && { ...pair, movedBytes: 0 };
    return this.#round;
  }

  onMoveStarted(context: MasterContext, round: Round, blob: BlobId, bytes: number): void {
    round.movedBytes += bytes;
    this.#sources = [...this.#sources.filter((id) => id !== round.from.id), round.from.id];
    this.#moves.set(blob, { blob, from: round.from.id, to: round.to.id });
    this.#stuck.delete(keyOf(round));
    this.#isSettled = false;
    this.#planAt = context.now;
  }

  /** Called when the round has moved enough, or has run out of blobs to move. */
  endRound(context: MasterContext, round: Round): void {
    this.#round = undefined;
    if (round.movedBytes === 0) this.#stuck.add(keyOf(round));
    if (this.#planAt === undefined) return;
    this.#planAt = context.now + (round.movedBytes === 0 ? stuckPauseMs : 0);
    context.wakeAt(this.#planAt);
  }

  isMoving(blob: BlobId): boolean {
    return this.#moves.has(blob);
  }

  /** Returns how many blobs are being copied for a move. */
  copying(repair: Repair): number {
    let count = 0;
    for (const blob of this.#moves.keys()) if (repair.isCopying(blob)) count++;
    return count;
  }

  work(context: MasterContext, repair: Repair): MoveWork {
    const deletions = [...this.#moves.values(), ...this.#deleting].filter((move) => awaitsDeletion(context, move));
    // A blob that has left the same server twice since the last check is listed twice, but has only one deletion.
    const replicas = new Set(deletions.map(({ blob, from }) => `${blob} ${from}`));
    return { blobs: [...this.#moves.keys()], copying: this.copying(repair), deletions: replicas.size };
  }

  /** Returns the number of moves in progress, plus an estimate of those to come that assumes blobs of average size. */
  remainingMoves(context: MasterContext): number {
    const { bytes, blobs } = context.state;
    const begun = this.#moves.size + this.#deleting.filter((move) => awaitsDeletion(context, move)).length;
    if (this.#isSettled || bytes === 0) return begun;
    const unstuck = this.#unevenPairs(context).filter((pair) => !this.#stuck.has(keyOf(pair)));
    return begun + estimateMoves(unstuck, bytes / blobs.size);
  }

  /**
   * Chooses the pair for the next round. Full servers go first, and they take turns.
   *
   * To see why, suppose that three full servers hold the same files, so that a new server can take each file only once.
   * The first source reports more free space only after a compaction. If it were chosen until then, it would use up all
   * possible moves and leave none for the other two.
   */
  #choosePair(context: MasterContext, repair: Repair): Pair | undefined {
    const pairs = new Map(this.#unevenPairs(context).map((pair) => [keyOf(pair), pair]));
    this.#stuck = new Set([...this.#stuck].filter((key) => pairs.has(key)));
    const unstuck = [...pairs].flatMap(([key, pair]) => (this.#stuck.has(key) ? [] : pair));
    this.#isSettled = unstuck.length === 0;

    // The repair avoids a server for a while after a failed copy. Skip the pairs with such a target.
    const ready = unstuck.filter((pair) => !repair.isAvoided(context, pair.to.id));
    const lastTurnOf = ({ from }: Pair): number => this.#sources.indexOf(from.id);
    // `lack` is how many bytes the source must free to stop being full. A source that has had no turn sorts first.
    const full = ready.filter(({ lack }) => lack > 0).toSorted((a, b) => lastTurnOf(a) - lastTurnOf(b));
    if (ready.length > 0) return full[0] ?? ready[0];

    // No pair is ready, so stop planning until the next check. But first retry the pair that has been stuck longest,
    // because files written since then may be movable.
    this.#planAt = undefined;
    const [oldest] = this.#stuck;
    if (oldest === undefined) return undefined;
    this.#stuck.delete(oldest);
    this.#stuck.add(oldest);
    return pairs.get(oldest);
  }

  /**
   * Returns the uneven pairs, based on the sizes that the servers will have once the moves in progress have finished.
   */
  #unevenPairs({ state, running, config }: MasterContext): readonly Pair[] {
    const gainedBytes = new Map<ServerId, number>();
    for (const { blob, from, to } of this.#moves.values()) {
      const { holders = [], bytes = 0 } = state.blobs.copiesOf(blob) ?? {};
      if (holders.includes(from)) gainedBytes.set(from, (gainedBytes.get(from) ?? 0) - bytes);
      if (!holders.includes(to)) gainedBytes.set(to, (gainedBytes.get(to) ?? 0) + bytes);
    }

    // Leave out servers that have sent this master no heartbeat yet, or that are handing over their replicas to leave.
    const staying = [...running.values()].filter(({ isHeard, isRetiring }) => isHeard && !isRetiring);
    const projected = staying.map((server) => {
      const heldBytes = server.heldBytes + (gainedBytes.get(server.id) ?? 0);
      // Many rounds can pass between two heartbeats, so the reported free space is stale. Derive it from the capacity.
      const capacity = this.#capacities.get(server.id) ?? server.roomBytes + server.heldBytes;
      return { ...server, heldBytes, roomBytes: capacity - heldBytes };
    });
    return unevenPairs(projected, config.rebalanceSpread);
  }
}

function awaitsDeletion({ state }: MasterContext, { blob, from }: Move): boolean {
  return state.servers.get(from)?.deletions.has(blob) === true;
}

/** The key starts with the length of the first id, so that it is unambiguous whatever characters the ids contain. */
function keyOf({ from, to }: Pair): string {
  return `${from.id.length} ${from.id} ${to.id}`;
}
