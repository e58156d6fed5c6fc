// What can fill up in a node, and the warning that comes before it does.
import { readFileSync } from 'node:fs';
import type { Logger, Millis } from '@grp/core';
import type { BudgetStatus } from '@grp/core/edge';
import { bytesText } from '../api/text.ts';
import type { Impaired } from './codes.ts';

/** Something that can fill up. The host shows it as metrics, and warns from 80 % on. */
export interface Capacity {
  /** Such as `keys`. The code of the warning is this name and `-limit`. */
  readonly name: string;
  readonly used: number;
  readonly max: number;
  /** Default: a count. */
  readonly unit?: 'bytes';
  /** What an operator can do, as the end of a sentence. */
  readonly wayOut: string;
}

/** A capacity of a role, or of the process (`node`). */
export interface RoleCapacity extends Capacity {
  readonly role: string;
}

/**
 * A replicated state against the memory of its smallest server; nothing, if its size is not known.
 * @param remove how to make the state smaller
 */
export function memoryCapacity(name: string, budget: BudgetStatus | undefined, remove: string): readonly Capacity[] {
  if (budget === undefined) return [];
  const { limit, usedBytes: used, maxBytes, server } = budget;
  const more =
    limit === 'heap' ? 'more heap (--max-old-space-size)' : 'more memory (or raise memoryBudgetBytes, if it is set)';
  const wayOut = `${remove}, or give ${server} ${more}, because it has the least`;
  return [{ name, used, max: Math.max(1, maxBytes), unit: 'bytes', wayOut }];
}

/** The capacity that is nearest to its limit. */
export function fullest(first: Capacity, ...others: readonly Capacity[]): Capacity {
  return others.reduce((one, other) => (other.used / other.max > one.used / one.max ? other : one), first);
}

const nearShare = 0.8;

/** A store refuses a large value a little before its last byte. */
function isFull({ used, max, unit }: Capacity): boolean {
  return used >= max - (unit === 'bytes' ? Math.min(1_048_576, max / 20) : 0);
}

export function capacityWarning(capacity: Capacity): Impaired | undefined {
  const { name, used, max, unit, wayOut } = capacity;
  if (used < max * nearShare) return undefined;
  const text = unit === 'bytes' ? bytesText : String;
  const state = isFull(capacity) ? `at its limit for ${name} and full` : `near its limit for ${name}`;
  return {
    code: `${name}-limit`,
    reason: `it is ${state}, with ${text(used)} of ${text(max)}; ${wayOut}`,
  };
}

/** A use that goes up and down around a mark, as the heap does, is logged again only after this time below it. */
const quietMs = 600_000;

/** Logs once that a limit is near, and once that it is reached. */
export class CapacityLog {
  readonly #logger: Logger;
  readonly #seenAt = new Map<string, Millis>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  note(capacities: readonly RoleCapacity[], now: Millis): void {
    for (const [key, at] of this.#seenAt) if (now > at + quietMs) this.#seenAt.delete(key);
    for (const capacity of capacities) {
      const { role, name: limit } = capacity;
      const reason = capacityWarning(capacity)?.reason;
      if (reason === undefined) continue;
      const key = `${role} ${limit} ${isFull(capacity)}`;
      if (!this.#seenAt.has(key)) this.#logger.log('warn', 'node.limit', { role, limit, reason });
      this.#seenAt.set(key, now);
    }
  }
}

/** The limit of open files. Undefined: the system does not report it, or there is no limit. */
export function descriptorsMax(): number | undefined {
  try {
    return Number(/^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]) || undefined;
  } catch {
    return undefined; // not on Linux
  }
}
