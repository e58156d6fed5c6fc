// Flow control and stall detection for the streams of one put, which has one stream for each replica. The fastest streams that
// form a write quorum set the speed. The others may lag by `lagBytesMax`, and then hold the source back.
//
// | State of a stream | Meaning                                 | Next                                                      |
// | ----------------- | --------------------------------------- | --------------------------------------------------------- |
// | sending           | its server receives, or waits for bytes | any state below                                           |
// | stalled           | it has bytes to send, but no progress   | any other; until then, `missingCount` does not rely on it |
// | stored            | its server has acknowledged the replica | removed by `discard`, if that server has restarted        |
// | failed            | by `recordFailure` or `dropLagging`     | removed; `servers` names its server until `forgetFailed`  |
import type { Millis } from '@grp/core';
import type { ClientConfig } from '../config.ts';
import type { Ack, FileServer, ServerId } from '../model.ts';

/** Why the stream of a put to one server has ended. */
export type StreamProblem = 'unreachable' | 'refused' | 'full' | 'not-replayable';

/** One replica that is being written. */
interface PutStream {
  readonly stream: number;
  readonly to: FileServer;
  receivedBytes: number;
  progressAt: Millis;
  /** The time that the quorum has waited for this stream, less the time that the quorum was sending, until `countedAt`. */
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

export class PutStreams {
  readonly #config: ClientConfig;
  readonly #quorum: number;
  readonly #graceMs: (server: FileServer) => Millis;
  readonly #streams = new Map<number, PutStream>();
  readonly #failed = new Set<ServerId>();
  /** Streams up to this id have sent a blob that the put has given up. */
  readonly #lastFormerId: number;
  #lastId: number;
  #replacedAt: Millis = -Infinity;
  /** Servers that refused before they received content: another server can replace them at no cost. */
  #refusedEarly = 0;

  constructor({ config, patienceMs = () => 0 }: Limits, quorum: number, before?: PutStreams) {
    this.#config = config;
    // A server behind a slow link may be silent for longer, but time must be left for another server.
    this.#graceMs = (server) => Math.min(patienceMs(server), config.putTimeoutMs / 3);
    this.#quorum = quorum;
    this.#lastFormerId = before === undefined ? 0 : before.#lastId;
    this.#lastId = this.#lastFormerId;
  }

  isOfFormerBlob(id: number): boolean {
    return id <= this.#lastFormerId;
  }

  open(to: FileServer, now: Millis): number {
    const stream = ++this.#lastId;
    const initial = { receivedBytes: 0, progressAt: now, blockedMs: 0, isBlocking: false, countedAt: now };
    this.#streams.set(stream, { stream, to, ...initial, ack: undefined });
    return stream;
  }

  /** The server has received so many bytes in all. Returns whether that is progress. */
  recordReceived(id: number, bytes: number, now: Millis): boolean {
    const stream = this.#streams.get(id);
    if (stream === undefined || bytes <= stream.receivedBytes) return false;
    stream.receivedBytes = bytes;
    stream.progressAt = now;
    return true;
  }

  /** The server has received a part of a frame. Returns whether that is progress. */
  recordPartialFrame(id: number, now: Millis): boolean {
    const stream = this.#streams.get(id);
    if (stream !== undefined) stream.progressAt = now;
    return stream !== undefined;
  }

