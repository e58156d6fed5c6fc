import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { KvLog } from '../src/kv-log.ts';

type Options = ConstructorParameters<typeof KvLog>[0];

/** The log of server a, to which b has just responded, and c never. */
function open(members?: readonly object[]) {
  const clock = new ManualClock();
  const servers = [
    { id: 'a', node: 'a', peer: '127.0.0.1:7948', http: null, leader: true, answeredAt: null },
    {
      id: 'b.d36f29c2',
      node: 'b',
      peer: '127.0.0.1:7958',
      http: null,
      answeredAt: new Date(clock.wallMs()).toISOString(),
    },
    { id: 'c', node: 'c', peer: '127.0.0.1:7968', http: null, answeredAt: null },
  ];
  const group = { nodeName: 'a', server: { wrapClientStreams() {} }, servers: () => servers, on: () => () => {} };
  const log = new KvLog({ group, clock, membership: members && { members: () => members } } as unknown as Options);
  return { clock, log, alive: () => log.members().flatMap(({ name, alive }) => (alive ? name : [])) };
}

test('without swim, a server is alive for ten seconds after its last response', async () => {
  const { clock, alive } = open();
  await clock.advance(9_999);
  expect(alive()).toEqual(['a', 'b']);
  await clock.advance(1);
  expect(alive()).toEqual(['a']);
});

test('with swim, its word counts, and a suspect is still alive', () => {
  const { log, alive } = open([
    { name: 'b', status: 'down', address: '127.0.0.1:7956' },
    { name: 'c', status: 'suspect', address: '127.0.0.1:7966' },
  ]);
  expect(alive()).toEqual(['a', 'c']);
  expect(log.members().map(({ address }) => address)).toEqual(['127.0.0.1:7948', '127.0.0.1:7956', '127.0.0.1:7966']);
});
