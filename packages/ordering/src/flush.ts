// The "flush": the protocol that moves the group from one view (a numbered list of members) to the next. It ensures
// that members that move on together have delivered the same messages in the old view (virtual synchrony, Birman and
// Joseph 1987). machine.ts starts it when the application sets a view. The first member of the new view is the leader:
//
//   member                                    leader
//   stops delivering     ---- ABLE ----->     (only from a member that offers to use a sequencer)
//                        ---- STATE ---->     waits for all members, and prompts them with REQUEST
//                        <--- PREPARE ---     computes the cut (cut.ts)
//   gets missing rounds from other members (FETCH, REFILL), and stores the cut
//                        ---- READY ---->     waits for all members
//   delivers the cut     <--- INSTALL ---
//   installs the new view
//
// - A "round" is a batch of messages from one sender. The "cut" says how many rounds of each sender the old view,
//   called the "base", delivers. It also names a "donor" for each sender, from which missing rounds are fetched.
// - The new view is the "target", and a "rank" is the index of a member in a view. The view number 0 means "none".
// - `state.epoch` is an object with this member's data for its installed view, or undefined if it has no view. Its
//   `logs` hold the rounds of each sender. A log has the marks floor ≤ delivered ≤ proposed ≤ have, each a round
//   number: all members have delivered the rounds up to `floor`, so these are discarded; this member has delivered
//   those up to `delivered`, proposed a place in the total order up to `proposed`, and received all up to `have`.
// - A "position" is the number of messages that the group has delivered.
// - A member is "fresh" if it does not come from the base. It delivers nothing of the cut.
//
// The flush also decides how the new view achieves total order. If all members send ABLE, PREPARE has `isSequenced`,
// and the first member (the "sequencer") will order all messages. Otherwise, the members agree on each round's place.
//
// INSTALL is sent only when every member has stored the complete cut. So if one member installs the view, all others
// are able to, and a later flush can find this out from the survivors. A member that does not respond blocks the flush
// until the application sets another view, which starts the flush over. PROTOCOL.md has the details.
import type { Address, NodeId } from '@grp/core';
import type { OrderingMember, OrderingView } from './api.ts';
import { addOtherViews, hasMissedView, isBaseAmbiguous, type GivenState } from './merge.ts';
import type { FlushMessage, Message, MessageOf, PrepareMessage, RoundBody, SenderCut } from './messages.ts';
import { holdRound, type HeldRound, type SenderLog } from './orders.ts';
import { fits } from './receiving.ts';
import { isLike, isUnderWay, seemsLost, transmitOnce } from './repeats.ts';
import {
  FlushState,
  paceMembers,
  refuse,
  resendDoublingsMax,
  transmit,
  type Inbound,
  type Epoch,
  type MemberState,
} from './state.ts';
import { sendTerms } from './terms.ts';
import { install } from './views.ts';
import { baseOf, computeCut } from './cut.ts';

/** A REFILL takes no more rounds once it has reached this size. The receiver fetches the rest afterwards. */
const refillBytes = 262_144;

/**
 * Suspends the current view and starts the flush to `target`, which contains this member. Any unfinished flush is
 * abandoned, but a cut that it has stored is kept, because another member may have installed that view.
 */
export function beginFlush(state: MemberState, target: OrderingView): void {
  const { stored, startedAt, target: earlier } = state.flush;
  const ranks = new Map(target.members.map(({ address }, rank) => [address, rank]));
  state.flush = Object.assign(new FlushState(), { target, ranks, stored });
  state.flush.startedAt = earlier === undefined ? state.now : startedAt;
  state.effects.push({ type: 'flush', number: target.number });
  retryFlush(state);
  sendState(state, target);
}

/** Whether this member leads the change to this view. */
function leads({ self }: MemberState, { members }: OrderingView): boolean {
  return members[0]?.id === self.id;
}

/** The addresses of all members except the leader. */
function othersOf({ members }: OrderingView): readonly Address[] {
  return members.slice(1).map(({ address }) => address);
}

/** The leader is waiting for the members that have not responded. Every other member is waiting for the leader. */
export function waitingFor(state: MemberState): readonly NodeId[] {
  const { target } = state.flush;
  return target === undefined ? [] : silentMembers(state, target).map(({ id }) => id);
}

function silentMembers(state: MemberState, target: OrderingView): readonly OrderingMember[] {
  return target.members.filter((_, rank) => (leads(state, target) ? !hasResponded(state.flush, rank) : rank === 0));
}

