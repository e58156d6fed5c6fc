/**
 * Runs a program for `@grp/kv` on an existing etcd cluster.
 *
 * {@link connectEtcd} connects to etcd, and returns the same kind of store.
 *
 * @module
 */
export { connectEtcd } from './connect.ts';
export type { EtcdClientOptions, EtcdClientTls } from './endpoints.ts';
