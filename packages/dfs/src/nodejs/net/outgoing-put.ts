// The sending side of a put, which writes one blob to one file server. A client opens one put for each replica
// (../client/put-run.ts). `PutTransfer` is the receiving side.
//
//     sender                                  server
//        | -- put (blob, epoch, size) ---------> |
//        | -- data, data, ... -----------------> |   at most one window without credit
//        | <-- credit -------------------------- |   the server has "taken" these bytes
//        | -- finish (size, SHA-256) ----------> |
//        | <-- stored -------------------------- |   the blob is on disk
//
// A blob is the content of one version of a file, and is sent in frames of 1 MiB. The "window" is the number of bytes
// that may be in flight, and each credit makes room for more. The epoch is the position that the metadata log had when
// the put chose its servers. The server stores it with the blob, and repeats it in `stored`.
//
// To send a large blob only once, the client can `link` its puts into a chain, in which each server forwards the
// content to the next. Only the first put then sends content. The others still receive credits and `stored` from their
// servers, and keep each frame until it is credited, so that they can send it themselves if the chain breaks. See
// docs/adr/0025-servers-pass-large-files-on.md.
//
// `putHere` offers the same interface for a store in this process.
import { GrpError } from '@grp/core';
import type { Ack } from '../../model.ts';
import type { BlobStore } from '../store/blob-store.ts';
import type { BlobWriter } from '../store/blob-writer.ts';
import { frameBytes } from '../store/config.ts';
import type { Frame } from '../store/frame-buffers.ts';
import { bodies, encodeDataHead, joined, kinds, type PutOrder, type WireFrame } from './frames.ts';
import { decodeError, type Connection, type Peer } from './peer.ts';

export interface OutgoingPutEvents {
  /** Reports the total number of bytes that the server has accepted. They are not necessarily on disk yet. */
  onTaken(bytes: number): void;
  /**
   * Called while a frame of this put, or a frame that it waits behind, is moving slowly. In a chain, progress towards
   * an earlier server is reported to the later puts as well.
   */
  readonly onProgress?: () => void;
  /** The blob is on the server's disk. */
  onStored(ack: Ack): void;
  /** The put has failed. `error` is the server's error, or undefined after a lost connection or an invalid response. */
  onFailed(problem: string, error: GrpError | undefined): void;
}

/** A transfer in progress. */
export type ActivePut = Pick<OutgoingPut, 'write' | 'finish' | 'cancel'>;

/**
 * Writes a blob to a store in this process, which avoids a connection and the copying that it involves. Passes `ack` to
 * `onStored` when the blob is on disk.
 */
export function putHere(store: BlobStore, order: PutOrder, ack: Ack, events: OutgoingPutEvents): ActivePut {
  let isOver = false;
  let writer: BlobWriter | undefined;
  let writes: Promise<unknown> = Promise.resolve();
  let takenBytes = 0;
  const cancel = (): void => {
    isOver = true;
    void writer?.abort();
  };
  const fail = (cause: unknown): void => {
    if (isOver) return;
    if (!(cause instanceof GrpError)) throw cause;
    cancel();
    events.onFailed(cause.message, cause);
  };
  /** Calls `next` once `written` and all earlier steps have completed, so that events are reported in order. */
  const after = (written: Promise<void> | undefined, next: () => unknown): void => {
    writes = Promise.all([writes, written])
      .then(() => isOver || next())
      .catch(fail);
  };
  try {
    writer = store.create(order.blob, order.epoch, order.bytesHint);
  } catch (cause) {
    // Report the failure asynchronously, after the caller has received the put.
    writes = Promise.resolve(cause).then(fail);
  }
  return {
    write(frame) {
      if (isOver || writer === undefined) return frame.onFree?.();
      after(writer.write(frame), () => {
        takenBytes += frame.bytes;
        events.onTaken(takenBytes);
      });
    },
    finish(_bytes, sha256) {
      after(undefined, async () => {
        await writer?.finish(sha256);
        if (!isOver) events.onStored(ack);
      });
    },
    cancel,
  };
}

