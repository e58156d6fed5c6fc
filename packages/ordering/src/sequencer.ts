// Total order with a sequencer. The first member of the view (rank 0) chooses the order for everyone:
//
// 1. A member sends its messages to the sequencer in SUBMIT. It keeps and retransmits them until it has delivered them.
// 2. The sequencer queues the messages of all members, including its own, in the order of their arrival.
// 3. The sequencer sends them to all members in batches called "rounds" (sending.ts), which are delivered in FIFO
//    order. A round's `vector` says which member each message came from.
// 4. When the sequencer announces that all members have delivered a round, the messages in it are "settled".
//
// A sequencer that closes can no longer do step 4, so the members then acknowledge to each other with DELIVERED. See
// "Total order with a sequencer" in PROTOCOL.md.
//
// `epoch` is this member's state for the view (state.ts), and a "rank" is an index into the view's members.
// - `epoch.submissions` exists at every member of a view with a sequencer. Its `underWay` holds the batches that this
//   member has submitted but not yet delivered.
// - `epoch.sequencer` exists only at the sequencer. At any other member, `epoch.others[0]` is the sequencer's address.
// - `epoch.logs[0]` holds the sequencer's rounds. Its `floor` is the last round that has been discarded, because all
//   members have delivered it.
//
// `hasRoom` and `takeOwn` manage the outbox of unsent messages, and are also used in views without a sequencer.
import type { OrderingConfig } from './config.ts';
import type { Message, MessageOf, RoundBody } from './messages.ts';
import type { SenderLog } from './orders.ts';
import { recheckMs, seemsLost, transmitOnce } from './repeats.ts';
import { arm, refuse, resendDoublingsMax, transmit, type Epoch, type MemberState, type NewRound } from './state.ts';

/**
 * Whether the outbox can take another message. An empty outbox takes a message of any size.
 * @param messages the number of messages in the outbox, without the new message
 * @param bytes their size, including the new message
 */
export function hasRoom(
  { outboxMessagesMax, outboxBytesMax }: OrderingConfig,
  messages: number,
  bytes: number,
): boolean {
  return messages === 0 || (messages < outboxMessagesMax && bytes <= outboxBytesMax);
}

/** Removes and returns the oldest messages of the outbox, as many as fit into one round. */
export function takeOwn(state: MemberState): NewRound {
  const { roundMessagesMax, roundBytesMax } = state.config;
  const firstSequence = state.lastSequence - state.outbox.length + 1;
  let count = 0;
  let size = 0;
  for (const { length } of state.outbox) {
    if (count === roundMessagesMax || (count > 0 && size + length > roundBytesMax)) break;
    size += length;
    count++;
  }
  state.outboxBytes -= size;
  return { firstSequence, payloads: state.outbox.splice(0, count) };
}

/**
 * Submits the messages in the outbox to the sequencer. While `roundsInFlightMax` submissions are undelivered, further
 * messages stay in the outbox, which batches them under load.
 */
export function submitWaiting(state: MemberState, epoch: Epoch): void {
  const { submissions } = epoch;
  if (submissions === undefined) return;
  while (state.outbox.length > 0 && submissions.underWay.length < state.config.roundsInFlightMax) {
    const round = takeOwn(state);
    submissions.underWay.push(round);
    submit(state, epoch, round);
  }
}

/** Retransmits the undelivered submissions that start at the sequence number `from` or later. */
export function submitAgain(state: MemberState, epoch: Epoch, from: number): void {
  for (const round of epoch.submissions?.underWay ?? []) if (round.firstSequence >= from) submit(state, epoch, round);
}

/** Handles the `submit` timer: retransmits all undelivered submissions, unless they may still be in flight. */
export function submitDue(state: MemberState, epoch: Epoch): void {
  const { submissions, sequencer, others } = epoch;
  if (submissions === undefined) return;

  const peer = sequencer === undefined ? others[0] : undefined;
  if (peer !== undefined) {
    // `seemsLost` consults the link, and keeps its notes in `wait`.
    submissions.wait ??= {};
    const isLost = seemsLost(state, peer, submissions.wait, ({ type }) => type === 'submit');
    if (!isLost) return arm(state, 'submit', state.now + recheckMs(state));
  }

  submissions.attempts = Math.min(submissions.attempts + 1, resendDoublingsMax);
  submitAgain(state, epoch, /* from */ 0);
}

/**
 * Sends one submission, and starts the retransmission timer. The sequencer submits to itself with a direct call. It
 * needs the timer too, because it refuses its own messages like any others when its queue is full.
 */
