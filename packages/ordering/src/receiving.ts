// The receiving side of an installed view: validates and stores incoming rounds, acknowledges them, and asks for
// missing ones. views.ts passes the messages in, and machine.ts runs the timers. sending.ts is the other side:
//
//   sender                 receiver
//    ------- DATA ------>  stores the round, which is a batch of messages
//    <----- PROPOSE -----  proposes a key, which is a place in the order   (ISIS only)
//    ------- FINAL ----->  learns the agreed key                           (ISIS only)
//    <------- ACK -------  reports its "marks": the last round that it has received, delivered, and so on
//    ------ STABLE ----->  discards the rounds that all members have delivered
//
// `epoch` is this member's state for the view, and `sender` is always a rank, an index into the view's members. Total
// order comes in two forms. With `epoch.isSequenced`, the member of rank 0, the "sequencer", sends all rounds. With
// `epoch.total`, the members agree on a key for each round (the ISIS algorithm).
//
// For each sender, the epoch has an `Inbound`, which tracks the pending responses to it and any gap in its rounds, and
// a log of its rounds (orders.ts). Each of the log's marks is the number of the last round to reach a stage:
// `have` (received without a gap), `proposed` (this member has proposed a key), `decided` (the agreed key is known),
// `delivered`, and `floor` (discarded, because it is "stable": all members have delivered it).
//
// A "step" is one call of the state machine, which handles a batch of inputs. `refuse` only counts a rejected message.
import type { Millis } from '@grp/core';
import type { Gap, OrderingMember } from './api.ts';
import { compareKeys, greaterKey, noKey, type MessageOf, type RoundBody } from './messages.ts';
import { CausalOrder, holdRound, roundBytes, type HeldRound, type SenderLog } from './orders.ts';
import { isUnderWay } from './repeats.ts';
import { areSenders } from './sequencer.ts';
import { arm, refuse, resendDoublingsMax, transmit, type Inbound, type Epoch, type MemberState } from './state.ts';

/**
 * Stores a round. If it is next in sequence, passes it and any rounds that waited for it to the order rule, which
 * decides when they are delivered.
 */
export function onData(state: MemberState, epoch: Epoch, sender: number, data: MessageOf<'data'>): void {
  const log = epoch.logs[sender] as SenderLog;
  log.raiseFloor(data.stable);
  const reason = reasonToRefuse(state, epoch, sender, data);
  if (reason !== undefined) return refuse(state, reason);
  if (!log.insert(holdRound(data, sender))) return onDuplicate(state, epoch, sender, data.round);
  state.counters.roundsReceived++;
  epoch.held++;
  for (let next = log.advance(); next !== undefined; next = log.advance()) {
    if (next === 'misnumbered') {
      epoch.held--;
      refuse(state, 'sequence');
    } else accept(state, epoch, sender, next);
  }
  watchGap(state, epoch, sender);
}

/** Keeps a round that arrives after a view change has begun, so that this member need not fetch it if it is needed. */
export function keepLate(state: MemberState, epoch: Epoch, sender: number, data: MessageOf<'data'>): void {
  const inbound = epoch.inbound[sender] as Inbound;
  const bytes = inbound.lateBytes + roundBytes(data.payloads);
  const hasRoom = bytes + (epoch.logs[sender] as SenderLog).bytes <= state.config.holdBackBytesMax;
  if (!hasRoom || inbound.lateRounds.has(data.round)) return;
  if (reasonToRefuse(state, epoch, sender, data) !== undefined) return;
  inbound.lateRounds.set(data.round, data);
  inbound.lateBytes = bytes;
}

/** Handles the sender's announcement that all members have delivered its rounds up to `stable`. */
export function onStable({ logs, submissions }: Epoch, sender: number, stable: number): void {
  const log = logs[sender] as SenderLog;
  log.raiseFloor(stable);
  // The last STABLE of a closing sequencer can cover a round that has arrived but is not delivered here yet.
  // `raiseFloor` stops short of that round, and no further STABLE will come. So remember the value in `submissions`,
  // which tracks whether the messages that this member gave to the sequencer have been delivered everywhere.
  if (submissions !== undefined) submissions.stable = Math.max(submissions.stable, Math.min(stable, log.have));
}

