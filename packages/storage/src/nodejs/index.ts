/**
 * The disk of Node.js, for `@grp/storage`.
 *
 * {@link nodeDisk} stores files in a directory.
 *
 * @module
 */
export { nodeDisk, type NodeDisk, type NodeDiskOptions } from './node-disk.ts';
