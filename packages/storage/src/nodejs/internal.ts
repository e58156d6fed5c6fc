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
export { salvagedParts } from './salvage.ts';
