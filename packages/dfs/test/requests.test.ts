import { describe, expect, test } from 'vitest';
import { seededRandom } from '@grp/sim/internal';
import { serviceConfig } from '../src/config.ts';
import { decodeCommands, type Command } from '../src/meta/commands.ts';
import type { MetaReply, MetaRequest } from '../src/messages.ts';
import { RequestMachine } from '../src/service/request-machine.ts';
import type { RequestEffect, RequestInput } from '../src/service/requests.ts';
import { blobId, Log, sha256 } from './support.ts';

/** A service under test, beside a log that does what it is told. */
class Service {
  readonly log = new Log();
  readonly machine: RequestMachine;
  running: readonly string[] = [];
  now = 0;

  constructor(settings: Parameters<typeof serviceConfig.resolve>[0] = {}) {
    this.log.join(4);
    const config = serviceConfig.resolve(settings);
    const given = { meta: this.log.meta, config, random: seededRandom(1), free: () => new Map() };
    this.machine = new RequestMachine({ ...given, running: () => this.running });
    this.give({ type: 'leadership', leading: true, serving: true, leader: 'h:1' });
  }

  give(...inputs: readonly RequestInput[]): readonly RequestEffect[] {
    return this.machine.step(inputs, this.now);
  }

  ask(ticket: number, request: MetaRequest): RequestInput {
    return { type: 'request', ticket, request, wallMs: 5 };
  }

  commit(number: number): MetaRequest {
    const epoch = this.log.meta.state.position;
    const acks = [1, 2].map((at) => ({ node: `n${at}`, incarnation: at, epoch }));
    const put = { name: `f${number}`, requestId: `r${number}`, blob: blobId(number), epoch, bytes: 4, sha256, acks };
    return { kind: 'commit-put', ...put };
  }

  /** Has the log do what an entry says, and responds to it. */
  apply(effect: RequestEffect | undefined): readonly RequestEffect[] {
    if (effect?.type !== 'propose') throw new Error('nothing is proposed');
    const answer = this.log.meta.apply(effect.bytes, ++this.log.index);
    return this.give({ type: 'proposed', entry: effect.entry, answer });
  }
}

function repliesOf(effects: readonly RequestEffect[]): readonly MetaReply[] {
  return effects.flatMap((effect) => (effect.type === 'reply' ? [effect.reply] : []));
}

function decodeProposed(effect: RequestEffect | undefined): readonly Command[] {
  return effect?.type === 'propose' ? (decodeCommands(effect.bytes) ?? []) : [];
}

