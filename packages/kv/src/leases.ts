// The table of leases in the replicated state, and the format of lease ids.
//
// `KvState` updates the table as it applies commands. The table holds no deadlines, because clocks differ between
// servers. The leader measures the time and proposes expiries (lease-keeper.ts).
//
// A "key lease" is a lease that a put with a time to live creates for its own key. Its id is marked, so that the
// servers can remove the lease early once the key is gone (lease-releaser.ts).
//
// A "retired" lease dates from before a restore or a recovery. The servers refuse to renew it (service.ts), which tells
// its holder that the lock is lost. It still runs for its time to live, because the holder may be cut off.
import type { Random } from '@grp/core';
import type { KvConfig } from './config.ts';
import { kvError } from './errors.ts';

/** A lease: its keys exist as long as it is renewed. */
export interface Lease {
  readonly id: bigint;
  /** Time to live in seconds. */
  readonly ttl: number;
  /**
   * How often the lease has been renewed. An expiry carries the count that the leader saw, and is ignored if a renewal
   * has been applied in the meantime. The count also marks a retired lease (see `retiredRenewals`).
   */
  renewals: number;
  readonly keys: Set<string>;
}

/**
 * A lease is retired if its count of renewals is at least this, which counting never reaches. The mark is part of the
 * count so that servers of 0.10.0, which don't know it, preserve it and write the same snapshots.
 */
const retiredRenewals = 2 ** 52;

/** The leases of the store, by id. */
export class Leases {
  readonly #config: Pick<KvConfig, 'leasesMax' | 'leaseTtlMax'>;
  readonly #byId = new Map<bigint, Lease>();

  constructor(config: Pick<KvConfig, 'leasesMax' | 'leaseTtlMax'>) {
    this.#config = config;
  }

  get size(): number {
    return this.#byId.size;
  }

  get(id: bigint): Lease | undefined {
    return this.#byId.get(id);
  }

  all(): readonly Lease[] {
    return [...this.#byId.values()];
  }

  /** @throws GrpError KV_LEASE_NOT_FOUND */
  require(id: bigint): Lease {
    const lease = this.#byId.get(id);
    if (lease === undefined) throw kvError('KV_LEASE_NOT_FOUND', { context: { id: leaseText(id) } });
    return lease;
  }

  /** @throws GrpError KV_LEASE_EXISTS, KV_LEASES_FULL, KV_LEASE_TTL_INVALID */
  grant(id: bigint, ttl: number): Lease {
    const { leasesMax, leaseTtlMax } = this.#config;
    if (!(ttl >= 1 && ttl <= leaseTtlMax)) {
      throw kvError('KV_LEASE_TTL_INVALID', { context: { ttl, max: leaseTtlMax } });
    }
    if (this.#byId.has(id)) throw kvError('KV_LEASE_EXISTS', { context: { id: leaseText(id) } });
    if (this.#byId.size >= leasesMax) throw kvError('KV_LEASES_FULL', { context: { max: leasesMax } });
    return this.restore(id, ttl, 0);
  }

  restore(id: bigint, ttl: number, renewals: number): Lease {
    const lease: Lease = { id, ttl, renewals, keys: new Set() };
    this.#byId.set(id, lease);
    return lease;
  }

  remove(id: bigint): void {
    this.#byId.delete(id);
  }

  /**
   * Retires the leases, just before the state is written as the first snapshot of a new Raft group. Never call this on
   * a running replica. A key lease that was never renewed has no holder, and is left alone so that it can be released.
   */
  retire(): void {
    for (const lease of this.#byId.values()) {
      if (lease.renewals > 0 || !isKeyLease(lease.id)) lease.renewals = retiredRenewals;
    }
  }

  isRetired(id: bigint): boolean {
    return (this.#byId.get(id)?.renewals ?? 0) >= retiredRenewals;
  }

  /** Moves a key from one lease to another. The id 0 stands for no lease. */
  move(key: string, from: bigint, to: bigint): void {
    if (from === to) return;
    this.#byId.get(from)?.keys.delete(key);
    this.#byId.get(to)?.keys.add(key);
  }
}

// Generated ids are positive and have at most 53 bits, because some JavaScript clients would round larger numbers. In
// the id of a key lease, the upper 16 of these bits are `keyLeaseMark`. The mark is part of the log format (see
// `encodeRelease` in codec.ts), so it must not change.
const keyLeaseMark = 0xe7b5n;
const unmarkedBits = 37n;

function randomId(random: Random): bigint {
  return (BigInt(random.nextU32() >>> 11) << 32n) | BigInt(random.nextU32());
}

/** Returns a random id for an ordinary lease. It is never 0, and never has the mark of a key lease. */
export function newLeaseId(random: Random): bigint {
  const id = randomId(random);
  return isKeyLease(id) ? id >> 1n : id || 1n;
}

/** Returns a random id for a key lease. */
export function newKeyLeaseId(random: Random): bigint {
  return (keyLeaseMark << unmarkedBits) | BigInt.asUintN(Number(unmarkedBits), randomId(random));
}

export function isKeyLease(id: bigint): boolean {
  return id !== 0n && id >> unmarkedBits === keyLeaseMark;
}

/**
 * Whether this is a key lease that has no keys. A lease that has ever been renewed does not qualify, because a program
 * is evidently using it as an ordinary lease.
 */
export function isAbandoned(lease: Lease | undefined): boolean {
  return lease !== undefined && lease.keys.size === 0 && lease.renewals === 0 && isKeyLease(lease.id);
}

/** Formats a lease id in hexadecimal, as etcd's tools do. */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}
