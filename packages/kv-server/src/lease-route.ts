// While a program's event loop is blocked, a helper thread renews its leases. A server that runs on that event loop is
// blocked too, so this file lets the helper thread send its commands to the other servers instead. See
// docs/adr/0023-a-thread-keeps-the-lease.md.
import { Keyring, silentLogger, systemClock, systemRandom } from '@grp/core';
import type { KvBackend } from '@grp/kv';
import { KvMachine, KvService } from '@grp/kv/internal';
import { RaftClient } from '@grp/raft/internal';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';

/** What the helper thread needs to connect to the other servers of the store. */
export interface LeaseTarget {
  /** The addresses of their Raft ports. We cannot use their HTTP APIs, which may listen only on loopback. */
  readonly servers: readonly string[];
  readonly group: string;
  readonly label?: string;
  /** The store id that these servers must have. Undefined if the store's id is not final yet. */
  readonly storeId?: string | undefined;
  /** The cluster's encryption keys. Undefined if its traffic is not encrypted. */
  readonly keys: readonly Uint8Array[] | undefined;
}

/** The helper thread imports this file by the URL in `module`, and calls `connect` (see `LeaseRoute`). */
export const route = { module: import.meta.url, connect };

function connect({ servers, group, label, storeId, keys }: LeaseTarget): Pick<KvBackend, 'execute' | 'close'> {
  const clock = systemClock();
  const random = systemRandom();
  const plain = dialStreams();
  const keyring = keys && new Keyring({ aead: nodeAead(), random, keys });
  const streams = keyring === undefined ? plain : sealStreams({ streams: plain, keyring });
  const client = new RaftClient(
    { streams, clock, random, ownStore: () => storeId },
    { servers, group, label, logger: silentLogger },
  );
  // The service only encodes the commands and forwards them to the other servers. Its state machine stays empty.
  const service = new KvService({
    machine: new KvMachine(),
    clock,
    log: {
      propose: (command, options) => client.propose(command, { ...options, session: 'none' }),
      readBarrier: () => Promise.reject(new TypeError('this server has no replica to read')),
      leading: false,
      serving: false,
    },
  });
  return {
    execute: (request, options) => service.execute(request, options),
    async close() {
      service.close();
      await client.close();
      await plain.close();
    },
  };
}
