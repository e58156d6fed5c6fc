// What a person sees after "grp node start", with a node that the test controls.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { HostEvent } from '@grp/host';
import { ManualClock } from '@grp/testkit/manual-clock';
import { describe, expect, test } from 'vitest';
import { firstScreen, type Start } from '../src/commands/node/first-screen.ts';
import { NodeStart } from '../src/commands/node/index.ts';
import { isOwnEvent, warningText, warningTexts } from '../src/commands/node/log-text.ts';
import { formerMax, groupNews, noMembers } from '../src/commands/node/member-news.ts';
import { TerminalView, type ViewedNode } from '../src/commands/node/terminal-view.ts';
import { coloursFor } from '../src/frame/output.ts';

type Status = ReturnType<ViewedNode['status']>;

const page = { colours: coloursFor({}, true), width: 80 };
const http = 'http://127.0.0.1:7953';

function statusOf(address: string, more: object = {}): Status {
  const usual = { name: 'a', ready: true, notReady: [], roles: ['swim'], ports: { swim: 7_946 }, http, disk: null };
  return { ...usual, advertised: { address, because: '' }, ...more } as unknown as Status;
}

/** The commands of a block, as a shell reads them. */
function commandsOf(status: Status, flags: Start['flags'], members: readonly string[] = []): readonly string[] {
  const alive = members.map((address) => ({ name: address, address }));
  const screen = firstScreen(status, alive, { flags, defaultUrl: http }, page);
  expect(screen.split('\n').filter((line) => line.length > page.width)).toEqual([]);
  return screen.replaceAll(/ \\\n +/g, ' ').match(/(?<=^ {4})grp .*/gm) ?? [];
}

