import { GrpError, defineErrors, sleep, type Clock, type Millis } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { dfsError } from '../../errors.ts';
import type { BlobReader } from '../store/blob-reader.ts';
import type { BlobStore } from '../store/blob-store.ts';
import type { BlobWriter } from '../store/blob-writer.ts';
import { frameBytes } from '../store/config.ts';
import { frameCrc, frameSeed, type Frame, type FrameBuffers } from '../store/frame-buffers.ts';
import { deepDigest } from '../store/scrub.ts';
import type { TransferConfig } from './config.ts';
import {
  bodies,
  bufferedBytesMin,
  dataHeadBytes,
  encodeDataHead,
  itemsMax,
  joined,
  kinds,
  split,
  type GetOrder,
  type PutOrder,
  type WireCopy,
  type WireFrame,
} from './frames.ts';
import { IncomingGet } from './incoming-get.ts';
import type { Peers } from './peer.ts';
import { Session, signsOfLife } from './session.ts';

/** What the connections of one file server share. */
export interface ServerParts {
  readonly node: string;
  readonly store: BlobStore;
  readonly config: TransferConfig;
  readonly clock: Clock;
  readonly budget: Budget;
  readonly buffers: FrameBuffers;
  /** For fetching blobs from other servers. */
  readonly peers: Peers;
  /** Copies that are being fetched, by blob and source. Each resolves with the epoch of its order. */
  readonly fetching: Map<string, Promise<number>>;
  /** Puts with content in memory. */
  readonly retaining: Set<{ spill(): void }>;
  /** Adds to a counter. Names never come from outside, so there are few. */
  readonly count: (name: string, by?: number) => void;
  /** The present incarnation of the server. 0: it has not joined. */
  readonly incarnation: () => number;
  /** Answers a request for the metadata. */
  readonly answer: (request: Uint8Array) => Promise<Uint8Array>;
  /** Called for each damaged blob. */
  readonly onDamaged: (blob: string) => void;
}

/**
 * Limits the memory for all transfers of a node. Received content is only counted. Content for sending waits for room.
 */
