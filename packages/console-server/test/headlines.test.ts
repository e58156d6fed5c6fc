// Headline, cards, list of nodes and timeline give one picture of unreachable nodes, from whichever node they are seen.
import { describe, expect, test } from 'vitest';
import { clusterModel } from '../src/cluster/cluster-model.ts';
import type { ClusterModel } from '../src/cluster/cluster-state.ts';
import { findingText } from '../src/health/finding.ts';
import { summarize } from '../src/health/summary.ts';
import { IncidentLog } from '../src/history/incidents.ts';
import { judgementOf } from '../src/health/services.ts';

const now = Date.parse('2026-01-02T03:10:00.000Z');
const iso = (agoSeconds: number): string => new Date(now - agoSeconds * 1_000).toISOString();

interface Cluster {
  /** The nodes that reach each other. The first node of a side with a majority leads. */
  readonly sides: readonly (readonly string[])[];
  /** Nodes that do not respond: how, and for how many seconds. */
  readonly gone?: Readonly<Record<string, readonly [reach: string, seconds: number]>>;
  readonly hasSwim?: boolean;
  /** More of the status of some nodes. */
  readonly status?: Readonly<Record<string, object>>;
}

function blockedText(lost: readonly string[], size: number): string {
  return `${lost.length} of ${size} members do not respond (${lost.join(', ')}), and the group needs a majority: repair the network, or start them again with the same names, on any host. If ${lost[0]} has ended permanently, run "grp node forget ${lost[0]} --declare-dead"; if it is only cut off, that risks a split brain`;
}

/** A cluster with the roles kv and gms, as one node sees it. */
function seenFrom(self: string, { sides, gone = {}, hasSwim = true, status = {} }: Cluster): ClusterModel {
  const all = [...sides.flat(), ...Object.keys(gone)].toSorted();
  const documentsOf = (name: string, side: readonly string[]) => {
    const leader = side.length * 2 > all.length ? side[0] : undefined;
    const lost = all.filter((other) => !side.includes(other));
    const reasons = [
      { role: 'kv', code: 'no-leader', reason: 'it knows no leader', since: iso(60) },
      { role: 'gms', code: 'group', reason: blockedText(lost, all.length), since: iso(60) },
    ];
    const members = all.map((other) => ({
      name: other,
      address: `${other}:1`,
      status: side.includes(other) ? 'alive' : 'down',
      changedAt: iso(gone[other]?.[1] ?? 60),
    }));
    const inView = (leader === undefined ? all : side).map((id) => ({ id, name: id }));
    const view = { id: leader === undefined ? 1 : 2, leader: inView[0]?.id, members: inView };
    const role = name === leader ? 'leader' : 'follower';
    const own = { version: '1.0.0', roles: ['kv', 'gms'], startCommand: 'start {name}', process: { wallMs: now } };
    return {
      'node.status': { ...own, notReady: leader === undefined ? reasons : [], ...status[name] },
      'raft.status kv': { id: name, role, term: 2, leader, voters: all, caughtUp: true },
      'gms.view': { status: leader === undefined ? 'blocked' : 'joined', view },
      ...(hasSwim && { 'swim.members': { members } }),
    };
  };
  const http = 'http://127.0.0.1:7953';
  const running = sides.flatMap((side) =>
    side.map((name) => ({ name, isSelf: name === self, http, reach: 'ok', documents: documentsOf(name, side) })),
  );
  const others = Object.entries(gone).map(([name, [reach]]) => ({ name, http, reach }));
  return clusterModel({ nodes: [...running, ...others] }, now);
}

function headlinesOf(model: ClusterModel): readonly (readonly string[])[] {
  const timeOf = (ms: number): string => new Date(ms).toISOString().slice(11, 19);
  return (summarize(model).headlines ?? []).map((headline) => findingText(headline, timeOf).split('\n'));
}

function statesOf(model: ClusterModel): Readonly<Record<string, unknown>> {
  return Object.fromEntries(summarize(model).nodes.map(({ name, shownState }) => [name, shownState]));
}

