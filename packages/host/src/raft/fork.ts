// Turns a copy of a cluster's directories into a separate cluster, for example for staging (`grp raft fork`). The
// original keeps running. recovery.ts explains lineages, and offline-role.ts explains content.
//
// Modules are loaded before `openDataDirAsOwner`, because that call may switch to a user who cannot read them.
import { systemClock, systemRandom } from '@grp/core';
import { checkOptions, is, required } from '@grp/core/internal';
import type { Identity, ServerFolder } from '@grp/raft/internal/node';
import { groupsIn, openDataDirAsOwner, type DataDir } from '../data/data-dir.ts';
import { contentFoldersOf } from '../data/layout.ts';
import { forgetPeers } from '../data/peers-file.ts';
import { recoveryError } from './backup.ts';
import { groupFolder, lineageOfFork, saveLabelOfFork } from './identity.ts';
import { noServer, refuseFolderOfProgram, type RecoveredRoles } from './recovery.ts';

/** The options of `forkGroups`. */
export interface ForkOptions {
  /** The copied data directory. Its node must not be running. */
  readonly dataDir: string;
  /** The label of the new cluster. */
  readonly label: string;
  /**
   * Set this if no other directory was copied. This server then becomes the only voter of each group (default false).
   */
  readonly singleCopy?: boolean | undefined;
}

/** The result of `forkGroups`. */
export interface ForkedGroups {
  readonly groups: readonly string[];
  readonly lineage: string;
  /** With `singleCopy`, the names of the stored files of which this copy has no replica. */
  readonly lackedFiles?: readonly string[];
}

/**
 * Turns the Raft groups in a stopped node's copied data directory into those of a new cluster, with the same data.
 * Directories that are forked with the same label form one cluster if they are started together. They forget the
 * addresses of the cluster that they were copied from, and can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_COPY_INCOMPLETE, and the errors of `openDataDir`
 */
export async function forkGroups(options: ForkOptions, roles: RecoveredRoles = []): Promise<ForkedGroups> {
  const checks = { dataDir: required(is.string), label: required(is.string), singleCopy: is.boolean };
  const { dataDir: path, label, singleCopy = false } = checkOptions('forkGroups', options, checks);
  refuseFolderOfProgram(path);
  const groups = await groupsIn(path);
  if (groups.length === 0) throw noServer(path, undefined, groups);
  const { finishSwap } = await import('@grp/raft/internal/node');
  const { renewStoreRecord } = await import('../data/keep-content.ts');
  // The lineage is derived from the label, so copies that are forked separately get the same one.
  const lineage = lineageOfFork(label);
  const forks = await Promise.all(
    groups.map((group) => (singleCopy ? forkAlone(group, lineage, roles) : forkWithOthers(group, lineage))),
  );

  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  try {
    // Check all groups before forking any of them.
    const servers = [];
    for (const fork of forks) {
      const folder = await groupFolder(dataDir.folder, fork.group);
      await finishSwap(folder);
      const identity = await folder.readIdentity();
      if (identity === undefined) continue;
      servers.push({ folder, identity, fork });
      await fork.check(folder, identity, dataDir);
    }

    // Detach the directory from the original cluster, and then fork each group.
    await forgetPeers(dataDir.folder);
    await saveLabelOfFork(dataDir.folder, label);
    for (const content of contentFoldersOf(roles)) await renewStoreRecord(dataDir.file(content));
    let lackedFiles: readonly string[] = [];
    for (const { folder, identity, fork } of servers) {
      lackedFiles = lackedFiles.concat(await fork.perform(folder, identity, dataDir));
    }
    return { groups: servers.map(({ folder }) => folder.group), lineage, ...(singleCopy && { lackedFiles }) };
  } finally {
    await dataDir.release();
  }
}

/** One of the two ways to fork a group. */
interface GroupFork {
  readonly group: string;
  /** Throws if this copy cannot be forked. It may preserve content under `set-aside`, but does not fork the group. */
  check(folder: ServerFolder, identity: Identity, dataDir: DataDir): Promise<void>;
  /** Returns the names of the stored files that the new cluster is known to lack. */
  perform(folder: ServerFolder, identity: Identity, dataDir: DataDir): Promise<readonly string[]>;
}

/**
 * Forks one of several copies. The log and the voters stay, but the group gets a new id and lineage. The original's
 * addresses are dropped from `bootstrap`, the first configuration, and ignored in the log up to the index `forkedAt`.
 */
async function forkWithOthers(group: string, lineage: string): Promise<GroupFork> {
  const { lostEntries } = await import('@grp/raft/internal/node');
  const { forkedMemory } = await import('@grp/raft/internal');
  return {
    group,
    async check(folder) {
      // Refuse a copy that has lost entries. If no other copy had them, the fork would never elect a leader.
      const entries = await lostEntries(folder);
      if (entries !== undefined) {
        throw recoveryError('RECOVERY_COPY_INCOMPLETE', { context: { folder: folder.path, entries } });
      }
    },
    async perform(folder, { id, bootstrap, lineage: oldLineage, forkedAt }) {
      // The lineage is written last and marks the group as forked, so an interrupted command can be run again.
      if (oldLineage !== lineage) {
        await folder.saveMemory(forkedMemory(await folder.readMemory(), systemRandom(), systemClock().wallMs()));
        forkedAt = await folder.lastIndex();
      }
      await folder.writeIdentity({ id, bootstrap: bootstrap && { ...bootstrap, addresses: {} }, lineage, forkedAt });
      return [];
    },
  };
}

/** Forks the only copy, whose server becomes the group's only voter. */
async function forkAlone(group: string, lineage: string, roles: RecoveredRoles): Promise<GroupFork> {
  const { continueAlone, inspectRemains, randomDigits } = await import('@grp/raft/internal/node');
  const { OfflineRole } = await import('./offline-role.ts');
  const role = await OfflineRole.load(roles, group, randomDigits());
  return {
    group,
    async check(folder, identity, dataDir) {
      const { remains } = await inspectRemains(folder, identity);
      if (remains.lost === undefined) return;
      // A log that has lost entries must be replaced by a snapshot, which only the role's state machine can write.
      if (role.state === undefined) throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
      await role.keepContent(dataDir);
    },
    async perform(folder, identity, dataDir) {
      let lackedFiles: readonly string[] = [];
      const prepare = async (): Promise<readonly Uint8Array[]> => {
        lackedFiles = (await role.state?.lackedFiles?.(dataDir.folder)) ?? [];
        return role.lastCommands();
      };
      // If the role is known, a snapshot replaces the entries, and with them the original cluster's addresses.
      const replay = await role.replayOptions(folder, dataDir);
      await continueAlone(folder, { ...replay, identity, lineage, replacesGroup: false, prepare });
      return lackedFiles;
    },
  };
}
