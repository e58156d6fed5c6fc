// The port of raft of one node, asked by programs with and without the key of the cluster.
import { Keyring, silentLogger, systemClock, systemRandom, type Streams } from '@grp/core';
import { RaftNetwork } from '@grp/raft';
import { nodeAead, openNetwork, sealStreams } from '@grp/transport-udp';
import { afterEach, expect, test } from 'vitest';
import type { RaftContext } from '../src/options/options.ts';
import { askNode } from '../src/raft/rpc.ts';
import { RaftHost } from '../src/raft/raft-host.ts';

const clock = systemClock();
const request = { ask: 'server', group: 'chat' } as const;
const ends: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).toReversed()) await end();
});

function keyringOf(byte: number): Keyring {
  return new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [new Uint8Array(32).fill(byte)] });
}

/** A node without a data directory; its address. */
async function node(keyring: Keyring | undefined): Promise<string> {
  const network = await openNetwork({ bind: '127.0.0.1:0' });
  ends.push(() => network.close());
  const options = { keyring, given: {} } as unknown as RaftContext['options'];
  const parts = { name: 'ann', network, options, dataDir: undefined, clock, logger: silentLogger, ports: {} };
  expect(new RaftHost(parts as unknown as RaftContext).groups).toEqual([]);
  return network.self;
}

async function ask(address: string, seal: (streams: Streams) => Streams): Promise<string> {
  const network = await openNetwork({ bind: '127.0.0.1:0' });
  ends.push(() => network.close());
  const { requests } = new RaftNetwork({ streams: seal(network.streams), clock, logger: silentLogger });
  const response = askNode(requests, address, request, 2_000);
  return response.then(
    (facts) => facts.node,
    (cause: { readonly code: string }) => cause.code,
  );
}

const plain = (streams: Streams): Streams => streams;
const sealed =
  (byte: number) =>
  (streams: Streams): Streams =>
    sealStreams({ streams, keyring: keyringOf(byte) });

test('a node that has a key and no data directory responds to requests only to holders of the key', async () => {
  const address = await node(keyringOf(1));
  expect(await ask(address, sealed(1))).toBe('ann');
  expect(await ask(address, plain)).toBe('RAFT_PEER_SILENT');
  expect(await ask(address, sealed(2))).toBe('RAFT_PEER_SILENT');
});

test('a node without a key responds in plaintext', async () => {
  expect(await ask(await node(undefined), plain)).toBe('ann');
});
