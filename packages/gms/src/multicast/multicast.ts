import type { Address } from '@grp/core';
import type { ViewChange } from '../api.ts';
import type { GroupMessage } from '../protocol/messages.ts';
import {
  bodyOf,
  headerBytes,
  type AckMessage,
  type OrderedMessage,
  type RequestMessage,
  type StableMessage,
} from '../protocol/frames.ts';
import type { Batch } from './log.ts';
import { firstChange, type ViewTable } from '../views/view-table.ts';
import { requestMessage } from './send-queue.ts';
import { Pace, Sequencer } from './sequencer.ts';
import { drop, emit, logEvent, tryRepeat, send, type GroupState } from '../protocol/state.ts';

// Messages within a view: requests to the leader, ordered messages from the leader, acknowledgements, stability and
// deliveries. Installs each view at its position between the deliveries.

/**
 * Up to this many members, the leader orders messages at once. Waiting for fuller frames would cost more than it saves.
 */
const fewMembers = 8;

/** The rank of the member that has confirmed the fewest messages. */
export function slowest(group: GroupState): number {
  const { multicast } = group;
  const least = Math.min(...multicast.acks.filter((_, rank) => rank !== 0));
  return multicast.acks.indexOf(least, 1);
}

export function onRequest(group: GroupState, rank: number, from: Address, message: RequestMessage): void {
  const { multicast } = group;
  noteAck(group, rank, message.received);
  if (multicast.sequencer === undefined || group.blockedAt !== undefined) return; // the sender repeats it
  const { first, count, frame } = message;
  const acceptance = multicast.sequencer.accept({ rank, first, count, body: bodyOf(message), received: frame });
  if (acceptance !== 'gap') return;

  // All requests that are under way show the same gap, and each `resend` costs a whole window.
  const nextRequest = multicast.sequencer.expected(rank);
  if (tryRepeat(group, `resend ${from} ${message.epoch} ${nextRequest}`, group.config.flushTimeoutMs)) {
    send(group, from, { kind: 'resend', nextRequest });
  }
}

/** From the leader, or from another member that fills a gap. The frames are the same. */
export function onOrdered(group: GroupState, from: Address, message: OrderedMessage): void {
  const { log, table } = group;
  if (message.first + message.count - 1 <= log.received) return;
  if (table === undefined || message.first !== log.received + 1) return need(group, from);
  hold(group, table, message);
  group.multicast.unackedBytes += message.frame.length;
  if (group.blockedAt === undefined) learnStable(group, message.stable);
}

export function onAck(group: GroupState, rank: number, { received }: AckMessage): void {
  noteAck(group, rank, received);
}

export function onStable(group: GroupState, from: Address, { stable, last }: StableMessage): void {
  if (group.blockedAt !== undefined) return;
  learnStable(group, stable);
  if (last > group.log.received) need(group, from);
}

/** Requests the messages after the last received one. */
export function need(group: GroupState, from: Address): void {
  if (group.leave.stage === 'backlog-dropped' && group.flush.proposing === undefined) return;
  if (tryRepeat(group, `need ${from}`)) send(group, from, { kind: 'need', received: group.log.received });
}

/** The links to this peer have a new session, so each side may lack the last messages of the other. */
export function onMemberReset(group: GroupState, peer: Address): void {
  const { table } = group;
  if (table?.rankAt(peer) === undefined) return;
  confirmView(group, table, peer); // a peer that has continued without this member responds with `excluded`
  if (peer !== table.leader.address) return;

  need(group, peer);
  group.own.resend();
}

/** Called after all inputs of a step. Sends, orders, delivers and acknowledges messages. */
export function orderAndDeliver(group: GroupState): void {
  const { multicast } = group;
  multicast.hasOrdered = false;
  multicast.hasRequested = false;
  if (group.table !== undefined && group.blockedAt === undefined) {
    updateStable(group);
    release(group); // before ordering, because the memory in use limits it
    const { isOpen } = group.opening;
    if (group.isSettled && isOpen) sendOwn(group, group.table);
    if (multicast.sequencer !== undefined && isOpen) order(group, group.table, multicast.sequencer);
  }
  deliverToMarks(group);
  deliver(group);
  if (group.table !== undefined && group.blockedAt === undefined) acknowledge(group, group.table);
  watchQueue(group);
}

