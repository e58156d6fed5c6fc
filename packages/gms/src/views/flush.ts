// The view change, called a "flush". The members of the current view agree on the next view and on its "cut": the last
// message that they deliver before that view. So all members that are in both views deliver the same messages in
// between (virtual synchrony). membership.ts says who should be in the next view, and lifecycle.ts installs it.
//
// The agreement is single-decree Paxos (Lamport 1998, ADR 8), extended so that members also exchange missing messages:
//
//   proposer → all      propose    starts a ballot; the members stop delivering
//   member → proposer   promise    the member's last message, and any proposal that it has already accepted
//   proposer → member   sync       the proposed view and cut, sent after the messages that the member lacks
//   member → proposer   accepted   a vote for the proposal
//   proposer → all      install    the view is decided
//
// `propose` and `promise` are phase 1 of Paxos, and `sync` and `accepted` are phase 2. A "ballot" numbers one attempt.
//
// The proposer is normally the coordinator, which is the first member of the view that is not "out" (suspected, marked
// as failed or declared dead). Any member can take over with a higher ballot. It must then adopt the accepted proposal
// with the highest ballot, because that proposal may already have been decided.
//
// Other terms:
// - `table` is the current view. Its number is the "epoch", and a member's "rank" is its index in it.
// - An "applicant" is a node that has asked to join, and a "joiner" is one that a proposal adds. A "leaver" is a member
//   that has asked to leave.
// - A member is "settled" once it has received the application's state.
// - `log.received` is the sequence number of a member's last message. A member that lacks messages asks for them with
//   `need`, and the retransmission is called a "fill" (fills.ts).
// - `group.blockedAt` is set during a flush, and `flush.proposing` is the attempt that this member leads.
//
// Leavers cause two special cases. The last member that has the state stays until it has passed the state on
// (`proposalWithState`). And a leaver whose time has run out may reset its links, so that its vote is not stuck behind
// queued messages. It has then "dropped its backlog", and avoids exchanging further messages.
//
// machine.ts calls the `on…` handlers for messages and deadlines. They mostly record responses, and `continueFlush`
// acts on those at the end of the step, which is one batch of inputs.
import { invariant, type Address, type NodeId } from '@grp/core';
import { below } from '@grp/core/internal';
import type { GroupMember } from '../api.ts';
import { sendMissing } from './fills.ts';
import { announceDead } from './outsiders.ts';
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

/** How long a flush waits for applicants to confirm their requests. Must exceed a round trip, even between regions. */
const applicantsMs = 250;
/** For this long after a view has added members, more joins are likely, so `gatherBusyMs` replaces `gatherMs`. */
const joinBurstMs = 1_000;
/** How long to wait before trying again if the rate limiter has refused a takeover. */
const takeOverMs = 50;
/** The flush timeout doubles with each round, up to this factor. */
const backoffMax = 8;
/** Each rank adds this much to the flush timeout, so that usually only one member takes over. */
const rankStaggerMs = 100;
/** A rejected proposer tries again after this delay, plus a random delay of up to `rejectedJitterMs`. */
const rejectedRetryMs = 5;
const rejectedJitterMs = 50;
/**
 * If a member's log is at most this large, the member sends the proposer its missing messages without being asked,
 * which saves a round trip. With a larger log, the copies from all members would cost too much, so the proposer asks
 * one member.
 */
const unaskedBytesMax = 65_536;

/**
 * Called after all inputs of a step. If this member is the coordinator, starts a flush when the view has to change, or
 * takes over a flush whose proposer is out. Failures start a flush immediately. Joins and leaves are first gathered for
 * a moment, so that they share one view.
 */
