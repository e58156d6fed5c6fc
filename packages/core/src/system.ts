// The real implementations of `Clock` and `Random`. They work in both Node.js and browsers. No other file of core may
// read the real clock or generate real random numbers.
//
// Much of this file deals with the fake timers of test frameworks, which replace the global `setTimeout` and later
// restore it. See `startTimer`.
import { checkOptions, checkValue, is } from './edge/checks.ts';
import { detached, firstTimers } from './edge/context.ts';
import { edgeError } from './edge/errors.ts';
import type { Cancel, Clock, Random } from './ports.ts';

// setTimeout accepts at most 2³¹−1 ms, so a longer wait needs several timers.
const timeoutMsMax = 2_147_483_647;
const noTime = { call: 'clock.wakeAt', name: 'the time', wanted: 'a number of milliseconds', given: 'no number' };

/**
 * Returns the host's monotonic clock and timers. Timer callbacks run outside any async context (`AsyncLocalStorage`).
 * @param options set `keepsAlive` to false to let Node.js exit while a timer is pending (default true)
 */
export function systemClock(options: { readonly keepsAlive?: boolean } = {}): Clock {
  const { keepsAlive = true } = checkOptions('systemClock', options, { keepsAlive: is.boolean });
  const now = (): number => performance.now();
  return {
    now,
    wallMs: () => Date.now(),
    wakeAt(at, callback) {
      if (typeof callback !== 'function') checkValue('clock.wakeAt', 'the callback', callback, is.function);
      // The comparison is false for NaN and for values such as undefined.
      if (!(at >= -Infinity)) throw edgeError('ARGUMENT_INVALID', { context: noTime });
      let cancel: Cancel;
      const arm = (): void => {
        // Timers can fire up to a millisecond early, which `Clock` does not allow, so check the time and rearm.
        const waitMs = Math.min(Math.max(0, Math.ceil(at - now())), timeoutMsMax);
        cancel = startTimer(() => (now() < at ? arm() : callback()), waitMs, keepsAlive);
      };
      detached(arm);
      return () => cancel();
    },
  };
}

/** The pending timers that were started with a replaced `setTimeout`, such as that of fake timers. */
const replacedTimers = new Set<{ readonly setter: unknown; readonly fire: () => void }>();
const replacedPollMs = 50;
let isPolling = false;

/**
 * Like `setTimeout`, but the timer is not lost if a test removes the fake timers under which it was started. A client
 * that several tests share would otherwise wait for it forever. When `setTimeout` has changed, `onTime` is called
 * early, and the caller must check the time and start a new timer.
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

/** Polls with the original `setTimeout`, and fires each timer whose `setTimeout` is no longer the global one. */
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

/** Returns a cryptographically secure `Random`. It has no seed, so `fork` simply returns the same source. */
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
