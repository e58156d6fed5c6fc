import { checkOptions, is, openChecks, secret, type OptionChecks } from '@grp/core/internal';
import type { LeaseRoute } from '../backend.ts';
import { Kv } from '../client/kv.ts';
import { clockCheck, randomCheck } from '../client/options.ts';
import { EtcdBackend } from './backend.ts';
import type { EtcdClientOptions } from './endpoints.ts';

const pem = is.either(is.string, is.bytes);

/** Maps likely wrong names of TLS options to the right names, which the error message then suggests. */
const tlsMeant = { caFile: 'ca', rootCertificate: 'ca', certFile: 'cert', certChain: 'cert', privateKey: 'key' };

const checks: OptionChecks<EtcdClientOptions> = {
  ...openChecks,
  // A value that is not an array passes this check, because `Endpoints` rejects it with its own message.
  endpoints: is.either(
    is.listOf(is.string),
    is.such('an array', (value) => !Array.isArray(value)),
  ),
  tls: secret(
    is.either(is.boolean, is.options({ ca: secret(pem), cert: secret(pem), key: secret(pem) }, { meant: tlsMeant })),
  ),
  user: is.string,
  password: secret(is.string),
  insecure: is.boolean,
  timeoutMs: is.timeout,
  clock: clockCheck,
  random: randomCheck,
};
const meant = { servers: 'endpoints', hosts: 'endpoints', username: 'user', credentials: 'tls', auth: 'password' };

/**
 * Creates a client for a cluster of etcd 3.4 or later, with the same `Kv` API as `openKv` and `connectKv`. Requires the
 * package `@grpc/grpc-js`.
 *
 * The client connects at its first request. That request fails with KV_UNAVAILABLE if no server can be reached, with
 * TLS_REFUSED if none can be verified, or with KV_DENIED if etcd rejects the login.
 * @throws GrpError KV_OPTION_INVALID; SECRET_UNENCRYPTED for a password and an endpoint beyond loopback without TLS
 * @example
 * await using kv = connectEtcd({ endpoints: ['https://etcd1:2379'], tls: { ca }, user: 'app', password });
 */
export function connectEtcd(given: EtcdClientOptions): Kv {
  const options = checkOptions('connectEtcd', given, checks, { meant });
  const { endpoints, tls, user, password, insecure, clock, signal, logger, onError } = options;
  signal?.throwIfAborted();
  // A worker thread renews leases while the event loop is blocked. This tells it how to create its own client.
  const leaseRoute = async (): Promise<LeaseRoute | undefined> => {
    if (clock !== undefined) return undefined; // a custom clock cannot be passed to another thread
    const { route } = await import('./lease-etcd.ts');
    return { module: route.module, target: () => ({ endpoints, tls, user, password, insecure }) };
  };
  return new Kv(Object.assign(new EtcdBackend({ ...options }), { leaseRoute }), { clock, logger, onError });
}
