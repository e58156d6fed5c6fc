// Limits the rate of a member's outgoing messages (group-session.ts), and of each peer's incoming messages (paths.ts).
import type { Cancel, Clock } from '@grp/core';
import { TokenBucket, type BucketRate } from '@grp/core/wire';
import type { MessengerConfig } from './config.ts';

/** How long a paced queue waits before it offers a refused message again. */
const retryMs = 20;

export type PacedQueue = ReturnType<typeof pacedQueue>;

/**
 * Creates a FIFO queue that is rate-limited by a token bucket, with one token for each byte. The caller first tries
 * `isDue`, and handles the message itself if that returns true. Otherwise it queues the message with `hold`.
 * @param overheadBytes what each message costs in addition to its length
 * @param take receives each queued message in its turn, and returns false to have it offered again later
 */
export function pacedQueue(
  { clock, config }: { readonly clock: Clock; readonly config: MessengerConfig },
  rate: BucketRate,
  overheadBytes: number,
  take: (bytes: Uint8Array) => boolean,
) {
  const bucket = new TokenBucket(rate.burst);
  const onEmpty: (() => void)[] = [];
  let waiting: Uint8Array[] = [];
  let waitingBytes = 0;
  /** True if the tokens for the first waiting message are already taken, so that a retry does not pay twice. */
  let isPaid = false;
  let cancel: Cancel | undefined;

  const pay = ({ length }: Uint8Array): boolean => bucket.take(clock.now(), rate, length + overheadBytes) === 0;
  const notifyEmpty = (): void => {
    for (const resolve of onEmpty.splice(0)) resolve();
  };

  function scheduleDrain(): void {
    const [next] = waiting;
    if (next === undefined || cancel !== undefined) return;
    const now = clock.now();
    const waitMs = isPaid ? retryMs : bucket.wait(now, rate, next.length + overheadBytes);
    cancel = clock.wakeAt(now + Math.max(1, waitMs), () => {
      cancel = undefined;
      drain();
    });
  }

  function drain(): void {
    let count = 0;
    for (const bytes of waiting) {
      isPaid ||= pay(bytes);
      if (!isPaid || !take(bytes)) break;
      isPaid = false;
      waitingBytes -= bytes.length;
      count++;
    }
    waiting.splice(0, count);
    if (waiting.length === 0) notifyEmpty();
    scheduleDrain();
  }

  return {
    get bytes(): number {
      return waitingBytes;
    },
    /** The number of waiting messages. */
    get count(): number {
      return waiting.length;
    },
    /** Returns true if the message may bypass the queue. In that case, this call has also taken its tokens. */
    isDue: (bytes: Uint8Array): boolean => waiting.length === 0 && pay(bytes),
    /** Adds a message to the queue. Returns false if the queue is full. */
    hold(bytes: Uint8Array): boolean {
      if (waitingBytes + bytes.length > config.heldBytesMax) return false;
      waiting.push(bytes);
      waitingBytes += bytes.length;
      scheduleDrain();
      return true;
    },
    /** Resolves when the queue is empty. */
    async emptied(): Promise<void> {
      if (waiting.length > 0) await new Promise<void>((resolve) => onEmpty.push(resolve));
    },
    /** Drops the waiting messages, and returns them. */
    close(): readonly Uint8Array[] {
      const dropped = waiting;
      cancel?.();
      waiting = [];
      waitingBytes = 0;
      notifyEmpty();
      return dropped;
    },
  };
}
