// A state machine whose state is in a database: `appliedIndex`, `isFatal` and `digest`.
import { jsonCodec, type GrpError } from '@grp/core';
import { sleep, joined } from '@grp/core/internal';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { typedStateMachine, type DatabaseStateMachine, type Raft } from '../src/index.ts';
import { versionEntry } from '../src/managed/level/rules.ts';
import { SessionedStateMachine, type Entry } from '../src/protocol.ts';
import type { Restored } from '../src/protocol/state.ts';
import { sessionLimits, sessionRules, SessionTable } from '../src/state/sessions.ts';
import { valueMachine, decodeValue } from '../src/state/value-machine.ts';
import { Database, machineOn, powerFailures, withDatabases } from './support/databases.ts';
import { Deployment, names } from './support/deployment.ts';

/** A group that has counted to 4, in which `a` has a snapshot after two refused commands. */
async function counted(version = 1) {
  const made = withDatabases(1, { syncs: false, version });
  const { group, world } = made;
  for (const command of ['tea', 'tea', 'tea', 'tea', 'refused', 'refused']) await group.propose(command);
  await world.run(300);
  world.node('a').raft?.snapshot();
  await world.run(1_000);
  expect(world.node('a').raft?.status().snapshotIndex).toBeGreaterThan(made.of('a').content.index);
  return made;
}

describe('after a restart, a state on disk', () => {
  test('is not restored and gets no command twice, also if the last entries of the snapshot changed nothing', async () => {
    const { group, world, of } = await counted();
    for (const count of [5, 6]) {
      group.deploy('a');
      expect(await group.propose('tea')).toBe(count);
      await world.run(1_500);
    }
    expect(of('a')).toMatchObject({ restores: 0, applied: of('b').applied, content: of('b').content });
    expect(await group.outcome(world.node('a').overseer.check.verify())).toMatchObject({ isEqual: true });
    expect(group.errors).toEqual([]);
  });

  test.each([
    ['older than the snapshot', -1],
    ['from another history, with an index that the snapshot has passed', 1],
  ])('is restored if it is %s', async (_, shift) => {
    const { group, world, of } = await counted();
    of('a').commit({ index: of('a').content.index + shift, counters: { milk: 1 } });
    group.deploy('a');
    await world.run(500);
    expect(of('a')).toMatchObject({ restores: 1, content: of('b').content });
  });

  test('is restored again if a crash has interrupted its restore', async () => {
    const { group, world, of } = await counted();
    of('a').commit({ index: 0, counters: {} });
    group.deploy('a');
    await world.runUntil(() => of('a').content.index > 0, { withinMs: 1_000, everyMs: 5 });
    expect(of('a').content).toEqual({ index: of('b').content.index, counters: {} });
    group.deploy('a');
    await world.run(500);
    expect(of('a')).toMatchObject({ restores: 2, content: of('b').content });
  });

  test('is refused and stays unchanged if it is ahead of the log', async () => {
    const { group, world, of } = await counted();
    const content = { index: 1_000, counters: { tea: 99 } };
    of('a').commit(content);
    group.deploy('a');
    await world.run(500);
    expect(world.node('a').fault).toMatchObject({
      code: 'RAFT_STATE_UNFIT',
      message: expect.stringMatching(/1,?000.*ends at/),
    });
    expect(of('a').content).toBe(content);
  });

  test('stops its server if the entry that it names is no command', async () => {
    const { group, world, of } = withDatabases(1);
    await group.propose('tea');
    await world.run(300);
    of('a').commit({ index: 1, counters: { milk: 1 } });
    group.deploy('a');
    await world.run(1_000);
    expect(world.node('a').fault).toMatchObject({ cause: { code: 'RAFT_STATE_UNFIT' } });
  });

  test('responds to the retry of a skipped command with RAFT_ANSWER_LOST, and does not apply it', async () => {
    const { group, world } = withDatabases(1);
    const id = (await group.outcome(group.client.openSession())) as number;
    const send = (sequence: number) =>
      group.outcome(group.client.propose('tea', { session: { id, sequence, acknowledged: 1 } }));
    expect([await send(1), await send(1)]).toEqual([1, 1]);
    await world.run(300);
    for (const name of names) group.deploy(name);
    await world.run(1_000);
    expect([await send(1), await send(2)]).toMatchObject([
      { code: 'RAFT_ANSWER_LOST', message: expect.stringContaining('applied or refused') },
      2,
    ]);
  });

  test('gives no snapshot until the replay has reached it', async () => {
    const { group, world, of } = await counted();
    for (const command of ['tea', 'tea', 'tea']) await group.propose(command);
    await world.run(300);
    world.network.partition(['a'], ['b', 'c', 'client']);
    group.deploy('a');
    await world.run(300);
    const raft = world.node('a').raft as Raft;
    const { appliedIndex, snapshotIndex } = raft.status();
    expect([snapshotIndex < appliedIndex, appliedIndex < of('a').content.index]).toEqual([true, true]);

    raft.snapshot();
    await world.run(300);
    expect(raft.status().snapshotIndex).toBe(snapshotIndex);
    world.network.heal();
    await world.runUntil(() => raft.status().snapshotIndex >= of('a').content.index, { withinMs: 10_000 });
  });

  test('has each migration once, also if it has lost the second of two', async () => {
    const { group, world, of } = await counted(3);
    await group.outcome(world.node('a').overseer.versions.raise(3));
    await world.run(300);
    expect(of('a').transactions.pop()?.counters).toEqual({ tea: 400 });
    for (const name of names) group.deploy(name);
    await world.run(1_500);
    expect(names.map((name) => of(name).content.counters)).toEqual(names.map(() => ({ tea: 400 })));
    expect(await group.propose('tea')).toBe(5);
  });
});

