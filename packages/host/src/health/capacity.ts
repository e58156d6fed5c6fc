// Warns operators before a node runs out of something, such as heap, file descriptors or room for keys.
//
// The roles and the process describe each limited resource as a `Capacity`. The host exports these as metrics
// (host-metrics.ts), and turns those that are at least 80% full into warnings and log lines (readiness.ts).
import { readFileSync } from 'node:fs';
import type { Logger, Millis, BudgetStatus } from '@grp/core';
import { bytesText } from '../api/text.ts';
import type { Impaired } from './codes.ts';

/** A resource that can fill up. The host exports it as metrics, and warns once it is 80% full. */
export interface Capacity {
  /** A short name, such as `keys`. The warning's code is this name followed by `-limit`, such as `keys-limit`. */
  readonly name: string;
  readonly used: number;
  readonly max: number;
  /** The unit of `used` and `max`. If it is absent, they are plain counts. */
  readonly unit?: 'bytes';
  /** What an operator can do to make room, such as `delete keys`. This clause ends the text of the warning. */
  readonly wayOut: string;
}

/** A capacity together with the role that it belongs to. The role `node` stands for the process as a whole. */
export interface RoleCapacity extends Capacity {
  readonly role: string;
}

/**
 * Describes how much of its memory budget a replicated state uses. Every server must hold the whole state, so the
 * server with the least memory sets the budget. Returns one capacity, or an empty list if the budget is not known.
 * @param remove advice on how to make the state smaller, such as `delete keys`
 */
export function memoryCapacity(name: string, budget: BudgetStatus | undefined, remove: string): readonly Capacity[] {
  if (budget === undefined) return [];
  const { limit, usedBytes: used, maxBytes, server } = budget;
  const more =
    limit === 'heap' ? 'more heap (--max-old-space-size)' : 'more memory (or raise memoryBudgetBytes, if it is set)';
  const wayOut = `${remove}, or give ${server} ${more}, because it has the least`;
  return [{ name, used, max: Math.max(1, maxBytes), unit: 'bytes', wayOut }];
}

/** Returns the capacity that is closest to its limit, measured as a fraction of that limit. */
export function fullest(first: Capacity, ...others: readonly Capacity[]): Capacity {
  return others.reduce((one, other) => (other.used / other.max > one.used / one.max ? other : one), first);
}

/** The fraction of a limit at which the warning starts. */
const nearShare = 0.8;

/**
 * A store starts to refuse large values shortly before it reaches its limit. So a capacity in bytes is treated as full
 * within 1 MiB or 5% of the limit, whichever is less.
 */
function isFull({ used, max, unit }: Capacity): boolean {
  return used >= max - (unit === 'bytes' ? Math.min(1_048_576, max / 20) : 0);
}

/** Returns the warning for a capacity, or undefined if it is less than 80% full. */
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

/**
 * A warning is logged again only after it has been absent for this long. Otherwise, a value that keeps crossing the
 * threshold, such as heap usage, would flood the log.
 */
const quietMs = 600_000;

/** Logs one line when a capacity gets near its limit, and another when it is full. */
export class CapacityLog {
  readonly #logger: Logger;
  /** When each logged warning was last present. Near and full have separate keys. */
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

/** Returns the process's limit on open files, or undefined if there is none or the system does not report it. */
export function descriptorsMax(): number | undefined {
  try {
    return Number(/^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]) || undefined;
  } catch {
    return undefined; // not on Linux
  }
}
