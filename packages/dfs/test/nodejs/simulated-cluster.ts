// A whole file store in the simulator: the real blob store, file server, registration and client on simulated disks and streams.
// The metadata has a log that never fails, because the simulated runs of @grp/lab judge the log.
import { silentLogger } from '@grp/core';
import { below, chance, pick, sleep } from '@grp/core/internal';
import { createWorld, OperationHistory, type DiskFaults, type Host, type SeedOutcome } from '@grp/sim';
import { checkLinearizability, registerModel } from '@grp/sim/checkers';
import type { MetaReply, MetaRequest } from '../../src/messages.ts';
import { createMetaService, DfsMeta, type MetaService } from '../../src/index.ts';
import { DfsClient, fileServerOrders, Peers, transferConfig } from '../../src/nodejs/index.ts';
import { InlineWriter } from '../../src/nodejs/store/inline-writer.ts';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import { memoryLog } from './cluster.ts';
import { openSimulated } from './simulated-folder.ts';
import { startFileServer } from './simulated-server.ts';

const port = 7_952;
const servers = ['n1', 'n2', 'n3', 'n4'];
const clients = ['c1', 'c2', 'c3'];
const files = ['a', 'b', 'c'];
/** In log entries, in segments and in files of their own. */
const sizes = [10, 3_000, 20_000, 70_000];
const transfer = { stallMs: 2_000, dialMs: 500, requestMs: 2_000 };
const master = { graceMs: 1_000, settleMs: 200, copyTimeoutMs: 2_000, retryMs: 200, orphanGraceMs: 3_000 };
const faults: readonly DiskFaults[] = [{}, {}, { full: true }, { slowMs: 100 }, { hang: true }, { syncError: 0.05 }];

