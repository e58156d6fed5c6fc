import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import {
  causeText,
  Events,
  jsonCodec,
  parseAddress,
  type Address,
  type Cancel,
  type Codec,
  type Listenable,
  type Logger,
  type NodeId,
  type OpenOptions,
  type Streams,
} from '@grp/core';
import {
  callbackError,
  callNow,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  openChecks,
  opening,
  reporterOf,
  secret,
  type OptionChecks,
} from '@grp/core/edge';
import { nodeDisk } from '@grp/storage/node';
import { dialStreams, openNetwork, resolveAddress, type NetworkOptions } from '@grp/transport-udp';
import { checkOpenOptions } from '@grp/transport-udp/internal';
import { clientChecks, createTrackerClient, type RequestOptions, type TrackerClient } from '../client/client.ts';
import { eventNames, type TrackerEvent } from '../client/groups.ts';
import type { TrackerClientOptions } from '../client/machine.ts';
import { trackerConfig } from '../config.ts';
import { trackerError } from '../errors.ts';
import type { TrackerCrypto } from '../ports.ts';
import { createTracker, trackerChecks, type Tracker, type TrackerOptions } from '../server/server.ts';
import { verifyTicket } from '../ticket.ts';
import { nodeCrypto } from './crypto.ts';
import { storedSeed } from './seed.ts';
import {
  tlsClientCheck,
  tlsServerCheck,
  tlsStreams,
  type TlsClientOptions,
  type TlsServerOptions,
} from './tls-streams.ts';

/** The port of the role `tracker`, for addresses without one. */
const defaultPort = 7_949;
/** The discard port (RFC 863), for a member without a socket of its own. */
const nowhere = '127.0.0.1:9';
/** The length of a secret key. */
const seedBytes = 32;
/** The upper bound of the network's settings for streams. */
const networkStreamsMax = 65_536;

/** The options of `openTracker`. Only `bind` is required. */
export interface OpenTrackerOptions
  extends Pick<NetworkOptions, 'bind' | 'advertise' | 'allow' | 'clock'>, OpenOptions, TrackerOptions {
  /** The directory for groups and the tracker's secret key. Without it, they are lost when the tracker stops. */
  readonly dataDir?: string | undefined;
  /** Without it, connections are not encrypted. */
  readonly tls?: TlsServerOptions | undefined;
}

/** A running tracker with its own port. */
export interface OpenedTracker extends Omit<Tracker, 'start' | 'stop'>, AsyncDisposable {
  /** Stops the tracker and releases its port and directory, so that the process can end. Can be called again. */
  close(): Promise<void>;
}

const serverChecks = { ...trackerChecks, dataDir: is.name, tls: tlsServerCheck };

/**
 * Opens a port and starts a tracker on it.
 * @throws GrpError as `openNetwork` and `Tracker.start`, DISK_LOCKED
 * @example
 * const tracker = await openTracker({ bind: '0.0.0.0:7949', dataDir: 'tracker-data' });
 * await tracker.close();
 */
export async function openTracker(options: OpenTrackerOptions): Promise<OpenedTracker> {
  const { signal, ...given } = checkOpenOptions('openTracker', options, serverChecks);
  return opening(signal, () => serve(given));
}

async function serve(options: OpenTrackerOptions): Promise<OpenedTracker> {
  const { dataDir, tls, motd, adminToken, config, onError, ...given } = options;
  const { clock } = given;
  const logger = guardedLogger(given.logger);
  const { connectionsMax, connectionsPerHostMax } = trackerConfig.resolve(config);
  // The network's limits are above those of the tracker, so that the tracker can say why it refuses a client.
  const limits = {
    maxStreams: Math.min(networkStreamsMax, 2 * connectionsMax),
    maxStreamsPerPeer: Math.min(networkStreamsMax, 2 * connectionsPerHostMax),
  };
  const network = await openNetwork({ ...limits, ...given, logger, onError });
  const disk = dataDir === undefined ? undefined : nodeDisk(dataDir);
  const releases: (() => unknown)[] = [() => network.close(), () => disk?.close()];
  const ending = new Ending();
  const end = (error?: Error): Promise<void> =>
    ending.end(async () => {
      for (const release of releases.toReversed()) await release();
    }, error);
  const close = (): Promise<void> => end();
  try {
    await network.transport.close();
    if (disk !== undefined) releases.push(await disk.lock());
    const streams =
      tls === undefined ? network.streams : tlsStreams({ streams: network.streams, server: tls, clock, logger });
    const tracker = createTracker(
      { streams, crypto: nodeCrypto(), disk, clock, logger },
      { motd, adminToken, config, onError },
    );
    releases.push(() => tracker.close());
    await tracker.start();
    tracker.closed.then(end).catch(() => {}); // `closed` has the error
    return {
      address: tracker.address,
      publicKey: tracker.publicKey,
      metrics: () => tracker.metrics(),
      groups: () => tracker.groups(),
      execute: (command, wait) => tracker.execute(command, wait),
      on: tracker.on.bind(tracker),
      events: (how) => tracker.events(how),
      onFault: (listener) => tracker.on('fault', listener),
      close,
      closed: ending.closed,
      [Symbol.asyncDispose]: close,
    };
  } catch (cause) {
    await close();
    throw cause;
  }
}

