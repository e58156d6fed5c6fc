import type { OrderingConfig } from './config.ts';
import type { Message, MessageOf, RoundBody } from './messages.ts';
import type { SenderLog } from './orders.ts';
import { recheckMs, seemsLost, transmitOnce } from './repeats.ts';
import { arm, refuse, resendDoublingsMax, transmit, type Epoch, type MemberState, type NewRound } from './state.ts';

// Where rounds come from. Without a sequencer, each member sends its own messages. With one, the members submit them to it,
// and it sends the messages of all.

/** Whether one more message may wait, with which there are so many bytes. A single one always may. */
export function hasRoom(
  { outboxMessagesMax, outboxBytesMax }: OrderingConfig,
  messages: number,
  bytes: number,
): boolean {
  return messages === 0 || (messages < outboxMessagesMax && bytes <= outboxBytesMax);
}

/** Removes the oldest own messages, as many as fit into one round. */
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

/** Sends waiting messages to the sequencer. The next ones wait while four rounds are under way, and so share a round. */
export function submitWaiting(state: MemberState, epoch: Epoch): void {
  const { submissions } = epoch;
  if (submissions === undefined) return;
  while (state.outbox.length > 0 && submissions.underWay.length < state.config.roundsInFlightMax) {
    const round = takeOwn(state);
    submissions.underWay.push(round);
    submit(state, epoch, round);
  }
}

/** Sends the messages again that have not come back, from this sequence on. */
export function submitAgain(state: MemberState, epoch: Epoch, from: number): void {
  for (const round of epoch.submissions?.underWay ?? []) if (round.firstSequence >= from) submit(state, epoch, round);
}

/** The `submit` timer. */
export function submitDue(state: MemberState, epoch: Epoch): void {
  const { submissions, sequencer, others } = epoch;
  if (submissions === undefined) return;

  const peer = sequencer === undefined ? others[0] : undefined;
  if (peer !== undefined && !seemsLost(state, peer, (submissions.wait ??= {}), ({ type }) => type === 'submit')) {
    return arm(state, 'submit', state.now + recheckMs(state));
  }

  submissions.attempts = Math.min(submissions.attempts + 1, resendDoublingsMax);
  submitAgain(state, epoch, 0);
}

// The sequencer can refuse its own messages like those of any member, so they need the timer, too.
function submit(state: MemberState, epoch: Epoch, { firstSequence: first, payloads }: NewRound): void {
  const { submissions, sequencer, view, others } = epoch;
  if (submissions === undefined) return;
  const message = { type: 'submit', view: view.number, start: submissions.start, first, payloads } as const;
  const isCopy = (sent: Message): boolean =>
    sent.type === 'submit' && sent.view === view.number && sent.first === first;
  arm(state, 'submit', state.now + state.config.resendMs * 2 ** submissions.attempts);

  if (sequencer !== undefined) onSubmit(state, epoch, 0, message);
  else if (submissions.isFull) submissions.refusedFrom = Math.min(submissions.refusedFrom, first);
  else transmitOnce(state, others.slice(0, 1), message, isCopy);
}

/** An own message has come back from the sequencer. */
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

/** Finds the own messages that all members have delivered. */
export function settleOwn({ submissions, logs }: Epoch): void {
  if (submissions === undefined) return;
  const floor = Math.max(logs[0]?.floor ?? 0, submissions.stable);
  for (let [next] = submissions.unsettled; next !== undefined && next.round <= floor; [next] = submissions.unsettled) {
    submissions.settled = next.sequence;
    submissions.unsettled.shift();
  }
}

// The sequencer collects the acks for all senders. If it closes, the members tell the senders themselves.
//
// Example: Ann, the sequencer, delivers Cat's message and closes before Bob's ack arrives. Cat's message is settled when
// both have sent her `delivered`. Bob does so when he gets that of Ann, or when he closes, which may come first.

/** Sends the last `delivered` of a member that closes. */
export function sendLastDelivered(state: MemberState, epoch: Epoch): void {
  const { submissions, sequencer, view, others } = epoch;
  const { delivered: round, floor } = epoch.logs[0] as SenderLog;
  if (submissions === undefined) return;
  if (sequencer !== undefined) {
    if (round > floor) transmit(state, others, { type: 'delivered', view: view.number, round });
    return;
  }
  submissions.told ??= floor;
  tellSenders(state, epoch);
}

export function onDeliveredBy({ submissions, logs, others }: Epoch, rank: number, round: number): void {
  if (submissions === undefined) return;
  const { deliveredBy } = submissions;
  if (rank === 0) submissions.told ??= (logs[0] as SenderLog).floor;
  deliveredBy.set(rank, Math.max(round, deliveredBy.get(rank) ?? 0));
  if (deliveredBy.size < others.length) return;
  submissions.stable = Math.max(submissions.stable, Math.min(...deliveredBy.values()));
}

export function tellSenders(state: MemberState, { submissions, logs, receivers, view }: Epoch): void {
  if (submissions?.told === undefined) return;
  const { told, lastRounds } = submissions;
  const { delivered: round } = logs[0] as SenderLog;
  const senders = receivers.filter(({ rank }) => rank > 0 && (lastRounds.get(rank) ?? 0) > told);
  const to = senders.map(({ address }) => address);
  transmit(state, to, { type: 'delivered', view: view.number, round });
  submissions.told = round;
}

/** The view ends: the next one sends the messages that this one did not deliver. */
export function putBack(state: MemberState, { submissions }: Epoch): void {
  const payloads = (submissions?.underWay ?? []).flatMap((round) =>
    round.payloads.slice(Math.max(0, (submissions?.delivered ?? 0) + 1 - round.firstSequence)),
  );
  state.outbox = [...payloads, ...state.outbox];
  for (const { length } of payloads) state.outboxBytes += length;
}

/** The sequencer takes the messages that are new. The sender repeats those that are refused. */
export function onSubmit(state: MemberState, epoch: Epoch, sender: number, message: MessageOf<'submit'>): void {
  const { sequencer } = epoch;
  const { payloadBytesMax, holdBackBytesMax } = state.config;
  const { start, first, payloads } = message;
  if (sequencer === undefined) return refuse(state, 'submit');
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

/** A round has at most this many runs of messages from one sender: a message lists at most 256 numbers here. */
const runsMax = 85;

/** Removes the oldest messages that the sequencer has received, as many as fit into one round. */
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
    const run = vector.length - 3;
    // The messages of one sender come without gaps, so a run needs only its first sequence.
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

/** Consecutive messages of the member with this rank. `first` is the sequence of the first. */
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

/** Whether triples of rank, first sequence and number describe the senders of so many payloads. */
export function areSenders(triples: readonly number[], memberCount: number, payloadCount: number): boolean {
  let count = 0;
  for (let at = 0; at < triples.length; at += 3) {
    const [rank = 0, sequence = 0, size = 0] = triples.slice(at, at + 3);
    if (rank >= memberCount || sequence === 0 || size === 0) return false;
    count += size;
  }
  return count === payloadCount;
}
