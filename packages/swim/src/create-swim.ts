// The swim member that applications use, behind both `createSwim` and `openSwim`.
//
// The protocol itself is `SwimMachine`, a deterministic state machine that does no I/O. `SwimNode` connects it to the
// outside world. It turns method calls and received datagrams into the machine's inputs, and performs the effects that
// the machine returns: sending datagrams, emitting events and settling promises. Three helpers do part of this work:
// - `StreamEdge` handles the TCP connections.
// - `Requests` holds the promises of calls that are waiting for a result from the machine.
// - `LastingJoins` retries joins that have the option `keepTrying`.
//
// A node is `new` until `start()`, and then `running`. `leave()` makes it `leaving` while it announces its departure.
// It is `stopped` for good after that, or after `stop()`, `close()`, a name conflict or a bug in the machine. All of
// these end in `#shutDown`.
import {
  BandwidthMeter,
  drive,
  systemClock,
  systemRandom,
  type Driver,
  type GrpError,
  type IterateOptions,
  type NodeId,
  type Transport,
  type WaitOptions,
  type Report,
} from '@grp/core';
import {
  causeText,
  Events,
  callbackError,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  keyBytes,
  keyCheck,
  namingCaller,
  reporterOf,
  Stalls,
  waitChecks,
  within,
} from '@grp/core/internal';
import { openDatagram, sealDatagram, type Message, type Wrapping } from '@grp/memberlist-wire';
import {
  compoundOverheadBytes,
  crcOverheadBytes,
  partOverheadBytes,
  datagramOverheadBytes,
  typeNameOf,
} from '@grp/memberlist-wire/internal';
import type {
  JoinOptions,
  JoinResult,
  KeyReport,
  Member,
  OpenedSwim,
  QueryOptions,
  QueryResult,
  Swim,
  SwimEvent,
  Tags,
} from './api.ts';
import {
  eventNames,
  joinChecks,
  optionChecks,
  portChecks,
  queryChecks,
  seedsCheck,
  tagsCheck,
  textCheck,
} from './driver/checks.ts';
import { swimConfig, type SwimConfig, type SwimOptions, type SwimPorts, swimPresets } from './config.ts';
import type { Effect, Input, Removal } from './protocol/effects.ts';
import { swimError } from './errors.ts';
import { isBackgroundJoin } from './driver/joiner.ts';
import { joinStall, LastingJoins } from './driver/lasting-joins.ts';
import { SwimMachine } from './protocol/machine.ts';
import { requireAllMembers } from './driver/key-change.ts';
import { checkJoined, Requests, resolveLiteral } from './driver/requests.ts';
import { userEventBytes } from './serf/events.ts';
import { filterProblem } from './serf/filters.ts';
import {
  eventBytesMax,
  passOnBytesMax,
  objectionLengthMax,
  queryBytesMax,
  responseBytes,
  responseBytesMax,
} from './serf/limits.ts';
import { StreamEdge } from './driver/streams.ts';
import { isLive, metaBytesMax, startTag, writeMeta } from './membership/members.ts';

/**
 * Creates one member of a swim cluster. The member does nothing until you call `start()`.
 * @throws GrpError SWIM_NAME_INVALID, SWIM_TAGS_TOO_LONG, CONFIG_INVALID
 * @example
 * const network = await openNetwork({ bind: '127.0.0.1:0' });
 * const swim = createSwim(network, { name: 'ann' });
 * swim.start();
 * await swim.join(['127.0.0.1:7946']);
 */
export function createSwim(ports: SwimPorts, options: SwimOptions = {}): OpenedSwim {
  return new SwimNode(checkOptions('createSwim', ports, portChecks), checkOptions('createSwim', options, optionChecks));
}

const noBytes = new Uint8Array(0);

