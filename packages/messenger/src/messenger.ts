// Implements `Messenger` on top of a given transport. open.ts wraps it with real sockets.
//
// `MessengerNode` owns the parts that all groups share:
// - The tracker client. The tracker is the server that admits members to groups and publishes each group's "views",
//   which are numbered member lists.
// - Two "links", which make datagrams reliable: one directly over the transport, and one relayed by the tracker.
// - `Channels` (channels.ts), which authenticates the other members ("peers") on both links.
// - `PublicAddress` (public-address.ts), which tells the tracker this member's address if it is behind a NAT.
//
// It keeps a `GroupState` for each joined group, and forwards the application's calls and the tracker's events to the
// functions in group-session.ts.
//
// The groups keep working while the tracker is unreachable. If the client reconnects with a new session, this member
// has a new id, and the state of each group is replaced (`#renew`). The messenger ends when the application calls
// `close`, or when the tracker client fails permanently.
import {
  systemClock,
  systemRandom,
  type Address,
  type Cancel,
  type Clock,
  type Codec,
  type EventName,
  type EventNamed,
  type IterateOptions,
  type Keyring,
  type Logger,
  type NodeId,
  type OpenOptions,
  type Random,
  type Streams,
  type Transport,
  type Report,
} from '@grp/core';
import {
  Events,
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
  secret,
  settlesWithin,
  waitChecks,
  type OptionChecks,
  fromUtf8,
  utf8,
} from '@grp/core/internal';
import {
  createLinks,
  type Links,
  type RefusingTransport,
  LinkDriver,
  protocolVersion,
  sealTransport,
} from '@grp/link/internal';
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
  foldName,
  randomBytes,
} from '@grp/tracker/internal';
import { isLoopbackAddress } from './addresses.ts';
import { joinWithAny, passwordsOf } from './admission.ts';
import type {
  ChatMessage,
  GroupMetricsReport,
  GroupState as PublicGroupState,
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
import { PublicAddress } from './public-address.ts';
import { Relay, relayLinkSettings } from './relay.ts';

/** Options of `createMessenger`. */
export interface MessengerOptions extends Pick<OpenOptions, 'onError'> {
  /** Carries the messages, and is closed with the messenger. */
  readonly transport: Transport | RefusingTransport;
  /**
   * The members' shared keys. They encrypt and authenticate everything that members send each other, both over
   * `transport` and through the tracker, so that somebody without a key can neither read nor write. A group that this
   * member creates admits only people with the key.
   */
  readonly keyring?: Keyring | undefined;
  /** Leaves the groups that this member creates open, even if it has a `keyring` (default false). */
  readonly insecure?: boolean | undefined;
  /** Opens connections to the tracker. Not closed with the messenger. */
  readonly streams: Pick<Streams, 'dial'>;
  /** `host:port` of the tracker. */
  readonly tracker: string;
  /** The name that other members see. */
  readonly nick: string;
  /** The address at which other members can reach this one (default: the address of the transport). */
  readonly address?: string | undefined;
  /** Signs, verifies and hashes. Under Node.js, use `nodeCrypto()` of `@grp/tracker`. */
  readonly crypto: TrackerCrypto;
  /** Signs with this member's secret key. By default, each messenger generates a new key. */
  readonly signer?: Signer | undefined;
  /** The public key of the tracker, 32 bytes. Trackers with another key are rejected. */
  readonly trackerKey?: Uint8Array | undefined;
  /** The token from an earlier `reserve`. It lets a member with a different key use the reserved nick. */
  readonly nickToken?: string | undefined;
  /** Reserves the nick for this key, for 30 days after its last use. */
  readonly reserve?: boolean | undefined;
  /**
   * Decides what happens if a connected member with the same key already has the nick. If true, this member is refused.
   * By default, it takes the nick over.
   */
  readonly yields?: boolean | undefined;
  /** Whether this member recreates its groups if the tracker has lost them (default true). */
  readonly recreate?: boolean | undefined;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  readonly logger?: Logger | undefined;
  /** Calls back at the end of this turn of the event loop: `setImmediate` in Node. */
  readonly defer?: ((callback: () => void) => void) | undefined;
  readonly config?: Partial<MessengerConfig> | undefined;
  /** Settings for the connection to the tracker. See `trackerClientConfig`. */
  readonly trackerConfig?: Partial<TrackerClientConfig> | undefined;
}

/**
 * Options of `createMessenger` for messages that are values. The values are sent as text, so that people in the group
 * can read them.
 */
export interface TypedMessengerOptions extends MessengerOptions {
  /** Converts messages to UTF-8 text and back. Use `jsonCodec` of `@grp/core`, or your own codec. */
  readonly codec: Codec;
}

const checks: OptionChecks<TypedMessengerOptions> = {
  ...commonChecks,
  transport: required(is.objectWith('send', 'onReceive', 'close')),
  keyring: secret(is.objectWith('seal', 'open')),
  insecure: is.boolean,
  streams: required(is.objectWith('dial')),
  address: is.string,
  crypto: required(is.objectWith('signer', 'verify', 'digest')),
  signer: is.objectWith('sign'),
  defer: is.function,
};

/** Applications may spread a whole network object into the options. Its other properties are accepted and ignored. */
const networkChecks = { meter: is.anything, self: is.anything, bound: is.anything, close: is.anything };

/** The timeout for each request that this member sends as it leaves: the metrics report, and the final goodbye. */
const goodbyeMs = 100;
/** How long to wait for outstanding acknowledgements when leaving a group or closing a link. */
const linkCloseMs = 50;
/**
 * The minimum wait before the link retransmits a whole burst. It exceeds the time that a full datagram takes at 32
 * kbit/s. Without it, the link fills a slow network with copies, and nothing new arrives for longer than `silentMs`.
 */
const burstWaitMs = 400;
/** `#meetOldest` waits this many times `silentMs`, after the first of which a different key can be noticed. */
const meetingFactor = 2;
const meetingPollMs = 20;
/** The maximum number of groups in one metrics report to the tracker. */
const reportGroupsMax = 16;
/** How many groups keep their final metrics after this member has left them. */
const formerMetricsMax = 256;
/**
 * The largest view that `@grp/ordering` supports. A messenger sets it as the member limit of the groups that it
 * creates, so that the tracker refuses further members.
 */
const membersMax = 256;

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
/** Creates a messenger whose messages are values, which `options.codec` encodes. */
export function createMessenger<Message>(options: TypedMessengerOptions): Messenger<Message>;
export function createMessenger(options: MessengerOptions & Partial<TypedMessengerOptions>): Messenger {
  return new MessengerNode(checkOptions('createMessenger', options, { ...checks, ...networkChecks })) as Messenger;
}

interface MessengerLinks {
  readonly direct: LinkDriver;
  readonly relay: Links;
}

class MessengerNode implements Messenger<unknown> {
  readonly nick: string;
  readonly tracker: TrackerClient;
  /** Makes sure that the messenger shuts down only once, and provides `closed`. */
  readonly #ending = new Ending();
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  /** Logs an error of an application's callback, and passes it to `onError` or else emits it as a process warning. */
  readonly #reportError: Report;
  readonly #codec: Codec | undefined;
  readonly #shared: Shared;
  readonly #links: MessengerLinks;
  readonly #relay: Relay;
  readonly #secrecy: Pick<MessengerOptions, 'keyring' | 'insecure'>;
  /** The joined groups, by folded (normalized) name. */
  readonly #groups = new Map<string, GroupState>();
  /** The folded nicks whose messages are hidden. */
  readonly #ignored = new Set<string>();
  readonly #events: Events<MessengerEvent<unknown>>;
  readonly #startedAt: number;
  /** The address that this member registers with the tracker. */
  readonly #address: Address;
  readonly #publicAddress: PublicAddress;
  /** The final metrics of the groups that this member has left. */
  readonly #formerMetrics: GroupMetricsReport[] = [];
  /**
   * True once the application has called `close`. It stays false if the messenger ends because the tracker client has
   * failed, so that `start` and `join` then fail in the tracker client, and not with MESSENGER_STOPPED.
   */
  #isStopped = false;

  constructor(options: MessengerOptions & Partial<TypedMessengerOptions>) {
    const { clock = systemClock(), random = systemRandom(), defer, crypto, nick, onError } = options;
    const logger = guardedLogger(options.logger);
    this.#reportError = reporterOf({ onError, logger }, 'messenger.listener');
    const { transport, keyring, signer = crypto.signer(randomBytes(random.fork('key'), 32)) } = options;
    const config = messengerConfig.resolve(options.config);
    this.nick = nick;
    this.#codec = options.codec;
    this.#startedAt = clock.now();
    this.#address = (options.address ?? transport.self) as Address;
    const onListenerError = (cause: unknown) => this.#reportError(callbackError('A listener of the messenger', cause));
    this.#events = new Events(onListenerError, eventNames);

    // Create the tracker client, and the two links.
    const address = this.#address;
    const { streams, tracker, trackerKey, nickToken, reserve, yields, recreate, trackerConfig } = options;
    const identity = { nick, address, signer, trackerKey, nickToken, reserve, yields, recreate };
    const ports = { streams, tracker, crypto, clock, random, logger, onError };
    this.tracker = createTrackerClient({ ...identity, ...ports, enforcesModeration: true, config: trackerConfig });
    this.#relay = new Relay(this.tracker, clock, (peer) => this.#sharedGroup(peer));
    this.#publicAddress = new PublicAddress(address, this.tracker, clock);
    this.#secrecy = { keyring, insecure: options.insecure };
    this.#links = this.#openLinks({ transport, keyring, defer }, { clock, logger, random });

    // Create what the groups share.
    const refusals = new Refusals();
    const channels = new Channels({
      links: this.#links,
      signer,
      crypto,
      clock,
      random: random.fork('nonce'),
      config,
      refusals,
      handlersOf: (group) => this.#groups.get(group)?.handlers,
      onSeen: (seen) => this.#publicAddress.onSeenByPeer(seen),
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
        this.#events.emit(event.type === 'message' ? withValue(this.#codec, event, this.#reportError) : event),
      isIgnored: (name) => this.#ignored.size > 0 && this.#ignored.has(foldName(name)),
    };

    this.tracker.on((event) => this.#onTracker(event));
    // A messenger cannot work once its client has failed permanently.
    this.tracker.closed.then((error) => error && this.#ending.end(() => this.#stop({}), error)).catch(() => {});
  }

  #openLinks(
    { transport, keyring, defer }: Pick<MessengerOptions, 'transport' | 'keyring' | 'defer'>,
    { clock, logger, random }: Pick<Shared, 'clock' | 'logger' | 'random'>,
  ): MessengerLinks {
    const link = { clock, logger, ...(defer && { defer }) };
    return {
      // `followsPorts` is off, so a member whose port changes has to repeat the handshake. That is how it learns its
      // new public address, which it then reports to the tracker.
      direct: new LinkDriver({
        ...link,
        transport: sealed(transport, keyring),
        config: { closeMs: linkCloseMs },
        burstWaitMs,
        followsPorts: false,
        random: random.fork('link'),
      }),
      relay: createLinks({
        ...link,
        transport: sealed(this.#relay, keyring, (from) => this.#onOtherKey(from as string as NodeId)),
        config: { closeMs: linkCloseMs, ...relayLinkSettings },
        random: random.fork('relay'),
      }),
    };
  }

  start(options?: RequestOptions): Promise<void> {
    // Here and below, `namingCaller` adds the functions that await the call to the stack of an error.
    return namingCaller(options, () => this.#start(options));
  }

  async #start(options?: RequestOptions): Promise<void> {
    this.#checkRunning();
    // `motd` is the message of the day, and `observed` is the address from which the tracker sees this member.
    const { motd, observed } = await this.tracker.start(options);
    if (isLoopbackAddress(this.#address) && !isLoopbackAddress(observed)) {
      const text = `other hosts cannot reach ${this.#address}, so their messages need the tracker: listen on 0.0.0.0`;
      this.#events.emit({ type: 'trouble', group: '', code: 'MESSENGER_LOOPBACK', text });
    }
    this.#publicAddress.onSeenByTracker(observed);
    if (motd !== '') this.#events.emit({ type: 'motd', text: motd });
  }

  join(group: string, given?: JoinOptions): Promise<PublicGroupState> {
    return namingCaller(given, () => this.#join(group, given));
  }

  async #join(group: string, joinOptions?: JoinOptions): Promise<PublicGroupState> {
    this.#checkRunning();
    checkValue('messenger.join', 'the group', group, is.string);
    const {
      create = true,
      key,
      order,
      ...options
    } = checkOptions<JoinOptions>('messenger.join', joinOptions, joinChecks, { meant: { password: 'key' } });
    if (this.#groups.has(foldName(group))) throw messengerError('MESSENGER_JOINED', { context: { group } });

    const { keyring, insecure } = this.#secrecy;
    // For the tracker, `isis` (total order without a sequencer) is the order `total` with a flag.
    const groupOptions = {
      create,
      limit: membersMax,
      ...(key === undefined && insecure === true && { access: 'open' as const }),
      ...(order === 'isis' ? { order: 'total' as const, isis: true } : order !== undefined && { order }),
    };
    const join = (password?: string): Promise<unknown> =>
      this.tracker.join(group, { ...groupOptions, ...(password !== undefined && { key: password }), ...options });
    if (key !== undefined) await join(key);
    else await joinWithAny(keyring === undefined ? [] : passwordsOf(keyring, group, this.#shared.crypto), join);
    this.#checkRunning();
    const joined = this.tracker.group(group);
    // This member may have been removed again immediately after the join.
    if (joined === undefined) throw messengerError('MESSENGER_NOT_JOINED', { context: { group } });

    const state = this.#getOrOpenGroup(joined);
    groups.setView(state);
    if (key !== undefined && joined.info.access === 'open') {
      const text = 'this channel has no key, so anybody can join and read it';
      this.#events.emit({ type: 'trouble', group: state.group, code: 'MESSENGER_NO_KEY', text });
    }
    // Unless the tracker has checked the derived password, only the members can show whether they have the same key.
    const isChecked = key === undefined && joined.info.access === 'key';
    if (keyring !== undefined && !isChecked) await this.#meetOldest(state);
    return groups.stateOf(state);
  }

  /**
   * Waits until this member has a path to the group's oldest member, or has given that member a fair chance.
   * @throws GrpError MESSENGER_OTHER_KEY if it has left again, because that member does not have the same key
   */
  async #meetOldest(state: GroupState): Promise<void> {
    const { clock, config } = this.#shared;
    const oldest = state.peers.get(this.tracker.group(state.group)?.view.members[0]?.id ?? state.self);
    if (oldest === undefined) return;
    const isSettled = (): boolean => state.isClosed || oldest.path !== 'none' || !state.peers.has(oldest.id);
    const until = clock.now() + meetingFactor * config.silentMs;
    while (!isSettled() && clock.now() < until) {
      await new Promise<void>((resolve) => clock.wakeAt(clock.now() + meetingPollMs, resolve));
    }
    if (state.isClosed && oldest.hasOtherKey) {
      throw messengerError('MESSENGER_OTHER_KEY', { context: { group: state.group } });
    }
  }

  leave(name: string, reason?: string, options?: RequestOptions): Promise<void> {
    return namingCaller(options, () => this.#leave(name, reason, options));
  }

  async #leave(name: string, reason?: string, options?: RequestOptions): Promise<void> {
    const state = this.#requireGroup('messenger.leave', name);
    const wait = checkOptions('messenger.leave', options, waitChecks);
    wait.signal?.throwIfAborted();
    const { group } = state;

    // Wait briefly until all members have acknowledged this member's messages.
    await settlesWithin(this.#shared.clock, groups.settled(state), { ms: linkCloseMs });
    await this.#reportMetrics([state]);
    try {
      await this.tracker.request('leave', { group, ...(reason !== undefined && { reason }) }, wait);
    } finally {
      // The tracker client leaves the group as soon as it accepts the command, even if the tracker never responds.
      if (this.tracker.group(group) === undefined) this.#endGroup(state);
    }
  }

  send(group: string, message: unknown): void {
    this.#checkRunning();
    groups.sendText(this.#requireGroup('messenger.send', group), encodeText(this.#codec, message));
  }

  groups(): readonly PublicGroupState[] {
    return [...this.#groups.values()].map((group) => groups.stateOf(group));
  }

  group(name: string): GroupView<unknown> {
    const view = groups.viewOf(this.#requireGroup('messenger.group', name));
    return { ...view, history: view.history.map((message) => withValue(this.#codec, message)) };
  }

  ignore(nick: string, isIgnored: boolean): void {
    checkValue('messenger.ignore', 'the nick', nick, is.string);
    if (checkValue('messenger.ignore', 'isIgnored', isIgnored, is.boolean)) this.#ignored.add(foldName(nick));
    else this.#ignored.delete(foldName(nick));
  }

  metrics(): MessengerMetrics {
    const current = [...this.#groups.values()].map((group) => groups.metricsOf(group));
    return {
      nick: this.nick,
      durationMs: this.#shared.clock.now() - this.#startedAt,
      groups: [...this.#formerMetrics, ...current],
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

  /** Shuts down. It first waits up to `drainMs` until all members have acknowledged this member's messages. */
  async #stop({ reason = '', drainMs = linkCloseMs }: StopOptions): Promise<void> {
    const all = [...this.#groups.values()];
    await settlesWithin(this.#shared.clock, Promise.all(all.map((group) => groups.settled(group))), { ms: drainMs });
    await this.#reportMetrics(all);
    await this.tracker.close({ reason, timeoutMs: goodbyeMs });
    for (const group of all) this.#endGroup(group);
    await Promise.all([this.#links.direct.close(), this.#links.relay.close()]);
    this.#events.close();
  }

  /**
   * Sends the groups' metrics to the tracker, and ignores failures. Call it before leaving, while the tracker still
   * knows this member. Does nothing if the tracker is unreachable.
   */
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
        // A view can arrive before the response to `join`, when the group's order is still unknown. `#join` sets the
        // view in that case.
        if (joined !== undefined) groups.setView(this.#getOrOpenGroup(joined), event);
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
        // A plain packet begins with the link's version, and a sealed one with a random nonce.
        if (this.#secrecy.keyring === undefined && event.payload[0] !== protocolVersion) {
          return this.#onOtherKey(event.from);
        }
        return this.#relay.receive(event.from, event.payload);
      case 'lost':
        for (const group of this.#groups.values()) groups.trackerChanged(group, { isThere: false });
        return this.#events.emit({ type: 'tracker', state: 'lost', reason: event.reason });
      case 'back':
        return this.#onReconnected(event);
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
      case 'ticket': // A group reads its renewed proof of membership from the tracker client when it needs it.
      case 'message': // This kind of tracker client does not emit it.
    }
  }

  /**
   * Handles a reconnect to the tracker. With a new session, this member has a new id, so its groups must be renewed.
   */
  #onReconnected({ session, isResumed }: Extract<TrackerEvent, { type: 'back' }>): void {
    for (const group of Array.from(this.#groups.values())) {
      if (group.self === session.id) groups.trackerChanged(group, { isThere: true });
      else this.#renew(group);
    }
    if (!isResumed) this.#publicAddress.reset();
    this.#publicAddress.onSeenByTracker(session.observed);
    const reason = isResumed ? '' : 'under a new session: the old one was gone';
    this.#events.emit({ type: 'tracker', state: 'back', reason });
  }

  /**
   * Handles a relayed packet that is sealed with another key, or of which only one side expects sealing. Only the relay
   * shows this reliably, because the tracker vouches for the sender, whereas anybody can forge a datagram's address.
   *
   * A group cannot install a view with a member that the others can't talk to. The oldest member's key therefore counts
   * as the group's, and a newcomer without it leaves again. The other members only report the newcomer, once.
   */
  #onOtherKey(id: NodeId): void {
    const { clock, config } = this.#shared;
    for (const state of Array.from(this.#groups.values())) {
      const { group, installed } = state;
      const peer = state.peers.get(id);
      if (peer?.search === undefined) continue;
      // A peer that seals only its direct path is still usable, so wait until that path has had its chance.
      const isUnreachable = peer.path === 'none' && clock.now() - peer.search.startedAt >= config.silentMs;
      if (!isUnreachable || peer.hasOtherKey) continue;
      peer.hasOtherKey = true;
      if (installed === 0 && this.tracker.group(group)?.view.members[0]?.id === id) {
        // The tracker client gives up its membership even if the request fails.
        this.tracker.request('leave', { group, reason: "does not have the channel's encryption key" }).catch(() => {});
        this.#endGroup(state);
        this.#events.emit({ type: 'removed', group, reason: 'leave', text: 'its members use another encryption key' });
      } else {
        const text = `${peer.member.nick} does not use the same encryption key; the channel waits until one of you leaves`;
        this.#events.emit({ type: 'trouble', group, code: 'MESSENGER_OTHER_KEY', text });
      }
    }
  }

  /** Tells the direct link the size of the largest group. In a large group, the link delays and combines its acks. */
  #paceAcks(): void {
    const sizes = [...this.#groups.values()].map(({ peers }) => peers.size);
    LinkDriver.expectPeers(this.#links.direct, Math.max(0, ...sizes));
  }

  /**
   * Renews a group if somebody has recreated it with a different spelling or order. The tracker announces the new
   * settings before it sends the view.
   */
  #onSettings({ group: name, order, isis = false }: GroupInfo): void {
    const group = this.#groups.get(foldName(name));
    if (group === undefined || (group.group === name && group.order === order && group.isIsis === isis)) return;
    this.#renew(group);
  }

  /**
   * Replaces the state of a group with a new state that waits for a view. The history and the metrics are kept. Unsent
   * and unacknowledged messages are dropped, and reported as possibly lost.
   */
  #renew(group: GroupState): void {
    // If this member had installed a view, it may miss messages now. The new state will report that as MESSENGER_GAP.
    group.past.hasGap ||= group.installed > 0;
    this.#groups.delete(group.folded);
    const unsettled = groups.closeGroup(group);
    const joined = this.tracker.group(group.group);
    if (joined !== undefined) this.#getOrOpenGroup(joined, group.past);
    groups.reportUnknownFate(group, unsettled);
  }

  #onRemoved({ group: name, reason, by, text }: Extract<TrackerEvent, { type: 'removed' }>): void {
    const group = this.#groups.get(foldName(name));
    if (group !== undefined) this.#endGroup(group);
    const explanation = [by === '' ? '' : `by ${by}`, text].filter((part) => part !== '').join(': ');
    this.#events.emit({ type: 'removed', group: name, reason, text: explanation });
  }

  /** Returns the state of a group, and creates it if there is none. */
  #getOrOpenGroup(joined: JoinedGroup, past?: Past): GroupState {
    const folded = foldName(joined.info.group);
    const self = this.tracker.session?.id ?? ('' as NodeId);
    const group = this.#groups.get(folded) ?? groups.openGroup(this.#shared, joined, self, past);
    this.#groups.set(folded, group);
    return group;
  }

  /** Closes a group that this member is no longer in, unless its state has already been closed or replaced. */
  #endGroup(group: GroupState): void {
    if (this.#groups.get(group.folded) !== group) return;
    this.#groups.delete(group.folded);
    this.#formerMetrics.push(groups.metricsOf(group));
    if (this.#formerMetrics.length > formerMetricsMax) this.#formerMetrics.shift();
    groups.reportUnknownFate(group, groups.closeGroup(group));
  }

  /** Returns the state of a joined group, or throws. `call` names the public method, for the error message. */
  #requireGroup(call: string, name: string): GroupState {
    checkValue(call, 'the group', name, is.string);
    const group = this.#groups.get(name) ?? this.#groups.get(foldName(name));
    if (group === undefined) throw messengerError('MESSENGER_NOT_JOINED', { context: { group: name } });
    return group;
  }

  /** Returns a group that contains both this member and `peer`. The relay needs one to send to that peer. */
  #sharedGroup(peer: NodeId): string | undefined {
    const isIn = (name: string): boolean =>
      this.tracker.group(name)?.view.members.some(({ id }) => id === peer) === true;
    return [...this.#groups.values()].find(({ group }) => isIn(group))?.group;
  }

  #checkRunning(): void {
    if (this.#isStopped) throw messengerError('MESSENGER_STOPPED');
  }
}

/** Encrypts a transport if there is a keyring. `onUnopened` gets the sender of each datagram that no key opens. */
function sealed(
  transport: MessengerOptions['transport'],
  keyring: Keyring | undefined,
  onUnopened?: (from: Address) => void,
): MessengerOptions['transport'] {
  return keyring === undefined ? transport : sealTransport({ transport, keyring, ...(onUnopened && { onUnopened }) });
}

const textCheck = { ...is.string, wanted: 'a string, unless the messenger has a codec' };

/**
 * Converts a message to the text that is sent. Without a codec, the message must be a string, and is sanitized for
 * printing. The output of a codec is not altered.
 * @throws GrpError MESSENGER_CODEC_BINARY, and what the codec throws
 */
export function encodeText(codec: Codec | undefined, message: unknown): string {
  if (codec === undefined) {
    checkValue('messenger.send', 'the message', message, textCheck);
    // The length limit is effectively off, because `sendText` must reject a text that is too long, not truncate it.
    return safeText(message as string, Number.MAX_SAFE_INTEGER / 4).trimEnd();
  }
  const bytes = callNow('codec.encode', () => codec.encode(message));
  checkValue('messenger.send', 'the result of codec.encode', bytes, is.bytes);
  const text = fromUtf8(bytes);
  if (text === undefined) throw messengerError('MESSENGER_CODEC_BINARY');
  return text;
}

/**
 * Returns a copy of a message for the application, with its decoded `value` if there is a codec. A text that the codec
 * cannot decode is not an error, because it may come from a person or from a program with a different codec.
 * The codec gets `original`, which is the text as it was before it was sanitized for printing.
 */
export function withValue(codec: Codec | undefined, kept: KeptMessage, report?: Report): ChatMessage<unknown> {
  const { original = kept.text, ...message } = kept;
  if (codec === undefined) return message;
  try {
    return { ...message, value: callNow('codec.decode', () => codec.decode(utf8(original))) };
  } catch (cause) {
    // A codec that cannot decode its own output has a bug, so report that case.
    if (message.isOwn) report?.(callbackError('codec.decode of an own message', cause));
    return message;
  }
}
