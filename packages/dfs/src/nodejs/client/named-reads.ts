// A shortcut for `DfsClient.read` that gets a file of up to one frame (1 MiB) with a single request. A normal get looks
// the name up, and then fetches the content from a "holder", a server that has a replica. A "named get" sends the
// lookup to a server, usually the leader, which responds in one of two ways:
// - with a `found` frame that has the result of the lookup, followed by a `data` frame with its own replica, or
// - with only the result of the lookup, for example because it has no replica or is busy serving another client.
//
// The shortcut makes one attempt and caches nothing about files. After any problem, the caller falls back to a normal
// get, which does the retries and the failover. See docs/adr/0030-the-lookup-brings-the-file.md.
import { hash } from 'node:crypto';
import type { Millis } from '@grp/core';
import { decodeReply, encodeRequest } from '../../codec.ts';
import type { FoundReply, MetaReply, RequestOf } from '../../messages.ts';
import { inlineBytesMax } from '../../meta/inline-content.ts';
import type { BlobId, FileServer } from '../../model.ts';
import { bodies, dataHeadBytes, joined, kinds, split, type WireFrame } from '../net/frames.ts';
import type { Peer } from '../net/peer.ts';
import { switchAfterStalls } from '../../client/get-pace.ts';
import { watchSilence } from '../net/progress.ts';
import { frameBytes } from '../store/config.ts';
import { frameSeed } from '../store/frame-buffers.ts';
import type { ClientContext, MetaClient } from './meta-client.ts';

/** The limit on concurrent named reads, each of which needs its own connection. Further reads use a normal get. */
const runningMax = 8;
/**
 * After a named read has ended without content, the shortcut is skipped for this long. This does not apply if the file
 * did not exist or had an unsuitable size, because the server is then not the cause.
 */
const pauseMs = 1_000;
/** The other holders take turns checking their replicas (see `#checkAnother`). Each turn lasts this long. */
const checkTurnMs = 10_000;

/** A read that asks for the lookup and the file in a single request. */
interface NamedRead {
  readonly lookup: RequestOf<'lookup'>;
  /** Whether to verify the SHA-256 in addition to the frame's CRC. */
  readonly isWhole: boolean;
  /** The program's buffer to read into, if it has passed one. */
  readonly into: Uint8Array | undefined;
  readonly signal: AbortSignal | undefined;
}

/** The result of a named read. If `content` is missing, the caller falls back to a normal get. */
interface Outcome {
  /** The response to the lookup. */
  readonly reply?: MetaReply | undefined;
  /** The whole file, after its checksums have been verified. */
  readonly content?: Uint8Array | undefined;
}

/** A file that the server has announced and is about to send. `memory` is the buffer that receives it. */
interface IncomingFile {
  readonly reply: FoundReply;
  /** The id under which the servers store this version's content. */
  readonly blob: BlobId;
  readonly from: FileServer;
  readonly memory: Uint8Array;
}

/** Runs the named reads of one client, and decides when they are worth trying. */
export class NamedReads {
  readonly #context: ClientContext;
  readonly #meta: MetaClient;
  /**
   * Whether the last read was fast and its file had a suitable size. The client cannot know a file's size before the
   * lookup, so it assumes that the next file is like the last.
   */
  #expectsSuitableFile = false;
  #pausedUntil: Millis = -Infinity;
  #runningCount = 0;
  /** A random id by which the server tells clients apart. It sends files this way to only one client at a time. */
  #clientId: number | undefined;

  constructor(context: ClientContext, meta: MetaClient) {
    this.#context = context;
    this.#meta = meta;
  }

  /** Records the size and duration of a successful read, whether or not it used the shortcut. */
  note(bytes: number, tookMs: Millis): void {
    this.#expectsSuitableFile = isSuitableSize(bytes) && tookMs < this.#context.config.stallMs;
  }

  /**
   * Starts a named read, or returns undefined if the shortcut is unlikely to help or the server is too old for it. Once
   * the promise has resolved, nothing more is written to `into`, so the fallback can safely use that buffer.
   */
  attempt(read: NamedRead): Promise<Outcome> | undefined {
    const { peers, clock, local, near } = this.#context;
    // A client that has a node in its process, or a nearest server to read from, does not use the shortcut.
    if (!this.#expectsSuitableFile || local !== undefined || near !== undefined || this.#runningCount >= runningMax) {
      return undefined;
    }
    const address = this.#meta.firstAddress;
    if (address === undefined || peers.isClosed || read.signal?.aborted === true || clock.now() < this.#pausedUntil) {
      return undefined;
    }
    const peer = peers.at(address);
    // Use the shortcut only with a server that has already sent its hello.
    return peer.shared().session.peer === undefined ? undefined : this.#ask(peer, read);
  }