describe.each([true, false])('in the partition n1 | n2 n3, with swim: %s', (hasSwim) => {
  const cluster = { sides: [['n1'], ['n2', 'n3']], hasSwim };

  test.each(['n1', 'n2'])('%s has one headline, with which the cards and the list agree', (self) => {
    const model = seenFrom(self, cluster);
    const summary = summarize(model);
    expect(summary.headlines).toMatchObject([{ what: 'n1 is cut off', loses: 'redundancy' }]);
    expect(statesOf(model)).toEqual({ n1: 'cut', n2: 'alive', n3: 'alive' });
    expect(summary.services).toMatchObject([
      { leader: 'n2', running: 2, spare: 0, seats: [{ state: 'cut' }, { part: 'leader' }, { state: 'works' }] },
      { leader: 'n2', running: 2, spare: 0 },
    ]);
    expect(JSON.stringify(summary)).not.toContain('declare');
  });

  test.each(['n1', 'n2'])('%s allows no stop that relies on the server that is cut off', (self) => {
    expect(judgementOf(seenFrom(self, cluster), 'kv').obstacleTo('n3')).toMatchObject({ against: 'stop' });
  });
});

test.each([
  ['n1', { n1: 'unready', n2: 'down', n3: 'down' }],
  ['n2', { n1: 'down', n2: 'alive', n3: 'alive' }],
])('programs that ask %s find the nodes behind a partition in the state down', (self, states) => {
  const { nodes } = summarize(seenFrom(self, { sides: [['n1'], ['n2', 'n3']] }));
  expect(Object.fromEntries(nodes.map(({ name, state }) => [name, state]))).toEqual(states);
});

test('the effects and then the advice follow the headline, and programs still get each finding', () => {
  const model = seenFrom('n1', { sides: [['n1'], ['n2', 'n3']] });
  expect(headlinesOf(model)).toEqual([
    [
      'n1 is cut off since 03:09:00. Writes continue on the other side, but the next loss stops them.',
      'n1 cannot write to the key-value store since 03:09:00: it does not reach the leader n2.',
      'n1 is unable to send to the multicast group since 03:09:00: n2 and n3 do not respond (2 of 3 members).',
      'Check the network:',
      '  grp doctor --peer n2:1,n3:1',
    ],
  ]);
  expect(summarize(model).findings.map(({ what }) => what)).toEqual([
    'n1 cannot write to the key-value store',
    'The network to n2 and n3 is cut',
    'n1 is unable to send to the multicast group',
  ]);
});

test('if no side has a majority, the service is lost, and no node is to be started or declared dead', () => {
  const model = seenFrom('n1', { sides: [['n1'], ['n2'], ['n3']] });
  expect(summarize(model).headlines).toMatchObject([{ what: 'n2 and n3 are cut off', loses: 'service' }]);
  expect(headlinesOf(model).join()).toContain('No writes to the key-value store');
  expect(headlinesOf(model).join()).not.toMatch(/start|declare/i);
});

test('nodes that have ended at different times share a headline, which says how many must start', () => {
  const gone = { n3: ['refused', 300], n4: ['refused', 200], n5: ['refused', 60] } as const;
  const [lines = [], ...others] = headlinesOf(seenFrom('n1', { sides: [['n1', 'n2']], gone }));
  expect(others).toEqual([]);
  expect(lines[0]).toBe('n3, n4 and n5 are down, the first since 03:05:00.');
  expect(lines.slice(3, 5)).toEqual(['Start one of n3, n4 and n5:', '  start n3']);
  expect(lines).toContain('  grp node forget n3 --declare-dead --node 127.0.0.1:7953');
});

test('the headline of an outage also stands for the nodes that wait for a leader', () => {
  const notReady = [{ role: 'kv', code: 'no-leader', reason: 'it knows no leader', since: iso(60) }];
  const gone = { n2: ['refused', 60], n3: ['refused', 60] } as const;
  const { headlines } = summarize(seenFrom('n1', { sides: [['n1']], gone, status: { n1: { notReady } } }));
  expect(headlines).toMatchObject([{ nodes: ['n2', 'n3', 'n1'] }]);
});

test('a voter that has only just lost its leader waits, and still counts', () => {
  const notReady = [{ role: 'kv', code: 'no-leader', reason: 'it knows no leader', since: iso(1) }];
  const model = seenFrom('n2', { sides: [['n1'], ['n2', 'n3']], hasSwim: false, status: { n1: { notReady } } });
  expect(statesOf(model)['n1']).toBe('alive');
  expect(summarize(model).services[0]).toMatchObject({ running: 3, seats: [{ state: 'waits' }, {}, {}] });
});

test('a finding with another cause keeps its headline', () => {
  const warnings = [{ role: 'disk', code: 'disk-low', reason: '1 % is free', since: iso(100) }];
  const model = seenFrom('n2', { sides: [['n1'], ['n2', 'n3']], status: { n1: { warnings } } });
  expect(summarize(model).headlines?.map(({ what }) => what)).toEqual([
    'n1 is cut off',
    'The disk of n1 is almost full',
  ]);
});

