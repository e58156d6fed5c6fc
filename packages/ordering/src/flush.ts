import type { Address, NodeId } from '@grp/core';
import type { OrderingMember, OrderingView } from './api.ts';
import { addOtherViews, fallbackCut, hasMissedView, isBaseAmbiguous, type GivenState } from './merge.ts';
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
  type Debt,
  type Epoch,
  type MemberState,
} from './state.ts';
import { sendTerms } from './terms.ts';
import { install } from './views.ts';
import { baseOf, computeCut } from './cut.ts';

// The change to the next view. Its first member leads three steps. It collects the states of all members. It sends the cut, and
// members fetch missing messages from each other. When all members have everything, it tells them to install the view. So a
// member that installs a view knows that all others can, and a later flush learns this from any survivor. A member that does
// not respond blocks this view. A later view without that member starts again.

/** How many bytes of missing rounds are requested at a time. */
const refillBytes = 262_144;

/** Stops the last view, and starts the flush to `target`, which contains this member. */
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

function othersOf({ members }: OrderingView): readonly Address[] {
  return members.slice(1).map(({ address }) => address);
}

/** The members that have not responded yet. */
export function waitingFor(state: MemberState): readonly NodeId[] {
  const { target } = state.flush;
  return target === undefined ? [] : silentMembers(state, target).map(({ id }) => id);
}

function silentMembers(state: MemberState, target: OrderingView): readonly OrderingMember[] {
  const { cut, states, ready } = state.flush;
  const heard = cut === undefined ? states : ready;
  return target.members.filter((_, rank) => (leads(state, target) ? !heard.has(rank) : rank === 0));
}

function awaited(state: MemberState, target: OrderingView): readonly Address[] {
  return silentMembers(state, target).flatMap(({ id, address }) => (id === state.self.id ? [] : [address]));
}

/** The `flush` timer: repeats messages that have no response. */
export function retryFlush(state: MemberState): void {
  const { target, stored, prepare } = state.flush;
  if (target === undefined) return;
  state.timers.set('flush', state.now + state.config.flushRetryMs * Math.max(1, target.members.length / paceMembers));
  askAgain(state);
  // Sends the terms after 1, 2, 4, … retries. If members disagree about the view and each takes itself for the leader,
  // no other message would show that.
  if (Number.isInteger(Math.log2(state.flush.retryCount++))) sendTerms(state, target, awaited(state, target));
  if (stored?.view.number === target.number) sendReady(state, target, stored.position);
  else if (prepare !== undefined) fetchMissing(state, target, prepare);
}

/**
 * The leader repeats its request to the members that have not responded. With `only`, just to that one, whose link was
 * reset.
 */
export function askAgain(state: MemberState, only?: Address): void {
  const { target, cut, states, ready } = state.flush;
  if (target === undefined || !leads(state, target)) return;
  const heard = cut === undefined ? states : ready;
  const message: Message = cut ?? { type: 'request', view: target.number };
  const to = othersOf(target)
    .filter((peer, index) => !heard.has(index + 1) && (only ?? peer) === peer)
    .filter((peer) => !isUnderWay(state, peer, isLike(message)));
  transmit(state, to, message);

  const fallback = fallbackCut(state);
  if (fallback !== undefined) transmit(state, to, fallback);
}

export function onFlushMessage(state: MemberState, from: Address, message: FlushMessage): void {
  const { flush, epoch } = state;
  const { target } = flush;
  const { type, view } = message;
  // A member has missed that the view was installed, perhaps long ago.
  if (type === 'ready' && epoch?.view.number === view && epoch.rank === 0 && epoch.peers.has(from)) {
    return transmitOnce(state, [from], { type: 'install', view, position: epoch.position });
  }
  if (target === undefined || view !== target.number) return refuse(state, 'other-view');
  const rank = flush.ranks.get(from);
  if (rank === undefined) return refuse(state, 'stranger');
  if (type === 'fetch') return onFetch(state, from, message);
  if (type === 'refill') return onRefill(state, target, rank, message);
  if (type === 'able' || type === 'state' || type === 'ready') return onResponse(state, target, rank, message);
  if (rank !== 0) return refuse(state, 'not-coordinator');
  if (type === 'request') onRequest(state, target, from);
  else if (type === 'prepare') onPrepare(state, target, message);
  else onInstall(state, target, message.position);
}

