// Whom the calls of a client wait for, for the warning about no progress.
import { GrpError, type Clock, type OpenOptions } from '@grp/core';
import { Stalls, type Stall } from '@grp/core/edge';
import { bindHint, portHint } from '@grp/core/internal';
import type { Readable } from 'node:stream';
import type { ServerId } from '../../model.ts';

/** A warning names at most so many nodes. */
const namedMax = 8;
/** The distance of a file server's port from the base port of its node. */
const dfsOffset = 6;

export class Waits {
  readonly #stalls: Stalls;
  /** Why nodes have not responded to the requests since the last response, by address. */
  readonly #setbacks = new Map<string, string>();
  /** The file servers that have failed or stood still since content has last moved. */
  readonly #servers = new Set<ServerId>();
  readonly #clock: Clock;
  #movedAt = -Infinity;
  /** Empty once a node has responded. */
  #portHint: string;

  /** @param servers the addresses that the program has given */
  constructor(clock: Clock, logger: OpenOptions['logger'], servers: readonly string[]) {
    this.#portHint = portHint(servers, dfsOffset) + bindHint(servers);
    this.#clock = clock;
    this.#stalls = new Stalls(clock, logger, 'dfs.stalled');
  }

  /** @param otherwise what it waits for if no node is known to fail; undefined: perhaps for the program */
  during<Result>(call: Promise<Result>, what: string, otherwise?: string): Promise<Result> {
    const watched = this.#stalls.during(call, () => this.#describe(what, otherwise));
    return this.#portHint === '' ? watched : watched.catch((cause: unknown) => Promise.reject(this.#explained(cause)));
  }

  #explained(error: unknown): unknown {
    if (this.#portHint === '' || !(error instanceof GrpError) || error.kind !== 'unreachable') return error;
    const { code, kind, message, context, cause, traits } = error;
    return new GrpError({ code, kind, message, context, cause, traits, hint: `${this.#addressHint} ${error.hint}` });
  }

  get #addressHint(): string {
    return `No server has responded to this client. Check the addresses and the keys, and that the servers run.${this.#portHint}`;
  }

  /** Until the stream of a get is closed. */
  whileOpen(stream: Readable, what: string): void {
    const describe = (): Stall | undefined => (stream.readableLength > 0 ? undefined : this.#describe(what));
    this.#stalls.set(describe, true);
    stream.once('close', () => this.#stalls.set(describe, false));
  }

  /** A node has responded, if only with a refusal. */
  noteReached(): void {
    this.#portHint = '';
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
    if (this.#setbacks.size > 0) {
      const waitsFor = `the leader of the file store: ${[...this.#setbacks.values()].join(', ')}`;
      return this.#portHint === '' ? { what, waitsFor } : { what, waitsFor, hint: this.#addressHint };
    }
    if (this.#servers.size > 0) return { what, waitsFor: `the file servers ${[...this.#servers].join(', ')}` };
    return otherwise === undefined ? undefined : { what, waitsFor: otherwise };
  }
}
