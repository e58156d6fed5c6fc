import { notReadyCodes } from '@grp/host/api';
import { expect, test } from 'vitest';
import { startAdvice } from '../src/health/advice.ts';
import { LastResponses, clusterModel as modelAt } from '../src/cluster/cluster-model.ts';
import { shownState, type ClusterModel, type NodeRow } from '../src/cluster/cluster-state.ts';
import { findingText } from '../src/health/finding.ts';
import { reportsOn } from '../src/cluster/group-reports.ts';
import { healthOf } from '../src/health/health.ts';
import { reasonRules } from '../src/health/reason-findings.ts';
import { problemsFirst, summarize } from '../src/health/summary.ts';
import { judgementOf, servicesOf } from '../src/health/services.ts';

const now = Date.parse('2026-01-02T03:10:00.000Z');
const clusterModel = (document: unknown): ClusterModel => modelAt(document, now);
const texts = (model: ClusterModel) => healthOf(model).map((one) => findingText(one, timeText));
const timeText = (ms: number) => new Date(ms).toISOString().slice(11, 19);

const names = ['n1', 'n2', 'n10'];

function members(change: Readonly<Record<string, string>> = {}) {
  return {
    members: names.map((name, index) => ({
      id: `${name}#1`,
      name,
      address: `127.0.0.1:${index + 1}`,
      incarnation: 7,
      rttMs: 1.5,
      status: change[name] ?? 'alive',
      tags: { ports: 'gms:2,raft:5,http:9' },
    })),
  };
}

function node(name: string, more: object = {}, documents: object = {}) {
  return {
    name,
    isSelf: name === 'n1',
    http: 'http://127.0.0.1:7953',
    reach: 'ok',
    documents: { 'swim.members': members(), 'node.status': { roles: ['swim', 'gms'], ready: true }, ...documents },
    ...more,
  };
}

test('every member is a row, in the order of its number, with what it reports about itself', () => {
  const model = clusterModel({ nodes: [node('n10'), node('n2'), node('n1')] });
  expect(model.rows.map(({ name, state, isSelf }) => [name, state, isSelf])).toEqual([
    ['n1', 'alive', true],
    ['n2', 'alive', false],
    ['n10', 'alive', false],
  ]);
  expect(model.rows[0]).toMatchObject({ roles: ['swim', 'gms'], rttMs: 1.5, reach: 'ok' });
  expect(texts(model)).toEqual(['All 3 nodes work.']);
});

/** The documents of the leader n1 of a group in which all three nodes vote. */
function leading(group: string, documents: object = {}, voters = names) {
  const status = { group, id: 'n1', role: 'leader', leader: 'n1', term: 1, voters };
  return node(
    'n1',
    {},
    { [`raft.status ${group}`]: status, 'node.status': { roles: ['dfs'], startCommand: 'start {name}' }, ...documents },
  );
}

test('a node that reports nothing is unknown, not ready', () => {
  const model = clusterModel({ nodes: [node('n1'), node('n10'), { name: 'n2', reach: 'unseen', http: null }] });
  expect(model.rows.map(shownState)).toEqual(['alive', 'unknown', 'alive']);
  expect(texts(model)[0]).toMatch(/^n2 is in an unknown state/);
});

test('a voter that was stopped is a problem, and so is one that the membership no longer lists', () => {
  const ended = { name: 'n2', reach: 'refused', http: null };
  const seen = (list: object) =>
    texts(
      clusterModel({
        nodes: [leading('kv', { 'swim.members': list }), ended, node('n10', {}, { 'swim.members': list })],
      }),
    );
  const advice = 'Writes continue, but the next loss stops them. Start n2:\n  start n2';
  expect(seen(members({ n2: 'left' }))).toEqual([`n2 is stopped. ${advice}`]);
  expect(seen({ members: members().members.filter(({ name }) => name !== 'n2') })).toEqual([`n2 is down. ${advice}`]);
});

test('the old server of a node with a new disk is a problem, and the command has the token file', () => {
  const renewed = node('n2', {}, { 'raft.status kv': { group: 'kv', id: 'n2.0badd15c', term: 1, leader: 'n1' } });
  const settings = { 'node.settings': { tokenFile: '/etc/my grp/token' } };
  expect(texts(clusterModel({ nodes: [leading('kv', settings), renewed, node('n10')] }))).toEqual([
    expect.stringMatching(
      /^n2 has a new disk.*\n {2}grp raft remove n2 --group kv --token-file '\/etc\/my grp\/token'$/,
    ),
  ]);
});

