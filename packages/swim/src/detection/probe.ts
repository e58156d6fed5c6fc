// The failure detector (SWIM §4.1 and §4.3, Lifeguard §IV-A). It schedules one probe per interval, takes each probe to
// its result, and responds to the pings of other members. The machine calls it for messages and expired deadlines.
//
// A probe goes through these steps:
// 1. `startProbe` (ping.ts) pings the target over UDP. Normally an ack arrives, and the probe succeeds.
// 2. If no ack arrives in time, the probe is "widened": this node asks a few other members, the relays, to ping the
//    target (relay.ts), and also pings it over TCP. Unanswered requests are repeated, and any ack is a success.
// 3. The probe fails at the end of the interval, or earlier if no ack can be expected any more. The target then becomes
//    a suspect (claims.ts).
//
// This file also starts probes outside the schedule, for hints and sweeps. A "hint" is the application's report that a
// member seems to have failed. A "sweep" follows a probe that gets no response, and checks whether other members have
// failed at the same time.
//
// A "round" is one probe interval. All members share the schedule, so that each is probed once per round
// (docs/adr/0006-a-shared-probe-schedule.md).
//
// Other terms in this file:
// - A probe's `stream` is its ping over TCP. If the host refuses the connection, the process has probably ended.
// - `health` is Lifeguard's local health. Its score rises from 0 when this node seems to be at fault itself, which
//   lengthens its timeouts (`factor`) and its intervals (`intervalFactor`).
// - "Live" members are alive or suspect. A "digest" is a checksum of them, by which peers notice that their lists
//   differ.
// - A member without `startedAt` is an agent of HashiCorp's Serf. The others run this library.
import { invariant, type Address, type Millis } from '@grp/core';
import { encodeMessage, type Message, type StreamMessage } from '@grp/memberlist-wire';
import { decodeCoordinatePayload, encodeCoordinatePayload } from '@grp/memberlist-wire/internal';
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

/** Why a ping over TCP got no response. `reset` means that the connection was accepted and then closed. */
type StreamFailure = 'refused' | 'reset' | 'silent';
/**
 * How many times a reset connection is retried. The kernel closes the port of a killed process with some delay, so the
 * first connection may be reset and the next one refused, which shows that the process has ended.
 */
const redialsMax = 2;
/** A round tries at most this many members to find one that is not being probed already. */
const targetAttemptsMax = 3;

/** Starts the probe of the current round, and schedules the next round. */
export function probeRound(swim: SwimState): void {
  const { list, now, config } = swim;
  // If the timer fired long after its round, jump to the current round. A timer that is less than `stallMs` late keeps
  // its round. Otherwise, a busy member would skip its target whenever the probe is due near the end of a round.
  if (swim.probing.round < clockRound(swim, now - config.stallMs)) swim.probing.round = clockRound(swim);
  // If the target is already being probed, give this round to the next member in the schedule.
  for (let attempt = 0; attempt < targetAttemptsMax; attempt++) {
    const target = list.nextToProbe(swim.probing.round);
    if (target === undefined || startProbe(swim, target) !== undefined) break;
  }
  scheduleRound(swim);
}

/** The number of the round at time `at`. It comes from the wall clock, so members with similar clocks agree on it. */
function clockRound(swim: SwimState, at: Millis = swim.now): number {
  const { wallMs, config } = swim;
  return Math.floor(wallMs(at) / config.probeIntervalMs);
}

/**
 * Sets the timer for the next round whose probe time is still ahead. Each target is probed at a fixed offset within the
 * round, derived from its name, which spreads the cluster's probes over the interval. A node in poor health skips
 * rounds (`intervalFactor`).
 */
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

/** Handles a hint about `member`, which is a name or an id. The id of an earlier run of the member is ignored. */
export function onHint(swim: SwimState, member: string): void {
  const { list, self } = swim;
  const [name = ''] = member.split('#'); // an id is `name#startedAt`
  const record = list.get(name);
  if (record === undefined || record === self || !isLive(record.status)) return;
  if (member === name || member === memberId(record)) probeAfterHint(swim, record);
}