test('a state on disk gets only entries that are on the disk of its server', async () => {
  const leads: number[] = [];
  const group: Deployment = new Deployment(1, (host) => ({
    ...machineOn(new Database(), host),
    apply: (_, index) => leads.push(index - (group.world.node(host.name).raft as Raft).status().durableIndex),
  }));
  await group.outcome(
    Promise.all(
      Array.from({ length: 50 }, (_, at) =>
        sleep(group.world.host('client').clock, 1_000 + at / 2).then(() => group.client.propose('tea')),
      ),
    ),
  );
  expect(Math.max(...leads)).toBe(0);
});

/** A server without a network, whose log ends at `last`. */
async function started(
  machine: DatabaseStateMachine<never>,
  last: number,
  isLogDamaged = false,
  tail: readonly Entry[] = [],
) {
  const values = valueMachine(machine, { codec: jsonCodec, report() {} });
  const sessioned = new SessionedStateMachine(values.stateMachine, sessionRules, values.onDisk);
  const restored = { log: { last, tail }, damage: { log: isLogDamaged } } as Restored;
  await values.onDisk?.resume(sessioned, { restored, snapshot: undefined }, true);
  return { values, sessioned };
}

function commandAt(index: number, session: number, sequence = 1): Entry {
  const command = jsonCodec.encode(index);
  return { index, term: 1, payload: { type: 'command', session, sequence, acknowledged: 1, command } };
}

describe('the sessions of a state on disk', () => {
  const mebibyte = 'x'.repeat(2 ** 20);
  const machineAt = (index: number, applied: number[]): DatabaseStateMachine<number> => ({
    isDatabase: true,
    appliedIndex: () => index,
    apply: (_, at) => (applied.push(at), at > 100 ? at : mebibyte),
    snapshot: () => null,
    restore() {},
  });

  test('stay open at the limit of bytes, on a server that has the responses and on one that has skipped them', async () => {
    const registers = [1, 2].map((index): Entry => ({ index, term: 1, payload: { type: 'register' } }));
    const count = sessionLimits.resultBytesMax / mebibyte.length + 1;
    const log = [
      ...registers,
      commandAt(3, 1),
      ...Array.from({ length: count }, (_, at) => commandAt(4 + at, 2, at + 1)),
    ];
    const later = [commandAt(101, 1), commandAt(102, 1, 2), commandAt(103, 2, count)];

    const resultsOf = async (index: number): Promise<unknown[]> => {
      const applied: number[] = [];
      const { sessioned } = await started(machineAt(index, applied), log.length);
      for (const entry of log) sessioned.apply(entry);
      const outcomes = later.map((entry) => sessioned.apply(entry));
      expect(applied.filter((at) => at <= index || at > 100)).toEqual([102]);
      return outcomes.map((outcome) => {
        try {
          return outcome.type === 'done'
            ? String(decodeValue(outcome.answer, jsonCodec, 'command')).slice(0, 3)
            : outcome;
        } catch (error) {
          return (error as GrpError).code;
        }
      });
    };
    expect(await resultsOf(0)).toEqual(['RAFT_ANSWER_LOST', '102', 'xxx']);
    expect(await resultsOf(log.length)).toEqual(['RAFT_ANSWER_LOST', '102', 'RAFT_ANSWER_LOST']);
  });

  test('expire by the number of their responses, however long these are', () => {
    const sizesWith = (resultBytes: number): number[] => {
      const table = new SessionTable(sessionRules, { sessionsMax: 9, resultBytesMax: 1_024 }, new Uint8Array(100));
      return [1, 2, 3, 4, 5, 6].map((session) => {
        table.register(session);
        table.applied(commandAt(0, session).payload as never, new Uint8Array(resultBytes));
        return table.size;
      });
    };
    for (const resultBytes of [1, 100, 900]) expect(sizesWith(resultBytes)).toEqual([1, 2, 3, 4, 4, 4]);
  });
});