/** The options of `openTrackerClient`. Only `tracker` and `nick` are required. */
export interface OpenTrackerClientOptions
  extends Omit<TrackerClientOptions, 'streams' | 'address' | 'signer' | 'crypto' | 'logger'>, OpenOptions {
  /**
   * The IP address and port at which other members reach your program. Without it, they can only use `send`, and views
   * list this member with the placeholder `127.0.0.1:9`.
   */
  readonly address?: string | undefined;
  /** The member's secret key, 32 bytes. With the same key, it gets its nick and roles back. Default: a new key. */
  readonly seed?: Uint8Array | undefined;
  /** A directory that keeps the secret key of each nick, in place of `seed`. */
  readonly dataDir?: string | undefined;
  /** Without it, the connection is not encrypted. */
  readonly tls?: TlsClientOptions | undefined;
  /** Converts the messages of `send` to bytes and back (default: JSON). */
  readonly codec?: Codec | undefined;
  /** How long the first connection may take (default `requestTimeoutMs`). */
  readonly timeoutMs?: number | undefined;
}

/** A value that a member has sent through the tracker. */
export interface RelayedMessage<Message> {
  readonly group: string;
  readonly from: NodeId;
  readonly payload: Message;
}

/** An event of a client whose messages are values. */
export type OpenedTrackerEvent<Message = unknown> =
  | Exclude<TrackerEvent, { readonly type: 'message' }>
  | ({ readonly type: 'message' } & RelayedMessage<Message>);

/** A connected client with its own connection. */
export interface OpenedTrackerClient<Message = unknown>
  extends Omit<TrackerClient, 'on' | 'events'>, Listenable<OpenedTrackerEvent<Message>>, AsyncDisposable {
  /** As `relay`, for a value. `to` is the `id` of a connected member of the group, not its nick. */
  send(group: string, to: string, message: Message, options?: RequestOptions): Promise<void>;
  /** @deprecated Use `on('message', listener)`. */
  onMessage(listener: (message: RelayedMessage<Message>) => void): Cancel;
  /** Checks the ticket of another member of one of this client's groups. @throws GrpError TRACKER_NOT_MEMBER */
  verifyTicket(group: string, ticket: string): ReturnType<typeof verifyTicket>;
}

const { streams: _streams, signer: _signer, crypto: _crypto, ...givenChecks } = clientChecks;
const openClientChecks: OptionChecks<OpenTrackerClientOptions> = {
  ...givenChecks,
  ...openChecks,
  address: is.string,
  // A string of the wrong length passes this check, and gets TRACKER_SEED_INVALID later.
  seed: secret(
    is.such(
      'a Uint8Array or Buffer',
      (seed) => is.bytes.holds(seed) || (typeof seed === 'string' && seed.length !== seedBytes),
    ),
  ),
  dataDir: is.name,
  tls: tlsClientCheck,
  codec: is.objectWith('encode', 'decode'),
  timeoutMs: is.timeout,
};

/**
 * Connects to a tracker (`host:port`, default port 7949).
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN, CONFIG_INVALID, and as `TrackerClient.start`
 * @example
 * const client = await openTrackerClient({ tracker: 'localhost:7949', nick: 'ann' });
 * const { view } = await client.join('tea', { create: true });
 * console.log(view.members.map(({ nick }) => nick));
 * await client.close();
 */
export async function openTrackerClient<Message = unknown>(
  options: OpenTrackerClientOptions,
): Promise<OpenedTrackerClient<Message>> {
  const all = checkOptions('openTrackerClient', options, openClientChecks);
  const { address = nowhere, seed: ownSeed, dataDir, tls, codec = jsonCodec, timeoutMs, signal, ...given } = all;
  const { clock, onError } = given;
  const logger = guardedLogger(given.logger);
  if (ownSeed !== undefined && ownSeed.length !== seedBytes) {
    throw trackerError('TRACKER_SEED_INVALID', { bytes: ownSeed.length });
  }
  if (ownSeed !== undefined) {
    checkValue(
      'openTrackerClient',
      'dataDir',
      dataDir,
      is.such('left out if seed is given', (value) => value === undefined),
    );
  }
  signal?.throwIfAborted();
  const crypto = nodeCrypto();
  const signer = crypto.signer(
    ownSeed ?? (dataDir === undefined ? randomBytes(seedBytes) : await storedSeed(dataDir, given.nick)),
  );
  const lookUp = (): Promise<Address> => resolveAddress(given.tracker, { defaultPort });
  const tracker = await lookUp();
  const own = dialStreams({ clock, logger });
  const plain = followName(own, lookUp);
  // The certificate must be that of the name, not that of its address.
  const named = tls && { servername: nameOf(given.tracker), ...tls };
  const streams = named === undefined ? plain : tlsStreams({ streams: plain, client: named, clock, logger });
  const parts = { tracker, streams, address, crypto, signer, logger: given.logger && logger };
  const client = createTrackerClient({ ...given, ...parts });
  const events = eventsWithValues<Message>(client, codec, { onError, logger });
  const closeClient = client.close.bind(client);
  const closed = client.closed.then(async (error) => {
    events.close();
    await own.close();
    return error;
  });
  const close: TrackerClient['close'] = async (how) => {
    await closeClient(how);
    await closed;
  };
  const { trackerKey } = await client.start({ timeoutMs, signal }).catch(async (cause: unknown) => {
    await close();
    throw cause;
  });
  return withAdditions(client, { codec, events, crypto, trackerKey, close, closed });
}

