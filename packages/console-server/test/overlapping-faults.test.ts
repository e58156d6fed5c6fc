// The headline and the history while several faults overlap, such as a crash during a partition.
import { describe, expect, test } from 'vitest';
import { clusterModel } from '../src/cluster/cluster-model.ts';
import type { ClusterModel } from '../src/cluster/cluster-state.ts';
import type { Json } from '../src/cluster/read.ts';
import { findingText } from '../src/health/finding.ts';
import { summarize } from '../src/health/summary.ts';
import { IncidentLog } from '../src/history/incidents.ts';

const start = Date.parse('2026-01-02T03:00:00.000Z');
const atSecond = (second: number): number => start + second * 1_000;
const secondOf = (ms: number | undefined): string => (ms === undefined ? '' : String((ms - start) / 1_000));
const iso = (second: number): string => new Date(atSecond(second)).toISOString();

type Names = readonly string[];
type Event = readonly [second: number, node: string, event: Json];

const small = ['n1', 'n2'];
const large = ['n3', 'n4', 'n5'];
const all = [...small, ...large];
const without = (names: Names, gone: string): Names => names.filter((name) => name !== gone);

const report = (second: number, by: Names, event: Json): Event[] => by.map((node) => [second, node, event]);
const swim = (second: number, by: Names, type: string, about: Names): Event[] =>
  about.flatMap((name) => report(second, by, { noun: 'swim', type, member: { name } }));
const leads = (second: number, by: Names, term: number, leader: string | null): Event[] =>
  report(second, by, { noun: 'raft', type: 'role', group: 'kv', term, leader });
const between = (second: number, type: string, one: Names, other: Names): Event[] => [
  ...swim(second, one, type, other),
  ...swim(second, other, type, one),
];
const absent = (node: string, cause: string, from: number, to: number): Event => [
  to,
  node,
  { noun: 'node', type: 'absent', cause, forMs: (to - from) * 1_000 },
];

function logOf(...events: readonly (readonly Event[])[]): IncidentLog {
  const log = new IncidentLog();
  for (const [second, node, event] of events.flat()) {
    log.take(node, event, { at: atSecond(second), now: atSecond(second) });
  }
  return log;
}

/** The incidents, the oldest first. */
const cardsOf = (log: IncidentLog): Names =>
  log
    .incidents()
    .toReversed()
    .map(({ title, startedAt, backAt, effects }) =>
      [`${title} ${secondOf(startedAt)}-${secondOf(backAt)}`, ...effects].join(' '),
    );
const laneOf = (log: IncidentLog, name: string): Names | undefined =>
  log
    .lanes()
    .find((lane) => lane.name === name)
    ?.spans.map(({ kind, from, to }) => `${kind} ${secondOf(from)}-${secondOf(to)}`);

