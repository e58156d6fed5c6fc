// `openNetwork`, which opens the UDP socket and the TCP server that grp's protocols run on. It resolves the address to
// bind and the address to advertise, binds both sockets to one port (bind.ts), and wraps them as a `Transport`
// (datagrams.ts) and as `Streams` (streams.ts).
//
// Encryption of streams (sealed/port.ts) and fault injection (faults.ts) are separate layers that wrap the result.
import { BandwidthMeter, formatAddress, systemClock, type Address, type Closable, type Streams } from '@grp/core';
import {
  parseAddress,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  isLoopback,
  opening,
  reporterOf,
} from '@grp/core/internal';
import { checkOpenOptions } from './edge.ts';
import { allowList, Origins, canonicalHost, isWildcard, type Endpoint, type Family } from './endpoints.ts';
import { chooseHostAddress, hostAddresses, type HostFacts } from './host-address.ts';
import { bindDatagrams, bindPair, sharedPort } from './bind.ts';
import { UdpTransport, type RefusingTransport } from './datagrams.ts';
import { networkConfig, pathBytes, type NetworkOptions, type NetworkSettings } from './options.ts';
import { TcpStreams } from './streams.ts';
import { lookUp } from './lookup.ts';
import { isIP } from 'node:net';
import { networkError, systemCode } from './errors.ts';

/** Datagrams and byte streams on one address of this host. */
export interface Network {
  /** Sends and receives datagrams. With the setting `connect`, it also reports peers whose port is closed. */
  readonly transport: RefusingTransport;
  readonly streams: Streams;
  /** Counts the traffic in both directions, and the dropped messages by reason. */
  readonly meter: BandwidthMeter;
  /** The advertised address, at which peers reach this node. */
  readonly self: Address;
  /** The bound address; `0.0.0.0` or `[::]` if the sockets listen on all addresses. */
  readonly bound: Address;
  /** Aborts all streams and closes both sockets within a second. It is idempotent. */
  close(): Promise<void>;
}

/** What `openNetwork` returns. */
export interface OpenedNetwork extends Network, AsyncDisposable {
  readonly closed: Closable['closed'];
}

/**
 * Opens a UDP socket and a TCP server on one port. It checks all options before it binds anything, and leaves no
 * socket open if it fails.
 * @throws GrpError CONFIG_INVALID, ADDRESS_INVALID, NETWORK_CIDR_INVALID, NETWORK_HOST_UNKNOWN,
 * NETWORK_ADVERTISE_UNKNOWN, NETWORK_ADVERTISE_INVALID, NETWORK_PORT_IN_USE, NETWORK_PERMISSION,
 * NETWORK_ADDRESS_UNAVAILABLE, NETWORK_FAMILY_UNSUPPORTED, NETWORK_BIND_FAILED
 * @example
 * const network = await openNetwork({ bind: '127.0.0.1:0' });
 * network.transport.onReceive((from, payload) => network.transport.send(from, payload));
 * await network.close();
 */
export async function openNetwork(options: NetworkOptions): Promise<OpenedNetwork> {
  const { signal, ...checked } = checkOpenOptions('openNetwork', options, {});
  return opening(signal, () => bindNetwork(checked, bindPair));
}

/** Receives the resolved `host:port` before it is bound, and throws to refuse it. */
export type BindCheck = (address: Address) => void;

/** Like `openNetwork`, but first calls `check`. The caller must have checked the options. */
export function openChecked({ signal, ...checked }: NetworkOptions, check: BindCheck): Promise<OpenedNetwork> {
  return opening(signal, () => bindNetwork(checked, bindPair, check));
}

/** Like `openChecked`, but does not bind the TCP port. */
export function openDatagrams({ signal, ...checked }: NetworkOptions, check?: BindCheck): Promise<OpenedNetwork> {
  return opening(signal, () => bindNetwork(checked, bindDatagrams, check));
}

