import { describe, expect, test } from 'vitest';
import { clusterModel } from '../src/cluster/cluster-model.ts';
import { eventLines } from '../src/history/event-lines.ts';
import { IncidentLog } from '../src/history/incidents.ts';
import { JobIncidents } from '../src/history/job-incidents.ts';
import { timelineOf } from '../src/history/timeline.ts';

const start = Date.parse('2026-01-02T03:04:05.000Z');

type Event = readonly [afterMs: number, node: string, event: object];

/** A log of events, each with the ms after the start and the node that reports it. */
function logOf(...events: readonly Event[]): IncidentLog {
  const log = new IncidentLog();
  for (const [afterMs, node, event] of events) {
    log.take(node, event as Readonly<Record<string, unknown>>, { at: start + afterMs, now: start + afterMs });
  }
  return log;
}

const swim = (type: string, name: string) => ({ noun: 'swim', type, member: { name } });
const role = (term: number, leader: string | null) => ({ noun: 'raft', type: 'role', group: 'chat', term, leader });

test('a crash is one incident: who noticed, how long it took, and what writes had to wait for', () => {
  const log = logOf(
    [0, 'n1', role(4, 'n3')],
    [900, 'n2', swim('suspect', 'n3')],
    [950, 'n1', swim('suspect', 'n3')],
    [1_000, 'n1', role(5, null)],
    [1_400, 'n1', role(5, 'n1.d36f29c2')],
    [3_000, 'n1', swim('down', 'n3')],
    [3_010, 'n2', swim('down', 'n3')],
    [3_020, 'n1', { noun: 'gms', type: 'blocked', reason: 'flush' }],
    [3_220, 'n1', { noun: 'gms', type: 'unblocked' }],
  );
  const [incident, ...others] = log.incidents();
  expect(others).toEqual([]);
  expect(incident).toEqual({
    title: 'n3 is down or cut off',
    nodes: ['n3'],
    startedAt: start + 900,
    downAt: start + 3_000,
    backAt: undefined,
    effects: ['Multicast messages waited for 0.2 s.', 'Writes to the chat waited for less than a second.'],
  });
});

/** What n1 sees of the cluster, in which n3 has this state. */
function seen(status: string, changedMs: number, reach: object = { reach: 'ok' }, now = start) {
  const member = { name: 'n3', status, changedAt: new Date(start + changedMs).toISOString() };
  const documents = { 'swim.members': { members: [member] } };
  const nodes = [
    { name: 'n1', isSelf: true, reach: 'ok', documents },
    { name: 'n3', ...reach, documents: {} },
  ];
  return clusterModel({ nodes }, now);
}

test('the last response of a node is the first sign of its failure, if it was asked all the time', () => {
  for (const [silentMs, startedMs] of [
    [1_000, 1_000],
    [60_000, 2_000],
  ] as const) {
    const log = new IncidentLog();
    log.observe(seen('alive', 0, { reach: 'refused', silentSince: start + 2_000 - silentMs }), start + 2_000);
    log.take('n1', swim('down', 'n3'), { at: start + 2_000, now: start + 2_000 });
    expect(log.incidents()).toMatchObject([{ startedAt: start + startedMs, downAt: start + 2_000 }]);
  }
});

test('nodes that fail together are one incident, and it ends when all are back', () => {
  const events: readonly Event[] = [
    [0, 'n1', swim('down', 'n3')],
    [400, 'n1', swim('down', 'n4')],
    [9_000, 'n1', swim('alive', 'n3')],
  ];
  const [open] = logOf(...events).incidents();
  expect(open).toMatchObject({ nodes: ['n3', 'n4'], backAt: undefined });
  const [ended, ...others] = logOf(...events, [12_000, 'n1', swim('join', 'n4')]).incidents();
  expect(others).toEqual([]);
  expect(ended).toMatchObject({ nodes: ['n3', 'n4'], backAt: start + 12_000 });
  expect(ended?.title).toBe('n3 and n4 were down or cut off');
});

