/**
 * For other packages of grp. These names can change in any release.
 *
 * @module
 */
export {
  BackupFactsDecoder,
  backupParts,
  checkedBackup,
  readContent,
  firstPart,
  NativeBackupEncoder,
  raftBackup,
  raftFactsIn,
  type RaftBackupFacts,
} from './backups.ts';
export { replaceFile } from './replace-file.ts';
export { diskSpace } from './disk-space.ts';
export { readFreeMemory } from './memory.ts';
export { salvagedParts } from './salvage.ts';
export { decideMoves, exists, finishMoves, movesOf, type Move } from './moves.ts';
export { readOnlyDisk } from './node-disk.ts';
export {
  checkMounts,
  claimVolumes,
  dataNames,
  isFolder,
  isReservedName,
  isVolume,
  isWithin,
  keptName,
  keptPlace,
  logFiles,
  refuseMissingMounts,
  volumeDraftName,
} from './volumes.ts';
export { isDiskFull, translated } from './folder-lock.ts';