test('writes do not "continue" while too few file servers can store a file', () => {
  const full = { roles: ['dfs'], notReady: [{ role: 'disk', code: 'disk', reason: 'it is full' }] };
  const first = leading('dfs-meta', { 'node.settings': { keyFile: '/key' }, 'swim.members': members({ n2: 'down' }) });
  const nodes = [first, { name: 'n2', reach: 'silent' }, node('n10', {}, { 'node.status': full })];
  const all = texts(clusterModel({ nodes })).join('\n');
  expect(all).not.toContain('Writes continue');
  expect(all).toContain('Files cannot be stored: they need 2 file servers with free space, and 1 of them runs.');
  expect(all).toContain('grp doctor --peer 127.0.0.1:2 --key-file /key');
});

test('a member that nobody could ask is still a row, with the roles that it announces', () => {
  const model = clusterModel({ nodes: [node('n1')] });
  expect(model.rows.map(({ name, reach }) => [name, reach])).toEqual([
    ['n1', 'ok'],
    ['n2', 'skipped'],
    ['n10', 'skipped'],
  ]);
  expect(model.rows[1]?.roles).toEqual(['swim', 'gms', 'raft']);
});

test('a node that does not respond is reported before the membership has judged, and then as down', () => {
  const silent = clusterModel({ nodes: [node('n1'), { ...node('n2', { reach: 'refused' }), documents: {} }] });
  expect(texts(silent)[0]).toBe(
    'n2 does not respond. The other nodes decide within seconds whether it is down. Check the network:\n  grp doctor --peer 127.0.0.1:2',
  );
  const judged = (startCommand?: string) =>
    clusterModel({
      nodes: [
        node('n1', {}, { 'swim.members': members({ n2: 'down' }), 'node.status': { startCommand } }),
        { ...node('n2', { reach: 'refused' }), documents: {} },
      ],
    });
  expect(texts(judged())[0]).toBe(
    'n2 is down. Start n2 with the usual command. To see whether the host responds:\n  grp doctor --peer 127.0.0.1:2',
  );
  expect(texts(judged('sudo systemctl restart grp.service'))[0]).toBe(
    'n2 is down. Start n2; there, run:\n  sudo systemctl restart grp.service',
  );
  expect(texts(judged('kubectl delete pod {name}'))[0]).toBe('n2 is down. Start n2:\n  kubectl delete pod n2');
});

/** Five nodes as n1 sees them, of which some are down; `reach` is the outcome of asking them. */
function fiveNodes(down: readonly string[], reach: string) {
  const all = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const list = all.map((name) => ({ name, status: down.includes(name) ? 'down' : 'alive' }));
  return clusterModel({
    nodes: all.map((name) => ({
      name,
      isSelf: name === 'n1',
      http: 'http://10.0.0.1:7953',
      reach: down.includes(name) ? reach : 'ok',
      documents: name === 'n1' ? { 'node.status': {}, 'swim.members': { members: list } } : {},
    })),
  });
}

test.each([
  [['n3', 'n4', 'n5'], 'silent', 'n3, n4 and n5 are down or cut off: this side sees 2 of 5 nodes.'],
  [['n3', 'n4', 'n5'], 'refused', 'n3, n4 and n5 are down. Start'],
  [
    ['n4', 'n5'],
    'ok',
    'The network to n4 and n5 is cut: this side sees 3 of 5 nodes, and n4 and n5 still respond over TCP.',
  ],
  [['n4'], 'silent', 'n4 is down or cut off: this side sees 4 of 5 nodes.'],
])('down are %j, and their reach is %s: the page says no more than n1 can know', (down, reach, sentence) => {
  const [first, ...others] = texts(fiveNodes(down, reach));
  expect([first?.slice(0, sentence.length), others]).toEqual([sentence, []]);
});

test('of 50 nodes, those that are down stand on top, then a paused one, then one with faults', () => {
  const all = Array.from({ length: 50 }, (_, index) => `n${index + 1}`);
  const list = all.map((name) => ({ name, status: ['n17', 'n42'].includes(name) ? 'down' : 'alive' }));
  const { rows } = clusterModel({
    nodes: all.map((name) => ({
      name,
      isSelf: name === 'n1',
      reach: name === 'n30' ? 'silent' : 'ok',
      documents: {
        ...(name === 'n1' && { 'swim.members': { members: list } }),
        ...(name === 'n50' && { 'node.status': { faults: { loss: 0.1 } } }),
      },
    })),
  });
  const order = problemsFirst(rows).map(({ name }) => name);
  expect(order.slice(0, 6)).toEqual(['n17', 'n42', 'n30', 'n50', 'n1', 'n2']);
  expect(order).toHaveLength(50);
});

const startedAt = '2026-01-02T03:00:00.000Z';