test('nodes that fail while another one is suspected are one incident with it, also if noticing takes long', () => {
  const events: readonly Event[] = [
    [0, 'n1', swim('suspect', 'n3')],
    [8_000, 'n2', swim('suspect', 'n4')],
    [12_000, 'n1', swim('down', 'n3')],
    [20_000, 'n1', swim('down', 'n4')],
  ];
  expect(logOf(...events).incidents()).toMatchObject([{ nodes: ['n3', 'n4'], startedAt: start }]);
  const refuted: Event = [9_000, 'n1', swim('alive', 'n3')];
  const [crash, ...others] = logOf(...events.toSpliced(2, 1, refuted)).incidents();
  expect(others).toEqual([]);
  expect(crash).toMatchObject({ nodes: ['n4'], startedAt: start + 8_000 });
});

test('a second failure of the same node is a second incident, the newest first', () => {
  const log = logOf(
    [0, 'n1', swim('down', 'n3')],
    [10_000, 'n1', swim('alive', 'n3')],
    [20_000, 'n1', swim('down', 'n3')],
  );
  expect(log.incidents().map(({ startedAt, backAt }) => [startedAt - start, backAt])).toEqual([
    [20_000, undefined],
    [0, start + 10_000],
  ]);
});

test('a suspicion that was refuted is no incident', () => {
  expect(logOf([0, 'n1', swim('suspect', 'n3')], [500, 'n1', swim('alive', 'n3')]).incidents()).toEqual([]);
});

test('while a majority is missing, the card says that writes wait', () => {
  const [incident] = logOf(
    [0, 'n1', swim('down', 'n3')],
    [10, 'n3', { noun: 'gms', type: 'blocked', reason: 'minority' }],
    [10, 'n1', { noun: 'gms', type: 'blocked', reason: 'minority' }],
    [-900, 'n1', role(7, 'n3')],
    [20, 'n1', role(7, null)],
  ).incidents();
  expect(incident?.effects).toEqual(['Multicast messages still wait at n1.', 'No writes to the chat: no leader.']);
});

const absent = (cause: string, forMs: number) => ({ noun: 'node', type: 'absent', cause, forMs });
const gms = (type: string, reason?: string) => ({ noun: 'gms', type, reason });
const view = (leader: string) => ({ noun: 'gms', type: 'view', view: { id: 3, leader: `${leader}#1000` } });
const groupSpans = (log: IncidentLog) => log.lanes().find(({ name }) => name === 'the group default')?.spans;

test.each([
  ['stop', 'a and b were stopped'],
  ['crash', 'a and b were down'],
])('after a %s of all members, the time without them is an outage of the group', (cause, title) => {
  const events: readonly Event[] = [
    [0, 'a', view('a')],
    [0, 'b', view('a')],
    [30_000, 'a', absent(cause, 20_000)],
    [30_000, 'b', absent(cause, 19_000)],
  ];
  expect(groupSpans(logOf(...events))).toEqual([{ kind: 'outage', from: start + 11_000, to: undefined }]);
  const log = logOf(...events, [32_000, 'b', view('b')]);
  expect(log.incidents()).toMatchObject([{ title, effects: ['The multicast group had no member for 21 s.'] }]);
  expect(groupSpans(log)).toEqual([{ kind: 'outage', from: start + 11_000, to: start + 32_000 }]);
});

test('the outage of a group stays in the history when the member that waited is restarted, too', () => {
  const log = logOf(
    [0, 'a', view('a')],
    [10_000, 'a', swim('down', 'b')],
    [10_000, 'a', swim('down', 'c')],
    [10_000, 'a', gms('blocked', 'minority')],
    [30_000, 'a', absent('stop', 5_000)],
    [30_000, 'a', view('a')],
  );
  expect(log.incidents()).toMatchObject([{ nodes: ['b', 'c'], effects: ['Multicast messages waited for 20 s.'] }]);
  expect(groupSpans(log)).toEqual([{ kind: 'outage', from: start + 10_000, to: start + 30_000 }]);
});

test.each([
  ['the leader', 'a', 'outage', 9_000, '2.2 s'],
  ['another member', 'd', 'election', 11_000, '0.2 s'],
])(
  'when %s freezes, the wait of the group counts from the last sign that messages could continue',
  (_, frozen, kind, fromMs, length) => {
    const log = logOf(
      ...['b', 'c'].flatMap((name): Event[] => [
        [0, name, view('a')],
        [11_000, name, gms('blocked', 'flush')],
        [11_200, name, gms('unblocked')],
      ]),
      [20_000, frozen, absent('pause', 10_000)],
    );
    expect(log.incidents()).toMatchObject([{ effects: [`Multicast messages waited for ${length}.`] }]);
    expect(groupSpans(log)).toEqual([{ kind, from: start + fromMs, to: start + 11_200 }]);
  },
);

