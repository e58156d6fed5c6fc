// The public API of the tracker client, and its I/O.
//
// The tracker is a server that keeps the members of each group. It publishes them as numbered lists, called views, so
// that the members can talk to each other directly. A client registers with the tracker, joins groups, and emits events
// when they change. It reconnects by itself after a failure.
//
// A "session" is the tracker's record of a client, with its id, nick and groups. It normally survives a reconnect.
// While the tracker is unreachable, a majority of a group can agree to remove members. The signed result is called a
// "succession", and `adopt` applies it.
//
// The protocol is implemented by `ClientMachine` (machine.ts), which does no I/O. The class `Client` in this file
// validates the arguments of each call, passes the call to the machine as an input, and performs the machine's effects:
// it opens connections, writes lines, settles promises and emits events. In Node.js, `openTrackerClient`
// (../nodejs/open.ts) supplies the sockets and the cryptography.
import {
  drive,
  systemClock,
  systemRandom,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Closable,
  type Driver,
  type EventName,
  type EventNamed,
  type GrpError,
  type IterateOptions,
  type Listenable,
  type Logger,
  type NodeId,
  type Report,
} from '@grp/core';
import {
  causeText,
  Events,
  isRecord,
  withResolvers,
  callbackError,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  namingCaller,
  reporterOf,
  required,
  secret,
  Stalls,
  waitChecks,
  type OptionChecks,
  type Stall,
  utf8,
} from '@grp/core/internal';
import { buildCommand, commonChecks, configCheck, cryptoCheck, fieldsOf } from '../checks.ts';
import { trackerClientConfig, type TrackerClientConfig } from '../config.ts';
import { toBase64 } from '../encoding.ts';
import { faultError, trackerError, unreachedError } from '../errors.ts';
import { checkName } from '../names.ts';
import type { Body, Caller } from '../ports.ts';
import { checkSuccession, type Succession } from '../succession.ts';
import {
  decodeReply,
  lineBytesMax,
  reasonLengthMax,
  type Command,
  type CommandBody,
  type CommandName,
  type ResultOf,
} from '../wire/messages.ts';
import { LineReader } from '../wire/fields.ts';
import {
  eventNames,
  joinedGroup,
  joinedGroups,
  safeInfo,
  type JoinedGroup,
  type TrackerEvent,
  type TrackerSession,
} from './groups.ts';
import { ClientMachine, type ClientInput, type TrackerClientOptions } from './machine.ts';
import type { ClientEffect } from './requests.ts';
import { shownGroup, shownView } from './shown.ts';

/** The maximum payload of one `relay` call, in bytes. Encoded as base64, it must fit into one line of the protocol. */
export const relayBytesMax = 5_632;

