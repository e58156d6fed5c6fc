// Helpers for telling a slow link from a dead peer.
//
// With a fixed timeout, a large message on a slow link looks like a failure, and retransmitting it makes the congestion
// worse. So a peer is not treated as silent while bytes of the awaited message, or of a message ahead of it, keep
// arriving. See docs/adr/0038-progress-is-not-silence.md.
//
// - `Arrival` watches the bytes of one message, and decides when they amount to progress that is worth reporting.
// - `GrpcReads` obtains the byte counts for `Arrival` from a grpc-js client.
// - `Advances` stores a client's recent progress reports, for the code that decides whether a request has stalled.
import type { Cancel, Clock, Millis } from './ports.ts';

/** The default minimum interval between two progress reports about one message. */
const reportEveryMs: Millis = 40;
const graceMsMax: Millis = 1_500;
/** How many reports `Advances` keeps. Older reports matter only to requests that many later requests have overtaken. */
const recordsMax = 64;

/**
 * Returns the grace period to add to a timeout for a message that has been in transit for `underWayMs`. On a saturated
 * link, TCP loses packets and delivers nothing until it has retransmitted them. On a fast link, the grace period is
 * nearly 0, so it does not delay the detection of a crash.
 */
export function graceAfter(underWayMs: Millis): Millis {
  return Math.min(underWayMs, graceMsMax);
}

/** Returns the explanation for a request that has timed out because the link is too slow for it. */
export function stillMoving(server: string): string {
  return `the time was over while data was still moving to or from ${server}`;
}

/** How much data must arrive between two reports to qualify as progress. A slower trickle is treated as silence. */
export interface ProgressRule {
  readonly bytesMin: number;
  readonly bytesPerMsMin: number;
  /** The bounds of the interval between reports. Within them, it is a quarter of the message's `flowingMs`. */
  readonly reportMsMin: Millis;
  readonly reportMsMax: Millis;
}

/**
 * Requires 32 kbit/s. On an encrypted stream, bytes are counted twice: as a partial record, and again once decrypted.
 */
const usualRule: ProgressRule = {
  bytesMin: 0,
  bytesPerMsMin: 4,
  reportMsMin: reportEveryMs,
  reportMsMax: reportEveryMs,
};
/**
 * A gap between bytes adds at most this much to `flowingMs`. A longer gap is a pause or an outage, and says nothing
 * about the speed of the link.
 */
const gapMsMax: Millis = 250;

/** Measures the arrival of one long message at a time, and decides when to report progress. */
export class Arrival {
  readonly #rule: ProgressRule;
  /** When progress was last reported or measuring began. Undefined between messages. */
  #reportedAt: Millis | undefined;
  #heardAt: Millis = 0;
  /** The number of bytes that have arrived since `#reportedAt`. */
  #bytesSince = 0;
  #flowingMs: Millis = 0;

  constructor(rule: ProgressRule = usualRule) {
    this.#rule = rule;
  }

  /** How long the bytes of this message have been arriving. Long gaps are counted only in part. */
  get flowingMs(): Millis {
    return this.#flowingMs;
  }

  /**
   * Starts measuring a message. Without this call, the first bytes start the measurement and are reported as progress.
   */
  begin(now: Millis): void {
    this.#reportedAt = now;
    this.#heardAt = now;
    this.#bytesSince = 0;
    this.#flowingMs = 0;
  }

  /** Records that more bytes have arrived. Returns true if the caller should report progress now. */
  advances(byteCount: number, now: Millis): boolean {
    if (this.#reportedAt === undefined) {
      this.begin(now);
      return true;
    }
    this.#bytesSince += byteCount;
    this.#flowingMs += Math.min(now - this.#heardAt, gapMsMax);
    this.#heardAt = now;

    const { bytesMin, bytesPerMsMin, reportMsMin, reportMsMax } = this.#rule;
    const sinceMs = now - this.#reportedAt;
    const intervalMs = Math.min(Math.max(reportMsMin, this.#flowingMs / 4), reportMsMax);
    if (sinceMs < intervalMs) return false;
    if (this.#bytesSince < Math.max(bytesMin, bytesPerMsMin * sinceMs)) return false;

    this.#reportedAt = now;
    this.#bytesSince = 0;
    return true;
  }

  /** Call this when the message is complete. */
  end(): void {
    this.#reportedAt = undefined;
  }
}

/**
 * Detects progress in the responses to a grpc-js client. That library exposes only complete messages, so this class
 * gets hold of the client's socket and polls its `bytesRead`.
 */
export class GrpcReads {
  #socket: CountingSocket | undefined;

  /**
   * Wraps the credentials for a client, so that each connection made with them reveals its socket to this object. This
   * hooks into an internal method of grpc-js.
   */
  through<Credentials extends GrpcCredentials>(credentials: Credentials): Credentials {
    const createConnector = (...args: never[]) => {
      const connector = credentials[connectorFactory](...args);
      const connect = (socket: CountingSocket): unknown => {
        this.#socket = socket;
        return connector.connect(socket as never);
      };
      return Object.assign(Object.create(connector) as object, { connect });
    };
    return Object.assign(Object.create(credentials) as Credentials, { [connectorFactory]: createConnector });
  }

  /**
   * Calls `onProgress` while the response to `call` is arriving. It starts at the response's headers, because any
   * earlier bytes on the socket belong to other responses.
   */
  watch(call: GrpcCall, clock: Clock, onProgress: () => void): void {
    let cancel: Cancel | undefined;
    let isOver = false;
    call.on('status', () => {
      isOver = true;
      cancel?.();
    });
    call.on('metadata', () => {
      const socket = this.#socket;
      if (socket === undefined || isOver) return;

      const arrival = new Arrival();
      let seen = socket.bytesRead;
      const check = (): void => {
        if (arrival.advances(socket.bytesRead - seen, clock.now())) onProgress();
        seen = socket.bytesRead;
        cancel = clock.wakeAt(clock.now() + 2 * reportEveryMs, check);
      };
      check();
    });
  }
}

const connectorFactory = '_createSecureConnector';

interface GrpcCredentials {
  [connectorFactory](...args: never[]): { connect(socket: never): unknown };
}

interface GrpcCall {
  on(event: 'metadata' | 'status', listener: () => void): unknown;
}

interface CountingSocket {
  readonly bytesRead: number;
}

/** A report that a request or its response has made progress at the time `at`. */
export interface Advance {
  readonly server: string;
  /** When the request was sent. */
  readonly askedAt: Millis;
  readonly at: Millis;
}

/**
 * The recent progress of a client's requests. A request queues behind earlier requests to the same server, so their
 * progress is treated as its own. The progress of later requests is not, because a server can be stuck on one request
 * forever while it responds to all others.
 */
export class Advances {
  readonly #records: Advance[] = [];

  note(advance: Advance): void {
    if (this.#records.push(advance) > recordsMax) this.#records.shift();
  }

  /** Returns the latest progress of any request that was sent to `server` at or before `askedAt`. */
  latest(server: string, askedAt: Millis): Advance | undefined {
    return this.#records.findLast((one) => one.server === server && one.askedAt <= askedAt);
  }
}
