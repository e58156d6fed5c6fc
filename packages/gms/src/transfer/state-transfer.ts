// Transfers the application's state to a member that has just joined a view. The member that provides the state is the
// "donor", and a transfer seen from its side is a "donation". This file has both sides, the receiver's first. The
// application's `capture` and `restore` are called by application-state.ts, through effects and inputs.
//
//   receiver                 donor
//   state-request  ───────►  captures the state between two deliveries
//                  ◄───────  state-head: the last message that the state includes
//                  ◄───────  state-chunk, repeated while the donor has credit
//   state-credit   ───────►  (sent whenever the receiver's application has consumed some bytes)
//                  ◄───────  state-chunk with `isLast`
//
// The credit provides backpressure: the donor stays about `stateWindowBytes` ahead of the receiver's application. The
// group keeps running during a transfer, and the receiver stores the new messages in its log without delivering them.
// Once the state is restored and the log has caught up with it, lifecycle.ts "settles" the member, which starts
// delivery.
//
// A transfer cannot be resumed. If the donor refuses, fails or stays silent, the receiver starts again, with a
// different donor if there is one. `group.incoming` is the receiver's data, and its `transfer` numbers the attempts.
//
// A member that could not decode a message has "skipped" it. The receiver takes the state of such a member only if no
// other member can have a complete one (`askDonor`).
//
// There may be nobody who has the group's state, for example because the other members are "stateless": their
// applications have not set the option `state`. If all other members respond that they have none, the receiver does a
// "bare" transfer. It takes only the donor's position in the message order, and its application continues with what it
// already holds. kept-state.ts has the rules, which distinguish these states:
// - A "kept" state (`group.kept`) is left over from an earlier view, for example from before an exclusion.
// - A "blank" state did not come from the group, and no message has been applied to it yet. `group.blankAt` is the
//   sequence number at which it started out.
// - A state is "outdated" (`group.outdated`) once its member has learned of a kept state that takes precedence. The
//   member then offers it to nobody, and fetches the other state instead.
//
// `table` is the current view (a numbered list of members), an "epoch" is a view's number, and a "rank" is an index
// into the list. An "old" member was in the previous view too. A member is "out" if it is suspected, marked as failed
// or declared dead.
import type { Address, Millis } from '@grp/core';
import { giveWayToKept, hasNoStateFor, isBlank, keptUntil } from './kept-state.ts';
import { isOut } from '../views/membership.ts';
import type { ControlBody } from '../protocol/messages.ts';
import type { Stamp } from '../protocol/frames.ts';
import { Log, RequestCounts } from '../multicast/log.ts';
import { ping } from '../multicast/multicast.ts';
import type { ViewTable } from '../views/view-table.ts';
import { emit, send, type Donation, type GroupState, type Input } from '../protocol/state.ts';

type Head = Extract<ControlBody, { kind: 'state-head' }>;
type Request = Extract<ControlBody, { kind: 'state-request' }>;
type Refusal = Extract<ControlBody, { kind: 'state-refused' }> & Stamp;
type Chunk = Extract<ControlBody, { kind: 'state-chunk' }>;
type Credit = Extract<ControlBody, { kind: 'state-credit' }>;

/**
 * A node with a kept state may find a running group that has a different history. It then compares their ages, because
 * an older history can take precedence over a newly created group (history.ts). Ages are only estimates, so the kept
 * state is treated as this much younger than it is. In a close call, the running group's state therefore continues.
 */
const keptMarginMs = 1_000;
/** How long the receiver waits before it asks again after a refused or aborted transfer. */
const retryMs = 50;

// The receiver's side.

/** Starts fetching the state. Called when this member has joined a view, or has to replace an outdated state. */
export function beginTransfer(group: GroupState): void {
  const { incoming } = group;
  incoming.refused.clear();
  incoming.stateless.clear();
  incoming.skippers.clear();
  incoming.aloneSince = undefined;
  askDonor(group);
}

/**
 * Records that the application holds a state of the current view, so that the state can still be used if this member
 * loses the view. `log` is an empty log that starts after the state's last message. The record includes the group's
 * "lineage", a hash that tells it apart from other groups of the same name.
 */