/** The member behind `createSwim` and `openSwim`. */
export class SwimNode implements OpenedSwim {
  readonly on: OpenedSwim['on'];
  /** Runs `#shutDown` only once, and then resolves `closed`. */
  readonly #ending = new Ending();
  readonly closed = this.#ending.closed;
  /** Passes an error that no call can report to the application's `onError`. */
  readonly #report: Report;
  /** The network, clock and other services that the member runs on. These are not port numbers. */
  readonly #ports: SwimPorts & Required<Pick<SwimPorts, 'clock' | 'logger' | 'meter'>>;
  /** The encryption and the label around each datagram. The label is the cluster's name, which keeps clusters apart. */
  readonly #wrapping: Wrapping;
  /** The bytes that `#wrapping` adds to each datagram. */
  readonly #overheadBytes: number;
  readonly #config: SwimConfig;
  readonly #machine: SwimMachine;
  /** Calls the machine for each input and deadline, and passes the effects to `#perform`. */
  readonly #driver: Driver<Input>;
  readonly #streams: StreamEdge;
  readonly #events: Events<SwimEvent>;
  readonly #requests: Requests;
  /** Logs a warning if a join has been waiting for a long time. */
  readonly #stalls: Stalls;
  readonly #joins: LastingJoins;
  /** The wall-clock time at which this member was created. It tells this run from others with the same name. */
  readonly #startedAt: number;
  #phase: 'new' | 'running' | 'leaving' | 'stopped' = 'new';
  /** Set by the first `leave()`. Resolves when the departure has been announced, or the wait for that was cut short. */
  #announced: Promise<void> | undefined;
  readonly #release: () => Promise<void>;
  #cancelReceive: () => void = () => {};