describe('commands', () => {
  test('that arrive while others are on their way share the next entry', () => {
    const service = new Service({ entriesInFlightMax: 1, entryCommandsMax: 3 });
    const [first] = service.give(service.ask(1, service.commit(1)));
    expect(decodeProposed(first)).toHaveLength(1);
    const waiting = [2, 3, 4, 5].map((number) => service.ask(number, service.commit(number)));
    expect(service.give(...waiting)).toEqual([]);
    const effects = service.apply(first);
    expect(repliesOf(effects)).toMatchObject([{ kind: 'committed', version: 5, serversChangedAt: 4 }]);
    expect(decodeProposed(effects[1])).toHaveLength(3);
    expect(repliesOf(service.apply(effects[1])).map((reply) => 'version' in reply && reply.version)).toEqual([6, 7, 8]);
  });

  // Seed 4645 of the simulator.
  test.each([
    { waitedMs: 4_999, holders: ['n2'] },
    { waitedMs: 5_000, holders: ['n1', 'n2'] },
  ])('of the master have no effect once they have expired (after $waitedMs of 5000 ms)', ({ waitedMs, holders }) => {
    const service = new Service({ entriesInFlightMax: 1 });
    service.log.put('f', 1, ['n1', 'n2'], { replicas: 1 });
    const [first] = service.give(service.ask(2, service.commit(2)));
    const fences = { incarnation: 1, onlyExcess: true, asOf: service.log.meta.state.position };
    const command = { kind: 'drop-holder', blob: blobId(1), node: 'n1', ...fences } as const;
    service.give({ type: 'command', ticket: 1, command, expiresAt: 5_000 }, service.ask(3, service.commit(3)));

    service.now += waitedMs;
    const effects = service.apply(service.apply(first)[1]);
    expect(effects).toMatchObject([
      { type: 'result', ticket: 1 },
      { ticket: 3, reply: { kind: 'committed' } },
    ]);
    expect(service.log.meta.state.blobs.get(blobId(1))?.holders).toEqual(holders);
  });

  test('of the master that list many replicas are spread over several entries', () => {
    const service = new Service({ entryBytesMax: 256 });
    const items = [1, 2].map((number) => ({ blob: blobId(number), ack: { node: 'n1', incarnation: 1, epoch: 1 } }));
    const command = { kind: 'add-holders', items } as const;
    const effects = service.give({ type: 'command', ticket: 1, command }, { type: 'command', ticket: 2, command });
    expect(effects.map((effect) => decodeProposed(effect).length)).toEqual([1, 1]);
    expect(service.apply(effects[0])).toMatchObject([{ type: 'result', ticket: 1 }]);
  });

  test('with long names are spread over several entries', () => {
    const service = new Service({ entryCommandsMax: 100 });
    const removals = Array.from({ length: 70 }, (_, at) =>
      service.ask(at, { kind: 'remove', name: `${at}`.padEnd(1_000, 'x'), requestId: `r${at}` }),
    );
    expect(service.give(...removals).map((effect) => decodeProposed(effect).length)).toEqual([65, 5]);
  });

  test('whose entry fails tell whether they may still happen', () => {
    const service = new Service();
    const [first] = service.give(service.ask(1, service.commit(1)));
    const entry = first?.type === 'propose' ? first.entry : 0;
    const [reply] = repliesOf(service.give({ type: 'not-proposed', entry, failure: 'unknown' }));
    expect(reply).toMatchObject({ kind: 'failed', code: 'DFS_META_NO_QUORUM', outcomeUnknown: true });
    const [second] = service.give(service.ask(2, service.commit(1)));
    expect(repliesOf(service.apply(second))).toMatchObject([{ kind: 'committed' }]);
  });

  test('that the log never responds to are given up after a while', () => {
    const service = new Service({ requestTimeoutMs: 100 });
    service.give(service.ask(1, service.commit(1)));
    expect(service.machine.nextDeadline()).toBe(100);
    service.now = 100;
    expect(repliesOf(service.give({ type: 'wake' } as never))).toMatchObject([{ outcomeUnknown: true }]);
    expect(service.machine.waitingCount).toBe(0);
  });

  test('beyond the limit are told that it is too much', () => {
    const service = new Service({ requestsWaitingMax: 2 });
    const asked = [1, 2, 3].map((number) => service.ask(number, service.commit(number)));
    expect(repliesOf(service.give(...asked))).toMatchObject([
      { kind: 'failed', code: 'DFS_BUSY', outcomeUnknown: false },
    ]);
  });

  test('to remove what is not there get a response that says so', () => {
    const service = new Service();
    const [effect] = service.give(service.ask(1, { kind: 'remove', name: 'x', requestId: 'r' }));
    expect(repliesOf(service.apply(effect))).toEqual([{ kind: 'not-found' }]);
  });

  test('with too few current acknowledgements are answered with a view of the servers', () => {
    const service = new Service();
    const put = service.commit(1) as Extract<MetaRequest, { kind: 'commit-put' }>;
    const [effect] = service.give(service.ask(1, { ...put, acks: put.acks.slice(0, 1) }));
    expect(repliesOf(service.apply(effect))).toMatchObject([
      { kind: 'stale-epoch', valid: ['n1'], view: { epoch: 5 } },
    ]);
  });
});

