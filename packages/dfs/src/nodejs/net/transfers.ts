// The side of a file server in puts and gets.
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
  /** The puts in progress, by blob. Of several for one blob, the last. */
  readonly puts: Map<string, PutTransfer>;
  readonly namedGets: NamedGets;
}

/** What a transfer needs of its connection. */
export interface TransferLine {
  readonly parts: TransferParts;
  readonly session: Session;
  readonly transfers: Map<number, Transfer>;
  heedBudget(): void;
  sendError(request: number, error: { readonly code: string; readonly message: string }): void;
}

/** A put or a get in progress. */
export abstract class Transfer<Order = unknown> {
  protected abstract readonly name: 'put' | 'feed' | 'get';
  protected readonly parts: TransferParts;
  protected readonly connection: TransferLine;
  protected readonly request: number;
  protected readonly order: Order;
  protected isEnded = false;
  /** When the peer last sent something. */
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

  abstract heard(frame: WireFrame): void;

  /** Whether the next frame must come from the peer. */
  abstract readonly owes: boolean;

  /** The start value for the CRC of content, by frame number. */
  seedOf?(index: number): number;

  /** A frame is arriving on its connection. */
  advanced?(progress: Progress): void;

  end(reason: string): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.parts.count(`${this.name}-${reason}`);
    this.connection.transfers.delete(this.request);
  }

  protected moved(): void {
    this.movedAt = this.parts.clock.now();
  }
}

/** Receives a blob. Its frames come from the client, or from the server before this one in a chain, or from both. */
export class PutTransfer extends Transfer<PutOrder> {
  protected readonly name = 'put';
  /** If the server joins again meanwhile, the acknowledgement does not count. */
  #incarnation = 0;
  #writer: BlobWriter | undefined;
  #index = 0;
  #bytes = 0;
  #creditedBytes = 0;
  /** The memory of this transfer, and the part of it for frames that the store has not accepted yet. */
  #heldBytes = 0;
  #movingBytes = 0;
  #writes: Promise<void> = Promise.resolve();
  #isFinishing = false;
  #feed: FeedTransfer | undefined;
  #relay: Relay | undefined;
  /** In a chain, a frame can arrive twice. */
  #wasFed = false;
  /** The client has gone, but the server before this one still sends. */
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

  /** While the store works, nothing is expected from the peer. */
  get owes(): boolean {
    return !this.isEnded && this.#creditedBytes === this.#bytes;
  }

  override seedOf(index: number): number {
    return frameSeed(this.order.blob, index);
  }

  heard(frame: WireFrame): void {
    this.moved();
    if (this.isEnded) return;
    if (frame.kind === kinds.cancel) return this.end('cancelled');
    const order = frame.kind === kinds.relay ? bodies.relay.decode(joined(frame)) : undefined;
    if (order !== undefined) return this.#passOn(order.to);
    const problem = this.take(frame, this.connection);
    if (problem !== undefined) this.#refuse(problem);
  }

  override advanced(): void {
    this.moved();
  }

  /** A frame is arriving from the server before this one, which the client cannot see. */
  feedAdvanced({ flowingMs }: Progress): void {
    this.moved();
    this.connection.session.reportProgress({ request: this.request, flowingMs });
  }

  /** Takes the next frame of content, or its end. Returns what is wrong with it. */
  take(frame: WireFrame, from: TransferLine): string | undefined {
    this.moved();
    if (frame.kind === kinds.data) return this.#data(frame, from);
    return frame.kind === kinds.finish ? this.#onFinish(frame) : 'unexpected-frame';
  }

