import type { Address } from '@grp/core';
import type { Delivery, OrderingMember } from './api.ts';
import { forgetJoiners, isDuplicate, rememberUnstable } from './duplicates.ts';
import { recordInstalled } from './merge.ts';
import type { OrderMessage } from './messages.ts';
import { roundBytes, type HeldRound } from './orders.ts';
import * as receiving from './receiving.ts';
import * as sending from './sending.ts';
import {
  onDeliveredBy,
  onOwnDelivered,
  onSubmit,
  putBack,
  runsOf,
  settleOwn,
  submitWaiting,
  tellSenders,
  type Run,
} from './sequencer.ts';
import { Epoch, refuse, type MemberState, type StoredCut } from './state.ts';

// How views begin and end, and what happens in them.

/** Ends the last view with this cut, and starts the next one. */
export function install(state: MemberState, { view, prepare, plan, isFresh }: StoredCut, position: number): void {
  if (isFresh) loseOwn(state);
  else if (state.epoch !== undefined) finish(state, state.epoch, plan, view.members);
  const { unknownCount } = state;
  const merged = state.hasMissedView && !isFresh ? { isMerged: true } : {};
  state.unknownCount = 0;
  state.hasMissedView = false;
  recordInstalled(state, view);
  state.position = position;
  state.epoch = new Epoch(state, view, prepare);
  state.effects.push({ type: 'install', installed: { view, position, isFresh, unknownCount, ...merged } });
  if (state.flush.target !== undefined) return;
  const { early } = state;
  dropEarly(state);
  for (const { from, message } of early) receiveOrdered(state, from, message);
}

/**
 * The sequence of the last own message that needs no further acknowledgement. The own delivery proves nothing: in FIFO
 * order, a member without a network still delivers to itself. Messages of earlier views were in a cut, or were reported.
 */
export function lastSettled({ epoch, lastSequence, outbox }: MemberState): number {
  if (epoch?.submissions !== undefined) return epoch.submissions.settled;
  const oldest = epoch?.own.get(epoch.stable + 1);
  return oldest === undefined ? lastSequence - outbox.length : oldest.firstSequence - 1;
}

/** The only source of the effect `settled`. While this member is excluded, nothing is settled. */
export function reportSettled(state: MemberState): void {
  const sequence = lastSettled(state);
  if (state.epoch === undefined || sequence <= state.reportedSettled) return;
  state.reportedSettled = sequence;
  state.effects.push({ type: 'settled', sequence });
}

/** The group continues without this member. Each own message is now either acknowledged by all members, or reported. */
export function loseOwn(state: MemberState): void {
  const { epoch, lastSequence } = state;
  if (epoch === undefined) return;

  reportSettled(state);
  const settled = lastSettled(state);
  if (settled < lastSequence) state.effects.push({ type: 'unsettled', from: settled + 1, to: lastSequence });
  state.unknownCount += lastSequence - settled;
  state.outbox = [];
  state.outboxBytes = 0;
  rememberUnstable(state, epoch, [state.self]);
}

export function dropEarly(state: MemberState): void {
  state.early = [];
  state.earlyBytes = 0;
}

// Delivers the rest of the last view, and drops rounds that nobody can deliver.
function finish(state: MemberState, epoch: Epoch, plan: readonly HeldRound[], next: readonly OrderingMember[]): void {
  receiving.dropAhead(state, epoch);
  const held = epoch.logs.reduce((sum, log) => sum + log.heldBack().rounds, 0);
  state.counters.droppedRounds += held - plan.length;
  for (const round of plan) deliver(state, epoch, round);
  putBack(state, epoch);

  rememberUnstable(state, epoch, next, plan);
  forgetJoiners(state, epoch, next);
}

