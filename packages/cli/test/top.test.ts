import { LastResponses, summarize } from '@grp/node/api';
import { describe, expect, test } from 'vitest';
import { coloursFor } from '../src/frame/output.ts';
import { type TopNode, type TopSample, withLateReports } from '../src/commands/top/sample.ts';
import { cutToScreen, changesBetween, ratesOf, shortTime, topText } from '../src/commands/top/screen.ts';

const colours = coloursFor({ isTTY: false }, true);

function node(name: string, over: Partial<TopNode> = {}): TopNode {
  return {
    name,
    state: 'running',
    ready: true,
    http: 'http://127.0.0.1:7953',
    roles: ['swim', 'gms', 'raft'],
    uptimeMs: 201_000,
    members: { alive: 5, suspect: 0, down: 0 },
    group: { name: 'default', status: 'joined', view: 7, leads: false, size: 5, delivered: 123_456 },
    raft: [{ group: 'raft', role: 'follower', term: 3, leader: 'n1', commitIndex: 12_345, appliedIndex: 12_345 }],
    traffic: { since: '2026-01-01T00:00:00.000Z', bytesIn: 100_000, bytesOut: 50_000 },
    ...over,
  };
}

function sample(second: number, ...nodes: readonly TopNode[]): TopSample {
  const at = `2026-01-01T00:01:${String(second).padStart(2, '0')}.000Z`;
  return { schema: 'grp.top.sample/1', at, nodes };
}

const silent = { ready: false, uptimeMs: null, members: null, group: null, raft: [], traffic: null };

