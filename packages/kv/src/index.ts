/**
 * A replicated key-value store with watches, leases, distributed locks and leader election. To run a server, use
 * `@grp/kv-server`.
 *
 * {@link Kv} is the store, and {@link connectKv} connects to its servers. {@link KvLock}, {@link KvElection} and
 * {@link KvLease} are a lock, an election and a lease.
 *
 * @module
 */
export type {
  AtRevision,
  Carried,
  ExecuteOptions,
  KvBackend,
  KvMember,
  LeaseRoute,
  ReadOptions,
  WatchedEvents,
  WatchedRange,
  WatchOptions,
  WriteOptions,
} from './backend.ts';
export type { KvElection, LeaderContext } from './client/election.ts';
export type { KvEvent, KvLease, KvLostEvent } from './client/lease.ts';
export type { KvLock } from './client/lock.ts';
export type {
  BarrierOptions,
  KvLeaseOptions,
  KvListOptions,
  KvPutOptions,
  KvReadOptions,
  KvWatchOptions,
  LockOptions,
} from './client/options.ts';
export type {
  KvChange,
  KvChanges,
  KvEntry,
  KvKeys,
  KvCondition,
  KvOperation,
  KvOperationResult,
  KvTransaction,
  KvTransactionResult,
} from './client/transactions.ts';
export { Kv, type KvOptions } from './client/kv.ts';
export type { CommandRequest } from './codec.ts';
export { kvConfig, type KvConfig, kvServiceConfig, type KvServiceConfig } from './config.ts';
export type { HttpTransportOptions, KvTransport, TransportOptions } from './http/transport.ts';
export { connectKv, type KvClientOptions } from './http/connect.ts';
