// The recovery of raft groups, for a data directory with any roles of grp.
import { checkOptions, checkValue, is, required } from '@grp/core/edge';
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
} from '@grp/host/recovery';
import { builtIn } from './roles.ts';

const all = Object.values(builtIn);
const inFolder = { dataDir: required(is.name), group: is.string };

/**
 * Reads the raft log of a group without changing it, even while the node runs. Without `wanted`, it is the first group
 * of the node.
 * @throws GrpError RAFT_LOG_NONE, DISK_IO, STORAGE_NEWER
 */
export async function readRaftLog(dataDir: string, wanted?: string): Promise<LoggedGroup> {
  checkValue('readRaftLog', 'dataDir', dataDir, is.name);
  if (wanted !== undefined) checkValue('readRaftLog', 'wanted', wanted, is.string);
  return readLog(dataDir, wanted, all);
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
    onProgress: is.function,
  };
  return restore(checkOptions('restoreGroup', options, checks), all);
}

/**
 * Turns one stopped server into a new Raft group, without the majority. Committed entries that it lacks are lost.
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED, RECOVERY_ROLE_UNKNOWN, NODE_DATA_DIR_LOCKED,
 * RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE
 */
export async function goOnFromSurvivor(options: GoOnOptions): Promise<ContinuedGroup> {
  return continueFromSurvivor(
    checkOptions('goOnFromSurvivor', options, { ...inFolder, keyFile: is.name, confirm: required(is.function) }),
    all,
  );
}

/**
 * Makes the Raft groups in a stopped node's copied data directory those of a new cluster, with the same data. It
 * forgets the addresses of the cluster from which it was copied, and can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, NODE_DATA_DIR_LOCKED
 */
export function forkGroups(options: ForkOptions): Promise<ForkedGroups> {
  return fork(options, all);
}

/**
 * Moves raft groups of a stopped node into a new directory below `set-aside`, so that the node joins as a new server.
 * @param options.group default: all groups
 * @throws GrpError RECOVERY_NO_SERVER, NODE_DATA_DIR_LOCKED
 */
export async function setAside(options: {
  readonly dataDir: string;
  readonly group?: string | undefined;
  /** Leaves the stored files in place, for a recovered group that still has their names (default false). */
  readonly keepFiles?: boolean | undefined;
}): Promise<{ readonly groups: readonly string[]; readonly folder: string }> {
  return setGroupsAside(checkOptions('setAside', options, { ...inFolder, keepFiles: is.flag }), all);
}
