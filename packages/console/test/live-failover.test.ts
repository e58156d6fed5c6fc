import { expect, test } from 'vitest';
import { consoleUrl, failoverUrl, otherConsoles, parseFailover } from '../src/live/failover.ts';
import { parseRoute, takeToken } from '../src/route.ts';

const failover = { from: 'n1 & <b>', since: 1_700_000_000_000 };

test('the page continues only at nodes that responded last time', () => {
  const node = (name: string, more: object = {}) => ({
    name,
    isSelf: false,
    http: `http://127.0.0.1:${name}`,
    reach: 'ok',
    ...more,
  });
  const nodes = [
    node('1', { isSelf: true }),
    node('2'),
    node('3', { reach: 'refused' }),
    node('4', { http: undefined }),
    node('5'),
  ];
  expect(otherConsoles(nodes)).toEqual([
    { name: '2', url: 'http://127.0.0.1:2' },
    { name: '5', url: 'http://127.0.0.1:5' },
  ]);
});

test.each(['http://127.0.0.1:7963', 'http://localhost:7963', 'http://[::1]:7963', 'https://10.0.0.2:7963'])(
  'the token and the reason go along to %s, and the page there reads both',
  (url) => {
    const { hash } = new URL(failoverUrl(url, failover, 'a+token%&of#length'));
    const taken = takeToken(hash);
    expect(taken.token).toBe('a+token%&of#length');
    expect(parseFailover(taken.hash)).toEqual(failover);
    expect(parseRoute(taken.hash)).toEqual({ page: 'live' });
  },
);

test.each(['http://10.0.0.2:7963', 'http://127.0.0.1.evil.example:7963', 'http://localhost.evil.example:80'])(
  'the token does not go to %s, where somebody else could listen',
  (url) => {
    const address = failoverUrl(url, failover, 'secret');
    expect(address).not.toContain('secret');
    expect(parseFailover(takeToken(new URL(address).hash).hash)).toEqual(failover);
  },
);

test('a link to a view of another console takes the token along', () => {
  const { hash } = new URL(consoleUrl('http://127.0.0.1:7963', '#/keys?prefix=a', 'secret'));
  expect(takeToken(hash)).toEqual({ hash: '#/keys?prefix=a', token: 'secret' });
});

test.each([
  '',
  '#/',
  '#/?from=n1',
  '#/?from=&since=5',
  '#/?from=n1&since=x',
  '#/?from=n1&since=1e99',
  '#/lab?from=a&since=1',
])('nobody was brought here by %j', (hash) => expect(parseFailover(hash)).toBeUndefined());
