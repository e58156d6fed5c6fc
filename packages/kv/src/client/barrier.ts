import { anySignal } from '@grp/core/compat';
import { create } from '@grp/core/wire';
import { eventTypes, keyOf, utf8 } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { PutRequest, RangeRequest } from '../messages.ts';
import { defaultTtl, KvLease, withdraw, type Client } from './lease.ts';
import { lateError, timed, resolveTtl, type BarrierOptions } from './options.ts';
import { readAll } from './pages.ts';
import { isQueued } from './queues.ts';
import { rangeOfKeys } from './transactions.ts';

interface Barrier {
  readonly name: string;
  readonly count: number;
  /** The keys of the processes that wait, as far as this one knows. */
  readonly waiting: Set<string>;
  /** The keys with which this client has passed it the last time. */
  readonly passed: ReadonlySet<string> | undefined;
}

/**
 * For each client, `passed` of its last barriers by name. In a loop, a fast process is back before the others have
 * deleted their keys. If it counted them again, it would pass the next round alone.
 */
const lastRounds = new WeakMap<Client, Map<string, ReadonlySet<string>>>();
const lastRoundsMax = 1_000;

function noteRound(client: Client, { name, waiting }: Barrier): void {
  const rounds = lastRounds.get(client) ?? new Map<string, ReadonlySet<string>>();
  rounds.delete(name);
  lastRounds.set(client, rounds.set(name, waiting));
  const [oldest = name] = rounds.keys();
  if (rounds.size > lastRoundsMax) rounds.delete(oldest);
}

/**
 * Waits until `count` processes wait at the same time. Each creates a key, and all read the same history of these keys.
 * So they agree on the revision at which there were enough, even if the first ones have already left.
 */
export async function waitForAll(client: Client, name: string, count: number, options: BarrierOptions): Promise<void> {
  const ttl = resolveTtl(options);
  const waiting = new Set<string>();
  const barrier = { name, count, waiting, passed: lastRounds.get(client)?.get(name) };
  const timedOut = (): Error =>
    waiting.size === 0
      ? lateError(options.timeoutMs)
      : kvError('KV_BARRIER_TIMEOUT', { context: { name, count, waiting: waiting.size } });
  return timed(client.clock, options, timedOut, async (signal) => {
    const lease = await KvLease.open(client, ttl === undefined ? defaultTtl : ttl, { signal }, name);
    const over = signal === undefined ? lease.signal : anySignal([signal, lease.signal]);
    const cancelWithdrawal = client.calls.onClose(() => void KvLease.end(lease));
    try {
      if (await isReached(client, barrier, lease.id, over)) return noteRound(client, barrier);
    } catch (cause) {
      if (!over.aborted) throw cause;
    } finally {
      cancelWithdrawal();
      await withdraw(client, lease, signal);
    }
    signal?.throwIfAborted();
    client.calls.throwIfClosing();
    client.backend.closed?.throwIfAborted();
    throw kvError('KV_LEASE_LOST', { context: { id: leaseText(lease.id) } });
  });
}

/** False: the signal has aborted, or the key of this process was deleted. */
async function isReached(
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
