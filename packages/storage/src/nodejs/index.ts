/**
 * The disk of Node.js, for `@grp/storage`.
 *
 * {@link nodeDisk} stores files in a directory, and {@link lockFolder} keeps other processes out of it.
 *
 * @module
 */
export { copyIfAbsent, renameFile } from './file-names.ts';
export { lockFolder } from './folder-lock.ts';
export { levelMark, type LevelMark } from './level-mark.ts';
export { nodeDisk, type NodeDisk, type NodeDiskOptions } from './node-disk.ts';
export { makeFolder, syncFolder } from './open-files.ts';
export { memoryLimits } from './memory.ts';
