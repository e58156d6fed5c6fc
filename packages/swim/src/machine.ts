import { type Address, type Machine, type Millis, type Wake, parseAddress } from '@grp/core';
import { decodeCoordinatePayload, encodeCoordinatePayload, type Message, encodeMessage } from '@grp/memberlist-wire';
import type { Member } from './api.ts';
import { Claims, factsOf, isNews } from './claims.ts';
import { CoordinateClient } from './coordinates.ts';
import { decodeAckPayload, encodeAckPayload, pickDown, Sync } from './sync.ts';
import type { Effect, Input } from './effects.ts';
import { isLive, memberId, type MemberRecord } from './members.ts';
import { NameGuard, readAge } from './name-guard.ts';
import { Prober } from './probe.ts';
import { Runtime, type MachineOptions } from './runtime.ts';
import { SerfLayer } from './serf/layer.ts';
import type { SerfContext } from './serf/context.ts';
import { isIntent, isLeaveIntent } from './serf/intents.ts';

const fromOthers: ReadonlySet<string> = new Set(['wake', 'datagram', 'request', 'reply', 'no-reply']);

/**
 * One member of a swim cluster as a deterministic machine: SWIM with Lifeguard in memberlist's format, with the
 * functions of Serf.
 */
export class SwimMachine implements Machine<Input, Effect> {
  readonly #runtime: Runtime;
  readonly #claims: Claims;
  readonly #prober: Prober;
  readonly #sync: Sync;
  readonly #guard: NameGuard;
  readonly #serf: SerfLayer;
  readonly #coordinates: CoordinateClient;
  readonly #reachability: Reachability;
  readonly #trusted: boolean;
  /** Gossip rounds in which this node has announced its leave. */
  #leaveRounds = 0;
  /** True while an input of this node's own application is processed: its messages are new to all members. */
  #originating = false;

