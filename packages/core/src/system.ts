// The only file of core that uses the real clock and random numbers. It uses only functions that Node.js and browsers
// have.
import { checkOptions, checkValue, is } from './edge/checks.ts';
import { detached } from './edge/context.ts';
import { edgeError } from './edge/errors.ts';
import { warn } from './edge/guard.ts';
import type { Clock, Random } from './ports.ts';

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
      let timer: ReturnType<typeof setTimeout>;
      const arm = (): void => {
        // Timers can fire up to a millisecond early, which `Clock` does not allow.
        const waitMs = Math.max(0, Math.ceil(at - now()));
        timer = setTimeout(() => (now() < at ? arm() : callback()), Math.min(waitMs, timeoutMsMax));
        if (!keepsAlive) (timer as { readonly unref?: () => void }).unref?.();
      };
      detached(arm);
      return () => clearTimeout(timer);
    },
  };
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
