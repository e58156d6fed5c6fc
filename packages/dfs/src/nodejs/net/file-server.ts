import { hash } from 'node:crypto';
import {
  Events,
  GrpError,
  systemClock,
  type Cancel,
  type Clock,
  type Closable,
  type Listenable,
  type Logger,
  type OpenOptions,
  type Streams,
} from '@grp/core';
import {
  callbackError,
  checkOptions,
  Ending,
  guarded,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  type OptionChecks,
} from '@grp/core/edge';
import { decodeRequest } from '../../codec.ts';
import { failed, type MetaReply, type MetaRequest } from '../../messages.ts';
import { guardSync, isClock, isReply, isSettings, isStore, resolving } from '../../port-checks.ts';
import { refusalOf } from '../../request-types.ts';
import type { BlobStore } from '../store/blob-store.ts';
import { FrameBuffers } from '../store/frame-buffers.ts';
import { TransferBudget } from './budget.ts';
import { checkOf } from './cluster.ts';
import { transferConfig, type TransferConfig } from './config.ts';
import { NamedGets } from './outgoing-get.ts';
import { Peers } from './peer.ts';
import { Readers } from './readers.ts';
import { ServerConnection } from './server-connection.ts';
import type { TransferParts } from './transfers.ts';

/** Options of `createFileServer`. */
export interface FileServerOptions extends OpenOptions {
  /** This server's id, as the metadata knows it. */
  readonly node: string;
  readonly store: BlobStore;
  /** Accepts connections of clients and other servers, and opens those to other servers. Not closed by `close`. */
  readonly streams: Streams;
  /** The incarnation from the server's last join. 0 before the first join. Acknowledgements do not count then. */
  readonly incarnation: () => number;
  /** Responds to requests for the metadata. Never rejects. */
  readonly answer: (request: MetaRequest) => Promise<MetaReply>;
  /** A listener for the event `damaged`, which gets only the blob. */
  readonly onDamaged?: (blob: string) => void;
  readonly config?: Partial<TransferConfig>;
  readonly clock?: Clock;
}

const serverChecks: OptionChecks<FileServerOptions> = {
  ...openChecks,
  node: required(is.name),
  store: required(isStore),
  streams: required(is.objectWith('dial', 'onAccept')),
  incarnation: required(is.function),
  answer: required(is.function),
  onDamaged: is.function,
  config: isSettings,
  clock: isClock,
};