describe('the first screen', () => {
  test('gives another host the flags that all nodes need', () => {
    const status = statusOf('10.0.0.5:7946', { roles: ['swim', 'gms', 'kv'] });
    const flags = { role: ['gms', 'kv'], name: 'a', expect: 3, 'key-file': 'my key', 'data-dir': 'data', priority: 2 };
    expect(commandsOf(status, flags)).toEqual([
      "grp node start --role gms,kv --expect 3 --key-file 'my key' --name $(hostname) --bind 0.0.0.0 --data-dir data --join 10.0.0.5:7946",
      'grp kv put hello world',
    ]);
  });

  test('gives another host the protections of this one', () => {
    const flags = { bind: '10.0.0.5', allow: ['10.0.0.0/28', '10.0.1.0/28'], 'token-file': 'tokens' };
    expect(commandsOf(statusOf('10.0.0.5:7946'), flags)[0]).toBe(
      'grp node start --allow 10.0.0.0/28,10.0.1.0/28 --token-file tokens --bind ITS_ADDRESS --join 10.0.0.5:7946',
    );
  });

  test('passes on every flag for security, and those that all servers need', () => {
    const security = Object.entries(NodeStart.flags).filter(
      ([, { helpGroup, hidden }]) => helpGroup?.toLowerCase() === 'security' && hidden !== true,
    );
    const names = [...security.map(([name]) => name), 'dfs-reads', 'kv-clock-revisions'];
    expect(names).toContain('tls-client-ca');
    for (const name of names) {
      expect(commandsOf(statusOf('10.0.0.5:7946'), { [name]: 'x' })[0]).toContain(`--${name} x`);
    }
  });

  test('gives another host the same HTTP API, and this host a command without the key', () => {
    const flags = { bind: '0.0.0.0', http: '0.0.0.0', 'key-file': 'key', 'token-file': 'tokens' };
    expect(commandsOf(statusOf('10.0.0.5:7946'), flags)).toEqual([
      'grp node start --key-file key --token-file tokens --bind 0.0.0.0 --http 0.0.0.0 --join 10.0.0.5:7946',
      'grp swim members',
    ]);
    const status = statusOf('10.0.0.5:7946', { http: 'https://10.0.0.5:8000' });
    expect(commandsOf(status, { http: '10.0.0.5:8000', 'key-file': 'key' })).toEqual([
      'grp node start --key-file key --bind 0.0.0.0 --http ITS_ADDRESS:8000 --join 10.0.0.5:7946',
      'grp swim members --node https://10.0.0.5:8000',
    ]);
  });

  test('with --tls-client-ca, the command to try has a certificate', () => {
    const status = statusOf('10.0.0.5:7946', { http: 'https://127.0.0.1:7953' });
    expect(commandsOf(status, { 'tls-client-ca': 'ca.pem' })[1]).toContain('--tls-cert CERT_FILE --tls-key KEY_FILE');
  });

  test('on loopback, gives the next node a port that no member has, and a directory of its own', () => {
    const [joining] = commandsOf(statusOf('127.0.0.1:7946'), { 'data-dir': 'data-7946/' }, ['127.0.0.1:7956']);
    expect(joining).toBe('grp node start --bind 127.0.0.1:7966 --data-dir data-7966 --join 127.0.0.1:7946');
  });

  test('names the base port of a node without the membership, also behind forwarded ports', () => {
    const status = statusOf('10.0.0.5:9004', { roles: ['chat'], ports: { raft: 7_950, chat: 7_951 } });
    expect(commandsOf(status, {})[0]).toBe('grp node start --bind 0.0.0.0:9000 --join 10.0.0.5:9000');
  });

  test.each([
    ['swim', { swim: 7_946 }, {}, 'Address   10.0.0.5:7946'],
    ['gms', { gms: 7_947 }, {}, 'Address   10.0.0.5:7946'],
    ['chat', { raft: 7_950, chat: 7_951 }, {}, 'Address   10.0.0.5:7946'],
    ['chat', { raft: 9_001, chat: 8_001 }, { 'cluster-config': 'c.json' }, 'Peer      10.0.0.5:9001'],
    ['tracker', { tracker: 7_949 }, {}, 'Tracker   10.0.0.5:7949'],
  ])('of the role %s with the ports %j labels its address by its use', (role, ports, flags, row) => {
    const status = statusOf(`10.0.0.5:${Object.values(ports)[0]}`, { roles: [role], ports });
    expect(firstScreen(status, [], { flags, defaultUrl: http }, page)).toContain(`  ${row}\n`);
    expect(commandsOf(status, flags)[0]?.endsWith(' --join 10.0.0.5:7946')).toBe(row.startsWith('Address'));
  });

  test('says that a lone file server refuses puts, and does not pass on a single replica', () => {
    const status = statusOf('127.0.0.1:7946', { roles: ['swim', 'dfs'] });
    const other = (ports: string) => [{ name: 'b', address: '127.0.0.1:7956', tags: { ports } }];
    const warns = (members: ReturnType<typeof other>, dfsReplicas?: number): boolean =>
      firstScreen(status, members, { flags: {}, defaultUrl: http, dfsReplicas }, page).includes('A put fails');
    expect([warns([]), warns(other('http:7963')), warns(other('dfs:7962'), 5)]).toEqual([true, true, true]);
    expect([warns([], 1), warns(other('http:7963,dfs:7962'))]).toEqual([false, false]);

    expect(commandsOf(status, { 'dfs-replicas': 1 })[0]).not.toContain('--dfs-replicas');
    expect(commandsOf(status, { 'dfs-replicas': 2 })[0]).toContain('--dfs-replicas 2');
  });

  test('names the console only if the node serves it', () => {
    const screen = (hasConsole: boolean) =>
      firstScreen(statusOf('127.0.0.1:7946'), [], { flags: {}, defaultUrl: http, hasConsole }, page);
    expect([screen(true), screen(false)]).toEqual([
      expect.stringContaining(`Console   ${http}`),
      expect.stringContaining(`HTTP API  ${http}`),
    ]);
  });

  test('gives S3 clients a host instead of 0.0.0.0', () => {
    const status = statusOf('10.0.0.5:7946', { s3: { url: 'http://0.0.0.0:9000' } });
    expect(firstScreen(status, [], { flags: {}, defaultUrl: http }, page)).toContain('http://10.0.0.5:9000');
  });

  test('sends people to a tracker, and servers to their file', () => {
    const tracker = statusOf('10.0.0.5:7949', { roles: ['tracker'], ports: { tracker: 7_949 } });
    expect(commandsOf(tracker, {})).toEqual(['grp messenger --tracker 10.0.0.5:7949', 'grp messenger']);
    const server = statusOf('10.0.0.5:9001', { roles: ['chat'], ports: { raft: 9_001, chat: 8_001 } });
    expect(commandsOf(server, { role: ['chat'], 'cluster-config': 'c.json' })[0]).toBe(
      'grp node start --role chat --name NAME --cluster-config c.json --data-dir DIR',
    );
  });

  test('names the node and its token if a command needs them', () => {
    const status = statusOf('127.0.0.1:7956', { http: 'http://127.0.0.1:7963' });
    expect(commandsOf(status, { 'token-file': 'token' })[1]).toBe(
      'grp swim members --node http://127.0.0.1:7963 --token-file token',
    );
  });
});

