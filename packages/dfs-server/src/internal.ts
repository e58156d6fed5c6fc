// For other packages of grp. These names can change in any release.
import type * as Offline from './backup/offline.ts';
import type * as Own from './own-server.ts';

export { dfsError } from '@grp/dfs/internal';
export type { DfsClient } from '@grp/dfs/node';
export { trackFiles } from './files.ts';
export { fileIn } from './http/file-names.ts';
export type { RestoredFiles } from './backup/offline.ts';

/** Loads the restore of a stopped node on demand, because the other users of this entry do not need it. */
export function loadOfflineRestore(): Promise<typeof Offline> {
  return import('./backup/offline.ts');
}

/** Loads the connection between a program and its node's file server on demand, for the same reason. */
export function loadOwnServer(): Promise<typeof Own> {
  return import('./own-server.ts');
}
