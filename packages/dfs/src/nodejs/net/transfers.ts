// The file server's side of puts and gets. `ServerConnection` creates a `Transfer` for each such request, and passes it
// the request's frames until it ends. There are three kinds:
//
// - `PutTransfer` receives a blob and writes it to the store. It credits each frame once the store has accepted it, and
//   sends `stored` when the blob is on disk. outgoing-put.ts shows the message flow.
// - `GetTransfer` sends a range of a blob, as fast as the receiver's credits allow. incoming-get.ts shows the flow.
// - `FeedTransfer` receives the content of a put from another server, and hands it to the `PutTransfer`.
//
// A blob is the content of one version of a file, and travels in frames of 1 MiB. A sender may have one "window" of
// bytes in flight, and the receiver "credits" bytes to let it send more. Content in memory counts against the "budget",
// a limit that all transfers of the server share. While it is spent, the server stops reading further content.
//
// Feeds exist for chains (docs/adr/0025-servers-pass-large-files-on.md). A client opens a put for each replica, but
// sends a large blob only to the first server. Each server forwards it to the next through a `Relay`:
//
//     client --> PutTransfer --> Relay --> FeedTransfer --> PutTransfer --> Relay --> ...
//                (first server)            (second server)
//
// Every put still sends its credits and its acknowledgement directly to the client. If the chain breaks, the client
// sends the missing frames itself, so a put can receive the same frame from both sources.
import { GrpError, invariant, type Millis } from '@grp/core';
import type { BlobReader } from '../store/blob-reader.ts';
import type { BlobWriter } from '../store/blob-writer.ts';
import { frameBytes } from '../store/config.ts';
import { frameSeed, type Frame } from '../store/frame-buffers.ts';
import { memoryOf, storable } from './budget.ts';
import {
  bodies,
  dataHeadBytes,
  joined,
  kinds,
  split,
  type GetOrder,
  type Progress,
  type PutOrder,
  type RelayOrder,
  type WireFrame,
} from './frames.ts';
import { readFrame, sendFrame, type NamedGets, type ReadFrame } from './outgoing-get.ts';
import { Relay } from './relay.ts';
import type { ServerParts } from './server-parts.ts';
import type { Session } from './session.ts';

/** What the transfers of one file server share. */
export interface TransferParts extends ServerParts {
  /** The puts in progress, by blob, so that a feed can find its put. If a blob has several puts, the latest wins. */
  readonly puts: Map<string, PutTransfer>;
  readonly namedGets: NamedGets;
}

/** What a transfer needs of its connection. */
export interface TransferLine {
  readonly parts: TransferParts;
  readonly session: Session;
  readonly transfers: Map<number, Transfer>;
  /** Stops reading from the connection while the budget is spent. */
  heedBudget(): void;
  sendError(request: number, error: { readonly code: string; readonly message: string }): void;
}

/** A put, feed or get in progress. `Order` is the decoded body of the frame that started it. */
export abstract class Transfer<Order = unknown> {
  protected abstract readonly name: 'put' | 'feed' | 'get';
  protected readonly parts: TransferParts;
  protected readonly connection: TransferLine;
  protected readonly request: number;
  protected readonly order: Order;
  protected isEnded = false;
  /** When the transfer last made progress. `ServerConnection.endStalled` reads it. */
  movedAt: Millis = 0;

  constructor(connection: TransferLine, request: number, order: Order) {
    this.parts = connection.parts;
    this.connection = connection;
    this.request = request;
    this.order = order;
  }

  begin(): void {
    this.moved();
    this.connection.transfers.set(this.request, this);
    this.start();
  }

  protected abstract start(): void;

  /** Handles a further frame of this transfer's request. */
  abstract heard(frame: WireFrame): void;

  /** Whether the transfer is waiting for the peer rather than for this server. Only then can the peer be stalled. */
  abstract readonly owes: boolean;

  /** Returns the initial value for the CRC of the data frame with this number. */
  seedOf?(index: number): number;

  /** Called while a frame of any request is arriving slowly on this transfer's connection. */
  advanced?(progress: Progress): void;

