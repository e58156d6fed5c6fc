// Connections between clusters, and the warning of a client that waits.
import { silentLogger, type Clock, type Logger, type Streams } from '@grp/core';
import { causeText, sleep, noStore } from '@grp/core/internal';
import { createWorld, type Host } from '@grp/sim';
import { expect, test } from 'vitest';
import { createMetaService, DfsMeta } from '../../src/index.ts';
import { createFileServer, DfsClient, fileServerOrders, Peers, transferConfig } from '../../src/nodejs/index.ts';
import { stayingInStore, withGate, type ClusterName } from '../../src/nodejs/net/cluster.ts';
import { encodeRequest } from '../../src/codec.ts';
import { memoryLog } from './cluster.ts';
import { openSimulated } from './simulated-folder.ts';
import { startFileServer } from './simulated-server.ts';
import type { LocalClientOptions } from '../../src/nodejs/client/options.ts';

const port = 7_952;
const production: ClusterName = { label: '', lineage: '', isFork: false };
const recovered = { ...production, lineage: '0000abcd' };
const fork = { label: 'staging', lineage: '1234abcd', isFork: true };

/** File servers that know no leader, and a host from which they are asked. Undefined: a server that names no cluster. */
async function startServers(
  names: Readonly<Record<string, ClusterName | undefined>>,
  stores: Readonly<Record<string, string>> = {},
) {
  const world = createWorld({ seed: 1 });
  const asked: string[] = [];
  const refused: string[] = [];
  const named = (node: string, streams: Streams, name: ClusterName | undefined): Streams =>
    name === undefined
      ? streams
      : withGate(streams, {
          nameFor: () => name,
          onNamed: (_, __, isRefused) => isRefused && refused.push(node),
          storeName: node in stores ? () => stores[node] ?? '' : undefined,
        });
  for (const [node, name] of Object.entries(names)) {
    world.addNode(node, async (host) => {
      const respond = async () => (asked.push(node), { kind: 'not-leader' } as const);
      const streams = named(node, host.streams(port), name);
      createFileServer({
        node,
        store: await openSimulated(host),
        streams,
        clock: host.clock,
        incarnation: () => 1,
        answer: respond,
      });
    });
  }
  let own!: { readonly streams: Streams; readonly clock: Parameters<typeof openSimulated>[0]['clock'] };
  world.addNode('caller', ({ streams, clock }) => void (own = { streams: streams(0), clock }));
  await world.run(500);
  const ask = async (streams: Streams, to: string, node = ''): Promise<void> => {
    const peers = new Peers({ streams, node, clock: own.clock, config: transferConfig.defaults });
    peers
      .at(world.address(to, port))
      .meta(encodeRequest({ kind: 'servers' }))
      .catch(() => {});
    await world.run(100);
    peers.close();
  };
  return { world, own, asked, refused, named, ask };
}

test.each<[string, ClusterName | undefined, ClusterName | undefined, boolean]>([
  ['the same cluster', production, production, true],
  ['the same fork', fork, fork, true],
  ['a node without metadata', { ...recovered, lineage: undefined }, recovered, true],
  ['an older node', production, undefined, true],
  ['an older node, in a recovered cluster', recovered, undefined, true],
  ['another label', production, { ...production, label: 'staging' }, false],
  ['another label, without metadata', { ...production, lineage: undefined }, fork, false],
  ['another lineage', production, recovered, false],
  ['a fork', production, fork, false],
  ['an older node, in a fork', fork, undefined, false],
])(
  'a request in either direction between a node and %s arrives only within a cluster',
  async (_, one, other, arrives) => {
    const { own, asked, refused, named, ask } = await startServers({ one, other });
    await ask(named('caller', own.streams, one), 'other', 'caller');
    await ask(named('caller', own.streams, other), 'one', 'caller');
    expect(asked).toEqual(arrives ? ['other', 'one'] : []);
    expect(refused.length >= 2).toBe(!arrives);
  },
);

/** Without probes. */
function streamsOfProgram({ streams, clock }: { streams: Streams; clock: Clock }, given: readonly string[]): Streams {
  return stayingInStore(streams, given, { clock, logger: undefined, servers: () => [], nameAt: async () => '' })
    .streams;
}

