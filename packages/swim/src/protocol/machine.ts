// The entry point of the protocol: one member of a swim cluster as a deterministic state machine. It implements SWIM
// with the Lifeguard extensions in the wire format of HashiCorp's memberlist, and Serf's events and queries on top.
// PROTOCOL.md in this package describes the protocol.
//
// The machine does no I/O. Its host (create-swim.ts, or a simulator) calls `step` with the inputs and the current time,
// performs the returned effects (effects.ts), and calls again by `nextDeadline()` at the latest. Each step:
// 1. checks whether it is late, which shows that this process was paused or is overloaded;
// 2. handles the inputs, and then the deadlines that are due;
// 3. sends the urgent gossip that has accumulated.
//
// This file mostly dispatches. The rules are functions in membership/, detection/, dissemination/ and serf/, which all
// work on one `SwimState` (state.ts).
import type { Address, Machine, Millis, Wake } from '@grp/core';
import type { Message } from '@grp/memberlist-wire';
import type { Member } from '../api.ts';
import {
  expireSuspicion,
  factsOf,
  isKnownNews,
  isNews,
  onAlive,
  onDead,
  onSuspect,
  postponeSuspicions,
  releaseEarlierStart,
} from '../membership/claims.ts';
import { forgetMember, isListed } from '../membership/departure.ts';
import type { Effect, Input } from './effects.ts';
import { compareLists, onPushPullDue, startPushPull } from '../dissemination/exchange.ts';
import { gossipRound, repeatUrgent, sendUrgent } from '../dissemination/gossip.ts';
import { agePayload, announceAgain, onRivalReply } from '../membership/name-guard.ts';
import {
  abandonProbes,
  askAgain,
  awaitsAck,
  onAck,
  onHint,
  onHintDue,
  onNack,
  onPing,
  onProbeReply,
  onProbeTimeout,
  probeRound,
  scheduleRound,
} from '../detection/probe.ts';
import { noteReached } from '../detection/reachability.ts';
import { heal, onHeardAck } from '../dissemination/reconnect.ts';
import { endRelay, expireRelay, onIndirectPing } from '../detection/relay.ts';
import { announceSelf, leaveRound, setMeta, startLeave } from '../membership/self.ts';
import { sendEvent } from '../serf/events.ts';
import { sendPruneIntent } from '../serf/intents.ts';
import { manageKeys, receiveSerf } from '../serf/layer.ts';
import { askQuery, cancelQuery, expireQueries, respond, takeEarlyQueries } from '../serf/queries.ts';
import { checkSleep, wakeUp } from '../detection/sleep.ts';
import { canSweep, drop, emit, SwimState, type DeadlineKey, type MachineOptions } from './state.ts';
import { endJoin, onExchangeReply, onPushPull, settleJoins, startJoin } from '../dissemination/sync.ts';

/** The inputs that do not come from this node's application. */
const fromOthers: ReadonlySet<string> = new Set(['wake', 'datagram', 'request', 'reply', 'no-reply']);

/**
 * One member of a swim cluster as a deterministic state machine without I/O. It speaks SWIM with Lifeguard in
 * memberlist's wire format, and supports Serf's user events, queries and key management.
 */
export class SwimMachine implements Machine<Input, Effect> {
  readonly #swim: SwimState;

  constructor(options: MachineOptions) {
    this.#swim = new SwimState(options);
  }

  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const swim = this.#swim;
    const lateMs = Math.max(0, now - (this.nextDeadline() ?? now));
    swim.now = now;
    swim.health.isStrained = now < swim.strainedUntil;
    if (lateMs > swim.config.stallMs / 5) swim.lateAt = now;
    if (lateMs > swim.config.stallMs) onStall(swim, lateMs);
    checkSleep(swim, lateMs);

