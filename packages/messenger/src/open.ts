import { isIP } from 'node:net';
import {
  Keyring,
  parseAddress,
  systemClock,
  systemRandom,
  tryParseAddress,
  type Address,
  type Closable,
  type Listenable,
  type OpenOptions,
  type Streams,
} from '@grp/core';
import {
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  keyBytes,
  keyCheck,
  nextTurn,
  openChecks,
  opening,
  secret,
  type OptionChecks,
} from '@grp/core/edge';
import { sealTransport } from '@grp/link';
import { followName, nodeCrypto, storedSeed, tlsStreams, type TlsClientOptions } from '@grp/tracker/node';
import { nodeAead, resolveSeeds } from '@grp/transport-udp';
import { chooseHostAddress, isWildcard, openDatagrams } from '@grp/transport-udp/internal';
import { isLoopbackAddress } from './addresses.ts';
import type { Messenger, MessengerEvent, StopOptions } from './api.ts';
import { commonChecks } from './checks.ts';
import { messengerError } from './errors.ts';
import { createMessenger, type MessengerOptions, type TypedMessengerOptions } from './messenger.ts';

type Given = Omit<
  MessengerOptions,
  'transport' | 'streams' | 'tracker' | 'address' | 'crypto' | 'signer' | 'defer' | 'logger'
>;

/** Options of `openMessenger`. */
export interface OpenMessengerOptions extends Given, OpenOptions {
  /** `host:port` of the tracker. Default port: 7949, as for a tracker whose node has the default base port. */
  readonly tracker: string;
  /** `host:port` of the UDP socket. Default: a free port on all interfaces. */
  readonly bind?: string | undefined;
  /** The address for other members, if it differs from `bind`. */
  readonly advertise?: string | undefined;
  /** The secret key of the member, 32 bytes. A member with the same key can use its nick again. Default: a new key. */
  readonly seed?: Uint8Array | undefined;
  /** A directory that keeps the secret key of each nick, in place of `seed`. */
  readonly dataDir?: string | undefined;
  /** TLS for the connection to the tracker. Without it, the connection is not encrypted. */
  readonly tls?: TlsClientOptions | undefined;
  /** Keys that encrypt messages between members, as base64 or bytes. The first one encrypts, all of them decrypt. */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
}

/** The same, for messages that are values. */
export interface OpenTypedMessengerOptions extends OpenMessengerOptions, Pick<TypedMessengerOptions, 'codec'> {}

/** A messenger with its own sockets. */
export interface OpenedMessenger<Message = string>
  extends Listenable<MessengerEvent<Message>>, Closable, AsyncDisposable {
  readonly messenger: Messenger<Message>;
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
  keys: secret(is.listOf(keyCheck)),
};

const trackerPort = 7_949;
/**
 * More datagrams than two members exchange when they meet. So in a large group, most pairs need no sockets of their
 * own.
 */
const connectedSends = 12;
/**
 * Node.js reads at most 32 datagrams from a socket in one turn of the event loop. A member that talks to a whole group gets more
 * acknowledgements than that, so each of the others has a socket.
 */
const connectedPeersMax = 256;

/** All messengers of a process use the same public keys again and again, and reading a key takes longer than using it. */
const crypto = nodeCrypto();

/**
 * Opens a messenger on the network of this host.
 * @throws GrpError MESSENGER_TRACKER_UNKNOWN, CONFIG_INVALID, TRACKER_NICK_INVALID, NETWORK_*, KEY_*
 * @example
 * const { messenger, close } = await openMessenger({ tracker: 'localhost:7949', nick: 'ann' });
 */
export async function openMessenger(options: OpenMessengerOptions): Promise<OpenedMessenger>;
/** With a codec, messages are values: `openMessenger<Order>({ …, codec: jsonCodec })`. */
export async function openMessenger<Message>(options: OpenTypedMessengerOptions): Promise<OpenedMessenger<Message>>;
export async function openMessenger(
  options: OpenMessengerOptions & Partial<OpenTypedMessengerOptions>,
): Promise<OpenedMessenger> {
  const { signal, ...checked } = checkOptions('openMessenger', options, checks);
  return opening(signal, () => open(checked));
}

