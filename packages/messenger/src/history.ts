// Keeps the recent messages of a group (its "history"), and replays them to members that join or return.
//
// A "view" is a numbered member list. A member "installs" a view after it has delivered the messages of the previous
// one. The group's state (group.ts) has the history in `past.history`.
//
// 1. A new member installs its first view, and sends `history-ask` to the oldest other member. A member that is asked
//    is called a "donor". If no response arrives soon, the new member also asks the next oldest members.
// 2. The donor waits until it has installed the same view, because only then has it delivered all messages of the
//    earlier views. It responds with the last of these messages.
// 3. The new member holds back new messages while it waits. It then "shows" the history, which means that it emits the
//    messages to the application, and after that the held messages.
//
// If no history arrives in time, the member reports MESSENGER_NO_HISTORY and continues without it.
//
// A member that returns after an absence or a split has already seen part of the history that it receives.
// duplicates.ts filters out those messages. See also "History" in PROTOCOL.md.
import type { NodeId } from '@grp/core';
import { forget, unseen } from './duplicates.ts';
import { decodeHistory, decodeHistoryAsk, encodeHistory, encodeHistoryAsk, type KeptMessage } from './frames.ts';
import type { GroupState, HistoryFetch } from './group.ts';
import { sendFrame } from './paths.ts';

/** How often a member that is waiting for the history checks for progress. */
const checkMs = 50;
/** The maximum number of requests that a donor queues. It ignores further ones. */
const queuedRequestsMax = 64;
/** How many members are asked, one after the other, until one responds. */
const donorsMax = 3;

/** Shows a newly delivered message, or holds it back if this member is still waiting for the history. */
export function showInTurn(group: GroupState, message: KeptMessage): void {
  if (group.historyFetch === undefined) return show(group, message);
  group.held.push(message);
  if (group.held.length > group.shared.config.heldDeliveriesMax) giveUp(group);
}

/** Adds a message to the history, and shows it unless its sender is ignored. */
function show({ past, shared }: GroupState, message: KeptMessage): void {
  const { historyMax: max } = shared.config;
  past.history.push(message);
  // Keep at least twice `historyMax` messages. A new member asks for those before its first view, and newer messages
  // may have been added by the time its request arrives.
  if (past.history.length >= 3 * max) forget(past, past.history.length - 2 * max);
  if (shared.isIgnored(message.from)) return;
  if (!message.isOwn && !message.isReplay) past.unread++;
  shared.emit(message);
}

/** Starts to fetch the messages before `view`, replacing any earlier request. `others` is ordered oldest first. */
export function fetchHistory(group: GroupState, view: number, others: readonly NodeId[]): void {
  const { clock, config } = group.shared;
  const now = clock.now();
  group.historyFetch?.cancel();
  group.historyFetch = {
    view,
    donors: others.slice(0, donorsMax),
    askedDonors: new Map(),
    nextDonorAt: now,
    giveUpAt: now + config.historyWaitMs,
    hasResponseBegun: false,
    cancel: () => {},
  };
  checkFetch(group, group.historyFetch);
}

/**
 * Runs every `checkMs` while this member waits for the history, and decides whether to ask another donor or give up.
 *
 * The deadline is extended as long as a response makes progress. If that response is slow, a second donor is asked,
 * whose network may be faster, and the first complete response wins. A third donor is not asked then, because another
 * copy would only use up this member's bandwidth.
 */
function checkFetch(group: GroupState, pending: HistoryFetch): void {
  const { clock, config } = group.shared;
  const now = clock.now();
  if (pollProgress(group, pending)) {
    pending.hasResponseBegun = true;
    pending.giveUpAt = now + Math.max(config.historyWaitMs, config.silentMs);
  }
  const remainingDonors = pending.donors.filter((id) => group.peers.has(id));
  if (now >= pending.giveUpAt || remainingDonors.length === 0) return giveUp(group);

  const askedCount = remainingDonors.filter((id) => pending.askedDonors.has(id)).length;
  const hasAskedEnough = pending.hasResponseBegun && askedCount >= 2;
  if (now >= pending.nextDonorAt && !hasAskedEnough) askNext(group, pending);
  pending.cancel = clock.wakeAt(Math.min(now + checkMs, pending.giveUpAt), () => checkFetch(group, pending));
}

/** Sends the request to the first donor that has not been asked yet and can be reached. */
function askNext(group: GroupState, pending: HistoryFetch): void {
  const { clock, config } = group.shared;
  const ask = encodeHistoryAsk({ view: pending.view, count: config.historyMax });
  for (const donor of pending.donors) {
    if (pending.askedDonors.has(donor) || !sendFrame(group, donor, 'history-ask', ask)) continue;
    const { bytes } = arrivalFrom(group, donor);
    pending.askedDonors.set(donor, { firstBytes: bytes, lastBytes: bytes });
    pending.nextDonorAt = clock.now() + config.historyWaitMs / donorsMax;
    return;
  }
}