export function proposeIfDue(group: GroupState): void {
  const { table, now, deadlines, blockedAt, flush } = group;
  if (table === undefined || flush.proposing !== undefined || !isCoordinator(group, table)) return;
  if (blockedAt !== undefined) {
    const proposer = table.view.members[flush.promised?.rank ?? -1];
    // If the proposer crashes, the next member continues the flush. Otherwise the group would stay blocked.
    if (proposer === undefined || !isOut(group, proposer.id)) return;
    // The rate limit prevents two members that suspect each other from outbidding each other in a tight loop.
    if (tryRepeat(group, 'take over')) propose(group, `${proposer.name} is gone`);
    else deadlines.set('retry', Math.min(deadlines.get('retry') ?? Infinity, now + takeOverMs));
    return;
  }

  const outMember = table.view.members.find(({ id }) => isOut(group, id));
  if (outMember !== undefined) return propose(group, `${outMember.name} is gone`);
  expireApplicants(group);
  if (admissible(group).length === 0 && ![...group.membership.leavers].some((id) => table.rankOf(id) !== undefined)) {
    return;
  }
  if (isLeaveOverdue(group)) return onGathered(group);
  if (deadlines.get('gather') === undefined) deadlines.set('gather', now + gatherMs(group));
}

/** The time for gathering joins and leaves is over. Starts a flush if any of them are still pending. */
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

/**
 * Handles the application's call of `down()`, which declares members dead so that they no longer count towards the
 * quorum. The other survivors may not know of the call, so this member proposes even if it is not the coordinator.
 */
export function onDown(group: GroupState, members: readonly NodeId[]): void {
  const { downed } = group.membership;
  const counted = new Set(countedMembers(group).map(({ id }) => id));
  // A former member needs no view change. The others only have to stop contacting its address.
  for (const id of members) if (!counted.has(id)) announceDead(group, id);
  const added = members.filter((id) => counted.has(id) && !downed.has(id));
  for (const id of added) downed.add(id);
  if (added.length > 0) propose(group, `declared dead: ${added.join()}`);
}

/** Starts a flush with a ballot that is higher than any this member has seen. `why` is only logged. */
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
  askAgain(group, table, flush.proposing, { isRetry: false });
}

/** Phase 1 at a member: promises to accept no lower ballot, and tells the proposer which messages it has. */
export function onPropose(
  group: GroupState,
  rank: number,
  from: Address,
  { ballot, epoch, received }: Message<'propose'>,
): void {
  const { flush } = group;
  // `askIfOutside` in membership.ts sends such a ballot on purpose, and relies on members dropping it.
  if (ballot.rank !== rank) return drop(group, 'ballot of another');
  if (flush.promised !== undefined && compareBallots(ballot, flush.promised) < 0) {
    return send(group, from, { kind: 'reject', promised: flush.promised });
  }

  const proposer = group.table?.view.members[rank];
  // The proposer may have been marked as failed for its silence, but it is evidently running.
  if (proposer !== undefined) unmarkFailed(group, proposer.id);
  follow(group, ballot);
  if (group.log.bytes <= unaskedBytesMax) sendMissing(group, from, { epoch, received });

  const promise = ownPromise(group);
  // A leaver that has dropped its backlog (see `dropBacklog` in lifecycle.ts) claims to have all of the proposer's
  // messages. Otherwise the proposer would retransmit them ahead of `sync`, and delay the leaver's vote again.
  const claimed = group.leave.stage === 'backlog-dropped' ? Math.max(received, promise.received) : promise.received;
  send(group, from, { kind: 'promise', ballot, ...promise, received: claimed });
}

/**
 * Builds this member's promise. `isStateless` says that its application keeps no state, and `isRestoring` that the
 * whole state has arrived but the member is not settled yet.
 */
function ownPromise({ log, flush, isSettled, options, incoming }: GroupState): FlushResponse {
  return {
    received: log.received,
    accepted: flush.accepted,
    isSettled,
    ...(options.isStateless && { isStateless: true }),
    ...(incoming.isComplete && { isRestoring: true }),
  };
}

/** Records a promise. If it arrives after the proposal was chosen, the member gets its `sync` now. */
export function onPromise(group: GroupState, rank: number, from: Address, message: Message<'promise'>): void {
  const attempt = attemptWith(group, message.ballot);
  if (attempt === undefined) return;
  attempt.promises.set(rank, message);
  if (attempt.proposal !== undefined && !attempt.accepts.has(rank)) {
    sendSync(group, attempt.ballot, attempt.proposal, from, message.received);
  }
}

