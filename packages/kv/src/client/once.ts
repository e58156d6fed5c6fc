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
   * Seconds from a call that did the job until a call can do it again. Choose a little less than the time between two
   * runs, for example 50 minutes for an hourly job. It does not matter how long the job takes.
   */
  readonly every: number;
}

/**
 * Runs a job in only one of several processes that call this at about the same time. If that process crashes, or if the
 * job throws an error or returns false, another process that has called this runs the job. True: this process has done
 * the job.
 */
export async function runOnce(
  client: Client,
  { name, every, ...options }: OnceOptions & { readonly name: string },
  job: (lock: KvLock) => Promise<unknown>,
): Promise<boolean> {
  const { backend, calls, clock } = client;
  const calledAt = clock.wallMs();
  // Not `await using`, because the oldest supported version of Node.js does not have it.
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
    // This lease is not renewed. Processes of earlier versions only check whether the key still exists.
    const { id: lease } = await grantLease(backend, every, { signal });
    const put = { put: done, value: new Date(calledAt).toISOString(), lease };
    await backend.execute({ case: 'txn', value: buildTxnRequest({ if: [lock.condition], do: [put] }) }, { signal });
    return true;
  } finally {
    await KvLock.end(lock);
  }
}

/**
 * Whether the last run is also the run of this call: it ended while this call waited for the lock, or its own call was
 * less than `every` seconds earlier. The lease of the key cannot tell the latter, because its time starts at the end of
 * the job, and again when the servers restart.
 */
function isDone(
  last: KeyValue,
  call: { readonly token: number; readonly calledAt: Millis; readonly every: number },
): boolean {
  const sinceMs = call.calledAt - Date.parse(decodeText(last.value));
  return Number(last.modRevision) > call.token || !(sinceMs >= call.every * 1_000);
}
