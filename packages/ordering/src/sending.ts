// The sending side of an installed view. views.ts and machine.ts call it, and receiving.ts is the other side.
//
// This member's messages go through these stages:
// 1. `sendRounds` batches waiting messages into a "round", and sends it to all members as DATA.
// 2. In total order without a sequencer (ISIS), each receiver proposes a "key", a place in the order. A "poll" collects
//    the proposals for a round. When it is complete, `decide` announces the highest key in FINAL.
// 3. Receivers acknowledge with their "marks": the last round that they have received without a gap (`have`), know the
//    key of (`decided`), have delivered (`delivered`), and have discarded (`floor`).
// 4. A round that all members have delivered is "stable". The sender announces this, and everybody discards the round.
//
// The send window limits how many rounds are unstable, and a full link pauses new rounds. Rounds are retransmitted when
// a receiver asks for them, when it makes no progress for `resendMs`, or when its link has refused or lost them.
//
// In a view with a "sequencer", only that member (rank 0) sends rounds. The others "submit" their messages to it, and
// track them in `epoch.submissions` (sequencer.ts).
//
// `epoch` is this member's state for the view (state.ts), and a "rank" is an index into the view's members.
// - `epoch.own` is the log of this member's rounds. It has the same marks, so `own.have` is the last round sent.
// - `epoch.stable` is this member's last stable round, and `epoch.total` is set only with ISIS.
// - `epoch.receivers` has a record for each other member. In it, `lastSent` is the last round given to the link, and
//   `sentStable` is the last stable round that was announced to that member.
import { invariant, type Address, type Millis } from '@grp/core';
import { greaterKey, type Key, type Marks, type Message, type MessageOf } from './messages.ts';
import { holdRound, type HeldRound } from './orders.ts';
import { isUnderWay, recheckMs, seemsLost, transmitOnce } from './repeats.ts';
import { submitAgain, takeOrdered, takeOwn } from './sequencer.ts';
import { arm, refuse, resendDoublingsMax, transmit, type Epoch, type MemberState, type Receiver } from './state.ts';

/** The most rounds, and the most keys, that are retransmitted to one receiver in one go. */
const resentRoundsMax = 16;
const resentKeysMax = 256;

/** Sends as many new rounds as flow control allows. Returns whether it has sent any. */
export function sendRounds(state: MemberState, epoch: Epoch): boolean {
  const before = epoch.own.have;
  while (maySend(state, epoch)) sendRound(state, epoch);
  return epoch.own.have > before;
}

/** How many messages are waiting to be put into a round. In a view with a sequencer, only the sequencer has any. */
function waitingCount(state: MemberState, { isSequenced, sequencer }: Epoch): number {
  return isSequenced ? (sequencer?.waiting.length ?? 0) : state.outbox.length;
}

function maySend(state: MemberState, epoch: Epoch): boolean {
  const { roundsInFlightMax, windowRoundsMax, windowBytesMax } = state.config;
  const { own } = epoch;
  return (
    waitingCount(state, epoch) > 0 &&
    // Backpressure: every link must have room, and must have accepted all earlier rounds.
    epoch.receivers.every(({ isFull, lastSent }) => !isFull && lastSent >= own.have) &&
    own.have - epoch.stable < windowRoundsMax &&
    epoch.unstableBytes < windowBytesMax &&
    epoch.polls.length < roundsInFlightMax &&
    checkMajority(state, epoch)
  );
}

/**
 * Returns false if this member is a sequencer that must pause: the application has put it on hold, or a round is
 * `resendMs` old and no majority has received it. A sequencer in a minority would otherwise keep ordering messages that
 * the majority never delivers. `epoch.awaitingMajority` lists the rounds that have yet to pass this check, with the
 * times at which they were sent. Those that pass are removed.
 */
function checkMajority({ now, config, isHeld }: MemberState, epoch: Epoch): boolean {
  const { awaitingMajority, receivers } = epoch;
  if (epoch.isSequenced && isHeld) return false;

  for (let [oldest] = awaitingMajority; oldest !== undefined; [oldest] = awaitingMajority) {
    const { round, at } = oldest;
    if (round > epoch.stable) {
      if (now - at < config.resendMs) break;
      // Both the count and the size of the view include the sequencer itself.
      const count = 1 + receivers.filter(({ marks }) => marks.have >= round).length;
      if (count * 2 <= receivers.length + 1) return false;
    }
    awaitingMajority.shift();
  }
  return true;
}