/** Options that limit how long a call waits. */
export interface RequestOptions {
  /** The timeout, including any time spent reconnecting to the tracker. The default is `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

type JoinOptions = Omit<CommandBody<'join'>, 'group'> & RequestOptions;

/**
 * The stage of a client's life cycle:
 * - `new`: `start` has not been called.
 * - `connecting`: the client is waiting for its first session.
 * - `ready`: it is connected.
 * - `lost`: it has lost the connection and is reconnecting.
 * - `stopped`: it was closed or has failed, and cannot be started again.
 */
export type TrackerClientState = 'new' | 'connecting' | 'ready' | 'lost' | 'stopped';

/** A member's connection to the tracker. It reconnects by itself after network failures and tracker restarts. */
export interface TrackerClient extends Listenable<TrackerEvent>, Closable {
  readonly state: TrackerClientState;
  /** The latest session. Undefined until `start` has succeeded. */
  readonly session: TrackerSession | undefined;
  /** Returns the groups that this client is in. While the tracker is unreachable, they have their last known state. */
  groups(): readonly JoinedGroup[];
  /** Returns the group with this name, or undefined if this client is not in it. */
  group(name: string): JoinedGroup | undefined;
  /** Returns the smoothed round-trip time to the tracker in ms, or undefined until a heartbeat has been answered. */
  rttMs(): number | undefined;
  /**
   * Estimates the time on the tracker's clock, in ms since 1970. Use it to check whether a ticket, the tracker's signed
   * proof that a peer is a member, has expired.
   */
  trackerWallMs(): number;
  /**
   * Connects to the tracker, and resolves with the first session. If the attempt fails, the client stops for good.
   * @throws GrpError TRACKER_LOST if there is no session within the timeout, or the tracker's reason for refusing the
   * client, such as TRACKER_NICK_TAKEN or TRACKER_VERSION
   */
  start(options?: RequestOptions): Promise<TrackerSession>;
  /**
   * Sends any command of PROTOCOL.md, and resolves with the response. While the tracker is unreachable, the request
   * waits until its timeout. A command that is retransmitted after a reconnect takes effect only once, unless the
   * tracker has restarted in between.
   * @throws GrpError TRACKER_LOST or TRACKER_TIMEOUT if no response arrives, in which case the command may still have
   * been executed, or the TRACKER_* code with which the command is refused
   */
  request<Name extends CommandName>(
    name: Name,
    body: CommandBody<Name>,
    options?: RequestOptions,
  ): Promise<ResultOf<Name>>;
  /** Joins a group, and resolves with the group and its current view. Fails in the same ways as `request`. */
  join(group: string, options?: JoinOptions): Promise<JoinedGroup>;
  /**
   * Sends up to `relayBytesMax` bytes through the tracker, for a member that cannot be reached directly. The payload
   * can be lost even if the call succeeds.
   */
  relay(group: string, to: NodeId, payload: Uint8Array, options?: RequestOptions): Promise<void>;
  /**
   * Applies a succession: a view that a majority agreed on without the tracker (see `AgreementMachine`). Reports it to
   * the tracker when possible. Returns false if the succession is not valid for the group's current view, or if the
   * client has stopped or is not in the group.
   */
  adopt(succession: Succession): boolean;
  /**
   * Tells the tracker that this client is leaving, and closes the connection. Waits up to `timeoutMs` (default 1,000)
   * for the tracker to confirm.
   */
  close(options?: CloseOptions): Promise<void>;
}

/** The options of `TrackerClient.close`. */
export interface CloseOptions extends RequestOptions {
  /** The reason that the other members see. */
  readonly reason?: string | undefined;
}

/** Rejects overlong options up front. If `hello` did not fit into one line, the client could never register. */
const shortString = is.such(
  'a string of at most 1,024 characters',
  (value) => typeof value === 'string' && value.length <= 1_024,
);

export const clientChecks: OptionChecks<TrackerClientOptions> = {
  ...commonChecks,
  streams: required(is.objectWith('dial')),
  tracker: required(shortString),
  nick: required(is.string),
  address: required(shortString),
  signer: required(is.objectWith('sign')),
  crypto: required(cryptoCheck),
  nickToken: secret(shortString),
  reserve: is.boolean,
  // The length is not checked here. A key of the wrong length fails the comparison with the tracker's key later.
  trackerKey: secret(is.bytes),
  yields: is.boolean,
  recreate: is.boolean,
  enforcesModeration: is.boolean,
  config: configCheck,
};

const successionCheck = is.such(
  'a succession of an AgreementMachine',
  (value) =>
    isRecord(value) &&
    typeof value['group'] === 'string' &&
    Array.isArray(value['removed']) &&
    Array.isArray(value['signatures']) &&
    value['signatures'].every((pair) => Array.isArray(pair) && pair.every((part) => typeof part === 'string')),
);

/**
 * Creates a client. Call `start()` afterwards.
 * @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID, TRACKER_NICK_INVALID
 * @example
 * const client = createTrackerClient({ streams, tracker, nick: 'ann', address, signer, crypto });
 * await client.start();
 * const { view } = await client.join('tea', { create: true, order: 'total' });
 */
export function createTrackerClient(options: TrackerClientOptions): TrackerClient {
  const checked = checkOptions('createTrackerClient', options, clientChecks);
  return new Client({ ...checked, trackerKey: checked.trackerKey && new Uint8Array(checked.trackerKey) });
}

/** The client accepts lines that are 1 KiB longer than the protocol's limit, so that later trackers can add fields. */
const replyBytesMax = lineBytesMax + 1_024;
/** How long a stopping client waits for its connection to close gracefully before it aborts the connection. */
const closeGraceMs = 1_000;

class Client implements TrackerClient {
  /** Runs the final cleanup once, and then resolves `closed`. */
  readonly #shutdown = new Ending();
  readonly closed: Promise<Error | undefined> = this.#shutdown.closed;
  readonly #report: Report;
  readonly #options: TrackerClientOptions;
  readonly #config: TrackerClientConfig;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Warns when calls have been waiting for a long time without progress. */
  readonly #stalls: Stalls;
  readonly #machine: ClientMachine;
  readonly #driver: Driver<ClientInput>;
  readonly #events: Events<TrackerEvent>;
  /** All calls that are waiting for the machine's answer, so that `#halt` can reject them. */
  readonly #callers = new Set<Caller>();
  /** While `leaving`, `close` waits for the response to `bye`, and new requests are refused. */
  #phase: 'open' | 'leaving' | 'halted' = 'open';
  #stream: ByteStream | undefined;
  /** The machine's number for the connection whose lines are being read, or 0 after the client has hung up. */
  #connection = 0;
  /** Why the last connection closed, for error messages and warnings. */
  #lastCloseReason: string | undefined;
  /** Tells `#closeStream` that the stream has closed. */
  #onClosed: () => void = () => {};

