import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock, systemRandom } from '@grp/core';
import { createMetaService, DfsMeta } from '@grp/dfs';
import { createFileServer, DfsClient, fileServerOrders, openBlobStore, Peers, transferConfig } from '@grp/dfs/node';
import { hostConfig } from '@grp/host';
import { createServer } from '@grp/http-server/internal';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { openNetwork } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { onTestFinished } from 'vitest';
import { dfsServerConfig } from '../../src/config.ts';
import type { DfsPart } from '../../src/dfs-part.ts';
import { dfsRoutes } from '../../src/role.ts';
import type { LocalClientOptions } from '@grp/dfs/internal/node';

const ids = ['n1', 'n2', 'n3'];

/** Three file servers, their metadata in memory, and the HTTP API before them. `vanish`: a server is gone, and nobody knows. */
export async function openStore() {
  const meta = new DfsMeta();
  const [clock, logger, config] = [systemClock(), recordingLogger(), hostConfig.resolve({})];
  const peers = new Peers({ streams: dialStreams(), config: transferConfig.defaults });
  let index = 0;
  const service = createMetaService({
    meta,
    log: {
      propose: async (command) => meta.apply(command, ++index),
      readBarrier: async () => {},
      leader: () => undefined,
      leading: true,
      serving: true,
    },
    membership: { up: () => ids, onChange: () => () => {} },
    orders: fileServerOrders(peers),
    clock,
    random: systemRandom(),
    onFatal(cause) {
      throw cause;
    },
    defer: (callback) => void setImmediate(callback),
  });
  const folder = mkdtempSync(join(tmpdir(), 'grp-gathered-'));
  const closing: (() => Promise<void>)[] = [];
  const addresses: string[] = [];
  for (const id of ids) {
    const store = await openBlobStore({ dataDir: join(folder, id), config: { reserveBytes: 0 } });
    const network = await openNetwork({ bind: '127.0.0.1:0' });
    let incarnation = 0;
    const server = createFileServer({
      node: id,
      store,
      streams: network.streams,
      incarnation: () => incarnation,
      onDamaged: () => {},
      answer: (asked) => service.answer(asked),
    });
    const run = { life: `${id}-1`, address: server.address, zone: '', freeBytes: 2 ** 40 };
    const joined = await service.answer({ kind: 'join', node: id, ...run });
    if (joined.kind === 'joined') ({ incarnation } = joined);
    addresses.push(server.address);
    closing.push(async () => {
      await server.close();
      await network.close();
      await store.close();
    });
  }
  const client = new DfsClient({ servers: addresses, local: (asked) => service.answer(asked) } as LocalClientOptions);
  const http = createServer({ config, clock, logger });
  const group = { serving: true, raft: { status: () => ({ leader: 'n1' }) } };
  const context = { config: dfsServerConfig.resolve({}), clock, logger, recorder: undefined, name: 'n1' };
  dfsRoutes(http.app, { client, group } as unknown as DfsPart, context);
  const url = await http.app.listen({ host: '127.0.0.1', port: 0 });
  onTestFinished(async () => {
    await http.close(0);
    await client.close();
    void service.close();
    peers.close();
    for (const close of closing) await close();
  });
  return { url, vanish: async () => closing.pop()?.() };
}