/**
 * Probes a member immediately over UDP, over TCP and through relays. This happens at most once per `hintIntervalMs` for
 * each member. A hint that comes sooner is deferred until `onHintDue`. An overloaded node ignores hints.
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

/** Called `hintIntervalMs` after a hint was acted on. Runs the deferred hint about this member, if there is one. */
export function onHintDue(swim: SwimState, name: string): void {
  const target = swim.list.get(name);
  if (swim.probing.hinted.delete(name) && target !== undefined && isLive(target.status)) probeAfterHint(swim, target);
}

/** Called when a probe reaches its current deadline without an ack. Widens the probe if possible, or else fails it. */
export function onProbeTimeout(swim: SwimState, sequence: number): void {
  const probe = runningProbe(swim, sequence);
  // A "quiet" probe follows a suspension of this host (sleep.ts), when the network may not be back yet. It ends without
  // a result, unless something else has widened it.
  if (probe.isQuiet && !probe.isWide) return endProbe(swim, probe);
  probe.isLate = true; // from now on, an ack does not measure the round trip
  // A member that is down is only probed directly, to notice its return. Relays are not used.
  if (!probe.isWide && isLive(probe.target.status) && swim.now < probe.endsAt) widen(swim, probe);
  else fail(swim, probe);
}

function runningProbe(swim: SwimState, sequence: number): Probe {
  const probe = swim.probing.bySequence.get(sequence);
  invariant(probe !== undefined, 'the deadlines of a probe end with it');
  return probe;
}

/** Responds to a ping with an ack. `bytes` limits the size of the ack if `from` is not a known member's address. */
export function onPing(swim: SwimState, ping: Extract<Message, { type: 'ping' }>, from: Address, bytes: number): void {
  const { self, list } = swim;
  if (ping.node !== '' && ping.node !== self.name) return drop(swim, 'misdirected');
  const member = list.at(from);

  // If both hosts have several addresses, each may see the other's datagrams arrive from an address that it doesn't
  // know. If the asker doesn't recognize our source address (`doesNotKnowUs`), the ack goes to the asker's advertised
  // address instead of `from`. The ack then takes the same route as all our other datagrams to the asker, which thus
  // learns the source address that they have.
  const asker = member ?? (ping.source && list.get(ping.source.name));
  const to = asker?.doesNotKnowUs === true ? asker.address : from;

  if (member === undefined) {
    // An unknown address gets no more bytes than it sent, so that a forged source cannot amplify traffic to a third
    // party.
    const emptyAck = encodeMessage({ type: 'ack', sequence: ping.sequence, payload: new Uint8Array(0) });
    if (emptyAck.length <= bytes) sendDatagram(swim, to, [emptyAck], { piggyback: false });
    else drop(swim, 'unproven-address');
    return;
  }

  const payload = ackPayload(swim, member, ping.sequence);
  const ack = encodeMessage({ type: 'ack', sequence: ping.sequence, payload });
  sendDatagram(swim, to, [ack], { piggyback: true });
}

/**
 * The payload of an ack to `member`: Serf's coordinate format for a Serf agent, and otherwise that of ack-payload.ts.
 */
function ackPayload(swim: SwimState, member: MemberRecord, sequence: number): Uint8Array {
  if (member.startedAt === undefined) return encodeCoordinatePayload(swim.coordinates.coordinate());
  // Sequence numbers are random, so one ack in sixteen carries the coordinate. That averages 3 bytes per ack.
  const coordinate = (sequence & 15) === 0 ? swim.coordinates.coordinate() : undefined;
  return encodeAckPayload({ digest: swim.list.digest, coordinate });
}

/**
 * Whether a ping with this sequence number is waiting for its ack. The number is random, so an ack that matches comes
 * from a receiver of the ping, even if its source address is unknown.
 */
export function awaitsAck(swim: SwimState, sequence: number): boolean {
  return swim.probing.bySequence.has(sequence) || swim.probing.relayed.has(sequence);
}