/** A node that has run for 10 minutes, or for another time, and has a reason not to be ready. */
function unready(
  name: string,
  role: string,
  code: string,
  { reason = `why ${code}`, since = 1, uptimeMs = 600_000 } = {},
) {
  const at = new Date(Date.parse(startedAt) + since).toISOString();
  const status = { startedAt, uptimeMs, ready: false, notReady: [{ role, code, reason, since: at }] };
  return node(name, {}, { 'node.status': status });
}

test('a node names the command that helps', () => {
  const command = 'grp node set-aside --data-dir d --group kv';
  const notReady = [{ role: 'kv', code: 'other-group', since: startedAt, reason: 'it has another group', command }];
  const n2 = node('n2', {}, { 'node.status': { startedAt, uptimeMs: 600_000, ready: false, notReady } });
  expect(healthOf(clusterModel({ nodes: [node('n1'), n2, node('n10')] }))[0]).toMatchObject({
    why: expect.stringMatching(/has another group\.?$/),
    commands: ['grp node set-aside --data-dir d --group kv'],
  });
});

test('the console has a rule for every reason of /readyz', () => {
  expect(Object.keys(reasonRules).toSorted()).toEqual([...notReadyCodes].toSorted());
});

test.each([...notReadyCodes, 'of a later version'])(
  'a node that is not ready for the reason "%s" is a problem in the headline and in its row',
  (code) => {
    const model = clusterModel({ nodes: [node('n1'), unready('n2', 'chat', code), unready('n10', 'chat', code)] });
    const [finding] = healthOf(model);
    expect(finding?.level).not.toBe('well');
    expect(texts(model)[0]).toMatch(new RegExp(`^n2 and n10 .* since 03:00:00: why ${code}\\. .*:\n  \\w`));
    const [first] = problemsFirst(model.rows);
    expect(first).toMatchObject({ name: 'n2', notReady: [{ role: 'chat', words: `why ${code}` }] });
    expect(shownState(first as NodeRow)).toBe('unready');
  },
);

test('a start is only a notice, an election gets some seconds, and a full disk does not', () => {
  const all = (one: object) => healthOf(clusterModel({ nodes: [node('n1'), one, node('n10')] }));
  expect(all(unready('n2', 'chat', 'starting', { uptimeMs: 14_000 }))).toEqual([
    { level: 'notice', what: 'n2 is starting', nodes: ['n2'] },
  ]);
  expect(all(unready('n2', 'chat', 'starting', { uptimeMs: 15_000 }))[0]?.level).toBe('notice');
  expect(all(unready('n2', 'gms', 'group', { since: 598_000 }))[0]?.level).toBe('well');
  expect(all(unready('n2', 'disk', 'disk', { uptimeMs: 10 }))[0]).toMatchObject({
    level: 'trouble',
    what: 'n2 is unable to store data',
  });
});

/** Servers of one log: those in `running` respond, and name this leader. Without swim, as after `--role raft`. */
function logServers(running: readonly string[], leader: string | null, { reach = 'refused', since = 1 } = {}) {
  const voters = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const servers = voters.map((id) => ({ id, answeredAt: '2026-01-02T03:04:07.000Z' }));
  const status = { group: 'raft', role: 'follower', term: 2, leader, voters, servers };
  const reasons = leader === null ? unready('n1', 'raft', 'no-leader', { since }) : node('n1');
  return clusterModel({
    nodes: voters.map((name) => ({
      name,
      isSelf: name === 'n1',
      http: 'http://127.0.0.1:1',
      reach: running.includes(name) ? 'ok' : reach,
      documents: running.includes(name)
        ? { 'node.status': reasons.documents['node.status'], 'raft.status raft': status }
        : {},
    })),
  });
}

test('a lost majority comes first: since when, how many are there, and what to do', () => {
  const first = texts(logServers(['n1', 'n2'], null))[0];
  expect(first).toMatch(
    /^No writes to the log raft since 03:00:00: 2 of 5 servers running\. Reads fail, too.* Start one of n3, n4 and n5/,
  );
  expect(texts(logServers(['n1', 'n2'], null))[1]).toMatch(/^n3, n4 and n5 are down since 03:04:07\./);
  expect(texts(logServers(['n1'], null))[0]).toContain('Start 2 of n2, n3, n4 and n5');
});

test('a voter whose disk was emptied does not count, and starting it does not help', () => {
  const voters = ['n1', 'n2', 'n10'];
  const log = (id: string) => ({ 'raft.status raft': { group: 'raft', id, role: 'follower', term: 2, voters } });
  const refused = { ...node('n10', { reach: 'refused' }), documents: {} };
  const nodes = [node('n1', {}, log('n1')), node('n2', {}, log('n2.0123abcd')), refused];
  expect(texts(clusterModel({ nodes }))[0]).toMatch(
    /^No writes to the log raft: 1 of 3 servers running\..* Start n10 /,
  );
});

