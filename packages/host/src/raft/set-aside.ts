import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { openDataDirAsOwner } from '../data/data-dir.ts';
import { recoveryError } from './backup.ts';
import { listGroups, logFolder } from './identity.ts';
import { refuseFolderOfProgram, replicatedFacts, type RecoveredRoles } from './recovery.ts';

/**
 * Moves raft groups of a stopped node into a new directory below `set-aside`, so that the node joins as a new server. The
 * new directory is a data directory itself: a node that is started on it has the old data.
 * @param options.group default: all groups
 * @throws GrpError RECOVERY_NO_SERVER, NODE_DATA_DIR_LOCKED
 */
export async function setAside(
  options: {
    readonly dataDir: string;
    readonly group?: string | undefined;
    /** The stored files also stay in place, for a recovered group that still has their names (default false). */
    readonly keepFiles?: boolean | undefined;
  },
  roles: RecoveredRoles,
): Promise<{ readonly groups: readonly string[]; readonly folder: string }> {
  refuseFolderOfProgram(options.dataDir);
  const all = await listGroups(options.dataDir);
  const groups = all.filter((name) => (options.group ?? name) === name);
  if (groups.length === 0) {
    const group = options.group ?? 'of any role';
    const context = { group, folder: options.dataDir, groups: all.join(', ') || 'none' };
    throw recoveryError('RECOVERY_NO_SERVER', { context });
  }
  const { makeFolder, renameFile, syncFolder } = await import('@grp/storage/node');
  const { keepContent } = await import('../data/keep-content.ts');
  const dataDir = await openDataDirAsOwner(options.dataDir);
  try {
    const folder = join(dataDir.folder, 'set-aside', new Date().toISOString().replaceAll(':', '-'));
    await makeFolder(join(folder, 'raft'));
    for (const group of groups) {
      // The content goes first. The next group deletes as garbage all content for which it has no name.
      const content = replicatedFacts(roles, group)?.contentFolder;
      if (content !== undefined && existsSync(dataDir.file(content))) {
        const keep = options.keepFiles === true ? keepContent : renameFile;
        await keep(dataDir.file(content), join(folder, content));
        await Promise.all([syncFolder(folder), syncFolder(dataDir.folder)]);
      }
      await renameFile(logFolder(dataDir.folder, group), logFolder(folder, group));
    }
    await Promise.all([syncFolder(join(folder, 'raft')), syncFolder(join(dataDir.folder, 'raft'))]);
    return { groups, folder };
  } finally {
    await dataDir.release();
  }
}