test('a state that is ahead of a corrupt log is not read before the log has its entries again', async () => {
  const machine = { isDatabase: true, appliedIndex: () => 2, apply() {}, snapshot: () => null, restore() {} } as const;
  const { values, sessioned } = await started(machine, 1, true);
  sessioned.apply(commandAt(1, 0));
  const waiting = values.restoring();
  expect(waiting).toBeInstanceOf(Promise);
  sessioned.apply(commandAt(2, 0));
  await waiting;
  expect(values.restoring()).toBeUndefined();
  expect((await started(machine, 2)).values.restoring()).toBeUndefined();
});

test('with newer code, a kept state is read as soon as the replay has passed its last migration', async () => {
  const machine = {
    version: 3,
    isDatabase: true,
    appliedIndex: () => 3,
    apply() {},
    snapshot: () => 0,
    restore() {},
  } as const;
  const [first, second, third] = [commandAt(1, 0), commandAt(2, 0), commandAt(3, 0)];
  expect((await started(machine, 3, false, [first, second, third])).values.restoring()).toBeUndefined();

  const migration = { ...second, payload: { ...second.payload, command: versionEntry(2) } };
  for (const tail of [[first, migration, third], [third]]) {
    const { values, sessioned } = await started(machine, 3, false, tail);
    sessioned.apply(first);
    const waiting = values.restoring();
    expect(waiting).toBeInstanceOf(Promise);
    sessioned.apply(migration);
    await waiting;
    expect([values.restoring(), values.versioned.current()]).toEqual([undefined, 2]);
  }
});

describe('corruption', () => {
  const badPage = new Error('bad page');
  const fail = (): never => {
    throw badPage;
  };
  async function* failLater(): AsyncGenerator<number> {
    yield 1;
    fail();
  }

  async function drain(parts: Iterable<unknown> | AsyncIterable<unknown>): Promise<void> {
    for await (const _ of parts);
  }

  function databaseWith(changes: object) {
    const [marks, found]: [boolean[], GrpError[]] = [[], []];
    const machine = {
      version: 2,
      isDatabase: true,
      appliedIndex: () => 0,
      apply() {},
      query: () => 1,
      snapshot: () => 0,
      restore() {},
      isCorruption: (error: unknown) => error === badPage,
      ...changes,
    };
    const onCorrupt = (error: GrpError): void => void found.push(error);
    const values = valueMachine(machine, { codec: jsonCodec, report() {}, onCorrupt });
    values.onDisk?.useMark({ read: async () => false, write: async (isSet) => void marks.push(isSet) });

    const { stateMachine, checked, onDisk, query } = values;
    const calls = {
      apply: async () => stateMachine.apply(jsonCodec.encode(1), 1),
      migrate: async () => stateMachine.apply(versionEntry(2), 1),
      query: async () => query(null),
      appliedIndex: async () => onDisk?.appliedIndex(),
      snapshot: async () => drain(stateMachine.snapshot() as AsyncIterable<Uint8Array>),
      digest: async () => drain(checked.digests?.() ?? []),
      restore: async () => stateMachine.restore(jsonCodec.encode(0), { isFirst: true, isLast: true }),
    };
    return { calls, marks, found };
  }

  test.each([
    ['apply', fail],
    ['migrate', fail],
    ['query', fail],
    ['appliedIndex', fail],
    ['snapshot', fail],
    ['snapshot', failLater],
    ['digest', async () => fail()],
    ['digest', failLater],
    ['restore', async () => fail()],
  ] as const)('in %s marks the database, and ends all use of it (%#)', async (name, failing) => {
    const { calls, marks, found } = databaseWith({ [name]: failing });
    for (const call of [calls[name], calls.query, calls.snapshot, calls.apply]) {
      await expect(call()).rejects.toMatchObject({ code: 'RAFT_STATE_CORRUPT', cause: badPage });
    }
    expect([found.length, marks.at(-1)]).toEqual([1, true]);
  });

  test('is not what isFatal declares, so a full disk in a snapshot stops nobody', async () => {
    const { calls, marks, found } = databaseWith({
      isFatal: () => true,
      isCorruption: () => false,
      snapshot: failLater,
    });
    await expect(calls.snapshot()).rejects.toBe(badPage);
    expect([await calls.query(), marks, found]).toEqual([1, [], []]);
  });
});

