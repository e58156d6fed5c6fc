import type { KvMachine } from '@grp/kv';
import { digestOf, digestOfBytes, type CheckedState } from '@grp/raft/protocol';

/** Replicas compare the revision, leases and keys. History and remembered answers may come from another release. */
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
