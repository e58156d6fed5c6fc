// Totally ordered multicast within one view, with the leader as the sequencer (PROTOCOL.md, "Within a view"). The state
// machine (protocol/machine.ts) calls the `on…` handlers for each input, and `orderAndDeliver` at the end of each step.
//
// A message normally takes this path:
// 1. Its sender sends it to the leader in a `request` (`sendOwn`).
// 2. The leader queues it (`onRequest`), numbers it, and sends it to all members in an `ordered` frame (`order`).
// 3. Each member appends the frame to its log (`onOrdered`), and sends the leader an `ack` (`acknowledge`).
// 4. Once all members have the message, it is "stable". The leader announces that, and all members free it (`release`).
//
// With the delivery level `agreed`, a member delivers the message after step 3. With `safe`, it waits for step 4. After
// a loss, a member asks for missing frames with `need`, and the leader asks for missing requests with `resend`.
// majority.ts uses the same acknowledgements to find out when a sender's call of `multicast()` may resolve.
//
// A member's "rank" is its index in the view, and the leader has rank 0. While the members agree on the next view
// (views/flush.ts), `group.blockedAt` is set, and no new messages are ordered or delivered. They also agree on the
// "cut", the last message of the old view. `deliver` reports the new view to the application right after that message.
//
// These functions work on `GroupState`, whose main fields here are:
// - `table`: the current view, or undefined if this member is in none. `table.stamp` goes into each message, and names
//   the group and the view's id (the "epoch").
// - `log`: the ordered messages, with the sequence numbers up to which they are `received`, `delivered` and `stable`.
// - `own`: the queue of this member's own messages, which it keeps until they are stable.
// - `multicast`: the acknowledgements and queued views. Its `sequencer` is set only at the leader.
// - `isSettled`: whether this member has the application's state. A new member delivers nothing before that.
//
// The end of the file has two smaller mechanisms: detecting a slow member (`watchStall`), and backpressure on the
// application (`watchQueue`).
import type { Address } from '@grp/core';
import type { ViewChange } from '../api.ts';
import {
  bodyOf,
  headerBytes,
  type AckMessage,
  type OrderedMessage,
  type RequestMessage,
  type StableMessage,
} from '../protocol/frames.ts';
import type { Batch } from './log.ts';
import {
  announceSecured,
  awaitMajority,
  isAckAwaited,
  learnSecured,
  noteReceived,
  reportSecured,
  resetMajority,
  stableMessage,
  wantsReceipts,
} from './majority.ts';
import { firstChange, type ViewTable } from '../views/view-table.ts';
import { requestMessage } from './send-queue.ts';
import { Pace, Sequencer } from './sequencer.ts';
import { emit, logEvent, tryRepeat, send, type GroupState } from '../protocol/state.ts';

/**
 * In a view of up to this many members, the leader does not hold requests back to fill its frames (`Pace.isDue`). The
 * delay would cost more than it saves.
 */
const fewMembers = 8;

/** Returns the rank of the follower that has acknowledged the fewest messages. Only the leader knows this. */
export function slowest(group: GroupState): number {
  const { multicast } = group;
  const least = Math.min(...multicast.acks.filter((_, rank) => rank !== 0));
  return multicast.acks.indexOf(least, 1);
}

/** Queues a member's request at the leader. A request also carries its sender's acknowledgement. */
export function onRequest(group: GroupState, rank: number, from: Address, message: RequestMessage): void {
  const { multicast } = group;
  noteAck(group, rank, message.received);
  // It is safe to ignore the request, because the sender retransmits it in the next view.
  if (multicast.sequencer === undefined || group.blockedAt !== undefined) return;
  const { first, count, frame } = message;
  const acceptance = multicast.sequencer.accept({ rank, first, count, body: bodyOf(message), received: frame });
  if (acceptance !== 'gap') return;

  // Every request in flight behind the lost one reveals the same gap. Rate-limit the response, because each `resend`
  // makes the sender retransmit its whole send window.
  const nextRequest = multicast.sequencer.expected(rank);
  if (tryRepeat(group, `resend ${from} ${message.epoch} ${nextRequest}`, group.config.flushTimeoutMs)) {
    send(group, from, { kind: 'resend', nextRequest });
  }
}