/** Returns the reason to refuse a round, or undefined if it is acceptable. */
function reasonToRefuse(
  { config }: MemberState,
  epoch: Epoch,
  sender: number,
  data: MessageOf<'data'>,
): string | undefined {
  const { total, logs, isSequenced } = epoch;
  const log = logs[sender] as SenderLog;
  const { round, counter, payloads } = data;
  if (payloads.some(({ length }) => length > config.payloadBytesMax)) return 'payload-too-large';
  if (!fits(epoch, data)) return 'vector';
  if (isSequenced && sender !== 0) return 'not-sequencer';
  // `counter` is the sender's own proposal. It must be 0 without ISIS, and otherwise not so high that it looks forged.
  if ((total === undefined) !== (counter === 0)) return 'order';
  if (total !== undefined && counter > total.clock + config.clockLeapMax) return 'data-leaps';
  // Limit the memory for each sender.
  if (round > log.floor + config.holdBackRoundsMax) return 'beyond-window';
  if (round > log.have && log.bytes + roundBytes(payloads) > config.holdBackBytesMax) return 'hold-back-full';
  return undefined;
}

/**
 * Whether a round's vector has the form that this view requires. With a sequencer, it lists the senders of the
 * messages. In causal order, it is a vector clock. Otherwise it is empty.
 */
export function fits({ isSequenced, logs, rule }: Epoch, { vector, payloads }: RoundBody): boolean {
  if (isSequenced) return areSenders(vector, logs.length, payloads.length);
  return vector.length === (rule instanceof CausalOrder ? logs.length : 0);
}

/** Passes the sender's next round to the order rule, and schedules the response: a proposal or an acknowledgement. */
function accept(state: MemberState, epoch: Epoch, sender: number, round: HeldRound): void {
  const { rule, total, isPair } = epoch;
  rule.accept(round);
  const inbound = epoch.inbound[sender] as Inbound;
  if (total === undefined) {
    inbound.hasUnackedArrival = true;
    return arm(state, 'ack', state.now + epoch.ackDelayMs);
  }

  queueProposal(state, epoch, sender, round);
  // In a view of two members, this member now knows both proposals, so it does not need to wait for FINAL.
  if (isPair) inbound.earlyKeys.set(round.round, greaterKey({ counter: round.counter, proposer: sender }, round.key));
  decide(state, epoch, sender);
}

/**
 * Queues this member's proposal for a round, so that one PROPOSE can carry all proposals of the machine's current step.
 * A PROPOSE covers consecutive rounds, so the queue is sent first if this round does not continue it.
 */
function queueProposal(state: MemberState, epoch: Epoch, sender: number, { round, proposal }: HeldRound): void {
  const inbound = epoch.inbound[sender] as Inbound;
  if (inbound.proposed !== undefined && inbound.proposed.round + inbound.proposed.counters.length !== round) {
    sendProposals(state, epoch, sender);
  }
  if (inbound.proposed === undefined) {
    inbound.proposed = { round, counters: [proposal] };
    epoch.proposedTo.push(sender);
  } else inbound.proposed.counters.push(proposal);
}

function sendProposals(state: MemberState, epoch: Epoch, sender: number): void {
  const inbound = epoch.inbound[sender] as Inbound;
  const { proposed } = inbound;
  if (proposed === undefined) return;
  inbound.proposed = undefined;
  inbound.unackedRounds = 0;
  inbound.isAckUrgent = false;
  const { marks } = epoch.logs[sender] as SenderLog;
  transmit(state, [addressOf(epoch, sender)], { type: 'propose', view: epoch.view.number, ...marks, ...proposed });
}

function addressOf({ view }: Epoch, rank: number): OrderingMember['address'] {
  return (view.members[rank] as OrderingMember).address;
}

/** Sends the queued proposals to their senders. It is called at the end of a step. */
export function flushProposals(state: MemberState, epoch: Epoch): void {
  if (epoch.proposedTo.length === 0) return;
  const senders = epoch.proposedTo.toSorted((one, other) => one - other);
  epoch.proposedTo = [];
  for (const sender of senders) sendProposals(state, epoch, sender);
}

/**
 * Responds to a round that has arrived before. Its sender has probably missed the response, so this repeats the
 * proposal if the sender may still need it, and otherwise the marks.
 */