/** At the leader, whether a member has sent what it waits for now: STATE until there is a cut, and then READY. */
function hasResponded({ cut, states, ready }: FlushState, rank: number): boolean {
  return (cut === undefined ? states : ready).has(rank);
}

/** Like `waitingFor`, but returns addresses and leaves out this member itself. */
function awaitedAddresses(state: MemberState, target: OrderingView): readonly Address[] {
  return silentMembers(state, target).flatMap(({ id, address }) => (id === state.self.id ? [] : [address]));
}

/**
 * Handles the `flush` timer: retransmits whatever has had no response, and restarts the timer. With more than
 * `paceMembers` members, the interval grows in proportion, so that the responses do not flood the leader.
 */
export function retryFlush(state: MemberState): void {
  const { target, stored, prepare } = state.flush;
  if (target === undefined) return;
  state.timers.set('flush', state.now + state.config.flushRetryMs * Math.max(1, target.members.length / paceMembers));
  askAgain(state);
  // On the 1st, 2nd, 4th, … retry, send a summary of the member list and the settings (see terms.ts). If members were
  // given different lists and each believes that it is the leader, no other message would reveal that.
  const retries = state.flush.retryCount++;
  if (Number.isInteger(Math.log2(retries))) sendTerms(state, target, awaitedAddresses(state, target));
  if (stored?.view.number === target.number) sendReady(state, target, stored.position);
  else if (prepare !== undefined) fetchMissing(state, target, prepare);
}

/**
 * At the leader, sends REQUEST, or PREPARE once the cut is known, to the members that have not responded to it.
 * @param only restricts this to one member, whose link was reset
 */
export function askAgain(state: MemberState, only?: Address): void {
  const { target, cut } = state.flush;
  if (target === undefined || !leads(state, target)) return;
  const message: Message = cut ?? { type: 'request', view: target.number };
  const to = othersOf(target)
    .filter((peer, index) => !hasResponded(state.flush, index + 1) && (only === undefined || peer === only))
    .filter((peer) => !isUnderWay(state, peer, isLike(message)));
  transmit(state, to, message);
}

/**
 * Checks that a message belongs to the current flush and that its sender may send it, and dispatches it. `refuse` drops
 * a message, and counts the reason for the statistics.
 */
export function onFlushMessage(state: MemberState, from: Address, message: FlushMessage): void {
  const { flush, epoch } = state;
  const { target } = flush;
  const { type, view } = message;
  // A READY for the view that this member has already installed as leader means that the sender missed INSTALL.
  if (type === 'ready' && epoch?.view.number === view && epoch.rank === 0 && epoch.peers.has(from)) {
    return transmitOnce(state, [from], { type: 'install', view, position: epoch.position });
  }

  if (target === undefined || view !== target.number) return refuse(state, 'other-view');
  const rank = flush.ranks.get(from);
  if (rank === undefined) return refuse(state, 'stranger');
  if (type === 'fetch') return onFetch(state, from, message);
  if (type === 'refill') return onRefill(state, target, rank, message);
  if (type === 'able' || type === 'state' || type === 'ready') return onResponse(state, target, rank, message);
  // Only the leader may send the remaining kinds of message.
  if (rank !== 0) return refuse(state, 'not-coordinator');
  if (type === 'request') onRequest(state, target, from);
  else if (type === 'prepare') onPrepare(state, target, message);
  else onInstall(state, target, message.position);
}

type FlushResponse = MessageOf<'able' | 'state' | 'ready'>;

/** Sends a response to the leader, or handles it directly if this member is the leader. */
function sendToLeader(state: MemberState, response: FlushResponse): void {
  const { target } = state.flush;
  if (target === undefined) return;
  if (leads(state, target)) onResponse(state, target, 0, response);
  else if (response.type === 'ready') transmitOnce(state, awaitedAddresses(state, target), response);
  else transmit(state, awaitedAddresses(state, target), response);
}

function sendReady(state: MemberState, { number: view }: OrderingView, position: number): void {
  sendToLeader(state, { type: 'ready', view, position });
}

/**
 * Answers the leader's REQUEST. The first request is always answered, because the leader drops a STATE that arrives
 * before it knows the new view. Later requests are ignored while a STATE is still in flight.
 */
function onRequest(state: MemberState, target: OrderingView, leader: Address): void {
  if (state.flush.isAsked && isUnderWay(state, leader, ({ type }) => type === 'state')) return;
  state.flush.isAsked = true;
  sendState(state, target);
}

