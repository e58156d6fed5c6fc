// A tracker that starts from the records of another one continues as that one.
import type { Address, Random } from '@grp/core';
import { pick, utf8 } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { fromBase64, statement, toBase64 } from '../src/encoding.ts';
import { trackerConfig } from '../src/index.ts';
import { TrackerMachine } from '../src/server/machine.ts';
import type { Input } from '../src/server/state.ts';
import { helloDomain } from '../src/succession.ts';
import { decodeCommand, type Command } from '../src/wire/messages.ts';
import { crypto, signerOf } from './support/world.ts';

type Line = Record<string, unknown>;

const address = '10.0.0.9:1' as Address;
const nicks = ['ann', 'Bob', 'ß'.repeat(32)];
const groups = ['Tea', 'ß'.repeat(32)];
/** Folding makes 18 characters of each one. */
const longestPattern = '\ufdfa'.repeat(256);
const signer = signerOf('tracker');
const config = trackerConfig.resolve({
  changesBurst: 10_000,
  lostMs: 600_000,
  sessionKeepMs: 3_600_000,
  listedMax: 3,
  departuresMax: 4,
});

/** A machine whose journal is always synced. Each nick has one connection. */
class Replica {
  readonly machine: TrackerMachine;
  readonly entries: Map<string, unknown>;
  now: number;
  #random = seededRandom('start');