/**
 * Appends a frame to the log. It comes from the leader, or from another member that retransmits it. A duplicate is
 * ignored. A frame that follows a gap is dropped, and the missing messages are requested.
 */
export function onOrdered(group: GroupState, from: Address, message: OrderedMessage): void {
  const { log, table } = group;
  if (message.first + message.count - 1 <= log.received) return;
  if (table === undefined || message.first !== log.received + 1) return need(group, from);
  noteReceived(group, appendToLog(group, table, message));
  group.multicast.unackedBytes += message.frame.length;
  if (group.blockedAt === undefined) learnStable(group, message.stable);
}

export function onAck(group: GroupState, rank: number, message: AckMessage): void {
  noteAck(group, rank, message.received);
  if (message.wantsReceipts && group.table?.isLeader) group.majority.senders.add(rank);
}

/** Handles the leader's `stable` message. It also names the leader's last message, which reveals a lost final frame. */
export function onStable(group: GroupState, from: Address, { stable, last, secured }: StableMessage): void {
  if (secured !== undefined) {
    group.majority.isUrgent = true;
    learnSecured(group, secured);
  }
  if (group.blockedAt !== undefined) return;
  learnStable(group, stable);
  if (last > group.log.received) need(group, from);
}

/** Asks a peer to retransmit everything after the last message in the log. The request is rate-limited. */
export function need(group: GroupState, from: Address): void {
  // A member whose leave is overdue may have reset its links, so that its vote for the next view is not stuck behind
  // queued messages (`dropBacklog` in views/lifecycle.ts). It must not fill them up again, unless it leads the view
  // change itself.
  if (group.leave.stage === 'backlog-dropped' && group.flush.proposing === undefined) return;
  if (tryRepeat(group, `need ${from}`)) send(group, from, { kind: 'need', received: group.log.received });
}

/** Called when the link to a peer was reset, which may have lost the latest messages in both directions. */
export function onMemberReset(group: GroupState, peer: Address): void {
  const { table } = group;
  if (table?.rankAt(peer) === undefined) return;
  // Send an `ack`, in case the last one was lost. A peer that has moved on to a view without this member responds to it
  // with `excluded`.
  confirmView(group, table, peer);
  if (peer !== table.leader.address) return;

  need(group, peer);
  group.own.resend();
}

/**
 * Called after all inputs of a step. Sends, orders, delivers and acknowledges messages.
 *
 * One pass orders at most a send window of messages. Normally, an acknowledgement triggers the next pass, but a member
 * that is alone in its view never receives one, so it continues here.
 */
export function orderAndDeliver(group: GroupState): void {
  let hasOrdered: boolean;
  do hasOrdered = runPass(group);
  while (group.table?.size === 1 && hasOrdered && !group.own.isDrained);
}

/** One pass of `orderAndDeliver`. Returns whether it has ordered any messages. */
function runPass(group: GroupState): boolean {
  const { multicast } = group;
  let hasOrdered = false;
  if (group.table !== undefined && group.blockedAt === undefined) {
    updateStable(group);
    release(group); // first, because `order` stops when the log is full
    requestReceipts(group, group.table);
    // A group is open when it has enough members to accept messages.
    const { isOpen } = group.opening;
    if (group.isSettled && isOpen) sendOwn(group, group.table);
    if (multicast.sequencer !== undefined && isOpen) hasOrdered = order(group, group.table, multicast.sequencer);
  }
  if (group.table !== undefined) announceSecured(group, group.table);
  deliverToMarks(group);
  deliver(group);
  if (group.table !== undefined && group.blockedAt === undefined) acknowledge(group, group.table);
  watchQueue(group);
  return hasOrdered;
}