/** Reports to the leader what this member has received in its current view. */
function sendState(state: MemberState, target: OrderingView): void {
  const { number: view } = target;
  if (!leads(state, target)) sendTerms(state, target, awaitedAddresses(state, target));
  const { epoch, order, flush, offersSequencer } = state;
  // In a large group, most members may have sent nothing. To save space, end the list at the last member that has.
  const senderCount = (epoch?.logs.findLastIndex(({ have }) => have > 0) ?? -1) + 1;
  // ABLE must go first, because the leader decides on the sequencer as soon as it has every member's STATE.
  if (offersSequencer) sendToLeader(state, { type: 'able', view });
  sendToLeader(state, {
    type: 'state',
    view,
    base: epoch?.view.number ?? 0,
    stored: flush.stored?.view.number ?? 0,
    // The position at the start of the installed view. A member without a view has none, and reuses the field for a
    // hash that identifies the last view that it was in, or 0 (see merge.ts).
    position: epoch?.position ?? state.lastViewTag,
    storedPosition: flush.stored?.position ?? 0,
    // The logical clock from which places in the total order are proposed. The next view continues from the highest.
    clock: epoch?.total?.clock ?? 0,
    senders: epoch?.logs.slice(0, senderCount).map((log) => log.state(order === 'total')) ?? [],
  });
}

/** Dispatches a response, which only the leader has any use for. */
function onResponse(state: MemberState, target: OrderingView, rank: number, response: FlushResponse): void {
  if (!leads(state, target)) return response.type === 'able' ? undefined : refuse(state, 'not-coordinator');
  if (response.type === 'able') state.flush.sequencerOffers.add(rank);
  else if (response.type === 'state') onState(state, target, rank, response);
  else onReady(state, target, rank, response.position);
}

/** At the leader, records a member's STATE. With the last one, computes the cut and sends PREPARE. */
function onState(state: MemberState, target: OrderingView, rank: number, response: MessageOf<'state'>): void {
  const { sequencerOffers, states, cut } = state.flush;
  const { members } = target;
  if (!isWellFormed(state, response)) return refuse(state, 'state');
  if (cut !== undefined) return;
  states.set(rank, response);
  if (states.size < members.length) return;

  // Sort by rank, so that the cut does not depend on the order in which the states arrived.
  const reports = [...states]
    .map(([memberRank, reported]) => ({ rank: memberRank, state: reported }))
    .toSorted((a, b) => a.rank - b.rank);
  const computed = decideCut(state, target, reports);
  const prepare = sequencerOffers.size === members.length ? { ...computed, isSequenced: true } : computed;
  state.flush.cut = prepare;
  transmit(state, othersOf(target), prepare);
  onPrepare(state, target, prepare);
}

/** At the leader, records that a member has stored the cut. With the last one, sends INSTALL. */
function onReady(state: MemberState, target: OrderingView, rank: number, reportedPosition: number): void {
  const { flush } = state;
  if (flush.cut === undefined) return refuse(state, 'ready-early');
  flush.ready.set(rank, reportedPosition);
  if (flush.ready.size < target.members.length || flush.hasSentInstall) return;

  // Fresh members have reported the position 0, and learn the real one from INSTALL.
  flush.hasSentInstall = true;
  const position = Math.max(...flush.ready.values());
  transmit(state, othersOf(target), { type: 'install', view: target.number, position });
  onInstall(state, target, position);
}

/**
 * Computes the cut from the members' STATE messages. If two different views have the number of the base, neither
 * continues, and all members start afresh. The cut also lists the other views that members come from, so that those
 * from the base can tell whether they have missed messages (merge.ts).
 */
function decideCut(state: MemberState, target: OrderingView, reports: readonly GivenState[]): PrepareMessage {
  const counted = isBaseAmbiguous(state, target, reports, baseOf(reports)) ? [] : reports;
  return addOtherViews(state, target, reports, computeCut(target.number, counted, state.order === 'total'));
}

/**
 * Checks that a STATE has the right number of keys, which are places in the total order: one for each round from
 * `floor + 1` to `proposed`. In the other orders, it must have none.
 */
function isWellFormed({ order }: MemberState, { senders }: MessageOf<'state'>): boolean {
  return senders.every(({ keys, proposed, floor }) => keys.length === (order === 'total' ? proposed - floor : 0));
}