test('a node that was down before the page was opened has a card, and a missed return ends it', () => {
  const log = new IncidentLog();
  const observe = (status: string, changedMs: number, nowMs: number) => {
    log.observe(seen(status, changedMs), start + nowMs);
    return log.incidents();
  };
  observe('down', 0, 600_000);
  expect(observe('down', 0, 601_000)).toMatchObject([{ nodes: ['n3'], startedAt: start, backAt: undefined }]);
  expect(observe('alive', 601_500, 602_000)[0]?.backAt).toBeUndefined(); // it may be older than the event
  expect(observe('alive', 601_500, 607_000)).toMatchObject([{ nodes: ['n3'], backAt: start + 601_500 }]);
});

/**
 * What five nodes with the roles gms, raft and dfs told, when n2 was killed, then the leader n5 of the log `raft` paused,
 * then n4 killed, then all brought back. Each line: minute and second, who reports, and what.
 */
const failures = `
42:19.30 n1 suspect n2
42:19.39 n4 down n2
42:37.37 n3 raft 3 -
42:37.38 n1 raft 4 -
42:37.39 n4 raft 4 n4
42:37.40 n1 raft 4 n4
42:37.75 n3 suspect n5
42:38.95 n3 down n5
43:00.27 n1 suspect n4
43:00.32 n1 down n4
43:00.33 n3 raft 4 -
43:00.72 n1 raft 4 -`;
const returns = `
43:24.48 n3 alive n5
43:24.64 n5 raft 4 n4
43:24.75 n5 down n4
43:24.85 n5 raft 4 -
43:25.85 n1 raft 5 -
43:26.03 n1 raft 6 -
43:26.15 n5 raft 6 n5
43:26.17 n1 raft 6 n5
43:45.60 n1 join n2
44:09.26 n1 join n4`;

/** The two sides of a partition blame each other; `raft` was and is led by n5. */
const partition = `
44:32.23 n2 raft 8 -
44:32.32 n1 raft 8 -
44:32.66 n3 suspect n2
44:33.44 n1 suspect n3
44:33.49 n1 suspect n5
44:33.51 n1 suspect n4
44:33.56 n5 suspect n1
44:33.87 n3 down n2
44:34.76 n3 down n1
44:40.26 n2 down n3
44:40.27 n1 down n3
44:40.32 n1 down n5
44:40.34 n1 down n4
44:41.00 n5 down n2`;

function eventsOf(history: string): readonly Event[] {
  return history
    .trim()
    .split('\n')
    .map((line) => {
      const [time = '', node = '', what = '', ...more] = line.split(' ');
      const [minutes, seconds] = time.split(':').map(Number) as [number, number];
      const [term, leader] = more;
      const event =
        what === 'raft'
          ? { ...role(Number(term), leader === '-' ? null : String(leader)), group: 'raft' }
          : swim(what, String(term));
      return [Math.round((minutes - 42) * 60_000 + seconds * 1_000), node, event];
    });
}

/** The cards of a history that began while a node led the log `raft`. */
function cardsOf(history: string, leader: string, term: number): readonly (readonly unknown[])[] {
  const events = eventsOf(history);
  return logOf([0, leader, { ...role(term, leader), group: 'raft' }], ...events)
    .incidents()
    .map(({ title, backAt, effects }) => [title, backAt !== undefined, ...effects]);
}

test('the crash of a follower stops no writes, whatever happens afterwards', () => {
  const took = 'Writes to the log raft waited for less than a second.';
  expect(cardsOf(failures, 'n5', 3)).toEqual([
    ['n4 is down or cut off', false, 'No writes to the log raft: no leader.'],
    ['n5 is down or cut off', false, took],
    ['n2 is down or cut off', false, 'Writes to the log raft continued.'],
  ]);
});

