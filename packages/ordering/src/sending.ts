import { invariant, type Address, type Millis } from '@grp/core';
import { greaterKey, type Key, type Marks, type Message, type MessageOf } from './messages.ts';
import { holdRound, type HeldRound } from './orders.ts';
import { isUnderWay, recheckMs, seemsLost, transmitOnce } from './repeats.ts';
import { submitAgain, takeOrdered, takeOwn } from './sequencer.ts';
import { arm, refuse, resendDoublingsMax, transmit, type Epoch, type MemberState, type Receiver } from './state.ts';

// The sending side of a view: forms rounds, collects proposals, sends rounds again, and finds out which are stable.

/** The most rounds that are sent again to one receiver at a time. */
const resentRoundsMax = 16;
const resentKeysMax = 256;

/** Sends rounds up to the limit of unfinished ones. Returns whether there were any. */
export function sendRounds(state: MemberState, epoch: Epoch): boolean {
  const before = epoch.own.have;
  while (maySend(state, epoch)) sendRound(state, epoch);
  return epoch.own.have > before;
}

/** Messages that wait for a round. If the view has a sequencer, no other member sends rounds. */
function waitingCount(state: MemberState, { isSequenced, sequencer }: Epoch): number {
  return isSequenced ? (sequencer?.waiting.length ?? 0) : state.outbox.length;
}

function maySend(state: MemberState, epoch: Epoch): boolean {
  const { roundsInFlightMax, windowRoundsMax, windowBytesMax } = state.config;
  const { own } = epoch;
  return (
    waitingCount(state, epoch) > 0 &&
    epoch.receivers.every(({ isFull, handed }) => !isFull && handed >= own.have) &&
    own.have - epoch.stable < windowRoundsMax &&
    epoch.unstableBytes < windowBytesMax &&
    epoch.polls.length < roundsInFlightMax &&
    hasMajority(state, epoch)
  );
}

// A sequencer stops when no majority has acknowledged a round within `resendMs`. In a minority, it would otherwise
// order messages that the majority never delivers.
function hasMajority({ now, config, isHeld }: MemberState, epoch: Epoch): boolean {
  const { doubtful, receivers } = epoch;
  if (epoch.isSequenced && isHeld) return false;

  for (let [oldest] = doubtful; oldest !== undefined; [oldest] = doubtful) {
    const { round, at } = oldest;
    if (round > epoch.stable) {
      if (now - at < config.resendMs) break;
      const count = 1 + receivers.filter(({ marks }) => marks.have >= round).length;
      if (count * 2 <= receivers.length + 1) return false;
    }
    doubtful.shift();
  }
  return true;
}

function sendRound(state: MemberState, epoch: Epoch): void {
  const { own, rule, rank, total, sequencer } = epoch;
  const { counter, vector } = rule.stamp();
  const round = own.have + 1;
  const taken = sequencer === undefined ? takeOwn(state) : takeOrdered(state.config, sequencer);
  const held = holdRound({ round, counter, vector, ...taken }, rank);
  if (epoch.isSequenced) epoch.doubtful.push({ round, at: state.now });
  invariant(own.insert(held) && own.advance() === held, 'own rounds come in their order');
  epoch.held++;
  rule.accept(held);
  epoch.unstableBytes += held.bytes;
  state.counters.roundsSent++;
  if (total !== undefined) epoch.polls.push({ round, heard: new Set([rank]), greatest: { counter, proposer: rank } });
  transmit(state, epoch.others, dataOf(epoch, held));
  for (const receiver of epoch.receivers) {
    receiver.sentStable = epoch.stable;
    receiver.handed = round;
  }
  state.timers.delete('stable'); // the round carries the stable mark
  awaitProgress(state, epoch);
}

function dataOf({ view, stable }: Epoch, held: HeldRound): MessageOf<'data'> {
  const { round, firstSequence, counter, vector, payloads } = held;
  return { type: 'data', view: view.number, stable, round, firstSequence, counter, vector, payloads };
}

/** The link to this peer has refused a message. `round` is set if it was a round. */
export function onFull(epoch: Epoch, peer: Address, round: number | undefined, message?: Message): void {
  const receiver = epoch.peers.get(peer);
  if (receiver === undefined) return;
  receiver.isFull = true;
  if (round !== undefined) receiver.handed = Math.min(receiver.handed, round - 1);
  epoch.isBehind = true;

  const { submissions } = epoch;
  if (receiver.rank > 0 || submissions === undefined) return;
  submissions.isFull = true;
  if (message === undefined || message.type === 'submit') {
    submissions.refusedFrom = Math.min(submissions.refusedFrom, message?.first ?? 0);
  }
}

