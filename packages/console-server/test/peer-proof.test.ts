import { expect, test } from 'vitest';
import { isProvenPeer, provePeer } from '../src/cluster/peers.ts';

const now = 1_800_000_000_000;
const request = { method: 'GET', path: '/v1/cluster/self?members=true', node: 'bob' };
const proof = provePeer('the token', request, now);

test('a proof shows that its sender knows the token, and does not contain it', () => {
  expect(isProvenPeer(proof, 'the token', request, now)).toBe(true);
  expect(isProvenPeer(proof, 'the token', request, now + 299_000)).toBe(true);
  expect(proof).not.toContain('the token');
});

test.each([
  ['another token', 'a token', request, now],
  ['a node without a token', undefined, request, now],
  ['another node', 'the token', { ...request, node: 'eve' }, now],
  ['another path', 'the token', { ...request, path: '/v1/cluster/self' }, now],
  ['another method', 'the token', { ...request, method: 'POST' }, now],
  ['a later time', 'the token', request, now + 301_000],
  ['an earlier time', 'the token', request, now - 301_000],
])('it is worth nothing for %s', (_, token, other, at) => {
  expect(isProvenPeer(proof, token, other, at)).toBe(false);
});

test('anything else is no proof', () => {
  for (const header of [
    undefined,
    '',
    'Bearer the token',
    'grp-peer ',
    `${proof}x`,
    proof.slice(0, -1),
    'grp-peer 1.é',
  ]) {
    expect(isProvenPeer(header, 'the token', request, now)).toBe(false);
  }
});