describe('a write into a bucket', () => {
  const [name, record] = ['photos/a', '/s3/bucket/photos'];
  const seen = { name: 'photos', created: '7' };
  const enabled = { name: record, keep: 1, attributes: '{"createdAt":7,"versioning":"Enabled"}' };

  /** A bucket without versioning, with one object. */
  function withBucket() {
    const service = new Service();
    const { state } = service.log.meta;
    let number = 0;
    const put = (more: object = {}) => ({ ...service.commit(++number), name, ...more }) as MetaRequest;
    /** Applies entries until none is proposed, and returns the kinds of the replies. */
    const drain = (first: readonly RequestEffect[]): readonly string[] => {
      const effects = [...first];
      for (const effect of effects) if (effect.type === 'propose') effects.push(...service.apply(effect));
      return repliesOf(effects).map(({ kind }) => kind);
    };
    const send = (...requests: readonly MetaRequest[]) =>
      service.give(...requests.map((one) => service.ask(++number, one)));
    const run = (...requests: readonly MetaRequest[]) => drain(send(...requests));

    run(put({ name: record, attributes: '{"createdAt":7}' }), put({ keep: 1, attributes: 'private' }));
    return { service, state, put, send, drain, run };
  }

  test('keeps all versions if versioning is pending, in the same step or in flight', () => {
    const [one, other] = [withBucket(), withBucket()];
    one.run(one.put(enabled), one.put());
    other.drain([...other.send(other.put(enabled)), ...other.send({ kind: 'remove', name, requestId: 'q' })]);
    expect([one, other].map(({ state }) => state.files.countOf(name))).toEqual([2, 2]);
  });

  test.each(['an earlier leader', 'a lost response'])('waits for an entry of %s', (cause) => {
    const { service, state, put, send, drain } = withBucket();
    if (cause === 'an earlier leader') {
      for (const leading of [false, true]) service.give({ type: 'leadership', leading, serving: true, leader: 'h:1' });
    } else {
      const [{ entry }] = send(put(enabled)) as [RequestEffect & { type: 'propose' }];
      service.give({ type: 'not-proposed', entry, failure: 'unknown' });
    }

    const effects = send(put());
    service.log.put(record, 99, ['n1', 'n2'], enabled);
    expect(drain(effects)).toEqual(['committed']);
    expect(state.files.countOf(name)).toBe(2);
  });

  test('goes to the leader if it has reached a follower', () => {
    const { service, put, send } = withBucket();
    service.give({ type: 'leadership', leading: false, serving: true, leader: 'h:2' });
    const [{ entry }] = send(put()) as [RequestEffect & { type: 'propose' }];
    expect(service.give({ type: 'not-proposed', entry, failure: 'not-leader' })).toMatchObject([
      { reply: { leader: 'h:2' } },
    ]);
  });

  test('shares its entry with others, and waits for none of them', () => {
    const { put, send } = withBucket();
    expect([...send(put(), put()), ...send(put())].map((effect) => decodeProposed(effect).length)).toEqual([2, 1]);
  });

  test('is refused if the bucket has changed, unless it has succeeded before', () => {
    const { state, put, run } = withBucket();
    const first = put({ keep: 1, ifBucket: seen });
    expect(run(first, put(enabled), first)).toEqual(['committed', 'committed', 'committed']);

    const erase = { kind: 'remove', name, requestId: 'q', erase: 0, ifBucket: seen } as const;
    const replaced = put({ ifBucket: { ...seen, created: '6', versioning: 'Enabled' } });
    const stale = [put({ keep: 1, ifBucket: seen }), erase, { ...erase, name: 'photos/b', requestId: 'p' }, replaced];
    expect(run(...stale)).toEqual(stale.map(() => 'conflict'));
    expect(state.files.countOf(name)).toBe(1);
  });

  test.each([true, false])('and the deletion of the bucket never both succeed (write first: %s)', (isFirst) => {
    const { put, run } = withBucket();
    run({ kind: 'remove', name, requestId: 'p', erase: 0 });
    const both: MetaRequest[] = [
      put({ ifBucket: seen }),
      { kind: 'remove', name: record, requestId: 'q', erase: 0, ifBucket: { ...seen, isEmpty: true } },
    ];
    expect(run(...(isFirst ? both : both.toReversed()))).toEqual(['committed', 'conflict']);
  });

  test('that begins an upload does not keep the bucket from being deleted', () => {
    const { put, run } = withBucket();
    run({ kind: 'remove', name, requestId: 'p', erase: 0 });
    const deletion = { kind: 'remove', name: record, requestId: 'q', erase: 0 } as const;
    expect(run(put({ name: '/s3/upload/photos/a', ifBucket: seen }))).toEqual(['committed']);
    expect(run({ ...deletion, ifBucket: { ...seen, isEmpty: true } })).toEqual(['committed']);
  });

  test('of attributes undoes no other one, also not as a delayed duplicate', () => {
    const { state, run } = withBucket();
    const version = state.newest(name)?.version ?? 0;
    const change = (ifAttributes: string, attributes: string) =>
      ({ kind: 'annotate', name, version, ifAttributes, attributes, requestId: attributes }) as const;

    expect(run(change('private', 'public'), change('private', 'tagged'))).toEqual(['committed', 'conflict']);
    expect(run(change('public', 'private'), change('private', 'public'))).toEqual(['committed', 'conflict']);
    expect(state.newest(name)?.attributes).toBe('private');
  });
});

