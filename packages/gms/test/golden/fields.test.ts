// The bytes of the control messages and optional fields that wire.test.ts does not cover.
import { readFileSync } from 'node:fs';
import type { Address, NodeId } from '@grp/core';
import { expect, test } from 'vitest';
import { decode, encode, type ControlBody } from '../../src/protocol/messages.ts';

const id = 'n1#1' as NodeId;
const address = '10.0.0.1:7947' as Address;
const member = { id, name: 'n1', address };
const group = { member, group: 'default', delivery: 'safe', label: 'east' } as const;
const ballot = { round: 2, rank: 1 };
const members = [{ ...member, nextRequest: 9, isJoiner: true }];
const proposal = { epoch: 4, members, cut: 120, leavers: { ranks: [1, 2] }, isLeaderStateless: true };
const bytes = Uint8Array.of(1, 2);

const bodies: readonly ControlBody[] = [
  {
    kind: 'join',
    ...group,
    nextRequest: 1,
    isForwarded: true,
    isCandidate: true,
    isJoinOnly: true,
    listedBy: { hashes: [5] },
    position: { view: 2, sequence: 7 },
  },
  {
    kind: 'promise',
    ballot,
    received: 5,
    accepted: { ballot, proposal },
    isSettled: true,
    isStateless: true,
    isRestoring: true,
  },
  { kind: 'excluded', size: 3, leader: id, survivor: address, strength: { state: 'waiting', history: 'messages' } },
  { kind: 'state-request', transfer: 1, needsState: true, keptUntil: 8 },
  {
    kind: 'state-head',
    transfer: 1,
    sequence: 7,
    hash: [1, -2],
    requests: [{ id, next: 3 }],
    isOpen: true,
    ageMs: 12,
    isBlank: true,
    departed: { members: [{ id }] },
  },
  { kind: 'state-credit', transfer: 1, bytes: 65_536, isAbandoned: true },
  {
    kind: 'presence',
    ...group,
    leader: address,
    size: 3,
    ageMs: 12,
    state: 'minority',
    purpose: 'accept',
    history: 'messages',
    stateAgeMs: 30,
  },
  { kind: 'probe', number: 2, bytes },
  { kind: 'echo', number: 2, bytes, hasState: true },
  { kind: 'recover' },
  { kind: 'dead', id },
];

const golden = JSON.parse(readFileSync(new URL('./fields-v1.json', import.meta.url), 'utf8')) as Record<string, string>;

/** The fields that 0.10.0 does not have, and skips. */
const addedBodies: readonly ControlBody[] = [
  { kind: 'state-request', transfer: 1, needsAll: true },
  { kind: 'state-head', transfer: 1, sequence: 7, hash: [1, -2], requests: [], receiptsInMs: 900 },
  { kind: 'state-refused', transfer: 1, isFinal: true, hasSkipped: true },
];

test.each([
  ...bodies.map((body) => ({ name: body.kind, body })),
  ...addedBodies.map((body) => ({ name: `${body.kind}, added fields`, body })),
])('$name', ({ name, body }) => {
  const message = { ...body, lineage: 7, epoch: 3 };
  const stored = Uint8Array.from(Buffer.from(golden[name] ?? '', 'hex'));
  expect(decode(stored)).toEqual(message);
  expect(encode(message)).toEqual(stored);
});
