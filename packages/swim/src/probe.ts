import type { Address, Millis } from '@grp/core';
import { encodeMessage, type Message, type StreamMessage } from '@grp/memberlist-wire';
import type { SwimConfig } from './config.ts';
import { isLive, type MemberRecord } from './members.ts';
import { lifeHash, observed, type RoundTrip } from './rules.ts';
import type { Runtime } from './runtime.ts';

/** The functions that receive the result of a probe, once. */
export interface ProbeHooks {
  answered(target: MemberRecord, payload: Uint8Array, roundTripMs: Millis | undefined): void;
  unanswered(target: MemberRecord, evidence: 'silent' | 'refused'): void;
  /** The suspicion to send with a ping to a suspect, so that it can refute at once (buddy system, Lifeguard §IV-C). */
  accusation(target: MemberRecord): Uint8Array | undefined;
  /** The payload of an ack to this member. */
  ackPayload(member: MemberRecord, sequence: number): Uint8Array;
}

/** How a probe starts: only directly, also over TCP, or also through relays. */
export type ProbeWidth = 'direct' | 'stream' | 'all';

/** Why there was no answer over TCP. `reset`: the connection was accepted and then closed. */
export type StreamFailure = 'refused' | 'reset' | 'silent';

const probesMax = 1_024;
const relaysMax = 1_024;
/** A kernel closes the port of a killed process late. Another attempt shows whether it has ended. */
const redialsMax = 2;
/**
 * Probes one member per interval, in turn: first directly, then through relays and over TCP at the same time. A probe
 * ends as soon as all of them have answered, not at the end of the interval. SWIM §4.1 and §4.3, Lifeguard §IV-A.
 */
export class Prober {
  readonly #runtime: Runtime;
  readonly #hooks: ProbeHooks;
  readonly #probes = new Map<number, Probe>();
  readonly #byTarget = new Map<string, Probe>();
  /** Probes for other members: this node pings their target, and sends them its ack or a nack. SWIM §4.1. */
  readonly #relayed = new Map<number, { requester: Address; sequence: number; target: Address }>();
  /** Members with a hint that must wait, because the last one was too recent. */
  readonly #hinted = new Set<string>();
  /** The round trip to all members together, for those that were not probed yet. */
  #anyone: RoundTrip | undefined;
  /** The number of the round that is scheduled, or was last. */
  #round = 0;
  #sweptAt: Millis = -Infinity;

  constructor(runtime: Runtime, hooks: ProbeHooks) {
    this.#runtime = runtime;
    this.#hooks = hooks;
  }

  start(): void {
    this.#scheduleRound();
  }

  round(): void {
    const { list } = this.#runtime;
    this.#round = Math.max(this.#round, this.#clockRound());
    // A target that is being probed already needs no second probe; the next on the ring gets this round.
    for (let attempt = 0; attempt < 3; attempt++) {
      const target = list.nextToProbe(this.#round);
      if (target === undefined || this.probe(target)) break;
    }
    this.#scheduleRound();
  }

  /** Rounds are counted by wall-clock time, so that members with about the same clock agree on them. */
  #clockRound(): number {
    const { now, wallMs, config } = this.#runtime;
    return Math.floor(wallMs(now) / config.probeIntervalMs);
  }

  /** Each target has its own time within a round, the same for all members. So probes are spread over the interval. */
  #scheduleRound(): void {
    const { now, wallMs, config, health, deadlines, list } = this.#runtime;
    const wall = wallMs(now);
    let round = Math.max(this.#round + health.intervalFactor, this.#clockRound());
    for (;;) {
      const target = list.scheduled(round);
      const phaseMs = target === undefined ? 0 : lifeHash(target.name, 0) % config.probeIntervalMs;
      const waitMs = round * config.probeIntervalMs + phaseMs - wall;
      if (waitMs >= 1) {
        this.#round = round;
        deadlines.set('round', now + waitMs);
        return;
      }
      round++;
    }
  }