/** One round orders at most a window. An acknowledgement starts the next round, but a member that is alone gets none. */
export function hasMoreToOrder({ table, multicast, own }: GroupState): boolean {
  return table?.size === 1 && multicast.hasOrdered && !own.isDrained;
}

/** A comparison of the states needs the same place between two deliveries on all members. */
function deliverToMarks(group: GroupState): void {
  const { marks } = group.multicast;
  for (let mark = marks[0]; mark !== undefined; mark = marks[0]) {
    deliver(group, mark.sequence);
    if (group.log.delivered < mark.sequence) return;
    marks.shift();
    emit(group, { type: 'digest', mark });
  }
}

/** Delivers all messages that may be delivered, and installs the views between them. */
export function deliver(group: GroupState, upTo = Infinity): void {
  const { log, options, multicast } = group;
  if (!group.isSettled) return;
  for (;;) {
    const install = multicast.installs[0];
    const open = options.delivery === 'agreed' ? (group.blockedAt ?? log.received) : log.stable;
    const limit = install?.table.proposal.cut ?? Math.min(open, upTo);
    for (let batch = log.deliverNext(limit); batch !== undefined; batch = log.deliverNext(limit)) {
      emit(group, { type: 'deliver', batch });
    }
    if (install === undefined) break;
    multicast.installs.shift();
    log.counts.install(install.table.proposal.members, group.config.goneMax);
    emit(group, { type: 'view', change: install.change });
  }
  release(group);
}

/** A view was decided. It is installed after all earlier messages have been delivered. */
export function queueView(group: GroupState, table: ViewTable, change: ViewChange): void {
  const { multicast } = group;
  multicast.installs.push({ table, change });
  multicast.marks = [];
  multicast.sequencer = table.isLeader ? new Sequencer(table, group.options.frameBytes) : undefined;
  multicast.pace = new Pace(group.config.paceBytes);
  multicast.acks = table.view.members.map(() => 0);
  multicast.heard = table.view.members.map((_, rank) => rank === table.selfRank);
  multicast.stall = undefined;
  group.speed.ackSamples = [];
  group.speed.leaderCheck = undefined;
  multicast.isOrdering = false;
  multicast.unackedBytes = 0;
  const { heartbeatMs } = group.config;
  if (table.isLeader && table.size > 1) group.deadlines.set('heartbeat', group.now + heartbeatMs);
  else group.deadlines.delete('heartbeat');
  for (const key of ['ack', 'stable', 'slow'] as const) group.deadlines.delete(key);
}

/** Notifies the leader, and the sender of the view, that it is installed. */
export function confirmView(group: GroupState, table: ViewTable, broughtBy: Address | undefined): void {
  const { log } = group;
  const message: AckMessage = { kind: 'ack', ...table.stamp, received: log.received };
  const to = new Set([table.leader.address, ...(broughtBy === undefined ? [] : [broughtBy])]);
  for (const peer of to) if (peer !== group.self.address) emit(group, { type: 'send', to: peer, message });
  group.multicast.ackedAt = log.received;
}

/**
 * A member of any release responds to its own view with `ack`. That response arrives after all messages that are under way
 * between the two. A node that has dropped out responds with `leave`.
 */
export function ping(group: GroupState, table: ViewTable, to: Address): void {
  send(group, to, { kind: 'install', proposal: table.proposal }, true);
}