function onDuplicate(state: MemberState, epoch: Epoch, sender: number, round: number): void {
  const { total, isPair, logs } = epoch;
  const log = logs[sender] as SenderLog;
  const held = log.get(round);
  // Normally, a decided round proves that the sender has the proposal. In a view of two it does not, because this
  // member decides without waiting for FINAL.
  const mayNeedProposal = isPair || round > log.decided;
  if (total !== undefined && held !== undefined && mayNeedProposal && round <= log.proposed) {
    return queueProposal(state, epoch, sender, held);
  }
  acknowledgeNow(state, epoch, sender);
}

/** Acknowledges to this sender without the usual delay, by making the `ack` timer fire in the current step. */
function acknowledgeNow(state: MemberState, epoch: Epoch, sender: number): void {
  (epoch.inbound[sender] as Inbound).isAckUrgent = true;
  state.timers.set('ack', state.now);
}

/** Handles the agreed keys of consecutive rounds. Each key waits in `inbound.earlyKeys` until `decide` can apply it. */
export function onFinal(state: MemberState, epoch: Epoch, sender: number, message: MessageOf<'final'>): void {
  const log = epoch.logs[sender] as SenderLog;
  const { earlyKeys } = epoch.inbound[sender] as Inbound;
  const { total, view } = epoch;
  const { clockLeapMax, holdBackRoundsMax } = state.config;
  if (total === undefined) return refuse(state, 'final-without-total');
  let isRepeated = false;
  for (const [index, key] of message.keys.entries()) {
    const round = message.round + index;
    if (round <= log.decided) isRepeated = true; // the sender has missed an acknowledgement
    else if (key.proposer >= view.members.length) refuse(state, 'final-proposer');
    else if (key.counter > total.clock + clockLeapMax) refuse(state, 'final-leaps');
    else if (round > log.floor + holdBackRoundsMax) refuse(state, 'beyond-window');
    else if (!earlyKeys.has(round)) earlyKeys.set(round, key);
  }
  decide(state, epoch, sender);
  log.raiseFloor(message.stable);
  if (isRepeated) acknowledgeNow(state, epoch, sender);
}

/** Applies the sender's agreed keys in the order of its rounds, and stops at the first missing round or key. */
function decide(state: MemberState, epoch: Epoch, sender: number): void {
  const log = epoch.logs[sender] as SenderLog;
  const inbound = epoch.inbound[sender] as Inbound;
  while (log.decided < log.proposed) {
    const round = log.decided + 1;
    const key = inbound.earlyKeys.get(round);
    if (key === undefined) return;
    inbound.earlyKeys.delete(round);
    // A valid agreed key is at least as high as this member's proposal, and higher than the sender's previous key.
    const isTooLow = compareKeys(key, log.get(round)?.key ?? noKey) < 0 || compareKeys(key, inbound.lastKey) <= 0;
    if (isTooLow) return refuse(state, 'final-too-low');
    inbound.lastKey = key;
    epoch.total?.decide(sender, key);
  }
}

/** Schedules the acknowledgement of a delivered round. It is delayed unless `ackRounds` rounds have accumulated. */
export function onDelivered(state: MemberState, epoch: Epoch, sender: number): void {
  if (sender === epoch.rank) return;
  const inbound = epoch.inbound[sender] as Inbound;
  inbound.unackedRounds++;
  if (inbound.isAckUrgent || inbound.unackedRounds >= epoch.ackRounds) state.timers.set('ack', state.now);
  else arm(state, 'ack', state.now + epoch.ackDelayMs);
  arm(state, 'floor', state.now + state.config.resendMs);
}

/** Sends the pending proposals and the marks again, because the link to this sender may have lost or refused them. */
export function resend(state: MemberState, epoch: Epoch, sender: number): void {
  const log = epoch.logs[sender] as SenderLog;
  for (let round = log.decided + 1; round <= log.proposed; round++) {
    queueProposal(state, epoch, sender, log.get(round) as HeldRound);
  }
  if (log.have > 0 && epoch.rank !== sender) acknowledgeNow(state, epoch, sender);
}

/** Handles the `ack` timer: sends the marks to every sender that is owed an acknowledgement. */
export function acknowledge(state: MemberState, epoch: Epoch): void {
  for (const [sender, { unackedRounds, isAckUrgent, hasUnackedArrival }] of epoch.inbound.entries()) {
    if (unackedRounds > 0 || isAckUrgent || hasUnackedArrival) sendMarks(state, epoch, sender, /* ask */ 0);
  }
}