/**
 * Delivers up to each pending mark, and requests a digest of the application's state there. A mark is the position at
 * which `verify()` compares the states, so every member must take its digest after exactly that message.
 */
function deliverToMarks(group: GroupState): void {
  const { marks } = group.multicast;
  for (let mark = marks[0]; mark !== undefined; mark = marks[0]) {
    deliver(group, mark.sequence);
    if (group.log.delivered < mark.sequence) return;
    marks.shift();
    emit(group, { type: 'digest', mark });
  }
}

/** Delivers the messages that are ready, up to `upTo`, and reports each queued view at its position among them. */
export function deliver(group: GroupState, upTo = Infinity): void {
  const { log, options, multicast } = group;
  if (!group.isSettled) return;
  for (;;) {
    // `installs` holds the decided views that the application has not seen yet. During a view change, `blockedAt` is
    // the last message that this member had when the change began.
    const install = multicast.installs[0];
    const deliverable = options.delivery === 'agreed' ? (group.blockedAt ?? log.received) : log.stable;
    // If a view is queued, first deliver everything up to its cut. This is correct with `safe` too, because a view is
    // decided only when all remaining members have these messages.
    const limit = install?.table.proposal.cut ?? Math.min(deliverable, upTo);
    for (let batch = log.deliverNext(limit); batch !== undefined; batch = log.deliverNext(limit)) {
      emit(group, { type: 'deliver', batch });
    }
    if (install === undefined) break;
    multicast.installs.shift();
    log.counts.install(install.table.proposal.members, group.config.goneMax);
    emit(group, { type: 'view', change: install.change });
  }
  reportSecured(group);
  release(group);
}

/**
 * Called when this member enters a view. Resets the multicast state for it, and queues the view for `deliver`, which
 * reports it to the application after all earlier messages.
 */
export function queueView(group: GroupState, table: ViewTable, change: ViewChange): void {
  const { multicast } = group;
  multicast.installs.push({ table, change });
  resetMajority(group, table);
  multicast.marks = [];
  multicast.sequencer = table.isLeader ? new Sequencer(table, group.options.frameBytes) : undefined;
  multicast.pace = new Pace(group.config.paceBytes);
  // By rank, the last message that each member has acknowledged, and whether it has been heard from in this view.
  multicast.acks = table.view.members.map(() => 0);
  multicast.isHeardFrom = table.view.members.map((_, rank) => rank === table.selfRank);
  multicast.stall = undefined;
  group.speed.ackSamples = [];
  group.speed.leaderCheck = undefined;
  multicast.hasLoggedOrdering = false;
  multicast.unackedBytes = 0;
  const { heartbeatMs } = group.config;
  if (table.isLeader && table.size > 1) group.deadlines.set('heartbeat', group.now + heartbeatMs);
  else group.deadlines.delete('heartbeat');
  for (const key of ['ack', 'stable', 'slow'] as const) group.deadlines.delete(key);
}

/**
 * Sends an `ack` to the leader and to `broughtBy`, the peer that sent the view. It shows them that this member has
 * installed the view, and which messages it has.
 */
export function confirmView(group: GroupState, table: ViewTable, broughtBy: Address | undefined): void {
  const message = ackMessage(group, table);
  const to = new Set([table.leader.address, ...(broughtBy === undefined ? [] : [broughtBy])]);
  for (const peer of to) if (peer !== group.self.address) emit(group, { type: 'send', to: peer, message });
  group.multicast.ackedAt = message.received;
}

/**
 * Builds an `ack`. It omits the messages that have arrived since a view change began. This member's promise did not
 * list them, so the next view may drop them, and they must not count towards a majority.
 */
function ackMessage(group: GroupState, table: ViewTable): AckMessage {
  const message = { kind: 'ack', ...table.stamp, received: group.blockedAt ?? group.log.received } as const;
  return wantsReceipts(group, table) ? { ...message, wantsReceipts: true } : message;
}

