// Decides when replicas move, and between which servers. Every `rebalanceIntervalMs`, it looks for an uneven pair of servers
// (see `balance.ts`). If it finds one, rounds of moves follow each other without a pause until the servers are level. The
// backlog executes each round.
//
// A move is a copy, then the drop of the old replica from the log, and then its deletion from the disk. The balancer follows
// each move to its end, for two reasons: it plans with the sizes that the servers will have afterwards, and the status must
// tell moves from repairs. None of this is in the log, so a new master treats the moves in flight as ordinary surplus replicas.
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

/** The work in progress that belongs to moves. */
export interface MoveWork {
  /** The blobs whose old replica has not been dropped yet, or only just. */
  readonly blobs: readonly BlobId[];
  readonly copying: number;
  readonly deletions: number;
}

/** Zones can rule out hundreds of pairs. This pause after each of them leaves the event loop to the clients. */
const stuckPauseMs = 20;

export class Balancer {
  /** The moves that are being copied or dropped. */
  readonly #moves = new Map<BlobId, Move>();
  /** The moves whose old replica may still be on its disk. */
  #deleting: Move[] = [];
  /** The reported free space of each server plus the bytes that it held at that time. */
  readonly #capacities = new Map<ServerId, number>();
  /** The uneven pairs whose last round found nothing to move, for example because of their zones. Oldest first. */
  #stuck = new Set<string>();
  #round: Round | undefined;
  #checkAt: Millis = 0;
  /** When to plan the next round. Undefined: at the next check. */
  #planAt: Millis | undefined;
  /** The last plan found nothing to do, and the servers have not changed since. */
  #isSettled = false;
  /** The servers that have given up a replica, the most recent one last. */
  #sources: ServerId[] = [];

  onHeartbeat({ running }: MasterContext, node: ServerId): void {
    const server = running.get(node);
    if (server !== undefined) this.#capacities.set(node, server.roomBytes + server.heldBytes);
  }

  /** A server has come, gone or begun to retire, so the round and what is known about the pairs are outdated. */
  onServersChanged({ state }: MasterContext): void {
    this.#round = undefined;
    this.#isSettled = false;
    this.#stuck.clear();
    this.#sources = this.#sources.filter((id) => state.servers.has(id));
    for (const id of this.#capacities.keys()) if (!state.servers.has(id)) this.#capacities.delete(id);
  }

  step(context: MasterContext, repair: Repair): void {
    const { now, config, proofs } = context;
    for (const [blob, move] of this.#moves) {
      if (repair.isCopying(blob) || proofs.has(blob)) continue;
      this.#moves.delete(blob);
      this.#deleting.push(move);
    }
    if (now >= this.#checkAt) {
      this.#checkAt = now + config.rebalanceIntervalMs;
      this.#deleting = this.#deleting.filter((move) => awaitsDeletion(context, move));
      // Clients change the sizes of the servers, too, so even a round that is not complete is planned again.
      this.#round = undefined;
      this.#planAt = now;
    }
    context.wakeAt(this.#checkAt);
  }

  /** The round whose moves may start now. If there is none and one is due, this plans it. */
  currentRound(context: MasterContext, repair: Repair): Round | undefined {
    // After a copy to the target has failed, the other pairs go first.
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

  /** The round is complete, or has run out of blobs. */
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

  /** The number of copies in progress that belong to moves. */
  copying(repair: Repair): number {
    let count = 0;
    for (const blob of this.#moves.keys()) if (repair.isCopying(blob)) count++;
    return count;
  }

  work(context: MasterContext, repair: Repair): MoveWork {
    const deletions = [...this.#moves.values(), ...this.#deleting].filter((move) => awaitsDeletion(context, move));
    // A replica that has moved away twice since the last check is listed twice, but deleted once.
    const replicas = new Set(deletions.map(({ blob, from }) => `${blob} ${from}`));
    return { blobs: [...this.#moves.keys()], copying: this.copying(repair), deletions: replicas.size };
  }

  /** The moves in progress, plus an estimate of those to come that assumes blobs of the average size. */
  remainingMoves(context: MasterContext): number {
    const { bytes, blobs } = context.state;
    const begun = this.#moves.size + this.#deleting.filter((move) => awaitsDeletion(context, move)).length;
    if (this.#isSettled || bytes === 0) return begun;
    const open = this.#unevenPairs(context).filter((pair) => !this.#stuck.has(keyOf(pair)));
    return begun + estimateMoves(open, bytes / blobs.size);
  }

  /**
   * Invariant: full servers go first, and they take turns. Example: three full servers hold the same files, and a new one can
   * take each file once. The first frees its space only after a compaction, and must not use up all moves meanwhile.
   */
  #choosePair(context: MasterContext, repair: Repair): Pair | undefined {
    const pairs = new Map(this.#unevenPairs(context).map((pair) => [keyOf(pair), pair]));
    this.#stuck = new Set([...this.#stuck].filter((key) => pairs.has(key)));
    const open = [...pairs].flatMap(([key, pair]) => (this.#stuck.has(key) ? [] : pair));
    this.#isSettled = open.length === 0;

    const ready = open.filter((pair) => !repair.isAvoided(context, pair.to.id));
    const lastTurnOf = ({ from }: Pair): number => this.#sources.indexOf(from.id);
    const full = ready.filter(({ lack }) => lack > 0).toSorted((a, b) => lastTurnOf(a) - lastTurnOf(b));
    if (ready.length > 0) return full[0] ?? ready[0];

    // Nothing else is to do until the next check. New files may have freed a stuck pair, so the oldest gets another try.
    this.#planAt = undefined;
    const [oldest] = this.#stuck;
    if (oldest === undefined) return undefined;
    this.#stuck.delete(oldest);
    this.#stuck.add(oldest);
    return pairs.get(oldest);
  }

  /** The uneven pairs, given the sizes that the servers will have when the moves in progress have ended. */
  #unevenPairs({ state, running, config }: MasterContext): readonly Pair[] {
    const gains = new Map<ServerId, number>();
    for (const { blob, from, to } of this.#moves.values()) {
      const { holders = [], bytes = 0 } = state.blobs.copiesOf(blob) ?? {};
      if (holders.includes(from)) gains.set(from, (gains.get(from) ?? 0) - bytes);
      if (!holders.includes(to)) gains.set(to, (gains.get(to) ?? 0) + bytes);
    }
    const staying = [...running.values()].filter(({ isHeard, isRetiring }) => isHeard && !isRetiring);
    const projected = staying.map((server) => {
      const heldBytes = server.heldBytes + (gains.get(server.id) ?? 0);
      // Many rounds can pass between two heartbeats, so the reported free space is corrected by what has moved since.
      const capacity = this.#capacities.get(server.id) ?? server.roomBytes + server.heldBytes;
      return { ...server, heldBytes, roomBytes: capacity - heldBytes };
    });
    return unevenPairs(projected, config.rebalanceSpread);
  }
}

function awaitsDeletion({ state }: MasterContext, { blob, from }: Move): boolean {
  return state.servers.get(from)?.deletions.has(blob) === true;
}

function keyOf({ from, to }: Pair): string {
  return `${from.id.length} ${from.id} ${to.id}`;
}
