import { below, invariant, type Address, type NodeId } from '@grp/core';
import { announceDead } from './founding.ts';
import type { Stamp } from '../protocol/frames.ts';
import { install } from './lifecycle.ts';
import {
  admissible,
  countedMembers,
  expireApplicants,
  markFailed,
  isOut,
  isCoordinator,
  nextMembers,
  noteUnreached,
  unmarkFailed,
  silentApplicants,
} from './membership.ts';
import type { AcceptedProposal, Ballot, ControlBody, ProposedMember, Proposal } from '../protocol/messages.ts';
import { need } from '../multicast/multicast.ts';
import type { ViewTable } from './view-table.ts';
import {
  drop,
  emit,
  isLeaveOverdue,
  logEvent,
  tryRepeat,
  send,
  type FlushResponse,
  type GroupState,
  type Proposing,
} from '../protocol/state.ts';

type Message<Kind extends ControlBody['kind']> = Extract<ControlBody, { kind: Kind }> & Stamp;

/** The longest time that a flush waits for applicants to confirm. It must exceed a round trip, also between regions. */
const applicantsMs = 250;
/** A join within this time after another one is gathered for `gatherBusyMs`. */
const joinBurstMs = 1_000;
/** The pause between two attempts to take a flush over. */
const takeOverMs = 50;
/** The largest factor by which later rounds extend the flush timeout. */
const backoffMax = 8;
/** Each rank waits this much longer for the proposer, so that usually only one member takes over. */
const rankStaggerMs = 100;
/** A rejected proposer tries again after this time, plus a random part of the jitter. */
const rejectedRetryMs = 5;
const rejectedJitterMs = 50;
/** With a short log, each member fills the proposer unasked, which saves a round trip. Otherwise, the proposer asks one. */
const unaskedBytesMax = 65_536;

// The change from one view to the next, which gives all its members the same messages. The members of the last view
// decide it with single-decree Paxos (Lamport 1998). `propose` and `promise` collect which messages each member has and
// what it has accepted. `sync` and `accepted` give the same messages to all members of the next view. `install`
// announces the decision. A proposer with a higher ballot can take over at any time. It adopts what may have been
// decided already.

/** Called after all inputs of a step. Starts a flush if the view must change and this member leads. */
export function proposeIfDue(group: GroupState): void {
  const { table, now, deadlines, blockedAt, flush } = group;
  if (table === undefined || flush.proposing !== undefined || !isCoordinator(group, table)) return;
  if (blockedAt !== undefined) {
    const proposer = table.view.members[flush.promised?.rank ?? -1];
    // If the proposer crashes, the next member continues the flush. Otherwise the group would stay blocked.
    if (proposer === undefined || !isOut(group, proposer.id)) return;
    // Members that suspect each other must not respond to each proposal with another one at once.
    if (tryRepeat(group, 'take over')) propose(group, `${proposer.name} is gone`);
    else deadlines.set('retry', Math.min(deadlines.get('retry') ?? Infinity, now + takeOverMs));
    return;
  }
  const gone = table.view.members.find(({ id }) => isOut(group, id));
  if (gone !== undefined) return propose(group, `${gone.name} is gone`);
  expireApplicants(group);
  if (admissible(group).length === 0 && ![...group.membership.leavers].some((id) => table.rankOf(id) !== undefined)) {
    return;
  }
  if (isLeaveOverdue(group)) return onGathered(group);
  if (deadlines.get('gather') === undefined) deadlines.set('gather', now + gatherMs(group));
}

export function onGathered(group: GroupState): void {
  const { table, blockedAt, flush } = group;
  if (table === undefined || blockedAt !== undefined || flush.proposing !== undefined || !isCoordinator(group, table)) {
    return;
  }
  const leaving = [...group.membership.leavers].filter((id) => table.rankOf(id) !== undefined).length;
  const joining = admissible(group).length;
  if (leaving + joining > 0) propose(group, `${joining} join, ${leaving} leave`);
}

