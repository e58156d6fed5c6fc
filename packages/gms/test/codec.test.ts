import type { Address, NodeId } from '@grp/core';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { assert as check, constantFrom, property, uint8Array } from 'fast-check';
import { expect, test } from 'vitest';
import { decode, encode, type ControlBody } from '../src/protocol/messages.ts';
import { eachPayload, segmentsOf, writeLength, type OrderedMessage } from '../src/protocol/frames.ts';
import { ViewTable } from '../src/views/view-table.ts';
import { requestMessage, SendQueue } from '../src/multicast/send-queue.ts';
import { Pace, Sequencer } from '../src/multicast/sequencer.ts';

const member = { id: 'ann#1' as NodeId, name: 'ann', address: '10.0.0.1:7947' as Address };
const proposal = { epoch: 4, cut: 2 ** 40, members: [{ ...member, nextRequest: 7, isJoiner: true }] };
const ballot = { round: 3, rank: 2 };

const group = { member, group: 'g', delivery: 'safe' } as const;

const bodies: readonly ControlBody[] = [
  { kind: 'join', member, nextRequest: 9, group: 'g', delivery: 'safe', isForwarded: true },
  { kind: 'join', member, nextRequest: 0, group: '', delivery: 'agreed', isForwarded: false, isCandidate: true },
  {
    kind: 'join',
    member,
    nextRequest: 0,
    group: '',
    delivery: 'agreed',
    isForwarded: false,
    isCandidate: true,
    isJoinOnly: true,
    listedBy: { hashes: [0xffff_ffff, 7] },
  },
  { kind: 'join-refused', reason: 'full' },
  { kind: 'join-refused', reason: 'name-taken' },
  { kind: 'join', ...group, nextRequest: 1, isForwarded: false, position: { view: 2, sequence: 0 } },
  { kind: 'excluded', size: 3, leader: member.id, strength: { state: 'waiting', history: 'messages' } },
  { kind: 'promise', ballot, received: 0, accepted: undefined, isSettled: true, isStateless: true },
  { kind: 'leave', id: member.id, isGone: true },
  { kind: 'propose', ballot, received: 12, current: proposal },
  { kind: 'promise', ballot, received: 12, accepted: { ballot, proposal }, isSettled: true },
  { kind: 'promise', ballot, received: 0, accepted: undefined, isSettled: false },
  { kind: 'reject', promised: ballot },
  { kind: 'sync', ballot, proposal },
  { kind: 'accepted', ballot },
  { kind: 'install', proposal },
  { kind: 'install', proposal: { ...proposal, leavers: { ranks: [0, 2] } } },
  { kind: 'promise', ballot, received: 0, accepted: undefined, isSettled: false, isRestoring: true },
  { kind: 'state-credit', transfer: 1, bytes: 0, isAbandoned: true },
  { kind: 'need', received: 5 },
  { kind: 'probe', number: 2, bytes: Uint8Array.of(0) },
  { kind: 'echo', number: 2, bytes: Uint8Array.of(0), hasState: true },
  { kind: 'recover' },
  { kind: 'dead', id: member.id },
  { kind: 'state-request', transfer: 1, needsState: true, keptUntil: 0 },
  { kind: 'resend', nextRequest: 5 },
  { kind: 'excluded', size: 3, leader: member.id },
  { kind: 'excluded', size: 3, leader: member.id, survivor: member.address },
  { kind: 'state-request', transfer: 1 },
  { kind: 'verify-request', round: 3 },
  { kind: 'verify-mark', asker: member.id, round: 3, sequence: 2 ** 40 },
  { kind: 'verify-answer', round: 3, sequence: 0, status: 'done', digest: 0xffff_ffff },
  { kind: 'state-head', transfer: 1, sequence: 9, hash: [-5, 7], requests: [{ id: member.id, next: 3 }] },
  { kind: 'state-head', transfer: 1, sequence: 0, hash: [0, 0], requests: [], isOpen: true, ageMs: 2 ** 40 },
  { kind: 'state-chunk', transfer: 1, bytes: Uint8Array.of(1, 2), isLast: true },
  { kind: 'state-credit', transfer: 1, bytes: 65_536 },
  { kind: 'state-refused', transfer: 1, isFinal: true },
  { kind: 'presence', ...group, leader: member.address, size: 3, ageMs: 12, state: 'minority', purpose: 'accept' },
  {
    kind: 'presence',
    ...group,
    leader: member.address,
    size: 1,
    ageMs: 0,
    state: 'open',
    purpose: 'tell',
    history: 'empty',
  },
];

test.each(bodies)('$kind is read as it was written', (body) => {
  const message = { ...body, lineage: 0xdead_beef, epoch: 3 };
  expect(decode(encode(message))).toEqual(message);
});

test('any bytes are a message or undefined, never an exception', () => {
  const walk = (bytes: Uint8Array, tag: number): number => {
    if (bytes.length > 1) bytes.set([tag, 1]);
    const message = decode(bytes);
    let ends = 0;
    if (message?.kind === 'ordered') {
      for (const segment of segmentsOf(message)) eachPayload(bytes, segment, (_, end) => (ends = Math.max(ends, end)));
    }
    return ends;
  };
  check(
    property(uint8Array({ maxLength: 200 }), constantFrom(0x21, 0x22, 0x23, 0x24, 0x25, 0), (bytes, tag) => {
      expect(walk(bytes, tag)).toBeLessThanOrEqual(bytes.length);
    }),
    { numRuns: scaled(5_000) },
  );
});

