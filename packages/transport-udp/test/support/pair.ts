import {
  Keyring,
  systemRandom,
  type Address,
  type ByteStream,
  type Clock,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import { nodeAead } from '../../src/index.ts';

export const far = '10.0.0.2:1' as Address;

/** Two ends of a stream in memory. `alter` sees everything that passes, and may change it. */
export class Pair implements Streams {
  readonly self = '10.0.0.1:1' as Address;
  /** Everything that the dialer has sent. */
  readonly sent: Uint8Array[] = [];
  /** Everything that the acceptor has sent. */
  readonly received: Uint8Array[] = [];
  /** How many connections were opened. */
  dials = 0;
  alter: (bytes: Uint8Array) => Uint8Array = (bytes) => bytes;
  /** How the bytes of one write arrive, in both directions. */
  pieces = (bytes: Uint8Array): readonly Uint8Array[] => [bytes];
  #accept: (stream: ByteStream) => StreamHandlers | undefined = () => undefined;

  dial(_to: string, handlers: StreamHandlers): ByteStream {
    const [near, other] = [new End(), new End()];
    for (const end of [near, other]) end.pieces = (bytes) => this.pieces(bytes);
    near.other = other;
    other.other = near;
    near.passes = (bytes) => {
      this.sent.push(Uint8Array.from(bytes)); // a copy: the bytes are the listener's to keep
      return this.alter(bytes);
    };
    other.passes = (bytes) => {
      this.received.push(Uint8Array.from(bytes));
      return bytes;
    };
    near.handlers = handlers;
    this.dials++;
    queueMicrotask(() => {
      const accepted = this.#accept(other);
      if (accepted === undefined) other.abort();
      else other.handlers = accepted;
    });
    return near;
  }

  onAccept(accept: (stream: ByteStream) => StreamHandlers | undefined): () => void {
    this.#accept = accept;
    return () => {};
  }

  async close(): Promise<void> {}
}

class End implements ByteStream {
  readonly peer = far;
  other: End | undefined;
  handlers: StreamHandlers = {};
  passes = (bytes: Uint8Array): Uint8Array => bytes;
  pieces = (bytes: Uint8Array): readonly Uint8Array[] => [bytes];
  #isOver = false;

  write(bytes: Uint8Array): boolean {
    const passed = this.passes(bytes.slice()); // of a Buffer, this is no copy
    setImmediate(() => {
      for (const piece of this.pieces(passed)) if (!this.#isOver) this.other?.handlers.onData?.(piece);
    });
    return true;
  }
  pause(): void {}
  resume(): void {}
  end(): void {
    setImmediate(() => this.other?.handlers.onEnd?.());
  }
  abort(): void {
    for (const [end, reason] of [
      [this, 'aborted'],
      [this.other, 'reset'],
    ] as const) {
      setImmediate(() => end?.close(reason));
    }
  }
  close(reason: StreamEnd): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.handlers.onClose?.(reason);
  }
}

/** Time passes when it is told to. */
export class HandClock implements Clock {
  #now = 0;
  readonly #waiting = new Set<{ readonly at: number; readonly callback: () => void }>();

  now(): number {
    return this.#now;
  }
  wallMs(): number {
    return this.#now;
  }
  wakeAt(at: number, callback: () => void): () => void {
    const one = { at, callback };
    this.#waiting.add(one);
    return () => this.#waiting.delete(one);
  }
  advance(ms: number): void {
    this.#now += ms;
    for (const one of Array.from(this.#waiting)) if (one.at <= this.#now && this.#waiting.delete(one)) one.callback();
  }
}

export const keyA = new Uint8Array(32).fill(1);
export const keyB = new Uint8Array(32).fill(2);

export function ring(...keys: readonly Uint8Array[]): Keyring {
  return new Keyring({ aead: nodeAead(), random: systemRandom(), keys });
}

/** What one side hears. */
export class Heard {
  readonly parts: Uint8Array[] = [];
  readonly closed: Promise<StreamEnd>;
  readonly ended: Promise<void>;
  readonly handlers: StreamHandlers;
  bytes = 0;
  #wanted = Infinity;
  #reached: () => void = () => {};

  constructor() {
    let close: (reason: StreamEnd) => void = () => {};
    this.closed = new Promise((resolve) => (close = resolve));
    let end: () => void = () => {};
    this.ended = new Promise((resolve) => (end = resolve));
    this.handlers = {
      onEnd: () => end(),
      onData: (bytes) => {
        this.parts.push(bytes);
        this.bytes += bytes.length;
        if (this.bytes >= this.#wanted) this.#reached();
      },
      onClose: (reason) => close(reason),
    };
  }

  async until(bytes: number): Promise<Buffer> {
    this.#wanted = bytes;
    if (this.bytes < bytes) await new Promise<void>((resolve) => (this.#reached = resolve));
    return Buffer.concat(this.parts);
  }
}
