// Implements `kv.barrier`, at which processes wait until `count` of them have arrived.
//
// Each process writes the key `NAME/LEASE` under its own lease. It reads the barrier's keys at the revision of that
// write, and watches them from there on. It passes as soon as `count` keys exist, and then revokes its lease, which
// deletes its key. All processes see the same history, so a slow process still finds the revision at which there were
// enough keys, even if the others have already left.
import { anySignal, create } from '@grp/core/internal';
import { eventTypes, keyOf, utf8 } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { PutRequest, RangeRequest } from '../messages.ts';
import { defaultTtlMs, KvLease, withdraw, type Client } from './lease.ts';
import { lateError, timed, type BarrierOptions } from './options.ts';
import { readAll } from './pages.ts';
import { isQueued } from './queues.ts';
import { rangeOfKeys } from './transactions.ts';

interface Barrier {
  readonly name: string;
  readonly count: number;
  /** The keys of the waiting processes, as far as this process has read the history. */
  readonly waiting: Set<string>;
  /** The keys that were waiting when this client last passed the barrier. */
  readonly passed: ReadonlySet<string> | undefined;
}

/**
 * For each client and barrier name, the keys of the last round. When a barrier is used in a loop, a fast process can be
 * back before the others have deleted their keys. If it counted those keys again, it would pass the next round alone.
 */
const lastRounds = new WeakMap<Client, Map<string, ReadonlySet<string>>>();
/** How many barrier names are remembered for each client. The name that was passed longest ago is dropped first. */
const lastRoundsMax = 1_000;

function rememberRound(client: Client, { name, waiting }: Barrier): void {
  const rounds = lastRounds.get(client) ?? new Map<string, ReadonlySet<string>>();
  rounds.delete(name);
  lastRounds.set(client, rounds.set(name, waiting));
  const [oldest = name] = rounds.keys();
  if (rounds.size > lastRoundsMax) rounds.delete(oldest);
}

/** Resolves when `count` processes, including this one, are waiting at the barrier at the same time. */
export async function waitForAll(client: Client, name: string, count: number, options: BarrierOptions): Promise<void> {
  const { ttlMs = defaultTtlMs } = options;
  const waiting = new Set<string>();
  const barrier = { name, count, waiting, passed: lastRounds.get(client)?.get(name) };
  // If this process has not even seen its own key, the timeout is the fault of the store, not of missing processes.
  const timedOut = (): Error =>
    waiting.size === 0
      ? lateError(options.timeoutMs)
      : kvError('KV_BARRIER_TIMEOUT', { context: { name, count, waiting: waiting.size } });
  return timed(client.clock, options, timedOut, async (signal) => {
    const lease = await KvLease.open(client, ttlMs, { signal }, name);
    const over = signal === undefined ? lease.signal : anySignal([signal, lease.signal]);
    const cancelWithdrawal = client.calls.onClose(() => void KvLease.end(lease));
    try {
      if (await enterAndWait(client, barrier, lease.id, over)) return rememberRound(client, barrier);
    } catch (cause) {
      if (!over.aborted) throw cause;
    } finally {
      cancelWithdrawal();
      await withdraw(client, lease, signal);
    }
    // The wait was cut short. Throw the most specific reason.
    signal?.throwIfAborted();
    client.calls.throwIfClosing();
    client.backend.closed?.throwIfAborted();
    throw kvError('KV_LEASE_LOST', { context: { id: leaseText(lease.id) } });
  });
}

/**
 * Writes this process's key, and waits. Returns true when enough processes have arrived, and false if the watch ends or
 * the key is deleted first.
 */
async function enterAndWait(
  { backend, clock }: Client,
  { name, count, waiting, passed }: Barrier,
  lease: bigint,
  signal: AbortSignal,
): Promise<boolean> {
  const key = utf8(`${name}/${leaseText(lease)}`);
  const { revision } = await backend.execute({ case: 'put', value: create(PutRequest, { key, lease }) }, { signal });
  const range = rangeOfKeys({ prefix: `${name}/` });
  const request = create(RangeRequest, { ...range, revision: BigInt(revision), keysOnly: true });
  const { value } = await readAll({ backend, clock }, request, { signal });
  for (const one of value) if (isQueued(name, one) && passed?.has(keyOf(one.key)) !== true) waiting.add(keyOf(one.key));
  if (waiting.size >= count) return true;
  for await (const { events } of backend.watch({ ...range, fromRevision: revision + 1 }, { signal })) {
    for (const { type, kv } of events) {
      if (type === eventTypes.delete) waiting.delete(keyOf(kv?.key ?? range.key));
      else if (kv !== undefined && isQueued(name, kv)) waiting.add(keyOf(kv.key));
      if (!waiting.has(keyOf(key))) return false;
      if (waiting.size >= count) return true;
    }
  }
  return false;
}
