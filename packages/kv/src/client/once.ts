// Implements the deprecated `kv.once`, which runs a job in only one of several processes.
//
// The processes take the lock `NAME` in turn. The one that completes the job writes the time of its call to the key
// `NAME.done`, and the following holders see that key and skip the job.
import type { Millis } from '@grp/core';
import { create } from '@grp/core/wire';
import { RangeRequest, type KeyValue } from '../messages.ts';
import { decodeText, utf8 } from '../bytes.ts';
import { grantLease, type Client } from './lease.ts';
import { acquire, KvLock } from './lock.ts';
import type { LockOptions } from './options.ts';
import { buildTxnRequest } from './transactions.ts';

/** The options of `once`. */
export interface OnceOptions extends LockOptions {
  /**
   * How many seconds must pass after a call that did the job before another call does it again. Choose a little less
   * than the interval between runs, for example 50 minutes for an hourly job. It does not matter how long the job
   * takes.
   */
  readonly every: number;
}

/**
 * Runs a job in only one of several processes that call this at about the same time. If that process crashes, or if the
 * job throws or returns false, the next waiting process runs the job. Returns true if this process did the job.
 */
export async function runOnce(
  client: Client,
  { name, every, ...options }: OnceOptions & { readonly name: string },
  job: (lock: KvLock) => Promise<unknown>,
): Promise<boolean> {
  const { backend, calls, clock } = client;
  const calledAt = clock.wallMs();
  // This uses try/finally because the oldest supported version of Node.js lacks `await using`.
  const lock = await acquire(client, { name, permits: 1 }, options);
  try {
    const done = `${name}.done`;
    const { signal } = lock;
    const { value: found } = await backend.range(create(RangeRequest, { key: utf8(done) }), { signal });
    const [last] = found.kvs;
    if (last !== undefined && isDone(last, { token: lock.token, calledAt, every })) return false;
    calls.throwIfClosing();
    if ((await job(lock)) === false) return false;
    lock.check();
    // This lease is never renewed, so the key expires after `every` seconds. Earlier releases rely on that, because
    // they only check whether the key exists.
    const { id: lease } = await grantLease(backend, every, { signal });
    const put = { put: done, value: new Date(calledAt).toISOString(), lease };
    await backend.execute({ case: 'txn', value: buildTxnRequest({ if: [lock.condition], do: [put] }) }, { signal });
    return true;
  } finally {
    await KvLock.end(lock);
  }
}

/**
 * Returns whether the run recorded in `last` makes this call unnecessary. It does if it finished while this call was
 * waiting for the lock, or if its own call was made less than `every` seconds before this call.
 *
 * The key's existence is not enough to tell, because its lease starts when the job ends, and starts over when the
 * servers restart.
 */
function isDone(
  last: KeyValue,
  call: { readonly token: number; readonly calledAt: Millis; readonly every: number },
): boolean {
  const sinceMs = call.calledAt - Date.parse(decodeText(last.value));
  // The negation makes a value that is not a date (NaN) mean "done".
  return Number(last.modRevision) > call.token || !(sinceMs >= call.every * 1_000);
}
