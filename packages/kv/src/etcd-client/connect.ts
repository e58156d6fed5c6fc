import { checkOptions, is, openChecks, secret, type OptionChecks } from '@grp/core/edge';
import type { LeaseRoute } from '../backend.ts';
import { Kv } from '../client/kv.ts';
import { clockCheck, randomCheck } from '../client/options.ts';
import { EtcdBackend } from './backend.ts';
import type { EtcdClientOptions } from './endpoints.ts';

const pem = is.either(is.string, is.bytes);

const tlsMeant = { caFile: 'ca', rootCertificate: 'ca', certFile: 'cert', certChain: 'cert', privateKey: 'key' };

const checks: OptionChecks<EtcdClientOptions> = {
  ...openChecks,
  // `Endpoints` refuses what is no list.
  endpoints: is.either(
    is.listOf(is.string),
    is.such('an array', (value) => !Array.isArray(value)),
  ),
  tls: secret(
    is.either(is.boolean, is.options({ ca: secret(pem), cert: secret(pem), key: secret(pem) }, { meant: tlsMeant })),
  ),
  user: is.string,
  password: secret(is.string),
  timeoutMs: is.timeout,
  clock: clockCheck,
  random: randomCheck,
};
const meant = { servers: 'endpoints', hosts: 'endpoints', username: 'user', credentials: 'tls', auth: 'password' };

/**
 * Gives the same `Kv` as `openKv` and `connectKv` on a cluster of etcd 3.4 or later. Needs the package `@grpc/grpc-js`.
 * @throws GrpError KV_OPTION_INVALID; at the first request KV_UNAVAILABLE or KV_DENIED
 * @example
 * await using kv = connectEtcd({ endpoints: ['https://etcd1:2379'], tls: { ca }, user: 'app', password });
 */
export function connectEtcd(given: EtcdClientOptions): Kv {
  const options = checkOptions('connectEtcd', given, checks, { meant });
  const { endpoints, tls, user, password, clock, signal, logger, onError } = options;
  signal?.throwIfAborted();
  const leaseRoute = async (): Promise<LeaseRoute | undefined> => {
    if (clock !== undefined) return undefined; // it cannot be passed to another thread
    const { route } = await import('./lease-etcd.ts');
    return { module: route.module, target: () => ({ endpoints, tls, user, password }) };
  };
  return new Kv(Object.assign(new EtcdBackend({ ...options }), { leaseRoute }), { clock, logger, onError });
}