function gatherMs(group: GroupState): number {
  const { now, config } = group;
  return now - group.membership.lastJoinAt < joinBurstMs ? config.gatherBusyMs : config.gatherMs;
}

/** The program has declared members dead. The other survivors may not know it, so this member leads the flush. */
export function onDown(group: GroupState, members: readonly NodeId[]): void {
  const { downed } = group.membership;
  const counted = new Set(countedMembers(group).map(({ id }) => id));
  for (const id of members) if (!counted.has(id)) announceDead(group, id);
  const added = members.filter((id) => counted.has(id) && !downed.has(id));
  for (const id of added) downed.add(id);
  if (added.length > 0) propose(group, `declared dead: ${added.join()}`);
}

/** Starts a flush with a higher ballot than all known ones. */
export function propose(group: GroupState, why: string): void {
  const { table, flush } = group;
  if (table === undefined) return;
  const ballot = { round: (flush.promised?.round ?? 0) + 1, rank: table.selfRank };
  logEvent(group, 'gms.flush', { view: table.view.id, round: ballot.round, rank: ballot.rank, why });
  flush.promised = ballot;
  block(group);
  const promises = new Map([[table.selfRank, ownPromise(group)]]);
  flush.proposing = {
    since: group.now,
    ballot,
    promises,
    proposal: undefined,
    accepts: new Set(),
    awaitsTransfer: false,
    advancedAt: -Infinity,
  };
  group.deadlines.delete('flush');
  askAgain(group, table, flush.proposing, false);
}

export function onPropose(
  group: GroupState,
  rank: number,
  from: Address,
  { ballot, epoch, received }: Message<'propose'>,
): void {
  const { flush } = group;
  if (ballot.rank !== rank) return drop(group, 'ballot of another');
  if (flush.promised !== undefined && compareBallots(ballot, flush.promised) < 0) {
    return send(group, from, { kind: 'reject', promised: flush.promised });
  }
  const proposer = group.table?.view.members[rank];
  if (proposer !== undefined) unmarkFailed(group, proposer.id); // it has responded, so it is no longer too silent
  follow(group, ballot);
  if (group.log.bytes <= unaskedBytesMax) sendMissing(group, from, { epoch, received });
  const promise = ownPromise(group);
  // The proposer would send the dropped backlog again, ahead of `sync`. A leaver votes without these messages.
  const claimed = group.leave.stage === 'backlog-dropped' ? Math.max(received, promise.received) : promise.received;
  send(group, from, { kind: 'promise', ballot, ...promise, received: claimed });
}

function ownPromise({ log, flush, isSettled, options, incoming }: GroupState): FlushResponse {
  return {
    received: log.received,
    accepted: flush.accepted,
    isSettled,
    ...(options.isStateless && { isStateless: true }),
    ...(incoming.isComplete && { isRestoring: true }),
  };
}

export function onPromise(group: GroupState, rank: number, from: Address, message: Message<'promise'>): void {
  const own = ownProposal(group, message.ballot);
  if (own === undefined) return;
  own.promises.set(rank, message);
  if (own.proposal !== undefined && !own.accepts.has(rank)) {
    sendSync(group, own.ballot, own.proposal, from, message.received);
  }
}

/** The first running member that has promised more messages than the proposer has. */
function sourceOf(group: GroupState, table: ViewTable, own: Proposing): Address | undefined {
  for (const [rank, { received }] of own.promises) {
    const { id, address } = table.memberAt(rank);
    if (received > group.log.received && !isOut(group, id)) return address;
  }
  return undefined;
}

export function onReject(group: GroupState, { promised }: Message<'reject'>): void {
  const { table, deadlines, now, options, flush } = group;
  const own = flush.proposing;
  if (own === undefined || table === undefined || compareBallots(promised, own.ballot) <= 0) return;
  flush.proposing = undefined;
  flush.promised = promised;
  const rival = table.view.members[promised.rank];
  const yields = promised.rank < table.selfRank && rival !== undefined && !isOut(group, rival.id);
  // A proposer that does not yield waits a random time, so that two of them do not keep interrupting each other.
  if (yields) armTimeout(group);
  else deadlines.set('retry', now + rejectedRetryMs + below(options.random, rejectedJitterMs));
}

