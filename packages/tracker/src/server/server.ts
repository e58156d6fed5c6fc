// Creates and runs a tracker, the server at which clients register a nick and join groups, and which tells the members
// of each group about each other. PROTOCOL.md describes the protocol.
//
// The protocol logic is in `TrackerMachine` (machine.ts), a state machine without I/O. `TrackerServer` feeds it inputs
// and performs the effects that it returns, using:
// - `ConnectionEdge` (connections.ts), which accepts connections, enforces their limits and decodes their lines.
// - `Journal` (journal.ts), which stores the state as numbered records. A response is held back until the records that
//   its command wrote are "durable", that is, synced to disk.
//
// While it runs, the server also checks its files periodically, and rewrites those that are damaged (`#watchFiles`).
//
// A server goes through these phases, and cannot be restarted:
// - `new`: it has been created.
// - `starting`: `start()` is loading the key and the journal.
// - `running`: it accepts connections and commands.
// - `stopped`: `close()` was called, or a fatal error such as a failed write has occurred.
import {
  drive,
  systemClock,
  systemRandom,
  type Address,
  type Cancel,
  type Clock,
  type Closable,
  type Disk,
  type Driver,
  type GrpError,
  type IterateOptions,
  type Listenable,
  type Logger,
  type OpenOptions,
  type Random,
  type Streams,
  type WaitOptions,
  type Report,
} from '@grp/core';
import {
  causeText,
  Events,
  isRecord,
  callbackError,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  reporterOf,
  required,
  secret,
  waitChecks,
  within,
  type OptionChecks,
} from '@grp/core/internal';
import { buildCommand, commonChecks, configCheck, cryptoCheck } from '../checks.ts';
import { trackerConfig, type TrackerConfig } from '../config.ts';
import { randomBytes, toBase64 } from '../encoding.ts';
import { faultError, trackerError } from '../errors.ts';
import type { Body, Caller, Signer, TrackerCrypto } from '../ports.ts';
import type { Command, GroupInfo } from '../wire/messages.ts';
import { ConnectionEdge } from './connections.ts';
import { restoreKeyFiles, storedSeed } from './stored-key.ts';
import { Journal } from './journal.ts';
import { TrackerMachine } from './machine.ts';
import type { GroupMetrics, TrackerHealth } from './reports.ts';
import type { Effect, Input } from './state.ts';

/** How often the tracker checks that its key files are intact and its journal has the expected size. */
const checkIntervalMs = 10_000;
/** Every 360th check (once per hour) also reads the whole journal to detect corruption. */
const checksPerScrub = 360;
/**
 * How long the journal's backlog may exceed `recordsWaitingMax` before the tracker stops. Short bursts are normal: a
 * single `drop` command can write records for thousands of absent members.
 */
const burstMs = 1_000;

/** The interfaces through which a tracker reaches the network, the disk and the rest of its environment. */
export interface TrackerPorts {
  readonly streams: Streams;
  readonly crypto: TrackerCrypto;
  /**
   * A directory that only this tracker uses. Without it, the tracker loses its data when it stops, and gets a new key
   * at each start.
   */
  readonly disk?: Disk | undefined;
  readonly clock?: Clock | undefined;
  /** Generates keys and tokens, so it must be cryptographically secure outside of tests (default: `systemRandom`). */
  readonly random?: Random | undefined;
  readonly logger?: Logger | undefined;
}

/** The options of a tracker. */
export interface TrackerOptions extends Pick<OpenOptions, 'onError'> {
  /** The message of the day, truncated to 1,000 characters. A message set with the `motd` command takes precedence. */
  readonly motd?: string | undefined;
  /** Clients that present this token become administrators. Without it, only `execute` has administrator rights. */
  readonly adminToken?: string | undefined;
  readonly config?: Partial<TrackerConfig> | undefined;
}

/** A snapshot of a tracker's measurements. */
export interface TrackerMetrics {
  readonly health: TrackerHealth;
  /** The number of open connections, the bytes transferred, and counts of what was refused or dropped, by reason. */
  readonly edge: ReturnType<ConnectionEdge['counts']>;
  readonly journalBytes: number;
  /** The measurements that the members of each group have reported. */
  readonly groups: readonly GroupMetrics[];
}

