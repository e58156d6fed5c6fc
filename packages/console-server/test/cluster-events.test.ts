import { formatAddress } from '@grp/core';
import { hostConfig } from '@grp/host';
import { EventHub } from '@grp/host/api';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { ClusterEvents } from '../src/cluster/cluster-events.ts';
import type { PeerChannel, PeerStream } from '../src/cluster/peer-channel.ts';
import type { PeerAddress } from '../src/cluster/peers.ts';

interface Peer {
  readonly stream: PeerStream;
  isCancelled: boolean;
}

function cluster(places: readonly PeerAddress[]) {
  const clock = new ManualClock();
  const config = hostConfig.resolve({ eventClientsMax: 2 });
  const hub = new EventHub(clock, config);
  const peers: Peer[] = [];
  const listen: PeerChannel['listen'] = (_peer, stream) => {
    const peer = { stream, isCancelled: false };
    peers.push(peer);
    return () => void (peer.isCancelled = true);
  };
  const self = () => ({ name: 'ann' });
  const events = new ClusterEvents({ clock, config, hub, self, peers: () => places, channel: { listen } });
  return { clock, hub, peers, events };
}

function reader(events: ClusterEvents) {
  const received: Record<string, unknown>[] = [];
  let isEnded = false;
  const subscription = events.subscribe({
    write(text) {
      for (const line of text.split('\n')) {
        if (line.startsWith('data: ')) received.push(JSON.parse(line.slice(6)) as Record<string, unknown>);
      }
      return true;
    },
    end: () => void (isEnded = true),
    destroy: () => void (isEnded = true),
  });
  return { received, subscription, ended: () => isEnded };
}

const address = formatAddress('10.0.0.9', 7_946);
const bob: PeerAddress = { name: 'bob', host: '127.0.0.1', port: 7_953, address };
const far: PeerAddress = { name: 'far', host: '10.0.0.9', port: 7_953, address };

test('what happens in any node comes with the name of that node; what is no event is left out', () => {
  const { hub, peers, events } = cluster([bob]);
  const { received } = reader(events);
  hub.publish({ noun: 'swim', type: 'down' });
  const [peer] = peers as [Peer];
  peer.stream.opened();
  peer.stream.event('{"noun":"gms","type":"view","node":"ann"}');
  for (const nonsense of ['', '7', '[]', '{"noun":"gms"},"node":"ann"', '{']) peer.stream.event(nonsense);
  expect(received).toMatchObject([
    { noun: 'cluster', type: 'event', node: 'ann', event: { noun: 'swim', type: 'down' } },
    { noun: 'cluster', type: 'stream', node: 'bob', state: 'open' },
    { noun: 'cluster', type: 'event', node: 'bob', event: { noun: 'gms', type: 'view' } },
  ]);
});

test('a stream that breaks off is reported, and sought again a second later; one that never began is not told', async () => {
  const { clock, peers, events } = cluster([bob, far]);
  const { received } = reader(events);
  peers[0]?.stream.opened();
  peers[0]?.stream.closed();
  peers[1]?.stream.closed();
  expect(received.map(({ node, state }) => [node, state])).toEqual([
    ['bob', 'open'],
    ['bob', 'lost'],
  ]);
  await clock.advance(1_000);
  expect(peers.length).toBe(4);
});

test('nobody is listened to while nobody reads, and all end with the node', async () => {
  const { clock, hub, peers, events } = cluster([bob]);
  expect([peers.length, hub.clientCount]).toEqual([0, 0]);
  const first = reader(events);
  const second = reader(events);
  expect(reader(events).subscription).toBeUndefined(); // eventClientsMax
  expect([peers.length, hub.clientCount]).toEqual([1, 1]);
  first.subscription?.cancel();
  expect(peers[0]?.isCancelled).toBe(false);
  second.subscription?.cancel();
  expect([peers[0]?.isCancelled, hub.clientCount, clock.pendingCount]).toEqual([true, 0, 0]);
  const third = reader(events);
  hub.close();
  expect([third.ended(), peers[1]?.isCancelled]).toEqual([true, true]);
  await clock.advance(5_000);
  expect(peers.length).toBe(2);
});

test('a peer that says too much is cut short, with a count; and no more than 64 are listened to', async () => {
  const { clock, peers, events } = cluster([bob]);
  const { received } = reader(events);
  for (let count = 0; count < 1_000; count++) peers[0]?.stream.event('{"noun":"gms","type":"message"}');
  expect(received.length).toBe(400);
  await clock.advance(1_000);
  expect(received.at(-1)).toMatchObject({ node: 'bob', event: { noun: 'node', type: 'dropped', count: 600 } });
  peers[0]?.stream.event('{"noun":"gms","type":"message"}');
  expect(received.length).toBe(402);
  const many = cluster(Array.from({ length: 100 }, (_, index) => ({ ...bob, name: `n${index}`, port: 1 + index })));
  reader(many.events);
  expect(many.peers.length).toBe(64);
});

test('peers share 1,000 deliveries a second, and everything else that happens still comes', async () => {
  const { clock, peers, events } = cluster(
    Array.from({ length: 50 }, (_, index) => ({ ...bob, name: `n${index}`, port: 1 + index })),
  );
  const { received } = reader(events);
  for (const { stream } of peers) {
    for (let count = 0; count < 100; count++) stream.event('{"noun":"gms","type":"message"}');
    stream.event('{"noun":"swim","type":"down"}');
  }
  const ofType = (type: string) => received.filter(({ event }) => (event as { type: string }).type === type).length;
  expect([ofType('message'), ofType('down')]).toEqual([1_000, 50]);
  await clock.advance(1_000);
  peers[0]?.stream.event('{"noun":"gms","type":"message"}');
  expect(ofType('message')).toBe(1_001);
});
