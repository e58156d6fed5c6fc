// Green means that each role makes progress on each node, and that the failure which it allows loses nothing.
import { judgeGroup } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { clusterModel } from '../src/cluster/cluster-model.ts';
import { findingText } from '../src/health/finding.ts';
import { reportsOn } from '../src/cluster/group-reports.ts';
import { healthOf } from '../src/health/health.ts';
import { watchPositions } from '../src/health/progress.ts';
import { spareOf } from '../src/health/services.ts';

const now = Date.parse('2026-01-02T03:10:00.000Z');
const iso = (agoSeconds: number): string => new Date(now - agoSeconds * 1_000).toISOString();

/** How a node differs from a healthy one. */
interface Change {
  readonly downSeconds?: number;
  readonly status?: object;
  readonly log?: object;
  readonly sequence?: number;
}

interface Cluster {
  readonly names?: string;
  readonly nodes?: Readonly<Record<string, Change>>;
  readonly replication?: object;
  readonly dfsReplicas?: number;
}

/** Nodes with a file store and a group, both led by a. Five seconds ago, a was at 10 in both; now all are at 12. */
function modelOf({ names: text = 'a b c', nodes: changes = {}, replication, dfsReplicas }: Cluster) {
  const names = text.split(' ');
  const members = names.map((name, index) => {
    const { downSeconds } = changes[name] ?? {};
    const state = downSeconds === undefined ? { status: 'alive' } : { status: 'down', changedAt: iso(downSeconds) };
    return { name, address: `127.0.0.1:${index + 1}`, tags: { ports: 'gms:2,raft:3,dfs:4' }, ...state };
  });
  const running = names.filter((name) => changes[name]?.downSeconds === undefined);
  const view = { id: 1, leader: 'a', members: running.map((name) => ({ id: name, name })) };
  const earlierPositions = { 'dfs-meta': { era: '1', index: 10 }, gms: { era: 'f', index: 10 } };
  const nodes = names.map((name) => {
    const { downSeconds, status, log, sequence = 12 } = changes[name] ?? {};
    if (downSeconds !== undefined) return { name, reach: 'refused', http: null };
    const indexes = { lastIndex: 12, appliedIndex: 12, durableIndex: 12, caughtUp: true };
    const role = name === 'a' ? 'leader' : 'follower';
    const own = { roles: ['swim', 'gms', 'dfs'], startedAt: iso(100), uptimeMs: 100_000, startCommand: 'start {name}' };
    const documents = {
      'swim.members': { members },
      'node.status': { ...own, earlierPositions, ...status },
      'node.settings': { dfsReplicas },
      'raft.status dfs-meta': { id: name, role, leader: 'a', term: 1, voters: names, ...indexes, ...log },
      'gms.view': { status: 'joined', founding: 'f', view, delivered: { sequence } },
      'dfs.store': { replication: { replicasMin: 3, ...replication } },
    };
    return { name, isSelf: name === 'a', reach: 'ok', documents };
  });
  return clusterModel({ nodes }, now);
}

const notReady = (role: string, code: string, reason: string, agoSeconds = 1) => ({
  status: { notReady: [{ role, code, reason, since: iso(agoSeconds) }] },
});
const deaf = notReady('gms', 'lagging', 'it receives no messages from the leader a');
const leaderless = { log: { role: 'follower', leader: null }, ...notReady('dfs', 'no-leader', 'no leader', 9) };
const starting = { status: { ...notReady('dfs', 'behind', 'it catches up').status, uptimeMs: 12_000 } };
const stuck = { log: { appliedIndex: 9 } };
const down = (downSeconds: number): Change => ({ downSeconds });
const single = { replicasMin: 1, single: 3 };
const five = 'a b c d e';

// prettier-ignore
test.each<[what: string, colour: string, cluster: Cluster, ...sentences: RegExp[]]>([
  ['nothing is wrong', 'green', {}, /^All 3 nodes work. The cluster tolerates 1 failure.$/],
  ['a follower lacks only the newest entries', 'green', { nodes: { b: { sequence: 10, log: { appliedIndex: 10 } } } }, /^All/],
  ['a replica stores nothing', 'amber', { nodes: { b: { log: { durableIndex: 9 } } } }, /^b stays behind in the file store/],
  ['a replica applies nothing', 'amber', { nodes: { c: stuck } }, /^c stays behind.*the leader a had 5 s ago/],
  ['a log commits nothing', 'red', { nodes: { a: stuck, b: stuck, c: stuck } }, /^a, b and c stay behind/],
  ['two members deliver nothing', 'amber', { nodes: { b: { sequence: 1 }, c: { sequence: 1 } } }, /^b and c stay behind in the group/],
  ['a member says that it is behind', 'amber', { nodes: { b: { ...deaf, sequence: 1 } } }, /^b is behind in the multicast group since 03:09:59/],
  ['no member works', 'red', { nodes: { a: deaf, b: deaf, c: deaf } }, /^a, b and c are behind/],
  ['a new node is not ready', 'amber', { nodes: { c: starting } }, /^c is starting.$/],
  ['files have three replicas on five nodes', 'green', { names: five }, /tolerates 2 failures/],
  ['a file has two replicas on five nodes', 'green', { names: five, replication: { replicasMin: 2 } }, /tolerates 1 failure/],
  ['a put needs all three servers', 'green', { dfsReplicas: 4 }, /tolerates 0 failures/],
  ['the store has grown from one server', 'amber', { replication: single }, /^3 file versions have only one.*\n {2}grp dfs setrep 3$/],
  ['a node still puts single replicas', 'amber', { dfsReplicas: 1, replication: single }, /without --dfs-replicas 1.*\n.*setrep 3$/],
  ['a single server has single replicas', 'green', { names: 'a', dfsReplicas: 1, replication: single }, /^The node works/],
  ['new replicas are still missing', 'amber', { replication: { replicasMin: 1, underReplicated: 3 } }, /^3 file versions with too few.*\n  grp dfs repair --status$/],
  ['one node is down', 'amber', { nodes: { c: down(5) }, replication: { replicasMin: 2 } }, /^c is down.*the next loss stops them/],
  ['it had the only replica', 'red', { nodes: { c: down(5) }, replication: { unreadable: 1 } }, /^c is down/, /^1 file version cannot be read/],
  ['the next loss takes files', 'amber', { names: five, nodes: { c: down(5) }, replication: { replicasMin: 1 } }, /files unreadable/],
  ['two nodes have crashed together', 'amber', { names: five, nodes: { b: down(19), c: down(20) } }, /^b and c are down since 03:09:40/],
  ['one has crashed later', 'amber', { names: five, nodes: { b: down(5), c: down(20) } }, /^c is down since 03:09:40/, /^b is down since 03:09:55/],
  ['the majority is lost', 'red', { nodes: { a: leaderless, b: down(9), c: down(9) } }, /^No writes.*Reads fail, too/, /^b and c are down/],
])('if %s, the cluster is %s', (_, colour, cluster, ...sentences) => {
  const findings = healthOf(modelOf(cluster));
  const texts = findings.map((one) => findingText(one, (ms) => new Date(ms).toISOString().slice(11, 19)));
  expect(texts).toEqual(sentences.map((sentence) => expect.stringMatching(sentence)));
  const [{ level, loses }] = findings as [(typeof findings)[number]];
  expect(level === 'well' ? 'green' : loses === 'service' ? 'red' : 'amber').toBe(colour);
});

