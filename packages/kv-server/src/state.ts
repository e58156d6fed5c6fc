// Describes the store's state to the host: how to compare the replicas, and how close the store is to its limits.
import { digestOf, digestOfBytes } from '@grp/core/internal';
import type { Capacity } from '@grp/host';
import { fullest, memoryCapacity, type HostedGroup } from '@grp/host/internal/raft';
import type { KvMachine } from '@grp/kv/internal';
import type { CheckedState } from '@grp/raft/internal';

/**
 * Returns the digests by which the servers check that their replicas are equal. They cover the revision, the leases and
 * the current keys. The history and the cached responses are left out, because they may have been produced by different
 * releases.
 */
export function checkedStore(machine: KvMachine): Required<Pick<CheckedState, 'digests'>> {
  return {
    *digests() {
      const { store, leases } = machine.state;
      const keys = store.live();
      // The first `next` freezes the iterator's view of the keys. It must precede the first `yield`, because the caller
      // reads the remaining digests while later commands are being applied.
      let next = keys.next();
      yield digestOf([store.revision, new Set(leases.all().map(({ id, ttl }) => [id, ttl]))], true);
      for (; next.done !== true; next = keys.next()) {
        const { key, value, revision, createdRevision, version, lease } = next.value;
        yield digestOf([key, digestOfBytes(value), revision, createdRevision, version, lease], false);
      }
    },
  };
}

/**
 * Reports the usage of keys and leases. For keys, it reports the store's limit or the memory limit, whichever is
 * closer to being reached.
 */
export function storeCapacities({ state }: KvMachine, { server: { budget } }: HostedGroup): readonly Capacity[] {
  const { store, leases, config } = state;
  const wayOut = 'delete keys, or raise kv.limits.stateBytesMax';
  return [
    fullest(
      { name: 'keys', used: store.liveBytes, max: config.stateBytesMax, unit: 'bytes', wayOut },
      ...memoryCapacity('keys', budget?.status, 'delete keys'),
    ),
    { name: 'leases', used: leases.size, max: config.leasesMax, wayOut: 'revoke leases, or raise kv.limits.leasesMax' },
  ];
}