export function onSync(group: GroupState, from: Address, { ballot, proposal }: Message<'sync'>): void {
  const { flush } = group;
  if (flush.promised !== undefined && compareBallots(ballot, flush.promised) < 0) {
    return send(group, from, { kind: 'reject', promised: flush.promised });
  }
  follow(group, ballot);
  const continues = proposal.members.some(({ id }) => id === group.self.id);
  // A member of the next view must have all messages before the cut, so that all members deliver the same ones.
  if (continues && group.log.received < proposal.cut) {
    return send(group, from, { kind: 'need', received: group.log.received });
  }
  flush.accepted = { ballot, proposal };
  send(group, from, { kind: 'accepted', ballot });
}

export function onAccepted(group: GroupState, rank: number, { ballot }: Message<'accepted'>): void {
  ownProposal(group, ballot)?.accepts.add(rank);
}

/** The next view is decided. */
export function onInstall(group: GroupState, from: Address, proposal: Proposal): void {
  const { log, table, self } = group;
  if (table === undefined || proposal.epoch !== table.view.id + 1) return;
  const continues = proposal.members.some(({ id, isJoiner }) => id === self.id && !isJoiner);
  if (!continues || log.received >= proposal.cut) return install(group, proposal, from);
  block(group);
  group.flush.pending = { proposal, from };
  send(group, from, { kind: 'need', received: log.received });
  armTimeout(group);
}

/** Sends a member its missing messages, and the view if it has not installed it. */
export function onNeed(group: GroupState, from: Address, epoch: number, received: number): void {
  const { table } = group;
  if (table === undefined) return;
  // A leaver that has dropped its backlog sends only what the next view needs.
  const upTo = group.leave.stage === 'backlog-dropped' ? (group.flush.accepted?.proposal.cut ?? 0) : Infinity;
  const isProposer = table.rankAt(from) === group.flush.promised?.rank;
  if (epoch === table.view.id) return sendMissing(group, from, { epoch, received }, isProposer ? Infinity : upTo);
  sendMissing(group, from, { epoch, received }, table.proposal.cut);
  send(group, from, { kind: 'install', proposal: table.proposal });
}

/** Data to or from this peer advances, and the messages of the flush wait behind it. A takeover would not be faster. */
export function onFlushAdvance(group: GroupState, peer: Address): void {
  const { table, flush, deadlines, now } = group;
  const own = flush.proposing;
  if (table === undefined || group.blockedAt === undefined) return;

  const awaited = flush.pending?.from ?? table.view.members[flush.promised?.rank ?? -1]?.address;
  if (peer === awaited && deadlines.get('flush') !== undefined) armTimeout(group);
  if (own === undefined) return;

  const isMissing = missing(group, table, own).some(({ address }) => address === peer);
  if (isMissing || peer === sourceOf(group, table, own)) own.advancedAt = now;
}

/** The log has grown during a flush. The responses of the others wait behind such messages, so they are not late. */
export function onFilled(group: GroupState, from: Address): void {
  group.flush.silentSince = group.now;
  onFlushAdvance(group, from);
}

/** Called after all inputs of a step: continues the flush if enough responses are there. */
export function continueFlush(group: GroupState): void {
  const { table, log, flush } = group;
  if (table === undefined) return;
  if (flush.pending !== undefined && log.received >= flush.pending.proposal.cut) {
    const { proposal, from } = flush.pending;
    return install(group, proposal, from);
  }
  const own = flush.proposing;
  if (own !== undefined && own.proposal === undefined) gatherPromises(group, table, own);
  if (own?.proposal !== undefined) decide(group, table, own, own.proposal);
  noteFlushMinority(group, table);
}

