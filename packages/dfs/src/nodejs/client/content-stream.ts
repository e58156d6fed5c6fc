import { WriteStream } from 'node:fs';
import { Socket } from 'node:net';
import { Readable, Writable } from 'node:stream';
import { freeMemory } from '@grp/core';
import { bindContext } from '@grp/core/edge';

/**
 * The stream of a get. If it is piped only into a file, a socket or an HTTP response, it frees each piece when the system has
 * it. The next piece then gets the same memory, and V8 need not collect the whole heap every 64 MiB. A piece that the program
 * may have seen is never freed. Its events have the async context of the get.
 */
export class ContentStream extends Readable {
  /** Pieces that nobody has received yet. */
  #unseen: WeakSet<Uint8Array> | undefined;
  #sink: { readonly to: Writable; readonly listener: unknown } | undefined;
  /** The pieces that only the sink has received, the oldest first. */
  readonly #passed: Uint8Array[] = [];
  #passedBytes = 0;
  readonly #emitInContext = bindContext((name: string | symbol, args: unknown[]) => this.#emit(name, args));

  /** Like `push`, for a piece whose memory nobody else uses. */
  pushOwn(piece: Uint8Array): boolean {
    const buffer = Buffer.from(piece.buffer, piece.byteOffset, piece.length);
    (this.#unseen ??= new WeakSet()).add(buffer);
    return this.push(buffer);
  }

  override pipe<To extends NodeJS.WritableStream>(to: To, options?: { end?: boolean | undefined }): To {
    const isFirst = this.listenerCount('data') === 0 && this.#sink === undefined;
    super.pipe(to, options);
    if (isFirst && keepsNothing(to)) {
      this.#sink = { to, listener: this.listeners('data')[0] };
      this.once('end', () => this.#freeWritten(to)).once('close', () => this.#leave(to));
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
    const isUnseen = this.#unseen?.delete(piece) === true;
    if (sink === undefined || !isUnseen || !this.#isOnlyFor(sink.listener) || !keepsNothing(sink.to)) {
      return super.emit(name, ...args);
    }
    this.#freeWritten(sink.to);
    this.#passed.push(piece);
    this.#passedBytes += piece.length;
    return super.emit(name, ...args);
  }

  /** A stream that does not flow also gives the piece to the caller of `read`, and a replaced `emit` sees it, too. */
  #isOnlyFor(listener: unknown): boolean {
    const listeners = this.listeners('data');
    const isPlain = this.readableFlowing === true && !Object.hasOwn(this, 'emit');
    return isPlain && listeners.length === 1 && listeners[0] === listener;
  }

  /** A sink that stays open gets no listener, which would keep the last pieces for as long as it lives. */
  #leave(to: Writable): void {
    this.#freeWritten(to);
    if (to.writableEnded && !to.writableFinished) to.once('finish', () => this.#freeWritten(to));
    else this.#passed.length = 0;
  }

  /** A sink writes in order, so the bytes that it still has are the last ones. */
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
 * Whether this is a stream of Node.js that gives its bytes to the system. Others may keep them, and so may a replaced
 * `write`, as that of a compression or of a mock.
 */
function keepsNothing(to: unknown): to is Writable {
  if (to instanceof WriteStream) return writesAs(to, WriteStream.prototype);
  if (to instanceof Socket) return writesAs(to, Socket.prototype);
  const { OutgoingMessage } = process.getBuiltinModule('node:http');
  // A response of HTTP/2 is none of these. Its socket throws if `write` is only looked at.
  return to instanceof OutgoingMessage && to.write === OutgoingMessage.prototype.write && keepsNothing(to.socket);
}

function writesAs(stream: Writable, original: Writable): boolean {
  const isSame = (name: '_write' | '_writev'): boolean => stream[name] === original[name];
  return stream.write === Writable.prototype.write && isSame('_write') && isSame('_writev');
}