/** Returns the address of a member, not out, from which the proposer can fetch messages that it still lacks. */
function sourceOf(group: GroupState, table: ViewTable, attempt: Proposing): Address | undefined {
  for (const [rank, { received }] of attempt.promises) {
    const { id, address } = table.memberAt(rank);
    if (received > group.log.received && !isOut(group, id)) return address;
  }
  return undefined;
}

/**
 * A member has promised a higher ballot, so this proposer abandons its own. It yields if the rival has a lower rank and
 * is not out. Otherwise it proposes again.
 */
export function onReject(group: GroupState, { promised }: Message<'reject'>): void {
  const { table, deadlines, now, options, flush } = group;
  const attempt = flush.proposing;
  if (attempt === undefined || table === undefined || compareBallots(promised, attempt.ballot) <= 0) return;
  flush.proposing = undefined;
  flush.promised = promised;
  const rival = table.view.members[promised.rank];
  const yields = promised.rank < table.selfRank && rival !== undefined && !isOut(group, rival.id);
  // The random delay prevents two proposers from interrupting each other for ever.
  if (yields) armTimeout(group);
  else deadlines.set('retry', now + rejectedRetryMs + below(options.random, rejectedJitterMs));
}

/** Phase 2 at a member: accepts the proposal, unless the member has promised a higher ballot or lacks messages. */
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
  attemptWith(group, ballot)?.accepts.add(rank);
}

/**
 * The next view is decided. If this member stays but lacks messages before the cut, it asks `from` for them, and
 * `continueFlush` installs the view when they have arrived.
 */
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

/** Sends a member the messages after `received`. If it is still in an earlier view, also sends it the current view. */
export function onNeed(group: GroupState, from: Address, epoch: number, received: number): void {
  const { table } = group;
  if (table === undefined) return;
  // A leaver that has dropped its backlog must not build up a new one. Unless the proposer asks, it sends only the
  // messages up to the cut of the proposal that it has accepted.
  const upTo = group.leave.stage === 'backlog-dropped' ? (group.flush.accepted?.proposal.cut ?? 0) : Infinity;
  const isProposer = table.rankAt(from) === group.flush.promised?.rank;
  if (epoch === table.view.id) return sendMissing(group, from, { epoch, received }, isProposer ? Infinity : upTo);

  // The member is in an earlier view, so it needs only the messages up to the current view's cut.
  sendMissing(group, from, { epoch, received }, table.proposal.cut);
  send(group, from, { kind: 'install', proposal: table.proposal });
}

/**
 * Data is moving on the link to `peer`. If the flush is waiting for that peer, its messages are queued behind this
 * data, and a takeover would not be any faster (ADR 38). So a member restarts its flush timeout, and a proposer notes
 * the progress, which makes `askAgain` restart the timeouts of the others.
 */
export function onFlushAdvance(group: GroupState, peer: Address): void {
  const { table, flush, deadlines, now } = group;
  const attempt = flush.proposing;
  if (table === undefined || group.blockedAt === undefined) return;

  const awaited = flush.pending?.from ?? table.view.members[flush.promised?.rank ?? -1]?.address;
  if (peer === awaited && deadlines.get('flush') !== undefined) armTimeout(group);
  if (attempt === undefined) return;

  const isAwaited = awaitedMembers(group, table, attempt).some(({ address }) => address === peer);
  if (isAwaited || peer === sourceOf(group, table, attempt)) attempt.advancedAt = now;
}

/**
 * A missing message has arrived during a flush. Responses may be queued behind such messages, so the time after which
 * silent members are excluded starts again.
 */
export function onFilled(group: GroupState, from: Address): void {
  group.flush.silentSince = group.now;
  onFlushAdvance(group, from);
}

/** Called after all inputs of a step. Takes the flush as far as the responses and messages received so far allow. */
export function continueFlush(group: GroupState): void {
  const { table, log, flush } = group;
  if (table === undefined) return;
  if (flush.pending !== undefined && log.received >= flush.pending.proposal.cut) {
    const { proposal, from } = flush.pending;
    return install(group, proposal, from);
  }
  const attempt = flush.proposing;
  if (attempt !== undefined && attempt.proposal === undefined) gatherPromises(group, table, attempt);
  if (attempt?.proposal !== undefined) decide(group, table, attempt, attempt.proposal);
  noteFlushMinority(group, table);
}