export function onRetry(group: GroupState): void {
  const { table, now, config, flush } = group;
  if (table === undefined) return;
  const own = flush.proposing;
  if (own === undefined) {
    if (group.blockedAt !== undefined) propose(group, 'again');
    return;
  }
  const mayGiveUp = own.proposal === undefined || isQuorum(group, table, own.accepts.size);
  if (mayGiveUp && now - flush.silentSince >= config.silentExcludeMs) {
    for (const { id } of missing(group, table, own)) markFailed(group, id);
  }
  askAgain(group, table, own, true);
}

/** The proposer has not finished the flush in time. */
export function onFlushTimeout(group: GroupState): void {
  const { table, flush } = group;
  if (table === undefined || flush.proposing !== undefined) return;
  const proposer = flush.promised === undefined ? undefined : table.view.members[flush.promised.rank];
  if (proposer !== undefined) emit(group, { type: 'hint', member: proposer.id });
  propose(group, 'no progress');
}

function ownProposal(group: GroupState, ballot: Ballot): Proposing | undefined {
  const own = group.flush.proposing;
  return own !== undefined && compareBallots(own.ballot, ballot) === 0 ? own : undefined;
}

function follow(group: GroupState, ballot: Ballot): void {
  const { flush } = group;
  flush.promised = ballot;
  if (ownProposal(group, ballot) === undefined) {
    flush.proposing = undefined;
    group.deadlines.delete('retry');
  }
  block(group);
  armTimeout(group);
}

// From here on, this view delivers only messages that all members of the next view deliver.
function block(group: GroupState): void {
  if (group.blockedAt !== undefined) return;
  group.blockedAt = group.log.received;
  group.flush.silentSince = group.now;
  if (group.isSettled) emit(group, { type: 'blocked', reason: 'flush' });
}

// Each takeover starts the flush again. If all members are slow, no proposer would ever finish, so further rounds back off.
// A crashed proposer is replaced as soon as it is suspected.
function armTimeout(group: GroupState): void {
  const { deadlines, now, config, table, flush } = group;
  const backoff = Math.min(2 ** ((flush.promised?.round ?? 1) - 1), backoffMax);
  const turn = group.membership.downed.size > 0 ? -1 : (table?.selfRank ?? 0); // the others may see no majority
  deadlines.set('flush', now + backoff * Math.max(config.flushRetryMs, config.flushTimeoutMs + rankStaggerMs * turn));
}

function missing(
  group: GroupState,
  table: ViewTable,
  own: Proposing,
): readonly { readonly id: NodeId; readonly address: Address }[] {
  const hasResponded = (rank: number): boolean =>
    own.proposal === undefined ? own.promises.has(rank) : own.accepts.has(rank);
  return table.view.members.filter(({ id }, rank) => !hasResponded(rank) && !isOut(group, id));
}

function askAgain(group: GroupState, table: ViewTable, own: Proposing, isRetry: boolean): void {
  const { deadlines, now, config, log } = group;
  const { ballot, proposal } = own;
  const isAdvancing = now - own.advancedAt < config.flushTimeoutMs;
  if (isRetry) for (const { id } of missing(group, table, own)) emit(group, { type: 'hint', member: id });
  for (const [rank, { address }] of table.view.members.entries()) {
    if (rank === table.selfRank) continue;
    const response = own.promises.get(rank);
    // Suspected members are asked, too. After a partition without a majority, their responses end the wait.
    // A member that is asked again says whether it has the state by now, and does not take the flush over.
    if (response !== undefined && proposal !== undefined && !own.accepts.has(rank)) {
      send(group, address, { kind: 'sync', ballot, proposal }, isRetry);
    } // it asks for messages that it still lacks
    else if (response === undefined || own.awaitsTransfer || isAdvancing) {
      const body = { kind: 'propose', ballot, received: log.received, current: table.proposal } as const;
      send(group, address, body, isRetry);
    }
  }
  if (!isRetry || !group.flush.isMinority) askApplicants(group, table, own);
  deadlines.set('retry', now + config.flushRetryMs);
}