/** Sends an ACK. To request a retransmission, `ask` is the last round of the gap. Otherwise it is 0. */
function sendMarks(state: MemberState, epoch: Epoch, sender: number, ask: number): void {
  const inbound = epoch.inbound[sender] as Inbound;
  inbound.unackedRounds = 0;
  inbound.isAckUrgent = false;
  inbound.hasUnackedArrival = false;
  const { marks } = epoch.logs[sender] as SenderLog;
  transmit(state, [addressOf(epoch, sender)], { type: 'ack', view: epoch.view.number, ...marks, ask });
}

/**
 * Handles the `floor` timer: repeats the ACK, with exponential backoff, to senders that have not declared all delivered
 * rounds stable. Otherwise, a lost ACK or STABLE could leave those rounds in memory indefinitely.
 */
export function remind(state: MemberState, epoch: Epoch): void {
  const senders = [...epoch.logs.keys()].filter((sender) => {
    const { floor, delivered } = epoch.logs[sender] as SenderLog;
    return sender !== epoch.rank && floor !== delivered;
  });
  for (const sender of senders) sendMarks(state, epoch, sender, /* ask */ 0);
  epoch.floorAttempts = senders.length > 0 ? Math.min(epoch.floorAttempts + 1, resendDoublingsMax) : 0;
  if (senders.length > 0) state.timers.set('floor', state.now + state.config.resendMs * 2 ** epoch.floorAttempts);
}

/**
 * Starts the `gap` timer if this sender's log has a gap, or clears the record of a gap that has been filled.
 * `log.ahead` counts the rounds that have arrived after a missing one, and `log.firstAhead()` is the first of them.
 */
function watchGap(state: MemberState, epoch: Epoch, sender: number): void {
  const log = epoch.logs[sender] as SenderLog;
  const inbound = epoch.inbound[sender] as Inbound;
  if (log.ahead > 0) {
    inbound.gap ??= { since: state.now, askedCount: 0, isReported: false };
    return arm(state, 'gap', inbound.gap.since + state.config.gapMs);
  }
  if (inbound.gap === undefined) return;
  if (inbound.gap.askedCount > 0) state.counters.gapsFilled++;
  if (inbound.gap.isReported) reportGap(state, epoch, sender, 'filled');
  inbound.gap = undefined;
}

/**
 * Handles the `gap` timer: requests missing rounds when their gap is 1, 2, 4, … times `gapMs` old, and reports a gap to
 * the application when it is `gapReportMs` old.
 */
export function askForGaps(state: MemberState, epoch: Epoch): void {
  const { config, now } = state;
  let wakeAt = Infinity;
  for (const [sender, { gap }] of epoch.inbound.entries()) {
    if (gap === undefined) continue;
    const dueAt = (): Millis => gap.since + config.gapMs * 2 ** gap.askedCount;
    if (dueAt() <= now) {
      gap.askedCount++;
      // Do not ask again while the previous request is still in flight.
      const isAsking = isUnderWay(state, addressOf(epoch, sender), (sent) => sent.type === 'ack' && sent.ask > 0);
      if (!isAsking) sendMarks(state, epoch, sender, (epoch.logs[sender] as SenderLog).firstAhead() - 1);
    }
    if (now - gap.since >= config.gapReportMs && !gap.isReported) {
      gap.isReported = true;
      reportGap(state, epoch, sender, 'open');
    }
    const reportAt = gap.isReported ? Infinity : gap.since + config.gapReportMs;
    wakeAt = Math.min(wakeAt, Math.max(now + 1, Math.min(dueAt(), reportAt)));
  }
  if (wakeAt < Infinity) state.timers.set('gap', wakeAt);
}

/** Reports the gaps that remain when the view ends. The rounds after them are discarded together with the epoch. */
export function dropAhead(state: MemberState, epoch: Epoch): void {
  for (const [sender, log] of epoch.logs.entries()) {
    if (log.ahead === 0) continue;
    state.counters.gapsUnfilled++;
    reportGap(state, epoch, sender, 'unfilled');
  }
}

/** Emits a `gap` event with the range of missing rounds. For a filled gap, the range is just the round `log.have`. */
function reportGap({ effects }: MemberState, { view, logs }: Epoch, rank: number, state: Gap['state']): void {
  const log = logs[rank] as SenderLog;
  const to = log.ahead > 0 ? log.firstAhead() - 1 : log.have;
  const { id: sender } = view.members[rank] as OrderingMember;
  effects.push({ type: 'gap', gap: { view: view.number, sender, state, from: Math.min(log.have + 1, to), to } });
}
