// What operators are told about a group. `raft/test/verdicts.test.ts` carries the verdicts out in the simulator.
import { expect, test } from 'vitest';
import { judgeGroup, reportAgeMaxMs, stopVerdict, type ServerReport } from '../src/judgement.ts';

const facts: Readonly<Record<string, Partial<ServerReport>>> = {
  silent: { ageMs: reportAgeMaxMs + 1 },
  slow: { ageMs: reportAgeMaxMs },
  behind: { isCaughtUp: false },
  leaving: { isLeaving: true },
  full: { isFull: true },
  differs: { isAside: true },
  barred: { isBarred: true },
  five: { votersMin: 5 },
  alone: { leader: undefined },
  newer: { serversIndex: 2 },
  committed: { commitIndex: 2 },
  absent: { id: null, state: 'absent' },
  empty: { id: null, state: 'empty' },
  apart: { state: 'apart' },
  foreign: { id: null, state: 'foreign' },
  unread: { id: null, state: 'starting' },
  starting: { state: 'starting' },
};

/** `a b:full c | d`: three voters and a learner, as the first one knows them. b leads, or a if there is no b. */
function judged(text: string) {
  const [voters = [], learners = []] = text.split('|').map((side): string[] => side.match(/\b[a-z]\b/g) ?? []);
  const reports = (text.match(/[a-z]\S*/g) ?? []).map((word, index): ServerReport => {
    const [id = '', fact = ''] = word.split(':');
    const servers = index === 0 ? { voters, learners, outgoing: [] } : undefined;
    const leader = voters.includes('b') ? 'b' : 'a';
    const usual = { state: 'member', ageMs: 0, isCaughtUp: true, votersMin: 3, serversIndex: 1 } as const;
    return { ...usual, id, node: id, leader, servers, ...facts[fact] };
  });
  return judgeGroup({ name: 'kv', reports });
}

test.each<[servers: string, node: string, stop: string, disk: string, advice?: string]>([
  ['a b c', 'a', 'yes', 'yes'],
  ['a b c:slow', 'a', 'yes', 'yes'],
  ['a b c d e:silent', 'a', 'yes', 'yes'],
  ['a b c:silent | d', 'd', 'yes', 'yes'],
  ['a | c', 'a', 'yes', 'yes'],
  ['a b c:silent', 'c', 'yes', 'yes'],
  ['a', 'a', 'no', 'no', 'add-node'],
  ['a | c:barred', 'a', 'no', 'no', 'add-node'],
  ['a | c:full', 'a', 'no', 'no', 'add-node'],
  ['a b c:silent', 'a', 'no', 'no', 'start c'],
  ['a b c:silent | d', 'a', 'no', 'no', 'start c'],
  ['a b c:behind', 'a', 'no', 'no', 'wait c'],
  ['a b c:starting', 'a', 'no', 'no', 'wait c'],
  ['a b c:leaving', 'a', 'no', 'no', 'end-retirement c'],
  ['a b c:full', 'a', 'no', 'no', 'free-space c'],
  ['a b c:differs', 'a', 'no', 'no', 'refill c'],
  ['a b c:differs', 'c', 'yes', 'yes'],
  ['a | c:differs', 'a', 'no', 'no', 'add-node'],
  ['a b c:absent', 'a', 'no', 'no', 'add-role c'],
  ['a:leaving b c:silent', 'c', 'yes', 'no', 'end-retirement a'],
  ['a b c:apart', 'c', 'yes', 'no', 'set-aside c'],
  ['a b c:foreign', 'c', 'unknown', 'unknown', 'ask c'],
  ['a b c:unread', 'c', 'yes', 'unknown', 'ask c'],
  ['a:alone b:silent c:silent', 'x', 'unknown', 'unknown', 'start b, start c'],
  ['a b:alone c', 'c', 'unknown', 'unknown', 'wait'],
  ['a:full b c:full', 'c', 'unknown', 'unknown', 'free-space a, free-space c'],
  ['a b:newer c', 'c', 'unknown', 'unknown', 'ask b'],
  ['a:committed b:newer c', 'c', 'yes', 'yes'],
  ['a:apart b c', 'c', 'unknown', 'unknown', 'ask b'],
  ['a:empty b:absent c:absent', 'b', 'yes', 'yes'],
  ['a:alone b:absent c:absent', 'b', 'yes', 'unknown', 'add-role b, add-role c'],
])('with the servers %s, for %s, a stop is %s and its disk is %s', (servers, node, stop, disk, advice = '') => {
  const obstacles = [judged(servers).obstacleTo(node) ?? []].flat();
  const advised = (obstacles[0]?.advice ?? []).map((one) => `${one.action} ${one.node ?? ''}`.trim()).join(', ');
  expect([stopVerdict(obstacles, 'stop'), stopVerdict(obstacles, 'discard-disk'), advised]).toEqual([
    stop,
    disk,
    advice,
  ]);
});

test.each([
  ['a b c d e | f', 2],
  ['a b:leaving c:behind', 1],
  ['a b c:full', 0],
  ['a b c:absent | d', 0],
  ['a b:silent c:starting', -1],
])('with the servers %s, %i more may fail', (servers, tolerance) => {
  expect(judged(servers).tolerance).toBe(tolerance);
});

test.each([
  ['a:leaving b c | d:behind', /^nothing$/],
  ['a:leaving b c d e', /^nothing$/],
  ['a:leaving b c', /^no other node can take its vote; start one$/],
  ['a:leaving b c | d:leaving', /^no other node/],
  ['a:leaving b c:silent | d', /\(c does not run\)/],
  ['a:leaving b c:differs | d', /\(c differs from the other replicas\)/],
  ['a:leaving b c d e:five', /e keeps 5 voters because of --expect/],
])('with the servers %s, the retirement of a waits for: %s', (servers, reason) => {
  expect(judged(servers).successorNeeded('a')?.reason ?? 'nothing').toMatch(reason);
});

test.each([
  ['the same term', 3],
  ['a newer term', 4],
])('without a leader, the newest configuration decides who is missed, also if an outdated server has %s', (_, term) => {
  const report = (id: string, voters: string, serversIndex: number): ServerReport => {
    const servers = { voters: voters.split(' '), outgoing: [], learners: [] };
    return { id, node: id, ageMs: 0, state: 'member', term: 3, servers, serversIndex };
  };
  const reports = [{ ...report('a', 'a b c d e', 5), term }, report('b', 'b d e', 7), report('c', 'c d e', 9)];
  const { tolerance, doubt } = judgeGroup({ name: 'kv', reports });
  expect([tolerance, doubt?.reason]).toEqual([-1, 'it has no leader: d does not run and e does not run']);
});

test.each([
  ['its own report', { reports: [{ node: 'new', id: 'c', ageMs: Infinity, state: 'member' }] }],
  ['another server', { reports: [], moved: [{ node: 'new', id: 'c' }] }],
] as const)('a silent server whose directory has moved is missed on its new node, by %s', (_, known) => {
  const servers = { voters: ['a', 'b', 'c'], outgoing: [], learners: [] };
  const usual = { state: 'member', ageMs: 0, isCaughtUp: true, leader: 'a', servers } as const;
  const running = ['a', 'b'].map((id): ServerReport => ({ ...usual, id, node: id }));
  // The old name now belongs to a host with an empty disk.
  const reused = { node: 'c', id: null, ageMs: 0, state: 'empty' } as const;
  const { missing } = judgeGroup({ name: 'kv', ...known, reports: [...running, reused, ...known.reports] });
  expect(missing).toEqual([{ id: 'c', node: 'new', cause: 'silent' }]);
});