/** An applicant responds with a confirmation. One that has cancelled its join waits for the view while it is asked. */
function askApplicants(group: GroupState, table: ViewTable, { ballot, proposal }: Proposing): void {
  if (proposal === undefined) expireApplicants(group);
  const joiners = proposal?.members.filter(({ isJoiner }) => isJoiner) ?? admissible(group).map(({ member }) => member);
  const body = { kind: 'propose', ballot, received: group.log.received, current: table.proposal } as const;
  for (const { address } of joiners) send(group, address, body);
}

function gatherPromises(group: GroupState, table: ViewTable, own: Proposing): void {
  const { log } = group;
  const source = sourceOf(group, table, own);
  if (source !== undefined) return need(group, source);
  if (missing(group, table, own).length > 0) return;
  let survivors = continuingRanks(group, table, own);
  if (!isQuorum(group, table, survivors.length)) {
    // There is no quorum without the members that were marked as slow or silent. Those that have promised count again.
    for (const rank of own.promises.keys()) unmarkFailed(group, table.memberAt(rank).id);
    survivors = continuingRanks(group, table, own);
    if (!isQuorum(group, table, survivors.length) || sourceOf(group, table, own) !== undefined) return;
  }

  // A member that has failed before its messages arrived counts as if it had never responded.
  for (const [rank, { received }] of own.promises) if (received > log.received) own.promises.delete(rank);
  own.promises.set(table.selfRank, ownPromise(group));
  const responses = [...own.promises.values()];
  own.awaitsTransfer = !survivors.some((rank) => own.promises.get(rank)?.isSettled);
  if (own.awaitsTransfer) return; // no member here has the state
  const { deadlines, now } = group;
  expireApplicants(group);
  if (now < own.since + applicantsMs && silentApplicants(group).length > 0) {
    return deadlines.set('retry', own.since + applicantsMs);
  }
  const continuing = survivors.map((rank) => table.proposal.members[rank] as ProposedMember);
  const adopted = highestAccepted(responses)?.proposal;
  if (adopted !== undefined && adopted.cut > log.received) return; // only a leaver has accepted it
  own.proposal = adopted ?? proposalWithState(group, table, continuing, own);
  own.awaitsTransfer = own.proposal === undefined;
  if (own.proposal === undefined) return;
  group.flush.accepted = { ballot: own.ballot, proposal: own.proposal };
  own.accepts.add(table.selfRank);
  group.flush.silentSince = now;
  for (const [rank, { received }] of own.promises) {
    if (rank === table.selfRank) continue;
    sendSync(group, own.ballot, own.proposal, table.memberAt(rank).address, received);
  }
  for (const { id } of silentApplicants(group)) noteUnreached(group, id);
}

function continuingRanks(group: GroupState, table: ViewTable, own: Proposing): number[] {
  const isIn = (rank: number): boolean => !isOut(group, table.memberAt(rank).id);
  return [...own.promises.keys()].filter(isIn).toSorted((a, b) => a - b);
}

/**
 * Invariant: the last member with the state does not leave while another one waits for it. Undefined: the flush waits.
 *
 * Example: ann has the state, bob is receiving it, and ann leaves. Transfers continue during a flush, so ann asks bob again
 * until his promise says that he is settled. Only then she proposes the view of bob alone. If her time is over, it is
 * enough that the whole state has arrived at bob.
 */
