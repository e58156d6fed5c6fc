import { invariant, type Address, type Millis } from '@grp/core';
import {
  decodeCoordinatePayload,
  encodeCoordinatePayload,
  encodeMessage,
  type Message,
  type StreamMessage,
} from '@grp/memberlist-wire';
import { decodeAckPayload, encodeAckPayload } from './ack-payload.ts';
import { accuse, dismissClaimant } from '../membership/claims.ts';
import type { SwimConfig } from '../config.ts';
import { exchangeLists, onDifference, onDigest } from '../dissemination/exchange.ts';
import { sendDatagram } from '../dissemination/gossip.ts';
import { isLive, memberId, type MemberRecord } from '../membership/members.ts';
import { readAge } from '../membership/name-guard.ts';
import { encodePing, openStream, startProbe } from './ping.ts';
import { noteResponse } from './reachability.ts';
import { onRelayedAck } from './relay.ts';
import { memberHash, observed } from '../protocol/rules.ts';
import { noteCurrent } from './sleep.ts';
import { emit, canSweep, drop, type Probe, isOverloaded, type SwimState } from '../protocol/state.ts';

// Probes one member per interval, in turn: first directly, then through relays and over TCP at the same time. A probe
// ends as soon as all of them have responded, not at the end of the interval. SWIM §4.1 and §4.3, Lifeguard §IV-A.

/** Why there was no response over TCP. `reset`: the connection was accepted and then closed. */
type StreamFailure = 'refused' | 'reset' | 'silent';
/** A kernel closes the port of a killed process late. Another attempt shows whether it has ended. */
const redialsMax = 2;
/** Members that one round considers as its target. */
const targetAttemptsMax = 3;

export function probeRound(swim: SwimState): void {
  const { list, now, config } = swim;
  // A timer that is a little late keeps its round. Otherwise, busy members would skip a target at the end of a round.
  if (swim.probing.round < clockRound(swim, now - config.stallMs)) swim.probing.round = clockRound(swim);
  // A target that is being probed already needs no second probe; the next on the ring gets this round.
  for (let attempt = 0; attempt < targetAttemptsMax; attempt++) {
    const target = list.nextToProbe(swim.probing.round);
    if (target === undefined || startProbe(swim, target) !== undefined) break;
  }
  scheduleRound(swim);
}

/** Rounds are counted by wall-clock time, so that members with about the same clock agree on them. */
function clockRound(swim: SwimState, at: Millis = swim.now): number {
  const { wallMs, config } = swim;
  return Math.floor(wallMs(at) / config.probeIntervalMs);
}

/** Each target has its own time within a round, the same for all members. So probes are spread over the interval. */
export function scheduleRound(swim: SwimState): void {
  const { now, wallMs, config, health, deadlines, list } = swim;
  const wall = wallMs(now);
  let round = Math.max(swim.probing.round + health.intervalFactor, clockRound(swim));
  for (;;) {
    const target = list.scheduled(round);
    const phaseMs = target === undefined ? 0 : memberHash(target.name, 0) % config.probeIntervalMs;
    const waitMs = round * config.probeIntervalMs + phaseMs - wall;
    if (waitMs >= 1) {
      swim.probing.round = round;
      deadlines.set('round', now + waitMs);
      return;
    }
    round++;
  }
}

/** `member` is a name or an id. A hint about the id of an earlier start is ignored. */
export function onHint(swim: SwimState, member: string): void {
  const { list, self } = swim;
  const [name = ''] = member.split('#');
  const record = list.get(name);
  if (record === undefined || record === self || !isLive(record.status)) return;
  if (member === name || member === memberId(record)) probeAfterHint(swim, record);
}

/**
 * Probes a member at once and in all ways after a hint. This happens at most once per `hintIntervalMs` for each
 * member; an earlier hint waits until then.
 */
