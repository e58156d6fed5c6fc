// Tells a slow line from a silent peer: a peer is not silent while the awaited message, or one before it, advances.
import type { Cancel, Clock, Millis } from './ports.ts';

/** Fewer bytes per ms are a trickle, which counts as silence: 32 kbit/s. On an encrypted stream, bytes count twice. */
const rateMin = 4;
/** The shortest time between two reports about one message. */
const reportEveryMs: Millis = 40;
const patienceMsMax: Millis = 1_500;
/** Older records concern only requests that many later ones have overtaken. */
const recordsMax = 64;

/**
 * The additional silence that a peer gets when a message has been under way for this long. On a full line, TCP loses
 * packets, and delivers nothing until it has repeated them. On a fast line this is nearly 0, so a crash is noticed as early.
 */
export function patienceAfter(underWayMs: Millis): Millis {
  return Math.min(underWayMs, patienceMsMax);
}

/** Why a request has timed out on a line that is too slow for it. */
export function stillMoving(server: string): string {
  return `the time was over while data was still moving to or from ${server}`;
}

/** Watches the bytes of one long message at a time. */
export class Arrival {
  #reportedAt: Millis | undefined;
  #bytesSince = 0;

  /** More bytes have arrived. True: there is progress to report. The beginning of a message counts as progress. */
  advances(byteCount: number, now: Millis): boolean {
    this.#bytesSince += byteCount;
    if (this.#reportedAt !== undefined) {
      const sinceMs = now - this.#reportedAt;
      if (sinceMs < reportEveryMs || this.#bytesSince < rateMin * sinceMs) return false;
    }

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
