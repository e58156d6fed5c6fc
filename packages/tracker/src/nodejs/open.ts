import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import {
  causeText,
  jsonCodec,
  loggerOf,
  parseAddress,
  type Address,
  type Cancel,
  type Codec,
  type NodeId,
  type Streams,
} from '@grp/core';
import { nodeDisk } from '@grp/storage/node';
import { dialStreams, openNetwork, resolveAddress, type NetworkOptions } from '@grp/transport-udp';
import { createTrackerClient, type TrackerClient } from '../client/client.ts';
import type { TrackerClientOptions } from '../client/machine.ts';
import { trackerConfig } from '../config.ts';
import { trackerError } from '../errors.ts';
import { createTracker, type Tracker, type TrackerOptions } from '../server/server.ts';
import { verifyTicket } from '../ticket.ts';
import { nodeCrypto } from './crypto.ts';
import { tlsStreams, type TlsClientOptions, type TlsServerOptions } from './tls-streams.ts';

/** The port of the role `tracker`, for addresses without one. */
const defaultPort = 7_949;
/** The discard port (RFC 863), for a member without a socket of its own. */
const nowhere = '127.0.0.1:9';

/** The options of `openTracker`. Only `bind` is required. */
export interface OpenTrackerOptions
  extends Pick<NetworkOptions, 'bind' | 'advertise' | 'allow' | 'clock' | 'logger'>, TrackerOptions {
  /** The folder for groups and the tracker's secret key. Without it, they are lost when the tracker stops. */
  readonly dataDir?: string | undefined;
  /** Without it, connections are not encrypted. */
  readonly tls?: TlsServerOptions | undefined;
}

/** A running tracker with its own port. */
export interface OpenedTracker extends Omit<Tracker, 'start' | 'stop'>, AsyncDisposable {
  /** Stops the tracker and releases its port and folder, so that the process can end. Can be called again. */
  close(): Promise<void>;
}

/**
 * Opens a port and starts a tracker on it.
 * @throws GrpError as `openNetwork` and `Tracker.start`, DISK_LOCKED
 * @example
 * const tracker = await openTracker({ bind: '0.0.0.0:7949', dataDir: 'tracker-data' });
 * await tracker.close();
 */
export async function openTracker(options: OpenTrackerOptions): Promise<OpenedTracker> {
  const { dataDir, tls, motd, adminToken, config, ...given } = options;
  const { clock } = given;
  const logger = loggerOf(given.logger);
  const { connectionsMax, connectionsPerHostMax } = trackerConfig.resolve(config);
  // The network's limits are above those of the tracker, so that the tracker can say why it refuses a client.
  const limits = {
    maxStreams: Math.min(65_536, 2 * connectionsMax),
    maxStreamsPerPeer: Math.min(65_536, 2 * connectionsPerHostMax),
  };
  const network = await openNetwork({ ...given, ...limits });
  const disk = dataDir === undefined ? undefined : nodeDisk(dataDir);
  const releases: (() => unknown)[] = [() => network.close(), () => disk?.close()];
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> =>
    (closing ??= (async () => {
      for (const release of releases.toReversed()) await release();
    })());
  try {
    await network.transport.close();
    if (disk !== undefined) releases.push(await disk.lock());
    const streams =
      tls === undefined ? network.streams : tlsStreams({ streams: network.streams, server: tls, clock, logger });
    const tracker = createTracker({ streams, crypto: nodeCrypto(), disk, clock, logger }, { motd, adminToken, config });
    releases.push(() => tracker.stop());
    await tracker.start();
    return {
      address: tracker.address,
      publicKey: tracker.publicKey,
      metrics: () => tracker.metrics(),
      groups: () => tracker.groups(),
      execute: (command) => tracker.execute(command),
      onFault: (listener) => tracker.onFault(listener),
      close,
      [Symbol.asyncDispose]: close,
    };
  } catch (cause) {
    await close();
    throw cause;
  }
}

/** The options of `openTrackerClient`. Only `tracker` and `nick` are required. */
export interface OpenTrackerClientOptions
  extends
    Omit<TrackerClientOptions, 'streams' | 'address' | 'signer' | 'crypto' | 'logger'>,
    Pick<NetworkOptions, 'logger'> {
  /** The IP address and port at which other members reach your program. Without it, they can only use `send`. */
  readonly address?: string | undefined;
  /** The member's secret key, 32 bytes. With the same key, it gets its nick and roles back. Default: a new key. */
  readonly seed?: Uint8Array | undefined;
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

/** A connected client with its own connection. */
export interface OpenedTrackerClient<Message = unknown> extends TrackerClient, AsyncDisposable {
  /** As `relay`, for a value. `to` is the id of a member of the group. */
  send(group: string, to: string, message: Message): Promise<void>;
  /** Reports the values of `send`. Bytes that the codec cannot decode are only reported by the event `relay`. */
  onMessage(listener: (message: RelayedMessage<Message>) => void): Cancel;
  /** Checks the ticket of another member of one of this client's groups. @throws GrpError TRACKER_NOT_MEMBER */
  verifyTicket(group: string, ticket: string): ReturnType<typeof verifyTicket>;
  /** Leaves all groups and releases the connection, so that the process can end. Can be called again. */
  close(): Promise<void>;
}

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
  const { address = nowhere, seed = randomBytes(32), tls, codec = jsonCodec, timeoutMs, ...given } = options;
  const { clock } = given;
  const logger = loggerOf(given.logger);
  if (seed.length !== 32) throw trackerError('TRACKER_SEED_INVALID', { bytes: seed.length });
  const lookUp = (): Promise<Address> => resolveAddress(given.tracker, { defaultPort });
  const tracker = await lookUp();
  const own = dialStreams({ clock, logger });
  const plain = followName(own, lookUp);
  // The certificate must be that of the name, not that of its address.
  const named = tls && { servername: nameOf(given.tracker), ...tls };
  const streams = named === undefined ? plain : tlsStreams({ streams: plain, client: named, clock, logger });
  const crypto = nodeCrypto();
  const signer = crypto.signer(seed);
  const client = createTrackerClient({ ...given, tracker, streams, address, crypto, signer, logger });
  const close = async (): Promise<void> => {
    await client.stop();
    await own.close();
  };
  const { trackerKey } = await client.start({ timeoutMs }).catch(async (cause: unknown) => {
    await close();
    throw cause;
  });
  const additions: Omit<OpenedTrackerClient<Message>, keyof TrackerClient> = {
    send: async (group, to, message) => client.relay(group, to as NodeId, codec.encode(message)),
    onMessage: (listener) =>
      client.on((event) => {
        if (event.type !== 'relay') return;
        let payload: Message;
        try {
          payload = codec.decode(event.payload) as Message;
        } catch (cause) {
          return logger.log('debug', 'tracker-client.undecoded', { from: event.from, message: causeText(cause) });
        }
        listener({ group: event.group, from: event.from, payload });
      }),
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
    [Symbol.asyncDispose]: close,
  };
  return Object.assign(client, additions);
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
  let current: Address | undefined;
  return {
    self: streams.self,
    dial(to, handlers, options) {
      const stream = streams.dial(current ?? to, handlers, options);
      lookUp().then(
        (address) => (current = address),
        () => {},
      );
      return stream;
    },
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
  };
}