  /** Ends the transfer, and counts it under a name such as `put-stored`. Idempotent. */
  end(reason: string): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.parts.count(`${this.name}-${reason}`);
    this.connection.transfers.delete(this.request);
  }

  /** Records progress, so that the peer is not disconnected as stalled. */
  protected moved(): void {
    this.movedAt = this.parts.clock.now();
  }
}

/** Receives a blob. Its frames come from the client, or from the server before this one in a chain, or from both. */
export class PutTransfer extends Transfer<PutOrder> {
  protected readonly name = 'put';
  /**
   * The server's incarnation (the log position of its latest join) when the put began. The acknowledgement carries this
   * value, so that the metadata ignores it if the server has joined again in the meantime.
   */
  #incarnation = 0;
  #writer: BlobWriter | undefined;
  /** The number of the next frame that is expected. */
  #nextIndex = 0;
  /** The bytes of content received so far, and the part of them that the store has accepted. */
  #receivedBytes = 0;
  #creditedBytes = 0;
  /** The memory that this put has taken from the budget. */
  #heldBytes = 0;
  /** The part of `#heldBytes` that belongs to frames that the store has not accepted yet. */
  #pendingBytes = 0;
  /** Resolves when the store has accepted all frames received so far. */
  #writes: Promise<void> = Promise.resolve();
  /** Whether the `finish` frame has arrived. */
  #isFinishing = false;
  #feed: FeedTransfer | undefined;
  #relay: Relay | undefined;
  /** Whether this put has ever had a feed. If so, duplicate frames are expected, and are ignored. */
  #wasFed = false;
  /** Whether the client has disconnected, and the put continues with the content from its feed. See `end`. */
  isOrphaned = false;

  protected start(): void {
    const { blob, epoch, bytesHint } = this.order;
    this.#incarnation = this.parts.incarnation();
    this.parts.puts.set(blob, this);
    try {
      this.#writer = this.parts.store.create(blob, epoch, bytesHint);
    } catch (cause) {
      this.#fail(cause);
    }
  }

  /** The peer is not to blame for a delay while the store is still busy with earlier frames, or with the final sync. */
  get owes(): boolean {
    return !this.isEnded && !this.#isFinishing && this.#creditedBytes === this.#receivedBytes;
  }

  override seedOf(index: number): number {
    return frameSeed(this.order.blob, index);
  }

  heard(frame: WireFrame): void {
    this.moved();
    if (this.isEnded) return;
    if (frame.kind === kinds.cancel) return this.end('cancelled');
    const order = frame.kind === kinds.relay ? bodies.relay.decode(joined(frame)) : undefined;
    if (order !== undefined) return this.#relayTo(order.to);
    const problem = this.take(frame, this.connection);
    if (problem !== undefined) this.#refuse(problem);
  }

  override advanced(): void {
    this.moved();
  }

  /** Reports to the client that a frame is arriving from the previous server, which the client cannot observe. */
  feedAdvanced({ flowingMs }: Progress): void {
    this.moved();
    this.connection.session.reportProgress({ request: this.request, flowingMs });
  }

  /**
   * Accepts a `data` or `finish` frame from the client or the feed. Returns the problem if the frame is invalid.
   * @param from the connection on which the frame arrived. It is paused if memory runs out.
   */
  take(frame: WireFrame, from: TransferLine): string | undefined {
    this.moved();
    if (frame.kind === kinds.data) return this.#onData(frame, from);
    return frame.kind === kinds.finish ? this.#onFinish(frame) : 'unexpected-frame';
  }

