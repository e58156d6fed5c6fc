// Connects the etcd-compatible gRPC server of `@grp/kv` to this node. That server handles keys, watches and leases
// through the `KvService`. This file supplies what it needs from the Raft group: status, members and backups.
import { formatAddress } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import { requestAllowance, type InternalRoleContext } from '@grp/host/internal';
import { raftBackup, type HostedGroup, type ServerAddresses } from '@grp/host/internal/raft';
import { EtcdServer, type EtcdCluster, type KvService } from '@grp/kv/internal';
import { BackupEncoder } from '@grp/storage';

/** `etcdctl` accepts a snapshot only if its size is a multiple of 512 bytes, plus 32 bytes for a SHA-256 digest. */
const sectorBytes = 512;
const digestBytes = 32;

/**
 * Streams a backup for `etcdctl snapshot save`. It has the format of `grp raft backup`, not that of etcd, so it is
 * restored with `grp raft restore`.
 */
async function* etcdSnapshot(group: HostedGroup, timeoutMs: number): AsyncGenerator<Uint8Array> {
  yield* raftBackup(group, await group.server.openBackup(timeoutMs), paddedEnding);
}

/** Yields the end of a backup that has `size` bytes so far, padded to a total size that `etcdctl` accepts. */
function* paddedEnding(encoder: BackupEncoder, size: number): Generator<Uint8Array, void, void> {
  const measure = new BackupEncoder();
  const least = size + measure.facts({ padding: '' }).length + measure.end().length;
  const missing = (((digestBytes - least) % sectorBytes) + sectorBytes) % sectorBytes;
  yield encoder.facts({ padding: ' '.repeat(missing) });
  yield encoder.end();
}

interface EtcdServerParts {
  readonly group: HostedGroup;
  readonly service: KvService;
}

const snapshotTimeoutMs = 600_000;

/**
 * Creates the server for etcd clients. It exposes the same store as the HTTP API, so it listens on the same host and
 * requires the same credentials.
 */
export function etcdServer(context: InternalRoleContext, { group, service }: EtcdServerParts): EtcdServer {
  const { options, clock, logger } = context;
  const listener = context.clients.listener('kv');
  const isOnlyForKeyHolders = listener.tokens.isNeeded && options.given.tokenFile === undefined;
  return new EtcdServer({
    bind: formatAddress(options.http.host, options.portOf('kv')),
    service,
    cluster: etcdCluster(group),
    clock,
    logger,
    allowance: requestAllowance,
    // The URLs in etcd's list of members use this scheme. On loopback, clients need no TLS for a derived certificate.
    listener: { ...listener, isSecure: listener.schemeAt(options.http.host) === 'https', isOnlyForKeyHolders },
  });
}

function etcdCluster(group: HostedGroup): EtcdCluster {
  return {
    get name() {
      return group.server.wireName;
    },
    status() {
      // `isAside` means that this server is quarantined, because its replica differs from that of the majority.
      if (!group.serving || group.server.consistency.check.isAside) return undefined;
      const { id, term, leader, lastIndex, appliedIndex, configuration } = group.raft.status();
      return { id, term, leader, lastIndex, appliedIndex, isLearner: !configuration.voters.includes(id) };
    },
    members: () =>
      group.servers().map(({ id, node, peer, voter, leader, ...server }) => {
        return { id, name: node, peer, client: etcdAddress(server), isLearner: !voter, isLeader: leader };
      }),
    transferLeadership: (id) => group.raft.transfer(id),
    async compactLog() {
      await group.server.takeSnapshot(snapshotTimeoutMs);
    },
    backup: () => etcdSnapshot(group, snapshotTimeoutMs),
  };
}

/**
 * Returns the address at which etcd clients reach a server: the host of its HTTP API and the port of its role kv. The
 * address has no scheme, because some versions of `etcdctl` send the scheme as part of the host name, which the HTTP/2
 * server of Node.js rejects.
 */
export function etcdAddress({ client, http }: Pick<ServerAddresses, 'client' | 'http'>): string | undefined {
  const host = tryParseAddress(http ?? '')?.host;
  const port = tryParseAddress(client ?? '')?.port;
  return host === undefined || port === undefined ? undefined : formatAddress(host, port);
}