function openView(status = statusOf('127.0.0.1:7946')) {
  const clock = new ManualClock();
  const texts: string[] = [];
  const start = { flags: {}, defaultUrl: http };
  const view = new TerminalView({ start, page: () => page, print: (text) => void texts.push(text), clock });
  let emit: (event: HostEvent) => void = () => {};
  const node = {
    view,
    clock,
    status,
    texts,
    follow: () => view.follow({ status: () => node.status, swim: undefined, on: (one) => ((emit = one), () => {}) }),
    publish: (noun: string, type: string, fields: object) =>
      emit({ type: 'published', event: { noun, type, ...fields } }),
    /** The first line of each text since the last call, without its time. */
    news: () => texts.splice(0).map((text) => (text.split('\n')[0] ?? '').replace(/^[\d:]{8} {2}/, '')),
  };
  return node;
}

const leaderless = statusOf('127.0.0.1:7946', {
  ready: false,
  notReady: ['kv', 'chat'].map((role) => ({ role, code: 'no-leader', reason: 'there is no leader' })),
});

describe('the view', () => {
  test('begins with its block, and then shows members, leaders, warnings and jobs, but not the rest of the log', () => {
    const { view, follow, publish, news } = openView();
    view.log('warn', 'node.open-clients', { port: 7_951, host: '10.0.0.5', hint: 'Give --allow-clients.' });
    follow();
    view.log('info', 'raft.founded', { group: 'kv' });
    view.log('warn', 'node.ready');
    publish('swim', 'join', { member: { name: 'b\u001B[2J', address: '10.0.0.6:7946' } });
    for (const leaderNode of ['a', null, 'a']) publish('raft', 'role', { group: 'kv', leaderNode });
    publish('gms', 'view', { view: { members: [{ name: 'c' }] } });
    publish('swim', 'down', { member: { name: 'c' } });
    view.log('info', 'job.output', { text: 'done' });

    expect(news()).toEqual([
      'a is ready.',
      'Warning: The port 7951 is open to all clients that reach 10.0.0.5.',
      expect.stringMatching(/^b\P{Cc}* has joined from 10\.0\.0\.6:7946\.$/u),
      'a leads kv.',
      'c leads the multicast group.',
      'c is down.',
      'job.output text=done',
    ]);
  });

  test('shows that a member is back after it was down, but not after a suspicion', () => {
    const { follow, publish, news } = openView();
    follow();
    for (const type of ['suspect', 'update', 'alive', 'suspect', 'down', 'alive', 'leave']) {
      publish('swim', type, { member: { name: 'b' } });
    }
    expect(news()).toEqual(['a is ready.', 'b is down.', 'b is back.', 'b has left.']);
  });

  test('shows the members of the multicast group if the node has no membership', () => {
    const node = openView(leaderless);
    const view = (...ids: readonly string[]): readonly string[] => {
      const members = ids.map((id, index) => ({ id, name: id[0], address: `127.0.0.1:${7_947 + 10 * index}` }));
      node.publish('gms', 'view', { view: { members } });
      return node.news();
    };
    node.follow();
    view('a1', 'b1');
    node.status = statusOf('127.0.0.1:7947', { roles: ['gms'], ports: { gms: 7_947 } });
    node.clock.advanceSync(500);
    expect(node.texts[0]).toMatch(/Members {3}a, b\n[^]*--bind 127\.0\.0\.1:7966 --join 127\.0\.0\.1:7946\n/);
    node.news();

    expect(view('a1', 'b1', 'c1')).toEqual(['c has joined the multicast group.']);
    expect(view('a1', 'c1')).toEqual(['b has left the multicast group, or is down.']);
    expect(view('a2', 'c2', 'b2')).toEqual(['c is back in the multicast group.', 'b is back in the multicast group.']);
  });

  test('remembers a limited number of former members', () => {
    const known = noMembers();
    for (let count = 0; count < formerMax + 5; count++) {
      groupNews(known, 'a', [{ id: `${count}`, name: `${count}`, address: '' }]);
    }
    expect([known.former.size, known.former.has('0')]).toEqual([formerMax, false]);
  });

  test('shows the people at a tracker, and the servers of Raft that fail or return', () => {
    const { view, follow, news } = openView();
    follow();
    view.log('info', 'tracker.hello', { nick: 'ann', host: '10.0.0.6' });
    view.log('info', 'tracker.resume', { nick: 'ann', wasLost: false });
    view.log('info', 'tracker.lost', { nick: 'ann' });
    view.log('info', 'tracker.resume', { nick: 'ann', wasLost: true });
    const metrics = { sent: 2, received: 4, exchanged: 6, throughputPerSecond: 3, latencyMs: 5 };
    view.log('info', 'tracker.metrics', { nick: 'ann', group: 'tea', ...metrics });
    view.log('info', 'tracker.ended', { nick: 'ann', reason: 'quit' });
    for (const event of ['raft.server-silent', 'raft.server-back']) {
      view.log('info', event, { group: 'chat', node: 'b' });
    }
    expect(news().slice(1)).toEqual([
      'ann has joined the tracker from 10.0.0.6.',
      'ann does not respond to the tracker.',
      'ann is back at the tracker.',
      'ann in tea: 2 sent, 4 received, 6 in all, 3/s, latency 5 ms.',
      'ann has left the tracker.',
      'b, a server of chat, does not respond.',
      'b, a server of chat, is back.',
    ]);
  });

  test('shows the servers of Raft if the node has no membership', () => {
    const { follow, publish, news } = openView();
    follow();
    publish('raft', 'configuration', { group: 'kv', voters: ['a'], learners: [] });
    publish('raft', 'configuration', { group: 'kv', voters: ['a'], learners: ['b.0123abcd'] });
    publish('raft', 'configuration', { group: 'kv', voters: ['a', 'b.0123abcd'], learners: [] });
    publish('raft', 'configuration', { group: 'kv', voters: ['a'], learners: [] });
    expect(news()).toEqual(['a is ready.', 'Servers of kv: a, b.', 'Servers of kv: a.']);
  });

  test('says "ready" only when the node is, and says nothing of a short election', () => {
    const node = openView(leaderless);
    const after = (ms: number, status: Status): readonly string[] => {
      node.status = status;
      node.clock.advanceSync(ms);
      return node.news();
    };
    const [ready, waits] = [statusOf('127.0.0.1:7946'), 'Not ready (kv, chat): there is no leader'];
    node.follow();

    expect(after(60_000, leaderless)).toEqual(['a is running, but cannot serve yet.', waits]);
    expect(after(500, ready)).toEqual(['a is ready.']);
    expect([...after(1_000, leaderless), ...after(5_000, ready)]).toEqual([]);
    expect(after(60_000, leaderless)).toEqual([waits]);
    node.view.close();
    expect(node.clock.pendingCount).toBe(0);
  });

  test('says that its data is new, also if it creates a group later', () => {
    const { view, follow, news, clock } = openView();
    for (const group of ['chat', 'kv']) view.log('info', 'raft.begins-empty', { group });
    follow();
    view.log('info', 'raft.begins-empty', { group: 'dfs-meta' });
    clock.advanceSync(1_000);
    expect(news().map((line) => line.split('.')[0])).toEqual([
      'a is ready',
      'The data of chat and kv is new',
      'The data of dfs-meta is new',
    ]);
  });

  test.each([
    [['swim', 'chat', 'kv'], 'other-group', ['']],
    [['chat', 'kv', 'dfs'], 'other-group', [' --group chat', ' --group kv']],
    [['chat', 'kv'], 'superseded', [' --group chat', ' --group kv']],
  ])('gives one command only if all groups are foreign: %j, %s', (roles, cause, endings) => {
    const setAside = 'grp node set-aside --data-dir /data';
    const notReady = ['chat', 'kv'].map((role) => {
      const command = `${setAside} --group ${role}`;
      return { role, code: cause, cause, reason: `run: ${command}`, command };
    });
    const node = openView(statusOf('127.0.0.1:7946', { ready: false, roles, notReady, disk: { folder: '/data' } }));
    node.follow();
    for (const { role, reason } of notReady) {
      node.view.log('error', 'raft.other-group', { group: role, node: 'b', hint: reason });
    }
    node.clock.advanceSync(10_000);
    expect(node.texts.join('\n').match(/grp node set-aside.*/g)).toEqual(endings.map((end) => setAside + end));
  });

  test('gives the advice for a refused node once for all its groups', () => {
    const { view, follow, texts } = openView();
    follow();
    for (const node of ['b', 'c']) {
      for (const group of ['chat', 'kv']) view.log('warn', 'raft.other-group', { group, node, hint: 'Stop it.' });
    }
    expect(texts.slice(1).map((text) => text.endsWith('Stop it.'))).toEqual([true, false, true, false]);
  });

  test('holds back at most 20 warnings for its block, and loses none if the node does not start', () => {
    const { view, news } = openView();
    for (let count = 0; count < 20; count++) view.log('warn', 'node.limit');
    expect(news()).toEqual([]);
    view.log('warn', 'node.limit');
    expect(news()).toHaveLength(21);

    view.log('warn', 'node.waits');
    expect(news()).toEqual(['Warning: node.waits']);
    view.log('warn', 'node.limit');
    view.close();
    expect(news()).toEqual(['Warning: node.limit']);
  });
});