test('the advice for a node teaches the doctor', () => {
  const warned = {
    status: { warnings: [{ role: 'kv', code: 'memory-limit', reason: 'almost full', since: iso(90) }] },
  };
  for (const b of [deaf, warned]) {
    expect(healthOf(modelOf({ nodes: { b } })).flatMap(({ commands = [] }) => commands)).toEqual(['grp doctor']);
  }
});

test('no stop and no tolerance relies on a replica that stays behind', () => {
  expect([spareOf(modelOf({})), spareOf(modelOf({ nodes: { b: stuck } }))]).toEqual([1, 0]);
  const { obstacleTo } = judgeGroup(reportsOn(modelOf({ nodes: { b: stuck } }), 'dfs-meta'));
  expect([obstacleTo('c')?.reason, obstacleTo('b')]).toEqual([expect.stringMatching(/b has not caught up/), undefined]);
});

test('after a shutdown, the server with the longest log says who is missed', () => {
  const knowing = (voters: string, lastIndex: number) => ({
    ...leaderless,
    log: { ...leaderless.log, voters: voters.split(' '), lastIndex },
  });
  const nodes = { a: knowing(five, 5), b: knowing('b d e', 7), c: knowing('c d e', 9), d: down(9), e: down(9) };
  const [first] = healthOf(modelOf({ names: five, nodes }));
  expect(first).toMatchObject({ why: '1 of 3 servers running', todo: 'Start one of d and e:' });
});

test('the earlier positions are at least five seconds old', async () => {
  const clock = new ManualClock();
  const { earlier, stop } = watchPositions(clock, () => ({ kv: { era: '1', index: clock.now() } }));
  await clock.advance(5_500);
  expect(earlier()).toEqual({});
  await clock.advance(15_000);
  expect(earlier()['kv']?.index).toBe(15_000);
  stop();
  expect(clock.pendingCount).toBe(0);
});

test('while a node is down during a key rotation, only a node that cannot join is blamed for its key', () => {
  const keyFindings = (status: object) => {
    const nodes = {
      a: { status: { key: 'old' } },
      b: { status: { key: 'old' } },
      c: { status },
      d: { downSeconds: 60 },
    };
    const findings = healthOf(modelOf({ names: 'a b c d', nodes }));
    return findings.map(({ what }) => what).filter((what) => what.includes('cluster key'));
  };
  expect(keyFindings({ key: 'new' })).toEqual([]);
  const outside = [{ role: 'swim', code: 'no-seed', reason: 'no seed has responded' }];
  expect(keyFindings({ key: 'new', notReady: outside })).toEqual(['c has another cluster key']);
});

// prettier-ignore
test.each([
  ['slow', 'The host of b is too slow', /^On b, find what uses the CPU:\n {2}top /],
  ['certificate', 'b needs a new certificate', /^On b, replace the files .*:\n {2}sudo systemctl reload grp$/],
  ['disk-low', 'The disk of b is almost full', /\n {2}.*df /],
  ['keys-limit', 'b is running out of room for keys', /^On b, take this way out .*:\n {2}grp doctor/],
  ['from-a-newer-release', 'b has a problem', /^On b, check the host:\n {2}grp doctor/],
  ['constructor', 'b has a problem', /^On b, check the host:\n {2}grp doctor/],
])('the warning %s is a notice with advice', (code, what, advice) => {
  const warnings = [{ role: 'node', code, reason: 'its reason', since: iso(60) }];
  const findings = healthOf(modelOf({ nodes: { b: { status: { warnings } } } }));
  expect(findings).toMatchObject([{ level: 'notice', what, why: 'its reason', since: now - 60_000 }]);
  expect(findings.map(({ todo, commands = [] }) => [todo, ...commands].join('\n  ')).join()).toMatch(advice);
});
