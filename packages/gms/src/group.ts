// The group member that applications use. `createGroup` and `openGroup` (nodejs/open.ts) both return a `GroupNode`.
//
// The protocol itself is in `GroupMachine` (protocol/machine.ts, PROTOCOL.md), a deterministic machine that takes
// inputs and returns effects. `GroupNode` connects it to the world. It turns method calls, received messages and the
// failure detector's suspicions into inputs. It then performs the effects: it sends messages, calls listeners and
// settles promises. Most of the bookkeeping is in the helpers in driver/:
//
//   `Joining`               the pending calls of `join` and `leave`
//   `Receipts`              the pending calls of `multicast`
//   `Listeners`             the application's listeners, and its "readers" (iterators from `messages` and `events`)
//   `Captures`, `Restores`  the two sides of a transfer of the application's state
//   `Comparisons`           `verify`
//   `Outbox`                outgoing messages for which the links have no room yet
//   `LinkMonitor`           the progress of long messages on the links
//
// To send a message, `multicast` or `post` appends it to the machine's send queue, where it gets a request number that
// counts this member's messages. The machine's next step sends the queue to the leader. The message comes back,
// ordered, in a `deliver` effect, and its request number identifies the call of `multicast`. That call resolves
// with the effect `secured`, once a majority has the message.
//
// Terms used here:
// - A view is a numbered list of members. A member's rank is its index in the list, and rank 0 is the leader.
// - The links are the transport. When a link is "reset", the messages that were in flight on it may be lost.
// - A frame is one encoded protocol message. A batch is the application's messages in one frame from the leader.
// - A member is excluded when the others continue in a view without it. It then rejoins by itself, and restores the
//   application's state from another member, its "donor".
import {
  drive,
  GrpError,
  systemClock,
  systemRandom,
  type Address,
  type Cancel,
  type Clock,
  type Codec,
  type Driver,
  type IterateOptions,
  type Logger,
  type NodeId,
  type Report,
} from '@grp/core';
import {
  causeText,
  callbackError,
  callNow,
  checkOptions,
  checkValue,
  Ending,
  guarded,
  guardedLogger,
  is,
  namingCaller,
  reporterOf,
  Stalls,
  waitChecks,
  warnThrough,
  type Stall,
  freeBytes,
} from '@grp/core/internal';
import type {
  BatchOptions,
  DeliveredBatch,
  DeliveredMark,
  Delivery,
  GroupEvent,
  GroupHandle,
  GroupMember,
  GroupOptions,
  GroupPorts,
  GroupStatus,
  GroupVerification,
  JoinOptions,
  LocalGroup,
  MulticastOptions,
  Receipt,
  TypedGroupOptions,
  View,
} from './api.ts';
import { Captures, incompleteState, Restores } from './driver/application-state.ts';
import { isRestoreAtomic } from './driver/value-state.ts';
import {
  addressesCheck,
  checkMembership,
  joinChecks,
  newMemberId,
  optionChecks,
  payloadOf,
  portChecks,
} from './driver/checks.ts';
import { Comparisons } from './driver/comparisons.ts';
import { gmsConfig, type GmsConfig } from './config.ts';
import { copyOf, deliveredBatch, eachDelivery } from './driver/deliveries.ts';
import type { Effect, Input, JoinFailure } from './protocol/state.ts';
import type { JoinDelay } from './protocol/status.ts';
import { gmsError } from './errors.ts';
import { LinkMonitor } from './driver/link-monitor.ts';
import { Listeners } from './driver/listeners.ts';
import { GroupMachine } from './protocol/machine.ts';
import { findMembers } from './views/membership.ts';
import { decode, encode } from './protocol/messages.ts';
import { frameBytesMin } from './protocol/frames.ts';
import { Outbox } from './driver/outbox.ts';
import { failureOf, Joining, type SeedLookup } from './driver/joining.ts';
import { Receipts } from './driver/receipts.ts';
import type { Batch } from './multicast/log.ts';
import { OrderHash } from './multicast/order-hash.ts';
import { mustHold, type Welcome } from './driver/welcome.ts';

/**
 * Creates a member of a group. It does nothing before `join()`.
 * @throws GrpError CONFIG_INVALID
 * @example
 * const group = createGroup({ links, detector, defer: setImmediate }, { name: 'ann' });
 * group.on('message', ({ sequence, payload }) => console.log(sequence, payload));
 * await group.join(['127.0.0.1:7947']);
 * await group.multicast(new TextEncoder().encode('hello'));
 */
