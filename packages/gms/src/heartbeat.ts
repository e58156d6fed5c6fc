// A failure detector that uses all-to-all heartbeats. `openGroup` uses it, so that a group can run without @grp/swim.
//
// Every `intervalMs`, each member sends a heartbeat to every other member of the view. A member is suspected when
// nothing has arrived from it for `suspectMs`, and trusted again when it is heard. The detector wraps the group's
// links, so it can filter out the heartbeats and treat all other messages as signs of life, too.
//
// A heartbeat is the byte `tag`, a flag, and the sender's id. If the flag is set, the heartbeat is "asking", and the
// receiver responds immediately. The detector asks when the group reports that a member's port is closed (a "hint"),
// but ignores hints that only report silence. It also asks when a link was reset, which means that its connection was
// lost or restarted.
//
// Two cases extend a deadline although no whole message has arrived: a long message from the member is still arriving
// (`#onAdvance`), or this process was itself paused (`#extendDeadlines`).
//
// `HeartbeatMachine` has the rules, as a deterministic machine. `createHeartbeatDetector` connects it to the links and
// the clock.
import {
  Deadlines,
  defineConfig,
  drive,
  setting,
  systemClock,
  type Address,
  type Clock,
  type ConfigOf,
  type Machine,
  type Millis,
  type NodeId,
  type Wake,
} from '@grp/core';
import { causeText, Events, checkOptions, checkValue, is, required, warn } from '@grp/core/internal';
import type { GroupMember, FailureDetector, Links } from './api.ts';
import { clockCheck, idCheck, idLengthMax } from './driver/checks.ts';
import { gmsError } from './errors.ts';
import { Advances } from './driver/link-monitor.ts';

/** The timings of a heartbeat detector. */
export const heartbeatConfig = defineConfig(
  {
    /** How often a member sends a heartbeat to each other member. The default suits tens of members, not hundreds. */
    intervalMs: setting(250, 'ms', [5, 60_000]),
    /**
     * How long a member may be silent before it is suspected of having crashed. It should be long enough to cover a
     * garbage collection pause and the retransmission of a lost message.
     */
    suspectMs: setting(2_000, 'ms', [20, 600_000]),
    /** How long a member has to respond when it is checked, because its port was closed or hint() was called. */
    hintMs: setting(500, 'ms', [10, 600_000]),
  },
  [
    ['hintMs must not exceed suspectMs', (c) => c.hintMs <= c.suspectMs],
    ['intervalMs must be less than half of suspectMs', (c) => c.intervalMs * 2 < c.suspectMs],
  ],
);

/** The settings of a heartbeat detector, with the defaults filled in. */
export type HeartbeatConfig = ConfigOf<typeof heartbeatConfig.table>;

/** Options of `createHeartbeatDetector`. */
export interface HeartbeatOptions {
  readonly links: Links;
  /** The id of this member in the group, which is new after each start. */
  readonly id: string;
  readonly clock?: Clock;
  readonly config?: Partial<HeartbeatConfig>;
}

/** A failure detector that sends its heartbeats over the same links as the group's messages. */
export interface HeartbeatDetector extends FailureDetector {
  /** The links to pass to the group. They wrap the original links, and filter out the heartbeats. */
  readonly links: Links;
  watch(members: readonly GroupMember[]): void;
  /** Stops all heartbeats. Idempotent. */
  close(): void;
}

/**
 * Creates a failure detector that does not need swim. Every member of the view sends heartbeats to all others, and the
 * group's messages serve as heartbeats, too. The detector eventually suspects every crashed member. A running member
 * that is silent for longer than `suspectMs` is suspected until it is heard again (an "eventually perfect" detector,
 * Chandra and Toueg 1996).
 * @throws GrpError CONFIG_INVALID
 * @example
 * const detector = createHeartbeatDetector({ links, id });
 * const group = createGroup({ links: detector.links, detector }, { id, name: 'ann' });
 */