describe('a warning', () => {
  test('is a sentence with its hint, but that of another role keeps its event', () => {
    expect(warningText('gms.excluded', { view: 7 })).toBe(
      'The multicast group has excluded this member, so it joins again.',
    );
    expect(warningText('gms.warning', { code: 'X', message: 'It costs $view.', hint: 'Wait.' })).toBe(
      'It costs $view.\nWait.',
    );
    expect(warningText('notes.full', { count: 3, message: 'no more room' })).toBe('notes.full count=3\nno more room');
  });

  test('that a package logs has a sentence, or quotes a message', () => {
    const packages = join(import.meta.dirname, '../..');
    const calls = globSync('*/src/**/*.ts', { cwd: packages }).flatMap((file) => [
      ...readFileSync(join(packages, file), 'utf8').matchAll(/log\([^,]*'(?:warn|error)'[^,]*,\s*'([\w.-]+)'([^;]*)/g),
    ]);
    const ofScreen = calls.filter(
      ([, event = '']) => isOwnEvent(event) && !/^(?:node\.failed|gms\.blocked)$/.test(event),
    );
    const lacking = ofScreen.filter(
      ([, event = '', fields = '']) => !(event in warningTexts || /\bmessage\b/.test(fields)),
    );
    expect(ofScreen.length).toBeGreaterThan(80);
    expect(
      lacking.map(([, event]) => event),
      'add a row to `warningTexts`',
    ).toEqual([]);
  });
});
