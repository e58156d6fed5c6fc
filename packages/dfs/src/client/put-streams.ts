import type { Millis } from '@grp/core';
import type { ClientConfig } from '../config.ts';
import type { Ack, FileServer, ServerId } from '../model.ts';

/** Why the stream of a put to one server has ended. */
export type StreamProblem = 'unreachable' | 'refused' | 'full' | 'not-replayable';

/** One replica that is being written. */
interface PutStream {
  readonly stream: number;
  readonly to: FileServer;
  moved: number;
  movedAt: number;
  /** How much longer the quorum has waited for it than it has worked, until `countedAt`. */
  blockedMs: Millis;
  isBlocking: boolean;
  countedAt: Millis;
  ack: Ack | undefined;
}

interface Limits {
  readonly config: ClientConfig;
  readonly patienceMs?: ((server: FileServer) => Millis) | undefined;
}

interface Source {
  readonly bytes: number;
  readonly ended: boolean;
}

/** A stalled server is replaced after this many stall times, because an fsync on a busy disk can take several. */
const replaceStalls = 5;

/** The streams of one put: how much each server has stored, which ones are slow, and how far the source may be read. */
export class PutStreams {
  readonly #config: ClientConfig;
  readonly #quorum: number;
  readonly #patienceMs: (server: FileServer) => Millis;
  readonly #streams = new Map<number, PutStream>();
  readonly #failed = new Set<ServerId>();
  #number: number;
  #replacedAt: Millis = -Infinity;
  /** Servers that refused before they received content: another server can replace them at no cost. */
  #refusedEarly = 0;

  constructor({ config, patienceMs = () => 0 }: Limits, quorum: number, before?: PutStreams) {
    this.#config = config;
    // Time must be left for another server.
    this.#patienceMs = (server) => Math.min(patienceMs(server), config.putTimeoutMs / 3);
    this.#quorum = quorum;
    this.#number = before === undefined ? 0 : before.#number;
  }

  open(to: FileServer, now: Millis): number {
    const stream = ++this.#number;
    const still = { moved: 0, movedAt: now, blockedMs: 0, isBlocking: false, countedAt: now, ack: undefined };
    this.#streams.set(stream, { stream, to, ...still });
    return stream;
  }

  moved(number: number, bytes: number, now: Millis): boolean {
    const stream = this.#streams.get(number);
    if (stream === undefined || bytes <= stream.moved) return false;
    stream.moved = bytes;
    stream.movedAt = now;
    return true;
  }

  advanced(number: number, now: Millis): boolean {
    const stream = this.#streams.get(number);
    if (stream !== undefined) stream.movedAt = now;
    return stream !== undefined;
  }

