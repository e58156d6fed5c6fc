import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  hkdfSync,
  randomBytes,
  timingSafeEqual,
  type DecipherGCM,
  type KeyObject,
} from 'node:crypto';
import {
  freeMemory,
  silentLogger,
  systemClock,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Keyring,
  type Logger,
  type Millis,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
} from '@grp/core';

/** The options of `sealStreams`. */
export interface SealStreamsOptions {
  readonly streams: Streams;
  readonly keyring: Keyring;
  /** Called for each refused stream: the peer has no common key (`no-key`), or bytes were changed (`altered`). */
  readonly onRefused?: (peer: Address, why: 'no-key' | 'altered') => void;
  /** Default: the system's. */
  readonly clock?: Clock;
  /** Receives `network.unsealed` at most once a minute, with the number of refused streams (default: silent). */
  readonly logger?: Logger;
}

/** Encrypted streams, and the unencrypted ones on the same port. */
export interface SealedStreams extends Streams {
  /**
   * Unencrypted streams on the same port, for peers of a version without encryption. A program that accepts them must
   * decide which peers to trust. Without a listener here, they are refused.
   */
  readonly plain: Streams;
}

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** Time for the proof of an incoming stream. The dialer sends it at once. */
const proofMs = 3_000;
/** Incoming streams without a proof at the same time. If there are more, the oldest is closed. */
const unprovenMax = 256;
const dialMsDefault = 10_000;
/** Refused streams are logged: the first one at once, then at most once in this time. */
const quietMs = 60_000;

/**
 * Encrypts byte streams with AES-256-GCM. Each stream has its own keys, derived from a key of the keyring and salts of
 * both sides (HKDF, RFC 5869). So records cannot be repeated, reordered or sent to others. The dialer uses the primary
 * key, and the acceptor the same key as the dialer, so keys can be changed without interruption. A removed key opens no
 * new stream. A stream is reported only after its dialer has proved that it has a key. Unencrypted streams are refused.
 * The end of a stream is not protected, so the protocol on it must contain the length of its messages.
 */
export function sealStreams(options: SealStreamsOptions): SealedStreams {
  const { streams, keyring, clock = systemClock() } = options;
  const { self } = streams;
  const listeners: { sealed?: Accept | undefined; plain?: Accept | undefined } = {};
  const unproven = new Set<SealedStream>(); // sorted by arrival
  let cancelInner: Cancel | undefined;
  const port: SealingPort = {
    keyring,
    clock,
    refused: refusals(options, clock),
    closed: (stream) => unproven.delete(stream),
    proven(stream) {
      unproven.delete(stream);
      const handlers = listeners.sealed?.(stream);
      if (handlers === undefined) stream.abort();
      else stream.attach(handlers);
    },
  };
  const arrived = (inner: ByteStream): StreamHandlers => {
    const sealed = new SealedStream(port, inner.peer, proofMs);
    const [oldest] = unproven;
    if (unproven.size >= unprovenMax) oldest?.abort();
    unproven.add(sealed);
    sealed.begin(inner);
    return sealed.orPlain(() => listeners.plain?.(inner));
  };
  const listen = (kind: keyof typeof listeners, accept: Accept): Cancel => {
    listeners[kind] = accept;
    cancelInner ??= streams.onAccept(arrived);
    return () => {
      if (listeners[kind] === accept) listeners[kind] = undefined;
      if (listeners.sealed !== undefined || listeners.plain !== undefined) return;
      cancelInner?.();
      cancelInner = undefined;
    };
  };
  return {
    self,
    plain: {
      self,
      dial: (to, handlers, given) => streams.dial(to, handlers, given),
      onAccept: (accept) => listen('plain', accept),
      close: () => streams.close(),
    },
    dial(to, handlers, given = {}) {
      const dialled = { key: keyring.keys()[0] as Uint8Array, salt: randomBytes(saltBytes) };
      // A host may accept the connection and send nothing. So the timeout includes the proof.
      const stream = new SealedStream(port, to, given.timeoutMs ?? dialMsDefault, dialled);
      stream.attach(handlers);
      stream.begin(streams.dial(to, stream.innerHandlers, given));
      return stream;
    },
    onAccept: (accept) => listen('sealed', accept),
    close: () => streams.close(),
  };
}

