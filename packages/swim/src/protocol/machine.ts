// The entry point of the protocol: one member of a swim cluster as a deterministic state machine. It implements SWIM
// with the Lifeguard extensions in the wire format of HashiCorp's memberlist, and Serf's events and queries on top.
// PROTOCOL.md in this package describes the protocol.
//
// The machine does no I/O. Its host (create-swim.ts, or a simulator) calls `step` with the inputs and the current time,
// performs the returned effects (effects.ts), and calls again by `nextDeadline()` at the latest. Each step:
// 1. checks how late it is, that is, how long ago the earliest deadline passed;
// 2. handles the inputs, and then the deadlines that are due;
// 3. sends the "urgent" gossip that has accumulated: news that, in a small cluster, goes directly to all members
//    instead of waiting for a gossip round.
//
// A node that is slow itself must not blame others for responses that it has not read yet. It knows four conditions:
// - "Late": a step is more than a fifth of `stallMs` late. This is only recorded, as evidence of strain.
// - "Stalled": a step is more than `stallMs` late (250 ms by default), so the process was paused. See `onStall`.
// - "Slept": the pause was so long (30 s by default) that the member list is outdated and must be refreshed (sleep.ts).
// - "Strained": in a large cluster, accusations turn out to be false while this node is late or stalled. The computer
//   is probably overloaded, so for a while it probes less often and waits longer (`noteFalseAlarm` in state.ts).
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
import { respondToRemoval } from '../serf/keys.ts';
import { manageKeys, receiveSerf } from '../serf/layer.ts';
import { askQuery, cancelQuery, expireQueries, respond, takeEarlyQueries } from '../serf/queries.ts';
import { checkSleep, wakeUp } from '../detection/sleep.ts';
import { canSweep, drop, emit, SwimState, type DeadlineKey, type MachineOptions } from './state.ts';
import { endJoin, onExchangeReply, onPushPull, settleJoins, startJoin } from '../dissemination/sync.ts';

/** The inputs that do not come from this node's application. */
const fromOthers: ReadonlySet<string> = new Set(['wake', 'datagram', 'request', 'reply', 'no-reply']);

/** The protocol of one swim member, without any I/O. */
export class SwimMachine implements Machine<Input, Effect> {
  readonly #swim: SwimState;

  constructor(options: MachineOptions) {
    this.#swim = new SwimState(options);
  }

  /** Handles the inputs and the timers that are due at `now`. Returns the effects to perform, in order. */
  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const swim = this.#swim;
    const lateMs = Math.max(0, now - (this.nextDeadline() ?? now));
    swim.now = now;

    // Update the four conditions that the top of this file describes: strained, late, stalled and slept.
    swim.health.isStrained = now < swim.strainedUntil;
    if (lateMs > swim.config.stallMs / 5) swim.lateAt = now;
    if (lateMs > swim.config.stallMs) onStall(swim, lateMs);
    checkSleep(swim, lateMs);

    for (const input of inputs) {
      // Nobody else knows yet what this node's application sends, so the Serf messages that it causes are urgent.
      swim.isOriginating = !fromOthers.has(input.type);
      onInput(swim, input);
    }