  /**
   * `release` is called once the member has stopped, to close resources that it owns, such as the sockets of
   * `openSwim`.
   */
  constructor(ports: SwimPorts, options: SwimOptions, release: () => Promise<void> = () => Promise.resolve()) {
    const { transport, keyring, clock = systemClock(), random = systemRandom() } = ports;
    const logger = guardedLogger(ports.logger);
    this.#report = reporterOf({ onError: options.onError });
    const { meter = new BandwidthMeter(clock) } = ports;
    this.#ports = { ...ports, clock, logger, meter };
    this.#release = release;
    this.#wrapping = { keyring, label: options.label };
    this.#overheadBytes = datagramOverheadBytes(this.#wrapping);
    this.#config = swimConfig.resolve({ ...swimPresets[options.preset ?? 'lan'], ...options.config });
    this.#startedAt = Math.round(clock.wallMs());

    const name = options.name ?? defaultName(transport.self);
    if (!/^[A-Za-z0-9.-]{1,63}$/.test(name)) throw swimError('SWIM_NAME_INVALID', { context: { name } });
    // The machine runs on the monotonic clock. `wallOrigin` is the wall-clock time at which that clock read 0.
    const wallOrigin = clock.wallMs() - clock.now();
    this.#machine = new SwimMachine({
      name,
      address: transport.self,
      meta: this.#metaOf(options.tags ?? {}),
      // Starting at the Unix time normally gives a restarted member a higher incarnation than its previous run had.
      incarnation: Math.floor(this.#startedAt / 1_000),
      config: this.#config,
      random: random.fork(`swim:${name}`),
      datagramBytes: gossipBytes(transport, this.#overheadBytes + compoundOverheadBytes),
      wallMs: (at) => wallOrigin + at,
      // This jumps if the host was suspended while its monotonic clock stood still, which the machine must notice.
      wallLeadMs: () => clock.wallMs() - clock.now() - wallOrigin,
      keyring,
      checksRemovals: ports.beforeKeyRemoval !== undefined,
    });
    this.#driver = drive<Input, Effect>({
      machine: this.#machine,
      clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => this.#onFatal(cause),
    });

    this.#events = new Events((cause) => {
      this.#logFault('SWIM_LISTENER', cause instanceof Error ? String(cause) : causeText(cause));
      this.#report(callbackError('A listener of swim', cause));
    }, eventNames);
    this.on = this.#events.on.bind(this.#events);

    const push = (input: Input): boolean => this.#push(input);
    this.#requests = new Requests(clock, push, ports.resolve);
    const stalls = new Stalls(clock, ports.logger, 'swim.stalled');
    this.#stalls = stalls;

    const attemptMs = this.#config.streamTimeoutMs;
    // `LastingJoins` needs a `join` that makes a single attempt, and that resolves even if every seed has failed.
    const swim: Pick<Swim, 'join' | 'members'> = {
      join: (seeds, joinOptions) =>
        this.#runRequest(joinOptions, () =>
          this.#requests.contact(seeds, {
            timeoutMs: attemptMs,
            signal: joinOptions?.signal,
            isBackground: isBackgroundJoin(joinOptions),
          }),
        ),
      members: () => this.members(),
    };
    const resolve = ports.resolve ?? (async (seeds: readonly string[]) => resolveLiteral(seeds));
    this.#joins = new LastingJoins({ swim, resolve, clock, random, logger, stalls }, attemptMs);
    this.#streams = new StreamEdge(this.#ports, this.#wrapping, this.#config, push);
  }

  get self(): Member {
    return this.#machine.self();
  }

  members(): readonly Member[] {
    return this.#machine.members();
  }

  start(): void {
    if (this.#phase === 'stopped') throw swimError('SWIM_STOPPED');
    if (this.#phase !== 'new') return;
    this.#phase = 'running';
    this.#cancelReceive = this.#ports.transport.onReceive((from, payload) => this.#receive(from, payload));
    this.#streams.start();
    this.#push({ type: 'start' });
  }

  join(seeds: readonly string[], options: JoinOptions = {}): Promise<JoinResult> {
    return this.#runRequest(options, () => {
      checkValue('swim.join', 'seeds', seeds, seedsCheck);
      const { keepTrying = false, ...wait } = checkOptions('swim.join', options, joinChecks);
      const seedsCopy = [...seeds];
      if (keepTrying) return this.#joins.join(seedsCopy, wait);

      const { signal, timeoutMs = this.#config.streamTimeoutMs } = wait;
      const isBackground = isBackgroundJoin(wait);
      const joined = this.#requests.contact(seedsCopy, { timeoutMs, signal, isBackground }).then(checkJoined);
      // Warn if the join takes long. A simulation may never give promise callbacks a turn, and `#stalls` then keeps
      // checking a join that has finished. `isIdle` avoids building the whole member list for each of those checks.
      return this.#stalls.during(joined, () => (this.#requests.isIdle ? undefined : joinStall(this, seedsCopy)));
    });
  }

  /** Announces the departure, and then closes. */
  async leave(options: WaitOptions = {}): Promise<void> {
    const { signal, timeoutMs = 5_000 } = checkOptions('swim.leave', options, waitChecks);
    if (this.#phase === 'running') {
      this.#phase = 'leaving';
      this.#joins.stop(swimError('SWIM_STOPPED'));
      this.#announced = this.#requests.leave(timeoutMs, signal);
      this.#push({ type: 'leave' });
    }
    await this.#announced; // a concurrent call waits for the same announcement
    await this.close();
  }

  /** Stops without an announcement, and waits until the resources are released. */
  close(): Promise<void> {
    return this.#ending.end(() => this.#shutDown());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }

  /** Like `close`, but does not wait. */
  stop(): void {
    this.#stopInBackground();
  }

  setTags(tags: Tags): void {
    checkValue('swim.setTags', 'tags', tags, tagsCheck);
    this.#submit({ type: 'set-meta', meta: this.#metaOf(tags) });
  }

  sendEvent(given: string | number, payload: Uint8Array = noBytes, options: { coalesce?: boolean } = {}): void {
    this.#requireStarted();
    checkValue('swim.sendEvent', 'the name', given, textCheck);
    const name = String(given);
    checkValue('swim.sendEvent', 'the payload', payload, is.bytes);
    const { coalesce = false } = checkOptions('swim.sendEvent', options, { coalesce: is.boolean });
    checkSize('SWIM_EVENT_TOO_LONG', userEventBytes(name, payload), eventBytesMax);
    this.#submit({ type: 'send-event', name, payload: new Uint8Array(payload), coalesce });
  }

  query(name: string | number, options: QueryOptions = {}): Promise<QueryResult> {
    return this.#runRequest(options, () => {
      checkValue('swim.query', 'the name', name, textCheck);
      const { payload = noBytes, names = [], tags, ...rest } = checkOptions('swim.query', options, queryChecks);
      const copies = { payload: new Uint8Array(payload), names: [...names], tags: definedTags(tags ?? {}) };
      this.#checkFilters(String(name), copies);
      return this.#requests.query(String(name), { ...rest, ...copies });
    });
  }

  readonly keys: OpenedSwim['keys'] = {
    list: (options) => this.#manageKeys('list', undefined, options),
    install: (key, options) => this.#manageKeys('install', key, options),
    use: (key, options) => this.#manageKeys('use', key, options),
    remove: (key, options) => this.#manageKeys('remove', key, options),
  };

  rtt(): ReturnType<Swim['rtt']> {
    return this.members()
      .filter(({ id }) => id !== this.self.id)
      .map(({ name, rttMs }) => ({ name, measuredMs: rttMs, estimatedMs: this.#machine.estimatedRttMs(name) }));
  }

  health(): ReturnType<Swim['health']> {
    const { healthScore: score, broadcastsQueued, isUnreached } = this.#machine;
    const { dropped } = this.#ports.meter.report();
    return { score, broadcastsQueued, ...(isUnreached && { unreachedAt: this.self.address }), dropped };
  }

  bandwidth(): ReturnType<Swim['bandwidth']> {
    return this.#ports.meter.report();
  }

  resetBandwidth(): void {
    this.#ports.meter.reset();
  }

  events(options?: IterateOptions): AsyncIterableIterator<SwimEvent> {
    return this.#events.iterate(options);
  }

  /**
   * For other protocols, which use swim as their failure detector. What they call a suspect is a member that is down or
   * has left. SWIM's own status `suspect` is not reported here, because it may still be refuted.
   */
  onSuspect(listener: (member: NodeId) => void): () => void {
    checkValue('swim.onSuspect', 'the listener', listener, is.function);
    return this.on((event) =>
      event.type === 'down' || event.type === 'leave' ? listener(event.member.id) : undefined,
    );
  }

  onTrust(listener: (member: NodeId) => void): () => void {
    checkValue('swim.onTrust', 'the listener', listener, is.function);
    return this.on((event) =>
      event.type === 'join' || event.type === 'alive' ? listener(event.member.id) : undefined,
    );
  }

  hint(member: string): void {
    checkValue('swim.hint', 'the member', member, is.string);
    this.#push({ type: 'hint', member });
  }

  forget(name: string): void {
    checkValue('swim.forget', 'the name', name, is.string);
    this.#push({ type: 'forget', name });
  }

  #manageKeys(
    action: 'list' | 'install' | 'use' | 'remove',
    key: Uint8Array | string | undefined,
    options: WaitOptions | undefined,
  ): Promise<KeyReport> {
    return this.#runRequest(options, () => {
      const call = `swim.keys.${action}`;
      if (this.#ports.keyring === undefined) throw swimError('SWIM_NO_KEYRING');
      if (action !== 'list') checkValue(call, 'the key', key, keyCheck);
      const timedOut = (timeoutMs: number): Error => swimError('SWIM_TIMEOUT', { context: { timeoutMs } });
      return within(checkOptions(call, options, waitChecks), { clock: this.#ports.clock, timedOut }, async (signal) => {
        const bytes = key === undefined ? undefined : keyBytes(key);
        const report = await (action === 'remove'
          ? this.#removeKey(bytes, signal)
          : this.#requests.manageKeys(action, bytes));
        if (action !== 'list') requireAllMembers(action, report);
        return report;
      });
    });
  }

  /** Removes a key from all members, unless a live member objects or is silent in the trial (see serf/keys.ts). */
  async #removeKey(key: Uint8Array | undefined, signal: AbortSignal | undefined): Promise<KeyReport> {
    const trial = await this.#requests.manageKeys('list', key);
    // Silence is not consent, because the datagram with an objection may have been lost.
    const reason = 'It did not respond, so no member has removed the key. Try again when it responds or is down.';
    const errors = { ...trial.errors, ...Object.fromEntries((trial.silent ?? []).map((name) => [name, reason])) };
    if (Object.keys(errors).length > 0) return { ...trial, keys: {}, errors };
    signal?.throwIfAborted();
    return this.#requests.manageKeys('remove', key);
  }

  /** Asks the port `beforeKeyRemoval` whether a key may be removed, and passes the outcome to the machine. */
  async #checkRemoval(queryKey: string, removal: Removal): Promise<void> {
    let objection: string | undefined;
    try {
      await this.#ports.beforeKeyRemoval?.(new Uint8Array(removal.key));
    } catch (cause) {
      objection = causeText(cause).slice(0, objectionLengthMax);
    }
    this.#push({ type: 'removal-checked', queryKey, removal, objection });
  }

  /**
   * Encodes the tags and this node's start time as memberlist's `meta` field.
   * @throws GrpError SWIM_TAGS_TOO_LONG
   */
  #metaOf(tags: Tags): Uint8Array {
    const ownTags = definedTags(tags);
    if (startTag in ownTags) {
      this.#logFault('SWIM_TAG_RESERVED', `The tag ${startTag} is reserved and left out. Rename it.`);
    }
    const meta = writeMeta(ownTags, this.#startedAt);
    checkSize('SWIM_TAGS_TOO_LONG', meta.length, metaBytesMax);
    return meta;
  }

  /**
   * Throws if grp members could not evaluate the query's filters. Serf agents have higher limits, so if there is a live
   * agent (a member without `startedAt`), the error only goes to `onError` and the query is still sent.
   * @throws GrpError SWIM_FILTER_INVALID
   */
  #checkFilters(name: string, options: QueryOptions): void {
    const problem = filterProblem(options);
    if (problem === undefined) return;
    const error = swimError('SWIM_FILTER_INVALID', { context: { name, problem } });
    if (!this.members().some(({ status, startedAt }) => isLive(status) && startedAt === undefined)) throw error;
    this.#report(error);
  }

  /**
   * Stops without waiting for the resources to be released. `error` is the reason, unless the application asked to
   * stop.
   */
  #stopInBackground(error?: GrpError): void {
    this.#ending
      .end(() => this.#shutDown(), error)
      .catch((cause: unknown) => this.#logFault('SWIM_RELEASE', String(cause)));
  }

  /** Stops all activity, rejects the pending calls, and releases the resources. */
  #shutDown(): Promise<void> {
    this.#phase = 'stopped';
    this.#cancelReceive();
    this.#driver.stop();
    this.#streams.stop();
    this.#requests.failAll(swimError('SWIM_STOPPED'));
    this.#joins.stop(swimError('SWIM_STOPPED'));
    this.#events.close();
    return this.#release();
  }

  /**
   * Passes an input to the machine for a method that returns no promise, and so has to throw if that fails.
   * @throws GrpError SWIM_NOT_STARTED, SWIM_STOPPED, SWIM_BUSY
   */
  #submit(input: Input): void {
    this.#requireStarted();
    if (!this.#push(input)) throw swimError('SWIM_BUSY', { context: { what: 'inputs' } });
  }

  /**
   * Runs an asynchronous call, provided that this member is started. Errors become rejections, never synchronous
   * throws.
   */
  #runRequest<Result>(options: unknown, request: () => Promise<Result>): Promise<Result> {
    return namingCaller(options, () => {
      this.#requireStarted();
      return request();
    });
  }

  #requireStarted(): void {
    if (this.#phase === 'stopped') throw swimError('SWIM_STOPPED');
    if (this.#phase === 'new') throw swimError('SWIM_NOT_STARTED');
  }

  /** Passes an input to the machine. Returns false if the machine's inbox is full or the member has stopped. */
  #push(input: Input): boolean {
    if (this.#driver.push(input)) return true;
    if (this.#phase !== 'stopped') this.#ports.meter.drop('inbox-limit');
    return false;
  }

  /** Decrypts and decodes a datagram, counts its messages, and passes the valid ones to the machine. */
  #receive(from: Member['address'], payload: Uint8Array): void {
    const parts = openDatagram(payload, this.#wrapping);
    if ('malformed' in parts) return this.#ports.meter.drop(parts.malformed);
    const messages: Message[] = [];
    for (const part of parts) {
      if (part.message === undefined) {
        this.#ports.meter.drop(part.malformed);
      } else {
        this.#ports.meter.message('in', part.message.type, part.bytes);
        messages.push(part.message);
      }
    }
    // The machine uses this size to limit its response to an unknown sender.
    const bytes = payload.length - this.#overheadBytes;
    if (messages.length > 0) this.#push({ type: 'datagram', from, bytes, messages });
  }

  /**
   * Performs one effect of the machine (effects.ts). A `ticket` identifies the TCP exchange or the call that it belongs
   * to.
   */
  #perform(effect: Effect): void {
    if (effect.type === 'send') {
      for (const part of effect.parts) this.#ports.meter.message('out', typeNameOf(part), part.length);
      return this.#ports.transport.send(effect.to, sealDatagram(effect.parts, { ...this.#wrapping, crc: effect.crc }));
    }
    if (effect.type === 'exchange') return this.#streams.exchange(effect);
    if (effect.type === 'answer') return this.#streams.respond(effect.ticket, effect.message);
    if (effect.type === 'hang-up') return this.#streams.hangUp(effect.ticket);
    if (effect.type === 'member') return this.#onMember(effect);
    if (effect.type === 'output') return this.#onOutput(effect.output);
    if (effect.type === 'joined') return this.#requests.settle(effect.ticket, effect);
    if (effect.type === 'left') return this.#requests.onLeft();
    if (effect.type === 'conflict') return this.#onConflict(effect.address);

    // The remaining effects are only logged or counted. "Unreached" means unreachable at the advertised address.
    if (effect.type === 'unreached') {
      const { from, member } = effect;
      const { name, address } = member;
      // `from` is set if the unreachable member joined through this node, and undefined if it is this node itself.
      const fields = from === undefined ? { hint: unreachedSelfHint } : { from, hint: unreachedJoinerHint };
      return this.#ports.logger.log('warn', 'swim.unreached', { name, address, ...fields });
    }
    if (effect.type === 'stream-only') {
      const { name, address } = effect.member;
      const hint =
        'This member responds only over TCP, so events and queries do not reach it. Allow UDP to its port, both ways.';
      return this.#ports.logger.log('warn', 'swim.udp-silent', { name, address, hint });
    }
    if (effect.type === 'reached') {
      return this.#ports.logger.log('info', 'swim.reached', { address: this.self.address });
    }
    if (effect.type === 'drop') return this.#ports.meter.drop(effect.reason);
  }

  #onMember({ kind, member }: Extract<Effect, { type: 'member' }>): void {
    const { name, address, incarnation } = member;
    this.#ports.logger.log(kind === 'suspect' ? 'debug' : 'info', `swim.${kind}`, { name, address, incarnation });
    this.#events.emit({ type: kind, member });
  }

  /** Handles a result of the Serf layer: user events, queries and key management. */
  #onOutput(output: Extract<Effect, { type: 'output' }>['output']): void {
    if (output.type === 'user-event') return this.#events.emit(output);
    if (output.type === 'query') {
      const { queryKey, name, payload, from } = output;
      const respond = (response: Uint8Array = noBytes): void => {
        checkValue('respond', 'the payload', response, is.bytes);
        const context = { name, bytes: responseBytes(this.self.name, response), max: responseBytesMax };
        // The machine drops an oversized response and counts it. This check only tells the application.
        if (context.bytes > context.max) this.#report(swimError('SWIM_RESPONSE_TOO_LONG', { context }));
        this.#push({ type: 'respond', queryKey, payload: new Uint8Array(response) });
      };
      return this.#events.emit({ type: 'query', name, payload, from, respond });
    }
    if (output.type === 'check-removal') return void this.#checkRemoval(output.queryKey, output.removal);
    if (output.type === 'query-result') return this.#requests.settle(output.ticket, output.result);
    if (output.type === 'key-report') return this.#requests.settle(output.ticket, output.report);
    if (output.type === 'refused') {
      const { bytes, reason, ticket } = output;
      const isBusy = reason === 'busy';
      const context = isBusy ? { what: 'queries' } : { bytes, max: queryBytesMax };
      return this.#requests.fail(ticket, swimError(isBusy ? 'SWIM_BUSY' : 'SWIM_QUERY_TOO_LONG', { context }));
    }
  }

  /** An older member at `address` has this node's name. Fails the pending calls with that reason, and stops. */
  #onConflict(address: Member['address']): void {
    const { name } = this.self;
    const error = swimError('SWIM_NAME_TAKEN', { context: { name, address } });
    this.#ports.logger.log('error', 'swim.conflict', { name, address });
    this.#requests.failAll(error);
    this.#joins.stop(error);
    this.#events.emit({ type: 'conflict', name, address });
    this.#stopInBackground(error);
  }

  /** The machine or one of its effects has thrown. Its state can no longer be trusted, so the member stops. */
  #onFatal(cause: unknown): void {
    const message = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
    this.#ports.logger.log('error', 'swim.bug', { message });
    this.#events.emit({ type: 'fault', code: 'SWIM_BUG', message });
    const error = swimError('SWIM_BUG', { context: { reason: causeText(cause) }, cause });
    this.#report(error);
    this.#stopInBackground(error);
  }

  #logFault(code: string, message: string): void {
    this.#ports.logger.log('warn', 'swim.fault', { code, message });
  }
}

