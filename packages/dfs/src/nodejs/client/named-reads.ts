import { hash } from 'node:crypto';
import type { Millis } from '@grp/core';
import { decodeReply, encodeRequest } from '../../codec.ts';
import type { FoundReply, MetaReply, RequestOf } from '../../messages.ts';
import { inlineBytesMax } from '../../meta/inline-content.ts';
import type { BlobId, FileServer } from '../../model.ts';
import { bodies, dataHeadBytes, joined, kinds, namedGetVersion, split, type WireFrame } from '../net/frames.ts';
import type { Peer } from '../net/peer.ts';
import { switchAfterStalls } from '../../client/get-machine.ts';
import { watchSilence } from '../net/progress.ts';
import { frameBytes } from '../store/config.ts';
import { frameSeed } from '../store/frame-buffers.ts';
import type { ClientContext, MetaClient } from './meta-client.ts';

/** Each needs a connection to the leader. Further reads go to all holders. */
const runningMax = 8;
/** After a server has failed or has sent no file, reads take the usual way for this time. */
const pauseMs = 1_000;
/** The other holders take turns with the check of their replica, each for this time. */
const checkTurnMs = 10_000;

/** A read that asks for the lookup and the file at once. */
interface NamedRead {
  readonly lookup: RequestOf<'lookup'>;
  /** Also compares the SHA-256. */
  readonly isWhole: boolean;
  readonly into: Uint8Array | undefined;
  readonly signal: AbortSignal | undefined;
}

/** What has arrived. Without `content`, the caller reads the file the usual way. */
interface Outcome {
  /** The response to the lookup. */
  readonly reply?: MetaReply | undefined;
  /** The whole file, with the right checksums. */
  readonly content?: Uint8Array | undefined;
}

/** The response of a server that sends the file. */
interface Coming {
  readonly reply: FoundReply;
  readonly blob: BlobId;
  readonly from: FileServer;
  readonly memory: Uint8Array;
}

/**
 * Reads files of one frame with one request: the server does the lookup, and sends its own replica. This is only a shortcut. It
 * has one attempt, remembers nothing about files, and leaves every problem to `GetMachine`.
 */
export class NamedReads {
  readonly #context: ClientContext;
  readonly #meta: MetaClient;
  /** A client cannot know the size of a file, so it expects one like the last. */
  #isPromising = false;
  #pausedUntil: Millis = -Infinity;
  #runningCount = 0;
  #id: number | undefined;

  constructor(context: ClientContext, meta: MetaClient) {
    this.#context = context;
    this.#meta = meta;
  }

  /** A read has ended, whichever way it took. */
  note(bytes: number, tookMs: Millis): void {
    this.#isPromising = fits(bytes) && tookMs < this.#context.config.stallMs;
  }

  /** Undefined: the shortcut is of no use now. After the promise has resolved, nothing more is written to `into`. */
  attempt(read: NamedRead): Promise<Outcome> | undefined {
    const { peers, clock, local, near } = this.#context;
    if (!this.#isPromising || local !== undefined || near !== undefined || this.#runningCount >= runningMax) {
      return undefined;
    }
    const address = this.#meta.firstAddress;
    if (address === undefined || peers.isClosed || read.signal?.aborted === true || clock.now() < this.#pausedUntil) {
      return undefined;
    }
    const peer = peers.at(address);
    return (peer.shared().session.peer?.version ?? 0) < namedGetVersion ? undefined : this.#ask(peer, read);
  }