/** Runs a store and its clients under random faults for `durationMs`, then without any until all copies are there. */
export async function clusterRun(seed: number, durationMs = 4_000): Promise<SeedOutcome> {
  const world = createWorld({ seed });
  const { random } = world;
  const violations: { readonly checker: string; readonly message: string }[] = [];
  const violate = (message: string): void => void violations.push({ checker: 'file store', message });
  const counts: Record<string, number> = {};
  const count = (what: string): void => void (counts[what] = (counts[what] ?? 0) + 1);
  const history = new OperationHistory<string>(() => world.now);
  const meta = new DfsMeta();
  const isUp = (name: string): boolean => world.names.includes(name) && world.state(name) === 'running';
  let service: MetaService | undefined;

  function startMeta(host: Host): void {
    const peers = new Peers({
      streams: host.streams(port),
      config: transferConfig.resolve(transfer),
      clock: host.clock,
    });
    let reported = '';
    let notify: () => void = () => {};
    service = createMetaService({
      meta,
      log: memoryLog(meta),
      membership: {
        up: () => servers.filter(isUp),
        onChange(listener) {
          notify = listener;
          return () => {};
        },
      },
      orders: fileServerOrders(peers),
      clock: host.clock,
      random: host.random,
      onFatal: (cause) => violate(String(cause)),
      master,
    });
    const check = (): void => {
      const now = servers.filter(isUp).join();
      if (now !== reported) notify();
      reported = now;
      host.clock.wakeAt(host.clock.now() + 100, check);
    };
    check();
  }

  const ask = async (request: MetaRequest): Promise<MetaReply> => (service as MetaService).answer(request);

  async function startServer(host: Host): Promise<BlobStore | undefined> {
    const { clock, name: node } = host;
    const store = await openSimulated(host).catch(() => undefined);
    if (store === undefined) {
      host.exit('the store does not open'); // its disk has faults
      return undefined;
    }
    const { registration } = startFileServer(host, {
      meta,
      store,
      streams: host.streams(port),
      answer: ask,
      config: transfer,
    });
    const inline = new InlineWriter({
      node,
      meta,
      store,
      clock,
      ask,
      logger: silentLogger,
      incarnation: () => registration.incarnation,
    });
    store.onFailed = () => {
      void inline.close();
      host.exit('the disk failed');
    };
    return store;
  }

  function startClient(host: Host): void {
    const { clock, random: own, name: process } = host;
    const client = new DfsClient({
      servers: servers.map((name) => world.address(name, port)),
      streams: host.streams(0),
      clock,
      random: own,
      transfer,
      config: { putTimeoutMs: 3_000, getTimeoutMs: 3_000 },
      onFatal: (cause) => violate(String(cause)),
    });
    let number = 0;
    const work = async (): Promise<void> => {
      const key = pick(own, files) as string;
      if (chance(own, 0.5)) {
        const operation = history.begin({ process, f: 'read', key });
        try {
          const content = Buffer.from(await client.read(key)).toString();
          const [value = ''] = content.split('|');
          if (content !== contentOf(value)) violate(`${process} read ${content.length} wrong bytes of ${value}`);
          operation.ok(value);
          count('get');
        } catch (cause) {
          if ((cause as { readonly code?: string }).code === 'DFS_NOT_FOUND') operation.ok();
          else operation.fail();
          count((cause as { readonly code?: string }).code ?? String(cause));
        }
        return;
      }
      const value = `${process}.${host.incarnation}.${++number}.${pick(own, sizes)}`;
      const operation = history.begin({ process, f: 'write', key, value });
      try {
        await client.put(key, Buffer.from(contentOf(value)));
        operation.ok();
        count('put');
      } catch (cause) {
        const { code = String(cause) } = cause as { readonly code?: string };
        if (code === 'DFS_NO_QUORUM' || code === 'DFS_NO_SERVERS') operation.fail();
        else operation.info();
        count(code);
      }
    };
    const run = async (): Promise<void> => {
      for (; !phase.isCalm; await sleep(clock, below(own, 100))) await work();
      idle.add(process);
    };
    void run();
  }

  const phase = { isCalm: false };
  const idle = new Set<string>();
  world.addNode('meta', startMeta);
  for (const name of servers) world.addNode(name, startServer);
  await world.run(500);
  for (const name of clients) world.addNode(name, startClient);
  for (const endsAt = world.now + durationMs; world.now < endsAt && violations.length === 0;) {
    await world.run(below(random, 500));
    strike();
  }
  phase.isCalm = true;
  world.calm();
  await world.run(8_000);
  const status = await settled(ask({ kind: 'repair-status' }));
  if (idle.size < clients.length) violate(`the clients ${clients.filter((name) => !idle.has(name)).join()} still wait`);
  if (status.kind !== 'repair-status-reply' || status.status.lost + status.status.underReplicated > 0) {
    violate(`copies are missing: ${JSON.stringify(status)}`);
  }
  const { violations: wrong } = checkLinearizability(history.all(), registerModel, { statesMax: 100_000 });
  return { traceHash: world.traceHash(), violations: [...violations, ...wrong], counts };

  /** At most one server fails at a time, so that a majority of the copies stays. */
  function strike(): void {
    const name = pick(random, servers) as string;
    const down = servers.filter((one) => world.state(one) !== 'running');
    for (const one of down) if (chance(random, 0.5)) world.restart(one);
    const kind = below(random, 6);
    if (kind === 0 && down.length === 0) world.crash(name, chance(random, 0.5) ? 'host' : 'process');
    else if (kind === 1) world.disk(name).setFaults(pick(random, faults) ?? {});
    else if (kind === 2) world.network.partition([name]);
    else if (kind === 3) world.network.set({ loss: below(random, 3) / 20 });
    else if (kind === 4) slowDown(pick(random, [name, ...clients]) as string);
    else world.network.heal();
  }

  function slowDown(name: string): void {
    const bandwidth = pick(random, [125_000, 1_250_000, Infinity]) as number;
    for (const pair of [{ from: name }, { to: name }]) world.network.set({ bandwidth }, pair);
  }

  async function settled<Value>(promise: Promise<Value>): Promise<Value> {
    let value: { readonly is: Value } | undefined;
    void promise.then((is) => (value = { is }));
    await world.runUntil(() => value !== undefined);
    return (value as unknown as { readonly is: Value }).is;
  }
}

function contentOf(value: string): string {
  const bytes = Number(value.split('.').at(-1));
  return `${value}|`.padEnd(bytes, value);
}