/** Accepts the leader's cut and starts to complete it. If the cut is already stored, just repeats READY. */
function onPrepare(state: MemberState, target: OrderingView, message: PrepareMessage): void {
  const { flush } = state;
  const { stored } = flush;
  if (stored?.view.number === target.number) return sendReady(state, target, stored.position);
  if (flush.prepare !== undefined) return;
  // The base may be a view whose cut this member stored in an earlier flush, without getting INSTALL. Install that view
  // first, so that the new cut can end it.
  if (stored !== undefined && message.base === stored.view.number) {
    flush.stored = undefined;
    install(state, stored, stored.isFresh ? message.position : stored.position);
  }
  if (!isPlausibleCut(state, target, message)) return refuse(state, 'cut');
  flush.prepare = message;
  // If the cut lists a view that this member was not in, the new view is reported to the application as `isMerged`.
  state.hasMissedView ||= hasMissedView(state, message);
  fetchMissing(state, target, message);
}

/** Stands in for a sender that the cut does not list, because no member has any of its rounds. */
const noCut: SenderCut = { count: 0, donor: 0, firstKey: 1, keys: [] };

/**
 * Checks that this member can carry out the cut. A fresh member has nothing to check, and all members are fresh if
 * there is no base (`base === 0`).
 *
 * For each sender, the cut's `count` must include every round that was delivered here, because a delivery cannot be
 * undone. If `count` is exactly what this member has, that is all. Otherwise it may have to fetch rounds, so the donor
 * must be a member. The rounds must also fit into the log, which keeps at most `holdBackRoundsMax` rounds above `floor`
 * in order to bound its memory.
 */
function isPlausibleCut(
  { epoch, config }: MemberState,
  { members }: OrderingView,
  { base, senders }: PrepareMessage,
): boolean {
  if (base === 0 || epoch?.view.number !== base) return true;
  if (senders.length > epoch.logs.length) return false;
  return epoch.logs.every(({ have, delivered, floor }, sender) => {
    const { count, donor } = senders[sender] ?? noCut;
    return (
      count >= delivered && (count === have || (count <= floor + config.holdBackRoundsMax && donor < members.length))
    );
  });
}

/**
 * Requests the rounds of the cut that this member lacks. If it lacks none, stores the cut and sends READY.
 * @param only restricts the requests to the rounds of the sender with this rank
 */
function fetchMissing(state: MemberState, target: OrderingView, prepare: PrepareMessage, only?: number): void {
  // A member that does not come from the base has nothing to fetch or to deliver. It starts afresh in the new view.
  const epoch = state.epoch?.view.number === prepare.base ? state.epoch : undefined;
  const { number: view, members } = target;
  const { base } = prepare;
  let isComplete = true;
  for (const [sender, log] of epoch?.logs.entries() ?? []) {
    const { count: to, donor } = prepare.senders[sender] ?? noCut;
    refillFromLate(state, epoch as Epoch, sender, to);
    if (log.have >= to) continue;
    isComplete = false;
    if (only !== undefined && only !== sender) continue;
    const { address } = members[donor] as OrderingMember;
    if (checkFetchDue(state, address, sender)) {
      transmit(state, [address], { type: 'fetch', view, base, sender, from: log.have + 1, to });
    }
  }
  if (!isComplete) return;

  // Store the cut, together with its `plan`: the rounds that are still to be delivered, in delivery order.
  const plan = epoch?.rule.plan(prepare.senders) ?? [];
  const isFresh = epoch === undefined;
  const position = isFresh ? 0 : plan.reduce((sum, { payloads }) => sum + payloads.length, state.position);
  state.flush.stored = { view: target, prepare, plan, position, isFresh };
  sendReady(state, target, position);
}

/**
 * Takes a sender's missing rounds, up to round `to`, from the DATA messages that arrived after the flush began. These
 * were set aside by `keepLate` in receiving.ts.
 */
function refillFromLate(state: MemberState, epoch: Epoch, sender: number, to: number): void {
  const log = epoch.logs[sender] as SenderLog;
  const { lateRounds: late } = epoch.inbound[sender] as Inbound;
  for (let round = late.get(log.have + 1); round !== undefined && round.round <= to; round = late.get(log.have + 1)) {
    late.delete(round.round);
    refill(state, epoch, sender, log, round);
  }
}

/**
 * Returns whether to send a FETCH for this sender's rounds now, and records the attempt. The first FETCH is sent
 * immediately. Responses are large, so retries back off: they are sent when the request has seemed lost for the 1st,
 * 2nd, 4th, 8th and 16th time, and every 16th time after that.
 */