interface Parts<Message> {
  readonly close: TrackerClient['close'];
  readonly closed: TrackerClient['closed'];
  readonly codec: Codec;
  readonly events: Events<OpenedTrackerEvent<Message>>;
  readonly crypto: TrackerCrypto;
  readonly trackerKey: Uint8Array;
}

function withAdditions<Message>(client: TrackerClient, parts: Parts<Message>): OpenedTrackerClient<Message> {
  const { codec, events, crypto, trackerKey, close, closed } = parts;
  const additions: Omit<
    OpenedTrackerClient<Message>,
    Exclude<keyof TrackerClient, 'on' | 'events' | 'close' | 'closed'>
  > = {
    async send(group, to, message, wait) {
      const bytes = callNow('codec.encode', () => codec.encode(message));
      checkValue('client.send', 'the result of codec.encode', bytes, is.bytes);
      await client.relay(group, to as NodeId, bytes, wait);
    },
    on: events.on.bind(events),
    events: (how) => events.iterate(how),
    onMessage(listener) {
      checkValue('client.onMessage', 'the listener', listener, is.function);
      return events.on(
        (event) =>
          event.type === 'message' && listener({ group: event.group, from: event.from, payload: event.payload }),
      );
    },
    verifyTicket(group, ticket) {
      const joined = client.group(group);
      if (joined === undefined) throw trackerError('TRACKER_NOT_MEMBER', { group });
      return verifyTicket(ticket, {
        crypto,
        trackerKey: client.session?.trackerKey ?? trackerKey,
        group: joined.info.group,
        wallMs: client.trackerWallMs(),
        view: joined.view,
      });
    },
    close,
    closed,
    [Symbol.asyncDispose]: () => close(),
  };
  return Object.assign(client, additions);
}

/** The events of a client, with `message` after each `relay` that the codec can read. */
function eventsWithValues<Message>(
  client: TrackerClient,
  codec: Codec,
  { onError, logger }: Pick<OpenOptions, 'onError'> & { readonly logger: Logger },
): Events<OpenedTrackerEvent<Message>> {
  const report = reporterOf({ onError, logger }, 'tracker-client.listener');
  const events = new Events<OpenedTrackerEvent<Message>>(
    (cause) => report(callbackError('A listener of the tracker client', cause)),
    [...eventNames, 'message'],
  );
  client.on((event) => {
    events.emit(event as OpenedTrackerEvent<Message>);
    if (event.type !== 'relay') return;
    const { group, from } = event;
    try {
      const payload = callNow('codec.decode', () => codec.decode(event.payload)) as Message;
      events.emit({ type: 'message', group, from, payload });
    } catch (cause) {
      // Bytes of `relay` need not be JSON.
      if (codec === jsonCodec) logger.log('debug', 'tracker-client.undecoded', { from, message: causeText(cause) });
      else report(callbackError(`codec.decode of a message from ${from}`, cause));
    }
  });
  return events;
}

/** Undefined for an IP address. */
function nameOf(address: string): string | undefined {
  const { host } = parseAddress(address, defaultPort);
  return isIP(host) === 0 ? host : undefined;
}

/**
 * Streams to one server that is known by its name. Each connection looks the name up again for the next one, so that the
 * server can move to another address. If a lookup fails, the old address stays.
 */
export function followName(streams: Streams, lookUp: () => Promise<Address>): Streams {
  checkValue('followName', 'streams', streams, is.objectWith('dial'));
  checkValue('followName', 'lookUp', lookUp, is.function);
  let current: Address | undefined;
  return {
    self: streams.self,
    dial(to, handlers, options) {
      const stream = streams.dial(current ?? to, handlers, options);
      (async () => (current = (await lookUp()) ?? current))().catch(() => {});
      return stream;
    },
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
  };
}