function probeAfterHint(swim: SwimState, target: MemberRecord): void {
  const { now, config, deadlines } = swim;
  const key = `hint:${target.name}` as const;
  if (isOverloaded(swim)) return;
  if (deadlines.get(key) !== undefined) {
    swim.probing.hinted.add(target.name);
    return;
  }
  deadlines.set(key, now + config.hintIntervalMs);
  const probe = swim.probing.byTarget.get(target.name) ?? startProbe(swim, target, 'stream');
  if (probe !== undefined) widen(swim, probe);
}

/** From now on, another hint can start a probe of this member. */
export function onHintDue(swim: SwimState, name: string): void {
  const target = swim.list.get(name);
  if (swim.probing.hinted.delete(name) && target !== undefined && isLive(target.status)) probeAfterHint(swim, target);
}

/** A step of a probe is over without an ack. */
export function onProbeTimeout(swim: SwimState, sequence: number): void {
  const probe = runningProbe(swim, sequence);
  if (probe.isQuiet && !probe.isWide) return endProbe(swim, probe);
  probe.isLate = true;
  // A member that is down is only probed directly, to notice its return. Relays are not used.
  if (!probe.isWide && isLive(probe.target.status) && swim.now < probe.endsAt) widen(swim, probe);
  else fail(swim, probe);
}

function runningProbe(swim: SwimState, sequence: number): Probe {
  const probe = swim.probing.bySequence.get(sequence);
  invariant(probe !== undefined, 'the deadlines of a probe end with it');
  return probe;
}

export function onPing(swim: SwimState, ping: Extract<Message, { type: 'ping' }>, from: Address, bytes: number): void {
  const { self, list } = swim;
  if (ping.node !== '' && ping.node !== self.name) return drop(swim, 'misdirected');
  const member = list.at(from);
  // If both hosts have several addresses, each may see the other's datagrams come from an unknown one. The ack then
  // goes to the advertised address, like all other datagrams of this node, so the member learns their source address.
  const asker = member ?? (ping.source && list.get(ping.source.name));
  const to = asker?.doesNotKnowUs === true ? asker.address : from;
  if (member === undefined) {
    // An unknown address gets no more bytes than it sent, so that a forged source cannot amplify traffic to a third
    // party.
    const bare = encodeMessage({ type: 'ack', sequence: ping.sequence, payload: new Uint8Array(0) });
    if (bare.length <= bytes) sendDatagram(swim, to, [bare], { piggyback: false });
    else drop(swim, 'unproven-address');
    return;
  }
  const payload = ackPayload(swim, member, ping.sequence);
  const ack = encodeMessage({ type: 'ack', sequence: ping.sequence, payload });
  sendDatagram(swim, to, [ack], { piggyback: true });
}

function ackPayload(swim: SwimState, member: MemberRecord, sequence: number): Uint8Array {
  if (member.startedAt === undefined) return encodeCoordinatePayload(swim.coordinates.coordinate());
  // Sequences are random, so one ack in sixteen carries the coordinate: 3 bytes a second.
  const coordinate = (sequence & 15) === 0 ? swim.coordinates.coordinate() : undefined;
  return encodeAckPayload({ digest: swim.list.digest, coordinate });
}

/** Whether this random number belongs to a ping without a response. Only receivers of the ping know it. */
export function awaitsAck(swim: SwimState, sequence: number): boolean {
  return swim.probing.bySequence.has(sequence) || swim.probing.relayed.has(sequence);
}

/**
 * An ack counts from any address, because a host with several addresses may respond from another one. Only an ack from
 * another member that was not asked is dropped.
 */
export function onAck(swim: SwimState, { sequence, payload }: Extract<Message, { type: 'ack' }>, from: Address): void {
  if (onRelayedAck(swim, sequence, from)) return;
  const probe = swim.probing.bySequence.get(sequence);
  if (probe === undefined) return drop(swim, 'unknown-sequence');
  const { list, now } = swim;
  const { target } = probe;
  const member = from === target.address ? target : list.at(from);
  if (member === target) {
    succeed(swim, probe, payload, probe.isLate ? undefined : now - probe.startedAt);
  } else if (member !== undefined && !probe.relays.has(member.address)) {
    drop(swim, 'source');
  } else if (member !== undefined || probe.isWide) {
    succeed(swim, probe, new Uint8Array(0), undefined); // it may come from another address of a relay
  } else {
    list.learnAddress(target, from);
    succeed(swim, probe, payload, probe.isLate ? undefined : now - probe.startedAt);
  }
}