test('a machine without appliedIndex restores the snapshot of one that has it', async () => {
  const restored: unknown[] = [];
  const machine = {
    isDatabase: true,
    apply() {},
    snapshot: () => 'tea',
    restore: (saved: unknown) => void restored.push(saved),
  } as const;
  const pieces: Uint8Array[] = [];
  const { sessioned } = await started({ ...machine, appliedIndex: () => 7 }, 7);
  for await (const piece of sessioned.snapshot()) pieces.push(piece);
  (await started(machine, 0)).sessioned.restore([joined(pieces)]);
  expect(restored).toEqual(['tea']);
});

describe('a fatal error', () => {
  test('stops the leader, and the caller gets the result of the others', async () => {
    const { group, world, of } = withDatabases(1);
    await group.propose('tea');
    await world.run(300);
    const leader = world.node('a').raft?.status().leader as string;
    const failure = (of(leader).failure = new Error('the disk is full'));
    expect(await group.propose('tea')).toBe(2);
    expect(world.node(leader).fault).toMatchObject({ code: 'RAFT_STOPPED', cause: failure });

    of(leader).failure = undefined;
    group.deploy(leader);
    await world.run(1_000);
    expect(of(leader).content.counters).toEqual({ tea: 2 });
  });

  test('is only an error of apply, so a command that cannot be decoded stops no server', () => {
    const machine = { isDatabase: true, isFatal: () => true, apply: () => 1, snapshot: () => null, restore() {} };
    const result = typedStateMachine(machine, jsonCodec).apply(Uint8Array.of(0x7b), 1);
    expect(() => decodeValue(result, jsonCodec, 'command')).toThrow('refused');
  });
});

test('own digests are compared with each other, and not with the snapshots of servers that have none', async () => {
  const databases = new Map(names.map((name) => [name, new Database()]));
  const plain = new Set(['c']);
  const group = new Deployment(1, (host) => {
    const database = databases.get(host.name) as Database;
    const digest = async () => database.content.counters;
    return { ...machineOn(database, host), ...(!plain.has(host.name) && { digest }) };
  });
  const verify = () => group.outcome(group.world.node('a').overseer.check.verify());
  await group.propose('tea');
  expect(await verify()).toMatchObject({ isEqual: false, digests: { b: expect.any(String), c: null } });
  expect(group.errors).toEqual([]);

  plain.clear();
  const odd = databases.get('c') as Database;
  odd.commit({ ...odd.content, counters: { tea: 7 } });
  group.deploy('c');
  await group.world.run(1_000);
  expect(await verify()).toMatchObject({ difference: { kind: 'state', odd: ['c'] } });
});