export function createGroup(ports: GroupPorts, options?: GroupOptions): LocalGroup;
/** Creates a member whose messages are values instead of bytes: `createGroup<Item>(ports, { codec: jsonCodec })`. */
export function createGroup<Message>(ports: GroupPorts, options: TypedGroupOptions): LocalGroup<Message>;
export function createGroup(ports: GroupPorts, options: GroupOptions & Partial<TypedGroupOptions> = {}): LocalGroup {
  const checked = checkOptions('createGroup', ports, portChecks);
  return groupOf(checked, checkOptions('createGroup', options, optionChecks), () => Promise.resolve());
}

/**
 * Creates a member from options that are already checked.
 * @param release called when the member ends. `openGroup` uses it to close the socket.
 */
export function groupOf<Message>(
  ports: GroupPorts,
  options: GroupOptions & Partial<TypedGroupOptions>,
  release: () => Promise<void>,
): LocalGroup<Message> {
  return new GroupNode(ports, options, release) as LocalGroup<Message>;
}

/** Returns the clock and the settings of a member. For a wrapper or a fake of a member, returns the defaults. */
export function environmentOf(group: object): Environment {
  return GroupNode.environmentOf(group) ?? { clock: systemClock(), config: gmsConfig.defaults };
}

/** Like `group.join`, for a caller that looks up the seeds itself and derives the join's options from the result. */
export function joinAfterLookup(group: GroupHandle, lookUp: SeedLookup, options: MulticastOptions): Promise<View> {
  if (hasEnded(group)) return Promise.reject(gmsError('GMS_CLOSED'));
  return GroupNode.joiningOf(group as GroupNode).join([], options, lookUp);
}

/** Returns a member's protocol machine. @grp/gms-server uses it for details that the public interface does not have. */
export function machineOf(group: GroupHandle): GroupMachine {
  return GroupNode.machineOf(group as GroupNode);
}

function hasEnded({ status }: { readonly status: GroupStatus }): boolean {
  return status === 'closed' || status === 'left';
}

/** The error for a multicast that the group may still deliver, although this member will not learn of it. */
function outcomeUnknown(reason: string): GrpError {
  return gmsError('GMS_OUTCOME_UNKNOWN', { context: { reason } });
}

interface Environment {
  readonly clock: Clock;
  readonly config: GmsConfig;
}

/** Accepts any count for `crashAfterSends`, which treats a negative count like 0. */
const countCheck = is.number({ min: -Infinity, max: Infinity });

/** The machine's log events that do not have the level `info`. */
const logLevels: Readonly<Record<string, 'debug' | 'warn'>> = { 'gms.orders': 'debug', 'gms.slow-member': 'warn' };

const defaultExclusionReason = 'it was left out of the group meanwhile';

class GroupNode implements LocalGroup<unknown> {
  readonly self: GroupMember;
  /** Runs the shutdown only once, and provides the promise `closed`. */
  readonly #ending = new Ending();
  readonly closed = this.#ending.closed;
  /** Passes an error to the application's `onError`. */
  readonly #report: Report;
  readonly #config: GmsConfig;
  readonly #ports: GroupPorts;
  /** Undefined if messages are bytes. */
  readonly #codec: Codec | undefined;
  readonly #logger: Logger;
  readonly #machine: GroupMachine;
  /** Feeds inputs and timer wake-ups to the machine, and performs its effects through `#holdOrPerform`. */
  readonly #driver: Driver<Input>;
  readonly #outbox: Outbox;
  readonly #linkMonitor: LinkMonitor;
  readonly #receipts: Receipts;
  readonly #captures: Captures;
  readonly #restores: Restores;
  readonly #comparisons: Comparisons;
  readonly #joining: Joining;
  readonly #release: () => Promise<void>;
  readonly #listeners: Listeners;
  readonly #clock: Clock;
  /** Warns if this member waits for a long time without progress. */
  readonly #stalls: Stalls;
  /** The functions that unsubscribe from the links and the failure detector. */
  readonly #cancels: Cancel[] = [];
  /** Set during the "welcome", the short time after a joining member has restored the state. See `#beginWelcome`. */
  #welcome: Welcome | undefined;
  /** Whether the application has set the option `state`, with which it captures and restores its state. */
  readonly #hasState: boolean;
  /**
   * `bytes` is how much of the state the current transfer has received, and `bytesMax` is the most that any transfer of
   * this join has received. Only a new maximum is progress, so a transfer that keeps restarting still causes a warning.
   * `bytesMax` is -1 until the first chunk arrives, so that even an empty chunk is progress.
   */
  readonly #received = { bytes: 0, bytesMax: -1 };
  /** Frames that `#free` must skip, because a listener of `onBatch` may read them after their delivery. */
  readonly #retainedFrames = new WeakSet<Uint8Array>();
  /** Set during a delivery if the batch went to a listener that has not promised to read it only during its call. */
  #mayReadLater = false;
  /** Whether a `flush` input is already waiting for the machine's next step. */
  #isFlushAsked = false;
  /**
   * The request number of the last message from `post`, or 0. A post has no promise that could reject, so its loss is
   * reported to `onError` when the member leaves.
   */
  #lastPosted = 0;
  /** Why this member has dropped out of its view. Pending multicasts get it as the reason of GMS_OUTCOME_UNKNOWN. */
  #exclusionReason = defaultExclusionReason;
  #isClosed = false;
  /** Set if a failed restore, a missed message or a bug ends this member. `closed` resolves with this error. */
  #failure: GrpError | undefined;
  #view: View | undefined;
  /** Whether this member, as the leader, has sent something to all others since its last delivery. */
  #hasFannedOut = false;
  /** The crash that `crashAfterSends` has planned, and the number of sends that are left before it. */
  #crash: { sends: number; readonly perform: () => void } | undefined;

