// The leader's rule for requests with ids, and the position on its way to the leader.
import { systemRandom, type StreamHandlers } from '@grp/core';
import { frameOf, FrameReader } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { RaftClient } from '../src/index.ts';
import { gateWaitingMax, RequestGate, type Proposed } from '../src/managed/request-gate.ts';
import * as frames from '../src/network/frames.ts';
import { withPosition } from '../src/position.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
import type { ReadEnded, Replica } from '../src/server/replica.ts';

const answer = Uint8Array.of(7);
const applied = { type: 'done', index: 121, answer } as const;

/** A leader that has applied 120 entries, and has forgotten the ids up to 110. */
function leader() {
  const status = { role: 'leader', term: 1, leader: 'a', appliedIndex: 120 };
  const known = new Set<string>();
  const proposals: ((ended: Proposed) => void)[] = [];
  const reads: ((ended: ReadEnded) => void)[] = [];
  const replica = { status: () => status, read: (_: unknown, __: unknown, done: () => void) => reads.push(done) };
  const gate = new RequestGate({
    replica: replica as unknown as Replica,
    propose: (_, done) => proposals.push(done),
    responseTo: (id) => (known.has(id) ? answer : undefined),
    forgottenThrough: () => 110,
  });
  const ended: Proposed[] = [];
  const payload = { type: 'command', session: 0, sequence: 0, acknowledged: 0, command: answer } as const;
  const send = (id: string, position?: number) =>
    gate.propose({ id, payload, position, done: (one) => ended.push(one) });
  const catchUp = () => reads.shift()?.({ type: 'done', value: undefined });
  return { status, known, proposals, reads, ended, send, catchUp };
}

test('a leader proposes an unknown id only if it has forgotten none since the position', () => {
  const { proposals, ended, send, catchUp } = leader();
  send('old', 109);
  send('new', 110);
  send('of a released follower');
  catchUp();
  expect(ended).toEqual([{ type: 'refused', reason: 'id-forgotten:120' }]);
  expect(proposals).toHaveLength(2);
});

test('a known id gets its response without an entry, however old its position is', () => {
  const { known, proposals, ended, send, catchUp } = leader();
  known.add('a');
  send('a', 1);
  catchUp();
  expect([proposals, ended]).toEqual([[], [{ type: 'done', index: 120, answer }]]);
});

test('copies of a pending id wait for its entry, up to a limit', () => {
  const { proposals, ended, send, catchUp } = leader();
  send('a', 115);
  catchUp();
  for (let copy = 0; copy <= gateWaitingMax; copy++) send('a', 115);
  expect(ended.splice(0)).toMatchObject([{ reason: 'overloaded' }]);
  expect(proposals).toHaveLength(1);

  proposals[0]?.(applied);
  expect(ended.filter((one) => one === applied)).toHaveLength(gateWaitingMax + 1);
});

test('in each new term, requests wait until the entries of earlier leaders are applied', () => {
  const { status, known, proposals, reads, ended, send, catchUp } = leader();
  send('first', 115);
  catchUp();
  status.term = 3;
  send('a', 115);
  send('b', 115);
  expect([proposals.length, reads.length]).toEqual([1, 1]);

  known.add('a');
  catchUp();
  expect([proposals.length, ended]).toMatchObject([2, [{ type: 'done', answer }]]);
});

test('a client sends its position', async () => {
  const clock = new ManualClock();
  const reader = new FrameReader(Infinity);
  const received: Uint8Array[] = [];
  let handlers: StreamHandlers = {};
  const dial = (_to: string, given: StreamHandlers) => {
    handlers = given;
    return { write: (bytes: Uint8Array) => received.push(...(reader.push(bytes) ?? [])) > 0, end() {}, abort() {} };
  };
  const say = (write: (writer: ByteWriter) => void): void => {
    const writer = new ByteWriter(64);
    write(writer);
    handlers.onData?.(frameOf(writer.finish()));
  };
  const ports = { streams: { dial } as never, clock, random: systemRandom() };
  await using client = new RaftClient(ports, { servers: ['127.0.0.1:7950'] });
  client.propose(answer, withPosition({ session: 'none' }, 42)).catch(() => {});
  handlers.onOpen?.();
  await clock.advance(1);

  say(frames.writeReadsPositions);
  say((writer) => frames.writeServers(writer, []));
  await clock.advance(1);
  const request = frames.decodeClientRequest(received[1] as Uint8Array, new PayloadCodec());
  expect([request?.position, request?.payload]).toMatchObject([42, { command: answer }]);
});