  constructor(options: TrackerClientOptions) {
    const { nick, clock = systemClock(), random = systemRandom(), onError } = options;
    const logger = guardedLogger(options.logger);
    this.#report = reporterOf({ onError, logger }, 'tracker-client.listener');
    this.#options = options;
    this.#config = trackerClientConfig.resolve(options.config);
    this.#clock = clock;
    this.#logger = logger;
    this.#stalls = new Stalls(clock, options.logger, 'tracker-client.stalled');
    const problem = checkName(nick);
    if (typeof problem === 'string') throw trackerError('TRACKER_NICK_INVALID', { problem });
    this.#machine = new ClientMachine(options, this.#config, random.fork('tracker-client'));
    this.#driver = drive<ClientInput, ClientEffect>({
      machine: this.#machine,
      clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => this.#onBug(cause),
    });
    this.#events = new Events(
      (cause) => this.#report(callbackError('A listener of the tracker client', cause)),
      eventNames,
    );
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
    // `shownGroup` and `shownView` give the application copies of the views, so that it cannot corrupt the machine's.
    return joinedGroups(this.#machine.groups).map(shownGroup);
  }

  group(name: string): JoinedGroup | undefined {
    checkValue('client.group', 'the name', name, is.string);
    const held = joinedGroup(this.#machine.groups, name);
    return held && shownGroup(held);
  }

  rttMs(): number | undefined {
    return this.#machine.rttMs;
  }

  trackerWallMs(): number {
    const { wallOffsetMs } = this.#machine;
    return wallOffsetMs === undefined ? this.#clock.wallMs() : this.#clock.now() + wallOffsetMs;
  }

  start(options?: RequestOptions): Promise<TrackerSession> {
    // Here and below, `namingCaller` adds the application's calling functions to the stack trace of a failure.
    return namingCaller(options, async () => {
      const { timeoutMs = this.#config.requestTimeoutMs, signal } = checkOptions('client.start', options, waitChecks);
      if (this.state !== 'new') throw trackerError('TRACKER_CLIENT_STOPPED');
      signal?.throwIfAborted();
      const giveUp = (): void => this.#halt(unreachedError(this.#options.tracker, timeoutMs, this.#lastCloseReason));
      const cancelTimer = this.#after(timeoutMs, giveUp);
      try {
        return (await this.#ask((caller) => ({ type: 'start', caller }), signal)) as unknown as TrackerSession;
      } catch (cause) {
        this.#halt(cause as Error);
        throw cause;
      } finally {
        cancelTimer();
      }
    });
  }

  request<Name extends CommandName>(
    name: Name,
    body: CommandBody<Name>,
    options?: RequestOptions,
  ): Promise<ResultOf<Name>> {
    return namingCaller(options, () => {
      return this.#request('client.request', () => buildCommand('client.request', name, body), options) as Promise<
        ResultOf<Name>
      >;
    });
  }

  #request(call: string, makeCommand: () => Command, options: RequestOptions | undefined): Promise<Body> {
    if (this.state === 'new' || this.state === 'stopped') throw trackerError('TRACKER_CLIENT_STOPPED');
    const { timeoutMs = this.#config.requestTimeoutMs, signal } = checkOptions(call, options, waitChecks);
    signal?.throwIfAborted();
    const command = makeCommand();
    const response = this.#ask((caller) => ({ type: 'request', caller, command, timeoutMs }), signal);
    if (command.do !== 'join') return response;
    // A join that completes after `close` was called must fail. Even if the tracker admitted this client, the client
    // has left again. If the `bye` aborted the join, report the real cause instead of `TRACKER_NOT_MEMBER`.
    return response.then(
      (joined) => (this.state === 'stopped' ? Promise.reject(trackerError('TRACKER_CLIENT_STOPPED')) : joined),
      (cause: Partial<GrpError>) => {
        const isEnded = this.state === 'stopped' && cause.code === 'TRACKER_NOT_MEMBER';
        throw isEnded ? trackerError('TRACKER_CLIENT_STOPPED') : cause;
      },
    );
  }

  join(group: string, options?: JoinOptions): Promise<JoinedGroup> {
    return namingCaller(options, async () => {
      const { timeoutMs, signal, ...body } = fieldsOf('client.join', 'join', options, waitChecks) as JoinOptions;
      const makeCommand = (): Command => buildCommand('client.join', 'join', { group, ...body });
      const result = (await this.#request('client.join', makeCommand, { timeoutMs, signal })) as ResultOf<'join'>;
      // The tracker may already have removed this client again. In that case, return the group with an empty view.
      // `safeInfo` makes its name and topic safe to print.
      const emptyView = { number: result.number, members: [] };
      return this.group(group) ?? { info: safeInfo(result), view: emptyView, ticket: undefined };
    });
  }

  relay(group: string, to: NodeId, payload: Uint8Array, options?: RequestOptions): Promise<void> {
    return namingCaller(options, async () => {
      checkValue('client.relay', 'the payload', payload, is.bytes);
      if (payload.length > relayBytesMax) throw trackerError('TRACKER_LINE_TOO_LONG', { max: relayBytesMax });
      const makeCommand = (): Command =>
        buildCommand('client.relay', 'relay', { group, to, payload: toBase64(payload) });
      await this.#request('client.relay', makeCommand, options);
    });
  }

  adopt(succession: Succession): boolean {
    checkValue('client.adopt', 'the succession', succession, successionCheck);
    const group = joinedGroup(this.#machine.groups, succession.group);
    if (group === undefined || this.state === 'stopped') return false;
    if (checkSuccession(succession, group.view, this.#options.crypto) !== 'valid') return false;
    // The machine keeps the succession, so copy it in case the caller modifies it later.
    const removed = [...succession.removed];
    const signatures = succession.signatures.map(([id, signature]) => [id, signature] as const);
    const copy = { ...succession, group: group.info.group, removed, signatures };
    return this.#driver.push({ type: 'adopt', succession: copy });
  }

  on<Name extends EventName<TrackerEvent>>(
    name: Name,
    listener: (event: EventNamed<TrackerEvent, Name>) => void,
  ): Cancel;
  on(listener: (event: TrackerEvent) => void): Cancel;
  on(first: unknown, second?: unknown): Cancel {
    return this.#events.on(first as never, second as never);
  }

  events(options?: IterateOptions): AsyncIterableIterator<TrackerEvent> {
    return this.#events.iterate(options);
  }

  async close(options?: CloseOptions): Promise<void> {
    const checks = { ...waitChecks, reason: is.string };
    const { reason = '', timeoutMs = 1_000, signal } = checkOptions('client.close', options, checks);
    if (this.state === 'ready' && signal?.aborted !== true) {
      this.#phase = 'leaving';
      const cancelTimer = this.#after(timeoutMs, () => this.#halt());
      // The tracker refuses a longer reason.
      const shortReason = reason.slice(0, reasonLengthMax);
      await this.#ask((caller) => ({ type: 'bye', caller, reason: shortReason }), signal).catch(() => {});
      cancelTimer();
    }
    this.#halt();
    await this.#shutdown.closed;
  }

  #after(ms: number, call: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, call);
  }

  /** Passes an input to the machine, and waits until the machine answers its caller or `signal` is aborted. */
  async #ask(makeInput: (caller: Caller) => ClientInput, signal?: AbortSignal): Promise<Body> {
    const { promise, resolve, reject } = withResolvers<Body>();
    const caller = { resolve, reject };
    const onAbort = (): void => {
      this.#driver.push({ type: 'cancel', caller });
      reject(typeof signal?.reason?.message === 'string' ? signal.reason : new Error('aborted'));
    };
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#callers.add(caller);
    try {
      if (!this.#driver.push(makeInput(caller))) throw trackerError('TRACKER_CLIENT_BUSY');
      return await this.#stalls.during(promise, () => this.#describeStall());
    } finally {
      this.#callers.delete(caller);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  /** Describes what the pending calls are waiting for, for the warning of `#stalls`. */
  #describeStall(): Stall {
    const { nick, tracker } = this.#options;
    const why =
      this.state === 'ready' || this.#lastCloseReason === undefined ? '' : ` (connection: ${this.#lastCloseReason})`;
    return { what: `A request of ${nick}`, waitsFor: `the tracker at ${tracker}${why}` };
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
        this.#events.emit(event.type === 'view' ? { ...event, view: shownView(event.view) } : event);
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
          this.#lastCloseReason = reason;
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

  /** Stops the client after an unexpected exception in the machine or in one of its effects. */
  #onBug(cause: unknown): void {
    const error = cause instanceof Error ? cause : new Error(causeText(cause));
    this.#logger.log('error', 'tracker-client.bug', { message: error.stack ?? error.message });
    this.#events.emit({ type: 'fault', error });
    this.#halt(error);
    this.#report(faultError('The tracker client', error));
  }

  /**
   * Stops the client, rejects all pending calls, and starts closing the connection.
   * @param cause the failure, or undefined if the application has closed the client
   */
  #halt(cause?: Error): void {
    if (this.#phase === 'halted') return;
    this.#phase = 'halted';
    this.#driver.stop();
    this.#shutdown.end(() => this.#closeStream(), cause).catch(() => {}); // `closed` reports the error
    for (const { reject } of this.#callers) reject(cause ?? trackerError('TRACKER_CLIENT_STOPPED'));
    this.#events.close();
  }

  /** Closes the connection gracefully, or aborts it after `closeGraceMs`. Resolves when it is closed. */
  async #closeStream(): Promise<void> {
    const stream = this.#stream;
    this.#connection = 0;
    if (stream === undefined) return;
    const cancelTimer = this.#after(closeGraceMs, () => stream.abort());
    await new Promise<void>((resolve) => {
      this.#onClosed = resolve;
      stream.end();
    });
    cancelTimer();
  }
}