/** The tracker has stopped because of an error. */
export interface TrackerFault {
  readonly type: 'fault';
  readonly error: GrpError | Error;
}

/** A tracker that runs in this process. */
export interface Tracker extends Listenable<TrackerFault>, Closable {
  readonly address: Address;
  /**
   * The public key (32 bytes) with which members verify tickets, the tracker's signed proofs of membership. Reading it
   * throws `TRACKER_STOPPED` if the tracker has not been started.
   */
  readonly publicKey: Uint8Array;
  /**
   * Loads the tracker's key and journal from the disk, and then accepts connections. Can be called only once.
   * @throws GrpError TRACKER_KEY_DAMAGED, TRACKER_JOURNAL_CORRUPT, TRACKER_JOURNAL_NEWER, DISK_IO
   */
  start(): Promise<void>;
  /**
   * Closes all connections and stops the tracker. Sessions and groups stay on disk for the next start. It waits for
   * writes in progress, so a slow disk can delay it. Once it has resolved, the tracker writes nothing more, even if it
   * was still starting.
   */
  close(): Promise<void>;
  /** Returns the current measurements. @throws GrpError TRACKER_STOPPED if the tracker has not been started */
  metrics(): TrackerMetrics;
  /** Lists all groups, including secret ones. */
  groups(): readonly GroupInfo[];
  /**
   * Executes a command such as `kick`, `ban`, `policy` or `motd` as an administrator. Resolves with the response once
   * the command's changes are on disk. Commands that need a client's session, such as `join`, are refused.
   * @throws GrpError TRACKER_*
   */
  execute(command: Command, options?: WaitOptions): Promise<Readonly<Record<string, unknown>>>;
}

const portChecks: OptionChecks<TrackerPorts> = {
  streams: required(is.objectWith('onAccept')),
  crypto: required(cryptoCheck),
  disk: is.objectWith('list', 'read', 'write', 'sync', 'rename'),
  clock: commonChecks.clock,
  random: commonChecks.random,
  logger: commonChecks.logger,
};

export const trackerChecks: OptionChecks<TrackerOptions> = {
  motd: is.string,
  adminToken: secret(is.string),
  config: configCheck,
  onError: commonChecks.onError,
};

/**
 * Creates a tracker. Call `start()` afterwards.
 * @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID
 * @example
 * const network = await openNetwork({ bind: '127.0.0.1:0', maxStreams: 12_000, maxStreamsPerPeer: 1_024 });
 * const tracker = createTracker({ streams: network.streams, crypto: nodeCrypto() });
 * await tracker.start();
 */
export function createTracker(ports: TrackerPorts, options: TrackerOptions = {}): Tracker {
  return new TrackerServer(
    { ...checkOptions('createTracker', ports, portChecks) },
    { ...checkOptions('createTracker', options, trackerChecks) },
  );
}

/** The maximum number of `execute` calls that may be waiting for their response. */
const localCommandsMax = 256;

class TrackerServer implements Tracker {
  /** Runs the shutdown only once, and then resolves `closed`. */
  readonly #ending = new Ending();
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  /** Passes an error to `onError`, or else emits it as a process warning. */
  readonly #report: Report;
  readonly #ports: TrackerPorts;
  readonly #options: TrackerOptions;
  readonly #config: TrackerConfig;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #faults: Events<TrackerFault>;
  /** The `execute` calls that are waiting for their response. */
  readonly #callers = new Set<Caller>();
  /** Responses to `#callers` that are held back until their records are durable. */
  readonly #held = new Set<Extract<Effect, { type: 'answer' }>>();
  /** The number of the last durable journal record. */
  #durable = 0;
  /** When a record was last added without taking the journal's backlog above `recordsWaitingMax`. */
  #belowLimitAt = 0;
  #phase: 'new' | 'starting' | 'running' | 'stopped' = 'new';
  #signer: Signer | undefined;
  #machine: TrackerMachine | undefined;
  /** Runs the machine: passes it inputs, wakes it at its deadlines, and calls `#perform` for each effect. */
  #driver: Driver<Input> | undefined;
  #journal: Journal | undefined;
  #cancelCheck = (): void => {};
  /** The latest check of the files. It may rewrite a key file, so `close()` waits for it. */
  #checking: Promise<void> | undefined;
  /** Starting may create the key files and repair the journal, so `close()` waits for it. */
  #starting: Promise<void> | undefined;
  readonly #edge: ConnectionEdge;