/**
 * The `retry` deadline. A proposer asks the silent members again, and eventually gives up on them. A member that was
 * rejected, or whose takeover was rate-limited, starts a new ballot.
 */
export function onRetry(group: GroupState): void {
  const { table, now, config, flush } = group;
  if (table === undefined) return;
  const attempt = flush.proposing;
  if (attempt === undefined) {
    if (group.blockedAt !== undefined) propose(group, 'again');
    return;
  }
  // In phase 2, giving up on a member helps only once a quorum has accepted. Until then, its vote may be needed.
  const mayGiveUp = attempt.proposal === undefined || isQuorum(group, table, attempt.accepts.size);
  if (mayGiveUp && now - flush.silentSince >= config.silentExcludeMs) {
    for (const { id } of awaitedMembers(group, table, attempt)) markFailed(group, id);
  }
  askAgain(group, table, attempt, { isRetry: true });
}

/** The proposer has not finished in time. Asks the failure detector to check it, and takes the flush over. */
export function onFlushTimeout(group: GroupState): void {
  const { table, flush } = group;
  if (table === undefined || flush.proposing !== undefined) return;
  const proposer = flush.promised === undefined ? undefined : table.view.members[flush.promised.rank];
  if (proposer !== undefined) emit(group, { type: 'hint', member: proposer.id });
  propose(group, 'no progress');
}

/** Returns the flush that this member is leading, if it has this ballot. */
function attemptWith(group: GroupState, ballot: Ballot): Proposing | undefined {
  const attempt = group.flush.proposing;
  return attempt !== undefined && compareBallots(attempt.ballot, ballot) === 0 ? attempt : undefined;
}

/** Promises `ballot`, abandons any other ballot that this member was proposing, and waits for the proposer. */
function follow(group: GroupState, ballot: Ballot): void {
  const { flush } = group;
  flush.promised = ballot;
  if (attemptWith(group, ballot) === undefined) {
    flush.proposing = undefined;
    group.deadlines.delete('retry');
  }
  block(group);
  armTimeout(group);
}

/**
 * Stops delivery at the last message received so far. Later messages may fall after the cut, so they are not delivered
 * until the next view is decided.
 */
function block(group: GroupState): void {
  if (group.blockedAt !== undefined) return;
  group.blockedAt = group.log.received;
  group.flush.silentSince = group.now;
  if (group.isSettled) emit(group, { type: 'blocked', reason: 'flush' });
}

/**
 * Sets the deadline at which this member takes the flush over. Each takeover starts the flush from the beginning, so in
 * a slow group no proposer would ever finish unless later rounds backed off. The backoff does not delay recovery from a
 * crash, because `proposeIfDue` replaces a proposer as soon as it is suspected.
 */
function armTimeout(group: GroupState): void {
  const { deadlines, now, config, table, flush } = group;
  const backoff = Math.min(2 ** ((flush.promised?.round ?? 1) - 1), backoffMax);
  // A member that has declared others dead goes first. The rest may not know of that, and so may see no quorum.
  const turn = group.membership.downed.size > 0 ? -1 : (table?.selfRank ?? 0);
  deadlines.set('flush', now + backoff * Math.max(config.flushRetryMs, config.flushTimeoutMs + rankStaggerMs * turn));
}

/** Returns the members that have not responded in the current phase and are not out. */
export function awaitedMembers(group: GroupState, table: ViewTable, attempt: Proposing): readonly GroupMember[] {
  const hasResponded = (rank: number): boolean =>
    attempt.proposal === undefined ? attempt.promises.has(rank) : attempt.accepts.has(rank);
  return table.view.members.filter(({ id }, rank) => !hasResponded(rank) && !isOut(group, id));
}

/**
 * Sends `propose` or `sync` to each member that needs it, and schedules the next retry. Members that are out are asked
 * too: after a partition in which no side had a majority, their responses are what lets the flush finish.
 */