/**
 * Completes the probe that an ack belongs to. The ack may come from an unknown address, because a host with several
 * addresses can respond from any of them. It is dropped if it comes from a known member that is neither the target nor
 * a relay that has yet to respond.
 */
export function onAck(swim: SwimState, { sequence, payload }: Extract<Message, { type: 'ack' }>, from: Address): void {
  // The ack may be for a ping that this node has sent as a relay for another member.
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
    // The ack comes from a relay, or from an unknown address that could be a relay's. It shows that the target is
    // running, but gives no round trip and no address for it.
    succeed(swim, probe, new Uint8Array(0), undefined);
  } else {
    // Only the target has been sent this sequence number, so the unknown address must be one of its own.
    list.learnAddress(target, from);
    succeed(swim, probe, payload, probe.isLate ? undefined : now - probe.startedAt);
  }
}

/** Handles a relay's report that the target has not responded to it either. */
export function onNack(swim: SwimState, sequence: number, from: Address): void {
  const probe = swim.probing.bySequence.get(sequence);
  if (probe === undefined) return drop(swim, 'unknown-sequence');
  if (!probe.relays.delete(swim.list.at(from)?.address ?? from)) return drop(swim, 'source');
  failIfHopeless(swim, probe);
}

/**
 * If this many probes in a row succeed only over TCP, UDP is reported as blocked. Packet loss would not explain that,
 * even if a third of all datagrams were lost.
 */
const streamAcksMax = 10;

