// For the command line and the reference of grp. These names can change in any release.
import { hostSettings, type DeclaredOptions } from '@grp/host/internal';
import { builtIn, roleDefinitions } from './roles.ts';

export { optionsOfSection, loadTables } from '@grp/host/internal';
export { builtIn, roleDefinitions };
export { writeAsLog } from './log-output.ts';

/** What names the options and settings of the host and of grp's roles. Each is a section of the config file. */
export const definitions: readonly DeclaredOptions[] = [hostSettings, ...roleDefinitions];