    const { deadlines } = swim;
    for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) onDeadline(swim, key);
    // A query can overtake the news that its sender has joined. Handle those whose sender is known by now.
    takeEarlyQueries(swim);
    expireQueries(swim);

    if (swim.gossip.urgent.length > 0) sendUrgent(swim);
    const { effects } = swim;
    swim.effects = [];
    return effects;
  }

  /** When `step` must be called next. Queries keep their deadlines apart from the other timers. */
  nextDeadline(): Millis | undefined {
    const timer = this.#swim.deadlines.earliest();
    const query = this.#swim.queries.deadlines.earliest();
    return timer === undefined || (query !== undefined && query < timer) ? query : timer;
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

  /** Lifeguard's local health score: 0 is healthy, and a higher score makes this node wait longer for acks. */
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

/** Passes an input to its handler. A `ticket` is a number that matches a result to its request (effects.ts). */
function onInput(swim: SwimState, input: Input | Wake): void {
  switch (input.type) {
    case 'wake': // the host only wants the timers to run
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
    case 'hint': // the application thinks that a member has failed
      return onHint(swim, input.member);
    case 'forget': // the application removes a departed member from all lists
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
    case 'removal-checked':
      return respond(swim, input.queryKey, respondToRemoval(swim, input.removal, input.objection));
  }
}

function onStart(swim: SwimState): void {
  swim.startedAt = swim.now;
  swim.self.changedAt = swim.now;
  scheduleRound(swim);
  startPushPull(swim);
}

/** Handles the messages of one datagram. Anyone may ping, but most other messages need a sender that is a member. */
function onDatagram(swim: SwimState, { messages, from, bytes }: Extract<Input, { type: 'datagram' }>): void {
  // With a keyring, successful decryption proves that the sender is a member. Without it, the source address must be in
  // the list. `isProven` stays undefined until a message needs that lookup.
  let isProven = swim.keyring !== undefined ? true : undefined;
  // To prevent traffic amplification, an unknown address gets at most one ack, which is no larger than its datagram.
  let responseBytesMax = bytes;

  // In a small cluster, a failed probe starts a "sweep", which probes all members that have been silent meanwhile. So
  // there, any datagram is recorded as a sign of life. A large cluster saves the lookup.
  const sender = canSweep(swim) ? swim.list.at(from) : undefined;
  if (sender !== undefined) sender.heardAt = swim.now;

  for (const message of messages) {
    if (message.type === 'ping') {
      // A ping for this node shows that the others can reach it at its advertised address.
      if (message.node === swim.self.name) noteReached(swim);
      onPing(swim, message, from, responseBytesMax);
      responseBytesMax = 0;
      continue;
    }

    // Gossip delivers each alive, suspect or dead message many times, so skip the repeats cheaply.
    if (isNews(message) && isKnownNews(swim, message)) continue;

    // An ack to an outstanding ping needs no proof, because only a receiver of the ping knows its random sequence
    // number. Such a ping belongs to a probe (`onAck`), unless it went to a failed member that this node has only heard
    // of from a peer's list, and so has no record to probe (`onHeardAck`).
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

/** Handles a message from a proven member. A `user` message wraps a message of Serf. */
function onMessage(swim: SwimState, message: Exclude<Message, { type: 'ping' }>, from: Address): void {
  if (message.type === 'indirect-ping') return onIndirectPing(swim, message, from);
  if (message.type === 'ack') return onAck(swim, message, from);
  if (message.type === 'nack') return onNack(swim, message.sequence, from);
  if (message.type === 'suspect') return onSuspect(swim, message, { sender: from });
  if (message.type === 'alive') return onAlive(swim, factsOf(message), { sender: from });
  if (message.type === 'dead') return onDead(swim, message, { sender: from });
  if (message.type === 'user') return receiveSerf(swim, message.body, from);
}

/** Answers a request over TCP, or hangs up. A "push-pull" is an exchange of whole member lists. */
function onRequest(swim: SwimState, { ticket, from, message }: Extract<Input, { type: 'request' }>): void {
  const { self, leaving } = swim;
  if (message.type === 'push-pull' && !leaving) {
    // A joining node dials the address in its seed list, so a join does not prove that the advertised address works.
    if (!message.join) noteReached(swim);
    onPushPull(swim, ticket, from, message);
  } else if (message.type === 'ping' && message.node === self.name) {
    const { sequence } = message;
    // The ack says how long this node has been running. If two nodes have the same name, the older one keeps it.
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
  // A probe acts on two failures: a refused connection suggests that the process has ended, and a reset one is retried.
  // Any other failure, such as a timeout, tells it no more than silence does.
  const failure = outcome === 'refused' || outcome === 'reset' ? outcome : 'silent';
  if (onProbeReply(swim, ticket, typeof outcome === 'string' ? failure : outcome)) return;
  if (!onRivalReply(swim, ticket, outcome)) {
    const hasSeedResponded = onExchangeReply(swim, ticket, outcome);
    // This node has joined, so send the join announcement that Serf agents expect.
    if (hasSeedResponded) announceSelf(swim);
  }
  settleJoins(swim);
}

/**
 * Runs the timer that has fired. The `subject` after the colon is the name of a member or the sequence number of a
 * ping.
 */
function onDeadline(swim: SwimState, key: DeadlineKey): void {
  const colon = key.indexOf(':');
  const subject = key.slice(colon + 1);
  switch (colon < 0 ? key : key.slice(0, colon)) {
    case 'round': // probe the next member in the schedule
      return probeRound(swim);
    case 'gossip': // send the queued news to a few random members
      return gossipRound(swim);
    case 'repeat': // send urgent news a second time, in case it was lost
      return repeatUrgent(swim);
    case 'push-pull': // the periodic exchange of whole member lists
      return onPushPullDue(swim);
    case 'compare': // many members have just joined, so fetch those that this node lacks from a peer
      return compareLists(swim);
    case 'heal': // ping a failed member, in case a partition has ended
      return heal(swim);
    case 'awake': // refresh the list after a sleep
      return wakeUp(swim);
    case 'earlier': // apply an alive message that was held back because it seemed to be about a previous process
      return releaseEarlierStart(swim, subject);
    case 'guard': // another node is listed under this node's name, so check it and claim the name again
      return announceAgain(swim);
    case 'leave': // repeat this node's leave, or report that it has spread
      return leaveRound(swim);
    case 'suspicion': // the suspect has not refuted in time, so declare it down
      return expireSuspicion(swim, subject);
    case 'forget': // delete the record of a member that departed long ago
      return forgetMember(swim, subject);
    case 'hint': // the rate limit on hints about the member has ended, so act on a deferred one
      return onHintDue(swim, subject);
    case 'probe': // a probe has had no ack in time, so try other routes or fail it
      return onProbeTimeout(swim, Number(subject));
    case 'again': // repeat the unanswered requests of a probe
      return askAgain(swim, Number(subject));
    case 'relay': // a ping on behalf of another member has timed out, so send that member a nack
      return expireRelay(swim, Number(subject));
    case 'relay-end': // stop waiting for a late ack to such a ping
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