function askAgain(group: GroupState, table: ViewTable, attempt: Proposing, { isRetry }: { isRetry: boolean }): void {
  const { deadlines, now, config, log } = group;
  const { ballot, proposal } = attempt;
  const isAdvancing = now - attempt.advancedAt < config.flushTimeoutMs;
  // A `hint` asks the failure detector to check a member.
  if (isRetry) for (const { id } of awaitedMembers(group, table, attempt)) emit(group, { type: 'hint', member: id });
  for (const [rank, { address }] of table.view.members.entries()) {
    if (rank === table.selfRank) continue;
    const response = attempt.promises.get(rank);
    if (response !== undefined && proposal !== undefined && !attempt.accepts.has(rank)) {
      // If the member still lacks messages, it responds with `need`.
      send(group, address, { kind: 'sync', ballot, proposal }, isRetry);
    } else if (response === undefined || attempt.awaitsTransfer || isAdvancing) {
      // While the flush waits for a state transfer or a slow link, even members that have promised are asked again.
      // That restarts their flush timeouts, and their new promises say whether they have the state by now.
      const body = { kind: 'propose', ballot, received: log.received, current: table.proposal } as const;
      send(group, address, body, isRetry);
    }
  }
  if (!isRetry || !group.flush.isMinority) askApplicants(group, table, attempt);
  deadlines.set('retry', now + config.flushRetryMs);
}

/**
 * Sends `propose` to the applicants, which respond by confirming their requests. Each `propose` also keeps an applicant
 * waiting for the view, even if it has cancelled its join since it confirmed.
 */
function askApplicants(group: GroupState, table: ViewTable, { ballot, proposal }: Proposing): void {
  if (proposal === undefined) expireApplicants(group);
  const joiners = proposal?.members.filter(({ isJoiner }) => isJoiner) ?? admissible(group).map(({ member }) => member);
  const body = { kind: 'propose', ballot, received: group.log.received, current: table.proposal } as const;
  for (const { address } of joiners) send(group, address, body);
}

/**
 * Phase 1 at the proposer. Once it has the promises of a quorum and of every member that is not out, and all of their
 * messages, it chooses the proposal and starts phase 2. Until then, it is called again in each step.
 */
function gatherPromises(group: GroupState, table: ViewTable, attempt: Proposing): void {
  const { log } = group;
  // Wait for the messages that other members have, and for the promises of a quorum.
  const source = sourceOf(group, table, attempt);
  if (source !== undefined) return need(group, source);
  if (awaitedMembers(group, table, attempt).length > 0) return;
  let survivors = continuingRanks(group, table, attempt);
  if (!isQuorum(group, table, survivors.length)) {
    // There is no quorum without the members that were marked as slow or silent, so take back those that have promised.
    for (const rank of attempt.promises.keys()) unmarkFailed(group, table.memberAt(rank).id);
    survivors = continuingRanks(group, table, attempt);
    if (!isQuorum(group, table, survivors.length) || sourceOf(group, table, attempt) !== undefined) return;
  }

  // A member that is still ahead of the proposer has failed before its messages could be fetched. Treat it as if it had
  // never responded.
  for (const [rank, { received }] of attempt.promises) if (received > log.received) attempt.promises.delete(rank);
  attempt.promises.set(table.selfRank, ownPromise(group));
  const responses = [...attempt.promises.values()];

  // If none of the survivors (the members that have promised and are not out) has the state, wait until a transfer has
  // finished.
  attempt.awaitsTransfer = !survivors.some((rank) => attempt.promises.get(rank)?.isSettled);
  if (attempt.awaitsTransfer) return;

  // Give the applicants a moment to confirm their requests.
  const { deadlines, now } = group;
  expireApplicants(group);
  if (now < attempt.since + applicantsMs && silentApplicants(group).length > 0) {
    return deadlines.set('retry', attempt.since + applicantsMs);
  }

  // Choose the proposal. One that a member has already accepted takes precedence over a new one.
  const continuing = survivors.map((rank) => table.proposal.members[rank] as ProposedMember);
  const adopted = highestAccepted(responses)?.proposal;
  // A leaver accepts a proposal without having the messages before its cut. If that is how the proposer learned of it,
  // the proposer may lack those messages too. It could not deliver them, so it must not adopt the proposal yet.
  if (adopted !== undefined && adopted.cut > log.received) return;
  attempt.proposal = adopted ?? proposalWithState(group, table, continuing, attempt);
  attempt.awaitsTransfer = attempt.proposal === undefined;
  if (attempt.proposal !== undefined) askToAccept(group, table, attempt, attempt.proposal);
}