/** Makes a round of the waiting messages, stores it like a received round, and sends it to the other members. */
function sendRound(state: MemberState, epoch: Epoch): void {
  const { own, rule, rank, total, sequencer } = epoch;
  const { counter, vector } = rule.stamp();
  const round = own.have + 1;
  const taken = sequencer === undefined ? takeOwn(state) : takeOrdered(state.config, sequencer);
  const held = holdRound({ round, counter, vector, ...taken }, rank);
  if (epoch.isSequenced) epoch.awaitingMajority.push({ round, at: state.now });

  invariant(own.insert(held) && own.advance() === held, 'own rounds come in their order');
  epoch.held++;
  rule.accept(held);
  epoch.unstableBytes += held.bytes;
  state.counters.roundsSent++;
  if (total !== undefined) {
    epoch.polls.push({ round, proposers: new Set([rank]), greatest: { counter, proposer: rank } });
  }

  transmit(state, epoch.others, dataOf(epoch, held));
  for (const receiver of epoch.receivers) {
    receiver.sentStable = epoch.stable;
    receiver.lastSent = round;
  }
  state.timers.delete('stable'); // DATA already tells the receivers which rounds are stable
  armResendTimer(state, epoch);
}

function dataOf({ view, stable }: Epoch, held: HeldRound): MessageOf<'data'> {
  const { round, firstSequence, counter, vector, payloads } = held;
  return { type: 'data', view: view.number, stable, round, firstSequence, counter, vector, payloads };
}

/**
 * Records that the link to this peer has refused a message, so that rounds and submissions can be sent again when the
 * link has room. `round` is set if the message was DATA.
 */
export function onFull(epoch: Epoch, peer: Address, round: number | undefined, message?: Message): void {
  const receiver = epoch.peers.get(peer);
  if (receiver === undefined) return;
  receiver.isFull = true;
  if (round !== undefined) receiver.lastSent = Math.min(receiver.lastSent, round - 1);
  epoch.isBehind = true; // makes `catchUp` look for rounds to send again

  // If the peer is the sequencer (rank 0), note where to resume submitting. If the caller did not say which message was
  // refused, all pending submissions are sent again.
  const { submissions } = epoch;
  if (receiver.rank > 0 || submissions === undefined) return;
  submissions.isFull = true;
  if (message === undefined || message.type === 'submit') {
    submissions.refusedFrom = Math.min(submissions.refusedFrom, message?.first ?? 0);
  }
}

/**
 * Resumes sending when the link to this receiver has room again. `isLost` means that the link was reset, so everything
 * that the receiver has not acknowledged must be sent again.
 */
export function onWritable(state: MemberState, epoch: Epoch, receiver: Receiver, isLost: boolean): void {
  receiver.isFull = false;
  if (isLost) receiver.lastSent = receiver.marks.have;
  epoch.isBehind = true;
  resendKeys(state, epoch, receiver);

  // If the receiver is the sequencer, resume submitting. A `refusedFrom` of Infinity means that nothing was refused.
  if (receiver.rank > 0 || epoch.submissions === undefined) return;
  epoch.submissions.isFull = false;
  submitAgain(state, epoch, isLost ? 0 : epoch.submissions.refusedFrom);
  epoch.submissions.refusedFrom = Infinity;
}

/**
 * Sends the rounds that links have refused or lost, at most `resentRoundsMax` per receiver. If more are left, the
 * `catch-up` timer calls this function again.
 */
export function catchUp(state: MemberState, epoch: Epoch): void {
  if (!epoch.isBehind) return;
  epoch.isBehind = false;
  const { own } = epoch;
  for (const receiver of epoch.receivers) {
    if (receiver.lastSent >= own.have) continue;
    epoch.isBehind = true;
    if (receiver.isFull) continue;
    receiver.lastSent = sendAgain(
      state,
      epoch,
      receiver.address,
      Math.max(receiver.lastSent, receiver.marks.have, own.floor) + 1,
    );
    if (receiver.lastSent < own.have) arm(state, 'catch-up', state.now);
  }
}