/** Sends a blob to one server. Frames are queued here until the server's window has room for them. */
export class OutgoingPut {
  readonly #address: string;
  readonly #blob: string;
  readonly #connection: Connection;
  readonly #request: number;
  readonly #events: OutgoingPutEvents;
  readonly #windowBytes: number;
  readonly #waiting: { readonly frame: Frame; readonly index: number }[] = [];
  /** The number that the next frame from `write` gets. */
  #nextIndex = 0;
  /** The bytes passed to `write`. */
  #writtenBytes = 0;
  /** The bytes that have left `#waiting`, because they were sent or reached the server through the chain. */
  #sentBytes = 0;
  /** The bytes that the server has credited. */
  #takenBytes = 0;
  /** The limit that `allow` has set. */
  #allowedBytes = Infinity;
  /** Whether the server gets its content from the previous server of a chain, instead of from this put. */
  #isFed = false;
  /** The put to the next server of the chain. */
  #next: OutgoingPut | undefined;
  /** The body of the `finish` frame, from the call of `finish` until it is sent. */
  #finishBody: Uint8Array | undefined;
  #isOver = false;
  /** Whether `#pumpWhenWritable` is already waiting. */
  #awaitsSession = false;
  /** Whether this put has a connection to itself. */
  readonly #isDedicated: boolean;

