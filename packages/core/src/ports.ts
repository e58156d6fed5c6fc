/** The address of a node as `host:port` (`10.0.0.1:7946`, `[::1]:7946`). It does not identify a node: see `NodeId`. */
export type Address = string & { readonly brand: 'Address' };
/** Identifies one start of a node. After a restart, it has a new `NodeId`. */
export type NodeId = string & { readonly brand: 'NodeId' };
/** Milliseconds, monotonic, from an arbitrary origin. Fractions are allowed. */
export type Millis = number;
/** Cancels what the function that returned it has set up. Further calls do nothing. */
export type Cancel = () => void;
/** The fields of a log line besides its event. */
export type LogFields = Readonly<Record<string, string | number | boolean>>;

/** Monotonic time and one-shot wake-ups. */
export interface Clock {
  now(): Millis;
  /** Wall-clock time in ms since 1970, for timestamps. It may jump, so do not measure durations with it. */
  wallMs(): number;
  /** Calls back once, never before `at` and never during this call, even if `at` has passed. */
  wakeAt(at: Millis, callback: () => void): Cancel;
}

/**
 * A source of random numbers. Forks with different labels are independent: using one does not change the numbers of
 * another.
 */
export interface Random {
  /** A whole number in 0 … 2³²−1. */
  nextU32(): number;
  fork(label: string): Random;
}

/**
 * Datagrams, which can be lost, repeated and reordered, but not changed. `send` does not throw because of network
 * problems.
 */
export interface Transport {
  readonly self: Address;
  /** The largest payload, in bytes, that is sent in one datagram; a longer one is dropped and counted. */
  readonly maxPayloadBytes: number;
  /** The largest payload that every path is expected to carry, if that is less. Protocols that split data use it. */
  readonly pathPayloadBytes?: number | undefined;
  readonly delivery: 'best-effort' | 'fifo';
  send(to: Address, payload: Uint8Array): void;
  /** The listener can keep the payload. There is only one listener; another call replaces it. */
  onReceive(listener: (from: Address, payload: Uint8Array) => void): Cancel;
  /** Closes the socket within a second. Can be called again. */
  close(): Promise<void>;
}

/** Datagrams that arrive once and in order, until `onReset` reports that the peer has restarted. */
export interface FifoTransport extends Transport {
  readonly delivery: 'fifo';
  onReset(listener: (peer: Address) => void): Cancel;
}

/** Why a byte stream has ended. `ended`: both sides have ended it normally. All others are failures. */
export type StreamEnd = 'ended' | 'refused' | 'reset' | 'timeout' | 'unreachable' | 'aborted';

/** The listeners of a byte stream. None is called after `onClose`. */
export interface StreamHandlers {
  /** An outgoing stream is connected. Not called for incoming streams, or if the connection fails. */
  onOpen?(): void;
  /** Bytes have arrived. The listener can keep them. */
  onData?(bytes: Uint8Array): void;
  /** On an encrypted stream: so many bytes have arrived that cannot be decrypted yet. A record takes long on a slow link. */
  onPartialRecord?(byteCount: number): void;
  /**
   * Returns the memory for the next bytes, which must not be empty. `onData` then gets a part of it. That saves an
   * allocation and a copy. Only outgoing TCP streams call it: at their start, and after each `onData`.
   */
  readonly readInto?: () => Uint8Array;
  /** The peer has ended its side. This side can still write. */
  onEnd?(): void;
  /** After `write` has returned false: all written bytes were sent. */
  onDrain?(): void;
  /** Called exactly once. */
  onClose?(reason: StreamEnd): void;
}

/** An ordered, reliable byte stream between two nodes, with backpressure in both directions. */
export interface ByteStream {
  readonly peer: Address;
  /** If known: a write aborts the stream while this many bytes wait to be sent. */
  readonly bufferBytesMax?: number | undefined;
  /**
   * Sends bytes, also before the stream is open. False: the buffer is full, so wait for `onDrain`. Does nothing after
   * the stream has closed.
   */
  write(bytes: Uint8Array): boolean;
  /**
   * Like `write`, but without a copy, for large content. Do not change the bytes before `onFree`, which is called once.
   * Streams that always copy do not have this function.
   */
  give?(bytes: Uint8Array, onFree: () => void): boolean;
  /** Stops `onData` until `resume`. Then the peer must also stop writing after some time. */
  pause(): void;
  resume(): void;
  /** Ends this side after all written bytes were sent. */
  end(): void;
  /** Closes the stream at once and drops unsent bytes. The peer gets `reset`. */
  abort(): void;
}