  /** False: a probe of this member is already running, or there are too many probes. */
  probe(target: MemberRecord, width: ProbeWidth = 'direct'): boolean {
    if (this.#byTarget.has(target.name) || this.#probes.size >= probesMax) return false;
    const { now, config, health, deadlines } = this.#runtime;
    const sequence = this.#newSequence();
    const probe: Probe = {
      sequence,
      deadline: `probe:${sequence}`,
      target,
      incarnation: target.incarnation,
      startedAt: now,
      endsAt: now + config.probeIntervalMs * health.intervalFactor,
      relays: noRelays,
      relaysAsked: 0,
      isWide: false,
      widenedAt: now,
      directUntil: now + this.#timeoutMs(target),
      isLate: false,
      cause: undefined,
      stream: 'unused',
      dialledAt: now,
      refusedMs: 0,
      ticket: 0,
      redials: 0,
    };
    this.#probes.set(probe.sequence, probe);
    this.#byTarget.set(target.name, probe);
    const accusation = this.#hooks.accusation(target);
    const parts = [encodePing(this.#runtime, sequence, target), ...(accusation === undefined ? [] : [accusation])];
    this.#runtime.sendProbe(target.address, parts, { piggyback: isLive(target.status) });
    deadlines.set(probe.deadline, probe.directUntil);
    if (width !== 'direct') this.#openStream(probe);
    if (width === 'all') this.#widen(probe);
    return true;
  }

  /**
   * Probes a member at once and in all ways after a hint. This happens at most once per `hintIntervalMs` for each
   * member; an earlier hint waits until then.
   */
  hint(target: MemberRecord): void {
    const { now, config, deadlines } = this.#runtime;
    const key = `hint:${target.name}`;
    if (deadlines.get(key) !== undefined) return void this.#hinted.add(target.name);
    deadlines.set(key, now + config.hintIntervalMs);
    const underWay = this.#byTarget.get(target.name);
    if (underWay === undefined) this.probe(target, 'all');
    else this.#widen(underWay);
  }

  /** From now on, another hint can start a probe of this member. */
  hintable(name: string): void {
    const target = this.#runtime.list.get(name);
    if (this.#hinted.delete(name) && target !== undefined && isLive(target.status)) this.hint(target);
  }

  /** A deadline of `probe` or `relay` has come. */
  expire(kind: string, sequence: number): void {
    if (kind === 'relay') this.#expireRelay(sequence);
    const probe = this.#probes.get(sequence);
    if (probe === undefined) return;
    if (kind === 'again') this.#askAgain(probe);
    if (kind !== 'probe') return;
    probe.isLate = true;
    // A member that is down is only probed directly, to notice its return. Relays are not used.
    if (!probe.isWide && isLive(probe.target.status) && this.#runtime.now < probe.endsAt) this.#widen(probe);
    else this.#fail(probe);
  }

  onPing(ping: Extract<Message, { type: 'ping' }>, from: Address, bytes: number): void {
    const { self, list } = this.#runtime;
    if (ping.node !== '' && ping.node !== self.name) return this.#runtime.drop('misdirected');
    const member = list.at(from);
    if (member === undefined) {
      // The address is unproven: it gets no more bytes than it sent, so that nobody can aim us at a third party.
      const bare = encodeMessage({ type: 'ack', sequence: ping.sequence, payload: new Uint8Array(0) });
      if (bare.length <= bytes) this.#runtime.sendProbe(from, [bare], { piggyback: false });
      else this.#runtime.drop('unproven-address');
      return;
    }
    const payload = this.#hooks.ackPayload(member, ping.sequence);
    const ack = encodeMessage({ type: 'ack', sequence: ping.sequence, payload });
    this.#runtime.sendProbe(from, [ack], { piggyback: true });
  }

  /** Whether this random number belongs to a ping without an answer. Only receivers of the ping know it. */
  awaits(sequence: number): boolean {
    return this.#probes.has(sequence) || this.#relayed.has(sequence);
  }

  /**
   * An ack counts from any address, because a host with several addresses may answer from another one. Only an ack from
   * another member that was not asked is dropped.
   */
  onAck({ sequence, payload }: Extract<Message, { type: 'ack' }>, from: Address): void {
    if (this.#onRelayedAck(sequence, from)) return undefined;
    const probe = this.#probes.get(sequence);
    if (probe === undefined) return this.#runtime.drop('unknown-sequence');
    const { list, now } = this.#runtime;
    const { target } = probe;
    const member = from === target.address ? target : list.at(from);
    if (member === target) {
      this.#succeed(probe, payload, probe.isLate ? undefined : now - probe.startedAt);
    } else if (member !== undefined && !probe.relays.has(member.address)) {
      this.#runtime.drop('source');
    } else if (member !== undefined || probe.isWide) {
      this.#succeed(probe, new Uint8Array(0), undefined); // perhaps a relay's, which also may have several addresses
    } else {
      list.learnAddress(target, from);
      this.#succeed(probe, payload, probe.isLate ? undefined : now - probe.startedAt);
    }
  }

  onNack(sequence: number, from: Address): void {
    const probe = this.#probes.get(sequence);
    if (probe === undefined) return this.#runtime.drop('unknown-sequence');
    if (!probe.relays.delete(this.#runtime.list.at(from)?.address ?? from)) return this.#runtime.drop('source');
    this.#failWhenAllSaid(probe);
  }

  /** The end of an exchange. False: this object did not start it. */
  onStream(ticket: number, outcome: StreamMessage | StreamFailure): boolean {
    const probe = [...this.#probes.values()].find((one) => one.ticket === ticket);
    if (probe === undefined) return false;
    if (typeof outcome === 'object') {
      if (outcome.type === 'ack' && outcome.sequence === probe.sequence) {
        this.#succeed(probe, outcome.payload, undefined);
        return true;
      }
      probe.stream = 'silent';
    } else if (outcome === 'reset' && probe.redials < redialsMax) {
      probe.redials++;
      this.#openStream(probe);
      return true;
    } else {
      const hasEnded = outcome === 'refused' && probe.target.refusal !== 'blocked';
      probe.refusedMs = this.#runtime.now - probe.dialledAt;
      probe.stream = hasEnded ? 'refused' : 'silent';
      // Relays have not been asked yet. They may reach the member although this node does not.
      if (hasEnded && isLive(probe.target.status)) this.#widen(probe);
    }
    this.#failWhenAllSaid(probe);
    return true;
  }

  /** Ends all probes without a result. This node was paused, so their deadlines mean nothing. */
  abandon(): void {
    for (const probe of this.#probes.values()) this.#end(probe);
  }

  /** Continues the probe through relays and over TCP. */
  #widen(probe: Probe): void {
    if (probe.isWide) return;
    const { list, config, deadlines, now } = this.#runtime;
    const { target } = probe;
    const relays = list.sampleLive(config.relayCount, (record) => record !== target && record.status === 'alive');
    probe.relays = new Set(relays.map(({ address }) => address));
    this.#askRelays(probe);
    probe.isWide = true;
    probe.relaysAsked = relays.length;
    probe.widenedAt = now;
    deadlines.set(probe.deadline, probe.endsAt);
    deadlines.set(`again:${probe.sequence}`, now + againMs(config));
    if (probe.stream === 'unused') this.#openStream(probe);
    this.#failWhenAllSaid(probe);
  }

  #openStream(probe: Probe): void {
    const { config, now } = this.#runtime;
    if (!config.streamProbe) return;
    const { target, sequence } = probe;
    probe.stream = 'open';
    probe.dialledAt = now;
    const ticket = this.#runtime.nextTicket();
    probe.ticket = ticket;
    const message: StreamMessage = { type: 'ping', sequence, node: target.name, source: undefined };
    const timeoutMs = Math.max(1, probe.endsAt - now);
    this.#runtime.effect({ type: 'exchange', ticket, to: target.address, message, timeoutMs });
  }

  #askRelays({ target, sequence, relays }: Probe): void {
    const { self } = this.#runtime;
    const source = { address: self.address, name: self.name };
    const about = { target: target.address, node: target.name };
    const request = encodeMessage({ type: 'indirect-ping', sequence, ...about, nack: true, source });
    for (const address of relays) this.#runtime.sendProbe(address, [request], { piggyback: true });
  }

  /** Repeats requests without an answer until the end of the interval, because datagrams can be lost. */
  #askAgain(probe: Probe): void {
    const { now, config, deadlines } = this.#runtime;
    probe.isLate = true;
    const ping = encodePing(this.#runtime, probe.sequence, probe.target, true);
    this.#runtime.sendProbe(probe.target.address, [ping], { piggyback: true });
    this.#askRelays(probe);
    const at = now + againMs(config);
    if (at < probe.endsAt) deadlines.set(`again:${probe.sequence}`, at);
    if (probe.relays.size > 0) this.#sweep(probe);
  }

  /**
   * Probes all members that have been silent since this probe began. If several members fail together, their turns in
   * the schedule fail with them, and a single survivor would need one interval for each. A node that has been losing
   * messages for some time does not sweep, because more probes would only give more wrong suspicions.
   */
  #sweep(cause: Probe): void {
    const { list, canSweep, health, now, config } = this.#runtime;
    const isSilent = ({ heardAt }: MemberRecord): boolean => heardAt < cause.startedAt;
    if (!canSweep || health.score > 1 || !isSilent(cause.target)) return;
    if (cause.startedAt < this.#sweptAt + config.probeIntervalMs) return;
    this.#sweptAt = now;
    for (const member of list.live())
      if (member !== cause.target && member.status === 'alive' && isSilent(member) && this.probe(member))
        (this.#byTarget.get(member.name) as Probe).cause = cause;
  }

  #failWhenAllSaid(probe: Probe): void {
    if (!this.#probes.has(probe.sequence) || !probe.isWide) return;
    const { config, health, deadlines, now } = this.#runtime;
    const key = probe.deadline;
    if (probe.stream === 'refused') {
      // The host has refused the connection. Answers that are still in flight get one more round trip.
      const enoughAt = Math.min(probe.endsAt, probe.widenedAt + this.#graceMs(probe));
      if (now >= enoughAt || (probe.relays.size === 0 && now >= probe.directUntil)) this.#fail(probe);
      else deadlines.set(key, enoughAt);
    } else if (probe.relays.size > 0) {
      return;
    } else if (probe.stream !== 'open') {
      if (now >= probe.directUntil) this.#fail(probe);
      else deadlines.set(key, probe.directUntil);
    } else if (probe.relaysAsked > 0) {
      // No relay got an answer either. So the TCP connection gets only the longest timeout, not the whole interval.
      const enoughAt = probe.widenedAt + config.probeTimeoutMaxMs * health.factor;
      deadlines.set(key, Math.min(probe.endsAt, enoughAt));
    }
  }

  /**
   * Two round trips, because the way through a relay is twice as long, and some time to process the answer. A busy
   * process needs no additional time, because its kernel does not refuse connections. A member that has just joined may
   * not have measured any round trip yet. Then the refusal shows how long the way is.
   */
  #graceMs({ target: { roundTrip }, refusedMs }: Probe): Millis {
    const { config, health } = this.#runtime;
    const wayMs = roundTrip?.leastMs ?? 2 * (this.#anyone?.leastMs ?? refusedMs);
    return health.factor * Math.min(config.probeTimeoutMaxMs, config.refusedGraceMs + 2 * wayMs);
  }

  #fail(probe: Probe): void {
    this.#end(probe);
    const { target, incarnation, relays, cause } = probe;
    if (!isLive(target.status)) return;
    // A sweep looks for members that have failed together. If one of the two was heard, messages were only lost.
    if (cause !== undefined && Math.max(target.heardAt, cause.target.heardAt) >= cause.startedAt) return;
    const evidence = probe.stream === 'refused' ? 'refused' : 'silent';
    this.#sweep(probe);
    // If the relays do not answer either, this node's own network may be the problem (Lifeguard §IV-A). A refused
    // connection says nothing about it.
    if (evidence === 'silent' && relays.size > 0) this.#runtime.health.worsen(relays.size);
    else if (probe.relaysAsked === 0 && evidence === 'silent') this.#runtime.health.worsen();
    if (target.incarnation === incarnation) this.#hooks.unanswered(target, evidence); // otherwise it has refuted meanwhile
  }

  #succeed(probe: Probe, payload: Uint8Array, roundTripMs: Millis | undefined): void {
    this.#end(probe);
    this.#runtime.health.improve();
    const { target } = probe;
    target.heardAt = this.#runtime.now;
    if (roundTripMs !== undefined) {
      target.roundTrip = observed(target.roundTrip, roundTripMs);
      this.#anyone = observed(this.#anyone, roundTripMs);
    }
    this.#hooks.answered(target, payload, roundTripMs);
  }

  #end(probe: Probe): void {
    this.#probes.delete(probe.sequence);
    this.#byTarget.delete(probe.target.name);
    this.#runtime.deadlines.delete(probe.deadline);
    if (probe.isWide) this.#runtime.deadlines.delete(`again:${probe.sequence}`);
  }

  onIndirectPing(request: Extract<Message, { type: 'indirect-ping' }>, from: Address): void {
    const { list, deadlines, now } = this.#runtime;
    const target = list.get(request.node);
    const known = target !== undefined && target.address === request.target;
    if (!known || this.#relayed.size >= relaysMax) {
      if (request.nack) this.#nack(from, request.sequence);
      this.#runtime.drop(known ? 'relay-limit' : 'unknown-target');
      return;
    }
    const sequence = this.#newSequence();
    this.#relayed.set(sequence, { requester: from, sequence: request.sequence, target: target.address });
    this.#runtime.sendProbe(target.address, [encodePing(this.#runtime, sequence, target)], { piggyback: false });
    // A nack is sent only if the requester asked for one and the target does not answer in time.
    deadlines.set(`${request.nack ? 'relay' : 'relay-end'}:${sequence}`, now + this.#timeoutMs(target));
  }

  /** False: the ack does not belong to a relayed probe. */
  #onRelayedAck(sequence: number, from: Address): boolean {
    const relayed = this.#relayed.get(sequence);
    if (relayed === undefined) return false;
    const { list } = this.#runtime;
    const member = list.at(from);
    const target = list.at(relayed.target);
    if (from !== relayed.target && member !== undefined && member !== target) {
      this.#runtime.drop('source');
      return true;
    }
    if (member === undefined && target !== undefined) list.learnAddress(target, from);
    this.#relayed.delete(sequence);
    this.#runtime.deadlines.delete(`relay:${sequence}`);
    this.#runtime.deadlines.delete(`relay-end:${sequence}`);
    const ack = encodeMessage({ type: 'ack', sequence: relayed.sequence, payload: new Uint8Array(0) });
    this.#runtime.sendProbe(relayed.requester, [ack], { piggyback: false });
    return true;
  }

  /** The target has not answered in time, so the requester gets a nack. */
  #expireRelay(sequence: number): void {
    const relayed = this.#relayed.get(sequence);
    if (relayed === undefined) return;
    this.#nack(relayed.requester, relayed.sequence);
    // A late ack is still worth forwarding, so the entry stays for one more interval.
    this.#runtime.deadlines.set(`relay-end:${sequence}`, this.#runtime.now + this.#runtime.config.probeIntervalMs);
  }

  /** The time in which a late ack is still forwarded has passed. */
  endRelay(sequence: number): void {
    this.#relayed.delete(sequence);
  }

  #nack(to: Address, sequence: number): void {
    this.#runtime.sendProbe(to, [encodeMessage({ type: 'nack', sequence })], { piggyback: false });
  }

  #timeoutMs(target: MemberRecord): Millis {
    const { config, health } = this.#runtime;
    // For a member that was never probed from here, only the round trips to others are known.
    const measured = target.roundTrip?.timeoutMs ?? 2 * (this.#anyone?.timeoutMs ?? config.probeTimeoutMaxMs);
    return health.factor * Math.min(config.probeTimeoutMaxMs, Math.max(config.probeTimeoutMinMs, measured));
  }

  #newSequence(): number {
    for (;;) {
      const sequence = this.#runtime.random.nextU32();
      if (sequence !== 0 && !this.#probes.has(sequence) && !this.#relayed.has(sequence)) return sequence;
    }
  }
}

/** A relay's nack takes its own probe timeout and a round trip: after this long, a request or a nack was lost. */
function againMs({ probeTimeoutMinMs, probeIntervalMs }: SwimConfig): number {
  return Math.max(2.5 * probeTimeoutMinMs, probeIntervalMs / 4);
}

/** Shared by all probes without relays, which are most of them. */
const noRelays: Set<Address> = new Set();

/** A running probe. */
interface Probe {
  readonly sequence: number;
  /** The name of its deadline. */
  readonly deadline: string;
  readonly target: MemberRecord;
  readonly incarnation: number;
  readonly startedAt: Millis;
  readonly endsAt: Millis;
  /** Relays that have sent neither an ack nor a nack yet. */
  relays: Set<Address>;
  relaysAsked: number;
  isWide: boolean;
  widenedAt: Millis;
  /** An answer to the first ping is on time until then. */
  readonly directUntil: Millis;
  /** The next ack may be late or may answer a repeated ping, so it gives no round trip. */
  isLate: boolean;
  /** In a sweep, the probe without an answer that has started it. */
  cause: Probe | undefined;
  stream: 'unused' | 'open' | 'silent' | 'refused';
  dialledAt: Millis;
  /** How long the host took to refuse the connection. */
  refusedMs: Millis;
  /** The last exchange over TCP. */
  ticket: number;
  redials: number;
}

/** Encodes a ping. It names its source only if the target needs this. `isRepeated`: the first ping got no answer. */
function encodePing({ self }: Runtime, sequence: number, target: MemberRecord, isRepeated = false): Uint8Array {
  // Grp members identify the sender by the datagram's source address. Serf agents need the source in the message. A
  // member that does not know the address answers with at most as many bytes as it received, so a short ping could get
  // no answer.
  const isFull = target.startedAt === undefined || isRepeated;
  const source = isFull ? { address: self.address, name: self.name } : undefined;
  return encodeMessage({ type: 'ping', sequence, node: target.name, source });
}
