// The two calls with which a Node.js program starts a tracker (`openTracker`) or connects to one (`openTrackerClient`).
// A tracker is the server through which peers find each other: it keeps the members of each group and their addresses.
//
// The tracker (server/server.ts) and its client (client/client.ts) do no I/O of their own. This file supplies them with
// TCP streams, optional TLS, a directory and `node:crypto`, and releases these resources when they close. It also adds
// `send` and the `message` event to the client, which exchange values on top of the client's `relay` of raw bytes.
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import {
  jsonCodec,
  type Address,
  type Codec,
  type Listenable,
  type Logger,
  type NodeId,
  type OpenOptions,
  type Streams,
} from '@grp/core';
import {
  causeText,
  Events,
  parseAddress,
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
  requireEncryption,
  secret,
  type OptionChecks,
} from '@grp/core/internal';
import { nodeDisk } from '@grp/storage/node';
import { openNetwork, resolveAddress, type NetworkOptions } from '@grp/transport-udp';
import { dialStreams, checkOpenOptions, keyOptionChecks, keysOf } from '@grp/transport-udp/internal';
import { clientChecks, createTrackerClient, type RequestOptions, type TrackerClient } from '../client/client.ts';
import { eventNames, type TrackerEvent } from '../client/groups.ts';
import type { TrackerClientOptions } from '../client/machine.ts';
import { trackerConfig } from '../config.ts';
import { trackerError } from '../errors.ts';
import type { TrackerCrypto } from '../ports.ts';
import { createTracker, trackerChecks, type Tracker, type TrackerOptions } from '../server/server.ts';
import { verifyTicket } from '../ticket.ts';
import { nodeCrypto } from './crypto.ts';
import { announcePlain } from './plain-or-tls.ts';
import { portSecurity } from './port-security.ts';
import { storedSeed } from './seed.ts';
import {
  tlsClientCheck,
  tlsServerCheck,
  tlsStreams,
  type TlsClientOptions,
  type TlsServerOptions,
} from './tls-streams.ts';

/** The port that is assumed if a tracker's address has none. */
const defaultPort = 7_949;
/** The placeholder address of a member that has no socket of its own. Port 9 is the discard port (RFC 863). */
const placeholderAddress = '127.0.0.1:9';
/** The length of a seed, the secret key from which a member's Ed25519 key pair is derived. */
const seedBytes = 32;
/** The highest value that `openNetwork` accepts for `maxStreams` and `maxStreamsPerPeer`. */
const networkStreamsMax = 65_536;

/** The options of `openTracker`. Only `bind` is required. */
export interface OpenTrackerOptions
  extends Pick<NetworkOptions, 'bind' | 'advertise' | 'allow' | 'clock'>, OpenOptions, TrackerOptions {
  /** The directory for the groups and the tracker's secret key. Without it, both are lost when the tracker stops. */
  readonly dataDir?: string | undefined;
  /**
   * Cluster keys, as base64 or bytes, from which the tracker derives its certificate. Its clients don't get these keys,
   * but trust it by `fingerprints`. Clients on loopback may connect without TLS, unless `tls.clientCa` is set. An
   * address beyond loopback needs `keys` or `tls`.
   */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  /** Instead of `keys`: a file with one key on each line, as `grp keygen` writes it. It needs the mode 600. */
  readonly keyFile?: string | URL | undefined;
  /** Further host names for the derived certificate, for clients that trust the tracker by `tls.ca`. */
  readonly tlsNames?: readonly string[] | undefined;
  /** A certificate of your own, for clients that don't ask for the derived one by its fingerprint. */
  readonly tls?: TlsServerOptions | undefined;
  /**
   * Lets other hosts connect without TLS, unless the tracker has `tls`. Default: the variable `GRP_INSECURE`.
   */
  readonly insecure?: boolean | undefined;
}

/** A running tracker, as returned by `openTracker`. It holds its port and directory until it is closed. */
export interface OpenedTracker extends Omit<Tracker, 'start'>, AsyncDisposable {
  /** The fingerprints of the authorities of `keys`, for the clients' `tls.fingerprints`. They are not secret. */
  readonly fingerprints: readonly string[];
  /** Stops the tracker and releases its port and directory, so that the process can exit. Safe to call repeatedly. */
  close(): Promise<void>;
}

