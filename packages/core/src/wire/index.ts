/**
 * Tools for binary encoding, with which grp's other packages build their messages and file formats.
 *
 * @module
 */
export { ByteReader, FrameReader } from './byte-reader.ts';
export { ByteWriter, chunksOf, frameOf } from './byte-writer.ts';
export { equalBytes, freeBytes, joined, crc32, fnv1a } from './bytes.ts';
export { fromBase64, fromUtf8, hexIn, hexOf, textIn, toBase64, utf8 } from './bytes.ts';
export { digestOf, digestOfBytes, digestsOfFrames, mix, stateDigest } from './digest.ts';
export { blob, blobs, bool, create, decodeShape, double, encodeShape, fixed32, hex, hexes, int64 } from './fields.ts';
export { later, list, message, nested, oneof, optional, text, texts, uint, uint64, uints, union } from './fields.ts';
export { wholeFieldsBytes } from './fields.ts';
export type { Field, Shape, ValueOf } from './fields.ts';
export { decodeState, encodeOlderState, encodeState, levelOfState, stateLevelAt } from './state-json.ts';
export { checkPlainState, extendedLevel, typedArrayLevel } from '../values.ts';
export { TokenBucket, type BucketRate } from './token-bucket.ts';
