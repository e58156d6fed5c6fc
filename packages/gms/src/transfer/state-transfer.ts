import type { Address, Millis } from '@grp/core';
import { typedArrayLevel } from '@grp/core/wire';
import { giveWayToKept, hasNoStateFor, isBlank, keptUntil } from './kept-state.ts';
import { isOut } from '../views/membership.ts';
import type { ControlBody } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import { Log, RequestCounts } from '../multicast/log.ts';
import { ping } from '../multicast/multicast.ts';
import type { ViewTable } from '../views/view-table.ts';
import { emit, send, type Donation, type GroupState } from '../protocol/state.ts';

type Head = Extract<ControlBody, { kind: 'state-head' }>;
type Request = Extract<ControlBody, { kind: 'state-request' }>;
type Refusal = Extract<ControlBody, { kind: 'state-refused' }> & Stamp;
type Chunk = Extract<ControlBody, { kind: 'state-chunk' }>;
type Credit = Extract<ControlBody, { kind: 'state-credit' }>;

/** A kept state counts as this much younger than its group. So it loses against that group, whose age is only estimated. */
const keptMarginMs = 1_000;

// The receiving side of a state transfer. One member, the donor, sends its state in slices, as fast as the application takes
// them. Later messages wait until the state is complete. If the donor fails, another one starts again.

/** This member has joined a view and needs the state. */
export function beginTransfer(group: GroupState): void {
  const { incoming } = group;
  incoming.refused.clear();
  incoming.stateless.clear();
  incoming.aloneSince = undefined;
  askDonor(group);
}

/** The application has a state of this view. `log` begins after it. */
export function keepState(group: GroupState, log: Log, foundedAt: Millis): void {
  const { table } = group;
  group.kept = table && { log, view: table.view.id, lineage: table.stamp.lineage, since: foundedAt + keptMarginMs };
}

export function onStateHead(group: GroupState, from: Address, head: Head): void {
  const { incoming } = group;
  if (!isFromDonor(group, from, head.transfer) || incoming.head !== undefined) return;
  if (head.sequence < group.log.delivered) {
    abortTransfer(group); // this member replaces an outdated state, and is ahead of the donor
    return retrySoon(group);
  }
  incoming.head = head;
  incoming.aloneSince = undefined;
  noteDonor(group);
  emit(group, {
    type: 'restore',
    transfer: head.transfer,
    ...(incoming.isBare && { missedCount: missedBefore(group, head) }),
  });
}

/** How many messages the own state may lack. Equal hashes mean the same messages. */
function missedBefore({ kept }: GroupState, { sequence, hash }: Head): number {
  return kept?.log.hash.state.join() === hash.join() ? 0 : sequence;
}

export function onStateChunk(group: GroupState, from: Address, { transfer, bytes, isLast }: Chunk): void {
  if (!isFromDonor(group, from, transfer) || group.incoming.head === undefined) return;
  noteDonor(group);
  group.incoming.unreadBytes += bytes.length;
  group.incoming.isComplete = isLast;
  emit(group, { type: 'restore-chunk', transfer, bytes, isLast });
}

export function onStateRefused(group: GroupState, from: Address, { transfer, hasNone, epoch }: Refusal): void {
  const { incoming } = group;
  if (!isFromDonor(group, from, transfer) || incoming.donor === undefined) return;
  const isStateless = hasNone === true && epoch === group.table?.view.id;
  (isStateless ? incoming.stateless : incoming.refused).add(incoming.donor);
  incoming.donor = undefined; // it needs no notice
  abortTransfer(group);
  if (isStateless) askDonor(group);
  else retrySoon(group);
}

export function transfersStateWith(group: GroupState, peer: Address): boolean {
  return peer === donorAddress(group) || [...group.donor.donations.values()].some(({ to }) => to === peer);
}

/** Chunks have no numbers, so a transfer cannot continue after the link may have lost some. */
export function onTransferReset(group: GroupState, peer: Address): void {
  for (const { id, to, transfer } of group.donor.donations.values()) {
    if (to !== peer) continue;
    endDonation(group, id);
    send(group, to, { kind: 'state-refused', transfer, isFinal: false });
  }

  if (peer !== donorAddress(group) || group.incoming.isComplete) return;
  abortTransfer(group);
  retrySoon(group);
}