describe('reads', () => {
  test('that arrive while a barrier is on its way share the next one', () => {
    const service = new Service();
    const stat = { kind: 'stat', name: 'a' } as const;
    expect(service.give(service.ask(1, stat))).toEqual([{ type: 'barrier', barrier: 1 }]);
    expect(service.give(service.ask(2, stat), service.ask(3, stat))).toEqual([]);
    service.log.put('a', 9, ['n1', 'n2']);
    const effects = service.give({ type: 'barrier', barrier: 1, failure: undefined });
    expect(effects).toMatchObject([
      { type: 'reply', ticket: 1, reply: { kind: 'found', holders: [{ id: 'n1' }, { id: 'n2' }] } },
      { type: 'barrier', barrier: 2 },
    ]);
    expect(repliesOf(service.give({ type: 'barrier', barrier: 2, failure: 'not-leader' }))).toEqual([
      { kind: 'not-leader', leader: 'h:1' },
      { kind: 'not-leader', leader: 'h:1' },
    ]);
  });

  test('wait for nothing while the copy is known to be current, but changes do not', () => {
    const service = new Service();
    service.log.put('a', 1, ['n1', 'n2']);
    const stat = { ...service.ask(1, { kind: 'stat', name: 'a' }), isCurrent: true } as const;
    expect(repliesOf(service.give(stat))).toMatchObject([{ kind: 'found' }]);
    const remove = service.ask(2, { kind: 'remove', name: 'a', requestId: 'r' });
    expect(service.give({ ...remove, isCurrent: true } as RequestInput)).toMatchObject([{ type: 'propose' }]);
  });

  test('wait for a barrier if the copy may be outdated', () => {
    const service = new Service();
    const stat = { ...service.ask(1, { kind: 'stat', name: 'a' }), isCurrent: false } as const;
    expect(service.give(stat)).toMatchObject([{ type: 'barrier' }]);
  });

  test('of servers, and placements, wait for nothing', () => {
    const service = new Service();
    const open = { kind: 'open-put', name: 'a', requestId: 'r', avoid: ['n1'] } as const;
    const effects = service.give(service.ask(1, { kind: 'servers' }), service.ask(2, open));
    expect(repliesOf(effects)).toMatchObject([
      { kind: 'servers-listed', view: { epoch: 4 }, leader: 'h:1' },
      { kind: 'placement', epoch: 4, writeQuorum: 2, targets: [{}, {}, {}] },
    ]);
  });

  test('of a placement go to the leader if a follower knows too few servers', () => {
    const service = new Service();
    const open = { kind: 'open-put', name: 'a', requestId: 'r', avoid: [] } as const;
    const responses = () => repliesOf(service.give(service.ask(1, open), service.ask(2, { ...open, replicas: 9 })));
    expect(responses()).toMatchObject([{ kind: 'placement' }, { kind: 'placement', writeQuorum: 5 }]);
    service.give({ type: 'leadership', leading: false, serving: true, leader: 'h:2' });
    expect(responses()).toMatchObject([{ kind: 'placement' }, { kind: 'not-leader', leader: 'h:2' }]);
  });

  test('of a placement wait for a leader, and 5 s for running servers to join, if these would be enough', () => {
    const service = new Service();
    const open = { kind: 'open-put', name: 'a', requestId: 'r', avoid: [] } as const;
    const kindsAt = (now: number) => {
      service.now = now;
      const asked = [3, 9, 11].map((replicas) => service.ask(replicas, { ...open, replicas }));
      return repliesOf(service.give(...asked)).map((reply) => (reply.kind === 'failed' ? reply.code : reply.kind));
    };

    service.running = ['n1', 'n2', 'n3', 'n4'];
    expect(kindsAt(0)).toEqual(['placement', 'placement', 'placement']);
    service.running = [...service.running, 'n5'];
    service.give({ type: 'leadership', leading: false, serving: true, leader: undefined });
    for (const now of [0, 9_000]) expect(kindsAt(now)).toEqual(['placement', 'DFS_BUSY', 'placement']);
    service.give({ type: 'leadership', leading: true, serving: true, leader: 'h:1' });
    for (const now of [10_000, 14_999]) expect(kindsAt(now)).toEqual(['placement', 'DFS_BUSY', 'placement']);
    expect(kindsAt(15_000)).toEqual(['placement', 'placement', 'placement']);
  });

  test('of a placement under a condition are linearizable, and spare the bytes when it does not hold', () => {
    const service = new Service();
    service.log.put('a', 1, ['n1', 'n2'], { requestId: 'first' });
    const open = { kind: 'open-put', name: 'a', requestId: 'r', avoid: [], ifAbsent: true } as const;
    service.give(service.ask(1, open), service.ask(2, { ...open, requestId: 'first' }));
    expect(repliesOf(service.give({ type: 'barrier', barrier: 1, failure: undefined }))).toMatchObject([
      { kind: 'conflict', version: 5 },
      { kind: 'placement' }, // its own put of before: only the commit tells
    ]);
  });
});