/** The state is complete. The newest view before it becomes the first one that the application sees. */
export function beginDeliveries(group: GroupState, sequence: number): void {
  const { multicast } = group;
  const before = multicast.installs.filter(({ table }) => table.proposal.cut <= sequence);
  const first = before.at(-1);
  multicast.installs = multicast.installs.filter((install) => !before.includes(install));
  if (first === undefined) return;
  const { view } = first.table;
  multicast.installs.unshift({ table: first.table, change: firstChange(group.shown, view) });
  multicast.emittedStable = sequence;
}

/** Forgets the view, because this member is no longer in the group. */
export function stopMulticast(group: GroupState): void {
  const { multicast } = group;
  multicast.sequencer = undefined;
  multicast.installs = [];
  multicast.marks = [];
  multicast.acks = [];
  multicast.heard = [];
  for (const key of ['ack', 'stable', 'heartbeat', 'slow'] as const) group.deadlines.delete(key);
}

export function onMulticastDeadline(group: GroupState, key: 'ack' | 'stable' | 'heartbeat'): void {
  const { table, blockedAt, deadlines, now, config } = group;
  if (table === undefined || blockedAt !== undefined) return;
  if (key === 'ack') sendAck(group, table);
  else sendStable(group, table);
  if (key === 'heartbeat') deadlines.set('heartbeat', now + config.heartbeatMs);
}

function sendOwn(group: GroupState, table: ViewTable): void {
  const { own, log, multicast } = group;
  if (group.leave.stage === 'backlog-dropped' || group.outdated !== undefined) return;
  for (let batch = own.take(); batch !== undefined; batch = own.take()) {
    if (multicast.sequencer !== undefined) {
      const { first, count, frame } = batch;
      const body = frame.subarray(headerBytes);
      multicast.sequencer.accept({ rank: table.selfRank, first, count, body, received: undefined });
      continue;
    }
    const message = requestMessage(batch, table.stamp, log.received);
    emit(group, { type: 'send', to: table.leader.address, message });
    multicast.hasRequested = true;
  }
  if (multicast.hasRequested) noteAcknowledged(group);
}

function order(group: GroupState, table: ViewTable, sequencer: Sequencer): void {
  const { log, config, multicast } = group;
  multicast.pace.acked(multicast.acks);
  const isDue = table.size <= fewMembers || multicast.pace.isDue(sequencer.waitingBytes);
  const unstableBytesMax = isDue ? config.unstableBytesMax : 0;
  while (log.bytes < unstableBytesMax && multicast.pace.isOpen) {
    const message = sequencer.next(log.received + 1, log.stable);
    if (message === undefined) break;
    if (table.others.length > 0) emit(group, { type: 'fan-out', to: table.others, message });
    hold(group, table, message);
    if (table.others.length > 0) multicast.pace.sent(log.received, message.frame.length);
    multicast.hasOrdered = true;
  }
  free(group, sequencer.takeOrdered());
  if (multicast.hasOrdered) {
    multicast.announcedStable = log.stable;
    if (!multicast.isOrdering) logEvent(group, 'gms.orders', { view: table.view.id });
    multicast.isOrdering = true;
  }
  updateStable(group);
  watchStall(group, sequencer.waitingBytes > 0);
}

function hold(group: GroupState, table: ViewTable, message: OrderedMessage): void {
  const { log, own } = group;
  const batch: Batch = log.append(table, message);
  for (const { rank, first } of batch.segments) {
    if (rank !== table.selfRank) continue;
    own.ordered(first, batch.last);
    group.progress.unorderedSince = undefined;
  }
}

function noteAck(group: GroupState, rank: number, received: number): void {
  const { multicast } = group;
  if (received > (multicast.acks[rank] ?? Infinity)) multicast.acks[rank] = received;
}

// All members have the messages that the slowest member has.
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

