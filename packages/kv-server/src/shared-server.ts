// Several processes of one host use one server of the store. The lock of the data directory decides which one runs it. That
// process responds to the others on a port of loopback, which it names in a file of the directory, together with a
// secret.
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import {
  causeText,
  GrpError,
  httpStatuses,
  parseRecord,
  sleep,
  type Clock,
  type Millis,
  type OpenOptions,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { HttpStreams, readWhole } from '@grp/host/api';
import { readOwnText, writeAtomically } from '@grp/host/internal';
import {
  answerKvRequest,
  connectKv,
  httpTransport,
  Kv,
  kvError,
  type KvService,
  type KvTransport,
  type LeaseRoute,
} from '@grp/kv';
import type { SharedTarget } from './lease-shared.ts';
import { positionOf } from './position-header.ts';
import { serveWatches } from './watch-route.ts';

/** A server in this process that holds the data directory. */
export interface OwnServer {
  readonly service: KvService;
  /** Resolves when the store responds. */
  start(): Promise<void>;
  stop(how: { readonly leave: boolean }): Promise<void>;
  readonly closed: Promise<Error | undefined>;
}

interface SharedOptions extends OpenOptions {
  readonly dataDir: string;
  /** The name of the server in errors. */
  readonly address: string;
  /** @throws GrpError NODE_DATA_DIR_LOCKED if another process has the directory */
  readonly build: () => Promise<OwnServer>;
  /** The options that all processes should agree on, as text. */
  readonly settings: string;
  readonly timeoutMs: Millis;
  readonly clock: Clock;
  readonly warn: (code: string, text: string) => void;
}

/** The content of the file. */
interface Door {
  readonly port: number;
  readonly secret: string;
  readonly settings: string;
}

const doorFile = 'shared-server.json';
/** A request that stays open as long as both processes want: it tells each of them when the other one ends. */
const presencePath = '/presence';
const bodyBytesMax = 2_000_000;
const requestMsMax: Millis = 60_000;
const checkIntervalMs: Millis = 50;
const failedMs: Millis = 1_000;
/** A process that has held the directory for so long without the file does not share it. */
const doorMs: Millis = 10_000;
/** When a whole host stops, its processes get their signals at about the same time. */
const togetherMs: Millis = 200;

/**
 * Runs the server if no other process of the host does. Otherwise, it uses that one, and takes it over when its process
 * ends or closes the store.
 * @throws GrpError as `openKv`
 */
export async function openShared(options: SharedOptions): Promise<Kv> {
  const { clock, timeoutMs, signal, logger, onError } = options;
  const share = new Share(options);
  const deadline = clock.now() + Math.min(doorMs, timeoutMs);
  let found = await share.find();
  while (found instanceof GrpError) {
    if (clock.now() >= deadline) throw found;
    await sleep(clock, checkIntervalMs);
    found = await share.find();
  }
  const common = { clock, logger, onError, onClose: () => share.close(), ended: share.failed.promise };
  if ('service' in found) return new Kv(found.service, common);
  share.follow(found.ended);
  const { backend } = connectKv({ servers: [options.address], transport: share.transport, clock, logger });
  const kv = new Kv(Object.assign(backend, { leaseRoute: () => share.leaseRoute() }), common);
  try {
    await kv.leases({ timeoutMs, signal });
    return kv;
  } catch (cause) {
    await kv.close();
    throw cause;
  }
}

/** This process's part in the server of its host. */
class Share {
  /** Resolves if the server fails while this process runs it. The store then closes, and another process takes over. */
  readonly failed = withResolvers<Error>();
  readonly #options: SharedOptions;
  readonly #file: string;
  readonly #closed = new AbortController();
  #door: Door | undefined;
  /** Defined while this process runs the server. */
  #ownRoute: LeaseRoute | undefined;
  #stopOwn: (() => Promise<void>) | undefined;
  #following: Promise<void> | undefined;

  constructor(options: SharedOptions) {
    this.#options = options;
    this.#file = join(options.dataDir, doorFile);
  }

  /** Sends each request to the process that runs the server at that time. */
  readonly transport: KvTransport = {
    post: async (_, path, body, options) => this.#through((to, server) => to.post(server, path, body, options)),
    get: async (_, path, options) => this.#through((to, server) => to.get(server, path, options)),
  };

  /** Starts the server, or connects to the process that runs it. An error: the directory is locked, but nobody responds yet. */
  async find(): Promise<{ readonly service: KvService } | { readonly ended: Promise<void> } | GrpError> {
    const { build, settings, warn } = this.#options;
    const own = await build().catch((cause: unknown) => {
      if (cause instanceof GrpError && cause.code === 'NODE_DATA_DIR_LOCKED') return cause;
      throw cause;
    });
    if (!(own instanceof GrpError)) return this.#serve(own);
    const door = parseRecord((await readOwnText(this.#file, bodyBytesMax)) ?? '') as Door | undefined;
    if (door === undefined) return own;
    const { signal } = this.#closed;
    const transport = httpTransport({ token: door.secret });
    const lines = await transport.get(`127.0.0.1:${door.port}`, presencePath, { signal }).catch(() => undefined);
    if (lines === undefined) return own;
    if (door.settings !== settings) {
      warn(
        'KV_OPTIONS_DIFFER',
        `Another process runs the store with ${door.settings}. The options of this one count when it takes over.`,
      );
    }
    this.#door = door;
    return { ended: untilEnd(lines) };
  }

  /** Each time the server's process has ended, this one tries to take its place. */
  follow(firstEnded: Promise<void>): void {
    const { clock, warn } = this.#options;
    const { signal } = this.#closed;
    const follow = async (): Promise<void> => {
      let problem = '';
      for (await firstEnded; !signal.aborted;) {
        this.#door = undefined;
        try {
          const found = await this.find();
          if ('service' in found) return;
          await (found instanceof GrpError ? sleep(clock, checkIntervalMs, signal) : found.ended);
        } catch (cause) {
          if (signal.aborted) return;
          if (causeText(cause) !== problem) {
            warn('KV_TAKEOVER_FAILED', `This process cannot take over the store: ${causeText(cause)}`);
          }
          problem = causeText(cause);
          await sleep(clock, failedMs, signal);
        }
      }
    };
    this.#following = follow();
  }

  async leaseRoute(): Promise<LeaseRoute> {
    const { route } = await import('./lease-shared.ts');
    const target = (): SharedTarget | undefined => {
      if (this.#ownRoute === undefined) {
        const servers = this.#door === undefined ? [] : [`127.0.0.1:${this.#door.port}`];
        return { other: { servers, token: this.#door?.secret } };
      }
      const own = this.#ownRoute.target();
      return own === undefined ? undefined : { module: this.#ownRoute.module, own };
    };
    return { module: route.module, target };
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#following;
    const stop = this.#stopOwn;
    this.#stopOwn = undefined;
    await stop?.();
  }

  async #serve(own: OwnServer): Promise<{ readonly service: KvService }> {
    const { clock, settings } = this.#options;
    const secret = randomBytes(24).toString('base64url');
    const others = new Set<ServerResponse>();
    const streams = new HttpStreams(clock);
    const server = process.getBuiltinModule('node:http').createServer({ keepAliveTimeout: 0 }, (request, response) => {
      respond({ service: own.service, clock, secret, others, streams }, request, response).catch((cause: unknown) =>
        refuse(response, cause),
      );
    });
    const stop = async (leave: boolean): Promise<void> => {
      await rm(this.#file, { force: true }).catch(() => {}); // while the directory is still locked
      server.close();
      await own.stop({ leave }).finally(() => server.closeAllConnections());
    };
    // A server that waits for its Raft group must not hold up `close`.
    const giveUp = (): void => void (this.#stopOwn === undefined && own.stop({ leave: false }).catch(() => {}));
    const cancel = this.#afterClose(failedMs, giveUp);
    try {
      await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
      this.#door = { port: (server.address() as AddressInfo).port, secret, settings };
      await writeAtomically(this.#file, JSON.stringify(this.#door));
      this.#ownRoute = await own.service.leaseRoute();
      await own.start();
    } catch (cause) {
      this.#ownRoute = undefined;
      await stop(false);
      throw cause;
    } finally {
      cancel.abort();
    }
    void own.closed.then((cause) => cause && this.failed.resolve(cause));
    this.#stopOwn = async () => {
      if (others.size > 0) await sleep(clock, togetherMs);
      // If another process continues with this directory, the host keeps its place and its vote.
      await stop(others.size === 0);
    };
    return { service: own.service };
  }

  /** Calls `act` some time after `close`, unless the result is aborted before. */
  #afterClose(ms: Millis, act: () => void): AbortController {
    const cancel = new AbortController();
    const { signal } = cancel;
    const wait = (): void => void sleep(this.#options.clock, ms, signal).then(() => signal.aborted || act());
    if (this.#closed.signal.aborted) wait();
    else this.#closed.signal.addEventListener('abort', wait, { signal });
    return cancel;
  }

  #through<Result>(send: (transport: KvTransport, server: string) => Promise<Result>): Promise<Result> {
    const door = this.#door;
    if (door === undefined) {
      throw kvError('KV_UNAVAILABLE', { context: { problem: 'no process of this host runs the server' } });
    }
    return send(httpTransport({ token: door.secret }), `127.0.0.1:${door.port}`);
  }
}

async function untilEnd(lines: AsyncIterable<string>): Promise<void> {
  try {
    for await (const _ of lines);
  } catch {
    // A broken connection is an end, too.
  }
}

interface ServingParts {
  readonly service: KvService;
  readonly clock: Clock;
  readonly secret: string;
  /** The open requests to `presencePath`. */
  readonly others: Set<ServerResponse>;
  readonly streams: HttpStreams;
}

/**
 * Responds to the requests of `connectKv`. The node's own HTTP API may need certificates that a program does not have.
 */
async function respond(
  { service, clock, secret, others, streams }: ServingParts,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { url = '', headers } = request;
  const given = Buffer.from(headers.authorization ?? '');
  const wanted = Buffer.from(`Bearer ${secret}`);
  if (given.length !== wanted.length || !timingSafeEqual(given, wanted)) return void response.writeHead(401).end();
  const gone = new AbortController();
  const { signal } = gone;
  response.on('close', () => {
    others.delete(response);
    if (!response.writableFinished) gone.abort();
  });
  if (url === presencePath) {
    others.add(response);
    return response.flushHeaders();
  }
  const name = url.replace('/v1/kv/', '');
  if (name === 'status') {
    const servers = (await service.members()).map((member) => ({ ...member, id: member.name }));
    return void response.end(JSON.stringify({ servers, position: service.position }));
  }
  const bytes = await readWhole(request.iterator({ destroyOnReturn: false }), bodyBytesMax);
  request.resume(); // the rest of a refused body would block the next request on this connection
  const body = bytes && parseRecord(bytes.toString());
  if (body === undefined) {
    throw kvError('KV_REQUEST_TOO_LARGE', {
      context: { bytes: headers['content-length'] ?? 'more', max: bodyBytesMax },
    });
  }
  if (name !== 'watch') {
    const timeoutMs = Math.min(0.8 * Number(headers['grp-timeout-ms'] ?? Infinity), requestMsMax);
    const options = { signal, timeoutMs, position: positionOf(headers) };
    return void response.end(JSON.stringify(await answerKvRequest(service, { name, body }, options)));
  }
  return serveWatches(streams, { raw: response }, body, { service, clock });
}

function refuse(response: ServerResponse, cause: unknown): void {
  if (response.headersSent) return void response.destroy();
  const { code, kind, message, hint } =
    cause instanceof GrpError ? cause : kvError('KV_UNAVAILABLE', { context: { problem: causeText(cause) } });
  return void response.writeHead(httpStatuses[kind]).end(JSON.stringify({ error: { code, message, hint } }));
}