test('when all nodes are back, each card says how long writes waited because of its failure', () => {
  expect(cardsOf(failures + returns, 'n5', 3)).toEqual([
    ['n4 was down or cut off', true, 'Writes to the log raft waited for 25 s.'],
    ['n5 was down or cut off', true, 'Writes to the log raft waited for less than a second.'],
    ['n2 was down or cut off', true, 'Writes to the log raft continued.'],
  ]);
});

test('a partition names its two sides, and the side with the leader continues', () => {
  const continued = 'Writes to the log raft continued.';
  expect(cardsOf(partition, 'n5', 8)).toEqual([['n1 and n2 are cut off from n3, n4 and n5', false, continued]]);
  const healed = `${partition}\n${['n1', 'n2'].map((node) => `44:51.24 n5 alive ${node}`).join('\n')}
${['n3', 'n4', 'n5'].map((node) => `44:51.35 n1 alive ${node}`).join('\n')}`;
  expect(cardsOf(healed, 'n5', 8)).toEqual([['n1 and n2 were cut off from n3, n4 and n5', true, continued]]);
});

test('an outage whose end the page has missed ends with the next state of the cluster', () => {
  const log = logOf([0, 'n5', { ...role(3, 'n5'), group: 'raft' }], ...eventsOf(failures));
  const status = { group: 'raft', role: 'leader', term: 6, voters: ['n1'], leader: 'n1' };
  const nodes = [{ name: 'n1', isSelf: true, reach: 'ok', documents: { 'raft.status raft': status } }];
  log.observe(clusterModel({ nodes }, start), start + 90_000);
  expect(log.incidents()[0]?.effects).toEqual(['Writes to the log raft waited for 29 s.']);
});

const servers = ['n1', 'n2', 'n3'];
const reportedBy = (afterMs: number, event: object, nodes = servers): readonly Event[] =>
  nodes.map((node) => [afterMs, node, event]);
const cards = (...events: readonly Event[]) =>
  logOf(...reportedBy(0, role(1, 'n3')), ...events)
    .incidents()
    .map(({ title, effects }) => [title, ...effects]);

test.each([
  ['crash', 'down'],
  ['pause', 'frozen'],
  ['stop', 'stopped'],
])('a %s of all nodes is an outage for as long as they did not run', (cause, word) => {
  expect(cards(...reportedBy(42_000, absent(cause, 32_000)), ...reportedBy(42_300, role(2, 'n3')))).toEqual([
    [`n1, n2 and n3 were ${word}`, 'Writes to the chat waited for 32 s.'],
  ]);
});

test('a node that is stopped has a card only if writes stop, and an earlier card stays as it is', () => {
  const frozen: readonly Event[] = [
    [10_000, 'n2', swim('down', 'n1')],
    [14_000, 'n1', absent('pause', 6_000)],
    [30_000, 'n3', swim('leave', 'n1')],
  ];
  const earlier = ['n1 was frozen', 'Writes to the chat continued.'];
  expect(cards(...frozen)).toEqual([earlier]);
  expect(cards(...frozen, [40_000, 'n3', swim('leave', 'n2')], [40_400, 'n3', role(1, null)])).toEqual([
    ['n2 is stopped', 'No writes to the chat: no leader.'],
    earlier,
  ]);
});

test('a leader on the smaller side of a partition continues if it has the majority of the servers', () => {
  const [near, far] = [
    ['n2', 'n3'],
    ['n1', 'n4', 'n5'],
  ];
  const blames = (from: string[], to: string[]) => to.flatMap((node) => reportedBy(13_000, swim('down', node), from));
  expect(cards([10_000, 'n1', role(1, null)], ...blames(near, far), ...blames(far, near))).toEqual([
    ['n2 and n3 are cut off from n1, n4 and n5', 'Writes to the chat continued.'],
  ]);
});

test('an outage in which no node fails has its own card, and a normal election has none', () => {
  const outage = (forMs: number) =>
    cards(...reportedBy(10_000, role(1, null)), ...reportedBy(10_000 + forMs, role(2, 'n1')));
  expect([outage(300), outage(5_000)]).toEqual([[], [['No writes to the chat', 'No server knew a leader.']]]);
});

