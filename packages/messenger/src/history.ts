import type { NodeId } from '@grp/core';
import { decodeHistory, decodeHistoryAsk, encodeHistory, encodeHistoryAsk, type KeptMessage } from './frames.ts';
import { sendFrame, type Asking, type Forgotten, type GroupState, type Past } from './group.ts';

// The last messages of a group. A new member asks the oldest one for those before its first view. The oldest member responds
// after it has installed this view, so no message is missing. New messages wait until the history is there.

const checkMs = 50;
const waitingAsksMax = 64;
/** How many members are asked, one after the other, until one responds. */
const donorsMax = 3;

/** Shows a new message, after the history if that is still to come. */
export function showInTurn(group: GroupState, message: KeptMessage): void {
  if (group.asking === undefined) return show(group, message);
  group.held.push(message);
  if (group.held.length > group.shared.config.heldDeliveriesMax) giveUp(group);
}

/** Adds a message to the history, and shows it unless its sender is ignored. */
function show({ past, shared }: GroupState, message: KeptMessage): void {
  const { historyMax: max } = shared.config;
  // A new member asks for the messages before its first view. Meanwhile, there are newer ones.
  past.history.push(message);
  if (past.history.length >= 3 * max) forget(past, past.history.length - 2 * max);
  if (shared.isIgnored(message.from)) return;
  if (!message.isOwn && !message.isReplay) past.unread++;
  shared.emit(message);
}

/** Four times the members of the largest channel. */
const forgottenSendersMax = 1_024;

/** Drops the oldest messages of the history. They can be the newest ones at another member. */
export function forget({ history, forgotten }: Past, count: number): void {
  for (const message of history.splice(0, count)) {
    const { fromId, sequence, wallMs } = message;
    const before = forgotten.get(fromId);
    const continues = before !== undefined && sequence > before.last.sequence;
    forgotten.delete(fromId);
    forgotten.set(fromId, { last: message, latestMs: continues ? Math.max(wallMs, before.latestMs) : wallMs });
    if (forgotten.size > forgottenSendersMax) forgotten.delete(forgotten.keys().next().value as NodeId);
  }
}

export function askForHistory(group: GroupState, view: number, others: readonly NodeId[]): void {
  const { clock, config } = group.shared;
  const now = clock.now();
  group.asking?.cancel();
  group.asking = {
    view,
    donors: others.slice(0, donorsMax),
    asked: new Map(),
    nextAt: now,
    until: now + config.historyWaitMs,
    hasBegun: false,
    cancel: () => {},
  };
  checkAsking(group, group.asking);
}

/**
 * A response that is arriving is never given up. If it is slow, a second member is asked, whose network may be faster, and
 * the first complete response counts. A third copy would only use up this member's bandwidth.
 */
function checkAsking(group: GroupState, asking: Asking): void {
  const { clock, config } = group.shared;
  const now = clock.now();
  if (hasAdvanced(group, asking)) {
    asking.hasBegun = true;
    asking.until = now + Math.max(config.historyWaitMs, config.silentMs);
  }
  const present = asking.donors.filter((id) => group.peers.has(id));
  if (now >= asking.until || present.length === 0) return giveUp(group);

  const askedCount = present.filter((id) => asking.asked.has(id)).length;
  const hasEnough = asking.hasBegun && askedCount >= 2;
  if (now >= asking.nextAt && !hasEnough) askNext(group, asking);
  asking.cancel = clock.wakeAt(Math.min(now + checkMs, asking.until), () => checkAsking(group, asking));
}

/** Asks the next member to which there is a path. */
function askNext(group: GroupState, asking: Asking): void {
  const { clock, config } = group.shared;
  const ask = encodeHistoryAsk({ view: asking.view, count: config.historyMax });
  for (const donor of asking.donors) {
    if (asking.asked.has(donor) || !sendFrame(group, donor, 'history-ask', ask)) continue;
    const { bytes } = arrivalFrom(group, donor);
    asking.asked.set(donor, { firstBytes: bytes, lastBytes: bytes });
    asking.nextAt = clock.now() + config.historyWaitMs / donorsMax;
    return;
  }
}

/** Whether a response, or a long frame before it, has advanced since the last check. */
function hasAdvanced(group: GroupState, { asked }: Asking): boolean {
  const { historyMax, textBytesMax, receiveBytesBurst } = group.shared.config;
  // A member that has sent more than this is only sending new messages. The factor allows for headers.
  const bytesMax = 2 * historyMax * textBytesMax + receiveBytesBurst;
  let isAnyAdvancing = false;
  for (const [donor, seen] of asked) {
    const { bytes, isReceiving } = arrivalFrom(group, donor);
    if (isReceiving && bytes > seen.lastBytes && bytes - seen.firstBytes <= bytesMax) isAnyAdvancing = true;
    seen.lastBytes = bytes;
  }
  return isAnyAdvancing;
}

