import type { Random } from '@grp/core';
import type { KvConfig } from './config.ts';
import { kvError } from './errors.ts';

/** A lease: its keys exist as long as it is renewed. */
export interface Lease {
  readonly id: bigint;
  /** Time to live in seconds. */
  readonly ttl: number;
  /**
   * The number of renewals. An expiry contains the number that the leader knows, so that it has no effect after another
   * renewal.
   */
  renewals: number;
  readonly keys: Set<string>;
}

/** The leases of the store. They contain no times, because the leader decides when a lease ends. */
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

  /** Moves a key from one lease to another; 0: no lease. */
  move(key: string, from: bigint, to: bigint): void {
    if (from === to) return;
    this.#byId.get(from)?.keys.delete(key);
    this.#byId.get(to)?.keys.add(key);
  }
}

// Ids are positive safe integers, because some JavaScript clients lose digits of larger ones. The upper 16 of their 53
// bits say whether a put has created the lease for its key. This is part of the format.
const keyLeaseMark = 0xe7b5n;
const unmarkedBits = 37n;

function randomId(random: Random): bigint {
  return (BigInt(random.nextU32() >>> 11) << 32n) | BigInt(random.nextU32());
}

/** The id for a lease that a program asks for. */
export function newLeaseId(random: Random): bigint {
  const id = randomId(random);
  return isKeyLease(id) ? id >> 1n : id || 1n;
}

/** The id for the lease of a put with a time to live. */
export function newKeyLeaseId(random: Random): bigint {
  return (keyLeaseMark << unmarkedBits) | BigInt.asUintN(Number(unmarkedBits), randomId(random));
}

export function isKeyLease(id: bigint): boolean {
  return id !== 0n && id >> unmarkedBits === keyLeaseMark;
}

/** Whether a lease that a put has created has no key. A program that renews such a lease has made it its own. */
export function isAbandoned(lease: Lease | undefined): boolean {
  return lease !== undefined && lease.keys.size === 0 && lease.renewals === 0 && isKeyLease(lease.id);
}

/** The id of a lease in the form of etcd's tools. */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}