test('true messages with one byte altered are a message or undefined', () => {
  const random = seededRandom(1);
  for (const body of bodies) {
    const bytes = encode({ ...body, lineage: 1, epoch: 3 });
    for (let index = 0; index < bytes.length; index++) {
      const altered = bytes.slice();
      altered[index] = random.nextU32() & 0xff;
      expect(() => decode(altered)).not.toThrow();
      expect(() => decode(bytes.subarray(0, index))).not.toThrow();
    }
  }
});

test('requests become an ordered frame with the same payloads, however long they are', () => {
  const table = new ViewTable(
    { epoch: 1, cut: 0, members: [{ ...member, nextRequest: 1, isJoiner: false }] },
    1,
    member,
  );
  const own = new SendQueue({ frameBytes: 500, queueBytesMax: 1e9, windowBytes: 1e9 });
  const sequencer = new Sequencer(table, 500);
  const payloads = [0, 1, 127, 128, 400, 462, 463, 5_000, 70_000, 3].map((size) => new Uint8Array(size).fill(size));
  for (const payload of payloads) expect(own.append(payload)).toBeDefined();
  for (let batch = own.take(); batch !== undefined; batch = own.take()) {
    const request = decode(encode(requestMessage(batch, table.stamp, 0)));
    if (request?.kind !== 'request') throw new Error('a request is one');
    const { first, count, frame } = request;
    const waiting = { rank: 0, first, count, body: frame.subarray(24), received: frame };
    expect(sequencer.accept(waiting)).toBe('taken');
    expect(sequencer.accept(waiting)).toBe('duplicate');
  }
  const found: Uint8Array[] = [];
  for (let sequence = 1; ;) {
    const message = sequencer.next(sequence, 0);
    if (message === undefined) break;
    const read = decode(encode(message)) as OrderedMessage;
    expect(read.first).toBe(sequence);
    expect(read.count === 1 || read.frame.length <= 500).toBe(true);
    for (const segment of segmentsOf(read)) {
      eachPayload(read.frame, segment, (start, end) => found.push(read.frame.slice(start, end)));
    }
    sequence += read.count;
  }
  expect(found).toEqual(payloads);
});

test('lengths take as many bytes as they need', () => {
  const bytes = new Uint8Array(8);
  expect([0, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152].map((length) => writeLength(bytes, 0, length))).toEqual([
    1, 1, 2, 2, 3, 3, 4,
  ]);
});

test('a frame that was sent stays as it is when its messages are sent again in the next view', () => {
  const own = new SendQueue({ frameBytes: 500, queueBytesMax: 1_000, windowBytes: 1_000 });
  own.append(new Uint8Array(3).fill(7));
  const send = (epoch: number): Uint8Array => {
    const batch = own.take();
    if (batch === undefined) throw new Error('there is a message to send');
    return requestMessage(batch, { lineage: 1, epoch }, 0).frame;
  };
  const frame = send(1);
  const sent = frame.slice();
  own.rewind(1);
  expect(send(2)).not.toEqual(sent);
  expect(frame).toEqual(sent);
});

test('an own message that is ordered while it waits for its retransmission is not sent again', () => {
  const own = new SendQueue({ frameBytes: 500, queueBytesMax: 1_000, windowBytes: 1_000 });
  for (const size of [3, 4]) {
    own.append(new Uint8Array(size));
    own.take();
  }
  own.resend();
  own.ordered(1, 9);
  own.release(9);
  expect([own.take()?.first, own.take()]).toEqual([2, undefined]);
});

test('an own message that was ordered but not delivered is kept in the next view, whatever is stable there', () => {
  const own = new SendQueue({ frameBytes: 500, queueBytesMax: 1_000, windowBytes: 1_000 });
  own.append(new Uint8Array(3));
  own.take();
  own.ordered(1, 9);
  own.rewind(1);
  own.release(9); // another message has this position now
  expect([own.firstKept, own.take()?.first]).toEqual([1, 1]);
});

test('own messages wait up to a number of bytes, and there is room again when they are ordered', () => {
  const own = new SendQueue({ frameBytes: 500, queueBytesMax: 100, windowBytes: 1_000 });
  const append = (): number | undefined => own.append(new Uint8Array(60));
  expect([append(), append(), append()]).toEqual([1, 2, undefined]);
  own.take();
  own.ordered(1, 9);
  expect(append()).toBe(3);
});

test('a leader with much on its way sends only much, until a majority has some of it', () => {
  const pace = new Pace(400);
  pace.sent(1, 199);
  expect(pace.isDue(1)).toBe(true);
  pace.sent(2, 1);
  expect([pace.isDue(199), pace.isDue(200)]).toEqual([false, true]);
  pace.acked([2, 1, 0]);
  expect(pace.isDue(1)).toBe(true);
});

test('a leader waits until a majority has enough of what it has sent', () => {
  const pace = new Pace(100);
  for (const last of [1, 2]) pace.sent(last, 60);
  expect(pace.isOpen).toBe(false);
  pace.acked([2, 0, 0]);
  expect(pace.isOpen).toBe(false);
  pace.acked([2, 1, 0]);
  expect(pace.isOpen).toBe(true);
});