describe('the history of the partition n1 n2 | n3 n4 n5', () => {
  const cut = between(10, 'down', small, large);
  const crash = swim(40, ['n3', 'n5'], 'down', ['n4']);
  const heal = between(60, 'alive', small, ['n3', 'n5']);
  const restart = [absent('n4', 'crash', 39, 90), ...swim(91, without(all, 'n4'), 'join', ['n4'])];
  const partition = 'n1 and n2 were cut off from n3, n4 and n5 10-60';

  test('has one entry if nothing else fails, even if a side doubts one of its own nodes for a moment', () => {
    const doubt = [...swim(30, ['n3'], 'suspect', ['n4']), ...swim(31, ['n3'], 'alive', ['n4'])];
    expect(cardsOf(logOf(cut, doubt, between(60, 'alive', small, large)))).toEqual([partition]);
  });

  test.each([59.8, 60.1])(
    'ignores a rumour at second %d, as the sides meet again, but not a failure then',
    (second) => {
      const events = [cut, between(60, 'alive', small, large), swim(second, ['n1'], 'down', ['n2'])];
      expect(cardsOf(logOf(...events, swim(second + 0.1, ['n1'], 'alive', ['n2'])))).toEqual([partition]);
      expect(cardsOf(logOf(cut, between(60, 'alive', small, large), swim(61, ['n1'], 'down', ['n2'])))).toHaveLength(2);
    },
  );

  test.each(['n1', 'n4', 'n5'])('blames the outage on a crash during it, if %s led before', (leader) => {
    const writes = [
      leads(0, all, 1, leader),
      leads(10, small, 1, null),
      leader === 'n1' ? leads(10, large, 2, 'n5') : [],
      leads(40, ['n3', 'n5'], leader === 'n1' ? 2 : 1, null),
      leads(61, without(all, 'n4'), 3, 'n3'),
    ];
    const [first, second, ...others] = cardsOf(logOf(...writes, cut, crash, heal));
    expect(first).toMatch(/^n1 and n2 were cut off from n3, n4 and n5 10-60 .*(continued|less than a second)\.$/);
    expect(second).toBe('n4 is down or cut off 40- Writes to the key-value store waited for 21 s.');
    expect(others).toEqual([]);
  });

  test('keeps both entries and all lanes after the crashed node has restarted', () => {
    const log = logOf(cut, crash, heal, restart);
    expect(cardsOf(log)).toEqual([partition, 'n4 was down 39-90']);
    expect(all.map((name) => laneOf(log, name))).toEqual([
      ['cut 10-60'],
      ['cut 10-60'],
      undefined,
      ['down 39-90'],
      undefined,
    ]);
  });

  test('lists a crash on the smaller side, which does not prolong the partition', () => {
    const log = logOf(cut, swim(40, ['n1'], 'down', ['n2']), between(60, 'alive', ['n1'], large));
    expect(cardsOf(log)).toEqual([partition, 'n2 is down or cut off 40-']);
    expect(laneOf(log, 'n2')).toEqual(['cut 10-40', 'away 40-']);
  });

  test.each([
    ['crash', 'down'],
    ['stop', 'stopped'],
    ['pause', 'frozen'],
  ])('goes on after a %s and a return during it', (cause, kind) => {
    const gone = swim(21, ['n1'], cause === 'stop' ? 'leave' : 'down', ['n2']);
    const log = logOf(cut, gone, [absent('n2', cause, 20, 30)], swim(31, ['n1'], 'join', ['n2']));
    expect(cardsOf(log)[0]).toBe('n1 and n2 are cut off from n3, n4 and n5 10-');
    expect(laneOf(log, 'n2')).toEqual(['cut 10-20', `${kind} 20-30`, 'cut 30-']);
  });

  test('goes on if one of its sides splits again', () => {
    const again = between(40, 'down', ['n3'], ['n4', 'n5']);
    expect(cardsOf(logOf(cut, again))).toEqual([
      'n1 and n2 are cut off from n3, n4 and n5 10-',
      'n3 is cut off from n4 and n5 40-',
    ]);
    const log = logOf(cut, again, between(60, 'alive', small, large), between(60, 'alive', ['n3'], ['n4', 'n5']));
    expect(cardsOf(log)).toEqual([partition, 'n3 was cut off from n4 and n5 40-60']);
    expect([laneOf(log, 'n1'), laneOf(log, 'n3')]).toEqual([['cut 10-60'], ['cut 40-60']]);
  });

  test('keeps a crash apart that happens at the same moment', () => {
    const log = logOf(between(10, 'down', small, ['n3', 'n5']), swim(11, without(all, 'n4'), 'down', ['n4']), heal);
    expect(cardsOf(log)).toEqual(['n1 and n2 were cut off from n3 and n5 10-60', 'n4 is down or cut off 11-']);
  });

  test('ends when a side is forgotten, and later failures are listed', () => {
    const log = logOf(
      cut,
      swim(50, large, 'leave', small),
      crash.map(([, by, event]) => [80, by, event]),
    );
    expect(cardsOf(log)).toEqual(['n1 and n2 were cut off from n3, n4 and n5 10-50', 'n4 is down or cut off 80-']);
  });
});

test('if a node crashes alone behind a cut, the history says that the time is not known', () => {
  const log = logOf(between(10, 'down', ['n1', 'n2'], ['n3']), leads(20, ['n3'], 1, null));
  const nodes = [
    { name: 'n1', isSelf: true, reach: 'ok' },
    { name: 'n3', reach: 'refused' },
  ];
  log.observe(clusterModel({ nodes }, atSecond(100)), atSecond(100));
  expect(cardsOf(log)).toEqual([
    'n3 was cut off from n1 and n2 10-20',
    expect.stringMatching(/^n3 is down 20- It is not known when n3 failed\./),
  ]);
  expect(headlineWith(log, seenFrom('n1', [running('n1', { n3: ['down', 10] }), ...nodes.slice(1)]))).toMatch(
    /^n3 is down\./,
  );
});