export function keepState(group: GroupState, log: Log, foundedAt: Millis): void {
  const { table } = group;
  group.kept = table && { log, view: table.view.id, lineage: table.stamp.lineage, since: foundedAt + keptMarginMs };
}

/** The donor has accepted the request. Tells the application to start restoring. */
export function onStateHead(group: GroupState, from: Address, head: Head): void {
  const { incoming } = group;
  if (!isFromDonor(group, from, head.transfer) || incoming.head !== undefined) return;
  if (head.sequence < group.log.delivered) {
    // Deliveries cannot go backwards. A member that replaces an outdated state may be ahead of its donor.
    abortTransfer(group);
    return retrySoon(group);
  }
  incoming.head = head;
  incoming.aloneSince = undefined;
  noteDonorProgress(group);
  emit(group, {
    type: 'restore',
    transfer: head.transfer,
    ...(incoming.isBare && { missedCount: missedBefore(group, head) }),
  });
}

/**
 * Returns how many messages the application's state may lack after a bare transfer. It lacks none if the kept state has
 * the same hash as the donor's position, because both then include the same messages.
 */
function missedBefore({ kept }: GroupState, { sequence, hash }: Head): number {
  return kept?.log.hash.state.join() === hash.join() ? 0 : sequence;
}

export function onStateChunk(group: GroupState, from: Address, { transfer, bytes, isLast }: Chunk): void {
  if (!isFromDonor(group, from, transfer) || group.incoming.head === undefined) return;
  noteDonorProgress(group);
  group.incoming.unreadBytes += bytes.length;
  group.incoming.isComplete = isLast;
  emit(group, { type: 'restore-chunk', transfer, bytes, isLast });
}

/**
 * The donor has refused or aborted the transfer. `hasNone` means that it has no state to offer, so the next member is
 * asked immediately. Other refusals are treated as temporary. The message's `isFinal` is ignored.
 */
export function onStateRefused(group: GroupState, from: Address, refusal: Refusal): void {
  const { incoming } = group;
  const { transfer, hasNone, hasSkipped, epoch } = refusal;
  if (!isFromDonor(group, from, transfer) || incoming.donor === undefined) return;
  // A response from an earlier view is stale, because the donor may have received a state since then.
  const donorHasNoState = hasNone === true && epoch === group.table?.view.id;
  (donorHasNoState ? incoming.stateless : incoming.refused).add(incoming.donor);
  if (hasSkipped === true) incoming.skippers.add(incoming.donor);
  // Clear the donor first, so that `abortTransfer` does not cancel a transfer that the donor has already ended.
  incoming.donor = undefined;
  abortTransfer(group);
  if (donorHasNoState) askDonor(group);
  else retrySoon(group);
}

/** Whether a state transfer to or from `peer` is in progress. */
export function transfersStateWith(group: GroupState, peer: Address): boolean {
  return peer === donorAddress(group) || [...group.donor.donations.values()].some(({ to }) => to === peer);
}

/**
 * Aborts the transfers to and from a peer whose link was reset. The reset may have lost chunks, and chunks are not
 * numbered, so the receiver could not detect the gap.
 */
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
 * Called when data moves on the link to `peer`. Prevents a timeout of a donor whose next chunk is merely queued behind
 * other data.
 *
 * To tell a queued chunk from a donor that sends none, this member pings the donor after a fifth of the timeout. Links
 * keep messages in order, so a chunk that was already queued arrives before the response to the ping. Until that
 * response, any data from the donor restarts the timeout. After it, only the transfer's own progress does.
 *
 * Example: ann's chunk waits for 6 s behind a long message of hers, and so does her response to bob's ping. Bob
 * therefore keeps waiting. If her `capture` hangs instead, the response arrives without a chunk, and bob times out
 * however many other messages she sends.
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

/** Records the donor's response to the ping of `onTransferAdvance`. */
export function onDonorAck(group: GroupState, from: Address): void {
  if (group.incoming.ping === 'sent' && from === donorAddress(group)) group.incoming.ping = 'answered';
}

/** Called when the application starts to restore. Unless the restore is atomic, this destroys the kept state. */
export function onStateRestoring(group: GroupState, transfer: number): void {
  const { incoming, options } = group;
  if (options.isRestoreAtomic !== true) group.kept = undefined;
  if (transfer === incoming.transfer && incoming.head !== undefined) incoming.restore = 'running';
}