  constructor(ports: TrackerPorts, options: TrackerOptions) {
    const { clock = systemClock(), random = systemRandom() } = ports;
    const logger = guardedLogger(ports.logger);
    this.#report = reporterOf({ onError: options.onError, logger }, 'tracker.listener');
    this.#faults = new Events((cause) => this.#report(callbackError('A listener of the tracker', cause)), ['fault']);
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
    this.#starting = this.#start();
    await this.#starting;
  }

  async #start(): Promise<void> {
    const { crypto, disk, streams } = this.#ports;
    const { adminToken, motd } = this.#options;

    // Load the secret key (the seed), or create it on the first start. `close()` can be called during each `await`.
    const freshSeed = randomBytes(this.#random.fork('key'), 32);
    const seed = disk ? await storedSeed(disk, freshSeed, (one) => crypto.signer(one).publicKey) : freshSeed;
    if (this.#isStopped()) return;
    const signer = crypto.signer(seed);

    // Restore the state from the journal.
    const onDurable = (record: number): void => this.#onDurable(record);
    const onFailure = (error: GrpError): void => this.#fail(error);
    const journal = disk && new Journal({ disk, crypto, logger: this.#logger, onDurable, onFailure });
    const entries = await journal?.load();
    if (this.#isStopped()) return;
    const now = this.#clock.now();
    const machine = new TrackerMachine({
      config: this.#config,
      crypto,
      signer,
      random: this.#random.fork('secrets'),
      wallMs: (at) => this.#clock.wallMs() + at - this.#clock.now(),
      now,
      entries,
      adminToken,
      motd,
    });
    for (const key of machine.refusedKeys) this.#logger.log('warn', 'tracker.entry-refused', { key });
    [this.#signer, this.#machine, this.#journal] = [signer, machine, journal];

    // Start serving.
    this.#driver = drive<Input, Effect>({
      machine,
      clock: this.#clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => this.#fail(cause instanceof Error ? cause : new Error(causeText(cause))),
    });
    this.#phase = 'running';
    this.#edge.start(streams);
    if (disk !== undefined) this.#watchFiles(() => restoreKeyFiles(disk, seed, signer.publicKey));
    this.#logger.log('info', 'tracker.started', { address: this.address, key: toBase64(signer.publicKey) });
  }

  async close(): Promise<void> {
    if (this.#phase === 'running') this.#push({ type: 'stop' });
    this.#faults.close();
    await this.#halt();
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

  async execute(given: Command, options?: WaitOptions): Promise<Body> {
    if (this.#phase !== 'running') throw trackerError('TRACKER_STOPPED');
    checkValue('tracker.execute', 'the command', given, is.such("an object such as { do: 'groups' }", isRecord));
    const { do: name, ...fields } = given;
    const command = buildCommand('tracker.execute', name, fields);
    const wait = checkOptions('tracker.execute', options, waitChecks);
    if (this.#callers.size >= localCommandsMax) throw trackerError('TRACKER_BUSY', { what: 'commands under way' });
    const timedOut = (timeoutMs: number): Error =>
      trackerError('TRACKER_TIMEOUT', { address: this.address, command: name, timeoutMs });
    const run = (): Promise<Body> =>
      new Promise((resolve, reject) => {
        const caller: Caller = { resolve, reject };
        this.#callers.add(caller);
        this.#push({ type: 'local', caller, command });
      });
    return within(wait, { clock: this.#clock, timedOut }, run);
  }

  on(name: 'fault', listener: (fault: TrackerFault) => void): Cancel;
  on(listener: (fault: TrackerFault) => void): Cancel;
  on(first: unknown, second?: unknown): Cancel {
    return this.#faults.on(first as never, second as never);
  }

  events(options?: IterateOptions): AsyncIterableIterator<TrackerFault> {
    return this.#faults.iterate(options);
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
    // What remains is the response to an `execute` call, which must wait until the record `after` is durable.
    else if (effect.after > this.#durable) this.#held.add(effect);
    else if (this.#callers.delete(effect.caller)) {
      if (effect.answer instanceof Error) effect.caller.reject(effect.answer);
      else effect.caller.resolve(effect.answer);
    }
  }

  #onDurable(record: number): void {
    this.#durable = record;
    this.#push({ type: 'durable', record });
    for (const response of this.#held) {
      if (response.after <= record && this.#held.delete(response)) this.#perform(response);
    }
  }

  /** Passes a record to the journal. Stops the tracker if the disk cannot keep up, which bounds the backlog. */
  #persist({ record, key, value }: Extract<Effect, { type: 'persist' }>): void {
    if (this.#journal === undefined) return this.#onDurable(record);
    this.#journal.put(record, key, value);

    const now = this.#clock.now();
    if (this.#journal.waitingCount <= this.#config.recordsWaitingMax) this.#belowLimitAt = now;
    else if (now - this.#belowLimitAt > burstMs) {
      this.#fail(trackerError('TRACKER_DISK', { problem: 'it has not responded for a long time' }));
    }
  }

  /**
   * Checks the tracker's files periodically. The whole state is in memory, so a running tracker can rewrite a file that
   * was deleted or corrupted, which would otherwise only be noticed at the next start.
   */
  #watchFiles(restoreKeys: () => Promise<readonly string[]>, count = 1): void {
    const check = async (): Promise<void> => {
      this.#journal?.check(count % checksPerScrub === 0 ? 'content' : 'size');
      const hint =
        'The file was corrupt, missing, or not the one that the tracker wrote. The tracker has written it again.';
      // A disk error is ignored here, because the next check tries again.
      for (const file of await restoreKeys().catch(() => [])) {
        this.#logger.log('error', 'tracker.damage', { file, hint });
      }
      if (!this.#isStopped()) this.#watchFiles(restoreKeys, count + 1);
    };
    this.#cancelCheck = this.#clock.wakeAt(this.#clock.now() + checkIntervalMs, () => {
      this.#checking = check();
    });
  }

  /**
   * Stops the tracker after a fatal error. The error goes to the `fault` listeners. If there are none, it goes to
   * `onError`, or else becomes a process warning.
   */
  #fail(error: Error): void {
    if (this.#phase === 'stopped') return;
    this.#logger.log('error', 'tracker.fault', { message: error.message });
    this.#halt(error).catch(() => {}); // `closed` already reports the original error
    const hasListener = this.#faults.listenerCount > 0;
    this.#faults.emit({ type: 'fault', error });
    this.#faults.close();
    if (!hasListener) this.#report(faultError('The tracker', error));
  }

  /** This is a method so that TypeScript does not assume that the phase stays the same across an `await`. */
  #isStopped(): boolean {
    return this.#phase === 'stopped';
  }

  /** Releases all resources. Later calls only wait for the first call to finish. */
  #halt(error?: Error): Promise<void> {
    return this.#ending.end(async () => {
      this.#phase = 'stopped';
      this.#driver?.stop();
      this.#cancelCheck();
      const disconnected = this.#edge.stop();
      const written = this.#journal?.close();
      // On a clean shutdown, wait for the last write, so that the commands in it succeed instead of being rejected.
      if (error === undefined && this.#held.size > 0) await Promise.allSettled([written]);
      for (const { reject } of this.#callers) reject(trackerError('TRACKER_STOPPED'));
      this.#callers.clear();
      const started = this.#starting?.catch(() => {}); // the caller of `start()` gets the error
      await Promise.all([started, written, this.#checking, disconnected]);
    }, error);
  }
}