test('an election is no outage while a majority runs, unless it lasts', () => {
  const brief = logServers(['n1', 'n2', 'n3'], null, { since: 599_000 });
  expect(texts(brief)).toContain('A new leader is being elected for the log raft.');
  expect(texts(logServers(['n1', 'n2', 'n3'], null))[0]).toContain('A majority runs, but elects no leader.');
});

test('without swim, a dead server is a problem, with the time of its last response and how many more may fail', () => {
  const { rows } = logServers(['n1', 'n2', 'n4', 'n5'], 'n2');
  expect(rows[2]).toMatchObject({ name: 'n3', state: 'down', roles: [] });
  const down = (running: readonly string[]) => texts(logServers(running, 'n2'))[0];
  expect(down(['n1', 'n2', 'n4', 'n5'])).toMatch(
    /^n3 is down since 03:04:07\. Writes continue\. The cluster tolerates 1 more failure\./,
  );
  expect(down(['n1', 'n2', 'n4'])).toContain('Writes continue, but the next loss stops them.');
  expect(servicesOf(logServers(['n1', 'n2', 'n4'], 'n2'))).toMatchObject([{ running: 3, servers: 5, spare: 0 }]);
});

test('servers that are cut off from a leader are named, with the leader', () => {
  const voters = ['n1', 'n2', 'n10'];
  const log = (role: string, leader: string | null) => ({
    'raft.status raft': { group: 'raft', role, term: 2, leader, voters },
  });
  const cutOff = unready('n1', 'raft', 'no-leader');
  const model = clusterModel({
    nodes: [
      { ...cutOff, documents: { ...cutOff.documents, ...log('pre-candidate', null) } },
      node('n2', {}, log('leader', 'n2')),
      node('n10', {}, log('follower', 'n2')),
    ],
  });
  expect(texts(model)[0]).toMatch(/^n1 cannot write to the log raft since .* does not reach the leader n2\. Check/);
});

test('one slow response changes nothing; three seconds of silence do', () => {
  const responses = new LastResponses();
  const status = { 'node.status': { roles: ['raft'], version: '1.0.0' } };
  const observe = (reach: string, now: number) =>
    responses.take(
      {
        nodes: [
          { name: 'n1', isSelf: true, reach: 'ok', documents: status },
          { name: 'n2', http: 'http://127.0.0.1:1', reach, documents: reach === 'ok' ? status : {} },
        ],
      },
      now,
    );
  const seen = ({ rows }: ClusterModel) => [rows[1]?.state, rows[1]?.changedAt];
  expect(texts(observe('silent', 1_000))).toEqual(['n2 has not responded yet.']);
  expect(seen(observe('ok', 2_000))).toEqual(['alive', undefined]);
  const slow = observe('silent', 4_900);
  expect([...seen(slow), slow.rows[1]?.roles]).toEqual(['alive', undefined, ['raft']]);
  expect(healthOf(slow)[0]?.level).toBe('well');
  expect(seen(observe('silent', 5_000))).toEqual(['down', 2_000]);
  observe('ok', 6_000);
  expect(seen(observe('refused', 6_100))).toEqual(['down', 6_000]);
});

test('a member that has not responded yet does not count as working', () => {
  const late = { ...node('n2', { reach: 'silent' }), documents: {} };
  const model = new LastResponses().take({ nodes: [node('n1'), late, node('n10')] }, now);
  expect(texts(model)).toEqual(['n2 has not responded yet.']);
});

test('a problem with which a node still works is a notice, unless it is over in a moment', () => {
  const warned = (code: string, since: number) => {
    const at = new Date(Date.parse(startedAt) + since).toISOString();
    const warnings = [{ role: 'disk', code, reason: 'the reason', since: at }];
    return clusterModel({ nodes: [node('n1', {}, { 'node.status': { startedAt, uptimeMs: 600_000, warnings } })] });
  };
  expect(texts(warned('disk-low', 1))[0]).toMatch(/^The disk of n1 is almost full since 03:00:00: the reason\./);
  expect(texts(warned('certificate', 1))[0]).toMatch(/^n1 needs a new certificate since .* On n1, replace the files/);
  expect(texts(warned('messages-limit', 1))[0]).toMatch(/^n1 is running out of room for messages since .*: the reason/);
  expect(texts(warned('of a later version', 1))[0]).toMatch(/^n1 has a problem since/);
});