/** Called when the application has processed `bytes` more bytes. Gives the donor the same amount of new credit. */
export function onStateConsumed(group: GroupState, transfer: number, bytes: number): void {
  const donor = donorAddress(group);
  if (transfer !== group.incoming.transfer || donor === undefined) return;
  group.incoming.unreadBytes -= bytes;
  noteDonorProgress(group);
  send(group, donor, { kind: 'state-credit', transfer, bytes });
}

/**
 * Called when the application's restore has ended. Returns whether the join can go on, which is false only if the
 * restore of the current transfer has failed.
 */
export function onStateRestored(group: GroupState, transfer: number, isOk: boolean): boolean {
  const { incoming } = group;
  if (transfer !== incoming.transfer || incoming.head === undefined) return true; // belongs to an abandoned transfer
  incoming.restore = isOk ? 'done' : 'none';
  noteDonorProgress(group);

  const { sequence, requests, hash, ageMs = 0 } = incoming.head;
  if (!isOk) return false;
  group.hasSkipped = false;
  // After a bare transfer, the application still has its own state. That is blank unless it has a usable kept state,
  // for which `keptUntil` is above 0.
  const staysBlank = incoming.isBare ? keptUntil(group) === 0 : incoming.head.isBlank === true;
  group.blankAt = staysBlank ? sequence : undefined;
  if (!staysBlank) group.outdated = undefined;
  // Until this member is settled, treat the restored state as a kept one, so that it survives the loss of the view.
  keepState(group, new Log(sequence, RequestCounts.from(requests, new Set()), hash), group.now - ageMs);
  return true;
}

/**
 * Handles the deadline `donor`: retries the request, or replaces a donor that has been silent for `stateTimeoutMs`.
 * Returns false if this member should give up, because nobody with the state is left.
 */
export function checkDonor(group: GroupState): boolean {
  const { now, config, deadlines, incoming } = group;
  if (incoming.donor === undefined) return askDonor(group);

  // The donor is not to blame while the local application is still working on bytes that have already arrived.
  const isOwnDelay = incoming.restore === 'running' && (incoming.isComplete || incoming.unreadBytes > 0);
  // After the restore, this member only waits for the messages up to the state's position. They will arrive soon,
  // unless the donor was the only member to have them and has crashed.
  const awaitsLog = incoming.restore === 'done' && !isOut(group, incoming.donor);
  if (isOwnDelay || awaitsLog) noteDonorProgress(group);
  const deadline = incoming.heardAt + config.stateTimeoutMs;
  if (now < deadline) {
    deadlines.set('donor', deadline);
    return true;
  }

  // The donor has timed out. The `hint` asks the failure detector to check it.
  emit(group, { type: 'hint', member: incoming.donor });
  incoming.refused.add(incoming.donor);
  abortTransfer(group);
  return askDonor(group);
}

/**
 * Switches to another donor if the current one has failed or left before its last chunk arrived. Returns false if this
 * member should give up, because nobody with the state is left.
 */
export function replaceLostDonor(group: GroupState, table: ViewTable): boolean {
  const { donor, isComplete } = group.incoming;
  if (donor === undefined || isComplete || (table.rankOf(donor) !== undefined && !isOut(group, donor))) return true;
  abortTransfer(group);
  return askDonor(group);
}

/**
 * Called when a view is installed. Restarts the transfer if the state includes messages after the view's cut, which is
 * the last message that the group keeps from the previous view. The donor has delivered those messages, but the group
 * has discarded them.
 */
export function checkStateCut(group: GroupState, table: ViewTable): void {
  const { incoming } = group;
  // Members that had no state may since have received it from a member that is now gone.
  incoming.stateless.clear();
  incoming.skippers.clear();
  // An `ack` from the previous view is ignored, so an outstanding ping would never be answered.
  incoming.ping = undefined;
  if (incoming.head === undefined || incoming.head.sequence <= table.proposal.cut) return;
  abortTransfer(group);
  // The result can be ignored: if no donor is left, `checkDonor` notices it at the next deadline.
  askDonor(group);
}

/** Aborts the incoming transfer without starting another one. */
export function stopTransfer(group: GroupState): void {
  abortTransfer(group);
  group.deadlines.delete('donor');
}