/** Opens and accepts byte streams. */
export interface Streams {
  readonly self: Address;
  /**
   * Opens a stream. Never throws because of network problems; `onClose` reports them. `timeoutMs` is the time to
   * connect (default 10 s).
   */
  dial(to: Address, handlers: StreamHandlers, options?: { readonly timeoutMs?: number }): ByteStream;
  /**
   * Calls `accept` for each incoming stream. It returns the handlers, or undefined to refuse the stream. There is only
   * one listener.
   */
  onAccept(accept: (stream: ByteStream) => StreamHandlers | undefined): Cancel;
  /** Aborts all streams within a second. Can be called again. */
  close(): Promise<void>;
}

/**
 * Files in one directory. Names can contain `/`. Written bytes can be lost, completely or partly, until `sync` resolves.
 */
export interface Disk {
  /** Reads bytes into new memory. The result is shorter only at the end of the file. @throws GrpError DISK_NOT_FOUND, DISK_IO */
  read(file: string, offset: number, lengthBytes: number): Promise<Uint8Array>;
  /** Writes bytes. Creates the file if necessary. A gap contains zeros. @throws GrpError DISK_FULL, DISK_IO */
  write(file: string, offset: number, bytes: Uint8Array): Promise<void>;
  /**
   * Writes and syncs bytes in one request, which is faster. Only some systems have it. After DISK_FULL, the same bytes
   * can be written again. Other errors mean the same as for `sync`.
   * @throws GrpError DISK_FULL, DISK_IO
   */
  writeDurably?(file: string, offset: number, bytes: Uint8Array): Promise<void>;
  append(file: string, bytes: Uint8Array): Promise<void>;
  /** Fills a file with zeros, so that later writes below `sizeBytes` succeed even if the disk is full. */
  preallocate(file: string, sizeBytes: number): Promise<void>;
  truncate(file: string, sizeBytes: number): Promise<void>;
  /**
   * Resolves when the file's bytes and size survive a power failure. After an error, the bytes are lost; do not try
   * again.
   * @throws GrpError DISK_NOT_FOUND, DISK_IO, also when the disk is full
   */
  sync(file: string): Promise<void>;
  /** Syncs created, renamed and removed names in the directory `prefix` ('' for the root). */
  syncDirectory(prefix: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(file: string): Promise<void>;
  /**
   * @throws GrpError DISK_NOT_FOUND, also if somebody else has replaced a file that this disk has open; DISK_IO, with the
   * problem `ESTALE` if that has happened to the whole directory
   */
  size(file: string): Promise<number>;
  /** Names that start with `prefix`, sorted by code unit. */
  list(prefix: string): Promise<readonly string[]>;
  freeBytes(): Promise<number>;
  /** Locks the directory for this process. @throws GrpError DISK_LOCKED if another process has locked it */
  lock(): Promise<() => Promise<void>>;
}

/** The levels of log lines, the least important first. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** Structured lines; `event` is a stable dotted name such as `swim.down`. Never throws. */
export interface Logger {
  log(level: LogLevel, event: string, fields?: LogFields): void;
}

/** Authenticated encryption, synchronous (AES-GCM with keys of 16, 24 or 32 bytes and nonces of 12 bytes). */
export interface Aead {
  /** Ciphertext followed by the 16-byte tag. */
  seal(key: Uint8Array, nonce: Uint8Array, plaintext: Uint8Array, additional: Uint8Array): Uint8Array;
  /** Undefined if the key is wrong or bytes were changed. */
  open(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, additional: Uint8Array): Uint8Array | undefined;
}

/** A logger that writes nothing. */
export const silentLogger: Logger = { log() {} };