  #ask(peer: Peer, read: NamedRead): Promise<Outcome> {
    const { clock, config, random, waits } = this.#context;
    const connection = peer.own();
    const { session } = connection;
    return new Promise((resolve) => {
      const switchAt = clock.now() + switchAfterStalls * config.stallMs;
      let coming: Coming | undefined;
      let isOver = false;
      const end = (outcome: Outcome): void => {
        if (isOver) return;
        isOver = true;
        this.#runningCount--;
        cancel();
        read.signal?.removeEventListener('abort', giveUp);
        connection.end(request);
        const { reply, content } = outcome;
        const isOther = reply?.kind === 'not-found' || (reply?.kind === 'found' && !fits(reply.manifest.bytes));
        if (content === undefined && !isOther) this.#pausedUntil = clock.now() + pauseMs;
        resolve(outcome);
      };
      const giveUp = (): void => {
        if (isOver) return;
        connection.discard(); // otherwise, the rest of the frame would arrive in the caller's memory
        end({ reply: coming?.reply });
      };
      const onFrame = (frame: WireFrame): void => {
        if (coming !== undefined) {
          if (frame.kind !== kinds.data || frame.bytes !== dataHeadBytes + coming.memory.length) return giveUp();
          return end({ reply: coming.reply, content: this.#checked(coming, frame, read.isWhole) });
        }
        const isReply = frame.kind === kinds.found || frame.kind === kinds.metaReply;
        const reply = isReply ? decodeReply(joined(frame)) : undefined;
        if (frame.kind === kinds.metaReply) return end({ reply: isFinal(reply) ? reply : undefined });
        coming = comingOf(reply, session.peer?.node, read.into);
        return coming === undefined ? giveUp() : undefined;
      };
      this.#runningCount++;
      const { moved, cancel } = watchSilence(clock, () => config.stallMs + peer.patienceMs, giveUp);
      read.signal?.addEventListener('abort', giveUp);
      const request = connection.begin({
        onFrame,
        seedOf: (index) => (coming !== undefined && index === 0 ? frameSeed(coming.blob, 0) : undefined),
        memoryOf: (bytes) => (bytes === coming?.memory.length ? coming.memory : undefined),
        onProgress() {
          if (clock.now() >= switchAt) return giveUp(); // the last read was fast, so another server may be
          moved();
          waits.noteContent();
        },
        onGone: giveUp,
      });
      this.#id ??= random.nextU32();
      session.send(kinds.namedGet, request, [bodies.client.encode(this.#id), encodeRequest(read.lookup)]);
    });
  }

  /** Undefined: the replica is bad. */
  #checked(coming: Coming, frame: WireFrame, isWhole: boolean): Uint8Array | undefined {
    const { reply, blob, from, memory } = coming;
    const { head, rest = [] } = split(frame, dataHeadBytes) ?? {};
    let at = 0;
    for (const part of rest) {
      if (part !== memory) memory.set(part, at);
      at += part.length;
    }
    const hasCrc = frame.contentCrc !== undefined && frame.contentCrc === head?.readUInt32LE(0);
    if (!hasCrc || (isWhole && hash('sha256', memory, 'hex') !== reply.manifest.sha256)) {
      this.#report(from, blob);
      return undefined;
    }
    this.#checkAnother(coming);
    return memory;
  }

  /** As each get does, in the background. */
  #checkAnother({ reply, blob, from }: Coming): void {
    const { peers, clock } = this.#context;
    const others = reply.holders.filter((holder) => holder !== from);
    const at = others[Math.floor(clock.now() / checkTurnMs) % others.length];
    if (at === undefined) return;
    peers
      .at(at.address)
      .digestSoon(blob, true)
      .then(
        ({ sha256 }) => sha256 === reply.manifest.sha256 || this.#report(at, blob),
        ({ code }: { readonly code?: string }) =>
          (code === 'DFS_BLOB_NOT_FOUND' || code === 'DFS_BLOB_DAMAGED') && this.#report(at, blob),
      );
  }

  #report({ id: node, incarnation }: FileServer, blob: BlobId): void {
    void this.#meta.ask({ kind: 'rot-report', node, incarnation, blob });
  }
}

/** Smaller files are part of the response to every lookup. */
function fits(bytes: number): boolean {
  return bytes > inlineBytesMax && bytes <= frameBytes;
}

function isFinal(reply: MetaReply | undefined): boolean {
  return reply?.kind === 'found' || reply?.kind === 'not-found';
}

/** Undefined: the response is invalid, or the file does not fit into the caller's memory. */
function comingOf(
  reply: MetaReply | undefined,
  node: string | undefined,
  into: Uint8Array | undefined,
): Coming | undefined {
  if (reply?.kind !== 'found') return undefined;
  const { blob, bytes } = reply.manifest;
  const from = reply.holders.find(({ id }) => id === node);
  if (blob === undefined || from === undefined || bytes > Math.min(frameBytes, into?.length ?? Infinity)) {
    return undefined;
  }
  return { reply, blob, from, memory: into?.subarray(0, bytes) ?? Buffer.allocUnsafe(bytes) };
}