/** Cleans up after a successful transfer. */
export function endTransfer(group: GroupState): void {
  resetIncoming(group);
  group.deadlines.delete('donor');
}

/**
 * Chooses a donor and sends it a request, or schedules a retry if no member is available. Returns false if this member
 * should give up, because it has had no prospect of getting the state for twice `stateTimeoutMs`.
 */
function askDonor(group: GroupState): boolean {
  const { table, now, config, deadlines, incoming } = group;
  if (table === undefined) return true;

  const others = table.view.members.filter((_, rank) => rank !== table.selfRank);
  incoming.isBare = others.every(({ id }) => incoming.stateless.has(id));
  const holders = others.filter(({ id }) => incoming.isBare || !incoming.stateless.has(id));
  // Insist on a state with all messages while an old member may have one. If all have skipped a message, as when nobody
  // can decode it, any state has to do.
  const needsState = !incoming.isBare && group.options.isStateless !== true;
  const complete = holders.filter(({ id }) => !incoming.skippers.has(id));
  const needsAll = needsState && complete.some(({ id }) => table.isOldMember(table.rankOf(id)));
  const live = (needsAll ? complete : holders).filter(({ id }) => !isOut(group, id));
  const oldMembers = live.filter(({ id }) => table.isOldMember(table.rankOf(id)));
  // Prefer members that were in the previous view. If none is left, another new member may have the state by now.
  const eligible = oldMembers.length > 0 ? oldMembers : live;
  const willing = eligible.filter(({ id }) => !incoming.refused.has(id));
  if (willing.length === 0) {
    // All donors have refused or are unreachable. This member already counts towards the majority, so it should not
    // drop out hastily: while an old member is reachable, it retries without a time limit. Otherwise, the limit runs
    // from `aloneSince`.
    //
    // The limit also applies during a view change (`blockedAt` is set), which cannot finish until some member is
    // settled. If the old members are still waiting for the state too, everyone would otherwise wait for ever.
    if (oldMembers.length > 0 && group.blockedAt === undefined) incoming.aloneSince = undefined;
    else incoming.aloneSince ??= now;
    incoming.refused.clear();
    retrySoon(group);
    return now - (incoming.aloneSince ?? now) < 2 * config.stateTimeoutMs;
  }

  // Spread new members over the donors by rank. Count from the end of the list, so that the leader, which has the most
  // work, is the last choice.
  const donor = willing[willing.length - 1 - (table.selfRank % willing.length)];
  if (donor === undefined) return true;
  incoming.donor = donor.id;
  incoming.transfer++;
  noteDonorProgress(group);
  deadlines.set('donor', now + config.stateTimeoutMs);

  // With `needsState`, a donor that has no state must refuse. `keptUntil` tells the donor how recent this member's kept
  // state is (0 if there is none).
  const request = { kind: 'state-request', transfer: incoming.transfer, ...(needsAll && { needsAll }) } as const;
  send(group, donor.address, needsState ? { ...request, needsState, keptUntil: keptUntil(group) } : request);
  return true;
}

function retrySoon(group: GroupState): void {
  const { deadlines, now } = group;
  deadlines.set('donor', now + retryMs);
}

/** Cancels the current attempt, both at the donor and in the application. */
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
  incoming.restore = 'none';
  incoming.unreadBytes = 0;
  incoming.donor = undefined;
  incoming.head = undefined;
}

