// Replaces the time of the whole process, so that libraries age, too. Sockets and files stay real. The time advances only
// when they have nothing to do. So a busy machine causes no timeout.
import { performance } from 'node:perf_hooks';
import { setImmediate, setTimeout as realSleep } from 'node:timers/promises';

/** A timer is at most this late. The membership would take 250 ms for a stall of the process. */
const stepMs = 200;
const timers = new Set<Timer>();
let now = Math.ceil(performance.now());

/** Like a `Timeout` of Node.js. */
class Timer {
  at = 0;
  readonly #run: () => void;
  readonly #ms: number;
  readonly #repeats: boolean;

  constructor(run: () => void, ms: number, repeats: boolean) {
    this.#run = run;
    this.#ms = ms >= 1 ? ms : 1;
    this.#repeats = repeats;
    this.refresh();
  }

  fire(): void {
    if (this.#repeats) this.refresh();
    else timers.delete(this);
    this.#run();
  }

  refresh(): this {
    this.at = now + this.#ms;
    timers.add(this);
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return true;
  }
}

/** From now on, the time passes only in `advance` and `slowly`. */
export function installClock(): void {
  const setter =
    (repeats: boolean) =>
    (run: (...given: unknown[]) => void, ms = 0, ...given: unknown[]): Timer =>
      new Timer(() => run(...given), ms, repeats);
  const clear = (timer: Timer): void => void timers.delete(timer);
  Object.assign(globalThis, {
    setTimeout: setter(false),
    setInterval: setter(true),
    clearTimeout: clear,
    clearInterval: clear,
  });

  const wallAtZero = Date.now() - now;
  performance.now = () => now;
  Date.now = () => wallAtZero + now;
  globalThis.Date = new Proxy(Date, {
    construct: (real, given, target) => Reflect.construct(real, given.length === 0 ? [Date.now()] : given, target),
  });
}

/** The timers that are set, with those of `node:timers`, which stay real. */
export function timerCount(): number {
  return timers.size + process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;
}

/** Loopback delivers at once. So after two turns of the event loop without an event, no message is on its way. */
async function untilIdle(): Promise<void> {
  const eventCount = (): number => performance.nodeTiming.uvMetricsInfo.events;
  for (let quiet = 0; quiet < 2; quiet++) {
    const before = eventCount();
    await setImmediate();
    if (eventCount() !== before) quiet = -1;
  }

  if (!process.getActiveResourcesInfo().some((kind) => /^(FSReq|CloseReq)/.test(kind))) return;
  await realSleep(1);
  await untilIdle();
}

/** Lets the time pass as fast as the process can work. */
export async function advance(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= stepMs) {
    now += Math.min(left, stepMs);
    const due = [...timers].filter(({ at }) => at <= now).toSorted((one, other) => one.at - other.at);
    for (const timer of due) if (timers.has(timer) && timer.at <= now) timer.fire();
    await untilIdle();
  }
}

/** Lets the time pass slowly until work has ended that needs other threads, such as the hashing of a password. */
export async function slowly<Result>(work: Promise<Result>): Promise<Result> {
  const ended = new AbortController();
  const end = (): void => ended.abort();
  work.then(end, end);
  while (!ended.signal.aborted) await Promise.all([advance(20), realSleep(40)]);
  return work;
}