/**
 * Once in each view, a sender that needs acknowledgements tells the leader, and the leader tells the followers. This
 * runs before the messages are sent, so that the first of them is already acknowledged without delay.
 */
function requestReceipts(group: GroupState, table: ViewTable): void {
  const { majority } = group;
  if (!majority.hasAsked && wantsReceipts(group, table)) {
    majority.hasAsked = true;
    if (table.isLeader) majority.senders.add(table.selfRank);
    else confirmView(group, table, undefined);
  }
  if (majority.isUrgent || majority.senders.size === 0) return;
  majority.isUrgent = true;
  sendStable(group, table);
}

/**
 * Pings a member by sending it the current view again, to which a member responds with `ack`. Links are
 * FIFO, so the response arrives after all messages that are already in flight between the two. A node that has dropped
 * out of the group responds with `leave`.
 */
export function ping(group: GroupState, table: ViewTable, to: Address): void {
  const isRetry = true;
  send(group, to, { kind: 'install', proposal: table.proposal }, isRetry);
}

/**
 * Called when a joining member has restored a state that includes all messages up to `sequence`. Of the views that were
 * queued up to that position, only the newest is kept. It becomes the first view that the application sees.
 */
export function beginDeliveries(group: GroupState, sequence: number): void {
  const { multicast } = group;
  const before = multicast.installs.filter(({ table }) => table.proposal.cut <= sequence);
  const first = before.at(-1);
  multicast.installs = multicast.installs.filter((install) => !before.includes(install));
  if (first === undefined) return;
  const { view } = first.table;
  // After a rejoin, the change lists who is gone since the last view that the application saw.
  multicast.installs.unshift({ table: first.table, change: firstChange(group.applicationView, view) });
  multicast.emittedStable = sequence;
}

/** Clears the multicast state and its timers when this member is no longer in the view. */
export function stopMulticast(group: GroupState): void {
  const { multicast } = group;
  multicast.sequencer = undefined;
  multicast.installs = [];
  multicast.marks = [];
  multicast.acks = [];
  multicast.isHeardFrom = [];
  for (const key of ['ack', 'stable', 'heartbeat', 'slow'] as const) group.deadlines.delete(key);
}

/** Sends a delayed `ack` or `stable` message. The leader's heartbeat is a periodic `stable` message. */
export function onMulticastDeadline(group: GroupState, key: 'ack' | 'stable' | 'heartbeat'): void {
  const { table, blockedAt, deadlines, now, config } = group;
  if (table === undefined || blockedAt !== undefined) return;
  if (key === 'ack') sendAck(group, table);
  else sendStable(group, table);
  if (key === 'heartbeat') deadlines.set('heartbeat', now + config.heartbeatMs);
}

/** Sends this member's queued messages to the leader. The leader passes its own directly to the sequencer. */
function sendOwn(group: GroupState, table: ViewTable): void {
  const { own, log, multicast } = group;
  // Send nothing if an overdue leave has given up these messages, or if this member's state is `outdated`, which means
  // that another member's state is about to replace it.
  if (group.leave.stage === 'backlog-dropped' || group.outdated !== undefined) return;
  let hasRequested = false;
  for (let batch = own.take(); batch !== undefined; batch = own.take()) {
    if (multicast.sequencer !== undefined) {
      const { first, count, frame } = batch;
      const body = frame.subarray(headerBytes);
      multicast.sequencer.accept({ rank: table.selfRank, first, count, body, received: undefined });
      continue;
    }
    const message = requestMessage(batch, table.stamp, log.received);
    emit(group, { type: 'send', to: table.leader.address, message });
    hasRequested = true;
  }
  if (hasRequested) noteAckSent(group);
}

/**
 * At the leader, turns queued requests into frames and sends them to the followers. Two limits apply.
 * `unstableBytesMax` caps the size of the log, and so how far the leader can get ahead of the slowest member. `Pace`
 * limits how far it can get ahead of the majority. Returns whether any messages were ordered.
 */