function checkFetchDue(state: MemberState, donor: Address, sender: number): boolean {
  const { fetches } = state.flush;
  const last = fetches.get(sender);
  if (last === undefined) {
    fetches.set(sender, { wait: {}, misses: 0 });
    return true;
  }

  if (!seemsLost(state, donor, last.wait, ({ type }) => type === 'fetch')) return false;
  last.misses++;
  return Number.isInteger(Math.log2(last.misses)) || last.misses % 2 ** resendDoublingsMax === 0;
}

/** At a donor, responds to FETCH with the requested rounds that it has, up to about `refillBytes`. */
function onFetch(state: MemberState, from: Address, { view, base, sender, from: first, to }: MessageOf<'fetch'>): void {
  const log = state.epoch?.view.number === base ? state.epoch.logs[sender] : undefined;
  // The peer will ask again, and this member may have the rounds by then.
  if (log === undefined) return refuse(state, 'fetch');

  // Do not respond while requested rounds are still in flight to the peer, in a REFILL or as the original DATA.
  const hasRounds = (sent: Message): boolean =>
    sent.type === 'refill'
      ? sent.view === view && sent.sender === sender && sent.rounds.some(({ round }) => round >= first)
      : sent.type === 'data' && sent.view === base && sender === state.epoch?.rank && sent.round >= first;
  if (isUnderWay(state, from, hasRounds)) return;

  const rounds: RoundBody[] = [];
  let bytes = 0;
  for (let at = Math.max(first, log.floor + 1); at <= Math.min(to, log.have) && bytes < refillBytes; at++) {
    const held = log.get(at) as HeldRound;
    rounds.push(held);
    bytes += held.bytes;
  }
  transmit(state, [from], { type: 'refill', view, base, sender, rounds });
}

/**
 * Keeps a REFILL for which the link had no room, so that `refillAgain` can send it. Waiting for the next FETCH would
 * not be enough: a large REFILL may fit only into an empty queue, and the queue might hold a retransmitted READY every
 * time a FETCH arrives.
 */
export function onRefillRefused({ flush }: MemberState, peer: Address, message: MessageOf<'refill'>): void {
  if (message.view === flush.target?.number) flush.refusedRefills.set(peer, message);
}

/** Sends the REFILL that the link to this peer had refused, if any, now that the link has room again. */
export function refillAgain(state: MemberState, peer: Address): void {
  const message = state.flush.refusedRefills.get(peer);
  state.flush.refusedRefills.delete(peer);
  if (message !== undefined) transmit(state, [peer], message);
}

/** Adds the rounds that the donor has sent. If that was progress, fetches the next ones or completes the cut. */
function onRefill(state: MemberState, target: OrderingView, rank: number, message: MessageOf<'refill'>): void {
  const { epoch, flush } = state;
  const { base, sender, rounds } = message;
  const { prepare } = flush;
  const log = epoch?.view.number === base && prepare?.base === base ? epoch.logs[sender] : undefined;
  const cut = prepare?.senders[sender];
  if (epoch === undefined || prepare === undefined || log === undefined || cut?.donor !== rank) {
    return refuse(state, 'refill');
  }
  const before = log.have;
  for (const round of rounds) if (round.round <= cut.count) refill(state, epoch, sender, log, round);
  if (log.have === before || flush.stored?.view.number === target.number) return;

  flush.fetches.delete(sender);
  fetchMissing(state, target, prepare, sender);
}

/** Adds one round to its sender's log, without proposing a key for it or acknowledging it. */
function refill(state: MemberState, epoch: Epoch, sender: number, log: SenderLog, round: RoundBody): void {
  // A round's `vector` is its ordering data, such as a vector clock. It must have the form that this view uses.
  if (!fits(epoch, round)) return refuse(state, 'vector');
  log.insert(holdRound(round, sender));
  // Move `have` forward. This stops at a gap, or at a round whose message numbers do not continue the previous round's.
  while (log.have < round.round) {
    const next = log.advance();
    if (next === 'misnumbered') return refuse(state, 'sequence');
    if (next === undefined) return;
  }
}

/** Ends the flush, and installs the view of the stored cut. Only a fresh member needs the leader's `position`. */
function onInstall(state: MemberState, target: OrderingView, position: number): void {
  const { stored, startedAt } = state.flush;
  if (stored?.view.number !== target.number) return refuse(state, 'install-early');
  endFlush(state);
  state.counters.flushes++;
  state.counters.lastFlushMs = state.now - startedAt;
  install(state, stored, stored.isFresh ? position : stored.position);
}

export function endFlush(state: MemberState): void {
  state.flush = new FlushState();
  state.timers.delete('flush');
}
