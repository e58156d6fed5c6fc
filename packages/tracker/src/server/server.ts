import {
  drive,
  Events,
  silentLogger,
  systemClock,
  systemRandom,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Disk,
  type Driver,
  type GrpError,
  type Logger,
  type Millis,
  type Random,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import { TokenBucket, utf8 } from '@grp/core/wire';
import { trackerConfig, type TrackerConfig } from '../config.ts';
import { fromBase64, randomBytes, toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';
import type { Body, Caller, Signer, TrackerCrypto } from '../ports.ts';
import { decodeCommand, lineBytesMax, type Command, type GroupInfo } from '../wire/messages.ts';
import { LineReader } from '../wire/fields.ts';
import { hostOf } from './hosts.ts';
import { Journal } from './journal.ts';
import { TrackerMachine } from './machine.ts';
import type { GroupMetrics, TrackerHealth } from './reports.ts';
import type { Effect, EvictReason, Input } from './state.ts';

/** The ports of a tracker. */
export interface TrackerPorts {
  readonly streams: Streams;
  readonly crypto: TrackerCrypto;
  /**
   * The tracker's own folder. Without it, the tracker loses its data when it stops, and has a new key after each start.
   */
  readonly disk?: Disk | undefined;
  readonly clock?: Clock | undefined;
  /** The source of secrets. Outside of tests, it must be a cryptographic one (default: `systemRandom`). */
  readonly random?: Random | undefined;
  readonly logger?: Logger | undefined;
}

/** The options of a tracker. */
export interface TrackerOptions {
  /** Message of the day, at most 1,000 characters. */
  readonly motd?: string | undefined;
  /** Clients with this token are administrators. Without it, only this process is. */
  readonly adminToken?: string | undefined;
  readonly config?: Partial<TrackerConfig> | undefined;
}

/** The measurements of a tracker: its health, refused connections, and the members' reports by group. */
export interface TrackerMetrics {
  readonly health: TrackerHealth;
  readonly edge: ReturnType<ConnectionEdge['counts']>;
  readonly journalBytes: number;
  readonly groups: readonly GroupMetrics[];
}

/** The tracker has stopped because of an error. */
export interface TrackerFault {
  readonly type: 'fault';
  readonly error: GrpError | Error;
}

/** A tracker that runs in this process. */
export interface Tracker {
  readonly address: Address;
  /** The public key with which members check tickets, 32 bytes. */
  readonly publicKey: Uint8Array;
  /** Reads the journal, then listens. @throws GrpError TRACKER_JOURNAL_CORRUPT, TRACKER_JOURNAL_NEWER, DISK_IO */
  start(): Promise<void>;
  /** Ends all connections and stops. Sessions and groups stay on disk. Only a slow disk can delay this. */
  stop(): Promise<void>;
  metrics(): TrackerMetrics;
  groups(): readonly GroupInfo[];
  /** Carries out a command as an administrator: `kick`, `ban`, `policy`, `motd`, … @throws GrpError TRACKER_* */
  execute(command: Command): Promise<Readonly<Record<string, unknown>>>;
  onFault(listener: (fault: TrackerFault) => void): Cancel;
}

const keyFile = 'tracker.key';

/**
 * Creates a tracker. Call `start()` afterwards.
 * @throws GrpError CONFIG_INVALID
 * @example
 * const network = await openNetwork({ bind: '127.0.0.1:0', maxStreams: 12_000, maxStreamsPerPeer: 1_024 });
 * const tracker = createTracker({ streams: network.streams, crypto: nodeCrypto() });
 * await tracker.start();
 */
export function createTracker(ports: TrackerPorts, options: TrackerOptions = {}): Tracker {
  return new TrackerServer(ports, options);
}

/** Commands of this process that wait for their answer. */
const localMax = 256;

class TrackerServer implements Tracker {
  readonly #ports: TrackerPorts;
  readonly #options: TrackerOptions;
  readonly #config: TrackerConfig;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #faults = new Events<TrackerFault>();
  readonly #callers = new Set<Caller>();
  #phase: 'new' | 'starting' | 'running' | 'stopped' = 'new';
  #signer: Signer | undefined;
  #machine: TrackerMachine | undefined;
  #driver: Driver<Input> | undefined;
  #journal: Journal | undefined;
  readonly #edge: ConnectionEdge;
  #closed: Promise<void> = Promise.resolve();

  constructor(ports: TrackerPorts, options: TrackerOptions) {
    const { clock = systemClock(), random = systemRandom(), logger = silentLogger } = ports;
    this.#ports = ports;
    this.#options = options;
    this.#config = trackerConfig.resolve(options.config);
    this.#clock = clock;
    this.#random = random.fork('tracker');
    this.#logger = logger;
    this.#edge = new ConnectionEdge(clock, this.#config, (input) => this.#push(input));
  }

  get address(): Address {
    return this.#ports.streams.self;
  }

  get publicKey(): Uint8Array {
    if (this.#signer === undefined) throw trackerError('TRACKER_STOPPED');
    return this.#signer.publicKey.slice();
  }

  async start(): Promise<void> {
    if (this.#phase !== 'new') throw trackerError('TRACKER_STOPPED');
    this.#phase = 'starting';
    const { crypto, disk, streams } = this.#ports;
    const { adminToken, motd } = this.#options;
    const signer = crypto.signer(await this.#seed(disk));
    const onDurable = (record: number): void => this.#push({ type: 'durable', record });
    const onFailure = (error: GrpError): void => this.#fail(error);
    const journal = disk && new Journal({ disk, crypto, logger: this.#logger, onDurable, onFailure });
    const entries = await journal?.load();
    if (this.#isStopped()) return;
    const now = this.#clock.now();
    const wallOrigin = this.#clock.wallMs() - now;
    const machine = new TrackerMachine({
      config: this.#config,
      crypto,
      signer,
      random: this.#random.fork('secrets'),
      wallMs: (at) => wallOrigin + at,
      now,
      entries,
      adminToken,
      motd,
    });
    for (const key of machine.refusedKeys) this.#logger.log('warn', 'tracker.entry-refused', { key });
    [this.#signer, this.#machine, this.#journal] = [signer, machine, journal];
    this.#driver = drive<Input, Effect>({
      machine,
      clock: this.#clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => this.#fail(cause instanceof Error ? cause : new Error(String(cause))),
    });
    this.#phase = 'running';
    this.#edge.start(streams);
    this.#logger.log('info', 'tracker.started', { address: this.address, key: toBase64(signer.publicKey) });
  }

  async stop(): Promise<void> {
    if (this.#phase === 'running') this.#push({ type: 'stop' });
    this.#halt();
    await Promise.all([this.#journal?.close(), this.#closed]);
  }

  metrics(): TrackerMetrics {
    if (this.#machine === undefined) throw trackerError('TRACKER_STOPPED');
    return {
      health: this.#machine.health(this.#clock.now()),
      edge: this.#edge.counts(),
      journalBytes: this.#journal?.bytes ?? 0,
      groups: this.#machine.groupMetrics(),
    };
  }

  groups(): readonly GroupInfo[] {
    return this.#machine?.groups() ?? [];
  }

  async execute(command: Command): Promise<Body> {
    if (this.#phase !== 'running') throw trackerError('TRACKER_STOPPED');
    if (this.#callers.size >= localMax) throw trackerError('TRACKER_BUSY', { what: 'commands under way' });
    return new Promise((resolve, reject) => {
      const caller: Caller = { resolve, reject };
      this.#callers.add(caller);
      this.#push({ type: 'local', caller, command });
    });
  }

  onFault(listener: (fault: TrackerFault) => void): Cancel {
    return this.#faults.on(listener);
  }

  /** Reads the tracker's secret key, or creates one and syncs it before it is used. */
  async #seed(disk: Disk | undefined): Promise<Uint8Array> {
    const fresh = randomBytes(this.#random.fork('key'), 32);
    if (disk === undefined) return fresh;
    const names = await disk.list('');
    if (names.includes(keyFile)) {
      const stored = await disk.read(keyFile, 0, 64);
      const seed = fromBase64(new TextDecoder().decode(stored).trim());
      if (seed?.length === 32) return seed;
      this.#logger.log('warn', 'tracker.key-unreadable', {});
    }
    await disk.write(`${keyFile}.new`, 0, new TextEncoder().encode(`${toBase64(fresh)}\n`));
    await disk.sync(`${keyFile}.new`);
    await disk.rename(`${keyFile}.new`, keyFile);
    await disk.syncDirectory('');
    return fresh;
  }

  #push(input: Input): void {
    this.#driver?.push(input);
  }

  #perform(effect: Effect): void {
    if (effect.type === 'send') this.#edge.send(effect.connection, effect.line, effect.isDroppable === true);
    else if (effect.type === 'close') this.#edge.close(effect.connection);
    else if (effect.type === 'registered') this.#edge.registered(effect.connection);
    else if (effect.type === 'persist') this.#persist(effect);
    else if (effect.type === 'log') this.#logger.log(effect.level, effect.event, effect.fields);
    else if (this.#callers.delete(effect.caller)) {
      if (effect.answer instanceof Error) effect.caller.reject(effect.answer);
      else effect.caller.resolve(effect.answer);
    }
  }

  #persist({ record, key, value }: Extract<Effect, { type: 'persist' }>): void {
    if (this.#journal === undefined) return this.#push({ type: 'durable', record });
    this.#journal.put(record, key, value);
    if (this.#journal.waitingCount > this.#config.recordsWaitingMax)
      this.#fail(trackerError('TRACKER_DISK', { problem: 'it has not answered for long' }));
  }

  #fail(error: Error): void {
    if (this.#phase === 'stopped') return;
    this.#logger.log('error', 'tracker.fault', { message: error.message });
    this.#halt();
    this.#faults.emit({ type: 'fault', error });
  }

  #isStopped(): boolean {
    return this.#phase === 'stopped';
  }

  #halt(): void {
    if (this.#phase === 'stopped') return;
    this.#phase = 'stopped';
    this.#driver?.stop();
    this.#closed = this.#edge.stop();
    for (const { reject } of this.#callers) reject(trackerError('TRACKER_STOPPED'));
    this.#callers.clear();
  }
}

type Open = ReturnType<typeof opened>;

function opened(number: number, stream: ByteStream, linesBurst: number) {
  return {
    number,
    stream,
    host: hostOf(stream.peer),
    reader: new LineReader(lineBytesMax),
    lines: new TokenBucket(linesBurst),
    /** The connection is closing. Its messages are ignored, and it is soon aborted. */
    isClosing: false,
    isPaused: false,
    /** Bytes that were written since the buffer was full; undefined: it is not full. */
    behindBytes: undefined as number | undefined,
    /** Cancels the deadline of an incomplete line. */
    cancelLine: undefined as Cancel | undefined,
    cancelHello: (): void => {},
    cancelPause: (): void => {},
  };
}

/** Time for a closing connection to receive the last lines. */
const closeMs = 1_000;
/** Bytes that can arrive while reading is paused. Further ones stay in the kernel. */
const pausedBytesMax = 262_144;

/**
 * The tracker's connections and their limits: number, origin, silence, speed and waiting bytes. It passes only complete
 * commands to the machine.
 */
class ConnectionEdge {
  readonly #clock: Clock;
  readonly #config: TrackerConfig;
  readonly #push: (input: Input) => void;
  readonly #open = new Map<number, Open>();
  /** Connections without a hello, oldest first. */
  readonly #strangers = new Set<Open>();
  readonly #hosts = new Map<string, number>();
  readonly #dropped = new Map<string, number>();
  #number = 0;
  #bytesIn = 0;
  #bytesOut = 0;
  #cancelAccept: Cancel = () => {};
  #onEmpty: () => void = () => {};

  constructor(clock: Clock, config: TrackerConfig, push: (input: Input) => void) {
    this.#clock = clock;
    this.#config = config;
    this.#push = push;
  }

  start(streams: Streams): void {
    this.#cancelAccept = streams.onAccept((stream) => this.#accept(stream));
  }

  /** Sends the remaining lines, then closes all connections. Resolves within about a second. */
  async stop(): Promise<void> {
    this.#cancelAccept();
    for (const { number } of Array.from(this.#open.values())) this.close(number);
    if (this.#open.size > 0) await new Promise<void>((resolve) => (this.#onEmpty = resolve));
  }

  /** Since the start. */
  counts() {
    return {
      connections: this.#open.size,
      strangers: this.#strangers.size,
      bytesIn: this.#bytesIn,
      bytesOut: this.#bytesOut,
      /** Refused and closed connections by reason, and lines that were dropped because the client read too slowly. */
      dropped: Object.fromEntries(this.#dropped),
    };
  }

  send(number: number, line: string, isDroppable: boolean): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    if (isDroppable && open.behindBytes !== undefined) return this.#drop('reader-behind');
    const bytes = utf8(`${line}\n`);
    this.#bytesOut += bytes.length;
    const hasRoom = open.stream.write(bytes);
    if (hasRoom && open.behindBytes === undefined) return;
    open.behindBytes = (open.behindBytes ?? 0) + bytes.length;
    if (open.behindBytes <= this.#config.sendQueueBytesMax) return;
    this.#drop('slow-reader');
    open.isClosing = true;
    open.stream.abort(); // it would not read a last message either
  }

  close(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    open.isClosing = true;
    forgetTimers(open);
    open.cancelHello = this.#after(closeMs, () => open.stream.abort());
    if (open.isPaused) open.stream.resume(); // otherwise its end would not be noticed
    open.stream.end();
  }

  registered(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    this.#strangers.delete(open);
    open.cancelHello();
  }

  #after(ms: Millis, call: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, call);
  }

  #accept(stream: ByteStream): StreamHandlers | undefined {
    const { connectionsMax, connectionsPerHostMax, linesBurst, helloTimeoutMs, strangersMax } = this.#config;
    const host = hostOf(stream.peer);
    const fromHost = this.#hosts.get(host) ?? 0;
    if (this.#open.size >= connectionsMax || fromHost >= connectionsPerHostMax) {
      this.#drop(fromHost >= connectionsPerHostMax ? 'too-many-from-host' : 'too-many');
      return undefined;
    }
    const number = ++this.#number;
    const open = opened(number, stream, linesBurst);
    open.cancelHello = this.#after(helloTimeoutMs, () => this.#evict(open, 'hello'));
    this.#open.set(number, open);
    this.#hosts.set(host, fromHost + 1);
    this.#strangers.add(open);
    const [oldest] = this.#strangers;
    if (this.#strangers.size > strangersMax && oldest !== undefined) this.#evict(oldest, 'hello');
    this.#push({ type: 'open', connection: number, peer: stream.peer });
    return {
      onData: (bytes) => this.#receive(open, bytes),
      onEnd: () => this.close(number),
      onDrain: () => (open.behindBytes = undefined),
      onClose: () => this.#closed(open),
    };
  }

  #receive(open: Open, bytes: Uint8Array): void {
    this.#bytesIn += bytes.length;
    if (open.isClosing) return;
    open.reader.push(bytes);
    if (!open.isPaused) this.#readLines(open);
    else if (open.reader.heldBytes > pausedBytesMax) this.#evict(open, 'flood');
  }

  #readLines(open: Open): void {
    const { linesPerSecond: perSecond, linesBurst: burst, lineTimeoutMs } = this.#config;
    while (!open.isClosing) {
      const waitMs = open.lines.wait(this.#clock.now(), { perSecond, burst });
      if (waitMs > 0 && open.reader.heldBytes > 0) return this.#pause(open, waitMs);
      const line = open.reader.next();
      if (line === 'too-long') return this.#evict(open, 'too-long');
      if (line === 'incomplete') {
        if (open.reader.heldBytes > 0) open.cancelLine ??= this.#after(lineTimeoutMs, () => this.#evict(open, 'line'));
        return;
      }
      open.lines.take(this.#clock.now(), { perSecond, burst });
      open.cancelLine?.();
      open.cancelLine = undefined;
      // An empty line is not a command, but counts for the rate limit.
      if (line.bytes.length > 0)
        this.#push({ type: 'line', connection: open.number, decoded: decodeCommand(line.bytes) });
    }
  }

  #pause(open: Open, ms: Millis): void {
    this.#drop('paused');
    open.isPaused = true;
    open.stream.pause();
    open.cancelPause = this.#after(ms, () => {
      open.isPaused = false;
      open.stream.resume();
      this.#readLines(open);
    });
  }

  /** The machine sends the reason, then the connection is closed. */
  #evict(open: Open, why: EvictReason): void {
    if (open.isClosing) return;
    this.#drop(why === 'hello' ? 'no-hello' : why);
    this.#strangers.delete(open);
    this.#push({ type: 'evict', connection: open.number, why });
  }

  #closed(open: Open): void {
    forgetTimers(open);
    open.isClosing = true;
    if (!this.#open.delete(open.number)) return;
    this.#strangers.delete(open);
    if (this.#open.size === 0) this.#onEmpty();
    const left = (this.#hosts.get(open.host) ?? 1) - 1;
    if (left === 0) this.#hosts.delete(open.host);
    else this.#hosts.set(open.host, left);
    this.#push({ type: 'closed', connection: open.number });
  }

  #drop(reason: string): void {
    this.#dropped.set(reason, (this.#dropped.get(reason) ?? 0) + 1);
  }
}

function forgetTimers(open: Open): void {
  open.cancelHello();
  open.cancelPause();
  open.cancelLine?.();
  open.cancelLine = undefined;
}
