// Whom the calls of a client wait for, for the warning about no progress.
import type { Clock, OpenOptions } from '@grp/core';
import { Stalls, type Stall } from '@grp/core/edge';
import type { Readable } from 'node:stream';
import type { ServerId } from '../../model.ts';

/** A warning names at most so many nodes. */
const namedMax = 8;

export class Waits {
  readonly #stalls: Stalls;
  /** Why nodes have not responded to the requests since the last response, by address. */
  readonly #setbacks = new Map<string, string>();
  /** The file servers that have failed or stood still since content has last moved. */
  readonly #servers = new Set<ServerId>();
  readonly #clock: Clock;
  #movedAt = -Infinity;

  constructor(clock: Clock, logger: OpenOptions['logger']) {
    this.#clock = clock;
    this.#stalls = new Stalls(clock, logger, 'dfs.stalled');
  }

  /** @param otherwise what it waits for if no node is known to fail; undefined: perhaps for the program */
  during<Result>(call: Promise<Result>, what: string, otherwise?: string): Promise<Result> {
    return this.#stalls.during(call, () => this.#describe(what, otherwise));
  }

  /** Until the stream of a get is closed. */
  whileOpen(stream: Readable, what: string): void {
    const describe = (): Stall | undefined => (stream.readableLength > 0 ? undefined : this.#describe(what));
    this.#stalls.set(describe, true);
    stream.once('close', () => this.#stalls.set(describe, false));
  }

  noteSetback(address: string, problem: string): void {
    if (this.#setbacks.size < namedMax) this.#setbacks.set(address, problem);
  }

  noteResponse(): void {
    this.#setbacks.clear();
  }

  noteProblem(server: ServerId): void {
    if (this.#servers.size < namedMax) this.#servers.add(server);
  }

  noteContent(): void {
    this.#movedAt = this.#clock.now();
    this.#servers.clear();
    this.#stalls.progress();
  }

  hasMovedWithin(ms: number): boolean {
    return this.#clock.now() - this.#movedAt < ms;
  }

  stop(): void {
    this.#stalls.stop();
  }

  #describe(what: string, otherwise?: string): Stall | undefined {
    if (this.#setbacks.size > 0)
      return { what, waitsFor: `the leader of the file store: ${[...this.#setbacks.values()].join(', ')}` };
    if (this.#servers.size > 0) return { what, waitsFor: `the file servers ${[...this.#servers].join(', ')}` };
    return otherwise === undefined ? undefined : { what, waitsFor: otherwise };
  }
}