test('a store near its limit is reported at once, but not a heap', () => {
  const warnings = [
    { role: 'node', code: 'heap-limit', reason: 'the reason' },
    { role: 'dfs', code: 'quota-limit', reason: 'the reason' },
  ];
  expect(texts(withThird({ uptimeMs: 10, warnings }, ['kv', 'chat']))).toEqual([
    expect.stringMatching(/^n10 is running out of room for quota/),
  ]);
});

test('a node that does not tell its status is alive, and what to do is said', () => {
  const row = { ...node('n2', { reach: 'unseen', http: null }), documents: {} };
  const [finding] = healthOf(clusterModel({ nodes: [node('n1'), row] }));
  expect(finding).toMatchObject({ level: 'notice', todo: expect.stringContaining('--key-file') });
});

test('lists that differ are reported with both sides', () => {
  const model = clusterModel({ nodes: [node('n1'), node('n2', {}, { 'swim.members': members({ n10: 'suspect' }) })] });
  expect(healthOf(model)[0]?.what).toBe('The nodes disagree: for n1, n10 is alive, and for n2, it is suspect');
});

test('the leader of a raft group is whoever says so in the newest term', () => {
  const raft = (role: string, term: number, leader: string) => ({
    'raft.status raft': {
      group: 'raft',
      role,
      term,
      leader,
      voters: ['n1', 'n2'],
      firstIndex: 1,
      lastIndex: 5,
      commitIndex: 4,
    },
  });
  const model = clusterModel({
    nodes: [node('n1', {}, raft('leader', 2, 'n1')), node('n2', {}, raft('leader', 3, 'n2'))],
  });
  expect(model.raft).toMatchObject([{ name: 'raft', term: 3, leader: 'n2', voters: ['n1', 'n2'] }]);
  // The HTTP of the leader may be closed for others.
  const hidden = clusterModel({ nodes: [node('n1', {}, raft('follower', 4, 'n2.0123abcd'))] });
  expect(hidden.raft).toMatchObject([{ term: 4, leader: 'n2' }]);
});

test('two members that have delivered equally much and differ are trouble', () => {
  const view = (orderHash: string) => ({
    'gms.view': {
      group: 'g',
      self: 'x',
      status: 'joined',
      view: { id: 1, leader: 'n1#1', members: [] },
      delivered: { sequence: 5, orderHash },
    },
  });
  const model = clusterModel({ nodes: [node('n1', {}, view('a')), node('n2', {}, view('b'))] });
  expect(healthOf(model)).toContainEqual(
    expect.objectContaining({
      level: 'trouble',
      what: 'Members of the multicast group have different messages up to number 5',
    }),
  );
});

test('files that lack copies are reported', () => {
  const repair = { idle: false, files: 1, lost: 1, underReplicated: 2, copying: 1, copiesDone: 4 };
  const model = clusterModel({ nodes: [node('n1', {}, { 'dfs.repair': repair })] });
  expect(healthOf(model).map(({ what }) => what)).toEqual([
    '1 file version cannot be read until a server comes back',
    '1 file version with too few replicas',
  ]);
});

test('content that no running server has is said to be gone', () => {
  const repair = { idle: false, files: 3, lost: 1, underReplicated: 1, gone: [{ name: 'a', version: 4 }] };
  const model = clusterModel({ nodes: [node('n1', {}, { 'dfs.repair': repair })] });
  expect(healthOf(model)).toMatchObject([
    { what: 'The content of 1 file version is gone', todo: expect.stringContaining('backup') },
  ]);
});

const hostile: readonly unknown[] = [
  undefined,
  null,
  [],
  'text',
  { nodes: 7 },
  { nodes: [null, 1, [], { name: 5, documents: 'x' }] },
  {
    nodes: [
      { name: 'n1', isSelf: true, documents: { 'swim.members': { members: [{ name: {}, status: [], tags: 3 }] } } },
    ],
  },
  {
    nodes: [
      {
        name: 'a',
        http: 'javascript:alert(1)',
        documents: { 'gms.workers': { colour: 'url(x)' }, 'gms.view': { status: 'joined' } },
      },
    ],
  },
];

test.each(hostile)('nonsense is read without a throw: %j', (document) => {
  const model = clusterModel(document);
  expect(healthOf(model).length).toBeGreaterThan(0);
  for (const row of model.rows) {
    expect(row.http).toBeUndefined();
  }
});

