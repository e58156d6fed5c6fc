// Bytes that the first release wrote: sealed streams of both versions must understand each other.
import { expect, test } from 'vitest';
import { helloOf, keysOf, proves, OpeningRecords } from '../../src/sealed/old-handshake.ts';

const key = new Uint8Array(32).fill(7);
const [dialer, acceptor] = [new Uint8Array(16).fill(1), new Uint8Array(16).fill(2)];
const hellos = {
  dialer: '475250530101010101010101010101010101010101eb460d48fbf441bf6b22db6a2edafc1fea814b7f15afbae4aedf5934f3448eab',
  acceptor:
    '4752505301020202020202020202020202020202029f8ab7413b756ff28bfcaf4c5ff9ead7178e5fa2ec44e065fa5cf6db3098ad4a',
};
const records = '050000007162948fa7226c9213aa2701b4fdae383c19f54b87050000007417141f5320c7ada63a909a219f83888331a7bccf';

test('hellos and records of version 1', () => {
  expect(helloOf(key, 'dialer', dialer).toString('hex')).toBe(hellos.dialer);
  expect(helloOf(key, 'acceptor', acceptor, dialer).toString('hex')).toBe(hellos.acceptor);
  expect(proves(Buffer.from(hellos.acceptor, 'hex'), key, 'acceptor', dialer)).toBe(true);
  const opening = new OpeningRecords(keysOf(key, 'acceptor', [dialer, acceptor]).opens);
  const opened = opening.open(Buffer.from(records, 'hex')) ?? [];
  expect(opened.map((part) => Buffer.from(part).toString())).toEqual(['hello', 'again']);
});