  constructor(original?: Replica) {
    this.entries = structuredClone(original?.entries) ?? new Map();
    this.now = original?.now ?? 0;
    const random: Random = { nextU32: () => this.#random.nextU32(), fork: (name) => this.#random.fork(name) };
    const entries = structuredClone(this.entries);
    this.machine = new TrackerMachine({
      config,
      crypto,
      signer,
      random,
      entries,
      now: this.now,
      wallMs: (at) => 1e12 + at,
    });
  }

  /** Begins a session, or resumes the one of this welcome. */
  connect(nick: string, welcome?: Line): Line {
    const connection = nicks.indexOf(nick);
    this.#step({ type: 'closed', connection });
    const [greeting] = this.#step({ type: 'open', connection, peer: address });
    const nonce = fromBase64(String(greeting?.['nonce'])) as Uint8Array;
    const own = signerOf(nick);
    const proofOf = (...said: string[]) =>
      toBase64(own.sign(statement(helloDomain, [signer.publicKey, nonce, ...said])));
    if (welcome === undefined) {
      return this.ask(nick, {
        do: 'hello',
        nick,
        key: toBase64(own.publicKey),
        address,
        reserve: true,
        proof: proofOf(nick, address),
      });
    }

    const { session, token } = welcome;
    return this.ask(nick, { do: 'resume', session, token, seen: 0, proof: proofOf(String(session)) });
  }

  ask(nick: string, command: Line): Line {
    const id = this.now + 1;
    this.#random = seededRandom(`command ${id}`); // so both replicas make the same secrets
    const decoded = decodeCommand(utf8(JSON.stringify({ v: 1, id, ...command })));
    if (!('command' in decoded)) throw decoded.refusal;
    const lines = this.#step({ type: 'line', connection: nicks.indexOf(nick), decoded });
    this.now += 100; // until the next view is due
    return [...lines, ...this.#step()].find((line) => line['re'] === id) ?? expect.fail('no response');
  }

  /** Runs a command as the administrator. */
  execute(command: Command): void {
    this.#step({ type: 'local', caller: { resolve() {}, reject() {} }, command });
  }

  /** Stores the running time, of which a crash may lose some minutes. */
  stop(): void {
    this.#step({ type: 'stop' });
  }

  #step(...inputs: Input[]): readonly Line[] {
    return this.machine.step(inputs, this.now).flatMap((effect) => {
      if (effect.type === 'send') return [JSON.parse(effect.line) as Line];
      if (effect.type !== 'persist') return [];
      if (effect.value === undefined) this.entries.delete(effect.key);
      else this.entries.set(effect.key, JSON.parse(JSON.stringify(effect.value)));
      return this.#step({ type: 'durable', record: effect.record });
    });
  }
}

/** A sender and a command. Its texts are short, or as long as a line allows. */
function anyStep(random: Random): readonly [string, Line] {
  const any = <Item>(...items: Item[]): Item => pick(random, items) as Item;
  const text = (lengthMax: number): string => any('a', '\ud800', '日'.repeat(lengthMax));
  const [group, nick] = [any(...groups), any(...nicks, longestPattern)];
  const join = { do: 'join', group, create: true, key: 'a', access: 'open', ...any({}, {}, { order: 'total' }) };
  const patterns = any(
    [],
    [nick],
    Array.from({ length: 64 }, (_, at) => `Nick${at}`),
  );
  const command = any<Line>(
    join,
    join,
    join,
    { do: any('leave', 'leave', 'drop'), group, reason: text(256) },
    { do: 'topic', group, text: text(2_000) },
    { do: 'away', text: text(500) },
    { do: 'policy', group, [any('allow', 'deny')]: patterns, [any('secret', 'moderated')]: any(true, false) },
    { do: 'policy', group, access: any('open', 'key', 'invite', 'allow'), key: text(128), limit: any(2, 1_000_000) },
    { do: 'role', group, nick, role: any('owner', 'moderator', 'voice', 'member') },
    { do: any('kick', 'ban', 'unban'), group, nick, reason: text(256) },
    { do: any('invite', 'uninvite'), group, nick },
    { do: any('members', 'policy', 'groups'), group },
  );
  const sender = any(...nicks);
  return [command === join ? sender : any('ann', sender), command]; // ann is the first owner
}

test('a tracker that is restored from its journal gives the same responses and writes the same records', () => {
  const accepted = new Set<unknown>();
  for (let seed = 0; seed < scaled(160); seed++) {
    const random = seededRandom(`restored ${seed}`);
    const original = new Replica();
    const welcomes = nicks.map((nick) => original.connect(nick));
    for (const group of groups) for (const nick of nicks) original.ask(nick, { do: 'join', group, create: true });
    for (let count = 0; count < 60; count++) {
      const [nick, command] = anyStep(random);
      if (original.ask(nick, command)['error'] === undefined) accepted.add(command['do']);
    }

    original.stop();
    const copy = new Replica(original);
    expect(copy.machine.refusedKeys, `seed ${seed}`).toEqual([]);
    for (const replica of [original, copy]) {
      for (const [at, nick] of nicks.entries()) expect(replica.connect(nick, welcomes[at])).toMatchObject({ nick });
    }
    for (let count = 0; count < 40; count++) {
      const step = anyStep(random);
      expect(copy.ask(...step), `seed ${seed}`).toEqual(original.ask(...step));
    }
    expect(copy.entries, `seed ${seed}`).toEqual(original.entries);
  }
  expect([...accepted]).toEqual(expect.arrayContaining(['join', 'policy', 'role', 'kick', 'ban', 'invite', 'drop']));
});

test('a session that was out of one of its groups keeps the others through two restarts', () => {
  const first = new Replica();
  const welcome = first.connect('ann');
  for (const group of ['tea', 'coffee']) first.ask('ann', { do: 'join', group, create: true });
  // These are the records of a session that the members of `coffee` have excluded, and that has not returned yet.
  const id = String(welcome['session']);
  first.entries.delete(`member/coffee/${id}`);
  first.entries.set(`session/${id}`, { ...(first.entries.get(`session/${id}`) as Line), back: ['coffee'] });

  const second = new Replica(first);
  second.connect('Bob'); // meanwhile, the tracker removes Ann from the view of `tea`
  const third = new Replica(second);
  third.connect('ann', welcome);
  const members = [...third.entries.keys()].filter((key) => key.startsWith('member/'));
  expect(members.toSorted()).toEqual([`member/coffee/${id}`, `member/tea/${id}`]);
});

test('a group whose entry is invalid cannot be taken over, until the administrator drops it', () => {
  const first = new Replica();
  first.connect('ann');
  const join = { do: 'join', group: 'Tea', create: true };
  first.ask('ann', { ...join, access: 'invite' });
  first.entries.set('group/tea', { ...(first.entries.get('group/tea') as Line), access: 'unheard of' });

  const second = new Replica(first);
  second.connect('Bob');
  expect(second.ask('Bob', { do: 'drop', group: 'Tea' })).toHaveProperty('error');
  expect(second.ask('Bob', join)).toMatchObject({ error: { code: 'TRACKER_GROUP_TAKEN' } });

  second.execute({ do: 'drop', group: 'Tea' });
  expect(new Replica(second).machine.refusedKeys).toEqual([]);
  expect(second.ask('Bob', join)).not.toHaveProperty('error');
});