export function createHeartbeatDetector(options: HeartbeatOptions): HeartbeatDetector {
  const { links, clock = systemClock(), config } = checkOptions('createHeartbeatDetector', options, heartbeatChecks);
  const id = options.id as NodeId;
  const events = { suspect: new Events<NodeId>(), trust: new Events<NodeId>() };
  const plainBeat = encodeBeat(id, { isAsking: false });
  const askingBeat = encodeBeat(id, { isAsking: true });
  const advances = new Advances(links, 'incoming');
  let receive: ((from: Address, message: Uint8Array) => void) | undefined;

  // Run the machine, and perform its effects.
  const driver = drive<Input, Effect>({
    machine: new HeartbeatMachine(id, heartbeatConfig.resolve(config)),
    clock,
    perform(effect) {
      // If the queue to a peer is full, the heartbeat is dropped, because other messages are on their way.
      if (effect.type === 'send') links.send(effect.to, effect.isAsking ? askingBeat : plainBeat);
      else if (effect.type === 'sample') {
        for (const from of advances.sample(effect.peers, clock.now())) {
          driver.push({ type: 'advance', from, at: effect.since });
        }
      } else events[effect.type].emit(effect.member);
    },
    onFatal: (cause) => warn(gmsError('GMS_BUG', { context: { reason: causeText(cause) }, cause })),
  });

  // Every message is a sign of life. Only the group's own messages are passed on to it.
  links.onReceive((from, message) => {
    if (message[0] !== tag) {
      driver.push({ type: 'heard', from, id: undefined, isAsking: false });
      receive?.(from, message);
    } else if (message.length > 2 && message.length <= beatBytesMax) {
      driver.push({ type: 'heard', from, id: utf8.decode(message.subarray(2)) as NodeId, isAsking: message[1] === 1 });
    }
  });
  links.onReset((peer) => driver.push({ type: 'reset', peer }));

  return {
    links: {
      self: links.self,
      maxPayloadBytes: links.maxPayloadBytes,
      frameBytes: links.frameBytes,
      copies: links.copies ?? false,
      delivery: 'fifo',
      send: (to, message) => links.send(to, message),
      onReceive(listener) {
        receive = listener;
        return () => {
          if (receive === listener) receive = undefined;
        };
      },
      onReset: (listener) => links.onReset(listener),
      flush: () => links.flush?.(),
      onWritable: (listener) => links.onWritable(listener),
      onTrouble: (listener) => links.onTrouble(listener),
      track: (peer) => links.track?.(peer),
      resetIfStalled: (peer) => links.resetIfStalled?.(peer),
      progress: (peer) => links.progress?.(peer),
      forget: (peer) => links.forget(peer),
      close() {
        driver.stop();
        return links.close();
      },
    },
    watch(members) {
      checkValue('detector.watch', 'members', members, membersCheck);
      driver.push({ type: 'watch', members });
    },
    onSuspect: (listener) => events.suspect.on(listener),
    onTrust: (listener) => events.trust.on(listener),
    hint(member, reason) {
      checkHint(member, reason);
      // Ignore hints that only report silence. They would shorten the timeout to `hintMs`, so a member that is merely
      // busy could be excluded long before `suspectMs`.
      if (reason !== 'silent') driver.push({ type: 'hint', member });
    },
    close: () => driver.stop(),
  };
}

function checkHint(member: unknown, reason: unknown): void {
  checkValue('detector.hint', 'the member', member, is.string);
  if (reason !== undefined) checkValue('detector.hint', 'the reason', reason, is.oneOf('refused', 'silent'));
}

const heartbeatChecks = {
  links: required(is.objectWith('send', 'onReceive', 'onReset')),
  id: required(idCheck),
  clock: clockCheck,
  config: is.recordOf(is.anything),
};

const membersCheck = is.listOf(
  is.such('a member with an id and an address', (value) => {
    const { id, address } = (value ?? {}) as Partial<GroupMember>;
    return typeof id === 'string' && typeof address === 'string';
  }),
);

/** The first byte of a heartbeat. The group's messages start with other bytes. */
const tag = 0x31;
/** A heartbeat has two header bytes and an id. In UTF-8, each character of the id takes up to three bytes. */
const beatBytesMax = 2 + 3 * idLengthMax;
const utf8 = new TextDecoder();

