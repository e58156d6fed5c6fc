// Findings about hosts that still run, but whose port is closed or whose disk hangs.
import { expect, test } from 'vitest';
import { clusterModel } from '../src/cluster/cluster-model.ts';
import { reasonAdvice } from '../src/health/advice.ts';
import { leaderPortFindings } from '../src/health/leader-ports.ts';

const names = ['n1', 'n2', 'n3'];
const reason = 'puts get no response from the leader at 10.0.0.3:7952';
const cut = { warnings: [{ role: 'dfs', code: 'leader-port', reason }] };

/** The leader is n3. */
function modelOf(statuses: Readonly<Record<string, object>>) {
  const members = names.map((name, index) => ({ name, address: `10.0.0.${index + 1}:7946`, status: 'alive' }));
  const nodes = names.map((name) => {
    const role = name === 'n3' ? 'leader' : 'follower';
    const documents = {
      'swim.members': { members },
      'node.status': { roles: ['dfs'], ...statuses[name] },
      'raft.status dfs-meta': { group: 'dfs-meta', id: name, role, leader: 'n3', term: 1, voters: names },
    };
    return { name, isSelf: name === 'n1', reach: 'ok', documents };
  });
  return clusterModel({ nodes }, 0);
}

test('a leader that its followers do not reach is named with its port and the transfer', () => {
  expect(leaderPortFindings(modelOf({ n1: cut, n2: cut }))).toMatchObject([
    {
      level: 'trouble',
      what: 'Requests through n1 and n2 do not reach n3, the leader of the file store',
      why: reason,
      commands: ['grp raft transfer --group dfs-meta'],
    },
  ]);
});

test('if another follower reaches the leader, the advice is to check the network', () => {
  const [finding] = leaderPortFindings(modelOf({ n1: cut }));
  expect(finding?.commands).toEqual(['grp doctor --peer 10.0.0.1:7946,10.0.0.3:7946']);
});

test('the finding does not need the status of Raft, which can come late', () => {
  const [finding] = leaderPortFindings({ ...modelOf({ n1: cut }), raft: [] });
  expect(finding?.what).toBe('Requests through n1 do not reach the leader of the file store');
});

test('the port of a leader that is not ready is not blamed', () => {
  const starting = { notReady: [{ role: 'dfs', code: 'starting' }] };
  expect(leaderPortFindings(modelOf({ n1: cut, n2: cut, n3: starting }))).toEqual([]);
});

test.each([
  ['failing', /^The disk hangs or fails\. On n1.*dmesg/],
  ['full', /^On n1, find what fills the disk.*du /],
])('a disk that is %s has its own advice', (state, text) => {
  const { rows } = modelOf({ n1: { disk: { state, bytes: 1e9, folder: '/data' } } });
  expect(rows.map((row) => Object.values(reasonAdvice(row, 'disk')).join(' '))[0]).toMatch(text);
});
