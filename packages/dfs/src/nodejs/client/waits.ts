// Explains why a client's calls are stuck. `Stalls` from @grp/core logs a warning when calls have made no progress for
// a while. The other parts of the client report their successes and failures here, so that the warning can name the
// nodes or file servers that the calls are waiting for.
//
// Until some node has responded, a wrong address is a likely cause, so warnings and errors may also get a hint about
// that.
import { GrpError, type Clock, type OpenOptions } from '@grp/core';
import { Stalls, type Stall, bindHint, portHint } from '@grp/core/internal';
import type { Readable } from 'node:stream';
import type { ServerId } from '../../model.ts';

/** A warning names at most this many nodes. */
const namedMax = 8;
/** The distance of a file server's port from the base port of its node. */
const dfsOffset = 6;

export class Waits {
  readonly #stalls: Stalls;
  /** The problem with each node that has failed a request since the last successful response, by address. */
  readonly #setbacks = new Map<string, string>();
  /** The file servers that have failed or stalled since content was last transferred. */
  readonly #troubledServers = new Set<ServerId>();
  readonly #clock: Clock;
  #movedAt = -Infinity;
  /** Advice about the port or the bind address. It is empty if there is none to give, or once a node has responded. */
  #portHint: string;

  /** @param servers the addresses that the program has given */
  constructor(clock: Clock, logger: OpenOptions['logger'], servers: readonly string[]) {
    this.#portHint = portHint(servers, dfsOffset) + bindHint(servers);
    this.#clock = clock;
    this.#stalls = new Stalls(clock, logger, 'dfs.stalled');
  }

  /**
   * Watches a call until it settles, and returns its result.
   * @param what names the call in the warning
   * @param otherwise what the call is said to wait for if no node is known to have failed. If it is undefined, there is
   * no warning in that case, because the call may be waiting for the program's own stream.
   */
  during<Result>(call: Promise<Result>, what: string, otherwise?: string): Promise<Result> {
    const watched = this.#stalls.during(call, () => this.#describe(what, otherwise));
    return this.#portHint === ''
      ? watched
      : watched.catch((cause: unknown) => Promise.reject(this.#withAddressHint(cause)));
  }

  #withAddressHint(error: unknown): unknown {
    if (this.#portHint === '' || !(error instanceof GrpError) || error.kind !== 'unreachable') return error;
    const { code, kind, message, context, cause, traits } = error;
    return new GrpError({ code, kind, message, context, cause, traits, hint: `${this.#addressHint} ${error.hint}` });
  }

  get #addressHint(): string {
    return `No server has responded to this client. Check the addresses and the keys, and that the servers run.${this.#portHint}`;
  }

  /** Watches a get until its stream closes. While the stream has unread content, the get is not regarded as stuck. */
  whileOpen(stream: Readable, what: string): void {
    const describe = (): Stall | undefined => (stream.readableLength > 0 ? undefined : this.#describe(what));
    this.#stalls.set(describe, true);
    stream.once('close', () => this.#stalls.set(describe, false));
  }

  /** Records that some node has responded, even if only with a refusal. */
  noteReached(): void {
    this.#portHint = '';
  }

  noteSetback(address: string, problem: string): void {
    if (this.#setbacks.size < namedMax) this.#setbacks.set(address, problem);
  }

  /** Records that the metadata service has served a request. */
  noteResponse(): void {
    this.#setbacks.clear();
  }

  noteProblem(server: ServerId): void {
    if (this.#troubledServers.size < namedMax) this.#troubledServers.add(server);
  }

  /** Records that a transfer has made progress. */
  noteContent(): void {
    this.#movedAt = this.#clock.now();
    this.#troubledServers.clear();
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
    if (this.#troubledServers.size > 0) {
      return { what, waitsFor: `the file servers ${[...this.#troubledServers].join(', ')}` };
    }
    return otherwise === undefined ? undefined : { what, waitsFor: otherwise };
  }
}