test('a plain crash has its time', () => {
  const log = logOf(leads(5, ['n3'], 1, null), swim(10, ['n1'], 'down', ['n3']));
  log.observe(clusterModel({ nodes: [{ name: 'n3', reach: 'refused' }] }, atSecond(100)), atSecond(100));
  expect(cardsOf(log)).toEqual([expect.stringMatching(/^n3 is down 10-(?! It is not known)/)]);
});

/** The status of each member that is not simply alive, and the second at which it last changed. */
type Seen = Readonly<Record<string, readonly [status: string, second: number]>>;

function running(name: string, seen: Seen, documents: Json = {}, status: Json = {}): Json {
  const members = all.map((other) => {
    const [state, second] = seen[other] ?? ['alive', -100];
    return { name: other, status: state, changedAt: iso(second), address: `${other}:1`, tags: { ports: 'gms:2' } };
  });
  const own = { version: '1.0.0', startedAt: iso(-100), process: { wallMs: atSecond(100) }, ...status };
  return { name, reach: 'ok', documents: { 'swim.members': { members }, 'node.status': own, ...documents } };
}

const seenAs = (names: Names, status: string, second: number): Seen =>
  Object.fromEntries(names.map((name) => [name, [status, second]]));
const seenFrom = (self: string, nodes: readonly Json[]): ClusterModel =>
  clusterModel({ nodes: nodes.map((node) => ({ ...node, isSelf: node['name'] === self })) }, atSecond(100));
const textOf = (model: ClusterModel): string =>
  summarize(model)
    .headlines.map((headline) => findingText(headline, secondOf))
    .join('\n');
const headlineWith = (log: IncidentLog, model: ClusterModel): string =>
  textOf({ ...model, rows: log.withFailureTimes(model.rows) });

describe('the headline', () => {
  const ended = { name: 'n4', reach: 'refused' };
  const leaderless = (name: string, seen: Seen, since: number, commitIndex = 7): Json =>
    running(
      name,
      seen,
      { 'raft.status kv': { id: name, role: 'follower', term: 1, voters: all, commitIndex } },
      { roles: ['kv'], notReady: [{ role: 'kv', code: 'no-leader', since: iso(since) }] },
    );

  test.each(['n1', 'n5'])('of %s dates an outage to the crash that took the majority from the larger side', (self) => {
    const nodes = [
      ...small.map((name) => leaderless(name, seenAs(large, 'down', 10), 10)),
      ...['n3', 'n5'].map((name) => leaderless(name, { ...seenAs(small, 'down', 10), n4: ['down', 40] }, 40)),
    ];
    expect(textOf(seenFrom(self, [...nodes, ended]))).toContain('No writes to the key-value store since 40:');
  });

  test('does not date an outage to the restart of a server during it', () => {
    const seen = seenAs(large, 'down', 10);
    const nodes = [leaderless('n1', seen, 10), leaderless('n2', seen, 70, 0)];
    expect(textOf(seenFrom('n1', nodes))).toContain('No writes to the key-value store since 10:');
  });

  test('takes the time of a crash behind a partition from the side that saw it', () => {
    const nodes = [
      running('n1', { n4: ['down', 10] }),
      running('n3', { ...seenAs(small, 'alive', 60), n4: ['down', 40] }),
    ];
    expect(textOf(seenFrom('n1', [...nodes, ended]))).toContain('n4 is down since 40');
  });

  test('keeps the time of a plain crash, although other nodes have heard of it later', () => {
    const nodes = [
      running('n1', { n4: ['down', 10] }),
      running('n2', { n4: ['down', 30] }),
      running('n3', { n1: ['alive', 50], n4: ['down', 50] }, {}, { startedAt: iso(50) }),
    ];
    expect(textOf(seenFrom('n1', [...nodes, ended]))).toContain('n4 is down since 10');
  });

  test('has the time of the history while a node is silent, suspected and down', () => {
    const log = new IncidentLog();
    const texts = [
      ['alive', -100],
      ['suspect', 98],
      ['down', 99],
    ].map(([state, second]) => {
      const n1 = running('n1', seenAs(['n4'], String(state), Number(second)));
      const model = seenFrom('n1', [n1, { ...ended, silentSince: atSecond(96) }]);
      log.observe(model, atSecond(100));
      return /n4 .* since \d+/.exec(headlineWith(log, model))?.[0];
    });
    expect(texts).toEqual(['n4 does not respond since 96', 'n4 is slow to respond since 96', 'n4 is down since 96']);
    expect(cardsOf(log)).toEqual(['n4 is down 96-']);
  });

  test('keeps the time of a crash behind a partition when the witnesses do not respond', () => {
    const events = [between(10, 'down', small, large), swim(40, ['n3', 'n5'], 'down', ['n4'])];
    const log = logOf(...events, between(60, 'alive', small, ['n3', 'n5']));
    const model = seenFrom('n1', [running('n1', { n4: ['down', 10] }), ended]);
    expect(headlineWith(log, model)).toContain('n4 is down since 40');
  });

  test('and the history do not claim an outage of the nodes that are out of reach', () => {
    const near = small.map((name) => leaderless(name, seenAs(large, 'down', 10), 10));
    const log = logOf(leads(0, all, 1, 'n5'), leads(10, small, 1, null), swim(10, small, 'down', large));
    log.observe(seenFrom('n1', [...near, ...large.map((name) => ({ name, reach: 'silent' }))]), atSecond(100));
    expect(cardsOf(log)).toEqual([expect.stringContaining('Whether the other nodes continue is not known.')]);
    expect(laneOf(log, 'the key-value store')).toEqual(['unknown 10-']);

    log.observe(seenFrom('n1', [...near, ...large.map((name) => ({ name, reach: 'refused' }))]), atSecond(101));
    expect(laneOf(log, 'the key-value store')).toEqual(['outage 10-']);
  });
});