/** Restarts the donor's timeout. */
function noteDonorProgress(group: GroupState): void {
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

// The donor's side.

/** Queues a request for `startDonations`, or refuses it. */
export function onStateRequest(group: GroupState, from: Address, message: Request): void {
  const { transfer, needsState, needsAll = false } = message;
  const { donor } = group;
  // A new request replaces any earlier request from the same member.
  donor.requests = donor.requests.filter((request) => request.from !== from);
  if (needsState === true && hasNoStateFor(group, from, message)) {
    // If the asker has a kept state, it may now continue with that. Mark the local state as outdated, so that the group
    // does not go on with two different states.
    giveWayToKept(group, from, message);
    return send(group, from, { kind: 'state-refused', transfer, isFinal: true, hasNone: true });
  }
  if (group.isSettled && donor.requests.length < group.config.membersMax) {
    donor.requests.push({ from, transfer, needsAll });
  } else send(group, from, { kind: 'state-refused', transfer, isFinal: false });
}

/** The receiver allows `bytes` more bytes to be sent or, with `isAbandoned`, cancels its request and its transfer. */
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

/** Takes the next chunk of a captured state from the application, and splits it into slices of `stateChunkBytes`. */
export function onCaptured(group: GroupState, id: number, bytes: Uint8Array, isLast: boolean): void {
  const donation = group.donor.donations.get(id);
  if (donation === undefined) return;
  donation.isDrawing = false;
  const { stateChunkBytes: size } = group.config;
  for (let start = 0; start < bytes.length; start += size) {
    const slice = bytes.subarray(start, start + size);
    donation.slices.push({ bytes: slice, isLast: isLast && start + size >= bytes.length });
  }
  // The loop produces no slice for an empty chunk, but the receiver still needs `isLast`.
  if (bytes.length === 0 && isLast) donation.slices.push({ bytes, isLast });
  sendSlices(group, donation);
}

export function onCaptureFailed(
  group: GroupState,
  { donation: id, hasSkipped }: Extract<Input, { type: 'capture-failed' }>,
): void {
  const { donor } = group;
  const donation = donor.donations.get(id);
  if (donation === undefined) return;
  donor.donations.delete(id);
  send(group, donation.to, {
    kind: 'state-refused',
    transfer: donation.transfer,
    isFinal: true,
    ...(hasSkipped && { hasSkipped }),
  });
}

/**
 * Starts queued transfers, up to `stateDonationsMax` at a time. Called after the deliveries of a step, so that the
 * captured state includes exactly the messages up to `log.delivered`.
 */
export function startDonations(group: GroupState): void {
  const { donor } = group;
  while (donor.requests.length > 0 && donor.donations.size < group.config.stateDonationsMax) {
    const request = donor.requests.shift();
    if (request !== undefined) donate(group, request);
  }
}

/**
 * Called when the view changes or is lost. Ends the donations to members that are not in `table`, or that join again
 * with it and will therefore send a new request.
 */
export function keepDonations(group: GroupState, table: ViewTable | undefined): void {
  const { donor } = group;
  donor.requests = donor.requests.filter(({ from }) => table?.rankAt(from) !== undefined);
  for (const { id, to } of Array.from(donor.donations.values())) {
    if (!table?.isOldMember(table.rankAt(to))) endDonation(group, id);
  }
}

/** Starts a donation: sends `state-head`, and asks the application to capture its state and provide the first chunk. */
function donate(group: GroupState, { from: to, transfer, needsAll }: GroupState['donor']['requests'][number]): void {
  const { donor } = group;
  for (const older of Array.from(donor.donations.values())) if (older.to === to) endDonation(group, older.id);
  const { stateWindowBytes: credit } = group.config;
  if (group.table?.rankAt(to) === undefined || !group.isSettled) return;

  const { log } = group;
  // Besides the state's position, the head tells the new member what it could not know: how many of each sender's
  // messages the state includes (`requests`), whether the group accepts messages (`isOpen`), how old the group is,
  // which former members have left or were declared dead (`departed`), and for how long the group holds its receipts.
  const { delivered: sequence, counts, hash } = log;
  const ageMs = Math.max(0, Math.floor(group.now - group.foundedAt));
  const head = { transfer, sequence, hash: hash.state, requests: counts.list(), isOpen: group.opening.isOpen, ageMs };
  const departedIds = [...group.meeting.departed.keys()];
  const receiptsInMs = Math.ceil((group.deadlines.get('receipts') ?? group.now) - group.now);
  send(group, to, {
    kind: 'state-head',
    ...head,
    ...((isBlank(group) || group.outdated !== undefined) && { isBlank: true }),
    ...(departedIds.length > 0 && { departed: { members: departedIds.map((id) => ({ id })) } }),
    ...(receiptsInMs > 0 && { receiptsInMs }),
  });

  const id = donor.nextId++;
  donor.donations.set(id, { id, to, transfer, credit, slices: [], isDrawing: true });
  emit(group, { type: 'capture', donation: id, needsAll });
  emit(group, { type: 'draw', donation: id });
}

/** Sends slices while there is credit. When no slices are left, asks the application for the next chunk (`draw`). */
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