export function onNack(swim: SwimState, sequence: number, from: Address): void {
  const probe = swim.probing.bySequence.get(sequence);
  if (probe === undefined) return drop(swim, 'unknown-sequence');
  if (!probe.relays.delete(swim.list.at(from)?.address ?? from)) return drop(swim, 'source');
  failIfHopeless(swim, probe);
}

/**
 * After this many probes in a row that succeed only over TCP, UDP counts as blocked. Loss does not explain that, even
 * if a third of all datagrams is lost.
 */
const streamAcksMax = 10;

/** The end of an exchange. False: it does not belong to a probe. */
export function onProbeReply(swim: SwimState, ticket: number, outcome: StreamMessage | StreamFailure): boolean {
  const probe = [...swim.probing.bySequence.values()].find((one) => one.ticket === ticket);
  if (probe === undefined) return false;
  if (typeof outcome === 'object') {
    if (outcome.type === 'ack' && outcome.sequence === probe.sequence) {
      if (probe.isWide && ++probe.target.streamAcks === streamAcksMax) {
        emit(swim, { type: 'stream-only', member: probe.target });
      }
      succeed(swim, probe, outcome.payload, undefined);
      return true;
    }
    probe.stream = 'silent';
  } else if (outcome === 'reset' && probe.redials < redialsMax) {
    probe.redials++;
    openStream(swim, probe);
    return true;
  } else {
    const hasEnded = outcome === 'refused' && probe.target.refusal !== 'blocked';
    probe.refusedMs = swim.now - probe.dialledAt;
    probe.stream = hasEnded ? 'refused' : 'silent';
    // Relays have not been asked yet. They may reach the member although this node does not.
    if (hasEnded && isLive(probe.target.status)) widen(swim, probe);
  }
  failIfHopeless(swim, probe);
  return true;
}

/** Ends all probes without a result. This node was paused, so their deadlines mean nothing. */
export function abandonProbes(swim: SwimState): void {
  for (const probe of swim.probing.bySequence.values()) endProbe(swim, probe);
}

/** Continues the probe through relays and over TCP. */
function widen(swim: SwimState, probe: Probe): void {
  if (probe.isWide) return;
  const { list, config, deadlines, now } = swim;
  const { target } = probe;
  const relays = list.sampleLive(config.relayCount, (record) => record !== target && record.status === 'alive');
  probe.relays = new Set(relays.map(({ address }) => address));
  askRelays(swim, probe);
  probe.isWide = true;
  probe.relaysAsked = relays.length;
  probe.widenedAt = now;
  deadlines.set(probe.deadline, probe.endsAt);
  deadlines.set(`again:${probe.sequence}`, now + againMs(config));
  if (probe.stream === 'unused') openStream(swim, probe);
  failIfHopeless(swim, probe);
}

function askRelays(swim: SwimState, { target, sequence, relays }: Probe): void {
  const { self } = swim;
  const source = { address: self.address, name: self.name };
  const request = encodeMessage({
    type: 'indirect-ping',
    sequence,
    target: target.address,
    node: target.name,
    nack: true,
    source,
  });
  for (const address of relays) sendDatagram(swim, address, [request], { piggyback: true });
}

