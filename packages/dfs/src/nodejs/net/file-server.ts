import { hash } from 'node:crypto';
import { GrpError, silentLogger, systemClock, type Cancel, type Clock, type Logger, type Streams } from '@grp/core';
import { decodeRequest, encodeReply } from '../../codec.ts';
import { failed, type MetaReply, type MetaRequest } from '../../messages.ts';
import type { BlobStore } from '../store/blob-store.ts';
import { FrameBuffers } from '../store/frame-buffers.ts';
import { Budget } from './budget.ts';
import { transferConfig, type TransferConfig } from './config.ts';
import { Peers } from './peer.ts';
import { Readers } from './readers.ts';
import { ServerConnection } from './server-connection.ts';
import type { TransferParts } from './transfers.ts';

/** Options of `createFileServer`. */
export interface FileServerOptions {
  /** This server's id, as the metadata knows it. */
  readonly node: string;
  readonly store: BlobStore;
  /** Accepts connections of clients and other servers, and opens those to other servers. Not closed by `close`. */
  readonly streams: Streams;
  /** The incarnation from the server's last join. 0 before the first join. Acknowledgements do not count then. */
  readonly incarnation: () => number;
  /** Answers requests for the metadata. Never rejects. */
  readonly answer: (request: MetaRequest) => Promise<MetaReply>;
  /** Called for each damaged blob. The program should send a `rot-report`. */
  readonly onDamaged?: (blob: string) => void;
  readonly config?: Partial<TransferConfig>;
  readonly clock?: Clock;
  readonly logger?: Logger;
}

/** The state and the counters of a file server. */
export interface FileServerStatus {
  readonly connections: number;
  readonly transfers: number;
  /** Content in memory. */
  readonly budgetUsedBytes: number;
  /** How many transfers were done and refused, by name (`put-stored`, `put-wrong-crc`, `get-stalled`, …). */
  readonly counters: Readonly<Record<string, number>>;
}

/** A server for the blobs of one store. */
export interface FileServer {
  /** Its address, `host:port`. */
  readonly address: string;
  /** Answers a metadata request as for a client, with the content of a small file. Never rejects. */
  answer(request: MetaRequest): Promise<MetaReply>;
  status(): FileServerStatus;
  /** Ends all transfers. The store stays open. Idempotent. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Serves the blobs of a store, and passes on requests for the metadata. @throws GrpError CONFIG_INVALID */
export function createFileServer(options: FileServerOptions): FileServer {
  const { node, store, streams, incarnation, logger = silentLogger, clock = systemClock() } = options;
  const config = transferConfig.resolve(options.config);
  const counters = new Map<string, number>();
  const count = (name: string, by = 1): void => void counters.set(name, (counters.get(name) ?? 0) + by);
  const connections = new Set<ServerConnection>();
  const budget = new Budget(config.budgetBytes);
  const buffers = new FrameBuffers();
  const peers = new Peers({ streams, config, node, buffers, clock });
  const onDamaged = (blob: string): void => {
    count('damaged');
    logger.log('warn', 'dfs.blob-damaged', { blob });
    options.onDamaged?.(blob);
  };
  const readers = new Readers(store, clock, config.keptBlobsMax);
  const answer = (request: MetaRequest): Promise<MetaReply> =>
    answerHere({ store, onDamaged, readers }, request, options.answer);
  const parts: TransferParts = {
    node,
    store,
    config,
    clock,
    budget,
    buffers,
    peers,
    count,
    incarnation,
    onDamaged,
    fetching: new Map(),
    puts: new Map(),
    retaining: new Set(),
    async answer(bytes) {
      const request = decodeRequest(bytes);
      return encodeReply(request === undefined ? notUnderstood : await answer(request));
    },
  };
  const stopAccepting = acceptPeers(streams, parts, connections, logger);
  const stopWatching = watchStalls(connections, clock, config.stallMs);
  const close = async (): Promise<void> => {
    stopWatching();
    stopAccepting();
    peers.close();
    readers.close();
    for (const { session } of connections) session.close();
    await Promise.all([...connections].map(({ gone }) => gone));
  };
  return {
    address: streams.self,
    answer,
    status: () => ({
      connections: connections.size,
      transfers: [...connections].reduce((sum, { transfers }) => sum + transfers.size, 0),
      budgetUsedBytes: budget.usedBytes,
      counters: Object.fromEntries(counters),
    }),
    close,
    [Symbol.asyncDispose]: close,
  };
}

/** Adds new connections, until it is cancelled. */
function acceptPeers(
  streams: Streams,
  parts: TransferParts,
  connections: Set<ServerConnection>,
  logger: Logger,
): Cancel {
  const { config, count } = parts;
  return streams.onAccept((stream) => {
    if (connections.size >= config.connectionsMax) {
      count('connection-refused');
      return undefined;
    }
    const connection = new ServerConnection(parts, (why) => {
      connections.delete(connection);
      if (why === undefined) return;
      count(`cut-${why}`);
      logger.log('info', 'dfs.peer-cut-off', { peer: stream.peer, why });
    });
    connections.add(connection);
    connection.session.attach(stream);
    return connection.session.handlers;
  });
}

/** Ends transfers that make no progress, until it is cancelled. */
function watchStalls(connections: ReadonlySet<ServerConnection>, clock: Clock, stallMs: number): Cancel {
  const watch = (): Cancel =>
    clock.wakeAt(clock.now() + Math.max(10, stallMs / 4), () => {
      for (const connection of connections) connection.endStalled(clock.now() - stallMs);
      cancel = watch();
    });
  let cancel = watch();
  return () => cancel();
}

const notUnderstood = failed('DFS_REQUEST_INVALID', 'The request is invalid.');
const altered = failed('DFS_CORRUPT', 'the content does not fit its SHA-256');

/**
 * Answers metadata requests. Also refuses small files that were changed on their way, and adds the content of a small
 * file to the answer of a lookup if this server has a copy.
 */
async function answerHere(
  { store, onDamaged, readers }: Pick<TransferParts, 'store' | 'onDamaged'> & { readonly readers: Readers },
  request: MetaRequest,
  answer: (request: MetaRequest) => Promise<MetaReply>,
): Promise<MetaReply> {
  if (request.kind === 'keep-blobs') return readers.keep(request);
  if (request.kind === 'commit-put' && request.content !== undefined) {
    const isGood = hash('sha256', request.content, 'hex') === request.sha256;
    return isGood ? answer(request) : altered;
  }
  const reply = await answer(request);
  if (request.kind !== 'lookup' || reply.kind !== 'found' || reply.content !== undefined) return reply;
  const { blob, bytes, parts } = reply.manifest;
  // The blob of a file in parts is not its content.
  if (blob === undefined || parts !== undefined || bytes === 0 || bytes > (request.inlineMax ?? 0) || !store.has(blob))
    return reply;
  try {
    return { ...reply, holders: [], content: await store.readSmall(blob) };
  } catch (cause) {
    // The client asks the other holders.
    if (cause instanceof GrpError && cause.code === 'DFS_BLOB_DAMAGED') onDamaged(blob);
    return reply;
  }
}