test('a job that has failed for a while has a card after it works again', async () => {
  const runs = ['ok', 'failed', 'timeout', 'ok'].map((result, index) => {
    return { result, host: 'n2', startedAt: start + index * 60_000, endedAt: start + index * 60_000 + 50 };
  });
  const { jobs } = clusterModel(
    { nodes: [{ name: 'n1', documents: { 'job.ls': { jobs: [{ name: 'bills' }] } } }] },
    start,
  );
  expect(await new JobIncidents(async () => runs.toReversed()).of(jobs, start + 600_000)).toMatchObject([
    {
      title: 'The job bills failed',
      startedAt: start + 60_000,
      backAt: start + 180_050,
      effects: ['2 runs failed: timeout on n2.'],
    },
  ]);
});

test('events that are no events change nothing, and old ones are forgotten', () => {
  const log = new IncidentLog(10);
  for (const event of [{}, { noun: 'swim', type: 'down' }, { noun: 'swim', type: 'down', member: 1 }]) {
    log.take('n1', event, { at: start, now: start });
  }
  expect(log.incidents()).toEqual([]);
  for (let count = 0; count < 100; count++) {
    const at = start + count * 10_000;
    log.take('n1', swim('down', `n${count}`), { at, now: at });
  }
  expect(log.incidents().length).toBeLessThanOrEqual(11);
});

const notReady = (code: string) => ({
  noun: 'node',
  type: 'not-ready',
  reasons: [{ role: 'disk', code, reason: '/data has 0 MB left' }],
});

test('a node that could not work for some time has a card, also when this is over; a start has none', () => {
  const log = logOf(
    [0, 'n2', notReady('starting')],
    [1_000, 'n2', { noun: 'node', type: 'ready' }],
    [60_000, 'n2', notReady('disk')],
    [90_000, 'n2', { noun: 'node', type: 'ready' }],
    [120_000, 'n3', notReady('disk')],
  );
  const effects = ['disk: /data has 0 MB left.'];
  expect(log.incidents()).toMatchObject([
    { title: 'n3 is not ready', startedAt: start + 120_000, backAt: undefined, effects },
    { title: 'n2 was not ready', startedAt: start + 60_000, backAt: start + 90_000, effects },
  ]);
});

test('the list of events has what an operator can use, the newest first', () => {
  const events = [
    role(2, null),
    role(3, 'n2'),
    role(3, 'n2'),
    swim('suspect', 'n3'),
    swim('update', 'n3'),
    notReady('starting'),
    { noun: 'node', type: 'ready' },
    notReady('group'),
    { noun: 'node', type: 'ready' },
    notReady('disk'),
    {},
  ];
  expect(eventLines(events.map((event) => ({ at: 1, ...event }))).map(({ words }) => words)).toEqual([
    'This node is not ready: disk: /data has 0 MB left',
    'This node is ready',
    'n3 is slow to respond',
    'n2 leads the chat',
  ]);
});

test('the timeline has the outages of a log since its first leader, and what each node has recorded', () => {
  const absent = (cause: string, forMs: number) => ({ noun: 'node', type: 'absent', cause, forMs });
  const log = logOf(
    [0, 'n1', role(1, null)],
    [500, 'n1', role(1, 'n1')],
    [10_000, 'n1', swim('down', 'n2')],
    [20_000, 'n2', absent('pause', 14_000)],
    [20_100, 'n1', swim('alive', 'n2')],
    [90_000, 'n1', absent('crash', 30_000)],
    [91_000, 'n1', role(2, 'n1')],
    [100_000, 'n1', swim('down', 'n3')],
  );
  const span = (kind: string, from: number, to?: number) => ({ kind, from: start + from, to: to && start + to });
  expect(log.lanes()).toEqual([
    { of: 'service', name: 'the chat', knownSince: start + 500, spans: [span('outage', 60_000, 91_000)] },
    { of: 'node', name: 'n1', spans: [span('down', 60_000, 90_000)] },
    { of: 'node', name: 'n2', spans: [span('frozen', 6_000, 20_000)] },
    { of: 'node', name: 'n3', spans: [span('away', 100_000)] },
  ]);
  const later = timelineOf(log.lanes(), start + 86_400_000).lanes;
  expect(later.map(({ name, spans }) => [name, spans.length])).toEqual([
    ['the chat', 0],
    ['n3', 1],
  ]);
});