function proposalWithState(
  group: GroupState,
  table: ViewTable,
  continuing: readonly ProposedMember[],
  { promises }: Proposing,
): Proposal | undefined {
  const promiseOf = ({ id }: ProposedMember): FlushResponse | undefined => promises.get(table.rankOf(id) ?? -1);
  const stateful = continuing.filter((member) => promiseOf(member)?.isStateless !== true);
  const holders = stateful.filter((member) => promiseOf(member)?.isSettled);
  const proposal = nextProposal(group, table, continuing, promises, []);
  if (holders.length === 0 || holders.some((holder) => proposal.members.some(({ id }) => id === holder.id))) {
    group.leave.isHandingOver = false;
    return proposal;
  }

  const successors = stateful.filter(({ id }) => !group.membership.leavers.has(id));
  if (successors.length > 0) {
    group.leave.isHandingOver = holders.some(({ id }) => id === group.self.id);
    const isLastChance = isLeaveOverdue(group) || !group.isSettled; // a successor does not know the leaver's timeout
    if (isLastChance && successors.some((member) => promiseOf(member)?.isRestoring)) return proposal;

    // Leavers without the state go first, so that they do not all end at the same time.
    const interim = nextProposal(group, table, continuing, promises, holders);
    return interim.members.filter(({ isJoiner }) => !isJoiner).length < continuing.length ? interim : undefined;
  }
  // New members can ask for the state only in the next view, so the leavers stay for that one.
  const hasJoiners = proposal.members.some(({ isJoiner }) => isJoiner);
  return hasJoiners ? nextProposal(group, table, continuing, promises, continuing) : proposal;
}

function nextProposal(
  group: GroupState,
  table: ViewTable,
  continuing: readonly ProposedMember[],
  promises: Proposing['promises'],
  mustStay: readonly ProposedMember[],
): Proposal {
  const { log, isSettled } = group;
  const staying = continuing.map((member) => ({ ...member, isJoiner: false }));
  // A member without the state does not know the requests of former members, so it adds no members.
  const members = nextMembers(group, staying, isSettled, mustStay);
  const cut = cutFor(group, table, members, promises);
  const counts = log.countsAt(cut);
  // A member that returns from the other side of a partition no longer has the requests that were delivered there. If this
  // side waited for them, it would never order a message of that member again.
  const known = members.map((member) => ({
    ...member,
    nextRequest: Math.max(counts.next(member.id) ?? 0, member.nextRequest),
  }));
  const ranks = [...group.membership.leavers, ...group.membership.downed].flatMap((id) => table.rankOf(id) ?? []);
  const leader = promises.get(table.rankOf(members[0]?.id as NodeId) ?? -1);
  return {
    epoch: table.view.id + 1,
    members: known,
    cut,
    ...(ranks.length > 0 && { leavers: { ranks } }),
    ...(leader?.isStateless && { isLeaderStateless: true }),
  };
}

/** The last message that any member has. Those that only a leaver has, and has given up, are lost as in a crash. */
function cutFor(
  { log, self, leave }: GroupState,
  table: ViewTable,
  members: readonly ProposedMember[],
  promises: Proposing['promises'],
): number {
  if (leave.stage !== 'backlog-dropped' || members.some(({ id }) => id === self.id)) return log.received;
  const others = [...promises].filter(([rank]) => rank !== table.selfRank);
  return Math.max(log.stable, ...others.map(([, { received }]) => received));
}

function sendSync(group: GroupState, ballot: Ballot, proposal: Proposal, to: Address, received: number): void {
  sendMissing(group, to, { epoch: proposal.epoch - 1, received }, proposal.cut);
  send(group, to, { kind: 'sync', ballot, proposal });
}

function decide(group: GroupState, table: ViewTable, own: Proposing, proposal: Proposal): void {
  if (!isQuorum(group, table, own.accepts.size)) return;
  // All members of the next view need the messages before the cut. With `safe`, the first one that delivers may crash.
  const waited = proposal.members.some(({ id, isJoiner }) => {
    const rank = isJoiner ? undefined : table.rankOf(id);
    return rank !== undefined && !own.accepts.has(rank) && !isOut(group, id);
  });
  if (waited) return;
  const continuing = proposal.members.filter(({ id }) => id !== group.self.id);
  for (const { address } of continuing) send(group, address, { kind: 'install', proposal });
  for (const rank of own.promises.keys()) {
    const { id, address } = table.memberAt(rank);
    if (rank === table.selfRank || proposal.members.some((member) => member.id === id)) continue;
    send(group, address, { kind: 'install', proposal }); // it leaves, or is left out
  }
  install(group, proposal, undefined);
}

