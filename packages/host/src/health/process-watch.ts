// Measures the process of a node, for its status and for the warning `slow`. The poll of readiness.ts calls `check`.
import type { Clock, Millis } from '@grp/core';
import type { Impaired } from './codes.ts';
import { residentBytes } from './process-limits.ts';
import type { ProcessStatus } from './status.ts';

/** The polling interval. Polling is needed because roles do not report every change. */
const checkMs = 1_000;

/** A node is reported as slow when its timers fire at least this late on average. */
const slowMs = 200;

/** Measures how late the process's timers fire and how much CPU it uses, and notices when the wall clock jumps. */
export class ProcessWatch {
  readonly #clock: Clock;
  /** When the next check should run. It starts as `Infinity`, so that slowly opening roles don't look like a delay. */
  #dueAt: Millis = Infinity;
  /** The wall clock minus the monotonic clock. A sudden change means that the wall clock has been set. */
  #offset: Millis;
  #clockSetMs: number;
  /** The start of the current interval over which CPU usage is measured. */
  #cpuSample: { readonly at: Millis; readonly cpuMicros: number };
  #cores = 0;
  /** How late the checks run, as an exponential moving average. */
  delayMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#clockSetMs = clock.wallMs();
    this.#offset = clock.wallMs() - clock.now();
    this.#cpuSample = { at: clock.now(), cpuMicros: cpuMicros() };
  }

  /** Updates the measurements. Returns the time at which the caller must call this again. */
  check(): Millis {
    const [now, wallMs] = [this.#clock.now(), this.#clock.wallMs()];
    this.delayMs = this.delayMs * 0.9 + Math.max(0, now - this.#dueAt) * 0.1;
    if (Math.abs(wallMs - now - this.#offset) > 1_000) this.#clockSetMs = wallMs;
    this.#offset = wallMs - now;
    const { at, cpuMicros: before } = this.#cpuSample;
    if (now - at >= checkMs * 5) {
      this.#cpuSample = { at: now, cpuMicros: cpuMicros() };
      this.#cores = (this.#cpuSample.cpuMicros - before) / 1_000 / (now - at);
    }
    this.#dueAt = now + checkMs;
    return this.#dueAt;
  }

  status(): ProcessStatus {
    return {
      memoryBytes: residentBytes(),
      cores: Math.round(this.#cores * 1_000) / 1_000,
      wallMs: Math.round(this.#clock.wallMs()),
      clockSetMs: Math.round(this.#clockSetMs),
    };
  }

  warning(): Impaired | undefined {
    if (this.delayMs < slowMs) return undefined;
    const delay = `${Math.round(this.delayMs)} ms`;
    return { code: 'slow', reason: `its timers are ${delay} late on average, because its host is overloaded` };
  }
}

function cpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