  /**
   * Sends the named get on a dedicated connection. It gives up if the server is silent for `stallMs` plus the grace
   * period of a slow link (`patienceMs`), or if the frame is still arriving after `switchAfterStalls` times `stallMs`.
   */
  #ask(peer: Peer, read: NamedRead): Promise<Outcome> {
    const { clock, config, random, waits } = this.#context;
    const connection = peer.own();
    const { session } = connection;
    return new Promise((resolve) => {
      const giveUpAt = clock.now() + switchAfterStalls * config.stallMs;
      let incoming: IncomingFile | undefined;
      let isOver = false;

      const end = (outcome: Outcome): void => {
        if (isOver) return;
        isOver = true;
        this.#runningCount--;
        cancel();
        read.signal?.removeEventListener('abort', giveUp);
        connection.end(request);
        const { reply, content } = outcome;
        const isUnsuitableFile =
          reply?.kind === 'not-found' || (reply?.kind === 'found' && !isSuitableSize(reply.manifest.bytes));
        if (content === undefined && !isUnsuitableFile) this.#pausedUntil = clock.now() + pauseMs;
        resolve(outcome);
      };

      const giveUp = (): void => {
        if (isOver) return;
        connection.discard(); // otherwise, the rest of the frame would arrive in the caller's memory
        end({ reply: incoming?.reply });
      };

      // The first frame is the result of the lookup. If it announces the file, `incoming` is set, and the second frame
      // must be a data frame with all of the content.
      const onFrame = (frame: WireFrame): void => {
        if (incoming !== undefined) {
          if (frame.kind !== kinds.data || frame.bytes !== dataHeadBytes + incoming.memory.length) return giveUp();
          return end({ reply: incoming.reply, content: this.#verify(incoming, frame, read.isWhole) });
        }
        const isReply = frame.kind === kinds.found || frame.kind === kinds.metaReply;
        const reply = isReply ? decodeReply(joined(frame)) : undefined;
        if (frame.kind === kinds.metaReply) return end({ reply: isFinal(reply) ? reply : undefined });
        incoming = incomingFileOf(reply, session.peer?.node, read.into);
        return incoming === undefined ? giveUp() : undefined;
      };

      this.#runningCount++;
      const { moved, cancel } = watchSilence(clock, () => config.stallMs + peer.patienceMs, giveUp);
      read.signal?.addEventListener('abort', giveUp);
      const request = connection.begin({
        onFrame,
        // The CRC of a frame starts from a seed that depends on the blob and on the frame's number.
        seedOf: (index) => (incoming !== undefined && index === 0 ? frameSeed(incoming.blob, 0) : undefined),
        memoryOf: (bytes) => (bytes === incoming?.memory.length ? incoming.memory : undefined),
        onProgress() {
          // The frame is arriving, but slowly. The last read was fast, so another server is likely to be faster.
          if (clock.now() >= giveUpAt) return giveUp();
          moved();
          waits.noteContent();
        },
        onGone: giveUp,
      });
      this.#clientId ??= random.nextU32();
      session.send(kinds.namedGet, request, [bodies.client.encode(this.#clientId), encodeRequest(read.lookup)]);
    });
  }

  /**
   * Puts the frame's content into `memory`, verifies it and returns it. If it is corrupt, reports the replica and
   * returns undefined.
   */
  #verify(incoming: IncomingFile, frame: WireFrame, isWhole: boolean): Uint8Array | undefined {
    const { reply, blob, from, memory } = incoming;
    // `head` starts with the CRC that the server has sent. `frame.contentCrc` was computed as the content arrived.
    const { head, rest = [] } = split(frame, dataHeadBytes) ?? {};
    let at = 0;
    for (const part of rest) {
      if (part !== memory) memory.set(part, at);
      at += part.length;
    }
    const isCrcRight = frame.contentCrc !== undefined && frame.contentCrc === head?.readUInt32LE(0);
    if (!isCrcRight || (isWhole && hash('sha256', memory, 'hex') !== reply.manifest.sha256)) {
      this.#reportBadReplica(from, blob);
      return undefined;
    }
    this.#checkAnother(incoming);
    return memory;
  }

  /**
   * Has a second holder verify its replica in the background, as a normal get does. This finds corruption in replicas
   * that nobody reads.
   */
  #checkAnother({ reply, blob, from }: IncomingFile): void {
    const { peers, clock } = this.#context;
    const others = reply.holders.filter((holder) => holder !== from);
    const checker = others[Math.floor(clock.now() / checkTurnMs) % others.length];
    if (checker === undefined) return;
    const readsWholeReplica = true;
    peers
      .at(checker.address)
      .digestSoon(blob, readsWholeReplica)
      .then(
        ({ sha256 }) => sha256 === reply.manifest.sha256 || this.#reportBadReplica(checker, blob),
        ({ code }: { readonly code?: string }) =>
          (code === 'DFS_BLOB_NOT_FOUND' || code === 'DFS_BLOB_DAMAGED') && this.#reportBadReplica(checker, blob),
      );
  }

  /** Tells the metadata service that a replica is missing or corrupt, so that it is repaired. */
  #reportBadReplica({ id: node, incarnation }: FileServer, blob: BlobId): void {
    void this.#meta.ask({ kind: 'rot-report', node, incarnation, blob });
  }
}

/** Whether a file of this size suits a named read. A smaller file can come with the reply to an ordinary lookup. */
function isSuitableSize(bytes: number): boolean {
  return bytes > inlineBytesMax && bytes <= frameBytes;
}

/** Whether the reply answers the lookup. After any other reply, such as `not-leader`, the caller asks again. */
function isFinal(reply: MetaReply | undefined): boolean {
  return reply?.kind === 'found' || reply?.kind === 'not-found';
}

/**
 * Prepares to receive the announced file. Returns undefined if the reply is invalid or the file does not fit `into`.
 */
function incomingFileOf(
  reply: MetaReply | undefined,
  node: string | undefined,
  into: Uint8Array | undefined,
): IncomingFile | undefined {
  if (reply?.kind !== 'found') return undefined;
  const { blob, bytes } = reply.manifest;
  const from = reply.holders.find(({ id }) => id === node);
  if (blob === undefined || from === undefined || bytes > Math.min(frameBytes, into?.length ?? Infinity)) {
    return undefined;
  }
  return { reply, blob, from, memory: into?.subarray(0, bytes) ?? Buffer.allocUnsafe(bytes) };
}
