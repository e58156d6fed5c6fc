// The entry point `@grp/host/internal/recovery`: backups, and the operations on the data directory of a stopped node, such as
// restoring or forking its Raft groups. These functions load the Raft implementation only when they need it.
export { backupParts, checkedBackup, readContent, firstPart, type RaftBackupFacts } from '@grp/storage/internal/node';
export { readChunks, raftFactsOf, readBackup, recoveryError } from './raft/backup.ts';
export { loadBackup, type LoadVerdict } from './raft/load-backup.ts';
export { readRaftLog, type LoggedEntry, type LoggedGroup } from './raft/read-log.ts';
export { forkGroups, type ForkedGroups, type ForkOptions } from './raft/fork.ts';
export {
  beginGroup,
  checkBackup,
  restoreGroup,
  restoreGroups,
  type RebuiltGroup,
  type RestoredGroup,
  type RestoreOptions,
} from './raft/restore.ts';
export { continueFromSurvivor, type ContinuedGroup, type GoOnOptions, type SurvivorFacts } from './raft/survivor.ts';
export { setAside } from './raft/set-aside.ts';