export class Budget {
  readonly #bytesMax: number;
  usedBytes = 0;
  #waiting: (() => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isSpent(): boolean {
    return this.usedBytes >= this.#bytesMax;
  }

  take(bytes: number): void {
    this.usedBytes += bytes;
  }

  release(bytes: number): void {
    this.usedBytes -= bytes;
    if (!this.isSpent) for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** Resolves when there is room. Reserves nothing. */
  async room(): Promise<void> {
    while (this.isSpent) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

/**
 * Content in the form that the store needs. It is in a buffer if it arrived in one, or if the earlier frames of the
 * blob did.
 */
export function storable(
  { crc, parts, bytes, keep }: Pick<Frame, 'crc' | 'parts' | 'bytes'> & Pick<WireFrame, 'keep'>,
  index: number,
  buffers: FrameBuffers,
): Frame {
  const buffer = keep?.() ?? (index > 0 ? buffers.copyOf(parts) : undefined);
  if (buffer === undefined) return { crc, parts, bytes };
  return { crc, parts: [buffer.content.subarray(0, bytes)], bytes, buffer, onFree: () => buffers.giveBack(buffer) };
}

/** The memory of a frame. A short frame in a buffer needs the whole buffer. */
export function memoryOf({ bytes, buffer }: Frame): number {
  return buffer?.all.length ?? bytes;
}

/** Handles the requests of a client or another server on one connection. */
export class ServerConnection {
  readonly parts: ServerParts;
  readonly session: Session;
  /** Resolves when the connection has ended. */
  readonly gone: Promise<void>;
  /** Puts and gets in progress, by request. */
  readonly transfers = new Map<number, Transfer>();
  #requests = 0;
  #isPaused = false;
  readonly #openedAt: Millis;
  /** When the peer last asked for a list. A client that has nothing else to send does this twice a second. */
  #heardAt: Millis = -Infinity;

  constructor(parts: ServerParts, onGone: (why: string | undefined) => void) {
    const { promise: gone, resolve: tellGone } = withResolvers<void>();
    this.parts = parts;
    this.gone = gone;
    this.#openedAt = parts.clock.now();
    this.session = new Session({
      node: parts.node,
      windowBytes: parts.config.windowBytes,
      buffers: parts.buffers,
      seedOf: (request, index) => this.transfers.get(request)?.seedOf?.(index),
      onFrame: (frame) => this.#heard(frame),
      onClose: (_end, why) => {
        for (const transfer of this.transfers.values()) transfer.end('gone');
        onGone(why);
        tellGone();
      },
    });
  }

  /** Stops reading while there is no room in memory. */
  heedBudget(): void {
    const { budget, clock } = this.parts;
    if (this.#isPaused || !budget.isSpent) return;
    this.#isPaused = true;
    this.session.pause();
    const stop = signsOfLife(this.session, clock);
    void budget.room().then(() => {
      stop();
      this.#isPaused = false;
      this.session.resume();
    });
  }

  /** Disconnects a peer whose next frame, or hello, has been expected since before `time`. */
  endStalled(time: Millis): void {
    if (this.session.peer === undefined && this.#openedAt < time) return this.session.cut('no-greeting');
    for (const transfer of this.transfers.values()) {
      // A client that is alive may wait for its source. A get must not wait, because it holds memory.
      const mayWait = transfer instanceof PutTransfer && this.#heardAt >= time;
      const since = mayWait ? time - (sourceStalls - 1) * this.parts.config.stallMs : time;
      if (!transfer.owes || transfer.movedAt >= since) continue;
      transfer.end('stalled');
      return this.session.cut('stalled');
    }
  }

  tell(request: number, { code, message }: { readonly code: string; readonly message: string }): void {
    this.session.send(kinds.error, request, [bodies.error.encode({ code, message })]);
  }

  #heard(frame: WireFrame): void {
    const { request, kind } = frame;
    if (kind === kinds.list) this.#heardAt = this.parts.clock.now();
    const transfer = this.transfers.get(request);
    if (transfer !== undefined) transfer.heard(frame);
    else if (kind === kinds.put || kind === kinds.get) this.#begin(frame);
    else if (kind !== kinds.data && kind !== kinds.finish && kind !== kinds.credit && kind !== kinds.cancel)
      void this.#answer(frame);
    // Other frames belong to a transfer that has ended, which their sender does not know yet.
  }

  #begin(frame: WireFrame): void {
    const { request } = frame;
    if (this.transfers.size >= this.parts.config.transfersMax) return this.tell(request, busy);
    const body = joined(frame);
    const isPut = frame.kind === kinds.put;
    const put = isPut ? bodies.put.decode(body) : undefined;
    const get = isPut ? undefined : bodies.get.decode(body);
    if (put !== undefined) new PutTransfer(this, request, put).begin();
    else if (get !== undefined) new GetTransfer(this, request, get).begin();
    else this.session.cut('malformed');
  }

  async #answer(frame: WireFrame): Promise<void> {
    const { request } = frame;
    if (this.#requests >= 16 * this.parts.config.transfersMax) return this.tell(request, busy);
    this.#requests++;
    try {
      await this.#answerNow(frame, joined(frame));
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      this.tell(request, cause);
    } finally {
      this.#requests--;
    }
  }

  async #answerNow({ kind, request }: WireFrame, body: Buffer): Promise<void> {
    const { session, parts } = this;
    if (kind === kinds.metaRequest) session.send(kinds.metaReply, request, [await parts.answer(body)]);
    else if (kind === kinds.digest) await this.#digest(request, body);
    else if (kind === kinds.copy) await this.#copy(request, body);
    else if (kind === kinds.remove) await this.#remove(request, body);
    else if (kind === kinds.list) {
      const order = bodies.list.decode(body);
      if (order === undefined) return session.cut('malformed');
      const listed = parts.store.list(Math.min(itemsMax, order.limit), order.after);
      session.send(kinds.listed, request, [bodies.listed.encode(listed)]);
    } else session.cut('unexpected');
  }

  async #digest(request: number, body: Buffer): Promise<void> {
    const order = bodies.digest.decode(body);
    if (order === undefined) return this.session.cut('malformed');
    const { store, onDamaged } = this.parts;
    const reader = await store.open(order.blob);
    try {
      const { bytes, epoch } = reader;
      const sha256 = order.deep ? await deepDigest(reader) : reader.sha256;
      this.session.send(kinds.digestReply, request, [bodies.content.encode({ bytes, sha256, epoch })]);
    } catch (cause) {
      if (cause instanceof GrpError && cause.code === 'DFS_BLOB_DAMAGED') onDamaged(order.blob);
      throw cause;
    } finally {
      reader.close();
    }
  }

  async #copy(request: number, body: Buffer): Promise<void> {
    const order = bodies.copy.decode(body);
    if (order === undefined) return this.session.cut('malformed');
    const { node, incarnation, fetching } = this.parts;
    this.#checkLife(order.incarnation);
    const key = `${order.blob} ${order.from}`;
    let fetched = fetching.get(key);
    // If an order is repeated because the copy takes long, it waits for the copy in progress.
    if (fetched === undefined) {
      const isFirst = ![...fetching.keys()].some((other) => other.startsWith(order.blob));
      const put = isFirst ? awaitPut(this.parts, order) : Promise.resolve(undefined);
      fetched = put.then((epoch) => epoch ?? fetchBlob(this.parts, order)).finally(() => fetching.delete(key));
      fetching.set(key, fetched);
    }
    const epoch = await fetched;
    this.#checkLife(order.incarnation);
    this.session.send(kinds.stored, request, [bodies.ack.encode({ node, incarnation: incarnation(), epoch })]);
  }

  async #remove(request: number, body: Buffer): Promise<void> {
    const order = bodies.remove.decode(body);
    if (order === undefined) return this.session.cut('malformed');
    const { store, count } = this.parts;
    this.#checkLife(order.incarnation);
    const removed = await Promise.all(order.items.map(({ blob, epoch }) => store.remove(blob, epoch)));
    count('removed', removed.filter(Boolean).length);
    this.session.send(kinds.removed, request);
  }

  /** Refuses orders for another incarnation. @throws GrpError DFS_SERVER_EXPELLED */
  #checkLife(incarnation: number): void {
    const { node } = this.parts;
    if (incarnation !== this.parts.incarnation()) throw dfsError('DFS_SERVER_EXPELLED', { context: { node } });
  }
}