test('a node that does not serve, or does not lead, says who does', () => {
  const service = new Service();
  const beat = { kind: 'heartbeat', node: 'n1', incarnation: 1, freeBytes: 1 } as const;
  expect(service.give(service.ask(1, beat))).toMatchObject([{ type: 'master', request: beat }]);
  service.give({ type: 'leadership', leading: false, serving: true, leader: 'h:2' });
  expect(repliesOf(service.give(service.ask(2, beat)))).toEqual([{ kind: 'not-leader', leader: 'h:2' }]);
  service.give({ type: 'leadership', leading: false, serving: false, leader: undefined });
  expect(repliesOf(service.give(service.ask(3, { kind: 'servers' })))).toEqual([{ kind: 'not-leader' }]);
});

test('a request that is none is refused before it reaches the log', () => {
  const service = new Service();
  const effects = service.give(service.ask(1, { kind: 'remove', name: '../x', requestId: 'r' }));
  expect(repliesOf(effects)).toMatchObject([{ kind: 'failed', code: 'DFS_NAME_INVALID' }]);
});

test('a read fails if its barrier times out, and the late response does not answer the next read', () => {
  const service = new Service({ requestTimeoutMs: 100 });
  const stat = { kind: 'stat', name: 'a' } as const;
  expect(service.give(service.ask(1, stat))).toEqual([{ type: 'barrier', barrier: 1 }]);
  service.now = 100;
  expect(service.give(service.ask(2, stat))).toMatchObject([
    { ticket: 1, reply: { code: 'DFS_META_NO_QUORUM' } },
    { type: 'barrier', barrier: 2 },
  ]);
  expect(service.give({ type: 'barrier', barrier: 1, failure: undefined })).toEqual([]);
  expect(service.give({ type: 'barrier', barrier: 2, failure: undefined })).toMatchObject([
    { ticket: 2, reply: { kind: 'not-found' } },
  ]);
  expect([service.machine.waitingCount, service.machine.nextDeadline()]).toEqual([0, undefined]);
});
