// Finds mistakes in how a node's client ports are set up. `ClientPorts` calls these functions for the node's status.
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { isLoopback } from '@grp/core/internal';
import { isWildcard } from '@grp/transport-udp/internal';
import type { Impaired } from '../health/codes.ts';
import type { ResolvedOptions } from '../options/options.ts';
import type { TlsFiles } from './tls-files.ts';

/** The host on which each client port listens, by the name of the port. */
type ListeningHosts = ReadonlyMap<string, string>;

/**
 * Returns a warning if the node's own certificate is not valid for an address that the cluster gives to clients. These
 * are the addresses of the HTTP API and of the roles' declared ports, to which clients fail over.
 */
export function uncertifiedAddressWarning(
  { http, ports }: ResolvedOptions,
  hosts: ListeningHosts,
  advertised: string,
  { cert }: TlsFiles,
): Impaired | undefined {
  const certificate = new X509Certificate(cert);
  const isBesideApi = (host: string): boolean => host === http.host && !isWildcard(host);
  const lacking = [...hosts]
    .filter(([name, host]) => (name === 'http' || ports.has(name)) && !isLoopback(host))
    .map(([, host]) => (isBesideApi(host) ? host : advertised))
    .find((host) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) === undefined);
  if (lacking === undefined) return undefined;
  const remedy = 'add this address to it, or pass one of its names to --advertise';
  return { code: 'certificate', reason: `its certificate lacks ${lacking}, where clients are sent: ${remedy}` };
}

/**
 * Returns a warning if `allow` is set without `allowClients`, and other hosts can reach a client port that `allow` does
 * not cover. The operator probably believes that `allow` protects every port.
 */
export function uncoveredPortsWarning({ given, ports }: ResolvedOptions, hosts: ListeningHosts): Impaired | undefined {
  if (given.allow === undefined || given.allowClients !== undefined) return undefined;
  // `allow` covers only the ports that the host opens on behalf of a role, such as the tracker's.
  const isCovered = (name: string): boolean => {
    const port = ports.get(name);
    return port !== undefined && port.isOpenedByRole !== true;
  };
  const open = [...hosts].filter(([name, host]) => !isLoopback(host) && !isCovered(name));
  if (open.length === 0) return undefined;
  const names = open.map(([name]) => name).join(', ');
  return {
    code: 'open-clients',
    reason: `--allow does not cover its ports for clients (${names}): add --allow-clients`,
  };
}