/** Starts phase 2: the proposer accepts its proposal, and sends it to the members that have promised. */
function askToAccept(group: GroupState, table: ViewTable, attempt: Proposing, proposal: Proposal): void {
  group.flush.accepted = { ballot: attempt.ballot, proposal };
  attempt.accepts.add(table.selfRank);
  group.flush.silentSince = group.now;
  for (const [rank, { received }] of attempt.promises) {
    if (rank === table.selfRank) continue;
    sendSync(group, attempt.ballot, proposal, table.memberAt(rank).address, received);
  }
  // Applicants that have not confirmed must not trigger another flush, so they are marked as unreached.
  for (const { id } of silentApplicants(group)) noteUnreached(group, id);
}

/** Returns the ranks of the members that have promised and are not out, in ascending order. */
function continuingRanks(group: GroupState, table: ViewTable, attempt: Proposing): number[] {
  const isIn = (rank: number): boolean => !isOut(group, table.memberAt(rank).id);
  return [...attempt.promises.keys()].filter(isIn).toSorted((a, b) => a - b);
}

/**
 * Builds the next proposal in such a way that the last member with the application's state does not leave while another
 * member is waiting for that state. Returns undefined if the flush has to wait for the transfer.
 *
 * Example: ann has the state, bob is receiving it, and ann leaves. Transfers continue during a flush, so ann repeats
 * `propose` until bob's promise says that he is settled. Only then does she propose a view of bob alone. If her leave
 * times out, it is enough that bob has received the whole state, even though he is still restoring it.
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

  // Every holder of the state would leave with this proposal. The successors are the members that stay and need it.
  const successors = stateful.filter(({ id }) => !group.membership.leavers.has(id));
  if (successors.length > 0) {
    group.leave.isHandingOver = holders.some(({ id }) => id === group.self.id);
    // An unsettled proposer cannot know when the holder's leave times out, so it assumes that there is no time left.
    const isLastChance = isLeaveOverdue(group) || !group.isSettled;
    if (isLastChance && successors.some((member) => promiseOf(member)?.isRestoring)) return proposal;

    // Meanwhile, let the leavers without the state go. If they waited too, they would all end at the same time.
    const interim = nextProposal(group, table, continuing, promises, holders);
    return interim.members.filter(({ isJoiner }) => !isJoiner).length < continuing.length ? interim : undefined;
  }
  // Joiners can ask for the state only once they are in a view, so the leavers stay for one more view.
  const hasJoiners = proposal.members.some(({ isJoiner }) => isJoiner);
  return hasJoiners ? nextProposal(group, table, continuing, promises, continuing) : proposal;
}

/** Builds a proposal from the continuing members and the applicants. Leavers in `mustStay` remain in the view. */
function nextProposal(
  group: GroupState,
  table: ViewTable,
  continuing: readonly ProposedMember[],
  promises: Proposing['promises'],
  mustStay: readonly ProposedMember[],
): Proposal {
  const { log, isSettled } = group;
  const staying = continuing.map((member) => ({ ...member, isJoiner: false }));
  // A proposer without the state adds no members. It does not know which messages of a returning member the group has
  // already delivered.
  const members = nextMembers(group, staying, isSettled, mustStay);
  const cut = cutFor(group, table, members, promises);
  const counts = log.countsAt(cut);
  // `nextRequest` is the number of the member's own message that the leader expects next. A member that returns from
  // the other side of a partition has discarded the messages that were delivered there. If this side used its lower
  // count, it would wait for them for ever and never order another message from that member.
  const known = members.map((member) => ({
    ...member,
    nextRequest: Math.max(counts.next(member.id) ?? 0, member.nextRequest),
  }));
  const leaverRanks = [...group.membership.leavers, ...group.membership.downed].flatMap((id) => table.rankOf(id) ?? []);
  const leaderPromise = promises.get(table.rankOf(members[0]?.id as NodeId) ?? -1);
  return {
    epoch: table.view.id + 1,
    members: known,
    cut,
    ...(leaverRanks.length > 0 && { leavers: { ranks: leaverRanks } }),
    ...(leaderPromise?.isStateless && { isLeaderStateless: true }),
  };
}