async function open(options: OpenMessengerOptions): Promise<OpenedMessenger> {
  const { tracker: wanted, bind, advertise, seed: ownSeed, dataDir, tls, keys: givenKeys, ...given } = options;
  const { clock = systemClock(), random = systemRandom() } = given;
  const logger = guardedLogger(given.logger);
  const keys = givenKeys?.map(keyBytes);
  const keyring = keys && new Keyring({ aead: nodeAead(), random: random.fork('nonces'), keys });
  if (ownSeed !== undefined) {
    checkValue(
      'openMessenger',
      'dataDir',
      dataDir,
      is.such('left out if seed is given', (value) => value === undefined),
    );
  }
  const seed = dataDir === undefined ? ownSeed : await storedSeed(dataDir, given.nick);
  const signer = seed && crypto.signer(seed);
  const tracker = await resolveTracker(wanted);
  const network = await openDatagrams({
    ...(await socketAddresses(tracker, bind, advertise)),
    connect: true,
    connectedSends,
    connectedPeersMax,
    clock,
    logger,
  });
  try {
    const plain = followName(network.streams, () => resolveTracker(wanted));
    const streams = tls === undefined ? plain : withTls(plain, tls, wanted);
    const messenger = createMessenger({
      ...given,
      logger,
      tracker,
      streams,
      address: network.self,
      crypto,
      clock,
      random,
      transport: keyring === undefined ? network.transport : sealTransport({ transport: network.transport, keyring }),
      signer,
      defer: nextTurn,
    });
    const closed = messenger.closed.then(async (error) => {
      await network.close();
      return error;
    });
    const close: OpenedMessenger['close'] = async (how) => {
      await messenger.close(how);
      await closed;
    };
    return {
      messenger,
      address: network.self,
      on: messenger.on.bind(messenger),
      events: (how) => messenger.events(how),
      close,
      closed,
      [Symbol.asyncDispose]: () => close(),
    };
  } catch (cause) {
    await network.close();
    throw cause;
  }
}

/** The tracker's certificate may be for its address or for its name. Attempts take turns until one succeeds. */
function withTls(streams: Streams, client: TlsClientOptions, tracker: string): Pick<Streams, 'dial'> {
  const byAddress = tlsStreams({ streams, client });
  const host = tryParseAddress(tracker, trackerPort)?.host;
  if (host === undefined || isIP(host) !== 0 || client.servername !== undefined) return byAddress;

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

async function socketAddresses(tracker: Address, given: string | undefined, advertise: string | undefined) {
  const { host } = parseAddress(tracker);
  // Also beside the tracker, because members on other hosts must reach this one. They replace its loopback address by
  // the tracker's, which is right for each of them even if this host has several.
  const [everywhere, loopback] = isIP(host) === 6 ? ['[::]:0', '::1'] : ['0.0.0.0:0', '127.0.0.1'];
  const bind = given ?? everywhere;
  const bound = parseAddress(bind).host;
  if (advertise !== undefined || !isWildcard(bound)) return { bind, advertise };
  if (given === undefined && isLoopbackAddress(tracker)) return { bind, advertise: loopback };
  const chosen = await chooseHostAddress({ family: isIP(bound) === 6 ? 6 : 4, peers: async () => [host] });
  return { bind, advertise: chosen?.host };
}

async function resolveTracker(text: string): Promise<Address> {
  const exact = tryParseAddress(text);
  if (exact !== undefined && isIP(exact.host) !== 0) return text as Address;
  const { addresses, failures } = await resolveSeeds([text], { defaultPort: trackerPort });
  // If a name has addresses of both kinds, most trackers listen on IPv4.
  const address = addresses.find((one) => isIP(parseAddress(one).host) === 4) ?? addresses[0];
  if (address !== undefined) return address;
  const problem = failures[0]?.message ?? 'it has no address';
  throw messengerError('MESSENGER_TRACKER_UNKNOWN', { context: { tracker: text, problem } });
}