async function bindNetwork(
  options: Omit<NetworkOptions, 'signal'>,
  bindPort: typeof bindDatagrams,
  check?: BindCheck,
): Promise<OpenedNetwork> {
  const { bind, advertise, allow, clock = systemClock(), logger: anyLogger, onError, ...given } = options;
  const logger = guardedLogger(anyLogger);
  const report = reporterOf({ onError, logger }, 'network.listener-failed');
  const { meter = new BandwidthMeter(clock), ...numbers } = given;
  const settings: NetworkSettings = networkConfig.resolve(numbers);
  const origins = new Origins(allowList(allow));
  const wanted = await resolveBind(bind);
  check?.(formatAddress(wanted.host, wanted.port));
  const advertised = await resolveAdvertised(advertise, wanted);
  // Connected sockets need Linux. When several sockets share a port, other systems do not deliver each datagram to the
  // socket that is connected to its sender.
  const isShared = settings.connect && process.platform === 'linux';
  const { udp, tcp, port } = await bindPort(wanted, isShared ? sharedPort : undefined);

  const self = advertised(port);
  const { host, family } = wanted;
  const localHost = isWildcard(host) ? undefined : host;
  const shared = { self, family, origins, meter, logger, report, settings };
  const streams = new TcpStreams({ ...shared, server: tcp, localHost, clock });
  const connected = isShared ? { clock, local: { host, port, family } } : undefined;
  // A tunnel on the way to a peer may silently drop long datagrams, so recommend the safe `pathBytes` to protocols.
  // That is unnecessary on loopback, or if the user has chosen a size.
  const isPathKnown = isLoopback(host) || numbers.datagramBytesMax !== undefined;
  const pathPayloadBytes = isPathKnown ? settings.datagramBytesMax : pathBytes;
  const transport = new UdpTransport({ ...shared, socket: udp, connected, pathPayloadBytes });
  const ending = new Ending();
  const close = (): Promise<void> => ending.end(() => Promise.all([transport.close(), streams.close()]));
  return {
    transport,
    streams,
    meter,
    self,
    bound: formatAddress(host, port),
    close,
    closed: ending.closed,
    [Symbol.asyncDispose]: close,
  };
}

/**
 * Converts `bind` to an endpoint. Names are looked up, and addresses get their canonical form.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN
 */
export async function resolveBind(bind: string): Promise<Endpoint> {
  const { host, port } = parseAddress(bind);
  return { ...(await resolveHost(host)), port };
}

/**
 * Resolves the address to advertise to peers. This happens before the bind, when the port may still be unknown, so it
 * returns a function that takes the bound port and returns the complete address.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN, NETWORK_ADVERTISE_UNKNOWN, NETWORK_ADVERTISE_INVALID
 */
export async function resolveAdvertised(
  advertise: string | undefined,
  bound: Endpoint,
  facts?: HostFacts,
): Promise<(port: number) => Address> {
  if (advertise === undefined) {
    const host = isWildcard(bound.host) ? await chooseOwnHost(bound, facts) : bound.host;
    return (port) => formatAddress(host, port);
  }
  const given = isIP(advertise) === 6 ? { host: advertise, port: 0 } : parseAddress(advertise, 0);
  const { host, family } = await resolveHost(given.host, bound.family);
  const refuse = (reason: string): Error =>
    networkError('NETWORK_ADVERTISE_INVALID', { context: { address: advertise.slice(0, 80), reason } });
  if (isWildcard(host)) throw refuse('it stands for every address');
  if (family !== bound.family) throw refuse(`the socket is bound to IPv${bound.family}`);
  return (port) => formatAddress(host, given.port === 0 ? port : given.port);
}

/** The options of `resolveAddress`. */
export interface ResolveAddressOptions {
  /** The port to use if the text has none. Without this option, the text must include a port. */
  readonly defaultPort?: number | undefined;
  /** The IP family to prefer if a name has addresses of both (default 4). */
  readonly family?: 4 | 6 | undefined;
}

/**
 * Converts `host:port` to the `Address` that transports and streams take. Looks up a host name.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN
 */
export async function resolveAddress(text: string, options: ResolveAddressOptions = {}): Promise<Address> {
  checkValue('resolveAddress', 'the address', text, is.string);
  const { defaultPort, family } = checkOptions('resolveAddress', options, {
    defaultPort: is.whole({ max: 65_535 }),
    family: is.oneOf(4, 6),
  });
  const { host, port } = parseAddress(text, defaultPort);
  return formatAddress((await resolveHost(host, family)).host, port);
}

async function resolveHost(host: string, preferred: Family = 4): Promise<{ host: string; family: Family }> {
  const canonical = canonicalHost(host);
  if (canonical !== undefined) return { host: canonical, family: isIP(canonical) as Family };
  try {
    const found = await lookUp(host);
    const best = found.find(({ family }) => family === preferred) ?? found[0];
    if (best !== undefined) return { host: best.address, family: best.family as Family };
  } catch (cause) {
    throw networkError('NETWORK_HOST_UNKNOWN', { cause, context: { host, reason: systemCode(cause) } });
  }
  throw networkError('NETWORK_HOST_UNKNOWN', { context: { host, reason: 'no addresses' } });
}

/** Chooses which of this host's addresses to advertise for a socket that listens on all of them. */
async function chooseOwnHost({ host, family }: Endpoint, facts: HostFacts | undefined): Promise<string> {
  const chosen = await chooseHostAddress({ family }, facts);
  if (chosen !== undefined) return chosen.host;
  const other = family === 4 ? '[::]' : '0.0.0.0';
  const hasOther = hostAddresses(facts).length > 0;
  throw networkError('NETWORK_ADVERTISE_UNKNOWN', {
    context: { host, family: `IPv${family}` },
    ...(hasOther && { hint: `It has only IPv${family === 4 ? 6 : 4}: bind to ${other} instead.` }),
  });
}
