// One file server on a simulated host: the real blob store, server and registration.
import { silentLogger } from '@grp/core';
import type { Host } from '@grp/sim';
import type { DfsMeta, MetaReply, MetaRequest } from '../../src/index.ts';
import { createFileServer, type BlobStore, type FileServer, type FileServerOptions } from '../../src/nodejs/index.ts';
import { Registration, type RegistrationOptions } from '../../src/nodejs/server/registration.ts';

interface ServerParts
  extends
    Pick<FileServerOptions, 'store' | 'streams' | 'answer' | 'config'>,
    Partial<Pick<RegistrationOptions, 'node' | 'ask' | 'unnamed'>> {
  readonly meta: DfsMeta;
  readonly answer: (request: MetaRequest) => Promise<MetaReply>;
}

export interface SimulatedServer {
  readonly store: BlobStore;
  readonly server: FileServer;
  readonly registration: Registration;
}

/** Serves the store, and joins. Without `ask`, the registration calls `answer`. */
export function startFileServer({ name, clock, random }: Host, parts: ServerParts): SimulatedServer {
  const { node = name, meta, store, streams, answer, ask = answer, unnamed, config = {} } = parts;
  const registration = new Registration({
    node,
    address: streams.self,
    zone: '',
    store,
    sha256Of: (blob) => meta.state.blobs.sha256Of(blob),
    ask,
    clock,
    random: random.fork('dfs-life'),
    logger: silentLogger,
    onJoined() {},
    ...(unnamed && { unnamed }),
  });
  const server = createFileServer({
    node,
    store,
    streams,
    clock,
    config,
    answer,
    incarnation: () => registration.incarnation,
    onDamaged: (blob) => registration.damaged(blob),
  });
  registration.start();
  return { store, server, registration };
}
