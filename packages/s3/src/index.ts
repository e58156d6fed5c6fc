/**
 * An S3-compatible server for any store of versioned files. For grp's own file store, use the option `s3` of
 * `@grp/dfs-server`.
 *
 * {@link S3Server} serves an {@link ObjectStore} that you implement.
 *
 * @module
 */
export { Access } from './access.ts';
export type { AccessKey, Bucket, KeyLimits } from './records.ts';
export type { Browse, Browsed, ByteRange, ObjectStore, StoreCondition, StoredParts } from './ports.ts';
export type { BucketSpace, StoredVersion, StorePut, StoreRemoval } from './ports.ts';
export { S3Server, s3Config, type S3Event, type S3ServerOptions, type S3Status } from './server.ts';
