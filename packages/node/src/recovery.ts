// The recovery functions of `@grp/host/internal/recovery`, bound to the built-in roles. Those functions need the definitions of
// the roles to find each Raft group's state machine and files.
import { checkOptions, checkValue, is, required } from '@grp/core/internal';
import {
  forkGroups as fork,
  continueFromSurvivor,
  readRaftLog as readLog,
  restoreGroup as restore,
  setAside as setGroupsAside,
  type ContinuedGroup,
  type ForkedGroups,
  type ForkOptions,
  type GoOnOptions,
  type LoggedGroup,
  type RestoredGroup,
  type RestoreOptions,
} from '@grp/host/internal/recovery';
import { builtIn } from './roles.ts';

const allRoles = Object.values(builtIn);
const groupChecks = { dataDir: required(is.name), group: is.string };

/**
 * Reads the Raft log of a group without changing it, even while the node runs.
 * @param wanted the name of the group (default: the node's first group)
 * @throws GrpError RAFT_LOG_NONE, DISK_IO, STORAGE_NEWER
 */
export async function readRaftLog(dataDir: string, wanted?: string): Promise<LoggedGroup> {
  checkValue('readRaftLog', 'dataDir', dataDir, is.name);
  if (wanted !== undefined) checkValue('readRaftLog', 'wanted', wanted, is.string);
  return readLog(dataDir, wanted, allRoles);
}

/**
 * Creates a new Raft group with one server from a backup. Servers of the old group cannot join it.
 * @throws GrpError RESTORE_FOLDER_TAKEN, NODE_DATA_DIR_LOCKED, and as `readBackup`
 */
export async function restoreGroup(options: RestoreOptions): Promise<RestoredGroup> {
  const checks = {
    dataDir: required(is.name),
    file: required(is.name),
    name: required(is.string),
    group: is.string,
    onProgress: is.function,
  };
  return restore(checkOptions('restoreGroup', options, checks), allRoles);
}

/**
 * Turns one stopped server into a new Raft group, for when the majority of the old group is lost. Committed entries
 * that this server does not have are lost.
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED,
 *   RECOVERY_ROLE_UNKNOWN, NODE_DATA_DIR_LOCKED, RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE
 */
export async function goOnFromSurvivor(options: GoOnOptions): Promise<ContinuedGroup> {
  return continueFromSurvivor(
    checkOptions('goOnFromSurvivor', options, { ...groupChecks, keyFile: is.name, confirm: required(is.function) }),
    allRoles,
  );
}

/**
 * Turns the Raft groups in a copy of a stopped node's data directory into groups of a new cluster, with the same data.
 * The copy forgets the addresses of the original cluster, and can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, NODE_DATA_DIR_LOCKED
 */
export function forkGroups(options: ForkOptions): Promise<ForkedGroups> {
  return fork(options, allRoles);
}

/**
 * Moves Raft groups of a stopped node into a new directory below `set-aside`, so that the node rejoins them as a new
 * server. Returns the names of the groups, and that directory.
 * @param options.group the group to move (default: all groups)
 * @throws GrpError RECOVERY_NO_SERVER, NODE_DATA_DIR_LOCKED
 */
export async function setAside(options: {
  readonly dataDir: string;
  readonly group?: string | undefined;
  /** Leaves the stored files in place, to rejoin a recovered group that still lists them (default false). */
  readonly keepFiles?: boolean | undefined;
}): Promise<{ readonly groups: readonly string[]; readonly folder: string }> {
  return setGroupsAside(checkOptions('setAside', options, { ...groupChecks, keepFiles: is.boolean }), allRoles);
}
