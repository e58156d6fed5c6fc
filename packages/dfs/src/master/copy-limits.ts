// The limits within which repair.ts copies replicas:
// - Each server has a limited number of slots for the copies that it sends or receives.
// - The whole store has a limited number of slots for copies.
// - A token bucket limits the bytes per second.
// - While a missing replica is being copied, no copy starts that would only improve the zones or the balance.
//
// The throttle in pace.ts scales down the servers' slots and the token bucket, through `context.share`.
import { invariant, type Millis } from '@grp/core';
import type { MasterConfig } from '../config.ts';
import type { ServerId } from '../model.ts';
import type { CopyOrder, MasterContext } from './context.ts';
import type { CopyVerdict } from './rule.ts';

/** What a copy takes up of the limits. */
export interface Charge {
  readonly order: CopyOrder;
  readonly need: CopyVerdict['need'];
  /** How many slots the copy takes on its source, on its target and in the store. See `weightOf`. */
  readonly weight: number;
}

const smallBytesMax = 65_536;

/** Returns how many slots a replica takes: 1 if it is small, and `smallCopiesAsOne` otherwise. */
export function weightOf(config: MasterConfig, bytes: number): number {
  return bytes <= smallBytesMax ? 1 : config.smallCopiesAsOne;
}

export class CopyLimits {
  readonly #serverSlotsUsed = new Map<ServerId, number>();
  #storeSlotsUsed = 0;
  /** How many of the copies that have a slot of the store replace a missing replica. */
  #urgentCount = 0;
  /** How many bytes may be copied now. A copy can start whenever this is positive, so a large one makes it negative. */
  #tokens: number;
  #refilledAt: Millis = 0;

  constructor(tokens: number) {
    this.#tokens = tokens;
  }

  /** Whether the limits of the whole store allow another copy for this reason. */
  allows(context: MasterContext, need: Charge['need']): boolean {
    if (this.#isStoreFull(context) || this.#tokens <= 0) return false;
    return need === 'replica' || this.#urgentCount === 0;
  }

  hasFreeSlot({ config, share }: MasterContext, id: ServerId): boolean {
    return this.slotsUsedBy(id) < share * config.copiesPerServerMax * config.smallCopiesAsOne;
  }

  slotsUsedBy(id: ServerId): number {
    return this.#serverSlotsUsed.get(id) ?? 0;
  }

  /** Takes the slots and the tokens for a new copy. */
  take(context: MasterContext, { order: { from, to, bytes }, need, weight }: Charge): void {
    invariant(!this.#isStoreFull(context), 'at most copiesMax copies are in progress');
    for (const { id } of [from, to]) this.#serverSlotsUsed.set(id, this.slotsUsedBy(id) + weight);
    this.#storeSlotsUsed += weight;
    if (need === 'replica') this.#urgentCount++;
    this.#tokens -= bytes;
  }

  freeServerSlots({ order: { from, to }, weight }: Charge): void {
    for (const { id } of [from, to]) {
      invariant(this.slotsUsedBy(id) >= weight, 'a copy ends once');
      this.#serverSlotsUsed.set(id, this.slotsUsedBy(id) - weight);
    }
  }

  freeStoreSlots({ need, weight }: Charge): void {
    this.#storeSlotsUsed -= weight;
    if (need === 'replica') this.#urgentCount--;
  }

  /** Refunds a failed copy, but only up to zero, so that other copies don't wait for bytes that will never be sent. */
  refundTokens({ order }: Charge): void {
    this.#tokens += Math.min(order.bytes, Math.max(0, -this.#tokens));
  }

  refill({ now, config, share }: MasterContext): void {
    const gained = ((now - this.#refilledAt) * config.repairBytesPerSecond) / 1_000;
    this.#tokens = Math.min(share * config.repairBurstBytes, this.#tokens + share * gained);
    this.#refilledAt = now;
  }

  /** If the token bucket is empty, schedules a step for when it has tokens again. Call it while a copy is waiting. */
  wakeWhenRefilled(context: MasterContext): void {
    if (this.#tokens <= 0) context.wakeAt(context.now - (this.#tokens * 1_000) / context.config.repairBytesPerSecond);
  }

  #isStoreFull({ config }: MasterContext): boolean {
    return this.#storeSlotsUsed >= config.copiesMax * config.smallCopiesAsOne;
  }
}
