import { formatAddress, tryParseAddress } from '@grp/core';
import type { RoleContext } from '@grp/host';
import { raftBackup, type HostedGroup, type ServerAddresses } from '@grp/host/raft';
import { EtcdServer, type EtcdCluster, type KvService } from '@grp/kv';
import { BackupEncoder } from '@grp/storage';

/** `etcdctl` accepts a snapshot only if its size is a multiple of this plus 32 bytes for a SHA-256. */
const sectorBytes = 512;
const digestBytes = 32;

/** A backup as `grp raft backup` writes it, of a size that `etcdctl snapshot save` accepts. `grp raft restore` reads it. */
async function* etcdSnapshot(group: HostedGroup, timeoutMs: number): AsyncGenerator<Uint8Array> {
  yield* raftBackup(group, await group.openBackup(timeoutMs), padded);
}

/** A part that only fills the size, and the end. */
function* padded(encoder: BackupEncoder, size: number): Generator<Uint8Array, void, void> {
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
 * The server for etcd's clients. It serves the same store as the HTTP API, so it listens on the same host and needs the
 * same tokens.
 */
export function etcdServer(context: RoleContext, { group, service }: EtcdServerParts): EtcdServer {
  const { options, clock, logger } = context;
  return new EtcdServer({
    bind: formatAddress(options.http.host, options.portOf('kv')),
    service,
    cluster: etcdCluster(group),
    clock,
    logger,
    listener: context.clients.listener('kv'),
  });
}

function etcdCluster(group: HostedGroup): EtcdCluster {
  return {
    get name() {
      return group.wireName;
    },
    status() {
      if (!group.serving || group.consistency.check.isAside) return undefined;
      const { id, term, leader, lastIndex, appliedIndex, configuration } = group.raft.status();
      return { id, term, leader, lastIndex, appliedIndex, isLearner: !configuration.voters.includes(id) };
    },
    members: () =>
      group.servers().map(({ id, node, peer, voter, leader, ...server }) => {
        return { id, name: node, peer, client: etcdAddress(server), isLearner: !voter, isLeader: leader };
      }),
    transferLeadership: (id) => group.raft.transfer(id),
    async compactLog() {
      await group.takeSnapshot(snapshotTimeoutMs);
    },
    backup: () => etcdSnapshot(group, snapshotTimeoutMs),
  };
}

/**
 * The address for etcd's clients: the host of the HTTP API and the port of the role. It has no scheme, because some
 * versions of `etcdctl` send the scheme as part of the host name, which HTTP/2 in Node.js refuses.
 */
export function etcdAddress({ client, http }: Pick<ServerAddresses, 'client' | 'http'>): string | undefined {
  const host = tryParseAddress(http ?? '')?.host;
  const port = tryParseAddress(client ?? '')?.port;
  return host === undefined || port === undefined ? undefined : formatAddress(host, port);
}
