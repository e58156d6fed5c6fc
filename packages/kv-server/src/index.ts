/**
 * Runs a server of the replicated key-value store in your process.
 *
 * {@link openKv} starts it, and returns the store of `@grp/kv`. {@link kv} is the same as a role for `@grp/host`.
 *
 * @module
 */
export { kv } from './definition.ts';
export { openKv, type OpenKvOptions } from './open-kv.ts';
export type { KvRoleOptions } from './options.ts';
export { serveKvThread } from './serve-thread.ts';