/** Repeats requests without a response until the end of the interval, because datagrams can be lost. */
export function askAgain(swim: SwimState, sequence: number): void {
  const { now, config, deadlines } = swim;
  const probe = runningProbe(swim, sequence);
  probe.isLate = true;
  const ping = encodePing(swim, probe.sequence, probe.target, true);
  sendDatagram(swim, probe.target.address, [ping], { piggyback: true });
  askRelays(swim, probe);
  const at = now + againMs(config);
  if (at < probe.endsAt) deadlines.set(`again:${probe.sequence}`, at);
  if (probe.relays.size > 0 && canSweep(swim)) sweep(swim, probe, swim.list.live());
}

/**
 * Probes these members if they have been silent since `cause` began. If several members fail together, their turns in
 * the schedule fail with them, and a single survivor would need one interval for each. A node that has been losing
 * messages for some time does not sweep, because more probes would only give more wrong suspicions.
 */
function sweep(swim: SwimState, cause: Probe, members: readonly MemberRecord[]): void {
  const { health, now, config } = swim;
  const isSilent = ({ heardAt }: MemberRecord): boolean => heardAt < cause.startedAt;
  if (members.length === 0 || health.score > 1 || !isSilent(cause.target)) return;
  if (cause.startedAt < swim.probing.sweptAt + config.probeIntervalMs) return;
  swim.probing.sweptAt = now;
  for (const member of members) {
    if (member === cause.target || member.status !== 'alive' || !isSilent(member)) continue;
    const probe = startProbe(swim, member);
    if (probe !== undefined) probe.cause = cause;
  }
}

/**
 * In a large cluster, the first member that finds a failure takes over the failed member's turns: those of the last two
 * rounds, this one and the next. Example: three neighbours in the ring crash. Otherwise, nobody would probe the third for
 * two rounds, because it is the turn of the other two.
 */
function missedTargets(swim: SwimState, failed: MemberRecord): readonly MemberRecord[] {
  if (failed.status !== 'alive' || swim.config.sweepMembersMax === 0 || isOverloaded(swim)) return [];
  const round = clockRound(swim);
  return swim.list.scheduledFor(failed, [round - 2, round - 1, round, round + 1]);
}

/** Ends the probe, or shortens its deadline, if no relay and no TCP connection can bring an ack any more. */
function failIfHopeless(swim: SwimState, probe: Probe): void {
  if (!swim.probing.bySequence.has(probe.sequence) || !probe.isWide) return;
  const { config, health, deadlines, now } = swim;
  const key = probe.deadline;
  if (probe.stream === 'refused') {
    // The host has refused the connection. Responses that are still in flight get one more round trip.
    const enoughAt = Math.min(probe.endsAt, probe.widenedAt + graceMs(swim, probe));
    if (now >= enoughAt || (probe.relays.size === 0 && now >= probe.directUntil)) fail(swim, probe);
    else deadlines.set(key, enoughAt);
  } else if (probe.relays.size > 0) {
    return;
  } else if (probe.stream !== 'open') {
    if (now >= probe.directUntil) fail(swim, probe);
    else deadlines.set(key, probe.directUntil);
  } else if (probe.relaysAsked > 0) {
    // No relay got a response either. So the TCP connection gets only the longest timeout, not the whole interval.
    const enoughAt = probe.widenedAt + config.probeTimeoutMaxMs * health.factor;
    deadlines.set(key, Math.min(probe.endsAt, enoughAt));
  }
}

/**
 * Two round trips, because the way through a relay is twice as long, and some time to process the response. A busy
 * process needs no additional time, because its kernel does not refuse connections. A member that has just joined may
 * not have measured any round trip yet. Then the refusal shows how long the way is.
 */
function graceMs(swim: SwimState, { target: { roundTrip }, refusedMs }: Probe): Millis {
  const { config, health } = swim;
  const wayMs = roundTrip?.leastMs ?? 2 * (swim.probing.roundTrip?.leastMs ?? refusedMs);
  return health.factor * Math.min(config.probeTimeoutMaxMs, config.refusedGraceMs + 2 * wayMs);
}