function noteFlushMinority(group: GroupState, table: ViewTable): void {
  const { flush } = group;
  const live = table.view.members.filter(({ id }) => !isOut(group, id)).length;
  const isMinority = group.blockedAt !== undefined && !isQuorum(group, table, live);
  if (isMinority === flush.isMinority) return;
  flush.isMinority = isMinority;
  flush.silentSince = group.now; // after an outage, the others get the full time to respond
  logEvent(group, 'gms.minority', { view: table.view.id, live, size: table.size, blocked: String(isMinority) });
  if (isMinority && group.isSettled) emit(group, { type: 'blocked', reason: 'minority' });
}

function highestAccepted(responses: readonly FlushResponse[]): AcceptedProposal | undefined {
  let highest: AcceptedProposal | undefined;
  for (const { accepted } of responses) {
    if (accepted === undefined) continue;
    if (highest === undefined || compareBallots(accepted.ballot, highest.ballot) > 0) highest = accepted;
  }
  invariant(highest === undefined || highest.proposal.members.length > 0, 'a view has members');
  return highest;
}

/** Below zero: the first ballot is lower. Compares rounds, then ranks, so two proposers never have equal ballots. */
function compareBallots(first: Ballot, second: Ballot): number {
  return first.round - second.round || first.rank - second.rank;
}

/**
 * Whether this many members of a view can decide the next one. Two majorities of a view have a member in
 * common, so only one next view can be decided (primary partition; Birman and Joseph 1987, Lamport 1998 §2.1). Only the
 * program can lower the quorum, with `down`. No message does.
 */
function isQuorum({ options, membership }: GroupState, table: ViewTable, count: number): boolean {
  const size = table.view.members.filter(({ id }) => !membership.downed.has(id)).length;
  return options.quorum === 'none' ? count > 0 : count * 2 > size;
}

// A fill gives a member the ordered messages that it lacks.
//
// Invariant: no fill begins while the last one to that member is under way. It is repeated at once after a reset, and
// otherwise with back-off, after it has left the queue.
//
// Example: eve has message 100 of 600, and a slow link. Bob sends her 101 to 600, which takes 20 s. Each request that she
// sends meanwhile says that she lacks messages, but has not travelled behind them. So bob ignores it.

const fillBackoffMaxMs = 30_000;

/** Where a member is: its view, and its last message. */
interface Position {
  readonly epoch: number;
  readonly received: number;
}

function sendMissing(group: GroupState, to: Address, { epoch, received }: Position, upTo = Infinity): void {
  const { log, fills, now, config } = group;
  const earlier = fills.get(to);
  const isRepeat = earlier?.epoch === epoch && received < earlier.last;
  if (isRepeat && received > earlier.received) {
    earlier.received = received;
    earlier.idleSince = Math.max(earlier.idleSince, now);
  }
  if (isRepeat && now < earlier.idleSince + earlier.backoffMs) return;
  if (!log.holdsAfter(received)) return drop(group, 'cannot fill');

  const batches = [...log.after(received)].filter((batch) => batch.last <= upTo);
  const last = batches.at(-1)?.last;
  if (last === undefined) return;
  for (const { message } of batches) emit(group, { type: 'send', to, message });
  emit(group, { type: 'track', peer: to });

  const backoffMs = isRepeat ? Math.min(2 * earlier.backoffMs, fillBackoffMaxMs) : config.flushTimeoutMs;
  fills.set(to, { epoch, received, last, backoffMs, idleSince: Infinity });
}

/** The fill to this peer has left the queue, or the links cannot tell. */
export function onDrained({ fills, now }: GroupState, peer: Address): void {
  const fill = fills.get(peer);
  if (fill !== undefined) fill.idleSince = now;
}
