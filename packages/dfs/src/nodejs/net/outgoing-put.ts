import { GrpError } from '@grp/core';
import type { Ack } from '../../model.ts';
import type { BlobStore } from '../store/blob-store.ts';
import type { BlobWriter } from '../store/blob-writer.ts';
import { frameBytes } from '../store/config.ts';
import type { Frame } from '../store/frame-buffers.ts';
import { bodies, encodeDataHead, joined, kinds, relayVersion, type PutOrder, type WireFrame } from './frames.ts';
import { decodeError, type Connection, type Peer } from './peer.ts';

export interface OutgoingPutEvents {
  /** The server has received this many bytes so far. */
  onTaken(bytes: number): void;
  /** See `Heard.onProgress`. In a chain, also that of the servers before this one. */
  readonly onProgress?: () => void;
  /** The blob is on the server's disk. */
  onStored(ack: Ack): void;
  /** The transfer has failed. `error` comes from the server. Undefined: the server cannot be reached. */
  onFailed(problem: string, error: GrpError | undefined): void;
}

/** A transfer in progress. */
export type ActivePut = Pick<OutgoingPut, 'write' | 'finish' | 'cancel'>;

/** Writes a blob to the store of this process, without a connection and its copies. Reports `ack` when it is on disk. */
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
  /** Reports in the order of the writes. */
  const after = (written: Promise<void> | undefined, next: () => unknown): void => {
    writes = Promise.all([writes, written])
      .then(() => isOver || next())
      .catch(fail);
  };
  try {
    writer = store.create(order.blob, order.epoch, order.bytesHint);
  } catch (cause) {
    writes = Promise.resolve(cause).then(fail);
  }
  return {
    write(frame) {
      if (isOver || writer === undefined) return frame.onFree?.();
      after(writer.write(frame), () => events.onTaken((takenBytes += frame.bytes)));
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

/** Sends a blob to one server. Frames wait here until the server has room for them. */
export class OutgoingPut {
  readonly #address: string;
  readonly #blob: string;
  readonly #connection: Connection;
  readonly #request: number;
  readonly #events: OutgoingPutEvents;
  readonly #windowBytes: number;
  readonly #waiting: { readonly frame: Frame; readonly index: number }[] = [];
  #count = 0;
  /** The bytes from `write`, those that no longer wait, and those that the server has credited. */
  #writtenBytes = 0;
  #sentBytes = 0;
  #takenBytes = 0;
  #allowedBytes = Infinity;
  /** Another server sends the frames. They wait here until this one has taken them. */
  #isFed = false;
  /** The next server of its chain. */
  #next: OutgoingPut | undefined;
  #finish: Uint8Array | undefined;
  #isOver = false;
  #awaitsSession = false;
  readonly #isOwn: boolean;

  constructor(peer: Peer, order: PutOrder, windowBytes: number, events: OutgoingPutEvents) {
    const isSmall = order.bytesHint > 0 && order.bytesHint <= frameBytes / 4;
    this.#address = peer.address;
    this.#blob = order.blob;
    this.#isOwn = !isSmall;
    this.#connection = isSmall ? peer.shared() : peer.own();
    this.#events = events;
    this.#windowBytes = windowBytes;
    this.#request = this.#connection.begin({
      onFrame: (frame) => this.#heard(frame),
      onProgress: () => this.#advanced(),
      onGone: (problem) => this.#fail(problem, undefined),
    });
    this.#connection.session.send(kinds.put, this.#request, [bodies.put.encode(order)]);
  }

  /** The window of a server that has responded. 0: its release cannot be in a chain. */
  get chainWindowBytes(): number {
    const { version = 0, windowBytes = 0 } = this.#connection.session.peer ?? {};
    return version < relayVersion ? 0 : Math.min(this.#windowBytes, windowBytes);
  }

  /** Sends only the frames that end at this offset or before (default: all). */
  allow(bytes: number): void {
    this.#allowedBytes = bytes;
    this.#pump();
  }

  /** This server passes the content from `offset` on to the others. All of them have taken the content before it. */
  link(others: readonly OutgoingPut[], offset: number): void {
    for (const other of others) other.#isFed = true;
    for (const [index, put] of [this, ...others].entries()) put.#next = others[index];
    this.#sendRelay(others, offset);
  }

  /** The server leaves its chain. */
  unlink(): void {
    this.#isFed = false;
    this.#next = undefined;
    this.#sendRelay([], this.#sentBytes);
    this.#pump();
  }

  /** Adds the next frame. Its parts must not change before its `onFree`. */
  write(frame: Frame): void {
    if (this.#isOver) return frame.onFree?.();
    this.#waiting.push({ frame, index: this.#count++ });
    this.#writtenBytes += frame.bytes;
    this.#pump();
  }

  /** All frames are written. */
  finish(bytes: number, sha256: string): void {
    this.#finish = bodies.finish.encode({ bytes, sha256 });
    this.#pump();
  }

  /** Ends the transfer. The server deletes what it has received. */
  cancel(): void {
    if (this.#isOver) return;
    if (this.#isOwn && this.#sentBytes > this.#takenBytes) this.#connection.discard();
    else this.#connection.session.send(kinds.cancel, this.#request);
    this.#over();
  }

  #advanced(): void {
    if (this.#isOver) return;
    this.#events.onProgress?.();
    if (this.#next !== undefined) this.#next.#advanced();
  }

  #sendRelay(others: readonly OutgoingPut[], offset: number): void {
    const order = { blob: this.#blob, offset, to: others.map((other) => other.#address) };
    if (!this.#isOver) this.#connection.session.send(kinds.relay, this.#request, [bodies.relay.encode(order)]);
  }

  #pump(): void {
    const { session } = this.#connection;
    // Before the hello of the server, one frame may be sent.
    const windowBytes = Math.min(this.#windowBytes, session.peer?.windowBytes ?? frameBytes);
    while (!this.#isOver) {
      const [next] = this.#waiting;
      if (next === undefined) break;
      const { frame, index } = next;
      const end = this.#sentBytes + frame.bytes;
      const isTaken = end <= this.#takenBytes;
      const hasRoom = this.#sentBytes === 0 || end - this.#takenBytes <= windowBytes;
      if (!isTaken && (this.#isFed || !hasRoom || end > this.#allowedBytes)) return;
      // Node.js reports a batch of writes only when all of it is sent. So on a slow link the session still counts bytes
      // that the server has taken, and a whole further window would exceed its limit.
      if (!isTaken && session.isBlocked && !session.isClosed) return this.#pumpWhenWritable();
      this.#waiting.shift();
      this.#sentBytes = end;
      if (isTaken) frame.onFree?.();
      else session.send(kinds.data, this.#request, [encodeDataHead(frame.crc, index), ...frame.parts], frame.onFree);
    }
    if (this.#isOver || this.#isFed || this.#finish === undefined) return;
    session.send(kinds.finish, this.#request, [this.#finish]);
    this.#finish = undefined;
  }

  #pumpWhenWritable(): void {
    if (this.#awaitsSession) return;
    this.#awaitsSession = true;
    void this.#connection.session.writable().then(() => {
      this.#awaitsSession = false;
      this.#pump();
    });
  }

  #heard(frame: WireFrame): void {
    if (frame.kind === kinds.credit) {
      const bytes = bodies.credit.decode(joined(frame)) ?? 0;
      this.#takenBytes = Math.min(this.#writtenBytes, this.#takenBytes + bytes);
      this.#pump();
      this.#events.onTaken(this.#takenBytes);
    } else if (frame.kind === kinds.stored) {
      const ack = bodies.ack.decode(joined(frame));
      if (ack === undefined) return this.#fail('an invalid response', undefined);
      this.#over();
      this.#events.onStored(ack);
    } else {
      const error = decodeError(frame);
      this.#fail(error?.message ?? 'an invalid response', error);
    }
  }

  #fail(problem: string, error: GrpError | undefined): void {
    if (this.#isOver) return;
    this.#over();
    this.#events.onFailed(problem, error);
  }

  #over(): void {
    this.#isOver = true;
    for (const { frame } of this.#waiting.splice(0)) frame.onFree?.();
    this.#connection.end(this.#request);
  }
}