  /** The source is about to grow or end. The time in which a stream has waited for it is no stall. */
  resumeIdle(source: Source, now: Millis): void {
    for (const stream of this.#streams.values()) if (stream.receivedBytes >= source.bytes) stream.progressAt = now;
  }

  recordAck(id: number, ack: Ack, now: Millis): boolean {
    const stream = this.#streams.get(id);
    if (stream === undefined || stream.to.id !== ack.node) return false;
    stream.ack = ack;
    stream.progressAt = now;
    return true;
  }

  recordFailure(id: number, problem: StreamProblem): void {
    const stream = this.#streams.get(id);
    if (stream === undefined || stream.ack !== undefined) return;
    if (stream.receivedBytes === 0 && problem !== 'not-replayable') this.#refusedEarly++;
    this.#fail(stream);
  }

  /** The streams that have stored their replica, or may still do so. */
  get liveCount(): number {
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
    for (const [id, { ack, to }] of this.#streams) {
      if (ack !== undefined && servers.includes(to.id)) this.#streams.delete(id);
    }
  }

  forgetFailed(): void {
    this.#failed.clear();
  }

  recordReplacement(now: Millis): void {
    this.#replacedAt = now;
    this.#refusedEarly = 0;
  }

  /** The number of further servers needed: for the quorum, or to replace servers that refused at once. */
  missingCount(source: Source, now: Millis, replicas: number): number {
    const working = [...this.#streams.values()].filter((stream) => !this.#isStalled(stream, source, now));
    const mayReplace = now - this.#replacedAt >= replaceStalls * this.#config.stallMs;
    if (working.length < this.#quorum && mayReplace) return this.#quorum - working.length;
    if (this.liveCount < this.#quorum) return this.#quorum - this.liveCount;
    return Math.max(0, Math.min(this.#refusedEarly, replicas - this.liveCount));
  }

  /** Gives up the streams that have blocked the quorum for `stallMs`. Returns them, and the caller closes them. */
  dropLagging(source: Source, now: Millis): readonly number[] {
    const { lagBytesMax, stallMs } = this.#config;
    const { quorumBytes, slower } = this.#splitAtQuorum();
    const isQuorumIdle = !source.ended && quorumBytes >= source.bytes;
    for (const stream of slower) {
      const isAtLagLimit = stream.ack === undefined && source.bytes >= stream.receivedBytes + lagBytesMax;
      countBlockedTime(stream, isQuorumIdle && isAtLagLimit, now);
    }
    const lagging = slower.filter(({ blockedMs }) => blockedMs >= stallMs);
    for (const stream of lagging) this.#fail(stream);
    return lagging.map(({ stream }) => stream);
  }

  /** Gives up all streams that have not stored their replica. Returns them, and the caller closes them. */
  dropUnfinished(): readonly number[] {
    const unfinished = this.unfinished();
    for (const stream of unfinished) this.#streams.delete(stream);
    return unfinished;
  }

  /** The offset up to which the source may be read. */
  readLimit(): number {
    const { windowBytes, lagBytesMax } = this.#config;
    const { quorumBytes, slower } = this.#splitAtQuorum();
    const slowestBytes = slower.findLast(({ ack }) => ack === undefined)?.receivedBytes ?? Infinity;
    return Math.min(quorumBytes + windowBytes, slowestBytes + lagBytesMax);
  }

  /** At least one server has everything that was read so far, and the source has not ended. */
  isCaughtUp(source: Source): boolean {
    return !source.ended && [...this.#streams.values()].some(({ receivedBytes }) => receivedBytes >= source.bytes);
  }

  nextDeadline(now: Millis): Millis | undefined {
    let at: Millis | undefined;
    for (const { to, ack, progressAt, isBlocking, countedAt, blockedMs } of this.#streams.values()) {
      if (ack !== undefined) continue;
      const stallsAt =
        Math.max(progressAt + this.#graceMs(to), this.#replacedAt) + replaceStalls * this.#config.stallMs;
      const droppedAt = isBlocking ? countedAt + this.#config.stallMs - blockedMs : Infinity;
      for (const time of [stallsAt, droppedAt]) if (time > now && time < (at ?? Infinity)) at = time;
    }
    return at;
  }

  #isStalled({ to, ack, receivedBytes, progressAt }: PutStream, source: Source, now: Millis): boolean {
    const hasWork = ack === undefined && (source.ended || source.bytes > receivedBytes);
    return hasWork && progressAt + this.#graceMs(to) + replaceStalls * this.#config.stallMs <= now;
  }

  /** The bytes that a quorum has received, and the streams outside that quorum, the slowest last. */
  #splitAtQuorum(): { readonly quorumBytes: number; readonly slower: readonly PutStream[] } {
    const sorted = [...this.#streams.values()].toSorted((a, b) => b.receivedBytes - a.receivedBytes);
    const quorumBytes = sorted.slice(0, this.#quorum).at(-1)?.receivedBytes ?? 0;
    return { quorumBytes, slower: sorted.slice(this.#quorum) };
  }

  #fail({ stream, to }: PutStream): void {
    this.#streams.delete(stream);
    this.#failed.add(to.id);
  }
}

/**
 * Adds the time in which the quorum was idle because of this stream, and subtracts the time in which the quorum was sending. So a
 * server that is at least half as fast keeps its replica. Otherwise, the repair would send it the whole file again.
 */
function countBlockedTime(stream: PutStream, isBlocking: boolean, now: Millis): void {
  stream.blockedMs = Math.max(0, stream.blockedMs + (stream.isBlocking ? 1 : -1) * (now - stream.countedAt));
  stream.isBlocking = isBlocking;
  stream.countedAt = now;
}
