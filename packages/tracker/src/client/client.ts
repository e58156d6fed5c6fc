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
  type Driver,
  type IterateOptions,
  type Logger,
  type NodeId,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { utf8 } from '@grp/core/wire';
import { trackerClientConfig, type TrackerClientConfig } from '../config.ts';
import { toBase64 } from '../encoding.ts';
import { trackerError, unreachedError } from '../errors.ts';
import { checkName } from '../names.ts';
import type { Body, Caller } from '../ports.ts';
import { checkSuccession, type Succession } from '../succession.ts';
import {
  decodeReply,
  lineBytesMax,
  type Command,
  type CommandBody,
  type CommandName,
  type ResultOf,
} from '../wire/messages.ts';
import { LineReader } from '../wire/fields.ts';
import {
  joinedGroup,
  joinedGroups,
  safeInfo,
  type JoinedGroup,
  type TrackerEvent,
  type TrackerSession,
} from './groups.ts';
import { ClientMachine, type ClientEffect, type ClientInput, type TrackerClientOptions } from './machine.ts';

/** Most bytes of one `relay`: they must fit into a line as base64. */
export const relayBytesMax = 5_632;

/** How long a request waits. */
export interface RequestOptions {
  /** Default `requestTimeoutMs`. It includes the time until a lost tracker can be reached again. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

type JoinOptions = Omit<CommandBody<'join'>, 'group'> & RequestOptions;

/** `lost`: the client is trying to connect again. `stopped` is final. */
export type TrackerClientState = 'new' | 'connecting' | 'ready' | 'lost' | 'stopped';

/** A member's client of the tracker. It connects again after failures and restarts of the tracker. */
export interface TrackerClient {
  readonly state: TrackerClientState;
  /** Undefined before the first `start`. */
  readonly session: TrackerSession | undefined;
  /** The groups of this client, also while the tracker cannot be reached. */
  groups(): readonly JoinedGroup[];
  group(name: string): JoinedGroup | undefined;
  /** Smoothed round trip of heartbeats, in ms. */
  rttMs(): number | undefined;
  /** Wall-clock ms by the tracker's clock, for the expiry of tickets. */
  trackerWallMs(): number;
  /**
   * Connects to the tracker. If this rejects, the client has stopped.
   * @throws GrpError TRACKER_LOST, and what the tracker refuses with: TRACKER_NICK_TAKEN, TRACKER_VERSION, …
   */
  start(options?: RequestOptions): Promise<TrackerSession>;
  /**
   * Sends any command. While the tracker cannot be reached, it waits. The tracker carries it out once, even if it is
   * sent again.
   * @throws GrpError TRACKER_*, by `start` and PROTOCOL.md
   */
  request<Name extends CommandName>(
    name: Name,
    body: CommandBody<Name>,
    options?: RequestOptions,
  ): Promise<ResultOf<Name>>;
  /** Joins a group. Resolves with its view. */
  join(group: string, options?: JoinOptions): Promise<JoinedGroup>;
  /** Sends at most `relayBytesMax` bytes to a member that cannot be reached directly. They can be lost. */
  relay(group: string, to: NodeId, payload: Uint8Array): Promise<void>;
  /**
   * Uses a view on which a majority has agreed without the tracker, and sends it to the tracker later. False: it is
   * invalid.
   */
  adopt(succession: Succession): boolean;
  on(listener: (event: TrackerEvent) => void): Cancel;
  events(options?: IterateOptions): AsyncIterable<TrackerEvent>;
  /** Tells the tracker that this client leaves, within `timeoutMs` (default 1,000), and closes the connection. */
  stop(options?: { readonly reason?: string; readonly timeoutMs?: number }): Promise<void>;
}

/**
 * Creates a client. Call `start()` afterwards.
 * @throws GrpError CONFIG_INVALID, TRACKER_NICK_INVALID
 * @example
 * const client = createTrackerClient({ streams, tracker, nick: 'ann', address, signer, crypto });
 * await client.start();
 * const { view } = await client.join('tea', { create: true, order: 'total' });
 */
export function createTrackerClient(options: TrackerClientOptions): TrackerClient {
  return new Client(options);
}

/** Lines of the tracker may be 1 KiB longer than those of clients, so that later versions can add fields. */
const replyBytesMax = lineBytesMax + 1_024;
/** The longest time in which a stopped client sends its last lines. */
const endMs = 1_000;

class Client implements TrackerClient {
  readonly #options: TrackerClientOptions;
  readonly #config: TrackerClientConfig;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #machine: ClientMachine;
  readonly #driver: Driver<ClientInput>;
  readonly #events: Events<TrackerEvent>;
  /** All requests that wait for an answer, and `start`. */
  readonly #callers = new Set<Caller>();
  /** `leaving`: there are no new requests. */
  #phase: 'open' | 'leaving' | 'halted' = 'open';
  #ended: Promise<void> = Promise.resolve();
  /** The stream to the tracker. */
  #stream: ByteStream | undefined;
  #connection = 0;
  /** Why the last connection has ended. */
  #lastEnding: string | undefined;
  #onClosed: () => void = () => {};

