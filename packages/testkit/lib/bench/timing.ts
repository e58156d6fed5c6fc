// How long things take as a program feels them: one call, a request at a fixed rate, and a turn of its event loop.
import { createHistogram, type Histogram } from 'node:perf_hooks';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';

/** The distribution of some durations. */
export interface Durations {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly longestMs: number;
}

/** The shortest period of a timer. */
const tickMs = 1;

function durations() {
  const nanoseconds: Histogram & { record(value: number): void } = createHistogram();
  const ms = (share: number): number => Math.round(nanoseconds.percentile(share) / 100) / 10_000;
  return {
    add: (tookMs: number): void => nanoseconds.record(Math.max(1, Math.round(tookMs * 1e6))),
    result: (): Durations => ({
      count: nanoseconds.count,
      p50Ms: ms(50),
      p99Ms: ms(99),
      p999Ms: ms(99.9),
      longestMs: ms(100),
    }),
  };
}

/** One call after the other. Between two, the event loop turns, because a call may be answered without it. */
export async function timeCalls(call: () => PromiseLike<unknown>, forMs: number): Promise<Durations> {
  const all = durations();
  for (const end = performance.now() + forMs; performance.now() < end; await nextTurn()) {
    const from = performance.now();
    await call();
    all.add(performance.now() - from);
  }
  return all.result();
}

/** How long `pacedCalls` runs, and for how long it blocks its event loop soon after its start. */
export interface Pace {
  readonly forMs: number;
  readonly blockMs: number;
}

/** Calls 50 times a second, and gives the latency of each call from when it was due. */
export async function pacedCalls(call: () => PromiseLike<unknown>, { forMs, blockMs }: Pace) {
  const from = performance.now();
  const calls: PromiseLike<number>[] = [];
  for (let at = 0; at < forMs; at += 20) {
    await sleep(Math.max(0, from + at - performance.now()));
    // Waiting takes no CPU from the others, as if each program had a host of its own.
    if (at === 200) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
    calls.push(call().then(() => Math.max(0, performance.now() - from - at)));
  }
  return { tookMs: await Promise.all(calls) };
}

/**
 * The delays of work that was due in each millisecond between two ticks. So the timer's own period is no delay, and a stall
 * of 100 ms is 100 samples, not one.
 */
export function delaysOf(gapMs: number): readonly number[] {
  const count = Math.max(1, Math.round(gapMs / tickMs));
  return Array.from({ length: count }, (_, index) => Math.max(0, gapMs - (index + 1) * tickMs));
}

/** Measures the delay of this event loop until the returned function is called. */
export function watchEventLoop(): () => Durations {
  const all = durations();
  let last = performance.now();
  const tick = (): void => {
    const now = performance.now();
    for (const delay of delaysOf(now - last)) all.add(delay);
    last = now;
  };
  const timer = setInterval(tick, tickMs);
  return () => {
    clearInterval(timer);
    tick();
    return all.result();
  };
}

/**
 * Sends requests at a fixed rate, whether or not the earlier ones have a response, until the returned function is called. That
 * waits for all responses, and rejects if a request has failed. Each latency counts from when the request was due.
 */
export function sendAtRate(perSecond: number, send: (number: number) => Promise<unknown>): () => Promise<Durations> {
  const [all, from] = [durations(), performance.now()];
  const { promise: responded, resolve } = Promise.withResolvers<void>();
  const failures: unknown[] = [];
  let [sent, ended, isOver] = [0, 0, false];
  const dueAt = (number: number): number => from + (number * 1_000) / perSecond;
  const end = (number: number): void => {
    all.add(performance.now() - dueAt(number));
    if (++ended === sent && isOver) resolve();
  };
  const sendDue = (): void => {
    for (const now = performance.now(); dueAt(sent) <= now;) {
      const number = sent++;
      send(number).then(
        () => end(number),
        (cause: unknown) => {
          failures.push(cause);
          end(number);
        },
      );
    }
  };
  const timer = setInterval(sendDue, tickMs);
  return async () => {
    clearInterval(timer);
    sendDue();
    isOver = true;
    if (ended < sent) await responded;
    if (failures.length > 0) throw new Error(`${failures.length} of ${sent} requests failed`, { cause: failures[0] });
    return all.result();
  };
}
