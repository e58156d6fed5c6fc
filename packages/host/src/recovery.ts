// The entry point `@grp/host/internal/recovery`: backups, and the operations on the data directory of a stopped node, such as
// restoring or forking its Raft groups. These functions load the Raft implementation only when they need it.
export { backupParts, checkedBackup, readContent, firstPart, type RaftBackupFacts } from '@grp/storage/internal/node';
export { readChunks, raftFactsOf, readBackup, recoveryError } from './raft/backup.ts';
export { loadBackup, type LoadVerdict } from './raft/load-backup.ts';
export { readRaftLog, type LoggedEntry, type LoggedGroup } from './raft/read-log.ts';
export {
  beginGroup,
  checkBackup,
  forkGroups,
  continueFromSurvivor,
  restoreGroup,
  restoreGroups,
  type ContinuedGroup,
  type ForkedGroups,
  type ForkOptions,
  type GoOnOptions,
  type RebuiltGroup,
  type RestoredGroup,
  type RestoreOptions,
  type SurvivorFacts,
} from './raft/recovery.ts';
export { setAside } from './raft/set-aside.ts';
