// Provides a real, in-memory key-value store, mainly for the tests of `jobs`. That package itself knows the store only
// through an interface.
import type { Clock } from '@grp/core';
import type { Kv } from '@grp/kv';
import type { KvService } from '@grp/kv/internal';
import { memoryKv as openMemoryKv } from '@grp/kv/testing';

export { kvError } from '@grp/kv/internal';
export type { KvLease } from '@grp/kv';

/** Opens the store of `@grp/kv/testing`. Returns its client, and the service behind that client. */
export function memoryKv(clock: Clock): { readonly kv: Kv; readonly service: KvService } {
  const kv = openMemoryKv({ clock });
  return { kv, service: kv.backend as KvService };
}