const serverChecks = {
  ...trackerChecks,
  dataDir: is.name,
  ...keyOptionChecks,
  tlsNames: is.listOf(is.such('a host name', (name) => typeof name === 'string' && /^[\w*.:-]{1,253}$/.test(name))),
  tls: tlsServerCheck,
  insecure: is.boolean,
};

/**
 * Opens a port and starts a tracker on it.
 * @throws GrpError PORT_UNPROTECTED, DISK_LOCKED if `dataDir` is already in use, and the errors of `openNetwork` and
 * `Tracker.start`
 * @example
 * const tracker = await openTracker({ bind: '0.0.0.0:7949', dataDir: 'tracker-data', keyFile: 'cluster.key' });
 * await tracker.close();
 */
export async function openTracker(options: OpenTrackerOptions): Promise<OpenedTracker> {
  const { signal, keyFile, ...checked } = checkOpenOptions('openTracker', options, serverChecks);
  return opening(signal, () => serve({ ...checked, keys: keysOf('openTracker', { keys: checked.keys, keyFile }) }));
}

/** Opens the network and the directory, and starts a tracker on them. Releases both again if that fails. */
async function serve(options: OpenTrackerOptions): Promise<OpenedTracker> {
  const { dataDir, keys, tlsNames, tls, insecure, motd, adminToken, config, onError, ...networkOptions } = options;
  const { clock } = networkOptions;
  const logger = guardedLogger(networkOptions.logger);
  const { connectionsMax, connectionsPerHostMax } = trackerConfig.resolve(config);
  // Set the network's limits above the tracker's, so that it is the tracker that refuses an excess connection and
  // records the reason in its metrics.
  const limits = {
    maxStreams: Math.min(networkStreamsMax, 2 * connectionsMax),
    maxStreamsPerPeer: Math.min(networkStreamsMax, 2 * connectionsPerHostMax),
  };
  const network = await openNetwork({ ...limits, ...networkOptions, logger, onError });
  const disk = dataDir === undefined ? undefined : nodeDisk(dataDir);
  // The cleanup steps, which run in reverse order when the tracker closes or fails to start.
  const releases: (() => unknown)[] = [() => network.close(), () => disk?.close()];
  // `Ending` runs the cleanup only once, and then resolves its `closed` promise with the error, if any.
  const ending = new Ending();
  const end = (error?: Error): Promise<void> =>
    ending.end(async () => {
      for (const release of releases.toReversed()) await release();
    }, error);
  const close = (): Promise<void> => end();

  try {
    // The tracker uses only TCP streams, so close the UDP socket that `openNetwork` has also opened.
    await network.transport.close();
    const { server, fingerprints } = await portSecurity(network, { keys, tls, tlsNames, insecure });
    if (disk !== undefined) releases.push(await disk.lock());
    const streams =
      server === undefined ? network.streams : tlsStreams({ streams: network.streams, server, clock, logger });
    const tracker = createTracker(
      { streams, crypto: nodeCrypto(), disk, clock, logger },
      { motd, adminToken, config, onError },
    );
    releases.push(() => tracker.close());
    await tracker.start();
    // Also release the resources if the tracker stops by itself after a fault. The user gets the error from `closed`.
    tracker.closed.then(end).catch(() => {});
    return {
      address: tracker.address,
      publicKey: tracker.publicKey,
      fingerprints,
      metrics: () => tracker.metrics(),
      groups: () => tracker.groups(),
      execute: (command, wait) => tracker.execute(command, wait),
      on: tracker.on.bind(tracker),
      events: (how) => tracker.events(how),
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
   * The IP address and port at which other members can reach your program. Without it, they can reach you only through
   * the tracker, with `send`, and the member list shows the placeholder `127.0.0.1:9`.
   */
  readonly address?: string | undefined;
  /**
   * The member's secret key, 32 bytes. A member that connects with the same key as before gets its nick and roles back.
   * Default: a new random key.
   */
  readonly seed?: Uint8Array | undefined;
  /** A directory that stores a secret key for each nick, created on first use. Cannot be combined with `seed`. */
  readonly dataDir?: string | undefined;
  /** Enables TLS, and says which certificate to trust. A tracker beyond loopback needs it. */
  readonly tls?: TlsClientOptions | undefined;
  /** Allows a tracker beyond loopback without `tls`. Default: the variable `GRP_INSECURE`. */
  readonly insecure?: boolean | undefined;
  /** Converts the messages of `send` to bytes and back (default: JSON). */
  readonly codec?: Codec | undefined;
  /** How long to wait for the first connection. Default: the setting `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

/** A value that a member has sent through the tracker. */
export interface RelayedMessage<Message> {
  readonly group: string;
  readonly from: NodeId;
  readonly payload: Message;
}

/** An event of an `OpenedTrackerClient`. Its `message` events carry values that the codec has decoded. */
export type OpenedTrackerEvent<Message = unknown> =
  | Exclude<TrackerEvent, { readonly type: 'message' }>
  | ({ readonly type: 'message' } & RelayedMessage<Message>);

/** A connected client, as returned by `openTrackerClient`. It holds its connection until it is closed. */
export interface OpenedTrackerClient<Message = unknown>
  extends Omit<TrackerClient, 'on' | 'events'>, Listenable<OpenedTrackerEvent<Message>>, AsyncDisposable {
  /**
   * Encodes a value with the codec and sends it through the tracker, as `relay` does with bytes. The receiver gets a
   * `message` event. `to` is the `id` of a connected member of the group, not its nick.
   */
  send(group: string, to: string, message: Message, options?: RequestOptions): Promise<void>;
  /**
   * Checks another member's ticket, which is the tracker's signed statement that the member belongs to `group`. Returns
   * the content of a valid ticket, or else `{ problem }`.
   * @throws GrpError TRACKER_NOT_MEMBER if this client has not joined `group`
   */
  verifyTicket(group: string, ticket: string): ReturnType<typeof verifyTicket>;
}

// `openTrackerClient` takes the options of `createTrackerClient`, except for these three, which it supplies itself.
const { streams: _streams, signer: _signer, crypto: _crypto, ...sharedChecks } = clientChecks;
const openClientChecks: OptionChecks<OpenTrackerClientOptions> = {
  ...sharedChecks,
  ...openChecks,
  address: is.string,
  // A string that is not 32 characters long passes this check. `openTrackerClient` then rejects it for its length, with
  // TRACKER_SEED_INVALID.
  seed: secret(
    is.such(
      'a Uint8Array or Buffer',
      (seed) => is.bytes.holds(seed) || (typeof seed === 'string' && seed.length !== seedBytes),
    ),
  ),
  dataDir: is.name,
  tls: tlsClientCheck,
  insecure: is.boolean,
  codec: is.objectWith('encode', 'decode'),
  timeoutMs: is.timeout,
};

/**
 * Connects to a tracker (`host:port`, default port 7949). Resolves once the tracker has accepted the nick.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN, CONFIG_INVALID, SECRET_UNENCRYPTED, and the errors of
 * `TrackerClient.start`
 * @example
 * const client = await openTrackerClient({ tracker: 'localhost:7949', nick: 'ann' });
 * const { view } = await client.join('tea', { create: true });
 * console.log(view.members.map(({ nick }) => nick));
 * await client.close();
 */
export async function openTrackerClient<Message = unknown>(
  options: OpenTrackerClientOptions,
): Promise<OpenedTrackerClient<Message>> {
  const checked = checkOptions('openTrackerClient', options, openClientChecks);
  const {
    address = placeholderAddress,
    seed: ownSeed,
    dataDir,
    tls,
    insecure,
    codec = jsonCodec,
    timeoutMs,
    signal,
    ...clientOptions
  } = checked;
  const { clock, onError } = clientOptions;
  const logger = guardedLogger(clientOptions.logger);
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

  // Choose the member's key: the caller's, the one stored for this nick, or a random one.
  const crypto = nodeCrypto();
  const signer = crypto.signer(
    ownSeed ?? (dataDir === undefined ? randomBytes(seedBytes) : await storedSeed(dataDir, clientOptions.nick)),
  );

  // Build the streams to the tracker: TCP, which follows changes of the tracker's IP address, and optionally TLS.
  const lookUp = async (): Promise<Address> => {
    const found = await resolveAddress(clientOptions.tracker, { defaultPort });
    requireTls(found, { tls, insecure });
    return found;
  };
  const tracker = await lookUp();
  const tcpStreams = dialStreams({ clock, logger });
  const plainStreams = followName(tcpStreams, lookUp);
  // The streams dial the resolved IP address, but the certificate must be checked against the tracker's host name.
  const tlsOptions =
    tls && (tls.fingerprints === undefined ? { servername: hostNameOf(clientOptions.tracker), ...tls } : tls);
  const streams =
    tlsOptions === undefined
      ? announcePlain(plainStreams)
      : tlsStreams({ streams: plainStreams, client: tlsOptions, clock, logger });

  // Create the client, tie the streams and events to its lifetime, and connect.
  const parts = { tracker, streams, address, crypto, signer, logger: clientOptions.logger && logger };
  const client = createTrackerClient({ ...clientOptions, ...parts });
  const events = eventsWithValues<Message>(client, codec, { onError, logger });
  // Keep the original method, because `withAdditions` overwrites `client.close`.
  const closeClient = client.close.bind(client);
  const closed = client.closed.then(async (error) => {
    events.close();
    await tcpStreams.close();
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

/** What `withAdditions` needs besides the client. `close` and `closed` also cover the client's streams. */
interface AdditionParts<Message> {
  readonly close: TrackerClient['close'];
  readonly closed: TrackerClient['closed'];
  readonly codec: Codec;
  readonly events: Events<OpenedTrackerEvent<Message>>;
  readonly crypto: TrackerCrypto;
  /** The tracker's public key at the first connection. */
  readonly trackerKey: Uint8Array;
}

/** Turns `client` into an `OpenedTrackerClient` by adding and replacing methods on the same object. */
function withAdditions<Message>(client: TrackerClient, parts: AdditionParts<Message>): OpenedTrackerClient<Message> {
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

/** Forwards the client's events, and follows each `relay` event with a `message` event if the codec can decode it. */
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
      // The sender may have called `relay` with bytes that are not JSON, so a failure of the default codec is only
      // logged. A failure of the user's codec is reported as an error.
      if (codec === jsonCodec) logger.log('debug', 'tracker-client.undecoded', { from, message: causeText(cause) });
      else report(callbackError(`codec.decode of a message from ${from}`, cause));
    }
  });
  return events;
}

/**
 * Refuses a plain connection to a tracker beyond loopback, because a client sends it the token of its session and the
 * passwords of channels.
 * @throws GrpError SECRET_UNENCRYPTED
 */
export function requireTls(
  address: Address,
  { tls, insecure }: Pick<OpenTrackerClientOptions, 'tls' | 'insecure'>,
): void {
  if (tls !== undefined) return;
  const hint =
    'Pass --fingerprint with what "grp node ca --fingerprint" prints on the tracker\'s host, or --tls-ca (in a program, the option tls). On a network that you trust, pass --insecure (insecure: true).';
  requireEncryption({ address, secret: 'login', insecure, hint });
}

/** Returns the host name in `address`, or undefined if the host is an IP address. */
function hostNameOf(address: string): string | undefined {
  const { host } = parseAddress(address, defaultPort);
  return isIP(host) === 0 ? host : undefined;
}

/**
 * Wraps `streams` for connections to a single server whose IP address may change. Each `dial` uses the result of the
 * latest successful `lookUp` (at first, the address that it is given), and starts a new lookup in the background for
 * the next `dial`. A lookup that fails is ignored.
 */
export function followName(streams: Streams, lookUp: () => Promise<Address>): Streams {
  checkValue('followName', 'streams', streams, is.objectWith('dial'));
  checkValue('followName', 'lookUp', lookUp, is.function);
  let current: Address | undefined;
  const refresh = async (): Promise<void> => {
    current = (await lookUp()) ?? current;
  };
  return {
    self: streams.self,
    dial(to, handlers, options) {
      const stream = streams.dial(current ?? to, handlers, options);
      refresh().catch(() => {});
      return stream;
    },
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
  };
}
