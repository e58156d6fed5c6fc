import { asDocument, get } from '@grp/host/api';
import type { HostedGroup, ServerAddresses } from '@grp/host/internal/raft';
import type { KvMember } from '@grp/kv';
import type { KvMachine, KvService } from '@grp/kv/internal';
import type { KvLog } from './kv-log.ts';

/** The parts of one server of the store. */
export interface KvParts {
  readonly service: KvService;
  readonly log: KvLog;
  readonly machine: KvMachine;
  readonly group: HostedGroup;
}

/** What the status route needs to answer one request. */
interface StatusRequest extends KvParts {
  readonly etcdAddress: (server: ServerAddresses) => string | undefined;
  /** The types of request bodies that the server takes. */
  readonly contentTypes: readonly string[];
  /**
   * Whether the request with the same `grp-attempt` header as this one is making progress (see `watchAttempts` in
   * routes.ts). Undefined if this request has no such header.
   */
  readonly advances: boolean | undefined;
}

/**
 * The route table of the role kv. It contains only `/v1/kv/status`, because the other routes use the messages of
 * `kv.proto`, which `@grp/kv` validates and encodes.
 */
export const kvApi = {
  status: get('/v1/kv/status', {
    summary: 'Show the revision, the size and the servers of the store',
    right: 'metrics',
    answer({ service, log, machine, group, etcdAddress, contentTypes, advances }: StatusRequest) {
      const { store, leases } = machine.state;
      const { revision, compactedRevision, keyCount: keys, bytes } = store;
      const members = log.members();
      const servers = group.servers().map((server, index) => {
        const { id, voter, leader, http } = server;
        const { name, address, alive } = members[index] as KvMember;
        return { id, name, address, alive, voter, leader, http, etcd: etcdAddress(server) ?? null };
      });
      const numbers = { revision, compactedRevision, keys, bytes, leases: leases.size, watchers: service.watcherCount };
      return asDocument('kv.status', {
        ...numbers,
        notReady: group.notReady()?.reason ?? null,
        position: service.position,
        storeId: group.server.manager.storeName,
        servers,
        contentTypes,
        ...(advances !== undefined && { advances }),
      });
    },
  }),
};
