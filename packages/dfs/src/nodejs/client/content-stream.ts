// The Readable that a get returns. It adds one optimization: it frees the memory of content that only passes through.
//
// V8 collects the whole heap after every 25 to 64 MiB of new buffers, which takes longer than reading them. If the
// stream is piped only into a file, a socket or an HTTP response (the "sink"), the program never sees the chunks
// ("pieces"). So the stream frees each piece once the operating system has taken it, and the allocator reuses the
// memory for the next piece. See docs/adr/0030-the-lookup-brings-the-file.md.
//
// Freeing a piece empties it, so a piece that the program may have seen must never be freed. Most of this file checks
// for the ways in which that could happen.
import { WriteStream } from 'node:fs';
import { Socket } from 'node:net';
import { Readable, Writable } from 'node:stream';
import { freeMemory, bindContext } from '@grp/core/internal';

/** The stream of a get. It emits its events in the async context in which it was created. */
export class ContentStream extends Readable {
  /** Pieces from `pushOwn` that have not been emitted yet. Only these are candidates for freeing. */
  #ownPieces: WeakSet<Uint8Array> | undefined;
  /** The sink, and the `data` listener that `pipe` has added for it. */
  #sink: { readonly to: Writable; readonly listener: unknown } | undefined;
  /** The pieces that only the sink has received and that are not freed yet, oldest first. */
  readonly #passed: Uint8Array[] = [];
  #passedBytes = 0;
  readonly #emitInContext = bindContext((name: string | symbol, args: unknown[]) => this.#emit(name, args));

  /** Like `push`, for a piece whose memory nobody else uses. */
  pushOwn(piece: Uint8Array): boolean {
    const buffer = Buffer.from(piece.buffer, piece.byteOffset, piece.length);
    this.#ownPieces ??= new WeakSet();
    this.#ownPieces.add(buffer);
    return this.push(buffer);
  }

  override pipe<To extends NodeJS.WritableStream>(to: To, options?: { end?: boolean | undefined }): To {
    const isFirst = this.listenerCount('data') === 0 && this.#sink === undefined;
    super.pipe(to, options);
    if (isFirst && keepsNothing(to)) {
      this.#sink = { to, listener: this.listeners('data')[0] };
      this.once('end', () => this.#freeWritten(to)).once('close', () => this.#releaseSink(to));
    }
    return to;
  }

  override emit(name: string | symbol, ...args: unknown[]): boolean {
    return this.#emitInContext(name, args);
  }

  #emit(name: string | symbol, args: unknown[]): boolean {
    if (name !== 'data') return super.emit(name, ...args);
    const piece = args[0] as Uint8Array;
    const sink = this.#sink;
    const isOwn = this.#ownPieces?.delete(piece) === true;
    if (sink === undefined || !isOwn || !this.#isOnlyFor(sink.listener) || !keepsNothing(sink.to)) {
      return super.emit(name, ...args);
    }
    this.#freeWritten(sink.to);
    this.#passed.push(piece);
    this.#passedBytes += piece.length;
    return super.emit(name, ...args);
  }

  /**
   * Whether only this listener will see the next piece. A stream that is not flowing also returns the piece to the
   * caller of `read`, and code that has replaced `emit` sees it too.
   */
  #isOnlyFor(listener: unknown): boolean {
    const listeners = this.listeners('data');
    const isPlain = this.readableFlowing === true && !Object.hasOwn(this, 'emit');
    return isPlain && listeners.length === 1 && listeners[0] === listener;
  }

  /**
   * Frees what it can after this stream has closed. If the sink stays open, the last pieces are left to the garbage
   * collector, because a `finish` listener would retain them for as long as the sink lives.
   */
  #releaseSink(to: Writable): void {
    this.#freeWritten(to);
    if (to.writableEnded && !to.writableFinished) to.once('finish', () => this.#freeWritten(to));
    else this.#passed.length = 0;
  }

  /**
   * Frees the pieces that the sink has finished writing. A sink writes in order, so the `writableLength` bytes that it
   * still holds are the most recent ones.
   */
  #freeWritten(to: Writable): void {
    if (to.destroyed) return;
    for (let piece = this.#passed[0]; piece !== undefined; piece = this.#passed[0]) {
      if (this.#passedBytes - piece.length < to.writableLength) return;
      this.#passedBytes -= piece.length;
      this.#passed.shift();
      freeMemory(piece);
    }
  }
}

/**
 * Whether `to` is a built-in stream that hands its bytes to the operating system and keeps no reference to them. Any
 * other stream may keep them, and so may one whose `write` was replaced, for example by compression middleware or a
 * mock.
 */
function keepsNothing(to: unknown): to is Writable {
  if (to instanceof WriteStream) return writesAs(to, WriteStream.prototype);
  if (to instanceof Socket) return writesAs(to, Socket.prototype);
  const { OutgoingMessage } = process.getBuiltinModule('node:http');
  // An HTTP/2 response is not an `OutgoingMessage`. Its socket must not be inspected, because merely reading that
  // socket's `write` property throws.
  return to instanceof OutgoingMessage && to.write === OutgoingMessage.prototype.write && keepsNothing(to.socket);
}

/** Whether the stream still has the write methods of the prototype `original`. */
function writesAs(stream: Writable, original: Writable): boolean {
  const isSame = (name: '_write' | '_writev'): boolean => stream[name] === original[name];
  return stream.write === Writable.prototype.write && isSame('_write') && isSame('_writev');
}