  constructor(ports: GroupPorts, options: GroupOptions & Partial<TypedGroupOptions>, release: () => Promise<void>) {
    this.#release = release;
    const { links, clock = systemClock(), random = systemRandom() } = ports;
    const logger = guardedLogger(ports.logger);
    const { name = links.self, group = 'default', delivery = 'agreed', quorum = 'majority', state } = options;
    const id = (options.id ?? newMemberId(name, links.self, clock)) as NodeId;
    this.self = { id, name, address: links.self };
    this.#ports = ports;
    this.#codec = options.codec;
    this.#logger = logger;
    this.#clock = clock;
    this.#stalls = new Stalls(clock, ports.logger, 'gms.stalled');
    this.#hasState = state !== undefined;
    this.#config = gmsConfig.resolve(options.config);

    const config = this.#config;
    const machine = new GroupMachine({
      self: this.self,
      group,
      label: options.label,
      delivery,
      quorum,
      config,
      random: random.fork(`gms:${id}`),
      frameBytes: Math.max(links.frameBytes, frameBytesMin),
      hasUniqueNames: options.hasUniqueNames ?? false,
      isAddressNew: ports.isAddressNew ?? false,
      isStateless: state === undefined,
      isRestoreAtomic: isRestoreAtomic(state),
    });
    this.#machine = machine;

    // Create the helpers. They may already hold `push`, although the driver is created last.
    const push = (input: Input): void => void this.#driver.push(input);
    this.#report = reporterOf({ onError: options.onError });
    const report = reporterOf({ onError: options.onError, logger }, 'gms.listener-failed');
    this.#listeners = new Listeners({
      report,
      warn: (warning) => this.#warn(warning),
      clock,
      idleMs: config.stateTimeoutMs,
    });
    this.#outbox = new Outbox({
      links,
      bytesMax: config.outboxBytesMax,
      onOverflow: (peer) => push({ type: 'reset', peer }),
    });
    this.#linkMonitor = new LinkMonitor(links, this.#outbox);
    this.#receipts = new Receipts(clock);
    const transfer = { state, push, report, listeners: this.#listeners };
    this.#captures = new Captures(transfer);
    this.#restores = new Restores(transfer);
    this.#comparisons = new Comparisons({ ...transfer, self: id, clock, timeoutMs: config.stateTimeoutMs });
    const delay = (): JoinDelay => machine.joinDelay;
    this.#joining = new Joining({ clock, config, push, network: ports, machine, view: () => this.#view, delay });

    // Connect the machine to the clock, the links and the failure detector.
    const describe = (): Stall | undefined => machine.stall;
    this.#driver = drive<Input, Effect>({
      machine: {
        step: (inputs, now) => {
          this.#isFlushAsked = false;
          const effects = machine.step(this.#linkMonitor.addTo(inputs, machine.peers, now), now);
          this.#stalls.set(describe, machine.isWaiting);
          return effects;
        },
        nextDeadline: () => machine.nextDeadline(),
      },
      clock,
      perform: (effect) => this.#holdOrPerform(effect),
      onFatal: (cause) => this.#onFatal(cause),
      ...(ports.defer && { defer: ports.defer }),
    });
    this.#listen(push);
  }

  static environmentOf(group: object): Environment | undefined {
    return #clock in group ? { clock: group.#clock, config: group.#config } : undefined;
  }

  static joiningOf(group: GroupNode): Joining {
    return group.#joining;
  }

  static machineOf(group: GroupNode): GroupMachine {
    return group.#machine;
  }

  get status(): GroupStatus {
    return this.#isClosed ? 'closed' : this.#machine.status;
  }

  get view(): View | undefined {
    return this.#view;
  }

  get delivered(): DeliveredMark {
    return this.#welcome?.mark ?? this.#machine.delivered;
  }

  get isGroupFound(): boolean {
    return this.#machine.isGroupFound;
  }

  get foundingId(): string | undefined {
    return this.#isClosed ? undefined : this.#machine.foundingId;
  }

  get trouble(): string | undefined {
    return this.#isClosed ? 'it was closed' : (this.#machine.trouble ?? this.#machine.lagAt(this.#clock.now()));
  }

  learn(addresses: readonly string[]): void {
    checkValue('group.learn', 'addresses', addresses, addressesCheck);
    this.#joining.learn([...addresses]).catch((cause: unknown) => {
      if (!this.#ending.isBegun) this.#report(cause instanceof GrpError ? cause : callbackError('resolve', cause));
    });
  }

  down(members: readonly string[]): readonly GroupMember[] {
    checkValue('group.down', 'members', members, is.listOf(is.string));
    const current = this.#isClosed ? [] : this.#machine.findMembers(members);
    const ids = current.map(({ id }) => id);
    checkValue(
      'group.down',
      'members',
      members,
      is.such('other members than this one', () => !ids.includes(this.self.id)),
    );
    // Former members can be declared dead, too, so that the group stops contacting their addresses.
    const former = findMembers(this.#machine.formerMembers, members).map(({ id }) => id);
    this.#driver.push({ type: 'down', members: [...ids, ...former] });
    return current.map((member) => ({ ...member }));
  }

  join(seeds: readonly string[] = [], given: JoinOptions = {}): Promise<View> {
    return namingCaller(given, () => {
      if (hasEnded(this)) throw gmsError('GMS_CLOSED');
      checkValue('group.join', 'seeds', seeds, addressesCheck);
      const options = checkOptions('group.join', given, joinChecks);
      options.signal?.throwIfAborted();
      return this.#joining.join([...seeds], options);
    });
  }

  multicast(message: unknown, given?: MulticastOptions): Promise<Receipt> {
    return namingCaller(given, () => {
      const options = given === undefined ? undefined : checkOptions('group.multicast', given, waitChecks);
      options?.signal?.throwIfAborted();
      if (this.#receipts.count >= this.#config.pendingMax) {
        throw gmsError('GMS_BUSY', { context: { what: 'multicasts' } });
      }
      const number = this.#append(message);
      if (number !== undefined) this.#machine.noteMulticast(number);
      const receipt = number === undefined ? undefined : this.#receipts.wait(number, options);
      // The receipt must be registered first. Without `defer`, a leader delivers its message during the next call.
      this.#askForFlush();
      if (receipt === undefined) throw gmsError('GMS_BUSY', { context: { what: 'messages' } });
      return receipt;
    });
  }

  post(message: unknown): boolean {
    const number = this.#append(message);
    this.#lastPosted = number ?? this.#lastPosted;
    this.#askForFlush();
    return number !== undefined;
  }

  verify(given?: MulticastOptions): Promise<GroupVerification> {
    return namingCaller(given, () => {
      const options = checkOptions('group.verify', given, waitChecks);
      this.#checkSend(new Uint8Array(0), { mayWait: false });
      return this.#comparisons.verify(this.#machine.view as View, options);
    });
  }

  on(first: unknown, second?: unknown): Cancel {
    return this.#listeners.on(first, second);
  }

  onBatch(listener: (batch: DeliveredBatch) => void, options: BatchOptions = {}): Cancel {
    checkValue('group.onBatch', 'the listener', listener, is.function);
    const { isReadOnce = false } = checkOptions('group.onBatch', options, { isReadOnce: is.boolean });
    return this.#listeners.batches.on((batch) => {
      if (!isReadOnce) this.#mayReadLater = true;
      return listener(batch);
    });
  }

  messages(options?: IterateOptions): AsyncIterableIterator<Delivery<unknown>> {
    return this.#listeners.messages(options);
  }

  events(options?: IterateOptions): AsyncIterableIterator<GroupEvent<unknown>> {
    return this.#listeners.events(options);
  }

  async leave(options: MulticastOptions = {}): Promise<void> {
    const { timeoutMs = this.#config.leaveTimeoutMs, ...rest } = checkOptions('group.leave', options, waitChecks);
    if (!this.#ending.isBegun) await this.#joining.leave({ timeoutMs, ...rest });
    await this.#end('this member has left');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave();
    await this.close();
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#end('this member was closed');
  }

  figures(): ReturnType<GroupHandle['figures']> {
    return { ...this.#machine.queues, outboxBytes: this.#outbox.bytes, dropped: this.#machine.drops };
  }

  crashAfterSends(count: number, crash: () => void): void {
    checkValue('group.crashAfterSends', 'count', count, countCheck);
    checkValue('group.crashAfterSends', 'crash', crash, is.function);
    if (count <= 0) crash();
    else this.#crash = { sends: count, perform: guarded(this.#report, 'The function of crashAfterSends', crash) };
  }

  /**
   * Stops everything and settles all pending calls. Only the first call has an effect.
   * @param reason goes into the error of multicasts that are still pending
   */
  #end(reason: string): Promise<void> {
    return this.#ending.end(() => {
      this.#driver.stop();
      this.#stalls.stop();
      this.#welcome?.cancel();
      for (const cancel of this.#cancels) cancel();
      this.#restores.stop();
      this.#captures.stop();
      this.#comparisons.stop();
      this.#joining.failAll(gmsError('GMS_CLOSED'));
      this.#receipts.rejectAll(outcomeUnknown(reason));
      this.#listeners.close();
      return this.#release();
    }, this.#failure);
  }

  /** Turns the events of the links and of the failure detector into inputs for the machine. */
  #listen(push: (input: Input) => void): void {
    const { links, detector } = this.#ports;
    this.#cancels.push(
      links.onReceive((from, bytes) => {
        const message = decode(bytes);
        if (message === undefined) this.#machine.noteDropped('malformed');
        else push({ type: 'message', from, message });
      }),
      links.onReset((peer) => {
        push({ type: 'reset', peer });
        this.#comparisons.onReset(peer);
      }),
      links.onTrouble((peer, reason) => {
        // A reset restarts a state transfer. On a link that stalls often, a large state would then never arrive.
        if (!this.#machine.transfersStateWith(peer)) links.resetIfStalled?.(peer);
        push({ type: 'trouble', peer, isRefused: reason === 'refused' });
      }),
      links.onWritable((peer) => this.#outbox.drain(peer)),
      detector.onSuspect((member) => push({ type: 'suspect', member })),
      detector.onTrust((member) => push({ type: 'trust', member })),
    );
  }

  /**
   * Throws if this member cannot send the payload now.
   * @param mayWait whether to accept the payload while a new group is still waiting for its `expect` members
   * @throws GrpError GMS_CLOSED, GMS_PAYLOAD_TOO_LARGE, and the errors of `checkMembership`
   */
  #checkSend(payload: Uint8Array, { mayWait }: { readonly mayWait: boolean }): void {
    const { payloadBytesMax: max } = this.#config;
    if (hasEnded(this)) throw gmsError('GMS_CLOSED');
    if (payload.length > max) throw gmsError('GMS_PAYLOAD_TOO_LARGE', { context: { bytes: payload.length, max } });
    checkMembership(this.#machine, mayWait);
    if (this.#joining.isLeaving) throw gmsError('GMS_CLOSED');
  }

  /**
   * Encodes a message and adds it to the send queue. Returns its request number, or undefined if the queue is full.
   * @throws GrpError the errors of `#checkSend`, and what the codec throws
   */
  #append(message: unknown): number | undefined {
    const payload = payloadOf(message, this.#codec);
    this.#checkSend(payload, { mayWait: true });
    return this.#machine.post(payload);
  }

  /**
   * Schedules a step of the machine, which sends the queued messages. This is unrelated to the "flush" of a view
   * change.
   */
  #askForFlush(): void {
    if (this.#isFlushAsked) return;
    this.#isFlushAsked = true;
    this.#driver.push({ type: 'flush' });
  }

  #warn(warning: GrpError): void {
    warnThrough(this.#ports.logger, 'gms.warning', warning);
  }

  /** Performs an effect, unless it must wait for the end of the welcome. */
  #holdOrPerform(effect: Effect): void {
    const welcome = this.#welcome;
    if (welcome === undefined || !mustHold(welcome, effect)) return this.#perform(effect);
    welcome.held.push(effect);
    // The `joined` effect comes after the first deliveries, so it would be held, too. Resolve `join()` without it.
    this.#joining.onJoined();
  }

  /**
   * Begins the welcome, when the state has been restored during a call of `join()`. The application may add its
   * listeners only after `await join()`, but the machine delivers the first messages in the same step. So the first
   * delivery, and later effects that the application could notice, are held until a timer with no delay fires.
   * Meanwhile, `delivered` reports the position of the restored state.
   */
  #beginWelcome({ sequence, hash }: Extract<Effect, { type: 'state' }>): void {
    if (!this.#joining.isJoining) return;
    const held: Effect[] = [];
    const end = (): void => {
      try {
        // A listener can cause further effects. They are appended to `held`, and this loop performs them, too.
        for (const effect of held) if (!this.#ending.isBegun) this.#perform(effect);
      } catch (cause) {
        this.#onFatal(cause);
      }
      this.#welcome = undefined;
    };
    const mark = { sequence, orderHash: new OrderHash(hash).hex };
    this.#welcome = { mark, held, cancel: this.#clock.wakeAt(this.#clock.now(), end) };
  }

  /** Performs the frequent effects, and passes on the rest. protocol/state.ts describes each effect. */
  #perform(effect: Effect): void {
    switch (effect.type) {
      case 'send':
        return this.#outbox.send(effect.to, encode(effect.message), effect.isRetry === true);
      case 'fan-out':
        return this.#fanOut(effect.to, encode(effect.message));
      case 'deliver':
        return this.#deliver(effect.batch);
      case 'secured':
        return this.#receipts.secured(effect.sequence);
      case 'free':
        return this.#free(effect.frames);
      case 'view': {
        const change = copyOf(effect.change);
        this.#stalls.progress();
        this.#view = change.view;
        this.#comparisons.onView(effect.change.view);
        return this.#listeners.emit({ type: 'view', ...change });
      }
      case 'stable':
        return this.#listeners.emit({ type: 'stable', sequence: effect.sequence });
      // `hint` asks the failure detector to check one member, and `watch` tells it which members to monitor.
      case 'hint':
        return this.#ports.detector.hint(effect.member, effect.isRefused === true ? 'refused' : 'silent');
      case 'watch':
        return this.#ports.detector.watch?.(effect.members);
      // `track` asks to be told when the messages sent to a peer so far have left. `count` asks for its byte counters.
      case 'track':
        return this.#linkMonitor.track(effect.peer);
      case 'count': {
        const counts = this.#ports.links.progress?.(effect.peer);
        return counts && void this.#driver.push({ type: 'counted', counts });
      }
      case 'forget':
        this.#outbox.forget(effect.peer);
        return this.#ports.links.forget(effect.peer);
      case 'log':
        return this.#logger.log(logLevels[effect.event] ?? 'info', effect.event, effect.fields);
      default:
        return this.#performRare(effect);
    }
  }

  /** Performs the effects about joining, blocking, exclusion and leaving. */
  #performRare(effect: Effect): void {
    switch (effect.type) {
      case 'blocked':
        if (effect.reason === 'minority') {
          // The majority may still deliver the pending messages. An error that said "not sent" would invite duplicates.
          this.#receipts.rejectAll(outcomeUnknown('it has lost the majority of its group'));
        }
        return this.#listeners.emit({ type: 'blocked', reason: effect.reason });
      case 'unblocked':
        this.#stalls.progress();
        return this.#view && this.#listeners.emit({ type: 'unblocked', view: this.#view });
      case 'excluded':
        this.#receipts.rejectDelivered(outcomeUnknown(this.#exclusionReason));
        return this.#listeners.emit({ type: 'excluded', view: effect.view });
      case 'yielded': {
        // This group was "fenced": it has lost against another group of the same name or, with `quorum: 'none'`,
        // against the other side of a partition. It ends, and its members join the winner.
        const { view, to } = effect;
        const hint = 'another group of this name continues, with its own state';
        this.#logger.log('warn', 'gms.yielded', { view, to, hint });
        this.#exclusionReason = 'its multicast group was fenced by another one of the same name';
        return this.#listeners.emit({ type: 'yielded', view, to });
      }
      case 'covered': {
        // After a rejoin, pending multicasts with request numbers below `next` will not be delivered here, because the
        // state may already contain them.
        const error = outcomeUnknown(this.#exclusionReason);
        this.#exclusionReason = defaultExclusionReason;
        return this.#receipts.covered(effect.next, error);
      }
      case 'discarded':
        return this.#onDiscarded(effect);
      case 'state':
        // The state transfer has finished.
        this.#received.bytesMax = -1;
        return this.#beginWelcome(effect);
      case 'joined':
        // If an interrupted restore was never followed by a complete one, the application may hold half a state.
        if (this.#restores.isPartial) this.#warn(incompleteState('partial'));
        return this.#joining.onJoined();
      case 'join-failed':
        return this.#onJoinFailed(effect.failure);
      case 'join-cancelled':
        return this.#joining.onOutside();
      case 'leave-unconfirmed':
        return this.#report(gmsError('GMS_LEAVE_UNCONFIRMED'));
      case 'left':
        // Pending multicasts report their own loss by rejecting. So tell `onError` only if the unsent messages include
        // a post, or a message that this member has already delivered (`isDropped`).
        if (effect.isDropped || this.#lastPosted >= effect.firstUnsent) {
          this.#report(gmsError('GMS_UNSENT', { context: { count: effect.unsentCount } }));
        }
        // End only after the remaining effects of this step, which may still send messages to the other members.
        void Promise.resolve()
          .then(() => this.#end('this member has left'))
          .catch(() => {}); // `closed` has the error
        return this.#joining.failAll(gmsError('GMS_CLOSED'));
      default:
        return this.#performStateEffect(effect);
    }
  }

  /** Performs the effects that capture, restore or compare the application's state. */
  #performStateEffect(effect: Effect): void {
    switch (effect.type) {
      case 'transfer-unfinished':
        return this.#report(gmsError('GMS_TRANSFER_UNFINISHED'));
      // A donation is one transfer of this member's state to a new member. `draw` asks for its next chunk.
      case 'capture':
        // The machine can't check this itself, because the message may have been delivered in the same step.
        if (effect.needsAll && this.#machine.hasSkipped) {
          return void this.#driver.push({ type: 'capture-failed', donation: effect.donation, hasSkipped: true });
        }
        return this.#captures.capture(effect.donation);
      case 'draw':
        return this.#captures.draw(effect.donation);
      case 'end-capture':
        return this.#captures.end(effect.donation);
      case 'digest':
        return this.#comparisons.digest(effect.mark);
      case 'verify-answer':
        return this.#comparisons.onResponse(effect.member, effect.response);
      case 'restore':
        // Prevent a deadlock: the restore waits for the readers, and a reader's loop may be awaiting a multicast, which
        // cannot be delivered before the restore.
        if (!this.#listeners.areReadersDone) {
          this.#receipts.rejectAll(outcomeUnknown(this.#exclusionReason));
        }
        // `missedCount` is set only if no member has a state to give. The application then keeps the state that it has,
        // which may lack that many messages.
        if ((effect.missedCount ?? 0) > 0) this.#warn(incompleteState('no-donor'));
        this.#received.bytes = 0;
        return this.#restores.begin(effect.transfer, effect.missedCount !== undefined);
      case 'restore-chunk':
        this.#countReceived(effect.bytes.length);
        return this.#restores.chunk(effect.bytes, effect.isLast);
      case 'restore-abort':
        return this.#restores.abort();
      default:
        return;
    }
  }

  #countReceived(count: number): void {
    const received = this.#received;
    received.bytes += count;
    if (received.bytes <= received.bytesMax) return;
    received.bytesMax = received.bytes;
    this.#stalls.progress();
  }

  /**
   * Rejects the multicasts that the machine has discarded because a new group did not reach its `expect` members in
   * time. The machine keeps the posts, but renumbers them.
   */
  #onDiscarded({ members, needed, lastPosted }: Extract<Effect, { type: 'discarded' }>): void {
    this.#lastPosted = lastPosted;
    this.#receipts.rejectAll(gmsError('GMS_TOO_FEW', { context: { members, needed } }));
  }

  #onJoinFailed(failure: JoinFailure): void {
    const error = failureOf(failure, this.#restores.lastCause);
    if (failure.kind === 'state') this.#failure = error;
    // The automatic rejoin after an exclusion has no call to reject, so its error goes to `onError`.
    if (!this.#joining.failJoin(error)) this.#report(error);
  }

  /** Sends the same bytes to several members. This is also where the crash of `crashAfterSends` happens. */
  #fanOut(to: readonly Address[], bytes: Uint8Array): void {
    this.#hasFannedOut = true;
    for (const peer of to) {
      if (this.#crash !== undefined && this.#crash.sends-- <= 0) {
        const { perform } = this.#crash;
        this.#crash = undefined;
        void this.close();
        return perform();
      }
      this.#outbox.send(peer, bytes, /* isRetry */ false);
    }
  }

  /** Notes the positions of this member's multicasts in the batch, and passes its messages to the application. */
  #deliver(batch: Batch): void {
    // The leader sends messages to the others before its own application sees them. Without `flush`, the links would
    // send them only at the end of this turn of the event loop, and the process might crash before that.
    if (this.#hasFannedOut) this.#ports.links.flush?.();
    this.#hasFannedOut = false;
    this.#stalls.progress();

    // Each segment holds `count` consecutive messages of one sender, and `first` is the first one's request number.
    if (this.#receipts.count > 0) {
      let sequence = batch.first;
      for (const { rank, first, count } of batch.segments) {
        const isOwn = batch.table.selfRank === rank;
        if (isOwn) this.#receipts.delivered(first, count, sequence, batch.table.view.id);
        sequence += count;
      }
    }

    const { batches, wantsMessages } = this.#listeners;
    const hasBatchListener = batches.listenerCount > 0;
    this.#mayReadLater = false;
    if (hasBatchListener) batches.emit(deliveredBatch(batch));
    if (this.#mayReadLater) this.#retainedFrames.add(batch.message.frame);
    if (!wantsMessages) return hasBatchListener ? undefined : this.#onUnheard();
    eachDelivery(batch, (delivery) => {
      // A listener may remove itself in the middle of the batch.
      if (hasBatchListener || this.#listeners.wantsMessages) this.#emitMessage(delivery);
      else this.#onUnheard();
    });
  }

  /**
   * Handles a message that the application has no listener or reader for. Its state, if it has one, now differs from
   * that of the others, so this member gives it to nobody and leaves. If it was ending anyway, that is not an
   * error.
   */
  #onUnheard(): void {
    if (!this.#hasState) return;
    this.#listeners.isStateIncomplete = true;
    if (this.#failure !== undefined || this.#joining.isLeaving || this.#ending.isBegun) return;
    this.#failure = incompleteState('unheard');
    this.#report(this.#failure);
    this.leave().catch(() => {}); // `closed` has the error
  }

  #emitMessage({ sequence, view, sender, payload: bytes }: Delivery): void {
    const codec = this.#codec;
    let payload: unknown = bytes;
    try {
      if (codec !== undefined) payload = callNow('codec.decode', () => codec.decode(bytes));
    } catch (cause) {
      this.#logger.log('warn', 'gms.undecoded', { sequence, sender, reason: causeText(cause) });
      this.#report(callbackError(`Decoding message ${sequence} of ${sender}`, cause));
      return this.#machine.noteSkipped();
    }
    this.#listeners.emit({ type: 'message', sequence, view, sender, payload });
  }

  /**
   * Frees the memory of frames that the machine no longer needs. With messages of 1 KB, leaving this to the garbage
   * collector would take half of the CPU time. Does nothing if the links or the outbox may still refer to a frame.
   */
  #free(frames: readonly Uint8Array[]): void {
    if (this.#ports.links.copies !== true || !this.#outbox.isEmpty) return;
    for (const frame of frames) if (!this.#retainedFrames.has(frame)) freeBytes(frame);
  }

  /**
   * Closes the member after the machine or an effect has thrown. That is a bug, and the machine's state may be invalid,
   * so the member must not send anything more.
   */
  #onFatal(cause: unknown): void {
    const reason = causeText(cause);
    this.#logger.log('error', 'gms.fatal', { reason });
    this.#failure = gmsError('GMS_BUG', { context: { reason }, cause });
    this.#report(this.#failure);
    void this.close();
  }
}
