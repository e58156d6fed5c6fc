// `openMessenger`, the usual entry point under Node.js. It resolves the tracker's name, opens a UDP socket, chooses the
// address to advertise, and sets up the member's key and the optional encryption. It then passes all this to
// `createMessenger` (messenger.ts), which does not open sockets itself. The sockets are closed when the messenger ends.
//
// The "tracker" is the server that keeps the groups' member lists. It knows each member by a name, its "nick". Two
// kinds of key appear here: a member signs with its own key (`seed`) to prove who it is, and the members may share
// `keys` that encrypt the traffic between them.
import { isIP } from 'node:net';
import {
  Keyring,
  systemClock,
  systemRandom,
  type Address,
  type Closable,
  type Listenable,
  type OpenOptions,
  type Streams,
} from '@grp/core';
import {
  parseAddress,
  tryParseAddress,
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  isInsecure,
  keyBytes,
  nextTurn,
  openChecks,
  opening,
  secret,
  type OptionChecks,
} from '@grp/core/internal';
import type { TlsClientOptions } from '@grp/tracker';
import { announcePlain, followName, nodeCrypto, requireTls, storedSeed, tlsStreams } from '@grp/tracker/internal/node';
import { nodeAead, resolveSeeds } from '@grp/transport-udp';
import { chooseHostAddress, isWildcard, keyOptionChecks, keysOf, openDatagrams } from '@grp/transport-udp/internal';
import { isLoopbackAddress } from './addresses.ts';
import type { Messenger, MessengerEvent, StopOptions } from './api.ts';
import { commonChecks } from './checks.ts';
import { refuseClusterKey } from './cluster-key.ts';
import { messengerError } from './errors.ts';
import { createMessenger, type MessengerOptions, type TypedMessengerOptions } from './messenger.ts';

type PassedThroughOptions = Omit<
  MessengerOptions,
  'transport' | 'keyring' | 'insecure' | 'streams' | 'tracker' | 'address' | 'crypto' | 'signer' | 'defer' | 'logger'
>;

/** Options of `openMessenger`. */
export interface OpenMessengerOptions extends PassedThroughOptions, OpenOptions {
  /**
   * `host:port` of the tracker. The default port is 7949, which the tracker of a grp node uses by default.
   */
  readonly tracker: string;
  /** `host:port` of the UDP socket. Default: a free port on all interfaces. */
  readonly bind?: string | undefined;
  /** The address at which other members can reach this one, if it differs from `bind`. */
  readonly advertise?: string | undefined;
  /**
   * The member's secret key, 32 bytes. With the same key, a restarted member can reclaim its nick. By default, a new
   * key is generated.
   */
  readonly seed?: Uint8Array | undefined;
  /** A directory in which the secret key of each nick is stored. It cannot be combined with `seed`. */
  readonly dataDir?: string | undefined;
  /** TLS for the connection to the tracker. A tracker beyond loopback needs it. */
  readonly tls?: TlsClientOptions | undefined;
  /**
   * The keys that the channels' members share, as base64 or bytes. Somebody without them can neither read nor write,
   * not even the tracker. The first key encrypts, and all of them decrypt. A tracker beyond loopback needs them. Don't
   * use the cluster key, which would give every member all rights in the cluster.
   */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  /** Instead of `keys`: a file with one key on each line, as `grp keygen` writes it. It needs the mode 600. */
  readonly keyFile?: string | URL | undefined;
  /**
   * Allows a tracker beyond loopback without `keys` or `tls`. New groups are then open even if there are `keys`.
   * Default: the variable `GRP_INSECURE`.
   */
  readonly insecure?: boolean | undefined;
}

/** Options of `openMessenger` for messages that are values, which a codec encodes. */
export interface OpenTypedMessengerOptions extends OpenMessengerOptions, Pick<TypedMessengerOptions, 'codec'> {}

