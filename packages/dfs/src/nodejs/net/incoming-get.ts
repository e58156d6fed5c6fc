import { GrpError } from '@grp/core';
import type { StoredFrame } from '../store/blob-reader.ts';
import type { BlobStore } from '../store/blob-store.ts';
import { frameBytes } from '../store/config.ts';
import { frameLength, frameSeed } from '../store/frame-buffers.ts';
import { bodies, dataHeadBytes, type Content, type GetOrder, joined, kinds, split, type WireFrame } from './frames.ts';
import { decodeError, type Connection, type Peer } from './peer.ts';

/** A get of up to this size uses the shared connection to its server. A larger one gets a connection of its own. */
export const sharedConnectionBytesMax = frameBytes / 4;

/** Content with the right CRC. */
export interface ReceivedFrame {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  readonly crc: number;
  /** See `WireFrame.keep`. */
  readonly keep: WireFrame['keep'];
  /** The offset of the content in the blob. */
  readonly offset: number;
}

export interface IncomingGetEvents {
  /** The description of the replica, before its content. */
  onContent(content: Content): void;
  /** The memory in which the next content may arrive, which saves a copy. It is valid only after `onFrame`. */
  readonly memoryOf?: (bytes: number) => Uint8Array | undefined;
  /** See `Heard.onProgress`. */
  readonly onProgress?: () => void;
  onFrame(frame: ReceivedFrame): void;
  /** All requested content has arrived. */
  onEnd(): void;
  /**
   * The transfer has failed. `isDamaged`: the server's replica is corrupt. `error`: undefined if the server cannot be
   * reached.
   */
  onFailed(problem: string, how: { readonly isDamaged: boolean; readonly error: GrpError | undefined }): void;
}

/** A transfer in progress. */
export type ActiveGet = Pick<IncomingGet, 'credit' | 'cancel'>;

/**
 * Reads a blob of this process, without a connection and its copies. Each frame waits for the credit of the last one,
 * and is read meanwhile.
 */
export function getHere(store: BlobStore, order: GetOrder, events: IncomingGetEvents): ActiveGet {
  let isOver = false;
  let onCredit = (): void => {};
  const run = async (): Promise<void> => {
    const reader = await store.open(order.blob, true);
    let ahead: Promise<StoredFrame> | undefined;
    try {
      events.onContent(reader);
      const end = Math.min(reader.bytes, order.offset + order.length);
      for (let at = order.offset; at < end;) {
        const start = at - (at % frameBytes);
        const { bytes, crc } = await (ahead ?? reader.verified(start / frameBytes, undefined, true));
        if (isOver) return;
        ahead = start + frameBytes < end ? reader.verified(start / frameBytes + 1, undefined, true) : undefined;
        ahead?.catch(() => {}); // handled when the frame is awaited
        const part = bytes.subarray(at - start, end - start);
        const credited = new Promise<void>((resolve) => (onCredit = resolve));
        events.onFrame({ parts: [part], bytes: part.length, crc, offset: at, keep: undefined });
        at += part.length;
        if (at < end) await credited;
      }
    } finally {
      await ahead?.catch(() => {});
      reader.close();
    }
  };
  run().catch((cause: unknown) => {
    if (!(cause instanceof GrpError)) throw cause;
    if (!isOver) events.onFailed(cause.message, { isDamaged: cause.code === 'DFS_BLOB_DAMAGED', error: cause });
  });
  const cancel = (): void => {
    isOver = true;
    onCredit();
  };
  return { credit: () => onCredit(), cancel };
}

/** Receives a blob, or a part of it, from a server. */
export class IncomingGet {
  readonly #connection: Connection;
  readonly #request: number;
  readonly #order: GetOrder;
  readonly #events: IncomingGetEvents;
  #at: number;
  #content: Content | undefined;
  #isOver = false;
  readonly #isOwn: boolean;
  /** Received bytes without a credit, because the owner still uses them. */
  #uncreditedBytes = 0;
  /** Those of them that the owner has finished with. */
  #freedBytes = 0;