/** The address, with `-` instead of characters that a name cannot contain. */
function defaultName(address: string): string {
  return address
    .replaceAll(/[^A-Za-z0-9.]+/g, '-')
    .replaceAll(/^-|-$/g, '')
    .slice(0, 63);
}

/** Returns the tags without those whose value is `undefined` or `null`. */
function definedTags(tags: Readonly<Record<string, string | null | undefined>>): Tags {
  return Object.fromEntries(Object.entries(tags).filter(([, value]) => value !== undefined && value !== null)) as Tags;
}

/** Throws a `GrpError` with this code if `bytes` exceeds `max`. */
function checkSize(code: Parameters<typeof swimError>[0], bytes: number, max: number): void {
  if (bytes > max) throw swimError(code, { context: { bytes, max } });
}

/** The advice in the warning `swim.unreached`, if it is about this node. */
const unreachedSelfHint =
  'The other members respond to this node but do not reach it at the address that it advertises, so it is down in their lists. Advertise an address of this host that they reach, and allow UDP and TCP to its port.';
/** The advice in the same warning, if it is about a member that joined through this node. */
const unreachedJoinerHint =
  'This member joined from another host than it advertises, and never responded there. Start it with an advertised address that the other hosts reach.';

/**
 * Returns how many bytes of messages the machine may put into one datagram. Normally the datagram is kept small enough
 * for every network path (`pathPayloadBytes`). But each datagram also carries the cluster's label, of up to 255 bytes.
 * If that leaves too little room for the longest message that may have to be forwarded, the datagram may grow, up to
 * the transport's hard limit.
 */
function gossipBytes(
  { maxPayloadBytes, pathPayloadBytes = maxPayloadBytes }: Transport,
  overheadBytes: number,
): number {
  const longest = passOnBytesMax + partOverheadBytes + crcOverheadBytes;
  return Math.min(maxPayloadBytes - overheadBytes, Math.max(pathPayloadBytes - overheadBytes, longest));
}