describe('the members for a database', () => {
  const refusing = { apply: (): never => JSON.parse('{') as never, snapshot: () => 0, restore() {} };
  function valuesOf(machine: Parameters<typeof valueMachine>[0]) {
    const messages: string[] = [];
    const values = valueMachine(machine, {
      codec: jsonCodec,
      report: ({ message }) => void messages.push(message),
    });
    const propose = () => decodeValue(values.stateMachine.apply(jsonCodec.encode(1), 1), jsonCodec, 'command');
    return { values, messages, propose };
  }

  test.each([{ appliedIndex: 5 }, { appliedIndex: () => 5, isDatabase: false }])('are not used in %j', (members) => {
    const machine = { ...refusing, ...members };
    for (const name of ['digest', 'isFatal']) {
      Object.defineProperty(machine, name, { get: () => expect.unreachable(name) });
    }
    const { values, messages, propose } = valuesOf(machine);
    expect([values.onDisk, values.checked.hasOwnDigest]).toEqual([undefined, undefined]);
    expect(propose).toThrow('refused');
    expect(messages).toEqual([]);
  });

  test.each([{ appliedIndex: () => 5 }, { isDatabase: 'yes' }])('need a clear isDatabase: %j', (members) => {
    expect(() => valuesOf({ ...refusing, ...members })).toThrow('isDatabase');
  });

  test('cannot keep a state on disk without openRaft', () => {
    const machine = { ...refusing, isDatabase: true, appliedIndex: () => 5 };
    expect(() => valueMachine(machine, { codec: jsonCodec, report() {}, isPlain: true })).toThrow('only openRaft');
  });

  test('must be functions', () => {
    expect(() => valuesOf({ ...refusing, isDatabase: true, appliedIndex: 5 } as never)).toThrow('appliedIndex');
    expect(() => valuesOf({ ...refusing, isDatabase: true, isCorruption: 5 } as never)).toThrow('isCorruption');
  });

  test.each([(error: { code: string }) => error.code.startsWith('E'), async () => true])(
    'report an isFatal that fails, with the first error, and the command is refused (%#)',
    (isFatal) => {
      const { messages, propose } = valuesOf({ ...refusing, isDatabase: true, isFatal } as never);
      expect(propose).toThrow('refused');
      expect(messages).toEqual([expect.stringMatching(/isFatal, for the error ".*JSON/)]);
    },
  );

  test('report a digest that fails once', async () => {
    const { values, messages } = valuesOf({ ...refusing, isDatabase: true, digest: refusing.apply } as never);
    const digests = values.checked.digests as () => AsyncGenerator<number>;
    for (let round = 0; round < 2; round++) await expect(digests().next()).rejects.toThrow('JSON');
    expect(messages).toEqual([expect.stringContaining('digest of the state machine')]);
  });
});

test('a state that a crash has left between two migrations of one entry is not kept', async () => {
  const run = async (failing: number, storing = [2, 3]) => {
    let index = 0;
    const migrate = (version: number, at = 0): void => {
      if (version === failing) throw new Error('the power fails');
      if (storing.includes(version)) index = at;
    };
    const machine = {
      isDatabase: true,
      version: 3,
      appliedIndex: () => index,
      migrate,
      apply() {},
      snapshot: () => 0,
      restore() {},
    } as const;
    const { values } = await started(machine, 1);
    return { raise: () => values.stateMachine.apply(versionEntry(3), 1), restart: () => started(machine, 1) };
  };

  const cut = await run(3);
  expect(cut.raise).toThrow('the power fails');
  await expect(cut.restart()).rejects.toThrow('migration was interrupted');

  const whole = await run(0);
  whole.raise();
  expect((await whole.restart()).values.onDisk?.through).toBe(1);
  expect((await run(0, [2])).raise).toThrow('has not stored its index');
});

test('a half restored state is restored again, although it cannot tell its index', async () => {
  const { group, world, of } = await counted();
  await group.outcome(world.node('a').folder.unfinished.write(true));
  group.deploy('a', (host) => ({
    ...machineOn(of('a'), host),
    appliedIndex: () => {
      if (of('a').restores === 0) throw new Error('the file is corrupt');
      return of('a').content.index;
    },
  }));
  await world.run(500);
  expect([world.node('a').fault, of('a').restores]).toEqual([undefined, 1]);
});

test.each(isLong ? [1, 2, 3, 4, 5, 6] : [1])(
  'histories are linearizable when servers lose power, without and with an fsync of the database (seed %i)',
  async (seed) => {
    const { violations, counts } = await powerFailures(seed, isLong ? 40 : 6);
    expect(violations).toEqual([]);
    expect(counts.operations).toBeGreaterThan(20);
  },
);
