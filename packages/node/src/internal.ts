// For grp's command line and its reference documentation. These names can change in any release.
import { hostSettings, type DeclaredOptions } from '@grp/host/internal';
import { builtIn, roleDefinitions } from './roles.ts';

export { optionsOfSection, loadTables } from '@grp/host/internal';
export { builtIn, roleDefinitions };
// The command takes these from here, because the main entry also loads the client of `connectNode`.
export { createLogger } from './logging.ts';
export { createNode } from './node.ts';
export { writeAsLog } from './log-output.ts';

/** The declared options and settings of the host and the built-in roles. Each entry is a section of the config file. */
export const definitions: readonly DeclaredOptions[] = [hostSettings, ...roleDefinitions];
export { forkGroups, goOnFromSurvivor, readRaftLog, restoreGroup, setAside } from './recovery.ts';
export { provePeer } from '@grp/console-server/internal';
export { httpOffset, readKeyFile } from '@grp/host/internal';
export { backupParts, checkBackup, checkedBackup, raftFactsOf, readBackup } from '@grp/host/internal/recovery';
export type { LoggedEntry, SurvivorFacts } from '@grp/host/internal/recovery';