  constructor(peer: Peer, order: GetOrder, events: IncomingGetEvents, isSmall = false) {
    this.#isOwn = !isSmall;
    this.#connection = isSmall ? peer.shared() : peer.own();
    this.#order = order;
    this.#events = events;
    this.#at = order.offset;
    this.#request = this.#connection.begin({
      onFrame: (frame) => this.#heard(frame),
      seedOf: (index) => frameSeed(order.blob, index),
      // After a cancel, the rest of a frame still arrives on the shared connection.
      memoryOf: isSmall ? undefined : events.memoryOf,
      onProgress: () => this.#advanced(),
      onGone: (problem) => this.#fail(problem, { isDamaged: false, error: undefined }),
    });
    this.#connection.session.send(kinds.get, this.#request, [bodies.get.encode(order)]);
  }

  /** The owner no longer needs this many bytes, so the server may send as many more. */
  credit(bytes: number): void {
    if (this.#isOver) return;
    const { session } = this.#connection;
    this.#freedBytes += bytes;
    // Each credit wakes the server, so several frames share one. With three quarters of its window, the server can continue.
    const windowBytes = Math.min(this.#order.windowBytes, session.peer?.windowBytes ?? 0);
    const isAllHere = this.#content !== undefined && this.#at >= this.#end(this.#content);
    if (isAllHere || (windowBytes >= 4 * frameBytes && this.#freedBytes < windowBytes / 4)) return;
    session.send(kinds.credit, this.#request, [bodies.credit.encode(this.#freedBytes)]);
    this.#uncreditedBytes -= this.#freedBytes;
    this.#freedBytes = 0;
  }

  /** Ends the transfer. */
  cancel(): void {
    if (this.#isOver) return;
    if (this.#isOwn) this.#connection.discard();
    else this.#connection.session.send(kinds.cancel, this.#request);
    this.#over();
  }

  /** A server ends a get without credits. On a slow link, the next real one can take longer than it waits. */
  #advanced(): void {
    if (this.#isOver) return;
    if (this.#isOwn) this.#connection.session.send(kinds.credit, this.#request, [bodies.credit.encode(0)]);
    this.#events.onProgress?.();
  }

  #heard(frame: WireFrame): void {
    if (frame.kind === kinds.data) this.#data(frame);
    else if (frame.kind === kinds.content) {
      const content = bodies.content.decode(joined(frame));
      if (content === undefined) return this.#senseless();
      this.#content = content;
      this.#events.onContent(content);
      this.#endIfWhole();
    } else {
      const error = decodeError(frame);
      if (error === undefined) return this.#senseless();
      this.#fail(error.message, { isDamaged: error.code === 'DFS_BLOB_DAMAGED' || error.kind === 'not-found', error });
    }
  }

  #data(frame: WireFrame): void {
    const found = split(frame, dataHeadBytes);
    if (found === undefined || this.#content === undefined) return this.#senseless();
    const { head, rest } = found;
    const bytes = frame.bytes - dataHeadBytes;
    const crc = head.readUInt32LE(0);
    const index = head.readUInt32LE(4);
    const end = this.#end(this.#content);
    const room = Math.min(end, index * frameBytes + frameLength(this.#content.bytes, index)) - this.#at;
    if (index !== Math.floor(this.#at / frameBytes) || bytes === 0 || bytes > room) return this.#senseless();
    this.#uncreditedBytes += bytes;
    if (this.#uncreditedBytes > Math.max(frameBytes, this.#order.windowBytes)) return this.#senseless();
    if (frame.contentCrc !== crc) return this.#fail(`frame ${index} is altered`, { isDamaged: true, error: undefined });
    const offset = this.#at;
    this.#at += bytes;
    this.#events.onFrame({ parts: rest, bytes, crc, offset, keep: frame.keep });
    this.#endIfWhole();
  }

  #end({ bytes }: Content): number {
    const { offset, length } = this.#order;
    return length === 0 ? bytes : Math.min(bytes, offset + length);
  }

  #endIfWhole(): void {
    if (this.#isOver || this.#content === undefined || this.#at < this.#end(this.#content)) return;
    this.#over();
    this.#events.onEnd();
  }

  /** The peer violates the protocol, so the connection is closed. */
  #senseless(): void {
    this.#fail('an invalid response', { isDamaged: false, error: undefined });
    this.#connection.session.cut('senseless');
  }

  #fail(problem: string, how: { readonly isDamaged: boolean; readonly error: GrpError | undefined }): void {
    if (this.#isOver) return;
    this.#over();
    if (how.error === undefined) this.#connection.session.send(kinds.cancel, this.#request);
    this.#events.onFailed(problem, how);
  }

  #over(): void {
    this.#isOver = true;
    this.#connection.end(this.#request);
  }
}