/**
 * Returns whether more of an incomplete frame has arrived from a donor since the last check, and records the new byte
 * counts. That frame may be the response, or a long frame that is queued ahead of it.
 */
function pollProgress(group: GroupState, { askedDonors }: HistoryFetch): boolean {
  const { historyMax, textBytesMax, receiveBytesBurst } = group.shared.config;
  // A donor that has sent more than this since the request is just sending new messages, which must not extend the
  // deadline forever. The factor of 2 allows for headers.
  const bytesMax = 2 * historyMax * textBytesMax + receiveBytesBurst;
  let isAnyAdvancing = false;
  for (const [donor, counters] of askedDonors) {
    const { bytes, isReceiving } = arrivalFrom(group, donor);
    if (isReceiving && bytes > counters.lastBytes && bytes - counters.firstBytes <= bytesMax) isAnyAdvancing = true;
    counters.lastBytes = bytes;
  }
  return isAnyAdvancing;
}

/**
 * Returns how many bytes have arrived from a member, and whether a frame from it is still incomplete (`isReceiving`).
 * It combines the direct path and the one relayed by the tracker, because a response that began on the relay stays
 * there even if a direct path opens.
 */
function arrivalFrom({ peers, shared }: GroupState, id: NodeId): { bytes: number; isReceiving: boolean } {
  const direct = shared.channels.progress(peers.get(id)?.channels.direct);
  const relay = shared.channels.progress(peers.get(id)?.channels.relay);
  return { bytes: direct.receivedBytes + relay.receivedBytes, isReceiving: direct.isReceiving || relay.isReceiving };
}

function giveUp(group: GroupState): void {
  const text = 'the earlier messages have not arrived';
  group.shared.emit({ type: 'trouble', group: group.group, code: 'MESSENGER_NO_HISTORY', text });
  endFetch(group, []);
}

/** Stops waiting for the history. Shows the replayed `messages` that are new, and then those that were held back. */
export function endFetch(group: GroupState, messages: readonly KeptMessage[]): void {
  group.historyFetch?.cancel();
  group.historyFetch = undefined;
  for (const message of [...unseen(group.past, group.held, messages), ...group.held.splice(0)]) show(group, message);
  answerRequests(group);
}

/** Handles a donor's response. It is ignored unless it answers the pending request. */
export function onHistory(group: GroupState, from: NodeId, body: Uint8Array): void {
  const { historyFetch: pending, order, self, shared } = group;
  const { historyMax: countMax, textBytesMax } = shared.config;
  if (pending?.askedDonors.has(from) !== true) return;
  const response = decodeHistory(body, { group: group.group, order, self, countMax, textBytesMax });
  if (response?.view !== pending.view) return;
  // A donor that has only just joined has no history, and its empty response can overtake the first donor's full one.
  // So once a response has begun to arrive, accept an empty one only from the first donor that is still in the group.
  const firstDonor = [...pending.askedDonors.keys()].find((id) => group.peers.has(id));
  if (response.messages.length === 0 && pending.hasResponseBegun && from !== firstDonor) return;
  endFetch(group, response.messages);
}

export function onHistoryAsk(group: GroupState, from: NodeId, body: Uint8Array): void {
  const ask = decodeHistoryAsk(body);
  if (ask === undefined || group.historyRequests.length >= queuedRequestsMax) return;
  group.historyRequests.push({ from, ...ask });
  answerRequests(group);
}

/**
 * Answers the queued requests for views that this member has installed, and keeps the others queued.
 *
 * While this member is waiting for the history itself, it also defers requests for later views, because its incomplete
 * response could overtake a full one. It does answer requests for the view that it asked about: after a split, both
 * sides ask each other, and they would otherwise wait for each other.
 */
export function answerRequests(group: GroupState): void {
  const answerableView = group.historyFetch?.view ?? group.installed;
  const due = group.historyRequests.filter(({ view }) => view <= answerableView);
  group.historyRequests = group.historyRequests.filter(({ view }) => view > answerableView);
  for (const { from, view, count } of due) sendHistory(group, from, view, count);
}

/** Sends the last `count` messages that were delivered before `view`, but at most `historyMax`. */
function sendHistory(group: GroupState, to: NodeId, view: number, count: number): void {
  const wanted = Math.min(count, group.shared.config.historyMax);
  const earlierMessages = group.past.history.filter((message) => message.view < view);
  sendFrame(group, to, 'history', encodeHistory(view, lastOf(earlierMessages, wanted)));
}

/** Returns the last `count` items. 0 is a special case, because `slice(-0)` would return all of them. */
export function lastOf<Item>(items: readonly Item[], count: number): readonly Item[] {
  return count === 0 ? [] : items.slice(-count);
}