/** Handles the outcome of a TCP exchange. Returns false if the ticket does not belong to a probe in flight. */
export function onProbeReply(swim: SwimState, ticket: number, outcome: StreamMessage | StreamFailure): boolean {
  const probe = [...swim.probing.bySequence.values()].find((running) => running.ticket === ticket);
  if (probe === undefined) return false;
  if (typeof outcome === 'object') {
    if (outcome.type === 'ack' && outcome.sequence === probe.sequence) {
      // The direct ping normally had a head start, so an ack over TCP suggests that UDP does not get through.
      if (probe.isWide) {
        probe.target.streamAcks++;
        if (probe.target.streamAcks === streamAcksMax) emit(swim, { type: 'stream-only', member: probe.target });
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
    // A refusal means that the process has ended, unless this member has survived an earlier refusal (`blocked`), which
    // points to a firewall.
    const hasEnded = outcome === 'refused' && probe.target.refusal !== 'blocked';
    probe.refusedMs = swim.now - probe.dialledAt;
    probe.stream = hasEnded ? 'refused' : 'silent';
    // Ask the relays now, if that hasn't happened yet. They may reach the member even though this node cannot.
    if (hasEnded && isLive(probe.target.status)) widen(swim, probe);
  }
  failIfHopeless(swim, probe);
  return true;
}

/**
 * Ends all probes without a result. Called when this node leaves, and after a pause, which makes timeouts meaningless.
 */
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

/** Asks the relays that have not responded yet to ping the target, and to send a nack if it stays silent. */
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

/**
 * Repeats the ping and the unanswered requests to relays, because datagrams can be lost. This recurs until the probe
 * ends.
 */
export function askAgain(swim: SwimState, sequence: number): void {
  const { now, config, deadlines } = swim;
  const probe = runningProbe(swim, sequence);
  probe.isLate = true;
  const ping = encodePing(swim, probe.sequence, probe.target, { isRepeated: true });
  sendDatagram(swim, probe.target.address, [ping], { piggyback: true });
  askRelays(swim, probe);
  const at = now + againMs(config);
  if (at < probe.endsAt) deadlines.set(`again:${probe.sequence}`, at);
  // A relay that has not even sent a nack may have failed together with the target. If the cluster is small enough
  // (`canSweep`), check all members.
  if (probe.relays.size > 0 && canSweep(swim)) sweep(swim, probe, swim.list.live());
}

/**
 * Probes those of `members` that have been silent since the probe `cause` began. If several members fail together, the
 * probes that they were scheduled to make are lost too, and a lone survivor would need one interval to find each.
 *
 * There is at most one sweep per interval. A node with a health score above 1 has been losing messages for some time
 * and does not sweep, because more probes would only produce more false suspicions.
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
 * Returns the members that `failed` was scheduled to probe in the last two rounds, this one and the next. A large
 * cluster sweeps only these. Without that, if three neighbours in the schedule crashed together, nobody would probe the
 * third for two rounds, because that was the job of the other two.
 *
 * Only the first member to find the failure sweeps, which is why `failed` must not be a suspect yet.
 */
function missedTargets(swim: SwimState, failed: MemberRecord): readonly MemberRecord[] {
  if (failed.status !== 'alive' || swim.config.sweepMembersMax === 0 || isOverloaded(swim)) return [];
  const round = clockRound(swim);
  return swim.list.scheduledFor(failed, [round - 2, round - 1, round, round + 1]);
}

/**
 * Fails a widened probe early, or brings its deadline forward, if an ack has become unlikely. `probe.relays` has the
 * relays that have not responded yet, and `probe.directUntil` is when the direct ping times out.
 */
function failIfHopeless(swim: SwimState, probe: Probe): void {
  if (!swim.probing.bySequence.has(probe.sequence) || !probe.isWide) return;
  const { config, health, deadlines, now } = swim;
  const key = probe.deadline;
  if (probe.stream === 'refused') {
    // The process has almost certainly ended. Wait only for responses that may still be in flight.
    const giveUpAt = Math.min(probe.endsAt, probe.widenedAt + graceMs(swim, probe));
    if (now >= giveUpAt || (probe.relays.size === 0 && now >= probe.directUntil)) fail(swim, probe);
    else deadlines.set(key, giveUpAt);
  } else if (probe.relays.size > 0) {
    return; // a relay may still forward an ack
  } else if (probe.stream !== 'open') {
    // Neither a relay nor TCP can bring an ack. Only the direct ping may still have time left.
    if (now >= probe.directUntil) fail(swim, probe);
    else deadlines.set(key, probe.directUntil);
  } else if (probe.relaysAsked > 0) {
    // Every relay has sent a nack. So wait for TCP only for the longest probe timeout, not for the whole interval.
    const giveUpAt = probe.widenedAt + config.probeTimeoutMaxMs * health.factor;
    deadlines.set(key, Math.min(probe.endsAt, giveUpAt));
  }
}

/**
 * How long a widened probe waits for acks if the host has refused the TCP connection. This is two round trips, because
 * the path through a relay is twice as long, plus `refusedGraceMs` for processing. It need not allow for a busy target,
 * because the kernel would still accept that target's connections. A node that has just joined may not have measured
 * any round trip yet, and uses the time that the refusal took instead.
 */
function graceMs(swim: SwimState, { target: { roundTrip }, refusedMs }: Probe): Millis {
  const { config, health } = swim;
  const roundTripMs = roundTrip?.leastMs ?? 2 * (swim.probing.roundTrip?.leastMs ?? refusedMs);
  return health.factor * Math.min(config.probeTimeoutMaxMs, config.refusedGraceMs + 2 * roundTripMs);
}

/** Ends a probe that got no ack, and normally makes its target a suspect. */
function fail(swim: SwimState, probe: Probe): void {
  endProbe(swim, probe);
  const { target, incarnation, relays, cause } = probe;
  if (!isLive(target.status)) return;
  // This probe is part of a sweep, which looks for members that have failed together. If this target or the original
  // one has been heard from since the original probe began, assume that messages were merely lost.
  if (cause !== undefined && Math.max(target.heardAt, cause.target.heardAt) >= cause.startedAt) return;

  const evidence = probe.stream === 'refused' ? 'refused' : 'silent';
  sweep(swim, probe, canSweep(swim) ? swim.list.live() : missedTargets(swim, target));

  // If relays have not even sent a nack, or there were none to ask, this node's own network may be the problem
  // (Lifeguard §IV-A). A refused connection shows that the network works.
  if (evidence === 'silent' && relays.size > 0) swim.health.worsen(relays.size);
  else if (probe.relaysAsked === 0 && evidence === 'silent') swim.health.worsen();

  // If the incarnation has changed during the probe, the result is stale: the target has refuted in the meantime.
  if (target.incarnation === incarnation) accuse(swim, target, evidence);
}

/** Ends a probe that got an ack. `roundTripMs` is undefined unless the ack came directly over UDP and on time. */
function succeed(swim: SwimState, probe: Probe, payload: Uint8Array, roundTripMs: Millis | undefined): void {
  endProbe(swim, probe);
  swim.health.improve();
  const { target } = probe;
  target.heardAt = swim.now;
  noteCurrent(swim, target); // the record is up to date again, if a suspension had made it outdated
  if (roundTripMs !== undefined) {
    target.streamAcks = 0;
    target.roundTrip = observed(target.roundTrip, roundTripMs);
    swim.probing.roundTrip = observed(swim.probing.roundTrip, roundTripMs);
  }
  onResponse(swim, target, payload, roundTripMs);
}

/** Acts on what an ack reveals. Its payload may hold the member's coordinate, the digest of its list, or its uptime. */
function onResponse(swim: SwimState, target: MemberRecord, payload: Uint8Array, roundTripMs: Millis | undefined): void {
  // The member is still running, so a new process that has claimed its name must not replace it.
  dismissClaimant(swim, target);

  // Exchange lists if a member that was down responds again, or if nobody has probed this node for a while, in which
  // case the peer's list may show why (reachability.ts).
  const shouldExchange = noteResponse(swim, target) || target.status === 'down';
  if (shouldExchange) exchangeLists(swim, target.address);

  if (target.startedAt === undefined) {
    // The target is a Serf agent, whose payload is only a coordinate.
    const coordinate = decodeCoordinatePayload(payload);
    if (coordinate !== undefined && roundTripMs !== undefined) {
      swim.coordinates.observe(target.name, coordinate, roundTripMs);
    }
    return;
  }

  // Detect a member that has restarted without seeds, and so must be sent our list (`onDifference`). It knows nobody,
  // so it sends no digest that could differ from ours. There are two other signs: its UDP acks are empty, like all acks
  // to unknown addresses, and the uptime in its TCP acks shows that it started after our last change of its status.
  const doesNotKnowUs = payload.length === 0 && roundTripMs !== undefined;
  if (roundTripMs !== undefined) target.doesNotKnowUs = doesNotKnowUs;
  const hasRestarted = (readAge(payload) ?? Infinity) < swim.now - target.changedAt;

  // A ping is normally short: it omits this node's name and address. After an empty ack to a short ping, or an ack that
  // was late or not direct, `needsName` makes the next ping include them (`onPing` shows why). An empty ack to that
  // longer ping tells us nothing new, because the response before it has already shown whether the member has
  // restarted.
  const isEmptyAckToShortPing = doesNotKnowUs && !target.needsName;
  if ((isEmptyAckToShortPing || hasRestarted) && !shouldExchange) onDifference(swim, target);
  target.needsName = roundTripMs === undefined || isEmptyAckToShortPing;

  const decoded = decodeAckPayload(payload);
  if (decoded === undefined) return;
  if (decoded.coordinate !== undefined && roundTripMs !== undefined) {
    swim.coordinates.observe(target.name, decoded.coordinate, roundTripMs);
  }
  onDigest(swim, target, decoded.digest);
}

function endProbe(swim: SwimState, probe: Probe): void {
  invariant(swim.probing.byTarget.get(probe.target.name) === probe, 'a probe ends only once');
  swim.probing.bySequence.delete(probe.sequence);
  swim.probing.byTarget.delete(probe.target.name);
  swim.deadlines.delete(probe.deadline);
  if (probe.isWide) swim.deadlines.delete(`again:${probe.sequence}`);
}

/**
 * The time after which a widened probe repeats its requests (the timer `again`). A relay's nack normally takes that
 * relay's probe timeout plus a round trip, so if none has arrived by this time, the request or the nack was probably
 * lost.
 */
function againMs({ probeTimeoutMinMs, probeIntervalMs }: SwimConfig): number {
  return Math.max(2.5 * probeTimeoutMinMs, probeIntervalMs / 4);
}