/**
 * Other data arrives from this peer. Invariant: a donor is not silent while data that may be ahead of its next chunk arrives.
 *
 * Example: ann's chunk waits for 6 s behind her long message, and so does her response to bob's ping. So bob waits. If
 * her `capture` hangs instead, the response arrives without a chunk, and her further messages excuse nothing.
 */
export function onTransferAdvance(group: GroupState, peer: Address): void {
  const { incoming, table, now, config } = group;
  if (table === undefined || peer !== donorAddress(group)) return;
  if (incoming.ping === undefined && now - incoming.heardAt >= config.stateTimeoutMs / 5) {
    incoming.ping = 'sent';
    ping(group, table, peer);
  }
  if (incoming.ping === 'sent') incoming.heardAt = now;
}

export function onDonorAck(group: GroupState, from: Address): void {
  if (group.incoming.ping === 'sent' && from === donorAddress(group)) group.incoming.ping = 'answered';
}

/** The application has begun to replace its state. */
export function onStateRestoring(group: GroupState, transfer: number): void {
  const { incoming, options } = group;
  if (options.isRestoreAtomic !== true) group.kept = undefined;
  if (transfer === incoming.transfer && incoming.head !== undefined) incoming.isRestoring = true;
}

/** The application has processed so many bytes, so the donor may send more. */
export function onStateConsumed(group: GroupState, transfer: number, bytes: number): void {
  const donor = donorAddress(group);
  if (transfer !== group.incoming.transfer || donor === undefined) return;
  group.incoming.unreadBytes -= bytes;
  noteDonor(group);
  send(group, donor, { kind: 'state-credit', transfer, bytes });
}

/** False: the application refused this state. */
export function onStateRestored(group: GroupState, transfer: number, isOk: boolean): boolean {
  const { incoming } = group;
  if (transfer !== incoming.transfer || incoming.head === undefined) return true; // belongs to an abandoned transfer
  incoming.isRestored = isOk;
  incoming.isRestoring = false;
  noteDonor(group);

  const { sequence, requests, hash, ageMs = 0 } = incoming.head;
  if (!isOk) return false;
  const staysBlank = incoming.isBare ? keptUntil(group) === 0 : incoming.head.isBlank === true;
  group.blankAt = staysBlank ? sequence : undefined;
  if (!staysBlank) group.outdated = undefined;
  keepState(group, new Log(sequence, RequestCounts.from(requests, new Set()), hash), group.now - ageMs);
  return true;
}

/** Asks another donor if this one is silent. False: nobody is left who has the state. */
export function checkDonor(group: GroupState): boolean {
  const { now, config, deadlines, incoming } = group;
  if (incoming.donor === undefined) return askDonor(group);

  const isOwnDelay = incoming.isRestoring && (incoming.isComplete || incoming.unreadBytes > 0);
  // The log reaches a restored state soon, unless the donor has crashed with the messages before it.
  const awaitsLog = incoming.isRestored && !isOut(group, incoming.donor);
  if (isOwnDelay || awaitsLog) noteDonor(group);
  const deadline = incoming.heardAt + config.stateTimeoutMs;
  if (now < deadline) {
    deadlines.set('donor', deadline);
    return true;
  }
  emit(group, { type: 'hint', member: incoming.donor });
  incoming.refused.add(incoming.donor);
  abortTransfer(group);
  return askDonor(group);
}

/** Asks another donor if this one is gone. False: nobody is left who has the state. */
export function replaceLostDonor(group: GroupState, table: ViewTable): boolean {
  const { donor, isComplete } = group.incoming;
  if (donor === undefined || isComplete || (table.rankOf(donor) !== undefined && !isOut(group, donor))) return true;
  abortTransfer(group);
  return askDonor(group);
}

/** A view was installed. If the donor had delivered messages after its cut, they are not in the log. */
export function checkStateCut(group: GroupState, table: ViewTable): void {
  const { incoming } = group;
  incoming.stateless.clear(); // they may have got a state from a member that is gone now
  incoming.ping = undefined; // a response from the last view is dropped
  if (incoming.head === undefined || incoming.head.sequence <= table.proposal.cut) return;
  abortTransfer(group);
  askDonor(group); // if nobody is left, the next deadline notices it
}

export function stopTransfer(group: GroupState): void {
  abortTransfer(group);
  group.deadlines.delete('donor');
}

