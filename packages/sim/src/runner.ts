import { GrpError, invariant, type Millis } from '@grp/core';
import { simError } from './errors.ts';
import type { Engine } from './engine.ts';

/** The options of `runUntil`. */
export interface UntilOptions {
  /** Virtual ms (default 60,000). */
  readonly withinMs?: Millis;
  /** How often the condition is checked, in virtual ms (default 10); 0: after each event. */
  readonly everyMs?: Millis;
  /** A description of the condition, for the error message. */
  readonly what?: string;
}

/** Lets virtual time pass, with and without promises. */
export class Runner {
  readonly #engine: Engine;
  readonly #eachEvent: boolean;
  #busy = false;
  #syncRunCount = 0;
  #pendingRunCount = 0;
  #failure: { readonly cause: unknown } | undefined;

  constructor(engine: Engine, promises: 'each-event' | 'settled') {
    this.#engine = engine;
    this.#eachEvent = promises === 'each-event';
  }

  /**
   * Returns the handler for the rejection of a start that begins now. The present or the next run throws the failure. But
   * a synchronous run ends before the handler is called, and may be the test's last. Then the handler itself throws, and
   * the unhandled rejection fails the test.
   */
  watchStart(node: string): (cause: unknown) => void {
    const syncRunsBefore = this.#syncRunCount;
    return (cause) => {
      if (this.#failure !== undefined) return;
      this.#failure = { cause: this.failed(cause, node) };
      if (this.#syncRunCount > syncRunsBefore && this.#pendingRunCount === 0) this.#throwFailure();
    };
  }

  runSync(until: Millis): void {
    const engine = this.#engine;
    this.#exclusively(() => {
      engine.runTo(until);
      this.#throwFailure();
      if (engine.diskSettled) throw simError('SIM_NEEDS_ASYNC');
    });
    this.#syncRunCount++;
  }

  async run(until: Millis): Promise<void> {
    await this.#withTurns(async (settle) => {
      const engine = this.#engine;
      while (engine.queue.nextAt <= until) {
        this.#exclusively(() => engine.step(until));
        if (this.#mustSettle()) await settle();
      }
      engine.now = until;
    });
  }

  /** Virtual ms that it took. @throws GrpError SIM_TIMEOUT */
  async until(condition: () => boolean, options: UntilOptions = {}): Promise<Millis> {
    const engine = this.#engine;
    const startedAt = engine.now;
    const { withinMs = 60_000, everyMs = 10 } = options;
    const deadline = startedAt + withinMs;
    await this.#withTurns(async (settle) => {
      while (!condition()) {
        if (engine.now >= deadline) throw this.#timeout(options, withinMs);
        const checkAt = Math.min(everyMs === 0 ? engine.queue.nextAt : engine.now + everyMs, deadline);
        while (engine.queue.nextAt <= checkAt) {
          this.#exclusively(() => engine.step(checkAt));
          if (this.#mustSettle()) await settle();
          if (everyMs === 0) break;
        }
        if (engine.queue.nextAt > checkAt) engine.now = checkAt;
      }
    });
    return engine.now - startedAt;
  }

  /** As `until`, without promises. */
  untilSync(condition: () => boolean, options: UntilOptions = {}): Millis {
    const engine = this.#engine;
    const startedAt = engine.now;
    const { withinMs = 60_000, everyMs = 10 } = options;
    const deadline = startedAt + withinMs;
    while (!condition()) {
      if (engine.now >= deadline) throw this.#timeout(options, withinMs);
      if (everyMs === 0 && engine.queue.nextAt <= deadline) this.#exclusively(() => engine.step(deadline));
      else this.runSync(Math.min(engine.now + (everyMs === 0 ? withinMs : everyMs), deadline));
    }
    this.#throwFailure();
    this.#syncRunCount++;
    return engine.now - startedAt;
  }

  async #withTurns(body: (settle: () => Promise<void>) => Promise<void>): Promise<void> {
    const turns = hostTurns();
    const engine = this.#engine;
    const settle = async (): Promise<void> => {
      engine.called = false;
      engine.settled = false;
      engine.diskSettled = false;
      await turns.next();
      this.#throwFailure();
    };
    this.#pendingRunCount++;
    try {
      await settle(); // for promises of the test itself
      await body(settle);
      await settle();
    } finally {
      this.#pendingRunCount--;
      turns.close();
    }
  }

  #mustSettle(): boolean {
    const { called, settled } = this.#engine;
    return settled || (called && this.#eachEvent);
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.failed(this.#failure.cause);
  }

  #exclusively(work: () => void): void {
    invariant(!this.#busy, 'a world runs in one place at a time');
    this.#busy = true;
    try {
      work();
    } catch (cause) {
      throw this.failed(cause);
    } finally {
      this.#busy = false;
      this.#engine.running = undefined;
    }
  }

  /** Adds the node and the time to an error of a node. Errors of the test's own functions stay unchanged. */
  failed(cause: unknown, node = this.#engine.running): unknown {
    const { now, seed } = this.#engine;
    if (node === undefined || (cause instanceof GrpError && cause.code === 'SIM_NODE_FAILED')) return cause;
    const reason = cause instanceof Error ? cause.message : String(cause);
    return simError('SIM_NODE_FAILED', { context: { node, now, seed, reason }, cause });
  }

  #timeout({ what = 'the condition' }: UntilOptions, withinMs: Millis): Error {
    const { now, seed } = this.#engine;
    return simError('SIM_TIMEOUT', { context: { withinMs, what, now, seed } });
  }
}

/** Lets all code run that waits for settled promises. */
export interface Turns {
  next(): Promise<void>;
  /** Releases the resources that keep the process alive. */
  close(): void;
}

interface Channel {
  readonly port1: {
    addEventListener(type: 'message', listener: () => void, options: { readonly once: boolean }): void;
    start(): void;
    close(): void;
  };
  readonly port2: { postMessage(message: unknown): void };
}
/** Functions of the JavaScript host. Browsers have no `setImmediate`, and a plain context has neither. */
export interface Macrotasks {
  readonly setImmediate?: (callback: () => void) => unknown;
  readonly MessageChannel?: new () => Channel;
}

// Where a host has no macrotasks at all, this many promise turns stand in for one.
const turnsWithoutMacrotask = 64;

/**
 * One macrotask of the host a turn: when it comes, every promise reaction that could run has run, however deep. Only the
 * fact that it comes is used, never when, so that runs stay the same.
 */
export function hostTurns(host: Macrotasks = globalThis): Turns {
  const { setImmediate: immediate, MessageChannel: Pair } = host;
  if (immediate !== undefined) return { next: () => new Promise((resolve) => void immediate(resolve)), close() {} };
  if (Pair !== undefined) {
    const { port1, port2 } = new Pair();
    return {
      next: () =>
        new Promise((resolve) => {
          port1.addEventListener('message', () => resolve(), { once: true });
          port1.start();
          port2.postMessage(undefined);
        }),
      close: () => port1.close(),
    };
  }
  return {
    async next() {
      for (let turn = 0; turn < turnsWithoutMacrotask; turn++) await Promise.resolve();
    },
    close() {},
  };
}