test.each([
  [fork, ['given', 'same']],
  [recovered, ['given', 'same', 'original', 'older']],
])('the client of a program that was given %o asks %o', async (name, expected) => {
  const { world, own, asked, ask } = await startServers({
    given: name,
    same: name,
    original: production,
    older: undefined,
  });
  const streams = streamsOfProgram(own, [world.address('given', port)]);
  for (const to of ['given', 'same', 'original', 'older']) await ask(streams, to);
  expect(asked).toEqual(expected);
});

test('the client of a program asks only servers of the store that its given server has named first', async () => {
  const stores = { given: 'a+', same: 'a+', other: 'b+', starting: '' };
  const names = { given: production, same: production, other: production, starting: production, released: production };
  const { world, own, asked } = await startServers(names, stores);
  const streams = streamsOfProgram(own, [world.address('given', port)]);
  const peers = new Peers({ streams, clock: own.clock, config: transferConfig.defaults });
  const askAll = async (): Promise<string[]> => {
    for (const to of Object.keys(names)) {
      peers
        .at(world.address(to, port))
        .meta(encodeRequest({ kind: 'servers' }))
        .catch(() => {});
      await world.run(100);
    }
    return asked.splice(0);
  };
  expect(await askAll()).toEqual(['given', 'same', 'released']);

  // The connections to `given` and `same` are still open.
  stores.given = 'b+';
  expect(await askAll()).toEqual(['same', 'released']);
  peers.close();
});

test.each([
  ['its former group', production, 'a+'],
  ['a fork', fork, 'b+1234abcd'],
])('the client of a program stays with its store if a given address leads to %s', async (_, former, store) => {
  const names = { given: recovered, leader: recovered, former };
  const { world, own, asked } = await startServers(names, { given: 'a+0000abcd', leader: 'a+0000abcd', former: store });
  const given = ['given', 'former'].map((node) => world.address(node, port));
  const streams = streamsOfProgram(own, given);
  const peers = new Peers({ streams, clock: own.clock, config: transferConfig.defaults });
  for (const to of ['given', 'former', 'leader', 'given', 'leader']) {
    peers
      .at(world.address(to, port))
      .meta(encodeRequest({ kind: 'servers' }))
      .catch(() => {});
    await world.run(100);
  }
  expect(asked).toEqual(['given', 'leader', 'given', 'leader']);
  peers.close();
});

test.each<[string, (client: DfsClient) => Promise<unknown>]>([
  ['The put of a', (client) => client.put('a', Uint8Array.of(1))],
  ['The read of a', (client) => client.read('a')],
  ['The get of a', (client) => client.get('a').found],
  ['A request (list)', (client) => client.list()],
])('a client says once whom it waits for: %s', async (what, call) => {
  const { world, own } = await startServers({ up: production, down: production });
  const [up, down] = [world.address('up', port), world.address('down', port)];
  world.crash('down');
  const warnings: unknown[] = [];
  const logger: Logger = { log: (level, _, fields) => void (level === 'warn' && warnings.push(fields?.['message'])) };
  const client = new DfsClient({ ...own, servers: [up, down], logger, random: world.random });
  call(client).catch(() => {});
  await world.run(11_000);
  expect(warnings).toEqual([expect.stringContaining(`${what} has made no progress`)]);
  for (const text of [`${up} does not lead`, `${down} did not respond`]) expect(warnings[0]).toContain(text);
  await client.close();
});

test.each<[string, string | undefined, readonly string[]]>([
  ['only servers of its store, and those that name none', 'a+', ['own', 'fenced', 'old']],
  ['the servers of a recovered store, once it is one of them', 'b.a-+0000abcd', ['recovered', 'old']],
  ['all servers while its id is not final', undefined, ['own', 'fenced', 'other', 'empty', 'recovered', 'old']],
  ['no server while it is fenced', noStore, []],
])('a node asks %s', async (_, expected, reached) => {
  const stores = { own: 'a+', fenced: '?a+', other: 'c+', empty: '', recovered: 'b.a-+0000abcd' };
  const names = Object.fromEntries([...Object.keys(stores), 'old'].map((node) => [node, production]));
  const { own, asked, ask } = await startServers(names, stores);
  const streams = withGate(own.streams, { nameFor: () => production, onNamed() {}, ownStore: () => expected });
  for (const node of Object.keys(names)) await ask(streams, node, 'n1');
  expect(asked).toEqual(reached);
});

