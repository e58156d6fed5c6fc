import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { Manifest, MetaReply, MetaRequest } from '@grp/dfs';
import { dfsError } from '@grp/dfs/internal';
import type { DfsClient, PutFileOptions } from '@grp/dfs/node';
import { hostConfig } from '@grp/host';
import { createServer } from '@grp/http-server/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { onTestFinished } from 'vitest';
import { dfsServerConfig } from '../../src/config.ts';
import type { DfsPart } from '../../src/dfs-part.ts';
import { dfsRoutes } from '../../src/role.ts';

/** What a made-up store was asked to put. */
export interface Put {
  readonly name: string;
  readonly content: Parameters<DfsClient['put']>[1];
  readonly bytes: Buffer;
}

/** The HTTP API of the file store, over a store that responds as `state` says; asked without sockets. */
export function fileApi() {
  const clock = new ManualClock();
  const logger = recordingLogger();
  const config = hostConfig.resolve({});
  const state: { leader: string | undefined; answer: MetaReply | undefined; puts: Put[]; goneFor: number } = {
    leader: 'n1',
    answer: undefined,
    puts: [],
    goneFor: 0,
  };
  const client: Pick<DfsClient, 'put' | 'get' | 'remove' | 'request'> = {
    /** The next `goneFor` gets find no copy, because newer versions have replaced theirs. */
    get(_name, { known, range: { offset = 0, length = known?.manifest.bytes ?? 0 } = {} } = {}) {
      const manifest = known?.manifest as Manifest;
      const found =
        state.goneFor-- > 0 ? clock.advance(1).then(() => gone()) : Promise.resolve({ manifest, offset, length });
      return { stream: Readable.from([Buffer.alloc(length, 'x')]), found };
    },
    async put(name, content, options: PutFileOptions = {}) {
      const bytes = content instanceof Uint8Array ? Buffer.from(content) : await buffer(content as Readable);
      state.puts.push({ name, content, bytes });
      if (state.answer === undefined) return aborted(options.signal);
      return { name, version: 1, bytes: bytes.length, sha256: '0'.repeat(64), replicas: ['n1'] };
    },
    remove: () => new Promise(() => {}), // in a pause between two requests
    async request(_request: MetaRequest, signal) {
      return state.answer ?? (await aborted(signal as AbortSignal | undefined).catch(() => undefined));
    },
  };
  const raft = { status: () => ({ leader: state.leader }) };
  const source = { client, group: { serving: true, raft } };
  // Of the other file servers, n2 works, n3 refuses the request, n4 hangs, and n5 is down.
  const others = {
    meta: { state: { servers: new Map(['n1', 'n2', 'n3', 'n5'].map((id) => [id, {}])) } },
    peers: { up: () => ['n1', 'n2', 'n3', 'n4'], address: (node: string) => (node === 'n5' ? undefined : node) },
    askAt: async (address: string) => (address === 'n4' ? gone() : { kind: address === 'n2' ? 'done' : 'failed' }),
  };
  const part = { ...source, ...others, local: source, scrubber: { hurry() {} } } as unknown as DfsPart;
  const server = createServer({ config, clock, logger });
  const context = { config: dfsServerConfig.resolve({}), clock, logger, recorder: undefined, name: 'n1' };
  server.app.addHook('onRequest', async ({ raw: { socket } }) => {
    // What is asked from within has none of these.
    Object.assign(socket, { setTimeout: () => socket, bytesRead: 0, bytesWritten: 0 });
  });
  dfsRoutes(server.app, part, context);
  onTestFinished(() => server.close(0));
  return { app: server.app, clock, state, part };
}

function gone(): never {
  throw dfsError('DFS_NOT_FOUND');
}

/** Never responds: fails when it is given up. */
function aborted(signal: AbortSignal | undefined): Promise<never> {
  return new Promise((_resolve, reject) => {
    signal?.addEventListener('abort', () => reject(dfsError('DFS_ABORTED')), { once: true });
  });
}