function submit(state: MemberState, epoch: Epoch, { firstSequence: first, payloads }: NewRound): void {
  const { submissions, sequencer, view, others } = epoch;
  if (submissions === undefined) return;
  const message = { type: 'submit', view: view.number, start: submissions.start, first, payloads } as const;
  const isCopy = (sent: Message): boolean =>
    sent.type === 'submit' && sent.view === view.number && sent.first === first;
  arm(state, 'submit', state.now + state.config.resendMs * 2 ** submissions.attempts);

  // While the link to the sequencer is full, only note where to resume. `onWritable` in sending.ts submits from there.
  if (sequencer !== undefined) onSubmit(state, epoch, 0, message);
  else if (submissions.isFull) submissions.refusedFrom = Math.min(submissions.refusedFrom, first);
  else transmitOnce(state, others.slice(0, 1), message, isCopy);
}

/**
 * Records that this member's messages up to `sequence` have come back in the sequencer's `round`, and are delivered.
 */
export function onOwnDelivered(
  { timers, now, config }: MemberState,
  epoch: Epoch,
  sequence: number,
  round: number,
): void {
  const { submissions } = epoch;
  if (submissions === undefined) return;
  submissions.delivered = sequence;
  submissions.attempts = 0;
  submissions.wait = undefined;
  submissions.underWay = submissions.underWay.filter(
    (sent) => sent.firstSequence + sent.payloads.length - 1 > sequence,
  );
  submissions.unsettled.push({ round, sequence });
  if (submissions.underWay.length === 0) timers.delete('submit');
  else timers.set('submit', now + config.resendMs);
}

/**
 * Advances `submissions.settled` past this member's messages in rounds that all members have delivered. Normally, the
 * log's `floor` shows which rounds those are. Once the sequencer closes, `submissions.stable` can be further ahead.
 */
export function settleOwn({ submissions, logs }: Epoch): void {
  if (submissions === undefined) return;
  const floor = Math.max(logs[0]?.floor ?? 0, submissions.stable);
  for (let [next] = submissions.unsettled; next !== undefined && next.round <= floor; [next] = submissions.unsettled) {
    submissions.settled = next.sequence;
    submissions.unsettled.shift();
  }
}

// Normally, the sequencer collects the acknowledgements on behalf of all senders. If it closes, the members instead
// acknowledge directly to the senders with DELIVERED, so that the last messages can still be settled.
//
// For example, the sequencer Ann delivers Cat's message, and closes before Bob's acknowledgement arrives. The message
// is settled when Cat has DELIVERED from both Ann and Bob. Bob sends his when he receives Ann's, or when he closes.
//
// `submissions.lastConfirmed` is the last round for which the senders need no further DELIVERED from this member. It is
// undefined in normal operation, so setting it is what starts the direct acknowledgements.

/**
 * When this member closes, sends DELIVERED for the rounds that have been delivered here but perhaps not everywhere. The
 * sequencer sends it to all members. Any other member sends it only to the senders of the messages in those rounds.
 */
export function sendLastDelivered(state: MemberState, epoch: Epoch): void {
  const { submissions, sequencer, view, others } = epoch;
  const { delivered: round, floor } = epoch.logs[0] as SenderLog;
  if (submissions === undefined) return;
  if (sequencer !== undefined) {
    if (round > floor) transmit(state, others, { type: 'delivered', view: view.number, round });
    return;
  }
  submissions.lastConfirmed ??= floor;
  tellSenders(state, epoch);
}

/**
 * Handles DELIVERED. If it comes from the sequencer, this member starts to acknowledge directly. Once all other members
 * have sent it, the lowest round that they name has been delivered by all of them.
 */
export function onDeliveredBy({ submissions, logs, others }: Epoch, rank: number, round: number): void {
  if (submissions === undefined) return;
  const { deliveredBy } = submissions;
  if (rank === 0) submissions.lastConfirmed ??= (logs[0] as SenderLog).floor;
  deliveredBy.set(rank, Math.max(round, deliveredBy.get(rank) ?? 0));
  if (deliveredBy.size < others.length) return;
  submissions.stable = Math.max(submissions.stable, Math.min(...deliveredBy.values()));
}

/**
 * Sends DELIVERED to the senders of the messages in the delivered rounds after `submissions.lastConfirmed`. Does
 * nothing until the sequencer or this member closes.
 */
export function tellSenders(state: MemberState, { submissions, logs, receivers, view }: Epoch): void {
  if (submissions?.lastConfirmed === undefined) return;
  const { lastConfirmed, lastRounds } = submissions;
  const { delivered: round } = logs[0] as SenderLog;
  // `lastRounds` has, by rank, the last round delivered here that contained a message of that member.
  const senders = receivers.filter(({ rank }) => rank > 0 && (lastRounds.get(rank) ?? 0) > lastConfirmed);
  const to = senders.map(({ address }) => address);
  transmit(state, to, { type: 'delivered', view: view.number, round });
  submissions.lastConfirmed = round;
}