test.each([
  ['stays open if its server has taken the same id', 'a+', 2],
  ['carries no further request to another store', 'c+', 1],
])('a connection from the founding of a store %s', async (_, name, askedCount) => {
  const stores = { peer: '?first+' };
  const { world, own, asked } = await startServers({ peer: production }, stores);
  let expected: string | undefined;
  const streams = withGate(own.streams, { nameFor: () => production, onNamed() {}, ownStore: () => expected });
  const peer = new Peers({ streams, clock: own.clock, config: transferConfig.defaults }).at(
    world.address('peer', port),
  );
  const first = peer.shared();
  for (let round = 0; round < 2; round++) {
    peer.meta(encodeRequest({ kind: 'servers' })).catch(() => {});
    await world.run(100);
    [expected, stores.peer] = ['a+', name];
  }
  expect([asked.length, first.isGone]).toEqual([askedCount, askedCount === 1]);
});

test('a fenced server stores and deletes nothing for others or for its own client, until the conflict ends', async () => {
  const world = createWorld({ seed: 1 });
  const meta = new DfsMeta();
  let expected = 'a+';
  const story = async (host: Host): Promise<unknown> => {
    const { clock, random } = host;
    const gate = { nameFor: () => production, onNamed() {}, storeName: () => 'a+', ownStore: () => expected };
    const streams = withGate(host.streams(port), gate);
    const config = transferConfig.defaults;
    const peers = new Peers({ streams: host.streams(0), config, clock });
    const membership = { up: () => ['n1'], onChange: () => () => {} };
    const ports = { meta, log: memoryLog(meta), membership, orders: fileServerOrders(peers), clock, random };
    const service = createMetaService({ ...ports, onFatal() {} });
    const store = await openSimulated(host);
    const { server, registration } = startFileServer(host, {
      meta,
      store,
      streams,
      answer: (one) => service.answer(one),
    });
    const common = {
      servers: [streams.self],
      clock,
      random,
      replicas: 1,
      config: { putTimeoutMs: 2_000 },
      logger: silentLogger,
    };
    const incarnation = (): number => registration.incarnation;
    // The metadata of a fenced node does not serve.
    const local: typeof server.answer = async (one) =>
      expected === noStore ? { kind: 'not-leader' } : server.answer(one);
    const clients = [
      new DfsClient({ ...common, streams: host.streams(0) }),
      new DfsClient({ ...common, streams, local, near: 'n1', store, incarnation } as LocalClientOptions),
    ];
    const putAll = () => Promise.allSettled(clients.map((client, at) => client.put(`${at}`, Buffer.alloc(20_000))));
    await putAll();

    expected = noStore;
    const items = store.list(10).map(({ blob }) => ({ blob, epoch: 1_000 }));
    const removal = await peers.at(streams.self).remove({ incarnation: incarnation(), items }).catch(causeText);
    await clients[0]?.put('other', Buffer.alloc(20_000)).catch(() => {});
    const ownPut = await clients[1]?.put('own', Buffer.alloc(20_000)).catch(causeText);
    const whileFenced = store.status().blobs;
    const read = await clients[0]?.read('0');
    expected = 'a+';
    await sleep(clock, 6_000);
    return {
      removal,
      ownPut,
      whileFenced,
      readBytes: read?.length,
      later: (await putAll()).map(({ status }) => status),
    };
  };
  let result: unknown;
  world.addNode(
    'n1',
    (host) =>
      void story(host).then(
        (found) => (result = found),
        (cause: unknown) => (result = cause),
      ),
  );
  await world.runUntil(() => result !== undefined, { withinMs: 60_000 });
  expect(result).toEqual({
    removal: expect.stringContaining('fenced'),
    ownPut: expect.any(String),
    whileFenced: 2,
    readBytes: 20_000,
    later: ['fulfilled', 'fulfilled'],
  });
});
