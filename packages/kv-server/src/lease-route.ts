import { Keyring, silentLogger, systemClock, systemRandom } from '@grp/core';
import { KvMachine, KvService, type KvBackend } from '@grp/kv';
import { RaftClient } from '@grp/raft/portable';
import { dialStreams, nodeAead, sealStreams } from '@grp/transport-udp';

/** The other servers of the store. */
export interface LeaseTarget {
  /** The addresses of their raft ports. Their HTTP API may only listen on their own hosts. */
  readonly servers: readonly string[];
  readonly group: string;
  readonly label?: string;
  /** The id that these servers must have. Undefined: it is not final yet. */
  readonly storeId?: string | undefined;
  readonly keys: readonly Uint8Array[] | undefined;
  readonly oldHandshake: 'accept' | 'refuse';
}

/**
 * How the thread that renews a lease reaches the store, while the server of its own process is blocked. The thread loads
 * this file by `module`.
 */
export const route = { module: import.meta.url, connect };

function connect({
  servers,
  group,
  label,
  storeId,
  keys,
  oldHandshake,
}: LeaseTarget): Pick<KvBackend, 'execute' | 'close'> {
  const clock = systemClock();
  const random = systemRandom();
  const plain = dialStreams();
  const keyring = keys && new Keyring({ aead: nodeAead(), random, keys });
  const streams = keyring === undefined ? plain : sealStreams({ streams: plain, keyring, oldHandshake });
  const client = new RaftClient(
    { streams, clock, random, ownStore: () => storeId },
    { servers, group, label, logger: silentLogger },
  );
  // A server without a replica, which passes all commands on.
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