test('a job that fails is in the headline, with its error, its host and the command that shows more', () => {
  const run = { number: 3, host: 'n2', startedAt: 1_000, endedAt: 3_500, result: 'failed', error: 'exit code 3' };
  const well = { name: 'cleanup', cron: 'every 10 minutes', timeZone: 'UTC', isRunning: false };
  const failing = { ...well, name: 'invoices', next: 9_000, run, failingSince: 3_500 };
  const seen = (http: string) =>
    clusterModel({ nodes: [node('n1', { http }, { 'job.ls': { jobs: [well, failing] } }), node('n2'), node('n10')] });
  const model = seen('http://127.0.0.1:7953');
  expect(model.jobs[1]).toMatchObject({ name: 'invoices', result: 'failed', last: { host: 'n2', tookMs: 2_500 } });
  expect(texts(model)).toEqual([
    'The job invoices fails since 00:00:03: exit code 3 on n2. See its output:\n  grp job runs invoices',
  ]);
  expect(healthOf(seen('http://127.0.0.1:8007'))[0]?.commands).toEqual(['grp job runs invoices --node 127.0.0.1:8007']);
});

test('a service reports who leads, who votes, who only learns, and who is cut off or down', () => {
  const voters = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const server = (name: string, leader: string | null) => {
    const status = { id: name, role: name === leader ? 'leader' : 'follower', term: 2, leader, voters };
    return { name, reach: 'ok', documents: { 'raft.status kv': status } };
  };
  const gone = [
    { name: 'n4', reach: 'refused' },
    { name: 'n5', reach: 'silent' },
  ];
  const notReady = [{ role: 'kv', code: 'no-leader', since: new Date(0).toISOString() }];
  const status = { startedAt: new Date(0).toISOString(), process: { wallMs: 600_000 }, notReady };
  const cut = { ...server('n3', null), documents: { ...server('n3', null).documents, 'node.status': status } };
  const nodes = [server('n1', 'n1'), server('n2', 'n1'), cut, ...gone, server('n6', 'n1')];
  expect(servicesOf(clusterModel({ nodes }))[0]?.seats?.map((seat) => Object.values(seat).join(' '))).toEqual([
    'n1 leader works',
    'n2 voter works',
    'n3 voter cut',
    'n4 voter down',
    'n5 voter away',
    'n6 learner works',
  ]);
});

test.each([
  ['before anybody has noticed', ['n5', 'n5', 'n5', 'n5'], undefined, 'waits waits waits waits down'],
  ['once some have noticed', ['n5', null, 'n5', null], undefined, 'waits waits waits waits down'],
  ['if only a follower names the next', ['n5', 'n1', 'n5', 'n5'], 'n1', 'works works waits waits down'],
  ['before all know the next', ['n1', 'n5', 'n1', null], 'n1', 'works waits works waits down'],
])('after the death of the leader, %s, nobody is cut off', (_when, followed, leader, states) => {
  const voters = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const nodes = followed.map((one, index) => {
    const id = voters[index];
    const status = { id, role: id === one ? 'leader' : 'follower', term: one === 'n1' ? 3 : 2, leader: one, voters };
    return { name: id, reach: 'ok', documents: { 'raft.status kv': status } };
  });
  const [service] = servicesOf(clusterModel({ nodes: [...nodes, { name: 'n5', reach: 'refused' }] }));
  expect(service).toMatchObject({ leader, running: 4 });
  expect(service?.seats?.map(({ state }) => state).join(' ')).toBe(states);
});

test('without a leader of the store, a job cannot run, however its last run ended', () => {
  const jobs = (leader: string | null) => {
    const documents = {
      'raft.status kv': { term: 2, leader, voters: names },
      'job.ls': { jobs: [{ run: { result: 'ok' } }] },
    };
    return summarize(clusterModel({ nodes: [node('n1', {}, documents)] })).jobs;
  };
  expect([...jobs('n2'), ...jobs(null)].map(({ isBlocked }) => isBlocked)).toEqual([undefined, true]);
});

test('the node that is asked does not look well while it cannot write, or does not know', () => {
  const notReady = [{ role: 'kv', code: 'starting', reason: 'it reads its log' }];
  const starting = node('n1', {}, { 'node.status': { roles: ['kv'], uptimeMs: 2_000, notReady } });
  expect(texts(clusterModel({ nodes: [starting, node('n2'), node('n10')] }))).toEqual([
    'n1 cannot write to the key-value store yet: it reads its log.',
  ]);
  expect(texts(clusterModel({ nodes: [{ ...starting, documents: {} }] }))).toEqual([
    'It is not known whether n1 can write: it is too busy to tell.',
  ]);
});

test('a leader that has stepped down does not lead, although its followers still name it', () => {
  const reportedBy = (name: string, leader: string | null) =>
    node(name, {}, { 'raft.status kv': { role: 'follower', term: 2, leader, voters: names } });
  expect(clusterModel({ nodes: [reportedBy('n1', 'n2'), reportedBy('n2', null)] }).raft[0]?.leader).toBeUndefined();
});