  /**
   * Makes `feed` the source of the content, in place of any earlier feed. Returns false if the feed would not start
   * exactly where the received content ends, or if the content is already complete.
   */
  feedFrom(feed: FeedTransfer, { offset, to }: RelayOrder): boolean {
    if (offset !== this.#receivedBytes || this.#isFinishing) return false;
    const former = this.#feed;
    this.#feed = feed;
    former?.refuse('replaced');
    this.#wasFed = true;
    this.#relayTo(to);
    return true;
  }

  /** Called by a feed that has ended. A put that has lost both its client and its feed cannot get the rest. */
  feedEnded(feed: FeedTransfer): void {
    if (this.#feed !== feed) return;
    this.#feed = undefined;
    if (this.isOrphaned && !this.#isFinishing) this.end('gone');
  }

  /**
   * Ends the put, and deletes what was received unless the blob has been stored.
   *
   * A put in a chain survives the loss of its client (the reason `gone`) if it can still complete. An application may
   * exit as soon as a majority has its file, and the repair would otherwise have to copy the whole blob to the
   * remaining servers.
   */
  override end(reason: string): void {
    if (this.isEnded) return;
    this.isOrphaned = reason === 'gone' && (this.#feed !== undefined || (this.#wasFed && this.#isFinishing));
    if (this.isOrphaned) return;
    super.end(reason);
    if (this.parts.puts.get(this.order.blob) === this) this.parts.puts.delete(this.order.blob);
    this.#feed?.refuse('ended');
    this.#relay?.cancel();
    void this.#writer?.abort();
    this.#release(this.#heldBytes);
  }

  /** Replaces the relay with one to the first of these addresses. An empty list stops the forwarding. */
  #relayTo([next, ...to]: readonly string[]): void {
    const order = { blob: this.order.blob, offset: this.#receivedBytes, to };
    this.#relay?.cancel();
    this.#relay = next === undefined || this.#isFinishing ? undefined : new Relay(this.parts, next, order);
  }

  /** Validates a data frame, forwards it if there is a relay, and writes it. Returns the problem if it is invalid. */
  #onData(frame: WireFrame, from: TransferLine): string | undefined {
    const body = split(frame, dataHeadBytes);
    const writer = this.#writer;
    if (body === undefined || writer === undefined) return 'short-frame';
    const { head, rest } = body;
    const bytes = frame.bytes - dataHeadBytes;
    const index = head.readUInt32LE(4);
    if (this.#wasFed && index < this.#nextIndex) return undefined;
    // Frames must arrive in order, and only the last may be short. Readers rely on this to compute which frame holds an
    // offset.
    if (index !== this.#nextIndex || bytes === 0 || bytes > frameBytes || this.#receivedBytes % frameBytes !== 0) {
      return 'wrong-place';
    }
    if (this.#isFinishing) return 'unexpected-frame';
    const crc = head.readUInt32LE(0);
    if (frame.contentCrc !== crc) return 'wrong-crc';
    if (this.#receivedBytes + bytes - this.#creditedBytes > this.parts.config.windowBytes) return 'window-exceeded';
    this.#nextIndex++;
    this.#receivedBytes += bytes;

    // Take over the frame's memory, and charge it to the budget. `retaining` is the set of puts that hold memory.
    const { budget, buffers, retaining } = this.parts;
    let content = storable({ crc, parts: rest, bytes, keep: frame.keep }, index, buffers);
    if (this.#relay !== undefined) {
      content = forTwoUsers(content);
      this.#relay.data(content, index);
    }
    const memoryBytes = memoryOf(content);
    this.#heldBytes += memoryBytes;
    this.#pendingBytes += memoryBytes;
    budget.take(memoryBytes);
    retaining.add(this);
    this.#write(writer.write(content), bytes, memoryBytes);

    if (!budget.isSpent) return undefined;
    // A short blob (up to `logBlobBytesMax`) stays in memory until it is complete. If such blobs filled the budget and
    // the server stopped reading, none of them could ever complete. So move them to the disk before pausing.
    for (const transfer of retaining) transfer.spill();
    from.heedBudget();
    return undefined;
  }

  /** Moves the content from memory to the disk, to make room for other transfers. */
  spill(): void {
    if (!this.isEnded && this.#writer?.isInFile === false) this.#write(this.#writer.spill(), 0, 0);
  }

  /** Credits `bytes` once `written` and all earlier writes have completed. Fails the put if one of them fails. */
  #write(written: Promise<void>, bytes: number, memoryBytes: number): void {
    this.#writes = Promise.all([this.#writes, written]).then(() => this.#credit(bytes, memoryBytes));
    this.#writes.catch((cause: unknown) => this.#fail(cause));
  }

  #credit(bytes: number, memoryBytes: number): void {
    if (this.isEnded) return;
    this.#creditedBytes += bytes;
    this.#pendingBytes -= memoryBytes;
    this.moved();
    const isInFile = this.#writer?.isInFile === true;
    // Content that the store has written to a file of its own has left memory. A short blob goes into the store's log
    // in one piece, so it stays in memory until it is complete.
    if (isInFile) this.#release(this.#heldBytes - this.#pendingBytes);
    // Skip the credit if a short blob has fully arrived, because the peer has nothing more to send.
    const isAll = this.#receivedBytes === this.order.bytesHint && !isInFile;
    if (bytes > 0 && !isAll) this.connection.session.send(kinds.credit, this.request, [bodies.credit.encode(bytes)]);
  }

  #onFinish(frame: WireFrame): string | undefined {
    const finish = bodies.finish.decode(joined(frame));
    if (finish === undefined || this.#writer === undefined) return 'no-finish';
    if (finish.bytes !== this.#receivedBytes) return 'wrong-length';
    if (this.#isFinishing) return this.#wasFed ? undefined : 'unexpected-frame';
    this.#isFinishing = true;
    this.#relay?.finish(bodies.finish.encode(finish));
    void this.#finish(this.#writer, finish.sha256);
    return undefined;
  }

  /** Waits for all writes, makes the blob durable, and acknowledges it to the client. */
  async #finish(writer: BlobWriter, sha256: string): Promise<void> {
    try {
      await this.#writes;
      if (this.isEnded) return;
      invariant(this.#creditedBytes === this.#receivedBytes, 'a blob is finished after all its frames are written');
      await writer.finish(sha256);
    } catch (cause) {
      return this.#fail(cause);
    }
    if (this.isEnded) return; // the connection has ended. The blob is stored, but not acknowledged
    this.parts.count('put-bytes', this.#receivedBytes);
    // `epoch` is the log position at which the client chose its servers. It tells the metadata how old the put is.
    const ack = { node: this.parts.node, incarnation: this.#incarnation, epoch: this.order.epoch };
    this.connection.session.send(kinds.stored, this.request, [bodies.ack.encode(ack)]);
    this.end('stored');
  }

  /** Fails the put because the client has sent an invalid frame. */
  #refuse(reason: string): void {
    this.connection.sendError(this.request, { code: 'DFS_CORRUPT', message: `put-${reason}` });
    this.end(reason);
  }

  #fail(cause: unknown): void {
    if (this.isEnded) return;
    if (!(cause instanceof GrpError)) throw cause;
    this.connection.sendError(this.request, cause);
    this.end('failed');
  }

  #release(bytes: number): void {
    this.#heldBytes -= bytes;
    if (this.#heldBytes === 0) this.parts.retaining.delete(this);
    this.parts.budget.release(bytes);
  }
}

/** Shares a frame between the store and the relay. Its memory is freed when both have called `onFree`. */
function forTwoUsers(frame: Frame): Frame {
  let users = 2;
  return { ...frame, onFree: () => void (--users === 0 && frame.onFree?.()) };
}

/**
 * Receives the content of a put from the previous server of a chain. An invalid frame ends only the feed, so that the
 * client can still complete the put itself.
 */
export class FeedTransfer extends Transfer<RelayOrder> {
  protected readonly name = 'feed';
  #put: PutTransfer | undefined;

  protected start(): void {
    const put = this.parts.puts.get(this.order.blob);
    if (put?.feedFrom(this, this.order) !== true) return this.refuse('unexpected');
    this.#put = put;
    // A credit of 0 tells the previous server that the feed is accepted.
    this.connection.session.send(kinds.credit, this.request, [bodies.credit.encode(0)]);
  }

  /** While the client is connected, a stall is detected on its connection. The feed takes over for an orphaned put. */
  get owes(): boolean {
    return this.#put?.isOrphaned === true && this.#put.owes;
  }

  override seedOf(index: number): number {
    return frameSeed(this.order.blob, index);
  }

  heard(frame: WireFrame): void {
    this.moved();
    if (frame.kind === kinds.cancel) return this.end('cancelled');
    const problem = this.#put?.take(frame, this.connection);
    if (problem !== undefined) this.refuse(problem);
    else if (frame.kind === kinds.finish) this.end('done');
  }

  override advanced(progress: Progress): void {
    this.moved();
    this.#put?.feedAdvanced(progress);
  }

  /** Ends the feed, and tells the previous server why. */
  refuse(reason: string): void {
    this.connection.sendError(this.request, { code: 'DFS_BLOB_ABORTED', message: `feed-${reason}` });
    this.end(reason);
  }

  override end(reason: string): void {
    super.end(reason);
    this.#put?.feedEnded(this);
  }
}

export class GetTransfer extends Transfer<GetOrder> {
  protected readonly name = 'get';
  /** The bytes that have been sent and not yet credited. */
  #inFlightBytes = 0;
  /** Wakes the sending loop when it is waiting for credit. */
  #wake: () => void = () => {};

  protected start(): void {
    void this.#run();
  }

  get owes(): boolean {
    return !this.isEnded && this.#inFlightBytes > 0;
  }

  heard(frame: WireFrame): void {
    this.moved();
    if (frame.kind === kinds.cancel) return this.end('cancelled');
    const bytes = frame.kind === kinds.credit ? bodies.credit.decode(joined(frame)) : undefined;
    if (bytes === undefined || bytes > this.#inFlightBytes) return this.connection.session.cut('get-wrong-credit');
    this.#inFlightBytes -= bytes;
    this.#wake();
  }

  override end(reason: string): void {
    super.end(reason);
    this.#wake();
  }

  async #run(): Promise<void> {
    const { blob } = this.order;
    let reader: BlobReader | undefined;
    try {
      const isAwaited = true; // a peer is waiting, so the store may read on the main thread, which is faster
      reader = await this.parts.store.open(blob, isAwaited);
      await this.#sendAll(reader);
      this.end('served');
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      if (cause.code === 'DFS_BLOB_DAMAGED') this.parts.onDamaged(blob);
      this.connection.sendError(this.request, cause);
      this.end('failed');
    } finally {
      reader?.close();
    }
  }

  /** Sends `content`, which describes the whole replica, and then the range. A `length` of 0 means to the end. */
  async #sendAll(reader: BlobReader): Promise<void> {
    const { offset, length } = this.order;
    const end = length === 0 ? reader.bytes : Math.min(reader.bytes, offset + length);
    const { session } = this.connection;
    const describe = (): void => session.send(kinds.content, this.request, [bodies.content.encode(reader)]);
    if (offset >= end) describe();
    let ahead: Promise<ReadFrame> | undefined;
    try {
      for (let at = offset; at < end;) {
        const frame = await (ahead ?? readFrame(this.parts, reader, at, end));
        const isFirst = at === offset;
        at += frame.content.length;
        // Reads the next frame while this one is sent.
        ahead = at < end && !this.isEnded ? readFrame(this.parts, reader, at, end) : undefined;
        ahead?.catch(() => {}); // handled when the frame is awaited
        await this.#waitForRoom(frame.content.length);
        if (this.isEnded || session.isClosed) return frame.onFree();
        if (isFirst) describe(); // together with the first data, so that the client wakes up only once
        this.#inFlightBytes += frame.content.length;
        this.moved();
        sendFrame(this.parts, session, this.request, frame);
      }
    } finally {
      ahead?.then(({ onFree }) => onFree()).catch(() => {});
    }
  }

  /** Waits until the window has room for this many bytes, and the connection is writable. */
  async #waitForRoom(bytes: number): Promise<void> {
    const window = Math.max(frameBytes, Math.min(this.order.windowBytes, this.parts.config.windowBytes));
    while (!this.isEnded && this.#inFlightBytes > 0 && this.#inFlightBytes + bytes > window) {
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    await this.connection.session.writable();
  }
}
