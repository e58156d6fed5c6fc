// Resolves seeds, the addresses through which a node first contacts its cluster. Users write them as IP addresses, host
// names or SRV names, while transports need an IP address and a port.
//
// Seeds are resolved concurrently, each with its own timeout. A seed that fails is listed in the result instead of
// causing an error, because the caller can usually join through the remaining seeds.
import { resolveSrv } from 'node:dns/promises';
import { isIP } from 'node:net';
import { defineErrors, formatAddress, systemClock, type Address, type Clock } from '@grp/core';
import { sleep, tryParseAddress, checkOptions, checkValue, is, type OptionChecks } from '@grp/core/internal';
import { clockCheck } from './edge.ts';
import { canonicalHost, type Family } from './endpoints.ts';
import { systemCode } from './errors.ts';
import { lookUp } from './lookup.ts';

/** One record of the response to an SRV query (RFC 2782). */
export interface SrvRecord {
  readonly name: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

/** The DNS lookups that `resolveSeeds` uses. Their errors should have the system's `code`, such as `ENOTFOUND`. */
export interface SeedResolver {
  /** All addresses of a host, A and AAAA. */
  readonly host: (name: string) => Promise<readonly { readonly address: string; readonly family: number }[]>;
  readonly srv: (name: string) => Promise<readonly SrvRecord[]>;
}

/** The options of `resolveSeeds`. */
export interface ResolveSeedsOptions {
  /** The port for seeds without one. */
  readonly defaultPort: number;
  /** Returns only addresses of this IP family. Default: both families. */
  readonly family?: Family;
  /** Timeout for each seed in ms (default 5,000). The system's own timeout can be half a minute. */
  readonly timeoutMs?: number;
  /** Default: the system's resolver, which also uses the hosts file. */
  readonly resolver?: SeedResolver;
  readonly clock?: Clock;
}

/** Why a seed has yielded no address, with a hint for the user. */
export interface SeedFailure {
  readonly seed: string;
  readonly code: 'SEED_INVALID' | 'SEED_UNKNOWN' | 'SEED_TIMEOUT' | 'SEED_NO_ADDRESS' | 'SEED_LIMIT';
  readonly message: string;
  readonly hint: string;
}

/** The addresses that the seeds resolved to, and the seeds that failed. */
export interface SeedsResult {
  /** The addresses in the order of the seeds, without duplicates. SRV targets are ordered by priority, then weight. */
  readonly addresses: readonly Address[];
  readonly failures: readonly SeedFailure[];
}

const seedChecks: OptionChecks<ResolveSeedsOptions> = {
  defaultPort: is.whole({ max: 65_535 }),
  family: is.oneOf(4, 6),
  timeoutMs: is.timeout,
  resolver: is.either(is.objectWith('host'), is.objectWith('srv')),
  clock: clockCheck,
};

const seedsMax = 256;
const addressesMax = 1_024;
const srvTargetsMax = 32;
const timeoutMsDefault = 5_000;
const systemResolver: SeedResolver = { host: lookUp, srv: resolveSrv };

/**
 * Resolves seeds to addresses. A seed has one of these forms:
 * - `10.0.0.1:7946` or `[::1]:7946`: that address.
 * - `node.example`: every address that the name has.
 * - `srv:_swim._udp.example` or `_swim._udp.example`: every target of the SRV records (up to 32), with its port.
 *
 * A seed that yields no address is listed in `failures`. The call rejects only if an argument is invalid, such as a
 * seed that is not a string. It uses at most 256 seeds, and returns at most 1,024 addresses.
 */
export async function resolveSeeds(text: readonly string[], given: ResolveSeedsOptions): Promise<SeedsResult> {
  checkValue('resolveSeeds', 'seeds', text, is.listOf(is.string));
  const options = checkOptions('resolveSeeds', given, seedChecks);
  const seeds = [...new Set(text.map((seed) => seed.trim()).filter((seed) => seed !== ''))];
  const outcomes = await Promise.all(seeds.slice(0, seedsMax).map((seed) => resolveOne(seed, options)));
  const failures = outcomes.flatMap((outcome) => ('code' in outcome ? [outcome] : []));
  for (const seed of seeds.slice(seedsMax)) failures.push(failure(seed, 'SEED_LIMIT'));
  const addresses = new Set(outcomes.flatMap((outcome) => ('code' in outcome ? [] : outcome.addresses)));
  return { addresses: [...addresses].slice(0, addressesMax), failures };
}

type Found = { readonly addresses: readonly Address[] };

async function resolveOne(seed: string, options: ResolveSeedsOptions): Promise<Found | SeedFailure> {
  const {
    resolver = systemResolver,
    defaultPort,
    family,
    timeoutMs = timeoutMsDefault,
    clock = systemClock(),
  } = options;
  const ask = async (): Promise<Found | SeedFailure> => {
    const targets = await resolveTargets(seed, resolver, defaultPort);
    if (targets === undefined) return failure(seed, 'SEED_INVALID');
    const found = await Promise.allSettled(targets.map(({ host }) => resolveAddresses(host, resolver)));
    const addresses = found.flatMap((result, index) => {
      const hosts = result.status === 'fulfilled' ? result.value : [];
      const wanted = hosts.filter((host) => family === undefined || isIP(host) === family);
      return wanted.map((host) => formatAddress(host, targets[index]?.port ?? defaultPort));
    });
    if (addresses.length > 0) return { addresses };
    const broken = found.find((result) => result.status === 'rejected');
    if (broken !== undefined) throw broken.reason;
    return failure(seed, 'SEED_NO_ADDRESS', family === undefined ? '' : ` IPv${family}`);
  };
  const finished = new AbortController();
  const timeout = sleep(clock, timeoutMs, finished.signal).then(() => failure(seed, 'SEED_TIMEOUT'));
  try {
    return await Promise.race([ask(), timeout]);
  } catch (cause) {
    return failure(seed, 'SEED_UNKNOWN', systemCode(cause));
  } finally {
    finished.abort();
  }
}

/**
 * Returns the hosts and ports that a seed stands for, or undefined if it is malformed. The hosts may still be names.
 */
async function resolveTargets(
  seed: string,
  resolver: SeedResolver,
  defaultPort: number,
): Promise<readonly { readonly host: string; readonly port: number }[] | undefined> {
  if (seed.startsWith('srv:') || seed.startsWith('_')) {
    const name = seed.replace(/^srv:/, '');
    if (!/^[\w.-]{1,253}$/.test(name)) return undefined;
    const records = [...(await resolver.srv(name))].toSorted((a, b) => a.priority - b.priority || b.weight - a.weight);
    return records
      .filter(({ port, name: target }) => port > 0 && port <= 65_535 && target !== '' && target !== '.')
      .slice(0, srvTargetsMax)
      .map(({ name: host, port }) => ({ host, port }));
  }
  if (isIP(seed) === 6) return [{ host: seed, port: defaultPort }];
  const parsed = tryParseAddress(seed, defaultPort);
  if (parsed === undefined || parsed.port === 0) return undefined;
  const isNumeric = isIP(parsed.host) !== 0;
  // A host name must contain a letter, so that a mistyped IP address such as 10.0.0.300 is not looked up as a name.
  return isNumeric || /^(?=.*[a-z])[\w.-]{1,253}$/i.test(parsed.host) ? [parsed] : undefined;
}

async function resolveAddresses(host: string, resolver: SeedResolver): Promise<readonly string[]> {
  const own = canonicalHost(host);
  if (own !== undefined) return [own];
  const records = await resolver.host(host);
  return records.flatMap(({ address }) => canonicalHost(address) ?? []);
}

const seedError = defineErrors({
  SEED_INVALID: {
    kind: 'usage',
    message: '$seed is not host:port.',
    hint: 'Write 10.0.0.1:7946, [::1]:7946, node.example:7946 or srv:_swim._udp.example; ports are 1 to 65535.',
  },
  SEED_UNKNOWN: {
    kind: 'usage',
    message: '$seed does not resolve ($detail).',
    hint: 'Check the spelling and the name service, or give an IP address.',
  },
  SEED_TIMEOUT: {
    kind: 'usage',
    message: 'The name service did not respond for $seed in time.',
    hint: 'Give an IP address, or try again later.',
  },
  SEED_NO_ADDRESS: {
    kind: 'usage',
    message: '$seed has no usable$detail address.',
    hint: 'Seeds must have an address of the family that this node is bound to.',
  },
  SEED_LIMIT: {
    kind: 'usage',
    message: '$seed was not tried: there are too many seeds.',
    hint: 'A handful of seeds is enough; give at most 256.',
  },
});

function failure(seed: string, code: SeedFailure['code'], detail = ''): SeedFailure {
  const context = { seed: JSON.stringify(seed.slice(0, 80)), detail };
  return { seed, ...seedError(code, { context }).toJSON(), code };
}
