/**
 * Tools for the binary messages of your own protocol.
 *
 * @module
 */
export { ByteReader } from './byte-reader.ts';
export { ByteWriter } from './byte-writer.ts';
export type { Field, Shape, ValueOf } from './fields.ts';
export { TokenBucket, type BucketRate } from './token-bucket.ts';