/** Retransmits up to `resentRoundsMax` rounds, except those in flight. Returns the last round that it has covered. */
function sendAgain(state: MemberState, epoch: Epoch, to: Address, from: number): number {
  const last = Math.min(epoch.own.have, from + resentRoundsMax - 1);
  for (let round = from; round <= last; round++) {
    transmitOnce(state, [to], dataOf(epoch, epoch.own.get(round) as HeldRound), matchesRound(epoch, round));
  }
  return last;
}

/** Returns a predicate that matches the DATA message of this round. */
function matchesRound({ view }: Epoch, round: number): (message: Message) => boolean {
  return (message) => message.type === 'data' && message.view === view.number && message.round === round;
}

/** Adds a member's proposals to the polls of their rounds. A second proposal for the same round is ignored. */
export function onProposal(state: MemberState, epoch: Epoch, proposer: number, message: MessageOf<'propose'>): void {
  // A counter that is too far ahead of this member's logical clock is refused as forged.
  const clockMax = (epoch.total?.clock ?? 0) + state.config.clockLeapMax;
  const firstPolledRound = epoch.polls[0]?.round ?? Infinity;
  for (const [index, counter] of message.counters.entries()) {
    const poll = epoch.polls[message.round + index - firstPolledRound];
    if (counter > clockMax) refuse(state, 'proposal-leaps');
    else if (poll !== undefined && !poll.proposers.has(proposer)) {
      poll.proposers.add(proposer);
      poll.greatest = greaterKey(poll.greatest, { counter, proposer });
    }
  }
}

/**
 * Decides the keys of the oldest rounds for which all members have proposed, and announces them in FINAL. A view of two
 * members needs no FINAL, because the receiver knows both proposals.
 */
export function decide(state: MemberState, epoch: Epoch): void {
  const { total, own, rank, view, isPair, stable } = epoch;
  const round = own.decided + 1;
  const keys: Key[] = [];
  for (let [poll] = epoch.polls; poll?.proposers.size === view.members.length; [poll] = epoch.polls) {
    epoch.polls.shift();
    total?.decide(rank, poll.greatest);
    keys.push(poll.greatest);
    epoch.agreedKeys.push(poll.greatest);
  }
  if (keys.length === 0 || isPair) return;
  transmit(state, epoch.others, { type: 'final', view: view.number, stable, round, keys });
  for (const receiver of epoch.receivers) receiver.sentStable = stable;
  armResendTimer(state, epoch);
}

/** Records a receiver's acknowledgement, which comes in an ACK or a PROPOSE. */
export function onMarks(state: MemberState, epoch: Epoch, receiver: Receiver, marks: Marks): void {
  const { own, isPair } = epoch;
  // A receiver cannot be ahead of the sender, except that in a view of two it learns the agreed key first.
  if (marks.have > own.have || (marks.decided > own.decided && !isPair)) return refuse(state, 'marks-beyond');
  const { have, decided, delivered, floor } = receiver.marks;
  // Progress restarts the retransmission timeout and its backoff (see `resendDue`).
  if (marks.have > have || marks.decided > decided) {
    receiver.progressAt = state.now;
    receiver.attempts = 0;
    receiver.wait = undefined;
  }
  // Acknowledgements can be reordered, so never lower a mark.
  receiver.marks = {
    have: Math.max(have, marks.have),
    decided: Math.max(decided, marks.decided),
    delivered: Math.max(delivered, marks.delivered),
    floor: Math.max(floor, marks.floor),
  };
  // The receiver still keeps rounds that are stable, so it may have missed the announcement.
  if (marks.floor < epoch.stable) {
    receiver.sentStable = Math.min(receiver.sentStable, marks.floor);
    scheduleStable(state, epoch);
  }
  // More rounds can have become stable only if this receiver was one of the slowest.
  if (delivered <= epoch.stable) settleRounds(state, epoch);
}

/**
 * Handles a receiver's request for missing rounds. Responds at most once per `gapMs`, because a response costs far more
 * than a request.
 */
export function onAsk(state: MemberState, epoch: Epoch, receiver: Receiver): void {
  if (state.now - receiver.respondedAt < state.config.gapMs) return;
  if (isUnderWay(state, receiver.address, matchesRound(epoch, firstMissing(epoch, receiver)))) return;
  receiver.respondedAt = state.now;
  resend(state, epoch, receiver);
}

/** Advances `epoch.stable` to the last round that all members have delivered, and discards the rounds up to it. */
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

