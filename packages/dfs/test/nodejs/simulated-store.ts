// Real file servers and a real client with their default settings, in virtual time.
import { type Clock, type Streams } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { expect } from 'vitest';
import { createMetaService, DfsMeta, type MetaService } from '../../src/index.ts';
import { DfsClient, fileServerOrders, Peers, transferConfig, type BlobStore } from '../../src/nodejs/index.ts';
import type { LocalClientOptions } from '../../src/nodejs/client/options.ts';
import { memoryLog } from './cluster.ts';
import { openSimulated } from './simulated-folder.ts';
import { startFileServer, type SimulatedServer } from './simulated-server.ts';

const port = 7_952;

export interface Scene {
  readonly world: World<unknown>;
  readonly client: DfsClient;
  /** Another client. */
  readonly open: (options: Partial<LocalClientOptions>) => DfsClient;
  readonly service: MetaService;
  readonly clock: Clock;
  /** In the order of the servers' names. */
  readonly stores: readonly BlobStore[];
  /** How many of these blobs can be read on all servers together. */
  readonly readable: (blobs: readonly string[]) => Promise<number>;
}

/** Runs a story with two file servers, or with those of `names`. */
export async function inStore(
  story: (scene: Scene) => Promise<void>,
  clientStreams = (streams: Streams, _clock: Clock): Streams => streams,
  names: readonly string[] = ['n1', 'n2'],
  seed = 1,
): Promise<void> {
  const world = createWorld({ seed });
  const meta = new DfsMeta();
  const started: SimulatedServer[] = [];
  let service: MetaService;
  world.addNode('meta', ({ streams, clock, random }) => {
    const orders = fileServerOrders(new Peers({ streams: streams(port), config: transferConfig.defaults, clock }));
    const membership = { up: () => names, onChange: () => () => {} };
    service = createMetaService({
      meta,
      log: memoryLog(meta),
      membership,
      orders,
      clock,
      random,
      onFatal: (cause) => expect.unreachable(String(cause)),
    });
  });
  await world.run(10);
  for (const [index, node] of names.entries()) {
    world.addNode(node, async (host) => {
      const store = await openSimulated(host);
      const answer: MetaService['answer'] = (request) => service.answer(request);
      started[index] = startFileServer(host, { meta, store, streams: host.streams(port), answer });
    });
  }
  await world.runUntil(
    () => started.filter(({ registration }) => registration.incarnation > 0).length === names.length,
  );
  const stores = started.map(({ store }) => store);
  const readable = async (blobs: readonly string[]): Promise<number> => {
    const opened = await Promise.allSettled(stores.flatMap((store) => blobs.map((blob) => store.open(blob))));
    return opened.flatMap((one) => (one.status === 'fulfilled' ? [one.value.close()] : [])).length;
  };
  let reported: Promise<void> | undefined;
  let isOver = false;
  world.addNode('client', ({ streams, clock, random }) => {
    const servers = names.map((name) => world.address(name, port));
    const own = clientStreams(streams(0), clock);
    const open: Scene['open'] = (options) =>
      new DfsClient({ servers, streams: own, clock, random, replicas: 2, anyNames: true, ...options });
    reported = story({ world, client: open({}), open, service, clock, stores, readable }).finally(
      () => (isOver = true),
    );
    reported.catch(() => {});
  });
  await world.runUntil(() => isOver, { withinMs: 7_200_000 });
  await reported;
}