test('blocks that somebody has set belong to a partition, but not to a node that has ended', () => {
  const status = { n2: { faults: { block: ['n1:1'] } } };
  const cut = headlinesOf(seenFrom('n2', { sides: [['n1'], ['n2', 'n3']], status }));
  expect(cut.map((lines) => lines.slice(-2))).toEqual([
    ['End them:', '  grp node faults --clear --node 127.0.0.1:7953'],
  ]);
  expect(headlinesOf(seenFrom('n2', { sides: [['n2', 'n3']], gone: { n1: ['refused', 60] }, status }))).toHaveLength(2);
});

test.each([
  ['cut', 'n1 is cut off', { sides: [['n1'], ['n2', 'n3']] }],
  ['down', 'n1 is down', { sides: [['n2', 'n3']], gone: { n1: ['refused', 60] } }],
  ['away', 'n1 is down or cut off', { sides: [['n2', 'n3']], gone: { n1: ['silent', 60] } }],
] as const)(
  'an ongoing failure of the kind %s has the words of the headline in the timeline',
  (kind, words, cluster) => {
    const model = seenFrom('n2', cluster);
    const log = new IncidentLog();
    log.observe(model, now);
    expect(summarize(model).headlines).toMatchObject([{ what: words }]);
    expect(log.incidents()).toMatchObject([{ title: words }]);
    expect(log.lanes().find(({ name }) => name === 'n1')?.spans).toMatchObject([{ kind }]);
  },
);

test('of two equal sides, the timeline names the same one as the list', () => {
  for (const [self, far] of [
    ['n1', 'n2'],
    ['n2', 'n1'],
  ] as const) {
    const log = new IncidentLog();
    log.take('n1', { noun: 'swim', type: 'down', member: { name: 'n2' } }, { at: now, now });
    log.take('n2', { noun: 'swim', type: 'down', member: { name: 'n1' } }, { at: now, now });
    const model = seenFrom(self, { sides: [['n1'], ['n2']] });
    log.observe(model, now);
    expect(statesOf(model)[far]).toBe('cut');
    expect(log.incidents()).toMatchObject([{ title: `${far} is cut off from ${self}` }]);
  }
});

test.each([
  ['alive', 'cut'],
  ['suspect', 'down'],
])('a silent node that another one lists as %s is %s', (status, state) => {
  const lists = (own: string) => ({
    'swim.members': { members: ['n1', 'n2', 'n3'].map((name) => ({ name, status: name === 'n3' ? own : 'alive' })) },
  });
  const nodes = [
    { name: 'n1', isSelf: true, reach: 'ok', documents: lists('down') },
    { name: 'n2', reach: 'ok', documents: lists(status) },
    { name: 'n3', reach: 'silent' },
  ];
  expect(statesOf(clusterModel({ nodes }, now))['n3']).toBe(state);
});

describe.each([true, false])('when other nodes give no response, with swim: %s', (hasSwim) => {
  const caution = "This is n1's own view, and the other nodes may still be working.";
  const [silent, refused] = [
    ['silent', 60],
    ['refused', 60],
  ] as const;

  test('the smaller side says that this is its own view, and advises to check the network first', () => {
    const model = seenFrom('n1', { sides: [['n1']], gone: { n2: silent, n3: silent }, hasSwim });
    const [lines = []] = headlinesOf(model);
    expect(lines[0]).toContain(caution);
    expect(lines[1]).toContain('this side reaches 1 of 3 servers');
    expect(lines.find((line) => /^(?:Check|Start)/.test(line))).toMatch(/^Check the network/);
    // These are the sentences that `grp doctor` prints.
    expect(summarize(model).findings.map(({ effect }) => effect)).toContain(caution);
  });

  test.each([
    ['it has the majority', { sides: [['n1', 'n2']], gone: { n3: silent } }],
    ['the others have certainly ended', { sides: [['n1']], gone: { n2: refused, n3: refused } }],
  ] as const)('a node has no such doubt if %s', (_, cluster) => {
    expect(JSON.stringify(summarize(seenFrom('n1', { ...cluster, hasSwim })))).not.toContain('own view');
  });
});

test('the smaller side still advises a start if it does not know the start command', () => {
  const gone = { n2: ['silent', 60] } as const;
  const [lines] = headlinesOf(seenFrom('n1', { sides: [['n1']], gone, status: { n1: { startCommand: undefined } } }));
  expect(lines).toContain('Start n2 with the usual command.');
});
