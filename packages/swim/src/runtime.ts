import { Deadlines, fraction, pick, type Address, type Keyring, type Millis, type Random } from '@grp/core';
import { crcOverheadBytes, encodeMessage, partOverheadBytes } from '@grp/memberlist-wire';
import type { Effect, MemberEventKind } from './effects.ts';
import type { SwimConfig } from './config.ts';
import { type MemberFacts, MemberList, type MemberRecord } from './members.ts';
import { retransmitLimit } from './rules.ts';

/** Versions of protocol and delegate: lowest, highest, current (1, 5, 2 and 2, 5, 5), as Serf agents announce them. */
const versions = Uint8Array.of(1, 5, 2, 2, 5, 5);

/** The options of the machine of one member. */
export interface MachineOptions {
  readonly name: string;
  readonly address: Address;
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly config: SwimConfig;
  readonly random: Random;
  /** Bytes for messages in one datagram, including their overhead. */
  readonly datagramBytes: number;
  /** Converts a time of the machine into wall-clock time. */
  readonly wallMs: (at: Millis) => number;
  readonly keyring?: Keyring | undefined;
}

/** More joins in a second are a rush. */
const joinsMax = 16;
/** The hashes of more members do not fit into one request. */
const hashesMax = 16_000;
/** Up to this many members, single messages about joins also arrive soon in a rush. */
const gossipMembersMax = 128;

/** A message to all members at once, and to one more address that may not be a live member. */
interface Urgent {
  readonly part: Uint8Array;
  readonly alsoTo: Address | undefined;
}

export interface SpreadOptions {
  readonly urgent?: boolean;
  readonly twice?: boolean;
  readonly alsoTo?: Address;
}

/**
 * The data that the parts of the machine share: the time and effects of the current step, the list, and the messages to
 * pass on.
 */
export class Runtime {
  readonly config: SwimConfig;
  readonly random: Random;
  readonly list: MemberList;
  readonly self: MemberRecord;
  readonly health: LocalHealth;
  readonly gossip: GossipQueue;
  readonly deadlines = new Deadlines<string>();
  readonly wallMs: (at: Millis) => number;
  readonly #datagramBytes: number;
  #effects: Effect[] = [];
  #urgent: Urgent[] = [];
  #repeated: Urgent[] = [];
  #ticket = 0;
  /** Joins since the time `#joinsFrom`, which is at most a second ago. */
  #joins = 0;
  #joinsFrom: Millis = 0;
  /** When this member last heard of very many joins. */
  rushAt: Millis = -Infinity;
  now: Millis = 0;
  /** When the list last changed. Lists are compared only some time after a change. */
  changedAt: Millis = 0;
  leaving = false;

  constructor({ name, address, meta, incarnation, config, random, datagramBytes, wallMs }: MachineOptions) {
    this.config = config;
    this.list = new MemberList(name, random.fork('list'));
    this.self = this.list.add({ name, address, incarnation, meta, versions }, 'alive', 0);
    this.random = random.fork('runtime');
    this.health = new LocalHealth(config.healthMax);
    this.gossip = new GossipQueue(config.broadcastsMax);
    this.wallMs = wallMs;
    this.#datagramBytes = datagramBytes;
  }

  /** Whether the cluster is small enough for one member to probe all others at once. */
  get canSweep(): boolean {
    return this.list.liveCount <= this.config.sweepMembersMax;
  }

  nextTicket(): number {
    return ++this.#ticket;
  }

  effect(effect: Effect): void {
    this.#effects.push(effect);
  }

  drop(reason: string): void {
    this.#effects.push({ type: 'drop', reason });
  }

  memberEvent(kind: MemberEventKind, record: MemberRecord): void {
    this.#effects.push({ type: 'member', kind, member: this.list.view(record, this.wallMs) });
  }

  /**
   * Queues a message for gossip. With `urgent`, it is also sent to all live members at the end of this step if the
   * cluster is small, and always to `alsoTo`. With `twice`, it is sent again one gossip interval later, because a
   * member that missed it would be the only one with a wrong list.
   */
  spread(key: string, part: Uint8Array, { urgent = false, twice = false, alsoTo }: SpreadOptions = {}): void {
    this.gossip.add(key, part);
    if (urgent) this.#urgent.push({ part, alsoTo });
    if (urgent && twice) {
      this.#repeated.push({ part, alsoTo });
      this.deadlines.set('repeat', this.now + this.config.gossipIntervalMs);
    }
    if (this.deadlines.get('gossip') === undefined)
      this.deadlines.set('gossip', this.now + this.config.gossipIntervalMs);
  }