/** What the streams of one port share. */
interface SealingPort {
  readonly keyring: Keyring;
  readonly clock: Clock;
  /** The dialer of an incoming stream has proved that it has a key. */
  proven(stream: SealedStream): void;
  closed(stream: SealedStream): void;
  refused(peer: Address, why: 'no-key' | 'altered'): void;
}

/** Reports refused streams, and logs some of them. */
function refusals({ logger = silentLogger, onRefused }: SealStreamsOptions, clock: Clock): SealingPort['refused'] {
  let count = 0;
  let saidAt: Millis = -Infinity;
  return (peer, why) => {
    count++;
    if (clock.now() - saidAt >= quietMs) {
      saidAt = clock.now();
      logger.log('warn', 'network.unsealed', { peer, why, count });
      count = 0;
    }
    onRefused?.(peer, why);
  };
}

/** What the dialer has proved its key with. */
interface Dialled {
  readonly key: Uint8Array;
  readonly salt: Uint8Array;
}

interface Waiting {
  readonly bytes: Uint8Array;
  readonly onFree: () => void;
}

/** Bytes that can wait for the peer's hello. With more, the stream is closed. */
const waitingBytesMax = 16_777_216;
const nothing = (): void => {};

/** One encrypted stream. */
class SealedStream implements ByteStream {
  readonly peer: Address;
  readonly innerHandlers: StreamHandlers = {
    onData: (bytes) => this.#take(bytes),
    onEnd: () => this.#ended(),
    onDrain: () => this.#reason ?? this.#handlers.onDrain?.(),
    onClose: (end) => this.#closed(end),
  };
  readonly #port: SealingPort;
  /** Undefined: this side is the acceptor. */
  readonly #dialled: Dialled | undefined;
  readonly #cancelTimeout: Cancel;
  #inner: ByteStream | undefined;
  #handlers: StreamHandlers = {};
  #sealing: Sequence | undefined;
  #opening: OpeningRecords | undefined;
  #hello: Uint8Array = new Uint8Array(0);
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** Decrypted bytes that arrived while the owner had paused the stream. */
  #held: Uint8Array[] = [];
  #isPaused = false;
  #isEnding = false;
  #hasEnded = false;
  #reason: StreamEnd | undefined;

  /** @param timeoutMs for the peer's proof that it has a key */
  constructor(port: SealingPort, peer: Address, timeoutMs: Millis, dialled?: Dialled) {
    this.#port = port;
    this.peer = peer;
    this.#dialled = dialled;
    const { clock } = port;
    this.#cancelTimeout = clock.wakeAt(clock.now() + timeoutMs, () => this.fail(dialled ? 'timeout' : 'aborted'));
  }

  attach(handlers: StreamHandlers): void {
    this.#handlers = handlers;
  }