function order(group: GroupState, table: ViewTable, sequencer: Sequencer): boolean {
  const { log, config, multicast } = group;
  multicast.pace.acked(multicast.acks);
  const isDue = table.size <= fewMembers || multicast.pace.isDue(sequencer.waitingBytes);
  // A limit of 0 skips the loop, so that the requests accumulate for fuller frames.
  const unstableBytesMax = isDue ? config.unstableBytesMax : 0;
  let hasOrdered = false;
  while (log.bytes < unstableBytesMax && multicast.pace.isOpen) {
    const message = sequencer.next(log.received + 1, log.stable);
    if (message === undefined) break;
    if (table.others.length > 0) emit(group, { type: 'fan-out', to: table.others, message });
    awaitMajority(group, appendToLog(group, table, message));
    if (table.others.length > 0) multicast.pace.sent(log.received, message.frame.length);
    hasOrdered = true;
  }

  // The requests have been copied into frames, so the network messages that carried them can be freed.
  free(group, sequencer.takeOrdered());
  if (hasOrdered) {
    multicast.announcedStable = log.stable;
    if (!multicast.hasLoggedOrdering) logEvent(group, 'gms.orders', { view: table.view.id });
    multicast.hasLoggedOrdering = true;
  }
  updateStable(group);
  watchStall(group, { isWaiting: sequencer.waitingBytes > 0, hasOrdered });
  return hasOrdered;
}

/** Appends a frame to the log, and tells the send queue which of this member's own messages are now ordered. */
function appendToLog(group: GroupState, table: ViewTable, message: OrderedMessage): Batch {
  const { log, own } = group;
  const batch: Batch = log.append(table, message);
  for (const { rank, first } of batch.segments) {
    if (rank !== table.selfRank) continue;
    own.ordered(first, batch.last);
    group.progress.unorderedSince = undefined;
  }
  return batch;
}

/** Records that a member has all messages up to `received`. Only the leader makes use of this. */
function noteAck(group: GroupState, rank: number, received: number): void {
  const { multicast } = group;
  if (received > (multicast.acks[rank] ?? Infinity)) multicast.acks[rank] = received;
}

/** At the leader, advances `stable` to the lowest acknowledgement of any member. */
function updateStable(group: GroupState): void {
  const { multicast } = group;
  if (multicast.sequencer === undefined) return;
  const { log } = group;
  multicast.acks[0] = log.received;
  let least = log.received;
  for (const received of multicast.acks) if (received < least) least = received;
  learnStable(group, least);
}

function learnStable(group: GroupState, stable: number): void {
  const { log } = group;
  if (stable > log.stable) log.stable = Math.min(stable, log.received);
}

/**
 * Reports progress: a follower acknowledges what it has received, and the leader announces what is stable. With `safe`,
 * deliveries wait for these reports, so they are sent immediately. With `agreed`, they are delayed, because the next
 * `request` or `ordered` frame can carry the same information. But a follower stops delaying its `ack` once `ackBytes`
 * are unacknowledged, or if senders wait for a majority.
 */
function acknowledge(group: GroupState, table: ViewTable): void {
  const { log, options, config, deadlines, now, multicast } = group;
  const isSafe = options.delivery === 'safe';
  if (multicast.sequencer !== undefined) {
    if (log.stable <= multicast.announcedStable || table.others.length === 0) return;
    if (isSafe) sendStable(group, table);
    else if (deadlines.get('stable') === undefined) deadlines.set('stable', now + config.stableDelayMs);
  } else if (log.received > multicast.ackedAt) {
    // If a request of this member is in flight, another frame is about to arrive, and one `ack` can cover both.
    const isAwaited = isAckAwaited(group) && group.own.isDrained;
    if (isSafe || isAwaited || multicast.unackedBytes >= config.ackBytes) sendAck(group, table);
    else if (deadlines.get('ack') === undefined) deadlines.set('ack', now + config.ackDelayMs);
  }
}

