// For other packages of grp. These names can change in any release.
import type * as Offline from './backup/offline.ts';

export type { DfsClient } from '@grp/dfs/node';
export { fileIn } from './http/file-routes.ts';
export type { RestoredFiles } from './backup/offline.ts';

/** Loads the restore of a stopped node on demand, because the other users of this entry do not need it. */
export function loadOfflineRestore(): Promise<typeof Offline> {
  return import('./backup/offline.ts');
}