function acknowledge(group: GroupState, table: ViewTable): void {
  const { log, options, config, deadlines, now, multicast } = group;
  const isSafe = options.delivery === 'safe';
  if (multicast.sequencer !== undefined) {
    if (log.stable <= multicast.announcedStable || table.others.length === 0) return;
    if (isSafe) sendStable(group, table);
    else if (deadlines.get('stable') === undefined) deadlines.set('stable', now + config.stableDelayMs);
  } else if (log.received > multicast.ackedAt) {
    if (isSafe || multicast.unackedBytes >= config.ackBytes) sendAck(group, table);
    else if (deadlines.get('ack') === undefined) deadlines.set('ack', now + config.ackDelayMs);
  }
}

function sendAck(group: GroupState, table: ViewTable): void {
  const { log } = group;
  if (table.isLeader || log.received <= group.multicast.ackedAt) return;
  const message: AckMessage = { kind: 'ack', ...table.stamp, received: log.received };
  emit(group, { type: 'send', to: table.leader.address, message });
  noteAcknowledged(group);
}

function noteAcknowledged(group: GroupState): void {
  const { multicast } = group;
  multicast.ackedAt = group.log.received;
  multicast.unackedBytes = 0;
  group.deadlines.delete('ack');
}

function sendStable(group: GroupState, table: ViewTable): void {
  const { log, deadlines } = group;
  deadlines.delete('stable');
  group.multicast.announcedStable = log.stable;
  const message: StableMessage = { kind: 'stable', ...table.stamp, stable: log.stable, last: log.received };
  if (table.others.length > 0) emit(group, { type: 'fan-out', to: table.others, message });
}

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
 * Invariant: a member counts as slow only while requests wait for it, and it lacks a message from before that wait.
 *
 * Example: under full load, requests always wait, but each frame that the pace allows restarts the time. If eve falls
 * `unstableBytesMax` behind, she sets the speed of all. Then she has `slowExcludeMs` to acknowledge these bytes.
 */
function watchStall(group: GroupState, isWaiting: boolean): void {
  const { deadlines, now, config, multicast, log } = group;
  const { stall, hasOrdered } = multicast;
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

/** Data to or from this peer advances. While the log has room, the leader waits for its majority, and not for one member. */
export function excuseStall(group: GroupState, peer: Address): void {
  const { table, multicast, log, config, now } = group;
  if (multicast.stall === undefined || log.bytes >= config.unstableBytesMax) return;
  if (table?.rankAt(peer) === slowest(group)) multicast.stall = { since: now, last: log.received };
}

/** Flow control: reports when the send queue is full, and again when it is half empty. */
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

// Keeps messages of the next view that arrive before this member has installed that view. The buffer has a limit. Members
// ask again for messages that were dropped.

/** How long early messages wait before this member requests their view. */
const earlyTimeoutMs = 50;
/** The estimated size of a control message in the buffer. */
const controlBytes = 200;

export function holdEarly(group: GroupState, from: Address, message: GroupMessage): void {
  const { config, deadlines, now, early } = group;
  const size = 'frame' in message ? message.frame.length : controlBytes;
  if (deadlines.get('early') === undefined) deadlines.set('early', now + earlyTimeoutMs);
  if (early.bytes + size > config.holdBackBytesMax) return drop(group, 'hold-back buffer full');
  early.epoch = message.epoch;
  early.held.push({ from, message });
  early.bytes += size;
}

/** Whether the view of the early messages is installed. */
export function isEarlyDue(group: GroupState): boolean {
  const { early } = group;
  return early.held.length > 0 && group.table !== undefined && group.table.view.id >= early.epoch;
}

export function takeEarly(group: GroupState): GroupState['early']['held'] {
  const held = group.early.held;
  clearEarly(group);
  return held;
}

export function clearEarly(group: GroupState): void {
  const { early } = group;
  early.held = [];
  early.bytes = 0;
  group.deadlines.delete('early');
}

/** Early messages have waited too long, so this member requests the view from their senders. */
export function onEarlyDeadline(group: GroupState): void {
  const { deadlines, now } = group;
  if (group.early.held.length === 0) return;
  for (const from of new Set(group.early.held.map((early) => early.from))) need(group, from);
  deadlines.set('early', now + 2 * earlyTimeoutMs);
}