/** What a file server reports. */
export interface FileServerEvent {
  /** A reader has found a corrupt blob. The program should send a `rot-report`. */
  readonly type: 'damaged';
  readonly blob: string;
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
export interface FileServer extends Closable, Listenable<FileServerEvent> {
  /** Its address, `host:port`. */
  readonly address: string;
  /** Responds to a metadata request as for a client, with the content of a small file. Never rejects. */
  answer(request: MetaRequest): Promise<MetaReply>;
  status(): FileServerStatus;
  /** Ends all transfers. The store stays open. Idempotent. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Serves the blobs of a store, and passes on requests for the metadata. @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID */
export function createFileServer(given: FileServerOptions): FileServer {
  const options = checkOptions('createFileServer', given, serverChecks);
  options.signal?.throwIfAborted();
  const { node, store, streams, clock = systemClock() } = options;
  const { logger, incarnation, ask, reportDamaged, events } = guardedParts(options);
  const config = transferConfig.resolve(options.config);
  const counters = new Map<string, number>();
  const count = (name: string, by = 1): void => void counters.set(name, (counters.get(name) ?? 0) + by);
  const connections = new Set<ServerConnection>();
  const budget = new TransferBudget(config.budgetBytes);
  const buffers = new FrameBuffers();
  const peers = new Peers({ streams, config, node, buffers, clock });
  const onDamaged = (blob: string): void => {
    count('damaged');
    logger.log('warn', 'dfs.blob-damaged', { blob });
    reportDamaged?.(blob);
    events.emit({ type: 'damaged', blob });
  };
  const readers = new Readers(store, clock, config.keptBlobsMax);
  const handle = (request: MetaRequest): Promise<MetaReply> =>
    handleLocally({ store, onDamaged, readers }, request, ask);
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
    namedGets: new NamedGets(),
    respond(bytes) {
      const request = decodeRequest(bytes);
      return request === undefined ? Promise.resolve(notUnderstood) : handle(request);
    },
  };
  const stopAccepting = acceptPeers(streams, parts, connections, logger);
  const stopWatching = watchStalls(connections, clock, config.stallMs);
  const ending = new Ending();
  const close = (): Promise<void> => ending.end(release);
  const release = async (): Promise<void> => {
    events.close();
    stopWatching();
    stopAccepting();
    peers.close();
    readers.close();
    for (const { session } of connections) session.close();
    await Promise.all([...connections].map(({ gone }) => gone));
  };
  return {
    address: streams.self,
    answer: handle,
    status: () => ({
      connections: connections.size,
      transfers: [...connections].reduce((sum, { transfers }) => sum + transfers.size, 0),
      budgetUsedBytes: budget.usedBytes,
      counters: Object.fromEntries(counters),
    }),
    on: events.on.bind(events),
    events: (how) => events.iterate(how),
    close,
    closed: ending.closed,
    [Symbol.asyncDispose]: close,
  };
}

/** The functions of the program, and its listeners. */
function guardedParts(options: FileServerOptions) {
  const logger = guardedLogger(options.logger);
  const report = reporterOf({ onError: options.onError, logger });
  const incarnation = guardSync({ what: 'incarnation', gives: is.whole(), otherwise: 0, report }, options.incarnation);
  const ask = resolving({ what: 'answer', gives: isReply, otherwise: serviceFailed, report }, options.answer);
  const reportDamaged = options.onDamaged && guarded(report, 'onDamaged', options.onDamaged);
  const events = new Events<FileServerEvent>((cause) => report(callbackError('A listener', cause)), ['damaged']);
  return { logger, incarnation, ask, reportDamaged, events };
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
    const connection = new ServerConnection(parts, checkOf(streams, stream.peer, false), (why) => {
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
const serviceFailed = failed('DFS_META_UNREACHABLE', 'the metadata service of this server has failed', true);
const altered = failed('DFS_CORRUPT', 'the content does not fit its SHA-256');

/**
 * Handles metadata requests. Also refuses small files that were changed on their way, and adds the content of a small
 * file to the response to a lookup if this server has a replica.
 */
async function handleLocally(
  { store, onDamaged, readers }: Pick<TransferParts, 'store' | 'onDamaged'> & { readonly readers: Readers },
  request: MetaRequest,
  handle: (request: MetaRequest) => Promise<MetaReply>,
): Promise<MetaReply> {
  const refusal = refusalOf(request);
  if (refusal !== undefined) return refusal;
  if (request.kind === 'keep-blobs') return readers.keep(request);
  if (request.kind === 'keep-all') return readers.keepAll(request);
  if (request.kind === 'commit-put' && request.content !== undefined) {
    const isGood = hash('sha256', request.content, 'hex') === request.sha256;
    return isGood ? handle(request) : altered;
  }
  const reply = await handle(request);
  if (request.kind !== 'lookup' || reply.kind !== 'found' || reply.content !== undefined) return reply;
  const { blob, bytes, parts } = reply.manifest;
  // The blob of a file in parts is not its content.
  if (
    blob === undefined ||
    parts !== undefined ||
    bytes === 0 ||
    bytes > (request.inlineMax ?? 0) ||
    !store.has(blob)
  ) {
    return reply;
  }
  try {
    return { ...reply, holders: [], content: await store.readSmall(blob) };
  } catch (cause) {
    // The client asks the other holders.
    if (cause instanceof GrpError && cause.code === 'DFS_BLOB_DAMAGED') onDamaged(blob);
    return reply;
  }
}