/** Both paths count, because a response stays on the relay when a direct path opens. */
function arrivalFrom({ peers, shared }: GroupState, id: NodeId): { bytes: number; isReceiving: boolean } {
  const direct = shared.channels.progress(peers.get(id)?.channels.direct);
  const relay = shared.channels.progress(peers.get(id)?.channels.relay);
  return { bytes: direct.receivedBytes + relay.receivedBytes, isReceiving: direct.isReceiving || relay.isReceiving };
}

function giveUp(group: GroupState): void {
  const text = 'the earlier messages have not arrived';
  group.shared.emit({ type: 'trouble', group: group.group, code: 'MESSENGER_NO_HISTORY', text });
  endAsking(group, []);
}

export function endAsking(group: GroupState, messages: readonly KeptMessage[]): void {
  group.asking?.cancel();
  group.asking = undefined;
  for (const message of [...unseen(group, messages), ...group.held.splice(0)]) show(group, message);
  respondToAsks(group);
}

/** Leaves out the messages that this member had before it was away. */
function unseen({ past, held }: GroupState, replayed: readonly KeptMessage[]): readonly KeptMessage[] {
  const seen = [...past.history, ...held].map(keyOf); // messages are held across views if a second request follows the first
  const keys = replayed.map(keyOf);
  return replayed.filter((message, at) => {
    const gone = past.forgotten.get(message.fromId);
    if (gone !== undefined && (at <= keys.indexOf(keyOf(gone.last)) || isOlder(message, gone))) return false;

    const index = seen.indexOf(keyOf(message));
    if (index >= 0) seen.splice(index, 1); // a sender may repeat a text
    return index < 0;
  });
}

/** In total order, the number does not identify a message, because each side of a split gives its own numbers. */
function keyOf({ fromId, order, sequence, wallMs, text }: KeptMessage): string {
  return `${fromId} ${order === 'total' ? '' : sequence} ${wallMs} ${text}`;
}

/**
 * Whether a message came before the last forgotten one of its sender. The time alone does not tell, because the clock can go
 * back. Nor does the number, because it can begin again.
 *
 * Example: in total order, Ann's line is number 7 for her. Joe is cut off, and delivers it as number 54 when that view ends.
 * Ann has forgotten her lines up to number 48 when he returns. The view of his copy shows that it is old.
 */
function isOlder({ order, sequence, view, wallMs }: KeptMessage, { last, latestMs }: Forgotten): boolean {
  if (sequence <= last.sequence) return wallMs <= latestMs;
  return order === 'total' && view <= last.view && wallMs < latestMs;
}

export function onHistory(group: GroupState, from: NodeId, body: Uint8Array): void {
  const { asking, order, self, shared } = group;
  const { historyMax: countMax, textBytesMax } = shared.config;
  if (asking?.asked.has(from) !== true) return;
  const response = decodeHistory(body, { group: group.group, order, self, countMax, textBytesMax });
  if (response?.view !== asking.view) return;
  // A member that has joined at the same time knows nothing, and says so faster than the first one sends the history.
  const first = [...asking.asked.keys()].find((id) => group.peers.has(id));
  if (response.messages.length === 0 && asking.hasBegun && from !== first) return;
  endAsking(group, response.messages);
}

export function onHistoryAsk(group: GroupState, from: NodeId, body: Uint8Array): void {
  const ask = decodeHistoryAsk(body);
  if (ask === undefined || group.asks.length >= waitingAsksMax) return;
  group.asks.push({ from, ...ask });
  respondToAsks(group);
}

/**
 * A member that waits for its own history lets later members wait, too: its empty response would overtake a full one.
 * It responds to members of the same view, because both sides of a split ask each other.
 */
export function respondToAsks(group: GroupState): void {
  const known = group.asking?.view ?? group.installed;
  const due = group.asks.filter(({ view }) => view <= known);
  group.asks = group.asks.filter(({ view }) => view > known);
  for (const { from, view, count } of due) sendHistory(group, from, view, count);
}

/** The last messages that were delivered before a view. */
function sendHistory(group: GroupState, to: NodeId, view: number, count: number): void {
  const wanted = Math.min(count, group.shared.config.historyMax);
  const before = group.past.history.filter((message) => message.view < view);
  sendFrame(group, to, 'history', encodeHistory(view, lastOf(before, wanted)));
}

export function lastOf<Item>(items: readonly Item[], count: number): readonly Item[] {
  return count === 0 ? [] : items.slice(-count);
}