type Input =
  | { readonly type: 'watch'; readonly members: readonly GroupMember[] }
  /** A message has arrived. `id` is the sender's id if it was a heartbeat, and undefined for a message of the group. */
  | { readonly type: 'heard'; readonly from: Address; readonly id: NodeId | undefined; readonly isAsking: boolean }
  /** Part of a long message has arrived, no earlier than `at`. */
  | { readonly type: 'advance'; readonly from: Address; readonly at: Millis }
  | { readonly type: 'hint'; readonly member: NodeId }
  | { readonly type: 'reset'; readonly peer: Address };

type Effect =
  | { readonly type: 'send'; readonly to: Address; readonly isAsking: boolean }
  /**
   * Asks for an `advance` input for each of these peers whose long message has made progress since the last sample.
   * `since` is one interval ago, which is about when that sample was taken.
   */
  | { readonly type: 'sample'; readonly peers: readonly Address[]; readonly since: Millis }
  | { readonly type: 'suspect' | 'trust'; readonly member: NodeId };

/** What the detector knows about one other member. */
interface Watched {
  readonly member: GroupMember;
  heardAt: Millis;
  /** The member is suspected if nothing arrives from it before this time. */
  deadline: Millis;
  isSuspected: boolean;
  /**
   * The link was reset, so a new process may be running at the member's address. Until a heartbeat with the member's id
   * arrives, other messages from that address do not prove that it is alive.
   */
  isDoubtful: boolean;
  /** `#extendDeadlines` has already extended the deadline during the member's current silence. */
  isExtended: boolean;
}

class HeartbeatMachine implements Machine<Input, Effect> {
  readonly #self: NodeId;
  readonly #config: HeartbeatConfig;
  /** One timer for each member that is not suspected, and the timer `speak` for sending the next heartbeats. */
  readonly #deadlines = new Deadlines<NodeId | 'speak'>();
  readonly #watched = new Map<NodeId, Watched>();
  readonly #byAddress = new Map<Address, Watched>();
  #effects: Effect[] = [];

  constructor(self: NodeId, config: HeartbeatConfig) {
    this.#self = self;
    this.#config = config;
  }

  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    // If the heartbeat timer is more than a whole interval late, this process was paused.
    if (now - (this.#deadlines.get('speak') ?? now) > this.#config.intervalMs) this.#extendDeadlines(now);
    for (const input of inputs) {
      if (input.type === 'watch') this.#watch(input.members, now);
      else if (input.type === 'heard') this.#onHeard(input, now);
      else if (input.type === 'advance') this.#onAdvance(input.from, input.at);
      else if (input.type === 'hint') this.#hint(input.member, now);
      else if (input.type === 'reset') this.#onReset(input.peer);
    }
    for (let key = this.#deadlines.takeDue(now); key !== undefined; key = this.#deadlines.takeDue(now)) {
      if (key === 'speak') this.#sendHeartbeats(now);
      else this.#checkDeadline(key, now);
    }
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#deadlines.earliest();
  }

  /**
   * After this process was paused, moves the deadlines to at least `hintMs` from now. Timers fire before the process
   * reads the heartbeats that arrived during the pause, so it would otherwise suspect healthy members. A deadline is
   * extended only once until its member is heard again, so that a process that is always late still notices crashes.
   */
  #extendDeadlines(now: Millis): void {
    const deadline = now + this.#config.hintMs;
    for (const watched of this.#watched.values()) {
      if (watched.isExtended || watched.deadline >= deadline) continue;
      watched.isExtended = true;
      watched.deadline = deadline;
    }
  }