/** Three nodes with the store and the chat, of which n10 reports this about itself. */
function withThird(status: object, groups: readonly string[]) {
  const logs = (id: string, some: readonly string[]) =>
    Object.fromEntries(some.map((group) => [`raft.status ${group}`, { id, term: 1, leader: 'n1', voters: names }]));
  const usual = { 'node.status': { version: '1.0.0', roles: ['kv', 'chat'] } };
  const own = { 'node.status': { ...usual['node.status'], ...status }, ...logs('n10', groups) };
  const others = ['n1', 'n2'].map((name) => node(name, {}, { ...usual, ...logs(name, ['kv', 'chat']) }));
  return clusterModel({ nodes: [...others, node('n10', {}, own)] });
}

test('the tolerance of a role counts only the nodes that have it', () => {
  const model = withThird({ roles: ['kv'] }, ['kv']);
  expect(servicesOf(model).map(({ name, spare }) => `${name} ${spare}`)).toEqual([
    'the chat 0',
    'the key-value store 1',
  ]);
  expect(texts(model)).toEqual([expect.stringMatching(/^n10 runs without the role chat.* the next loss stops them/)]);
});

test('a full disk is no voter to rely on', () => {
  const model = withThird({ notReady: [{ role: 'disk', code: 'disk', reason: 'it is full' }] }, ['kv', 'chat']);
  expect(texts(model)).toEqual([expect.stringMatching(/^n10 is unable to store data.* the next loss stops them/)]);
});

test('a retirement is shown at once, with what it waits for', () => {
  const warnings = [{ role: 'node', code: 'retiring', reason: 'it is retiring: kv: start one' }];
  expect(texts(withThird({ uptimeMs: 10, warnings }, ['kv', 'chat']))).toEqual([
    expect.stringMatching(/^n10 is to be removed: it is retiring: kv: start one\..*\n {2}grp node retire --cancel$/),
  ]);
});

test('faults on purpose are ended with a command of grp', () => {
  expect(texts(withThird({ faults: { loss: 0.1 } }, ['kv', 'chat'])).at(-1)).toMatch(
    /network faults on n10.*\n {2}grp node faults --clear --node 127\.0\.0\.1:7953$/,
  );
});

test('a node that has retired is to be stopped', () => {
  const warnings = [{ role: 'node', code: 'retiring', reason: 'it has retired' }];
  expect(texts(withThird({ warnings }, ['kv', 'chat']))[0]).toContain('it has retired. Stop n10. To keep it after all');
});

test('a replica that differs is reported at once, and no stop relies on it', () => {
  const notReady = [{ role: 'kv', code: 'differs', reason: 'it differs' }];
  const model = withThird({ uptimeMs: 10, notReady }, ['kv', 'chat']);
  expect(texts(model)[0]).toMatch(/^n10 is different/);
  expect(judgementOf(model, 'kv').weaknesses).toContainEqual({ id: 'n10', node: 'n10', cause: 'differs' });
});

test('for a node without a known address, no command is offered that asks another one', () => {
  const { rows } = clusterModel({ nodes: [node('n1'), { name: 'n7', reach: 'refused' }] });
  const away = rows.filter(({ name }) => name === 'n7');
  expect(startAdvice(rows, away)).toEqual({ todo: 'Start n7 with the usual command.' });
});

test('a group names the nodes with its role that do not run', () => {
  const model = clusterModel({ nodes: [node('n1', {}, { 'swim.members': members({ n2: 'down' }) }), node('n10')] });
  expect(['raft', 'kv'].map((group) => reportsOn(model, group).awayNodes)).toEqual([['n2'], []]);
});

test.each([
  ['forward', -3_600_000, -10_000, 'unready'],
  ['forward', -3_600_000, -1_000, 'alive'],
  ['back', 3_600_000, 3_590_000, 'unready'],
  ['back', 3_600_000, -1_000, 'alive'],
])('after the clock was set %s (start at %i), a problem from %i makes a node %s', (_, start, since, expected) => {
  const iso = (ms: number): string => new Date(now + ms).toISOString();
  const notReady = [{ role: 'queue', code: 'broken', since: iso(since) }];
  const status = { startedAt: iso(start - 60_000), uptimeMs: 60_000, process: { wallMs: now }, notReady };
  expect(clusterModel({ nodes: [node('n1', {}, { 'node.status': status })] }).rows.map(shownState)[0]).toBe(expected);
});

test('nodes that were not asked are not said to work', () => {
  expect(texts(clusterModel({ nodes: [node('n1'), node('n2')] }))).toEqual([expect.stringMatching(/^Only 2 of 3/)]);
});