test('a cluster with every role fits into 80 columns', () => {
  const leads = { name: 'default', status: 'joined', view: 12, leads: true, size: 5, delivered: 1_234_567 } as const;
  const now = sample(
    40,
    node('n1', { group: leads, members: { alive: 3, suspect: 1, down: 1 } }),
    node('n2', {
      raft: [{ group: 'raft', role: 'leader', term: 14, leader: 'n2', commitIndex: 9, appliedIndex: 98_765 }],
    }),
    node('n3', { ...silent, state: 'killed' }),
  );
  const text = topText(now, { colours, width: 80, log: ['00:01:39  n3: running, now killed'] });
  for (const line of text.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
  expect(text).toContain('3 nodes, 2 running, 2 ready');
  expect(text).toMatch(/n1 +running +3 1\? 1x +12\/5 leads +1234567 /);
  expect(text).toMatch(/leader t14/);
  expect(text).toMatch(/n3 +killed +- +- +- +- /);
  expect(topText(now, { colours, width: 200 })).toMatch(/3m21s.*12345.*swim,gms,raft/);
  expect(text).toContain('LATELY\n00:01:39  n3: running, now killed');
});

test('problems stand above the table, with the time and a command to copy', () => {
  const through = { name: 'n1', http: 'http://10.0.0.1:7953' };
  const findings = [
    {
      ...({ level: 'trouble', what: 'n3 is down', since: Date.UTC(2026, 0, 1, 3, 4, 7) } as const),
      effect: 'Writes continue. The cluster tolerates 1 more failure.',
      todo: 'Start n3:',
      commands: ['grp cluster restart n3'],
    },
  ] as const;
  const unseen = node('n2', { ...silent, state: 'alive', roles: [], unseen: 'refused' });
  const now = { ...sample(3, node('n1'), unseen), through, findings };
  const text = topText(now, { colours, width: 70 });
  expect(text).toContain(
    'as n1 sees them\nn3 is down since 03:04:07. Writes continue. The cluster tolerates 1\nmore failure. Start n3:\n',
  );
  expect(text).toContain('\n  grp cluster restart n3\n');
  expect(text).toMatch(/n2 +unknown/);
  const next = { ...now, through: { name: 'n4', http: 'http://10.0.0.4:7953' } };
  expect(changesBetween(now, next)).toEqual([
    'n1 does not respond: n4 tells of the cluster now (http://10.0.0.4:7953)',
  ]);
});

test('a long host name fits in 80 columns, and stays whole', () => {
  const name = 'ip-172-31-112-201.eu-central-1.compute.internal';
  const through = { name, http: 'http://172.31.112.201:7953' };
  const lines = topText({ ...sample(3, node(name)), through }, { colours, width: 80 }).split('\n');
  expect(lines[1]).toBe(`as ${name} sees them`);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
});

test('each replicated log has a column, with the role of each node', () => {
  const log = (group: string, role: 'leader' | 'follower', term: number) => {
    return { group, role, term, leader: 'n1', commitIndex: 9, appliedIndex: 9 };
  };
  const now = sample(
    0,
    node('n1', { raft: [log('chat', 'leader', 3), log('dfs-meta', 'follower', 14)] }),
    node('n2', { raft: [log('chat', 'follower', 3)] }),
  );
  const text = topText(now, { colours, width: 80 });
  expect(text).toMatch(/CHAT +DFS-META/);
  expect(text).toMatch(/n1 .*leader t3 +follower t14/);
  expect(text).toMatch(/n2 .*follower t3 +-/);
  for (const line of text.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
});

test('columns that nobody needs are not there', () => {
  const text = topText(sample(0, node('n1', { group: null, raft: [], roles: ['swim'] })), { colours, width: 80 });
  expect(text).not.toMatch(/VIEW|LOG/);
});

test('names are made safe to print', () => {
  const text = topText(sample(0, node('n\u001B[2Jx')), { colours, width: 80, log: ['\u001B]0;x\u0007'] });
  expect(text).not.toContain('\u001B');
});

describe('traffic', () => {
  const first = node('n1');
  const more = node('n1', { traffic: { since: '2026-01-01T00:00:00.000Z', bytesIn: 102_000, bytesOut: 50_500 } });

  test('is of the time between two polls', () => {
    expect(ratesOf(more, sample(42, more), sample(40, first))).toEqual({ bytesIn: 1_000, bytesOut: 250 });
  });
  test('is right although the clock of the node is an hour ahead or behind', () => {
    for (const since of ['2026-01-01T01:00:00.000Z', '2025-12-31T23:00:00.000Z']) {
      const wrong = node('n1', { uptimeMs: 100_000, traffic: { since, bytesIn: 100_000, bytesOut: 50_000 } });
      expect(ratesOf(wrong, sample(40, wrong))).toEqual({ bytesIn: 1_000, bytesOut: 500 });
    }
  });
  test('is the mean since the reset without a poll before, or when the counters were reset in between', () => {
    expect(ratesOf(first, sample(40, first))).toEqual({ bytesIn: 1_000, bytesOut: 500 });
    const reset = node('n1', { traffic: { since: '2026-01-01T00:01:41.000Z', bytesIn: 10, bytesOut: 20 } });
    expect(ratesOf(reset, sample(42, reset), sample(40, first))).toEqual({ bytesIn: 10, bytesOut: 20 });
  });
});

test('what has changed is reported in a line each', () => {
  const leads = { name: 'default', status: 'joined', view: 8, leads: true, size: 4, delivered: 9 } as const;
  const raft = [{ group: 'raft', role: 'leader', term: 4, leader: 'n2', commitIndex: 1, appliedIndex: 1 }] as const;
  const lines = changesBetween(
    sample(1, node('n1'), node('n2'), node('n9')),
    sample(
      2,
      node('n1', { ...silent, state: 'killed' }),
      node('n2', { group: leads, raft, members: { alive: 4, suspect: 0, down: 1 } }),
      node('n3'),
    ),
  );
  expect(lines).toEqual([
    'n1: running, now killed',
    'n2 lists 4 alive, 0 suspect, 1 down',
    'n2 leads view 8 of 4',
    'n2 leads the log raft in term 4',
    'n3 is there: running',
    'n9 is gone',
  ]);
  expect(changesBetween(sample(1, node('n1')), sample(2, node('n1')))).toEqual([]);
});

test.each([
  [0, '0s'],
  [59_999, '59s'],
  [61_000, '1m01s'],
  [3_720_000, '1h02m'],
  [200_000_000, '2d'],
])('%i ms is %s', (ms, text) => expect(shortTime(ms)).toBe(text));

test('a node that is not ready has its reason on the screen once', () => {
  const nodes = ['n1', 'n2', 'n3'].map((name) => node(name, { ready: false, whyNotReady: 'kv: it reads its log' }));
  const findings = [{ level: 'notice', what: 'n1 cannot write yet', nodes: ['n1'] }] as const;
  const text = topText({ ...sample(1, ...nodes), findings }, { colours, width: 80 });
  expect(text).toContain('n1 cannot write yet.\nn2 and n3 are not ready: kv: it reads its log\n');
});

test('findings that do not fit are counted', () => {
  const findings = ['a', 'b', 'c', 'd', 'e'].map((what) => ({ level: 'notice', what }) as const);
  const text = (count: number) =>
    topText({ ...sample(1, node('n1')), findings: findings.slice(0, count) }, { colours, width: 80 });
  expect(text(5)).toContain('c.\nAnd 2 more. See all with: grp doctor\n');
  expect(text(3)).not.toContain('more');
});

test('a shared headline has its effects and its commands below it, and counts as one', () => {
  const headlines = [
    {
      level: 'trouble',
      what: 'n2 and n3 are cut off',
      nodes: ['n2', 'n3'],
      effects: [{ what: 'n2 and n3 cannot write to the chat' }],
      advice: [{ todo: 'Check the network:', commands: ['grp doctor --peer 10.0.0.2:7946,10.0.0.3:7946'] }],
    },
  ] as const;
  const findings = ['a', 'b', 'c', 'd'].map((what) => ({ level: 'notice', what }) as const);
  const cutOff = node('n2', { ready: false, whyNotReady: 'chat: no leader', isCutOff: true });
  const text = topText({ ...sample(1, node('n1'), cutOff), findings, headlines }, { colours, width: 44 });
  expect(text).toContain(
    [
      'n2 and n3 are cut off.',
      'n2 and n3 cannot write to the chat.',
      'Check the network:',
      '  grp doctor --peer 10.0.0.2:7946,10.0.0.3:7946',
      '',
      'NODE',
    ].join('\n'),
  );
  expect(text).toMatch(/n2 +cut off/);
});

describe('in a local cluster whose reports are late', () => {
  const running = ['n1', 'n2', 'n3'].map((id) => ({ id, http: `http://127.0.0.1:1/${id}` }));
  const documentsOf = (name: string, ageMs = 0) =>
    ({ 'node.status': { name, version: '1.0.0', process: { wallMs: Date.now() - ageMs } } }) as never;
  const nodes = [
    { name: 'n1', isSelf: true, http: null, reach: 'ok' as const, documents: documentsOf('n1', 60_000) },
    { name: 'n2', isSelf: false, http: null, reach: 'silent' as const, documents: {} },
    { name: 'n3', isSelf: false, http: null, reach: 'ok' as const, documents: {} },
  ];
  async function verdict(responding: readonly string[]): Promise<readonly string[]> {
    const all = await withLateReports(nodes, running, async (http) => {
      const name = http.slice(-2);
      return responding.includes(name) ? documentsOf(name) : undefined;
    });
    return summarize(new LastResponses().take({ nodes: all }, Date.now())).findings.map(({ what }) => what);
  }

  test('the verdict includes the nodes that respond to top itself', async () => {
    expect(await verdict(['n2', 'n3'])).toEqual(['All 3 nodes work']);
  });

  test('the verdict names a node that does not', async () => {
    expect(await verdict(['n3'])).toEqual(['n2 has not responded yet']);
  });
});

test('a command that the terminal wraps does not push the first line off the screen', () => {
  const lines = ['grp top', `  ${'x'.repeat(170)}`, ...Array.from({ length: 7 }, (_, index) => `row ${index}`)];
  const text = lines.join('\n');
  expect(cutToScreen(text, { columns: 200, rows: 10 })).toBe(text);
  expect(cutToScreen(text, { columns: 80, rows: 10 }).split('\n')).toEqual([...lines.slice(0, 6), '… 3 more lines']);
});