test('outages that do not fit into the timeline leave their time unknown, not healthy', () => {
  const spans = Array.from({ length: 150 }, (_, at) => ({ kind: 'outage' as const, from: at * 10, to: at * 10 + 5 }));
  const { lanes } = timelineOf(
    Array.from({ length: 70 }, () => ({ of: 'service', name: 'a', knownSince: 0, spans })),
    2_000,
  );
  expect([lanes.length, lanes[0]?.spans.length, lanes[0]?.knownSince]).toEqual([64, 100, 500]);
});

test('a leader that lasts for a second does not end a long outage', () => {
  const log = logOf(
    [0, 'n1', role(1, 'n1')],
    [10_000, 'n1', role(1, null)],
    [30_000, 'n1', role(2, 'n1')],
    [31_000, 'n1', role(2, null)],
    [34_000, 'n1', role(3, 'n1')],
  );
  expect(log.lanes()[0]?.spans).toEqual([{ kind: 'outage', from: start + 10_000, to: start + 34_000 }]);
});

test('without swim, the death of the leader is an outage while no other server follows it', () => {
  const log = logOf([0, 'n1', role(1, 'n2')], [0, 'n2', role(1, 'n2')], [10_300, 'n1', role(1, null)]);
  const observe = (n2: object, now: number) =>
    log.observe(
      clusterModel(
        {
          nodes: [
            { name: 'n1', isSelf: true, reach: 'ok' },
            { name: 'n2', ...n2 },
          ],
        },
        now,
      ),
      now,
    );
  observe({ reach: 'ok' }, start + 10_000);
  observe({ reach: 'refused', silentSince: start + 10_000 }, start + 11_000);
  expect(log.lanes()[0]?.spans).toEqual([{ kind: 'outage', from: start + 10_300, to: undefined }]);
});

describe('a node that is forgotten', () => {
  const listing = (...names: readonly string[]) =>
    clusterModel({ nodes: names.map((name) => ({ name, isSelf: name === 'n1', reach: 'unseen' })) }, start);
  const spansOf = (log: IncidentLog, node: string) => log.lanes().find(({ name }) => name === node)?.spans;
  const crash: Event = [0, 'n1', swim('down', 'n3')];
  const forgetting: Event = [60_000, 'n1', swim('leave', 'n3')];

  test('ends its failure at that time, even if the page is opened much later', () => {
    const log = logOf(crash, forgetting);
    log.observe(listing('n1', 'n2'), start + 3_600_000);
    expect(log.incidents()).toMatchObject([
      { title: 'n3 was down', backAt: start + 60_000, effects: ['n3 is no longer in the cluster.'] },
    ]);
    expect(spansOf(log, 'n3')).toMatchObject([{ from: start, to: start + 60_000 }]);
  });

  test.each(['down', 'leave'])('is ongoing after %s for as long as it is listed, and no longer', (type) => {
    const log = logOf([0, 'n1', swim(type, 'n3')]);
    log.observe(listing('n1', 'n2', 'n3'), start + 9_000);
    expect(spansOf(log, 'n3')).toMatchObject([{ to: undefined }]);
    log.observe(listing('n1', 'n2'), start + 10_000);
    expect(spansOf(log, 'n3')).toMatchObject([{ to: start + 9_000 }]);
  });

  test('does not extend its failure until a new node takes its name', () => {
    const log = logOf(crash, forgetting, [3_600_000, 'n1', swim('join', 'n3')]);
    log.observe(listing('n1', 'n2', 'n3'), start + 3_600_000);
    expect(log.incidents()).toMatchObject([{ backAt: start + 60_000, effects: [] }]);
  });

  test('leaves the failure of another node ongoing', () => {
    const log = logOf(crash, [100, 'n1', swim('down', 'n2')], forgetting);
    log.observe(listing('n1', 'n2'), start + 70_000);
    expect(log.incidents()).toMatchObject([{ title: 'n2 is down or cut off', nodes: ['n2'], backAt: undefined }]);
  });

  test('also ends the time in which it was not ready', () => {
    const reasons = [{ role: 'disk', code: 'disk', reason: 'it is full' }];
    const log = logOf([-20_000, 'n3', { noun: 'node', type: 'not-ready', reasons }], crash, forgetting);
    log.observe(listing('n1', 'n2'), start + 70_000);
    expect(log.incidents().map(({ backAt }) => backAt)).toEqual([start + 60_000, start + 60_000]);
  });
});