function sendAck(group: GroupState, table: ViewTable): void {
  const { log } = group;
  if (table.isLeader || log.received <= group.multicast.ackedAt) return;
  emit(group, { type: 'send', to: table.leader.address, message: ackMessage(group, table) });
  noteAckSent(group);
}

/** Records that this member has acknowledged its whole log, in an `ack` or as part of a `request`. */
function noteAckSent(group: GroupState): void {
  const { multicast } = group;
  multicast.ackedAt = group.log.received;
  multicast.unackedBytes = 0;
  group.deadlines.delete('ack');
}

function sendStable(group: GroupState, table: ViewTable): void {
  const { log, deadlines } = group;
  deadlines.delete('stable');
  group.multicast.announcedStable = log.stable;
  const message = stableMessage(group, table);
  if (table.others.length > 0) emit(group, { type: 'fan-out', to: table.others, message });
}

/** Frees the messages that are both stable and delivered, and emits the `stable` event for them. */
function release(group: GroupState): void {
  const { log, own, multicast } = group;
  const sequence = Math.min(log.stable, log.delivered);
  free(group, log.release(log.stable));
  if (sequence <= multicast.emittedStable) return;
  own.release(sequence);
  multicast.emittedStable = sequence;
  emit(group, { type: 'stable', sequence });
}

function free(group: GroupState, frames: readonly Uint8Array[]): void {
  if (frames.length > 0) emit(group, { type: 'free', frames });
}

/**
 * At the leader, measures how long requests have been held up by a slow member (a "stall"). `onSlow` in
 * views/slow-members.ts excludes the slowest member when a stall has lasted for `slowExcludeMs`.
 *
 * Waiting requests alone don't prove that a member is slow, because under full load there always are some. So the
 * stall's clock restarts whenever the leader orders a frame and the log still has room. It also restarts when all
 * members have acknowledged everything that was in the log when the clock last started. For example, if a member falls
 * 16 MiB (the default `unstableBytesMax`) behind, the log is full and that member sets the speed of the whole group. It
 * then has at most `slowExcludeMs` to acknowledge those 16 MiB.
 */
function watchStall(group: GroupState, { isWaiting, hasOrdered }: { isWaiting: boolean; hasOrdered: boolean }): void {
  const { deadlines, now, config, multicast, log } = group;
  const { stall } = multicast;
  if (!isWaiting) {
    multicast.stall = undefined;
    deadlines.delete('slow');
    return;
  }

  const isFlowing = hasOrdered && log.bytes < config.unstableBytesMax;
  if (stall === undefined) deadlines.set('slow', now + config.slowHintMs);
  if (stall === undefined || isFlowing || log.stable >= stall.last) {
    multicast.stall = { since: now, last: log.received };
  }
}

/**
 * Called when a transfer to or from `peer` makes progress. If that peer is the slowest member and the log still has
 * room, restarts the stall's clock, because the leader is then waiting for the majority and not for a single member.
 */
export function excuseStall(group: GroupState, peer: Address): void {
  const { table, multicast, log, config, now } = group;
  if (multicast.stall === undefined || log.bytes >= config.unstableBytesMax) return;
  if (table?.rankAt(peer) === slowest(group)) multicast.stall = { since: now, last: log.received };
}

/** Signals backpressure: emits `blocked` when the send queue is full, and `unblocked` when it is below half again. */
export function watchQueue(group: GroupState): void {
  const { own, config, multicast } = group;
  if (!multicast.isFlowBlocked && own.isFull) {
    multicast.isFlowBlocked = true;
    emit(group, { type: 'blocked', reason: 'flow' });
  } else if (multicast.isFlowBlocked && own.waitingBytes * 2 < config.sendQueueBytes) {
    multicast.isFlowBlocked = false;
    emit(group, { type: 'unblocked' });
  }
}