  /** Another server sends the content from now on. False: it would begin at the wrong offset. */
  feedFrom(feed: FeedTransfer, { offset, to }: RelayOrder): boolean {
    if (offset !== this.#bytes || this.#isFinishing) return false;
    const former = this.#feed;
    this.#feed = feed;
    former?.refuse('replaced');
    this.#wasFed = true;
    this.#passOn(to);
    return true;
  }

  feedEnded(feed: FeedTransfer): void {
    if (this.#feed !== feed) return;
    this.#feed = undefined;
    if (this.isOrphaned && !this.#isFinishing) this.end('gone');
  }

  /** Deletes what was received, unless all of it was stored. */
  override end(reason: string): void {
    if (this.isEnded) return;
    // A program may end when a majority has its file. Without the rest of the chain, the repair would copy all of it again.
    this.isOrphaned = reason === 'gone' && (this.#feed !== undefined || (this.#wasFed && this.#isFinishing));
    if (this.isOrphaned) return;
    super.end(reason);
    if (this.parts.puts.get(this.order.blob) === this) this.parts.puts.delete(this.order.blob);
    this.#feed?.refuse('ended');
    this.#relay?.cancel();
    void this.#writer?.abort();
    this.#release(this.#heldBytes);
  }

  #passOn([next, ...to]: readonly string[]): void {
    const order = { blob: this.order.blob, offset: this.#bytes, to };
    this.#relay?.cancel();
    this.#relay = next === undefined || this.#isFinishing ? undefined : new Relay(this.parts, next, order);
  }

  #data(frame: WireFrame, from: TransferLine): string | undefined {
    const found = split(frame, dataHeadBytes);
    const writer = this.#writer;
    if (found === undefined || writer === undefined) return 'short-frame';
    const { head, rest } = found;
    const bytes = frame.bytes - dataHeadBytes;
    const index = head.readUInt32LE(4);
    if (this.#wasFed && index < this.#index) return undefined;
    // Only the last frame may be shorter. So the frame of each offset can be calculated.
    if (index !== this.#index || bytes === 0 || bytes > frameBytes || this.#bytes % frameBytes !== 0) {
      return 'wrong-place';
    }
    if (this.#isFinishing) return 'unexpected-frame';
    const crc = head.readUInt32LE(0);
    if (frame.contentCrc !== crc) return 'wrong-crc';
    if (this.#bytes + bytes - this.#creditedBytes > this.parts.config.windowBytes) return 'window-exceeded';
    this.#index++;
    this.#bytes += bytes;
    const { budget, buffers, retaining } = this.parts;
    let content = storable({ crc, parts: rest, bytes, keep: frame.keep }, index, buffers);
    if (this.#relay !== undefined) {
      content = forTwoUsers(content);
      this.#relay.data(content, index);
    }
    const memoryBytes = memoryOf(content);
    this.#heldBytes += memoryBytes;
    this.#movingBytes += memoryBytes;
    budget.take(memoryBytes);
    retaining.add(this);
    this.#write(writer.write(content), bytes, memoryBytes);
    if (!budget.isSpent) return undefined;
    // Otherwise, incomplete blobs in memory could block each other.
    for (const transfer of retaining) transfer.spill();
    from.heedBudget();
    return undefined;
  }

  /** Moves the content from memory to the disk, to make room for other transfers. */
  spill(): void {
    if (!this.isEnded && this.#writer?.isInFile === false) this.#write(this.#writer.spill(), 0, 0);
  }

  #write(written: Promise<void>, bytes: number, memoryBytes: number): void {
    this.#writes = Promise.all([this.#writes, written]).then(() => this.#credit(bytes, memoryBytes));
    this.#writes.catch((cause: unknown) => this.#fail(cause));
  }

  #credit(bytes: number, memoryBytes: number): void {
    if (this.isEnded) return;
    this.#creditedBytes += bytes;
    this.#movingBytes -= memoryBytes;
    this.moved();
    const isInFile = this.#writer?.isInFile === true;
    // Content in a file of its own has left memory. Content for the log stays in memory until the blob is complete.
    if (isInFile) this.#release(this.#heldBytes - this.#movingBytes);
    // Everything has arrived, so the peer needs no further credit.
    const isAll = this.#bytes === this.order.bytesHint && !isInFile;
    if (bytes > 0 && !isAll) this.connection.session.send(kinds.credit, this.request, [bodies.credit.encode(bytes)]);
  }

  #onFinish(frame: WireFrame): string | undefined {
    const finish = bodies.finish.decode(joined(frame));
    if (finish === undefined || this.#writer === undefined) return 'no-finish';
    if (finish.bytes !== this.#bytes) return 'wrong-length';
    if (this.#isFinishing) return this.#wasFed ? undefined : 'unexpected-frame';
    this.#isFinishing = true;
    this.#relay?.finish(bodies.finish.encode(finish));
    void this.#finish(this.#writer, finish.sha256);
    return undefined;
  }

  async #finish(writer: BlobWriter, sha256: string): Promise<void> {
    try {
      await this.#writes;
      if (this.isEnded) return;
      invariant(this.#creditedBytes === this.#bytes, 'a blob is finished after all its frames are written');
      await writer.finish(sha256);
    } catch (cause) {
      return this.#fail(cause);
    }
    if (this.isEnded) return; // the connection has ended. The blob is stored, but not acknowledged
    this.parts.count('put-bytes', this.#bytes);
    const ack = { node: this.parts.node, incarnation: this.#incarnation, epoch: this.order.epoch };
    this.connection.session.send(kinds.stored, this.request, [bodies.ack.encode(ack)]);
    this.end('stored');
  }

  /** The content is not what the peer has announced. */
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

/** The memory of the frame is free after two calls of `onFree`. */
function forTwoUsers(frame: Frame): Frame {
  let users = 2;
  return { ...frame, onFree: () => void (--users === 0 && frame.onFree?.()) };
}

/** Receives the content of a put from the server before this one in a chain. Wrong frames end it, but not the put. */
export class FeedTransfer extends Transfer<RelayOrder> {
  protected readonly name = 'feed';
  #put: PutTransfer | undefined;

  protected start(): void {
    const put = this.parts.puts.get(this.order.blob);
    if (put?.feedFrom(this, this.order) !== true) return this.refuse('unexpected');
    this.#put = put;
    this.connection.session.send(kinds.credit, this.request, [bodies.credit.encode(0)]);
  }

  /** As long as the client is there, its own connection is watched. */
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

  refuse(reason: string): void {
    this.connection.sendError(this.request, { code: 'DFS_BLOB_ABORTED', message: `feed-${reason}` });
    this.end(reason);
  }

  override end(reason: string): void {
    super.end(reason);
    this.#put?.feedEnded(this);
  }
}

/** Sends a blob, or a part of it, over a connection. */
export class GetTransfer extends Transfer<GetOrder> {
  protected readonly name = 'get';
  #onWay = 0;
  #wake: () => void = () => {};

  protected start(): void {
    void this.#run();
  }

  get owes(): boolean {
    return !this.isEnded && this.#onWay > 0;
  }

  heard(frame: WireFrame): void {
    this.moved();
    if (frame.kind === kinds.cancel) return this.end('cancelled');
    const bytes = frame.kind === kinds.credit ? bodies.credit.decode(joined(frame)) : undefined;
    if (bytes === undefined || bytes > this.#onWay) return this.connection.session.cut('get-wrong-credit');
    this.#onWay -= bytes;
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
      reader = await this.parts.store.open(blob, true);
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
        await this.#mayGo(frame.content.length);
        if (this.isEnded || session.isClosed) return frame.onFree();
        if (isFirst) describe(); // only now, so that the client wakes up once
        this.#onWay += frame.content.length;
        this.moved();
        sendFrame(this.parts, session, this.request, frame);
      }
    } finally {
      ahead?.then(({ onFree }) => onFree()).catch(() => {});
    }
  }

  /** Waits for the peer's credit, and for the connection. */
  async #mayGo(bytes: number): Promise<void> {
    const window = Math.max(frameBytes, Math.min(this.order.windowBytes, this.parts.config.windowBytes));
    while (!this.isEnded && this.#onWay > 0 && this.#onWay + bytes > window) {
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    await this.connection.session.writable();
  }
}