  /** Replaces the set of monitored members. A newly added member has `suspectMs` to be heard from. */
  #watch(members: readonly GroupMember[], now: Millis): void {
    const wanted = new Map(members.filter(({ id }) => id !== this.#self).map((member) => [member.id, member]));
    for (const [id, { member, isSuspected }] of this.#watched) {
      if (wanted.has(id)) continue;
      // End the suspicion, so that the member can rejoin. If it has really crashed, it is suspected again the next time
      // that it is watched.
      if (isSuspected) this.#effects.push({ type: 'trust', member: id });
      this.#watched.delete(id);
      this.#byAddress.delete(member.address);
      this.#deadlines.delete(id);
    }

    for (const [id, member] of wanted) {
      if (this.#watched.has(id)) continue;
      const deadline = now + this.#config.suspectMs;
      const watched = { member, heardAt: now, deadline, isSuspected: false, isDoubtful: false, isExtended: false };
      this.#watched.set(id, watched);
      this.#byAddress.set(member.address, watched);
      this.#deadlines.set(id, deadline);
    }

    if (this.#watched.size === 0) this.#deadlines.delete('speak');
    else if (this.#deadlines.get('speak') === undefined) this.#deadlines.set('speak', now);
  }

  /** Responds to an asking heartbeat. If the message proves that its sender is alive, renews the sender's deadline. */
  #onHeard({ from, id, isAsking }: Extract<Input, { type: 'heard' }>, now: Millis): void {
    if (isAsking) this.#effects.push({ type: 'send', to: from, isAsking: false });
    const watched = this.#byAddress.get(from);
    if (watched === undefined) return;
    // A different member now sends from this address, so the watched member has ended.
    if (id !== undefined && id !== watched.member.id) return this.#suspect(watched);
    if (watched.isDoubtful && id === undefined) return;

    watched.isDoubtful = false;
    watched.isExtended = false;
    watched.heardAt = now;
    watched.deadline = now + this.#config.suspectMs;
    if (!watched.isSuspected) return;
    watched.isSuspected = false;
    this.#deadlines.set(watched.member.id, watched.deadline);
    this.#effects.push({ type: 'trust', member: watched.member.id });
  }

  /** Extends the deadline of a member whose long message is still arriving, because its heartbeats queue behind it. */
  #onAdvance(from: Address, at: Millis): void {
    const watched = this.#byAddress.get(from);
    if (watched === undefined || at <= watched.heardAt) return;
    watched.isExtended = false;
    watched.deadline = Math.max(watched.deadline, at + this.#config.suspectMs);
  }

  /**
   * Asks the member for a heartbeat, and shortens its deadline to `hintMs`. Does nothing if the deadline is already
   * that close, or if the member was heard within the last millisecond.
   */
  #hint(member: NodeId, now: Millis): void {
    const watched = this.#watched.get(member);
    if (watched === undefined || watched.isSuspected) return;
    const deadline = now + this.#config.hintMs;
    if (deadline >= watched.deadline || now - watched.heardAt < 1) return;
    watched.deadline = deadline;
    this.#deadlines.set(member, deadline);
    this.#effects.push({ type: 'send', to: watched.member.address, isAsking: true });
  }

  /** Handles the reset of a link. The member may have restarted, so this asks for a heartbeat, which shows its id. */
  #onReset(peer: Address): void {
    const watched = this.#byAddress.get(peer);
    if (watched === undefined) return;
    watched.isDoubtful = true;
    this.#effects.push({ type: 'send', to: peer, isAsking: true });
  }

  #checkDeadline(id: NodeId, now: Millis): void {
    const watched = this.#watched.get(id);
    if (watched === undefined || watched.isSuspected) return;
    // To keep messages cheap, they only move `deadline` and leave the timer alone. So the timer may fire too early.
    if (now < watched.deadline) return this.#deadlines.set(id, watched.deadline);
    this.#suspect(watched);
  }

  #suspect(watched: Watched): void {
    if (watched.isSuspected) return;
    watched.isSuspected = true;
    this.#deadlines.delete(watched.member.id);
    this.#effects.push({ type: 'suspect', member: watched.member.id });
  }

  #sendHeartbeats(now: Millis): void {
    this.#effects.push({ type: 'sample', peers: [...this.#byAddress.keys()], since: now - this.#config.intervalMs });
    for (const { member } of this.#watched.values()) {
      this.#effects.push({ type: 'send', to: member.address, isAsking: false });
    }
    this.#deadlines.set('speak', now + this.#config.intervalMs);
  }
}

function encodeBeat(id: NodeId, { isAsking }: { readonly isAsking: boolean }): Uint8Array {
  const name = new TextEncoder().encode(id);
  const bytes = new Uint8Array(2 + name.length);
  bytes.set([tag, isAsking ? 1 : 0]);
  bytes.set(name, 2);
  return bytes;
}