  constructor(options: MachineOptions) {
    const { config, random, keyring } = options;
    const runtime = new Runtime(options);
    this.#runtime = runtime;
    this.#trusted = keyring !== undefined;
    this.#reachability = new Reachability(runtime);
    this.#coordinates = new CoordinateClient(random.fork('coordinates'));
    this.#claims = new Claims(runtime, {
      selfSeen: (facts) => this.#guard.selfSeen(facts),
      confirm: (record) => this.#confirm(record),
      doubt: (record) => void this.#prober.probe(record),
      joined: (record) => this.#onJoined(record),
      gone: (record) => this.#onGone(record),
      forgotten: ({ name }) => {
        this.#serf.intents.memberForgotten(name);
        runtime.deadlines.delete(`forget:${name}`);
      },
    });
    this.#prober = new Prober(runtime, {
      answered: (target, payload, roundTripMs) => this.#onAnswer(target, payload, roundTripMs),
      unanswered: (target, evidence) => this.#claims.accuse(target, evidence),
      accusation: (target) => this.#claims.accusation(target),
      ackPayload: (member, sequence) => this.#ackPayload(member, sequence),
    });
    this.#serf = new SerfLayer(
      serfContext(runtime, this.#claims, () => this.#originating),
      { random: random.fork('serf'), gossipIntervalMs: config.gossipIntervalMs, keyring },
    );
    this.#sync = new Sync(runtime, this.#claims, {
      userState: () => this.#serf.localState(),
      mergeUserState: (state, join) => this.#serf.mergeState(state, join),
      isRightlyAccused: () => this.#reachability.isRightlyAccused(),
      joins: (name, advertised, from) => this.#reachability.joins(name, advertised, from),
    });
    this.#guard = new NameGuard(runtime, this.#claims, () => this.#sync.round());
  }

  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const runtime = this.#runtime;
    const due = this.nextDeadline();
    runtime.now = now;
    if (due !== undefined && now - due > runtime.config.stallMs) this.#onStall(now - due);
    for (const input of inputs) {
      this.#originating = !fromOthers.has(input.type);
      this.#take(input);
    }
    this.#runDeadlines();
    return runtime.flush();
  }

  nextDeadline(): Millis | undefined {
    const own = this.#runtime.deadlines.earliest();
    const serf = this.#serf.queries.nextDeadline();
    return own === undefined || (serf !== undefined && serf < own) ? serf : own;
  }

  self(): Member {
    return this.#runtime.list.view(this.#runtime.self, this.#runtime.wallMs);
  }

  /** This member first, then by name. */
  members(): Member[] {
    const { list, self, wallMs } = this.#runtime;
    const others = list.sorted().filter((record) => record !== self && this.#claims.isListed(record));
    return [self, ...others].map((record) => list.view(record, wallMs));
  }

  /** Estimated round trip to a member, from coordinates. */
  estimatedRttMs(name: string): number | undefined {
    return this.#coordinates.estimateMs(name);
  }

  get healthScore(): number {
    return this.#runtime.health.score;
  }

  /** The others answer this node but list it as down, because they cannot reach it at its address. */
  get isUnreached(): boolean {
    return this.#reachability.isUnreached;
  }

  get broadcastsQueued(): number {
    return this.#runtime.gossip.size;
  }

  #take(input: Input | Wake): void {
    const runtime = this.#runtime;
    if (input.type === 'wake') return;
    if (input.type === 'start') {
      runtime.self.changedAt = runtime.now;
      this.#guard.start();
      this.#prober.start();
      return this.#sync.start();
    }
    if (input.type === 'datagram') return this.#onDatagram(input);
    if (input.type === 'reply') return this.#onExchanged(input.ticket, input.message);
    if (input.type === 'no-reply') return this.#onExchanged(input.ticket, input.reason);
    if (input.type === 'request') return this.#onRequest(input);
    if (input.type === 'join') {
      this.#sync.startJoin(input.ticket, input.addresses);
      return this.#settleJoins();
    }
    if (input.type === 'end-join') {
      this.#sync.endJoin(input.ticket, input.reason);
      return this.#settleJoins();
    }
    if (input.type === 'leave') return this.#startLeave();
    if (input.type === 'set-meta') {
      if (runtime.leaving) return; // otherwise it would list a member as alive that has just left
      const { self, list } = runtime;
      list.refresh(self, { ...self.facts, incarnation: self.incarnation + 1, meta: input.meta });
      runtime.spread(self.name, runtime.aliveSelf(), { urgent: true });
      return runtime.memberEvent('update', self);
    }
    if (input.type === 'hint') return this.#hint(input.member);
    if (input.type === 'send-event') return this.#serf.events.send(input.name, input.payload, input.coalesce);
    if (input.type === 'ask') return this.#serf.queries.ask(input.ticket, input.name, input.options);
    if (input.type === 'respond') return this.#serf.queries.respond(input.queryKey, input.payload);
    if (input.type === 'manage-keys') return this.#serf.manageKeys(input.ticket, input.action, input.key);
  }

  /** `member` is a name or an id. A hint about the id of an earlier start is ignored. */
  #hint(member: string): void {
    const { list, self } = this.#runtime;
    const [name = ''] = member.split('#');
    const record = list.get(name);
    if (record === undefined || record === self || !isLive(record.status)) return;
    if (member === name || member === memberId(record)) this.#prober.hint(record);
  }

  #onDatagram({ messages, from, bytes }: Extract<Input, { type: 'datagram' }>): void {
    // With a key, the encryption proves that the sender is a member. Without one, only the source address does.
    let isProven = this.#trusted ? true : undefined;
    let room = bytes;
    const sender = this.#runtime.canSweep ? this.#runtime.list.at(from) : undefined;
    if (sender !== undefined) sender.heardAt = this.#runtime.now;
    for (const message of messages) {
      if (message.type === 'ping') {
        if (message.node === this.#runtime.self.name) this.#reachability.reached();
        this.#prober.onPing(message, from, room);
        room = 0; // an unproven sender gets one answer for each datagram, even if it contains many pings
        continue;
      }
      if (isNews(message) && this.#claims.isKnown(message)) continue; // already known
      if (message.type === 'ack' && this.#prober.awaits(message.sequence)) {
        this.#prober.onAck(message, from);
        isProven ||= undefined; // the ack may have shown whose address this is
        continue;
      }
      isProven ??= this.#runtime.list.at(from) !== undefined;
      if (isProven) this.#onMessage(message, from);
      else this.#runtime.drop('unknown-source');
    }
  }

  #onMessage(message: Exclude<Message, { type: 'ping' }>, from: Address): void {
    if (message.type === 'indirect-ping') return this.#prober.onIndirectPing(message, from);
    if (message.type === 'ack') return this.#prober.onAck(message, from);
    if (message.type === 'nack') return this.#prober.onNack(message.sequence, from);
    if (message.type === 'suspect') return this.#claims.suspect(message, { teller: from });
    if (message.type === 'alive') return this.#claims.alive(factsOf(message), { teller: from });
    if (message.type === 'dead') return this.#claims.dead(message, { teller: from });
    if (message.type === 'user') return this.#serf.receive(message.body, from);
  }

  #onRequest({ ticket, from, message }: Extract<Input, { type: 'request' }>): void {
    const { self, leaving } = this.#runtime;
    if (message.type === 'push-pull' && !leaving) {
      // A joining node uses the address of its seed list, which may differ from the advertised one.
      if (!message.join) this.#reachability.reached();
      this.#sync.onRequest(ticket, from, message);
    } else if (message.type === 'ping' && message.node === self.name) {
      const { sequence } = message;
      const payload = this.#guard.agePayload();
      this.#reachability.reached();
      this.#runtime.effect({ type: 'answer', ticket, message: { type: 'ack', sequence, payload } });
    } else {
      if (message.type === 'user') this.#serf.receive(message.body, from);
      else this.#runtime.drop('stream-request');
      this.#runtime.effect({ type: 'hang-up', ticket });
    }
  }

  #onExchanged(ticket: number, outcome: Extract<Input, { type: 'reply' }>['message'] | string): void {
    const failure = outcome === 'refused' || outcome === 'reset' ? outcome : 'silent';
    if (this.#prober.onStream(ticket, typeof outcome === 'string' ? failure : outcome)) return;
    if (!this.#guard.onReply(ticket, outcome) && this.#sync.onReply(ticket, outcome)) this.#announceJoin();
    this.#settleJoins();
  }

  /** No join is finished while it is unclear whether another member has this node's name. */
  #settleJoins(): void {
    if (!this.#guard.undecided) this.#sync.settleJoins();
  }

  /**
   * Serf agents must hear that this node is alive before they hear of the join. An agent that still lists the node's
   * last start as left would otherwise use the time of the join as that of the leave, and pass it on.
   */
  #announceJoin(): void {
    const runtime = this.#runtime;
    if (runtime.list.hasStrangers) runtime.spread(runtime.self.name, runtime.aliveSelf(), { urgent: true });
    this.#originating = true;
    this.#serf.intents.announceJoin();
  }

  #runDeadlines(): void {
    const { deadlines, now } = this.#runtime;
    for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) this.#onDeadline(key);
    const serf = this.#serf.queries.nextDeadline();
    if (serf !== undefined && serf <= now) this.#serf.queries.wake();
  }

  #onDeadline(key: string): void {
    const colon = key.indexOf(':');
    if (colon >= 0) {
      const kind = key.slice(0, colon);
      const rest = key.slice(colon + 1);
      if (kind === 'suspicion') this.#claims.expire(rest);
      else if (kind === 'forget') this.#forget(rest);
      else if (kind === 'hint') this.#prober.hintable(rest);
      else if (kind === 'relay-end') this.#prober.endRelay(Number(rest));
      else this.#prober.expire(kind, Number(rest));
      return;
    }
    if (key === 'round') this.#prober.round();
    else if (key === 'gossip') this.#runtime.gossipRound();
    else if (key === 'repeat') this.#runtime.repeat();
    else if (key === 'push-pull') this.#sync.due();
    else if (key === 'compare') this.#sync.compare();
    else if (key === 'heal') this.#heal();
    else if (key === 'guard') this.#guard.retry();
    else if (key === 'leave') this.#leaveRound();
  }

  /** This process was paused. Missing answers from this time say nothing about the other members. */
  #onStall(lostMs: Millis): void {
    const { health, deadlines, now, config } = this.#runtime;
    health.worsen();
    this.#reachability.stalled();
    this.#prober.abandon();
    this.#claims.postpone(lostMs);
    // Reads the datagrams that arrived during the pause before it judges any member.
    deadlines.set('round', now + config.probeTimeoutMinMs);
  }

  /** Probes a member as soon as another member suspects it. In a large cluster only a few members do this. */
  #confirm(record: MemberRecord): void {
    const { config, list, random } = this.#runtime;
    const share = config.confirmersMax / Math.max(1, list.liveCount);
    if (share >= 1 || random.nextU32() < share * 0x1_0000_0000) this.#prober.probe(record, 'stream');
  }

  #onAnswer(target: MemberRecord, payload: Uint8Array, roundTripMs: Millis | undefined): void {
    this.#claims.answered(target);
    // A member that was down answers again, so both exchange their lists. It may also know why nobody probes this node.
    const exchanges = this.#reachability.answered(target) || target.status === 'down';
    if (exchanges) this.#sync.exchange(target.address);
    if (target.startedAt === undefined) {
      const coordinate = decodeCoordinatePayload(payload);
      if (coordinate !== undefined && roundTripMs !== undefined) this.#observe(target, coordinate, roundTripMs);
      return;
    }
    // A member that has restarted without seeds knows nobody, so it sends no digest. Its acks over UDP are empty. Those over
    // TCP say how long it has been running.
    const doesNotKnowUs = payload.length === 0 && roundTripMs !== undefined;
    const hasRestarted = (readAge(payload) ?? Infinity) < this.#runtime.now - target.changedAt;
    if ((doesNotKnowUs || hasRestarted) && !exchanges) this.#sync.onDifference(target);
    const said = decodeAckPayload(payload);
    if (said === undefined) return;
    if (said.coordinate !== undefined && roundTripMs !== undefined) this.#observe(target, said.coordinate, roundTripMs);
    this.#sync.onDigest(target, said.digest);
  }

  #observe(target: MemberRecord, coordinate: Parameters<CoordinateClient['observe']>[1], roundTripMs: Millis): void {
    this.#coordinates.observe(target.name, coordinate, roundTripMs);
  }

  #ackPayload(member: MemberRecord, sequence: number): Uint8Array {
    if (member.startedAt === undefined) return encodeCoordinatePayload(this.#coordinates.coordinate());
    // Sequences are random, so one ack in sixteen carries the coordinate: 3 bytes a second.
    const coordinate = (sequence & 15) === 0 ? this.#coordinates.coordinate() : undefined;
    return encodeAckPayload({ digest: this.#runtime.list.digest, coordinate });
  }

  /** A member joined or returned. After a partition, others are probably reachable again as well. */
  #onJoined(record: MemberRecord): void {
    const { deadlines, now, config } = this.#runtime;
    this.#serf.intents.memberJoined(record.name);
    if (deadlines.get('heal') !== undefined) deadlines.set('heal', now + config.gossipIntervalMs);
  }

  #onGone(record: MemberRecord): void {
    const { deadlines, now, config } = this.#runtime;
    this.#serf.intents.memberGone(record.name);
    this.#reachability.gone(record);
    this.#coordinates.forget(record.name);
    const keptMs = record.status === 'left' ? config.forgetLeftMs : config.forgetDownMs;
    deadlines.set(`forget:${record.name}`, now + keptMs);
    if (record.status === 'down' && deadlines.get('heal') === undefined)
      deadlines.set('heal', now + config.healIntervalMs);
  }

  #forget(name: string): void {
    const record = this.#runtime.list.get(name);
    if (record !== undefined && !isLive(record.status)) this.#claims.forget(record);
  }

  #heal(): void {
    const { deadlines, now, config, leaving } = this.#runtime;
    const record = pickDown(this.#runtime);
    if (record === undefined || leaving) return;
    this.#prober.probe(record);
    deadlines.set('heal', now + config.healIntervalMs);
  }

  /**
   * Tells all members that this node leaves. The message is repeated, because nobody acknowledges it, and gossip spreads
   * it further. Serf agents process messages that arrive together in any order. If they see the end of a member before
   * its intent to leave, they count it as failed. So there is a pause in between.
   */
  #startLeave(): void {
    const runtime = this.#runtime;
    const { list, self, now, deadlines, config } = runtime;
    if (runtime.leaving) return;
    runtime.leaving = true;
    this.#serf.intents.announceLeave();
    list.setStatus(self, 'left', self.incarnation, now);
    if (list.hasStrangers) this.#leaveRounds = -1;
    else this.#sayLeave();
    for (const key of ['round', 'push-pull', 'compare', 'heal', 'guard']) deadlines.delete(key);
    if (list.live().length === 0) runtime.effect({ type: 'left' });
    else deadlines.set('leave', now + config.gossipIntervalMs);
    this.#prober.abandon();
  }

  #leaveRound(): void {
    const { config, deadlines, now, gossip } = this.#runtime;
    this.#leaveRounds++;
    const said = this.#leaveRounds >= config.leaveRounds;
    if (said && (gossip.size === 0 || this.#leaveRounds >= 4 * config.leaveRounds))
      return this.#runtime.effect({ type: 'left' });
    if (!said) this.#sayLeave();
    deadlines.set('leave', now + config.gossipIntervalMs);
  }

  #sayLeave(): void {
    const { name, incarnation } = this.#runtime.self;
    const part = encodeMessage({ type: 'dead', node: name, incarnation, from: name });
    this.#runtime.spread(name, part, { urgent: true });
  }
}