  /**
   * Tells the others of a member that has joined or returned, unless they have told this one. In a rush, single messages
   * would need a minute to reach all members of a large cluster. So this member compares its list with others instead.
   */
  spreadJoin(record: MemberRecord, { urgent, told = false }: { urgent: boolean; told?: boolean }): void {
    const { now, list, deadlines, config } = this;
    const { liveCount } = list;
    if (now - this.#joinsFrom > 1_000) {
      this.#joinsFrom = now;
      this.#joins = 0;
    }
    const canCompare = liveCount > config.broadcastMembersMax && liveCount <= hashesMax && !list.hasStrangers;
    const isRush = ++this.#joins > joinsMax && canCompare;
    if (!told && !(isRush && liveCount > gossipMembersMax)) this.spread(record.name, encodeAlive(record), { urgent });
    if (!isRush) return;
    this.rushAt = now;
    if (deadlines.get('compare') === undefined)
      deadlines.set('compare', now + config.gossipIntervalMs * (1 + fraction(this.random)));
  }

  /** Sends the messages with `twice` again. */
  repeat(): void {
    this.#urgent.push(...this.#repeated);
    this.#repeated = [];
  }

  /** Sends a probe message. If the receiver is a member, the rest of the datagram is filled with gossip. */
  sendProbe(to: Address, parts: readonly Uint8Array[], options: { readonly piggyback: boolean }): void {
    if (!options.piggyback || this.gossip.size === 0) {
      this.#effects.push({ type: 'send', to, parts, crc: false });
      return;
    }
    const used = parts.reduce((sum, part) => sum + part.length + partOverheadBytes, 0);
    const news = this.gossip.take(this.#datagramBytes - used, this.sendsMax(), true);
    this.#effects.push({ type: 'send', to, parts: [...parts, ...news], crc: false });
  }

  /**
   * One gossip round: sends the messages that were sent least often to a few members and to one that was declared down
   * recently.
   */
  gossipRound(): void {
    const { gossipFanout, gossipToDownMs, gossipIntervalMs } = this.config;
    for (const { address } of this.list.sampleLive(gossipFanout)) this.#sendNews(address, true);
    const recent = this.#drawDown(gossipFanout, gossipToDownMs);
    if (recent !== undefined) this.#sendNews(recent.address, false);
    if (this.list.live().length === 0) this.gossip.clear(); // there are no receivers; new members get the whole list anyway
    if (this.gossip.size > 0) this.deadlines.set('gossip', this.now + gossipIntervalMs);
  }

  /**
   * Chooses a member that was declared down recently, so that it can refute. Each such member should hear from as many
   * members per round as a live one. So in a large cluster, only a few members send to it.
   */
  #drawDown(fanout: number, recentMs: Millis): MemberRecord | undefined {
    const { list, random, now } = this;
    if (list.down.size === 0) return undefined;
    const share = fanout / Math.max(1, list.live().length);
    const draw = fraction(random);
    if (draw >= share * list.down.size) return undefined; // the usual case, in which no member is checked
    const recent = [...list.down.values()].filter(({ changedAt }) => now - changedAt < recentMs);
    return draw < share * recent.length ? pick(random, recent) : undefined;
  }

  sendsMax(): number {
    return retransmitLimit(this.config.retransmitFactor, this.list.liveCount);
  }

  /** Ends a step: packs the urgent messages, and returns all effects of the step. */
  flush(): readonly Effect[] {
    if (this.#urgent.length > 0) this.#sendUrgent();
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  aliveSelf(): Uint8Array {
    return encodeAlive(this.self);
  }

  #sendNews(to: Address, counted: boolean): void {
    const parts = this.gossip.take(this.#datagramBytes - crcOverheadBytes, this.sendsMax(), counted);
    if (parts.length > 0) this.#effects.push({ type: 'send', to, parts, crc: true });
  }

  #sendUrgent(): void {
    const everyone = new Set<Address>();
    if (this.list.liveCount <= this.config.broadcastMembersMax)
      for (const { address } of this.list.live()) everyone.add(address);
    const whole = this.#urgent.map(({ part }) => part);
    for (const to of everyone) this.#sendPacked(to, whole);
    for (const { part, alsoTo } of this.#urgent) {
      if (alsoTo !== undefined && !everyone.has(alsoTo)) this.#sendPacked(alsoTo, [part]);
    }
    this.#urgent = [];
  }

  #sendPacked(to: Address, parts: readonly Uint8Array[]): void {
    let packed: Uint8Array[] = [];
    let room = this.#datagramBytes - crcOverheadBytes;
    for (const part of parts) {
      const size = part.length + partOverheadBytes;
      if (packed.length > 0 && (size > room || packed.length === 255)) {
        this.#effects.push({ type: 'send', to, parts: packed, crc: true });
        packed = [];
        room = this.#datagramBytes - crcOverheadBytes;
      }
      packed.push(part);
      room -= size;
    }
    this.#effects.push({ type: 'send', to, parts: packed, crc: true });
  }
}