/** Handles the `stable` timer: announces the last stable round, unless a DATA or FINAL has already carried it. */
export function sendStable(state: MemberState, { receivers, stable, view }: Epoch): void {
  const uninformed = receivers.filter(({ sentStable }) => sentStable < stable);
  for (const receiver of uninformed) receiver.sentStable = stable;
  const to = uninformed.map(({ address }) => address);
  transmit(state, to, { type: 'stable', view: view.number, stable });
}

/**
 * Sends the last STABLE of a member that closes and cannot wait for further acknowledgements. Each receiver is told
 * what all the other members have delivered. Its own acknowledgement is not needed, since it knows what it has
 * delivered.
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

/**
 * Starts the retransmission timeout after a new DATA or FINAL. The timeout restarts only for receivers that were up to
 * date, so that new traffic does not keep postponing the retransmission to a receiver that is stuck.
 */
function armResendTimer(state: MemberState, { own, receivers }: Epoch): void {
  for (const receiver of receivers) {
    const { have, decided } = receiver.marks;
    // The `- 1` leaves out the round or key that has only just been sent.
    if (have >= own.have - 1 && decided >= own.decided - 1) receiver.progressAt = state.now;
  }
  arm(state, 'resend', state.now + state.config.resendMs);
}

/** Handles the `resend` timer: retransmits to receivers that have made no progress, with exponential backoff. */
export function resendDue(state: MemberState, epoch: Epoch): void {
  const { now, config, timers } = state;
  const { own, receivers } = epoch;
  const dueAt = ({ progressAt, attempts }: Receiver): Millis => progressAt + config.resendMs * 2 ** attempts;
  let next = Infinity;
  for (const receiver of receivers) {
    const { marks, rank } = receiver;
    const hasAll =
      marks.have >= own.have && marks.decided >= own.decided && firstWithoutProposal(epoch, rank) === undefined;
    if (hasAll) continue;
    if (dueAt(receiver) <= now) {
      // A timeout alone may just mean a slow network, so `seemsLost` consults the link. It keeps its notes in `wait`.
      receiver.wait ??= {};
      if (seemsLost(state, receiver.address, receiver.wait, matchesRound(epoch, firstMissing(epoch, receiver)))) {
        receiver.attempts = Math.min(receiver.attempts + 1, resendDoublingsMax);
        receiver.progressAt = now;
        resend(state, epoch, receiver);
      } else {
        // The round or its response may still be in flight. Move the deadline to `recheckMs` from now.
        receiver.progressAt += now + recheckMs(state) - dueAt(receiver);
      }
    }
    next = Math.min(next, dueAt(receiver));
  }
  if (next < Infinity) timers.set('resend', next);
}

/** The oldest round that still lacks the proposal of the member with this rank. */
function firstWithoutProposal({ polls }: Epoch, rank: number): number | undefined {
  return polls.find(({ proposers }) => !proposers.has(rank))?.round;
}

/**
 * The first round to retransmit to this receiver. That can be a round that it has received, if its proposal was lost:
 * the duplicate makes it repeat the proposal.
 */
function firstMissing(epoch: Epoch, { marks, rank }: Receiver): number {
  return Math.max(Math.min(marks.have + 1, firstWithoutProposal(epoch, rank) ?? Infinity), epoch.own.floor + 1);
}

/** Retransmits the rounds and agreed keys that this receiver lacks. */
function resend(state: MemberState, epoch: Epoch, receiver: Receiver): void {
  const before = state.effects.length; // each round that is really sent adds one effect
  sendAgain(state, epoch, receiver.address, firstMissing(epoch, receiver));
  state.counters.roundsResent += state.effects.length - before;
  resendKeys(state, epoch, receiver);
}

/** Retransmits the agreed keys that this receiver has not acknowledged. `agreedKeys` starts at round `stable + 1`. */
function resendKeys(state: MemberState, { own, view, stable, agreedKeys }: Epoch, { address, marks }: Receiver): void {
  const lastKnown = Math.max(marks.decided, stable);
  const keys =
    marks.decided < own.decided ? agreedKeys.slice(lastKnown - stable, lastKnown - stable + resentKeysMax) : [];
  if (keys.length === 0) return;
  transmit(state, [address], { type: 'final', view: view.number, stable, round: lastKnown + 1, keys });
}