/** The state is complete. */
export function endTransfer(group: GroupState): void {
  group.donor.turnedAway = undefined;
  resetIncoming(group);
  group.deadlines.delete('donor');
}

// False: for a long time, nobody was there who has the state. New members are spread over the old ones. The leader is the
// last choice, because it has the most work.
function askDonor(group: GroupState): boolean {
  const { table, now, config, deadlines, incoming } = group;
  if (table === undefined) return true;
  const others = table.view.members.filter((_, rank) => rank !== table.selfRank);
  incoming.isBare = others.every(({ id }) => incoming.stateless.has(id));
  const live = others.filter(({ id }) => !isOut(group, id) && (incoming.isBare || !incoming.stateless.has(id)));
  const veterans = live.filter(({ id }) => table.isOldMember(table.rankOf(id)));
  // If no old member is left, another new one may have the state by now.
  const able = veterans.length > 0 ? veterans : live;
  const willing = able.filter(({ id }) => !incoming.refused.has(id));
  if (willing.length === 0) {
    // All donors are busy or cannot be reached. Tries for a while, because this member already counts for the majority.
    // A flush does not end if the old members have no state either.
    if (veterans.length > 0 && group.blockedAt === undefined) incoming.aloneSince = undefined;
    else incoming.aloneSince ??= now;
    incoming.refused.clear();
    retrySoon(group);
    return now - (incoming.aloneSince ?? now) < 2 * config.stateTimeoutMs;
  }
  const donor = willing[(willing.length * 2 - 1 - (table.selfRank % willing.length)) % willing.length];
  if (donor === undefined) return true;
  incoming.donor = donor.id;
  incoming.transfer++;
  noteDonor(group);
  deadlines.set('donor', now + config.stateTimeoutMs);
  const request = { kind: 'state-request', transfer: incoming.transfer, level: typedArrayLevel } as const;
  const needsState = !incoming.isBare && group.options.isStateless !== true;
  send(group, donor.address, needsState ? { ...request, needsState, keptUntil: keptUntil(group) } : request);
  return true;
}

function retrySoon(group: GroupState): void {
  const { deadlines, now } = group;
  deadlines.set('donor', now + 50);
}

function abortTransfer(group: GroupState): void {
  const { incoming } = group;
  const donor = incoming.isComplete ? undefined : donorAddress(group);
  if (donor !== undefined) {
    send(group, donor, { kind: 'state-credit', transfer: incoming.transfer, bytes: 0, isAbandoned: true });
  }
  if (incoming.head !== undefined) emit(group, { type: 'restore-abort', transfer: incoming.transfer });
  resetIncoming(group);
}

function resetIncoming({ incoming }: GroupState): void {
  incoming.isComplete = false;
  incoming.isRestoring = false;
  incoming.unreadBytes = 0;
  incoming.donor = undefined;
  incoming.head = undefined;
  incoming.isRestored = false;
}

function noteDonor(group: GroupState): void {
  group.incoming.heardAt = group.now;
  group.incoming.ping = undefined;
}

function donorAddress(group: GroupState): Address | undefined {
  const { table, incoming } = group;
  const rank = incoming.donor === undefined ? undefined : table?.rankOf(incoming.donor);
  return rank === undefined ? undefined : table?.view.members[rank]?.address;
}

function isFromDonor(group: GroupState, from: Address, transfer: number): boolean {
  return transfer === group.incoming.transfer && from === donorAddress(group);
}

// The side of the donor: captures the state between two deliveries, and sends it in slices, as fast as the new member
// allows.

export function onStateRequest(group: GroupState, from: Address, asked: Request): void {
  const { transfer, level = 1, needsState } = asked;
  const { donor } = group;
  donor.requests = donor.requests.filter((request) => request.from !== from); // this request replaces the old one
  if (needsState === true && hasNoStateFor(group, from, asked)) {
    giveWayToKept(group, from, asked);
    return send(group, from, { kind: 'state-refused', transfer, isFinal: true, hasNone: true });
  }
  if (group.isSettled && donor.requests.length < group.config.membersMax && !turnAway(group, from)) {
    donor.requests.push({ from, transfer, level });
  } else send(group, from, { kind: 'state-refused', transfer, isFinal: false });
}

// A member whose state may lack messages refuses each new member once. That one returns only if no other member has helped it.
function turnAway({ donor: { turnedAway }, table }: GroupState, asker: Address): boolean {
  if (turnedAway === undefined || table?.rankAt(asker) === undefined || table.size <= 2) return false;
  if (turnedAway.delete(asker)) return false;
  turnedAway.add(asker);
  return true;
}