describe('a group with the quorum none', () => {
  const member = (name: string, side: Names, orderHash: string): Json => {
    const view = { id: side === small ? 9 : 8, leader: side[0], members: side.map((id) => ({ id, name: id })) };
    const group = { status: 'joined', quorum: 'none', view, delivered: { sequence: 1, orderHash } };
    const far = all.filter((other) => !side.includes(other));
    return running(name, seenAs(far, 'down', 10), { 'gms.view': group }, { roles: ['gms'] });
  };
  const near = small.map((name) => member(name, small, 'hello'));
  const split = [...near, ...large.map((name) => member(name, large, 'world'))];

  test.each([
    ['n1', small, 'n3, n4 and n5'],
    ['n5', large, 'n1 and n2'],
  ])('continues on both sides of a partition, and %s shows its own side', (self, side, others) => {
    const model = seenFrom(self, split);
    expect(textOf(model)).toMatch(/Both sides of the group default continue.* messages will be lost/);
    expect(textOf(model)).not.toMatch(/bug|on the other side/);
    expect(summarize(model).services).toMatchObject([
      { seats: side.map((node) => ({ node, state: 'works' })), note: expect.stringContaining(`${others} continue`) },
    ]);
  });

  test.each([
    ['silent', true],
    ['refused', false],
  ])('may have split if the other nodes are %s: %s', (reach, mayHaveSplit) => {
    const model = seenFrom('n1', [...near, ...large.map((name) => ({ name, reach }))]);
    expect(textOf(model).includes('The group default may have split')).toBe(mayHaveSplit);
  });

  test('still has a bug if the members of one view differ', () => {
    const nodes = all.map((name) => member(name, all, name));
    expect(textOf(seenFrom('n1', nodes))).toContain('This is a bug in grp.');
  });

  test('has in its history who has lost messages', () => {
    const log = logOf(
      between(10, 'down', small, large),
      report(11, all, { noun: 'gms', type: 'view' }),
      between(60, 'alive', small, large),
      report(61, small, { noun: 'gms', type: 'excluded' }),
    );
    expect(cardsOf(log).join()).not.toContain('Both sides');
    log.observe(
      seenFrom(
        'n1',
        all.map((name) => member(name, all, 'world')),
      ),
      atSecond(100),
    );
    expect(cardsOf(log).join()).toContain('continued. The messages that only n1 and n2 had are lost.');
  });
});
