// The store as a replicated state: what replicas compare, and what can fill up.
import { digestOf, digestOfBytes } from '@grp/core/wire';
import type { Capacity } from '@grp/host';
import { fullest, memoryCapacity, type HostedGroup } from '@grp/host/raft';
import type { KvMachine } from '@grp/kv';
import type { CheckedState } from '@grp/raft/protocol';

/** Replicas compare the revision, leases and keys. History and remembered responses may come from another release. */
export function checkedStore(machine: KvMachine): Required<Pick<CheckedState, 'isStrict' | 'digests'>> {
  return {
    isStrict: true,
    *digests() {
      const { store, leases } = machine.state;
      const keys = store.live();
      let next = keys.next(); // takes the view now
      yield digestOf([store.revision, new Set(leases.all().map(({ id, ttl }) => [id, ttl]))], true);
      for (; next.done !== true; next = keys.next()) {
        const { key, value, revision, createdRevision, version, lease } = next.value;
        yield digestOf([key, digestOfBytes(value), revision, createdRevision, version, lease], false);
      }
    },
  };
}

export function storeCapacities({ state }: KvMachine, { budget }: HostedGroup): readonly Capacity[] {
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