function fail(swim: SwimState, probe: Probe): void {
  endProbe(swim, probe);
  const { target, incarnation, relays, cause } = probe;
  if (!isLive(target.status)) return;
  // A sweep looks for members that have failed together. If this target or that of the first probe was heard meanwhile,
  // messages were only lost.
  if (cause !== undefined && Math.max(target.heardAt, cause.target.heardAt) >= cause.startedAt) return;
  const evidence = probe.stream === 'refused' ? 'refused' : 'silent';
  sweep(swim, probe, canSweep(swim) ? swim.list.live() : missedTargets(swim, target));
  // If the relays do not respond either, this node's own network may be the problem (Lifeguard §IV-A). A refused
  // connection says nothing about it.
  if (evidence === 'silent' && relays.size > 0) swim.health.worsen(relays.size);
  else if (probe.relaysAsked === 0 && evidence === 'silent') swim.health.worsen();
  if (target.incarnation === incarnation) accuse(swim, target, evidence); // otherwise it has refuted meanwhile
}

function succeed(swim: SwimState, probe: Probe, payload: Uint8Array, roundTripMs: Millis | undefined): void {
  endProbe(swim, probe);
  swim.health.improve();
  const { target } = probe;
  target.heardAt = swim.now;
  noteCurrent(swim, target);
  if (roundTripMs !== undefined) {
    target.streamAcks = 0;
    target.roundTrip = observed(target.roundTrip, roundTripMs);
    swim.probing.roundTrip = observed(swim.probing.roundTrip, roundTripMs);
  }
  onResponse(swim, target, payload, roundTripMs);
}

/** Uses the payload of an ack: the member's coordinate, the digest of its list, or its age. */
function onResponse(swim: SwimState, target: MemberRecord, payload: Uint8Array, roundTripMs: Millis | undefined): void {
  dismissClaimant(swim, target);
  // A member that was down responds again, so both exchange their lists. It may also know why nobody probes this node.
  const exchanges = noteResponse(swim, target) || target.status === 'down';
  if (exchanges) exchangeLists(swim, target.address);
  if (target.startedAt === undefined) {
    const coordinate = decodeCoordinatePayload(payload);
    if (coordinate !== undefined && roundTripMs !== undefined) {
      swim.coordinates.observe(target.name, coordinate, roundTripMs);
    }
    return;
  }
  // A member that has restarted without seeds knows nobody, so it sends no digest. Its acks over UDP are empty. Those over
  // TCP say how long it has been running.
  const doesNotKnowUs = payload.length === 0 && roundTripMs !== undefined;
  if (roundTripMs !== undefined) target.doesNotKnowUs = doesNotKnowUs;
  const hasRestarted = (readAge(payload) ?? Infinity) < swim.now - target.changedAt;
  // The response before a named ping has already shown whether it has restarted.
  if (((doesNotKnowUs && !target.needsName) || hasRestarted) && !exchanges) onDifference(swim, target);
  target.needsName = roundTripMs === undefined || (doesNotKnowUs && !target.needsName);
  const said = decodeAckPayload(payload);
  if (said === undefined) return;
  if (said.coordinate !== undefined && roundTripMs !== undefined) {
    swim.coordinates.observe(target.name, said.coordinate, roundTripMs);
  }
  onDigest(swim, target, said.digest);
}

function endProbe(swim: SwimState, probe: Probe): void {
  invariant(swim.probing.byTarget.get(probe.target.name) === probe, 'a probe ends only once');
  swim.probing.bySequence.delete(probe.sequence);
  swim.probing.byTarget.delete(probe.target.name);
  swim.deadlines.delete(probe.deadline);
  if (probe.isWide) swim.deadlines.delete(`again:${probe.sequence}`);
}

/**
 * The time after which a probe repeats its requests. A relay's nack takes that relay's probe timeout and a round trip,
 * so after this time the request or the nack was lost.
 */
function againMs({ probeTimeoutMinMs, probeIntervalMs }: SwimConfig): number {
  return Math.max(2.5 * probeTimeoutMinMs, probeIntervalMs / 4);
}