/**
 * After this many answers without a probe from another member, this node asks for a list and checks its own status in
 * it. Normally, each member is probed about once per interval.
 */
const answersUntilDoubt = 8;

/**
 * Detects that others cannot reach a member at its advertised address: this node, or members that joined through it. In
 * a partition, others do not answer this node either, so this does not count as a wrong address.
 */
class Reachability {
  readonly #runtime: Runtime;
  /** Probes of this node that others have answered since one of them last probed it. */
  #answers = 0;
  /** Whether the others answer this node but list it as down, because they cannot reach it. */
  isUnreached = false;
  /** Members that joined through this node from another host than they advertise, and have not answered yet. */
  readonly #joinedFrom = new Map<string, string>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Another member has reached this node at its advertised address. */
  reached(): void {
    this.#answers = 0;
    if (!this.isUnreached) return;
    this.isUnreached = false;
    this.#runtime.effect({ type: 'reached' });
  }

  /** This process was paused, so missing probes prove nothing. */
  stalled(): void {
    this.#answers = 0;
  }

  /** This member has answered a probe. True: ask it for its list. */
  answered(target: MemberRecord): boolean {
    this.#joinedFrom.delete(target.name);
    this.#answers++;
    return this.#answers % answersUntilDoubt === 0;
  }

  /**
   * Another member answers this node but lists it as suspect or down. True: this is right, because others cannot reach
   * this node. Refuting would add it to all lists for some seconds, again and again.
   */
  isRightlyAccused(): boolean {
    if (this.#answers < answersUntilDoubt) return this.isUnreached;
    if (!this.isUnreached) {
      this.isUnreached = true;
      this.#runtime.effect({ type: 'unreached', member: this.#runtime.self, from: undefined });
    }
    return true;
  }

  /** A member joins through this node. `from` is the source address of its stream, whose port differs. */
  joins(name: string, advertised: Address, from: Address): void {
    const { host } = parseAddress(from);
    if (host !== parseAddress(advertised).host) this.#joinedFrom.set(name, host);
  }

  /** This member is down, has left or is forgotten. */
  gone(record: MemberRecord): void {
    const from = this.#joinedFrom.get(record.name);
    if (from === undefined) return;
    this.#joinedFrom.delete(record.name);
    if (record.status === 'down') this.#runtime.effect({ type: 'unreached', member: record, from });
  }
}

/**
 * The functions of the member that the Serf layer uses.
 * @param isOrigin whether the current input comes from this node's own application, so that it is new to all members
 */
function serfContext(runtime: Runtime, claims: Claims, isOrigin: () => boolean): SerfContext {
  const { list, self } = runtime;
  return {
    name: self.name,
    address: self.address,
    now: () => runtime.now,
    memberCount: () => list.liveCount,
    members: () => [...list.all()].filter((record) => claims.isListed(record)),
    member: (name) => list.get(name),
    memberAt: (address) => list.at(address),
    broadcast: (body, key) => {
      // Grp members need only the messages alive and dead. Only Serf agents need join and leave intents.
      if (isIntent(body) && !list.hasStrangers) return;
      // A leave intent must arrive before the end of the member. Otherwise, a Serf agent counts the leave as a failure.
      const urgent = isOrigin() || isLeaveIntent(body);
      runtime.spread(`serf:${key}`, encodeMessage({ type: 'user', body }), { urgent });
    },
    sendTo: (address, body) =>
      runtime.sendProbe(address, [encodeMessage({ type: 'user', body })], { piggyback: false }),
    output: (output) => runtime.effect({ type: 'output', output }),
    drop(reason) {
      runtime.drop(`serf: ${reason}`);
      return false;
    },
    leaveIntended: (name, prune) => claims.leaveIntended(name, prune),
    leaveWithdrawn: (name) => claims.leaveWithdrawn(name),
  };
}