/** A messenger with its own sockets. */
export interface OpenedMessenger<Message = string>
  extends Listenable<MessengerEvent<Message>>, Closable, AsyncDisposable {
  readonly messenger: Messenger<Message>;
  /** The address that this member advertises to the others. */
  readonly address: Address;
  /** Stops the messenger and closes its sockets. Idempotent. */
  close(options?: StopOptions): Promise<void>;
  /** Like `close()`, at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

const checks: OptionChecks<OpenTypedMessengerOptions> = {
  ...commonChecks,
  ...openChecks,
  bind: is.string,
  advertise: is.string,
  seed: secret(is.bytes),
  dataDir: is.name,
  tls: secret(is.anything), // `tlsStreams` checks it
  ...keyOptionChecks,
  insecure: is.boolean,
};

const trackerPort = 7_949;
/**
 * A peer gets its own connected socket once this many datagrams have been sent to it within a second. Two members
 * exchange fewer than this when they meet, so most pairs in a large group never need such a socket.
 */
const connectedSends = 12;
/**
 * Allows a connected socket for every peer in the largest group. Node.js reads at most 32 datagrams from a socket in
 * each turn of the event loop, and a member that sends to a whole group receives more acknowledgements than that.
 */
const connectedPeersMax = 256;

/**
 * Shared by all messengers in the process, because they use the same public keys repeatedly, and parsing a key takes
 * longer than using it.
 */
const crypto = nodeCrypto();

/**
 * Opens a messenger on the network of this host. Call `messenger.start()` to connect it to the tracker.
 * @throws GrpError MESSENGER_TRACKER_UNKNOWN, MESSENGER_KEY_NEEDED, MESSENGER_CLUSTER_KEY, SECRET_UNENCRYPTED,
 * CONFIG_INVALID, TRACKER_NICK_INVALID, NETWORK_*, KEY_*
 * @example
 * const { messenger, close } = await openMessenger({ tracker: 'localhost:7949', nick: 'ann' });
 */
export async function openMessenger(options: OpenMessengerOptions): Promise<OpenedMessenger>;
/** With a codec, messages are values: `openMessenger<Order>({ …, codec: jsonCodec })`. */
export async function openMessenger<Message>(options: OpenTypedMessengerOptions): Promise<OpenedMessenger<Message>>;
export async function openMessenger(
  options: OpenMessengerOptions & Partial<OpenTypedMessengerOptions>,
): Promise<OpenedMessenger> {
  const { signal, keyFile, ...checked } = checkOptions('openMessenger', options, checks);
  // If `signal` is aborted in the meantime, `opening` closes the messenger again and throws.
  return opening(signal, () => open({ ...checked, keys: keysOf('openMessenger', { keys: checked.keys, keyFile }) }));
}

async function open(options: OpenMessengerOptions): Promise<OpenedMessenger> {
  const { tracker: trackerOption, bind, advertise, seed: ownSeed, dataDir, tls, keys, insecure, ...rest } = options;
  const { clock = systemClock(), random = systemRandom() } = rest;
  const logger = guardedLogger(rest.logger);

  const keyring = keys && new Keyring({ aead: nodeAead(), random: random.fork('nonces'), keys: keys.map(keyBytes) });
  if (ownSeed !== undefined) {
    checkValue(
      'openMessenger',
      'dataDir',
      dataDir,
      is.such('left out if seed is given', (value) => value === undefined),
    );
  }

  const lookUp = (): Promise<Address> => safeTracker(trackerOption, { keys, tls, insecure });
  const tracker = await lookUp();
  const seed = dataDir === undefined ? ownSeed : await storedSeed(dataDir, rest.nick);
  const signer = seed && crypto.signer(seed);
  const network = await openDatagrams({
    ...(await socketAddresses(tracker, bind, advertise)),
    connect: true,
    connectedSends,
    connectedPeersMax,
    clock,
    logger,
  });
  try {
    // The tracker's IP address may change, so `followName` resolves its name again with each connection attempt.
    const plainStreams = followName(network.streams, lookUp);
    const streams = tls === undefined ? announcePlain(plainStreams) : withTls(plainStreams, tls, trackerOption);
    if (keyring !== undefined && tls !== undefined) await refuseClusterKey(keyring.keys(), tls);
    const messenger = createMessenger({
      ...rest,
      logger,
      tracker,
      streams,
      address: network.self,
      crypto,
      clock,
      random,
      transport: network.transport,
      keyring,
      insecure: isInsecure(insecure),
      signer,
      defer: nextTurn,
    });

    const closed = messenger.closed.then(async (error) => {
      await network.close();
      return error;
    });
    const close: OpenedMessenger['close'] = async (callOptions) => {
      await messenger.close(callOptions);
      await closed;
    };
    return {
      messenger,
      address: network.self,
      on: messenger.on.bind(messenger),
      events: (callOptions) => messenger.events(callOptions),
      close,
      closed,
      [Symbol.asyncDispose]: () => close(),
    };
  } catch (cause) {
    await network.close();
    throw cause;
  }
}

/**
 * Adds TLS to the connections to the tracker. If the tracker was given by name, its certificate may be issued for
 * either that name or its IP address. Connection attempts alternate between the two until one succeeds, and that choice
 * is then kept.
 */
function withTls(streams: Streams, client: TlsClientOptions, tracker: string): Pick<Streams, 'dial'> {
  const byAddress = tlsStreams({ streams, client });
  const host = tryParseAddress(tracker, trackerPort)?.host;
  const choosesName = (client.servername ?? client.fingerprints) !== undefined;
  if (host === undefined || isIP(host) !== 0 || choosesName) return byAddress;

  const byName = tlsStreams({ streams, client: { ...client, servername: host } });
  let working: Streams | undefined;
  let attempts = 0;
  return {
    dial(to, handlers, options) {
      const chosen = working ?? (attempts++ % 2 === 0 ? byAddress : byName);
      const onOpen = (): void => {
        working = chosen;
        handlers.onOpen?.();
      };
      return chosen.dial(to, { ...handlers, onOpen }, options);
    },
  };
}

/** Chooses the address to bind and the address to advertise, where the options leave them open. */
async function socketAddresses(tracker: Address, bindOption: string | undefined, advertise: string | undefined) {
  const { host } = parseAddress(tracker);
  // Listen on all interfaces even if the tracker runs on this host, because members on other hosts must reach this one.
  // This member then advertises a loopback address. Each peer replaces it with the address at which it reaches the
  // tracker (see `reachableAddress`), which works even if this host has several addresses.
  const [everywhere, loopback] = isIP(host) === 6 ? ['[::]:0', '::1'] : ['0.0.0.0:0', '127.0.0.1'];
  const bind = bindOption ?? everywhere;
  const bound = parseAddress(bind).host;
  if (advertise !== undefined || !isWildcard(bound)) return { bind, advertise };
  if (bindOption === undefined && isLoopbackAddress(tracker)) return { bind, advertise: loopback };
  const chosen = await chooseHostAddress({ family: isIP(bound) === 6 ? 6 : 4, peers: async () => [host] });
  return { bind, advertise: chosen?.host };
}

/**
 * Returns the tracker's current address, if the options protect the messenger there.
 * @throws GrpError MESSENGER_KEY_NEEDED, SECRET_UNENCRYPTED
 */
async function safeTracker(
  given: string,
  { keys, tls, insecure }: Pick<OpenMessengerOptions, 'keys' | 'tls' | 'insecure'>,
): Promise<Address> {
  const tracker = await resolveTracker(given);
  if (keys === undefined && !isLoopbackAddress(tracker) && !isInsecure(insecure)) {
    throw messengerError('MESSENGER_KEY_NEEDED', { context: { tracker } });
  }
  requireTls(tracker, { tls, insecure });
  return tracker;
}

/** Converts the `tracker` option, which may have a host name or lack a port, to an IP address and a port. */
async function resolveTracker(text: string): Promise<Address> {
  const exact = tryParseAddress(text);
  if (exact !== undefined && isIP(exact.host) !== 0) return text as Address;
  const { addresses, failures } = await resolveSeeds([text], { defaultPort: trackerPort });
  // Prefer IPv4 if the name has both kinds of address, because most trackers listen on IPv4.
  const address = addresses.find((one) => isIP(parseAddress(one).host) === 4) ?? addresses[0];
  if (address !== undefined) return address;
  const problem = failures[0]?.message ?? 'it has no address';
  throw messengerError('MESSENGER_TRACKER_UNKNOWN', { context: { tracker: text, problem } });
}
