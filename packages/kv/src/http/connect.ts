import { pick, silentLogger, systemRandom, type Clock, type OpenOptions, type Random } from '@grp/core';
import { checkOptions, is, openChecks, required, warn, warnThrough, type OptionChecks } from '@grp/core/edge';
import { isBareHost } from '@grp/core/internal';
import type { LeaseRoute } from '../backend.ts';
import { Kv } from '../client/kv.ts';
import { clockCheck, randomCheck } from '../client/options.ts';
import { kvError } from '../errors.ts';
import { KvHttpClient, type KnownServers } from './client.ts';
import { httpTransport, transportChecks, type HttpTransportOptions, type KvTransport } from './transport.ts';

/** Which nodes to ask, and how. */
export interface KvClientOptions extends OpenOptions {
  /**
   * The HTTP API of nodes with the role kv, as `host:port` or URL. One that runs is enough: it tells where the others
   * are. A host without a port is asked at port 80 or 443, and then at 7953.
   */
  readonly servers: readonly string[];
  /** The bearer token of the HTTP API. */
  readonly token?: string | undefined;
  /** Instead of `token`: a file whose first token is used. It is read again when a node refuses the token. */
  readonly tokenFile?: string | undefined;
  /** True for https, or the certificates for it (default: true if a URL begins with `https`). */
  readonly tls?: HttpTransportOptions['tls'];
  /** For all attempts of one request (default 10 s). */
  readonly timeoutMs?: number | undefined;
  /** Sends the requests in place of `httpTransport`, which takes `token`, `tokenFile` and `tls`. */
  readonly transport?: KvTransport | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
}

const defaultPort = 7953;

const isUrl = (server: string): boolean => /^https?:\/\//.test(server);
/** A list that was split at commas may have spaces and empty items. */
const listed = (servers: readonly string[]): string[] => servers.map((one) => one.trim()).filter((one) => one !== '');

const checks: OptionChecks<KvClientOptions> = {
  ...openChecks,
  servers: required(
    is.listOf(
      is.such(
        'host:port or a URL',
        (one) => typeof one === 'string' && listed([one]).every((to) => URL.canParse(isUrl(to) ? to : `http://${to}`)),
      ),
    ),
  ),
  token: transportChecks.token,
  tokenFile: transportChecks.tokenFile,
  tls: transportChecks.tls,
  timeoutMs: is.timeout,
  transport: is.objectWith('post'),
  clock: clockCheck,
  random: randomCheck,
};

/** Speaks to the servers of a store as if they were one. @throws GrpError KV_UNAVAILABLE, at the first request */
export function connectKv(given: KvClientOptions): Kv {
  const options = checkOptions('connectKv', given, checks, { meant: { endpoints: 'servers', hosts: 'servers' } });
  const { token, tokenFile, timeoutMs, transport, clock, random, signal, logger, onError } = options;
  const places = listed(options.servers);
  const { tls = places.some((server) => server.startsWith('https:')) } = options;
  signal?.throwIfAborted();
  for (const option of ['token', 'tokenFile', 'tls'] as const) {
    if (transport !== undefined && options[option] !== undefined) {
      warn(kvError('KV_OPTION_INVALID', { context: { option, problem: 'with a transport, it has no effect' } }));
    }
  }
  for (const place of places) warnOfPath(place, logger);

  const leaseRoute = async (known: () => KnownServers): Promise<LeaseRoute> => {
    const { route } = await import('./lease-route.ts');
    return { module: route.module, target: () => ({ ...known(), token: token?.toString(), tokenFile, tls }) };
  };
  const backend = new KvHttpClient({
    ...(transport === undefined ? withDefaultPort(places.map(placeOf), random) : { servers: places.map(placeOf) }),
    transport: transport ?? httpTransport({ token, tokenFile, tls }),
    timeoutMs,
    clock,
    random,
    // A transport of the program sees each failure itself, so the process gets no warning.
    logger: logger ?? (transport === undefined ? undefined : silentLogger),
    // A transport or a clock of the program cannot be passed to another thread.
    leaseRoute: transport === undefined && clock === undefined ? leaseRoute : undefined,
  });
  return new Kv(backend, { clock, logger, onError });
}

/** A host without a port can be a proxy at port 80 or 443, which is asked first, or a node at its default port. */
export function withDefaultPort(
  given: readonly string[],
  random: Random = systemRandom(),
): Pick<KnownServers, 'servers' | 'first'> {
  const hosts = given.filter((server) => isBareHost(server));
  if (hosts.length === 0) return { servers: given };
  return { servers: [...given, ...hosts.map((host) => `${host}:${defaultPort}`)], first: pick(random, given) };
}

function warnOfPath(server: string, logger: OpenOptions['logger']): void {
  const { pathname = '/' } = isUrl(server) ? new URL(server) : {};
  if (pathname === '/') return;

  const problem = `the path ${pathname} has no effect, so requests go to ${placeOf(server)}/v1/kv`;
  const hint = 'Remove the path. For a proxy that needs it, pass a transport that adds it.';
  const warning = kvError('KV_OPTION_INVALID', { context: { option: 'servers', problem }, hint });
  warnThrough(logger, 'kv.path-ignored', warning);
}

/** `host:port` of a URL. */
function placeOf(server: string): string {
  if (!isUrl(server)) return server;
  const { protocol, hostname, port } = new URL(server);
  return `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
}