/** The source of a put may take so many times `stallMs` for one frame: an hour by default. */
const sourceStalls = 120;

const busy = { code: 'DFS_BUSY', message: 'The server is busy.' };

/** A put or a get in progress. */
abstract class Transfer<Order = unknown> {
  protected abstract readonly name: 'put' | 'get';
  protected readonly parts: ServerParts;
  protected readonly connection: ServerConnection;
  protected readonly request: number;
  protected readonly order: Order;
  protected isEnded = false;
  /** When the peer last sent something. */
  movedAt: Millis = 0;

  constructor(connection: ServerConnection, request: number, order: Order) {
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

/** Receives a blob over a connection. */
class PutTransfer extends Transfer<PutOrder> {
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

  protected start(): void {
    const { blob, epoch, bytesHint } = this.order;
    this.#incarnation = this.parts.incarnation();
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
    if (frame.kind === kinds.data) this.#data(frame);
    else if (frame.kind === kinds.finish) void this.#finish(frame);
    else if (frame.kind === kinds.cancel) this.end('cancelled');
    else this.#refuse('unexpected-frame');
  }

  /** Deletes what was received, unless all of it was stored. */
  override end(reason: string): void {
    if (this.isEnded) return;
    super.end(reason);
    void this.#writer?.abort();
    this.#release(this.#heldBytes);
  }

  #data(frame: WireFrame): void {
    const found = split(frame, dataHeadBytes);
    const writer = this.#writer;
    if (found === undefined || writer === undefined) return this.#refuse('short-frame');
    const { head, rest } = found;
    const bytes = frame.bytes - dataHeadBytes;
    const index = head.readUInt32LE(4);
    // Only the last frame may be shorter. So the frame of each offset can be calculated.
    if (index !== this.#index || bytes === 0 || bytes > frameBytes || this.#bytes % frameBytes !== 0)
      return this.#refuse('wrong-place');
    const crc = head.readUInt32LE(0);
    if (frame.contentCrc !== crc) return this.#refuse('wrong-crc');
    this.#index++;
    this.#bytes += bytes;
    if (this.#bytes - this.#creditedBytes > this.parts.config.windowBytes) return this.#refuse('window-exceeded');
    const { budget, buffers, retaining } = this.parts;
    const content = storable({ crc, parts: rest, bytes, keep: frame.keep }, index, buffers);
    const memoryBytes = memoryOf(content);
    this.#heldBytes += memoryBytes;
    this.#movingBytes += memoryBytes;
    budget.take(memoryBytes);
    retaining.add(this);
    this.#write(writer.write(content), bytes, memoryBytes);
    if (!budget.isSpent) return;
    // Otherwise, incomplete blobs in memory could block each other.
    for (const transfer of retaining) transfer.spill();
    this.connection.heedBudget();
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

  async #finish(frame: WireFrame): Promise<void> {
    const finish = bodies.finish.decode(joined(frame));
    if (finish === undefined || this.#writer === undefined) return this.#refuse('no-finish');
    if (finish.bytes !== this.#bytes) return this.#refuse('wrong-length');
    try {
      await this.#writes;
      if (this.isEnded) return;
      await this.#writer.finish(finish.sha256);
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
    this.connection.tell(this.request, { code: 'DFS_CORRUPT', message: `put-${reason}` });
    this.end(reason);
  }

  #fail(cause: unknown): void {
    if (this.isEnded) return;
    if (!(cause instanceof GrpError)) throw cause;
    this.connection.tell(this.request, cause);
    this.end('failed');
  }

  #release(bytes: number): void {
    this.#heldBytes -= bytes;
    if (this.#heldBytes === 0) this.parts.retaining.delete(this);
    this.parts.budget.release(bytes);
  }
}

/** Sends a blob, or a part of it, over a connection. */
class GetTransfer extends Transfer<GetOrder> {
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
      reader = await this.parts.store.open(blob);
      const { bytes, sha256, epoch } = reader;
      this.connection.session.send(kinds.content, this.request, [bodies.content.encode({ bytes, sha256, epoch })]);
      await this.#sendAll(reader);
      this.end('served');
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      if (cause.code === 'DFS_BLOB_DAMAGED') this.parts.onDamaged(blob);
      this.connection.tell(this.request, cause);
      this.end('failed');
    } finally {
      reader?.close();
    }
  }

  async #sendAll(reader: BlobReader): Promise<void> {
    const { offset, length } = this.order;
    const end = length === 0 ? reader.bytes : Math.min(reader.bytes, offset + length);
    let ahead: Promise<ReadFrame> | undefined;
    try {
      for (let at = offset; at < end;) {
        const frame = await (ahead ?? this.#read(reader, at, end));
        at += frame.content.length;
        // Reads the next frame while this one is sent.
        ahead = at < end && !this.isEnded ? this.#read(reader, at, end) : undefined;
        ahead?.catch(() => {}); // handled when the frame is awaited
        await this.#mayGo(frame.content.length);
        if (this.isEnded || this.connection.session.isClosed) return frame.onFree();
        this.#send(frame);
      }
    } finally {
      ahead?.then(({ onFree }) => onFree()).catch(() => {});
    }
  }

  /** Waits for the peer's credit, and for the connection. */
  async #mayGo(bytes: number): Promise<void> {
    const window = Math.max(frameBytes, Math.min(this.order.windowBytes, this.parts.config.windowBytes));
    while (!this.isEnded && this.#onWay > 0 && this.#onWay + bytes > window)
      await new Promise<void>((resolve) => (this.#wake = resolve));
    await this.connection.session.writable();
  }

  /** Reads the frame that contains `at`, from there on, when there is room in memory. */
  async #read(reader: BlobReader, at: number, end: number): Promise<ReadFrame> {
    const { budget, buffers } = this.parts;
    const index = Math.floor(at / frameBytes);
    const from = at - index * frameBytes;
    const to = Math.min(frameBytes, end - index * frameBytes);
    await budget.room();
    const into = to > bufferedBytesMin ? buffers.take() : undefined;
    const memoryBytes = into?.all.length ?? to;
    budget.take(memoryBytes);
    const onFree = (): void => {
      budget.release(memoryBytes);
      if (into !== undefined) buffers.giveBack(into);
    };
    try {
      // A whole frame is sent with its checksum from the disk, and the receiver compares it. A part of a frame needs a
      // new checksum, so the stored one is compared here first.
      const isWhole = from === 0 && to === Math.min(frameBytes, reader.bytes - index * frameBytes);
      const stored = isWhole ? await reader.stored(index, into?.content) : await reader.verified(index, into?.content);
      const content = stored.bytes.subarray(from, to);
      return { index, content, crc: isWhole ? stored.crc : frameCrc(reader.blob, index, [content]), onFree };
    } catch (cause) {
      onFree();
      throw cause;
    }
  }

  #send({ index, content, crc, onFree }: ReadFrame): void {
    this.#onWay += content.length;
    this.moved();
    this.parts.count('get-bytes', content.length);
    this.connection.session.send(kinds.data, this.request, [encodeDataHead(crc, index), content], onFree);
  }
}

interface ReadFrame {
  readonly index: number;
  readonly content: Buffer;
  readonly crc: number;
  /** Call it once, when the memory is no longer needed. */
  readonly onFree: () => void;
}

/** Why a copy from another server failed. */
export const copyError = defineErrors({
  DFS_COPY_SOURCE_BAD: { kind: 'violated', message: 'The copy at the source is damaged: $problem.' },
  DFS_COPY_SOURCE_UNREACHABLE: { kind: 'unreachable', message: 'The source cannot be read: $problem.' },
});

/**
 * The master also orders a copy that the client is still sending, or has not reported yet, if this server is slower than the others. Resolves with the
 * epoch of that put when the blob is on disk. Undefined: there is no such put, or it has failed.
 */
async function awaitPut(
  { store, clock, config }: ServerParts,
  { blob, bytes, sha256 }: WireCopy,
): Promise<number | undefined> {
  const writing = store.writing(blob);
  if (writing === undefined) return undefined;
  const over = new AbortController();
  void writing.then(() => over.abort());
  await sleep(clock, config.stallMs, over.signal);
  const reader = over.signal.aborted && (await writing) ? await store.open(blob).catch(() => undefined) : undefined;
  reader?.close();
  return reader?.sha256 === sha256 && reader.bytes === bytes ? reader.epoch : undefined;
}

/**
 * Fetches a blob from another server into this store. Each frame keeps the CRC from its writer. Resolves with the epoch of
 * the order when the blob is on disk.
 * @throws GrpError DFS_COPY_SOURCE_BAD, DFS_COPY_SOURCE_UNREACHABLE, DFS_DISK_FULL, DFS_STORE_FAILED
 */
async function fetchBlob(parts: ServerParts, order: WireCopy): Promise<number> {
  const writer = parts.store.create(order.blob, order.epoch, order.bytes);
  try {
    await receive(parts, order, writer);
    await writer.finish(order.sha256);
  } catch (cause) {
    await writer.abort();
    throw cause;
  }
  parts.count('copied');
  parts.count('copy-bytes', order.bytes);
  return order.epoch;
}

async function receive(parts: ServerParts, order: WireCopy, writer: BlobWriter): Promise<void> {
  const { config, budget, buffers, clock } = parts;
  const { blob, bytes, sha256 } = order;
  const { promise: ended, resolve, reject } = withResolvers<void>();
  const over = new AbortController();
  let movedAt = clock.now();
  const writes: Promise<void>[] = [];
  const fail = (cause: unknown): void => {
    get.cancel();
    reject(cause);
  };
  const get = new IncomingGet(
    parts.peers.at(order.from),
    { blob, offset: 0, length: 0, windowBytes: config.windowBytes / 2 },
    {
      onContent(content) {
        movedAt = clock.now();
        if (content.bytes !== bytes || content.sha256 !== sha256)
          fail(copyError('DFS_COPY_SOURCE_BAD', { context: { problem: 'it holds other content' } }));
      },
      onFrame(frame) {
        movedAt = clock.now();
        const content = storable(frame, Math.floor(frame.offset / frameBytes), buffers);
        budget.take(memoryOf(content));
        const written = writer.write(content).finally(() => budget.release(memoryOf(content)));
        writes.push(written);
        written.then(() => get.credit(frame.bytes), fail);
      },
      onEnd: resolve,
      onFailed(problem, { isDamaged }) {
        const code = isDamaged ? 'DFS_COPY_SOURCE_BAD' : 'DFS_COPY_SOURCE_UNREACHABLE';
        reject(copyError(code, { context: { problem } }));
      },
    },
    bytes <= 262_144,
  );
  const watch = async (): Promise<void> => {
    while (!over.signal.aborted && clock.now() - movedAt <= config.stallMs)
      await sleep(clock, config.stallMs / 4, over.signal);
    if (!over.signal.aborted)
      fail(copyError('DFS_COPY_SOURCE_UNREACHABLE', { context: { problem: 'it has stalled' } }));
  };
  void watch();
  try {
    await ended;
    await Promise.all(writes);
  } finally {
    over.abort();
  }
}