  /** Streams that have everything so far get more now. */
  resumed(source: Source, now: Millis): void {
    for (const stream of this.#streams.values()) if (stream.moved >= source.bytes) stream.movedAt = now;
  }

  stored(number: number, ack: Ack, now: Millis): boolean {
    const stream = this.#streams.get(number);
    if (stream === undefined || stream.to.id !== ack.node) return false;
    stream.ack = ack;
    stream.movedAt = now;
    return true;
  }

  failed(number: number, problem: StreamProblem): void {
    const stream = this.#streams.get(number);
    if (stream === undefined || stream.ack !== undefined) return;
    if (stream.moved === 0 && problem !== 'not-replayable') this.#refusedEarly++;
    this.#streams.delete(number);
    this.#failed.add(stream.to.id);
  }

  /** Streams that have stored everything or may still do so. */
  get hopeful(): number {
    return this.#streams.size;
  }

  acks(): readonly Ack[] {
    return [...this.#streams.values()].flatMap(({ ack }) => ack ?? []);
  }

  unfinished(): readonly number[] {
    return [...this.#streams.values()].filter(({ ack }) => ack === undefined).map(({ stream }) => stream);
  }

  /** All servers that were tried, including those that failed. */
  servers(): ReadonlySet<ServerId> {
    return new Set([...[...this.#streams.values()].map(({ to }) => to.id), ...this.#failed]);
  }

  /** Ignores the acknowledgements of these servers, because the servers have restarted since. */
  discard(servers: readonly ServerId[]): void {
    for (const [number, { ack, to }] of this.#streams)
      if (ack !== undefined && servers.includes(to.id)) this.#streams.delete(number);
  }

  forgetFailed(): void {
    this.#failed.clear();
  }

  replaced(now: Millis): void {
    this.#replacedAt = now;
    this.#refusedEarly = 0;
  }

  /** The number of further servers needed: for the quorum, or to replace servers that refused at once. */
  missing(source: Source, now: Millis, replicas: number): number {
    const { stallMs } = this.#config;
    const moving = [...this.#streams.values()].filter(
      (stream) => stream.ack !== undefined || !this.#isStalled(stream, source, now, replaceStalls * stallMs),
    );
    if (moving.length < this.#quorum && now - this.#replacedAt >= replaceStalls * stallMs)
      return this.#quorum - moving.length;
    const early = Math.min(this.#refusedEarly, replicas - this.#streams.size);
    return this.#streams.size < this.#quorum ? this.#quorum - this.#streams.size : Math.max(0, early);
  }

  /**
   * The offset up to which the source may be read. The fastest servers that form a quorum set the pace. The streams of
   * servers that fell too far behind are given up, and must be closed.
   */
  demand(source: Source, now: Millis): { readonly demand: number; readonly hopeless: readonly number[] } {
    const { windowBytes, lagBytesMax, stallMs } = this.#config;
    const sorted = [...this.#streams.values()].toSorted((a, b) => b.moved - a.moved);
    const pace = sorted[Math.min(this.#quorum, sorted.length) - 1]?.moved ?? 0;
    const hopeless: number[] = [];
    let limit = pace + windowBytes;
    for (const stream of sorted.slice(this.#quorum)) {
      const own = stream.moved + lagBytesMax;
      const isBlocking = stream.ack === undefined && !source.ended && source.bytes >= own && pace >= source.bytes;
      this.#account(stream, isBlocking, now);
      if (stream.blockedMs >= stallMs) {
        this.#streams.delete(stream.stream);
        this.#failed.add(stream.to.id);
        hopeless.push(stream.stream);
      } else if (stream.ack === undefined) limit = Math.min(limit, own);
    }
    return { demand: limit, hopeless };
  }

  /** At least one server has everything that was read so far, and the source has not ended. */
  isCaughtUp(source: Source): boolean {
    return !source.ended && [...this.#streams.values()].some(({ moved }) => moved >= source.bytes);
  }

  nextDeadline(now: Millis): Millis | undefined {
    let at: Millis | undefined;
    for (const { to, ack, movedAt, isBlocking, countedAt, blockedMs } of this.#streams.values()) {
      if (ack !== undefined) continue;
      const stalls = Math.max(movedAt + this.#patienceMs(to), this.#replacedAt) + replaceStalls * this.#config.stallMs;
      const blocks = isBlocking ? countedAt + this.#config.stallMs - blockedMs : Infinity;
      for (const time of [stalls, blocks]) if (time > now && time < (at ?? Infinity)) at = time;
    }
    return at;
  }

  #isStalled({ to, moved, movedAt }: PutStream, source: Source, now: Millis, ms: Millis): boolean {
    const hasWork = source.ended || source.bytes > moved;
    return hasWork && movedAt + this.#patienceMs(to) + ms <= now;
  }

  /**
   * Adds the time in which the quorum had nothing to do because of this server, and subtracts the time in which it worked. So
   * a server that is at least half as fast keeps its replica. Otherwise, the repair would send it the whole file again.
   */
  #account(stream: PutStream, isBlocking: boolean, now: Millis): void {
    stream.blockedMs = Math.max(0, stream.blockedMs + (stream.isBlocking ? 1 : -1) * (now - stream.countedAt));
    stream.isBlocking = isBlocking;
    stream.countedAt = now;
  }
}