export function onStateCredit(group: GroupState, from: Address, { transfer, bytes, isAbandoned }: Credit): void {
  const { donor } = group;
  if (isAbandoned) donor.requests = donor.requests.filter((request) => request.from !== from);
  for (const donation of donor.donations.values()) {
    if (donation.to !== from || donation.transfer !== transfer) continue;
    donation.credit += bytes;
    if (isAbandoned) endDonation(group, donation.id);
    else sendSlices(group, donation);
  }
}

export function onCaptured(group: GroupState, id: number, bytes: Uint8Array, isLast: boolean): void {
  const donation = group.donor.donations.get(id);
  if (donation === undefined) return;
  donation.isDrawing = false;
  const { stateChunkBytes: size } = group.config;
  for (let start = 0; start < bytes.length; start += size) {
    const slice = bytes.subarray(start, start + size);
    donation.slices.push({ bytes: slice, isLast: isLast && start + size >= bytes.length });
  }
  if (bytes.length === 0 && isLast) donation.slices.push({ bytes, isLast });
  sendSlices(group, donation);
}

export function onCaptureFailed(group: GroupState, id: number): void {
  const { donor } = group;
  const donation = donor.donations.get(id);
  if (donation === undefined) return;
  donor.donations.delete(id);
  send(group, donation.to, { kind: 'state-refused', transfer: donation.transfer, isFinal: true });
}

/** Called after all deliveries of a step, when the application's state can be captured. */
export function startDonations(group: GroupState): void {
  const { donor } = group;
  // Starts as many transfers as the limit allows. The other requests wait.
  while (donor.requests.length > 0 && donor.donations.size < group.config.stateDonationsMax) {
    const request = donor.requests.shift();
    if (request !== undefined) donate(group, request.from, request.transfer, request.level);
  }
}

/** Ends the transfers to members that are gone, or that begin again with this view. */
export function keepDonations(group: GroupState, table: ViewTable | undefined): void {
  const { donor } = group;
  donor.requests = donor.requests.filter(({ from }) => table?.rankAt(from) !== undefined);
  for (const asker of donor.turnedAway ?? []) if (table?.rankAt(asker) === undefined) donor.turnedAway?.delete(asker);
  for (const { id, to } of Array.from(donor.donations.values())) {
    if (!table?.isOldMember(table.rankAt(to))) endDonation(group, id);
  }
}

function donate(group: GroupState, to: Address, transfer: number, level: number): void {
  const { donor } = group;
  for (const older of Array.from(donor.donations.values())) if (older.to === to) endDonation(group, older.id);
  const { stateWindowBytes: credit } = group.config;
  if (group.table?.rankAt(to) === undefined || !group.isSettled) return;
  const { log } = group;
  const { delivered: sequence, counts, hash } = log;
  const ageMs = Math.max(0, Math.floor(group.now - group.foundedAt));
  const head = { transfer, sequence, hash: hash.state, requests: counts.list(), isOpen: group.opening.isOpen, ageMs };
  const ids = [...group.meeting.departed.keys()];
  send(group, to, {
    kind: 'state-head',
    ...head,
    ...((isBlank(group) || group.outdated !== undefined) && { isBlank: true }),
    ...(ids.length > 0 && { departed: { members: ids.map((id) => ({ id })) } }),
  });
  const id = donor.nextId++;
  donor.donations.set(id, { id, to, transfer, credit, slices: [], isDrawing: true });
  emit(group, { type: 'capture', donation: id, to, level });
  emit(group, { type: 'draw', donation: id });
}

function sendSlices(group: GroupState, donation: Donation): void {
  const { slices, to, transfer, id } = donation;
  while (donation.credit > 0) {
    const slice = slices.shift();
    if (slice === undefined) break;
    donation.credit -= slice.bytes.length;
    send(group, to, { kind: 'state-chunk', transfer, ...slice });
    if (slice.isLast) return endDonation(group, id);
  }
  if (slices.length > 0 || donation.isDrawing) return;
  donation.isDrawing = true;
  emit(group, { type: 'draw', donation: id });
}

function endDonation(group: GroupState, id: number): void {
  group.donor.donations.delete(id);
  emit(group, { type: 'end-capture', donation: id });
}