/**
 * Returns the cut, which is normally the proposer's last message, because it has fetched all that the others have. A
 * leaving proposer that has dropped its backlog uses the last message of the others instead, but at least `log.stable`,
 * up to which all members have the messages. Messages that only the proposer has are then lost, as they would be in a
 * crash. That takes promises from half of the view, because otherwise a message that a majority has could be lost.
 */
function cutFor(
  { log, self, leave, options }: GroupState,
  table: ViewTable,
  members: readonly ProposedMember[],
  promises: Proposing['promises'],
): number {
  if (leave.stage !== 'backlog-dropped' || members.some(({ id }) => id === self.id)) return log.received;
  const others = [...promises].filter(([rank]) => rank !== table.selfRank);
  if (options.quorum === 'majority' && others.length * 2 < table.size) return log.received;
  return Math.max(log.stable, ...others.map(([, { received }]) => received));
}

function sendSync(group: GroupState, ballot: Ballot, proposal: Proposal, to: Address, received: number): void {
  sendMissing(group, to, { epoch: proposal.epoch - 1, received }, proposal.cut);
  send(group, to, { kind: 'sync', ballot, proposal });
}

/** Phase 2 at the proposer. Announces and installs the view once a quorum has accepted it. */
function decide(group: GroupState, table: ViewTable, attempt: Proposing, proposal: Proposal): void {
  if (!isQuorum(group, table, attempt.accepts.size)) return;
  // A quorum is not enough: every member that stays and is not out must also have accepted, which proves that it has
  // the messages before the cut. Members deliver these on `install`, and `safe` delivery promises that the others have
  // a message even if the first member to deliver it crashes.
  const isAwaitingMember = proposal.members.some(({ id, isJoiner }) => {
    const rank = isJoiner ? undefined : table.rankOf(id);
    return rank !== undefined && !attempt.accepts.has(rank) && !isOut(group, id);
  });
  if (isAwaitingMember) return;

  const recipients = proposal.members.filter(({ id }) => id !== group.self.id);
  for (const { address } of recipients) send(group, address, { kind: 'install', proposal });
  // Also tell the members that have promised but are not in the next view, because they leave or are excluded.
  for (const rank of attempt.promises.keys()) {
    const { id, address } = table.memberAt(rank);
    if (rank === table.selfRank || proposal.members.some((member) => member.id === id)) continue;
    send(group, address, { kind: 'install', proposal });
  }
  install(group, proposal, undefined);
}

/** Updates `flush.isMinority`, which is true while a flush is stuck because too many members are out. */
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

/** Returns the accepted proposal with the highest ballot, which Paxos obliges the proposer to adopt. */
function highestAccepted(responses: readonly FlushResponse[]): AcceptedProposal | undefined {
  let highest: AcceptedProposal | undefined;
  for (const { accepted } of responses) {
    if (accepted === undefined) continue;
    if (highest === undefined || compareBallots(accepted.ballot, highest.ballot) > 0) highest = accepted;
  }
  invariant(highest === undefined || highest.proposal.members.length > 0, 'a view has members');
  return highest;
}

/** Negative if `first` is the lower ballot. The rank breaks ties, so two proposers never have equal ballots. */
function compareBallots(first: Ballot, second: Ballot): number {
  return first.round - second.round || first.rank - second.rank;
}

/**
 * Whether `count` members are enough to decide the next view. Any two majorities of a view overlap, so only one next
 * view can be decided (primary partition; Birman and Joseph 1987, Lamport 1998 §2.1). Only a call of `down()` lowers
 * the quorum: here, or on another survivor that is still without a majority afterwards (`reportDead` in meeting.ts).
 */
function isQuorum({ options, membership }: GroupState, table: ViewTable, count: number): boolean {
  const size = table.view.members.filter(({ id }) => !membership.downed.has(id)).length;
  return options.quorum === 'none' ? count > 0 : count * 2 > size;
}
