import { Keyring, loggerOf, type HostPort } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { HandshakeMeter } from '@grp/transport-udp';
import { ownAddresses, readCluster, roleAddresses } from './addresses.ts';
import { hostConfig } from './config.ts';
import { invalidOption } from './define-role.ts';
import { nodeError } from './errors.ts';
import type { HostOptions } from './host.ts';
import { isLoopback } from './http/sockets.ts';
import { isSeed } from './membership.ts';
import type { ResolvedOptions } from './options.ts';
import { httpOffset, type HostParts } from './ports.ts';
import { arrangeRoles, isReplicated, portsOf } from './role-list.ts';
import type { Role } from './role.ts';
import { readKeyFile, readTls, readTokenFile, readTrust } from './secrets.ts';

/** Checks everything that can be checked before a socket is opened. @throws GrpError naming the option */
export async function resolveOptions(
  given: HostOptions,
  parts: Pick<HostParts, 'aead' | 'random'>,
): Promise<ResolvedOptions<Role>> {
  const roles = arrangeRoles(given.roles);
  const ports = portsOf(roles);
  const cluster = await readCluster(given);
  const unlisted = [...ports].filter(([name, port]) => name !== 'raft' && port.isInClusterFile !== true);
  const { base, http } = await ownAddresses(
    given,
    cluster,
    unlisted.map(([, { offset }]) => offset),
  );
  checkPorts(base, Math.max(...Array.from(ports.values(), ({ offset }) => offset)));
  const seeds = given.join ?? [];
  for (const seed of seeds) {
    if (!isSeed(seed)) throw invalidOption('join', `${JSON.stringify(seed)} is not host:port`);
  }
  checkExpect(given, roles, cluster);
  const token = given.tokenFile === undefined ? undefined : await readTokenFile(given.tokenFile);
  if (token === undefined && !isLoopback(http.host))
    throw nodeError('NODE_TOKEN_NEEDED', { context: { host: http.host } });
  const options = {
    given,
    roles,
    ports,
    base,
    http,
    seeds,
    cluster,
    ...roleAddresses(given, base, cluster, ports),
    token,
    tls: await readTls(given),
    keyring: await keyringOf(given, parts),
    handshakes: handshakesOf(given),
    trust: await readTrust(given),
    config: hostConfig.resolve(given.config),
    logger: loggerOf(given.logger),
  };
  for (const role of roles) role.definition.check?.(options, role.options as never);
  return options;
}

function checkExpect({ expect = 1 }: HostOptions, roles: readonly Role[], cluster: readonly ClusterServer[]): void {
  if (!Number.isInteger(expect) || expect < 1 || expect > 1_000)
    throw invalidOption('expect', `${expect} is not a number of nodes from 1 to 1000`);
  const hasMembership = roles.some(({ definition }) => definition.provides === 'membership');
  if (expect > 1 && roles.some(isReplicated) && cluster.length === 0 && !hasMembership)
    throw invalidOption(
      'expect',
      'the servers cannot find each other: add a role for the membership, or a cluster file',
    );
}

function checkPorts(base: HostPort, offsetMax: number): void {
  const last = Math.max(offsetMax, httpOffset);
  if (base.port !== 0 && base.port + last > 65_535)
    throw invalidOption(
      'bind',
      `the base port ${base.port} leaves no room for the ports of the roles, up to ${last} above`,
    );
}

function handshakesOf(given: HostOptions): ResolvedOptions['handshakes'] {
  const { oldHandshake = 'accept' } = given;
  if (oldHandshake !== 'accept' && oldHandshake !== 'refuse')
    throw invalidOption('oldHandshake', `${JSON.stringify(oldHandshake)} is neither accept nor refuse`);
  if (oldHandshake === 'refuse' && given.keyFile === undefined && given.keyring === undefined)
    throw invalidOption('oldHandshake', 'this node has no cluster key, so it encrypts nothing: give it a key file');
  if (oldHandshake === 'refuse' && given.raftPlaintext === 'accept')
    throw invalidOption('oldHandshake', 'refuse requires TLS, so raft cannot accept unencrypted messages');
  return { oldHandshake, meter: new HandshakeMeter() };
}

async function keyringOf(given: HostOptions, parts: Pick<HostParts, 'aead' | 'random'>): Promise<Keyring | undefined> {
  if (given.keyFile === undefined) return given.keyring;
  if (given.keyring !== undefined) throw invalidOption('keyFile', 'give a key file or a keyring, not both');
  return new Keyring({ ...parts, keys: await readKeyFile(given.keyFile) });
}
