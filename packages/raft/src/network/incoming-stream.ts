// Reads a stream that `RaftNetwork` (network.ts) has accepted. The first frame chooses a `Receiver`, which gets all
// later frames. While bytes arrive, keep-alives are written back, by which the sender can tell that the stream works.
//
// On a slow network, one large frame can take longer to arrive than the timeouts allow. So a frame that is incomplete,
// but keeps arriving at a minimum rate, is reported as "progress" (ADR 38). If it comes from a server, the local Raft
// server is told, so that it does not consider the sender silent. If it comes from a client, the client is told,
// because a client moves to another server when its requests get no response.
import type { ByteStream, Clock, Millis, StreamHandlers } from '@grp/core';
import { Arrival, FrameReader } from '@grp/core/internal';
import { frameBytesMax, partBytesMin } from './frames.ts';
import { requestBytesMax } from './peer-requests.ts';

/**
 * A stream is refused if it has sent more than this many bytes without completing its first frame. That frame may be a
 * request of the largest size, with its length, magic and version.
 */
const firstFrameBytesMax = requestBytesMax + 16;
/** The minimum time between two keep-alives. */
const keepaliveGapMs = 400;
/** A frame that has made no progress for this long is only trickling in. */
const trickleMs = 1_500;

/** The receiver of an accepted stream, chosen by its first frame. */
export interface Receiver {
  /** The frame to send back periodically while bytes arrive. Streams of requests between nodes have none. */
  readonly keepalive?: Uint8Array;
  /** Handles a frame. Returns false if it is invalid, in which case the stream is closed. */
  take(frame: Uint8Array): boolean;
  /** Called when a large frame is still incomplete, but has made progress. */
  receiving?(): void;
  /** Returns the frame that reports such progress in place of the next keep-alive. Only client streams have this. */
  progress?(): Uint8Array | undefined;
  /** Called when the stream can accept bytes again after backpressure. */
  drained?(): void;
  close(): void;
}

interface IncomingPorts {
  readonly clock: Clock;
  /** Returns the receiver for the stream's first frame, or undefined to refuse the stream. */
  readonly route: (frame: Uint8Array) => Receiver | undefined;
  readonly onRefused: () => void;
  readonly onClosed: () => void;
}

/** Returns the handlers for an accepted stream. */
export function readIncoming(stream: ByteStream, { clock, route, onRefused, onClosed }: IncomingPorts): StreamHandlers {
  const reader = new FrameReader(frameBytesMax, { freesChunks: true });
  const progress = new FrameProgress();
  let receiver: Receiver | undefined; // undefined until the first frame is complete
  let totalBytes = 0;
  let lastKeepaliveAt = -Infinity;

  const refuse = (): void => {
    onRefused();
    stream.abort();
  };
  /** Returns false if the stream must be refused. */
  const deliver = (frame: Uint8Array): boolean => {
    if (receiver !== undefined) return receiver.take(frame);
    receiver = route(frame);
    return receiver !== undefined;
  };
  const notePartialFrame = (byteCount: number): void => {
    if (progress.advances(byteCount, clock.now())) receiver?.receiving?.();
  };
  const sendKeepaliveIfDue = (): void => {
    if (receiver?.keepalive === undefined || clock.now() - lastKeepaliveAt < keepaliveGapMs) return;
    lastKeepaliveAt = clock.now();
    const report = progress.takeUnreported() ? receiver.progress?.() : undefined;
    stream.write(report ?? receiver.keepalive);
  };

  return {
    // Encrypted bytes have arrived, but cannot be decrypted until the rest of their "record" follows. A client whose
    // record only trickles in gets no keep-alives, which makes it try another server.
    onPartialRecord(byteCount) {
      notePartialFrame(byteCount);
      const isClient = receiver?.progress !== undefined;
      if (!isClient || !progress.isTrickling(clock.now())) sendKeepaliveIfDue();
    },
    onData(bytes) {
      totalBytes += bytes.length;
      const received = reader.push(bytes);
      if (received === undefined || !received.every(deliver)) return refuse();
      if (receiver === undefined && totalBytes > firstFrameBytesMax) return refuse();

      if (received.length > 0) progress.endFrame();
      else notePartialFrame(bytes.length);
      sendKeepaliveIfDue();
    },
    onDrain: () => receiver?.drained?.(),
    onEnd: () => stream.end(),
    onClose() {
      onClosed();
      receiver?.close();
    },
  };
}

/** Tracks whether the incomplete frame of a stream is large, and arrives fast enough to be making progress. */
class FrameProgress {
  readonly #arrival = new Arrival();
  #frameBytes = 0;
  #hasFrameAdvanced = false;
  #advancedAt: Millis = -Infinity;
  #hasUnreported = false;

  /** Records more bytes of the incomplete frame. Returns true if they amount to progress. */
  advances(byteCount: number, now: Millis): boolean {
    this.#frameBytes += byteCount;
    if (this.#frameBytes < partBytesMin || !this.#arrival.advances(byteCount, now)) return false;
    // `Arrival` treats the first bytes of any frame as progress, so those are not reported to a client. Otherwise, new
    // requests would keep the client at this server although its earlier requests are stuck.
    if (this.#hasFrameAdvanced) this.#hasUnreported = true;
    this.#hasFrameAdvanced = true;
    this.#advancedAt = now;
    return true;
  }

  endFrame(): void {
    this.#arrival.end();
    this.#frameBytes = 0;
    this.#hasFrameAdvanced = false;
  }

  isTrickling(now: Millis): boolean {
    return now - this.#advancedAt >= trickleMs;
  }

  /** Whether there has been progress to report to the sender since the last call. */
  takeUnreported(): boolean {
    const hasUnreported = this.#hasUnreported;
    this.#hasUnreported = false;
    return hasUnreported;
  }
}