  constructor(peer: Peer, order: PutOrder, windowBytes: number, events: OutgoingPutEvents) {
    // A small blob uses the shared connection. A `bytesHint` of 0 means that the size is unknown.
    const isSmall = order.bytesHint > 0 && order.bytesHint <= frameBytes / 4;
    this.#address = peer.address;
    this.#blob = order.blob;
    this.#isDedicated = !isSmall;
    this.#connection = isSmall ? peer.shared() : peer.own();
    this.#events = events;
    this.#windowBytes = windowBytes;
    this.#request = this.#connection.begin({
      onFrame: (frame) => this.#onFrame(frame),
      onProgress: () => this.#onProgress(),
      onGone: (problem) => this.#fail(problem, undefined),
    });
    this.#connection.session.send(kinds.put, this.#request, [bodies.put.encode(order)]);
  }

  /** The window that a chain may use for this server. It is 0 if the server has not sent its hello yet. */
  get chainWindowBytes(): number {
    return Math.min(this.#windowBytes, this.#connection.session.peer?.windowBytes ?? 0);
  }

  /**
   * Holds back the frames that end after this offset, until a later call raises it. Initially there is no limit. The
   * client uses it to keep content back for a chain that it has not linked yet.
   */
  allow(bytes: number): void {
    this.#allowedBytes = bytes;
    this.#pump();
  }

  /**
   * Forms a chain in which this server forwards the content from `offset` on through `others`, in order. All servers
   * must have taken the content before `offset`.
   */
  link(others: readonly OutgoingPut[], offset: number): void {
    for (const other of others) other.#isFed = true;
    for (const [index, put] of [this, ...others].entries()) put.#next = others[index];
    this.#sendRelay(others, offset);
  }

  /** Takes the server out of its chain. It stops forwarding, and this put sends it the frames that it lacks. */
  unlink(): void {
    this.#isFed = false;
    this.#next = undefined;
    this.#sendRelay([], this.#sentBytes);
    this.#pump();
  }

  /** Adds the next frame. Its parts must not change before its `onFree`. */
  write(frame: Frame): void {
    if (this.#isOver) return frame.onFree?.();
    this.#waiting.push({ frame, index: this.#nextIndex++ });
    this.#writtenBytes += frame.bytes;
    this.#pump();
  }

  /** Marks the end of the content. The `finish` frame is sent after all queued frames. */
  finish(bytes: number, sha256: string): void {
    this.#finishBody = bodies.finish.encode({ bytes, sha256 });
    this.#pump();
  }

  /** Ends the transfer. The server deletes what it has received. */
  cancel(): void {
    if (this.#isOver) return;
    // Content in flight would delay the next transfer on this connection, so close it instead of reusing it.
    if (this.#isDedicated && this.#sentBytes > this.#takenBytes) this.#connection.discard();
    else this.#connection.session.send(kinds.cancel, this.#request);
    this.#endRequest();
  }

  #onProgress(): void {
    if (this.#isOver) return;
    this.#events.onProgress?.();
    if (this.#next !== undefined) this.#next.#onProgress();
  }

  /** Tells the server to forward the content from `offset` on through `others`. An empty list stops the forwarding. */
  #sendRelay(others: readonly OutgoingPut[], offset: number): void {
    const order = { blob: this.#blob, offset, to: others.map((other) => other.#address) };
    if (!this.#isOver) this.#connection.session.send(kinds.relay, this.#request, [bodies.relay.encode(order)]);
  }

  /** Sends as many queued frames as flow control allows, and then the `finish` frame if it is due. */
  #pump(): void {
    const { session } = this.#connection;
    // The server's window is unknown until its hello arrives, but every server accepts one frame.
    const windowBytes = Math.min(this.#windowBytes, session.peer?.windowBytes ?? frameBytes);
    while (!this.#isOver) {
      const [next] = this.#waiting;
      if (next === undefined) break;
      const { frame, index } = next;
      const end = this.#sentBytes + frame.bytes;
      // A frame that is credited before this put has sent it has reached the server through the chain.
      const isTaken = end <= this.#takenBytes;
      const hasRoom = this.#sentBytes === 0 || end - this.#takenBytes <= windowBytes;
      if (!isTaken && (this.#isFed || !hasRoom || end > this.#allowedBytes)) return;

      // Credit alone is not enough. Node.js reports a batch of writes only when all of it is sent, so on a slow link
      // the session still counts bytes as queued that the server has credited. Another whole window on top of those
      // would exceed the session's queue limit, which closes the connection.
      if (!isTaken && session.isBlocked && !session.isClosed) return this.#pumpWhenWritable();

      this.#waiting.shift();
      this.#sentBytes = end;
      if (isTaken) frame.onFree?.();
      else session.send(kinds.data, this.#request, [encodeDataHead(frame.crc, index), ...frame.parts], frame.onFree);
    }

    if (this.#isOver || this.#isFed || this.#finishBody === undefined) return;
    session.send(kinds.finish, this.#request, [this.#finishBody]);
    this.#finishBody = undefined;
  }

  #pumpWhenWritable(): void {
    if (this.#awaitsSession) return;
    this.#awaitsSession = true;
    void this.#connection.session.writable().then(() => {
      this.#awaitsSession = false;
      this.#pump();
    });
  }

  #onFrame(frame: WireFrame): void {
    if (frame.kind === kinds.credit) {
      const bytes = bodies.credit.decode(joined(frame)) ?? 0;
      this.#takenBytes = Math.min(this.#writtenBytes, this.#takenBytes + bytes);
      this.#pump();
      this.#events.onTaken(this.#takenBytes);
    } else if (frame.kind === kinds.stored) {
      const ack = bodies.ack.decode(joined(frame));
      if (ack === undefined) return this.#fail('an invalid response', undefined);
      this.#endRequest();
      this.#events.onStored(ack);
    } else {
      const error = decodeError(frame);
      this.#fail(error?.message ?? 'an invalid response', error);
    }
  }

  #fail(problem: string, error: GrpError | undefined): void {
    if (this.#isOver) return;
    this.#endRequest();
    this.#events.onFailed(problem, error);
  }

  #endRequest(): void {
    this.#isOver = true;
    for (const { frame } of this.#waiting.splice(0)) frame.onFree?.();
    this.#connection.end(this.#request);
  }
}