test('multicast groups with different names are different services, whose messages are not compared', () => {
  const nodes = names.map((name) => {
    const view = { id: 1, leader: name, members: [{ id: name, name }] };
    const delivered = { sequence: 1, orderHash: name };
    return node(name, {}, { 'gms.view': { status: 'joined', group: `of-${name}`, view, delivered } });
  });
  const model = clusterModel({ nodes });
  expect(healthOf(model)).toMatchObject([{ level: 'well' }]);
  expect(servicesOf(model).map(({ name }) => name)).toEqual(names.map((name) => `the group of-${name}`));
});

test.each([
  ['none', 3, 2],
  ['none', 2, 1],
  ['none', 1, 0],
  ['majority', 3, 1],
  ['majority', 2, 0],
  [undefined, 2, 0],
])('with the quorum %s, a group of %i members tolerates %i failures', (quorum, size, spare) => {
  const inView = names.slice(0, size);
  const view = { id: 1, leader: 'n1', members: inView.map((name) => ({ id: name, name })) };
  const nodes = inView.map((name) => node(name, {}, { 'gms.view': { status: 'joined', quorum, view } }));
  expect(servicesOf(clusterModel({ nodes }))).toMatchObject([{ spare }]);
});

test('a silent node does not respond since its last response, not since it joined', () => {
  const joined = members().members.map((member) => ({ ...member, changedAt: '2026-01-02T01:00:00.000Z' }));
  const silent = { name: 'n2', reach: 'silent', silentSince: now - 4_000 };
  const model = clusterModel({ nodes: [node('n1', {}, { 'swim.members': { members: joined } }), node('n10'), silent] });
  expect(texts(model)[0]).toMatch(/^n2 does not respond since 03:09:56/);
  expect(summarize(model).nodes[0]).toMatchObject({ name: 'n2', since: now - 4_000 });
});

test('a node that others have joined before its seeds responded is not said to be outside the cluster', () => {
  const status = { notReady: [{ role: 'swim', code: 'no-seed', reason: 'no seed has responded yet' }] };
  const nodes = [node('n1', {}, { 'node.status': status }), node('n2'), node('n10')];
  expect(texts(clusterModel({ nodes }))[0]).toMatch(/^n1 is not ready yet \(swim\)/);
  const alone = node('n1', {}, { 'node.status': status, 'swim.members': { members: members().members.slice(0, 1) } });
  expect(texts(clusterModel({ nodes: [alone] }))[0]).toMatch(/^n1 is outside the cluster/);
});

test('a voter that was restarted with a wrong key is not called stopped, and no check is offered as its restart', () => {
  const [own, lost] = [{ roles: ['kv'], key: 'aa' }, [{ role: 'swim', code: 'no-seed', reason: 'no seed' }]];
  const nodes = [
    leading('kv', { 'node.status': own, 'swim.members': members({ n2: 'left' }) }),
    node('n10', {}, { 'node.status': own }),
    node('n2', {}, { 'node.status': { key: 'bb', notReady: lost } }),
  ];
  const found = texts(clusterModel({ nodes }));
  expect(found[0]).toMatch(/^n2 has another cluster key.* and restart there\.$/);
  expect(found.join()).not.toContain('is stopped');
});

test.each([
  [10_000, false],
  [20_000, true],
])('a member that lacks messages %i ms after its start stays behind: %s', (uptimeMs, isReported) => {
  const view = { id: 1, leader: 'n1', members: names.map((name) => ({ id: name, name })) };
  const at = (sequence: number) => ({ status: 'joined', founding: 'f', view, delivered: { sequence } });
  const nodes = [
    node('n1', {}, { 'gms.view': at(9), 'node.status': { earlierPositions: { gms: { era: 'f', index: 9 } } } }),
    node('n2', {}, { 'gms.view': at(1), 'node.status': { uptimeMs } }),
  ];
  expect(texts(clusterModel({ nodes })).join().includes('n2 stays behind')).toBe(isReported);
});

test.each([
  ['0.10.0', 'notice'],
  ['0.9.0', 'trouble'],
])('beside nodes of 0.11.0, a node of %s is reported with the level %s', (old, level) => {
  const running = (name: string, version: string) =>
    node(name, {}, { 'node.status': { startedAt, uptimeMs: 600_000, ready: true, version } });
  const nodes = [running('n1', '0.11.0'), running('n2', old), running('n10', '0.11.0')];
  expect(healthOf(clusterModel({ nodes }))).toContainEqual(
    expect.objectContaining({ level, what: `n2 runs the old version ${old}` }),
  );
});