type FlushResponse = MessageOf<'able' | 'state' | 'ready'>;

function sendToLeader(state: MemberState, response: FlushResponse): void {
  const { target } = state.flush;
  if (target === undefined) return;
  if (leads(state, target)) onResponse(state, target, 0, response);
  else if (response.type === 'ready') transmitOnce(state, awaited(state, target), response);
  else transmit(state, awaited(state, target), response);
}

function sendReady(state: MemberState, { number: view }: OrderingView, position: number): void {
  sendToLeader(state, { type: 'ready', view, position });
}

/**
 * The leader drops a state that arrives before it has the view, so its first request always gets a response. Further ones
 * get none while that is under way.
 */
function onRequest(state: MemberState, target: OrderingView, leader: Address): void {
  if (state.flush.isAsked && isUnderWay(state, leader, ({ type }) => type === 'state')) return;
  state.flush.isAsked = true;
  sendState(state, target);
}

function sendState(state: MemberState, target: OrderingView): void {
  const { number: view } = target;
  if (!leads(state, target)) sendTerms(state, target, awaited(state, target));
  const { epoch, order, flush, isAble } = state;
  // In a large group, most members have sent nothing, so the list ends at the last sender.
  const heard = (epoch?.logs.findLastIndex(({ have }) => have > 0) ?? -1) + 1;
  if (isAble) sendToLeader(state, { type: 'able', view });
  sendToLeader(state, {
    type: 'state',
    view,
    base: epoch?.view.number ?? 0,
    stored: flush.stored?.view.number ?? 0,
    position: epoch?.position ?? state.lastViewTag,
    storedPosition: flush.stored?.position ?? 0,
    clock: epoch?.total?.clock ?? 0,
    senders: epoch?.logs.slice(0, heard).map((log) => log.state(order === 'total')) ?? [],
  });
}

/** The leader counts the responses. After the last state it sends the cut, and after the last `ready` all install the view. */
function onResponse(state: MemberState, target: OrderingView, rank: number, response: FlushResponse): void {
  const { able, states, ready, cut } = state.flush;
  const { members, number: view } = target;
  if (!leads(state, target)) return response.type === 'able' ? undefined : refuse(state, 'not-coordinator');
  if (response.type === 'able') able.add(rank);
  else if (response.type === 'state') {
    if (!isWellFormed(state, response)) return refuse(state, 'state');
    if (cut !== undefined) return;
    states.set(rank, response);
    if (states.size < members.length) return;
    // By rank, and not by arrival: the same states give the same cut.
    const given = [...states]
      .map(([of, reported]) => ({ rank: of, state: reported }))
      .toSorted((a, b) => a.rank - b.rank);
    const computed = decideCut(state, target, given);
    const prepare = able.size === members.length ? { ...computed, isSequenced: true } : computed;
    state.flush.cut = prepare;
    state.flush.cutAtRetry = state.flush.retryCount;
    transmit(state, othersOf(target), prepare);
    onPrepare(state, target, prepare);
  } else {
    if (cut === undefined) return refuse(state, 'ready-early');
    ready.set(rank, response.position);
    if (ready.size < members.length || state.flush.isInstalled) return;
    state.flush.isInstalled = true;
    const position = Math.max(...ready.values());
    transmit(state, othersOf(target), { type: 'install', view, position });
    onInstall(state, target, position);
  }
}