/** The link to this receiver has room again. `isLost`: it may have lost messages. */
export function onWritable(state: MemberState, epoch: Epoch, receiver: Receiver, isLost: boolean): void {
  receiver.isFull = false;
  if (isLost) receiver.handed = receiver.marks.have;
  epoch.isBehind = true;
  resendKeys(state, epoch, receiver);
  if (receiver.rank > 0 || epoch.submissions === undefined) return;
  epoch.submissions.isFull = false;
  submitAgain(state, epoch, isLost ? 0 : epoch.submissions.refusedFrom);
  epoch.submissions.refusedFrom = Infinity;
}

/** Sends rounds for which links had no room before. */
export function catchUp(state: MemberState, epoch: Epoch): void {
  if (!epoch.isBehind) return;
  epoch.isBehind = false;
  const { own } = epoch;
  for (const receiver of epoch.receivers) {
    if (receiver.handed >= own.have) continue;
    epoch.isBehind = true;
    if (receiver.isFull) continue;
    receiver.handed = sendAgain(
      state,
      epoch,
      receiver.address,
      Math.max(receiver.handed, receiver.marks.have, own.floor) + 1,
    );
    if (receiver.handed < own.have) arm(state, 'catch-up', state.now);
  }
}

/** Sends some rounds to one receiver, and returns the last of them. */
function sendAgain(state: MemberState, epoch: Epoch, to: Address, from: number): number {
  const last = Math.min(epoch.own.have, from + resentRoundsMax - 1);
  for (let round = from; round <= last; round++) {
    transmitOnce(state, [to], dataOf(epoch, epoch.own.get(round) as HeldRound), isRound(epoch, round));
  }
  return last;
}

function isRound({ view }: Epoch, round: number): (message: Message) => boolean {
  return (message) => message.type === 'data' && message.view === view.number && message.round === round;
}

/** Handles proposals. Only the first one of each member for a round counts. */
export function onProposal(state: MemberState, epoch: Epoch, proposer: number, message: MessageOf<'propose'>): void {
  const clockMax = (epoch.total?.clock ?? 0) + state.config.clockLeapMax;
  const first = epoch.polls[0]?.round ?? Infinity;
  for (const [index, counter] of message.counters.entries()) {
    const poll = epoch.polls[message.round + index - first];
    if (counter > clockMax) refuse(state, 'proposal-leaps');
    else if (poll !== undefined && !poll.heard.has(proposer)) {
      poll.heard.add(proposer);
      poll.greatest = greaterKey(poll.greatest, { counter, proposer });
    }
  }
}

/** Decides the numbers of rounds for which all members have proposed, and sends them to all. */
export function decide(state: MemberState, epoch: Epoch): void {
  const { total, own, rank, view, isPair, stable } = epoch;
  const round = own.decided + 1;
  const keys: Key[] = [];
  for (let [poll] = epoch.polls; poll?.heard.size === view.members.length; [poll] = epoch.polls) {
    epoch.polls.shift();
    total?.decide(rank, poll.greatest);
    keys.push(poll.greatest);
    epoch.agreedKeys.push(poll.greatest);
  }
  if (keys.length === 0 || isPair) return;
  transmit(state, epoch.others, { type: 'final', view: view.number, stable, round, keys });
  for (const receiver of epoch.receivers) receiver.sentStable = stable;
  awaitProgress(state, epoch);
}

export function onMarks(state: MemberState, epoch: Epoch, receiver: Receiver, marks: Marks): void {
  const { own, isPair } = epoch;
  if (marks.have > own.have || (marks.decided > own.decided && !isPair)) return refuse(state, 'marks-beyond');
  const { have, decided, delivered, floor } = receiver.marks;
  if (marks.have > have || marks.decided > decided) {
    receiver.progressAt = state.now;
    receiver.attempts = 0;
    receiver.wait = undefined;
  }
  // Marks only rise, but messages may arrive in another order.
  receiver.marks = {
    have: Math.max(have, marks.have),
    decided: Math.max(decided, marks.decided),
    delivered: Math.max(delivered, marks.delivered),
    floor: Math.max(floor, marks.floor),
  };
  if (marks.floor < epoch.stable) {
    receiver.sentStable = Math.min(receiver.sentStable, marks.floor);
    scheduleStable(state, epoch);
  }
  if (delivered <= epoch.stable) settleRounds(state, epoch); // only a receiver at the stable mark can raise it
}

/**
 * The peer misses rounds up to this one. Handled at most once per `gapMs`, because a response costs far more than a
 * request.
 */
export function onAsk(state: MemberState, epoch: Epoch, receiver: Receiver): void {
  if (state.now - receiver.respondedAt < state.config.gapMs) return;
  if (isUnderWay(state, receiver.address, isRound(epoch, firstMissing(epoch, receiver)))) return;
  receiver.respondedAt = state.now;
  resend(state, epoch, receiver);
}

