import type { NodeId, Random } from '@grp/core';
import { chance, fraction, pick, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import {
  AgreementMachine,
  decodeAgreement,
  encodeAgreement,
  type AgreementEffect,
  type AgreementInput,
  type AgreementMessage,
} from '../src/protocol.ts';
import { toBase64 } from '../src/encoding.ts';
import { checkSuccession, signSuccession, type Succession, type SuccessionView } from '../src/succession.ts';
import { crypto, signerOf } from './support/world.ts';

const base = 3_000;

/** Machines of one view with a network that loses, doubles and delays between them. */
class Room {
  readonly machines = new Map<NodeId, AgreementMachine>();
  readonly decided = new Map<NodeId, Succession[]>();
  readonly views = new Map<NodeId, SuccessionView>();
  readonly status = new Map<NodeId, string>();
  readonly crashed = new Set<NodeId>();
  readonly view: SuccessionView;
  readonly #random: Random;
  readonly #loss: number;
  #queue: { at: number; to: NodeId; from: NodeId; bytes: Uint8Array }[] = [];
  sent = 0;
  now = 0;

  constructor(names: readonly string[], random: Random, loss: number) {
    this.view = {
      number: base,
      members: names.map((name) => ({ id: name as NodeId, key: toBase64(signerOf(name).publicKey) })),
    };
    this.#random = random;
    this.#loss = loss;
    for (const { id } of this.view.members) {
      this.machines.set(
        id,
        new AgreementMachine({
          group: 'tea',
          self: id,
          signer: signerOf(id),
          crypto,
          random: random.fork(id),
          roundMs: 100,
        }),
      );
      this.push(id, { type: 'view', view: this.view }, { type: 'tracker', isThere: false });
    }
  }

  get alive(): readonly NodeId[] {
    return this.view.members.map(({ id }) => id).filter((id) => !this.crashed.has(id));
  }

  push(id: NodeId, ...inputs: readonly AgreementInput[]): void {
    if (this.crashed.has(id)) return;
    this.#perform(id, this.machines.get(id)?.step(inputs, this.now) ?? []);
  }

  suspect(...gone: readonly string[]): void {
    for (const id of this.alive) this.push(id, { type: 'suspects', members: gone as NodeId[] });
  }

  /** One event after the other, until nothing happens any more or so much time has passed. */
  run(ms: number): void {
    const end = this.now + ms;
    for (;;) {
      this.#queue.sort((a, b) => a.at - b.at);
      const wakeUps = this.alive.map((id) => [id, this.machines.get(id)?.nextDeadline() ?? Infinity] as const);
      const [waker, wakeAt] = wakeUps.reduce((first, next) => (next[1] < first[1] ? next : first), [
        '' as NodeId,
        Infinity,
      ] as const);
      const at = Math.min(wakeAt, this.#queue[0]?.at ?? Infinity);
      if (at > end) break;
      this.now = Math.max(this.now, at);
      if (wakeAt <= at) this.push(waker);
      else this.#deliver();
    }
    this.now = end;
  }

  #deliver(): void {
    const { to, from, bytes } = this.#queue.shift() ?? {
      to: '' as NodeId,
      from: '' as NodeId,
      bytes: new Uint8Array(0),
    };
    const message = decodeAgreement(bytes);
    if (message !== undefined) this.push(to, { type: 'message', from, message });
  }

  #perform(id: NodeId, effects: readonly AgreementEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'status') this.status.set(id, effect.status);
      else if (effect.type === 'send') {
        this.sent++;
        if (this.crashed.has(effect.to) || chance(this.#random, this.#loss)) continue;
        const copies = chance(this.#random, this.#loss) ? 2 : 1;
        for (let copy = 0; copy < copies; copy++) {
          const at = this.now + 1 + fraction(this.#random) * 40;
          this.#queue.push({ at, to: effect.to, from: id, bytes: encodeAgreement(effect.message) });
        }
      } else {
        const before = this.views.get(id) ?? this.view;
        const verdict = checkSuccession(effect.succession, before, crypto);
        if (verdict !== 'valid') throw new Error(`decided: ${verdict.problem}`);
        this.decided.set(id, [...(this.decided.get(id) ?? []), effect.succession]);
        const members = before.members.filter((member) => !effect.succession.removed.includes(member.id));
        const next = { number: effect.succession.number, members };
        this.views.set(id, next);
        this.push(id, { type: 'view', view: next });
      }
    }
  }
}

describe('without the tracker', () => {
  test('two of three agree that the third is gone, in a few round trips, with signatures of both', () => {
    const room = new Room(['ann', 'bob', 'eve'], seededRandom(1), 0);
    room.crashed.add('eve' as NodeId);
    room.suspect('eve');
    room.run(1_000);
    const one = room.decided.get('ann' as NodeId);
    const other = room.decided.get('bob' as NodeId);
    expect(one).toMatchObject([{ group: 'tea', base, number: base + 1, removed: ['eve'] }]);
    expect(other).toEqual(one);
    expect(one?.[0]?.signatures.map(([id]) => id).toSorted()).toEqual(['ann', 'bob']);
    expect(room.sent).toBeLessThan(16);
  });

  test('a minority is blocked and says so; a tracker that is there makes all of it needless', () => {
    const room = new Room(['ann', 'bob', 'eve'], seededRandom(1), 0);
    room.crashed.add('eve' as NodeId).add('bob' as NodeId);
    room.suspect('eve', 'bob');
    room.run(10_000);
    expect([room.status.get('ann' as NodeId), room.decided.size]).toEqual(['blocked', 0]);
    room.push('ann' as NodeId, { type: 'tracker', isThere: true });
    room.run(10_000);
    expect([room.status.get('ann' as NodeId), room.decided.size]).toEqual(['idle', 0]);
  });

  test('one death after the other, as long as each time a majority is left', () => {
    const names = ['a', 'b', 'c', 'd', 'e'];
    const room = new Room(names, seededRandom(2), 0);
    for (const [index, name] of ['e', 'd', 'c'].entries()) {
      room.crashed.add(name as NodeId);
      room.suspect(...names.slice(4 - index));
      room.run(5_000);
    }
    expect(room.views.get('a' as NodeId)).toMatchObject({ number: base + 3, members: [{ id: 'a' }, { id: 'b' }] });
    expect(room.views.get('b' as NodeId)).toEqual(room.views.get('a' as NodeId));
  });
});

/** Random crashes and suspicions, wrong ones too; agreement at any time, and an end once all suspect the same. */
function storm(seed: number): { readonly decisions: number; readonly rounds: number } {
  const random = seededRandom(seed);
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].slice(0, 3 + (seed % 5));
  const room = new Room(names, random.fork('room'), pick(random, [0, 0.1, 0.3]) ?? 0);
  const mortal = sample(random, names, Math.ceil(names.length / 2) - 1);
  for (let turn = 0; turn < 12; turn++) {
    const [victim] = sample(random, mortal, 1);
    if (victim !== undefined && chance(random, 0.3)) room.crashed.add(victim as NodeId);
    for (const id of room.alive) {
      const wrong = chance(random, 0.3) ? sample(random, names, 2).filter((name) => name !== id) : [];
      room.push(id, { type: 'suspects', members: [...room.crashed, ...wrong] as NodeId[] });
    }
    room.run(fraction(random) * 300);
  }
  // The liveness phase: everyone knows who is gone, and somebody is.
  if (room.crashed.size === 0) room.crashed.add(mortal[0] as NodeId);
  room.suspect(...room.crashed);
  room.run(60_000);
  const byBase = new Map<number, string>();
  for (const decided of room.decided.values()) {
    for (const { base: from, removed } of decided) {
      const text = removed.join();
      expect([seed, from, byBase.get(from) ?? text]).toEqual([seed, from, text]);
      byBase.set(from, text);
    }
  }
  // Each running member that was not removed by mistake has a view without the crashed ones, unless mistakes left no majority.
  const inside = room.alive.filter((id) =>
    (room.views.get(id) ?? room.view).members.some((member) => member.id === id),
  );
  const last = Math.max(...inside.map((id) => (room.views.get(id) ?? room.view).number));
  const final = inside.map((id) => room.views.get(id) ?? room.view).find(({ number }) => number === last);
  const living = final?.members.filter(({ id }) => !room.crashed.has(id)).length ?? 0;
  const deadInside = final?.members.filter(({ id }) => room.crashed.has(id)) ?? [];
  const isPossible = living > (final?.members.length ?? 0) / 2;
  expect([seed, isPossible ? deadInside : []]).toEqual([seed, []]);
  return { decisions: byBase.size, rounds: room.sent };
}

test('many seeds of loss, doubling, crashes and wrong suspicions: never two successors of one view, and an end', () => {
  let decisions = 0;
  for (let seed = 0; seed < scaled(100); seed++) decisions += storm(seed).decisions;
  expect(decisions).toBeGreaterThan(scaled(100));
});

test('bytes that are no message are none', () => {
  const random = seededRandom('agreement');
  for (let round = 0; round < 2_000; round++) {
    const bytes = encodeAgreement({ type: 'accept', base, round, removed: ['eve' as NodeId] });
    bytes[random.nextU32() % bytes.length] = random.nextU32() & 255;
    const message = decodeAgreement(bytes);
    expect(message === undefined || typeof message.base === 'number').toBe(true);
  }
});

/** Ann's machine in a view of three, without the tracker. */
function annOfThree(...suspects: readonly string[]): {
  readonly send: (from: string, message: AgreementMessage) => readonly AgreementEffect[];
  readonly wake: () => readonly AgreementEffect[];
} {
  const room = new Room(['ann', 'bob', 'eve'], seededRandom(1), 0);
  const ann = room.machines.get('ann' as NodeId) as AgreementMachine;
  ann.step([{ type: 'suspects', members: suspects as NodeId[] }], 0);
  return {
    send: (from, message) => ann.step([{ type: 'message', from: from as NodeId, message }], 0),
    wake: () => ann.step([], ann.nextDeadline() ?? 0),
  };
}

test('a member proposes again what another one has accepted, although it suspects somebody else', () => {
  const { send, wake } = annOfThree('eve');
  const [prepare] = wake();
  const round = prepare?.type === 'send' && prepare.message.type === 'prepare' ? prepare.message.round : 0;
  const removed = ['ann' as NodeId];
  const proposed = send('bob', { type: 'promise', base, round, accepted: { round: 1, removed } });
  expect(proposed).toEqual([{ type: 'send', to: 'bob', message: { type: 'accept', base, round, removed } }]);
});

test('of several accepted removals, a member proposes those of the highest round', () => {
  const room = new Room(['ann', 'bob', 'eve', 'joe', 'kim'], seededRandom(1), 0);
  const ann = room.machines.get('ann' as NodeId) as AgreementMachine;
  const begun = ann.step([{ type: 'suspects', members: ['kim' as NodeId] }], 0);
  const [round = 0] = begun.flatMap((effect) =>
    effect.type === 'send' && effect.message.type === 'prepare' ? [effect.message.round] : [],
  );
  const promise = (from: string, accepted: { readonly round: number; readonly removed: NodeId[] }): AgreementInput => ({
    type: 'message',
    from: from as NodeId,
    message: { type: 'promise', base, round, accepted },
  });
  const newer = promise('bob', { round: 2, removed: ['eve' as NodeId] });
  const older = promise('joe', { round: 1, removed: ['joe' as NodeId] });
  expect(ann.step([newer, older], 0)).toContainEqual({
    type: 'send',
    to: 'bob',
    message: { type: 'accept', base, round, removed: ['eve'] },
  });
});

test('a member that has accepted removals tells later proposers, and refuses earlier ones', () => {
  const { send } = annOfThree();
  const accepted = { round: 5, removed: ['eve' as NodeId] };
  expect(send('bob', { type: 'accept', base, ...accepted })).toMatchObject([{ message: { type: 'accepted' } }]);
  expect(send('eve', { type: 'prepare', base, round: 4 })).toMatchObject([{ message: { type: 'refuse' } }]);
  expect(send('eve', { type: 'prepare', base, round: 7 })).toMatchObject([{ message: { type: 'promise', accepted } }]);
});

test('a member responds only to members, and signs only removals that all understand in the same way', () => {
  const { send } = annOfThree();
  expect(send('mallory', { type: 'prepare', base, round: 7 })).toEqual([]);
  for (const removed of [[], ['mallory'], ['eve', 'bob'], ['eve', 'eve']]) {
    expect(send('bob', { type: 'accept', base, round: 7, removed: removed as NodeId[] })).toEqual([]);
  }
});

test('a decision of another group changes nothing', () => {
  const { send } = annOfThree();
  const said = { base, number: base + 1, removed: ['eve' as NodeId], round: 3 };
  const decided = (group: string): readonly AgreementEffect[] => {
    const signatures = ['ann', 'bob'].map(
      (name) => [name as NodeId, signSuccession({ group, ...said }, signerOf(name))] as const,
    );
    return send('bob', { type: 'decided', base, succession: { group, ...said, signatures } });
  };
  expect(decided('coffee')).toEqual([]);
  expect(decided('tea')).toContainEqual(expect.objectContaining({ type: 'decided' }));
});

test('a member that has promised a round refuses earlier ones', () => {
  const { send } = annOfThree();
  expect(send('bob', { type: 'prepare', base, round: 7 })).toMatchObject([{ message: { type: 'promise' } }]);
  const refusal = { message: { type: 'refuse', promised: 7 } };
  expect(send('eve', { type: 'prepare', base, round: 5 })).toMatchObject([refusal]);
  expect(send('eve', { type: 'accept', base, round: 5, removed: ['bob' as NodeId] })).toMatchObject([refusal]);
});

test('a succession counts only with signatures of different members that fit it', () => {
  const { view } = new Room(['ann', 'bob', 'eve'], seededRandom(1), 0);
  const said = { group: 'tea', base, number: base + 1, removed: ['eve' as NodeId], round: 3 };
  const sign = (name: string, of = said): readonly [NodeId, string] => [
    name as NodeId,
    signSuccession(of, signerOf(name)),
  ];
  const check = (...signatures: ReturnType<typeof sign>[]): unknown =>
    checkSuccession({ ...said, signatures }, view, crypto);
  expect(check(sign('ann'), sign('bob'))).toBe('valid');
  expect(check(sign('ann'), sign('bob', { ...said, removed: ['ann' as NodeId] }))).toEqual({ problem: 'signature' });
  expect(check(sign('ann'), sign('mallory'))).toEqual({ problem: 'signature' });
  expect(check(sign('ann'), sign('ann'))).toEqual({ problem: 'majority' });
});
