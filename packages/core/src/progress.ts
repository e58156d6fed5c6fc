// Progress-based timeouts, which tell a slow link from a silent peer: a peer is not silent while bytes of the awaited message,
// or of one before it, keep arriving.
import type { Cancel, Clock, Millis } from './ports.ts';

/** The shortest time between two reports about one message. */
const reportEveryMs: Millis = 40;
const graceMsMax: Millis = 1_500;
/** Older records concern only requests that many later ones have overtaken. */
const recordsMax = 64;

/**
 * The grace period that is added to a timeout when a message has been under way for this long. On a saturated link, TCP loses
 * packets, and delivers nothing until it has repeated them. On a fast link this is nearly 0, so a crash is noticed as early.
 */
export function graceAfter(underWayMs: Millis): Millis {
  return Math.min(underWayMs, graceMsMax);
}

/** Why a request has timed out on a link that is too slow for it. */
export function stillMoving(server: string): string {
  return `the time was over while data was still moving to or from ${server}`;
}

/** What counts as progress since the last report. Less is a trickle, which counts as silence. */
export interface ProgressRule {
  readonly bytesMin: number;
  readonly bytesPerMsMin: number;
  /** The time between two reports grows from the first of these to the second, while the message arrives. */
  readonly reportMsMin: Millis;
  readonly reportMsMax: Millis;
}

/** 32 kbit/s. On an encrypted stream, bytes count twice. */
const usualRule: ProgressRule = {
  bytesMin: 0,
  bytesPerMsMin: 4,
  reportMsMin: reportEveryMs,
  reportMsMax: reportEveryMs,
};
/** A longer gap between bytes is a pause or an outage, and says nothing about the link. */
const gapMsMax: Millis = 250;

/** The meter of progress for all protocols. It watches the bytes of one long message at a time. */
export class Arrival {
  readonly #rule: ProgressRule;
  #reportedAt: Millis | undefined;
  #heardAt: Millis = 0;
  #bytesSince = 0;
  #flowingMs: Millis = 0;

  constructor(rule: ProgressRule = usualRule) {
    this.#rule = rule;
  }

  /** For how long the bytes of this message have kept coming. */
  get flowingMs(): Millis {
    return this.#flowingMs;
  }

  /** Measures from now on. Without this call, the first bytes begin a message, and count as progress. */
  begin(now: Millis): void {
    this.#reportedAt = now;
    this.#heardAt = now;
    this.#bytesSince = 0;
    this.#flowingMs = 0;
  }

  /** More bytes have arrived. True: there is progress to report. */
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

  /** The message is complete. */
  end(): void {
    this.#reportedAt = undefined;
  }
}

/** Counts the bytes that a client of grpc-js receives. That library itself shows only whole messages. */
export class GrpcReads {
  #socket: CountingSocket | undefined;

  /** The same credentials, through which the client's socket becomes known. */
  through<Credentials extends GrpcCredentials>(credentials: Credentials): Credentials {
    const createConnector = (...args: never[]) => {
      const connector = credentials[connectorFactory](...args);
      const connect = (socket: CountingSocket): unknown => connector.connect((this.#socket = socket) as never);
      return Object.assign(Object.create(connector) as object, { connect });
    };
    return Object.assign(Object.create(credentials) as Credentials, { [connectorFactory]: createConnector });
  }

  /** Reports the progress of a response from its headers on. Before those, the bytes are of other responses. */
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

/** A request, or its response, has advanced. */
export interface Advance {
  readonly server: string;
  /** When the request was sent. */
  readonly askedAt: Millis;
  readonly at: Millis;
}

/**
 * The latest progress of a client's requests. A request waits behind earlier ones, so their progress is also its own.
 * That of later ones is not: a server can hold one request for ever, and respond to all others.
 */
export class Advances {
  readonly #records: Advance[] = [];

  note(advance: Advance): void {
    if (this.#records.push(advance) > recordsMax) this.#records.shift();
  }

  /** The last progress that counts for a request of this time. */
  latest(server: string, askedAt: Millis): Advance | undefined {
    return this.#records.findLast((one) => one.server === server && one.askedAt <= askedAt);
  }
}
