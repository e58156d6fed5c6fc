import {
  Events,
  systemClock,
  systemRandom,
  formatAddress,
  tryParseAddress,
  type Address,
  type Cancel,
  type Clock,
  type Codec,
  type EventName,
  type EventNamed,
  type IterateOptions,
  type Logger,
  type NodeId,
  type OpenOptions,
  type Random,
  type Streams,
  type Transport,
} from '@grp/core';
import {
  callbackError,
  callNow,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  namingCaller,
  reporterOf,
  required,
  settlesWithin,
  waitChecks,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { fromUtf8, utf8 } from '@grp/core/wire';
import { createLinks, type Links, type RefusingTransport } from '@grp/link';
import { LinkDriver } from '@grp/link/internal';
import {
  createTrackerClient,
  type GroupInfo,
  type JoinedGroup,
  type RequestOptions,
  type Signer,
  type TrackerClient,
  type TrackerClientConfig,
  type TrackerCrypto,
  type TrackerEvent,
} from '@grp/tracker/portable';
import { foldName, randomBytes } from '@grp/tracker/protocol';
import { isLoopbackAddress } from './addresses.ts';
import type {
  ChatMessage,
  GroupMetricsReport,
  GroupState as ShownGroup,
  GroupView,
  JoinOptions,
  Messenger,
  MessengerEvent,
  MessengerMetrics,
  StopOptions,
} from './api.ts';
import { Channels } from './channels.ts';
import { closeChecks, commonChecks, eventNames, joinChecks } from './checks.ts';
import { messengerConfig, type MessengerConfig } from './config.ts';
import { messengerError, Refusals } from './errors.ts';
import { safeText, type KeptMessage } from './frames.ts';
import * as groups from './group-session.ts';
import type { GroupState, Past, Shared } from './group.ts';
import { Relay, relayLinkSettings } from './relay.ts';

/** Options of `createMessenger`. */
export interface MessengerOptions extends Pick<OpenOptions, 'onError'> {
  /** Carries the messages; closed with the messenger. With `sealTransport` of `@grp/link` nobody else can read them. */
  readonly transport: Transport | RefusingTransport;
  /** Opens connections to the tracker. Not closed with the messenger. */
  readonly streams: Pick<Streams, 'dial'>;
  /** `host:port` of the tracker. */
  readonly tracker: string;
  /** The name that other members see. */
  readonly nick: string;
  /** The address for other members (default: the address of the transport). */
  readonly address?: string | undefined;
  readonly crypto: TrackerCrypto;
  /** Default: a new key for each messenger. */
  readonly signer?: Signer | undefined;
  /** The public key of the tracker, 32 bytes. Trackers with another key are rejected. */
  readonly trackerKey?: Uint8Array | undefined;
  /** The token from an earlier `reserve`. */
  readonly nickToken?: string | undefined;
  /** Reserves the nick for this key, for 30 days after its last use. */
  readonly reserve?: boolean | undefined;
  /** True: if a connected member with the same key has the nick, this one is refused. Default: this one takes the nick. */
  readonly yields?: boolean | undefined;
  /** Whether this member creates its groups again if the tracker has lost them (default true). */
  readonly recreate?: boolean | undefined;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  readonly logger?: Logger | undefined;
  /** Calls back at the end of this turn of the event loop: `setImmediate` in Node. */
  readonly defer?: ((callback: () => void) => void) | undefined;
  readonly config?: Partial<MessengerConfig> | undefined;
  /** Settings of the connection to the tracker: `trackerClientConfig`. */
  readonly trackerConfig?: Partial<TrackerClientConfig> | undefined;
}

/** The same, for messages that are values. They are sent as text, so that people in the group can read them. */
export interface TypedMessengerOptions extends MessengerOptions {
  /** Turns messages into bytes of text (UTF-8) and back: `jsonCodec` of `@grp/core`, or one of your own. */
  readonly codec: Codec;
}

const checks: OptionChecks<TypedMessengerOptions> = {
  ...commonChecks,
  transport: required(is.objectWith('send', 'onReceive', 'close')),
  streams: required(is.objectWith('dial')),
  address: is.string,
  crypto: required(is.objectWith('signer', 'verify', 'digest')),
  signer: is.objectWith('sign'),
  defer: is.function,
};

/** The rest of `...network`, which a program may pass along with `transport` and `streams`. */
const networkChecks = { meter: is.anything, self: is.anything, bound: is.anything, close: is.anything };

/** The longest time to tell the tracker that this member leaves. */
const goodbyeMs = 100;
const linkCloseMs = 50;
/**
 * Longer than a full datagram needs at 32 kbit/s. Without this wait, a link fills a slow network with copies, and nothing new
 * arrives for longer than `silentMs`.
 */
const burstWaitMs = 400;
const reportGroupsMax = 16;
const pastMax = 256;
/** The largest view of `@grp/ordering`. The tracker refuses further members of a group that a messenger has created. */
const membersMax = 256;
/** The address may differ for each peer, so changes are reported only this often. */
const seenEveryMs = 5_000;

/**
 * Creates a messenger. It does nothing before `start()`.
 * @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID, TRACKER_NICK_INVALID
 * @example
 * const ann = createMessenger({ ...network, tracker, nick: 'ann', crypto: nodeCrypto(), defer: setImmediate });
 * ann.on('message', ({ from, text }) => console.log(`${from}: ${text}`));
 * await ann.start();
 * await ann.join('tea', { order: 'total' });
 * ann.send('tea', 'hello');
 */
export function createMessenger(options: MessengerOptions): Messenger;
/** With a codec, messages are values. */
export function createMessenger<Message>(options: TypedMessengerOptions): Messenger<Message>;
export function createMessenger(options: MessengerOptions & Partial<TypedMessengerOptions>): Messenger {
  return new MessengerNode(checkOptions('createMessenger', options, { ...checks, ...networkChecks })) as Messenger;
}

class MessengerNode implements Messenger<unknown> {
  readonly nick: string;
  readonly tracker: TrackerClient;
  readonly #ending = new Ending();
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  readonly #report: Report;
  readonly #codec: Codec | undefined;
  readonly #shared: Shared;
  readonly #links: { readonly direct: LinkDriver; readonly relay: Links };
  readonly #relay: Relay;
  /** By folded name. */
  readonly #groups = new Map<string, GroupState>();
  readonly #ignored = new Set<string>();
  readonly #events: Events<MessengerEvent<unknown>>;
  readonly #startedAt: number;
  readonly #address: Address;
  /** The address from which members see this one, as last reported to the tracker, and the time of the report. */
  #seen: { readonly address: Address; readonly at: number } | undefined;
  /** The measurements of former groups. */
  readonly #past: GroupMetricsReport[] = [];
  /** The program has called `close`. After a failure, calls get the errors of the tracker's client. */
  #isStopped = false;

  constructor(options: MessengerOptions & Partial<TypedMessengerOptions>) {
    const { clock = systemClock(), random = systemRandom(), defer, crypto, nick, onError } = options;
    const logger = guardedLogger(options.logger);
    this.#report = reporterOf({ onError, logger }, 'messenger.listener');
    const { transport, signer = crypto.signer(randomBytes(random.fork('key'), 32)) } = options;
    const config = messengerConfig.resolve(options.config);
    this.nick = nick;
    this.#codec = options.codec;
    this.#startedAt = clock.now();
    this.#address = (options.address ?? transport.self) as Address;
    this.#events = new Events((cause) => this.#report(callbackError('A listener of the messenger', cause)), eventNames);
    const address = this.#address;
    const { streams, tracker, trackerKey, nickToken, reserve, yields, recreate, trackerConfig } = options;
    const identity = { nick, address, signer, trackerKey, nickToken, reserve, yields, recreate };
    const ports = { streams, tracker, crypto, clock, random, logger, onError };
    this.tracker = createTrackerClient({ ...identity, ...ports, enforcesModeration: true, config: trackerConfig });
    this.#relay = new Relay(this.tracker, clock, (peer) => this.#sharedGroup(peer));
    const link = { clock, logger, ...(defer && { defer }) };
    this.#links = {
      // A member with a new port says hello again. That way it learns its new address, and tells the tracker.
      direct: new LinkDriver({
        ...link,
        transport,
        config: { closeMs: linkCloseMs },
        burstWaitMs,
        followsPorts: false,
        random: random.fork('link'),
      }),
      relay: createLinks({
        ...link,
        transport: this.#relay,
        config: { closeMs: linkCloseMs, ...relayLinkSettings },
        random: random.fork('relay'),
      }),
    };
    const refusals = new Refusals();
    const channels = new Channels({
      links: this.#links,
      signer,
      crypto,
      clock,
      random: random.fork('nonce'),
      config,
      refusals,
      door: (group) => this.#groups.get(group)?.door,
      onSeen: (seen) => this.#onSeen(seen),
    });
    this.#shared = {
      tracker: this.tracker,
      trackerAddress: tracker,
      channels,
      refusals,
      signer,
      crypto,
      clock,
      random,
      logger,
      onError,
      config,
      defer,
      flush: () => this.#links.direct.flush(),
      paceAcks: () => this.#paceAcks(),
      emit: (event) =>
        this.#events.emit(event.type === 'message' ? withValue(this.#codec, event, this.#report) : event),
      isIgnored: (name) => this.#ignored.size > 0 && this.#ignored.has(foldName(name)),
    };
    this.tracker.on((event) => this.#onTracker(event));
    // A messenger cannot work once its client has failed permanently.
    this.tracker.closed.then((error) => error && this.#ending.end(() => this.#stop({}), error)).catch(() => {});
  }

  start(options?: RequestOptions): Promise<void> {
    return namingCaller(options, () => this.#start(options));
  }

  async #start(options?: RequestOptions): Promise<void> {
    this.#checkRunning();
    const { motd, observed } = await this.tracker.start(options);
    if (isLoopbackAddress(this.#address) && !isLoopbackAddress(observed)) {
      const text = `other hosts cannot reach ${this.#address}, so their messages need the tracker: listen on 0.0.0.0`;
      this.#events.emit({ type: 'trouble', group: '', code: 'MESSENGER_LOOPBACK', text });
    }
    this.#announceObserved(observed);
    if (motd !== '') this.#events.emit({ type: 'motd', text: motd });
  }

  join(group: string, given?: JoinOptions): Promise<ShownGroup> {
    return namingCaller(given, () => this.#join(group, given));
  }

  async #join(group: string, given?: JoinOptions): Promise<ShownGroup> {
    this.#checkRunning();
    checkValue('messenger.join', 'the group', group, is.string);
    const {
      create = true,
      key,
      order,
      ...options
    } = checkOptions<JoinOptions>('messenger.join', given, joinChecks, { meant: { password: 'key' } });
    if (this.#groups.has(foldName(group))) throw messengerError('MESSENGER_JOINED', { context: { group } });
    const wishes = {
      create,
      limit: membersMax,
      ...(key !== undefined && { key }),
      ...(order === 'isis' ? { order: 'total' as const, isis: true } : order !== undefined && { order }),
    };
    await this.tracker.join(group, { ...wishes, ...options });
    this.#checkRunning();
    const joined = this.tracker.group(group);
    if (joined === undefined) throw messengerError('MESSENGER_NOT_JOINED', { context: { group } }); // removed again
    const state = this.#open(joined);
    groups.setView(state);
    if (key !== undefined && joined.info.access === 'open') {
      const text = 'this channel has no key, so anybody can join and read it';
      this.#events.emit({ type: 'trouble', group: state.group, code: 'MESSENGER_NO_KEY', text });
    }
    return groups.stateOf(state);
  }

  leave(name: string, reason?: string, options?: RequestOptions): Promise<void> {
    return namingCaller(options, () => this.#leave(name, reason, options));
  }

  async #leave(name: string, reason?: string, options?: RequestOptions): Promise<void> {
    const state = this.#find('messenger.leave', name);
    const wait = checkOptions('messenger.leave', options, waitChecks);
    wait.signal?.throwIfAborted();
    const { group } = state;
    await settlesWithin(this.#shared.clock, groups.settled(state), { ms: linkCloseMs });
    await this.#reportMetrics([state]);
    try {
      await this.tracker.request('leave', { group, ...(reason !== undefined && { reason }) }, wait);
    } finally {
      // The client is out of the group once it has taken the command, even without a response.
      if (this.tracker.group(group) === undefined) this.#end(state);
    }
  }

  send(group: string, message: unknown): void {
    this.#checkRunning();
    groups.sendText(this.#find('messenger.send', group), encodeText(this.#codec, message));
  }

  groups(): readonly ShownGroup[] {
    return [...this.#groups.values()].map((group) => groups.stateOf(group));
  }

  group(name: string): GroupView<unknown> {
    const view = groups.viewOf(this.#find('messenger.group', name));
    return { ...view, history: view.history.map((message) => withValue(this.#codec, message)) };
  }

  ignore(nick: string, isIgnored: boolean): void {
    checkValue('messenger.ignore', 'the nick', nick, is.string);
    if (checkValue('messenger.ignore', 'isIgnored', isIgnored, is.flag)) this.#ignored.add(foldName(nick));
    else this.#ignored.delete(foldName(nick));
  }

  metrics(): MessengerMetrics {
    const current = [...this.#groups.values()].map((group) => groups.metricsOf(group));
    return {
      nick: this.nick,
      durationMs: this.#shared.clock.now() - this.#startedAt,
      groups: [...this.#past, ...current],
      refused: this.#shared.refusals.toJSON(),
    };
  }

  on<Name extends EventName<MessengerEvent<unknown>>>(
    name: Name,
    listener: (event: EventNamed<MessengerEvent<unknown>, Name>) => void,
  ): Cancel;
  on(listener: (event: MessengerEvent<unknown>) => void): Cancel;
  on(first: unknown, second?: unknown): Cancel {
    return this.#events.on(first as never, second as never);
  }

  events(options?: IterateOptions): AsyncIterableIterator<MessengerEvent<unknown>> {
    return this.#events.iterate(options);
  }

  async close(options?: StopOptions): Promise<void> {
    const checked = checkOptions('messenger.close', options, closeChecks);
    this.#isStopped = true;
    await this.#ending.end(() => this.#stop(checked));
  }

  stop(options?: StopOptions): Promise<void> {
    return this.close(options);
  }

  async #stop({ reason = '', drainMs = linkCloseMs }: StopOptions): Promise<void> {
    const all = [...this.#groups.values()];
    await settlesWithin(this.#shared.clock, Promise.all(all.map((group) => groups.settled(group))), { ms: drainMs });
    await this.#reportMetrics(all);
    await this.tracker.close({ reason, timeoutMs: goodbyeMs });
    for (const group of all) this.#end(group);
    await Promise.all([this.#links.direct.close(), this.#links.relay.close()]);
    this.#events.close();
  }

  /** Reports the measurements while the tracker still knows this member. Does not wait for a lost tracker. */
  async #reportMetrics(all: readonly GroupState[]): Promise<void> {
    if (this.tracker.state !== 'ready') return;
    const reports = all.map((group) => groups.reportOf(group));
    while (reports.length > 0) {
      const part = reports.splice(0, reportGroupsMax);
      await this.tracker.request('report', { groups: part }, { timeoutMs: goodbyeMs }).catch(() => {});
    }
  }

  #onTracker(event: TrackerEvent): void {
    switch (event.type) {
      case 'view': {
        const joined = this.tracker.group(event.group);
        // Before the response to a join, the order of the group is not known. `join` sets the view later.
        if (joined !== undefined) groups.setView(this.#open(joined), event);
        return;
      }
      case 'member': {
        const group = this.#groups.get(foldName(event.group));
        if (group !== undefined) groups.membersChanged(group);
        return this.#events.emit(event);
      }
      case 'removed':
        return this.#onRemoved(event);
      case 'relay':
        return this.#relay.receive(event.from, event.payload);
      case 'lost':
        for (const group of this.#groups.values()) groups.trackerChanged(group, false);
        return this.#events.emit({ type: 'tracker', state: 'lost', reason: event.reason });
      case 'back':
        return this.#onBack(event);
      case 'policy':
        this.#onSettings(event.info);
        return this.#events.emit(event);
      case 'topic':
      case 'invite':
      case 'motd':
        return this.#events.emit(event);
      case 'refused':
      case 'fault': {
        const { error } = event;
        const code = 'code' in error ? error.code : 'MESSENGER_TRACKER';
        return this.#events.emit({ type: 'trouble', group: '', code, text: error.message });
      }
      case 'ticket':
      case 'message':
    }
  }

  #onBack({ session, isResumed }: Extract<TrackerEvent, { type: 'back' }>): void {
    for (const group of Array.from(this.#groups.values())) {
      if (group.self === session.id) groups.trackerChanged(group, true);
      else this.#renew(group);
    }
    if (!isResumed) this.#seen = undefined;
    this.#announceObserved(session.observed);
    const reason = isResumed ? '' : 'under a new session: the old one was gone';
    this.#events.emit({ type: 'tracker', state: 'back', reason });
  }

  /**
   * A member behind a network address translation learns its address from the members that it reaches. The tracker tells it to the
   * others, which then try this address, too. The tracker accepts only addresses of the member's own host.
   */
  #paceAcks(): void {
    const sizes = [...this.#groups.values()].map(({ peers }) => peers.size);
    LinkDriver.expectPeers(this.#links.direct, Math.max(0, ...sizes));
  }

  #onSeen(address: Address): void {
    const now = this.#shared.clock.now();
    const isKnown = address === this.#address || isLoopbackAddress(address) || address === this.#seen?.address;
    const isSoon = this.#seen !== undefined && now - this.#seen.at < seenEveryMs;
    if (isKnown || isSoon || this.tracker.state !== 'ready' || tryParseAddress(address) === undefined) return;
    this.#announce(address, now);
  }

  /** The host that the tracker sees, with the own port, is a second guess until a member reports the real source. */
  #announceObserved(observed: Address): void {
    const [own, seen] = [tryParseAddress(this.#address), tryParseAddress(observed)];
    if (own === undefined || seen === undefined || own.host === seen.host) return;
    if (tryParseAddress(this.#seen?.address ?? '')?.host === seen.host) return;
    if (!isLoopbackAddress(this.#address) && !isLoopbackAddress(observed)) {
      this.#announce(formatAddress(seen.host, own.port), -Infinity);
    }
  }

  #announce(address: Address, at: number): void {
    this.#seen = { address, at };
    this.tracker.request('address', { reflexive: address }, { timeoutMs: seenEveryMs }).catch(() => {
      // without this address, members reach it through the tracker
    });
  }

  /** Somebody may have created the group again, with another spelling or order. The tracker says so before the view. */
  #onSettings({ group: name, order, isis = false }: GroupInfo): void {
    const group = this.#groups.get(foldName(name));
    if (group === undefined || (group.group === name && group.order === order && group.isIsis === isis)) return;

    this.#renew(group);
    // A tracker up to 0.5.0 sends the view first.
    const joined = this.tracker.group(name);
    if (joined?.view.members.some(({ id }) => id === group.self) === true) groups.setView(this.#open(joined));
  }

  /** Replaces the state of a group by one that waits for a view. Its history stays, but unsent messages are lost. */
  #renew(group: GroupState): void {
    group.past.hasGap ||= group.installed > 0;
    this.#groups.delete(group.folded);
    const unsettled = groups.closeGroup(group);
    const joined = this.tracker.group(group.group);
    if (joined !== undefined) this.#open(joined, group.past);
    groups.reportUnknownFate(group, unsettled);
  }

  #onRemoved({ group: name, reason, by, text }: Extract<TrackerEvent, { type: 'removed' }>): void {
    const group = this.#groups.get(foldName(name));
    if (group !== undefined) this.#end(group);
    const said = [by === '' ? '' : `by ${by}`, text].filter((part) => part !== '').join(': ');
    this.#events.emit({ type: 'removed', group: name, reason, text: said });
  }

  #open(joined: JoinedGroup, past?: Past): GroupState {
    const folded = foldName(joined.info.group);
    const self = this.tracker.session?.id ?? ('' as NodeId);
    const group = this.#groups.get(folded) ?? groups.openGroup(this.#shared, joined, self, past);
    this.#groups.set(folded, group);
    return group;
  }

  #end(group: GroupState): void {
    if (this.#groups.get(group.folded) !== group) return;
    this.#groups.delete(group.folded);
    this.#past.push(groups.metricsOf(group));
    if (this.#past.length > pastMax) this.#past.shift();
    groups.reportUnknownFate(group, groups.closeGroup(group));
  }

  #find(call: string, name: string): GroupState {
    checkValue(call, 'the group', name, is.string);
    const group = this.#groups.get(name) ?? this.#groups.get(foldName(name));
    if (group === undefined) throw messengerError('MESSENGER_NOT_JOINED', { context: { group: name } });
    return group;
  }

  #sharedGroup(peer: NodeId): string | undefined {
    const isIn = (name: string): boolean =>
      this.tracker.group(name)?.view.members.some(({ id }) => id === peer) === true;
    return [...this.#groups.values()].find(({ group }) => isIn(group))?.group;
  }

  #checkRunning(): void {
    if (this.#isStopped) throw messengerError('MESSENGER_STOPPED');
  }
}

const textCheck = { ...is.string, wanted: 'a string, unless the messenger has a codec' };

/**
 * Without a codec, the message is a text, which is made safe to print. An encoded value stays as it is.
 * @throws GrpError MESSENGER_CODEC_BINARY, and what the codec throws
 */
export function encodeText(codec: Codec | undefined, message: unknown): string {
  if (codec === undefined) {
    checkValue('messenger.send', 'the message', message, textCheck);
    return safeText(message as string, Number.MAX_SAFE_INTEGER / 4).trimEnd();
  }
  const bytes = callNow('codec.encode', () => codec.encode(message));
  checkValue('messenger.send', 'the result of codec.encode', bytes, is.bytes);
  const text = fromUtf8(bytes);
  if (text === undefined) throw messengerError('MESSENGER_CODEC_BINARY');
  return text;
}

/** Returns a copy for the program, with the value of its text. Without one, a person wrote it, or a program with another codec. */
export function withValue(codec: Codec | undefined, kept: KeptMessage, report?: Report): ChatMessage<unknown> {
  const { original = kept.text, ...message } = kept;
  if (codec === undefined) return message;
  try {
    return { ...message, value: callNow('codec.decode', () => codec.decode(utf8(original))) };
  } catch (cause) {
    // A codec must at least read what it has written.
    if (message.isOwn) report?.(callbackError('codec.decode of an own message', cause));
    return message;
  }
}
