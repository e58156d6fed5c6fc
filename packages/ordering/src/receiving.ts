import type { Millis } from '@grp/core';
import type { Gap, OrderingMember } from './api.ts';
import { compareKeys, greaterKey, noKey, type MessageOf, type RoundBody } from './messages.ts';
import { CausalOrder, holdRound, roundBytes, type HeldRound, type SenderLog } from './orders.ts';
import { isUnderWay } from './repeats.ts';
import { areSenders } from './sequencer.ts';
import { arm, refuse, resendDoublingsMax, transmit, type Debt, type Epoch, type MemberState } from './state.ts';

// The receiving side of a view: checks messages, requests missing rounds, proposes numbers and acknowledges.

/** How often the requests for a gap double `gapMs` at most. */
const gapDoublingsMax = 16;

export function onData(state: MemberState, epoch: Epoch, sender: number, data: MessageOf<'data'>): void {
  const log = epoch.logs[sender] as SenderLog;
  log.raiseFloor(data.stable);
  const reason = problemOf(state, epoch, sender, data);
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

/** Keeps a round that arrives after the flush has begun, so that this member need not fetch it. */
export function keepLate(state: MemberState, epoch: Epoch, sender: number, data: MessageOf<'data'>): void {
  const debt = epoch.debts[sender] as Debt;
  const bytes = debt.lateBytes + roundBytes(data.payloads);
  const hasRoom = bytes + (epoch.logs[sender] as SenderLog).bytes <= state.config.holdBackBytesMax;
  if (!hasRoom || debt.late.has(data.round) || problemOf(state, epoch, sender, data) !== undefined) return;
  debt.late.set(data.round, data);
  debt.lateBytes = bytes;
}

export function onStable({ logs, submissions }: Epoch, sender: number, stable: number): void {
  const log = logs[sender] as SenderLog;
  log.raiseFloor(stable);
  // The last mark of a sequencer can name a round that arrives in the same step, and is not delivered yet.
  if (submissions !== undefined) submissions.stable = Math.max(submissions.stable, Math.min(stable, log.have));
}

function problemOf({ config }: MemberState, epoch: Epoch, sender: number, data: MessageOf<'data'>): string | undefined {
  const { total, logs, isSequenced } = epoch;
  const log = logs[sender] as SenderLog;
  const { round, counter, payloads } = data;
  if (payloads.some(({ length }) => length > config.payloadBytesMax)) return 'payload-too-large';
  if (!fits(epoch, data)) return 'vector';
  if (isSequenced && sender !== 0) return 'not-sequencer';
  if ((total === undefined) !== (counter === 0)) return 'order';
  if (total !== undefined && counter > total.clock + config.clockLeapMax) return 'data-leaps';
  if (round > log.floor + config.holdBackRoundsMax) return 'beyond-window';
  if (round > log.have && log.bytes + roundBytes(payloads) > config.holdBackBytesMax) return 'hold-back-full';
  return undefined;
}

/** Whether the vector of a round fits this view. */
export function fits({ isSequenced, logs, rule }: Epoch, { vector, payloads }: RoundBody): boolean {
  if (isSequenced) return areSenders(vector, logs.length, payloads.length);
  return vector.length === (rule instanceof CausalOrder ? logs.length : 0);
}

function accept(state: MemberState, epoch: Epoch, sender: number, round: HeldRound): void {
  const { rule, total, isPair } = epoch;
  rule.accept(round);
  const debt = epoch.debts[sender] as Debt;
  if (total === undefined) {
    debt.hasNews = true;
    return arm(state, 'ack', state.now + epoch.ackDelayMs);
  }

  offer(state, epoch, sender, round);
  if (isPair) debt.early.set(round.round, greaterKey({ counter: round.counter, proposer: sender }, round.key));
  decide(state, epoch, sender);
}

/** Keeps a proposal until the end of the step. */
function offer(state: MemberState, epoch: Epoch, sender: number, { round, proposal }: HeldRound): void {
  const debt = epoch.debts[sender] as Debt;
  if (debt.proposed !== undefined && debt.proposed.round + debt.proposed.counters.length !== round) {
    propose(state, epoch, sender);
  }
  if (debt.proposed === undefined) {
    debt.proposed = { round, counters: [proposal] };
    epoch.proposedTo.push(sender);
  } else debt.proposed.counters.push(proposal);
}

function propose(state: MemberState, epoch: Epoch, sender: number): void {
  const debt = epoch.debts[sender] as Debt;
  const { proposed } = debt;
  if (proposed === undefined) return;
  debt.proposed = undefined;
  debt.unackedRounds = 0;
  const { marks } = epoch.logs[sender] as SenderLog;
  transmit(state, [addressOf(epoch, sender)], { type: 'propose', view: epoch.view.number, ...marks, ...proposed });
}

function addressOf({ view }: Epoch, rank: number): OrderingMember['address'] {
  return (view.members[rank] as OrderingMember).address;
}

/** At the end of a step, sends each sender all proposals for its rounds, with the marks. */
export function flushProposals(state: MemberState, epoch: Epoch): void {
  if (epoch.proposedTo.length === 0) return;
  const senders = epoch.proposedTo.toSorted((one, other) => one - other);
  epoch.proposedTo = [];
  for (const sender of senders) propose(state, epoch, sender);
}

// A duplicate means that the sender does not know that the round has arrived. Sends it the same proposal or the marks
// again.
function onDuplicate(state: MemberState, epoch: Epoch, sender: number, round: number): void {
  const { total, isPair, logs } = epoch;
  const log = logs[sender] as SenderLog;
  const held = log.get(round);
  const isWanted = isPair || round > log.decided;
  if (total !== undefined && held !== undefined && isWanted && round <= log.proposed) {
    return offer(state, epoch, sender, held);
  }
  acknowledgeNow(state, epoch, sender);
}

/** Sends the marks to this sender at once. */
function acknowledgeNow(state: MemberState, epoch: Epoch, sender: number): void {
  (epoch.debts[sender] as Debt).unackedRounds = Infinity;
  state.timers.set('ack', state.now);
}

export function onFinal(state: MemberState, epoch: Epoch, sender: number, message: MessageOf<'final'>): void {
  const log = epoch.logs[sender] as SenderLog;
  const { early } = epoch.debts[sender] as Debt;
  const { total, view } = epoch;
  const { clockLeapMax, holdBackRoundsMax } = state.config;
  if (total === undefined) return refuse(state, 'final-without-total');
  let isRepeated = false;
  for (const [index, key] of message.keys.entries()) {
    const at = message.round + index;
    if (at <= log.decided) isRepeated = true; // the sender has missed the mark
    else if (key.proposer >= view.members.length) refuse(state, 'final-proposer');
    else if (key.counter > total.clock + clockLeapMax) refuse(state, 'final-leaps');
    else if (at > log.floor + holdBackRoundsMax) refuse(state, 'beyond-window');
    else if (!early.has(at)) early.set(at, key);
  }
  decide(state, epoch, sender);
  log.raiseFloor(message.stable);
  if (isRepeated) acknowledgeNow(state, epoch, sender);
}

function decide(state: MemberState, { logs, debts, total }: Epoch, sender: number): void {
  const log = logs[sender] as SenderLog;
  const debt = debts[sender] as Debt;
  while (log.decided < log.proposed) {
    const round = log.decided + 1;
    const key = debt.early.get(round);
    if (key === undefined) return;
    debt.early.delete(round);
    // An agreed number is at least as great as the proposal of this member, and greater than the sender's last one.
    const isTooLow = compareKeys(key, log.get(round)?.key ?? noKey) < 0 || compareKeys(key, debt.lastKey) <= 0;
    if (isTooLow) return refuse(state, 'final-too-low');
    debt.lastKey = key;
    total?.decide(sender, key);
  }
}

/** A round of this sender was delivered, so the next marks tell it. */
export function onDelivered(state: MemberState, epoch: Epoch, sender: number): void {
  if (sender === epoch.rank) return;
  const debt = epoch.debts[sender] as Debt;
  debt.unackedRounds++;
  if (debt.unackedRounds >= epoch.ackRounds) state.timers.set('ack', state.now);
  else arm(state, 'ack', state.now + epoch.ackDelayMs);
  arm(state, 'floor', state.now + state.config.resendMs);
}

/** The link to this sender may have lost proposals or marks, so they are sent again. */
export function resend(state: MemberState, epoch: Epoch, sender: number): void {
  const log = epoch.logs[sender] as SenderLog;
  for (let round = log.decided + 1; round <= log.proposed; round++) {
    offer(state, epoch, sender, log.get(round) as HeldRound);
  }
  if (log.have > 0 && epoch.rank !== sender) acknowledgeNow(state, epoch, sender);
}

/** The `ack` timer. */
export function acknowledge(state: MemberState, epoch: Epoch): void {
  for (const [sender, { unackedRounds, hasNews }] of epoch.debts.entries()) {
    if (unackedRounds > 0 || hasNews) sendMarks(state, epoch, sender, 0);
  }
}

function sendMarks(state: MemberState, epoch: Epoch, sender: number, ask: number): void {
  const debt = epoch.debts[sender] as Debt;
  debt.unackedRounds = 0;
  debt.hasNews = false;
  const { marks } = epoch.logs[sender] as SenderLog;
  transmit(state, [addressOf(epoch, sender)], { type: 'ack', view: epoch.view.number, ...marks, ask });
}

/** The `floor` timer: tells senders again what was delivered here, if they have not confirmed that it is stable. */
export function remind(state: MemberState, epoch: Epoch): void {
  const kept = [...epoch.logs.keys()].filter((sender) => {
    const { floor, delivered } = epoch.logs[sender] as SenderLog;
    return sender !== epoch.rank && floor !== delivered;
  });
  for (const sender of kept) sendMarks(state, epoch, sender, 0);
  epoch.floorAttempts = kept.length > 0 ? Math.min(epoch.floorAttempts + 1, resendDoublingsMax) : 0;
  if (kept.length > 0) state.timers.set('floor', state.now + state.config.resendMs * 2 ** epoch.floorAttempts);
}

function watchGap(state: MemberState, epoch: Epoch, sender: number): void {
  const log = epoch.logs[sender] as SenderLog;
  const debt = epoch.debts[sender] as Debt;
  if (log.ahead > 0) {
    debt.gapSince ??= state.now;
    return arm(state, 'gap', debt.gapSince + state.config.gapMs);
  }
  if (debt.gapSince === undefined) return;
  if (debt.askedCount > 0) state.counters.gapsFilled++;
  if (debt.isReported) reportGap(state, epoch, sender, 'filled');
  debt.gapSince = undefined;
  debt.askedCount = 0;
  debt.isReported = false;
}

/** The `gap` timer: requests missing rounds, with growing delays. */
export function askForGaps(state: MemberState, epoch: Epoch): void {
  const { config, now } = state;
  let next = Infinity;
  for (const [sender, debt] of epoch.debts.entries()) {
    const { gapSince } = debt;
    if (gapSince === undefined) continue;
    const dueAt = (): Millis => gapSince + config.gapMs * 2 ** debt.askedCount;
    if (dueAt() <= now) {
      debt.askedCount = Math.min(debt.askedCount + 1, gapDoublingsMax);
      const isAsking = isUnderWay(state, addressOf(epoch, sender), (sent) => sent.type === 'ack' && sent.ask > 0);
      if (!isAsking) sendMarks(state, epoch, sender, (epoch.logs[sender] as SenderLog).firstAhead() - 1);
    }
    if (now - gapSince >= config.gapReportMs && !debt.isReported) {
      debt.isReported = true;
      reportGap(state, epoch, sender, 'open');
    }
    const reportAt = debt.isReported ? Infinity : gapSince + config.gapReportMs;
    next = Math.min(next, Math.max(now + 1, Math.min(dueAt(), reportAt)));
  }
  if (next < Infinity) state.timers.set('gap', next);
}

/** Reports rounds behind a gap that no member can fill any more. They are dropped. */
export function dropAhead(state: MemberState, epoch: Epoch): void {
  for (const [sender, log] of epoch.logs.entries()) {
    if (log.ahead === 0) continue;
    state.counters.gapsUnfilled++;
    reportGap(state, epoch, sender, 'unfilled');
  }
}

function reportGap({ effects }: MemberState, { view, logs }: Epoch, rank: number, state: Gap['state']): void {
  const log = logs[rank] as SenderLog;
  const to = log.ahead > 0 ? log.firstAhead() - 1 : log.have;
  const { id: sender } = view.members[rank] as OrderingMember;
  effects.push({ type: 'gap', gap: { view: view.number, sender, state, from: Math.min(log.have + 1, to), to } });
}