function decideCut(state: MemberState, target: OrderingView, given: readonly GivenState[]): PrepareMessage {
  const counted = isBaseAmbiguous(state, target, given, baseOf(given)) ? [] : given;
  return addOtherViews(state, target, given, computeCut(target.number, counted, state.order === 'total'));
}

// In total order every proposed round has a key.
function isWellFormed({ order }: MemberState, { senders }: MessageOf<'state'>): boolean {
  return senders.every(({ keys, proposed, floor }) => keys.length === (order === 'total' ? proposed - floor : 0));
}

function onPrepare(state: MemberState, target: OrderingView, message: PrepareMessage): void {
  const { flush } = state;
  const { stored } = flush;
  if (stored?.view.number === target.number) return sendReady(state, target, stored.position);
  if (flush.prepare !== undefined) return;
  if (stored !== undefined && message.base === stored.view.number) {
    flush.stored = undefined;
    install(state, stored, stored.isFresh ? message.position : stored.position);
  }
  if (!isPossible(state, target, message)) return refuse(state, 'cut');
  flush.prepare = message;
  state.hasMissedView ||= hasMissedView(state, message);
  fetchMissing(state, target, message);
}

const noCut: SenderCut = { count: 0, donor: 0, firstKey: 1, keys: [] };

// A valid cut contains all rounds that were delivered here.
function isPossible(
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

/** Requests the rounds of the cut that are missing here, of all senders or of one. If there are none, the cut is complete. */
function fetchMissing(state: MemberState, target: OrderingView, prepare: PrepareMessage, only?: number): void {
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
    if (isFetchDue(state, address, sender)) {
      transmit(state, [address], { type: 'fetch', view, base, sender, from: log.have + 1, to });
    }
  }
  if (!isComplete) return;
  const plan = epoch?.rule.plan(prepare.senders) ?? [];
  const isFresh = epoch === undefined;
  const position = isFresh ? 0 : plan.reduce((sum, { payloads }) => sum + payloads.length, state.position);
  state.flush.stored = { view: target, prepare, plan, position, isFresh };
  sendReady(state, target, position);
}

function refillFromLate(state: MemberState, epoch: Epoch, sender: number, to: number): void {
  const log = epoch.logs[sender] as SenderLog;
  const { late } = epoch.debts[sender] as Debt;
  for (let round = late.get(log.have + 1); round !== undefined && round.round <= to; round = late.get(log.have + 1)) {
    late.delete(round.round);
    refill(state, epoch, sender, log, round);
  }
}

/** A response is long, so a request is repeated only when it has seemed lost 1, 2, 4, 8, 16, 32, 48 … times. */
function isFetchDue(state: MemberState, donor: Address, sender: number): boolean {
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

function onFetch(state: MemberState, from: Address, { view, base, sender, from: first, to }: MessageOf<'fetch'>): void {
  const log = state.epoch?.view.number === base ? state.epoch.logs[sender] : undefined;
  if (log === undefined) return refuse(state, 'fetch'); // the member asks again later, when this one may have the rounds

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

/** A long response may fit only into an empty queue. The next `fetch` could always find a repeated `ready` there. */
export function onRefillRefused({ flush }: MemberState, peer: Address, message: MessageOf<'refill'>): void {
  if (message.view === flush.target?.number) flush.refusedRefills.set(peer, message);
}

/** The link to this peer has room again. */
export function refillAgain(state: MemberState, peer: Address): void {
  const message = state.flush.refusedRefills.get(peer);
  state.flush.refusedRefills.delete(peer);
  if (message !== undefined) transmit(state, [peer], message);
}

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

function refill(state: MemberState, epoch: Epoch, sender: number, log: SenderLog, round: RoundBody): void {
  if (!fits(epoch, round)) return refuse(state, 'vector');
  log.insert(holdRound(round, sender));
  while (log.have < round.round) {
    const next = log.advance();
    if (next === 'misnumbered') return refuse(state, 'sequence');
    if (next === undefined) return;
  }
}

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