/** Handles a message of this view, or keeps it for the next one. */
export function receiveOrdered(state: MemberState, from: Address, message: OrderMessage): void {
  const { epoch, flush } = state;
  if (flush.stored?.view.number === message.view) return keepEarly(state, from, message);
  if (epoch?.view.number !== message.view) return refuse(state, message.view < state.lastView ? 'stale' : 'other-view');
  const peer = epoch.peers.get(from);
  if (flush.target !== undefined) {
    if (peer !== undefined && message.type === 'data') receiving.keepLate(state, epoch, peer.rank, message);
    return refuse(state, 'stale');
  }
  if (peer === undefined) return refuse(state, 'stranger');
  const { rank } = peer;
  switch (message.type) {
    case 'data':
      return receiving.onData(state, epoch, rank, message);
    case 'submit':
      return onSubmit(state, epoch, rank, message);
    case 'delivered':
      return onDeliveredBy(epoch, rank, message.round);
    case 'final':
      return receiving.onFinal(state, epoch, rank, message);
    case 'stable':
      return receiving.onStable(epoch, rank, message.stable);
    case 'propose':
      sending.onMarks(state, epoch, peer, message);
      return sending.onProposal(state, epoch, rank, message);
    case 'ack':
      sending.onMarks(state, epoch, peer, message);
      if (message.ask > 0) sending.onAsk(state, epoch, peer);
  }
}

function keepEarly(state: MemberState, from: Address, message: OrderMessage): void {
  const { earlyMessagesMax, holdBackBytesMax } = state.config;
  const bytes = 'payloads' in message ? roundBytes(message.payloads) : 0;
  if (!state.flush.ranks.has(from)) return refuse(state, 'stranger');
  if (state.early.length >= earlyMessagesMax || state.earlyBytes + bytes > holdBackBytesMax) {
    return refuse(state, 'early-full');
  }
  state.early.push({ from, message });
  state.earlyBytes += bytes;
}

/** Delivers rounds, then sends own ones, which may be delivered at once, until there is nothing left to do. */
export function settle(state: MemberState): void {
  const { epoch, counters } = state;
  if (epoch === undefined || state.flush.target !== undefined) return;
  sending.catchUp(state, epoch);
  do {
    sending.decide(state, epoch);
    for (let round = epoch.rule.next(); round !== undefined; round = epoch.rule.next()) {
      epoch.held--;
      deliver(state, epoch, round);
      receiving.onDelivered(state, epoch, round.sender);
    }
    sending.settleRounds(state, epoch);
    submitWaiting(state, epoch);
  } while (sending.sendRounds(state, epoch));
  settleOwn(epoch);
  tellSenders(state, epoch);
  receiving.flushProposals(state, epoch);
  if (epoch.held > counters.heldRoundsMax) counters.heldRoundsMax = epoch.held;
}

function deliver(state: MemberState, epoch: Epoch, held: HeldRound): void {
  const { round, sender, firstSequence, payloads } = held;
  if (!epoch.isSequenced) return deliverRun(state, epoch, { rank: sender, first: firstSequence, payloads });
  for (const run of runsOf(held)) {
    deliverRun(state, epoch, run);
    epoch.submissions?.lastRounds.set(run.rank, round);
    if (run.rank === epoch.rank) onOwnDelivered(state, epoch, run.first + run.payloads.length - 1, round);
  }
}

/** Neighbouring deliveries become one effect. */
function deliverRun(state: MemberState, { view }: Epoch, { rank, first, payloads }: Run): void {
  const { effects, counters } = state;
  const { id: sender } = view.members[rank] as OrderingMember;
  const mayRepeat = state.deliveredApart.has(sender);
  let last = effects.at(-1);
  if (last?.type !== 'deliver') effects.push((last = { type: 'deliver', deliveries: [] }));
  let deliveries = last.deliveries as Delivery[];

  let sequence = first;
  for (const payload of payloads) {
    const delivery = { view: view.number, sender, sequence: sequence++, position: ++state.position, payload };
    if (mayRepeat && isDuplicate(state, delivery)) {
      deliveries = [];
      effects.push({ type: 'deliver', deliveries, skipped: delivery });
    } else {
      deliveries.push(delivery);
      counters.delivered++;
    }
  }
}
