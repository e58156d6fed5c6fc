// How a file server reads content for a client and sends it.
import { GrpError, type Millis } from '@grp/core';
import { encodeReply } from '../../codec.ts';
import type { MetaReply } from '../../messages.ts';
import type { BlobReader } from '../store/blob-reader.ts';
import { frameBytes } from '../store/config.ts';
import { frameCrc } from '../store/frame-buffers.ts';
import { bufferedBytesMin, encodeDataHead, kinds } from './frames.ts';
import type { ServerParts } from './server-parts.ts';
import type { Session } from './session.ts';

/** Content that is ready to be sent. */
export interface ReadFrame {
  readonly index: number;
  readonly content: Buffer;
  readonly crc: number;
  /** So many bytes before the content are free for headers. */
  readonly roomBytes: number;
  /** Call it once, when the memory is no longer needed. */
  readonly onFree: () => void;
}

/** Reads the frame that contains `at`, from there on, when there is room in memory. @throws GrpError */
export async function readFrame(
  { budget, buffers }: ServerParts,
  reader: BlobReader,
  at: number,
  end: number,
): Promise<ReadFrame> {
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
    const stored = await reader[isWhole ? 'stored' : 'verified'](index, into?.content, true);
    const content = stored.bytes.subarray(from, to);
    const crc = isWhole ? stored.crc : frameCrc(reader.blob, index, [content]);
    return { index, content, crc, roomBytes: content.buffer === into?.all.buffer ? into.head.length : 0, onFree };
  } catch (cause) {
    onFree();
    throw cause;
  }
}

/** Sends the frame, and frees its memory afterwards. */
export function sendFrame({ count }: ServerParts, session: Session, request: number, frame: ReadFrame): void {
  const { index, content, crc, roomBytes, onFree } = frame;
  count('get-bytes', content.length);
  session.send(kinds.data, request, [encodeDataHead(crc, index), content], onFree, roomBytes);
}

/** After this time without a get of its client, another client can take its place. */
const placeMs = 100;

/**
 * Responds to lookups together with the file, if it has one frame. All clients ask the leader, whose link would then carry all
 * files. So only one client at a time gets them, and the others read from any holder.
 */
export class NamedGets {
  #client = 0;
  #until: Millis = -Infinity;

  /** @param reply to the client's lookup */
  async respond(
    parts: ServerParts,
    session: Session,
    request: number,
    client: number,
    reply: MetaReply,
  ): Promise<void> {
    const frame = await this.#readFrame(parts, session, client, reply);
    session.send(frame === undefined ? kinds.metaReply : kinds.found, request, [encodeReply(reply)]);
    if (frame === undefined) return;
    parts.count('get-served');
    sendFrame(parts, session, request, frame);
  }

  async #readFrame(
    parts: ServerParts,
    session: Session,
    client: number,
    reply: MetaReply,
  ): Promise<ReadFrame | undefined> {
    const { node, store, budget, clock } = parts;
    if (reply.kind !== 'found' || !reply.holders.some(({ id }) => id === node)) return undefined;
    const { blob, bytes, parts: pieces } = reply.manifest;
    if (blob === undefined || pieces !== undefined || bytes === 0 || bytes > frameBytes) return undefined;
    if (budget.isSpent || session.isBlocked || (client !== this.#client && clock.now() < this.#until)) return undefined;
    this.#client = client;
    this.#until = clock.now() + placeMs;
    let reader: BlobReader | undefined;
    try {
      reader = await store.open(blob, true);
      return reader.bytes === bytes ? await readFrame(parts, reader, 0, bytes) : undefined;
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      if (cause.code === 'DFS_BLOB_DAMAGED') parts.onDamaged(blob);
      return undefined; // the client asks the holders, and reports those without a good replica
    } finally {
      reader?.close();
    }
  }
}