/** Calculates which rounds are stable, and frees them. */
export function settleRounds(state: MemberState, epoch: Epoch): void {
  const { own } = epoch;
  let stable = own.delivered;
  if (stable === epoch.stable) return;
  for (const { marks } of epoch.receivers) if (marks.delivered < stable) stable = marks.delivered;
  if (stable <= epoch.stable) return;
  for (let round = epoch.stable + 1; round <= stable; round++) epoch.unstableBytes -= own.get(round)?.bytes ?? 0;
  epoch.agreedKeys.splice(0, stable - epoch.stable);
  epoch.stable = stable;
  own.raiseFloor(stable);
  scheduleStable(state, epoch);
}

function scheduleStable(state: MemberState, { receivers, stable, ackDelayMs }: Epoch): void {
  if (receivers.some(({ sentStable }) => sentStable < stable)) arm(state, 'stable', state.now + ackDelayMs);
}

/** The `stable` timer. */
export function sendStable(state: MemberState, { receivers, stable, view }: Epoch): void {
  const late = receivers.filter(({ sentStable }) => sentStable < stable);
  for (const receiver of late) receiver.sentStable = stable;
  const to = late.map(({ address }) => address);
  transmit(state, to, { type: 'stable', view: view.number, stable });
}

/**
 * The member closes, and waits for no more acks. It tells each receiver what all the others have delivered, because the
 * receiver knows its own part.
 */
export function sendLastStable(state: MemberState, { receivers, own, view }: Epoch): void {
  for (const receiver of receivers) {
    const others = receivers.filter((other) => other !== receiver);
    const stable = Math.min(own.delivered, ...others.map(({ marks }) => marks.delivered));
    if (stable > receiver.sentStable) {
      transmit(state, [receiver.address], { type: 'stable', view: view.number, stable });
    }
  }
}

// Restarts the resend timeout of the receivers that were up to date before this message.
function awaitProgress(state: MemberState, { own, receivers }: Epoch): void {
  for (const receiver of receivers) {
    const { have, decided } = receiver.marks;
    if (have >= own.have - 1 && decided >= own.decided - 1) receiver.progressAt = state.now;
  }
  arm(state, 'resend', state.now + state.config.resendMs);
}

/** The `resend` timer. */
export function resendDue(state: MemberState, epoch: Epoch): void {
  const { now, config, timers } = state;
  const { own, receivers } = epoch;
  const dueAt = ({ progressAt, attempts }: Receiver): Millis => progressAt + config.resendMs * 2 ** attempts;
  let next = Infinity;
  for (const receiver of receivers) {
    const { marks, rank } = receiver;
    const hasAll = marks.have >= own.have && marks.decided >= own.decided && firstWithout(epoch, rank) === undefined;
    if (hasAll) continue;
    if (dueAt(receiver) <= now) {
      if (seemsLost(state, receiver.address, (receiver.wait ??= {}), isRound(epoch, firstMissing(epoch, receiver)))) {
        receiver.attempts = Math.min(receiver.attempts + 1, resendDoublingsMax);
        receiver.progressAt = now;
        resend(state, epoch, receiver);
      } else receiver.progressAt += now + recheckMs(state) - dueAt(receiver);
    }
    next = Math.min(next, dueAt(receiver));
  }
  if (next < Infinity) timers.set('resend', next);
}

/** The oldest own round for which the member with this rank has not proposed. */
function firstWithout({ polls }: Epoch, rank: number): number | undefined {
  return polls.find(({ heard }) => !heard.has(rank))?.round;
}

/** A round also counts as missing if its proposal is, even if later proposals have arrived. */
function firstMissing(epoch: Epoch, { marks, rank }: Receiver): number {
  return Math.max(Math.min(marks.have + 1, firstWithout(epoch, rank) ?? Infinity), epoch.own.floor + 1);
}

function resend(state: MemberState, epoch: Epoch, receiver: Receiver): void {
  const before = state.effects.length;
  sendAgain(state, epoch, receiver.address, firstMissing(epoch, receiver));
  state.counters.roundsResent += state.effects.length - before;
  resendKeys(state, epoch, receiver);
}

function resendKeys(state: MemberState, { own, view, stable, agreedKeys }: Epoch, { address, marks }: Receiver): void {
  const first = Math.max(marks.decided, stable);
  const keys = marks.decided < own.decided ? agreedKeys.slice(first - stable, first - stable + resentKeysMax) : [];
  if (keys.length === 0) return;
  transmit(state, [address], { type: 'final', view: view.number, stable, round: first + 1, keys });
}
