// The only file of core that uses the real clock and random numbers. It uses only functions that Node.js and browsers
// have.
import { checkOptions, checkValue, is } from './edge/checks.ts';
import { detached, firstTimers } from './edge/context.ts';
import { edgeError } from './edge/errors.ts';
import { warn } from './edge/guard.ts';
import type { Cancel, Clock, Random } from './ports.ts';

// setTimeout accepts at most 2³¹−1 ms, so a longer wait needs several timers.
const timeoutMsMax = 2_147_483_647;
const noTime = { call: 'clock.wakeAt', name: 'the time', wanted: 'a number of milliseconds', given: 'no number' };

/**
 * The host's monotonic clock and timers. A timer has no async context.
 * @param options `keepsAlive`: false lets Node.js end although a timer is set (default true)
 */
export function systemClock(options: { readonly keepsAlive?: boolean } = {}): Clock {
  const { keepsAlive = true } = checkOptions('systemClock', options, { keepsAlive: is.flag });
  const now = (): number => performance.now();
  return {
    now,
    wallMs: () => Date.now(),
    wakeAt(at, callback) {
      if (typeof callback !== 'function') checkValue('clock.wakeAt', 'the callback', callback, is.function);
      if (!(at >= -Infinity)) warn(edgeError('ARGUMENT_INVALID', { context: noTime }), 'The timer ends at once.');
      let cancel: Cancel;
      const arm = (): void => {
        // Timers can fire up to a millisecond early, which `Clock` does not allow.
        const waitMs = Math.min(Math.max(0, Math.ceil(at - now())), timeoutMsMax);
        cancel = startTimer(() => (now() < at ? arm() : callback()), waitMs, keepsAlive);
      };
      detached(arm);
      return () => cancel();
    },
  };
}

/** The running timers of a `setTimeout` that has replaced the first one, as fake timers do. */
const replacedTimers = new Set<{ readonly setter: unknown; readonly fire: () => void }>();
const replacedPollMs = 50;
let isPolling = false;

/**
 * Invariant: a timer fires or is cancelled, even if a test removes the fake timers under which it has started. Otherwise
 * a client that the tests share would wait for it forever. So `onTime` also runs, early, when `setTimeout` has changed.
 */
function startTimer(onTime: () => void, waitMs: number, keepsAlive: boolean): Cancel {
  const [setter, clear] = [setTimeout, clearTimeout];
  const isReplaced = firstTimers.setTimeout !== undefined && setter !== firstTimers.setTimeout;
  const timer = setter(isReplaced ? () => fire() : onTime, waitMs);
  const unref = (): void => void (timer as { readonly unref?: () => unknown }).unref?.();
  if (!keepsAlive) unref();
  if (!isReplaced) return () => clear(timer);

  const fire = (): void => {
    if (!replacedTimers.delete(entry)) return;
    unref();
    onTime();
  };
  const entry = { setter, fire };
  replacedTimers.add(entry);
  pollReplacedTimers();
  return () => {
    if (!replacedTimers.delete(entry)) return;
    // After `mock.timers.reset()`, the former `clearTimeout` of node:test can throw.
    if (setter === setTimeout) clear(timer);
    else unref();
  };
}

function pollReplacedTimers(): void {
  if (isPolling || replacedTimers.size === 0) return;
  isPolling = true;
  const poll = (): void => {
    isPolling = false;
    pollReplacedTimers();
    for (const { setter, fire } of replacedTimers) if (setter !== setTimeout) fire();
  };
  firstTimers.setTimeout?.(poll, replacedPollMs).unref();
}

/** Cryptographic random numbers of the host. All forks are independent. */
export function systemRandom(): Random {
  const buffer = new Uint32Array(256);
  let index = buffer.length;
  const random: Random = {
    nextU32() {
      if (index === buffer.length) {
        crypto.getRandomValues(buffer);
        index = 0;
      }
      return buffer[index++] as number;
    },
    fork: () => random,
  };
  return random;
}
