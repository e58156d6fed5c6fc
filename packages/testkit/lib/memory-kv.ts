// A real key-value store for the tests of `jobs`, which knows a store only as an interface.
import type { Clock } from '@grp/core';
import type { Kv, KvService } from '@grp/kv';
import { memoryKv as openMemoryKv } from '@grp/kv/testing';

export { kvError, type KvLease } from '@grp/kv';

/** The store of `@grp/kv/testing`, and its server. */
export function memoryKv(clock: Clock): { readonly kv: Kv; readonly service: KvService } {
  const kv = openMemoryKv({ clock });
  return { kv, service: kv.backend as KvService };
}