    for (const input of inputs) {
      swim.isOriginating = !fromOthers.has(input.type);
      onInput(swim, input);
    }
    const { deadlines } = swim;
    for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) onDeadline(swim, key);
    takeEarlyQueries(swim);
    expireQueries(swim);

    if (swim.gossip.urgent.length > 0) sendUrgent(swim);
    const { effects } = swim;
    swim.effects = [];
    return effects;
  }

  nextDeadline(): Millis | undefined {
    const own = this.#swim.deadlines.earliest();
    const query = this.#swim.queries.deadlines.earliest();
    return own === undefined || (query !== undefined && query < own) ? query : own;
  }

  self(): Member {
    const { list, self, wallMs } = this.#swim;
    return list.view(self, wallMs);
  }

  /** Returns the member list: this member first, and then the others sorted by name. */
  members(): Member[] {
    const { list, self, wallMs } = this.#swim;
    const others = list.sorted().filter((record) => record !== self && isListed(this.#swim, record));
    return [self, ...others].map((record) => list.view(record, wallMs));
  }

  /** Estimates the round-trip time to a member from network coordinates. */
  estimatedRttMs(name: string): number | undefined {
    return this.#swim.coordinates.estimateMs(name);
  }

  get healthScore(): number {
    return this.#swim.health.score;
  }

  /** Whether the others respond to this node but list it as down, because they cannot reach its advertised address. */
  get isUnreached(): boolean {
    return this.#swim.reachability.isUnreached;
  }

  get broadcastsQueued(): number {
    return this.#swim.gossip.queue.size;
  }
}

function onInput(swim: SwimState, input: Input | Wake): void {
  switch (input.type) {
    case 'wake':
      return;
    case 'datagram':
      return onDatagram(swim, input);
    case 'start':
      return onStart(swim);
    case 'reply':
      return onExchanged(swim, input.ticket, input.message);
    case 'no-reply':
      return onExchanged(swim, input.ticket, input.reason);
    case 'request':
      return onRequest(swim, input);
    case 'join':
      startJoin(swim, input.ticket, input.addresses, input.isBackground);
      return settleJoins(swim);
    case 'end-join':
      endJoin(swim, input.ticket, input.reason);
      return settleJoins(swim);
    case 'leave':
      if (swim.leaving) return;
      startLeave(swim);
      return abandonProbes(swim);
    case 'set-meta':
      return setMeta(swim, input.meta);
    case 'hint':
      return onHint(swim, input.member);
    case 'forget':
      return sendPruneIntent(swim, input.name);
    case 'send-event':
      return sendEvent(swim, input.name, input.payload, input.coalesce);
    case 'ask':
      return askQuery(swim, input.ticket, input.name, input.options);
    case 'cancel-query':
      return cancelQuery(swim, input.ticket);
    case 'respond':
      return respond(swim, input.queryKey, input.payload);
    case 'manage-keys':
      return manageKeys(swim, input.ticket, input.action, input.key);
  }
}

function onStart(swim: SwimState): void {
  swim.startedAt = swim.now;
  swim.self.changedAt = swim.now;
  scheduleRound(swim);
  startPushPull(swim);
}

function onDatagram(swim: SwimState, { messages, from, bytes }: Extract<Input, { type: 'datagram' }>): void {
  // Most messages are accepted only from members. With a keyring, successful decryption proves that the sender is one.
  // Without it, the source address must be in the list, which is looked up only once a message needs it.
  let isProven = swim.keyring !== undefined ? true : undefined;
  // To prevent traffic amplification, an unknown address gets at most one ack, which is no larger than its datagram.
  let responseBytesMax = bytes;
  const sender = canSweep(swim) ? swim.list.at(from) : undefined;
  if (sender !== undefined) sender.heardAt = swim.now;
  for (const message of messages) {
    if (message.type === 'ping') {
      if (message.node === swim.self.name) noteReached(swim);
      onPing(swim, message, from, responseBytesMax);
      responseBytesMax = 0;
      continue;
    }
    if (isNews(message) && isKnownNews(swim, message)) continue;
    // An ack to an outstanding ping needs no proof, because only a receiver of the ping knows its random sequence
    // number.
    if (message.type === 'ack' && onHeardAck(swim, message.sequence)) continue;
    if (message.type === 'ack' && awaitsAck(swim, message.sequence)) {
      onAck(swim, message, from);
      // The ack may have revealed that this address belongs to a member, so repeat a lookup that has failed.
      if (isProven === false) isProven = undefined;
      continue;
    }
    isProven ??= swim.list.at(from) !== undefined;
    if (isProven) onMessage(swim, message, from);
    else drop(swim, 'unknown-source');
  }
}

function onMessage(swim: SwimState, message: Exclude<Message, { type: 'ping' }>, from: Address): void {
  if (message.type === 'indirect-ping') return onIndirectPing(swim, message, from);
  if (message.type === 'ack') return onAck(swim, message, from);
  if (message.type === 'nack') return onNack(swim, message.sequence, from);
  if (message.type === 'suspect') return onSuspect(swim, message, { sender: from });
  if (message.type === 'alive') return onAlive(swim, factsOf(message), { sender: from });
  if (message.type === 'dead') return onDead(swim, message, { sender: from });
  if (message.type === 'user') return receiveSerf(swim, message.body, from);
}

/** Answers a request that a peer has sent over TCP, or hangs up. */
function onRequest(swim: SwimState, { ticket, from, message }: Extract<Input, { type: 'request' }>): void {
  const { self, leaving } = swim;
  if (message.type === 'push-pull' && !leaving) {
    // A joining node dials the address in its seed list, so a join does not prove that the advertised address works.
    if (!message.join) noteReached(swim);
    onPushPull(swim, ticket, from, message);
  } else if (message.type === 'ping' && message.node === self.name) {
    const { sequence } = message;
    const payload = agePayload(swim);
    noteReached(swim);
    emit(swim, { type: 'answer', ticket, message: { type: 'ack', sequence, payload } });
  } else {
    if (message.type === 'user') receiveSerf(swim, message.body, from);
    else drop(swim, 'stream-request');
    emit(swim, { type: 'hang-up', ticket });
  }
}

/**
 * Passes the reply to a TCP request, or the reason why there is none, to the part that owns the ticket: a probe, the
 * check for a rival with this node's name, or an exchange of lists.
 */
function onExchanged(
  swim: SwimState,
  ticket: number,
  outcome: Extract<Input, { type: 'reply' }>['message'] | string,
): void {
  const failure = outcome === 'refused' || outcome === 'reset' ? outcome : 'silent';
  if (onProbeReply(swim, ticket, typeof outcome === 'string' ? failure : outcome)) return;
  if (!onRivalReply(swim, ticket, outcome)) {
    const hasSeedResponded = onExchangeReply(swim, ticket, outcome);
    if (hasSeedResponded) announceSelf(swim);
  }
  settleJoins(swim);
}

function onDeadline(swim: SwimState, key: DeadlineKey): void {
  const colon = key.indexOf(':');
  const subject = key.slice(colon + 1);
  switch (colon < 0 ? key : key.slice(0, colon)) {
    case 'round':
      return probeRound(swim);
    case 'gossip':
      return gossipRound(swim);
    case 'repeat':
      return repeatUrgent(swim);
    case 'push-pull':
      return onPushPullDue(swim);
    case 'compare':
      return compareLists(swim);
    case 'heal':
      return heal(swim);
    case 'awake':
      return wakeUp(swim);
    case 'earlier':
      return releaseEarlierStart(swim, subject);
    case 'guard':
      return announceAgain(swim);
    case 'leave':
      return leaveRound(swim);
    case 'suspicion':
      return expireSuspicion(swim, subject);
    case 'forget':
      return forgetMember(swim, subject);
    case 'hint':
      return onHintDue(swim, subject);
    case 'probe':
      return onProbeTimeout(swim, Number(subject));
    case 'again':
      return askAgain(swim, Number(subject));
    case 'relay':
      return expireRelay(swim, Number(subject));
    case 'relay-end':
      return endRelay(swim, Number(subject));
  }
}

/**
 * Called when this process was paused for `lostMs`. It could not read any responses during that time, so their absence
 * must not be held against the other members.
 */
function onStall(swim: SwimState, lostMs: Millis): void {
  const { health, deadlines, now, config } = swim;
  health.worsen();
  swim.reachability.acksSinceProbed = 0; // probes from the others may have gone unread too
  abandonProbes(swim);
  postponeSuspicions(swim, lostMs);
  // Delay the next probe round, so that the datagrams that arrived during the pause are read first.
  deadlines.set('round', now + config.probeTimeoutMinMs);
}
