// One file server as a process of its own; the first one keeps the metadata, too.
import { join } from 'node:path';
import { systemClock, systemRandom } from '@grp/core';
import { openNetwork } from '@grp/transport-udp';
import { createMetaService, DfsMeta, type MetaReply, type MetaRequest } from '../../src/index.ts';
import {
  createFileServer,
  DfsClient,
  fileServerOrders,
  openBlobStore,
  Peers,
  transferConfig,
} from '../../src/nodejs/index.ts';
import { memoryLog } from './cluster.ts';

/** What the parent gives: the directory, this server's id, all ids, and the first server's address if this is another. */
interface ServerOrder {
  readonly folder: string;
  readonly id: string;
  readonly all: readonly string[];
  readonly first?: string;
}

const { folder, id, all, first } = JSON.parse(process.argv[2] ?? '') as ServerOrder;
const store = await openBlobStore({ dataDir: join(folder, id) });
const { streams } = await openNetwork({ bind: '127.0.0.1:0', maxStreams: 1_024, maxStreamsPerPeer: 1_024 });
const elsewhere: MetaReply = { kind: 'not-leader', ...(first !== undefined && { leader: first }) };
let asked = async (_request: MetaRequest): Promise<MetaReply> => elsewhere;
if (first === undefined) {
  const meta = new DfsMeta();
  const peers = new Peers({ streams, config: transferConfig.defaults });
  const service = createMetaService({
    meta,
    log: memoryLog(meta),
    orders: fileServerOrders(peers),
    clock: systemClock(),
    random: systemRandom(),
    membership: { up: () => all, onChange: () => () => {} },
    onFatal(cause) {
      throw cause;
    },
    defer: (callback) => void setImmediate(callback),
  });
  asked = (request) => service.answer(request);
}
let incarnation = 0;
const server = createFileServer({
  node: id,
  store,
  streams,
  incarnation: () => incarnation,
  answer: (request) => asked(request),
});
const client = new DfsClient({ servers: [first ?? server.address] });
const { freeBytes } = store.status();
const joined = await client.request({ kind: 'join', node: id, life: id, address: server.address, zone: '', freeBytes });
if (joined?.kind !== 'joined') throw new Error(`not joined: ${JSON.stringify(joined)}`);
({ incarnation } = joined);
process.once('disconnect', () => process.exit());
process.send?.(server.address);