  begin(inner: ByteStream): void {
    this.#inner = inner;
    if (this.#dialled !== undefined) inner.write(helloOf(this.#dialled.key, 'dialer', this.#dialled.salt));
  }

  write(bytes: Uint8Array): boolean {
    return this.give(new Uint8Array(bytes), nothing); // `slice` of a Buffer would not copy
  }

  give(bytes: Uint8Array, onFree: () => void): boolean {
    const inner = this.#inner;
    if (this.#reason !== undefined || this.#isEnding || inner === undefined) {
      queueMicrotask(onFree);
      return false;
    }
    if (this.#sealing !== undefined) return sendSealed(inner, this.#sealing, bytes, onFree);
    this.#waiting.push({ bytes, onFree });
    this.#waitingBytes += bytes.length;
    if (this.#waitingBytes > waitingBytesMax) this.fail('aborted');
    return true;
  }

  pause(): void {
    this.#isPaused = true;
    this.#inner?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#hand();
    if (!this.#isPaused) this.#inner?.resume();
  }

  end(): void {
    this.#isEnding = true;
    if (this.#sealing !== undefined) this.#inner?.end();
  }

  abort(): void {
    this.fail('aborted');
  }

  fail(reason: StreamEnd): void {
    this.#reason ??= reason;
    this.#inner?.abort();
  }

  /** Handlers for an incoming stream. If its first byte shows that it is not encrypted, those of `plain` get it. */
  orPlain(plain: () => StreamHandlers | undefined): StreamHandlers {
    let target = this.innerHandlers;
    let isFirst = true;
    return {
      onData: (bytes) => {
        const handlers = isFirst && bytes.length > 0 && bytes[0] !== mark[0] ? plain() : undefined;
        isFirst &&= bytes.length === 0;
        if (handlers !== undefined) {
          target = handlers;
          this.#inner = undefined;
          this.#cancelTimeout();
          this.#port.closed(this);
        }
        target.onData?.(bytes);
      },
      onEnd: () => target.onEnd?.(),
      onDrain: () => target.onDrain?.(),
      onClose: (reason) => target.onClose?.(reason),
    };
  }

  #take(chunk: Uint8Array): void {
    if (this.#reason !== undefined) return;
    const rest = this.#opening === undefined ? this.#greet(chunk) : chunk;
    if (rest === undefined || rest.length === 0) return;
    const opened = this.#opening?.open(rest);
    if (opened === undefined) return this.#refuse('altered');
    freeMemory(chunk); // the decrypted bytes are a copy
    this.#held.push(...opened);
    this.#hand();
  }

  /** Collects the peer's hello. Returns the bytes after it. */
  #greet(chunk: Uint8Array): Uint8Array | undefined {
    const wanted = helloBytes - this.#hello.length;
    this.#hello = Buffer.concat([this.#hello, chunk.subarray(0, wanted)]);
    if (this.#hello.length < helloBytes) return undefined;
    const keys = this.#keysAfter(this.#hello);
    if (keys === undefined) {
      this.#refuse('no-key');
      return undefined;
    }
    this.#opening = new OpeningRecords(keys.opens);
    this.#sealing = sequenceOf(keys.seals);
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    for (const { bytes, onFree } of waiting)
      if (this.#inner !== undefined) sendSealed(this.#inner, this.#sealing, bytes, onFree);
    if (this.#isEnding) this.#inner?.end();
    this.#cancelTimeout();
    if (this.#dialled === undefined) this.#port.proven(this);
    else this.#handlers.onOpen?.();
    return chunk.subarray(wanted);
  }

  /** The acceptor answers the hello. Undefined: the peer has no common key. */
  #keysAfter(hello: Uint8Array): StreamKeys | undefined {
    if (!mark.every((byte, index) => byte === hello[index])) return undefined;
    const theirs = hello.slice(mark.length, mark.length + saltBytes);
    if (this.#dialled !== undefined) {
      const { key, salt } = this.#dialled;
      return proves(hello, key, 'acceptor', salt) ? keysOf(key, 'dialer', [salt, theirs]) : undefined;
    }
    const key = this.#port.keyring.keys().find((one) => proves(hello, one, 'dialer', new Uint8Array(0)));
    if (key === undefined) return undefined;
    const salt = randomBytes(saltBytes);
    this.#inner?.write(helloOf(key, 'acceptor', salt, theirs));
    return keysOf(key, 'acceptor', [theirs, salt]);
  }

  /** Passes decrypted bytes to the owner until it pauses the stream. */
  #hand(): void {
    while (!this.#isPaused && this.#reason === undefined) {
      const next = this.#held.shift();
      if (next === undefined) break;
      this.#handlers.onData?.(next);
    }
    if (this.#held.length > 0 || !this.#hasEnded || this.#reason !== undefined) return;
    this.#hasEnded = false;
    this.#handlers.onEnd?.();
  }

  /** An end in the middle of a record, or before the first one, does not come from the peer. */
  #ended(): void {
    if (this.#reason !== undefined) return;
    if (this.#opening?.isBetweenRecords !== true) return this.fail('reset');
    this.#hasEnded = true;
    this.#hand();
  }

  #refuse(why: 'no-key' | 'altered'): void {
    this.#port.refused(this.peer, why);
    this.fail('reset');
  }

  #closed(end: StreamEnd): void {
    this.#reason ??= end;
    this.#cancelTimeout();
    this.#port.closed(this);
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#held = [];
    for (const { onFree } of waiting) onFree();
    this.#handlers.onClose?.(this.#reason);
    this.#handlers = {};
  }
}

// A record is its length (four bytes, little-endian, protected by the tag), the ciphertext, and a tag of 16 bytes.
const headBytes = 4;
const tagBytes = 16;
/** Longest record. It stays in memory until its tag is checked. */
const recordBytesMax = 262_144;
/** Shorter pieces are copied, which is cheaper than another call. */
const smallBytesMax = 16_384;
const cipher = 'aes-256-gcm';

/** One key and a counting nonce, so that records cannot be repeated, removed or reordered. */
interface Sequence {
  readonly key: KeyObject;
  count: number;
}

function sequenceOf(key: Uint8Array): Sequence {
  return { key: createSecretKey(key), count: 0 };
}

function nextNonce(sequence: Sequence): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeBigUInt64LE(BigInt(sequence.count++), 4);
  return nonce;
}

/**
 * Encrypts the next bytes of a stream. False: the stream accepts no more for now. `onFree` is called when all bytes were
 * sent.
 */
function sendSealed(to: ByteStream, sequence: Sequence, bytes: Uint8Array, onFree: () => void): boolean {
  if (bytes.length === 0) {
    queueMicrotask(onFree);
    return true;
  }
  let before: Uint8Array = new Uint8Array(0); // the tag of each record is sent together with the next head
  for (let at = 0; at < bytes.length; at += recordBytesMax) {
    const part = bytes.subarray(at, at + recordBytesMax);
    const sealer = createCipheriv(cipher, sequence.key, nextNonce(sequence));
    const head = Buffer.allocUnsafe(headBytes);
    head.writeUInt32LE(part.length);
    sealer.setAAD(head);
    const body = sealer.update(part);
    sealer.final(); // GCM holds nothing back
    const tag = sealer.getAuthTag();
    if (bytes.length <= smallBytesMax) return give(to, Buffer.concat([head, body, tag]), onFree);
    give(to, Buffer.concat([before, head]), nothing);
    give(to, body, nothing);
    before = tag;
  }
  return give(to, before, onFree);
}

function give(to: ByteStream, bytes: Uint8Array, onFree: () => void): boolean {
  if (to.give !== undefined) return to.give(bytes, onFree);
  const hasRoom = to.write(bytes); // `write` copies the bytes
  onFree();
  return hasRoom;
}

/** Decrypts the incoming bytes of one stream, in pieces of any size. */
export class OpeningRecords {
  readonly #sequence: Sequence;
  /** The received part of a head or tag. */
  readonly #fixed = Buffer.alloc(tagBytes);
  #fixedFilled = 0;
  #opener: DecipherGCM | undefined;
  #left = 0;
  #opened: Uint8Array[] = [];

  constructor(key: Uint8Array) {
    this.#sequence = sequenceOf(key);
  }

  get isBetweenRecords(): boolean {
    return this.#opener === undefined && this.#fixedFilled === 0;
  }

  /** Returns the content of complete records; undefined: the bytes are invalid. */
  open(chunk: Uint8Array): Uint8Array[] | undefined {
    const whole: Uint8Array[] = [];
    for (let rest = chunk; rest.length > 0;) {
      if (this.#opener !== undefined && this.#left > 0) {
        const part = rest.subarray(0, this.#left);
        this.#opened.push(this.#opener.update(part));
        this.#left -= part.length;
        rest = rest.subarray(part.length);
        continue;
      }
      const wanted = this.#opener === undefined ? headBytes : tagBytes;
      const part = rest.subarray(0, wanted - this.#fixedFilled);
      this.#fixed.set(part, this.#fixedFilled);
      this.#fixedFilled += part.length;
      rest = rest.subarray(part.length);
      if (this.#fixedFilled < wanted) break;
      this.#fixedFilled = 0;
      if (this.#opener === undefined ? !this.#begin() : !this.#finish(this.#opener, whole)) return undefined;
    }
    return whole;
  }

  #begin(): boolean {
    const head = Buffer.from(this.#fixed.subarray(0, headBytes));
    this.#left = head.readUInt32LE();
    if (this.#left === 0 || this.#left > recordBytesMax) return false;
    this.#opener = createDecipheriv(cipher, this.#sequence.key, nextNonce(this.#sequence));
    this.#opener.setAAD(head);
    return true;
  }

  #finish(opener: DecipherGCM, whole: Uint8Array[]): boolean {
    this.#opener = undefined;
    const opened = this.#opened;
    this.#opened = [];
    try {
      opener.setAuthTag(Buffer.from(this.#fixed));
      opener.final();
    } catch {
      return false;
    }
    whole.push(...opened);
    return true;
  }
}

/** The side of a stream. Each encrypts with its own key, so that bytes cannot be sent back to their sender. */
export type Side = 'dialer' | 'acceptor';

/** The keys of one stream. */
interface StreamKeys {
  readonly seals: Uint8Array;
  readonly opens: Uint8Array;
}

/** Each side chooses a new salt for each stream. */
const saltBytes = 16;
const proofBytes = 32;
const mark = new TextEncoder().encode('GRPS\u0001');
/** The first bytes of each side: mark and version, a salt, and the proof that it has a key. */
const helloBytes = mark.length + saltBytes + proofBytes;

/** Creates the hello of one side. `asked` is the salt of the other side, if it is an answer. */
export function helloOf(key: Uint8Array, side: Side, salt: Uint8Array, asked: Uint8Array = new Uint8Array(0)): Buffer {
  return Buffer.concat([mark, salt, proofOf(key, side, asked, salt)]);
}

/** The acceptor's proof contains the dialer's salt, so that an old answer is invalid. */
function proofOf(key: Uint8Array, side: Side, asked: Uint8Array, salt: Uint8Array): Buffer {
  return createHmac('sha256', key).update(`grp stream 1 ${side}`).update(asked).update(salt).digest();
}

/** Whether the sender of this hello has the key. */
export function proves(hello: Uint8Array, key: Uint8Array, side: Side, asked: Uint8Array): boolean {
  const salt = hello.subarray(mark.length, mark.length + saltBytes);
  return timingSafeEqual(hello.subarray(mark.length + saltBytes), proofOf(key, side, asked, salt));
}

/** Calculates the keys of one side of a stream. `salts` starts with the dialer's one. */
export function keysOf(key: Uint8Array, side: Side, salts: readonly Uint8Array[]): StreamKeys {
  const salt = Buffer.concat(salts);
  const keyOf = (from: Side): Uint8Array =>
    new Uint8Array(hkdfSync('sha256', key, salt, `grp stream 1 from ${from}`, 32));
  return side === 'dialer'
    ? { seals: keyOf('dialer'), opens: keyOf('acceptor') }
    : { seals: keyOf('acceptor'), opens: keyOf('dialer') };
}
