// Backups, and what can be done to the data directory of a stopped node. Raft is loaded only when it is needed.
export { backupParts, checkedBackup, readContent, firstPart, type RaftBackupFacts } from '@grp/storage/internal';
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
  type RestoredGroup,
  type RestoreOptions,
  type SurvivorFacts,
} from './raft/recovery.ts';
export { setAside } from './raft/set-aside.ts';