/**
 * When the view ends, returns the submitted but undelivered messages to the front of the outbox for the next view. A
 * submission may be partly delivered, because the sequencer can split it across rounds.
 */
export function putBack(state: MemberState, { submissions }: Epoch): void {
  const payloads = (submissions?.underWay ?? []).flatMap((round) =>
    round.payloads.slice(Math.max(0, (submissions?.delivered ?? 0) + 1 - round.firstSequence)),
  );
  state.outbox = [...payloads, ...state.outbox];
  for (const { length } of payloads) state.outboxBytes += length;
}

/** At the sequencer, queues the submitted messages that are new. If any are refused, the sender retransmits them. */
export function onSubmit(state: MemberState, epoch: Epoch, sender: number, message: MessageOf<'submit'>): void {
  const { sequencer } = epoch;
  const { payloadBytesMax, holdBackBytesMax } = state.config;
  const { start, first, payloads } = message;
  if (sequencer === undefined) return refuse(state, 'submit');

  // `next` is the sequence number that is expected from this sender. It begins at `start`, the sender's first in this
  // view. `first` belongs to the first payload, so with `first` 5 and `next` 7, two payloads are skipped as duplicates.
  let next = sequencer.next.get(sender) ?? start;
  if (first > next) return refuse(state, 'submit-early'); // an earlier message was lost
  for (const payload of payloads.slice(next - first)) {
    if (payload.length > payloadBytesMax) return refuse(state, 'payload-too-large');
    if (sequencer.bytes > 0 && sequencer.bytes + payload.length > holdBackBytesMax) return refuse(state, 'submit-full');
    sequencer.waiting.push({ sender, sequence: next, payload });
    sequencer.bytes += payload.length;
    sequencer.next.set(sender, ++next);
  }
}

/**
 * The most runs (see `Run`) in a round. Each takes three numbers in the vector, which the wire format limits to 256.
 */
const runsMax = 85;

/**
 * Removes the oldest messages from the sequencer's queue, as many as fit into one round. The returned `vector` has a
 * triple (rank, first sequence number, count) for each run of messages from one sender.
 */
export function takeOrdered(
  { roundMessagesMax, roundBytesMax }: OrderingConfig,
  sequencer: NonNullable<Epoch['sequencer']>,
): NewRound & { readonly vector: readonly number[] } {
  const vector: number[] = [];
  const payloads: Uint8Array[] = [];
  let size = 0;
  for (const { sender, sequence, payload } of sequencer.waiting) {
    const isFull = payloads.length === roundMessagesMax || size + payload.length > roundBytesMax;
    if (payloads.length > 0 && isFull) break;
    const run = vector.length - 3; // the index of the last triple
    // A sender's messages are queued without gaps, so a message from the same sender simply extends the last run.
    if (vector[run] === sender) (vector[run + 2] as number)++;
    else if (vector.length === 3 * runsMax) break;
    else vector.push(sender, sequence, 1);
    payloads.push(payload);
    size += payload.length;
  }
  sequencer.waiting.splice(0, payloads.length);
  sequencer.bytes -= size;
  const firstSequence = sequencer.count + 1;
  sequencer.count += payloads.length;
  return { firstSequence, payloads, vector };
}

/** Consecutive messages from the member with this rank. `first` is the sequence number of the first payload. */
export interface Run {
  readonly rank: number;
  readonly first: number;
  readonly payloads: readonly Uint8Array[];
}

/** Splits a round of the sequencer by sender. */
export function runsOf({ vector, payloads }: RoundBody): Run[] {
  const runs: Run[] = [];
  for (let at = 0, from = 0; at < vector.length; at += 3) {
    const [rank, first, count] = vector.slice(at, at + 3) as [number, number, number];
    runs.push({ rank, first, payloads: payloads.slice(from, from + count) });
    from += count;
  }
  return runs;
}

/** Validates the vector of a sequencer's round: its triples must name members, and account for every payload. */
export function areSenders(triples: readonly number[], memberCount: number, payloadCount: number): boolean {
  let count = 0;
  for (let at = 0; at < triples.length; at += 3) {
    const [rank = 0, sequence = 0, size = 0] = triples.slice(at, at + 3);
    if (rank >= memberCount || sequence === 0 || size === 0) return false;
    count += size;
  }
  return count === payloadCount;
}