/** Encoded messages alive, because members pass on what they have received. */
const aliveMessages = new WeakMap<MemberFacts, Uint8Array>();

export function encodeAlive({ facts, incarnation }: MemberRecord): Uint8Array {
  const isReceived = facts.incarnation === incarnation; // otherwise, this node has refuted a suspicion
  let part = isReceived ? aliveMessages.get(facts) : undefined;
  if (part !== undefined) return part;
  const { name: node, address, meta, versions } = facts;
  part = encodeMessage({ type: 'alive', incarnation, node, address, meta, versions });
  if (isReceived) aliveMessages.set(facts, part);
  return part;
}

/** Most messages in one datagram. */
const partsMax = 64;
/** After this many messages that do not fit into the rest of a datagram, it counts as full. */
const misfitsMax = 8;

/** Messages that were sent equally often, with their keys; the newest comes last. */
interface Level {
  readonly keys: string[];
  readonly parts: Uint8Array[];
}

/**
 * Messages that wait to be passed on. A newer message replaces an older one with the same key. Messages that were sent
 * least often go first, and among those the newest (SWIM §4.1).
 */
export class GossipQueue {
  readonly #keys = new Set<string>();
  readonly #limit: number;
  /** By the number of sends. There is no object for each message, because reading thousands of them would take long. */
  readonly #levels: Level[] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    return this.#keys.size;
  }

  add(key: string, part: Uint8Array): void {
    this.drop(key);
    // A full queue drops the oldest of the messages that were sent most often, because others probably have it.
    const spare = this.#keys.size < this.#limit ? undefined : this.#levels.findLast(({ keys }) => keys.length > 0);
    if (spare !== undefined) this.#keys.delete(remove(spare, 0));
    this.#keys.add(key);
    this.#put(0, key, part);
  }

  drop(key: string): void {
    if (!this.#keys.delete(key)) return;
    const level = this.#levels.find(({ keys }) => keys.includes(key)) as Level;
    remove(level, level.keys.indexOf(key));
  }

  clear(): void {
    this.#keys.clear();
    this.#levels.length = 0;
  }

  /**
   * The messages for one datagram: at most `bytes`, including their overhead. `counted` is false for a receiver that is
   * down, so that this does not count as one of the sends to live members.
   */
  take(bytes: number, sendsMax: number, counted: boolean): Uint8Array[] {
    const taken: Uint8Array[] = [];
    const sent: { readonly key: string; readonly sends: number }[] = [];
    let left = bytes;
    let misfits = 0;
    for (const [sends, level] of this.#levels.entries()) {
      for (let at = level.parts.length - 1; at >= 0 && taken.length < partsMax && misfits < misfitsMax; at--) {
        const part = level.parts[at] as Uint8Array;
        const size = part.length + partOverheadBytes;
        if (size > left) {
          misfits++;
          continue;
        }
        left -= size;
        taken.push(part);
        if (counted) sent.push({ key: remove(level, at), sends: sends + 1 });
      }
    }
    for (const [index, { key, sends }] of sent.entries()) {
      if (sends < sendsMax) this.#put(sends, key, taken[index] as Uint8Array);
      else this.#keys.delete(key);
    }
    return taken;
  }

  #put(sends: number, key: string, part: Uint8Array): void {
    const { keys, parts } = (this.#levels[sends] ??= { keys: [], parts: [] });
    keys.push(key);
    parts.push(part);
  }
}

/** Removes a message, and returns its key. Usually, it is the last one. */
function remove({ keys, parts }: Level, at: number): string {
  const key = keys[at] as string;
  if (at === keys.length - 1) {
    keys.pop();
    parts.pop();
  } else {
    keys.splice(at, 1);
    parts.splice(at, 1);
  }
  return key;
}

/**
 * The health of this node, from 0 (good) to `max`: Lifeguard's local health multiplier minus one (§IV-A). If nacks are
 * missing, if the node has to refute, or if it was paused, its own observations are less reliable. Then it probes more
 * slowly and waits longer.
 */
export class LocalHealth {
  readonly #max: number;
  score = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** The timeout of each probe is multiplied by this factor; 1 is normal. */
  get factor(): number {
    return this.score + 1;
  }

  /**
   * Intervals and the time to refute are multiplied by this factor, at most 2. Lifeguard uses the factor of the
   * timeouts, because members may be slow. Here, a member notices by late timers that it is slow. The remaining cause
   * is packet loss, and rarer probes do not help against that.
   */
  get intervalFactor(): number {
    return Math.min(2, this.factor);
  }

  worsen(points = 1): void {
    this.score = Math.min(this.#max, this.score + points);
  }

  improve(): void {
    this.score = Math.max(0, this.score - 1);
  }
}