  constructor(options: TrackerClientOptions) {
    const { nick, clock = systemClock(), random = systemRandom(), logger = silentLogger } = options;
    this.#options = options;
    this.#config = trackerClientConfig.resolve(options.config);
    this.#clock = clock;
    this.#logger = logger;
    const problem = checkName(nick);
    if (typeof problem === 'string') throw trackerError('TRACKER_NICK_INVALID', { problem });
    this.#machine = new ClientMachine(options, this.#config, random.fork('tracker-client'));
    this.#driver = drive<ClientInput, ClientEffect>({
      machine: this.#machine,
      clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => this.#onBug(cause),
    });
    this.#events = new Events((cause) => logger.log('warn', 'tracker-client.listener', { message: String(cause) }));
  }

  get state(): TrackerClientState {
    const { link, session } = this.#machine;
    if (this.#phase !== 'open') return 'stopped';
    if (link === 'idle') return 'new';
    return link === 'ready' ? 'ready' : session === undefined ? 'connecting' : 'lost';
  }

  get session(): TrackerSession | undefined {
    return this.#machine.session;
  }

  groups(): readonly JoinedGroup[] {
    return joinedGroups(this.#machine.groups);
  }

  group(name: string): JoinedGroup | undefined {
    return joinedGroup(this.#machine.groups, name);
  }

  rttMs(): number | undefined {
    return this.#machine.rttMs;
  }

  trackerWallMs(): number {
    const { wallOffsetMs } = this.#machine;
    return wallOffsetMs === undefined ? this.#clock.wallMs() : this.#clock.now() + wallOffsetMs;
  }

  async start({ timeoutMs = this.#config.requestTimeoutMs, signal }: RequestOptions = {}): Promise<TrackerSession> {
    if (this.state !== 'new') throw trackerError('TRACKER_CLIENT_STOPPED');
    signal?.throwIfAborted();
    const giveUp = (): void => this.#halt(unreachedError(this.#options.tracker, timeoutMs, this.#lastEnding));
    const cancelTimer = this.#after(timeoutMs, giveUp);
    try {
      return (await this.#ask((caller) => ({ type: 'start', caller }), signal)) as unknown as TrackerSession;
    } catch (cause) {
      this.#halt(cause as Error);
      throw cause;
    } finally {
      cancelTimer();
    }
  }

  async request<Name extends CommandName>(
    name: Name,
    body: CommandBody<Name>,
    { timeoutMs = this.#config.requestTimeoutMs, signal }: RequestOptions = {},
  ): Promise<ResultOf<Name>> {
    if (this.state === 'new' || this.state === 'stopped') throw trackerError('TRACKER_CLIENT_STOPPED');
    signal?.throwIfAborted();
    const command = { do: name, ...body } as unknown as Command;
    return this.#ask((caller) => ({ type: 'request', caller, command, timeoutMs }), signal) as Promise<ResultOf<Name>>;
  }

  async join(group: string, { timeoutMs, signal, ...body }: JoinOptions = {}): Promise<JoinedGroup> {
    const result = await this.request('join', { group, ...body }, { timeoutMs, signal });
    // Another notice may have removed this client again before the promise resolves.
    const nothing = { number: result.number, members: [] };
    return this.group(group) ?? { info: safeInfo(result), view: nothing, ticket: undefined };
  }

  async relay(group: string, to: NodeId, payload: Uint8Array): Promise<void> {
    if (payload.length > relayBytesMax) throw trackerError('TRACKER_LINE_TOO_LONG', { max: relayBytesMax });
    await this.request('relay', { group, to, payload: toBase64(payload) });
  }

  adopt(succession: Succession): boolean {
    const group = this.group(succession.group);
    if (group === undefined || this.state === 'stopped') return false;
    if (checkSuccession(succession, group.view, this.#options.crypto) !== 'valid') return false;
    return this.#driver.push({ type: 'adopt', succession: { ...succession, group: group.info.group } });
  }

  on(listener: (event: TrackerEvent) => void): Cancel {
    return this.#events.on(listener);
  }

  events(options?: IterateOptions): AsyncIterable<TrackerEvent> {
    return this.#events.iterate(options);
  }

  async stop({ reason = '', timeoutMs = 1_000 }: { reason?: string; timeoutMs?: number } = {}): Promise<void> {
    const stopped = trackerError('TRACKER_CLIENT_STOPPED');
    if (this.state === 'ready') {
      this.#phase = 'leaving';
      const cancelTimer = this.#after(timeoutMs, () => this.#halt(stopped));
      await this.#ask((caller) => ({ type: 'bye', caller, reason })).catch(() => {});
      cancelTimer();
    }
    this.#halt(stopped);
    await this.#ended;
  }

  #after(ms: number, call: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, call);
  }

  /** Passes a question to the machine, and waits for the answer to its caller. */
  async #ask(question: (caller: Caller) => ClientInput, signal?: AbortSignal): Promise<Body> {
    const { promise, resolve, reject } = withResolvers<Body>();
    const caller = { resolve, reject };
    const onAbort = (): void => {
      this.#driver.push({ type: 'cancel', caller });
      reject(signal?.reason instanceof Error ? signal.reason : new Error('aborted'));
    };
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#callers.add(caller);
    try {
      if (!this.#driver.push(question(caller))) throw trackerError('TRACKER_CLIENT_BUSY');
      return await promise;
    } finally {
      this.#callers.delete(caller);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  #perform(effect: ClientEffect): void {
    switch (effect.type) {
      case 'dial':
        return this.#dial(effect.connection);
      case 'write':
        return void this.#stream?.write(utf8(`${effect.line}\n`));
      case 'hang-up':
        this.#connection = 0;
        this.#stream?.abort();
        this.#stream = undefined;
        return;
      case 'answer':
        if (effect.answer instanceof Error) effect.caller.reject(effect.answer);
        else effect.caller.resolve(effect.answer);
        return;
      case 'event': {
        const { event } = effect;
        if (event.type === 'lost' || event.type === 'back') {
          const { tracker } = this.#options;
          this.#logger.log(event.type === 'lost' ? 'warn' : 'info', `tracker-client.${event.type}`, { tracker });
        }
        this.#events.emit(event);
      }
    }
  }

  #dial(connection: number): void {
    const { streams, tracker } = this.#options;
    this.#connection = connection;
    const reader = new LineReader(replyBytesMax);
    const stream = streams.dial(
      tracker as Address,
      {
        onData: (bytes) => {
          reader.push(bytes);
          while (this.#connection === connection) {
            const line = reader.next();
            if (line === 'incomplete') return;
            if (line === 'too-long') return stream.abort();
            this.#driver.push({ type: 'line', connection, decoded: decodeReply(line.bytes) });
          }
        },
        onEnd: () => stream.end(),
        onClose: (reason) => {
          this.#lastEnding = reason;
          if (this.#stream === stream) {
            this.#stream = undefined;
            this.#onClosed();
          }
          this.#driver.push({ type: 'closed', connection, reason });
        },
      },
      { timeoutMs: this.#config.dialTimeoutMs },
    );
    this.#stream = stream;
  }

  #onBug(cause: unknown): void {
    const error = cause instanceof Error ? cause : new Error(String(cause));
    this.#logger.log('error', 'tracker-client.bug', { message: error.stack ?? error.message });
    this.#events.emit({ type: 'fault', error });
    this.#halt(error);
  }

  #halt(cause: Error): void {
    if (this.#phase === 'halted') return;
    this.#phase = 'halted';
    this.#driver.stop();
    this.#ended = this.#end();
    for (const { reject } of this.#callers) reject(cause);
    this.#events.close();
  }

  /** Ends the stream after all data was sent, at the latest after a second. Resolves when it is closed. */
  async #end(): Promise<void> {
    const stream = this.#stream;
    this.#connection = 0;
    if (stream === undefined) return;
    const cancelTimer = this.#after(endMs, () => stream.abort());
    await new Promise<void>((resolve) => {
      this.#onClosed = resolve;
      stream.end();
    });
    cancelTimer();
  }
}
